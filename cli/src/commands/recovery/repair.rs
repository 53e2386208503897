//! `repair`, for a cluster whose resourceVersions went back. Fencing tokens are such versions, so
//! objects reject every new leader and lock holder, and watches wait for versions far ahead.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use k8s_openapi::api::{
    admissionregistration::v1::ValidatingAdmissionPolicy, apps::v1::Deployment, core::v1::Secret,
};
use kube::{
    Api, Client, ResourceExt,
    api::{ApiResource, DynamicObject, ListParams, Patch, PatchParams},
    core::PartialObjectMeta,
    discovery::{self, verbs},
};
use quorate_client::{ApiError, found, list_patiently};
use quorate_crds::names;
use serde::Serialize;
use serde_json::json;
use tokio::time::{Instant, sleep};

use super::Called;
use crate::{
    cluster::{Cluster, call, list_readable, request_timeout},
    exit::{Exit, Result},
    installation::{self, Operator, is_of_the_chart},
    options::RecoveryGroup,
    patch::command_params,
    printer::{Printer, note},
};

/// How long the restart of an operator is awaited.
const RESTART_TIME: Duration = Duration::from_secs(120);
/// Tokens from here on are those of a RedLock, which come from clocks.
const FIRST_CLOCK_TOKEN: u64 = 1_000_000_000_000_000;

type Metadata = PartialObjectMeta<DynamicObject>;

/// What was done.
#[derive(Default, Serialize)]
struct Report {
    /// The Deployments of operators.
    restarted: Vec<String>,
    /// The objects whose fencing token was removed.
    reset: Vec<String>,
    /// What is left to do.
    problems: Vec<String>,
}

