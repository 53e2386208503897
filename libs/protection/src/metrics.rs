//! Finds the Prometheus metrics that a pod declares.

use quorate_crds::Scheme;

/// The name that injection gives to the sidecar's port.
pub const SIDECAR_PORT: &str = "quorate";

/// The longest path of metrics, in bytes.
const MAX_PATH: usize = 256;

/// Whether a port has a name such as `metrics`, `http-metrics`, `prometheus` or `http-prom`.
fn is_for_metrics(name: &str) -> bool {
    let is_prometheus = |word: &str| ["prom", "prometheus"].contains(&word);
    name.contains("metric") || name.split('-').any(is_prometheus)
}

/// The scheme, port and path of the metrics, by a pod's annotations and its named ports.
#[must_use]
pub fn address<'a>(
    annotation: impl Fn(&str) -> Option<&'a str>,
    ports: &[(&str, u16)],
) -> Option<(Scheme, u16, String)> {
    let likeliest = |fits: &dyn Fn(&str) -> bool| {
        let fitting = ports.iter().filter(|(name, _)| fits(name));
        let best = fitting.min_by_key(|(name, _)| !name.contains("metrics"));
        best.map(|(_, number)| *number)
    };
    let port = match (
        annotation("prometheus.io/scrape"),
        annotation("prometheus.io/port"),
    ) {
        (Some(scrape), _) if !scrape.eq_ignore_ascii_case("true") => None,
        (_, Some(port)) => (port.parse().ok()).or_else(|| likeliest(&|name| name == port)),
        (Some(_), None) => likeliest(&|name| name != SIDECAR_PORT),
        (None, None) => likeliest(&is_for_metrics),
    }?;
    let is_named_https = |(name, number): &(&str, u16)| {
        *number == port && is_for_metrics(name) && name.contains("https")
    };
    let scheme = match annotation("prometheus.io/scheme") {
        Some(scheme) if scheme.eq_ignore_ascii_case("https") => Scheme::Https,
        None if ports.iter().any(is_named_https) => Scheme::Https,
        _ => Scheme::Http,
    };
    let path = annotation("prometheus.io/path").filter(|path| !path.is_empty());
    let path = path.unwrap_or("metrics").trim_start_matches('/');
    Some((scheme, port, format!("/{path:.MAX_PATH$}")))
}
