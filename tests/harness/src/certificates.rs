//! The certificate authority of a test cluster.

use std::{fs, path::Path};

use anyhow::Result;
use rcgen::{
    BasicConstraints, CertificateParams, DistinguishedName, DnType, ExtendedKeyUsagePurpose, IsCa,
    Issuer, KeyPair, KeyUsagePurpose,
};

/// Issues certificates and writes them to `NAME.crt` and `NAME.key`.
pub struct Authority<'a> {
    folder: &'a Path,
    servers: Vec<String>,
    issuer: Issuer<'static, KeyPair>,
}

impl<'a> Authority<'a> {
    /// Creates an authority with the certificate `ca.crt`, and the key pair `sa.key` and `sa.pub`
    /// for service-account tokens. `addresses` are valid in server certificates, beside loopback
    /// addresses.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn new(folder: &'a Path, addresses: &[String]) -> Result<Self> {
        let key = new_key()?;
        let mut params = named("quorate-test-ca", None);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
        fs::write(folder.join("ca.crt"), params.self_signed(&key)?.pem())?;
        fs::write(folder.join("ca.key"), key.serialize_pem())?;
        let tokens = new_key()?;
        fs::write(folder.join("sa.key"), tokens.serialize_pem())?;
        // kube-apiserver reads a PKCS #8 public key only from a file of its own.
        fs::write(folder.join("sa.pub"), tokens.public_key_pem())?;
        let own = [
            "127.0.0.1",
            "10.0.0.1",
            "localhost",
            "kubernetes.default.svc",
        ]
        .map(str::to_owned);
        Ok(Self {
            folder,
            servers: [&own[..], addresses].concat(),
            issuer: Issuer::new(params, key),
        })
    }

    /// Issues a certificate for a client or a server.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn issue(&self, file: &str, user: &str, group: Option<&str>) -> Result<()> {
        self.sign(file, named(user, group))
    }

    /// Issues a certificate that has expired.
    ///
    /// # Errors
    /// When a file cannot be written.
    pub fn issue_expired(&self, file: &str) -> Result<()> {
        let mut params = named(file, None);
        params.not_after = rcgen::date_time_ymd(2001, 1, 1);
        self.sign(file, params)
    }

    fn sign(&self, file: &str, mut params: CertificateParams) -> Result<()> {
        let key = new_key()?;
        params.subject_alt_names = CertificateParams::new(self.servers.clone())?.subject_alt_names;
        params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
        params.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        fs::write(
            self.folder.join(format!("{file}.crt")),
            params.signed_by(&key, &self.issuer)?.pem(),
        )?;
        fs::write(self.folder.join(format!("{file}.key")), key.serialize_pem())?;
        Ok(())
    }
}

fn named(user: &str, group: Option<&str>) -> CertificateParams {
    let mut name = DistinguishedName::new();
    name.push(DnType::CommonName, user);
    if let Some(group) = group {
        name.push(DnType::OrganizationName, group);
    }
    let mut params = CertificateParams::default();
    params.distinguished_name = name;
    params
}

/// The API server verifies a client's certificate for each request, and P-384, the default, is
/// slow.
fn new_key() -> Result<KeyPair> {
    Ok(KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256)?)
}
