//! Describes the pods that the webhook for sidecars has refused, for configs and workloads alike.

use quorate_crds::{DistributedConfig, WorkloadState as State};

use super::{About, Advice, Reading};
use crate::{
    Key,
    decide::facts::RolloutInputs,
    status::refused_pods::{cause, cure},
};

/// The state when the missing pods are all that is wrong.
pub(super) fn reading(config: &DistributedConfig, inputs: &RolloutInputs) -> Reading {
    let advice = cure(inputs, &Key::of(config).namespace).map(Advice::Follow);
    let cause = cause(inputs).unwrap_or_default();
    Reading::new(State::Failing, About::Pods, &cause, advice)
}

/// The note for a state that is about something else.
pub(super) fn note(
    config: &DistributedConfig,
    inputs: &RolloutInputs,
    reading: &Reading,
) -> Option<String> {
    let cause = cause(inputs).filter(|cause| reading.cause.as_ref() != Some(cause))?;
    let cure = cure(inputs, &Key::of(config).namespace)?;
    Some(format!("{cause}; {cure}"))
}
