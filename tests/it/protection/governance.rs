//! Copies in a namespace with policies and quotas.

use quorate_harness::wait::wait_for;
use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn all_objects_carry_the_labels_and_old_ones_give_way_to_a_quota() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let mut web = hurried("Deployment", "web");
    web["metadata"]["annotations"]["quorate.io/labels"] = json!("team=shop");
    let mut pods = vec![running_as(&env, &web).await];
    let names = |selector: &str| {
        let names = env.kubectl(&["get", "secrets,configmaps", "-o=name", "-l", selector]);
        names
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let mut change = async |mode: &str| {
        set_mode(&env, mode);
        let pod = new_pod(&env, "web", &Vec::from_iter(&pods)).await;
        assert_eq!(reads(&env, &pod).1, mode);
        report(&env, &pod, true);
        env.reason("deployment-web", "Published").await;
        pods.push(pod);
    };
    change("second").await;
    // The head, and for each content a log entry, a record and two copies.
    assert_eq!(names("quorate.io/kind").len(), 9);
    assert_eq!(names("quorate.io/kind"), names("team=shop"));

    env.kubectl(&["create", "quota", "objects", "--hard=secrets=12"])
        .unwrap();
    env.kubectl(&[
        "wait",
        "quota/objects",
        "--for=jsonpath={.status.used.secrets}",
    ])
    .unwrap();
    for mode in ["third", "fourth"] {
        change(mode).await;
    }
    // The last change is still observed, so the version before it keeps its copies too.
    let shrunk = wait_for("two versions with copies", || async {
        let copies = names("quorate.io/kind=copy");
        (copies.len() == 4).then_some(()).ok_or(copies.join(" "))
    });
    shrunk.await.unwrap();
}

/// Makes a good and then a bad change, although no copies can be made. The status must say why.
async fn rolls_back_without_copies(env: &TestEnv<'_>, first: &Value, obstacle: &str) {
    set_mode(env, "second");
    let serving = new_pod(env, "web", &[first]).await;
    assert_eq!(reads(env, &serving).0, "web");
    report(env, &serving, true);
    env.reason("deployment-web", "Published").await;
    let says = |field: &'static str| {
        move |config: &Value| {
            config["status"]["account"][field]
                .to_string()
                .contains(obstacle)
        }
    };
    env.until("deployment-web", "a note", says("notes")).await;

    set_mode(env, "bad");
    let canary = new_pod(env, "web", &[first, &serving]).await;
    report(env, &canary, false);
    env.until("deployment-web", "a cause", says("cause")).await;
    let old_stamp = &serving["metadata"]["annotations"][quorate_crds::names::STAMP];
    let is_back = |web: &Value| stamp(web) == old_stamp.as_str();
    let web = ("deployment", env.namespace.as_str(), "web");
    let returned = env.cluster.until(web, "the serving version", is_back);
    returned.await.unwrap();
    let survivor = env.get("pod", name_of(&serving));
    assert_eq!(survivor["metadata"]["deletionTimestamp"], Value::Null);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_quota_of_config_maps_costs_no_serving_pod() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &hurried("Deployment", "web")).await;
    env.kubectl(&["create", "quota", "maps", "--hard=configmaps=0"])
        .unwrap();
    let counted = "--for=jsonpath={.status.used.configmaps}";
    env.kubectl(&["wait", "quota/maps", counted]).unwrap();
    rolls_back_without_copies(&env, &first, "quota maps has no room for ConfigMaps").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_slow_webhook_on_secrets_costs_no_serving_pod() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &hurried("Deployment", "web")).await;
    let silent = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let webhook = json!({
        "name": "slow.example.com", "admissionReviewVersions": ["v1"], "sideEffects": "None",
        "clientConfig": {"url": format!("https://{}", silent.local_addr().unwrap())},
        "timeoutSeconds": 6, "failurePolicy": "Fail",
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["secrets"]}],
        "namespaceSelector": {"matchLabels": {"kubernetes.io/metadata.name": env.namespace}},
        "objectSelector": {"matchLabels": {"quorate.io/kind": "version"}},
    });
    let configuration = json!({
        "apiVersion": "admissionregistration.k8s.io/v1", "kind": "ValidatingWebhookConfiguration",
        "metadata": {"name": env.namespace}, "webhooks": [webhook],
    });
    env.apply(&configuration.to_string());
    rolls_back_without_copies(&env, &first, "webhook on Secrets or ConfigMaps is too slow").await;
}
