//! Calls a hook by HTTP or HTTPS.

use std::{
    fmt::Display,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr},
    path::Path,
    time::Duration,
};

use anyhow::{Context, bail, ensure};
use http::{HeaderValue, Request, StatusCode, Uri, header::AUTHORIZATION};
use http_body_util::Full;
use hyper::body::Bytes;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncRead, AsyncWrite},
    net::TcpStream,
    time::{Instant, timeout_at},
};

use super::{HookError, HookPayload, credentials::Credentials, tls};

trait Stream: AsyncRead + AsyncWrite + Send + Unpin {}

impl<S: AsyncRead + AsyncWrite + Send + Unpin> Stream for S {}

/// A connection, and the header that may be sent over it.
struct Connection {
    stream: Box<dyn Stream>,
    authorization: Option<HeaderValue>,
}

/// How long after the start of a call its connection and its answer are due.
#[derive(Clone, Copy)]
pub struct TimeLimits {
    pub connection: Duration,
    pub answer: Duration,
}

/// Posts the payload as JSON to an address, which must answer 2xx. `credentials` is a folder.
///
/// # Errors
/// The answer's status, or why there is no answer.
pub async fn post(
    uri: &Uri,
    credentials: Option<&Path>,
    payload: &HookPayload<'_>,
    time_limit: Duration,
) -> Result<(), HookError> {
    let limits = TimeLimits {
        connection: time_limit,
        answer: time_limit,
    };
    let status = status(uri, credentials, &body(payload), limits).await?;
    verdict(uri, status)
}

/// Like [`post`], but an application that is busy or forbids reloads does not refuse the files.
pub async fn reload(
    uri: &Uri,
    credentials: Option<&Path>,
    payload: &HookPayload<'_>,
    limits: TimeLimits,
) -> Result<(), HookError> {
    let mut answer = status(uri, credentials, &body(payload), limits).await?;
    // Spring Boot refuses a body with a list before it refreshes anything. Another handler at its
    // path may need that list.
    if answer == StatusCode::BAD_REQUEST && uri.path().ends_with("/actuator/refresh") {
        answer = status(uri, credentials, &json!({}), limits).await?;
    }
    verdict(uri, answer).map_err(|error| match answer.as_u16() {
        408 | 504 => HookError::NoAnswer(error.to_string()),
        // 502 is a proxy's connection error.
        403 | 429 | 502 | 503 => HookError::Unavailable(error.to_string()),
        _ => error,
    })
}

fn body(payload: &HookPayload<'_>) -> Value {
    json!({
        "config": payload.config,
        "namespace": payload.namespace,
        "revision": payload.revision,
        "hash": payload.hash,
        "changed": payload.changed,
        "staged": payload.staged,
    })
}

fn verdict(uri: &Uri, status: StatusCode) -> Result<(), HookError> {
    if status.is_success() {
        return Ok(());
    }
    let uri = without_query(uri);
    Err(HookError::Rejected(format!("{uri} answered {status}")))
}

/// Errors become part of reports, and some applications want a token in the query.
fn without_query(uri: &Uri) -> String {
    uri.to_string().chars().take_while(|c| *c != '?').collect()
}

async fn status(
    address: &Uri,
    credentials: Option<&Path>,
    body: &Value,
    limits: TimeLimits,
) -> Result<StatusCode, HookError> {
    let uri = without_query(address);
    let (began, seconds) = (Instant::now(), limits.connection.as_secs());
    let unreachable =
        |why: &dyn Display| HookError::Unavailable(format!("{uri} cannot be reached: {why:#}"));
    let connection = timeout_at(began + limits.connection, connect(address, credentials))
        .await
        .map_err(|_| unreachable(&format!("no connection within {seconds} s")))?
        .map_err(|error| unreachable(&error))?;
    let has_credentials = connection.authorization.is_some();
    let is_denied = |status| {
        status == StatusCode::UNAUTHORIZED || has_credentials && status == StatusCode::FORBIDDEN
    };
    let seconds = limits.answer.as_secs();
    let answer = timeout_at(began + limits.answer, exchange(connection, address, body))
        .await
        .map_err(|_| {
            HookError::NoAnswer(format!(
                "{uri} did not answer within {seconds} s (quorate.io/hook-timeout)"
            ))
        })?;
    match answer {
        // A wrong password must not roll a revision back.
        Ok(status) if is_denied(status) => Err(HookError::Unavailable(format!(
            "{uri} answered {status}: correct the hook's credentials"
        ))),
        Ok(status) => Ok(status),
        Err(error) => Err(HookError::NoAnswer(format!(
            "{uri} gave no answer: {error}"
        ))),
    }
}

