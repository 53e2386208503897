//! Locks on a real API server. Client processes with injected faults and wrong clocks are killed
//! and stopped, the API server is killed and restarted, and the Lease is deleted. The history is
//! then checked in the same way as in the simulation.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use k8s_openapi::api::{coordination::v1::Lease, core::v1::Secret};
use kube::{
    Api,
    api::{DeleteParams, ObjectMeta, PostParams},
};
use quorate_coordination::{
    Boottime, Clock, KubeNamespace, KubeState, Lock, LockState, Mode, Queue, QueueError, Session,
};
use quorate_crds::{DistributedQueue, DistributedQueueSpec, names::FENCING_TOKEN};
use quorate_harness::{
    Cluster,
    client_processes::{ClientProcesses, Fault, Job, faketime},
    cluster::{self, Options},
    helm,
    process::Process,
    soak::Soak,
    version_recorder::{Version, VersionRecorder},
    wait::wait_for,
};
use quorate_testing::lock::history::{self, Event, Grant, LeaseSeen};
use tokio::time::sleep;

const TTL: Duration = Duration::from_secs(4);
/// Longer than any operation takes on a busy machine.
const LIMIT: Duration = Duration::from_secs(300);
const CLIENTS: usize = 10;
/// The percentage of requests with a fault.
const FAULTS: usize = 15;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it; the simulator and the fault rounds check lock-exclusion"]
async fn a_lock_stays_exclusive_despite_all_faults() {
    // Faults hit the first API server. The second one records all versions, because a restarted
    // server does not deliver earlier ones.
    let mut cluster = Cluster::with(Options {
        api_servers: 2,
        ..Options::default()
    })
    .await
    .unwrap();
    fence(&cluster).await;
    let client = cluster::client(&cluster.kubeconfig(1)).await.unwrap();
    let (leases, secrets): (Api<Lease>, Api<Secret>) = (
        Api::default_namespaced(client.clone()),
        Api::default_namespaced(client.clone()),
    );
    secrets
        .create(&PostParams::default(), &secret("protected"))
        .await
        .unwrap();
    let lease_versions = VersionRecorder::start(leases.clone(), "contended")
        .await
        .unwrap();
    let secret_versions = VersionRecorder::start(secrets.clone(), "protected")
        .await
        .unwrap();
    let library = faketime().unwrap();
    let mut clients = start_clients(&cluster, library.as_deref());
    let random = quorate_harness::seed::random("coordination_lock");
    let soak = Soak::start();
    let mut round = 0_usize;
    while soak.goes_on(round >= Fault::KINDS && is_enough(&events(&clients))) {
        sleep(TTL / 2 + random.up_to(TTL)).await;
        // Prefers the holder.
        let target = holder(&clients).unwrap_or(round % CLIENTS);
        let fault = Fault {
            round,
            client: target,
            ttl: TTL,
            random: &random,
        };
        clients.inject_fault(&mut cluster, &fault).await.unwrap();
        round += 1;
        until_progress(&clients).await;
    }
    // Deleting a Lease takes the lock from its holder, which notices it only later. The chart has a
    // policy against this, which is not installed here. Tokens must still increase.
    let deleting = now();
    for _ in 0..4 {
        // The Lease may be missing.
        let _ = leases.delete("contended", &DeleteParams::default()).await;
        until_progress(&clients).await;
    }
    clients.kill_all();
    let events = events(&clients);
    caught_up(&lease_versions, &leases, "contended").await;
    let versions = lock_versions(&lease_versions.versions());
    let secret_versions = secret_versions.versions();
    let (grants, accepted) = (history::grants(&events), tokens(&secret_versions));
    let rejected = events
        .iter()
        .filter(|event| {
            matches!(
                event,
                Event::Wrote {
                    accepted: false,
                    ..
                }
            )
        })
        .count();
    println!(
        "{} grants, {} versions, {} writes accepted, {rejected} rejected",
        grants.len(),
        versions.len(),
        accepted.len()
    );
    let future = jiff::Timestamp::now() + Duration::from_secs(1800);
    let wrong_clocks = versions
        .iter()
        .any(|seen| seen.state.renewed.is_some_and(|renewed| renewed > future));
    assert_eq!(
        wrong_clocks,
        library.is_some(),
        "wrong clocks had no effect"
    );
    assert!(is_enough(&events));
    let undisturbed: Vec<Grant> = grants
        .iter()
        .filter(|grant| grant.from < deleting)
        .cloned()
        .collect();
    history::exclusion(&undisturbed).unwrap();
    history::tokens(&grants).unwrap();
    history::versions(&versions).unwrap();
    history::shown(&grants, &versions).unwrap();
    history::fenced(&accepted).unwrap();
    history::token_order(&grants, &versions).unwrap();
    history::no_stale_writes(&writers(&secret_versions), &versions).unwrap();
    let ended = grants.iter().filter(|grant| grant.until < deleting);
    let ended: Vec<Grant> = ended.cloned().collect();
    history::no_valid_holder_rejected(&ended, &events).unwrap();
    // Negative control: a write with an earlier holder's token is rejected.
    let mut late = secrets.get("protected").await.unwrap();
    late.metadata
        .annotations
        .get_or_insert_default()
        .insert(FENCING_TOKEN.to_owned(), accepted[0].to_string());
    let rejected = secrets
        .replace("protected", &PostParams::default(), &late)
        .await
        .unwrap_err();
    assert!(rejected.to_string().contains("must not fall"), "{rejected}");
}

