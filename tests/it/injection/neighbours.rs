//! Pods as the injectors of Vault, Istio and Linkerd leave them, before and after Quorate's.

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::{Value, json};

use super::{SERVED, UNSERVED, apply, pod};

const CHECK: [(&str, &str); 3] = [
    ("config", "web"),
    ("check-container", "app"),
    ("check-command", "cat /keys/tls.key"),
];

/// The work of another injector, by the names of its init containers. `^` puts them first, and a
/// proxy is a native sidecar. All but meshes share a volume with the other containers.
fn inject(pod: &mut Value, names: &str) {
    let push = |list: &mut Value, item: Value| match list.as_array_mut() {
        Some(items) => items.push(item),
        None => *list = json!([item]),
    };
    let spec = &mut pod["spec"];
    let mut inits = spec["initContainers"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    let place = if names.starts_with('^') {
        0
    } else {
        inits.len()
    };
    for name in names.trim_start_matches('^').rsplit(' ') {
        let mut container = json!({"name": name, "image": "other"});
        if name.ends_with("-proxy") {
            container["restartPolicy"] = "Always".into();
        }
        inits.insert(place, container);
    }
    if !names.contains("istio") && !names.contains("linkerd") {
        push(
            &mut spec["volumes"],
            json!({"name": "keys", "emptyDir": {}}),
        );
        // Only Vault's injector gives the volume to all init containers.
        let gets_it = |of: &&mut Value| names.contains("vault") || of["name"] == names;
        let containers = spec["containers"].as_array_mut().unwrap();
        for container in inits.iter_mut().filter(gets_it).chain(containers) {
            let mount = json!({"name": "keys", "mountPath": "/keys"});
            push(&mut container["volumeMounts"], mount);
        }
    }
    spec["initContainers"] = inits.into();
}

fn admit(cluster: &Cluster, namespace: &str, pod: &Value) -> Value {
    let path = format!("/api/v1/namespaces/{namespace}/pods?dryRun=All");
    let admitted = cluster.create(&path, &pod.to_string()).unwrap();
    let metadata = &pod["metadata"];
    json!({"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": admitted["spec"]})
}

/// The init containers, with `Q` for the three of Quorate, and `!` if the first check is skipped.
fn order(pod: &Value) -> String {
    let inits = pod["spec"]["initContainers"]
        .as_array()
        .into_iter()
        .flatten();
    let names: Vec<_> = inits.map(|of| of["name"].as_str().unwrap()).collect();
    let skips = pod.to_string().contains("QUORATE_SKIP_FIRST_CHECK");
    let own = "quorate-install quorate-check quorate-sidecar";
    names.join(" ").replace(own, if skips { "Q!" } else { "Q" })
}

fn checked(more: &[(&str, &str)]) -> Value {
    serde_json::from_str(&pod("web", &[&CHECK, more].concat())).unwrap()
}

pub async fn no_order_of_injectors_blocks_a_pod(cluster: &Cluster) {
    let (vault, istio) = ("vault-agent-init", "^istio-validation istio-proxy");
    let linkerd = "^linkerd-init linkerd-proxy";
    for (place, has_own, names, expected) in [
        ("first", false, vault, "vault-agent-init Q"),
        ("last", true, vault, "own vault-agent-init Q"),
        ("first", true, vault, "Q! own vault-agent-init"),
        ("first", true, "^vault-agent-init", "vault-agent-init Q own"),
        ("last", false, "fetch-keys", "fetch-keys Q"),
        ("first", true, istio, "istio-validation istio-proxy Q own"),
        ("first", true, linkerd, "linkerd-init linkerd-proxy Q own"),
        ("first", true, "istio-init", "Q own istio-init"),
        ("last", true, "istio-init", "own Q istio-init"),
        ("first", false, "^linkerd-init", "Q linkerd-init"),
    ] {
        let mut original = checked(&[("order", place)]);
        if has_own {
            original["spec"]["initContainers"] = json!([{"name": "own", "image": "own"}]);
        }
        let (mut earlier, mut later) = (original.clone(), admit(cluster, SERVED, &original));
        inject(&mut earlier, names);
        inject(&mut later, names);
        for pod in [earlier, later] {
            let admitted = admit(cluster, SERVED, &pod);
            assert_eq!(order(&admitted), expected, "{place}: {}", order(&pod));
            assert_eq!(admit(cluster, SERVED, &admitted), admitted, "{expected}");
            let mut inits = admitted["spec"]["initContainers"]
                .as_array()
                .unwrap()
                .iter();
            let companion = inits.find(|of| of["name"] == "quorate-check").unwrap();
            let has_keys = |of: &Value| of["volumeMounts"].to_string().contains("/keys");
            assert_eq!(
                has_keys(companion),
                has_keys(&admitted["spec"]["containers"][0])
            );
        }
    }
    vault_gets_the_token(cluster);
    a_later_injector_is_noticed(cluster).await;
}

/// Vault's injector copies the token's mount of the first container.
fn vault_gets_the_token(cluster: &Cluster) {
    let mut pod = checked(&[("containers", "app")]);
    pod["spec"]["containers"] =
        json!([{"name": "first", "image": "a"}, {"name": "app", "image": "a"}]);
    let mut pod = admit(cluster, SERVED, &pod);
    let mut agent = pod["spec"]["containers"][0].clone();
    agent["name"] = "vault-agent".into();
    pod["spec"]["containers"]
        .as_array_mut()
        .unwrap()
        .push(agent);
    let has_token = |namespace, index: usize| {
        let container = &admit(cluster, namespace, &pod)["spec"]["containers"][index];
        container.to_string().contains("kube-api-access-")
    };
    assert!(has_token(SERVED, 2) && !has_token(SERVED, 0) && !has_token(UNSERVED, 2));
}

/// Within one request. A policy stands for the other injector, where the API server has policies.
async fn a_later_injector_is_noticed(cluster: &Cluster) {
    let kinds = cluster
        .read("/apis/admissionregistration.k8s.io/v1")
        .unwrap();
    if !kinds.contains("MutatingAdmissionPolicy") {
        return;
    }
    // With the webhook, it waits for its second pass, and so runs after the injection.
    let waits = cluster
        .read("/apis/admissionregistration.k8s.io/v1/mutatingwebhookconfigurations/quorate-webhook")
        .is_ok();
    let patch = format!(
        "(has(object.spec.initContainers) ? [] : [JSONPatch{{op: 'add', path: '/spec/initContainers', value: []}}]) \
         + ([object.spec.?initContainers.orValue([])].exists(all, {waits} && size(all) == 0 || all.exists(of, of.name == 'istio-proxy')) ? [] : \
         [JSONPatch{{op: 'add', path: '/spec/initContainers/-', \
         value: Object.spec.initContainers{{name: 'istio-proxy', image: 'a', restartPolicy: 'Always'}}}}])"
    );
    let rule = json!({"apiGroups": [""], "apiVersions": ["v1"], "resources": ["pods"], "operations": ["CREATE"]});
    let policy = json!({"reinvocationPolicy": "IfNeeded",
        "matchConstraints": {"resourceRules": [rule], "objectSelector": {"matchLabels": {"mesh": "on"}}},
        "mutations": [{"patchType": "JSONPatch", "jsonPatch": {"expression": patch}}]});
    for (kind, spec) in [
        ("Policy", policy),
        ("PolicyBinding", json!({"policyName": "mesh"})),
    ] {
        let object = json!({"apiVersion": "admissionregistration.k8s.io/v1",
            "kind": format!("MutatingAdmission{kind}"), "metadata": {"name": "mesh"}, "spec": spec});
        apply(cluster, &object.to_string());
    }
    let mut pod = checked(&[]);
    pod["metadata"]["labels"]["mesh"] = "on".into();
    let meshed = wait_for("the other injector", || async {
        let order = order(&admit(cluster, SERVED, &pod));
        if order == "Q" { Err(order) } else { Ok(order) }
    });
    assert_eq!(meshed.await.unwrap(), "istio-proxy Q");
}
