//! Takes configs into the store, as far as they are readable and within their namespace's budget.

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ManagedFieldsEntry;
use quorate_client::{ApiError, MAX_OBJECT_WEIGHT, Raw, Unreadable, found};
use quorate_crds::{DistributedConfig, DistributedConfigSpec, unknown_field};
use quorate_judge::{
    Key,
    observed::{Withheld, WithheldReason},
};
use quorate_telemetry::Category;
use serde::Deserialize;
use serde_json::value::RawValue;

use crate::{
    Operator,
    api::{call, get_raw},
};

/// Records a created or changed config. One that there is no room for is not even parsed.
pub fn record(operator: &Operator, raw: &Raw<DistributedConfig>) {
    let (store, identity, weight) = (&operator.store, raw.identity(), charge(raw));
    let config = if raw.weight() > MAX_OBJECT_WEIGHT {
        Err(WithheldReason::TooLarge)
    } else if store.has_room(identity, weight) {
        parse(raw)
    } else {
        Err(WithheldReason::OverBudget(weight))
    };
    match config {
        Ok(mut config) => {
            let (key, reported_at) = (Key::from(identity), last_status_write(&config));
            keep_newest_entry(&mut config.metadata.managed_fields);
            store.admit(&key, weight);
            store.config_applied(config);
            store.status_seen(&key, reported_at);
        }
        Err(reason) => {
            operator.metrics.error(Category::Content);
            store.withhold(Withheld {
                identity: identity.clone(),
                reason,
            });
        }
    }
}

/// What a config costs of its namespace's budget. Its account is free, up to the weight of the
/// rest, so that what the operator writes pushes no config out.
fn charge(raw: &Raw<DistributedConfig>) -> usize {
    #[derive(Deserialize)]
    struct Stored<'a> {
        #[serde(borrow)]
        status: Status<'a>,
    }
    #[derive(Deserialize)]
    struct Status<'a> {
        #[serde(borrow)]
        account: &'a RawValue,
    }
    let stored = serde_json::from_str::<Stored<'_>>(raw.json());
    let account = stored.map_or(0, |stored| {
        quorate_client::weight_of(stored.status.account.get())
    });
    raw.weight() - account.min(raw.weight() / 2)
}

/// Parses a config, unless that would lose a part of its spec.
pub(super) fn parse(raw: &Raw<DistributedConfig>) -> Result<DistributedConfig, WithheldReason> {
    #[derive(Deserialize)]
    struct Stored<'a> {
        #[serde(borrow)]
        spec: &'a RawValue,
    }
    let Stored { spec } =
        serde_json::from_str(raw.json()).map_err(|_| WithheldReason::Unreadable)?;
    let unknown = match raw.parse() {
        Ok(config) => match unknown_field(spec, &config.spec) {
            Some(field) => format!("the field spec{field}"),
            None => return Ok(config),
        },
        Err(Unreadable::TooLarge(_)) => return Err(WithheldReason::TooLarge),
        Err(Unreadable::Malformed(_)) => match DistributedConfigSpec::deserialize(spec) {
            // Who reads the status can read the quoted value too.
            Err(error) => format!("a value in the spec ({:.200})", error.to_string()),
            Ok(_) => return Err(WithheldReason::Unreadable),
        },
    };
    Err(WithheldReason::Unsupported(unknown))
}

/// Reads a config by quorum, without parsing it.
///
/// # Errors
/// Those of the API server. A missing config is no error.
pub async fn read(
    operator: &Operator,
    key: &Key,
) -> Result<Option<Raw<DistributedConfig>>, ApiError> {
    let read = get_raw(&operator.client, key);
    found(call(|| format!("get DistributedConfig {key}"), read).await)
}

fn is_of_status(entry: &ManagedFieldsEntry) -> bool {
    entry.subresource.as_deref() == Some("status")
}

fn last_status_write(config: &DistributedConfig) -> Option<Timestamp> {
    let entries = config.metadata.managed_fields.iter().flatten();
    let of_status = entries.filter(|entry| is_of_status(entry));
    of_status
        .filter_map(|entry| Some(entry.time.as_ref()?.0))
        .max()
}

/// Keeps only the last change, which is all that is reported.
fn keep_newest_entry(entries: &mut Option<Vec<ManagedFieldsEntry>>) {
    let own = entries
        .take()
        .unwrap_or_default()
        .into_iter()
        .filter(|entry| !is_of_status(entry));
    let newest = own.max_by_key(|entry| entry.time.as_ref().map(|time| time.0));
    *entries = newest.map(|entry| {
        vec![ManagedFieldsEntry {
            fields_v1: None,
            ..entry
        }]
    });
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn an_account_is_free_unless_it_outweighs_its_config() {
        let cost = |notes: usize| {
            let status = json!({"account": {"notes": vec!["note"; notes]}});
            let config =
                json!({"metadata": {}, "spec": {"files": vec!["file"; 100]}, "status": status});
            charge(&Raw::new(&config.to_string()).unwrap())
        };
        assert_eq!(cost(50), cost(1));
        assert!(cost(5000) > 10 * cost(1));
    }
}
