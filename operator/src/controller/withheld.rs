//! The run of a config whose spec the operator does not hold.

use std::time::Duration;

use jiff::Timestamp;
use kube::{Resource, api::PostParams, core::Request};
use quorate_crds::DistributedConfig;
use quorate_judge::{Key, observed::WithheldReason, status};
use serde::Deserialize;
use serde_json::{Map, Value, json};

use super::RunError;
use crate::{
    Operator,
    api::call,
    observe::{ReadError, configs},
};

/// The delay while the watch has not shown the newest version of the config.
const WATCH_LAG: Duration = Duration::from_secs(1);

#[derive(Default, Deserialize)]
struct StatusOnly {
    status: Map<String, Value>,
}

/// Takes the config in if there is room by now, or else says in its status why not. Returns when
/// the next run is due.
pub(super) async fn run(operator: &Operator, key: &Key) -> Result<Option<Duration>, RunError> {
    let store = &operator.store;
    let raw = configs::read(operator, key)
        .await
        .map_err(ReadError::Head)?;
    let (Some(raw), Some(known)) = (raw, store.withheld(key)) else {
        return Ok(None);
    };
    if *raw.identity() != known.identity {
        return Ok(Some(WATCH_LAG));
    }
    configs::record(operator, &raw);
    let Some(withheld) = store.withheld(key) else {
        return Ok(None);
    };
    let StatusOnly { status: old } = serde_json::from_str(raw.json()).unwrap_or_default();
    drop(raw);
    let limit = match withheld.reason {
        WithheldReason::TooLarge => quorate_client::MAX_OBJECT_WEIGHT,
        _ => store.budget(),
    };
    let Some(status) = status::withheld(old, &withheld, limit, Timestamp::now()) else {
        return Ok(None);
    };
    tracing::warn!(config = %key, reason = ?withheld.reason, "a config is not read; its published Secret stays unchanged");
    // The API server takes nothing but the status from this.
    let object = json!({
        "apiVersion": DistributedConfig::api_version(&()), "kind": DistributedConfig::kind(&()),
        "metadata": withheld.identity, "status": status,
    });
    let write = async {
        let request = Request::new(DistributedConfig::url_path(&(), Some(&key.namespace)))
            .replace_subresource(
                "status",
                &key.name,
                &PostParams::default(),
                object.to_string().into(),
            )
            .map_err(kube::Error::BuildRequest)?;
        // The response is the whole config, so it stays unread.
        operator.client.request_stream(request).await.map(drop)
    };
    let name = || format!("update the status of DistributedConfig {key}");
    call(name, write).await.map_err(RunError::Report)?;
    Ok(None)
}
