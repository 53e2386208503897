//! The operator crashes right after each write of a series of rollouts, and another one takes over.
//! Every run must end in the same state, with the same log and each event once. `make soak` also
//! crashes it right before each write, when it has stored the same as after the write before.

use std::{collections::BTreeMap, fmt::Debug, fs, path::PathBuf, sync::Arc, time::Duration};

use clap::Parser;
use futures::{StreamExt, stream};
use k8s_openapi::{
    api::{
        core::v1::{Pod, Secret, ServiceAccount},
        events::v1::Event,
    },
    apimachinery::pkg::apis::meta::v1::Condition,
};
use kube::{
    Api, Client, Resource, ResourceExt,
    api::{ListParams, Patch, PatchParams, PostParams},
    runtime::wait::await_condition,
};
use quorate_crds::{ConfigReplica, DistributedConfig, names};
use quorate_harness::{
    Cluster,
    crash::{self, CrashPoint, Plan, Write},
    files, shared, soak,
    test_env::TestEnv,
    wait::DEADLINE,
};
use serde::{Serialize, de::DeserializeOwned};
use serde_json::{Value, json};
use tokio::{
    net::TcpListener,
    sync::Semaphore,
    task::JoinSet,
    time::{sleep, timeout},
};

/// Concurrent runs. A run mostly waits.
const AT_A_TIME: usize = 6;
/// The number of status writes that occur in every run, because the test waits for them.
const STATUSES: usize = 3;
/// A call that takes this long shows a stalled API server. Calls take milliseconds otherwise.
const STALL: Duration = Duration::from_secs(1);
/// The reason of the event about a slow run. Its note names the step that waited.
const OVERDUE: &str = "RunOverdue";

/// The final state of a run.
#[derive(Debug, PartialEq)]
struct FinalState {
    /// From the head's annotations.
    revision: String,
    rolled_back: Value,
    rollout: Value,
    /// The file of each pod.
    files: Vec<String>,
    log: Vec<String>,
    /// The number of events by reason, revision and step.
    events: BTreeMap<String, usize>,
    status: Value,
}

/// A run's namespace and its clients.
struct CrashTest<'a> {
    env: TestEnv<'a>,
    kubeconfig: PathBuf,
    configs: Api<DistributedConfig>,
    replicas: Api<ConfigReplica>,
    secrets: Api<Secret>,
    client: Client,
}

impl<'a> CrashTest<'a> {
    async fn new(cluster: &'a Cluster) -> Self {
        let env = TestEnv::new(cluster);
        let (client, namespace) = (cluster.client().await.unwrap(), env.namespace.clone());
        let accounts: Api<ServiceAccount> = Api::namespaced(client.clone(), &namespace);
        // Admission requires the account.
        accounts
            .create(
                &PostParams::default(),
                &object(json!({"metadata": {"name": "default"}})),
            )
            .await
            .unwrap();
        Self {
            env,
            kubeconfig: cluster.kubeconfig(0),
            configs: Api::namespaced(client.clone(), &namespace),
            replicas: Api::namespaced(client.clone(), &namespace),
            secrets: Api::namespaced(client.clone(), &namespace),
            client,
        }
    }

