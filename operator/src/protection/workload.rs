//! Reads and patches one workload.

use futures::future::try_join_all;
use jiff::Timestamp;
use kube::{
    Api, Client,
    api::{DynamicObject, GetParams, ListParams, Patch, PatchParams},
    core::Request,
};
use quorate_crds::WorkloadRef;
use serde_json::{Value, json};

use super::{copies, parse};
use crate::{
    api::{ApiError, call, found},
    store::{ObservedWorkload, TemplateKind, TemplateVersion},
    workloads::resource,
};

/// The most versions of a template that are kept, those with pods and the newest first.
const MAX_VERSIONS: usize = 32;

/// The calls for one workload.
pub struct Workload<'a> {
    pub client: &'a Client,
    pub namespace: &'a str,
    pub reference: &'a WorkloadRef,
}

pub fn api(client: &Client, namespace: &str, kind: TemplateKind) -> Api<DynamicObject> {
    Api::namespaced_with(client.clone(), namespace, &resource(kind))
}

impl Workload<'_> {
    fn api(&self) -> Api<DynamicObject> {
        api(
            self.client,
            self.namespace,
            TemplateKind::Workload(self.reference.kind),
        )
    }

    /// Reads the workload alone, by quorum.
    pub async fn get(&self, now: Timestamp) -> Result<Option<ObservedWorkload>, ApiError> {
        let read = self.text(|all| all.get(&self.reference.name, &GetParams::default()));
        let read = found(call(|| format!("get {}", self.reference), read).await)?;
        Ok(read.and_then(|json| parse::workload(self.reference, &json, now)))
    }

    /// Reads the workload, and then its versions. Their content never changes, so `before` has it.
    pub async fn read(
        &self,
        before: Option<&ObservedWorkload>,
        now: Timestamp,
    ) -> Result<Option<ObservedWorkload>, ApiError> {
        let Some(mut workload) = self.get(now).await? else {
            return Ok(None);
        };
        let before = before.filter(|before| before.state.uid == workload.state.uid);
        if let Some(before) = before.filter(|before| before.template == workload.template) {
            workload.template_seen_at = before.template_seen_at;
        }
        if let Some(before) = before.filter(|before| before.state.version == workload.state.version)
        {
            workload.refused_since = before.refused_since;
        }
        let with_content = async |mut version: TemplateVersion| {
            let mut known = before.iter().flat_map(|before| &before.versions);
            version.content = known
                .find(|of| of.uid == version.uid)
                .and_then(|of| of.content.clone());
            // The record of a version that returns may have been erased meanwhile.
            let has_returned = version.template == workload.template
                && before.is_some_and(|before| before.template != workload.template);
            if (version.content.is_none() || has_returned) && version.template.stamp.is_some() {
                let record = copies::read_record(self.client, self.namespace, &version).await?;
                version.content = record.map(|record| (record.hash, record.decided_at));
            }
            Ok::<_, ApiError>(version)
        };
        let versions = self.list_versions(&workload).await?;
        let mut all = Vec::new();
        // Each record may have a megabyte.
        for some in versions.chunks(4) {
            all.extend(try_join_all(some.iter().cloned().map(with_content)).await?);
        }
        workload.versions = all;
        Ok(Some(workload))
    }

    async fn list_versions(&self, of: &ObservedWorkload) -> Result<Vec<TemplateVersion>, ApiError> {
        let api = api(
            self.client,
            self.namespace,
            TemplateKind::of_versions(self.reference.kind),
        );
        let (params, mut all) = (ListParams::default().labels(&of.state.selector), Vec::new());
        let listed = quorate_client::list(&api, &params, |raw| {
            let object: Value = serde_json::from_str(raw.json()).unwrap_or_default();
            if parse::controller(&object)["uid"] == of.state.uid {
                let version = parse::version(&object);
                let has_pods = object["status"]["replicas"].as_i64() > Some(0);
                let created_at = object["metadata"]["creationTimestamp"].to_string();
                let rank = (version.template == of.template, has_pods, created_at);
                all.push((std::cmp::Reverse(rank), version));
                all.sort_by(|one, other| one.0.cmp(&other.0));
                all.truncate(MAX_VERSIONS);
            }
        });
        call(
            || format!("list the versions of {}", self.reference),
            listed,
        )
        .await?;
        Ok(all.into_iter().map(|(_, version)| version).collect())
    }

    /// Changes the spec, unless the workload has changed since it was read.
    pub async fn patch(&self, read: &ObservedWorkload, spec: Value) -> Result<(), ApiError> {
        let state = &read.state;
        let metadata = json!({"uid": state.uid, "resourceVersion": state.version.to_string()});
        let patch = Patch::Merge(json!({"metadata": metadata, "spec": spec}));
        let written = self.send(&patch).await?;
        let written = parse::workload(self.reference, &written, read.template_seen_at);
        match written.and_then(|written| written.wait?.entry) {
            Some(entry) => self.disown(entry).await,
            None => Ok(()),
        }
    }

    /// Removes the operator's entry from `managedFields`. With it, a release that sets
    /// `minReadySeconds` by server-side apply would fail with a conflict.
    pub async fn disown(&self, entry: usize) -> Result<(), ApiError> {
        let path = format!("/metadata/managedFields/{entry}");
        let operations = json!([
            {"op": "test", "path": format!("{path}/manager"), "value": parse::MANAGER},
            {"op": "remove", "path": path},
        ]);
        let patch = Patch::Json(serde_json::from_value(operations).unwrap_or_default());
        self.send(&patch).await.map(drop)
    }

    async fn send(&self, patch: &Patch<Value>) -> Result<String, ApiError> {
        let params = PatchParams {
            field_manager: Some(parse::MANAGER.to_owned()),
            ..PatchParams::default()
        };
        let written = self.text(|all| all.patch(&self.reference.name, &params, patch));
        call(|| format!("patch {}", self.reference), written).await
    }

    /// Returns the whole response, since other reads drop the field sets of `managedFields`.
    async fn text(
        &self,
        build: impl FnOnce(Request) -> Result<http::Request<Vec<u8>>, kube::core::request::Error>,
    ) -> kube::Result<String> {
        let request = build(Request::new(self.api().resource_url()));
        self.client
            .request_text(request.map_err(kube::Error::BuildRequest)?)
            .await
    }
}
