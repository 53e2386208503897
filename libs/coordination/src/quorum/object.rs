//! An acceptor's state in an Acceptor object. The CRD's validation rules reject what an acceptor
//! must never do. Its limits are checked again here, since a member may have another CRD.

use std::{collections::BTreeMap, fmt::Debug};

use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::{
    AcceptedValue, Acceptor, AcceptorBallot, AcceptorSpec, AcceptorUid, MAX_ACCEPTOR_VALUE,
};
use serde::{Serialize, de::DeserializeOwned};

use super::acceptor::{Accepted, AcceptorState, AcceptorUids, Ballot, Membership};
use crate::KubeState;

/// The object does not hold the state of an acceptor of this register.
#[derive(Debug, thiserror::Error)]
pub enum InvalidAcceptor {
    /// A field is beyond what a client writes.
    #[error(
        "its {0} is out of range, so it does not count: delete the acceptor, and change the members to replace it"
    )]
    Range(&'static str),
    /// The acceptor is not the member recorded for its cluster.
    #[error("{RECREATED}")]
    Recreated,
    /// The accepted value is of another type.
    #[error("its value does not belong to this register: {:.200}", .0.to_string())]
    Value(#[from] serde_json::Error),
}

impl<S: Clone + Debug + Serialize + DeserializeOwned + Send + Sync + 'static> KubeState
    for AcceptorState<S>
{
    type Object = Acceptor;
    type Error = InvalidAcceptor;

    /// A missing acceptor is not an empty one: it may have accepted a value.
    fn when_missing() -> Option<Self> {
        None
    }

    fn from_object(object: &Acceptor) -> Result<Self, InvalidAcceptor> {
        let AcceptorSpec {
            epoch,
            promised,
            accepted,
            ..
        } = object.spec.clone();
        let membership = membership_of(object)?;
        if epoch > 0 && name_in(&membership.members, object).is_none() {
            return Err(InvalidAcceptor::Recreated);
        }
        let text = accepted.as_ref().map(|accepted| accepted.value.clone());
        let accepted = match accepted {
            None => None,
            Some(AcceptedValue { value, .. }) if value.chars().count() > MAX_ACCEPTOR_VALUE => {
                return Err(InvalidAcceptor::Range("value's length"));
            }
            Some(AcceptedValue { ballot, value }) => Some(Accepted {
                ballot: of_ballot(ballot)?,
                value: serde_json::from_str(&value)?,
            }),
        };
        Ok(Self {
            membership,
            promised: of_ballot(promised)?,
            accepted,
            text,
            uid: object.uid(),
        })
    }

    fn to_object(&self, metadata: ObjectMeta) -> Acceptor {
        let accepted = self.accepted.as_ref().map(|accepted| AcceptedValue {
            ballot: to_ballot(&accepted.ballot),
            // These types always serialize.
            value: self
                .text
                .clone()
                .unwrap_or_else(|| serde_json::to_string(&accepted.value).unwrap_or_default()),
        });
        let Membership {
            epoch,
            members,
            first,
        } = &self.membership;
        let epoch = i64::try_from(*epoch).unwrap_or(i64::MAX);
        Acceptor {
            metadata,
            spec: AcceptorSpec {
                epoch,
                members: to_uids(members),
                first_members: to_uids(first),
                promised: to_ballot(&self.promised),
                accepted,
            },
        }
    }
}

/// Describes an acceptor that is not the member recorded for its cluster.
pub const RECREATED: &str = "it was deleted and created again without its data, so it no longer counts: the other members continue without it";

/// Describes an acceptor whose first members are not those of the register.
pub const OTHER_REGISTER: &str = "its acceptor does not belong to this register, only its name is the same: check its kubeconfig";

/// Returns the members that an acceptor belongs to.
///
/// # Errors
/// If another program wrote something else into the object.
pub fn membership_of(object: &Acceptor) -> Result<Membership, InvalidAcceptor> {
    let epoch = u64::try_from(object.spec.epoch).map_err(|_| InvalidAcceptor::Range("epoch"))?;
    let membership = Membership {
        epoch,
        members: of_uids(&object.spec.members),
        first: of_uids(&object.spec.first_members),
    };
    Some(membership)
        .filter(Membership::is_within_limits)
        .ok_or(InvalidAcceptor::Range("membership"))
}

/// Returns the cluster name under which an acceptor is one of `uids`.
pub fn name_in<'a>(uids: &'a AcceptorUids, acceptor: &Acceptor) -> Option<&'a str> {
    let own = acceptor.metadata.uid.as_ref()?;
    let (name, _) = uids.iter().find(|(_, uid)| *uid == own)?;
    Some(name)
}

