//! Replays rollouts of noisy applications, and counts how many are rolled back.

use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};

use super::*;

/// The rollouts of each row.
const ROLLOUTS: usize = 500;

/// The checks in a deadline, and in an observation period.
const DEADLINE: u32 = 120;
const OBSERVATION: u32 = 60;

/// What a row of the replay draws its rollouts from.
#[derive(Clone, Copy, Debug)]
struct Model {
    is_default: bool,
    /// The checks in the bake time.
    checks: u32,
    /// The fewest and the most requests of a pod in a second.
    rates: (f64, f64),
    /// The share of the requests that the change breaks.
    errors: f64,
    /// The share that it answers with 404.
    refusals: f64,
    disturbance: Disturbance,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Disturbance {
    None,
    /// A scanner asks one pod or all for up to 20 missing pages a second, for up to two minutes.
    Scanner,
    /// All requests of all pods fail for up to two minutes, in the bake time or after it.
    Outage,
    /// The canary gets no requests while the old pods exist.
    LongConnections,
}

const BUSY: Model = Model {
    is_default: true,
    checks: 12,
    rates: (10.0, 200.0),
    errors: 0.0,
    refusals: 0.0,
    disturbance: Disturbance::None,
};

const OWN_GATE: Model = Model {
    is_default: false,
    ..BUSY
};

/// The quietest pod gets twenty requests in a minute.
const QUIET: Model = Model {
    rates: (1.0 / 3.0, 2.0),
    ..BUSY
};

struct Dice(TestRng);

impl Dice {
    fn chance(&mut self) -> f64 {
        f64::from(self.0.next_u32()) / f64::from(u32::MAX)
    }

    fn below(&mut self, limit: u32) -> u32 {
        self.0.next_u32() % limit
    }

    /// How many events fit into `length`, if `gap` turns a chance into the distance between two.
    fn events(&mut self, length: f64, gap: impl Fn(f64) -> f64) -> u32 {
        let (mut events, mut passed) = (0, gap(self.chance()));
        while passed <= length {
            (events, passed) = (events + 1, passed + gap(self.chance()));
        }
        events
    }

    /// A number of requests: one by one if they are few, and otherwise within half of the mean.
    #[allow(
        clippy::cast_possible_truncation,
        clippy::cast_sign_loss,
        reason = "a small count"
    )]
    fn requests(&mut self, mean: f64) -> u32 {
        if mean < 50.0 {
            self.events(mean, |chance| -chance.ln())
        } else {
            (mean * (0.5 + self.chance())) as u32
        }
    }

    /// How many of some requests fail. Their gaps are geometric, which spares a draw for each.
    fn failures(&mut self, requests: u32, share: f64) -> u32 {
        if share >= 1.0 {
            return requests;
        }
        let gap = |chance: f64| (chance.ln() / (-share).ln_1p()).floor() + 1.0;
        if share > 0.0 {
            self.events(f64::from(requests), gap)
        } else {
            0
        }
    }
}

