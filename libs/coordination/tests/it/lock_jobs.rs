//! Tests minimum hold times and resumed claims, in virtual time.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use proptest::prelude::*;
use quorate_coordination::{
    Held, Lock, LockError, LockState, Mode, Random, Session, Virtual,
    lock::{LONGEST_MIN_HOLD, MinHold, Ticket, observer_ttl},
};
use quorate_testing::lock::{
    client::{Script, Variant},
    history,
    job::{Job, run_job},
};
use tokio::time::{Instant, sleep};

use crate::support::{
    boxed::{Boxed, boxed},
    cases,
    lease::{SimLease, TTL},
    paused,
    simulation::{FaultProfile, Link, Simulation},
};

const PERIOD: Duration = Duration::from_secs(60);

type TestLock = Lock<Boxed<LockState>>;

/// Starts processes whose wall clocks agree.
struct Pods {
    lease: SimLease,
    clock: Virtual,
    random: Arc<Random>,
}

impl Pods {
    fn new() -> Self {
        Self {
            lease: SimLease::new(),
            clock: Virtual::default(),
            random: Arc::new(Random::from_seed("pods")),
        }
    }

    fn start(&self, pod: &str) -> TestLock {
        let session = Session::with(pod, Arc::new(self.clock), Arc::clone(&self.random));
        Lock::new(boxed(self.lease.register.clone()), session, "n/l", TTL).unwrap()
    }

    async fn is_free(&self) -> bool {
        let held = self.start("other").try_acquire(Mode::Exclusive).await;
        match held {
            Ok(held) => held.release().await.is_ok(),
            Err(_) => false,
        }
    }
}

async fn run_once(lock: &TestLock, time: Duration) -> Held<Boxed<LockState>> {
    let acquired = lock.acquire_with_min_hold(MinHold::new(time).unwrap(), Some(Duration::ZERO));
    acquired.await.unwrap()
}

