//! Coordination clients in processes of their own, with injected faults: clients are killed and
//! stopped, some have wrong clocks, and their API server is killed and stopped too.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use anyhow::{Result, bail};
use quorate_coordination::Random;
use rustix::process::Signal;
use tokio::time::sleep;

use crate::{
    cluster::{Cluster, root},
    node,
    process::Process,
    programs::path_of,
};

/// The task of one `coordination_client`.
#[derive(Clone, Debug)]
pub struct Job {
    /// Its first argument, such as `lock`.
    pub what: &'static str,
    /// The arguments after the client's name and kubeconfig.
    pub arguments: Vec<String>,
}

/// A fault of clients or API servers.
pub struct Fault<'a> {
    /// The number of the fault, which selects its kind.
    pub round: usize,
    /// The index of the client that is killed or stopped.
    pub client: usize,
    /// The time after which a silent client loses its lock or message.
    pub ttl: Duration,
    /// The source of random durations.
    pub random: &'a Random,
}

impl Fault<'_> {
    /// The number of rounds in which each kind of fault strikes once.
    pub const KINDS: usize = 4;
}

/// Running clients. They end when this is dropped.
pub struct ClientProcesses {
    processes: Vec<Process>,
    jobs: Vec<Job>,
    folder: PathBuf,
    kubeconfig: PathBuf,
    library: Option<PathBuf>,
    lives: usize,
}

impl ClientProcesses {
    /// Starts a client for each job, connected to the first API server. With libfaketime, the
    /// clocks of two in four clients are an hour off.
    ///
    /// # Errors
    /// When a client cannot be started.
    pub fn start(cluster: &Cluster, library: Option<&Path>, jobs: &[Job]) -> Result<Self> {
        let (folder, kubeconfig) = (cluster.folder().to_owned(), cluster.kubeconfig(0));
        let library = library.map(Path::to_owned);
        let mut clients = Self {
            processes: Vec::new(),
            jobs: jobs.to_vec(),
            folder,
            kubeconfig,
            library,
            lives: 0,
        };
        for job in jobs {
            let process = clients.spawn(job)?;
            clients.processes.push(process);
        }
        Ok(clients)
    }

    fn spawn(&mut self, job: &Job) -> Result<Process> {
        let life = self.lives;
        self.lives += 1;
        let mut arguments = vec![job.what.to_owned(), format!("client-{life}")];
        arguments.push(format!("--kubeconfig={}", self.kubeconfig.display()));
        arguments.extend(job.arguments.iter().cloned());
        let mut environment = vec![];
        if let Some(library) = &self.library
            && let Some(wrong) = ["+1h", "-1h"].get(life % 4)
        {
            environment.push(("LD_PRELOAD", library.display().to_string()));
            environment.push(("FAKETIME", (*wrong).to_owned()));
            environment.push(("FAKETIME_DONT_FAKE_MONOTONIC", "1".to_owned()));
        }
        Process::start(
            &path_of("coordination_client")?,
            &arguments,
            &environment,
            &self.log(life),
        )
    }

    fn log(&self, life: usize) -> PathBuf {
        self.folder.join(format!("client-{life}.log"))
    }

    /// Injects the next of four faults, in turns: a client is killed and replaced; a client is
    /// stopped for longer than its `ttl`, so that it continues with an expired lock; the first API
    /// server is killed and restarted; the first API server is stopped for `ttl`.
    ///
    /// # Errors
    /// When a killed process cannot be restarted.
    pub async fn inject_fault(&mut self, cluster: &mut Cluster, fault: &Fault<'_>) -> Result<()> {
        let Fault {
            round,
            client,
            ttl,
            random,
        } = *fault;
        match round % Fault::KINDS {
            0 => self.replace(client),
            1 => {
                let Some(stopped) = self.processes.get(client) else {
                    bail!("there is no client {client}")
                };
                stopped.signal(Signal::STOP);
                sleep(ttl * 3 / 2).await;
                stopped.signal(Signal::CONT);
                Ok(())
            }
            2 => {
                cluster.kill_api_server(0);
                sleep(random.up_to(ttl)).await;
                cluster.restart_api_server(0).await
            }
            _ => {
                cluster.pause_api_server(0, true);
                sleep(ttl).await;
                cluster.pause_api_server(0, false);
                Ok(())
            }
        }
    }

    fn replace(&mut self, index: usize) -> Result<()> {
        let (Some(process), Some(job)) =
            (self.processes.get_mut(index), self.jobs.get(index).cloned())
        else {
            bail!("there is no client {index}");
        };
        process.kill();
        let next = self.spawn(&job)?;
        self.processes.splice(index..=index, [next]);
        Ok(())
    }

    /// Returns the output lines of all clients, including the killed ones. The last line of a
    /// killed client may be incomplete.
    #[must_use]
    pub fn output_lines(&self) -> Vec<String> {
        (0..self.lives)
            .flat_map(|life| lines(&self.log(life)))
            .collect()
    }

    /// Returns the output lines of one running client.
    #[must_use]
    pub fn output_lines_of(&self, index: usize) -> Vec<String> {
        self.processes
            .get(index)
            .map_or_default(|process| lines(&process.log))
    }

    /// Returns the first error messages of the running clients.
    #[must_use]
    pub fn errors(&self) -> String {
        let lines = self
            .processes
            .iter()
            .map(Process::output)
            .collect::<String>();
        lines
            .lines()
            .filter(|line| !line.starts_with('{'))
            .take(5)
            .collect::<Vec<_>>()
            .join("\n")
    }

    /// Returns the logs of clients that ended by themselves.
    pub fn ended(&mut self) -> Vec<PathBuf> {
        self.processes
            .iter_mut()
            .filter_map(|process| process.ended().map(|_| process.log.clone()))
            .collect()
    }

    /// Kills the clients with these indices.
    pub fn kill(&mut self, index: impl IntoIterator<Item = usize>) {
        for index in index {
            if let Some(process) = self.processes.get_mut(index) {
                process.kill();
            }
        }
    }

    /// Kills all clients.
    pub fn kill_all(&mut self) {
        self.processes.iter_mut().for_each(Process::kill);
    }
}

fn lines(log: &Path) -> Vec<String> {
    fs::read_to_string(log)
        .unwrap_or_default()
        .lines()
        .map(str::to_owned)
        .collect()
}

/// Returns the path of libfaketime. Where it is not available, returns none and records a skipped
/// test.
///
/// # Errors
/// When the script that installs it cannot be run.
pub fn faketime() -> Result<Option<PathBuf>> {
    let output = Command::new(root().join("hack/faketime.sh")).output()?;
    let printed = String::from_utf8_lossy(&output.stdout).trim().to_owned();
    if output.status.success() {
        return Ok(Some(printed.into()));
    }
    node::skip(&format!("clients with wrong clocks: {printed}"));
    Ok(None)
}
