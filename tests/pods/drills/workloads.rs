//! Bad and good changes to protected workloads, whose applications read their settings once. The
//! test makes one for each mechanism. `make drills` makes each beside plain Kubernetes, and
//! compares the outages.

mod client;
mod images;
mod manifest;
mod site;
mod step;
mod view;

use std::{
    collections::BTreeMap,
    sync::Mutex,
    thread,
    time::{Duration, Instant},
};

use anyhow::{Result, anyhow, ensure};
use quorate_harness::{
    Cluster,
    installation::{SYSTEM, until_it_protects},
};
use serde::Deserialize;
use serde_json::Value;
use tokio::runtime::Handle;

use self::{
    manifest::{Manifest, Way},
    site::{Site, serving},
    step::{Step, is_published},
};
use super::Choice;

/// How many drills of `make drills` run at once.
const AT_ONCE: usize = 4;
/// By how much an outage may exceed the plain one: two periods of the readiness probes.
const ALLOWANCE: Duration = Duration::from_secs(4);

#[derive(Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
struct Drill {
    name: String,
    /// The name of its manifest.
    application: String,
    /// Replacements in the manifest, before it is first applied.
    #[serde(default)]
    before: BTreeMap<String, String>,
    /// The spec of a config that stands in place of the annotation, without `workload`.
    config: Option<Value>,
    /// Whether the sources of the plain twin keep their names, instead of having hashed ones.
    #[serde(default)]
    plain_names: bool,
    /// The requests of the client in a second, if not ten.
    requests: Option<u32>,
    /// Whether its many pods would slow down those of other drills.
    #[serde(default)]
    heavy: bool,
    /// Whether `make test-all` runs it.
    #[serde(default)]
    quick: bool,
    /// As `config`, for `make test-all` alone.
    quick_config: Option<Value>,
    steps: Vec<Step>,
}

impl Drill {
    fn title(&self) -> String {
        format!("{}: {} | Protected", self.application, self.name)
    }

    fn stops_operator(&self) -> bool {
        self.steps.iter().any(|step| step.without_operator)
    }

    fn uses(&self, image: &str) -> bool {
        Manifest::of(&self.application).contains(&images::tag(image))
    }

    /// The protected way, and unless the run is quick, that of the plain twin.
    fn ways(&self, is_quick: bool) -> Vec<Way<'_>> {
        let config = self.quick_config.as_ref().filter(|_| is_quick);
        let config = config.or(self.config.as_ref());
        let protected = config.map_or(Way::Annotation, Way::Config);
        match (is_quick, self.plain_names) {
            (true, _) => vec![protected],
            (false, true) => vec![protected, Way::PlainNames],
            (false, false) => vec![protected, Way::HashedNames],
        }
    }

    /// Runs the drill in new namespaces. An error has a diagnosis.
    fn run(&self, cluster: &Cluster, number: usize, is_quick: bool) -> Result<()> {
        let sites = ["protected", "plain"].iter().zip(self.ways(is_quick));
        let sites = sites.map(|(name, way)| Site::new(cluster, format!("{name}-{number}"), way));
        let sites = sites.collect::<Result<Vec<_>>>()?;
        self.run_at(cluster, &sites)
            .map_err(|error| anyhow!("{error:#}\n{}", sites[0].diagnosis()))
    }

    /// Deploys the application, takes the steps, and prints the row.
    fn run_at(&self, cluster: &Cluster, sites: &[Site<'_>]) -> Result<()> {
        let mut manifest = Manifest::of(&self.application);
        manifest.replace(&self.before);
        sites.iter().try_for_each(|site| site.apply(&manifest))?;
        sites[0].until_all_serve_copies(manifest.replicas(), "")?;
        sites[0].until("the first revision", |view| is_published(view.config()))?;
        for plain in &sites[1..] {
            plain.until_all_serve(manifest.replicas(), "")?;
        }

        let period = Duration::from_secs(1) / self.requests.unwrap_or(10);
        let clients: Vec<_> = sites.iter().map(|site| site.measure(period)).collect();
        let start = Instant::now();
        let views = || sites.iter().map(Site::view).collect::<Vec<_>>();
        let mut before = views();
        for step in &self.steps {
            let stopped = step.without_operator.then(|| Stopped::operator(cluster));
            let _stopped = stopped.transpose()?;
            step.take(&mut manifest, sites, &before)?;
            // Before a stopped operator returns, whose work belongs to the next step.
            before = views();
        }
        let time = start.elapsed();
        let outages: Vec<_> = clients.into_iter().map(|end| end()).collect();

        let seconds = |time: Duration| format!("{:.1} s", time.as_secs_f64());
        let ends = self.steps.iter().map(|step| format!("{:?}", step.ends));
        let plain = sites.get(1).map_or_else(
            || "- | -".to_owned(),
            |plain| {
                let view = plain.view();
                let (working, all) = (serving(&view, ""), view.pods().count());
                format!("{} | {working} of {all}", seconds(outages[1]))
            },
        );
        println!(
            "| {}: {} | {} | {} s | {} | {plain} |",
            self.application,
            self.name,
            ends.collect::<Vec<_>>().join(", "),
            time.as_secs(),
            seconds(outages[0]),
        );
        ensure!(
            (outages.get(1)).is_none_or(|plain| outages[0] <= *plain + ALLOWANCE),
            "the outage is longer than the plain one: {outages:?}"
        );
        Ok(())
    }
}

