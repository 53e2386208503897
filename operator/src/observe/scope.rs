//! Reads that cover all configs of a watch's scope.

use std::sync::Arc;

use kube::{Resource, api::ListParams, core::NamespaceResourceScope};
use quorate_client::{ApiError, Raw};
use quorate_crds::DistributedConfig;

use crate::{
    Operator,
    api::{CALL_LIMIT, in_scope},
};

/// A served namespace, or all.
#[derive(Clone, Copy)]
pub struct Scope<'a> {
    pub operator: &'a Operator,
    pub namespace: Option<&'a str>,
}

impl Scope<'_> {
    pub fn covers(self, namespace: &str) -> bool {
        self.namespace.is_none_or(|own| own == namespace)
    }

    /// The configs, in the order of namespace and name.
    pub fn configs(self) -> Vec<Arc<DistributedConfig>> {
        let mut configs = self.operator.store.configs();
        configs.retain(|of| self.covers(of.metadata.namespace.as_deref().unwrap_or_default()));
        configs.sort_by_cached_key(|config| quorate_judge::Key::of(&**config));
        configs
    }

    /// Those whose status shows a revision.
    pub fn published_configs(self) -> Vec<Arc<DistributedConfig>> {
        let mut configs = self.configs();
        configs.retain(|config| config.status.as_ref().is_some_and(|s| s.revision.is_some()));
        configs
    }

    /// Lists consistently, with a time limit for each page.
    pub async fn list<K>(
        self,
        params: &ListParams,
        each: impl FnMut(Raw<K>),
    ) -> Result<(), ApiError>
    where
        K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone,
    {
        let api = in_scope(self.operator.client.clone(), self.namespace);
        let listed = quorate_client::list_patiently(&api, params, CALL_LIMIT, each);
        Box::pin(listed).await.map_err(|cause| ApiError {
            call: format!("list {}", api.resource_url()),
            cause,
        })
    }
}
