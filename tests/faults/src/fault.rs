//! The kinds of faults, and which of them a round has. Pure.

use std::fmt;

use clap::ValueEnum;
use quorate_coordination::Random;

/// The number of rounds in which each fault occurs once.
pub const CYCLE: usize = 13;

/// A fault. docs/development/faults.md describes each. They are sorted by [`Layer`].
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, ValueEnum)]
pub enum Fault {
    LeaderKilled,
    LeaderStopped,
    PodsKilled,
    PodsStopped,
    PodReplaced,
    ClocksStep,
    DiskFull,
    DiskReadOnly,
    ObjectsDeleted,
    RightsRevoked,
    MinorityLost,
    MajorityLost,

    RequestsFail,
    RepliesLost,
    SlowApi,
    Partition,
    TokensExpired,
    WatchesCut,
    WatchesExpired,
    WatchesStale,
    EventsDuplicated,

    ApiServerKilled,
    ApiServersKilled,
    ApiServersStalled,
    EtcdLeaderKilled,
    EtcdLeaderStopped,
    EtcdKilled,
    EtcdFull,
    EtcdRestored,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Layer {
    Workload,
    Network,
    ControlPlane,
}

impl Fault {
    pub fn layer(self) -> Layer {
        if self < Self::RequestsFail {
            Layer::Workload
        } else if self < Self::ApiServerKilled {
            Layer::Network
        } else {
            Layer::ControlPlane
        }
    }
}

impl fmt::Display for Fault {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.to_possible_value().ok_or(fmt::Error)?.get_name())
    }
}

/// Returns at most one fault of each layer. Each cycle shuffles them into other combinations.
pub fn of_round(seed: &str, round: usize) -> Vec<Fault> {
    let random = Random::from_seed(&format!("{seed} {}", round / CYCLE));
    let draw = |layer| {
        let all = Fault::value_variants().iter().copied();
        let mut deck: Vec<_> = all.filter(|one| one.layer() == layer).map(Some).collect();
        deck.resize(CYCLE, None);
        deck.sort_by_cached_key(|_| random.bits());
        deck[round % CYCLE]
    };
    let layers = [Layer::Workload, Layer::Network, Layer::ControlPlane];
    layers.into_iter().filter_map(draw).collect()
}

/// Returns the chosen faults of a round. Those of the control plane take turns, because each of
/// them needs a working one.
pub fn chosen_for_round(chosen: &[Fault], round: usize) -> Vec<Fault> {
    let (outages, mut faults): (Vec<Fault>, Vec<Fault>) =
        (chosen.iter()).partition(|fault| fault.layer() == Layer::ControlPlane);
    faults.extend(outages.iter().cycle().nth(round));
    faults
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn chosen_outages_take_turns() {
        use Fault::{ApiServerKilled, DiskFull, EtcdFull};
        for (round, outage) in [EtcdFull, ApiServerKilled, EtcdFull]
            .into_iter()
            .enumerate()
        {
            let faults = chosen_for_round(&[EtcdFull, DiskFull, ApiServerKilled], round);
            assert_eq!(faults, [DiskFull, outage]);
        }
        assert_eq!(chosen_for_round(&[DiskFull], 1), [DiskFull]);
    }

    #[test]
    fn each_cycle_has_all_faults_in_a_new_order() {
        let cycle = |first| -> Vec<_> {
            (first..first + CYCLE)
                .flat_map(|round| of_round("7", round))
                .collect()
        };
        let mut second = cycle(CYCLE);
        assert_ne!(cycle(0), second);
        second.sort();
        assert_eq!(second, Fault::value_variants());
    }
}
