//! Tests the quorum register over simulated clusters in virtual time: its cost, and counters and
//! locks over it with faults.

use std::{
    sync::{Arc, atomic::AtomicBool},
    time::Duration,
};

use futures::{future::join_all, stream::BoxStream};
use quorate_coordination::{
    Counter, CounterError, CounterState, Election, Lock, LockState, Mode, QuorumRegister, Random,
    Register, RegisterError, Session, Version, Versioned, Virtual,
    counter::Operation,
    quorum::{Accepted, AcceptorState, Ballot, Member, Value},
};
use quorate_crds::DistributedCounterSpec;
use tokio::time::{Instant, sleep, timeout};

use crate::support::{
    boxed::{Boxed, boxed},
    clusters::{Cluster, Link},
};

/// The time limit of a call to a member.
pub const CALL: Duration = Duration::from_millis(500);
const LIMIT: Duration = Duration::from_secs(20);

pub fn clusters<S: Clone + std::fmt::Debug + PartialEq + Send + Sync + 'static>(
    count: usize,
    seed: u64,
) -> Vec<Cluster<AcceptorState<S>>> {
    let random = Arc::new(Random::from_seed(&format!("clusters {seed}")));
    (0..count)
        .map(|_| Cluster::new(AcceptorState::default(), &random))
        .collect()
}

pub fn session(name: &str) -> Session {
    Session::with(
        name,
        Arc::new(Virtual::default()),
        Arc::new(Random::from_seed(name)),
    )
}

/// Returns a client of the quorum register.
fn quorum<S: Value>(
    clusters: &[Cluster<AcceptorState<S>>],
    initial: S,
    session: &Session,
) -> Boxed<S, Ballot> {
    quorum_of(clusters, initial, session, |link| link)
}

/// Returns a client whose acceptors may have a defect.
pub fn quorum_of<S: Value, R: Register<State = AcceptorState<S>, Version = u64>>(
    clusters: &[Cluster<AcceptorState<S>>],
    initial: S,
    session: &Session,
    acceptor: impl Fn(Link<AcceptorState<S>>) -> R,
) -> Boxed<S, Ballot> {
    let member = |(number, cluster): (usize, &Cluster<_>)| {
        let link = Link {
            cluster: cluster.clone(),
            cut: Arc::default(),
        };
        Member::new(&format!("cluster-{number}"), boxed(acceptor(link)), CALL)
    };
    let members = clusters.iter().enumerate().map(member).collect();
    boxed(QuorumRegister::new(
        members,
        initial,
        "a register",
        session.clone(),
    ))
}

pub fn free() -> CounterState {
    CounterState::new(DistributedCounterSpec::default())
}

pub fn counter(
    clusters: &[Cluster<AcceptorState<CounterState>>],
    name: &str,
    limit: Duration,
) -> Counter {
    let session = session(name);
    Counter::new(quorum(clusters, free(), &session), session, limit)
}

#[tokio::test(start_paused = true)]
async fn a_stable_leader_writes_in_one_round() {
    let (clusters, session) = (clusters::<u64>(3, 0), session("a"));
    let register = quorum(&clusters, 0, &session);
    let mut at = register.read().await.unwrap();
    let writes = 20;
    for next in 1..=writes {
        at = Versioned {
            state: next,
            version: register.compare_and_swap(&at.version, &next).await.unwrap(),
        };
    }
    // The last requests may still be under way.
    sleep(CALL).await;
    let steps: Vec<u64> = clusters
        .iter()
        .map(|cluster| cluster.register.now().version)
        .collect();
    assert!(
        steps.iter().all(|steps| *steps <= writes + 1),
        "one promise, and then one step per write: {steps:?}"
    );
    assert_eq!(register.read().await.unwrap(), at);
    let after: Vec<u64> = clusters
        .iter()
        .map(|cluster| cluster.register.now().version)
        .collect();
    assert_eq!(after, steps, "a read writes nothing");
}

