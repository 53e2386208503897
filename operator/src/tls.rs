//! The cryptography of the operator's TLS.

use std::sync::Arc;

use rustls::crypto::{CryptoProvider, ring};

/// Returns ring, which the Kubernetes client uses too. It has no post-quantum key exchange, but the
/// alternative, AWS-LC, would add a large build of C to every installation from a clone.
#[expect(deprecated, reason = "ring is the workspace's only provider")]
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(ring::default_provider())
}
