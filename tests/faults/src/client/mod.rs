//! An application that uses every primitive at once, in a process of its own. It prints its
//! history.

mod counters;
mod locks;
mod queues;

use std::{path::PathBuf, sync::Arc, time::Duration};

use anyhow::Result;
use futures::future::join_all;
use quorate_coordination::{Boottime, KubeNamespace, Mode, Random, Session, clusters::NamedClient};
use quorate_harness::cluster;
use quorate_testing::{history::Event, queue::worker::Skewed};
use tokio::time::sleep;

use crate::{
    history::{self, Mark},
    json_api::JsonApi,
};

pub const MUTEX: &str = "mutex";
pub const LOCKS: [&str; 3] = [MUTEX, "read-write", "semaphore"];
pub const REDLOCK: &str = "redlock";
pub const COUNTER: &str = "counter";
pub const QUEUE: &str = "queue";
/// The Secret that holders of the mutex write, and its annotation with their claim.
pub const FENCED: &str = "fenced";
pub const WRITTEN_BY: &str = "written-by";

/// The time limit of an operation. Long outages exceed it, so that some results stay unknown.
const LIMIT: Duration = Duration::from_secs(15);

#[derive(clap::Args)]
pub struct Options {
    name: String,
    /// One for each cluster, the own one first.
    #[arg(long, env = "KUBECONFIG", value_delimiter = ':', required = true)]
    kubeconfig: Vec<PathBuf>,
    #[arg(long, env = "POD_NAMESPACE")]
    namespace: String,
    #[arg(long)]
    clock_rate: f64,
    #[arg(long, value_parser = crate::duration)]
    ttl: Duration,
    /// The URLs of local APIs.
    #[arg(long)]
    sidecar: Vec<String>,
    /// Steals locks, ignores tokens, and miscounts.
    #[arg(long)]
    defective: bool,
}

#[derive(Clone, Copy, Debug)]
pub enum Task {
    Mutex,
    ReadWriteLock,
    Semaphore,
    Election,
    Counter,
    Producer,
    Consumer,
    SidecarLock,
    SidecarCounter,
    RedLock,
    PaxosCounter,
}

impl Task {
    pub fn all(clusters: usize) -> Vec<Self> {
        let mut all = vec![
            Self::Mutex,
            Self::ReadWriteLock,
            Self::Semaphore,
            Self::Election,
            Self::Counter,
            Self::Producer,
            Self::Consumer,
            Self::SidecarLock,
            Self::SidecarCounter,
        ];
        if clusters > 1 {
            all.extend([Self::RedLock, Self::PaxosCounter]);
        }
        all
    }
}

pub fn cluster_name(index: usize) -> String {
    format!("cluster-{index}")
}

/// One task of the application.
struct Worker<'a> {
    task: Task,
    options: &'a Options,
    clusters: &'a [NamedClient],
    namespace: KubeNamespace,
    sidecars: &'a JsonApi,
    session: Session,
}

pub async fn run(options: Options) -> Result<()> {
    let mut clusters = Vec::new();
    for (index, kubeconfig) in options.kubeconfig.iter().enumerate() {
        clusters.push((cluster_name(index), cluster::client(kubeconfig).await?));
    }
    let clock = Arc::new(Skewed(Boottime, options.clock_rate));
    let session = Session::with(&options.name, clock, Arc::new(Random::from_system()?));
    let sidecars = JsonApi::at(&options.sidecar)?;
    let worker = |task| Worker {
        task,
        options: &options,
        clusters: &clusters,
        namespace: KubeNamespace::new(clusters[0].1.clone(), &options.namespace),
        sidecars: &sidecars,
        session: session.clone(),
    };
    join_all(
        Task::all(clusters.len())
            .into_iter()
            .map(|task| worker(task).run()),
    )
    .await;
    Ok(())
}

fn print(event: Event) {
    // An entry always serializes.
    println!(
        "{}",
        serde_json::to_string(&history::now(event)).unwrap_or_default()
    );
}

impl Worker<'_> {
    /// Opens the task's handle, and uses that one forever: it has to recover by itself.
    async fn run(self) {
        let permits = |take| Mode::Permits { take, of: 2 };
        let open_and_use = async || match self.task {
            Task::Mutex => self.lock(MUTEX, vec![Mode::Exclusive]).await,
            Task::ReadWriteLock => {
                self.lock(LOCKS[1], vec![Mode::Exclusive, Mode::Shared])
                    .await
            }
            Task::Semaphore => self.lock(LOCKS[2], vec![permits(1), permits(2)]).await,
            Task::Election => self.election().await,
            Task::SidecarLock => self.sidecar_lock().await,
            Task::RedLock => self.redlock().await,
            Task::Counter => self.counter().await,
            Task::SidecarCounter => self.sidecar_counter().await,
            Task::PaxosCounter => self.paxos_counter().await,
            Task::Producer => self.producer().await,
            Task::Consumer => self.consumer().await,
        };
        while let Err(error) = Box::pin(open_and_use()).await {
            self.failed(&error).await;
        }
    }

    async fn repeat(&self, operation: impl AsyncFn() -> Result<()>) -> Result<()> {
        loop {
            match operation().await {
                // The thief lies in wait for the next holder.
                Ok(()) if self.options.defective && matches!(self.task, Task::Mutex) => {}
                Ok(()) => sleep(self.session.random.up_to(self.options.ttl)).await,
                Err(error) => self.failed(&error).await,
            }
        }
    }

    async fn failed(&self, error: &anyhow::Error) {
        print(Event::Note(format!(
            "{} {:?} failed: {error}",
            self.options.name, self.task
        )));
        sleep(self.options.ttl / 12).await;
    }

    fn done(&self) -> Event {
        Mark::Done.note(format!("{} {:?}", self.options.name, self.task))
    }

    fn one_in(&self, cases: u64) -> bool {
        self.session.random.bits().is_multiple_of(cases)
    }
}
