//! A platform team's first hour on a real node: the survey, the small installation, a take-back, a
//! halt, the emergency switch beside a broken operator, and protection on again.

use quorate_harness::{installation, node, pages::Shell, programs::path_of};

use crate::site;

const UPGRADE: &str =
    "helm upgrade quorate charts/quorate -n quorate-system --reset-then-reuse-values";

/// Five pods that are always ready, and pass the gate only with `PAGE=ok`.
const WEB: &str = r"
apiVersion: apps/v1
kind: Deployment
metadata:
  name: web
  annotations: {quorate.io/protect: releases, quorate.io/gate-http: 8080/ok}
spec:
  replicas: 5
  selector: {matchLabels: {app: web}}
  template:
    metadata: {labels: {app: web}}
    spec:
      terminationGracePeriodSeconds: 1
      containers:
      - name: app
        image: busybox:1.37
        command: [sh, -c, 'touch /www/$PAGE; exec httpd -f -p 8080 -h /www']
        env: [{name: PAGE, value: ok}]
        readinessProbe: {tcpSocket: {port: 8080}, periodSeconds: 2, timeoutSeconds: 10}
        volumeMounts: [{name: www, mountPath: /www}]
      volumes: [{name: www, emptyDir: {}}]
";

#[track_caller]
pub fn says(shell: &Shell<'_>, commands: &str, parts: &[&str]) {
    let output = shell.run(commands).unwrap_or_else(|error| {
        panic!(
            "{error}\n{}",
            shell.run("kubectl get pods,jobs,dcfg -A -o wide").unwrap()
        )
    });
    for part in parts {
        assert!(output.contains(part), "{part:?} is not in\n{output}");
    }
}

fn until_state(shell: &Shell<'_>, name: &str, state: &str) {
    let wait = format!("kubectl wait dcfg/deployment-{name} --timeout=3m --for");
    says(
        shell,
        &format!("{wait}=create && {wait}=jsonpath={{.status.account.state}}={state}"),
        &[],
    );
}

fn the_survey_finds_a_change_that_no_pod_has(shell: &Shell<'_>) {
    let start = "sed 's/replicas: 3/replicas: 2/; /annotations/d' docs/examples/protect.yaml | kubectl apply -f -
        kubectl rollout status deployment/worker
        kubectl quorate protect";
    says(shell, start, &["rolled back", "at risk: 0"]);
    says(
        shell,
        "kubectl quorate protect deployment/worker",
        &["no operator was found"],
    );
    // Kubernetes records both times in whole seconds.
    let change = r#"now=$(date +%s); while [ $(date +%s) = $now ]; do sleep 0.1; done
        kubectl patch configmap worker -p '{"data": {"THREADS": "8"}}'
        kubectl quorate protect -A"#;
    says(
        shell,
        change,
        &["shop/worker: 2 of 2 pods started before configmap/worker"],
    );
}

fn a_change_is_taken_back_and_a_release_is_halted(shell: &Shell<'_>) {
    says(shell, &format!("kubectl apply -f - <<'END'{WEB}END"), &[]);
    says(
        shell,
        "kubectl quorate protect deployment/worker --apply",
        &[],
    );
    for name in ["web", "worker"] {
        until_state(shell, name, "Stable");
    }
    says(shell, "kubectl set env deployment/web PAGE=typo", &[]);
    until_state(shell, "web", "Halted");
    let mistake = r#"kubectl patch configmap worker -p '{"data": {"THREADS": "four"}}'"#;
    says(shell, mistake, &[]);
    until_state(shell, "worker", "TakenBack");
    let shut_out =
        "until kubectl get pods -l quorate.io/halted -o name | grep pod; do sleep 1; done
        kubectl wait deployment/web --for=condition=Progressing=false
        kubectl wait deployment/worker --for=condition=quorate.io/Accepted=false
        kubectl wait deployment/worker --for=jsonpath={.status.replicas}=2
        kubectl get deployment/web -o yaml";
    says(shell, shut_out, &MARKS);
    says(shell, "kubectl quorate protect", &["at risk: 0"]);
    let log = shell
        .run("kubectl logs deployment/quorate-operator -n quorate-system")
        .unwrap();
    assert!(!log.contains("spec.access"), "{log}");
}

/// What a halt leaves on a Deployment.
const MARKS: [&str; 6] = [
    "minReadySeconds",
    "maxSurge: 1%",
    "quorate.io/lowered",
    "quorate.io/Accepted",
    "quorate.io/failed-template",
    "ProgressDeadlineExceeded",
];

