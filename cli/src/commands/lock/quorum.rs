//! The locks of several clusters: `lock create`, and what the other commands see of them.

use std::{collections::BTreeMap, time::Duration};

use futures::future::join_all;
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::ResourceExt;
use quorate_coordination::{
    KubeNamespace, KubeRegister, KubeState, Lock, LockState, Mode, RedLock, RedLockError, Register,
    Session, Version, Versioned, clusters,
    lock::{DEFAULT_TTL, QuorumLock, lease_name, observer_ttl},
    quorum::{AcceptorUids, Chosen, KubeQuorum},
    redlock::MemberState,
};
use quorate_crds::{Acceptor, names};
use serde::de::DeserializeOwned;
use tokio::time::timeout;

use super::{
    failure,
    show::{ClaimView, LockView},
};
use crate::{
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::printable,
    identity,
    listing::Listing,
    options::{ListArgs, LockCreateArgs},
    printer::{ActionResult, Printer},
};

type Quorum = KubeQuorum<LockState>;
type Read = Versioned<LockState, <Quorum as Register>::Version>;

fn error(reason: impl std::fmt::Display) -> CliError {
    CliError::new(reason.to_string())
}

/// Runs `lock create`.
pub async fn create(cluster: &Cluster, printer: Printer, options: &LockCreateArgs) -> Result {
    let (set, name) = (options.cluster_quorum.as_str(), options.lock.as_str());
    let session = identity::session(cluster)?;
    let changed = if options.redlock {
        let lock = redlock(cluster, (set, name), session, options.ttl.into()).await?;
        let done = match options.above_token {
            Some(token) => lock.recover(token).await,
            None => lock.create().await,
        };
        match done {
            Ok(()) => true,
            Err(RedLockError::Exists { .. }) => false,
            Err(other) => return Err(error(redlock_message(&other))),
        }
    } else {
        let lock = QuorumLock {
            namespace: &KubeNamespace::new(cluster.client.clone(), &cluster.namespace),
            cluster_quorum: set,
            name,
        };
        let found = Box::pin(lock.find(session.clone(), DEFAULT_TTL)).await;
        Box::pin(lock.open(session, DEFAULT_TTL))
            .await
            .map_err(error)?;
        matches!(found, Ok(None))
    };
    let (namespace, shown) = (&cluster.namespace, printable(name));
    printer.print_action(&ActionResult {
        namespace,
        name,
        changed,
        revision: None,
        message: format!("lock {namespace}/{shown} exists in the clusters of {set}"),
    })?;
    Ok(Exit::Ok)
}

/// Returns the RedLock with this name in the clusters of a ClusterQuorum.
pub async fn redlock(
    cluster: &Cluster,
    (set, name): (&str, &str),
    session: Session,
    ttl: Duration,
) -> Result<RedLock<KubeRegister<MemberState>>> {
    let members = clusters::members(&cluster.client, &cluster.namespace, set).await;
    let members = members.map_err(error)?;
    // The calls of a RedLock have too little time to make a connection to a distant cluster.
    let connections = members.iter().map(|(_, client)| client.apiserver_version());
    let _ = timeout(clusters::CALL_TIMEOUT, join_all(connections)).await;
    let members = members.into_iter();
    let namespaces =
        members.map(|(of, client)| (of, KubeNamespace::new(client, &cluster.namespace)));
    RedLock::on_leases(namespaces.collect(), name, session, ttl).map_err(error)
}

/// Describes an error with this program's commands.
pub fn redlock_message(error: &RedLockError) -> String {
    match error {
        RedLockError::Missing {
            lock,
            absent,
            highest_token,
        } => format!(
            "lock {lock}: its Lease is missing or older than before on {absent}: make a new one by \
             \"lock create --redlock\", and continue a used one by adding --above-token with the \
             highest token that your resources have seen (this client: {highest_token})"
        ),
        other => other.to_string(),
    }
}

/// Opens a lock of a ClusterQuorum, and reads it from a majority.
pub async fn read(cluster: &Cluster, set: &str, name: &str) -> Result<(Lock<Quorum>, Read)> {
    let lock = QuorumLock {
        namespace: &KubeNamespace::new(cluster.client.clone(), &cluster.namespace),
        cluster_quorum: set,
        name,
    };
    let found = Box::pin(lock.find(identity::session(cluster)?, DEFAULT_TTL)).await;
    let lock = found.map_err(error)?.ok_or_else(|| {
        let name = printable(name);
        CliError::not_found(format!("lock {name} was never used in ClusterQuorum {set}"))
    })?;
    let read = Box::pin(lock.state()).await;
    Ok((lock, read.map_err(|error| failure(&error))?))
}