/// Returns whether there are enough grants and writes to show anything.
fn is_enough(events: &[Event]) -> bool {
    let writes = events
        .iter()
        .filter(|event| matches!(event, Event::Wrote { accepted: true, .. }));
    writes.count() > 10 && history::grants(events).len() > 20
}

/// Returns the time on the clients' clock.
fn now() -> Duration {
    Boottime.now()
}

/// Starts the clients.
fn start_clients(cluster: &Cluster, library: Option<&Path>) -> ClientProcesses {
    let mut arguments: Vec<String> = ["--object=contended", "--protects=protected"]
        .map(str::to_owned)
        .into();
    arguments.extend([
        format!("--ttl-millis={}", TTL.as_millis()),
        format!("--faults={FAULTS}"),
        format!("--pause-millis={}", TTL.as_millis() / 8),
    ]);
    let job = Job {
        what: "lock",
        arguments,
    };
    ClientProcesses::start(cluster, library, &vec![job; CLIENTS]).unwrap()
}

fn events(clients: &ClientProcesses) -> Vec<Event> {
    clients
        .output_lines()
        .iter()
        .filter_map(|line| serde_json::from_str(line).ok())
        .collect()
}

/// Returns the client that was granted the lock last.
fn holder(clients: &ClientProcesses) -> Option<usize> {
    let granted = |index: &usize| {
        let grants = clients
            .output_lines_of(*index)
            .into_iter()
            .filter_map(|line| match serde_json::from_str(&line) {
                Ok(Event::Granted(grant)) => Some(grant.from),
                _ => None,
            });
        grants.max()
    };
    (0..CLIENTS).max_by_key(granted)
}

/// Waits until the lock is granted again several times.
async fn until_progress(clients: &ClientProcesses) {
    let granted = || {
        events(clients)
            .iter()
            .filter(|event| matches!(event, Event::Granted(_)))
            .count()
    };
    let before = granted();
    wait_for("other clients to be granted the lock", || async {
        if granted() >= before + 3 {
            Ok(())
        } else {
            Err(clients.errors())
        }
    })
    .await
    .unwrap();
}

fn lock_versions(versions: &[Version<Lease>]) -> Vec<LeaseSeen> {
    let state = |lease: &Option<Lease>| {
        lease
            .as_ref()
            .map_or_else(LockState::default, |l| LockState::from_object(l).unwrap())
    };
    versions
        .iter()
        .map(|(token, lease)| LeaseSeen {
            token: *token,
            state: state(lease),
        })
        .collect()
}

