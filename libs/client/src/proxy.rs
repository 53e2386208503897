//! Chooses the proxy for an API server by the rules of kubectl, which are those of Go's
//! `http.ProxyFromEnvironment`. Pure.

use std::net::IpAddr;

use http::Uri;

/// A proxy's URL cannot be used. The message omits the URL, which may contain a password.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0} is not the URL of a proxy: use http://, https:// or socks5:// with host and port")]
pub struct InvalidProxy(&'static str);

/// Returns the proxy for `server`. The `proxy-url` of a kubeconfig overrides the environment.
pub fn choose(
    server: &Uri,
    proxy_url: Option<&str>,
    environment: impl Fn(&str) -> Option<String>,
) -> Result<Option<Uri>, InvalidProxy> {
    if let Some(url) = proxy_url.filter(|url| !url.is_empty()) {
        return parse(url).map(Some).ok_or(InvalidProxy("proxy-url"));
    }
    let variable = |name: &str| {
        let values = [environment(name), environment(&name.to_lowercase())];
        values.into_iter().flatten().find(|value| !value.is_empty())
    };
    let (name, default_port) = match server.scheme_str() {
        Some("http") => ("HTTP_PROXY", 80),
        _ => ("HTTPS_PROXY", 443),
    };
    let host = server
        .host()
        .unwrap_or_default()
        .trim_matches(['[', ']'])
        .to_lowercase();
    let port = server.port_u16().unwrap_or(default_port);
    let no_proxy = variable("NO_PROXY").unwrap_or_default().to_lowercase();
    let is_direct = host == "localhost"
        || host.parse().is_ok_and(|ip: IpAddr| ip.is_loopback())
        || no_proxy
            .split(',')
            .any(|entry| covers(entry.trim(), &host, port));
    let url = variable(name).filter(|_| !is_direct);
    url.map(|url| parse(&url).ok_or(InvalidProxy(name)))
        .transpose()
}

fn parse(url: &str) -> Option<Uri> {
    let (scheme, rest) = url.split_once("://").unwrap_or(("http", url));
    let (scheme, default_port) = match scheme {
        "http" => (scheme, 80),
        "https" => (scheme, 443),
        // With both, the proxy resolves names.
        "socks5" | "socks5h" => ("socks5", 1080),
        _ => return None,
    };
    let url: Uri = format!("{scheme}://{rest}").parse().ok()?;
    if url.port().is_some() {
        return Some(url);
    }
    format!("{scheme}://{}:{default_port}", url.authority()?)
        .parse()
        .ok()
}

/// Whether an entry of `NO_PROXY` covers a server. An invalid entry covers none.
fn covers(entry: &str, host: &str, port: u16) -> bool {
    if entry == "*" {
        return true;
    }
    if let Some((network, bits)) = entry.split_once('/') {
        return in_network(host, network, bits).unwrap_or_default();
    }
    let name = match entry.rsplit_once(':') {
        Some(_) if entry.parse::<IpAddr>().is_ok() => entry,
        Some((name, only)) if only.parse() == Ok(port) => name.trim_matches(['[', ']']),
        Some(_) => return false,
        None => entry,
    };
    if let Ok(ip) = host.parse::<IpAddr>() {
        return name.parse() == Ok(ip);
    }
    // With a dot before it, a domain stands for its subdomains only.
    let domain = name.trim_start_matches("*.").trim_start_matches('.');
    !domain.is_empty() && (host == name || host.ends_with(&format!(".{domain}")))
}

fn in_network(host: &str, network: &str, bits: &str) -> Option<bool> {
    let equal_bits = match (host.parse().ok()?, network.parse().ok()?) {
        (IpAddr::V4(a), IpAddr::V4(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        (IpAddr::V6(a), IpAddr::V6(b)) => (a.to_bits() ^ b.to_bits()).leading_zeros(),
        _ => return None,
    };
    Some(equal_bits >= bits.parse::<u32>().ok()?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn no_proxy_is_matched_against_the_server() {
        for (server, no_proxy, is_direct) in [
            ("api.corp", "", false),
            ("api.corp", "proxy.lan", false),
            ("api.corp", ", a b, CORP ,", true),
            ("api.corp", "orp", false),
            ("api.corp", ".corp", true),
            ("api.corp", "*.corp", true),
            ("api.corp", ".api.corp", false),
            ("api.corp", "a,*", true),
            ("api.corp:6443", "api.corp", true),
            ("api.corp:6443", "api.corp:443", false),
            ("api.corp", "api.corp:443", true),
            ("10.1.2.3", "10.0.0.0/15", true),
            ("10.1.2.3", "10.0.0.0/16,::/0,10.1.2.3/33,.3", false),
            ("[fd00::1]", "fd00:0::1", true),
            ("[fd00::1]", "[fd00::1]:443", true),
            ("[fd00::1]", "fd00::/8", true),
            ("127.0.0.2", "", true),
            ("[::1]", "", true),
            ("localhost", "", true),
        ] {
            let environment = |name: &str| match name {
                "HTTPS_PROXY" => Some("proxy.lan:3128".to_owned()),
                "no_proxy" => Some(no_proxy.to_owned()),
                _ => None,
            };
            let server = format!("https://{server}").parse().unwrap();
            let proxy = choose(&server, None, environment).unwrap();
            assert_eq!(proxy.is_none(), is_direct, "{server} with {no_proxy}");
            let own = choose(&server, Some("socks5h://own"), environment).unwrap();
            assert_eq!(own.unwrap(), "socks5://own:1080/");
        }
    }

    #[test]
    fn an_invalid_proxy_is_named_without_its_password() {
        let server = Uri::from_static("https://api.corp");
        let error = choose(&server, Some("ftp://me:secret@proxy"), |_| None).unwrap_err();
        assert_eq!(error, InvalidProxy("proxy-url"));
    }
}
