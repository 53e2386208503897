//! Reads the credentials of a hook from a folder, anew for each call, so that they can be rotated.
//! The files have the names of the keys in Kubernetes' own types of Secrets.

use std::{io::ErrorKind, path::Path};

use anyhow::{Context, Result, bail, ensure};
use base64::{Engine, engine::general_purpose::STANDARD};
use http::HeaderValue;
use rustls::pki_types::{CertificateDer, pem::PemObject};
use tokio::{fs::File, io::AsyncReadExt};

/// The size limit of a Secret.
const MAX_BYTES: u64 = 1 << 20;

/// How the sidecar and a hook's server recognize each other.
#[derive(Default)]
pub struct Credentials {
    /// The header `Authorization`.
    pub authorization: Option<HeaderValue>,
    /// The certificates in `ca.crt`. Empty only if there is no such file.
    pub authorities: Vec<CertificateDer<'static>>,
}

impl Credentials {
    /// Reads a folder. No error contains the content of a file.
    pub async fn read(folder: &Path) -> Result<Self> {
        let context = || format!("the credentials in {}", folder.display());
        let authorization = authorization(folder).await.with_context(context)?;
        let authorities = authorities(folder).await.with_context(context)?;
        ensure!(
            authorization.is_some() || !authorities.is_empty(),
            "{} need the file ca.crt, token, or username and password",
            context()
        );
        Ok(Self {
            authorization,
            authorities,
        })
    }
}

/// Returns the header for a bearer token (RFC 6750), or for basic authentication (RFC 7617).
async fn authorization(folder: &Path) -> Result<Option<HeaderValue>> {
    let value = if let Some(token) = read(folder, "token").await? {
        format!("Bearer {token}")
    } else {
        match (
            read(folder, "username").await?,
            read(folder, "password").await?,
        ) {
            (Some(name), Some(password)) => {
                format!("Basic {}", STANDARD.encode(format!("{name}:{password}")))
            }
            (None, None) => return Ok(None),
            _ => bail!("username or password is missing"),
        }
    };
    let mut value = HeaderValue::try_from(value).context("token must be one line of text")?;
    value.set_sensitive(true);
    Ok(Some(value))
}

async fn authorities(folder: &Path) -> Result<Vec<CertificateDer<'static>>> {
    let Some(pem) = read(folder, "ca.crt").await? else {
        return Ok(Vec::new());
    };
    let all: Vec<_> = CertificateDer::pem_slice_iter(pem.as_bytes())
        .map_while(Result::ok)
        .collect();
    ensure!(!all.is_empty(), "ca.crt has no certificate (PEM)");
    Ok(all)
}

/// Returns the text of a file without line breaks at its end, or `None` if there is no such file.
async fn read(folder: &Path, name: &'static str) -> Result<Option<String>> {
    let mut file = match File::open(folder.join(name)).await {
        Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
        file => file.context(name)?.take(MAX_BYTES + 1),
    };
    let mut text = String::new();
    file.read_to_string(&mut text).await.context(name)?;
    ensure!(file.limit() > 0, "{name} is larger than 1 MiB");
    Ok(Some(text.trim_end_matches(['\r', '\n']).to_owned()))
}
