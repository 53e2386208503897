//! Starts one real pod with a sidecar. No dry run shows whether a node can get and run the
//! sidecar's image, and the operator's pods prove that only for their own image and namespace.

use std::time::Duration;

use jiff::Timestamp;
use k8s_openapi::api::{
    apps::v1::Deployment,
    core::v1::{ContainerStatus, Pod},
};
use kube::{
    Api, ResourceExt,
    api::{ApiResource, DeleteParams, DynamicObject, PostParams},
};
use quorate_crds::Span;
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use super::{Checked, Finding, admission::pod_spec};
use crate::{
    cluster::{Cluster, call},
    format::printable,
    installation::Operator,
    printer::note,
};

/// The time between two looks at the pod.
const INTERVAL: Duration = Duration::from_millis(500);

/// The container that stands for the application.
const APP: &str = "app";

/// The label of a node's architecture.
const ARCHITECTURE: &str = "kubernetes.io/arch";

/// Words by which container runtimes say that a registry wants a login.
const REFUSALS: [&str; 5] = [
    "authoriz",
    "authenticat",
    "credentials",
    "denied",
    "forbidden",
];

/// The architecture to which the chart keeps an operator. Images that `make install` has built have
/// no other.
pub(super) async fn architecture(cluster: &Cluster, operator: &Operator) -> Option<String> {
    let deployments: Api<Deployment> = Api::namespaced(cluster.client.clone(), &operator.namespace);
    let what = format!("get Deployment {}/{}", operator.namespace, operator.name);
    let deployment = call(&what, deployments.get(&operator.name)).await.ok()?;
    let mut selector = deployment.spec?.template.spec?.node_selector?;
    selector.remove(ARCHITECTURE)
}

/// Creates the pod, waits for its start, and deletes it. `sidecar` is the container that injection
/// adds, and `architecture` the only one that the operator may run on.
pub(super) async fn check(
    cluster: &Cluster,
    (sidecar, architecture): (&Value, Option<&str>),
    limit: Span,
) -> Checked {
    let (client, namespace) = (&cluster.client, &cluster.namespace);
    // With a name of our own, the pod is deleted even if the reply to its creation is lost.
    let name = format!("quorate-trial-{:x}", Timestamp::now().as_microsecond());
    let resource = ApiResource::erase::<Pod>(&());
    let mut pod = DynamicObject::new(&name, &resource).data(json!({"spec": spec(sidecar, limit)}));
    if let Some(architecture) = architecture {
        pod.data["spec"]["nodeSelector"][ARCHITECTURE] = architecture.into();
    }
    (pod.labels_mut()).insert(quorate_injection::LABEL.into(), "true".into());
    // A sidecar without a config needs no rights.
    (pod.annotations_mut()).insert("quorate.io/api".into(), "unix".into());
    let (untyped, params) = (
        Api::namespaced_with(client.clone(), namespace, &resource),
        PostParams::default(),
    );
    let pods: Api<Pod> = Api::namespaced(client.clone(), namespace);
    let what = |verb: &str| format!("{verb} the trial pod {namespace}/{name}");
    let trial = async {
        call(&what("create"), untyped.create(&params, &pod)).await?;
        note(&format!("waiting for the trial pod {namespace}/{name}"));
        await_start(&pods, &name, limit).await
    };
    let checked = tokio::select! {
        biased;
        Ok(()) = tokio::signal::ctrl_c() => Ok(Finding::Failed("the trial was interrupted".into())),
        checked = trial => checked,
    };
    let at_once = DeleteParams::default().grace_period(0);
    let deleted = call(&what("delete"), pods.delete(&name, &at_once)).await;
    match (checked, deleted) {
        (checked, Err(error)) if error.code() != Some(404) => {
            note(&printable(&format!(
                "warning: {error}; if it exists, run `kubectl delete pod {name} -n {namespace}`"
            )));
            checked
        }
        (Ok(Finding::Ok(started)), _) => Ok(Finding::Ok(format!("{started}, and was deleted"))),
        (checked, _) => checked,
    }
}

/// A pod like a user's. Its application is the sidecar's program, so it needs no other image.
fn spec(sidecar: &Value, limit: Span) -> Value {
    let mut spec = pod_spec();
    spec["restartPolicy"] = "Never".into();
    spec["nodeSelector"] = json!({"kubernetes.io/os": "linux"});
    // It must not go on running if this program is killed.
    spec["activeDeadlineSeconds"] = limit.seconds().saturating_add(60).min(86_400).into();
    let app = &mut spec["containers"][0];
    app["name"] = APP.into();
    app["args"] = json!(["--version"]);
    for field in ["image", "imagePullPolicy"] {
        app[field] = sidecar[field].clone();
    }
    spec
}

