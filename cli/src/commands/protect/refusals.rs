//! Finds the policies and quotas that would refuse a workload's copies. Stores nothing.

use k8s_openapi::api::{
    authorization::v1::{ResourceAttributes, SelfSubjectAccessReview},
    core::v1::{ConfigMap, ResourceQuota, Secret},
};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams, PostParams},
};
use quorate_client::ApiError;
use quorate_crds::{ProtectedWorkload, WorkloadKind, names};
use quorate_resolve::workload::{Content, Source};
use serde_json::json;

use super::caveats::{Caveat, caveat};
use crate::{
    cluster::{Cluster, call, list_readable},
    format::printable,
    printer::note,
    protection::Inventory,
};

/// The objects that each version of a pod template gets.
pub struct Copies<'a> {
    workload: &'a ProtectedWorkload,
    sources: Vec<&'a Source>,
}

/// How many more objects of a resource the tightest quota admits.
struct Room {
    quota: String,
    objects: usize,
}

impl<'a> Copies<'a> {
    pub fn of(workload: &'a ProtectedWorkload, found: &'a Inventory, content: &Content) -> Self {
        let sources = found.stored.keys().chain(found.forbidden.keys());
        let sources = sources.filter(|source| !content.live.contains_key(source));
        Self {
            workload,
            sources: sources.collect(),
        }
    }

    fn names(&self, is_secret: bool) -> Vec<&str> {
        let sources = self.sources.iter();
        let sources = sources.filter(|source| source.is_secret == is_secret);
        sources.map(|source| source.name.as_str()).collect()
    }

    /// Tries one ConfigMap and one Secret. A check that fails is only noted. `is_new` says that the
    /// workload has no history yet, which the operator could give up to make room.
    pub async fn refusals(&self, cluster: &Cluster, is_new: bool) -> Vec<Caveat> {
        let api = Api::namespaced(cluster.client.clone(), &cluster.namespace);
        // Without the right to list quotas, the dry run still meets a full one.
        let quotas = list_readable::<ResourceQuota>(&api, &ListParams::default()).await;
        let quotas = quotas.unwrap_or_default();
        let mut secrets = self.names(true);
        // Each version has one more Secret with all its content. Only the operator may write that
        // Secret's type, so a copy stands for it.
        secrets.push(&self.workload.name);
        let mut found = Vec::new();
        for (resource, names) in [
            (ApiResource::erase::<ConfigMap>(&()), self.names(false)),
            (ApiResource::erase::<Secret>(&()), secrets),
        ] {
            let Some(name) = names.first() else { continue };
            let room = room(&quotas, &resource.plural);
            let is_full = room.as_ref().is_some_and(|room| room.objects == 0);
            match refusal(cluster, &resource, &self.copy(&resource, name)).await {
                Ok(Some(error)) => found.push(refused(&resource, &error, is_full)),
                Ok(None) => {}
                Err(error) => note(&printable(&format!("no copy was tried: {error}"))),
            }
            // The present version, and that of the first change.
            let needed = 2 * names.len();
            if let Some(Room { quota, objects }) = room.filter(|room| room.objects < needed)
                && is_new
            {
                let message = format!(
                    "the quota {quota} has room for {objects} more {}, and protection needs at least {needed}: raise it",
                    resource.plural
                );
                found.push(caveat("Quota", message));
            }
        }
        found
    }

    /// A copy as the operator makes it, with made-up content and a made-up version.
    fn copy(&self, resource: &ApiResource, source: &str) -> DynamicObject {
        let source = format!("{source:.240}");
        let name = format!("{}.q-0000000000", source.trim_end_matches(['.', '-']));
        let content = json!({"immutable": true, "data": {"example": "ZXhhbXBsZQ=="}});
        let mut copy = DynamicObject::new(&name, resource).data(content);
        copy.metadata.labels.clone_from(&self.workload.labels);
        copy.labels_mut().extend([
            ("app.kubernetes.io/managed-by".into(), "quorate".into()),
            (names::LABEL_KIND.into(), names::KIND_COPY.into()),
        ]);
        let version = match self.workload.kind {
            WorkloadKind::Deployment => "ReplicaSet",
            _ => "ControllerRevision",
        };
        let owner = json!({"apiVersion": "apps/v1", "kind": version, "name": self.workload.name,
            "uid": "00000000-0000-0000-0000-000000000000"});
        copy.metadata.owner_references = serde_json::from_value(json!([owner])).ok();
        copy
    }
}

/// Returns why admission refuses an object. Fails if it was not asked, as for a user who may not
/// create such objects.
async fn refusal(
    cluster: &Cluster,
    resource: &ApiResource,
    copy: &DynamicObject,
) -> Result<Option<ApiError>, ApiError> {
    let api = Api::namespaced_with(cluster.client.clone(), &cluster.namespace, resource);
    let params = PostParams {
        dry_run: true,
        ..PostParams::default()
    };
    let what = format!("create a {} (dry run)", resource.kind);
    let Err(error) = call(&what, api.create(&params, copy)).await else {
        return Ok(None);
    };
    if error.is_rejection() && may_create(cluster, resource).await? {
        Ok(Some(error))
    } else {
        Err(error)
    }
}

async fn may_create(cluster: &Cluster, resource: &ApiResource) -> Result<bool, ApiError> {
    let mut review = SelfSubjectAccessReview::default();
    review.spec.resource_attributes = Some(ResourceAttributes {
        namespace: Some(cluster.namespace.clone()),
        resource: Some(resource.plural.clone()),
        verb: Some("create".into()),
        ..ResourceAttributes::default()
    });
    let (api, params) = (Api::all(cluster.client.clone()), PostParams::default());
    let review = call("review your rights", api.create(&params, &review)).await?;
    Ok(review.status.is_some_and(|status| status.allowed))
}

fn refused(resource: &ApiResource, error: &ApiError, is_quota_full: bool) -> Caveat {
    let remedy = if is_quota_full {
        "raise the quota"
    } else {
        "give the copies the labels that a policy demands, by the annotation quorate.io/labels or spec.workload.labels, or have objects with the label app.kubernetes.io/managed-by=quorate admitted"
    };
    let message = format!(
        "the API server refuses Quorate's {}s, so the pods would stay unprotected: {remedy}. It says: {}",
        resource.kind, error.cause
    );
    caveat("CopyRefused", message)
}

fn room(quotas: &[ResourceQuota], resource: &str) -> Option<Room> {
    let room = |quota: &ResourceQuota, key: &String| {
        let status = quota.status.as_ref()?;
        let [hard, used] = [&status.hard, &status.used]
            .map(|counts| counts.as_ref()?.get(key)?.0.parse::<usize>().ok());
        Some(Room {
            quota: quota.name_any(),
            objects: hard?.saturating_sub(used?),
        })
    };
    let keys = [resource.to_owned(), format!("count/{resource}")];
    let rooms = (quotas.iter()).flat_map(|quota| keys.iter().filter_map(|key| room(quota, key)));
    rooms.min_by_key(|room| room.objects)
}
