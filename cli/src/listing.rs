//! `-A`, `-l` and `-w` of the commands that list objects.

use std::{marker::PhantomData, mem::take, time::Duration};

use futures::StreamExt;
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Api, Resource,
    api::ListParams,
    runtime::watcher::{self, Event},
};
use quorate_client::{call_patiently, error_chain};
use serde::{Serialize, de::DeserializeOwned};

use crate::{
    cluster::{Cluster, Views, list_views, request_timeout},
    exit::{CliError, Result},
    format::Style,
    options::ListArgs,
    printer::{Printer, note, write_stdout},
    values::listing::Places,
};

/// The objects that the options select.
pub struct Listing<K> {
    cluster: Cluster,
    wants_all: bool,
    kind: PhantomData<K>,
    params: ListParams,
}

impl<K> Listing<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + std::fmt::Debug
        + DeserializeOwned
        + 'static,
{
    /// Selects objects by the options, and by a name if there is one.
    #[must_use]
    pub fn of(cluster: &Cluster, options: &ListArgs, name: Option<&str>) -> Self {
        Self {
            cluster: cluster.clone(),
            wants_all: options.all_namespaces,
            kind: PhantomData,
            params: ListParams {
                label_selector: options.selector.clone(),
                field_selector: name.map(|name| format!("metadata.name={name}")),
                ..ListParams::default()
            },
        }
    }

    /// Lists the view of each object. Only one whole object is in memory at a time.
    ///
    /// # Errors
    /// Fails when the API server fails or rejects the request.
    pub async fn list<V>(&self, view: impl Fn(&K) -> Option<V>) -> Result<Views<V>> {
        self.list_in(self.apis().await?, view).await
    }

    /// The same without a note on the namespaces that are left out.
    ///
    /// # Errors
    /// Fails when the API server fails or rejects the request.
    pub async fn list_quietly<V>(&self, view: impl Fn(&K) -> Option<V>) -> Result<Views<V>> {
        let places = Places::of(&self.cluster, self.wants_all).await?;
        self.list_in(places.apis, view).await
    }

    async fn list_in<V>(
        &self,
        apis: Vec<Api<K>>,
        view: impl Fn(&K) -> Option<V>,
    ) -> Result<Views<V>> {
        let mut all = Views {
            readable: Vec::new(),
            has_unreadable: false,
        };
        for api in apis {
            let own = list_views(&api, &self.params, |object| view(&object)).await?;
            all.readable.extend(own.readable);
            all.has_unreadable |= own.has_unreadable;
        }
        Ok(all)
    }

    async fn apis(&self) -> Result<Vec<Api<K>>> {
        let places = Places::of(&self.cluster, self.wants_all).await?;
        if let Some(text) = &places.note {
            note(text);
        }
        Ok(places.apis)
    }

    /// Prints the view of each object, and again after each change, until the process is ended.
    ///
    /// # Errors
    /// Fails when the API server rejects the request, or cannot be reached at the start.
    pub async fn watch<V: Serialize>(
        self,
        printer: Printer,
        view: impl Fn(&K) -> Option<V>,
        table: impl Fn(Style, &[V]) -> String,
    ) -> Result {
        let what = format!("watch {}s", K::kind(&()));
        // A watch would retry forever, also with a wrong address or selector.
        let one = self.params.clone().limit(1);
        let apis = self.apis().await?;
        if let Some(api) = apis.first() {
            match call_patiently(request_timeout(), || what.clone(), api.list_metadata(&one)).await
            {
                Err(error) if error.cause.retry_after().is_none() => return Err(error.into()),
                _ => {}
            }
        }
        let (mut unlisted, is_single) = (apis.len(), apis.len() == 1);
        let watch = |api| quorate_client::watch(api, self.params.clone(), Duration::from_secs(5));
        let mut events = futures::stream::select_all(apis.into_iter().map(watch));
        // The first table stays, so that later rows get the widths of its columns.
        let (mut first, mut pending) = (Vec::new(), Vec::new());
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) if is_single => pending.clear(),
                Ok(Event::Init) => {}
                Ok(Event::InitDone) => unlisted = unlisted.saturating_sub(1),
                Ok(Event::InitApply(raw) | Event::Apply(raw) | Event::Delete(raw)) => {
                    match raw.parse() {
                        Ok(object) => pending.extend(view(&object)),
                        Err(error) => note(&format!("not listed: {} {error}", K::kind(&()))),
                    }
                }
                Err(error) if is_rejection(&error) => {
                    return Err(rejected(&what, &error));
                }
                Err(error) if is_expired(&error) => {}
                Err(error) => note(&format!("{what}: {}; reconnecting", describe(&error))),
            }
            if unlisted > 0 || pending.is_empty() {
                continue;
            }
            if !printer.output.is_text() {
                for row in take(&mut pending) {
                    printer.print_item(&row, |_| String::new())?;
                }
            } else if first.is_empty() {
                first = take(&mut pending);
                write_stdout(&table(printer.style, &first))?;
            } else {
                let shown = first.len();
                first.append(&mut pending);
                let text = table(printer.style, &first);
                write_stdout(
                    &text
                        .split_inclusive('\n')
                        .skip(1 + shown)
                        .collect::<String>(),
                )?;
                first.truncate(shown);
            }
        }
        Err(CliError::new(format!(
            "{what}: the watch ended unexpectedly"
        )))
    }
}

/// Whether repeating the watch cannot help.
#[must_use]
pub fn is_rejection(error: &watcher::Error) -> bool {
    status_of(error).is_some_and(|status| matches!(status.code, 401 | 403 | 404))
}

/// Why a watch has ended: the API server's message, if it has sent one.
pub(crate) fn describe(error: &watcher::Error) -> String {
    status_of(error).map_or_else(
        || error_chain(error),
        |status| format!("{} ({})", status.message, status.code),
    )
}

/// Whether a watch has only become too old, so that it lists again without a word.
pub(crate) fn is_expired(error: &watcher::Error) -> bool {
    status_of(error).is_some_and(|status| status.code == 410)
}

/// Whether RBAC has refused a watch.
pub(crate) fn is_forbidden(error: &watcher::Error) -> bool {
    status_of(error).is_some_and(|status| status.code == 403)
}

/// The error of a command whose watch was rejected.
pub(crate) fn rejected(what: &str, error: &watcher::Error) -> CliError {
    let status = status_of(error);
    let reason = describe(error);
    CliError::new(crate::cluster::with_role_advice(
        format!("{what}: {reason}"),
        status,
    ))
}

fn status_of(error: &watcher::Error) -> Option<&kube::core::Status> {
    use watcher::Error::{InitialListFailed, WatchError, WatchFailed, WatchStartFailed};
    match error {
        InitialListFailed(kube::Error::Api(status))
        | WatchStartFailed(kube::Error::Api(status))
        | WatchFailed(kube::Error::Api(status))
        | WatchError(status) => Some(status),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_interrupted_watch_is_described_by_the_message_of_the_api_server() {
        let error = |code| {
            let status = kube::core::Status::failure("it has ended", "Any").with_code(code);
            watcher::Error::WatchError(status.boxed())
        };
        assert_eq!(describe(&error(500)), "it has ended (500)");
        assert_eq!(
            [410, 500].map(|code| is_expired(&error(code))),
            [true, false]
        );
    }
}
