//! The cryptography of the TLS of all programs.
//!
//! It comes from ring, which has no post-quantum key exchange. The alternative, AWS-LC, would add a
//! large build of C to every installation from a clone.

use std::sync::Arc;

use rustls::crypto::{
    CryptoProvider,
    ring::{self, kx_group},
};

/// Returns ring, with X25519 as the first key exchange.
///
/// rustls begins with P-384, which costs an API server milliseconds for each connection. When
/// thousands of sidecars connect at once, their calls then time out, and they connect again.
#[must_use]
#[expect(deprecated, reason = "ring is the workspace's only provider")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(CryptoProvider {
        kx_groups: vec![kx_group::X25519, kx_group::SECP256R1, kx_group::SECP384R1],
        ..ring::default_provider()
    })
}

/// Makes the clients of Kubernetes use [`provider`]. A program calls it before it creates one.
pub fn install() {
    // This fails only if it has been called before.
    let _ = Arc::unwrap_or_clone(provider()).install_default();
}

#[cfg(test)]
mod tests {
    use rustls::NamedGroup;

    use super::*;

    #[test]
    fn clients_begin_with_the_cheap_key_exchange() {
        assert!(CryptoProvider::get_default().is_none());
        install();
        let groups = &CryptoProvider::get_default().unwrap().kx_groups;
        assert_eq!(groups[0].name(), NamedGroup::X25519);
    }
}