/// Replays one rollout, whose bake time a suspect gate prolongs. The default gate goes on after it.
///
/// Up to 2 % of the requests fail. That share differs by half between pods and between intervals.
/// One interval in 50 begins a burst of up to 50 % in one pod, and one in 20 has a partial outage
/// of all. A pod that starts fails half its requests for up to 30 s.
fn is_rolled_back(dice: &mut Dice, model: Model) -> bool {
    let (fewest, most) = model.rates;
    let rate = 5.0 * fewest * (most / fewest).powf(dice.chance());
    let usual = 0.02 * dice.chance();
    let own = [(); 3].map(|()| usual * (0.5 + dice.chance()));
    let cold_checks = if model.is_default { dice.below(7) } else { 0 };
    let begins = dice.below(2 * model.checks);
    let disturbed = begins..=begins + dice.below(24);
    let (scanned, scans) = (dice.below(4), 100.0 * dice.chance());
    let (mut replay, mut bursts) = (Replay::new(model.is_default), [0.0; 3]);
    let (mut check, mut last_check) = (0, model.checks + DEADLINE);
    while check <= last_check {
        let is_now = |kind| model.disturbance == kind && disturbed.contains(&check);
        let outage = match dice.chance() {
            _ if is_now(Disturbance::Outage) => 1.0,
            ..0.05 => 0.3 * dice.chance(),
            _ => 0.0,
        };
        let more = [0, 1, 2].map(|pod: u8| {
            let (index, is_canary) = (usize::from(pod), pod == 0);
            let mut burst = std::mem::take(&mut bursts[index]);
            if dice.chance() < 0.02 {
                burst = 0.5 * dice.chance();
                bursts[index] = if dice.chance() < 0.5 { burst } else { 0.0 };
            }
            let mut share = own[index] * (0.5 + dice.chance()) + burst + outage;
            if is_canary {
                share += model.errors + if check < cold_checks { 0.5 } else { 0.0 };
            }
            let is_idle = model.disturbance == Disturbance::LongConnections
                && is_canary
                && replay.has_old_pods;
            let requests = if is_idle { 0 } else { dice.requests(rate) };
            let errors = dice.failures(requests, share);
            let lost = if is_canary { model.refusals } else { 0.0 };
            let refusals = dice.failures(requests - errors, lost);
            let is_scanned = is_now(Disturbance::Scanner) && [pod.into(), 3].contains(&scanned);
            let scans = if is_scanned { dice.requests(scans) } else { 0 };
            [requests - errors - refusals, 0, refusals + scans, errors]
        });
        match replay.serve(more) {
            Err(GateError::Worse(_)) => return true,
            Err(GateError::Suspect(_) | GateError::Failing(_)) => {}
            _ if check < model.checks || !replay.has_old_pods => {}
            _ if model.is_default => {
                (replay.has_old_pods, last_check) = (false, check + OBSERVATION);
            }
            _ => return false,
        }
        check += 1;
    }
    false
}

/// Replays the rollouts of each row, of which the allowed number must be rolled back.
fn replay(rows: &[(&str, Model, std::ops::RangeInclusive<usize>)]) {
    let is_missed = |(name, model, allowed): &&(_, Model, std::ops::RangeInclusive<usize>)| {
        let mut dice = Dice(TestRng::from_seed(
            RngAlgorithm::XorShift,
            b"seed of a replay",
        ));
        let rolled_back = (0..ROLLOUTS)
            .filter(|_| is_rolled_back(&mut dice, *model))
            .count();
        println!("{name}: {rolled_back} of {ROLLOUTS}");
        !allowed.contains(&rolled_back)
    };
    let missed: Vec<_> = rows.iter().filter(is_missed).collect();
    assert!(missed.is_empty(), "{missed:?}");
}

#[test]
fn noise_passes() {
    let with = |disturbance, model| Model {
        disturbance,
        ..model
    };
    #[rustfmt::skip]
    let rows = [
        ("own gate", OWN_GATE),
        ("own gate, five minutes", Model { checks: 60, ..OWN_GATE }),
        ("own gate, quiet", Model { is_default: false, ..QUIET }),
        ("busy", BUSY),
        ("quiet", QUIET),
        ("busy, scanner", with(Disturbance::Scanner, BUSY)),
        ("quiet, scanner", with(Disturbance::Scanner, QUIET)),
        ("busy, outage", with(Disturbance::Outage, BUSY)),
        ("quiet, outage", with(Disturbance::Outage, QUIET)),
        ("long connections", with(Disturbance::LongConnections, BUSY)),
    ];
    replay(&rows.map(|(name, model)| (name, model, 0..=5)));
}

#[test]
fn added_errors_do_not_pass() {
    let disturbance = Disturbance::LongConnections;
    #[rustfmt::skip]
    let rows = [
        ("own gate, 5 %", Model { errors: 0.05, ..OWN_GATE }, 475..=ROLLOUTS),
        ("busy, 30 %", Model { errors: 0.3, ..BUSY }, 475..=ROLLOUTS),
        ("busy, all", Model { errors: 1.0, ..BUSY }, 495..=ROLLOUTS),
        ("quiet, all", Model { errors: 1.0, ..QUIET }, 495..=ROLLOUTS),
        ("busy, all 404", Model { refusals: 1.0, ..BUSY }, 495..=ROLLOUTS),
        ("quiet, all 404", Model { refusals: 1.0, ..QUIET }, 495..=ROLLOUTS),
        ("long connections, all", Model { errors: 1.0, disturbance, ..BUSY }, 495..=ROLLOUTS),
        ("quiet long connections, all", Model { errors: 1.0, disturbance, ..QUIET }, 495..=ROLLOUTS),
    ];
    replay(&rows);
}