/// Returns the token of each version of a Secret.
fn tokens(versions: &[Version<Secret>]) -> Vec<u64> {
    let annotation = |secret: &Secret| {
        secret
            .metadata
            .annotations
            .as_ref()?
            .get(FENCING_TOKEN)?
            .parse()
            .ok()
    };
    versions
        .iter()
        .filter_map(|(_, secret)| annotation(secret.as_ref()?))
        .collect()
}

/// Returns the claim that wrote each version of a Secret.
fn writers(versions: &[Version<Secret>]) -> Vec<&str> {
    let writers = versions.iter().filter_map(|(_, secret)| {
        let annotations = secret.as_ref()?.metadata.annotations.as_ref()?;
        annotations.get("by")?.split(' ').next()
    });
    writers.collect()
}

/// Waits until the recorder has the current version.
async fn caught_up(recorder: &VersionRecorder<Lease>, leases: &Api<Lease>, name: &str) {
    wait_for("all versions to be recorded", || async {
        let now = leases
            .get_opt(name)
            .await
            .map_err(|error| error.to_string())?;
        let now = now
            .and_then(|lease| lease.metadata.resource_version?.parse().ok())
            .unwrap_or(0_u64);
        let last = recorder.versions().last().map_or(0, |(token, _)| *token);
        if last >= now {
            Ok(())
        } else {
            Err(format!("{last} of {now}"))
        }
    })
    .await
    .unwrap();
}

/// Installs the chart's fencing policy.
async fn fence(cluster: &Cluster) {
    helm::apply(cluster, &["policy-fencing"], &[]).unwrap();
    let secrets: Api<Secret> = Api::default_namespaced(cluster.client().await.unwrap());
    wait_for("the policy to be in force", || async {
        let dry = PostParams {
            dry_run: true,
            ..PostParams::default()
        };
        match secrets.create(&dry, &fenced("probe", "x")).await {
            Err(kube::Error::Api(status)) if status.message.contains("fencing") => Ok(()),
            other => Err(format!("{other:?}")),
        }
    })
    .await
    .unwrap();
}

fn secret(name: &str) -> Secret {
    Secret {
        metadata: ObjectMeta {
            name: Some(name.to_owned()),
            ..ObjectMeta::default()
        },
        ..Secret::default()
    }
}

fn fenced(name: &str, token: &str) -> Secret {
    let mut secret = secret(name);
    secret.metadata.annotations = Some([(FENCING_TOKEN.to_owned(), token.to_owned())].into());
    secret
}

/// A resource outside the cluster. It rejects tokens below the highest one it has seen.
#[derive(Default)]
struct Outside(u64);

