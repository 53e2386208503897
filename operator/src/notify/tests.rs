use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use super::*;

fn webhook(proxy: &str) -> Result<Webhook, InvalidAddress> {
    Webhook::new(
        &"http://127.0.0.2/hook".parse().unwrap(),
        proxy.parse().ok(),
    )
}

fn gates(allowed: &str) -> GateClient {
    GateClient::new(allowed.parse().unwrap(), false)
}

/// Returns the socket of a proxy, and a webhook that only it stands for.
async fn proxied() -> (TcpListener, Webhook) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let proxy = format!("http://u:p%40ss@{}", listener.local_addr().unwrap());
    (listener, webhook(&proxy).unwrap())
}

fn notice() -> Notice {
    Notice {
        text: String::new(),
        plain_text: String::new(),
        event: "Held",
        namespace: "shop".into(),
        config: "web".into(),
        workload: None,
    }
}

#[tokio::test]
async fn a_notice_goes_through_the_proxy() {
    let (listener, webhook) = proxied().await;
    let proxy = tokio::spawn(async move {
        let (mut stream, _) = listener.accept().await.unwrap();
        let mut requests = [String::new(), String::new()];
        for (request, end) in requests.iter_mut().zip(["\r\n\r\n", "}"]) {
            while !request.ends_with(end) {
                request.push(stream.read_u8().await.unwrap().into());
            }
            stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n").await.unwrap();
        }
        requests
    });
    deliver(&gates("127.0.0.0/8"), &webhook, &notice())
        .await
        .unwrap();
    let [connect, post] = proxy.await.unwrap();
    assert!(connect.starts_with("CONNECT 127.0.0.2:80 ") && connect.contains("Basic dTpwQHNz"));
    assert!(post.starts_with("POST /hook ") && !post.contains("Basic"));
}

#[tokio::test(start_paused = true)]
async fn webhook_and_proxy_need_allowed_addresses() {
    let (_listener, webhook) = proxied().await;
    for (allowed, blames_proxy) in [("127.0.0.1", false), ("127.0.0.2", true)] {
        let error = deliver(&gates(allowed), &webhook, &notice())
            .await
            .unwrap_err();
        assert!(
            error.contains("is not allowed") && !error.contains("40ss"),
            "{error}"
        );
        assert_eq!(error.contains("proxy"), blames_proxy, "{error}");
    }
}

#[test]
fn only_an_empty_proxy_means_a_direct_call() {
    assert!(webhook(" \n").unwrap().proxy.is_none());
    assert_eq!(webhook("proxy:3128").err(), Some(InvalidAddress::Proxy));
}
