//! `gates`: has the operator try a config's gates against the running pods, and prints the answers.

use std::time::Duration;

use futures::StreamExt;
use jiff::Timestamp;
use kube::{api::ListParams, runtime::watcher::Event};
use quorate_crds::{DistributedConfig, GateStatus, GateTrial, names};
use serde::Serialize;

use crate::{
    cluster::Cluster,
    exit::{CliError, Exit, Result},
    format::{Cell, Style, Tone, count, table},
    patch::{patch_config, set_annotation},
    printer::{Printer, note},
};

/// How long the operator has. Each gate may use up its time limit.
const PATIENCE: Duration = Duration::from_secs(120);

/// The answers of a config's gates.
#[derive(Serialize)]
struct Answers<'a> {
    namespace: &'a str,
    name: &'a str,
    /// How many pods were ready to be asked.
    pods: i32,
    gates: Vec<GateStatus>,
}

/// Runs the command.
///
/// # Errors
/// Fails when the config has no gates, or the operator does not answer.
pub async fn run(cluster: &Cluster, printer: Printer, name: &str) -> Result {
    let (namespace, id) = (cluster.namespace.as_str(), Timestamp::now().to_string());
    let what = format!("DistributedConfig {namespace}/{name}");
    let ask = |config: &DistributedConfig| Ok(set_annotation(config, names::TRY_GATES, Some(&id)));
    patch_config(cluster, name, ask).await?;
    let trial = tokio::time::timeout(PATIENCE, answer(cluster, name, &id)).await;
    let end = |config: &DistributedConfig| Ok(set_annotation(config, names::TRY_GATES, None));
    if let Err(error) = patch_config(cluster, name, end).await {
        note(&format!(
            "the annotation {} stays: {error}",
            names::TRY_GATES
        ));
    }
    let GateTrial { pods, gates, .. } = trial.ok().flatten().ok_or_else(|| CliError {
        exit: Exit::InProgress,
        message: format!(
            "the operator has not tried the gates of {what} within {} s: see `kubectl quorate status \
             {name} -n {}`, and whether `kubectl quorate check` finds a current operator", PATIENCE.as_secs(), cluster.namespace
        ),
    })?;
    if gates.is_empty() {
        let message = format!("{what} has no gates: add some to spec.rollout.gates");
        return Err(CliError::not_found(message));
    }
    let exit = if gates.iter().any(|gate| gate.message.is_some()) {
        Exit::Failed
    } else if gates.iter().any(|gate| gate.inconclusive.is_some()) {
        Exit::InProgress
    } else {
        Exit::Ok
    };
    let answers = Answers {
        namespace,
        name,
        pods,
        gates,
    };
    printer.print(&answers, |style| text(style, &answers))?;
    Ok(exit)
}

/// Waits for the trial with this id.
async fn answer(cluster: &Cluster, name: &str, id: &str) -> Option<GateTrial> {
    let only = ListParams::default().fields(&format!("metadata.name={name}"));
    let mut events = quorate_client::watch(cluster.configs(), only, Duration::from_secs(5));
    loop {
        if let Ok(Event::Apply(raw) | Event::InitApply(raw)) = events.next().await?
            && let Ok(config) = raw.parse()
            && let Some(trial) = config.status.and_then(|status| status.gate_trial)
            && trial.id == id
        {
            return Some(trial);
        }
    }
}

fn text(style: Style, answers: &Answers<'_>) -> String {
    let row = |gate: &GateStatus| {
        let (result, detail) = match (&gate.message, &gate.inconclusive) {
            (Some(why), _) => (Cell::toned("Failed", Tone::Bad), Some(why)),
            (None, Some(why)) => ("Inconclusive".into(), Some(why)),
            (None, None) => (Cell::toned("Passed", Tone::Good), gate.value.as_ref()),
        };
        vec![
            (&gate.name).into(),
            result,
            detail.map_or("", String::as_str).into(),
        ]
    };
    let rows: Vec<_> = answers.gates.iter().map(row).collect();
    let pods = usize::try_from(answers.pods).unwrap_or_default();
    format!(
        "{}\nTried with {}.\n",
        table(style, &["GATE", "RESULT", "DETAILS"], &rows),
        count(pods, "ready pod", "ready pods")
    )
}