    async fn apply(&self, x: &str, strategy: &str) {
        let mut rollout = json!({"strategy": strategy});
        if strategy == "Canary" {
            rollout["steps"] = json!([{"pods": 1}, {"pods": 2}]);
        }
        let config = json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"},
            "spec": {
                "layers": [{"name": "a", "inline": {"x": x}}], "files": [{"path": "f.yaml"}],
                "selector": {"matchLabels": {"app": "web"}}, "rollout": rollout,
            },
        });
        self.configs
            .patch(
                "web",
                &PatchParams::apply("somebody"),
                &Patch::Apply(&config),
            )
            .await
            .unwrap();
    }

    /// Creates a ready pod and returns its uid.
    async fn pod(&self, name: &str) -> String {
        let pods: Api<Pod> = Api::namespaced(self.client.clone(), &self.env.namespace);
        let pod = object(json!({
            "metadata": {"name": name, "labels": {"app": "web"}},
            "spec": {"containers": [{"name": "app", "image": "none"}]},
        }));
        let uid = pods
            .create(&PostParams::default(), &pod)
            .await
            .unwrap()
            .uid()
            .unwrap();
        let ready = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": "True"}]}});
        pods.patch_status(name, &PatchParams::default(), &Patch::Merge(&ready))
            .await
            .unwrap();
        uid
    }

    /// Starts a pod with a sidecar that rejects `bad`, and returns the name of its ConfigReplica.
    async fn sidecar(
        &self,
        pod: &str,
        check: &str,
        tasks: &mut JoinSet<anyhow::Result<()>>,
    ) -> String {
        let (uid, directory) = (
            self.pod(pod).await,
            self.env.path(pod).display().to_string(),
        );
        let fixed = [
            "sidecar",
            "--config",
            "web",
            "--namespace",
            &self.env.namespace,
            "--directory",
            &directory,
        ];
        let own = ["--pod-name", pod, "--pod-uid", &uid, "--check-exec", check];
        let options = quorate_sidecar::options::Options::parse_from(fixed.iter().chain(&own));
        let client = quorate_harness::cluster::client(&self.kubeconfig)
            .await
            .unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        tasks.spawn(quorate_sidecar::run(
            client,
            options,
            listener,
            std::future::pending(),
        ));
        ConfigReplica::name_for("web", &uid)
    }

    async fn operator(&self, plan: &Arc<Plan>) -> impl Future<Output = anyhow::Result<()>> + use<> {
        let client = crash::client(&self.kubeconfig, plan).await.unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        quorate_operator::run(
            client,
            vec![self.env.namespace.clone()],
            listener,
            std::future::pending(),
        )
    }

    async fn until_all_run(&self, replicas: &[String], revision: i64) {
        for name in replicas {
            let what = format!("{name} to run revision {revision}");
            until(&self.replicas, name, &what, |replica| {
                replica.spec.running_revision == Some(revision)
            })
            .await;
        }
    }

    /// Waits until the status is current, all pods have applied the revision, and `is_so` holds.
    /// Returns a summary of the status.
    async fn rests(&self, what: &str, is_so: impl Fn(&Value) -> bool) -> Value {
        let summary = |config: &DistributedConfig| {
            let status = config.status.clone().unwrap_or_default();
            let reason = |condition: &Condition| {
                (
                    condition.type_.clone(),
                    json!(format!("{} {}", condition.status, condition.reason)),
                )
            };
            let by = |who: &Option<String>| {
                who.as_ref()
                    .map(|who| who.replace(&self.env.namespace, "here"))
            };
            let (is_current, pods) = (
                status.observed_generation == config.metadata.generation,
                &status.pods,
            );
            json!({
                "isCurrent": is_current, "revision": status.revision, "phase": status.phase, "rolledBack": status.rolled_back,
                "superseded": status.superseded, "candidate": status.candidate, "pods": pods,
                "conditions": status.conditions.iter().map(reason).collect::<serde_json::Map<_, _>>(),
                "history": status.history.iter().map(|entry| json!([entry.revision, entry.restored, by(&entry.changed_by)]))
                    .collect::<Vec<_>>(),
            })
        };
        let rests = |config: &DistributedConfig| {
            let status = summary(config);
            status["isCurrent"] == true && status["pods"]["summary"] == "2/2" && is_so(&status)
        };
        summary(&until(&self.configs, "web", what, rests).await)
    }

    async fn events(&self) -> BTreeMap<String, usize> {
        let api: Api<Event> = Api::namespaced(self.client.clone(), &self.env.namespace);
        let mut events = BTreeMap::new();
        for event in api.list(&ListParams::default()).await.unwrap() {
            let (reason, note) = (
                event.reason.unwrap_or_default(),
                event.note.unwrap_or_default(),
            );
            if reason == OVERDUE {
                println!("{}: {note}", self.env.namespace);
            }
            // Omits the pod's name, because it varies which pod rejects first.
            let words = note.split([' ', ':', '(', ')']);
            let revision: Vec<&str> = words
                .skip_while(|word| *word != "revision")
                .take(2)
                .collect();
            let step = note.split("step ").nth(1).map_or_default(|rest| &rest[..1]);
            *events
                .entry(format!("{reason} {} {step}", revision.join(" ")))
                .or_default() += 1;
        }
        events
    }

    async fn log(&self) -> Vec<String> {
        let of_log = ListParams::default().labels("quorate.io/kind=revision");
        self.secrets
            .list(&of_log)
            .await
            .unwrap()
            .iter()
            .map(ResourceExt::name_any)
            .collect()
    }
}

