//! Rollouts in which pods decide: a canary that rolls back automatically, and a quorum.

use std::{cell::RefCell, path::Path, time::Duration};

use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::jiff::Timestamp;
use kube::{Api, Client, api::ListParams};
use quorate_crds::{ConfigReplica, ConfigReplicaSpec, ReplicaState};
use quorate_harness::{programs::Program, wait::wait_for};
use serde_json::{Value, json};

use crate::{
    NAMESPACE, api,
    file_monitor::FileMonitor,
    pods::{self, VERSIONS},
};

/// The config's name, which is also the label of its pods.
pub const CONFIG: &str = "shop";

/// The minimum time between two steps. The example's bake time is 2 s, and bake times are rounded
/// to whole seconds.
const BAKED: Duration = Duration::from_secs(1);

/// A config and the files of its pods.
pub struct Rollouts {
    client: Client,
    files: FileMonitor,
}

/// The result of a rollout.
struct RolloutResult {
    published: bool,
    /// The time of the operator's decision.
    decided: Timestamp,
    /// The reason for a rollback.
    reason: String,
    /// The steps that the status has shown.
    steps: Vec<i32>,
}

impl Rollouts {
    /// Creates the example's config and its pods, which get the first revision.
    pub async fn start(
        client: &Client,
        kubeconfig: &Path,
        target: &Path,
    ) -> Result<(Self, Vec<Program>)> {
        println!("\n6. kubectl apply -f docs/examples/rollout.yaml, for five pods: a canary");
        for object in api::objects("docs/examples/rollout.yaml")? {
            api::apply(client, &object).await?;
        }
        let sidecars = pods::start(client, kubeconfig, target).await?;
        let files = (0..VERSIONS.len())
            .map(|pod| target.join(pods::name(pod)).join(CONFIG).join("app.yaml"));
        let rollouts = Self {
            client: client.clone(),
            files: FileMonitor::start(files.collect()),
        };
        let has_it = |report: &ConfigReplicaSpec| {
            report.state == ReplicaState::Applied && report.running_revision == Some(1)
        };
        rollouts
            .until_reported(VERSIONS.len(), "Applied 1", has_it)
            .await?;
        Ok((rollouts, sidecars))
    }

    pub async fn by_steps(&self) -> Result<()> {
        println!("   disk: mirrored. One pod gets it, then half of them, then all:");
        let start = self
            .change(json!({"format": 1, "disk": "mirrored"}))
            .await?;
        let outcome = self.outcome(2, start).await?;
        ensure!(
            outcome.published,
            "revision 2 was not published: {}",
            outcome.reason
        );
        ensure!(
            outcome.steps == [1, 2],
            "the status showed steps {:?}, not 1 and 2",
            outcome.steps
        );
        let readers = self.files.until(5, "disk: mirrored", start).await?;
        println!(
            "{} published; the five files changed after {}",
            ms(start, outcome.decided),
            each(start, &readers)
        );
        let apart = |a: usize, b: usize| readers[b].1.duration_since(readers[a].1).unsigned_abs();
        ensure!(
            apart(0, 1) >= BAKED,
            "the first step's pod should have had it alone for a while"
        );
        ensure!(
            apart(2, 3) >= BAKED,
            "the second step's pods should have had it alone for a while"
        );
        Ok(())
    }

    pub async fn canary_rolls_back(&self) -> Result<()> {
        println!("   disk: exclusive. Only one pod can use it, so the next pods reject it:");
        let before = api::head(&self.client, CONFIG).await?;
        let start = self
            .change(json!({"format": 1, "disk": "exclusive"}))
            .await?;
        let outcome = self.outcome(3, start).await?;
        ensure!(
            !outcome.published,
            "revision 3 was published, but the pods' checks should have rejected it"
        );
        println!(
            "{} RolledBack: {}",
            ms(start, outcome.decided),
            a_line_each(&outcome.reason)
        );

        let readers = self.files.readers("disk: exclusive", start);
        let [(canary, had)] = readers[..] else {
            bail!(
                "one pod should have read revision 3, but {} did",
                readers.len()
            )
        };
        let rejections = self
            .until_reported(1, "Rejected 3", |report| rejects(report, 3))
            .await?;
        let first_rejection = rejections
            .iter()
            .map(|report| report.since.0)
            .min()
            .context("no pod rejected it")?;
        ensure!(
            had < first_rejection,
            "the canary's pod should have had revision 3 on disk before another pod rejected it"
        );
        let back = self.files.until(1, "disk: mirrored", had).await?[0].1;
        self.until_reported(5, "runs 2", |report| report.running_revision == Some(2))
            .await?;
        ensure!(
            self.files.now("disk: mirrored").len() == 5,
            "all five should read revision 2 again"
        );
        println!(
            "{} from the first rejection to the automatic rollback of the first pod",
            ms(first_rejection, back)
        );
        println!(
            "   {} had it on disk for {:.1} s; no other pod read it",
            pods::name(canary),
            seconds(had, back)
        );

        let after = api::head(&self.client, CONFIG).await?;
        // Revision numbers only increase, so the head had no other revision in between.
        ensure!(
            (before.revision, &before.hash) == (after.revision, &after.hash),
            "the published revision changed"
        );
        println!("   the published revision was always {}", after.revision);
        Ok(())
    }

