//! The same property with the real operator, plugin and dashboard.

use std::process::Stdio;

use quorate_harness::{programs, shared, test_env::TestEnv};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    process::Command,
};

use super::generate::{Generator, has_marker, without_secrets};

/// Applies the manifests, and returns what each place shows to those who may not read Secrets.
async fn public_places(
    env: &TestEnv<'_>,
    names: &[String],
    manifests: &str,
) -> Vec<(&'static str, String)> {
    let (kubeconfig, namespace) = (env.cluster.kubeconfig(0), env.namespace.as_str());
    let plugin = |arguments: &[&str]| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
        command
            .env("KUBECONFIG", &kubeconfig)
            .args(arguments)
            .args(["-n", namespace])
            .kill_on_drop(true);
        command
    };
    let printed = async |arguments: &[&str]| {
        let output = plugin(arguments).output().await.unwrap();
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap()
    };
    let file = env.path("all.yaml").display().to_string();
    std::fs::write(&file, manifests).unwrap();
    env.kubectl(&["create", "-f", &file]).unwrap();
    // The other side of the comparisons has the same configs without values.
    let other = TestEnv::new(env.cluster);
    let empty = names
        .iter()
        .map(|name| other.config(name, "{layers: [{name: a, inline: {}}]}"));
    other.apply(&empty.collect::<Vec<_>>().join("---\n"));
    let diff = printed(&["diff", "-f", &file]).await;
    let operator = programs::operator(&kubeconfig, &["--namespace", namespace], &env.path("log"))
        .await
        .unwrap();

    let mut dashboard = plugin(&["dashboard", "--to-namespace", &other.namespace])
        .stdout(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let url = BufReader::new(dashboard.stdout.take().unwrap())
        .lines()
        .next_line()
        .await
        .unwrap()
        .unwrap();
    let (address, token) = url
        .trim_start_matches("http://")
        .split_once("/#token=")
        .unwrap();
    let fetched = async |path: &str| {
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!(
            "GET /api/{path} HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        let mut response = String::new();
        stream.read_to_string(&mut response).await.unwrap();
        response
    };
    for line in [
        "create role viewer --verb=get,list --resource=configmaps,distributedconfigs",
        "create rolebinding viewer --role=viewer --user=viewer",
    ] {
        env.kubectl(&line.split(' ').collect::<Vec<_>>()).unwrap();
    }
    let [mut explained, mut viewed, mut responses] = <[String; 3]>::default();
    for name in names {
        env.until(name, "a status", |config| {
            config["status"]["observedGeneration"] == 1
        })
        .await;
        explained += &printed(&["explain", name, "-ojson"]).await;
        responses += &fetched(&format!("configs/{namespace}/{name}/values")).await;
    }
    // Each key has a slash, so this search lists all values.
    let searched = printed(&["explain", "--search=/", "-ojson"]).await;
    let matched = printed(&["explain", "--search=s3cr3t", "-ojson"]).await;
    let compared = printed(&["diff", "--to-namespace", &other.namespace, "-ojson"]).await;
    for name in &names[..10] {
        viewed += &printed(&["explain", name, "-ojson", "--as=viewer"]).await;
    }
    viewed += &printed(&["diff", "-f", &file, "-ojson", "--as=viewer"]).await;
    let history = printed(&["history", "-ojson"]).await;
    let get = |kind| env.kubectl(&["get", kind, "-ojson"]).unwrap();
    vec![
        ("diff", diff),
        ("render", printed(&["render", "-f", &file]).await),
        ("lint", printed(&["lint", "-f", &file]).await),
        ("explain", explained),
        ("viewer", viewed),
        ("search", searched),
        ("search for the marker", matched),
        ("comparison", compared),
        ("history", history),
        ("dashboard", responses),
        ("dashboard's search", fetched("search?text=/").await),
        (
            "dashboard's comparison",
            fetched(&format!("compare?from={namespace}")).await,
        ),
        ("status", get("dcfg")),
        ("events", get("events")),
        ("ConfigMaps", get("configmaps")),
        ("log", operator.process.output()),
    ]
}

#[tokio::test(flavor = "multi_thread")]
async fn no_marker_is_shown_by_any_program() {
    let (cluster, generator) = (shared::cluster().await, Generator::new());
    let names: Vec<_> = (0..50).map(|n| format!("c{n}")).collect();
    let manifests: String = names.iter().map(|name| generator.manifests(name)).collect();
    for (place, text) in public_places(&TestEnv::new(&cluster), &names, &manifests).await {
        assert_eq!(
            text.lines().find(|line| has_marker(line)),
            None,
            "in {place}"
        );
    }
    for (place, text) in public_places(
        &TestEnv::new(&cluster),
        &names,
        &without_secrets(&manifests),
    )
    .await
    {
        assert!(
            has_marker(&text),
            "the control has no marker in {place}: {text}"
        );
    }
}
