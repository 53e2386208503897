//! Lists in pages, and one object at a time. The memory depends on neither the number of objects
//! nor the size of a page.

use kube::{
    Api, Client, Resource,
    api::ListParams,
    core::{ListMeta, Request},
};
use serde::Deserialize;

use crate::{Raw, splitter::Splitter};

/// The most objects of a page.
const PAGE: u32 = 250;

/// Lists objects, and passes each one on when it arrives. Returns the version to watch from. Use it
/// within [`crate::call`], which ends an endless list.
///
/// # Errors
/// Those of the API server, also after some objects. An unreadable object is no error.
pub async fn list<K: Resource + Clone>(
    api: &Api<K>,
    params: &ListParams,
    mut each: impl FnMut(Raw<K>),
) -> kube::Result<String> {
    let mut listing = Listing::new(api, params);
    loop {
        match listing.next().await? {
            Listed::Object(object) => each(object),
            Listed::End { version } => return Ok(version),
        }
    }
}

/// A step of a list.
pub enum Listed<K> {
    Object(Raw<K>),
    End { version: String },
}

/// A list in progress.
pub struct Listing {
    client: Client,
    collection: Request,
    params: ListParams,
    page: Option<Splitter>,
}

impl Listing {
    pub fn new<K: Resource + Clone>(api: &Api<K>, params: &ListParams) -> Self {
        Self {
            client: api.clone().into_client(),
            collection: Request::new(api.resource_url()),
            params: params.clone().limit(PAGE),
            page: None,
        }
    }

    pub async fn next<K: Resource>(&mut self) -> kube::Result<Listed<K>> {
        #[derive(Deserialize)]
        struct Envelope {
            metadata: ListMeta,
        }
        loop {
            let Some(page) = &mut self.page else {
                let request = if K::metadata_api() {
                    self.collection.list_metadata(&self.params)
                } else {
                    self.collection.list(&self.params)
                };
                let request = request.map_err(kube::Error::BuildRequest)?;
                // The objects are in `{"items": […]}`.
                self.page = Some(Splitter::open(&self.client, request, 2).await?);
                continue;
            };
            if let Some(json) = page.next().await? {
                return Raw::new(&json)
                    .map(Listed::Object)
                    .map_err(kube::Error::SerdeError);
            }
            // This fails for a page that was cut off.
            let Envelope { metadata } =
                serde_json::from_slice(&page.envelope).map_err(kube::Error::SerdeError)?;
            self.page = None;
            self.params.continue_token = metadata.continue_.filter(|token| !token.is_empty());
            if self.params.continue_token.is_none() {
                let version = metadata.resource_version.unwrap_or_default();
                return Ok(Listed::End { version });
            }
        }
    }
}