fn object<K: DeserializeOwned>(value: Value) -> K {
    serde_json::from_value(value).unwrap()
}

/// Waits until an object satisfies a condition, and returns it.
async fn until<K>(api: &Api<K>, name: &str, what: &str, is_so: impl Fn(&K) -> bool) -> K
where
    K: Resource + Clone + Debug + DeserializeOwned + Serialize + Send + 'static,
{
    let found = async {
        loop {
            // Retries when a busy API server returns 429.
            if let Ok(found) = await_condition(api.clone(), name, |found: Option<&K>| {
                found.is_some_and(&is_so)
            })
            .await
            {
                return found;
            }
            sleep(Duration::from_millis(100)).await;
        }
    };
    match timeout(DEADLINE, found).await {
        Ok(found) => found.unwrap(),
        Err(late) => panic!(
            "{what}: {late}; {}",
            json!(api.get_opt(name).await.unwrap())
        ),
    }
}

/// Runs three rollouts: a first revision, an accepted one and a rejected one. The operator crashes
/// at the crash point, and another one takes over.
///
/// Returns nothing if the API server stalled and an operator said so. That is right, but it adds
/// writes, so the run cannot be compared. The same report without a stall is a hang, and fails.
async fn history(
    cluster: &Cluster,
    strategy: &str,
    crash_point: CrashPoint,
) -> Option<(FinalState, Arc<Plan>)> {
    let test = CrashTest::new(cluster).await;
    let (plan, successor) = (Plan::new(crash_point), Plan::new(CrashPoint::Never));
    // The operators and sidecars end with the run.
    let mut tasks = JoinSet::new();
    let (first, second) = (test.operator(&plan).await, test.operator(&successor).await);
    let end = Arc::clone(&plan);
    tasks.spawn(async move {
        tokio::select! {
            ended = first => return ended,
            () = end.ended() => {}
        }
        second.await
    });
    test.apply("one", strategy).await;
    let check = test.env.path("check.sh");
    files::program(
        &check,
        "#!/bin/sh\n! grep -q bad \"$QUORATE_STAGED/f.yaml\"\n",
    )
    .unwrap();
    let mut replicas = Vec::new();
    for pod in ["a", "b"] {
        replicas.push(
            test.sidecar(pod, &check.display().to_string(), &mut tasks)
                .await,
        );
    }
    test.until_all_run(&replicas, 1).await;
    test.rests("revision 1", |status| status["revision"] == 1)
        .await;
    test.apply("two", strategy).await;
    test.until_all_run(&replicas, 2).await;
    test.rests("revision 2", |status| {
        status["revision"] == 2 && status["phase"] == "Published"
    })
    .await;
    test.apply("bad", strategy).await;
    let status = test
        .rests("the rollback", |status| {
            status["rolledBack"] == 3 && status["candidate"].is_null()
        })
        .await;
    test.until_all_run(&replicas, if strategy == "Immediate" { 4 } else { 2 })
        .await;
    let candidate = names::candidate_name("web");
    let kept = test.secrets.get_opt(&candidate).await.unwrap();
    let kept = kept.map(|secret| secret.annotations()[names::REVISION].clone());
    assert_eq!(
        kept.as_deref(),
        (strategy != "Immediate").then_some("3"),
        "the rejected candidate stays"
    );
    assert!(
        tasks.try_join_next().is_none(),
        "an operator or a sidecar ended by itself"
    );

    let head = test.secrets.get(&names::head_name("web")).await.unwrap();
    let annotation = |name: &str| head.annotations()[name].as_str();
    let rollout_state: Value = serde_json::from_str(annotation(names::ROLLOUT)).unwrap();
    let end = FinalState {
        revision: annotation(names::REVISION).to_owned(),
        rolled_back: rollout_state["rolledBack"]["revision"].clone(),
        rollout: rollout_state["rollout"].clone(),
        files: ["a", "b"]
            .map(|pod| fs::read_to_string(test.env.path(pod).join("web/f.yaml")).unwrap())
            .into(),
        log: test.log().await,
        events: test.events().await,
        status,
    };
    let slowest = plan.slowest_call().max(successor.slowest_call());
    let is_report = |event: &String| event.starts_with(OVERDUE);
    if slowest >= STALL && end.events.keys().any(is_report) {
        println!("{strategy}: a run was overdue, and the API server took {slowest:?} for a call");
        return None;
    }
    Some((end, plan))
}

