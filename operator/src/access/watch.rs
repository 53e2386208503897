//! Watches the Roles and `RoleBindings` of configs, so that changes by others are undone at once,
//! and unchanged ones need no reads. Without the right to watch them, they are polled.

use futures::{StreamExt, future::join_all};
use k8s_openapi::api::rbac::v1::{Role, RoleBinding};
use kube::{api::ListParams, runtime::watcher::Event};
use quorate_crds::names;
use tokio::time::timeout;

use super::{
    ManagedObject, RECHECK_INTERVAL,
    first_lists::{FirstLists, config_of},
};
use crate::{
    Operator,
    api::{in_scope, scopes},
    observe::Scope,
    store::AccessWatch,
};

/// Runs the watches forever.
pub async fn watch(operator: &Operator) {
    let both = |scope| async move {
        operator.store.listed.reached(scope).await;
        let first = FirstLists::new(Scope {
            operator,
            namespace: scope,
        });
        futures::join!(
            watch_kind::<Role>(operator, scope, &first),
            watch_kind::<RoleBinding>(operator, scope, &first)
        )
    };
    join_all(scopes(&operator.namespaces).into_iter().map(both)).await;
}

async fn watch_kind<K: ManagedObject + 'static>(
    operator: &Operator,
    scope: Option<&str>,
    first: &FirstLists<'_>,
) {
    let store = &operator.store;
    let watch = AccessWatch {
        kind: K::kind(&()).into_owned(),
        namespace: scope.map(str::to_owned),
    };
    let api = in_scope::<K>(operator.client.clone(), scope);
    let params = ListParams::default().labels(names::LABEL_CONFIG);
    let mut events = quorate_client::watch(api, params, RECHECK_INTERVAL);
    loop {
        let event = timeout(2 * RECHECK_INTERVAL, events.next()).await;
        match &event {
            Ok(None) => return,
            Ok(Some(Ok(Event::Init))) => store.access_unwatched(&watch),
            // The watch continues from the list, so it brings all that happens from now on. And one
            // that still fails would have said so again.
            Ok(Some(Ok(Event::InitApply(_) | Event::InitDone))) | Err(_) => {
                store.access_watched(&watch);
            }
            Ok(Some(Ok(Event::Apply(object) | Event::Delete(object)))) => {
                store.access_watched(&watch);
                if let Some(key) = config_of(object) {
                    store.access_changed(key);
                }
            }
            Ok(Some(Err(error))) => {
                store.access_unwatched(&watch);
                tracing::debug!(?watch, %error, "interrupted; retrying");
            }
        }
        if let Ok(Some(event)) = event {
            first.notice(event);
        }
    }
}
