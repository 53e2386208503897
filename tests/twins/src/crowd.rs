//! Measures many workloads that share one source, a burst of pods, and many releases at once, with
//! and without Quorate.

use std::{collections::BTreeSet, time::Duration};

use anyhow::{Result, ensure};
use serde_json::{Value, json};
use tokio::time::{Instant, sleep};

use crate::{
    history::{Activity, Status},
    load::Load,
    logs::Logs,
    manifests::{self, APP, Version},
    scenario::{
        Application, Content, DatabaseUse, Defect, Flaw, Kind, Releases, Role, Scenario, SourceUse,
        Strategy, Workload,
    },
    site::Site,
    time::{BAKE_TIME, SETTLE_TIME, seconds},
    twin::Twin,
};

const STEP_INTERVAL: Duration = Duration::from_millis(250);
const STATUS_INTERVAL: Duration = seconds(2);
/// How long one measurement may take.
const LONGEST_WAIT: Duration = seconds(600);

const GOOD: Content = Content {
    settings: 1,
    flaw: None,
    password: 0,
    keys: crate::scenario::Keys::INITIAL,
};
const BAD: Content = Content {
    settings: 2,
    flaw: Some(Flaw::Crash),
    password: 0,
    keys: crate::scenario::Keys::INITIAL,
};

/// The pods of each workload that gets a release.
const REPLICAS: usize = 3;

/// For how long the load is measured after the releases.
const AFTERMATH: Duration = seconds(30);

/// A measurement.
#[derive(Clone, Copy, Debug, clap::ValueEnum)]
pub enum Part {
    /// A good and a bad change of a source that Deployments of one pod share.
    Source,
    /// One Deployment that starts all its pods at once.
    Burst,
    /// A release of all Deployments at once. Of the protected ones, every tenth is bad.
    Releases,
    /// Those releases with the default bake time, with and without the comparison of logs. Each pod
    /// logs 20 lines a second.
    Logs,
    /// The same for pods that log 10 MB a second.
    BusyLogs,
}

impl Part {
    /// The lines that each pod logs in a second.
    const fn log_rate(self) -> Option<u32> {
        match self {
            Self::Logs => Some(20),
            Self::BusyLogs => Some(100_000),
            Self::Source | Self::Burst | Self::Releases => None,
        }
    }
}

/// Prints the results of these parts for this many workloads or pods.
pub async fn measure(site: &Site, size: usize, parts: &[Part]) -> Result<()> {
    let scenario = scenario();
    for part in parts {
        let (_logs, rows) = match part.log_rate() {
            Some(rate) => (
                Some(Logs::serve(site, rate).await?),
                [("ignored", true, Some("*")), ("compared", true, Some(""))],
            ),
            None => (None, [("plain", false, None), ("protected", true, None)]),
        };
        for (name, is_protected, ignored_lines) in rows {
            let name = format!("{part:?}-{name}").to_lowercase();
            let mut crowd = Crowd {
                twin: Twin::create(site, &scenario, &name).await?,
                scenario: &scenario,
                is_protected,
                size,
            };
            let result = match part {
                Part::Source => crowd.shared_source().await?,
                Part::Burst => crowd.burst().await?,
                Part::Releases | Part::Logs | Part::BusyLogs => {
                    crowd.releases(site, ignored_lines).await?
                }
            };
            println!("{name}: {result}");
            crowd.remove().await?;
        }
    }
    Ok(())
}

fn scenario() -> Scenario {
    Scenario {
        seed: 0,
        workload: Workload {
            kind: Kind::Deployment(Strategy::Surge),
            replicas: 1,
            has_budget: false,
            sources: SourceUse::EnvFrom,
            refuses_copies: false,
            releases: Releases {
                are_guarded: true,
                ..Releases::default()
            },
        },
        application: Application {
            role: Role::Server,
            database: DatabaseUse::Never,
            start_seconds: 1,
            reloads: false,
        },
        config: None,
        steps: Vec::new(),
    }
}

/// The workloads of one namespace.
struct Crowd<'a> {
    twin: Twin<'a>,
    scenario: &'a Scenario,
    is_protected: bool,
    /// The number of their pods.
    size: usize,
}

