//! Says that pods are missing, because the webhook for sidecars did not answer for them.

use super::{ConditionSet, conditions::stalled};
use crate::{
    Reason,
    decide::facts::{RolloutInputs, words::name_list},
};

/// Names the controllers that lack pods.
pub(super) fn cause(inputs: &RolloutInputs) -> Option<String> {
    let missing: i64 = inputs.refused.iter().map(|of| of.missing).sum();
    let names = name_list(inputs.refused.iter().map(|of| of.controller.as_str()));
    let pods = match missing {
        0 => return None,
        1 => "1 pod of".to_owned(),
        _ => format!("{missing} pods of"),
    };
    Some(format!(
        "{pods} {names} could not be created while Quorate's webhook did not answer, and \
         Kubernetes may wait for minutes before it tries again"
    ))
}

/// The next step. Any write to a controller ends its pause.
pub(super) fn cure(inputs: &RolloutInputs, namespace: &str) -> Option<String> {
    let first = &inputs.refused.first()?.controller;
    Some(format!(
        "have them created now with `kubectl annotate --overwrite {first} -n {namespace} \
         retried=$(date +%s)`"
    ))
}

/// Keeps a config from looking ready while its pods are missing.
pub(super) fn with_refused_pods(conditions: ConditionSet, inputs: &RolloutInputs) -> ConditionSet {
    match cause(inputs).filter(|_| conditions.ready == Some(true)) {
        Some(cause) => stalled(Reason::PodsRefused, cause),
        None => conditions,
    }
}
