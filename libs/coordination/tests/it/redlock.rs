//! Tests `RedLock` over simulated clusters in virtual time: its guarantees, and histories with
//! faults. Defects must be detected.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    time::Duration,
};

use proptest::prelude::*;
use quorate_coordination::{
    Mode, Random, RedLock, RedLockError, Session,
    lock::{holder_ttl, observer_ttl},
    redlock::MemberState,
};
use quorate_testing::lock::history::{self, Event, Grant};
use tokio::time::{Instant, sleep, timeout};

use crate::support::{cases, paused, simulation::Skewed};

pub type Cluster = crate::support::clusters::Cluster<MemberState>;
pub type Link = crate::support::clusters::Link<MemberState>;

pub const TTL: Duration = Duration::from_secs(10);

pub fn clusters(count: usize) -> Vec<Cluster> {
    let random = Arc::new(Random::from_seed("clusters"));
    (0..count)
        .map(|_| Cluster::new(MemberState::default(), &random))
        .collect()
}

fn participant(clusters: &[Cluster], name: &str, rate: f64) -> (RedLock<Link>, Arc<AtomicBool>) {
    let (random, cut) = (
        Arc::new(Random::from_seed(name)),
        Arc::new(AtomicBool::new(false)),
    );
    let session = Session::with(name, Arc::new(Skewed::new(rate, &random)), random);
    let link = |(number, cluster): (usize, &Cluster)| {
        (
            format!("cluster-{number}"),
            Link {
                cluster: cluster.clone(),
                cut: Arc::clone(&cut),
            },
        )
    };
    (
        RedLock::new(
            clusters.iter().enumerate().map(link).collect(),
            session,
            "n/l",
            TTL,
        )
        .unwrap(),
        cut,
    )
}

fn lock(clusters: &[Cluster], name: &str) -> RedLock<Link> {
    participant(clusters, name, 1.0).0
}

