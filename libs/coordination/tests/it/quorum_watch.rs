//! Tests the watch of a quorum register in virtual time: what it reports, and the reads it saves.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::{
    StreamExt,
    future::join_all,
    stream::{self, BoxStream},
};
use quorate_coordination::{
    Lock, LockState, Mode, QuorumRegister, Register, RegisterError, Versioned,
    quorum::{AcceptorState, Ballot, Member, Value},
};
use tokio::time::{sleep, timeout};

use crate::{
    quorum::{CALL, clusters, session},
    support::{
        boxed::{Boxed, boxed},
        clusters::Cluster,
    },
};

type Events<R> =
    BoxStream<'static, Option<Versioned<<R as Register>::State, <R as Register>::Version>>>;
type Watch<R> = Box<dyn Fn(&R, &<R as Register>::Version) -> Events<R> + Send + Sync>;

/// A register with another watch, whose reads are counted.
struct Probe<R: Register> {
    register: R,
    reads: Arc<AtomicUsize>,
    watch: Watch<R>,
}

impl<R: Register> Register for Probe<R> {
    type State = R::State;
    type Version = R::Version;

    async fn read(&self) -> Result<Versioned<R::State, R::Version>, RegisterError> {
        self.reads.fetch_add(1, Ordering::SeqCst);
        self.register.read().await
    }

    async fn compare_and_swap(
        &self,
        base: &R::Version,
        next: &R::State,
    ) -> Result<R::Version, RegisterError> {
        self.register.compare_and_swap(base, next).await
    }

    fn watch(&self, from: &R::Version) -> Events<R> {
        (self.watch)(&self.register, from)
    }

    fn name(&self) -> String {
        self.register.name()
    }
}

type Quorum<S> = QuorumRegister<S, Boxed<AcceptorState<S>>>;

/// Returns a client that counts its reads of members. Their watches end after so many `events`.
fn client<S: Value + Default>(
    clusters: &[Cluster<AcceptorState<S>>],
    name: &str,
    reads: &Arc<AtomicUsize>,
    events: usize,
) -> Quorum<S> {
    let member = |cluster: &Cluster<AcceptorState<S>>| {
        let probe = Probe {
            register: cluster.register.clone(),
            reads: Arc::clone(reads),
            watch: Box::new(move |register, from| register.watch(from).take(events).boxed()),
        };
        Member::new("a member", boxed(probe), CALL)
    };
    let members = clusters.iter().map(member).collect();
    QuorumRegister::new(members, S::default(), "a register", session(name))
}

#[tokio::test(start_paused = true)]
async fn a_watch_reports_only_chosen_values() {
    // The second kind of watch breaks after each event.
    for events in [usize::MAX, 1] {
        let clusters = clusters::<u64>(3, 0);
        let register = client(&clusters, "a", &Arc::default(), events);
        let mut watch = register.watch(&Ballot::default());
        let mut next = async || {
            timeout(CALL * 10, watch.next())
                .await
                .ok()
                .map(Option::unwrap)
        };
        assert_eq!(next().await, None);
        let ballot = Ballot::default().next();
        let promised = AcceptorState::default().prepare(&ballot).unwrap().unwrap();
        let accepted = promised.accept(&ballot, &7, &ballot).unwrap().unwrap();
        join_all(clusters.iter().map(|cluster| cluster.restore(&promised))).await;
        assert_eq!(next().await, None, "promises are no news");
        clusters[0].restore(&accepted).await;
        assert_eq!(next().await, Some(None), "a read must decide");
        let again = accepted.prepare(&ballot.next()).unwrap().unwrap();
        clusters[0].restore(&again).await;
        assert_eq!(next().await, None, "one member counts once");
        clusters[1].restore(&accepted).await;
        let chosen = next().await.unwrap().unwrap();
        assert_eq!((chosen.state, chosen.version), (7, ballot));
        clusters[2].restore(&accepted).await;
        assert_eq!(next().await, None, "it is reported once");
    }
}

/// Passes a lock through 32 waiters on three members. Returns the reads of members per hand-over.
async fn reads_per_hand_over(every_event_is_a_hint: bool) -> usize {
    const WAITERS: usize = 32;
    let (clusters, reads) = (clusters::<LockState>(3, 0), Arc::default());
    let lock = |name: &str| {
        let members = clusters.clone();
        let watch = move |register: &Quorum<LockState>, from: &Ballot| {
            if !every_event_is_a_hint {
                return register.watch(from);
            }
            let events = members
                .iter()
                .map(|one| one.register.watch(&one.register.now().version));
            stream::select_all(events).map(|_| None).boxed()
        };
        let register = Probe {
            register: client(&clusters, name, &reads, usize::MAX),
            reads: Arc::default(),
            watch: Box::new(watch),
        };
        // With this TTL, no routine read or renewal is counted.
        Lock::new(
            boxed(register),
            session(name),
            "n/l",
            Duration::from_secs(3600),
        )
        .unwrap()
    };
    let held = lock("first").acquire(Mode::Exclusive, None).await.unwrap();
    let mut waiters = Vec::new();
    for number in 0..WAITERS {
        let lock = lock(&format!("w{number}"));
        waiters.push(tokio::spawn(async move {
            let held = lock.acquire(Mode::Exclusive, None).await.unwrap();
            held.release().await.unwrap();
        }));
        sleep(CALL * 2).await;
    }
    reads.store(0, Ordering::SeqCst);
    held.release().await.unwrap();
    join_all(waiters).await.into_iter().for_each(Result::unwrap);
    reads.load(Ordering::SeqCst).div_ceil(WAITERS)
}

#[tokio::test(start_paused = true)]
async fn waiters_learn_of_grants_without_reads() {
    let (learning, hinted) = (
        reads_per_hand_over(false).await,
        reads_per_hand_over(true).await,
    );
    println!("reads per hand-over: {learning}; if every event is a hint: {hinted}");
    assert!(learning <= 2 && hinted > 60, "{learning}, {hinted}");
}
