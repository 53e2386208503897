//! The gates that pods imply by their own settings. These gates are not part of a rollout's plan,
//! so the rollout does not restart when pods begin or cease to imply a gate.

use std::borrow::Cow;

use quorate_crds::{CommandGate, Gate, MetricsGate};

use crate::{decide::facts::RolloutInputs, observed::GateError};

/// The name of the gate for `quorate.io/gate-command`. The schema denies both names to users.
pub const COMMAND: &str = "gateCommand";

/// The name of the gate for the metrics that pods declare.
pub const ERROR_RATE: &str = "errorRate";

/// The tolerance of the error rate gate, in percentage points. Nobody has asked for this gate, so
/// it acts only on a gross difference.
const GROSS: f64 = 10.0;

/// Adds the gates that a config's pods imply, unless the config has a gate of the same kind.
#[must_use]
pub fn with_implied<'g>(own: &'g [Gate], inputs: &RolloutInputs) -> Cow<'g, [Gate]> {
    let row = inputs.pods.staying_fixed().filter(|pod| pod.is_current());
    let pods = inputs.pods.followers().chain(row.map(|of| &of.pod));
    let offers: Vec<_> = pods
        .filter_map(|pod| pod.health.endpoints.as_deref())
        .collect();
    let mut all = Cow::Borrowed(own);
    if own.iter().all(|gate| gate.command.is_none())
        && offers.iter().any(|offer| offer.command.is_some())
    {
        all.to_mut().push(Gate {
            name: COMMAND.to_owned(),
            command: Some(CommandGate {}),
            ..Gate::default()
        });
    }
    let named = (inputs.workload.as_ref()).and_then(|workload| workload.settings.metrics.as_ref());
    if (inputs.workload.is_some() || inputs.defaults.compares_error_rates)
        && own.iter().all(|gate| gate.metrics.is_none())
        && (named.is_some() || offers.iter().any(|offer| offer.metrics.is_some()))
    {
        all.to_mut().push(Gate {
            name: ERROR_RATE.to_owned(),
            metrics: Some(MetricsGate {
                tolerance: Some(GROSS),
                port: named.map(|(port, _)| i32::from(*port)),
                path: named.map(|(_, path)| path.clone()),
                ..MetricsGate::default()
            }),
            ..Gate::default()
        });
    }
    all
}

/// Whether a gate blocks a change even if the old pods have never passed it. Protection is turned
/// on for many workloads at once, and nobody has asked for the comparison of error rates. In both
/// cases a gate may not fit the application and would fail good deploys, so it is not required.
#[must_use]
pub fn is_required(gate: &Gate, inputs: &RolloutInputs) -> bool {
    inputs.workload.is_none() && gate.name != ERROR_RATE
}

/// Whether a gate counts a redirect as a successful answer. The implied gate of a Canary does,
/// because a change that moves a site is common, and the config's author has not asked for a gate.
#[must_use]
pub fn accepts_redirects(gate: &Gate, inputs: &RolloutInputs) -> bool {
    inputs.workload.is_none() && gate.name == ERROR_RATE
}

/// Whether the implied gate of a Canary has failed because the new pods refuse requests. The gate
/// cannot tell whether the change is meant to refuse them.
#[must_use]
pub fn has_failed_for_refusals(inputs: &RolloutInputs) -> bool {
    let Some(state) = inputs.gates.get(ERROR_RATE) else {
        return false;
    };
    let has_failed = matches!(state.error(), Some(GateError::Worse(_)));
    inputs.workload.is_none() && has_failed && state.has_refusals
}
