//! Finds the configs that manifests can affect, as far as the user may list them.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use kube::{Api, api::ListParams};
use quorate_crds::DistributedConfig;
use quorate_resolve::{SourceRef, Sources};

use crate::{
    cluster::{Cluster, list_readable},
    exit::Result,
    manifest::objects::Manifests,
    values::{
        listing::{self, ALL, unless_forbidden},
        reference_to,
    },
};

/// The configs in the cluster.
#[derive(Default)]
pub struct LiveConfigs {
    pub configs: BTreeMap<SourceRef, Arc<DistributedConfig>>,
    /// The namespaces that the user may not list.
    forbidden: BTreeSet<String>,
    /// Whether the user may list the configs of all namespaces.
    pub has_all: bool,
}

impl LiveConfigs {
    /// Lists the configs of all namespaces. Without that right, it lists the namespaces of the
    /// manifests, and then those that their configs are shared with.
    pub async fn list(cluster: &Cluster, manifests: &Manifests, given: &Sources) -> Result<Self> {
        let (mut live, params) = (Self::default(), ListParams::default());
        let all = list_readable(&Api::all(cluster.client.clone()), &params).await;
        if let Some(all) = unless_forbidden(all)? {
            live.add(all);
            live.has_all = true;
            return Ok(live);
        }
        let mut wanted = namespaces_of(manifests, &cluster.namespace);
        let given = given.configs.values().flatten();
        wanted.extend(given.flat_map(|config| readers_of(config)));
        let mut asked = BTreeSet::new();
        while !wanted.is_empty() {
            if wanted.contains(ALL) {
                wanted.insert(cluster.namespace.clone());
            }
            let listed = listing::within(cluster, &wanted, &params, Some).await?;
            asked.append(&mut wanted);
            wanted.extend(listed.items.iter().flat_map(readers_of));
            wanted.retain(|namespace| !asked.contains(namespace));
            live.forbidden.extend(listed.forbidden);
            live.add(listed.items);
        }
        Ok(live)
    }

    fn add(&mut self, configs: Vec<DistributedConfig>) {
        let entries = configs
            .into_iter()
            .map(|of| (reference_to(&of), Arc::new(of)));
        self.configs.extend(entries);
    }

    /// Those of these namespaces that were not listed.
    pub fn forbidden_among(&self, namespaces: &BTreeSet<String>) -> BTreeSet<String> {
        let mut forbidden = self.forbidden.clone();
        forbidden.retain(|name| namespaces.contains(name) || namespaces.contains(ALL));
        forbidden
    }
}

/// The namespaces of the sources, configs and workloads in manifests.
pub fn namespaces_of(manifests: &Manifests, default: &str) -> BTreeSet<String> {
    let objects = manifests.objects.iter();
    let mut all: BTreeSet<_> = objects.map(|of| of.reference.namespace.clone()).collect();
    for other in &manifests.others {
        if matches!(
            other.text(&["kind"]),
            "Deployment" | "StatefulSet" | "DaemonSet"
        ) {
            let own = other.text(&["metadata", "namespace"]);
            all.insert(if own.is_empty() { default } else { own }.to_owned());
        }
    }
    all
}

/// The namespaces that may read a config. Its status names some of those behind a `*`.
pub fn readers_of(config: &DistributedConfig) -> Vec<String> {
    let account = config.status.as_ref().and_then(|of| of.account.as_deref());
    let users = account.and_then(|account| account.users.as_deref());
    let known = users.into_iter().flat_map(|users| &users.names);
    let known = known.map(|user| user.namespace.clone());
    config
        .spec
        .shared_with
        .iter()
        .cloned()
        .chain(known)
        .collect()
}
