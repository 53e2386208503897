//! Checks histories of clients that compete for a lock, in virtual time and with faults. Known
//! kinds of defects must be detected.

use std::{sync::Arc, time::Duration};

use proptest::prelude::*;
use quorate_coordination::{Lock, LockError, Mode, Random, Session};
use quorate_testing::lock::{
    client::{Script, Variant, run_client},
    history::{self, Event},
};
use tokio::time::{sleep, timeout};

use crate::support::{
    boxed::boxed,
    cases, paused,
    simulation::{FaultProfile, Link, Simulation, Skewed},
};

const TTL: Duration = Duration::from_secs(15);
/// The tolerated drift of a clock.
const DRIFT: f64 = 0.05;
/// The time limit of a history. Each cycle may have to wait for the TTLs of dead holders and dead
/// waiters.
const BOUND: Duration = Duration::from_secs(3 * 3600);

#[derive(Clone, Debug)]
struct Plan {
    seed: u64,
    clients: usize,
    faults: usize,
    /// The largest drift of the clocks.
    drift: f64,
    crashes: bool,
    modes: Vec<Mode>,
    variant: Variant,
    checks_versions: bool,
    fenced: bool,
}

impl Plan {
    /// A plan with faults and correct clients.
    fn of_seed(seed: u64) -> Self {
        Self {
            seed,
            clients: 4,
            faults: 8,
            drift: DRIFT,
            crashes: true,
            modes: vec![Mode::Exclusive],
            variant: Variant::Right,
            checks_versions: true,
            fenced: true,
        }
    }
}

/// Runs a plan. Returns the simulation, and whether all clients finished.
fn play(plan: &Plan) -> (Arc<Simulation>, bool) {
    paused().block_on(async {
        let profile = FaultProfile {
            faults: plan.faults,
            latency: Duration::from_millis(30),
            limit: TTL / 5,
            cut: TTL * 2,
            checks_versions: plan.checks_versions,
            fenced: plan.fenced,
        };
        let simulation = Simulation::new(profile);
        let tasks: Vec<_> = (0..plan.clients)
            .map(|n| tokio::spawn(client(Arc::clone(&simulation), plan.clone(), n)))
            .collect();
        let all = async {
            for task in tasks {
                task.await.unwrap();
            }
        };
        let ended = timeout(BOUND, all).await.is_ok();
        (simulation, ended)
    })
}

/// Runs a client that restarts twice under another name.
async fn client(simulation: Arc<Simulation>, plan: Plan, number: usize) {
    for life in 0..3 {
        let who = format!("c{number}-{life}");
        let random = Arc::new(Random::from_seed(&format!("{} {who}", plan.seed)));
        let rate = 1.0 + plan.drift * (2.0 * random.fraction() - 1.0);
        // Half of the clocks have the largest drift.
        let rate = if random.bits().is_multiple_of(2) {
            rate
        } else {
            1.0 + plan.drift.copysign(rate - 1.0)
        };
        let session = Session::with(
            &who,
            Arc::new(Skewed::new(rate, &random)),
            Arc::clone(&random),
        );
        let link = Link::new(&simulation, &format!("{} {who}", plan.seed));
        let lock = Lock::new(boxed(link.clone()), session, "n/l", TTL).unwrap();
        let lock = lock.with_mailboxes(link.clone());
        let script = Script {
            who,
            ttl: TTL,
            modes: plan.modes.clone(),
            cycles: 3,
            hold: TTL * 2,
            pause: TTL,
            rate,
            variant: plan.variant,
        };
        let crash = async {
            if !plan.crashes {
                std::future::pending::<()>().await;
            }
            sleep(random.up_to(TTL * 20)).await;
            link.kill();
        };
        tokio::select! {
            biased;
            () = crash => {}
            played = run_client(&lock, &script, &random, &*simulation) => assert_eq!(played, Ok::<(), LockError>(())),
        }
    }
}

/// Checks everything that must hold regardless of the clocks.
fn check_tokens(simulation: &Simulation) -> Result<(), String> {
    let (grants, versions) = (history::grants(&simulation.events()), simulation.versions());
    history::versions(&versions)?;
    history::tokens(&grants)?;
    history::shown(&grants, &versions)?;
    check_token_order(simulation)?;
    check_writes(simulation)
}