/// Returns the state of a lock that a majority confirms.
pub async fn view(cluster: &Cluster, set: &str, name: &str) -> Result<LockView> {
    let (_, read) = read(cluster, set, name).await?;
    let stored = lease_name(name).map_err(error)?;
    Ok(LockView {
        namespace: cluster.namespace.clone(),
        lock: (stored != name).then(|| name.to_owned()),
        name: stored,
        cluster_quorum: Some(set.to_owned()),
        token: Some(read.version.token()),
        ..LockView::of(&Lease::default(), &read.state, Timestamp::now())
    })
}

/// What an Acceptor says of locks.
enum Seen {
    Lock(Box<LockView>),
    /// A namespace, a ClusterQuorum in it, and the names of its registers.
    Registry(String, String, BTreeMap<String, AcceptorUids>),
}

fn accepted<T: DeserializeOwned>(acceptor: &Acceptor) -> Option<T> {
    let text = &acceptor.spec.accepted.as_ref()?.value;
    serde_json::from_str::<Chosen<T>>(text).ok()?.value
}

fn seen(acceptor: &Acceptor) -> Option<Seen> {
    let (namespace, register) = (acceptor.namespace()?, acceptor.name_any());
    if let Some(set) = names::registry_owner(&register) {
        return Some(Seen::Registry(
            namespace,
            set.to_owned(),
            accepted(acceptor)?,
        ));
    }
    let name = register.strip_prefix(&names::lock_register(""))?;
    let state = accepted(acceptor).unwrap_or_default();
    let round = acceptor
        .spec
        .accepted
        .as_ref()
        .map(|last| last.ballot.round);
    Some(Seen::Lock(Box::new(LockView {
        namespace,
        name: name.to_owned(),
        token: round.and_then(|round| round.try_into().ok()),
        ..LockView::of(&Lease::default(), &state, Timestamp::now())
    })))
}

/// Returns the locks of ClusterQuorums as this cluster's Acceptors have them, which may lag behind.
/// Users of one cluster have no right to list those, and get none.
pub async fn own_views(cluster: &Cluster, options: &ListArgs) -> Vec<LockView> {
    let listing = Listing::<Acceptor>::of(cluster, options, None);
    let all = listing.list_quietly(seen).await.map(|views| views.readable);
    let (mut locks, mut sets) = (Vec::new(), BTreeMap::new());
    for one in all.unwrap_or_default() {
        match one {
            Seen::Lock(lock) => locks.push(*lock),
            Seen::Registry(namespace, set, registers) => {
                let entry = |register| ((namespace.clone(), register), set.clone());
                sets.extend(registers.into_keys().map(entry));
            }
        }
    }
    for lock in &mut locks {
        let set = sets.remove(&(lock.namespace.clone(), names::lock_register(&lock.name)));
        lock.cluster_quorum = Some(set.unwrap_or_else(|| "<unknown>".to_owned()));
    }
    locks
}

/// Like [`own_views`], for one lock.
pub async fn own_view(cluster: &Cluster, name: &str) -> Option<LockView> {
    let stored = lease_name(name).ok()?;
    let mut all = own_views(cluster, &ListArgs::default()).await.into_iter();
    Some(LockView {
        lock: (stored != name).then(|| name.to_owned()),
        ..all.find(|lock| lock.name == stored)?
    })
}

/// Returns the view of a Lease that is this cluster's part of a RedLock.
pub fn redlock_view(lease: &Lease, now: Timestamp) -> Option<LockView> {
    let member = MemberState::from_object(lease).ok()?;
    let silence = member.written.map(|at| now.duration_since(at));
    let silence = silence.and_then(|time| Duration::try_from(time).ok());
    let holder = member.holder.as_ref();
    let claims = holder.map(|holder| ClaimView {
        claim: holder.claim.clone(),
        identity: holder.identity.clone(),
        mode: Mode::Exclusive,
        ttl_millis: u64::try_from(holder.ttl.as_millis()).unwrap_or(u64::MAX),
        renewals: Some(holder.renewals),
        process: None,
    });
    Some(LockView {
        redlock: true,
        token: Some(member.token),
        holders: claims.into_iter().collect(),
        renewed: member.written,
        overdue: holder.is_some_and(|holder| silence > Some(observer_ttl(holder.ttl))),
        ..LockView::of(lease, &LockState::default(), now)
    })
}
