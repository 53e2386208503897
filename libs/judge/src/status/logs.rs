//! Shows what the logs have said about a change.

use k8s_openapi::{api::events::v1::Event, apimachinery::pkg::apis::meta::v1::Time};
use quorate_crds::{Account, DistributedConfig, GateStatus, Rollout, WorkloadState};
use quorate_logs::{Container, Outcome};

use super::{events::Draft, shown_account, whole_seconds};
use crate::{
    Key,
    decide::{
        facts::{RolloutInputs, rollout_of},
        logs::is_implied,
    },
    observed::logs::{Topic, TrialLogs},
};

/// The entry of the gate. It changes only with the outcome, so that a read costs no write.
pub(super) fn status(
    config: &DistributedConfig,
    shown: &[GateStatus],
    inputs: Option<&RolloutInputs>,
) -> Option<GateStatus> {
    if inputs.is_some_and(|inputs| !is_implied(&rollout_of(&config.spec), inputs)) {
        return None;
    }
    match inputs.and_then(|inputs| inputs.logs.trial.as_ref()) {
        Some(trial) => Some(describe(trial, &Key::of(config).namespace)),
        None => shown
            .iter()
            .find(|of| of.name == Rollout::LOG_GATE)
            .cloned(),
    }
}

fn describe(trial: &TrialLogs, namespace: &str) -> GateStatus {
    let message = trial.failure();
    GateStatus {
        name: Rollout::LOG_GATE.to_owned(),
        checked_at: Time(whole_seconds(trial.since)),
        failures: message.is_some().into(),
        value: None,
        min: None,
        max: None,
        message,
        inconclusive: match &trial.outcome {
            Outcome::Inconclusive(gap) => Some(gap.to_string()),
            _ => None,
        },
        warning: match &trial.outcome {
            Outcome::Noisy(Container { pod, name }) => Some(format!(
                "a new kind of warning or error keeps showing in `kubectl logs {pod} -c {name} -n \
                 {namespace}`"
            )),
            _ => None,
        },
    }
}

/// The event for a config's change that has passed with a warning. A protected workload has that
/// event for each change.
#[must_use]
pub fn noise_event(
    config: &DistributedConfig,
    account: &Account,
    inputs: &RolloutInputs,
) -> Option<Event> {
    let (change, judged) = (account.change.as_ref()?, account.judged.as_ref()?);
    let (trial, revision) = (inputs.logs.trial.as_ref()?, change.to.as_ref()?.revision?);
    let is_noisy = matches!(trial.outcome, Outcome::Noisy(_))
        && matches!(trial.topic, Topic::Trial { revision: tried, .. } if tried == revision);
    let is_news = shown_account(config)?.state != WorkloadState::Stable;
    let note = format!("{} has passed; {judged}", change.subject());
    let draft = Draft::normal(revision, "Judged", &note);
    (is_noisy && is_news && config.spec.workload.is_none()).then(|| draft.build(config, inputs.now))
}
