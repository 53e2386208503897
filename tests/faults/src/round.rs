//! One round: faults begin one after the other, overlap, and end. Then everything must recover.

use std::time::Duration;

use anyhow::{Context, Result};
use quorate_coordination::Random;
use quorate_harness::{client_processes::faketime, node};
use quorate_testing::history::Entry;
use tokio::time::sleep;

use crate::{
    Options,
    author::Author,
    checks,
    control_plane::ControlPlane,
    fault::Fault,
    history::{self, Mark},
    inject::Injector,
    workload::{Setup, Workload},
};

/// How long stalled API servers stand still, as during a defragmentation of etcd.
const STALL: Duration = Duration::from_secs(30);
const SECOND: Duration = Duration::from_secs(1);

pub async fn run(
    plane: &mut ControlPlane,
    options: &Options,
    name: &str,
    mut faults: Vec<Fault>,
) -> Result<Vec<Entry>> {
    let mut setup = Setup::default();
    if faults.contains(&Fault::ClocksStep) {
        setup.faketime = faketime()?;
    }
    let mut workload = Workload::start(plane, options, name, setup).await?;
    let mut author = Author::start(workload.configs.clone(), options.ttl);
    let random = Random::from_seed(&format!("{} {name}", options.seed));
    let mut injector = Injector::new(plane, &mut workload, Random::from_seed(&random.id()));
    faults.retain(|fault| {
        let lacks = injector.lacks(*fault);
        lacks
            .inspect(|what| node::skip(&format!("{fault} needs {what}")))
            .is_none()
    });
    // The control plane fails last and returns first, since other faults need it.
    faults.sort();
    for fault in &faults {
        sleep(SECOND + random.up_to(2 * SECOND)).await;
        injector
            .set(*fault, true)
            .await
            .with_context(|| format!("{name}: begin of {fault}"))?;
    }
    sleep(if faults.contains(&Fault::ApiServersStalled) {
        STALL
    } else {
        options.ttl
    })
    .await;
    // A change after the faults would wake up a program that has missed one.
    author.finish();
    sleep(2 * SECOND).await;
    for fault in faults.iter().rev() {
        injector
            .set(*fault, false)
            .await
            .with_context(|| format!("{name}: end of {fault}"))?;
    }
    settle(&mut workload, &mut author).await
}

/// Waits until everything has recovered, and returns the history.
pub async fn settle(workload: &mut Workload, author: &mut Author) -> Result<Vec<Entry>> {
    workload
        .history
        .record(Mark::Healed.note("all faults have ended"));
    author.finished().await?;
    let mut awaited: Vec<_> = checks::LIVENESS.iter().map(|(name, _)| *name).collect();
    let mut notes = Vec::new();
    let settled = workload.until(|history| {
        let pending = checks::pending(history);
        let passed = awaited.extract_if(.., |name| pending.iter().all(|one| one.check != *name));
        notes.extend(passed.map(|name| history::now(Mark::Recovered.note(name))));
        pending.is_empty()
    });
    Ok([settled.await?, notes].concat())
}
