//! Writes what users see of a run: events and the status.

use k8s_openapi::api::events::v1::Event;
use kube::{Api, Client, Resource, ResourceExt, api::PostParams, core::Request};
use quorate_client::{ApiError, Raw};
use quorate_crds::{DistributedConfig, DistributedConfigStatus};
use quorate_judge::{Key, Reason, status};

use crate::{Operator, api::call};

/// Emits events that this operator has not emitted yet. An event that the API server rejects is
/// only logged. `of_rollback` is sent if the event of a rollback is new.
///
/// # Errors
/// Those of the API server, except for rejections.
pub async fn emit_events(
    operator: &Operator,
    config: &DistributedConfig,
    events: Vec<Event>,
    mut of_rollback: Option<status::Notice>,
) -> Result<(), ApiError> {
    let key = Key::of(config);
    for event in events {
        let name = event.metadata.name.clone().unwrap_or_default();
        if operator.store.was_emitted(&key, &name) {
            continue;
        }
        // People look for warnings and returns at their workload, and may not know of its config.
        let workload = operator.store.protections.get(&key).workload;
        let is_own = event
            .regarding
            .as_ref()
            .is_some_and(|of| of.uid == config.metadata.uid);
        let is_news = event.type_.as_deref() == Some("Warning")
            || event.reason.as_deref() == Some(status::RETURNED);
        let copy = workload
            .filter(|_| is_own && is_news)
            .map(|of| status::on_workload(&event, (&key.namespace, &of.reference, &of.state.uid)));
        let written = async {
            let created = create_event(&operator.client, &event).await;
            // An event that exists was told of by its author.
            if created
                .as_ref()
                .map_or_else(ApiError::is_rejection, |is_new| *is_new)
                && is_own
                && event.reason.as_deref() == Some(Reason::RolledBack.as_str())
            {
                operator.notifier.tell(of_rollback.take());
            }
            created?;
            match &copy {
                Some(copy) => write_event(&operator.client, copy).await,
                None => Ok(()),
            }
        };
        match written.await {
            Err(error) if error.is_rejection() => {
                operator.metrics.error(&error);
                tracing::warn!(config = %key, %error, "the API server rejected an event");
            }
            written => written?,
        }
        operator.store.record_emitted(&key, &name);
    }
    Ok(())
}

/// Creates an event. An existing event of this name is the same event.
///
/// # Errors
/// Those of the API server.
pub async fn write_event(client: &Client, event: &Event) -> Result<(), ApiError> {
    create_event(client, event).await.map(drop)
}

/// Returns whether the event is new.
async fn create_event(client: &Client, event: &Event) -> Result<bool, ApiError> {
    let namespace = event.namespace().unwrap_or_default();
    let events: Api<Event> = Api::namespaced(client.clone(), &namespace);
    let params = PostParams::default();
    match call(
        || format!("create Event {namespace}/{}", event.name_any()),
        events.create(&params, event),
    )
    .await
    {
        Err(error) if error.code() != Some(409) => Err(error),
        created => Ok(created.is_ok()),
    }
}

/// Writes the status, unless the config has changed.
///
/// # Errors
/// Those of the API server; 409 if there is a newer config.
pub async fn write_status(
    client: &Client,
    config: &DistributedConfig,
    status: &DistributedConfigStatus,
) -> Result<Raw<DistributedConfig>, ApiError> {
    let key = Key::of(config);
    // The API server ignores a spec. Older ones take missing labels and annotations from their
    // field managers.
    let object = serde_json::json!({
        "apiVersion": DistributedConfig::api_version(&()), "kind": DistributedConfig::kind(&()),
        "metadata": config.metadata, "status": status,
    });
    // The response contains the whole config, at any depth of nesting, which `Api` cannot parse.
    let request = async {
        let body = serde_json::to_vec(&object).map_err(kube::Error::SerdeError)?;
        let request = Request::new(DistributedConfig::url_path(&(), Some(&key.namespace)))
            .replace_subresource("status", &key.name, &PostParams::default(), body)
            .map_err(kube::Error::BuildRequest)?;
        client.request(request).await
    };
    call(
        || format!("update the status of DistributedConfig {key}"),
        request,
    )
    .await
}
