//! A steady client, which measures an outage.

use std::{net::SocketAddr, time::Duration};

use serde_json::Value;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::{oneshot, watch},
    task::JoinSet,
    time::{interval, timeout},
};

use super::view::{View, is_ready};

const TIME_LIMIT: Duration = Duration::from_secs(5);
const REDIS_PORT: u16 = 6379;
/// The client knows both passwords, as during a rotation.
const REDIS_REQUEST: &str = "AUTH made-up-one\r\nAUTH made-up-two\r\nSET client 1\r\n\
    CONFIG GET requirepass maxmemory-policy\r\nQUIT\r\n";
const ETCD_PORT: u16 = 2379;
/// A write, which needs a quorum, and the member's command line.
const ETCD_REQUEST: &str = "POST /v3/kv/put HTTP/1.1\r\nHost: etcd\r\nContent-Length: 14\r\n\r\n\
    {\"key\":\"YQ==\"}GET /debug/vars HTTP/1.0\r\n\r\n";
const POSTGRESQL_PORT: u16 = 5432;
/// The messages Startup of protocol 3.0, Query and Terminate, each with its length.
const POSTGRESQL_REQUEST: &str = "\0\0\0\x17\0\x03\0\0user\0postgres\0\0\
    Q\0\0\0\x12SHOW work_mem\0\
    X\0\0\0\x04";

/// Sends requests to the ready pods in turn, as a Service would, until `end` is closed. No request
/// waits for another. Returns the outage, to which each failed request adds its `period`.
pub async fn outage(
    view: watch::Receiver<View>,
    period: Duration,
    mut end: oneshot::Receiver<()>,
) -> Duration {
    let (mut ticks, mut requests) = (interval(period), JoinSet::new());
    loop {
        tokio::select! {
            _ = ticks.tick() => {}
            _ = &mut end => break,
        }
        let ready: Vec<_> = view.borrow().pods().filter_map(address).collect();
        let next = ready.get(requests.len() % ready.len().max(1)).copied();
        requests.spawn(async move { ask(next?).await });
    }
    let answers = requests.join_all().await;
    let failed = answers.iter().filter(|answer| answer.is_none());
    failed.map(|_| period).sum()
}

/// The address of a pod, if it is ready.
pub fn address(pod: &Value) -> Option<SocketAddr> {
    let port = pod["spec"]["containers"][0]["ports"][0]["containerPort"].as_u64()?;
    let host = pod["status"]["podIP"].as_str()?.parse().ok()?;
    is_ready(pod).then_some(SocketAddr::new(host, port.try_into().ok()?))
}

/// Returns the answer of an application, if it is a success.
pub async fn ask(address: SocketAddr) -> Option<String> {
    let (request, success) = match address.port() {
        REDIS_PORT => (REDIS_REQUEST, "maxmemory-policy"),
        ETCD_PORT => (ETCD_REQUEST, "\"revision\""),
        POSTGRESQL_PORT => (POSTGRESQL_REQUEST, "SHOW\0"),
        _ => ("GET / HTTP/1.0\r\n\r\n", " 200 OK\r\n"),
    };
    let exchange = async {
        let (mut stream, mut answer) = (TcpStream::connect(address).await.ok()?, Vec::new());
        stream.write_all(request.as_bytes()).await.ok()?;
        stream.read_to_end(&mut answer).await.ok()?;
        let answer = String::from_utf8_lossy(&answer).into_owned();
        (answer.contains(success) && !answer.contains("-OOM")).then_some(answer)
    };
    timeout(TIME_LIMIT, exchange).await.ok()?
}
