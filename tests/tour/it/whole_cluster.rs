//! A namespace's label, a night without the operator, and an uninstallation, on a real node. The
//! workloads named `plain-…` are unprotected twins.

use quorate_harness::{node, pages::Shell, programs::path_of};
use serde_json::json;

use crate::{first_hour::says, site};

const FUNCTIONS: &str = r#"
edit() { mode=$1; shift; for name; do kubectl patch configmap $name -p "{\"data\": {\"MODE\": \"$mode\"}}"; done; }
is() { state=$1; shift; for name; do
  kubectl wait dcfg/$name --timeout=3m --for=create
  kubectl wait dcfg/$name --timeout=3m --for=jsonpath={.status.account.state}=$state
done; }
has() { for _ in $(seq 120); do [ "$(kubectl logs -l app=$1 --tail=1 | sort | xargs)" = "$2" ] && return; sleep 1; done; return 1; }
rolled() { for workload; do kubectl rollout status $workload --timeout=3m; done; }
operator() { kubectl -n quorate-system "$@" deployment/quorate-operator; }
"#;

#[track_caller]
fn run(shell: &Shell<'_>, commands: &str, parts: &[&str]) {
    says(shell, &format!("{FUNCTIONS}{commands}"), parts);
}

/// Its pods log their `MODE`. With `typo` they exit, and with `broken` they only fail the gate.
fn manifests((kind, name, replicas): (&str, &str, usize)) -> String {
    let mut annotations = json!({"quorate.io/bake-time": "8s", "quorate.io/settle-time": "2s", "quorate.io/gate-http": "8080/good"});
    if name.starts_with("plain-") {
        annotations = json!({"quorate.io/protect": "false"});
    }
    let container = json!({
        "name": "app", "image": "busybox:1.37",
        "command": ["sh", "-c", "echo $MODE; [ $MODE != typo ] && touch /www/$MODE && exec httpd -f -p 8080 -h /www"],
        "envFrom": [{"configMapRef": {"name": name.trim_start_matches("plain-")}}],
        "readinessProbe": {"tcpSocket": {"port": 8080}, "periodSeconds": 2, "timeoutSeconds": 10},
        "volumeMounts": [{"name": "www", "mountPath": "/www"}],
    });
    let map = json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {"MODE": "good"}});
    let mut workload = json!({
        "apiVersion": "apps/v1", "kind": kind, "metadata": {"name": name, "annotations": annotations},
        "spec": {"replicas": replicas, "selector": {"matchLabels": {"app": name}}, "template": {
            "metadata": {"labels": {"app": name}},
            "spec": {"terminationGracePeriodSeconds": 1, "containers": [container], "volumes": [{"name": "www", "emptyDir": {}}]},
        }},
    });
    if name == "web" {
        workload["metadata"]["annotations"]["quorate.io/bake-time"] = json!("1m");
    }
    format!("{map}\n{workload}\n")
}

fn uids(shell: &Shell<'_>, names: &str) -> String {
    shell
        .run(&format!(
            "kubectl get pods -l 'app in ({names})' -o jsonpath='{{.items[*].metadata.uid}}'"
        ))
        .unwrap()
}

fn the_label_restarts_no_single_pod(shell: &Shell<'_>) {
    let all = [
        ("StatefulSet", "database", 1),
        ("StatefulSet", "plain-database", 1),
        ("StatefulSet", "broker", 1),
        ("StatefulSet", "cache", 1),
        ("Deployment", "web", 2),
        ("Deployment", "plain-web", 1),
        ("Deployment", "api", 1),
        ("Deployment", "quiet", 1),
    ];
    run(
        shell,
        &format!(
            "kubectl apply -f - <<'END'\n{}END\nrolled statefulset deployment",
            all.map(manifests).concat()
        ),
        &[],
    );
    let singles = "database,plain-database,broker,cache";
    let before = uids(shell, singles);
    // Kubernetes records a start and a write in whole seconds.
    let label = "now=$(date +%s); while [ $(date +%s) = $now ]; do sleep 0.1; done
        edit old-mistake broker; kubectl label configmap database team=data
        kubectl label namespace shop quorate.io/protect=releases
        is Stable statefulset-{database,broker,cache} deployment-{web,api,quiet}
        kubectl get dcfg statefulset-{database,broker} -o jsonpath='{.items[*].status.account}'";
    run(
        shell,
        label,
        &[
            "out of service",
            "configmap/broker has changed",
            "no content is known to be good",
        ],
    );
    let edit = "edit typo broker; is Held statefulset-broker
        kubectl wait statefulset/broker --for=condition=quorate.io/Accepted=false
        kubectl quorate status statefulset/broker";
    run(shell, edit, &["kubectl rollout restart statefulset/broker"]);
    assert_eq!(uids(shell, singles), before);
}

fn first_bad_changes_are_stopped(shell: &Shell<'_>) {
    let changes = "edit typo api; kubectl set env deployment/api BUILD=2
        edit typo database; edit broken web
        edit good broker; kubectl rollout restart statefulset/broker
        is TakenBack statefulset-database deployment-web; is Halted deployment-api; is Stable statefulset-broker
        has database good; has web 'good good'; has api 'good typo'";
    run(shell, changes, &[]);
}

fn the_operator_mends_what_started_before_it(shell: &Shell<'_>) {
    let night = "operator scale --replicas=0
        kubectl -n quorate-system wait pod -l app.kubernetes.io/component=operator --for=delete --timeout=2m
        kubectl set env statefulset/broker BUILD=2; kubectl delete pods --all
        rolled statefulset/{broker,cache} deployment/quiet
        has database typo; has web 'broken broken'; has api 'typo typo'";
    run(shell, night, &[]);
    let healthy = "broker,cache,quiet";
    let before = uids(shell, healthy);
    let morning = "operator scale --replicas=1; operator rollout status
        has database good; has web 'good good'; has api 'good typo'
        has plain-database typo; has plain-web broken
        is TakenBack statefulset-database deployment-web; is Halted deployment-api
        is Stable statefulset-{broker,cache} deployment-quiet
        kubectl get dcfg statefulset-broker -o jsonpath='{.status.account.change}'";
    run(shell, morning, &["BUILD", "Passed"]);
    assert_eq!(uids(shell, healthy), before);
    run(
        shell,
        "edit typo broker; is TakenBack statefulset-broker; has broker good",
        &[],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_label_a_night_and_an_uninstallation() {
    if !node::available() {
        return;
    }
    let cluster = site::empty().await;
    site::install(&cluster).await;
    let shell = &site::shell(&cluster, "shop");
    shell.install(&path_of("kubectl-quorate").unwrap()).unwrap();
    the_label_restarts_no_single_pod(shell);
    first_bad_changes_are_stopped(shell);
    the_operator_mends_what_started_before_it(shell);

    let status = "kubectl quorate status deployment/quiet --exit-code 2>&1";
    run(shell, status, &["up to date"]);
    run(
        shell,
        &format!("helm uninstall quorate -n quorate-system; {status} || echo exit $?"),
        &["status is stale", "exit 4"],
    );
}
