//! Decides where a redirect of a pod's metrics leads. Pure.
//!
//! Guarantees that scheme, address and port stay, so a pod can send neither the operator nor the
//! gate's credentials elsewhere.

use http::{HeaderValue, Uri, uri::Authority};

/// The URL that `location` names in the answer to `asked`, if it is of the same server. That may
/// call itself by the `host` header of the request.
pub fn within_server(asked: &str, location: &str, host: Option<&HeaderValue>) -> Option<String> {
    let asked: Uri = asked.parse().ok()?;
    let (scheme, server) = (asked.scheme_str()?, asked.authority()?);
    let location = location.split('#').next()?;
    let is_absolute = location.split(['/', '?']).next()?.contains(':');
    let target = if is_absolute {
        location.to_owned()
    } else if location.starts_with("//") {
        format!("{scheme}:{location}")
    } else if location.starts_with('/') {
        format!("{scheme}://{server}{location}")
    } else {
        let (folder, _) = asked.path().rsplit_once('/')?;
        let file = location.trim_start_matches("./");
        format!("{scheme}://{server}{folder}/{file}")
    };
    let target: Uri = target.parse().ok()?;
    let usual_port = if scheme == "https" { 443 } else { 80 };
    let place = |authority: &Authority| {
        let port = authority.port_u16().unwrap_or(usual_port);
        (authority.host().to_ascii_lowercase(), port)
    };
    let alias = host.and_then(|host| Authority::try_from(host.as_bytes()).ok());
    let (named, mut own) = (place(target.authority()?), alias.iter().chain([server]));
    let is_same = target.scheme_str() == Some(scheme) && own.any(|name| place(name) == named);
    let path = target.path_and_query().filter(|_| is_same)?;
    Some(format!("{scheme}://{server}{path}"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_redirect_stays_with_its_server() {
        let host = HeaderValue::from_static("shop.test");
        for (location, expected) in [
            ("/metrics/", Some("/metrics/")),
            ("metrics/?a=b:c#top", Some("/app/metrics/?a=b:c")),
            ("http://pod.test/m", Some("/m")),
            ("//pod.test:80/m", Some("/m")),
            ("http://Shop.test/m", Some("/m")),
            ("http://pod.test:81/m", None),
            ("https://pod.test:80/m", None),
            ("//other.test/m", None),
            ("http://pod.test@other.test/m", None),
            ("mailto:a@pod.test", None),
            ("/a b", None),
        ] {
            assert_eq!(
                within_server("http://pod.test:80/app/metrics", location, Some(&host)),
                expected.map(|path| format!("http://pod.test:80{path}")),
                "{location}"
            );
        }
    }
}
