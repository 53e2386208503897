//! Bad and good changes to the applications of docs/recipes. The test makes one for each
//! mechanism. With the variable DRILLS, as in `make drills`, it makes all that contain its text.

mod observer;
mod site;
mod ways;

use std::{collections::BTreeMap, sync::Mutex, thread};

use anyhow::{Result, ensure};
use quorate_harness::Cluster;
use serde::Deserialize;

use self::{site::Site, ways::Way};
use super::Choice;

/// How many applications run at once.
const AT_ONCE: usize = 4;

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Drill {
    name: String,
    recipe: String,
    /// Replacements in the recipe's manifest, before it is applied.
    #[serde(default)]
    before: BTreeMap<String, String>,
    /// Whether the pods crash with that manifest.
    #[serde(default)]
    crashes_before: bool,
    /// The pods of the first step, if more than one.
    step: Option<String>,
    /// A script that runs before the change.
    prepare: Option<String>,
    /// The replacements that make the change.
    change: BTreeMap<String, String>,
    /// A script that runs when the first step bakes.
    during: Option<String>,
    /// What must stop a bad change.
    stopped_by: Option<Mechanism>,
    /// Words in the reason for that.
    because: Option<String>,
    /// What the application answers after a good change.
    shows: Option<String>,
    /// Whether `make test-all` runs it. Such drills share the pods of the first one of their
    /// recipe.
    #[serde(default)]
    quick: bool,
    /// Whether the README quotes it. It then keeps the default times, is delivered in every way,
    /// and is observed equally long in each.
    #[serde(default)]
    headline: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
enum Mechanism {
    Hold,
    Check,
    Reload,
    Health,
    Gate,
    ErrorRate,
    Log,
    Command,
}

impl Drill {
    fn title(&self, way: Way) -> String {
        let mark = if self.headline { " (headline)" } else { "" };
        format!("{}: {}{mark} | {way:?}", self.recipe, self.name)
    }

    fn is_delivered_by(&self, way: Way) -> bool {
        match way {
            Way::Quorate => true,
            Way::Annotation => self.headline,
            Way::ConfigMap | Way::Reloader => self.headline || self.stopped_by.is_some(),
        }
    }

    /// Makes the change, and prints its row.
    fn run(&self, site: &Site<'_>) -> Result<()> {
        let (rollback, seen) = site.change(self)?;
        println!(
            "| {} | {} |",
            self.title(site.way),
            seen.cells(self.stopped_by.is_some())
        );
        if matches!(site.way, Way::ConfigMap | Way::Reloader) {
            ensure!(!seen.exposed.is_empty(), "the change has reached no pod");
            return Ok(());
        }
        let Some(mechanism) = self.stopped_by else {
            ensure!(
                rollback.is_none(),
                "a good change was rolled back: {rollback:?}"
            );
            return site.until_it_shows(self.shows.as_ref().unwrap());
        };
        if site.way == Way::Annotation {
            ensure!(rollback.is_some(), "a bad change was published");
            return Ok(());
        }
        let (words, exposed) = match mechanism {
            Mechanism::Hold => ("kubectl quorate allow", 0),
            Mechanism::Command => ("gate gateCommand: pod", 1),
            Mechanism::Check => ("the check command exited with", 0),
            Mechanism::Reload => ("rejected by a reload hook", 1),
            Mechanism::Health => ("gate podsReady", 1),
            Mechanism::Gate => ("gate site", 1),
            Mechanism::ErrorRate => ("gate errorRate", 1),
            Mechanism::Log => ("gate podLogs", 1),
        };
        let reason = rollback.unwrap_or_else(|| "it was published".into());
        ensure!(
            reason.contains(words) && reason.contains(self.because.as_deref().unwrap_or_default()),
            "not stopped by {mechanism:?}: {reason}"
        );
        ensure!(
            seen.exposed.len() == exposed,
            "it has reached {:?}",
            seen.exposed
        );
        if mechanism == Mechanism::Check {
            let log = site.shell.run(reason.split('`').nth(1).unwrap())?;
            let (_, output) = log.split_once("revision 2\n").unwrap_or_default();
            ensure!(
                output.lines().count() > 1,
                "the log lacks the check's output: {log}"
            );
        }
        Ok(())
    }
}

/// Runs each series of drills on pods of its own, and returns the failures.
fn run_all(cluster: &Cluster, all: Vec<(Way, Vec<&Drill>)>, is_quick: bool) -> Vec<String> {
    let has_reloader = all.iter().any(|(way, _)| *way == Way::Reloader);
    let _reloader = has_reloader.then(|| ways::start_reloader(cluster));
    let (queue, failures) = (
        Mutex::new(all.into_iter().enumerate()),
        Mutex::new(Vec::new()),
    );
    let next = || queue.lock().unwrap().next();
    let work = || {
        while let Some((number, (way, drills))) = next() {
            let mut site = Site::new(cluster, number, way).unwrap();
            let mut current = drills[0];
            let result = site.deploy(current, is_quick).and_then(|()| {
                drills.iter().try_for_each(|drill| {
                    current = drill;
                    drill.run(&site)
                })
            });
            if let Err(error) = result {
                eprintln!(
                    "=== {}: {error:#}\n{}",
                    current.title(way),
                    site.diagnosis()
                );
                failures.lock().unwrap().push(current.title(way));
            }
        }
    };
    println!(
        "| Change | Delivery | Pods exposed | Failed requests | Recovery | Revert | Arrival |"
    );
    println!("|---|---|---|---|---|---|---|");
    thread::scope(|scope| {
        for _ in 0..AT_ONCE {
            scope.spawn(work);
        }
    });
    failures.into_inner().unwrap()
}

fn all() -> Vec<Drill> {
    serde_yaml::from_str(include_str!("recipes/drills.yaml")).unwrap()
}

/// Each drill with each way that delivers it.
fn rows(drills: &[Drill]) -> impl Iterator<Item = (Way, &Drill)> {
    let ways = [Way::Quorate, Way::Annotation, Way::ConfigMap, Way::Reloader];
    let rows = drills
        .iter()
        .flat_map(move |drill| ways.map(|way| (way, drill)));
    rows.filter(|(way, drill)| drill.is_delivered_by(*way))
}

pub fn titles() -> Vec<String> {
    rows(&all()).map(|(way, drill)| drill.title(way)).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn recipes_stop_bad_changes_and_pass_good_ones() {
    let (drills, choice, mut all) = (all(), Choice::of_user(), Vec::new());
    if let Some(choice) = &choice {
        let chosen = rows(&drills).filter(|(way, drill)| choice.has(&drill.title(*way)));
        all.extend(chosen.map(|(way, drill)| (way, vec![drill])));
    } else {
        for recipe in ["nginx", "prometheus", "haproxy"] {
            let quick = drills
                .iter()
                .filter(|drill| drill.quick && drill.recipe == recipe);
            all.push((Way::Quorate, quick.collect()));
        }
    }
    if all.is_empty() {
        return;
    }
    let Some(cluster) = crate::watchers::cluster().await else {
        return;
    };
    let failures = run_all(&cluster, all, choice.is_none());
    drop(cluster);
    assert_eq!(failures, [""; 0]);
}
