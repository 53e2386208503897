//! The registry of a ClusterQuorum: it records which registers were created, and with which
//! acceptors.
//!
//! If all clusters lost a register's acceptors, it looks like a register that never existed. So
//! each register is recorded after its first acceptors are reserved and before they enter their
//! epoch, and a recorded register is never created again. The registry is a register itself,
//! created together with the first one. It does not record later members; the acceptors know them.

use std::collections::BTreeMap;

use quorate_crds::{Acceptor, MAX_ACCEPTOR_VALUE, names};

use super::{
    AcceptorUids, KubeTransport, OpenError, QuorumClient,
    object::{half_created, membership_of},
};
use crate::Step;

/// Each read or change of the registry has time for this many calls.
const CALLS: u32 = 6;
/// The most bytes of the registry's entries, with room for the rest of an acceptor's value.
const ROOM: usize = MAX_ACCEPTOR_VALUE - 4096;

/// The first members of the registers, by name.
pub(super) type RegistryEntries = BTreeMap<String, AcceptorUids>;

/// Reasons why a register is not forgotten.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum ForgetError {
    /// The register may still exist.
    #[error(
        "nothing was changed: a register can be forgotten only when it is half-created, or when no cluster has an acceptor of it: {why}"
    )]
    StillExists {
        /// The clusters that may have one.
        why: String,
    },
    /// An acceptor is still reserved.
    #[error("the acceptor in {cluster} is still reserved, so run the command again: {why}")]
    Reserved {
        /// The cluster.
        cluster: String,
        /// Why it was not written.
        why: String,
    },
    /// The registry cannot be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
}

impl QuorumClient<'_> {
    /// Forgets a register that is half-created or has no acceptors, so that it can be created
    /// again. Returns whether there was one.
    ///
    /// # Errors
    /// See [`ForgetError`].
    pub async fn forget(&self, register: &str) -> Result<bool, ForgetError> {
        let transport = KubeTransport::new(self, register);
        let (mut reserved, mut there) = (Vec::new(), Vec::new());
        for (cluster, found) in transport.get_all().await {
            match found {
                Ok(Some(acceptor)) if self.can_abandon(&acceptor) => {
                    reserved.push((cluster, acceptor));
                }
                Ok(Some(Acceptor { spec, .. }))
                    if spec.epoch > 0 || !spec.first_members.is_empty() =>
                {
                    there.push(format!(
                        "{cluster} has one: delete it there (kubectl delete acceptor {register})"
                    ));
                }
                Ok(_) => {}
                Err(why) => there.push(format!("{cluster}: {why}")),
            }
        }
        if !there.is_empty() {
            return Err(ForgetError::StillExists {
                why: there.join("; "),
            });
        }
        let mut was_there = !reserved.is_empty();
        for (cluster, mut acceptor) in reserved {
            // The update fails if the acceptor has entered its epoch since it was read.
            acceptor.spec.first_members.clear();
            if let Err(why) = transport.update(&cluster, &acceptor).await {
                let why = why.to_string();
                return Err(ForgetError::Reserved { cluster, why });
            }
        }
        if names::is_registry(register) {
            return Ok(was_there);
        }
        let done = self.change_registry(register, |entries| {
            let mut next = entries.clone();
            if next.remove(register).is_none() {
                return Step::Answer(());
            }
            was_there = true;
            Step::Write(next, ())
        });
        done.await?;
        // A creation reserves its acceptors before it looks at the record. So one that relies on
        // the removed record shows by now.
        for (cluster, found) in transport.get_all().await {
            if let Ok(Some(acceptor)) = found
                && let Ok(membership) = membership_of(&acceptor)
                && !membership.first.is_empty()
            {
                Box::pin(self.record(register, membership.first)).await?;
                let why = format!("a client has just created one in {cluster}");
                return Err(ForgetError::StillExists { why });
            }
        }
        Ok(was_there)
    }

    /// Returns whether an acceptor is part of a half-created register that has no majority outside
    /// these clusters. Such a majority could be using it.
    fn can_abandon(&self, acceptor: &Acceptor) -> bool {
        half_created(acceptor).is_some_and(|membership| {
            let is_given = |cluster: &str| self.clusters.iter().any(|(name, _)| name == cluster);
            let outside = membership.clusters().filter(|cluster| !is_given(cluster));
            outside.count() < membership.majority()
        })
    }

    /// Returns the acceptors that a register was created with; `None` if it is not recorded.
    pub(super) async fn acceptors_of(
        &self,
        register: &str,
    ) -> Result<Option<AcceptorUids>, OpenError> {
        self.change_registry(register, |entries| {
            Step::Answer(entries.get(register).cloned())
        })
        .await
    }

    /// Records a register with these acceptors. Returns the acceptors of an earlier record if there
    /// is one.
    pub(super) async fn record(
        &self,
        register: &str,
        uids: AcceptorUids,
    ) -> Result<AcceptorUids, OpenError> {
        let recorded = self.change_registry(register, |entries| {
            if let Some(first) = entries.get(register) {
                return Step::Answer(Some(first.clone()));
            }
            let mut next = entries.clone();
            next.insert(register.to_owned(), uids.clone());
            if bytes(&next) > ROOM {
                Step::Answer(None)
            } else {
                Step::Write(next, Some(uids.clone()))
            }
        });
        let full = "it is full: remove unused registers from it (kubectl quorate clusterquorum members forget)";
        recorded
            .await?
            .ok_or_else(|| self.registry_error(register, full.to_owned()))
    }

    /// Reads the registry that has this register, and changes it if necessary.
    async fn change_registry<O>(
        &self,
        register: &str,
        mut change: impl FnMut(&RegistryEntries) -> Step<RegistryEntries, O>,
    ) -> Result<O, OpenError> {
        let name = names::registry(self.cluster_quorum, register);
        let registry = self.open_registry(&name).await?;
        let driver = self.session.driver(self.limit.saturating_mul(CALLS));
        match driver.run(&registry, None, |at| change(&at.state)).await {
            Ok(done) => Ok(done.outcome),
            Err(error) => Err(self.registry_error(register, error.to_string())),
        }
    }

    fn registry_error(&self, register: &str, why: String) -> OpenError {
        let registry = names::registry(self.cluster_quorum, register);
        OpenError::Registry {
            registry: format!("{}/{registry}", self.namespace),
            why,
        }
    }
}

fn bytes(entries: &RegistryEntries) -> usize {
    serde_json::to_string(entries).map_or(usize::MAX, |text| text.len())
}
