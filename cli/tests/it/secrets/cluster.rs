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
    let diff = printed(&["diff", "-f", &file]).await;
    let operator = programs::operator(&kubeconfig, &["--namespace", namespace], &env.path("log"))
        .await
        .unwrap();

    let mut dashboard = plugin(&["dashboard"])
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
    let (mut explained, mut responses) = (String::new(), String::new());
    for name in names {
        env.until(name, "a status", |config| {
            config["status"]["observedGeneration"] == 1
        })
        .await;
        explained += &printed(&["explain", name, "-ojson"]).await;
        let mut stream = TcpStream::connect(address).await.unwrap();
        let request = format!(
            "GET /api/configs/{namespace}/{name}/values HTTP/1.0\r\nhost: {address}\r\nauthorization: Bearer {token}\r\n\r\n"
        );
        stream.write_all(request.as_bytes()).await.unwrap();
        stream.read_to_string(&mut responses).await.unwrap();
    }
    let get = |kind| env.kubectl(&["get", kind, "-ojson"]).unwrap();
    vec![
        ("diff", diff),
        ("render", printed(&["render", "-f", &file]).await),
        ("lint", printed(&["lint", "-f", &file]).await),
        ("explain", explained),
        ("dashboard", responses),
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