    pub async fn quorum_accepts(&self) -> Result<()> {
        println!("\n7. spec.rollout.strategy: Quorum. The pods vote before any of them gets it");
        println!("   format: 2, for which {} is too old:", pods::name(4));
        let rollout = json!({"strategy": "Quorum", "quorum": "Majority", "stepBakeTime": null});
        // A Quorum also counts silent pods, so it needs a selector to find them.
        let rules = json!({"selector": {"matchLabels": {"app": CONFIG}}, "rollout": rollout});
        let start = self
            .change_with(json!({"format": 2, "disk": "mirrored"}), rules)
            .await?;
        let outcome = self.outcome(4, start).await?;
        ensure!(
            outcome.published,
            "revision 4 was not published, though four of five accept it: {}",
            outcome.reason
        );
        let readers = self.files.until(4, "format: 2", start).await?;
        let rejections = self
            .until_reported(1, "Rejected 4", |report| {
                rejects(report, 4) && report.running_revision == Some(2)
            })
            .await?;
        self.until_reported(4, "runs 4", |report| report.running_revision == Some(4))
            .await?;
        ensure!(
            readers[0].1 >= outcome.decided,
            "{} read it before the decision",
            pods::name(readers[0].0)
        );
        ensure!(
            self.files.readers("format: 2", start).len() == 4,
            "a pod reads a revision that it rejected"
        );
        println!(
            "{} decided: 4 of 5 accept; their files changed after {}",
            ms(start, outcome.decided),
            each(start, &readers)
        );
        for report in rejections {
            println!(
                "   {} keeps its files: {}",
                report.pod,
                report.message.unwrap_or_default()
            );
        }
        Ok(())
    }

    pub async fn quorum_rejects(&self) -> Result<()> {
        println!("   format: 3, for which three are too old:");
        let start = self
            .change(json!({"format": 3, "disk": "mirrored"}))
            .await?;
        let outcome = self.outcome(5, start).await?;
        ensure!(
            !outcome.published,
            "revision 5 was published, but three of five pods should have rejected it"
        );
        println!(
            "{} RolledBack: {}",
            ms(start, outcome.decided),
            a_line_each(&outcome.reason)
        );
        // The third pod reports its rejection of revision 4 again, which is the published one.
        self.until_reported(2, "Rejected 5", |report| rejects(report, 5))
            .await?;
        self.until_reported(4, "runs 4", |report| report.running_revision == Some(4))
            .await?;
        let readers = self.files.readers("format: 3", start);
        ensure!(
            readers.is_empty(),
            "{} pods read a revision that a majority rejected",
            readers.len()
        );
        println!("   no pod read it, not even the two that accepted it");
        Ok(())
    }

    pub async fn reload_is_refused(&self) -> Result<()> {
        println!("\n8. A canary again. The application refuses a reload, and the change goes back");
        println!("   disk: missing, which no check notices:");
        let steps = json!([{"pods": 1, "bakeTime": "2s"}]);
        let rules = json!({"rollout": {"strategy": "Canary", "quorum": null, "steps": steps}});
        let start = self
            .change_with(json!({"format": 1, "disk": "missing"}), rules)
            .await?;
        let outcome = self.outcome(6, start).await?;
        ensure!(
            outcome.reason.contains("rejected by a reload hook"),
            "a reload hook should have rejected revision 6: {}",
            outcome.reason
        );
        println!(
            "{} RolledBack: {}",
            ms(start, outcome.decided),
            a_line_each(&outcome.reason)
        );
        wait_for("all pods to have their previous files", || async {
            let pods = self.files.now("disk: mirrored").len();
            (pods == VERSIONS.len())
                .then_some(())
                .ok_or_else(|| format!("{pods} have"))
        })
        .await?;
        ensure!(
            self.files.readers("disk: missing", start).len() <= 1,
            "revision 6 got past the first pod"
        );
        println!("   that pod has its previous files again; no other pod read the new ones");
        Ok(())
    }

    /// Changes the values. Returns the time.
    async fn change(&self, values: Value) -> Result<Timestamp> {
        self.change_with(values, json!({})).await
    }

