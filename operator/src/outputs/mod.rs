//! Copies published files into the ConfigMaps and Secrets of `spec.outputs`. They are made from the
//! head, so they never have a candidate, and follow rollbacks and `spec.pin`.
//!
//! Calls the API server.

mod object;

use std::time::Duration;

use quorate_crds::{DistributedConfig, Output, OutputStatus, head::Bundle};
use quorate_judge::observed::{Delivery, ObservedHead, OutputPass, outputs::source_of};
use quorate_telemetry::Category;
use tokio::time::Instant;

use self::object::{OutputError, Target};
use crate::{Operator, revisions, store::OUTPUT_INTERVAL};

/// How often outputs are checked without an event.
const RECHECK_INTERVAL: Duration = Duration::from_secs(300);

/// How often they are checked while one has a problem.
const RETRY_INTERVAL: Duration = Duration::from_secs(10);

/// The most outputs that are remembered. Beyond it, former ones are deleted with the config.
const MAX_REMEMBERED: usize = 32;

/// Writes the outputs of the published revision, and deletes former ones. Returns when to check
/// them again. May be cancelled at any point.
pub async fn reconcile(
    operator: &Operator,
    config: &DistributedConfig,
    revision: i64,
) -> Option<Duration> {
    let store = &operator.store;
    let known = store.delivery(config);
    if config.spec.outputs.is_empty() && known.outputs.is_empty() {
        return None;
    }
    store.note_output_readers(config);
    if let Some(wait) = wait(&known, config, revision) {
        return Some(wait);
    }
    // An output is remembered before it is written.
    let outputs = inventory(config, known.outputs);
    store.amend_delivery(config, |known| {
        known.outputs.clone_from(&outputs);
        known.pass = Some(OutputPass {
            began: Instant::now().into_std(),
            is_open: true,
            is_outdated: false,
        });
    });
    // The files are not cached.
    match revisions::head::observe(&operator.client, config).await {
        Ok((ObservedHead::Owned(read), Some(bundle))) if read.head.revision == revision => {
            let mut met_outage = false;
            for status in &outputs {
                met_outage |= sync(operator, config, status, (revision, &bundle)).await;
            }
            store.amend_delivery(config, |known| {
                known.passed = Some((config.metadata.generation, revision));
                known.pass = known.pass.map(|pass| OutputPass {
                    is_open: met_outage,
                    ..pass
                });
            });
        }
        Ok(_) => {}
        Err(error) => operator.metrics.error(&error),
    }
    wait(&store.delivery(config), config, revision).or(Some(OUTPUT_INTERVAL))
}

/// The time until the next pass; `None` if it is due.
fn wait(known: &Delivery, config: &DistributedConfig, revision: i64) -> Option<Duration> {
    let pass = known.pass?;
    let is_new = known.passed != Some((config.metadata.generation, revision));
    let interval = if is_new || pass.is_open || pass.is_outdated {
        OUTPUT_INTERVAL
    } else if known.has_outputs_of(config, revision) {
        RECHECK_INTERVAL
    } else {
        RETRY_INTERVAL
    };
    interval
        .checked_sub(Instant::from_std(pass.began).elapsed())
        .filter(|wait| !wait.is_zero())
}

/// The outputs of the spec, and then the former ones.
fn inventory(config: &DistributedConfig, mut former: Vec<OutputStatus>) -> Vec<OutputStatus> {
    let mut all = Vec::new();
    for output in &config.spec.outputs {
        all.push(
            match former.iter().position(|status| describes(status, output)) {
                Some(index) => former.remove(index),
                None => OutputStatus {
                    kind: output.kind,
                    name: output.name.clone(),
                    revision: None,
                    mapping: None,
                    remapped: None,
                    message: None,
                },
            },
        );
    }
    all.into_iter().chain(former).take(MAX_REMEMBERED).collect()
}

fn describes(status: &OutputStatus, output: &Output) -> bool {
    status.kind == output.kind && status.name == output.name
}

/// Writes or deletes one object, and records the result. Returns whether it met an outage.
async fn sync(
    operator: &Operator,
    config: &DistributedConfig,
    status: &OutputStatus,
    (revision, bundle): (i64, &Bundle),
) -> bool {
    let target = Target {
        client: &operator.client,
        config,
        kind: status.kind,
        name: &status.name,
    };
    let output = config.spec.outputs.iter().find(|of| describes(status, of));
    let result = match output {
        Some(output) => target.write(output, bundle).await,
        None => target.delete().await.map(|()| None),
    };
    let mut next = status.clone();
    let version = result.as_ref().ok().cloned().flatten();
    match &result {
        Ok(_) => {
            (next.revision, next.mapping) = (Some(revision), output.map(Output::mapping));
            // No pod has started with a new output.
            if status.mapping.is_some() && status.mapping != next.mapping {
                next.remapped = config.metadata.generation;
            }
        }
        Err(OutputError::Api(error) | OutputError::Forbidden(error)) => {
            operator.metrics.error(error);
        }
        Err(_) => operator.metrics.error(Category::Config),
    }
    let met_outage = matches!(&result, Err(OutputError::Api(error)) if error.cause.is_outage());
    next.message = result
        .err()
        .map(|error| format!("{:.1024}", error.to_string()));
    let next = Some(next).filter(|next| output.is_some() || next.message.is_some());
    operator.store.amend_delivery(config, |known| {
        let source = source_of(status);
        known.output_versions.remove(&source);
        (known.output_versions).extend(version.map(|version| (source, version)));
        if let Some(index) = known.outputs.iter().position(|known| known == status) {
            known.outputs.splice(index..=index, next);
        }
    });
    met_outage
}