impl Crowd<'_> {
    async fn shared_source(&mut self) -> Result<String> {
        self.create(self.size, 1).await?;
        let time = self.time_of_good_change().await?;
        let reached = self.reach_of_bad_change().await?;
        Ok(format!(
            "a good change took {time:.0?}, and a bad one reached {reached} workloads"
        ))
    }

    async fn burst(&mut self) -> Result<String> {
        self.create(1, self.size).await?;
        let with_copy = self.twin.pods.iter().filter(|pod| pod.has_copy()).count();
        Ok(format!("{with_copy} of {} pods have a copy", self.size))
    }

    /// With `ignored_lines`, the releases get that annotation and the default bake time.
    async fn releases(&mut self, site: &Site, ignored_lines: Option<&str>) -> Result<String> {
        let (workloads, client) = (self.size, self.twin.namespace.client.clone());
        self.size *= REPLICAS;
        self.create(workloads, REPLICAS).await?;
        let bad = if self.is_protected { workloads / 10 } else { 0 };
        let (before, began) = (Load::read(&client).await?, Instant::now());
        let (cpu_before, _) = site.operator_usage().unwrap_or_default();
        let annotations = match ignored_lines {
            Some(texts) => json!({"quorate.io/bake-time": null, "quorate.io/ignore-logs": texts}),
            None => json!({}),
        };
        let good = Version {
            release: 1,
            ..Version::default()
        };
        for number in 0..workloads {
            let image = manifests::image(Version {
                defect: (number < bad).then_some(Defect::Image),
                ..good
            });
            let patch = json!({"metadata": {"annotations": annotations},
                "spec": {"template": {"spec": {"containers": [{"name": APP, "image": image}]}}}});
            self.twin
                .namespace
                .patch(&format!("deployments/{APP}{number}"), &patch)
                .await?;
        }
        while self.ready_pods(good) < (workloads - bad) * REPLICAS
            || self.twin.pods.len() > self.size + bad
        {
            self.step(began).await?;
        }
        self.until_published(workloads - bad).await?;
        let (time, during) = (began.elapsed(), Load::read(&client).await?.since(&before));
        let (cpu, peak) = site.operator_usage().unwrap_or_default();
        let arrived = Load::read(&client).await?;
        while began.elapsed() < time + AFTERMATH {
            self.step(began).await?;
        }
        let after = Load::read(&client).await?.since(&arrived);
        ensure!(
            self.ready_pods(Version::default()) == bad * REPLICAS,
            "a bad release has cost old pods"
        );
        Ok(format!(
            "{} calls and {:.1} CPU seconds of the API server in {time:.0?}, and {} calls in the next {AFTERMATH:?}\n  operator: {:.1} CPU seconds, at most {peak:.0} MiB\n  during: {}\n  after: {}",
            during.calls(),
            during.cpu_seconds,
            after.calls(),
            cpu - cpu_before,
            during.most_frequent(),
            after.most_frequent()
        ))
    }

    fn ready_pods(&self, version: Version) -> usize {
        let (image, pods) = (
            manifests::image(version),
            self.twin.pods.iter().map(crate::pod::Pod::view),
        );
        pods.filter(|pod| pod.activity == Activity::Ready && pod.image == image)
            .count()
    }

    async fn create(&mut self, workloads: usize, replicas: usize) -> Result<()> {
        let version = Version {
            replicas,
            ..Version::default()
        };
        for number in 0..workloads {
            let name = format!("{APP}{number}");
            let mut workload = manifests::workload(self.scenario, version, self.is_protected);
            workload["metadata"]["name"] = json!(name);
            workload["spec"]["selector"]["matchLabels"]["app"] = json!(name);
            workload["spec"]["template"]["metadata"]["labels"]["app"] = json!(name);
            for (key, time) in [("settle-time", SETTLE_TIME), ("bake-time", BAKE_TIME)] {
                workload["metadata"]["annotations"][format!("quorate.io/{key}")] =
                    json!(format!("{}s", time.as_secs()));
            }
            self.twin.namespace.create("deployments", &workload).await?;
        }
        self.until_all_have(Content::default()).await?;
        self.until_published(workloads).await
    }

    async fn step(&mut self, began: Instant) -> Result<()> {
        ensure!(began.elapsed() < LONGEST_WAIT, "the crowd does not settle");
        sleep(STEP_INTERVAL).await;
        self.twin.step().await
    }

    async fn until_all_have(&mut self, content: Content) -> Result<()> {
        let began = Instant::now();
        loop {
            let mut pods = self.twin.pods.iter().map(crate::pod::Pod::view);
            let all_have_it =
                pods.all(|pod| pod.activity == Activity::Ready && pod.content == Some(content));
            if all_have_it && self.twin.pods.len() == self.size {
                return Ok(());
            }
            self.step(began).await?;
        }
    }

    async fn until_published(&mut self, workloads: usize) -> Result<()> {
        let began = Instant::now();
        let is_published = |config: &&Value| Status::read(&config["status"]).ready == Some(true);
        loop {
            let configs = self.twin.namespace.get("distributedconfigs").await?;
            let published = manifests::items(&configs["items"]).filter(is_published);
            if !self.is_protected || published.count() == workloads {
                return Ok(());
            }
            sleep(STATUS_INTERVAL).await;
            self.step(began).await?;
        }
    }

    /// Plain workloads are restarted, as Reloader would do.
    async fn change(&mut self, content: Content) -> Result<()> {
        self.twin.write_sources(content).await?;
        let annotations = json!({"settings": content.settings.to_string()});
        let restart = json!({"spec": {"template": {"metadata": {"annotations": annotations}}}});
        for number in (0..self.size).filter(|_| !self.is_protected) {
            let path = format!("deployments/{APP}{number}");
            self.twin.namespace.patch(&path, &restart).await?;
        }
        Ok(())
    }

    async fn time_of_good_change(&mut self) -> Result<Duration> {
        let began = Instant::now();
        self.change(GOOD).await?;
        self.until_all_have(GOOD).await?;
        let time = began.elapsed();
        self.until_published(self.size).await?;
        Ok(time)
    }

    /// The workloads that get a pod with a bad change within six bake times.
    async fn reach_of_bad_change(&mut self) -> Result<usize> {
        self.change(BAD).await?;
        let (began, mut reached) = (Instant::now(), BTreeSet::new());
        while began.elapsed() < 6 * BAKE_TIME && reached.len() < self.size {
            self.step(began).await?;
            let pods = self.twin.pods.iter();
            let exposed = pods.filter(|pod| pod.view().content == Some(BAD));
            reached.extend(exposed.filter_map(|pod| Some(pod.name.split_once('-')?.0.to_owned())));
        }
        Ok(reached.len())
    }

    async fn remove(&mut self) -> Result<()> {
        let began = Instant::now();
        (self.twin.namespace.delete("deployments", &Value::Null)).await?;
        while !self.twin.pods.is_empty() {
            self.step(began).await?;
        }
        Ok(())
    }
}
