//! A register over five real control planes. Random minorities are killed and disconnected while
//! clients with injected faults count and lock. Then one member loses all data, and then the
//! majority is lost. Counters and locks must stay consistent.

use std::{
    collections::BTreeSet,
    fs,
    path::PathBuf,
    sync::{
        Arc, Mutex,
        atomic::{AtomicBool, AtomicUsize, Ordering},
    },
    time::Duration,
};

use futures::future::{join_all, try_join_all};
use kube::Client;
use quorate_coordination::{
    Boottime, Clock, Counter, CounterState, Lock, LockState, Mode, Random, Session,
    counter::Operation,
    quorum::{KubeQuorum, QuorumClient},
};
use quorate_crds::DistributedCounterSpec;
use quorate_harness::{
    Cluster,
    cluster::Options,
    faults::{self, FaultProfile},
    soak::Soak,
    wait::wait_for,
};
use quorate_testing::{
    counter::history as counting,
    lock::{
        client::{Script, TestEnv, Variant, choose, run_client},
        history::{self, Event},
    },
};
use tokio::time::{sleep, timeout};

const NAMES: [&str; 5] = ["eu", "us", "asia", "africa", "oceania"];
/// The time limit for a call to one member.
const CALL: Duration = Duration::from_secs(2);
const LIMIT: Duration = Duration::from_secs(120);
const TTL: Duration = Duration::from_secs(8);
const COUNTERS: usize = 3;
const LOCK_CLIENTS: usize = 3;
/// The percentage of requests with a fault.
const FAULTS: u64 = 5;

/// Connects a client to all members, with injected faults.
async fn lines(kubeconfigs: &[PathBuf], who: &str, percent: u64) -> Vec<(String, Client)> {
    let line = |(name, kubeconfig): (&&'static str, &PathBuf)| {
        let random = Random::from_seed(&format!("{who} {name}"));
        let (name, kubeconfig) = ((*name).to_owned(), kubeconfig.clone());
        async move {
            let faults = FaultProfile {
                percent,
                stall: Duration::from_millis(200),
                random,
            };
            (name, faults::client(&kubeconfig, faults).await.unwrap())
        }
    };
    join_all(NAMES.iter().zip(kubeconfigs).map(line)).await
}

const fn quorum<'a>(members: &'a [(String, Client)], session: &'a Session) -> QuorumClient<'a> {
    QuorumClient {
        clusters: members,
        namespace: "default",
        cluster_quorum: "world",
        session,
        limit: CALL,
    }
}

async fn counter(kubeconfigs: &[PathBuf], who: &str, percent: u64, limit: Duration) -> Counter {
    let (members, session) = (
        lines(kubeconfigs, who, percent).await,
        Session::new(who).unwrap(),
    );
    let initial = CounterState::new(DistributedCounterSpec::default());
    let register = wait_for("the counter to be opened", || async {
        let quorum = quorum(&members, &session);
        let opened = quorum.open("counter.orders", initial.clone());
        opened.await.map_err(|e| e.to_string())
    });
    Counter::new(register.await.unwrap(), session, limit)
}

/// The events of the lock clients.
#[derive(Default)]
struct EventLog(Mutex<Vec<Event>>);

impl EventLog {
    /// Records that a client stops: what it holds is released when it is dropped.
    fn stopped(&self, who: &str) {
        let at = self.now();
        let mut events = self.0.lock().unwrap();
        let last = events.iter().rev().find_map(|event| match event {
            Event::Granted(grant) if grant.who == who => Some(grant.claim.clone()),
            _ => None,
        });
        if let Some(claim) = last {
            events.push(Event::Ended { claim, at });
        }
    }
}

impl TestEnv for EventLog {
    fn now(&self) -> Duration {
        Boottime.now()
    }

    fn note(&self, event: Event) {
        self.0.lock().unwrap().push(event);
    }

    async fn write(&self, _: &history::Grant, _: &[u32]) -> Option<bool> {
        None
    }
}

async fn lock(kubeconfigs: &[PathBuf], who: &str) -> Lock<KubeQuorum<LockState>> {
    let (members, session) = (
        lines(kubeconfigs, who, FAULTS).await,
        Session::new(who).unwrap(),
    );
    let register = wait_for("the lock to be opened", || async {
        let quorum = quorum(&members, &session);
        let opened = quorum.open("lock.nightly", LockState::default());
        opened.await.map_err(|e| e.to_string())
    });
    Lock::new(register.await.unwrap(), session, "nightly", TTL).unwrap()
}

/// Acquires and releases the lock until the test ends.
async fn take(
    kubeconfigs: Vec<PathBuf>,
    who: String,
    events: Arc<EventLog>,
    ends: Arc<AtomicBool>,
) {
    let lock = lock(&kubeconfigs, &who).await;
    let script = Script {
        who: who.clone(),
        ttl: TTL,
        modes: vec![Mode::Exclusive],
        cycles: 1,
        hold: TTL / 16,
        pause: TTL / 8,
        rate: 1.0,
        variant: Variant::Right,
    };
    let random = Random::from_seed(&who);
    while !ends.load(Ordering::SeqCst) {
        // A client that does not get the lock before the test ends stops waiting.
        let mut client = Box::pin(run_client(&lock, &script, &random, &*events));
        if timeout(TTL * 3, &mut client).await.is_err() {
            events.stopped(&who);
        }
    }
}

/// Returns one or two random members.
fn minority(random: &Random) -> BTreeSet<usize> {
    (0..=choose(random, 2))
        .map(|_| choose(random, NAMES.len()))
        .collect()
}

