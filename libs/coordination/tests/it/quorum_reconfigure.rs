//! Tests registers whose members change during use, in virtual time: any number at once, by several
//! clients, and with faults. Defects must be detected.

use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, atomic::AtomicBool},
    time::Duration,
};

use futures::{StreamExt, future::join_all, stream::BoxStream};
use proptest::prelude::*;
use quorate_coordination::{
    Counter, CounterState, Random, Register, RegisterError, Session, Versioned, Virtual,
    quorum::{
        AcceptorState, Chosen, JoinError, Membership, ReconfigurableRegister, ReconfigureError,
        RegisterOptions, Transport,
    },
};
use quorate_crds::DistributedCounterSpec;
use quorate_testing::counter::history::{History, Violation, random_operation};
use tokio::time::sleep;

use crate::support::{
    boxed::boxed,
    cases,
    clusters::{Cluster, Link},
    paused,
};

const CALL: Duration = Duration::from_millis(500);
const PATIENCE: Duration = Duration::from_secs(3600);

type State = AcceptorState<Chosen<CounterState>>;

/// The defects.
#[derive(Clone, Copy, Debug, PartialEq)]
enum Wrong {
    Nothing,
    /// New members start empty.
    Empty,
    /// New members start under a higher ballot than the chosen one, such as the last value's own.
    Higher,
}

/// Simulated clusters, each with an acceptor.
#[derive(Clone)]
struct Simulation {
    acceptors: Arc<Mutex<BTreeMap<String, Cluster<State>>>>,
    random: Arc<Random>,
    wrong: Wrong,
}

fn free() -> CounterState {
    CounterState::new(DistributedCounterSpec::default())
}

fn membership(epoch: u64, clusters: &[&str]) -> Membership {
    Membership {
        epoch,
        members: clusters
            .iter()
            .map(|name| ((*name).to_owned(), format!("uid of {name}")))
            .collect(),
        ..Membership::default()
    }
}

impl Simulation {
    fn new(seed: u64, wrong: Wrong) -> Self {
        Self {
            acceptors: Arc::default(),
            random: Arc::new(Random::from_seed(&seed.to_string())),
            wrong,
        }
    }

    fn acceptor(&self, cluster: &str) -> Cluster<State> {
        let made = || Cluster::new(AcceptorState::default(), &self.random);
        self.acceptors
            .lock()
            .unwrap()
            .entry(cluster.to_owned())
            .or_insert_with(made)
            .clone()
    }

    fn open(&self, who: &str) -> ReconfigurableRegister<CounterState, Simulation> {
        let first = AcceptorState {
            membership: membership(1, &["a", "b", "c"]),
            ..AcceptorState::default()
        };
        let options = RegisterOptions {
            name: "a register".to_owned(),
            session: session(who),
            limit: CALL,
        };
        ReconfigurableRegister::new(self.clone(), &first, free(), options)
    }

    fn counter(&self, who: &str) -> Counter {
        Counter::new(boxed(self.open(who)), session(who), PATIENCE)
    }
}

impl Transport<CounterState> for Simulation {
    type Acceptor = FaultyLink;

    fn acceptor(&self, cluster: &str) -> FaultyLink {
        let cluster = self.acceptor(cluster);
        FaultyLink {
            link: Link {
                cluster,
                cut: Arc::<AtomicBool>::default(),
            },
            simulation: self.clone(),
        }
    }

    async fn joinable(&self, cluster: &str, _: &Membership) -> Result<String, JoinError> {
        let acceptor = <Self as Transport<CounterState>>::acceptor(self, cluster);
        acceptor.read().await?;
        Ok(format!("uid of {cluster}"))
    }
}

/// A connection to an acceptor that may join with a defect.
struct FaultyLink {
    link: Link<State>,
    simulation: Simulation,
}

impl Register for FaultyLink {
    type State = State;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<State, u64>, RegisterError> {
        self.link.read().await
    }

