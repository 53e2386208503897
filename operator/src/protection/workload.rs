//! Reads and patches one workload.

use futures::future::try_join_all;
use jiff::Timestamp;
use kube::{
    Api, Client,
    api::{DynamicObject, GetParams, ListParams, Patch, PatchParams},
    core::{Request, Status},
};
use quorate_client::{ApiError, found};
use quorate_crds::WorkloadRef;
use quorate_judge::observed::{ObservedWorkload, TemplateKind, TemplateVersion};
use quorate_protection::pacing;
use serde_json::{Value, json};

use super::{operations, parse, record};
use crate::api::{call, of_kind};

/// The most versions of a template that are kept, those with pods and the newest first.
const MAX_VERSIONS: usize = 32;

/// The calls for one workload.
pub struct Workload<'a> {
    pub client: &'a Client,
    pub namespace: &'a str,
    pub reference: &'a WorkloadRef,
}

impl Workload<'_> {
    fn api(&self) -> Api<DynamicObject> {
        of_kind(
            self.client,
            self.namespace,
            TemplateKind::Workload(self.reference.kind),
        )
    }

    /// Reads the workload alone, by quorum.
    pub async fn get(&self, now: Timestamp) -> Result<Option<ObservedWorkload>, ApiError> {
        let read = self.get_text().await?;
        Ok(read.and_then(|json| parse::workload(self.reference, &json, now)))
    }

    async fn get_text(&self) -> Result<Option<String>, ApiError> {
        let read = self.text(|all| all.get(&self.reference.name, &GetParams::default()));
        found(call(|| format!("get {}", self.reference), read).await)
    }

    /// Reads the workload, and then its versions. Their content never changes, so `before` has it.
    pub async fn read(
        &self,
        before: Option<&ObservedWorkload>,
        now: Timestamp,
    ) -> Result<Option<ObservedWorkload>, ApiError> {
        let json = self.get_text().await?.unwrap_or_default();
        let Some(mut workload) = parse::workload(self.reference, &json, now) else {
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
            // The record of a version that returns may have been erased meanwhile.
            let has_returned = version.template == workload.template
                && before.is_some_and(|before| before.template != workload.template);
            if let Some(known) = known.find(|known| known.uid == version.uid && !has_returned) {
                (version.content, version.absent) = (known.content.clone(), known.absent.clone());
            }
            if version.content.is_none()
                && version.template.stamp.is_some()
                && let Some(record) = record::read(self.client, self.namespace, &version).await?
            {
                version.content = Some((record.content.hash, record.content.decided_at));
                version.absent = record.layout.absent;
            }
            Ok::<_, ApiError>(version)
        };
        let is_own = |owner: &Value| owner["uid"] == workload.state.uid;
        let present: Value = serde_json::from_str(&json).unwrap_or_default();
        let differences = |version: &Value| parse::differences(version, &present);
        let mut versions = self.list_described(&workload, is_own, differences).await?;
        follow_controller(&workload, &mut versions);
        let mut all = Vec::new();
        // Each record may have a megabyte.
        for some in versions.chunks(4) {
            all.extend(try_join_all(some.iter().cloned().map(with_content)).await?);
        }
        workload.versions = all;
        Ok(Some(workload))
    }

    /// Lists the versions that the workload selects, without their content. `is_wanted` is asked
    /// about the controller of each.
    pub async fn list_versions(
        &self,
        of: &ObservedWorkload,
        is_wanted: impl Fn(&Value) -> bool,
    ) -> Result<Vec<TemplateVersion>, ApiError> {
        self.list_described(of, is_wanted, |_| Vec::new()).await
    }

    /// The same with the `differences` of each version.
    async fn list_described(
        &self,
        of: &ObservedWorkload,
        is_wanted: impl Fn(&Value) -> bool,
        differences: impl Fn(&Value) -> Vec<String>,
    ) -> Result<Vec<TemplateVersion>, ApiError> {
        let api = of_kind(
            self.client,
            self.namespace,
            TemplateKind::of_versions(self.reference.kind),
        );
        let (params, mut all) = (ListParams::default().labels(&of.state.selector), Vec::new());
        let listed = quorate_client::list(&api, &params, |raw| {
            let object: Value = serde_json::from_str(raw.json()).unwrap_or_default();
            if is_wanted(parse::controller(&object)) {
                let mut version = parse::version(&object);
                if !version.template.is_like(&of.template) {
                    version.differences = differences(&object);
                }
                let has_pods = object["status"]["replicas"].as_i64() > Some(0);
                let created_at = object["metadata"]["creationTimestamp"].to_string();
                let is_current = version.template == of.template;
                let rank = (is_current, has_pods, version.number, created_at);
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

    /// Merges a patch into the workload, unless its spec has changed since it was read. Its status
    /// may have changed, since a busy controller writes that many times in a second.
    pub async fn patch(&self, read: &ObservedWorkload, patch: Value) -> Result<(), ApiError> {
        let mut all = vec![
            json!({"op": "test", "path": "/metadata/uid", "value": read.state.uid}),
            json!({"op": "test", "path": "/metadata/generation", "value": read.generation}),
        ];
        all.extend(operations(&self.get_unchanged(read).await?, &patch));
        let patch = Patch::Json(serde_json::from_value(all.into()).unwrap_or_default());
        let sent = self.send(&patch).await;
        // A test that fails has the same code as a write that a policy refuses.
        if sent.as_ref().is_err_and(|error| error.code() == Some(422)) {
            self.get_unchanged(read).await?;
        }
        let written = sent?;
        let written = parse::workload(self.reference, &written, read.template_seen_at);
        match written.and_then(|written| written.managed_entry) {
            Some(entry) => self.disown(entry).await,
            None => Ok(()),
        }
    }

    /// Reads the workload again. Fails with a conflict if it has another spec by now.
    async fn get_unchanged(&self, read: &ObservedWorkload) -> Result<Value, ApiError> {
        let stored = self.get_json().await?.filter(|stored| {
            let metadata = &stored["metadata"];
            metadata["uid"] == read.state.uid && metadata["generation"] == read.generation
        });
        stored.ok_or_else(|| {
            let conflict = Status::failure("it has changed since it was read", "Conflict");
            ApiError {
                call: format!("patch {}", self.reference),
                cause: kube::Error::Api(conflict.with_code(409).boxed()).into(),
            }
        })
    }

    /// Removes the operator's entry from `managedFields`. With it, a release that sets
    /// one of its fields by server-side apply would fail with a conflict.
    pub async fn disown(&self, entry: usize) -> Result<(), ApiError> {
        let path = format!("/metadata/managedFields/{entry}");
        let operations = json!([
            {"op": "test", "path": format!("{path}/manager"), "value": pacing::MANAGER},
            {"op": "remove", "path": path},
        ]);
        let patch = Patch::Json(serde_json::from_value(operations).unwrap_or_default());
        match self.send(&patch).await {
            // Another write has reordered the entries. The next run finds this one again.
            Err(error) if error.code() == Some(422) => Ok(()),
            sent => sent.map(drop),
        }
    }

    /// Reads the workload as the API server has it, by quorum.
    pub async fn get_json(&self) -> Result<Option<Value>, ApiError> {
        let read = quorate_client::get(self.api(), &self.reference.name);
        let read = found(call(|| format!("get {}", self.reference), read).await)?;
        Ok(read.and_then(|raw| serde_json::from_str(raw.json()).ok()))
    }

    /// Patches the status.
    pub async fn patch_status(&self, patch: Patch<Value>) -> Result<(), ApiError> {
        let (name, params) = (&self.reference.name, params());
        let written = self.text(|all| all.patch_subresource("status", name, &params, &patch));
        (call(
            || format!("patch the status of {}", self.reference),
            written,
        )
        .await)
            .map(drop)
    }

    async fn send(&self, patch: &Patch<Value>) -> Result<String, ApiError> {
        let params = params();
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

/// Makes a merge patch fail if the workload has changed since it was read.
pub fn if_unchanged(read: &ObservedWorkload, mut patch: Value) -> Value {
    patch["metadata"]["uid"] = json!(read.state.uid);
    patch["metadata"]["resourceVersion"] = json!(read.state.version.to_string());
    patch
}

fn params() -> PatchParams {
    PatchParams {
        field_manager: Some(pacing::MANAGER.to_owned()),
        ..PatchParams::default()
    }
}

/// Gives the version that a StatefulSet's controller has chosen the identity of the template. The
/// two differ in form if an older API server has written the version.
fn follow_controller(workload: &ObservedWorkload, versions: &mut [TemplateVersion]) {
    let is_chosen = |version: &&TemplateVersion| {
        let is_observed = workload.state.progress.is_some();
        is_observed
            && Some(&version.name) == workload.update_revision.as_ref()
            && version.template.stamp == workload.template.stamp
    };
    let Some(chosen) = versions.iter().find(is_chosen).cloned() else {
        return;
    };
    for version in versions {
        if version.template == chosen.template {
            version.template = workload.template.clone();
        }
    }
}

#[cfg(test)]
mod tests {
    use quorate_crds::{WorkloadKind, names::STAMP};
    use quorate_testing::api_server::ApiServer;

    use super::*;

    const DEPLOYMENTS: &str = "/apis/apps/v1/namespaces/shop/deployments";

    /// Stamps a Deployment that gets this edit just before each write of the operator.
    async fn stamp_after(edit: fn(&mut Value)) -> (Option<u16>, Value) {
        let (server, path) = (ApiServer::default(), format!("{DEPLOYMENTS}/web"));
        let template = json!({"metadata": {"labels": {"app": "web"}}});
        let web =
            json!({"metadata": {"name": "web", "generation": 1}, "spec": {"template": template}});
        server.put(DEPLOYMENTS, web);
        let api = Workload {
            client: &server.client(),
            namespace: "shop",
            reference: &WorkloadRef {
                kind: WorkloadKind::Deployment,
                name: "web".into(),
            },
        };
        let read = api.get(Timestamp::UNIX_EPOCH).await.unwrap().unwrap();
        let (other, edited) = (server.clone(), path.clone());
        server.inject_faults(move |call| {
            if call.method == http::Method::PATCH {
                other.edit(&edited, edit);
            }
            None
        });
        let written = api.patch(&read, pacing::patch(Some("7"), None, None)).await;
        let stored = server.get(&path).unwrap();
        let stamp = &stored["spec"]["template"]["metadata"]["annotations"][STAMP];
        (written.err().and_then(|error| error.code()), stamp.clone())
    }

    #[tokio::test]
    async fn a_stamp_yields_to_a_release_and_not_to_a_status() {
        let status = stamp_after(|web| web["status"] = json!({"replicas": 40})).await;
        assert_eq!(status, (None, json!("7")));
        let release = stamp_after(|web| {
            (web["metadata"]["generation"], web["spec"]["paused"]) = (json!(2), json!(true));
        });
        assert_eq!(release.await, (Some(409), Value::Null));
    }
}
