//! Rejects requests of web pages. Everything in the pod may use the local API, but a page that a
//! browser opens there may not, even if the page's server gives its own name the address of this
//! machine (DNS rebinding).

use std::net::IpAddr;

use axum::{
    extract::Request,
    middleware::Next,
    response::{IntoResponse, Response},
};
use http::{HeaderMap, StatusCode, Uri, header, uri::Authority};

use super::{extract::is_label, problem::Problem};

/// Marks the requests that came through a Unix socket.
#[derive(Clone, Copy)]
pub struct OnSocket;

/// Passes on requests whose host, and origin if any, are this machine.
pub async fn guard(request: Request, next: Next) -> Response {
    let is_own = match request.extensions().get::<OnSocket>() {
        Some(OnSocket) => names_socket,
        None => is_loopback,
    };
    match rejection(request.uri(), request.headers(), is_own) {
        Some(problem) => problem.into_response(),
        None => next.run(request).await,
    }
}

fn rejection(uri: &Uri, headers: &HeaderMap, is_own: fn(&str) -> bool) -> Option<Problem> {
    let mut hosts = headers.get_all(header::HOST).iter();
    let host = hosts
        .next()
        .and_then(|value| value.to_str().ok()?.parse::<Authority>().ok());
    let is_local = host.is_some_and(|host| is_own(host.host())) && hosts.next().is_none();
    if !is_local || uri.authority().is_some_and(|target| !is_own(target.host())) {
        let title = "The request is for another host";
        let detail = "the Host header must be localhost or a loopback address; on a Unix socket, \
                      it may also be a name without dots";
        return Some(Problem::new(
            StatusCode::MISDIRECTED_REQUEST,
            "host",
            title,
            detail,
        ));
    }
    let origin = headers.get(header::ORIGIN)?;
    let origin = origin
        .to_str()
        .ok()
        .and_then(|text| text.parse::<Uri>().ok());
    if origin.as_ref().and_then(Uri::host).is_some_and(is_loopback) {
        return None;
    }
    let detail =
        "web pages of other hosts have no access; other clients must omit the Origin header";
    Some(Problem::new(
        StatusCode::FORBIDDEN,
        "origin",
        "The request comes from a web page of another host",
        detail,
    ))
}

/// Clients of a socket make up a host, such as `unix`. The names of web sites stay rejected,
/// because somebody may forward a port to the socket.
fn names_socket(host: &str) -> bool {
    is_loopback(host) || is_label(&host.to_ascii_lowercase())
}

fn is_loopback(host: &str) -> bool {
    let address = host.trim_start_matches('[').trim_end_matches(']');
    host.eq_ignore_ascii_case("localhost")
        || address
            .parse::<IpAddr>()
            .is_ok_and(|address| address.is_loopback())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn rejection(uri: &Uri, headers: &HeaderMap) -> Option<Problem> {
        super::rejection(uri, headers, is_loopback)
    }

    #[test]
    fn requests_for_other_hosts_are_rejected() {
        for (host, good) in [
            ("localhost", true),
            ("LOCALHOST:8082", true),
            ("127.0.0.1:8082", true),
            ("[::1]:8082", true),
            ("127.1.2.3", true),
            ("evil.example", false),
            ("localhost.evil.example", false),
            ("127.0.0.1.evil.example:80", false),
            ("10.0.0.7", false),
            ("0.0.0.0", false),
            ("", false),
        ] {
            let headers = HeaderMap::from_iter([(header::HOST, host.parse().unwrap())]);
            assert_eq!(
                rejection(&Uri::from_static("/v1"), &headers).is_none(),
                good,
                "{host}"
            );
        }
        let local_headers = || HeaderMap::from_iter([(header::HOST, "localhost".parse().unwrap())]);
        assert!(
            rejection(
                &Uri::from_static("http://evil.example/v1"),
                &local_headers()
            )
            .is_some()
        );
        assert!(
            rejection(&Uri::from_static("/v1"), &HeaderMap::new()).is_some(),
            "without a host"
        );
        let mut two_hosts = local_headers();
        two_hosts.append(header::HOST, "evil.example".parse().unwrap());
        assert!(
            rejection(&Uri::from_static("/v1"), &two_hosts).is_some(),
            "two hosts"
        );
        for (origin, good) in [
            ("http://localhost:3000", true),
            ("http://evil.example", false),
            ("null", false),
        ] {
            let mut headers = local_headers();
            headers.insert(header::ORIGIN, origin.parse().unwrap());
            assert_eq!(
                rejection(&Uri::from_static("/v1"), &headers).is_none(),
                good,
                "{origin}"
            );
        }
    }
}
