//! Agreement: clusters decide together on the revisions of a config.

use std::collections::BTreeMap;

use kube::KubeSchema;
use serde::{Deserialize, Serialize};

use crate::ClusterQuorumRef;

/// Lets several clusters decide on the next revision.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Agreement {
    /// A ClusterQuorum of this namespace. A majority of its clusters decides which content comes
    /// next, and all of them deliver it. Each cluster needs a config with this name and namespace.
    /// The layers that were changed last determine the content.
    #[serde(alias = "clusterSet", deserialize_with = "crate::compat::reference")]
    pub cluster_quorum_ref: ClusterQuorumRef,
}

/// The last decision that this cluster knows of.
#[derive(KubeSchema, Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgreementStatus {
    /// The ClusterQuorum.
    #[serde(alias = "clusterSet")]
    pub cluster_quorum: String,
    /// The number of the decision. The same number has the same content in all clusters.
    pub revision: i64,
    /// The member whose layers have this content.
    pub origin: String,
    /// The hash of the content.
    pub hash: String,
    /// The round of the ballot in which it was decided or last read.
    pub ballot: i64,
    /// The Lamport stamp of the decision.
    pub lamport: i64,
}

/// An entry of the shared log: a decision, which is the same in all clusters.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct AgreedEntry {
    /// The number of the entry; 0 before the first one.
    pub revision: i64,
    /// The member whose layers have this content.
    pub origin: String,
    /// The hash of the content. The content may be confidential, so it is stored in a Secret named
    /// by this hash.
    pub hash: String,
    /// The hash of the previous entry.
    pub previous: String,
    /// The round of the ballot that the decision was based on.
    pub after: u64,
    /// The Lamport stamp.
    pub lamport: i64,
    /// The user or program that changed the layers.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changed_by: Option<String>,
}

/// The value of the register that the clusters decide on.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Agreed {
    /// The last decision.
    pub entry: AgreedEntry,
    /// The hash of each member's content when it last made a proposal.
    pub inputs: BTreeMap<String, String>,
    /// The hash of the layers and sources behind that content
    /// ([`INPUTS`](crate::names::INPUTS)). Another version of the operator may write the same
    /// values in another form.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub layers: BTreeMap<String, String>,
}

/// The content that the layers of a member produce.
#[derive(Clone, Copy, Debug)]
pub struct Proposal<'a> {
    /// The member.
    pub member: &'a str,
    /// The hash of the content.
    pub hash: &'a str,
    /// The hash of the layers and sources behind it.
    pub layers: Option<&'a str>,
    /// The round of the ballot in which the last decision was read.
    pub after: u64,
    /// The user or program that changed the layers.
    pub changed_by: Option<&'a str>,
}

impl Agreed {
    /// Returns the value that a member proposes, or `None` if its layers are the same as in its
    /// last proposal. So clusters with different layers do not overrule each other forever: only a
    /// change is a proposal. A cluster that reconnects, or whose operator was upgraded, makes none.
    #[must_use]
    pub fn proposal(&self, proposal: &Proposal<'_>) -> Option<Self> {
        let Proposal {
            member,
            hash,
            layers,
            ..
        } = *proposal;
        let has_layers_of = |other: &str| {
            layers.is_some_and(|layers| self.layers.get(other).is_some_and(|l| l == layers))
        };
        let same_content = self.inputs.get(member).is_some_and(|before| before == hash);
        if has_layers_of(member) || same_content && layers.is_none() {
            return None;
        }
        let mut next = self.clone();
        next.inputs.insert(member.to_owned(), hash.to_owned());
        if let Some(layers) = layers {
            next.layers.insert(member.to_owned(), layers.to_owned());
        }
        // A change of layers that does not change the files is only recorded.
        if !same_content && hash != self.entry.hash && !has_layers_of(&self.entry.origin) {
            next.entry = AgreedEntry {
                revision: self.entry.revision.saturating_add(1),
                origin: member.to_owned(),
                hash: hash.to_owned(),
                previous: self.entry.hash.clone(),
                after: proposal.after,
                lamport: self.entry.lamport.saturating_add(1),
                changed_by: proposal.changed_by.map(str::to_owned),
            };
        }
        Some(next)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn propose(agreed: &Agreed, member: &str, hash: &str, layers: Option<&str>) -> Option<Agreed> {
        agreed.proposal(&Proposal {
            member,
            hash,
            layers,
            after: 3,
            changed_by: None,
        })
    }

    fn decided(agreed: &Agreed) -> (i64, &str, &str) {
        let AgreedEntry {
            revision,
            origin,
            hash,
            ..
        } = &agreed.entry;
        (*revision, origin, hash)
    }

    #[test]
    fn only_a_cluster_with_changed_layers_proposes() {
        let first = propose(&Agreed::default(), "eu", "a", Some("1")).unwrap();
        assert_eq!(decided(&first), (1, "eu", "a"));
        // Another region has other layers, which come next, once.
        let second = propose(&first, "us", "b", Some("2")).unwrap();
        assert_eq!(decided(&second), (2, "us", "b"));
        assert_eq!(
            (second.entry.previous.as_str(), second.entry.after),
            ("a", 3)
        );
        let unchanged = propose(&second, "eu", "a", Some("1"));
        assert_eq!(unchanged, None, "nothing was changed in eu");
        assert_eq!(propose(&second, "us", "b", Some("2")), None);
        let third = propose(&second, "eu", "c", Some("3")).unwrap();
        assert_eq!((decided(&third), third.entry.lamport), ((3, "eu", "c"), 3));
        // If a member's layers already have the decided content, the log entry stays the same.
        let same = propose(&third, "asia", "c", Some("4")).unwrap();
        assert_eq!(same.entry, third.entry);
        assert_eq!(propose(&same, "asia", "c", Some("4")), None);
    }

    #[test]
    fn an_upgraded_operator_proposes_nothing() {
        let first = propose(&Agreed::default(), "eu", "a", Some("1")).unwrap();
        let second = propose(&first, "us", "b", Some("2")).unwrap();
        // The new version writes the same layers in another form.
        assert_eq!(propose(&second, "eu", "A", Some("1")), None);
        assert_eq!(propose(&second, "us", "B", Some("2")), None);
        let without = propose(&second, "eu", "A", None).unwrap();
        assert_eq!(decided(&without).0, 3, "without the hash it is a proposal");
        // A member with the layers of the last decision agrees with it, whatever its version.
        let third = propose(&second, "asia", "B", Some("2")).unwrap();
        assert_eq!(third.entry, second.entry);
    }

    #[test]
    fn a_change_that_changes_no_file_is_no_proposal() {
        let first = propose(&Agreed::default(), "eu", "a", Some("1")).unwrap();
        let second = propose(&first, "us", "b", Some("2")).unwrap();
        let recorded = propose(&second, "eu", "a", Some("3")).unwrap();
        assert_eq!(recorded.entry, second.entry);
        // The upgrade comes after it.
        assert_eq!(propose(&recorded, "eu", "A", Some("3")), None);
    }
}