async fn await_start(pods: &Api<Pod>, name: &str, limit: Span) -> Checked {
    let began = Instant::now();
    loop {
        let pod = call(&format!("get the trial pod {name}"), pods.get(name)).await?;
        if let Some(finding) = verdict(&pod, began.elapsed()) {
            return Ok(finding);
        }
        if began.elapsed() >= Duration::from(limit) {
            return Ok(overdue(&pod, limit));
        }
        sleep(INTERVAL).await;
    }
}

fn containers(pod: &Pod) -> impl Iterator<Item = &ContainerStatus> {
    let lists = (pod.status.iter())
        .flat_map(|status| [&status.init_container_statuses, &status.container_statuses]);
    lists.flatten().flatten()
}

fn node(pod: &Pod) -> &str {
    let name = pod.spec.as_ref().and_then(|spec| spec.node_name.as_deref());
    name.unwrap_or_default()
}

/// The result, unless there is more to wait for. Kubelet starts the application only after the
/// sidecar, and the pod's phase also depends on containers that others inject.
fn verdict(pod: &Pod, age: Duration) -> Option<Finding> {
    let has_run = containers(pod).any(|container| {
        let end = (container.state.as_ref()).and_then(|state| state.terminated.as_ref());
        container.name == APP && end.is_some_and(|end| end.exit_code == 0)
    });
    if has_run {
        let (node, seconds) = (node(pod), age.as_secs());
        return Some(Finding::Ok(format!(
            "a pod with a sidecar has started on node {node} in {seconds}s"
        )));
    }
    let status = pod.status.as_ref()?;
    let of_pod = (status.phase.as_deref() == Some("Failed"))
        .then(|| format!("the pod has failed: {}", quoted(status.message.as_deref())));
    let failure = containers(pod).find_map(|container| failure(pod, container));
    failure.or(of_pod).map(Finding::Failed)
}

/// Why a container does not start by itself, and what to do.
fn failure(pod: &Pod, container: &ContainerStatus) -> Option<String> {
    let (node, name, image) = (node(pod), &container.name, &container.image);
    let mut states = container.state.iter().chain(&container.last_state);
    if let Some(end) =
        states.find_map(|state| state.terminated.as_ref().filter(|end| end.exit_code != 0))
    {
        return Some(format!(
            "container {name} has ended with exit code {} on node {node}: {}. Check that {image} is \
             built for that node's processor",
            end.exit_code,
            quoted(end.message.as_deref().or(end.reason.as_deref())),
        ));
    }
    let waiting = container.state.as_ref()?.waiting.as_ref()?;
    let said = quoted(waiting.message.as_deref());
    let load = "load the image into every node, or push it to a registry that the nodes can reach \
                (`make install` does either)";
    Some(match waiting.reason.as_deref()? {
        "ErrImageNeverPull" => {
            format!("node {node} does not have the image {image}, and may not pull it: {load}")
        }
        "InvalidImageName" => format!("{said}. Correct the chart's value sidecar.image"),
        "ErrImagePull" | "ImagePullBackOff" => {
            let lowered = waiting
                .message
                .as_deref()
                .unwrap_or_default()
                .to_lowercase();
            let cure = if REFUSALS.iter().any(|word| lowered.contains(word)) {
                format!(
                    "If the registry needs a login, {}. Otherwise, {load}",
                    login(pod)
                )
            } else {
                format!("Check the chart's value sidecar.image, and {load}")
            };
            format!("node {node} cannot pull the image {image}: {said}. {cure}")
        }
        _ => return None,
    })
}

/// How a pod of this namespace gets a login for the registry.
fn login(pod: &Pod) -> String {
    let namespace = pod.namespace().unwrap_or_default();
    let secrets = pod.spec.iter().flat_map(|spec| &spec.image_pull_secrets);
    let names: Vec<&str> = secrets
        .flatten()
        .map(|secret| secret.name.as_str())
        .collect();
    if !names.is_empty() {
        let names = names.join(", ");
        return format!("check that the pull Secret {names} exists in {namespace}, and is valid");
    }
    format!(
        "each pod with a sidecar needs a pull Secret of its own namespace: run `kubectl create \
         secret docker-registry quorate-pull -n {namespace} --docker-server=… --docker-username=… \
         --docker-password=…`, and `kubectl patch serviceaccount default -n {namespace} -p \
         '{{\"imagePullSecrets\": [{{\"name\": \"quorate-pull\"}}]}}'`"
    )
}