pub async fn run(cluster: &Cluster, printer: Printer, group: &RecoveryGroup) -> Result {
    let recovery = super::join(cluster, group).await?;
    let mut report = Report::default();
    let kinds = fenced_kinds(cluster, &mut report.problems).await?;
    // A leader from before would write its high term again, so it must be gone first.
    for operator in installation::operators(cluster).await? {
        let what = format!("Deployment {}/{}", operator.namespace, operator.name);
        if !operator.is_verified && operator.namespace != cluster.namespace {
            report.problems.push(format!(
                "{what} may be a tenant's: if it is the operator, name its namespace with -n"
            ));
            continue;
        }
        match restart(cluster, &operator, printer.dry_run).await {
            Ok(true) => report.restarted.push(what),
            Ok(false) => report.problems.push(format!("{what} is still restarting")),
            Err(error) => report.problems.push(error.to_string()),
        }
    }
    for kind in kinds {
        let stale = stale_objects(cluster, &kind).await.unwrap_or_else(|error| {
            report.problems.push(error.to_string());
            Vec::new()
        });
        for object in stale {
            match reset(&recovery, &kind, &object).await {
                Ok(what) => report.reset.push(what),
                Err(error) => report.problems.push(error.to_string()),
            }
        }
    }
    printer.print(&report, |_| report.text())?;
    Ok(if report.problems.is_empty() {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

impl Report {
    fn text(&self) -> String {
        let mut text = String::new();
        for (prefix, lines) in [
            ("restarted", &self.restarted),
            ("removed the fencing token of", &self.reset),
            ("not repaired:", &self.problems),
        ] {
            text.extend(lines.iter().map(|line| format!("{prefix} {line}\n")));
        }
        if self.reset.is_empty() && self.problems.is_empty() {
            text += "no fencing token is too high\n";
        }
        text + "If pods have used locks, counters or queues since before the versions went back, \
                restart them and repeat this command.\n"
    }
}

/// Secrets, and the kinds of `policies.fencing.resources`.
async fn fenced_kinds(cluster: &Cluster, problems: &mut Vec<String>) -> Result<Vec<ApiResource>> {
    let client = &cluster.client;
    let policies: Api<ValidatingAdmissionPolicy> = Api::all(client.clone());
    let policies = list_readable(&policies, &ListParams::default()).await?;
    let rules = policies
        .into_iter()
        .filter(|policy| is_of_the_chart(policy) && policy.name_any().ends_with("-fencing"))
        .filter_map(|policy| policy.spec?.match_constraints?.resource_rules)
        .flatten();
    let served = call("list API groups", client.list_api_groups()).await?;
    let served = served.groups.into_iter().map(|group| group.name);
    let served: Vec<String> = served.chain([String::new()]).collect();
    let key = |kind: &ApiResource| (kind.group.clone(), kind.plural.clone());
    let secrets = ApiResource::erase::<Secret>(&());
    let mut kinds = BTreeMap::from([(key(&secrets), secrets)]);
    let covers = |patterns: Option<&[String]>, name: &str| {
        let mut patterns = patterns.into_iter().flatten();
        patterns.any(|pattern| ["*", "*/*", name].contains(&pattern.as_str()))
    };
    for rule in rules {
        for name in (served.iter()).filter(|name| covers(rule.api_groups.as_deref(), name)) {
            let what = format!("list the kinds of API group {name:?}");
            match call(&what, discovery::group(client, name)).await {
                Ok(group) => {
                    for (kind, can) in group.resources_by_stability() {
                        if covers(rule.resources.as_deref(), &kind.plural)
                            && can.supports_operation(verbs::LIST)
                            && can.supports_operation(verbs::PATCH)
                        {
                            kinds.insert(key(&kind), kind);
                        }
                    }
                }
                Err(error) => problems.push(error.to_string()),
            }
        }
    }
    Ok(kinds.into_values().collect())
}

/// Restarts an operator as `kubectl rollout restart` does. Returns whether its old pods are gone.
async fn restart(cluster: &Cluster, operator: &Operator, dry_run: bool) -> Called<bool> {
    let api: Api<Deployment> = Api::namespaced(cluster.client.clone(), &operator.namespace);
    let (name, params) = (&operator.name, command_params());
    let what = format!("Deployment {}/{name}", operator.namespace);
    let now = json!({"kubectl.kubernetes.io/restartedAt": Timestamp::now().to_string()});
    let patch = Patch::Merge(json!({"spec": {"template": {"metadata": {"annotations": now}}}}));
    call(&format!("restart {what}"), api.patch(name, &params, &patch)).await?;
    if dry_run || operator.available == 0 {
        return Ok(true);
    }
    note(&format!("waiting for the restart of {what}"));
    let until = Instant::now() + RESTART_TIME;
    while Instant::now() < until {
        let deployment = call(&format!("get {what}"), api.get(name)).await?;
        let status = deployment.status.unwrap_or_default();
        if status.observed_generation >= deployment.metadata.generation
            && status.replicas == status.updated_replicas
        {
            return Ok(true);
        }
        sleep(Duration::from_secs(1)).await;
    }
    Ok(false)
}

/// Whether the object has a token from before the versions went back. Any other token was handed
/// out before it was written, and so is below the version of the object.
fn is_stale(object: &Metadata) -> bool {
    let number = |text: Option<&String>| text?.parse::<u64>().ok();
    let annotations = object.annotations();
    let token = number(annotations.get(names::FENCING_TOKEN));
    let version = number(object.metadata.resource_version.as_ref());
    // Log entries and the like are never updated, so their tokens are in nobody's way.
    let kind = object.labels().get(names::LABEL_KIND);
    kind.is_none_or(|kind| kind == names::KIND_HEAD || kind == names::KIND_OUTPUT)
        && !annotations.contains_key(names::REDLOCK)
        && (token.zip(version))
            .is_some_and(|(token, version)| token > version && token < FIRST_CLOCK_TOKEN)
}

async fn stale_objects(cluster: &Cluster, kind: &ApiResource) -> Called<Vec<Metadata>> {
    let api: Api<Metadata> = Api::all_with(cluster.client.clone(), kind);
    let (all, mut stale) = (ListParams::default(), Vec::new());
    let listed = list_patiently(&api, &all, request_timeout(), |raw| match raw.parse() {
        Ok(object) => stale.extend(Some(object).filter(is_stale)),
        Err(error) => note(&format!("not checked: {} {error}", kind.kind)),
    });
    listed.await.map_err(|cause| ApiError {
        call: format!("list {}", kind.plural),
        cause,
    })?;
    Ok(stale)
}

/// Removes the token of an object, so that the next writer sets its own. Describes the object.
async fn reset(client: &Client, kind: &ApiResource, object: &Metadata) -> Called<String> {
    let name = object.name_any();
    let (api, what): (Api<DynamicObject>, _) = match object.namespace() {
        Some(namespace) => (
            Api::namespaced_with(client.clone(), &namespace, kind),
            format!("{} {namespace}/{name}", kind.kind),
        ),
        None => (
            Api::all_with(client.clone(), kind),
            format!("{} {name}", kind.kind),
        ),
    };
    let metadata = json!({"uid": object.uid(), "annotations": {names::FENCING_TOKEN: null}});
    let patch = Patch::Merge(json!({"metadata": metadata}));
    let params = PatchParams::default();
    let patched = api.patch_metadata(&name, &params, &patch);
    found(call(&format!("patch {what}"), patched).await)?;
    Ok(what)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_versions_from_the_future_are_stale() {
        for (token, kind, expected) in [
            ("501", "head", true),
            ("501", "revision", false),
            ("499", "head", false),
            ("1790000000000000", "head", false),
            ("x", "head", false),
        ] {
            let object = json!({"metadata": {"resourceVersion": "500",
                "labels": {names::LABEL_KIND: kind}, "annotations": {names::FENCING_TOKEN: token}}});
            let object = serde_json::from_value(object).unwrap();
            assert_eq!(is_stale(&object), expected, "{token} on a {kind}");
        }
    }
}
