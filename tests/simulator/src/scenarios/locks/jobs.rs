//! A periodic job on three replicas, whose processes crash and restart, and whose lock then is
//! idle.

use std::time::Duration;

use quorate_coordination::{Lock, Mode, Random, lock::lease_name};
use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::{
    history::{Event, lease_versions},
    lock::{
        client::{Script, TestEnv, Variant},
        history::{self, Grant},
        job::{Job, run_job},
    },
    require,
};
use serde_json::json;

use super::{TTL, on_lease};
use crate::{
    faults::FaultProfile,
    link::Link,
    programs,
    trace::Trace,
    world::{World, user},
};

const LOCK: &str = "job:1/ü";
const MIN_HOLD: Duration = Duration::from_secs(20);
/// The operator deletes an idle Lease within this time, also if it must end a minimum hold first.
const LONGEST_STAY: Duration = Duration::from_secs(24 * 60);

pub fn run(world: &mut World) {
    world.supervise("operator-c", async |link| {
        programs::operator(link, 0, Settings::default(), None).await;
    });
    world.api("Lease").apply("made", json!({"spec": {}}));
    world.run_script("idle-leases", async |link| use_once(&link, "made").await);
    world.faults = FaultProfile::random();
    let replicas = ["job-a", "job-b", "job-c"].map(|name| world.spawn(user(name), replica));
    world.run_for(MIN_HOLD * 4);
    world.end_faults();
    for link in replicas {
        link.process.kill();
    }
    let lease = lease_name(LOCK).unwrap();
    world.run_for(LONGEST_STAY);
    let stay = [&lease, "made"].map(|name| !world.get("Lease", name).is_null());
    let result = (stay == [false, true]).then_some(());
    let result = result.ok_or(format!("the idle Lease, and the one made before: {stay:?}"));
    world.trace.expect("idle-leases", result);
    world.spawn(user("job-d"), replica);
    world.run_for(MIN_HOLD);
    let result = check(&world.trace, &lease);
    world.trace.expect("jobs", result);
}

async fn use_once(link: &Link, name: &str) -> Result<(), String> {
    let lock = on_lease(link, name);
    let held = Box::pin(lock.acquire(Mode::Exclusive, None)).await;
    let released = held.map_err(|error| error.to_string())?.release().await;
    released.map_err(|error| error.to_string())
}

async fn replica(link: Link) {
    let script = Script {
        who: link.name().to_owned(),
        ttl: TTL,
        modes: Vec::new(),
        cycles: usize::MAX,
        hold: TTL,
        pause: TTL,
        rate: link.process.clock().rate,
        variant: Variant::Right,
    };
    let job = Job {
        script,
        min_hold: MIN_HOLD,
    };
    let start = || Lock::on_lease(&link.namespace(0), LOCK, link.session(), TTL).unwrap();
    let (random, recorder) = (Random::from_system().unwrap(), Recorder(link.clone()));
    Box::pin(run_job(start, &job, &random, &recorder)).await;
}

fn check(trace: &Trace, lease: &str) -> Result<(), String> {
    let events = trace.history.iter().filter_map(|entry| match &entry.event {
        Event::Lock(name, event) if name == LOCK => Some(event.clone()),
        _ => None,
    });
    let grants = history::grants(&events.collect::<Vec<_>>());
    let versions = lease_versions(&trace.history, lease)?;
    require!(!versions.is_empty(), "there is no Lease {lease}");
    history::min_hold(&grants, MIN_HOLD)?;
    history::exclusion(&grants)?;
    history::succession(&grants)?;
    history::tokens(&grants)?;
    history::versions(&versions)?;
    history::shown(&grants, &versions)
}

/// Records the events of the job's lock.
struct Recorder(Link);

impl TestEnv for Recorder {
    fn now(&self) -> Duration {
        now()
    }

    fn note(&self, event: history::Event) {
        if matches!(event, history::Event::Granted(_)) {
            self.0.tell(|world| world.trace.count("runs of jobs"));
        }
        self.0.record(Event::Lock(LOCK.to_owned(), event));
    }

    fn write(&self, grant: &Grant, slots: &[u32]) -> impl Future<Output = Option<bool>> + Send {
        self.0.write(grant, slots)
    }
}