fn check_token_order(simulation: &Simulation) -> Result<(), String> {
    let grants = history::grants(&simulation.events());
    history::token_order(&grants, &simulation.versions())
}

fn check_writes(simulation: &Simulation) -> Result<(), String> {
    let events = simulation.events();
    let accepted = events.iter().filter_map(|event| match event {
        Event::Wrote {
            claim,
            accepted: true,
            ..
        } => Some(claim.as_str()),
        _ => None,
    });
    history::no_stale_writes(&accepted.collect::<Vec<_>>(), &simulation.versions())
}

fn check_rejections(simulation: &Simulation) -> Result<(), String> {
    let events = simulation.events();
    history::no_valid_holder_rejected(&history::grants(&events), &events)
}

fn check(simulation: &Simulation) -> Result<(), String> {
    check_tokens(simulation)?;
    check_exclusion(simulation)?;
    simulation.check_validity()?;
    check_rejections(simulation)?;
    history::succession(&history::grants(&simulation.events()))
}

fn modes() -> impl Strategy<Value = Vec<Mode>> {
    prop_oneof![
        3 => Just(vec![Mode::Exclusive]),
        1 => Just(vec![Mode::Exclusive, Mode::Shared, Mode::Shared]),
        1 => Just(vec![Mode::Permits { take: 1, of: 3 }, Mode::Permits { take: 2, of: 3 }, Mode::Permits { take: 3, of: 3 }]),
        1 => Just(vec![Mode::Permits { take: 1, of: 2 }, Mode::Permits { take: 1, of: 3 }]),
    ]
}

proptest! {
    #![proptest_config(cases(64))]

    #[test]
    fn locks_stay_exclusive_and_live_despite_faults(
        seed in any::<u64>(), clients in 2..7_usize, faults in 0..25_usize, crashes in any::<bool>(), modes in modes()
    ) {
        let (simulation, ended) = play(&Plan { clients, faults, crashes, modes, ..Plan::of_seed(seed) });
        prop_assert_eq!(check(&simulation), Ok(()));
        prop_assert!(ended, "a client still waits after {} h: {:#?}", BOUND.as_secs() / 3600, simulation.versions().last());
        prop_assert!(crashes || !history::grants(&simulation.events()).is_empty());
    }

    #[test]
    fn tokens_rise_whatever_the_clocks_do(
        seed in any::<u64>(), drift in 0.1..0.9, modes in modes()
    ) {
        let (simulation, _) = play(&Plan { drift, modes, ..Plan::of_seed(seed) });
        prop_assert_eq!(check_tokens(&simulation), Ok(()));
    }
}

/// Checks that one of many histories violates the check.
fn assert_detected(plan: impl Fn(u64) -> Plan, check: impl Fn(&Simulation) -> Result<(), String>) {
    let found =
        (0..400).find_map(|seed| check(&play(&plan(seed)).0).err().map(|wrong| (seed, wrong)));
    let (seed, wrong) = found.expect("no violation was detected");
    println!("seed {seed}: {}", wrong.lines().next().unwrap_or_default());
}

fn check_exclusion(simulation: &Simulation) -> Result<(), String> {
    history::exclusion(&history::grants(&simulation.events()))
}

#[test]
fn unchecked_versions_are_detected() {
    assert_detected(
        |seed| Plan {
            checks_versions: false,
            ..Plan::of_seed(seed)
        },
        check_tokens,
    );
    assert_detected(
        |seed| Plan {
            checks_versions: false,
            ..Plan::of_seed(seed)
        },
        check_exclusion,
    );
}

#[test]
fn stealing_from_a_live_holder_is_detected() {
    assert_detected(
        |seed| Plan {
            variant: Variant::Thief,
            ..Plan::of_seed(seed)
        },
        check_exclusion,
    );
}

#[test]
fn a_holder_ttl_without_a_margin_is_detected() {
    assert_detected(
        |seed| Plan {
            variant: Variant::WholeTtl,
            ..Plan::of_seed(seed)
        },
        check_exclusion,
    );
}

