//! Reads one object without parsing it.

use kube::{Api, Resource, api::GetParams, core::Request};

use crate::{Raw, splitter::Splitter};

/// Reads an object by quorum, even one that is too large to be parsed.
///
/// # Errors
/// Those of the API server. An unreadable object is no error.
pub async fn get<K: Resource>(api: Api<K>, name: &str) -> kube::Result<Raw<K>> {
    let request = Request::new(api.resource_url()).get(name, &GetParams::default());
    let request = request.map_err(kube::Error::BuildRequest)?;
    let mut response = Splitter::open(&api.into_client(), request, 0).await?;
    let json = response.next().await?.unwrap_or_default();
    // The connection is only used again after the end of the response.
    response.next().await?;
    Raw::new(&json).map_err(kube::Error::SerdeError)
}
