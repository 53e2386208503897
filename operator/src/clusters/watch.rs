//! Watches the acceptors of the other members.
//!
//! A decision is made by whichever member completes its majority. This cluster's acceptor may
//! change before that, when a read still returns the previous decision, or much later.

use std::{
    pin::pin,
    sync::{Arc, Weak},
    time::Duration,
};

use futures::StreamExt;
use kube::{
    Api,
    api::{WatchEvent, WatchParams},
    core::PartialObjectMeta,
};
use quorate_client::{Backoff, timed};
use quorate_coordination::clusters::CALL_TIMEOUT;
use quorate_crds::Acceptor;
use tokio::{
    task::JoinSet,
    time::{Instant, sleep},
};

use super::QuorumClients;
use crate::Operator;

/// A watch is replaced after this time, since its connection may have been dropped silently.
const WATCH_TIME: Duration = Duration::from_secs(180);
/// The first and the longest delay between two watches.
const BACKOFF: (Duration, Duration) = (Duration::from_millis(100), Duration::from_secs(5));

impl QuorumClients {
    /// Triggers a config whenever its acceptor changes in another member, until these clients are
    /// dropped. All configs of the ClusterQuorum share one watch for each member.
    pub fn watch_members(&self, operator: &Arc<Operator>, namespace: &str) {
        self.watches.get_or_init(|| {
            let mut watches = JoinSet::new();
            let own = self.own_member().unwrap_or_default();
            for (member, client) in self.members.iter().filter(|(member, _)| member != own) {
                let api = Api::namespaced(client.clone(), namespace);
                let backoff =
                    Backoff::new(BACKOFF.0, BACKOFF.1, &format!("{namespace} {own} {member}"));
                watches.spawn(watch(Arc::downgrade(operator), api, backoff));
            }
            watches
        });
    }
}

async fn watch(
    operator: Weak<Operator>,
    api: Api<PartialObjectMeta<Acceptor>>,
    mut backoff: Backoff,
) {
    loop {
        let began = Instant::now();
        // From version 0, a watch first shows all acceptors, and so what happened before it. The
        // probes report a member that fails.
        if let Ok(events) = timed(CALL_TIMEOUT, api.watch(&WatchParams::default(), "0")).await {
            let mut events = pin!(events.take_until(sleep(WATCH_TIME)));
            while let Some(Ok(event)) = events.next().await {
                if let WatchEvent::Added(acceptor) | WatchEvent::Modified(acceptor) = event
                    && acceptor.metadata.namespace.as_deref() == api.namespace()
                    && let Some(operator) = operator.upgrade()
                {
                    operator.store.agreement_changed(&acceptor);
                }
            }
        }
        if began.elapsed() > BACKOFF.1 {
            backoff.reset();
        }
        sleep(backoff.next_delay()).await;
    }
}