#[tokio::test(start_paused = true)]
async fn a_stable_leader_asks_only_the_fast_quorum() {
    let (clusters, session) = (clusters::<u64>(5, 0), session("a"));
    let register = quorum(&clusters, 0, &session);
    let mut at = register.read().await.unwrap().version;
    let steps = || {
        clusters
            .iter()
            .map(|cluster| cluster.register.now().version)
            .collect::<Vec<_>>()
    };
    let writes = 40;
    for next in 1..=writes {
        at = register.compare_and_swap(&at, &next).await.unwrap();
    }
    // Each write takes about 20 ms, so two members received only some of the values.
    let fewer = steps()
        .into_iter()
        .filter(|steps| *steps < writes / 2)
        .count();
    assert_eq!(fewer, 2, "{:?}", steps());
    let has_last = |cluster: &Cluster<AcceptorState<u64>>| {
        cluster
            .register
            .now()
            .state
            .accepted
            .is_some_and(|accepted| accepted.ballot == at)
    };
    sleep(CALL).await;
    assert!(clusters.iter().all(has_last), "{:?}", steps());
    let quiet = steps();
    sleep(CALL * 4).await;
    assert_eq!(steps(), quiet, "catch-up ends");

    // Two members of the fast quorum fail. The others are asked long before the calls time out.
    let mut by_steps: Vec<(u64, usize)> = quiet.into_iter().zip(0..).collect();
    by_steps.sort_unstable();
    for (_, number) in &by_steps[3..] {
        clusters[*number].set_down(true);
    }
    for next in 41..=50 {
        let began = Instant::now();
        at = register.compare_and_swap(&at, &next).await.unwrap();
        assert!(began.elapsed() < CALL / 2, "{next}: {:?}", began.elapsed());
    }
    assert_eq!(
        register.read().await.unwrap(),
        Versioned {
            state: 50,
            version: at
        }
    );
}

#[tokio::test(start_paused = true)]
async fn versions_rise_and_outdated_ones_conflict() {
    let clusters = clusters::<u64>(5, 0);
    let (a, b) = (
        quorum(&clusters, 0, &session("a")),
        quorum(&clusters, 0, &session("b")),
    );
    let none = a.read().await.unwrap();
    assert_eq!((none.state, none.version.token()), (0, 0));
    let first = a.compare_and_swap(&none.version, &1).await.unwrap();
    assert_eq!(
        b.compare_and_swap(&none.version, &2).await,
        Err(RegisterError::Conflict)
    );
    let second = b.compare_and_swap(&first, &3).await.unwrap();
    let third = a.compare_and_swap(&second, &4).await.unwrap();
    assert!(0 < first.token() && first.token() < second.token() && second.token() < third.token());
    assert_eq!(
        b.read().await.unwrap(),
        Versioned {
            state: 4,
            version: third
        }
    );
}

#[tokio::test(start_paused = true)]
async fn without_a_majority_calls_fail_and_then_recover() {
    let clusters = clusters(3, 0);
    let counter = counter(&clusters, "a", LIMIT);
    counter.add(1).await.unwrap();
    for cluster in &clusters[1..] {
        cluster.set_down(true);
    }
    for operation in [Operation::Add(1), Operation::Get] {
        let began = Instant::now();
        let error = counter
            .perform(operation, None)
            .await
            .unwrap_err()
            .to_string();
        assert!(began.elapsed() <= LIMIT + CALL, "{:?}", began.elapsed());
        for part in [
            "of 3 members answer, and 2 are needed",
            "cluster-1: no answer within 500 ms",
        ] {
            assert!(error.contains(part), "{error}");
        }
    }
    clusters[1].set_down(false);
    let after = counter.add(1).await.unwrap().after;
    // The failed write may have landed.
    assert!(after == 2 || after == 3, "{after}");
}

