//! Decides which addresses the operator may connect to. Pure.

use std::{
    net::{IpAddr, Ipv4Addr},
    str::FromStr,
    sync::Arc,
};

use ipnet::IpNet;

/// Networks that lead to the operator's own pod, its node, or a cloud's credentials.
const RESTRICTED: [&str; 12] = [
    // This host, and loopback.
    "0.0.0.0/8",
    "127.0.0.0/8",
    "::/96",
    // Link-local, with the metadata service of most clouds.
    "169.254.0.0/16",
    "fe80::/10",
    // The metadata services of AWS and Google over IPv6, and those of Alibaba, Azure and Oracle.
    "fd00:ec2::/32",
    "fd20:ce::254/128",
    "100.100.100.200/32",
    "168.63.129.16/32",
    "192.0.0.192/32",
    // Multicast.
    "224.0.0.0/4",
    "ff00::/8",
];

/// The allowed destinations, written as `*.svc,prometheus.example.com,10.0.0.0/8`.
///
/// A restricted address is only allowed by a network that is itself restricted. Neither a name nor
/// `0.0.0.0/0` allows it, since the owner of a name chooses its address.
#[derive(Clone, Debug)]
pub struct Allowlist(Arc<[Entry]>);

#[derive(Clone, Debug)]
enum Entry {
    Any,
    Host(String),
    /// The end of names, with its leading dot.
    Suffix(String),
    Network(IpNet),
}

/// An entry of an [`Allowlist`] cannot be read.
#[derive(Debug, thiserror::Error)]
#[error(
    "{0:?} is not *, a host name, *.DOMAIN, an IP address or a CIDR: leave out scheme and port"
)]
pub struct InvalidEntry(String);

impl Default for Allowlist {
    fn default() -> Self {
        Self(Arc::new([Entry::Any]))
    }
}

impl FromStr for Allowlist {
    type Err = InvalidEntry;

    fn from_str(text: &str) -> Result<Self, InvalidEntry> {
        let entries = text
            .split(',')
            .map(str::trim)
            .filter(|entry| !entry.is_empty());
        entries.map(entry).collect::<Result<_, _>>().map(Self)
    }
}

fn entry(text: &str) -> Result<Entry, InvalidEntry> {
    let is_name = |name: &str| {
        name.contains(|c: char| c.is_ascii_alphabetic())
            && name
                .chars()
                .all(|c| c.is_ascii_alphanumeric() || "-._".contains(c))
    };
    if let Ok(network) = text
        .parse()
        .or_else(|_| text.parse::<IpAddr>().map(IpNet::from))
    {
        return Ok(Entry::Network(network));
    }
    match text.strip_prefix('*') {
        Some("") => Ok(Entry::Any),
        Some(end) if end.starts_with('.') && is_name(end) => Ok(Entry::Suffix(normalized(end))),
        None if is_name(text) => Ok(Entry::Host(normalized(text))),
        _ => Err(InvalidEntry(text.to_owned())),
    }
}

impl Allowlist {
    /// Whether the operator may connect to an address that `host` resolved to.
    #[must_use]
    pub fn allows(&self, host: &str, address: IpAddr) -> bool {
        let address = unwrapped(address);
        let mut networks = self.0.iter().filter_map(|entry| match entry {
            Entry::Network(network) if network.contains(&address) => Some(*network),
            _ => None,
        });
        if is_restricted(address.into()) {
            networks.any(is_restricted)
        } else {
            networks.next().is_some() || self.allows_name(host)
        }
    }

    /// The destinations that an administrator has listed, as opposed to those that `*` covers.
    #[must_use]
    pub fn listed(&self) -> Self {
        let listed = self.0.iter().filter(|entry| !matches!(entry, Entry::Any));
        Self(listed.cloned().collect())
    }

    /// Whether an entry covers this name, whatever its address.
    #[must_use]
    pub fn allows_name(&self, host: &str) -> bool {
        let host = normalized(host);
        self.0.iter().any(|entry| match entry {
            Entry::Any => true,
            Entry::Host(name) => host == *name,
            Entry::Suffix(end) => host.ends_with(end),
            Entry::Network(_) => false,
        })
    }
}

fn normalized(name: &str) -> String {
    name.trim_end_matches('.').to_ascii_lowercase()
}

fn is_restricted(network: IpNet) -> bool {
    let mut all = RESTRICTED
        .iter()
        .filter_map(|text| text.parse::<IpNet>().ok());
    all.any(|restricted| restricted.contains(&network))
}

/// The IPv4 address that an IPv6 address stands for: mapped (RFC 4291), or by NAT64 (RFC 6052).
fn unwrapped(address: IpAddr) -> IpAddr {
    match address {
        IpAddr::V6(v6) if v6.segments().starts_with(&[0x64, 0xff9b, 0, 0, 0, 0]) => {
            let [.., a, b, c, d] = v6.octets();
            Ipv4Addr::new(a, b, c, d).into()
        }
        _ => address.to_canonical(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn allows(list: &str, host: &str, address: &str) -> bool {
        let list: Allowlist = list.parse().unwrap();
        list.allows(host, address.parse().unwrap())
    }

    #[test]
    fn restricted_addresses_must_be_named() {
        let firsts = RESTRICTED.map(|network| network.split_once('/').unwrap().0);
        let others = [
            "169.254.169.254",
            "::1",
            "::ffff:127.0.0.1",
            "64:ff9b::a9fe:a9fe",
        ];
        for address in firsts.into_iter().chain(others) {
            assert!(
                !allows("*,gate,0.0.0.0/0,::/0", "gate", address),
                "{address}"
            );
        }
        assert!(allows("127.0.0.0/8", "localhost", "127.0.0.1"));
        assert!(allows("169.254.1.1", "gate", "169.254.1.1"));
        assert!(!allows("*,169.254.1.1", "gate", "169.254.169.254"));
    }

    #[test]
    fn other_addresses_need_their_name_or_network() {
        for (list, host, expected) in [
            ("*", "anything", true),
            ("", "anything", false),
            ("gate.shop.svc", "Gate.Shop.svc.", true),
            ("gate.shop.svc", "gate.shop.svc.example.com", false),
            ("*.shop.svc", "gate.shop.svc", true),
            ("*.shop.svc", "gate.workshop.svc", false),
            ("a, 10.0.0.0/8", "anything", true),
            ("10.2.0.0/16", "anything", false),
        ] {
            assert_eq!(allows(list, host, "10.1.2.3"), expected, "{host} in {list}");
        }
        for invalid in [
            "http://gate",
            "gate:80",
            "*svc",
            "10.0.0.0/33",
            "*.1",
            "10.0.0",
        ] {
            assert!(invalid.parse::<Allowlist>().is_err(), "{invalid}");
        }
    }
}