    /// Changes the values and other fields of the spec. Returns the time.
    async fn change_with(&self, values: Value, mut spec: Value) -> Result<Timestamp> {
        let start = Timestamp::now();
        spec["layers"] = json!([{"name": "base", "inline": values}]);
        api::change(&self.client, CONFIG, spec).await?;
        Ok(start)
    }

    /// Follows the status until a revision is published or rolled back, and prints each step.
    async fn outcome(&self, revision: i64, start: Timestamp) -> Result<RolloutResult> {
        let configs = api::configs(&self.client);
        let steps = RefCell::new(Vec::new());
        let published = wait_for(
            &format!("revision {revision} to be published or rolled back"),
            || async {
                let config = configs
                    .get(CONFIG)
                    .await
                    .map_err(|error| error.to_string())?;
                let status = config.status.clone().unwrap_or_default();
                let candidate = status
                    .candidate
                    .filter(|candidate| candidate.revision == revision);
                if let Some(candidate) =
                    candidate.filter(|candidate| candidate.baking_since.is_some())
                {
                    let (step, steps_of_all) = (
                        candidate.step.unwrap_or_default(),
                        candidate.steps.unwrap_or_default(),
                    );
                    if !steps.borrow().contains(&step) {
                        let counts = format!(
                            "{} of {} have it, bake time begins",
                            candidate.accepted, candidate.total
                        );
                        println!(
                            "{} step {step} of {steps_of_all}: {counts}",
                            ms(start, Timestamp::now())
                        );
                        steps.borrow_mut().push(step);
                    }
                }
                match api::ready(&config) {
                    Some(ready)
                        if ready.reason == "Published" && status.revision == Some(revision) =>
                    {
                        Ok(true)
                    }
                    Some(ready)
                        if ready.reason == "RolledBack" && status.rolled_back == Some(revision) =>
                    {
                        Ok(false)
                    }
                    other => Err(other.map_or("no condition yet".into(), |c| {
                        format!("{}: {}", c.reason, c.message)
                    })),
                }
            },
        )
        .await?;
        let head = api::head(&self.client, CONFIG).await?;
        let steps = steps.into_inner();
        if published {
            return Ok(RolloutResult {
                published,
                decided: head.decided_at,
                reason: String::new(),
                steps,
            });
        }
        let roll_back = head
            .rollout_state
            .rolled_back
            .context("the head has no rollback")?;
        Ok(RolloutResult {
            published,
            decided: roll_back.at,
            reason: roll_back.reason,
            steps,
        })
    }

    /// Waits until at least this many pods report a state, and returns their reports.
    async fn until_reported(
        &self,
        pods: usize,
        what: &str,
        is_so: impl Fn(&ConfigReplicaSpec) -> bool,
    ) -> Result<Vec<ConfigReplicaSpec>> {
        let replicas: Api<ConfigReplica> = Api::namespaced(self.client.clone(), NAMESPACE);
        wait_for(
            &format!("{pods} of the pods to report {what}; the others report"),
            || async {
                let all = replicas
                    .list(&ListParams::default())
                    .await
                    .map_err(|error| error.to_string())?;
                let (so, others): (Vec<_>, Vec<_>) = all
                    .items
                    .into_iter()
                    .map(|replica| replica.spec)
                    .partition(&is_so);
                let describe = |report: &ConfigReplicaSpec| {
                    format!(
                        "{} {:?} {}",
                        report.pod,
                        report.state,
                        report.revision.unwrap_or_default()
                    )
                };
                if so.len() >= pods {
                    Ok(so)
                } else {
                    Err(others.iter().map(describe).collect::<Vec<_>>().join(", "))
                }
            },
        )
        .await
    }
}

fn rejects(report: &ConfigReplicaSpec, revision: i64) -> bool {
    report.state == ReplicaState::Rejected && report.revision == Some(revision)
}

fn seconds(from: Timestamp, to: Timestamp) -> f64 {
    to.duration_since(from).as_secs_f64()
}

/// Formats milliseconds in a column.
fn ms(from: Timestamp, to: Timestamp) -> String {
    format!("{:>9.1} ms:", seconds(from, to) * 1e3)
}

/// Puts the reason of each pod on its own line.
fn a_line_each(reason: &str) -> String {
    let pod = format!(" {CONFIG}-");
    let line = format!("\n{:14}{CONFIG}-", "");
    reason
        .replace(&format!(":{pod}"), &format!(":{line}"))
        .replace(&format!(";{pod}"), &line)
}

/// Formats the milliseconds of each pod.
fn each(start: Timestamp, readers: &[(usize, Timestamp)]) -> String {
    let each: Vec<String> = readers
        .iter()
        .map(|(_, at)| format!("{:.1}", seconds(start, *at) * 1e3))
        .collect();
    format!("{} ms", each.join(", "))
}
