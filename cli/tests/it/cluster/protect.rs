//! `protect`, workloads in place of configs, and the values that `adopt` prints for a chart.

use quorate_harness::helm::Helm;
use tokio::{io::AsyncWriteExt, net::TcpStream};

use super::*;

const DEPLOYMENT: &str = r"
apiVersion: apps/v1
kind: Deployment
metadata: {name: front}
spec:
  replicas: 3
  minReadySeconds: 0
  selector: {matchLabels: {app: front}}
  template:
    metadata: {labels: {app: front}}
    spec:
      containers:
      - name: app
        image: app:1
        envFrom: [{secretRef: {name: web-db}}, {configMapRef: {name: extra, optional: true}}]
        volumeMounts: [{name: conf, mountPath: /conf}]
      volumes:
      - {name: conf, configMap: {name: web-eu}}
      - {name: tls, secret: {secretName: tls}}
";

impl TestEnv {
    /// Starts with the Deployment `front`, which uses the sources of `web` and a certificate.
    pub(super) async fn with_workload(namespace: &'static str) -> Self {
        let env = Self::start(namespace).await;
        env.kubectl("create secret generic tls --from-literal=tls.crt=pem");
        env.apply(DEPLOYMENT);
        env
    }

    fn file(&self, text: &str) -> String {
        let path = self
            .kubeconfig
            .with_file_name(format!("{}.yaml", self.namespace));
        fs::write(&path, text).unwrap();
        path.display().to_string()
    }

    fn apply(&self, manifest: &str) {
        let file = self.file(manifest);
        self.kubectl(&format!(
            "apply --server-side --field-manager=git -f {file}"
        ));
    }

    fn front(&self, field: &str) -> String {
        let output = format!("-ojsonpath={{{field}}}");
        let arguments = ["get", "deployment/front", &output];
        cluster::kubectl(&self.cluster.kubectl_path(), &self.kubeconfig, &arguments).unwrap()
    }

