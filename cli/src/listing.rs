//! `-A`, `-l` and `-w` of the commands that list objects.

use std::{mem::take, time::Duration};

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
};

/// The objects that the options select.
pub struct Listing<K> {
    api: Api<K>,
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
        let client = cluster.client.clone();
        Self {
            api: if options.all_namespaces {
                Api::all(client)
            } else {
                Api::namespaced(client, &cluster.namespace)
            },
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
        Ok(list_views(&self.api, &self.params, |object| view(&object)).await?)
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
        let first = self.api.list_metadata(&one);
        match call_patiently(request_timeout(), || what.clone(), first).await {
            Err(error) if error.cause.retry_after().is_none() => return Err(error.into()),
            _ => {}
        }
        let mut events = quorate_client::watch(self.api, self.params, Duration::from_secs(5));
        // The first table stays, so that later rows get the widths of its columns.
        let (mut first, mut pending, mut is_listed) = (Vec::new(), Vec::new(), false);
        while let Some(event) = events.next().await {
            match event {
                Ok(Event::Init) => pending.clear(),
                Ok(Event::InitDone) => is_listed = true,
                Ok(Event::InitApply(raw) | Event::Apply(raw) | Event::Delete(raw)) => {
                    match raw.parse() {
                        Ok(object) => pending.extend(view(&object)),
                        Err(error) => note(&format!("not listed: {} {error}", K::kind(&()))),
                    }
                }
                Err(error) if is_rejection(&error) => {
                    return Err(rejected(&what, &error));
                }
                Err(error) => note(&format!("{what}: {}; reconnecting", error_chain(&error))),
            }
            if !is_listed || pending.is_empty() {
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

/// The error of a command whose watch was rejected.
pub(crate) fn rejected(what: &str, error: &watcher::Error) -> CliError {
    let status = status_of(error);
    let reason = status.map_or_else(
        || error_chain(error),
        |status| format!("{} ({})", status.message, status.code),
    );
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