fn lose(clusters: &mut [Cluster], who: &BTreeSet<usize>, kill: bool) {
    for index in who {
        if kill {
            clusters[*index].kill_api_server(0);
        } else {
            clusters[*index].pause_api_server(0, true);
        }
    }
}

async fn bring_back(clusters: &mut [Cluster], who: &BTreeSet<usize>, kill: bool) {
    for index in who {
        if kill {
            clusters[*index].restart_api_server(0).await.unwrap();
        } else {
            clusters[*index].pause_api_server(0, false);
        }
    }
}

/// Waits until the counter has been incremented several times.
async fn until_progress(done: &AtomicUsize, without: &str) {
    let before = done.load(Ordering::SeqCst);
    wait_for("the others to go on", || async {
        let now = done.load(Ordering::SeqCst);
        if now >= before + 10 {
            Ok(())
        } else {
            Err(format!("{} increments, {without}", now - before))
        }
    })
    .await
    .unwrap();
}

/// Deletes all data of a cluster.
async fn wipe(cluster: &mut Cluster) {
    cluster.kill_api_server(0);
    cluster.etcd[0].kill();
    fs::remove_dir_all(cluster.folder().join("etcd0")).unwrap();
    cluster.restart_etcd(0).unwrap();
    cluster.restart_api_server(0).await.unwrap();
    cluster.install_crds().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator and `quorum::` lose clusters too"]
async fn any_three_of_five_clusters_stay_consistent() {
    let clusters = NAMES.map(|_| async {
        let cluster = Cluster::with(Options::default()).await?;
        cluster.install_crds().await?;
        Ok::<_, anyhow::Error>(cluster)
    });
    let mut clusters = try_join_all(clusters).await.unwrap();
    let kubeconfigs: Vec<PathBuf> = clusters
        .iter()
        .map(|cluster| cluster.kubeconfig(0))
        .collect();
    // Creating a register needs all members, so both are created before any is lost.
    lock(&kubeconfigs, "creator").await;
    let steady = counter(&kubeconfigs, "steady", 0, Duration::from_secs(20)).await;
    steady.get().await.unwrap();
    let (counted, events, ends, done) = (
        Arc::new(counting::History::default()),
        Arc::new(EventLog::default()),
        Arc::new(AtomicBool::new(false)),
        Arc::new(AtomicUsize::new(0)),
    );
    let mut tasks = Vec::new();
    for number in 0..COUNTERS {
        let counter = counter(&kubeconfigs, &format!("counter-{number}"), FAULTS, LIMIT).await;
        let (counted, ends, done) = (Arc::clone(&counted), Arc::clone(&ends), Arc::clone(&done));
        tasks.push(tokio::spawn(async move {
            while !ends.load(Ordering::SeqCst) {
                counted.record(Operation::Add(1), counter.add(1)).await;
                done.fetch_add(1, Ordering::SeqCst);
                sleep(Duration::from_millis(50)).await;
                counted.record(Operation::Get, counter.get()).await;
            }
        }));
    }
    let (random, soak) = (quorate_harness::seed::random("quorum_chaos"), Soak::start());
    for number in 0..LOCK_CLIENTS {
        let (kubeconfigs, events, ends) =
            (kubeconfigs.clone(), Arc::clone(&events), Arc::clone(&ends));
        tasks.push(tokio::spawn(take(
            kubeconfigs,
            format!("client-{number}"),
            events,
            ends,
        )));
    }
    let is_enough = |rounds: usize| {
        let grants = history::grants(&events.0.lock().unwrap()).len();
        rounds > 2 && done.load(Ordering::SeqCst) > 50 && grants > 5
    };
    let mut rounds = 0_usize;
    while soak.goes_on(is_enough(rounds)) {
        let (who, kill) = (minority(&random), rounds.is_multiple_of(2));
        lose(&mut clusters, &who, kill);
        until_progress(&done, &format!("without {who:?}")).await;
        bring_back(&mut clusters, &who, kill).await;
        rounds += 1;
    }
    // One member loses its data. It has no vote any more, and nothing else is lost.
    wipe(&mut clusters[0]).await;
    until_progress(&done, "without one that lost its data").await;
    ends.store(true, Ordering::SeqCst);
    join_all(tasks).await.into_iter().for_each(Result::unwrap);
    let value = steady.get().await.unwrap().after;
    assert_eq!(counted.check_increments(0, value), Ok(()));
    let grants = history::grants(&events.0.lock().unwrap());
    println!(
        "{rounds} rounds, {value} increments, {} grants",
        grants.len()
    );
    assert!(is_enough(rounds));
    history::exclusion(&grants).unwrap();
    history::tokens(&grants).unwrap();
    history::succession(&grants).unwrap();

    // With two more members lost, two of five still have the register, and one has no data.
    let two = BTreeSet::from([1, 2]);
    lose(&mut clusters, &two, true);
    let message = steady.add(1).await.unwrap_err().to_string();
    for why in [
        "2 of 5 members answer, and 3 are needed",
        "eu: it does not exist",
        "us: ",
        "asia: ",
    ] {
        assert!(message.contains(why), "{why:?} is not in {message}");
    }
    bring_back(&mut clusters, &two, true).await;
    let after = wait_for("it to go on", || async {
        steady.add(1).await.map_err(|error| error.to_string())
    });
    let after = after.await.unwrap().after;
    // The outcome of the failed operations is unknown.
    assert!(after > value, "{after} after {value}");
}
