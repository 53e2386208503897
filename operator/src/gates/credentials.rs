//! Reads a gate's `secretRef` and `caRef`, anew for each check, so that they can be rotated.

use std::fmt::Debug;

use base64::{Engine, engine::general_purpose::STANDARD};
use http::HeaderValue;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, Client, Resource};
use quorate_client::timed;
use quorate_crds::Gate;
use quorate_judge::observed::GateError;
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, pem::PemObject},
};
use serde::de::DeserializeOwned;

use crate::api::CALL_LIMIT;

/// How the operator and a gate's server recognize each other.
#[derive(Default)]
pub struct Credentials {
    /// The header `Authorization`.
    pub authorization: Option<HeaderValue>,
    /// The only authorities to trust.
    pub roots: Option<RootCertStore>,
}

impl Credentials {
    pub async fn read(client: &Client, namespace: &str, gate: &Gate) -> Result<Self, GateError> {
        let mut credentials = Self::default();
        if let Some(reference) = &gate.secret_ref {
            let secrets = Api::namespaced(client.clone(), namespace);
            let needs = "the key token with one line of text, or the keys username and password";
            credentials.authorization =
                Some(read(secrets, &reference.name, needs, authorization).await?);
        }
        if let Some(reference) = &gate.ca_ref {
            let maps = Api::namespaced(client.clone(), namespace);
            let needs = format!("certificates (PEM) in the key {}", reference.key);
            let parse = |map: &ConfigMap| roots(map.data.as_ref()?.get(&reference.key)?);
            credentials.roots = Some(read(maps, &reference.name, &needs, parse).await?);
        }
        Ok(credentials)
    }
}

/// Reads an object, and takes from it what `needs` describes.
async fn read<K, T>(
    api: Api<K>,
    name: &str,
    needs: &str,
    parse: impl FnOnce(&K) -> Option<T>,
) -> Result<T, GateError>
where
    K: Resource<DynamicType = ()> + Clone + Debug + DeserializeOwned,
{
    let parsed = match timed(CALL_LIMIT, api.get_opt(name)).await {
        Ok(Some(object)) => parse(&object).ok_or_else(|| format!("needs {needs}")),
        Ok(None) => Err(format!("does not exist: create it, with {needs}")),
        Err(cause) => Err(format!("cannot be read: {cause}")),
    };
    parsed.map_err(|problem| GateError::Reference {
        object: format!("{} {name}", K::kind(&())),
        problem,
    })
}

/// Returns the header for a bearer token (RFC 6750), or for basic authentication (RFC 7617).
fn authorization(secret: &Secret) -> Option<HeaderValue> {
    let key = |name: &str| Some(secret.data.as_ref()?.get(name)?.0.as_slice());
    let value = if let Some(token) = key("token") {
        // A token from a file often ends with a line break.
        [b"Bearer ", token.trim_ascii()].concat()
    } else {
        let pair = [key("username")?, b":", key("password")?].concat();
        format!("Basic {}", STANDARD.encode(pair)).into_bytes()
    };
    let mut value = HeaderValue::from_bytes(&value).ok()?;
    value.set_sensitive(true);
    Some(value)
}

fn roots(pem: &str) -> Option<RootCertStore> {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(CertificateDer::pem_slice_iter(pem.as_bytes()).flatten());
    (!roots.is_empty()).then_some(roots)
}