#[tokio::test(start_paused = true)]
async fn a_min_hold_outlasts_every_end_of_its_holder() {
    let day = Duration::from_secs(86_400);
    for end in ["release", "drop", "proven end", "silence"] {
        let (pods, began) = (Pods::new(), Instant::now());
        let (lock, operator) = (pods.start("job"), pods.start("operator"));
        let held = run_once(&lock, day).await;
        sleep(TTL).await;
        let claim = held.claim().to_owned();
        match end {
            "release" => held.release().await.unwrap(),
            "drop" => drop(held),
            _ => held.abandon(),
        }
        if end == "proven end" {
            operator.release_ended(&claim).await.unwrap();
        } else if end == "silence" {
            let waited = operator.acquire(Mode::Exclusive, Some(TTL * 2)).await;
            assert!(waited.is_err());
        }
        tokio::time::sleep_until(began + day - Duration::from_secs(1)).await;
        assert!(pods.lease.state().holders.is_empty(), "{end}");
        let busy = lock.try_acquire(Mode::Exclusive).await.err().unwrap();
        let expected = "job (minimum hold until 1970-01-02T00:00:01Z)";
        assert!(busy.to_string().contains(expected), "{end}: {busy}");
        assert!(!operator.expire_min_hold().await.unwrap());
        sleep(Duration::from_secs(2)).await;
        assert!(pods.is_free().await, "{end}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_waiter_is_granted_when_the_min_hold_ends() {
    let (pods, began) = (Pods::new(), Instant::now());
    let (held, waiter) = (run_once(&pods.start("job"), PERIOD).await, pods.start("b"));
    let release = async {
        sleep(TTL).await;
        held.release().await.unwrap();
        // This is all that an older client or client-go understands.
        let foreign = pods.lease.state().foreign.unwrap();
        assert!((45..=47).contains(&foreign.ttl.as_secs()), "{foreign:?}");
    };
    let (next, ()) = tokio::join!(waiter.acquire(Mode::Exclusive, None), release);
    let took = began.elapsed();
    assert!(
        next.is_ok() && (60..62).contains(&took.as_secs()),
        "{took:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_served_or_revoked_min_hold_leaves_nothing() {
    let pods = Pods::new();
    let held = run_once(&pods.start("job"), PERIOD).await;
    sleep(PERIOD * 2).await;
    held.release().await.unwrap();
    assert!(pods.lease.state().is_free());
    let held = run_once(&pods.start("job"), LONGEST_MIN_HOLD).await;
    let admin = pods.start("admin");
    admin.force_release(held.claim()).await.unwrap();
    assert!(pods.lease.state().is_free());
    assert!(MinHold::new(LONGEST_MIN_HOLD + TTL).is_err());
}

#[tokio::test(start_paused = true)]
async fn a_grant_that_nobody_used_has_no_min_hold() {
    let pods = Pods::new();
    let held = pods.start("a").try_acquire(Mode::Exclusive).await.unwrap();
    let lock = pods.start("job");
    let mut waiting = Box::pin(lock.acquire_with_min_hold(MinHold::new(PERIOD).unwrap(), None));
    assert!(tokio::time::timeout(TTL, &mut waiting).await.is_err());
    held.release().await.unwrap();
    // The waiter is not polled any more, as if it had died.
    let (next, began) = (pods.start("b"), Instant::now());
    next.acquire(Mode::Exclusive, None).await.unwrap();
    assert!(began.elapsed() < observer_ttl(TTL));
}

#[tokio::test(start_paused = true)]
async fn only_its_ticket_and_pod_resume_a_claim() {
    for mode in [
        Mode::Exclusive,
        Mode::Shared,
        Mode::Permits { take: 2, of: 3 },
    ] {
        let (pods, elsewhere) = (Pods::new(), Pods::new());
        elsewhere.random.bits();
        let first = pods.start("web");
        let held = first.try_acquire(mode).await.unwrap();
        let (text, token) = (held.ticket().to_string(), held.token());
        let (ticket, slots) = (Ticket::parse(&text).unwrap(), held.slots().to_vec());
        assert!(!format!("{:?}", pods.lease.state()).contains(&text[..20]));
        held.abandon();
        let unrelated = elsewhere.start("web").try_acquire(mode).await.unwrap();
        let second = pods.start("web");
        for (lock, ticket) in [
            (&first, &ticket),
            (&pods.start("another-pod"), &ticket),
            (&second, &unrelated.ticket()),
        ] {
            let refused = lock.resume(ticket).await;
            assert!(matches!(refused, Err(LockError::NoSuchClaim { .. })));
        }
        let held = second.resume(&ticket).await.unwrap();
        assert_eq!((held.token(), held.slots()), (token, &slots[..]));
        let waiter = pods.start("web");
        let waited = waiter.acquire(Mode::Exclusive, Some(TTL * 3)).await;
        assert!(waited.is_err() && !held.valid_for().is_zero());
        held.release().await.unwrap();
        assert!(pods.start("web").resume(&ticket).await.is_err());
        assert!(pods.is_free().await);
    }
}

/// Runs a job on three replicas, with faults. Returns the simulation, and the number of
/// resumptions.
fn play(seed: u64, min_hold: Duration) -> (Arc<Simulation>, usize) {
    paused().block_on(async {
        let simulation = Simulation::new(FaultProfile {
            faults: 8,
            latency: Duration::from_millis(30),
            limit: TTL / 5,
            cut: TTL * 2,
            checks_versions: true,
            fenced: true,
        });
        let clock = Virtual::default();
        let replica = async |who: &str| {
            let random = Arc::new(Random::from_seed(&format!("{seed} {who}")));
            let start = || {
                let session = Session::with(who, Arc::new(clock), Arc::clone(&random));
                let link = boxed(Link::new(&simulation, &random.id()));
                Lock::new(link, session, "n/l", TTL).unwrap()
            };
            let script = Script {
                who: who.to_owned(),
                ttl: TTL,
                modes: Vec::new(),
                cycles: 20,
                hold: TTL,
                pause: TTL,
                rate: 1.0,
                variant: Variant::Right,
            };
            let job = Job { script, min_hold };
            Box::pin(run_job(start, &job, &random, &*simulation)).await
        };
        let resumed = join_all(["a", "b", "c"].map(replica)).await;
        (Arc::clone(&simulation), resumed.iter().sum())
    })
}

proptest! {
    #![proptest_config(cases(64))]

    #[test]
    fn jobs_run_once_a_period_despite_faults(seed: u64, has_min_hold: bool) {
        let min_hold = PERIOD * u32::from(has_min_hold);
        let (simulation, _) = play(seed, min_hold);
        let (grants, versions) = (history::grants(&simulation.events()), simulation.versions());
        prop_assert_eq!(history::min_hold(&grants, min_hold), Ok(()));
        prop_assert_eq!(history::exclusion(&grants), Ok(()));
        prop_assert_eq!(history::succession(&grants), Ok(()));
        prop_assert_eq!(history::versions(&versions), Ok(()));
        prop_assert_eq!(history::shown(&grants, &versions), Ok(()));
        prop_assert_eq!(history::token_order(&grants, &versions), Ok(()));
        prop_assert_eq!(simulation.check_validity(), Ok(()));
    }
}

#[test]
fn a_job_without_a_min_hold_is_detected() {
    let grants = |simulation: &Simulation| history::grants(&simulation.events());
    let (without, _) = play(0, Duration::ZERO);
    assert!(history::min_hold(&grants(&without), PERIOD).is_err());
    let (with, resumed) = play(0, PERIOD);
    assert!(grants(&with).len() > 2 && resumed > 0);
}
