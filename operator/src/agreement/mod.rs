//! The content of a config with `spec.agreement`, on which the members of a ClusterQuorum decide.
//!
//! A change of the layers in any member is proposed to all. Whichever member proposed it, each
//! delivers what a majority decided. The register contains only numbers and hashes ([`Agreed`]);
//! the content is stored in the [`archive`] of each member.
//!
//! Calls the API servers of all members.

pub mod archive;
mod checks;
mod verify;

use std::{collections::HashMap, sync::Arc, time::Duration};

use archive::{Archive, ArchiveError, UNREFERENCED_GRACE};
pub use checks::Checks;
use parking_lot::{Mutex, MutexGuard};
use quorate_client::ApiError;
use quorate_coordination::{
    Register as _, RegisterError, Session, Version as _, Versioned,
    clusters::CALL_TIMEOUT,
    quorum::{Ballot, KubeQuorum, OpenError, QuorumClient},
};
use quorate_crds::{
    Agreed, AgreedEntry, Agreement, AgreementStatus, DistributedConfig, Proposal, head::Bundle,
    names,
};
use quorate_judge::{Key, decide::Desired};
use quorate_resolve::Problems;
use tokio::time::{Instant, timeout};

use crate::{Operator, clusters::QuorumClients};

/// How often the decision is read without any event.
pub const RESYNC: Duration = Duration::from_secs(10);

/// The time limit for a decision.
const TIMEOUT: Duration = Duration::from_secs(15);

/// The most attempts to win a decision against other proposals.
const ATTEMPTS: usize = 8;

/// Why there is no decision.
#[derive(Debug, thiserror::Error)]
pub enum AgreementError {
    /// The ClusterQuorum cannot be used.
    #[error("ClusterQuorum {cluster_quorum} {reason}")]
    ClusterQuorum {
        /// The ClusterQuorum.
        cluster_quorum: Key,
        /// The problem.
        reason: String,
    },
    /// This cluster's API server failed.
    #[error(transparent)]
    Api(#[from] ApiError),
    /// The register could not be opened.
    #[error(transparent)]
    Open(#[from] OpenError),
    /// A majority did not respond, or rejected the call.
    #[error("ClusterQuorum {cluster_quorum}: {reason}")]
    NoMajority {
        /// The ClusterQuorum.
        cluster_quorum: Key,
        /// Why they did not decide.
        reason: NoDecision,
    },
    /// The agreed content is not available.
    #[error(
        "ClusterQuorum {cluster_quorum} decided on revision {revision} of {origin}, whose content is not available: {reason}; to decide again, change the layers in any of the clusters"
    )]
    Content {
        /// The ClusterQuorum.
        cluster_quorum: Key,
        /// The revision that was decided.
        revision: i64,
        /// The member that proposed it.
        origin: String,
        /// Why it is not available.
        reason: ArchiveError,
    },
}