async fn crash_at_every_write(strategy: &str) {
    // The limit for all strategies together.
    static TURN: Semaphore = Semaphore::const_new(AT_A_TIME);
    let cluster = &*shared::cluster().await;
    let run = async |crash_point: CrashPoint| {
        let _turn = TURN.acquire().await.unwrap();
        let play = || Box::pin(history(cluster, strategy, crash_point.clone()));
        match play().await {
            Some(played) => played,
            None => play().await.expect("the API server not to stall again"),
        }
    };
    let (expected, plan) = run(CrashPoint::Never).await;
    assert!(
        expected.events.values().all(|count| *count == 1),
        "{expected:?}"
    );
    assert_eq!(expected.files, ["x: two\n", "x: two\n"]);
    let writes = plan.writes();
    let mut crash_points: Vec<_> = writes.iter().cloned().map(CrashPoint::After).collect();
    if soak::seconds().is_some() {
        crash_points.extend(writes.iter().cloned().map(CrashPoint::Before));
    }
    let planned = crash_points.len();
    let run = &run;
    let mut runs = stream::iter(crash_points)
        .map(|crash_point| async move { (crash_point.clone(), run(crash_point).await) })
        .buffer_unordered(AT_A_TIME);
    let mut missed = Vec::new();
    while let Some((crash_point, (end, plan))) = runs.next().await {
        assert_eq!(end, expected, "{strategy}, {crash_point:?}");
        if !plan.is_over() {
            missed.push(crash_point);
        }
    }
    println!(
        "{strategy}: {} of {planned} crash points were never reached: {missed:?}",
        missed.len()
    );
    // The number of status writes varies, so later ones do not occur in every run. All other writes
    // do.
    let may_be_missed = |write: &Write| write.is_status() && write.number >= STATUSES;
    for crash_point in &missed {
        let (CrashPoint::Before(write) | CrashPoint::After(write)) = crash_point else {
            continue;
        };
        assert!(
            may_be_missed(write),
            "{strategy}: {crash_point:?} was never reached"
        );
    }
    let certain = writes.iter().filter(|write| !may_be_missed(write)).count();
    assert!(
        certain >= 12 && 2 * certain >= writes.len(),
        "too few crash points are certain to be reached: {writes:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator crashes operators too"]
async fn an_immediate_roll_back_survives_every_crash() {
    crash_at_every_write("Immediate").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_canary_survives_every_operator_crash() {
    crash_at_every_write("Canary").await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator crashes operators too"]
async fn a_quorum_survives_every_operator_crash() {
    crash_at_every_write("Quorum").await;
}
