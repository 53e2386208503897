//! What the gate `metrics` of a protected workload does to its bake time, its canary and its
//! observation period.

use quorate_protection::pacing::Wait;
use serde_json::{from_value, json};

use super::*;
use crate::{
    decide::{delivery::halt::canary_wait, verdict::implied_gates},
    observed::{GateError, GateResult, GateState},
};

pub type Problem = fn(String) -> GateError;

const WORSE: Option<Problem> = Some(GateError::Worse);
const FAILING: Option<Problem> = Some(GateError::Failing);
pub const SUSPECT: Option<Problem> = Some(GateError::Suspect);
pub const OPEN: Option<Problem> = Some(GateError::Inconclusive);

pub fn gated(pods: &[(&'static str, Doing)]) -> Shop {
    let mut shop = Shop::new(Surge, 2).with(pods);
    shop.spec.rollout = from_value(json!({"gates": [{"name": "errors", "metrics": {}}]})).unwrap();
    shop
}

/// The inputs after a check so many seconds ago.
pub fn checked(shop: &Shop, problem: Option<Problem>, ago: i64) -> RolloutInputs {
    let result: GateResult = problem.map_or(Ok(None), |make| Err(make("why; 1 of 2".into())));
    let state = GateState {
        failures: result.as_ref().is_err_and(GateError::is_failure).into(),
        last: Some((Timestamp::from_second(shop.now - ago).unwrap(), result)),
        ..GateState::default()
    };
    RolloutInputs {
        gates: [("errors".to_owned(), state)].into(),
        ..shop.inputs()
    }
}

/// What is done, and whether the gate is checked.
fn outcome(shop: &Shop, inputs: &RolloutInputs) -> (&'static str, bool) {
    let decision = decide(&DecisionInput {
        spec: &shop.spec,
        observed: &owned(shop.head.clone()),
        candidate: &ObservedCandidate::Absent,
        log: &shop.log,
        is_archiving: false,
        desired: &Ok(desired(bundle("new"))),
        inputs,
    });
    let action = match decision.action {
        Action::Restore { revision: 1, .. } => "take back",
        Action::Block(BlockReason::Kept(_)) => "report",
        Action::NoOp(NoOpReason::Progressing) => "bake",
        Action::NoOp(NoOpReason::Current) => "keep",
        Action::UpdateRollout(state) if state.baking_since.is_none() => "end",
        other => panic!("{other:?}"),
    };
    let due = decision.progress.unwrap_or_default().gates_due;
    (action, due == ["errors"])
}

#[test]
fn a_suspect_gate_prolongs_the_bake_time_up_to_the_deadline() {
    for (tried_for, problem, expected) in [
        (90, None, "end"),
        (90, OPEN, "end"),
        (90, SUSPECT, "bake"),
        (659, SUSPECT, "bake"),
        (660, SUSPECT, "end"),
        (90, FAILING, "report"),
        (660, FAILING, "report"),
        (90, WORSE, "take back"),
    ] {
        let shop = gated(&[("new", Serving(tried_for)); 2]).after(tried_for);
        let (action, _) = outcome(&shop, &checked(&shop, problem, 0));
        assert_eq!(action, expected, "{tried_for} {problem:?}");
    }
}

#[test]
fn the_old_pods_are_read_before_a_new_one_runs() {
    for (waited, is_read) in [(0, true), (600, false)] {
        let shop = gated(&[OLD]).after(waited - 100);
        assert_eq!(outcome(&shop, &shop.inputs()), ("bake", is_read));
    }
}

#[test]
fn a_comparison_goes_on_after_the_bake_time() {
    #[rustfmt::skip]
    let cases = [
        ("just checked", 100, None, 2, ("keep", false)),
        ("due", 100, None, 10, ("keep", true)),
        ("sooner if suspect", 100, SUSPECT, 5, ("keep", true)),
        ("worse than the old pods", 100, WORSE, 0, ("take back", false)),
        ("perhaps an outage", 100, FAILING, 5, ("report", true)),
        ("for as long as it lasts", 5000, FAILING, 5, ("report", true)),
        ("after the observation", 600, None, 10, ("keep", false)),
        ("the checks have stopped", 300, WORSE, 100, ("keep", false)),
    ];
    for (case, observed, problem, ago, expected) in cases {
        let shop = gated(&[NEW, NEW]).observed_for(observed);
        let inputs = checked(&shop, problem, ago);
        assert_eq!(outcome(&shop, &inputs), expected, "{case}");
    }
    let mut shop = gated(&[NEW, NEW]).observed_for(100);
    assert_eq!(outcome(&shop, &shop.inputs()), ("keep", false));
    shop.control.force_promote = Some(2);
    assert_eq!(outcome(&shop, &checked(&shop, WORSE, 0)).0, "keep");
}

#[test]
fn the_canary_waits_as_long_as_the_comparison_needs() {
    #[rustfmt::skip]
    let cases = [
        ("usually", 30, 60, None, false, 90),
        ("a fix", 10, 60, OPEN, true, 0),
        ("suspect", 70, 60, SUSPECT, false, 300),
        ("beyond the bake time", 200, 300, SUSPECT, false, 300),
        ("no longer suspect", 200, 300, None, false, 0),
        ("not beyond the limit", 300, 300, SUSPECT, false, 0),
        ("not again", 70, 0, SUSPECT, false, 0),
    ];
    for (case, tried_for, seconds, problem, is_better, expected) in cases {
        let mut shop = gated(&[OLD, OLD, ("new", Serving(tried_for))]).after(tried_for);
        shop.workload.wait = Some(Wait {
            seconds,
            limit: 300,
        });
        let mut inputs = checked(&shop, problem, 0);
        inputs.gates.get_mut("errors").unwrap().is_better = is_better;
        let wait = canary_wait(
            &pods::Sides::of(&rollout_of(&shop.spec), &shop.head, &inputs),
            &shop.head,
            &inputs,
        );
        assert_eq!(wait, Some(expected), "{case}");
    }
}

#[test]
fn only_a_default_canary_has_the_lenient_rules() {
    let shop = Shop::new(Surge, 2);
    for (name, is_protected, expected) in [
        ("errorRate", false, true),
        ("errorRate", true, false),
        ("errors", false, false),
    ] {
        let mut inputs = checked(&shop, WORSE, 0);
        let mut state = inputs.gates.remove("errors").unwrap();
        state.has_refusals = true;
        inputs.gates.insert(name.into(), state);
        if !is_protected {
            inputs.workload = None;
        }
        let gate = from_value(json!({"name": name, "metrics": {}})).unwrap();
        assert_eq!(implied_gates::accepts_redirects(&gate, &inputs), expected);
        assert_eq!(implied_gates::has_failed_for_refusals(&inputs), expected);
    }
}