async fn connect(uri: &Uri, credentials: Option<&Path>) -> anyhow::Result<Connection> {
    let (is_tls, default_port) = match uri.scheme_str() {
        Some("http") => (false, 80),
        Some("https") => (true, 443),
        _ => bail!("only http:// and https:// are possible"),
    };
    let Credentials {
        authorization,
        authorities,
    } = match credentials {
        Some(folder) => Credentials::read(folder).await?,
        None => Credentials::default(),
    };
    // Brackets enclose an IPv6 address in a URI only.
    let host = uri
        .host()
        .context("the address has no host")?
        .trim_matches(['[', ']']);
    let stream = dial(host, uri.port_u16().unwrap_or(default_port)).await?;
    stream.set_nodelay(true)?;
    // Both must agree, so that no answer of a name server decides what is verified.
    let is_this_pod = stream.peer_addr()?.ip().is_loopback()
        && (host == "localhost" || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback()));
    let stream: Box<dyn Stream> = if is_tls {
        let connector = tls::connector(authorities, is_this_pod)?;
        Box::new(
            connector
                .connect(host.to_owned().try_into()?, stream)
                .await?,
        )
    } else {
        ensure!(
            is_this_pod || authorization.is_none(),
            "credentials are not sent to another host unencrypted: use https"
        );
        Box::new(stream)
    };
    Ok(Connection {
        stream,
        authorization,
    })
}

/// An application that listens on `localhost` may have taken either loopback address, and the
/// resolver of a pod gives only the first.
async fn dial(host: &str, port: u16) -> io::Result<TcpStream> {
    if !host.eq_ignore_ascii_case("localhost") {
        return TcpStream::connect((host, port)).await;
    }
    match TcpStream::connect((Ipv4Addr::LOCALHOST, port)).await {
        // In a pod without IPv6, the second error would mislead.
        Err(error) => TcpStream::connect((Ipv6Addr::LOCALHOST, port))
            .await
            .or(Err(error)),
        connected => connected,
    }
}

async fn exchange(
    Connection {
        stream,
        authorization,
    }: Connection,
    uri: &Uri,
    body: &Value,
) -> anyhow::Result<StatusCode> {
    let (mut sender, connection) =
        hyper::client::conn::http1::handshake(hyper_util::rt::TokioIo::new(stream)).await?;
    let mut request = Request::post(uri.path_and_query().map_or("/", |path| path.as_str()))
        .header(
            "host",
            uri.authority().map_or("", |authority| authority.as_str()),
        )
        .header("content-type", "application/json")
        .body(Full::new(Bytes::from(body.to_string())))?;
    request
        .headers_mut()
        .extend(authorization.map(|value| (AUTHORIZATION, value)));
    // The connection ends when the sender is dropped with the response.
    let exchange = async move {
        sender
            .send_request(request)
            .await
            .map(|answer| answer.status())
    };
    let (status, _) = tokio::join!(exchange, connection);
    Ok(status?)
}

#[cfg(test)]
mod tests {
    use tokio::{
        io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
        net::TcpListener,
    };

    use super::*;

    /// Whether a reload succeeds, given the answers to a body with and without `changed`.
    async fn reloads(path: &str, [with_list, without]: [u16; 2]) -> bool {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let uri = format!("http://{}{path}", listener.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((stream, _)) = listener.accept().await {
                let (mut stream, mut request) = (BufReader::new(stream), Vec::new());
                stream.read_until(b'}', &mut request).await.unwrap();
                let has_list = String::from_utf8_lossy(&request).contains(r#""changed":["a"]"#);
                let code = if has_list { with_list } else { without };
                let answer = format!("HTTP/1.1 {code} \r\ncontent-length: 0\r\n\r\n");
                stream.write_all(answer.as_bytes()).await.unwrap();
            }
        });
        let payload = HookPayload {
            config: "shop",
            namespace: "default",
            revision: 2,
            hash: "sha256:2",
            changed: &["a".to_owned()].into(),
            staged: None,
        };
        let limit = Duration::from_secs(30);
        let limits = TimeLimits {
            connection: limit,
            answer: limit,
        };
        reload(&uri.parse().unwrap(), None, &payload, limits)
            .await
            .is_ok()
    }

    #[tokio::test]
    async fn only_a_refresh_that_refuses_the_body_gets_an_empty_one() {
        let refresh = "/shop/actuator/refresh?a=b";
        assert!(reloads(refresh, [200, 500]).await);
        assert!(reloads(refresh, [400, 200]).await);
        assert!(!reloads(refresh, [400, 500]).await);
        assert!(!reloads(refresh, [500, 200]).await);
        assert!(!reloads("/refresh", [400, 200]).await);
    }
}