/// Why a majority did not decide.
#[derive(Debug, thiserror::Error)]
pub enum NoDecision {
    /// The members did not respond in time.
    #[error("no decision within {} s", TIMEOUT.as_secs())]
    TimeOut,
    /// The register could not be read or written.
    #[error(transparent)]
    Register(#[from] RegisterError),
    /// The proposed content could not be stored.
    #[error(transparent)]
    Archive(#[from] ArchiveError),
    /// Other clusters proposed something all the time.
    #[error("proposals of other clusters always came first")]
    Overtaken,
}

type Register = KubeQuorum<Agreed>;

/// The open registers and the last decisions.
#[derive(Default)]
pub struct Agreements {
    inner: Mutex<HashMap<Key, OpenRegister>>,
}

struct OpenRegister {
    /// The config's uid. A recreated config begins with a new register.
    config_uid: Option<String>,
    clients: Arc<QuorumClients>,
    register: Arc<Register>,
    /// The last decision, and the ballot that it was read in.
    decided: Option<(AgreedEntry, i64)>,
    /// The checks that the last decision has passed where it was proposed.
    checks: Option<Checks>,
    /// The epoch of the membership in which a majority stores the content. New members, and those
    /// with a recreated config, may not have it.
    replicated_in: u64,
    /// The last entry in this cluster's copy of the log, and when the copy is pruned again.
    caught_up: (i64, Instant),
}

impl Agreements {
    /// The last decision, for the config's status.
    #[must_use]
    pub fn status(&self, key: &Key, agreement: &Agreement) -> Option<AgreementStatus> {
        let (entry, ballot) = self
            .lock()
            .get(key)?
            .decided
            .clone()
            .filter(|(entry, _)| entry.revision > 0)?;
        let AgreedEntry {
            revision,
            origin,
            hash,
            lamport,
            ..
        } = entry;
        let cluster_quorum = agreement.cluster_quorum_ref.name.clone();
        Some(AgreementStatus {
            cluster_quorum,
            revision,
            origin,
            hash,
            ballot,
            lamport,
        })
    }

    /// The member that has proposed the last decision, if that is another cluster.
    #[must_use]
    pub fn other_origin(&self, key: &Key) -> Option<String> {
        let open = self.lock();
        let OpenRegister {
            decided, clients, ..
        } = open.get(key)?;
        let (entry, _) = decided.as_ref()?;
        (clients.own_member() != Some(&entry.origin)).then(|| entry.origin.clone())
    }

    /// The checks that the last decision has passed, if its proposer has recorded them.
    #[must_use]
    pub fn checks(&self, key: &Key) -> Option<Checks> {
        self.lock().get(key)?.checks.clone()
    }

    /// Closes a config's register. The last one that is closed lets go of the members' clients.
    pub fn close(&self, key: &Key) {
        self.lock().remove(key);
    }

    /// Forgets all registers, in which another leader may decide from now on.
    pub fn close_all(&self) {
        self.lock().clear();
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<Key, OpenRegister>> {
        self.inner.lock()
    }

    /// Opens the config's register, or returns the open one.
    async fn register(
        &self,
        config: &DistributedConfig,
        cluster_quorum: &str,
        clients: &Arc<QuorumClients>,
    ) -> Result<Arc<Register>, AgreementError> {
        let (key, config_uid) = (&Key::of(config), config.metadata.uid.clone());
        let same = |open_register: &&OpenRegister| {
            Arc::ptr_eq(&open_register.clients, clients) && open_register.config_uid == config_uid
        };
        if let Some(open_register) = self.lock().get(key).filter(same) {
            return Ok(Arc::clone(&open_register.register));
        }
        let name = names::config_register(&key.name);
        let session =
            Session::new("quorate-operator").map_err(|error| AgreementError::ClusterQuorum {
                cluster_quorum: key.clone(),
                reason: format!("cannot be used: the system provides no random numbers: {error}"),
            })?;
        let quorum = QuorumClient {
            clusters: &clients.members,
            namespace: &key.namespace,
            cluster_quorum,
            session: &session,
            limit: CALL_TIMEOUT,
        };
        let register = quorum.open(&name, Agreed::default()).await?;
        let (register, clients) = (Arc::new(register), Arc::clone(clients));
        let open_register = OpenRegister {
            config_uid,
            clients,
            register: Arc::clone(&register),
            decided: None,
            checks: None,
            replicated_in: 0,
            caught_up: (0, Instant::now()),
        };
        self.lock().insert(key.clone(), open_register);
        Ok(register)
    }
}

/// Returns the content that a majority decided on, if the config has `spec.agreement`. `desired` is
/// what the layers produce in this cluster, `published` the hash of the head's content.
///
/// # Errors
/// [`AgreementError`]. The published content then stays.
pub async fn agree(
    operator: &Arc<Operator>,
    config: &DistributedConfig,
    desired: Result<Desired, Problems>,
    published: Option<&str>,
) -> Result<Result<Desired, Problems>, AgreementError> {
    let key = Key::of(config);
    let Some(agreement) = &config.spec.agreement else {
        operator.agreements.close(&key);
        return Ok(desired);
    };
    if config.spec.suspend {
        return Ok(desired);
    }
    let cluster_quorum = Key {
        namespace: key.namespace.clone(),
        name: agreement.cluster_quorum_ref.name.clone(),
    };
    let clients = usable_clients(operator, &cluster_quorum).await;
    let clients = clients.inspect_err(|_| operator.agreements.close(&key))?;
    let archive = Archive {
        config,
        members: &clients.members,
        own: clients.own_member().ok_or_else(|| {
            unusable(
                &cluster_quorum,
                "has no member that is this cluster (self: true)",
            )
        })?,
    };
    let register = operator
        .agreements
        .register(config, &agreement.cluster_quorum_ref.name, &clients)
        .await?;
    clients.watch_members(operator, &key.namespace);
    let changed_by = operator.store.changed_by(&key);
    let checks = Checks::of(&config.spec, published.is_some());
    let decided = propose(
        &register,
        &archive,
        desired.as_ref().ok().map(|desired| (desired, &checks)),
        changed_by.as_deref(),
    );
    let decided = timeout(TIMEOUT, decided).await;
    let at = decided
        .unwrap_or(Err(NoDecision::TimeOut))
        .map_err(|reason| AgreementError::NoMajority {
            cluster_quorum: cluster_quorum.clone(),
            reason,
        })?;
    if at.state.entry.revision != 0 && !verify::is_decision(&at.state.entry) {
        let reason = "has a decision that no operator wrote: to decide again, change the layers in any of the clusters";
        return Err(unusable(&cluster_quorum, reason));
    }
    record_decision(operator, &key, &at);
    let decided = at.state.entry;
    if decided.revision == 0 {
        return Ok(desired);
    }
    let agreed = match desired {
        Ok(desired) if desired.hash == decided.hash => desired,
        // Problems of the layers are reported once the agreed content is published.
        Err(problems) if published == Some(decided.hash.as_str()) => return Ok(Err(problems)),
        _ => archived_content(&archive, &cluster_quorum, decided).await?,
    };
    let replication = Replication {
        operator,
        key: &key,
        archive: &archive,
        register: &register,
    };
    replication.ensure(&agreed.bundle).await;
    Ok(Ok(agreed))
}

/// The agreed content as the archive has it.
async fn archived_content(
    archive: &Archive<'_>,
    cluster_quorum: &Key,
    decided: AgreedEntry,
) -> Result<Desired, AgreementError> {
    let AgreedEntry {
        revision,
        origin,
        hash,
        ..
    } = decided;
    let bundle = archive.content(&hash).await;
    let bundle = bundle.map_err(|reason| AgreementError::Content {
        cluster_quorum: cluster_quorum.clone(),
        revision,
        origin,
        reason,
    })?;
    // These are the bytes that were decided on, whichever version wrote them.
    Ok(Desired {
        hash,
        ..Desired::new(bundle, None)
    })
}

/// The clients for the members of a ClusterQuorum, if it can be used.
async fn usable_clients(
    operator: &Operator,
    cluster_quorum: &Key,
) -> Result<Arc<QuorumClients>, AgreementError> {
    let clients = operator.clusters.get(operator, cluster_quorum).await?;
    let clients = clients.ok_or_else(|| {
        unusable(
            cluster_quorum,
            &format!(
                "does not exist: {}",
                quorate_coordination::clusters::HOW_TO_CREATE
            ),
        )
    })?;
    match &clients.unusable_reason {
        Some(reason) => Err(unusable(
            cluster_quorum,
            &format!("cannot be used: {reason}"),
        )),
        None => Ok(clients),
    }
}

fn unusable(cluster_quorum: &Key, reason: &str) -> AgreementError {
    AgreementError::ClusterQuorum {
        cluster_quorum: cluster_quorum.clone(),
        reason: reason.to_owned(),
    }
}

/// Stores the agreed content in the members.
struct Replication<'a> {
    operator: &'a Operator,
    key: &'a Key,
    archive: &'a Archive<'a>,
    register: &'a Register,
}

impl Replication<'_> {
    /// Stores the content in a majority, once for each membership. New members have no copy yet,
    /// and others may have lost theirs, for example when the config was deleted and recreated
    /// everywhere.
    async fn ensure(&self, bundle: &Bundle) {
        let (membership, agreements) = (self.register.membership(), &self.operator.agreements);
        let is_replicated =
            |open_register: &OpenRegister| open_register.replicated_in == membership.epoch;
        if agreements.lock().get(self.key).is_some_and(is_replicated) {
            return;
        }
        match self
            .archive
            .replicate(
                vec![self.archive.content_secret(bundle.clone())],
                &membership,
            )
            .await
        {
            Ok(()) => {
                if let Some(open_register) = agreements.lock().get_mut(self.key) {
                    open_register.replicated_in = membership.epoch;
                }
            }
            Err(error) => {
                tracing::warn!(config = %self.key, %error, "the agreed content is not stored by a majority of members");
            }
        }
    }
}

/// Proposes the content of the layers, if they changed. Returns the decision.
async fn propose(
    register: &Register,
    archive: &Archive<'_>,
    desired: Option<(&Desired, &Checks)>,
    changed_by: Option<&str>,
) -> Result<Versioned<Agreed, Ballot>, NoDecision> {
    let mut at = register.read().await?;
    for _ in 0..ATTEMPTS {
        let proposal = desired.and_then(|(desired, checks)| {
            let mut next = at.state.proposal(&Proposal {
                member: archive.own,
                hash: &desired.hash,
                layers: desired.inputs.as_deref(),
                after: at.version.token(),
                changed_by,
            })?;
            if next.entry != at.state.entry {
                checks.record(&mut next);
            }
            Some((desired, next))
        });
        let Some((desired, next)) = proposal else {
            return Ok(at);
        };
        let content =
            (next.entry != at.state.entry).then(|| archive.content_secret(desired.bundle.clone()));
        let entry = (at.state.entry.revision > 0).then(|| archive.entry_secret(&at.state.entry));
        // The content is not stored in members that join meanwhile. The write below then fails,
        // since the membership has changed.
        archive
            .replicate(
                content.into_iter().chain(entry).collect(),
                &register.membership(),
            )
            .await?;
        match register.compare_and_swap(&at.version, &next).await {
            Ok(version) => {
                return Ok(Versioned {
                    state: next,
                    version,
                });
            }
            // If the proposal was accepted after all, the next read shows it.
            Err(RegisterError::Conflict | RegisterError::Unknown(_)) => {}
            Err(error) => return Err(error.into()),
        }
        at = register.read().await?;
    }
    Err(NoDecision::Overtaken)
}

fn record_decision(operator: &Operator, key: &Key, at: &Versioned<Agreed, Ballot>) {
    let ballot = i64::try_from(at.version.token()).unwrap_or(i64::MAX);
    if let Some(open_register) = operator.agreements.lock().get_mut(key) {
        open_register.decided = Some((at.state.entry.clone(), ballot));
        open_register.checks = Checks::recorded(&at.state);
    }
}

/// Updates this cluster's copy of the log after each decision, and when what was too young to
/// delete is old enough. Pods do not wait for it.
pub async fn catch_up(operator: &Operator, config: &DistributedConfig) {
    let key = Key::of(config);
    let behind = operator
        .agreements
        .lock()
        .get(&key)
        .and_then(|open_register| {
            let (revision, again) = open_register.caught_up;
            let known = if Instant::now() < again { revision } else { 0 };
            let (decided, _) = open_register
                .decided
                .clone()
                .filter(|(entry, _)| entry.revision > known)?;
            Some((Arc::clone(&open_register.clients), decided))
        });
    let Some((clients, decided)) = behind else {
        return;
    };
    let Some(own) = clients.own_member() else {
        return;
    };
    let limit = i64::from(config.spec.revision_history_limit);
    match (Archive {
        config,
        members: &clients.members,
        own,
    })
    .catch_up(&decided, limit)
    .await
    {
        Ok(()) => {
            if let Some(open_register) = operator.agreements.lock().get_mut(&key) {
                open_register.caught_up = (decided.revision, Instant::now() + UNREFERENCED_GRACE);
            }
        }
        Err(error) => {
            tracing::warn!(config = %key, %error, "this cluster's copy of the agreed history is incomplete");
        }
    }
}
