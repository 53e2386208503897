//! Resolves the layers of a config, in a worker process unless the work is certainly short.

use std::sync::Arc;

use quorate_crds::{DistributedConfig, DistributedConfigSpec};
use quorate_judge::{
    Key,
    decide::{Desired, inputs_hash, secrets_hash, verdict::shared_undo},
    observed::SourceSnapshot,
};
use quorate_resolve::{Bundle, Notes, Problems, Resolution};
use quorate_resolver::Job;
use serde_json::Value;
use tokio::task::spawn_blocking;

use super::RunError;
use crate::{
    Operator,
    resolvers::{Refusal, Resolvers},
    store::Store,
};

/// The most weight that the files of a small config have together.
const SMALL: usize = 32 * 1024;

/// The weight of a value, beside its text and its path.
const VALUE_WEIGHT: usize = 64;

pub(super) type Resolved = Result<(Desired, Notes), Problems>;

/// With `published`, also checks the change from these files.
pub(super) async fn resolve(
    operator: &Operator,
    config: &Arc<DistributedConfig>,
    sources: &SourceSnapshot,
    published: Option<Bundle>,
) -> Result<Resolved, RunError> {
    let input = Arc::new(Input {
        config: Arc::clone(config),
        sources: sources.clone(),
        published,
    });
    if is_small(&config.spec) {
        return Ok(input.resolve_here());
    }
    let _turn = operator
        .resolutions
        .take(&Key::of(&**config).namespace)
        .await;
    match &operator.resolvers {
        Some(pool) => in_worker(&operator.store, pool, input).await,
        None => Ok(spawn_blocking(move || input.resolve_here()).await?),
    }
}

struct Input {
    config: Arc<DistributedConfig>,
    sources: SourceSnapshot,
    published: Option<Bundle>,
}

impl Input {
    fn resolve_here(&self) -> Resolved {
        quorate_resolve::resolve_observed(
            &self.config,
            &self.sources.content,
            self.published.as_ref(),
            &|_| {},
        )
        .map(|done| self.desired(done))
    }

    fn job(&self) -> std::io::Result<Job> {
        Job::new(&self.config, &self.sources.content, self.published.as_ref())
    }

    fn desired(&self, Resolution { bundle, notes }: Resolution) -> (Desired, Notes) {
        let inputs = inputs_hash(&self.config, &self.sources);
        let desired = Desired {
            secrets: Some(secrets_hash(&self.sources)),
            undo: shared_undo::among(&self.sources),
            ..Desired::new(bundle, Some(inputs))
        };
        (desired.with_selected(&self.config.spec), notes)
    }
}

async fn in_worker(
    store: &Store,
    pool: &Resolvers,
    input: Arc<Input>,
) -> Result<Resolved, RunError> {
    let key = Key::of(&*input.config);
    let digest = async || {
        let input = Arc::clone(&input);
        spawn_blocking(move || input.job().map(|job| job.digest()))
            .await?
            .map_err(RunError::Worker)
    };
    if let Some(refusal) = pool.refusal(&key)
        && refusal.digest == digest().await?
    {
        return Ok(Err(refusal.problems));
    }
    let (mut turn, owned) = (pool.take(&key.namespace).await, Arc::clone(&input));
    let (turn, outcome) = spawn_blocking(move || {
        let outcome = owned.job().and_then(|job| turn.worker.run(&job));
        (
            turn,
            outcome.map(|done| (done.result.map(|done| owned.desired(done)), done.cpu_time)),
        )
    })
    .await?;
    pool.give_back(
        turn,
        &key.namespace,
        outcome.as_ref().ok().and_then(|(_, cpu_time)| *cpu_time),
    );
    match outcome.map_err(RunError::Worker)? {
        (Err(problems), None) => {
            tracing::warn!(config = %key, %problems, "a worker was stopped at a limit");
            let refusal = Refusal {
                digest: digest().await?,
                problems: problems.clone(),
            };
            pool.remember(key, refusal, |key| store.config(key).is_some());
            Ok(Err(problems))
        }
        (desired, _) => Ok(desired),
    }
}

/// Whether the work is certainly short. A few bytes of a template, a rule or YAML can make it long.
fn is_small(spec: &DistributedConfigSpec) -> bool {
    let mut room = SMALL / spec.files.len().max(1);
    spec.validation.is_none()
        && spec.files_from.is_empty()
        && spec.files.iter().all(|file| {
            file.template.is_none()
                && file.config_map_key_ref.is_none()
                && file.secret_key_ref.is_none()
        })
        && spec.layers.iter().all(|layer| {
            let at = layer.at.as_ref().map_or(0, String::len);
            // Keys with dots or indexes expand to further values.
            let values = layer.inline.as_ref().filter(|_| layer.keys.is_none());
            values.is_some_and(|values| {
                values
                    .iter()
                    .all(|(key, value)| fits(value, at + key.len(), &mut room))
            })
        })
}

/// Takes a value from `room`. Flat formats repeat the `path` for each value below it.
fn fits(value: &Value, path: usize, room: &mut usize) -> bool {
    let Some(rest) = room.checked_sub(VALUE_WEIGHT + path + value.as_str().map_or(0, str::len))
    else {
        return false;
    };
    *room = rest;
    match value {
        Value::Array(items) => items.iter().all(|item| fits(item, path, room)),
        Value::Object(fields) => fields
            .iter()
            .all(|(key, field)| fits(field, path + key.len(), room)),
        Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => true,
    }
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_plain_and_light_configs_are_small() {
        let layer = |values| json!([{"name": "a", "inline": values}]);
        let with = |field: &str, value| {
            let mut spec = json!({"layers": layer(json!({"x": "y".repeat(4096)})), "files": [{"path": "f.yaml"}]});
            spec[field] = value;
            is_small(&serde_json::from_value(spec).unwrap())
        };
        assert!(with("suspend", json!(false)));
        assert!(!with("validation", json!({})));
        assert!(!with("files", json!([{"path": "f", "template": ""}])));
        assert!(!with("files", json!(vec![json!({"path": "f.yaml"}); 8])));
        assert!(!with(
            "layers",
            json!([{"name": "a", "secretRef": {"name": "s"}}])
        ));
        assert!(!with(
            "layers",
            layer(json!({"k".repeat(1000): vec![0; 40]}))
        ));
    }
}
