//! The plugin takes the same way to an API server as kubectl.

use std::{
    fs,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
};

use quorate_harness::{programs::path_of, shared};
use serde_json::{Value, json};
use tokio::{
    io::{self, AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::{TcpListener, TcpStream},
    process::Command,
};

use super::Cli;

/// Answers HTTP CONNECT or SOCKS5, and connects the client to `server`, whatever it asked for.
async fn tunnel(client: TcpStream, server: String) -> io::Result<()> {
    let mut client = BufReader::new(client);
    if client.read_u8().await? == 5 {
        let methods = client.read_u8().await?;
        client.read_exact(&mut vec![0; methods.into()]).await?;
        client.write_all(&[5, 0]).await?;
        // A request for an IPv4 address.
        client.read_exact(&mut [0; 10]).await?;
        client.write_all(&[5, 0, 0, 1, 0, 0, 0, 0, 0, 0]).await?;
    } else {
        while client.read_line(&mut String::new()).await? > 2 {}
        client.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await?;
    }
    let mut server = TcpStream::connect(server).await?;
    io::copy_bidirectional(&mut client, &mut server)
        .await
        .map(drop)
}

#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_uses_a_proxy_where_kubectl_does() {
    // This address reaches this machine, but does not count as loopback.
    const FAR: &str = "0.0.0.0";
    const NEAR: &str = "127.0.0.1";
    let cluster = shared::cluster().await;
    let cli = Cli::new(&cluster);
    let mut kubeconfig: Value =
        serde_yaml::from_slice(&fs::read(&cli.kubeconfig).unwrap()).unwrap();
    let server = kubeconfig["clusters"][0]["cluster"]["server"]
        .as_str()
        .unwrap()
        .to_owned();
    let listener = TcpListener::bind((NEAR, 0)).await.unwrap();
    let bare = &*listener.local_addr().unwrap().to_string();
    let (http, socks) = (&*format!("http://{bare}"), &*format!("socks5://{bare}"));
    let used = Arc::new(AtomicBool::new(false));
    let (mark, address) = (Arc::clone(&used), server.replace("https://", ""));
    tokio::spawn(async move {
        while let Ok((client, _)) = listener.accept().await {
            mark.store(true, Ordering::SeqCst);
            tokio::spawn(tunnel(client, address.clone()));
        }
    });
    for case @ (host, proxy_url, https_proxy, no_proxy, is_proxied) in [
        (NEAR, "", http, "", false),
        (FAR, "", http, "127.0.0.1,localhost", true),
        (FAR, "", http, ",0.0.0.0/8,", false),
        (FAR, "", bare, "0.0.0.0:1", true),
        (NEAR, http, "http://127.0.0.1:9", "*", true),
        (NEAR, socks, "", "", true),
    ] {
        let entry = &mut kubeconfig["clusters"][0]["cluster"];
        entry["server"] = json!(server.replace(NEAR, host));
        entry["tls-server-name"] = json!("localhost");
        entry["proxy-url"] = json!(proxy_url);
        let path = cli.env.path("proxied.kubeconfig");
        fs::write(&path, kubeconfig.to_string()).unwrap();
        for (program, arguments) in [
            (cluster.kubectl_path(), ["get", "--raw=/version"]),
            (path_of("kubectl-quorate").unwrap(), ["lock", "list"]),
        ] {
            let mut command = Command::new(program);
            command
                .args(arguments)
                .env_clear()
                .env("KUBECONFIG", &path)
                .env("HOME", cli.env.path(""));
            command.envs([("HTTPS_PROXY", https_proxy), ("NO_PROXY", no_proxy)]);
            let output = command.output().await.unwrap();
            assert!(
                output.status.success(),
                "{arguments:?} {case:?}: {output:?}"
            );
            assert_eq!(
                used.swap(false, Ordering::SeqCst),
                is_proxied,
                "{arguments:?} {case:?}"
            );
        }
    }
}
