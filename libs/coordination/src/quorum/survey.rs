//! What the acceptors of one name say about their register: who its members are, or whether it may
//! be created. Pure.

use std::collections::BTreeMap;

use kube::ResourceExt;
use quorate_crds::Acceptor;

use super::{
    Membership, OpenError,
    acceptor::{AcceptorUids, cluster_names, majority_of},
    object::{RECREATED, half_created, membership_of, name_in, why_no_member},
    transport::Found,
};

/// The acceptors of one name in the clusters that a client knows.
pub(super) struct Survey<'a> {
    pub namespace: &'a str,
    pub cluster_quorum: &'a str,
    pub name: &'a str,
    pub found: Found,
}

/// A register that exists.
pub(super) struct FoundRegister {
    /// The members of its latest epoch.
    pub membership: Membership,
    /// The acceptors that have joined this epoch, by cluster.
    pub joined: Vec<(String, Acceptor)>,
}

/// An acceptor that has joined a register.
struct FoundMember<'a> {
    cluster: &'a str,
    acceptor: &'a Acceptor,
    membership: Membership,
}

impl Survey<'_> {
    /// Returns the register; `None` if no acceptor has joined one.
    ///
    /// One acceptor's statement is enough: it entered its epoch after all first members had agreed,
    /// or after a majority of the previous members had.
    pub fn existing(&self) -> Result<Option<FoundRegister>, OpenError> {
        self.check_distinct()?;
        let Some(latest) = self.joined().max_by_key(|member| member.membership.epoch) else {
            return Ok(None);
        };
        let membership = &latest.membership;
        if let Some(other) = self
            .joined()
            .find(|other| other.membership.first != membership.first)
        {
            return Err(OpenError::Split {
                register: self.register(),
                one: other.cluster.to_owned(),
                other: latest.cluster.to_owned(),
            });
        }
        let given = self
            .found
            .iter()
            .filter(|(cluster, _)| membership.members.contains_key(cluster));
        if given.count() < membership.majority() {
            return Err(self.elsewhere(&membership.members));
        }
        let counting = self
            .acceptors()
            .filter(|(cluster, one)| why_no_member(membership, cluster, one).is_none());
        if counting.count() < membership.majority() {
            return Err(self.unknown(Some(membership)));
        }
        let joined = self.joined().filter(|one| one.membership == *membership);
        Ok(Some(FoundRegister {
            joined: joined
                .map(|one| (one.cluster.to_owned(), one.acceptor.clone()))
                .collect(),
            membership: latest.membership,
        }))
    }

    /// Checks that every cluster replies, and that no acceptor is or was part of a register with
    /// other acceptors than these.
    pub fn check_creatable(&self) -> Result<(), OpenError> {
        let mut all = self.found.iter();
        if let Some((cluster, Err(why))) = all.find(|(_, found)| found.is_err()) {
            return Err(if self.is_new() {
                OpenError::NotCreated {
                    register: self.register(),
                    cluster: cluster.clone(),
                    why: why.to_string(),
                }
            } else {
                self.unknown(None)
            });
        }
        let uids = self.uids();
        for (_, acceptor) in self.acceptors() {
            let Ok(Membership {
                epoch: 0, first, ..
            }) = membership_of(acceptor)
            else {
                return Err(self.unknown(None));
            };
            if first.is_empty() || first == uids && uids.len() == self.found.len() {
                continue;
            }
            return Err(match half_created(acceptor) {
                Some(membership) => OpenError::HalfCreated {
                    register: self.register(),
                    actual: membership.to_string(),
                    given: self.given(),
                    forget: format!("{} {}", self.cluster_quorum, self.name),
                },
                None => self.elsewhere(&first),
            });
        }
        Ok(())
    }

    /// Returns whether a majority replies, and none of those clusters has joined the register.
    pub fn is_new(&self) -> bool {
        let replies = self.found.iter().filter(|(_, found)| found.is_ok());
        let is_unjoined = |(_, one)| membership_of(one).is_ok_and(|own| own.epoch == 0);
        replies.count() >= majority_of(self.found.len()) && self.acceptors().all(is_unjoined)
    }

    /// Checks that no two clusters have the same acceptor.
    pub fn check_distinct(&self) -> Result<(), OpenError> {
        let mut by_uid = BTreeMap::new();
        for (cluster, uid) in self.uids() {
            if let Some(one) = by_uid.insert(uid, cluster.clone()) {
                return Err(OpenError::Same {
                    register: self.register(),
                    one,
                    other: cluster,
                });
            }
        }
        Ok(())
    }

    /// Returns the uids of the acceptors that were found.
    pub fn uids(&self) -> AcceptorUids {
        self.acceptors()
            .filter_map(|(cluster, acceptor)| Some((cluster.to_owned(), acceptor.uid()?)))
            .collect()
    }

    /// Returns the error that says why too few clusters count, of these members if any are known.
    pub fn unknown(&self, membership: Option<&Membership>) -> OpenError {
        let why = self.found.iter().filter_map(|(cluster, found)| {
            let why = match (found, membership) {
                (_, Some(known)) if !known.members.contains_key(cluster) => {
                    "it is not a member".to_owned()
                }
                (Err(why), _) => why.to_string(),
                (Ok(None), _) => "it has no acceptor, or has lost it".to_owned(),
                (Ok(Some(acceptor)), Some(known)) => why_no_member(known, cluster, acceptor)?,
                (Ok(Some(acceptor)), None) => match membership_of(acceptor) {
                    Ok(Membership { epoch: 0, .. }) => "its acceptor has not joined yet".to_owned(),
                    Ok(_) => RECREATED.to_owned(),
                    Err(invalid) => invalid.to_string(),
                },
            };
            Some(format!("{cluster}: {why}"))
        });
        let (why, members): (Vec<String>, _) = (why.collect(), self.found.len());
        OpenError::Unknown {
            register: self.register(),
            known: members - why.len(),
            members,
            needed: membership.map_or(majority_of(members), Membership::majority),
            why: why.join("; "),
        }
    }

    fn acceptors(&self) -> impl Iterator<Item = (&str, &Acceptor)> {
        let found = self.found.iter();
        found
            .filter_map(|(cluster, found)| Some((cluster.as_str(), found.as_ref().ok()?.as_ref()?)))
    }

    /// Returns the acceptors that are members, under whichever name.
    fn joined(&self) -> impl Iterator<Item = FoundMember<'_>> {
        self.acceptors().filter_map(|(cluster, acceptor)| {
            let membership = membership_of(acceptor).ok().filter(|own| own.epoch > 0)?;
            name_in(&membership.members, acceptor)?;
            Some(FoundMember {
                cluster,
                acceptor,
                membership,
            })
        })
    }

    fn elsewhere(&self, members: &AcceptorUids) -> OpenError {
        OpenError::Members {
            register: self.register(),
            actual: cluster_names(members),
            given: self.given(),
        }
    }

    fn register(&self) -> String {
        format!("{}/{}", self.namespace, self.name)
    }

    fn given(&self) -> String {
        let names = self.found.iter().map(|(cluster, _)| cluster.as_str());
        names.collect::<Vec<_>>().join(", ")
    }
}