#[tokio::test(start_paused = true)]
async fn an_election_survives_the_loss_of_a_minority() {
    let clusters = clusters(3, 0);
    let ttl = Duration::from_secs(15);
    // Each candidate has its own connection, which can be cut.
    let candidate = |name: &str| {
        let (session, cut) = (session(name), Arc::<AtomicBool>::default());
        let member = |(number, cluster): (usize, &Cluster<_>)| {
            let link = Link {
                cluster: cluster.clone(),
                cut: Arc::clone(&cut),
            };
            Member::new(&format!("cluster-{number}"), boxed(link), CALL)
        };
        let members = clusters.iter().enumerate().map(member).collect();
        let register =
            QuorumRegister::new(members, LockState::default(), "a register", session.clone());
        (
            Election::on(Lock::new(boxed(register), session, "n/l", ttl).unwrap()),
            cut,
        )
    };
    let [(first, cut), (second, _), (third, _)] = ["first", "second", "third"].map(candidate);
    let leads = first.campaign().await.unwrap();
    let waits = tokio::spawn(async move { second.campaign().await.unwrap() });
    clusters[0].set_down(true);
    sleep(ttl * 2).await;
    assert!(
        !waits.is_finished() && !leads.valid_for().is_zero(),
        "the others renew it"
    );
    assert_eq!(third.leader().await.unwrap().as_deref(), Some("first"));

    // The term of a disconnected leader ends before the next one starts.
    cut.store(true, std::sync::atomic::Ordering::SeqCst);
    let lost = async {
        leads.lost().await;
        Instant::now()
    };
    let next = async {
        let next = waits.await.unwrap();
        (next, Instant::now())
    };
    let (lost, (next, began)) = tokio::join!(lost, next);
    assert!(lost < began && leads.valid_for().is_zero());
    assert!(next.term() > leads.term());

    // A leader that resigns hands over at once.
    let term = next.term();
    let waits = tokio::spawn(async move { third.campaign().await.unwrap() });
    sleep(Duration::from_secs(1)).await;
    next.resign().await.unwrap();
    let last = timeout(Duration::from_secs(1), waits)
        .await
        .unwrap()
        .unwrap();
    assert!(last.term() > term);
}

#[tokio::test(start_paused = true)]
async fn a_lock_survives_the_loss_of_a_minority() {
    let clusters = clusters(5, 0);
    let ttl = Duration::from_secs(15);
    let lock = |name: &str| {
        let session = session(name);
        Lock::new(
            quorum(&clusters, LockState::default(), &session),
            session,
            "n/l",
            ttl,
        )
        .unwrap()
    };
    let mut tokens = Vec::new();
    let mut held = lock("w0").acquire(Mode::Exclusive, None).await.unwrap();
    for number in 1..8 {
        let waiter = lock(&format!("w{number}"));
        let waits =
            tokio::spawn(async move { waiter.acquire(Mode::Exclusive, None).await.unwrap() });
        sleep(Duration::from_secs(1)).await;
        assert!(!waits.is_finished() && !held.valid_for().is_zero());
        clusters[number % 5].set_down(true);
        clusters[(number + 1) % 5].set_down(true);
        tokens.push(held.token());
        held.release().await.unwrap();
        held = timeout(ttl, waits).await.unwrap().unwrap();
        clusters[number % 5].set_down(false);
        clusters[(number + 1) % 5].set_down(false);
    }
    assert!(
        tokens.windows(2).all(|pair| pair[0] < pair[1]),
        "{tokens:?}"
    );
}

/// Cluster 2 is down while a value is chosen. Then cluster 0 loses its data, and 1 is down. Returns
/// what a reader sees.
async fn wiped(empty_is_made_anew: bool) -> Result<u64, RegisterError> {
    let clusters = clusters::<u64>(3, 0);
    clusters[2].set_down(true);
    let writer = quorum(&clusters, 0, &session("a"));
    let none = writer.read().await.unwrap();
    writer.compare_and_swap(&none.version, &7).await.unwrap();
    sleep(CALL).await;
    clusters[2].set_down(false);
    clusters[1].set_down(true);
    if empty_is_made_anew {
        clusters[0].restore(&AcceptorState::default()).await;
    } else {
        // The acceptor is gone, so it does not reply.
        clusters[0].set_down(true);
    }
    quorum(&clusters, 0, &session("b"))
        .read()
        .await
        .map(|at| at.state)
}

