//! Watches the acceptors of the other members.
//!
//! A decision is made by whichever member completes its majority. This cluster's acceptor may
//! change before that, when a read still returns the previous decision, or much later.

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use futures::StreamExt;
use kube::{
    Api,
    api::ListParams,
    core::{PartialObjectMeta, PartialObjectMetaExt},
    runtime::watcher::Event,
};
use quorate_crds::Acceptor;
use tokio::task::JoinSet;

use super::QuorumClients;
use crate::Operator;

/// The longest delay before a broken watch is retried.
const LONGEST_DELAY: Duration = Duration::from_secs(5);

impl QuorumClients {
    /// Triggers a config whenever its acceptor changes in another member, until these clients are
    /// dropped. All configs of the ClusterQuorum share one watch for each member.
    pub fn watch_members(&self, operator: &Arc<Operator>, namespace: &str) {
        self.watches.get_or_init(|| {
            let mut watches = JoinSet::new();
            let own = self.own_member().unwrap_or_default();
            for (_, client) in self.members.iter().filter(|(member, _)| member != own) {
                let api = Api::namespaced(client.clone(), namespace);
                watches.spawn(watch(Arc::downgrade(operator), api));
            }
            watches
        });
    }
}

async fn watch(operator: Weak<Operator>, api: Api<PartialObjectMeta<Acceptor>>) {
    let mut events = quorate_client::watch(api.clone(), ListParams::default(), LONGEST_DELAY);
    // The probes report a member that fails.
    while let Some(event) = events.next().await {
        if let Ok(Event::Apply(raw) | Event::InitApply(raw)) = event
            && raw.identity().namespace.as_deref() == api.namespace()
            && let Some(operator) = operator.upgrade()
        {
            let acceptor = raw.identity().clone().into_response_partial::<Acceptor>();
            operator.store.agreement_changed(&acceptor);
        }
    }
}