/// An operator without replicas. They return when it is dropped, also after a failure.
struct Stopped<'a>(&'a Cluster);

impl<'a> Stopped<'a> {
    const SELECTOR: &'static str = "--selector=app.kubernetes.io/component=operator";

    fn operator(cluster: &'a Cluster) -> Result<Self> {
        let stopped = Self(cluster);
        stopped.kubectl(&["scale", "deployment", "--replicas=0"])?;
        stopped.kubectl(&["wait", "pods", "--for=delete", "--timeout=3m"])?;
        Ok(stopped)
    }

    fn kubectl(&self, arguments: &[&str]) -> Result<String> {
        self.0
            .kubectl(&[arguments, &["-n", SYSTEM, Self::SELECTOR]].concat())
    }
}

impl Drop for Stopped<'_> {
    fn drop(&mut self) {
        self.kubectl(&["scale", "deployment", "--replicas=2"])
            .unwrap();
        Handle::current()
            .block_on(until_it_protects(self.0))
            .unwrap();
    }
}

/// Runs drills with their numbers, and returns the titles of those that failed.
fn run_all(cluster: &Cluster, drills: Vec<(usize, Drill)>, is_quick: bool) -> Vec<String> {
    let at_once = if is_quick { drills.len() } else { AT_ONCE };
    let (queue, failures) = (Mutex::new(drills.into_iter()), Mutex::new(Vec::new()));
    let (next, runtime) = (|| queue.lock().unwrap().next(), Handle::current());
    let work = || {
        let _runtime = runtime.enter();
        while let Some((number, drill)) = next() {
            if let Err(error) = drill.run(cluster, number, is_quick) {
                eprintln!("=== {}: {error}", drill.title());
                failures.lock().unwrap().push(drill.title());
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..at_once {
            scope.spawn(work);
        }
    });
    failures.into_inner().unwrap()
}

fn all() -> Vec<Drill> {
    serde_yaml::from_str(include_str!("workloads/drills.yaml")).unwrap()
}

pub fn titles() -> Vec<String> {
    all().iter().map(Drill::title).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn only_good_changes_stay_in_protected_workloads() {
    let (mut drills, choice) = (all(), Choice::of_user());
    drills.retain(|drill| match &choice {
        Some(choice) => choice.has(&drill.title()),
        None => drill.quick,
    });
    if drills.is_empty() {
        return;
    }
    let Some(cluster) = crate::watchers::cluster().await else {
        return;
    };
    for image in images::NAMES {
        if drills.iter().any(|drill| drill.uses(image)) {
            images::import(&cluster, image).unwrap();
        }
    }
    println!("| Change | End | Time | Outage | Plain outage | Plain pods that work |");
    println!("|---|---|---|---|---|---|");
    // A stopped operator would disturb the other drills, and so would a heavy one.
    let numbered = drills.into_iter().enumerate();
    let (heavy, light): (Vec<_>, _) = numbered.partition(|(_, drill)| drill.heavy);
    let (stopping, first) = (light.into_iter()).partition(|(_, drill)| drill.stops_operator());
    let failures =
        [first, stopping, heavy].map(|drills| run_all(&cluster, drills, choice.is_none()));
    drop(cluster);
    assert_eq!(failures.concat(), [""; 0]);
}