#[tokio::test(start_paused = true)]
async fn redlock_has_one_holder_and_rising_tokens() {
    let clusters = clusters(3);
    let (a, b) = (lock(&clusters, "a"), lock(&clusters, "b"));
    a.create().await.unwrap();
    let held = a.try_acquire().await.unwrap();
    assert!(held.valid_for() + Duration::from_millis(100) > holder_ttl(TTL));
    let error = b.acquire(Some(Duration::from_secs(1))).await.err().unwrap();
    assert!(
        matches!(&error, RedLockError::Busy { by, .. } if by == "a"),
        "{error}"
    );
    let first = held.token();
    held.release().await.unwrap();
    let second = b
        .acquire(Some(Duration::from_secs(1)))
        .await
        .unwrap()
        .token();
    assert!(second > first && first > 0, "{first}, {second}");
    let error = b.create().await.err().unwrap().to_string();
    assert!(error.contains("exists already"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn the_creation_waits_for_a_late_member() {
    for (seconds, is_created) in [(2, true), (20, false)] {
        let clusters = clusters(3);
        clusters[2].set_down(true);
        let comes_back = async {
            sleep(Duration::from_secs(seconds)).await;
            clusters[2].set_down(false);
        };
        let lock = lock(&clusters, "a");
        let (created, ()) = tokio::join!(lock.create(), comes_back);
        assert_eq!(created.is_ok(), is_created, "{created:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn redlock_survives_the_loss_of_a_minority_only() {
    let clusters = clusters(5);
    let lock = lock(&clusters, "a");
    lock.create().await.unwrap();
    for cluster in &clusters[..2] {
        cluster.set_down(true);
    }
    let held = lock.acquire(Some(Duration::from_secs(5))).await.unwrap();
    // The lock is renewed, too.
    sleep(TTL * 3).await;
    assert!(!held.valid_for().is_zero());
    clusters[2].set_down(true);
    let why = timeout(TTL, held.lost()).await.unwrap();
    assert!(why.contains("cluster-2: no answer within 500 ms"), "{why}");
    drop(held);
    let began = Instant::now();
    let error = lock
        .acquire(Some(Duration::from_secs(2)))
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        began.elapsed() < Duration::from_secs(4) && error.contains("3 of its 5 members are needed"),
        "{error}"
    );
    for cluster in &clusters {
        cluster.set_down(false);
    }
    let again = lock.acquire(Some(TTL * 2)).await.unwrap();
    assert!(again.token() > 1);
}

#[tokio::test(start_paused = true)]
async fn a_crashed_holder_is_replaced_after_its_ttl() {
    let clusters = clusters(3);
    let (a, cut) = participant(&clusters, "a", 1.0);
    a.create().await.unwrap();
    let held = a.acquire(None).await.unwrap();
    cut.store(true, Ordering::SeqCst);
    let began = Instant::now();
    let next = lock(&clusters, "b").acquire(None).await.unwrap();
    assert!(held.valid_for().is_zero() && next.token() > held.token());
    let waited = began.elapsed();
    assert!(
        waited >= observer_ttl(TTL) && waited < observer_ttl(TTL) + Duration::from_secs(3),
        "{waited:?}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_dropped_redlock_claim_is_released() {
    let clusters = clusters(3);
    let lock = lock(&clusters, "a");
    lock.create().await.unwrap();
    // A request and its reply take up to 20 ms each, so claims are dropped at every stage.
    for millis in 0..50 {
        drop(timeout(Duration::from_millis(millis), lock.acquire(None)).await);
        sleep(TTL / 10).await;
        let free = |cluster: &Cluster| cluster.register.now().state.holder.is_none();
        assert!(clusters.iter().all(free), "dropped after {millis} ms");
    }
}

/// A client holds members 0 and 1 while 2 is down. Then 0 loses its data, 1 continues, and 2
/// returns. Returns the wait of the next holder, and whether there were two at once.
async fn wiped(missing_is_free: bool) -> (Duration, bool) {
    let random = Arc::new(Random::from_seed("wiped"));
    // The initial state, and that of a missing Lease.
    let none = MemberState {
        joined: missing_is_free,
        ..MemberState::default()
    };
    let clusters: Vec<_> = (0..3)
        .map(|_| Cluster::new(none.clone(), &random))
        .collect();
    let (a, cut) = participant(&clusters, "a", 1.0);
    if !missing_is_free {
        a.create().await.unwrap();
    }
    clusters[2].set_down(true);
    let held = a.acquire(None).await.unwrap();
    // The holder is disconnected, but considers the lock valid for a while.
    cut.store(true, Ordering::SeqCst);
    clusters[2].set_down(false);
    clusters[0].restore(&none).await;
    let began = Instant::now();
    let next = lock(&clusters, "b").acquire(None).await.unwrap();
    let two_at_once = !held.valid_for().is_zero();
    assert!(two_at_once || next.token() > held.token());
    (began.elapsed(), two_at_once)
}

#[tokio::test(start_paused = true)]
async fn a_wiped_member_rejoins_after_the_longest_ttl() {
    let (waited, two_at_once) = wiped(false).await;
    assert!(!two_at_once && waited >= observer_ttl(TTL), "{waited:?}");
    // If missing Leases count as free, there are two holders.
    assert!(wiped(true).await.1);
}

#[tokio::test(start_paused = true)]
async fn an_idle_client_counts_a_second_loss_anew() {
    let clusters = clusters(3);
    let (idle, (busy, cut)) = (lock(&clusters, "idle"), participant(&clusters, "busy", 1.0));
    busy.create().await.unwrap();
    let held = busy.acquire(None).await.unwrap();
    clusters[0].restore(&MemberState::default()).await;
    assert!(idle.try_acquire().await.is_err());
    // The holder lets the member rejoin, and then takes the lock on it and one more.
    sleep(TTL * 3).await;
    held.release().await.unwrap();
    sleep(Duration::from_secs(1)).await;
    clusters[2].set_down(true);
    let held = busy.acquire(Some(TTL)).await.unwrap();
    cut.store(true, Ordering::SeqCst);
    sleep(Duration::from_secs(1)).await;
    clusters[2].set_down(false);
    clusters[0].restore(&MemberState::default()).await;
    let _next = idle.acquire(None).await.unwrap();
    assert!(held.valid_for().is_zero(), "there are two holders");
}

#[tokio::test(start_paused = true)]
async fn a_restored_member_rejoins_with_the_latest_token() {
    let clusters = clusters(3);
    let lock = lock(&clusters, "a");
    lock.create().await.unwrap();
    let first = lock.acquire(None).await.unwrap();
    sleep(Duration::from_secs(1)).await;
    let copy = clusters[0].register.now().state;
    first.release().await.unwrap();
    let second = lock.acquire(None).await.unwrap().token();
    // The cluster's etcd is restored from a backup.
    clusters[0].restore(&copy).await;
    sleep(Duration::from_secs(1)).await;
    clusters[1].set_down(true);
    let began = Instant::now();
    let third = lock.acquire(None);
    let error = timeout(TTL * 4, third).await;
    assert!(
        error.is_err(),
        "a restored member and another one are no majority"
    );
    clusters[1].set_down(false);
    let third = lock.acquire(Some(TTL * 4)).await.unwrap();
    assert!(third.token() > second && began.elapsed() >= observer_ttl(TTL));
    for _ in 0..400 {
        sleep(Duration::from_millis(100)).await;
        if clusters[0].register.now().state.token >= second {
            return;
        }
    }
    panic!("it does not rejoin: {:?}", clusters[0].register.now());
}

#[test]
fn invalid_requests_are_rejected_with_a_reason() {
    let session = || {
        Session::with(
            "a",
            Arc::new(quorate_coordination::Boottime),
            Arc::new(Random::from_seed("a")),
        )
    };
    let none = RedLock::<Link>::new(Vec::new(), session(), "n/l", TTL)
        .err()
        .unwrap()
        .to_string();
    assert!(none.contains("has no members"), "{none}");
    for ttl in [Duration::ZERO, Duration::from_secs(365 * 86_400)] {
        assert!(matches!(
            RedLock::<Link>::new(Vec::new(), session(), "n/l", ttl)
                .err()
                .unwrap(),
            RedLockError::Invalid(_)
        ));
    }
}

/// The parameters of a history.
#[derive(Clone, Debug)]
struct Plan {
    seed: u64,
    members: usize,
    /// The largest drift of the clocks.
    drift: f64,
    /// Whether clients consider the lock valid for its whole TTL, without the margin.
    whole_ttl: bool,
    /// Whether the protected resource rejects lower tokens.
    fenced: bool,
}

impl Plan {
    fn of(seed: u64, members: usize) -> Self {
        Self {
            seed,
            members,
            drift: 0.05,
            whole_ttl: false,
            fenced: true,
        }
    }
}

/// A record of everything that happens.
struct TestEnv {
    began: Instant,
    events: Mutex<Vec<Event>>,
    /// The protected resource: its highest token.
    highest: AtomicU64,
}

fn play(plan: &Plan) -> TestEnv {
    paused().block_on(async {
        let random = Arc::new(Random::from_seed(&plan.seed.to_string()));
        let clusters: Vec<_> = (0..plan.members)
            .map(|_| Cluster::new(MemberState::default(), &random))
            .collect();
        let env = Arc::new(TestEnv {
            began: Instant::now(),
            events: Mutex::default(),
            highest: AtomicU64::new(0),
        });
        lock(&clusters, "first").create().await.unwrap();
        let faults = tokio::spawn(faults(clusters.clone(), Arc::clone(&random)));
        let clients: Vec<_> = (0..4)
            .map(|number| {
                tokio::spawn(client(
                    number,
                    plan.clone(),
                    clusters.clone(),
                    Arc::clone(&env),
                ))
            })
            .collect();
        for client in clients {
            client.await.unwrap();
        }
        faults.abort();
        Arc::into_inner(env).unwrap()
    })
}

/// Takes down or wipes a minority of the members at a time.
async fn faults(clusters: Vec<Cluster>, random: Arc<Random>) {
    let some = clusters.len().div_ceil(2) - 1;
    loop {
        let first = usize::try_from(random.bits() % clusters.len() as u64).unwrap();
        let unlucky: Vec<_> = (0..some)
            .map(|n| &clusters[(first + n) % clusters.len()])
            .collect();
        for cluster in &unlucky {
            if random.bits().is_multiple_of(3) {
                cluster.restore(&MemberState::default()).await;
            } else {
                cluster.set_down(true);
            }
        }
        for _ in 0..20 {
            clusters[usize::try_from(random.bits() % clusters.len() as u64).unwrap()]
                .inject_fault(&random);
            sleep(random.up_to(TTL / 4)).await;
        }
        for cluster in unlucky {
            cluster.set_down(false);
        }
        // A wiped member must rejoin before the next one fails, or a majority would have lost its
        // data.
        sleep(TTL * 4).await;
    }
}

/// Acquires the lock repeatedly, uses it for a while, and is sometimes disconnected.
async fn client(number: u64, plan: Plan, clusters: Vec<Cluster>, env: Arc<TestEnv>) {
    let began = env.began;
    let random = Random::from_seed(&format!("{} {number}", plan.seed));
    for life in 0..6 {
        let who = format!("c{number}-{life}-{}", plan.seed);
        // Clocks have the largest drift.
        let rate = if random.bits().is_multiple_of(2) {
            1.0 + plan.drift
        } else {
            1.0 - plan.drift
        };
        let (lock, cut) = participant(&clusters, &who, rate);
        sleep(random.up_to(TTL)).await;
        let asked = began.elapsed();
        let Ok(held) = lock.acquire(Some(TTL * 6)).await else {
            continue;
        };
        let (claim, from) = (held.claim().to_owned(), began.elapsed());
        let note = |event| env.events.lock().unwrap().push(event);
        note(Event::Granted(Grant {
            who,
            claim: claim.clone(),
            mode: Mode::Exclusive,
            token: held.token(),
            asked,
            from,
            until: from,
        }));
        if random.bits().is_multiple_of(3) {
            cut.store(true, Ordering::SeqCst);
        }
        for _ in 0..random.bits() % 12 {
            let margin = if plan.whole_ttl {
                TTL.saturating_sub(holder_ttl(TTL))
            } else {
                Duration::ZERO
            };
            let valid = held.valid_for();
            if valid.is_zero() {
                break;
            }
            let until = began.elapsed() + (valid + margin).div_f64(rate);
            note(Event::ValidUntil {
                claim: claim.clone(),
                until,
            });
            // It pauses between the check and the write.
            sleep(random.up_to(TTL / 4)).await;
            write(&env, &claim, held.token(), plan.fenced);
        }
        if cut.load(Ordering::SeqCst) {
            // A disconnected client writes once more, later.
            sleep(random.up_to(TTL * 2)).await;
            write(&env, &claim, held.token(), plan.fenced);
        }
        note(Event::Ended {
            claim,
            at: began.elapsed(),
        });
        let _ = held.release().await;
    }
}

fn write(env: &TestEnv, claim: &str, token: u64, fenced: bool) {
    let highest = env.highest.fetch_max(token, Ordering::SeqCst);
    env.events.lock().unwrap().push(Event::Wrote {
        claim: claim.to_owned(),
        token,
        accepted: token >= highest || !fenced,
        at: env.began.elapsed(),
    });
}

/// Checks that the resource accepted no write of a holder after one of a later holder. Tokens play
/// no part, since the resource sorts by them.
fn no_stale_writes(env: &TestEnv) -> Result<(), String> {
    let events = env.events.lock().unwrap();
    let (grants, mut newest) = (history::grants(&events), None);
    for event in events.iter() {
        if let Event::Wrote {
            claim,
            accepted: true,
            ..
        } = event
        {
            let grant = grants.iter().position(|grant| grant.claim == *claim);
            if grant < std::mem::replace(&mut newest, grant) {
                return Err(format!("{event:?} came after a write of its successor"));
            }
        }
    }
    Ok(())
}

fn check(env: &TestEnv) -> Result<(), String> {
    let grants = history::grants(&env.events.lock().unwrap());
    history::tokens(&grants)?;
    history::succession(&grants)?;
    history::no_valid_holder_rejected(&grants, &env.events.lock().unwrap())?;
    no_stale_writes(env)?;
    history::exclusion(&grants)
}

proptest! {
    #![proptest_config(cases(16))]

    #[test]
    fn redlock_never_has_two_holders(seed: u64, members in 3..=5_usize) {
        let env = play(&Plan::of(seed, members));
        prop_assert!(env.events.lock().unwrap().len() > 20, "too few grants");
        check(&env).map_err(TestCaseError::fail)?;
    }
}

/// Returns the first violation that many histories show.
fn find_violation(
    change: impl Fn(&mut Plan),
    check: impl Fn(&TestEnv) -> Result<(), String>,
) -> Option<String> {
    (0..200).find_map(|seed| {
        let mut plan = Plan::of(seed, 3);
        change(&mut plan);
        check(&play(&plan)).err()
    })
}

#[test]
fn a_redlock_ttl_without_a_margin_is_detected() {
    let error = find_violation(
        |plan| plan.whole_ttl = true,
        |env| history::exclusion(&history::grants(&env.events.lock().unwrap())),
    );
    assert!(error.is_some());
}

#[test]
fn tokens_protect_resources_beyond_the_drift_limit() {
    let wild = |plan: &mut Plan| plan.drift = 0.5;
    let exclusion =
        |env: &TestEnv| history::exclusion(&history::grants(&env.events.lock().unwrap()));
    assert!(find_violation(wild, exclusion).is_some(), "two believe");
    let resource = |env: &TestEnv| {
        history::tokens(&history::grants(&env.events.lock().unwrap()))?;
        no_stale_writes(env)
    };
    assert_eq!(find_violation(wild, resource), None);
    let unfenced = |plan: &mut Plan| {
        wild(plan);
        plan.fenced = false;
    };
    assert!(
        find_violation(unfenced, resource).is_some(),
        "a resource that accepts every token"
    );
}