#[test]
fn a_ttl_counted_from_the_reply_is_detected() {
    assert_detected(
        |seed| Plan {
            variant: Variant::SinceNews,
            ..Plan::of_seed(seed)
        },
        check_exclusion,
    );
}

#[test]
fn clock_drift_beyond_the_limit_is_detected() {
    assert_detected(
        |seed| Plan {
            drift: 0.4,
            ..Plan::of_seed(seed)
        },
        check_exclusion,
    );
}

#[test]
fn late_writes_land_without_a_fencing_token() {
    assert_detected(
        |seed| Plan {
            fenced: false,
            ..Plan::of_seed(seed)
        },
        check_writes,
    );
}

fn defective(variant: Variant, mode: Mode) -> impl Fn(u64) -> Plan {
    move |seed| Plan {
        variant,
        modes: vec![mode],
        ..Plan::of_seed(seed)
    }
}

#[test]
fn a_fence_with_useless_tokens_is_detected() {
    assert_detected(
        defective(Variant::ConstantToken, Mode::Exclusive),
        check_writes,
    );
}

#[test]
fn several_tokens_in_a_shared_period_are_detected() {
    let plan = defective(Variant::OwnToken, Mode::Shared);
    assert_detected(&plan, check_token_order);
    assert_detected(&plan, check_rejections);
}

#[test]
fn a_single_maximum_does_not_fence_a_semaphore() {
    let permit = Mode::Permits { take: 1, of: 3 };
    assert_detected(defective(Variant::NoSlots, permit), check_rejections);
}

#[test]
fn swapped_tokens_of_two_waiters_are_detected() {
    let (simulation, _) = play(&Plan {
        faults: 0,
        crashes: false,
        ..Plan::of_seed(0)
    });
    let grants = history::grants(&simulation.events());
    let waited = grants.windows(2).find(|pair| pair[1].asked < pair[0].from);
    let mut pair = waited.unwrap().to_vec();
    (pair[0].token, pair[1].token) = (pair[1].token, pair[0].token);
    assert!(history::succession(&pair).is_err());
    assert!(history::token_order(&pair, &simulation.versions()).is_err());
}

#[test]
fn a_rejection_of_the_last_write_is_detected() {
    let (simulation, _) = play(&Plan {
        faults: 0,
        crashes: false,
        ..Plan::of_seed(0)
    });
    let mut events = simulation.events();
    let grants = history::grants(&events);
    let last = events.iter_mut().find_map(|event| match event {
        Event::Wrote {
            claim,
            accepted,
            at,
            ..
        } if grants.iter().any(|g| g.claim == *claim && g.until == *at) => Some(accepted),
        _ => None,
    });
    *last.unwrap() = false;
    assert!(history::no_valid_holder_rejected(&grants, &events).is_err());
}

/// A plan with so many holders that they combine their renewals.
fn crowd(seed: u64) -> Plan {
    let modes = vec![Mode::Permits { take: 1, of: 12 }];
    Plan {
        clients: 20,
        faults: 3,
        modes,
        ..Plan::of_seed(seed)
    }
}

proptest! {
    #![proptest_config(cases(4))]

    #[test]
    fn relayed_renewals_are_safe_despite_faults(seed: u64) {
        let (simulation, ended) = play(&crowd(seed));
        prop_assert_eq!(check(&simulation), Ok(()));
        prop_assert!(ended);
        prop_assert!(simulation.versions().iter().any(|seen| seen.state.relay.is_some()));
    }
}

#[test]
fn anonymous_claims_are_safe_despite_faults() {
    let modes = vec![Mode::Permits { take: 1, of: 3 }];
    let (simulation, ended) = play(&Plan {
        clients: 56,
        modes,
        ..crowd(0)
    });
    assert_eq!(check(&simulation), Ok(()));
    assert!(ended);
    let versions = simulation.versions();
    let mut holders = versions.iter().flat_map(|seen| &seen.state.holders);
    assert!(holders.any(|holder| holder.claim.is_anonymous()));
}

#[test]
fn a_validity_beyond_the_heartbeat_is_detected() {
    let variant = Variant::WholeTtl;
    assert_detected(
        |seed| Plan {
            variant,
            ..crowd(seed)
        },
        Simulation::check_validity,
    );
}