impl Outside {
    fn accepts(&mut self, token: u64) -> bool {
        self.0 = self.0.max(token);
        self.0 == token
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn fencing_holds_after_an_older_etcd_is_restored() {
    let mut cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let client = cluster.client().await.unwrap();
    let namespace = KubeNamespace::new(client.clone(), "default");
    let lock = |who: &str| {
        let session = Session::new(who).unwrap();
        Lock::on_lease(&namespace, "restored", session, TTL).unwrap()
    };
    let mut outside = Outside::default();
    let first = lock("first").acquire(Mode::Exclusive, None).await.unwrap();
    assert!(outside.accepts(first.token()));
    first.release().await.unwrap();
    // Messages of a queue are fenced in the same way.
    let queues: Api<DistributedQueue> = Api::default_namespaced(client.clone());
    queues
        .create(
            &PostParams::default(),
            &DistributedQueue::new("restored", DistributedQueueSpec::default()),
        )
        .await
        .unwrap();
    let queue = |who: &str| {
        let session = Session::new(who).unwrap();
        Queue::on_object(&namespace, "restored", session, LIMIT).unwrap()
    };
    queue("sender").send("x", None).await.unwrap();
    let mut behind = Outside::default();

    // Copies the data, as for a backup.
    let etcd = Etcd::of(&cluster);
    cluster.etcd[0].kill();
    etcd.copy();
    cluster.etcd[0] = etcd.start();
    let secrets: Api<Secret> = Api::default_namespaced(client.clone());
    wait_for("etcd to be back", || async {
        secrets
            .get_opt("x")
            .await
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    for number in 0..20 {
        secrets
            .create(&PostParams::default(), &secret(&format!("later-{number}")))
            .await
            .unwrap();
    }
    let survivor = lock("survivor")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    assert!(outside.accepts(survivor.token()));
    let delivered = queue("survivor")
        .receive(None, LIMIT)
        .await
        .unwrap()
        .unwrap();
    assert!(behind.accepts(delivered.token()));

    // Restores the copy. Resource versions continue from the older state, so they repeat.
    cluster.kill_api_server(0);
    cluster.etcd[0].kill();
    etcd.restore();
    cluster.etcd[0] = etcd.start();
    cluster.restart_api_server(0).await.unwrap();
    let reason = survivor.lost().await;
    assert!(survivor.valid_for().is_zero(), "{reason}");
    let next = lock("next").acquire(Mode::Exclusive, None).await.unwrap();
    assert!(
        next.token() < survivor.token(),
        "{} after {}",
        next.token(),
        survivor.token()
    );
    assert!(
        !outside.accepts(next.token()),
        "an outdated token was accepted"
    );
    next.release().await.unwrap();
    let stale = delivered.acknowledge().await.unwrap_err();
    assert!(matches!(stale, QueueError::Stale { .. }), "{stale}");
    let again = queue("next").receive(None, LIMIT).await.unwrap().unwrap();
    assert!(
        !behind.accepts(again.token()),
        "{} after {}",
        again.token(),
        delivered.token()
    );
    again.release(None).await.unwrap();

    // Operations succeed again when resource versions exceed the earlier ones.
    for number in 0..60 {
        secrets
            .create(&PostParams::default(), &secret(&format!("again-{number}")))
            .await
            .unwrap();
    }
    let risen = lock("risen").acquire(Mode::Exclusive, None).await.unwrap();
    assert!(risen.token() > survivor.token() && outside.accepts(risen.token()));
    let risen = queue("risen").receive(None, LIMIT).await.unwrap().unwrap();
    assert!(risen.token() > delivered.token() && behind.accepts(risen.token()));
    risen.acknowledge().await.unwrap();
}

/// The command line and the data of etcd.
struct Etcd {
    program: PathBuf,
    arguments: Vec<String>,
    data: PathBuf,
    copy: PathBuf,
    log: PathBuf,
}

impl Etcd {
    fn of(cluster: &Cluster) -> Self {
        let process = &cluster.etcd[0];
        let line = fs::read_to_string(format!("/proc/{}/cmdline", process.pid())).unwrap();
        let arguments: Vec<String> = line
            .split('\0')
            .filter(|argument| !argument.is_empty())
            .map(str::to_owned)
            .collect();
        let data = arguments
            .iter()
            .find_map(|argument| argument.strip_prefix("--data-dir="))
            .unwrap();
        Self {
            program: arguments[0].clone().into(),
            data: data.into(),
            copy: cluster.folder().join("copy"),
            log: process.log.clone(),
            arguments: arguments[1..].to_vec(),
        }
    }

    fn start(&self) -> Process {
        Process::start(&self.program, &self.arguments, &[], &self.log).unwrap()
    }

    fn copy(&self) {
        copied(&self.data, &self.copy);
    }

    fn restore(&self) {
        fs::remove_dir_all(&self.data).unwrap();
        copied(&self.copy, &self.data);
    }
}

fn copied(from: &Path, to: &Path) {
    assert!(
        Command::new("cp")
            .arg("-a")
            .arg(from)
            .arg(to)
            .status()
            .unwrap()
            .success()
    );
}