    async fn compare_and_swap(&self, base: &u64, next: &State) -> Result<u64, RegisterError> {
        let before = self.link.cluster.register.now().state.membership.epoch;
        if self.simulation.wrong == Wrong::Nothing || next.membership.epoch <= before.max(1) {
            return self.link.compare_and_swap(base, next).await;
        }
        let mut wrong = State {
            accepted: next
                .accepted
                .clone()
                .filter(|_| self.simulation.wrong != Wrong::Empty),
            ..next.clone()
        };
        if let Some(accepted) = &mut wrong.accepted {
            accepted.ballot.round += self.simulation.random.bits() % 8;
        }
        let _ = self.link.compare_and_swap(base, &wrong.joined()).await;
        // The client learns the acceptor's actual state by a read.
        Err(RegisterError::Unknown("joined".to_owned()))
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<State, u64>>> {
        self.link.watch(from)
    }

    fn name(&self) -> String {
        self.link.name()
    }
}

fn session(name: &str) -> Session {
    Session::with(
        name,
        Arc::new(Virtual::default()),
        Arc::new(Random::from_seed(name)),
    )
}

fn names(names: &[&str]) -> Vec<String> {
    names.iter().map(|name| (*name).to_owned()).collect()
}

#[tokio::test(start_paused = true)]
async fn all_clients_follow_a_change_of_members() {
    let simulation = Simulation::new(0, Wrong::Nothing);
    let (before, register) = (simulation.counter("w"), simulation.open("changer"));
    before.add(5).await.unwrap();
    simulation.acceptor("b").set_down(true);
    let now = register
        .reconfigure(&names(&["a", "d", "c"]))
        .await
        .unwrap();
    assert_eq!(now, membership(2, &["a", "d", "c"]));
    // A new member may fail too, because b is no member any more.
    simulation.acceptor("c").set_down(true);
    assert_eq!(before.add(1).await.unwrap().after, 6);
    // A client that knows only the first members follows.
    assert_eq!(simulation.counter("late").add(1).await.unwrap().after, 7);
}

#[tokio::test(start_paused = true)]
async fn a_watch_ends_with_its_epoch() {
    let simulation = Simulation::new(0, Wrong::Nothing);
    let (waiter, writer) = (simulation.open("waiter"), simulation.open("writer"));
    let mut at = waiter.read().await.unwrap();
    for members in [["x", "y", "z"], ["x", "y", "a"]] {
        let mut watch = waiter.watch(&at.version);
        let written = writer.compare_and_swap(&at.version, &free()).await.unwrap();
        assert_eq!(watch.next().await.unwrap().unwrap().version, written);
        writer.reconfigure(&names(&members)).await.unwrap();
        assert_eq!(watch.next().await, Some(None), "it asks for a read");
        at = waiter.read().await.unwrap();
        assert_eq!(tokio::time::timeout(CALL, watch.next()).await, Ok(None));
    }
}

#[tokio::test(start_paused = true)]
async fn one_of_two_concurrent_changes_wins() {
    let simulation = Simulation::new(0, Wrong::Nothing);
    simulation.counter("w").add(1).await.unwrap();
    let (one, two) = (simulation.open("one"), simulation.open("two"));
    let (to_one, to_two) = (names(&["a", "b", "d"]), names(&["x", "y", "z"]));
    let (first, second) = futures::join!(one.reconfigure(&to_one), two.reconfigure(&to_two));
    let (done, refused) = if first.is_ok() {
        (first, second)
    } else {
        (second, first)
    };
    let ReconfigureError::Moved { at } = refused.unwrap_err() else {
        panic!("the other change must be reported")
    };
    assert_eq!(done.unwrap(), at);
    assert_eq!(simulation.counter("late").add(1).await.unwrap().after, 2);
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_new_member_prevents_the_change() {
    let simulation = Simulation::new(0, Wrong::Nothing);
    simulation.counter("w").add(1).await.unwrap();
    simulation.acceptor("x").set_down(true);
    let register = simulation.open("changer");
    let error = register
        .reconfigure(&names(&["a", "b", "x"]))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        error.contains("nothing was changed") && error.contains("x: no answer"),
        "{error}"
    );
    assert_eq!(register.membership(), membership(1, &["a", "b", "c"]));
    assert_eq!(simulation.counter("late").add(1).await.unwrap().after, 2);
}

/// Counts with several writers, while two clients change the members repeatedly and calls meet
/// faults.
async fn counted(seed: u64, wrong: Wrong) -> Result<(), Violation> {
    let simulation = Simulation::new(seed, wrong);
    let random = Random::from_seed(&format!("{seed} faults"));
    let history = History::default();
    let counters: Vec<_> = (0..3)
        .map(|number| simulation.counter(&format!("{seed}-{number}")))
        .collect();
    let work = join_all(counters.iter().map(|counter| {
        let (history, random) = (&history, &random);
        async move {
            for _ in 0..10 {
                let operation = random_operation(random);
                history
                    .record(operation, counter.perform(operation, None))
                    .await;
                sleep(Duration::from_millis(100)).await;
            }
        }
    }));
    let changes = join_all((0..2).map(|changer| {
        let (register, random) = (
            simulation.open(&format!("{seed}-changer-{changer}")),
            &random,
        );
        async move {
            for _ in 0..3 {
                sleep(random.up_to(Duration::from_millis(500))).await;
                let all = ["a", "b", "c", "d", "e", "f", "g"];
                let first = usize::try_from(random.bits() % 7).unwrap();
                let count = 1 + usize::try_from(random.bits() % 5).unwrap();
                let some: Vec<&str> = (0..count).map(|n| all[(first + n) % 7]).collect();
                // The other client may change the members first, and calls may fail.
                let _ = register.reconfigure(&names(&some)).await;
            }
        }
    }));
    let faults = async {
        for _ in 0..40 {
            sleep(random.up_to(Duration::from_millis(100))).await;
            let acceptors: Vec<_> = simulation
                .acceptors
                .lock()
                .unwrap()
                .values()
                .cloned()
                .collect();
            if let Some(unlucky) =
                acceptors.get(usize::try_from(random.bits()).unwrap() % acceptors.len().max(1))
            {
                unlucky.inject_fault(&random);
            }
        }
    };
    futures::join!(work, changes, faults);
    let value = simulation
        .counter("last")
        .get()
        .await
        .map_err(|error| Violation::Unsettled(error.to_string()))?
        .after;
    history.check(0, (None, None), value)
}

/// Another client may be about to make it a member of a later epoch.
#[test]
fn a_recreated_acceptor_does_not_join() {
    for (uid, joins) in [("uid of another", false), ("uid of c", true)] {
        let simulation = Simulation::new(1, Wrong::Nothing);
        let made = State {
            uid: Some(uid.to_owned()),
            ..State::default()
        };
        let cluster = Cluster::new(made, &simulation.random);
        simulation
            .acceptors
            .lock()
            .unwrap()
            .insert("c".to_owned(), cluster.clone());
        paused().block_on(async {
            assert_eq!(simulation.counter("one").add(1).await.unwrap().after, 1);
            sleep(CALL).await;
        });
        assert_eq!(
            cluster.register.now().state.membership.epoch == 1,
            joins,
            "{uid}"
        );
    }
}

proptest! {
    #![proptest_config(cases(100))]

    #[test]
    fn counters_stay_exact_while_members_change(seed: u64) {
        paused().block_on(async {
            prop_assert_eq!(counted(seed, Wrong::Nothing).await, Ok(()));
            Ok(())
        })?;
    }
}

#[test]
fn new_members_with_a_wrong_state_are_detected() {
    for wrong in [Wrong::Empty, Wrong::Higher] {
        let found = (0..200).any(|seed| paused().block_on(counted(seed, wrong)).is_err());
        assert!(found, "{wrong:?}");
    }
}
