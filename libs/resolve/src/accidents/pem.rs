//! Reads the certificates and the private key of a file. Keeps nothing that is secret.

use jiff::Timestamp;
use rustls::{
    crypto::ring::sign::any_supported_type,
    pki_types::{
        PrivateKeyDer,
        pem::{PemObject, SectionKind},
    },
};
use sha2::{Digest, Sha256};
use x509_cert::{
    Version,
    der::{Decode, Encode},
    ext::pkix::{BasicConstraints, SubjectAltName, name::GeneralName},
    time::Time,
};

/// The most certificates of a file, and the most names of a certificate, that are looked at.
const MAX_CERTIFICATES: usize = 4;
const MAX_NAMES: usize = 100;

/// The SHA-256 hash of a public key.
type KeyId = [u8; 32];

/// What a file holds.
#[derive(Clone, Debug, Default)]
pub struct Pem {
    /// The first certificates.
    pub certificates: Vec<Certificate>,
    /// The private key.
    pub key: Option<Key>,
    /// Whether a part is cut off or garbled.
    pub is_damaged: bool,
}

/// A private key.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Key {
    /// It belongs to this public key.
    Of(KeyId),
    /// It is encrypted, or of an unusual kind.
    Opaque,
}

/// A certificate.
#[derive(Clone, Debug)]
pub struct Certificate {
    pub not_before: Timestamp,
    pub not_after: Timestamp,
    pub key: Key,
    pub is_authority: bool,
    /// Its host names in lower case and its addresses, or else its common name.
    names: Vec<String>,
}

impl Pem {
    /// Returns `None` for a file without certificates and keys.
    pub fn read(bytes: &[u8]) -> Option<Self> {
        let mut found = Self::default();
        let Ok(text) = str::from_utf8(bytes) else {
            found.certificates.push(Certificate::read(bytes)?);
            return Some(found);
        };
        if !text.contains("-----BEGIN ") {
            return None;
        }
        if text.contains("-----BEGIN ENCRYPTED") || text.contains("4,ENCRYPTED") {
            found.key = Some(Key::Opaque);
        }
        let text = text.trim_start_matches('\u{feff}');
        for section in <(SectionKind, Vec<u8>)>::pem_slice_iter(text.as_bytes()) {
            match section {
                Ok((SectionKind::Certificate, der)) => {
                    if found.certificates.len() < MAX_CERTIFICATES {
                        let certificate = Certificate::read(&der);
                        found.is_damaged |= certificate.is_none();
                        found.certificates.extend(certificate);
                    }
                }
                Ok((kind, der)) if found.key.is_none() => {
                    found.key = PrivateKeyDer::from_pem(kind, der).map(|key| Key::read(&key));
                }
                Ok(_) => {}
                Err(_) => {
                    // The headers of an encrypted key are not Base64.
                    found.is_damaged |= found.key != Some(Key::Opaque);
                    break;
                }
            }
        }
        Some(found)
    }

    /// About the bytes that it takes in memory.
    pub fn weight(&self) -> usize {
        let names = self.certificates.iter().flat_map(|of| &of.names);
        512 + names.map(|name| 32 + name.len()).sum::<usize>()
    }
}

impl Key {
    fn read(der: &PrivateKeyDer<'_>) -> Self {
        let key = any_supported_type(der).ok();
        let public = key.as_ref().and_then(|key| key.public_key());
        public.map_or(Self::Opaque, |public| Self::of(public.as_ref()))
    }

    fn of(public: &[u8]) -> Self {
        Self::Of(Sha256::digest(public).into())
    }
}

impl Certificate {
    fn read(der: &[u8]) -> Option<Self> {
        let certificate = x509_cert::Certificate::from_der(der).ok()?;
        let body = certificate.tbs_certificate();
        let time = |time: Time| {
            let second = time.to_unix_duration().as_secs().cast_signed();
            Timestamp::from_second(second).unwrap_or(Timestamp::MAX)
        };
        let alternatives = body.get_extension::<SubjectAltName>().ok().flatten();
        let alternatives = alternatives.into_iter().flat_map(|(_, names)| names.0);
        let names = alternatives.filter_map(|name| match name {
            GeneralName::DnsName(name) => Some(name.as_str().to_ascii_lowercase()),
            GeneralName::IpAddress(address) => Some(format!("{:?}", address.as_bytes())),
            _ => None,
        });
        let mut names: Vec<String> = names.take(MAX_NAMES).collect();
        if names.is_empty() {
            let common = body.subject().common_name().ok().flatten();
            names.extend(common.map(|name| name.value().to_ascii_lowercase()));
        }
        let constraints = body.get_extension::<BasicConstraints>().ok().flatten();
        Some(Self {
            not_before: time(body.validity().not_before),
            not_after: time(body.validity().not_after),
            key: Key::of(&body.subject_public_key_info().to_der().ok()?),
            // The oldest authorities have no extensions.
            is_authority: constraints.is_some_and(|(_, constraints)| constraints.ca)
                || body.version() == Version::V1 && body.subject() == body.issuer(),
            names,
        })
    }

    /// Says how the certificate is out of date.
    pub fn lapse(&self, now: Timestamp) -> Option<String> {
        if now > self.not_after {
            Some(format!("expired at {}", self.not_after))
        } else {
            (now < self.not_before).then(|| format!("is not valid before {}", self.not_before))
        }
    }

    /// How many names of another certificate this one does not cover.
    pub fn lacks_names_of(&self, other: &Self) -> usize {
        let is_covered = |name: &String| {
            let wildcard = name.split_once('.').map(|(_, rest)| format!("*.{rest}"));
            self.names.contains(name) || wildcard.is_some_and(|any| self.names.contains(&any))
        };
        other.names.iter().filter(|name| !is_covered(name)).count()
    }
}