/// The new operator cannot start, so the old one keeps running with its webhooks and its verdicts.
fn the_switch_works_beside_a_broken_operator(shell: &Shell<'_>) {
    let templates = || {
        shell
            .run("kubectl get deployments -o jsonpath='{.items[*].spec.template}'")
            .unwrap()
    };
    let before = templates();
    says(
        shell,
        &format!("{UPGRADE} --set protection.enabled=false --set 'extraArgs={{--broken}}'"),
        &[
            "Deployment shop/web: its halted release now goes on",
            "Deployment shop/worker: its next pods get the change",
        ],
    );
    let left = shell.run("kubectl get deployments,pods -o yaml").unwrap();
    for mark in MARKS.iter().chain(&["quorate.io/halted"]) {
        assert!(!left.contains(mark), "{mark} is in\n{left}");
    }
    assert_eq!(templates(), before);
    let goes_on = "kubectl rollout status deployment/web; kubectl events --for deployment/web";
    says(
        shell,
        goes_on,
        &["successfully rolled out", "the halted release now goes on"],
    );
}

fn the_next_upgrade_takes_the_jobs_rights(shell: &Shell<'_>) {
    let upgrade = format!(
        "kubectl wait jobs --all -n quorate-system --for=condition=Complete --timeout=2m
        kubectl get role quorate-withdrawal
        {UPGRADE} --set-json 'extraArgs=[]' --wait
        kubectl get role quorate-withdrawal 2>&1 || kubectl quorate check || true"
    );
    says(
        shell,
        &upgrade,
        &["NotFound", "Deployment web are not protected"],
    );
    until_state(shell, "web", "Unprotected");
    says(
        shell,
        "kubectl quorate protect",
        &[
            "ProtectionOff",
            "2 of 2 pods run on an earlier copy of configmap/worker",
        ],
    );
}

fn history_and_verdicts_return(shell: &Shell<'_>) {
    until_state(shell, "worker", "TakenBack");
    until_state(shell, "web", "Failing");
    says(
        shell,
        "kubectl get deployment/web -o yaml",
        &[" availableReplicas: 5"],
    );
    says(
        shell,
        "kubectl quorate history deployment/web",
        &["record began", "PAGE"],
    );
    let are_not_shut_out = "kubectl delete pods -l app=web
        kubectl wait pods -l app=web --for=condition=Ready --timeout=2m";
    says(shell, are_not_shut_out, &[]);
    says(shell, "kubectl set env deployment/web PAGE=ok", &[]);
    until_state(shell, "web", "Stable");
}

fn check_fails_without_a_way_to_the_webhooks(shell: &Shell<'_>) {
    let results = "kubectl quorate check | tr -s ' '";
    says(
        shell,
        results,
        &[
            "protection ok",
            "operator-version ok",
            "policies ok",
            "injection ok",
        ],
    );
    let cut_off = "kubectl delete service quorate-webhook -n quorate-system
        kubectl quorate check || echo exit $?";
    says(
        shell,
        cut_off,
        &["exit 3", "not protected in a dry run", "port 10271"],
    );
    let without_rights =
        "kubectl delete rolebinding quorate-operator; kubectl quorate check || true";
    says(shell, without_rights, &["patch deployments/status"]);
    let stopped = "kubectl scale deployment/quorate-operator -n quorate-system --replicas=0
        kubectl rollout status deployment/quorate-operator -n quorate-system
        kubectl quorate status 2>&1";
    says(shell, stopped, &["may be outdated"]);
}

#[tokio::test(flavor = "multi_thread")]
async fn look_install_little_and_get_out() {
    if !node::available() {
        return;
    }
    let cluster = site::empty().await;
    let shell = &site::shell(&cluster, "shop");
    shell.install(&path_of("kubectl-quorate").unwrap()).unwrap();
    the_survey_finds_a_change_that_no_pod_has(shell);

    let install = "helm install quorate charts/quorate -n quorate-system --create-namespace --wait \
        --values charts/quorate/values-protection.yaml --set replicaCount=1 --set 'operator.namespaces={shop,default}'";
    says(shell, install, &[]);
    installation::until_it_protects(&cluster).await.unwrap();
    a_change_is_taken_back_and_a_release_is_halted(shell);
    the_switch_works_beside_a_broken_operator(shell);
    the_next_upgrade_takes_the_jobs_rights(shell);

    says(
        shell,
        &format!("{UPGRADE} --set protection.enabled=true,hostNetwork=true --wait"),
        &[],
    );
    installation::until_it_protects(&cluster).await.unwrap();
    history_and_verdicts_return(shell);
    check_fails_without_a_way_to_the_webhooks(shell);
}
