//! The negative controls: a round with real defects, which the checks must find. It shows that the
//! recording sees what goes wrong.

use std::fs;

use anyhow::{Context, Result};
use quorate_coordination::{KubeNamespace, Queue, Session};
use quorate_crds::names;
use quorate_harness::wait::DEADLINE;
use quorate_testing::history::Entry;
use serde_json::{Value, json};

use crate::{
    Options,
    author::{Author, FILE},
    checks, client,
    control_plane::ControlPlane,
    history::Mark,
    workload::{Setup, Workload},
};

pub const NAME: &str = "controls";

/// The checks that find the defects of programs.
const DEFECTS: [&str; 7] = [
    "lock-exclusion",
    "lock-tokens",
    "lock-order",
    "fenced-writes",
    "counter-linearizable",
    "rejected-never-runs",
    "no-crash",
];
/// The checks that find what [`sabotage`] does.
const SABOTAGE: [&str; 12] = [
    "revisions-rise",
    "one-content",
    "terms-rise",
    "changes-forward",
    "whole-files",
    "files-forward",
    "pods-converge",
    "queue-delivery",
    "last-change-arrives",
    "status-converges",
    "clients-progress",
    "queue-drains",
];

pub fn expected() -> Vec<&'static str> {
    [&DEFECTS[..], &SABOTAGE].concat()
}

/// Returns those of these checks that find nothing.
pub fn missed<'a>(expected: &[&'a str], history: &[Entry]) -> Vec<&'a str> {
    let found = checks::all(history);
    expected
        .iter()
        .copied()
        .filter(|name| found.iter().all(|one| one.check != *name))
        .collect()
}

pub async fn run(plane: &ControlPlane, options: &Options) -> Result<Vec<Entry>> {
    let options = Options {
        pods: 3,
        patience: 300,
        ..options.clone()
    };
    let setup = Setup {
        is_defective: true,
        ..Setup::default()
    };
    let mut workload = Workload::start(plane, &options, NAME, setup).await?;
    let head = workload.path("secrets/immediate.quorate");
    let first = plane.home.admin.call("GET", &head, &Value::Null).await?;
    let mut author = Author::start(workload.configs.clone(), options.ttl);
    workload.each(&[workload.pods[2].sidecar.clone()], |one| {
        one.process.kill();
    });
    let has_changed = |history: &[Entry]| {
        checks::heads(history).any(|(config, head)| config == "immediate" && head.revision > 1)
    };
    workload
        .until(|history| missed(&DEFECTS, history).is_empty() && has_changed(history))
        .await?;
    workload
        .programs
        .lock()
        .values_mut()
        .for_each(|one| one.set_down(true));
    author.finished().await?;
    sabotage(plane, &workload, &first).await?;
    workload
        .history
        .record(Mark::Healed.note("but no program runs"));
    workload.snapshot().await
}

async fn sabotage(plane: &ControlPlane, workload: &Workload, first_head: &Value) -> Result<()> {
    let api = &plane.home.recovery;
    // One head returns to its first version, and another gets a wrong hash and term.
    let annotations = &first_head["metadata"]["annotations"];
    let head = json!({"type": first_head["type"], "data": first_head["data"], "metadata": {
        "name": "immediate.quorate", "annotations": annotations,
        "labels": first_head["metadata"]["labels"],
    }});
    api.call("PUT", &workload.path("secrets/immediate.quorate"), &head)
        .await?;
    let forged = json!({names::HASH: "sha256:0", names::FENCING_TOKEN: "1"});
    api.patch(
        &workload.path("secrets/quorum.quorate"),
        json!({"metadata": {"annotations": forged}}),
    )
    .await?;

    // A pod gets a changed file, and another an older revision.
    let older = json!({"revision": 0, "hash": "", "files": []}).to_string();
    for (pod, is_manifest) in workload.pods.iter().zip([false, true]) {
        let programs = workload.programs.lock();
        let files = programs[&pod.sidecar].files.as_ref().context("no files")?;
        let path = if is_manifest {
            files.stored.join("..manifest.json")
        } else {
            files.data.join(FILE)
        };
        fs::remove_file(&path)?;
        fs::write(path, &older)?;
    }

    // A message is deleted, and nobody receives another.
    let namespace = KubeNamespace::new(api.next_client(), &workload.namespace);
    let queue = Queue::on_object(&namespace, client::QUEUE, Session::new(NAME)?, DEADLINE)?;
    queue.send("lost", None).await?;
    api.delete(&workload.path("queueitems")).await?;
    queue.send("stuck", None).await?;
    workload.recorder.catch_up().await.map(drop)
}