/// The result at the end of the time limit. A pod that no node takes says nothing about the image.
fn overdue(pod: &Pod, limit: Span) -> Finding {
    let conditions = pod.status.iter().flat_map(|status| &status.conditions);
    let mut conditions = conditions.flatten();
    if let Some(unscheduled) = conditions.find(|one| one.reason.as_deref() == Some("Unschedulable"))
    {
        return Finding::Warning(format!(
            "the image is untried, because no node has taken the pod within {limit}: {}",
            quoted(unscheduled.message.as_deref())
        ));
    }
    let mut waits = containers(pod).filter_map(|one| one.state.as_ref()?.waiting.as_ref());
    let cause = waits.next().map_or_else(
        || "no kubelet has reported on it".to_owned(),
        |waiting| quoted(waiting.message.as_deref().or(waiting.reason.as_deref())),
    );
    Finding::Failed(format!(
        "the pod has not started within {limit}: {cause}. See `kubectl events -n {} --for pod/{}`, \
         or raise --timeout",
        pod.namespace().unwrap_or_default(),
        pod.name_any()
    ))
}

/// Kubelet's words, on one line of bounded length.
fn quoted(text: Option<&str>) -> String {
    let words: Vec<_> = text
        .unwrap_or("no reason is given")
        .split_whitespace()
        .collect();
    format!("{:.600}", words.join(" ").trim_end_matches('.'))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn pod(secrets: &Value, sidecar: &Value, app: &Value) -> Pod {
        let status = |name, state| json!([{"name": name, "state": state, "image": "side:1", "imageID": "", "ready": false, "restartCount": 0}]);
        let pod = json!({
            "metadata": {"name": "trial", "namespace": "shop"},
            "spec": {"nodeName": "n1", "containers": [], "imagePullSecrets": secrets},
            "status": {"initContainerStatuses": status("quorate-sidecar", sidecar), "containerStatuses": status(APP, app)},
        });
        serde_json::from_value(pod).unwrap()
    }

    fn waiting(reason: &str, message: &str) -> Value {
        json!({"waiting": {"reason": reason, "message": message}})
    }

    #[test]
    fn each_failure_has_its_cure() {
        let (none, named) = (Value::Null, json!([{"name": "login"}]));
        let refused = waiting("ErrImagePull", "401 Unauthorized");
        for (secrets, state, cure) in [
            (
                &none,
                waiting("ErrImageNeverPull", ""),
                "n1 does not have the image side:1",
            ),
            (
                &none,
                waiting("ErrImagePull", "connection refused"),
                "refused. Check the chart's",
            ),
            (
                &none,
                waiting("ImagePullBackOff", "not found"),
                "load the image into every node",
            ),
            (
                &none,
                waiting("InvalidImageName", "bad"),
                "Correct the chart's value",
            ),
            (
                &none,
                refused.clone(),
                "kubectl patch serviceaccount default -n shop",
            ),
            (&named, refused, "the pull Secret login exists in shop"),
            (
                &none,
                json!({"terminated": {"exitCode": 255}}),
                "that node's processor",
            ),
        ] {
            let pod = pod(secrets, &state, &waiting("PodInitializing", ""));
            let found = json!(verdict(&pod, Duration::ZERO));
            assert_eq!(found["result"], "failed", "{found}");
            assert!(found["message"].to_string().contains(cure), "{found}");
        }
    }

    #[test]
    fn only_an_application_that_has_run_passes() {
        let of = |sidecar: Value, app: Value| {
            json!(verdict(&pod(&Value::Null, &sidecar, &app), Duration::ZERO))["result"].clone()
        };
        let ended = |code: i32| json!({"terminated": {"exitCode": code}});
        assert_eq!(
            of(json!({"running": {}}), waiting("PodInitializing", "")),
            Value::Null
        );
        assert_eq!(of(json!({"running": {}}), ended(0)), "ok");
        assert_eq!(of(json!({"running": {}}), ended(1)), "failed");
        // Kubelet ends the sidecar after the application.
        assert_eq!(of(ended(137), ended(0)), "ok");
    }

    #[test]
    fn a_pod_without_a_node_is_only_a_warning() {
        let limit = Span::of_seconds(5);
        let mut pod = pod(
            &Value::Null,
            &waiting("PodInitializing", "slow"),
            &json!({}),
        );
        assert_eq!(json!(overdue(&pod, limit))["result"], "failed");
        let condition =
            json!([{"type": "PodScheduled", "status": "False", "reason": "Unschedulable"}]);
        pod.status.as_mut().unwrap().conditions = serde_json::from_value(condition).unwrap();
        assert_eq!(json!(overdue(&pod, limit))["result"], "warning");
    }
}
