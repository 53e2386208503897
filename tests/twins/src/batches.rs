//! Divides the scenarios of a run among control planes, since a stopped operator or API server is
//! away for all workloads.

use crate::scenario::{Event, Scenario, SharedOutage};

/// The number of control planes with an outage that run at once.
const MOST_AT_ONCE: usize = 4;

/// The scenarios of one control plane.
pub struct Batch {
    pub scenarios: Vec<Scenario>,
    /// With an outage, all of them run at once.
    pub outage: Option<SharedOutage>,
}

/// Returns the rounds of a run, which follow each other. The batches of a round run together.
pub fn rounds(scenarios: impl Iterator<Item = Scenario>, at_once: usize) -> Vec<Vec<Batch>> {
    let (with_outage, others): (Vec<_>, Vec<_>) =
        scenarios.partition(|scenario| scenario.api_outage().is_some());
    let (stopping, others) = (others.into_iter()).partition(|one| one.has(Event::OperatorStop));
    let mut first = Vec::new();
    for scenarios in [others, stopping] {
        let outage = None;
        first.push(Batch { scenarios, outage });
    }
    first.retain(|batch| !batch.scenarios.is_empty());

    let mut rounds: Vec<Vec<Batch>> = Vec::new();
    for batch in by_outage(with_outage, at_once) {
        let has_room = |round: &&mut Vec<Batch>| {
            let taken: usize = round.iter().map(|other| other.scenarios.len()).sum();
            round.len() < MOST_AT_ONCE && taken + batch.scenarios.len() <= at_once
        };
        match rounds.iter_mut().find(has_room) {
            Some(round) => round.push(batch),
            None => rounds.push(vec![batch]),
        }
    }
    rounds.insert(0, first);
    rounds
}

fn by_outage(scenarios: Vec<Scenario>, at_once: usize) -> Vec<Batch> {
    let mut batches: Vec<Batch> = Vec::new();
    for scenario in scenarios {
        let outage = scenario.api_outage().map(|outage| outage.shared);
        let fits = |batch: &&mut Batch| batch.outage == outage && batch.scenarios.len() < at_once;
        if let Some(batch) = batches.iter_mut().find(fits) {
            batch.scenarios.push(scenario);
        } else {
            let scenarios = vec![scenario];
            batches.push(Batch { scenarios, outage });
        }
    }
    batches
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::draw::scenario;

    #[test]
    fn a_round_has_no_more_outages_than_may_run_at_once() {
        let sizes = |at_once| -> Vec<Vec<usize>> {
            let seeds = [4].into_iter().chain((60_000_000_000..).take(30));
            let all = rounds(seeds.map(scenario), at_once);
            let size = |batch: &Batch| batch.scenarios.len();
            (all.iter().map(|round| round.iter().map(size).collect())).collect()
        };
        assert_eq!(sizes(30), [vec![1], vec![10, 10, 10]]);
        assert_eq!(sizes(25), [vec![1], vec![10, 10], vec![10]]);
    }
}
