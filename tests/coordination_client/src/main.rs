//! A client of the coordination library, in a process of its own. It repeatedly locks, leads,
//! counts, sends or receives through a connection with injected faults. Each output line is JSON:
//! an event of the lock's or the queue's history, an increment, or a moment as the leader.

mod count;
mod work;

use std::{path::PathBuf, time::Duration};

use anyhow::Result;
use clap::Parser;
use k8s_openapi::api::core::v1::Secret;
use kube::{Api, Client, api::PostParams};
use quorate_coordination::{
    Boottime, Clock, Election, KubeNamespace, Lock, LockError, Mode, Random, Session,
};
use quorate_crds::names::FENCING_TOKEN;
use quorate_harness::{
    cluster,
    faults::{self, FaultProfile},
};
use quorate_testing::lock::{
    client::{Script, TestEnv, Variant, run_client},
    history::{Event, Grant},
};
use serde_json::json;
use tokio::{
    signal::unix::{SignalKind, signal},
    time::{sleep, timeout},
};

/// Time limit for a write to the Secret that the lock protects.
const WRITING: Duration = Duration::from_secs(5);

#[derive(Parser)]
struct Arguments {
    /// The client's task.
    #[arg(value_parser = ["lock", "lead", "count", "produce", "consume"])]
    what: String,
    /// The client's name, which also seeds its random numbers.
    who: String,
    #[arg(long)]
    kubeconfig: PathBuf,
    #[arg(long, default_value = "default")]
    namespace: String,
    /// The name of the Lease, the counter, or the queue.
    #[arg(long)]
    object: String,
    #[arg(long, default_value_t = 15_000)]
    ttl_millis: u64,
    /// The percentage of requests with a fault.
    #[arg(long, default_value_t = 0)]
    faults: u64,
    /// The name of a Secret that the lock protects.
    #[arg(long)]
    protects: Option<String>,
    /// The longest pause between two operations.
    #[arg(long, default_value_t = 0)]
    pause_millis: u64,
    /// The lock's mode: exclusive, or shared, which alternates with exclusive.
    #[arg(long, default_value = "exclusive")]
    mode: String,
}

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<()> {
    let arguments = Arguments::parse();
    let ttl = Duration::from_millis(arguments.ttl_millis);
    let random = Random::from_seed(&arguments.who);
    let faults = FaultProfile {
        percent: arguments.faults,
        stall: ttl / 2,
        random,
    };
    let client = faults::client(&arguments.kubeconfig, faults).await?;
    // Session ids must be unique, so they are not seeded.
    let session = Session::new(&arguments.who)?;
    match arguments.what.as_str() {
        "lock" => lock(client, arguments, session, ttl).await,
        "count" => count::count(client, &arguments, session).await,
        "lead" => lead(client, &arguments, session, ttl).await,
        _ => work::work(client, &arguments, session, ttl).await,
    }
}

/// Acquires and releases the lock until the process is killed.
async fn lock(client: Client, arguments: Arguments, session: Session, ttl: Duration) -> Result<()> {
    let namespace = KubeNamespace::new(client, &arguments.namespace);
    let lock = Lock::on_lease(&namespace, &arguments.object, session, ttl)?;
    let modes = match arguments.mode.as_str() {
        "shared" => vec![Mode::Exclusive, Mode::Shared, Mode::Shared],
        _ => vec![Mode::Exclusive],
    };
    let pause = Duration::from_millis(arguments.pause_millis);
    let script = Script {
        who: arguments.who.clone(),
        ttl,
        modes,
        cycles: usize::MAX,
        hold: ttl / 16,
        pause,
        rate: 1.0,
        variant: Variant::Right,
    };
    // The Secret is written through a client without faults, so that each write is a version of its
    // own.
    let secrets = Api::namespaced(
        cluster::client(&arguments.kubeconfig).await?,
        &arguments.namespace,
    );
    let outputs = Outputs {
        secrets,
        protects: arguments.protects,
    };
    let random = Random::from_system()?;
    loop {
        if let Err(error) = run_client(&lock, &script, &random, &outputs).await {
            // The namespace or the permission may be missing for a while.
            eprintln!("{error}");
            sleep(ttl / 10).await;
        }
    }
}

/// Campaigns until the process is killed. On SIGTERM, the leader resigns and campaigns again.
async fn lead(
    client: Client,
    arguments: &Arguments,
    session: Session,
    ttl: Duration,
) -> Result<()> {
    let namespace = KubeNamespace::new(client, &arguments.namespace);
    let election = Election::on_lease(&namespace, &arguments.object, session, ttl)?;
    let mut resign = signal(SignalKind::terminate())?;
    loop {
        let leadership = match election.campaign().await {
            Ok(leadership) => leadership,
            Err(error @ LockError::Operation(_)) => {
                eprintln!("{error}");
                sleep(ttl / 10).await;
                continue;
            }
            Err(error) => return Err(error.into()),
        };
        loop {
            // Reads the clock first: a process that is stopped between these lines must not claim a
            // later time.
            let at = Boottime.now();
            if leadership.valid_for().is_zero() {
                break;
            }
            println!(
                "{}",
                json!({"who": arguments.who, "at": u64::try_from(at.as_nanos())?, "term": leadership.term()})
            );
            if timeout(Duration::from_millis(2), resign.recv())
                .await
                .is_ok()
            {
                // If resigning fails, the Lease expires.
                let _ = leadership.resign().await;
                break;
            }
        }
    }
}

/// Prints events, and writes the Secret that the lock protects.
struct Outputs {
    secrets: Api<Secret>,
    protects: Option<String>,
}

impl TestEnv for Outputs {
    fn now(&self) -> Duration {
        Boottime.now()
    }

    fn note(&self, event: Event) {
        // Serializing an event cannot fail.
        println!("{}", serde_json::to_string(&event).unwrap_or_default());
    }

    async fn write(&self, grant: &Grant, _: &[u32]) -> Option<bool> {
        let Grant { claim, token, .. } = grant;
        let name = self.protects.as_ref()?;
        let write = async {
            let mut secret = self.secrets.get(name).await.ok()?;
            let annotations = secret.metadata.annotations.get_or_insert_default();
            annotations.insert(FENCING_TOKEN.to_owned(), token.to_string());
            // Makes each write different, so that the API server creates a version for it.
            annotations.insert(
                "by".to_owned(),
                format!("{claim} at {}", self.now().as_nanos()),
            );
            match self
                .secrets
                .replace(name, &PostParams::default(), &secret)
                .await
            {
                Ok(_) => Some(true),
                Err(kube::Error::Api(status)) if status.message.contains("must not fall") => {
                    Some(false)
                }
                Err(_) => None,
            }
        };
        timeout(WRITING, write).await.ok().flatten()
    }
}
