//! Lists in pages, and one object at a time. The memory depends on neither the number of objects
//! nor the size of a page.

use std::time::Duration;

use kube::{
    Api, Client, Resource,
    api::ListParams,
    core::{ListMeta, Request},
};
use serde::Deserialize;
use tokio::time::Instant;

use crate::{Cause, Raw, call::RETRIES, splitter::Splitter, timed_patiently};

/// The most objects of the first page, and of any page. For each page, the API server's cache goes
/// through all objects that remain, so a long list needs long pages.
const PAGE: (u32, u32) = (250, 2000);

/// The size that pages aim at, since the API server holds a whole page in memory.
const PAGE_BYTES: usize = 8 << 20;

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

/// Lists like [`list`], for a caller that does not try again. `limit` is the time limit of each
/// step, and the whole list may take 100 times as long. A page is requested again if the API server
/// asks for that (`Retry-After`), as kubectl does.
///
/// When the API server has dropped the snapshot of a slow list, the rest comes from a newer one.
/// Each object is still passed on only once.
///
/// # Errors
/// Those of [`list`], or a time limit has passed.
pub async fn list_patiently<K: Resource + Clone>(
    api: &Api<K>,
    params: &ListParams,
    limit: Duration,
    mut each: impl FnMut(Raw<K>),
) -> Result<(), Cause> {
    let (mut listing, mut retries) = (Listing::new(api, params), 0);
    let (began, whole) = (Instant::now(), limit.saturating_mul(100));
    let (mut last, mut repeated_until) = (None, None);
    while began.elapsed() < whole {
        match timed_patiently(limit, listing.next()).await {
            Ok(Listed::Object(object)) => {
                // API servers list in the order of NAMESPACE/NAME.
                let key = Some(object.to_string());
                if key > repeated_until {
                    (retries, last) = (0, key);
                    each(object);
                }
            }
            Ok(Listed::End { .. }) => return Ok(()),
            Err(cause) if cause.retry_after().is_some() && retries < RETRIES => retries += 1,
            Err(cause) if cause.code() == Some(410) && retries < RETRIES => {
                retries += 1;
                // Without a new token in the response, the list begins again.
                let token = cause
                    .status()
                    .and_then(|status| status.metadata.clone()?.continue_);
                listing.params.continue_token = token.filter(|token| !token.is_empty());
                if listing.params.continue_token.is_none() {
                    repeated_until.clone_from(&last);
                }
            }
            Err(cause) => return Err(cause),
        }
    }
    Err(Cause::TimeOut(whole))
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
    /// The bytes of the present page so far.
    bytes: usize,
}

impl Listing {
    pub fn new<K: Resource + Clone>(api: &Api<K>, params: &ListParams) -> Self {
        Self {
            client: api.clone().into_client(),
            collection: Request::new(api.resource_url()),
            params: params.clone().limit(PAGE.0),
            page: None,
            bytes: 0,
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
                self.bytes = self.bytes.saturating_add(json.len());
                return Raw::new(&json)
                    .map(Listed::Object)
                    .map_err(kube::Error::SerdeError);
            }
            // This fails for a page that was cut off.
            let Envelope { metadata } =
                serde_json::from_slice(&page.envelope).map_err(kube::Error::SerdeError)?;
            self.page = None;
            let bytes = std::mem::take(&mut self.bytes);
            self.params.limit = self.params.limit.map(|limit| next_limit(limit, bytes));
            self.params.continue_token = metadata.continue_.filter(|token| !token.is_empty());
            if self.params.continue_token.is_none() {
                let version = metadata.resource_version.unwrap_or_default();
                return Ok(Listed::End { version });
            }
        }
    }
}

/// Returns the limit of the page that follows one with this limit and size.
fn next_limit(limit: u32, bytes: usize) -> u32 {
    if bytes <= PAGE_BYTES / 2 {
        PAGE.1.min(limit * 2)
    } else if bytes <= PAGE_BYTES {
        limit
    } else {
        PAGE.0
    }
}
