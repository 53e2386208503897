//! The webhook's certificates, as its Secret stores them. Does not call the API server.
//!
//! API servers trust three authorities: those of the previous, the current and the next
//! certificate. So they and the replicas may learn of a rotation in any order.

use jiff::{SignedDuration, Timestamp};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose,
};
use rustls::{
    pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject},
    sign::CertifiedKey,
};
use serde::{Deserialize, Serialize};

/// How long a certificate is served.
const PERIOD: SignedDuration = SignedDuration::from_hours(30 * 24);
/// How long a certificate is valid. A rotation may fail for months without harm.
const VALIDITY: SignedDuration = SignedDuration::from_hours(365 * 24);

/// The content of the Secret. Has no `Debug`, because of the keys.
#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Certificates {
    host: String,
    rotated_at: Timestamp,
    previous_authority: String,
    current: Certificate,
    next: Certificate,
}

/// A server's certificate, in PEM. Its authority signs nothing else, and its key is not kept.
#[derive(Clone, Serialize, Deserialize)]
struct Certificate {
    authority: String,
    server: String,
    key: String,
}

impl Certificates {
    pub fn new(host: &str, now: Timestamp) -> Result<Self, rcgen::Error> {
        Ok(Self {
            host: host.to_owned(),
            rotated_at: now,
            previous_authority: String::new(),
            current: issue(host, now)?,
            next: issue(host, now)?,
        })
    }

    /// Returns what to serve. `None`: the certificates are damaged, for another host, or so old
    /// that a rotation would not help.
    pub fn serving(&self, host: &str, now: Timestamp) -> Option<CertifiedKey> {
        if self.host != host || now.duration_since(self.rotated_at) > VALIDITY - PERIOD * 2 {
            return None;
        }
        let chain = vec![CertificateDer::from_pem_slice(self.current.server.as_bytes()).ok()?];
        let key = PrivateKeyDer::from_pem_slice(self.current.key.as_bytes()).ok()?;
        CertifiedKey::from_der(chain, key, &quorate_tls::provider()).ok()
    }

    /// Returns the `caBundle`.
    pub fn bundle(&self) -> String {
        self.previous_authority.clone() + &self.current.authority + &self.next.authority
    }

    /// Returns the certificates after a rotation, if one is due.
    pub fn rotated(&self, now: Timestamp) -> Result<Option<Self>, rcgen::Error> {
        if now.duration_since(self.rotated_at) < PERIOD {
            return Ok(None);
        }
        Ok(Some(Self {
            host: self.host.clone(),
            rotated_at: now,
            previous_authority: self.current.authority.clone(),
            current: self.next.clone(),
            next: issue(&self.host, now)?,
        }))
    }
}

/// The validity begins decades ago, by rcgen's default, so that no clock is too slow for it.
fn issue(host: &str, now: Timestamp) -> Result<Certificate, rcgen::Error> {
    let end = rcgen::date_time_ymd(1970, 1, 1) + (now.as_duration() + VALIDITY).unsigned_abs();
    let mut authority = CertificateParams::default();
    authority
        .distinguished_name
        .push(DnType::CommonName, "Quorate webhook CA");
    authority.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    authority.key_usages = vec![KeyUsagePurpose::KeyCertSign];
    authority.not_after = end;
    let mut server = CertificateParams::new([host.to_owned()])?;
    server
        .distinguished_name
        .push(DnType::CommonName, "Quorate webhook");
    server.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth];
    server.use_authority_key_identifier_extension = true;
    server.not_after = end;
    // The API server verifies P-256 many times faster than P-384, which is the default.
    let new_key = || KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256);
    let (authority_key, key) = (new_key()?, new_key()?);
    Ok(Certificate {
        authority: authority.self_signed(&authority_key)?.pem(),
        server: server
            .signed_by(&key, &Issuer::new(authority, authority_key))?
            .pem(),
        key: key.serialize_pem(),
    })
}

#[cfg(test)]
mod tests {
    use rustls::{
        RootCertStore,
        client::{WebPkiServerVerifier, danger::ServerCertVerifier},
        pki_types::UnixTime,
    };

    use super::*;

    const HOST: &str = "quorate-webhook.quorate-system.svc";
    const START: Timestamp = Timestamp::constant(1_800_000_000, 0);

    /// Whether an API server that knows one state accepts a replica that knows another.
    fn trusts(api_server: &Certificates, replica: &Certificates, now: Timestamp) -> bool {
        let (mut roots, bundle) = (RootCertStore::empty(), api_server.bundle());
        roots
            .add_parsable_certificates(CertificateDer::pem_slice_iter(bundle.as_bytes()).flatten());
        let provider = quorate_tls::provider();
        let verifier = WebPkiServerVerifier::builder_with_provider(roots.into(), provider);
        let served = replica.serving(HOST, replica.rotated_at).unwrap();
        let now = UnixTime::since_unix_epoch(now.as_duration().unsigned_abs());
        verifier
            .build()
            .unwrap()
            .verify_server_cert(&served.cert[0], &[], &HOST.try_into().unwrap(), &[], now)
            .is_ok()
    }

    #[test]
    fn either_side_may_lag_by_one_rotation() {
        let first = Certificates::new(HOST, START).unwrap();
        assert!(first.rotated(START + PERIOD / 2).unwrap().is_none());
        let mut old = first.clone();
        for count in 1..30 {
            let now = START + PERIOD * count;
            let new = old.rotated(now).unwrap().unwrap();
            assert!(trusts(&old, &new, now) && trusts(&new, &old, now));
            assert!(trusts(&new, &new, now + PERIOD));
            // A stolen key loses its worth.
            assert_eq!(trusts(&new, &first, now), count == 1);
            old = new;
        }
    }

    #[test]
    fn useless_certificates_are_not_served() {
        let mut stored = Certificates::new(HOST, START).unwrap();
        let latest = START + VALIDITY - PERIOD * 2;
        assert!(stored.serving(HOST, latest).is_some());
        let late = stored.rotated(latest).unwrap().unwrap();
        assert!(trusts(&late, &late, latest + PERIOD));
        assert!(!trusts(&late, &late, latest + PERIOD * 3));
        assert!(stored.serving(HOST, latest + PERIOD).is_none());
        assert!(stored.serving("other.svc", START).is_none());
        stored.current.key.clone_from(&stored.next.key);
        assert!(stored.serving(HOST, START).is_none());
    }
}