#[tokio::test(start_paused = true)]
async fn a_member_that_lost_its_data_does_not_count() {
    let error = wiped(false).await;
    assert!(
        matches!(&error, Err(RegisterError::Unknown(why)) if why.contains("1 of 3 members answer")),
        "{error:?}"
    );
    // If acceptors are created again, the chosen value is lost.
    assert_eq!(wiped(true).await, Ok(0));
}

#[tokio::test(start_paused = true)]
async fn an_unfinished_write_is_completed_or_never_seen() {
    let clusters = clusters::<u64>(3, 0);
    let half = Ballot {
        round: 5,
        proposer: "gone".into(),
    };
    let accepted = Some(Accepted {
        ballot: half.clone(),
        value: 9,
    });
    clusters[1]
        .restore(&AcceptorState {
            promised: half,
            accepted,
            ..AcceptorState::default()
        })
        .await;
    let (a, b) = (
        quorum(&clusters, 0, &session("a")),
        quorum(&clusters, 0, &session("b")),
    );
    let seen = a.read().await.unwrap();
    assert!(seen.state == 9 || seen.state == 0, "{seen:?}");
    // From then on, all clients read the same.
    for _ in 0..10 {
        assert_eq!(b.read().await.unwrap().state, seen.state);
        assert_eq!(a.read().await.unwrap().state, seen.state);
    }
}

#[tokio::test(start_paused = true)]
async fn duelling_proposers_all_make_progress() {
    let clusters = clusters(3, 0);
    let counters: Vec<_> = (0..6)
        .map(|number| counter(&clusters, &format!("w{number}"), LIMIT))
        .collect();
    let done = join_all(counters.iter().map(|counter| async move {
        for _ in 0..5 {
            counter.add(1).await?;
        }
        Ok::<_, CounterError>(())
    }));
    assert!(done.await.iter().all(Result::is_ok));
    assert_eq!(counters[0].get().await.unwrap().after, 30);
}

/// An acceptor that its client may read, and perhaps not write.
struct Guarded<R>(R, bool);

impl<R: Register> Register for Guarded<R> {
    type State = R::State;
    type Version = R::Version;

    async fn read(&self) -> Result<Versioned<R::State, R::Version>, RegisterError> {
        self.0.read().await
    }

    async fn compare_and_swap(
        &self,
        base: &R::Version,
        next: &R::State,
    ) -> Result<R::Version, RegisterError> {
        if self.1 {
            return Err(RegisterError::Refused("forbidden".to_owned()));
        }
        self.0.compare_and_swap(base, next).await
    }

    fn watch(
        &self,
        from: &R::Version,
    ) -> BoxStream<'static, Option<Versioned<R::State, R::Version>>> {
        self.0.watch(from)
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

#[tokio::test(start_paused = true)]
async fn only_a_majority_of_refusals_ends_a_wait() {
    for (forbidden, is_held) in [(1, true), (2, false)] {
        let (session, member) = (session("a"), std::cell::Cell::new(0));
        let register = quorum_of(&clusters(3, 0), LockState::default(), &session, |link| {
            Guarded(link, member.replace(member.get() + 1) < forbidden)
        });
        let lock = Lock::new(register, session, "n/l", LIMIT).unwrap();
        let held = timeout(LIMIT, lock.acquire(Mode::Exclusive, None)).await;
        let error = held.unwrap().err().map(|error| error.to_string());
        assert_eq!(error.is_none(), is_held, "{error:?}");
        assert!(error.is_none_or(|error| error.contains("cluster-1: forbidden")));
    }
}
