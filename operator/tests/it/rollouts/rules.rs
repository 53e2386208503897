//! The rollout rules that the tests choose from.

use quorate_crds::Rollout;
use serde_json::{from_value, json};

/// The seconds of each bake time.
pub const BAKE: i64 = 30;

#[derive(Clone, Copy, Debug)]
pub enum Rules {
    Immediate,
    Quorum,
    Unanimous,
    /// A Canary of 10 %, 50 % and all pods.
    ThreeSteps,
    /// A Canary of one pod, which lets half of the pods reject the content.
    OneStep,
    /// A Canary of two pods. It has the gates `ready` and `smoke`, as do all rules below.
    Gated,
    Zones,
    Pauses,
    BakedImmediate,
    BakedQuorum,
}

pub fn rules(kind: Rules) -> Rollout {
    let (bake, pause) = (format!("{BAKE}s"), json!({"pause": {}}));
    let gates = json!([{"name": "ready", "podsReady": {}},
        {"name": "smoke", "http": {"url": "http://x"}, "interval": "10s", "failureLimit": 1}]);
    let step = |pods| json!({"pods": pods, "bakeTime": bake});
    let mut rules = match kind {
        Rules::Immediate => json!({"strategy": "Immediate"}),
        Rules::Quorum => json!({"strategy": "Quorum"}),
        Rules::Unanimous => json!({"strategy": "Quorum", "quorum": "All"}),
        Rules::ThreeSteps => json!({"strategy": "Canary",
            "steps": (["10%", "50%", "100%"].map(|share| step(json!(share))))}),
        Rules::OneStep => {
            json!({"strategy": "Canary", "steps": [step(json!(1))], "maxRejected": "50%"})
        }
        Rules::Gated => json!({"strategy": "Canary", "steps": [step(json!(2))], "gates": gates}),
        Rules::Zones => json!({"strategy": "Canary", "gates": gates, "steps": [
            {"pods": 1}, {"zones": ["z0"], "pods": "50%"}, pause, {"zones": ["z1"], "bakeTime": bake}]}),
        Rules::Pauses => json!({"strategy": "Canary", "bakeTime": bake, "gates": gates, "steps": [
            pause, {"pods": 1}, pause, step(json!("50%"))]}),
        Rules::BakedImmediate => json!({"strategy": "Immediate", "bakeTime": bake, "gates": gates}),
        Rules::BakedQuorum => json!({"strategy": "Quorum", "bakeTime": bake, "gates": gates}),
    };
    rules["progressDeadline"] = json!("5m");
    from_value(rules).unwrap()
}
