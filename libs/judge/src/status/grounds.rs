//! Says in a line what has judged a change, and what could not.

use quorate_crds::{DistributedConfig, Gate, GateStatus, Rollout, Strategy, head::Head};

use super::{gates::statuses, health::was_judged};
use crate::{
    decide::{
        facts::{RolloutInputs, proofs, rollout_of},
        logs, pods,
        rollout::passed,
        verdict::implied_gates::with_implied,
    },
    observed::health::Readiness,
};

/// What has judged a change, and what has not.
#[derive(Default)]
struct Grounds {
    judges: Vec<String>,
    gaps: Vec<String>,
    /// What deserves a look, although it has stopped nothing.
    warning: Option<String>,
}

impl Grounds {
    /// There are none for the first revision, a rollback, or a change that no pod has.
    fn of(config: &DistributedConfig, head: &Head, inputs: &RolloutInputs) -> Option<Self> {
        let rollout = rollout_of(&config.spec);
        let heeds_health = inputs.defaults.heeds_health(head.revision);
        if !was_judged(&rollout, head, inputs)
            || is_pod_spec_taken_back(head, inputs)
            || (!heeds_health && rollout.own_gates().next().is_none())
            || pods::of_head(&rollout, head, inputs).is_untried()
        {
            return None;
        }
        let mut readers = pods::readers(head, inputs);
        readers.extend(pods::started(head, inputs));
        let probes = readers.iter().map(|reader| reader.pod.health.probes);
        let readiness = probes.map(|probes| probes.readiness).min()?;
        let mut grounds = Self::default();
        if passed::was_skipped(&rollout, head, inputs) {
            let is_forced = inputs.control.force_promote == Some(head.revision);
            let command = if is_forced {
                "promote --force"
            } else {
                "promote"
            };
            grounds.judges.push(format!("a person, with `{command}`"));
            return Some(grounds);
        }
        if heeds_health {
            grounds.add_health(readiness);
        }
        let shown = config.status.as_ref().map(|status| status.gates.as_slice());
        let mut checks = statuses(config, shown.unwrap_or_default(), Some(inputs));
        // The steps of a Canary come before the publication.
        checks.retain(|check| {
            rollout.strategy == Strategy::Canary
                || check.checked_at.0.as_second() >= head.decided_at.as_second()
        });
        let gates = with_implied(&rollout.gates, inputs);
        for gate in gates.iter().filter(|gate| gate.pods_ready.is_none()) {
            grounds.add_gate(gate, checks.iter().find(|check| check.name == gate.name));
        }
        if logs::is_implied(&rollout, inputs) {
            let check = checks.iter().find(|check| check.name == Rollout::LOG_GATE);
            grounds.add_logs(check, inputs);
        }
        if passed::was_cut_short(head) {
            let gap = "the full bake time of its steps (it has cured failing pods)";
            grounds.gaps.push(gap.into());
        }
        if inputs.workload.is_some() && !gates.iter().any(Gate::compares) {
            let gap = "error rates (the pods declare no metrics)";
            grounds.gaps.push(gap.into());
        }
        Some(grounds)
    }

    fn add_health(&mut self, readiness: Readiness) {
        self.judges.push("crashes".into());
        match readiness {
            Readiness::Unprobed => self.gaps.push("readiness (the pods have no probe)".into()),
            Readiness::Port => self
                .judges
                .push("a readiness probe that only opens a port".into()),
            Readiness::Answer => self.judges.push("the readiness probe".into()),
        }
    }

    fn add_gate(&mut self, gate: &Gate, check: Option<&GateStatus>) {
        let obstacle = check.map_or(Some("it has not been checked"), |check| {
            check.inconclusive.as_deref().or(check.message.as_deref())
        });
        let name = format!("gate {}", gate.name);
        // The numbers after the reason change with each check, and are in `status.gates`.
        match obstacle.and_then(|obstacle| obstacle.split("; ").next()) {
            Some(reason) => self.gaps.push(format!("{name} ({reason})")),
            None => self.judges.push(name),
        }
    }

    fn add_logs(&mut self, check: Option<&GateStatus>, inputs: &RolloutInputs) {
        let obstacle = match check {
            _ if !inputs.logs.are_readable && inputs.workload.is_none() => {
                Some("the operator may read it only with the Helm value workloads.enabled")
            }
            Some(check) => check.inconclusive.as_deref().or(check.message.as_deref()),
            None => return,
        };
        match obstacle {
            Some(reason) => self.gaps.push(format!("the log ({reason})")),
            None => self.judges.push("the log".into()),
        }
        self.warning = check.and_then(|check| check.warning.clone());
    }