    /// Stores the Deployment of an operator that serves only the test's namespace.
    fn install_operator(&self, flag: &str) {
        let labels = json!({"app.kubernetes.io/name": "quorate", "app.kubernetes.io/component": "operator",
            "app.kubernetes.io/version": env!("CARGO_PKG_VERSION")});
        let container = json!({"name": "operator", "image": "operator", "args": [format!("--namespace={}", self.namespace), flag]});
        let spec = json!({"selector": {"matchLabels": labels}, "template": {
            "metadata": {"labels": labels}, "spec": {"serviceAccountName": "default", "containers": [container]}}});
        let metadata = json!({"name": "operator", "labels": labels});
        self.apply(&json!({"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}).to_string());
        self.kubectl(r#"patch deployment/operator --subresource=status --type=merge -p {"status":{"replicas":1,"readyReplicas":1,"availableReplicas":1}}"#);
    }

    /// Makes `web` the config of `front`.
    pub(super) async fn protect(&self) {
        let workload = json!({"kind": "Deployment", "name": "front"});
        self.patch_spec(json!({"workload": workload, "layers": null, "files": null, "selector": null, "rollout": null}))
            .await;
        self.set_phase("Published", true).await;
    }

    /// Runs a command, and asserts its exit code and parts of its output.
    pub(super) async fn says(&self, arguments: &str, code: i32, parts: &[&str]) -> CommandOutput {
        let output = self.run(arguments).await;
        assert_eq!(output.code, code, "{arguments}: {output:?}");
        assert_contains(&format!("{}{}", output.out, output.err), parts);
        output
    }
}

/// Reads a stream until a line contains this text.
pub(super) async fn line_with(stream: impl tokio::io::AsyncRead + Unpin, part: &str) -> String {
    let mut lines = BufReader::new(stream).lines();
    let found = async {
        loop {
            let line = lines.next_line().await.unwrap().expect(part);
            if line.contains(part) {
                return line;
            }
        }
    };
    let found = tokio::time::timeout(quorate_harness::wait::DEADLINE, found);
    found.await.expect(part)
}

#[tokio::test]
async fn protect_shows_what_is_covered_and_applies() {
    const ANNOTATION: &str = r".metadata.annotations.quorate\.io/protect";
    let env = TestEnv::with_workload("protect").await;
    env.install_operator("--other");
    let shown = [
        "Protection: off",
        "set the chart's value protection.enabled",
        "configmap/extra    Missing   it is optional",
        "configmap/web-eu   Copied",
        "secret/tls         Live      certificates are renewed in place",
        "secret/web-db      Copied",
        "git owns minReadySeconds",
        "add --apply",
    ];
    let text = env.says("protect deploy/front", 0, &shown).await;
    env.install_operator("--protect-workloads");
    let json = env.says("protect deploy/front -ojson", 0, &[]).await;
    for secret in ["hunter2", "password", "tls.crt", "8443"] {
        assert!(!format!("{text:?}{json:?}").contains(secret), "{secret}");
    }
    let document: Value = serde_json::from_str(&json.out).unwrap();
    assert_eq!(document["operator"], "enabled");
    let reasons = "protect deploy/front -ojsonpath={.warnings[*].reason}";
    assert_eq!(
        env.run(reasons).await.out,
        "NoReadinessProbe NoCanaryWait NoReloads ReplacesPods"
    );
    env.apply(
        &DEPLOYMENT
            .replace("minReadySeconds: 0", "")
            .replace(", optional: true", ""),
    );
    assert_eq!(
        env.run(reasons).await.out,
        "SourceMissing NoReadinessProbe NoReloads ReplacesPods"
    );

    let apply = "protect deploy/front --apply";
    env.says(
        &format!("{apply} --dry-run=server"),
        0,
        &["nothing was stored"],
    )
    .await;
    assert_eq!(env.front(ANNOTATION), "");
    for changed in ["changed: true", "changed: false"] {
        env.says(&format!("{apply} -oyaml"), 0, &[changed]).await;
        assert_eq!(env.front(ANNOTATION), "true");
    }
    env.says(
        "protect sts/front",
        2,
        &["StatefulSet protect/front does not exist"],
    )
    .await;
    env.says("protect cronjob/front", 1, &["expected deployment/NAME"])
        .await;

    env.kubectl("create serviceaccount viewer");
    env.kubectl(
        "create role viewer --verb=get,list --resource=distributedconfigs.quorate.io,configmaps",
    );
    env.kubectl("create role front --verb=get --resource=deployments");
    for role in ["viewer", "front"] {
        env.kubectl(&format!(
            "create rolebinding {role} --role={role} --serviceaccount=protect:viewer"
        ));
    }
    let output = env
        .run_as(&env.kubeconfig_of("viewer"), "protect deploy/front")
        .await;
    assert_contains(
        &output.out,
        &[
            "secret/web-db      Unknown",
            "you may not list the operator",
        ],
    );
    assert!(
        !output.out.contains("secret/web-db does not exist"),
        "{output:?}"
    );
}

#[tokio::test]
async fn undo_after_a_rollback_changes_nothing() {
    let env = TestEnv::with_workload("undo-twice").await;
    env.protect().await;
    let sources = ["ConfigMap undo-twice/web"];
    env.patch_status(json!({"phase": "RolledBack", "rolledBack": 4, "waitingSources": sources}))
        .await;
    env.says(
        "undo deploy/front",
        0,
        &["correct ConfigMap undo-twice/web"],
    )
    .await;
    assert!(env.read_config().await.spec.pin.is_none());
    env.says(
        "undo deploy/front --to-revision=1",
        0,
        &["pinned to revision 1"],
    )
    .await;
}

#[tokio::test]
async fn protect_reads_settings_and_keeps_the_level_of_releases() {
    let env = TestEnv::with_workload("settings").await;
    let show = "protect deploy/front";
    let before = ["secret/web-db      Copied", "add 1m5s to Helm's --timeout"];
    let output = env.says(show, 0, &before).await;
    assert!(!output.out.contains("Reloader"), "{output:?}");
    env.kubectl("annotate deployment/front quorate.io/live=secret/web-db quorate.io/bake-time=5m");
    env.kubectl("annotate deployment/front quorate.io/gate-http=nowhere");
    env.kubectl("annotate deployment/front reloader.stakater.com/search=true");
    env.kubectl("annotate secret/tls reloader.stakater.com/match=true");
    let after = [
        "secret/web-db      Live",
        "add 5m5s to Helm's --timeout",
        "quorate.io/gate-http has no effect",
        r#"quorate.io/copied: "secret/tls""#,
    ];
    env.says(show, 0, &after).await;

    env.kubectl("label namespace settings quorate.io/protect=releases");
    for changed in ["changed: true", "changed: false"] {
        let apply = format!("{show} --apply -oyaml");
        env.says(&apply, 0, &[changed, "releases: true"]).await;
        let annotation = env.front(r".metadata.annotations.quorate\.io/protect");
        assert_eq!(annotation, "releases");
    }
    env.protect().await;
    let outweighed = ["secret/web-db      Copied", "the config web has its own"];
    env.says(show, 0, &outweighed).await;
}

const TEAM_POLICY: &str = r"
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicy
metadata: {name: governed}
spec:
  matchConstraints:
    namespaceSelector: {matchLabels: {kubernetes.io/metadata.name: governed}}
    resourceRules: [{apiGroups: [''], apiVersions: [v1], operations: [CREATE], resources: [configmaps]}]
  validations: [{expression: 'object.metadata.?labels.?team.hasValue()', message: a team is required}]
---
apiVersion: admissionregistration.k8s.io/v1
kind: ValidatingAdmissionPolicyBinding
metadata: {name: governed}
spec: {policyName: governed, validationActions: [Deny]}
";

#[tokio::test]
async fn protect_finds_what_would_refuse_its_copies() {
    let env = TestEnv::with_workload("governed").await;
    let show = "protect deploy/front";
    let is_refused = async |more: &str| {
        let reasons = format!("{show} -ojsonpath={{.warnings[*].reason}}{more}");
        let reasons = env.says(&reasons, 0, &["NoReloads"]).await.out;
        reasons.contains("CopyRefused") || reasons.contains("Quota")
    };
    assert!(!is_refused("").await);
    env.apply(TEAM_POLICY);
    let enforced = async { while !is_refused("").await {} };
    let enforced = tokio::time::timeout(quorate_harness::wait::DEADLINE, enforced);
    enforced.await.expect("the policy refuses no copy");
    let refusal = ["a team is required", "quorate.io/labels"];
    env.says(show, 0, &refusal).await;

    env.kubectl("create serviceaccount viewer");
    env.kubectl("create role viewer --verb=get,list --resource=distributedconfigs.quorate.io,configmaps,deployments");
    env.kubectl("create rolebinding viewer --role=viewer --serviceaccount=governed:viewer");
    let viewer = env.run_as(&env.kubeconfig_of("viewer"), show).await;
    assert_contains(&viewer.err, &["no copy was tried"]);
    assert!(!viewer.out.contains("refuses"), "{viewer:?}");

    env.kubectl("annotate deployment/front quorate.io/labels=team=shop");
    assert!(!is_refused("").await);
    assert!(!is_refused(" --dry-run=server").await);

    env.kubectl("create quota objects --hard=secrets=20");
    let count = |used: u8| {
        let status =
            json!({"status": {"hard": {"secrets": "20"}, "used": {"secrets": used.to_string()}}});
        env.kubectl(&format!(
            "patch quota/objects --subresource=status --type=merge -p {status}"
        ));
    };
    count(6);
    assert!(!is_refused("").await);
    count(18);
    let tight = ["the quota objects has room for 2 more secrets"];
    env.says(show, 0, &tight).await;
    let stored = [
        "get",
        "configmaps,secrets",
        "-lquorate.io/kind=copy",
        "-oname",
    ];
    let stored = cluster::kubectl(&env.cluster.kubectl_path(), &env.kubeconfig, &stored);
    assert_eq!(stored.unwrap(), "");
}

#[tokio::test]
async fn commands_take_a_workload_for_its_config() {
    let env = TestEnv::with_workload("by-workload").await;
    env.says(
        "status deploy/front",
        2,
        &["`kubectl quorate protect deployment/front -n "],
    )
    .await;
    env.protect().await;
    env.patch_status(json!({"liveSources": {"secret/tls": "it is renewed"}}))
        .await;
    for (command, code, part) in [
        ("status", 0, "Deployment by-workload/front: Published"),
        ("status", 0, "secret/tls    it is renewed"),
        ("watch", 0, "Ready: it is Published"),
        ("history", 0, "current"),
        ("diff", 0, "+port: 8443"),
        ("explain", 2, "by-workload/web has no value"),
        ("pause", 1, "its workload's own strategy"),
        ("resume", 0, "by-workload/web: rollouts continue"),
        ("allow", 2, "by-workload/web has no denied change"),
        ("abort", 2, "by-workload/web has no candidate"),
        ("promote", 2, "by-workload/web has no candidate"),
        ("retry", 0, "revision 4 is rolled out again"),
        ("undo", 0, "the last change is rolled back"),
        ("unpin", 0, "the change that was undone is tried again"),
        ("undo --to-revision=2", 0, "pinned to revision 2"),
        ("rollback --to=1", 0, "pinned to revision 1"),
        ("unpin", 0, "the content of the sources"),
        ("protect", 0, "on, by the config web"),
    ] {
        env.says(&format!("{command} deployment.apps/front"), code, &[part])
            .await;
    }
    env.says(
        "status ds/front",
        2,
        &["DaemonSet by-workload/front does not exist"],
    )
    .await;

    env.kubectl("create serviceaccount pod");
    for (name, app) in [("own", "front"), ("other", "back")] {
        let account = r#"{"spec":{"serviceAccountName":"pod"}}"#;
        env.kubectl(&format!(
            "run {name} --image=app -l app={app} --annotations={}=1 --overrides={account}",
            names::COPIES
        ));
    }
    let (_dashboard, mut lines) = env.follow("dashboard");
    let url = lines.next_line().await.unwrap().unwrap();
    let (_, url) = url.split_once("http://").unwrap();
    let (address, token) = url.split_once("/#token=").unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = format!(
        "GET /api/configs/by-workload/web HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\r\n"
    );
    stream.write_all(request.as_bytes()).await.unwrap();
    let page = line_with(stream, "liveSources").await;
    assert_contains(
        &page,
        &[
            r#""name":"own""#,
            r#""state":"protected""#,
            r#""bakeTime":60"#,
        ],
    );
    assert!(!page.contains(r#""name":"other""#), "{page}");
}

#[tokio::test]
async fn the_dashboard_gets_the_rejected_change() {
    let env = TestEnv::with_workload("rejected").await;
    env.protect().await;
    let at = jiff::Timestamp::UNIX_EPOCH;
    let bad = Head::next(None, 4, env.resolve_bundle(1, "hunter3"), at);
    env.create(bad.to_log_secret(&env.config)).await;
    let containers = json!([{"name": "app", "log": "port 1 is closed"}]);
    let failed = json!({"hash": bad.hash, "name": "front-1", "containers": containers});
    env.kubectl(&format!(
        "create secret generic web.quorate-failure --type=quorate.io/failure --from-file=failure.json={}",
        env.file(&failed.to_string())
    ));
    let (_dashboard, mut lines) = env.follow("dashboard");
    let url = lines.next_line().await.unwrap().unwrap();
    let (_, url) = url.split_once("http://").unwrap();
    let (address, token) = url.split_once("/#token=").unwrap();
    // The control: the log is that of other content.
    for (hash, has_log) in [(bad.hash.as_str(), true), ("sha256:4444", false)] {
        let rollback = json!({"revision": 4, "hash": hash, "reason": "crashed", "at": at});
        env.set_rolled_back(serde_json::from_value(rollback).unwrap())
            .await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!(
            "GET /api/configs/rejected/web/rejected HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let page = line_with(stream, "containers").await;
        assert_contains(&page, &["-port: 8443", "+port: 1", "db.env"]);
        assert_eq!(page.contains("port 1 is closed"), has_log, "{page}");
        assert!(!page.contains("hunter"), "{page}");
    }
}

#[tokio::test]
async fn watch_waits_for_the_config_and_the_workload() {
    let env = TestEnv::with_workload("awaited").await;
    let watch = "watch deploy/front --timeout=1s";
    env.says(watch, 2, &["is not protected"]).await;
    env.kubectl("label namespace awaited quorate.io/protect=true");
    env.install_operator("--other");
    env.says(watch, 2, &["has not begun it yet", "protection.enabled"])
        .await;
    env.kubectl("annotate deployment/front quorate.io/protect=false");
    env.says(watch, 2, &["is not protected"]).await;
    env.kubectl("annotate deployment/front quorate.io/protect=true --overwrite");
    env.install_operator("--protect-workloads");
    env.says(watch, 2, &["kubectl describe deployment/front"])
        .await;

    let observe = async |phase, is_ready| {
        env.set_phase(phase, is_ready).await;
        let generation = env.front(".metadata.generation");
        env.patch_status(json!({"observedSources": {"Deployment awaited/front": generation}}))
            .await;
    };
    observe("Published", true).await;
    env.kubectl("set image deployment/front app=next");
    let (mut child, mut lines) = env.follow("watch deploy/front");
    let mut notes = child.stderr.take().unwrap();
    line_with(&mut notes, "waiting for the operator to begin").await;
    env.protect().await;
    super::read_until(&mut lines, "the last change of Deployment awaited/front").await;
    observe("RolledBack", false).await;
    assert_eq!(code(child).await, 3);
    observe("Published", true).await;
    env.says("watch deploy/front", 0, &[]).await;
}

#[tokio::test]
async fn manifests_of_a_protected_workload_are_read() {
    let env = TestEnv::with_workload("previewed").await;
    env.protect().await;
    let diff = async |manifest: &str, code, parts: &[&str]| {
        env.says(&format!("diff -f {}", env.file(manifest)), code, parts)
            .await
    };
    let map = "{apiVersion: v1, kind: ConfigMap, metadata: {name: web-eu}, data: {a.conf: next}}";
    diff(map, 0, &["affect no such"]).await;
    env.patch_status(json!({"observedSources": {"ConfigMap previewed/web-eu": "1"}}))
        .await;
    let shown = [
        "+++ b/configmap/web-eu/a.conf",
        "secret/web-db/password: added",
        "restarts: Deployment front",
    ];
    let output = diff(map, 0, &shown).await;
    assert!(!output.out.contains("hunter2") && !output.out.contains("secret/tls"));
    let broken = DEPLOYMENT.replace("name: web-eu", "name: typo");
    diff(&broken, 3, &["configmap/typo does not exist"]).await;

    let file = env.file("{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {name: web}, spec: {workload: {kind: Deployment, name: front}}}");
    for command in ["lint", "render"] {
        env.says(
            &format!("{command} -f {file}"),
            0,
            &["`kubectl quorate protect deployment/front`"],
        )
        .await;
    }
}

#[tokio::test]
async fn adopt_prints_values_where_the_chart_has_them() {
    let env = TestEnv::start("nested").await;
    let chart = tempfile::tempdir().unwrap();
    let metadata = r#"metadata:
      labels: {{ merge (dict "app" "front") .Values.server.podLabels | toJson }}
      annotations: {{ merge (dict "checksum/config" "1") .Values.server.podAnnotations | toJson }}"#;
    let template = DEPLOYMENT.replace("metadata: {labels: {app: front}}", metadata);
    fs::create_dir(chart.path().join("templates")).unwrap();
    for (path, text) in [
        (
            "Chart.yaml",
            "{apiVersion: v2, name: front, version: 1.0.0}",
        ),
        (
            "values.yaml",
            "{token: hunter3, podLabels: {}, server: {podLabels: {}, podAnnotations: {}}}",
        ),
        ("templates/front.yaml", &template),
    ] {
        fs::write(chart.path().join(path), text).unwrap();
    }
    let (helm, chart) = (
        Helm::new(Some(&env.kubeconfig)).unwrap(),
        chart.path().to_str().unwrap(),
    );
    helm.run(&["install", "shop", chart, "-n", "nested"])
        .unwrap();
    // The config publishes a file for each key of the source.
    env.kubectl(r#"patch configmap web-eu -p {"data":{"values.yaml":null,"app.yaml":""}}"#);
    let adopt = "adopt deployment/front --config web --from cm/web-eu";
    let output = env
        .says(
            adopt,
            0,
            &["the annotation checksum/config", names::PROTECT],
        )
        .await;
    assert!(!format!("{output:?}").contains("hunter3"));
    let values = env.file(&output.out);
    helm.run(&["upgrade", "shop", chart, "-n", "nested", "-f", &values])
        .unwrap();
    let metadata = env.front(".spec.template.metadata");
    assert_contains(
        &metadata,
        &[
            r#""quorate.io/inject":"true""#,
            r#""quorate.io/config":"web""#,
        ],
    );
}