/// Returns why the acceptor found in `cluster` does not count as a member; `None` if it does.
pub fn why_no_member(
    membership: &Membership,
    cluster: &str,
    acceptor: &Acceptor,
) -> Option<String> {
    let first = of_uids(&acceptor.spec.first_members);
    match name_in(&membership.members, acceptor) {
        Some(name) if name != cluster => Some(format!(
            "it has the acceptor of member {name}: check its kubeconfig"
        )),
        Some(_) if first == membership.first => None,
        Some(_) if first.is_empty() => Some("its acceptor is not reserved".to_owned()),
        None if first.is_empty() || first == membership.first => Some(RECREATED.to_owned()),
        _ => Some(OTHER_REGISTER.to_owned()),
    }
}

/// Returns the members of the register whose creation has reserved this acceptor and not reached it
/// since.
pub fn half_created(acceptor: &Acceptor) -> Option<Membership> {
    let Membership { epoch, first, .. } = membership_of(acceptor).ok()?;
    (epoch == 0 && name_in(&first, acceptor).is_some()).then(|| Membership {
        epoch,
        members: first.clone(),
        first,
    })
}

/// Returns the members that the acceptor in `cluster` belongs to; `None` if it is not one of them.
pub fn joined_membership(cluster: &str, acceptor: &Acceptor) -> Option<Membership> {
    let membership = membership_of(acceptor).ok()?;
    (membership.epoch > 0 && membership.members.get(cluster) == acceptor.uid().as_ref())
        .then_some(membership)
}

pub fn of_uids(uids: &BTreeMap<String, AcceptorUid>) -> AcceptorUids {
    uids.iter()
        .map(|(cluster, uid)| (cluster.clone(), uid.0.clone()))
        .collect()
}

pub fn to_uids(uids: &AcceptorUids) -> BTreeMap<String, AcceptorUid> {
    uids.iter()
        .map(|(cluster, uid)| (cluster.clone(), AcceptorUid(uid.clone())))
        .collect()
}

fn of_ballot(ballot: AcceptorBallot) -> Result<Ballot, InvalidAcceptor> {
    let round = u64::try_from(ballot.round).map_err(|_| InvalidAcceptor::Range("ballot"))?;
    let proposer = ballot.proposer;
    Some(Ballot { round, proposer })
        .filter(Ballot::is_within_limits)
        .ok_or(InvalidAcceptor::Range("ballot"))
}

fn to_ballot(ballot: &Ballot) -> AcceptorBallot {
    AcceptorBallot {
        round: i64::try_from(ballot.round).unwrap_or(i64::MAX),
        proposer: ballot.proposer.clone(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    /// The CRD's rules compare accepted values as text.
    #[test]
    fn a_promise_keeps_the_accepted_text_unchanged() {
        let acceptor = |promised: u64, accepted: u64, value: &str| {
            serde_json::from_value::<Acceptor>(json!({
                "apiVersion": "quorate.io/v1alpha1", "kind": "Acceptor", "metadata": {"name": "r", "uid": "u"},
                "spec": {
                    "epoch": 1, "members": {"eu": "u"}, "promised": {"round": promised, "proposer": "p"},
                    "accepted": {"ballot": {"round": accepted, "proposer": "p"}, "value": value},
                },
            }))
            .unwrap()
        };
        let ballot = |round| Ballot {
            round,
            proposer: "p".to_owned(),
        };
        let read =
            AcceptorState::<Value>::from_object(&acceptor(1, 1, r#"{"z": 1, "a": 2}"#)).unwrap();
        let promised = read.prepare(&ballot(2)).unwrap().unwrap();
        let written = |state: &AcceptorState<Value>| state.to_object(ObjectMeta::default()).spec;
        assert_eq!(
            written(&promised),
            acceptor(2, 1, r#"{"z": 1, "a": 2}"#).spec
        );
        let accepted = promised
            .accept(&ballot(2), &json!(7), &ballot(3))
            .unwrap()
            .unwrap();
        assert_eq!(written(&accepted), acceptor(3, 2, "7").spec);
    }
}
