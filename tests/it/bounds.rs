//! What a tenant can do to operator, sidecar and plugin, on a real API server: unreadable objects,
//! large objects, and floods of connections.

mod workers;

use std::{process::Command, sync::Arc};

use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api,
    api::{ListParams, PostParams},
};
use quorate_harness::{
    Cluster, flood, helm,
    programs::{self, Program, http_get},
    shared::Shared,
    test_env::TestEnv,
    wait::wait_for,
};
use serde_json::{Value, json};
use tokio::io::AsyncReadExt;

/// Go reads this time, and jiff does not.
const LAST_SECOND: &str = "9999-12-31T23:59:59Z";

async fn cluster() -> Arc<Cluster> {
    static SHARED: Shared<Cluster> = Shared::new();
    SHARED
        .get(|| async {
            let cluster = Cluster::start().await.unwrap();
            cluster.install_crds().await.unwrap();
            helm::give_operator_rights(&cluster, &[]).unwrap();
            cluster
        })
        .await
}

async fn operator(env: &TestEnv<'_>, more: &[&str]) -> Program {
    // Tests that start at the same time must not write the same file.
    static STARTING: tokio::sync::Mutex<()> = tokio::sync::Mutex::const_new(());
    let starting = STARTING.lock().await;
    let kubeconfig = env
        .cluster
        .kubeconfig_of("quorate-system:quorate-operator")
        .unwrap();
    let arguments = [&["--namespace", &env.namespace], more].concat();
    let operator = programs::operator(&kubeconfig, &arguments, &env.path("operator.log"))
        .await
        .unwrap();
    drop(starting);
    operator.ready().await.unwrap();
    operator
}

/// Applies an object without the annotation of `kubectl apply`, which limits its size.
fn apply(env: &TestEnv<'_>, kind: &str, name: &str, spec: &Value) -> Result<(), String> {
    let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    env.kubectl_apply(
        &["-n", &env.namespace, "--server-side"],
        &object.to_string(),
    )
}