    /// A warning comes first, where a reader who looks only for "passed" sees it.
    fn line(&self) -> String {
        match &self.warning {
            Some(warning) => format!("{warning}; {}", self.judges_and_gaps()),
            None => self.judges_and_gaps(),
        }
    }

    fn judges_and_gaps(&self) -> String {
        let (judges, gaps) = (joined(&self.judges, "and"), joined(&self.gaps, "or"));
        match (self.judges.is_empty(), self.gaps.is_empty()) {
            (true, _) => format!("not judged by {gaps}"),
            (false, true) => format!("judged by {judges}"),
            (false, false) => format!("judged by {judges}, but not by {gaps}"),
        }
    }
}

/// Whether the revision was made for a release, and the earlier pod spec is back.
fn is_pod_spec_taken_back(head: &Head, inputs: &RolloutInputs) -> bool {
    let proof = (inputs.code()).and_then(|code| proofs::of_content(head, &head.hash, code));
    head.previous_hash.as_ref() == Some(&head.hash)
        && proof.is_some_and(|proof| proof.at < head.decided_at)
}

fn joined(items: &[String], conjunction: &str) -> String {
    match items {
        [first @ .., last] if !first.is_empty() => {
            format!("{} {conjunction} {last}", first.join(", "))
        }
        _ => items.concat(),
    }
}

/// Says what has judged the published revision, and what could not.
pub(super) fn line(
    config: &DistributedConfig,
    head: &Head,
    inputs: &RolloutInputs,
) -> Option<String> {
    Some(Grounds::of(config, head, inputs)?.line())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        decide::tests::verdicts::{
            comparisons::{OPEN, SUSPECT, checked, gated},
            shop::{Doing, Shop},
        },
        observed::Succession::Surge,
    };

    fn grounds(shop: &Shop, mut inputs: RolloutInputs, probe: Readiness) -> String {
        for row in &mut inputs.pods.rows {
            row.pod.health.probes.readiness = probe;
        }
        let config = DistributedConfig::new("web", shop.spec.clone());
        line(&config, &shop.head, &inputs).unwrap_or_default()
    }

    #[test]
    fn green_says_what_it_rests_on() {
        use Readiness::{Answer, Port, Unprobed};
        const NEW: (&str, Doing) = ("new", Doing::Serving(90));
        let shop = gated(&[NEW, NEW]).observed_for(1);
        let mut bare = Shop::new(Surge, 2).with(&[NEW, NEW]).observed_for(1);
        #[rustfmt::skip]
        let cases = [
            (&shop, checked(&shop, None, 0), Answer, "crashes, the readiness probe and gate errors"),
            (&shop, checked(&shop, None, 0), Port, "crashes, a readiness probe that only opens a port and gate errors"),
            (&shop, checked(&shop, OPEN, 0), Answer, "crashes and the readiness probe, but not by gate errors (why)"),
            (&shop, checked(&shop, SUSPECT, 0), Answer, "crashes and the readiness probe, but not by gate errors (the errors may be a burst)"),
            (&shop, checked(&shop, None, 500), Answer, "crashes and the readiness probe, but not by gate errors (it has not been checked)"),
            (&bare, bare.inputs(), Unprobed, "crashes, but not by readiness (the pods have no probe) or error rates (the pods declare no metrics)"),
        ];
        for (shop, inputs, probe, expected) in cases {
            let message = grounds(shop, inputs, probe);
            assert_eq!(message, format!("judged by {expected}"));
        }
        let mut undone = Shop::new(Surge, 2).with(&[NEW, NEW]).observed_for(1);
        undone.head.previous_hash = Some(undone.head.hash.clone());
        assert_ne!(grounds(&undone, undone.inputs(), Answer), "");
        undone.head.decided_at = undone.inputs().now;
        assert_eq!(grounds(&undone, undone.inputs(), Answer), "");
        let (revision, step) = (bare.head.revision, 0);
        bare.head.rollout_state.health.cure = Some(quorate_crds::Cure { revision, step });
        assert!(grounds(&bare, bare.inputs(), Answer).contains("not by the full bake time"));
        bare.head.restored = Some(1);
        let of_rollback = grounds(&bare, bare.inputs(), Answer);
        assert_eq!(of_rollback, "");
    }
}