fn config(env: &TestEnv<'_>, name: &str, value: &Value) {
    let spec =
        json!({"layers": [{"name": "a", "inline": {"x": value}}], "files": [{"path": "a.json"}]});
    apply(env, "DistributedConfig", name, &spec).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schema_admits_only_readable_times() {
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    for (since, is_readable) in [
        ("2026-01-01T00:00:00.000000Z", true),
        ("0000-01-01T00:00:00+23:59", true),
        ("8999-12-31T23:59:59.999999999-23:59", true),
        ("2026-01-01T00:00:00+99:99", false),
        ("2026-01-01T00:00:00x1Z", false),
        ("2026-02-30T00:00:00Z", false),
        (LAST_SECOND, false),
    ] {
        let spec =
            json!({"config": "a", "pod": "a", "podUID": "a", "state": "Applied", "since": since});
        let stored = apply(&env, "ConfigReplica", "a", &spec);
        assert_eq!(stored.is_ok(), is_readable, "{since}: {stored:?}");
        let parsed = serde_json::from_value::<quorate_crds::ConfigReplicaSpec>(spec);
        assert_eq!(parsed.is_ok(), is_readable, "{since}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn unreadable_metadata_stops_no_other_object() {
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    env.map("odd", "a", "b");
    for name in ["odd", "web"] {
        config(&env, name, &json!(1));
        apply(&env, "DistributedQueue", name, &json!({"maxAttempts": 3})).unwrap();
        let members = json!([{"name": "a", "self": true}, {"name": "b", "kubeconfigSecretRef": {"name": "b"}},
            {"name": "c", "kubeconfigSecretRef": {"name": "c"}}]);
        apply(&env, "ClusterQuorum", name, &json!({"members": members})).unwrap();
    }
    let plugin = |arguments: &[&str]| {
        let mut plugin = Command::new(programs::path_of("kubectl-quorate").unwrap());
        plugin
            .env("KUBECONFIG", cluster.kubeconfig(0))
            .args(arguments);
        let output = plugin.args(["-n", &env.namespace]).output().unwrap();
        let texts = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
        (texts, output.status.code())
    };
    plugin(&["queue", "send", "web", "hello"]);
    // No rule of a CRD can see this field.
    let patch = json!([{"op": "add", "path": "/metadata/managedFields/0/time", "value": LAST_SECOND},
        {"op": "add", "path": "/metadata/labels", "value": {"a": "b"}}]);
    for kind in ["configmap", "dcfg", "distributedqueue", "clusterquorum"] {
        env.kubectl(&[
            "patch",
            kind,
            "odd",
            "--type=json",
            "-p",
            &patch.to_string(),
        ])
        .unwrap();
    }
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client().await.unwrap(), &env.namespace);
    let control = maps.list_metadata(&ListParams::default()).await;
    assert!(matches!(control, Err(kube::Error::SerdeError(_))));

    let _operator = operator(&env, &[]).await;
    env.reason("web", "Published").await;
    // By kubectl, since the harness cannot read these lists either.
    let until = |object: &str, condition: &str| {
        let condition = format!("--for=jsonpath={condition}");
        env.kubectl(&["wait", object, &condition, "--timeout=60s"])
            .unwrap();
    };
    until("dcfg/odd", "{.status.conditions[0].reason}=Unreadable");
    let ([table, notes], code) = plugin(&["status", "--exit-code"]);
    assert_eq!(code, Some(3));
    assert!(
        table.contains("web") && notes.contains("/odd has a value"),
        "{table}{notes}"
    );
    until("distributedqueue/web", "{.status.counts.ready}=1");
    until("clusterquorum/web", "{.status.conditions[0].type}");
}

#[tokio::test(flavor = "multi_thread")]
async fn large_objects_are_read_within_bounds() {
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    let idle = operator(&env, &[]).await.process.peak_mib().unwrap();
    let maps: Api<ConfigMap> = Api::namespaced(cluster.client().await.unwrap(), &env.namespace);
    let mut map = ConfigMap::default();
    map.metadata.generate_name = Some("large-".into());
    map.metadata.annotations = Some([("a".to_owned(), "x".repeat(255_000))].into());
    for _ in 0..300 {
        maps.create(&PostParams::default(), &map).await.unwrap();
    }
    for name in ["a", "b"] {
        config(&env, name, &json!("x".repeat(600_000)));
    }
    config(
        &env,
        "maps",
        &json!(vec![json!({"a": {"a": {"a": 0}}}); 25_000]),
    );
    let operator = operator(&env, &["--namespace-budget-mib=1"]).await;
    env.reason("a", "Published").await;
    assert!(env.reason("b", "OverBudget").await.contains("than 1 MiB"));
    assert!(
        env.reason("maps", "OverBudget")
            .await
            .contains("than 16 MiB")
    );
    let peak = operator.process.peak_mib().unwrap();
    println!("idle: {idle:.0} MiB; peak: {peak:.0} MiB");
    // The annotations have 73 MiB, and the parsed maps would have 46.
    assert!(peak - idle < 45.0, "from {idle} to {peak} MiB");
    env.kubectl(&["delete", "dcfg", "a"]).unwrap();
    env.reason("b", "Published").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn every_port_answers_during_a_flood() {
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    let operator = operator(&env, &[]).await;
    let sidecar = env
        .sidecar("web", &["--api=127.0.0.1:0", "--api-max-connections=100"])
        .await;
    let api = sidecar.api_address().await.unwrap();
    for (program, address, path, limit) in [
        (&operator, &operator.address, "/livez", 128),
        (&sidecar, &sidecar.address, "/livez", 128),
        (&sidecar, &api, "/v1/configs", 100),
    ] {
        let before = program.process.peak_mib().unwrap();
        for text in flood::unfinished_requests() {
            let mut streams = Vec::new();
            for number in 1..=flood::CONNECTIONS {
                streams.push(flood::open(address, &text).await.unwrap());
                if number % 50 == 0 {
                    assert_eq!(http_get(address, path).await.unwrap().0, 200, "{path}");
                }
            }
            wait_for("connections to be closed", || async {
                let is_open =
                    |stream: &&tokio::net::TcpStream| match stream.try_read(&mut [0; 1024]) {
                        Ok(bytes) => bytes > 0,
                        Err(error) => error.kind() == std::io::ErrorKind::WouldBlock,
                    };
                let open = streams.iter().filter(is_open).count();
                (open <= limit)
                    .then_some(())
                    .ok_or(format!("{open} are open"))
            })
            .await
            .unwrap();
        }
        let head = format!("{:x<8192}", "GET / HTTP/1.1\r\nx: ");
        let (mut stream, mut response) = (flood::open(address, "").await.unwrap(), String::new());
        tokio::io::AsyncWriteExt::write_all(&mut stream, head.as_bytes())
            .await
            .unwrap();
        stream.read_to_string(&mut response).await.unwrap();
        assert!(response.starts_with("HTTP/1.1 431 "), "{response}");
        let grown = program.process.peak_mib().unwrap() - before;
        println!("{path}: {grown:.1} MiB more");
        assert!(grown < 30.0, "{path}: {grown} MiB more");
    }
}
