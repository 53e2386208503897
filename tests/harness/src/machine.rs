//! An isolated environment for a node on this machine, with its own process, mount and network
//! namespaces. When its first process ends, the kernel removes everything in them.

use std::{
    fs,
    path::{Path, PathBuf},
    process::{Command, Output, Stdio},
    sync::OnceLock,
};

use anyhow::{Context, Result, ensure};
use rustix::process::{Pid, Signal, kill_process};

use crate::{cluster::root, process::Process, wait::wait_for};

/// The mount point of the cgroup file system.
const CGROUPS: &str = "/sys/fs/cgroup";
/// The prefix of our cgroups' names. The id of the process that owns them follows.
const PREFIX: &str = "quorate-";

/// An isolated environment. It ends when dropped, and with this process, even if that is killed.
pub struct Machine {
    /// `unshare`, which ends together with the first process.
    outside: Process,
    /// The process id of the first process.
    first: u32,
    number: String,
    cgroup: String,
}

impl Machine {
    /// Starts an environment. `name`, which begins with this process's id, becomes the name of its
    /// cgroup.
    ///
    /// # Errors
    /// When the environment does not start.
    pub async fn start(name: &str, log: &Path) -> Result<Self> {
        sweep();
        let cgroup = format!("{PREFIX}{name}");
        let path = script().display().to_string();
        let args = [
            "--mount",
            "--net",
            "--pid",
            "--fork",
            "--kill-child",
            "--mount-proc",
            &path,
            "init",
            &cgroup,
        ];
        let mut outside = Process::start(Path::new("unshare"), &args.map(str::to_owned), &[], log)?;
        let first = wait_for("the node's machine to be up", || {
            let first = child(outside.pid()).filter(|pid| is_called(*pid, "catatonit"));
            let ended = outside
                .ended()
                .map(|status| format!("it ended with {status}: {}", outside.output()));
            async move {
                match (first, ended) {
                    (_, Some(why)) => Ok(Err(why)),
                    (Some(first), None) => Ok(Ok(first)),
                    (None, None) => Err("it is being set up".to_owned()),
                }
            }
        });
        let first = first.await?.map_err(anyhow::Error::msg)?;
        // From here on, dropping the value cleans up.
        let mut machine = Self {
            outside,
            first,
            number: String::new(),
            cgroup,
        };
        let connected = output(Command::new(script()).args(["connect", &first.to_string()]))?;
        connected.trim().clone_into(&mut machine.number);
        Ok(machine)
    }

    /// Adds a direct link to another environment, for the traffic between their nodes and pods.
    ///
    /// # Errors
    /// When the link cannot be made.
    pub fn link_to(&self, other: &Self) -> Result<()> {
        let ends = [self, other].map(|end| [end.first.to_string(), end.number.clone()]);
        output(Command::new(script()).arg("link").args(ends.concat())).map(drop)
    }

    /// Returns the address of this machine in the shared network.
    #[must_use]
    pub fn host_address(&self) -> String {
        format!("198.18.{}.1", self.number)
    }

    /// Returns the node's address.
    #[must_use]
    pub fn address(&self) -> String {
        format!("198.18.{}.2", self.number)
    }

    /// Returns the address range of the pods.
    #[must_use]
    pub fn pod_network(&self) -> String {
        format!("198.19.{}.0/24", self.number)
    }

    /// Returns the cgroup of the pods.
    #[must_use]
    pub fn cgroup(&self) -> &str {
        &self.cgroup
    }

    /// Converts a path inside the environment to a path on this machine.
    #[must_use]
    pub fn path(&self, path: &str) -> PathBuf {
        PathBuf::from(format!("/proc/{}/root{path}", self.first))
    }

    /// Runs a program inside the environment and returns its output.
    ///
    /// # Errors
    /// When the program fails, with its output.
    pub fn run(&self, args: &[&str], input: Stdio) -> Result<String> {
        output(
            Command::new("nsenter")
                .args(self.entry())
                .args(args)
                .stdin(input),
        )
    }

    /// Starts a program inside the environment, with its output in a file.
    ///
    /// # Errors
    /// When it cannot be started.
    pub fn launch(&self, program: &Path, arguments: &[String], log: &Path) -> Result<Inside> {
        // nsenter stays the program's parent, so the program must end with it.
        let tied = ["setpriv", "--pdeathsig", "KILL", "--"].map(str::to_owned);
        let args = [
            &self.entry()[..],
            &tied,
            &[program.display().to_string()],
            arguments,
        ]
        .concat();
        Ok(Inside(Process::start(
            Path::new("nsenter"),
            &args,
            &[],
            log,
        )?))
    }

    fn entry(&self) -> [String; 6] {
        [
            "--target",
            &self.first.to_string(),
            "--mount",
            "--net",
            "--pid",
            "--",
        ]
        .map(str::to_owned)
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        // The kernel ends this process when all others in its namespace have ended.
        signal(self.first, Signal::KILL);
        self.outside.wait();
        remove_cgroups(&self.cgroup);
    }
}

/// A program inside the environment. It is killed when dropped.
#[derive(Debug)]
pub struct Inside(Process);

impl Inside {
    /// Kills the program (SIGKILL) and waits for its end.
    pub fn kill(&mut self) {
        match child(self.0.pid()) {
            Some(program) => {
                signal(program, Signal::KILL);
                self.0.wait();
            }
            None => self.0.kill(),
        }
    }

    /// Returns the program's output so far.
    #[must_use]
    pub fn output(&self) -> String {
        self.0.output()
    }
}

impl Drop for Inside {
    fn drop(&mut self) {
        self.kill();
    }
}

/// Checks once whether this machine can run a node, and installs missing packages. Returns the
/// folder of the network plugins.
///
/// # Errors
/// When this machine cannot run a node, with the reason.
pub fn check() -> Result<PathBuf, String> {
    static CHECKED: OnceLock<Result<PathBuf, String>> = OnceLock::new();
    let check = || {
        let run = Command::new(script())
            .arg("check")
            .stderr(Stdio::inherit())
            .output()
            .map_err(|error| error.to_string())?;
        let printed = String::from_utf8_lossy(&run.stdout).trim().to_owned();
        if run.status.success() {
            Ok(PathBuf::from(printed))
        } else {
            Err(printed)
        }
    };
    CHECKED.get_or_init(check).clone()
}

fn script() -> PathBuf {
    root().join("tests/cluster/node.sh")
}

fn output(command: &mut Command) -> Result<String> {
    let Output {
        status,
        stdout,
        stderr,
    } = command.output().with_context(|| format!("{command:?}"))?;
    let printed = String::from_utf8_lossy(&stdout).into_owned();
    ensure!(
        status.success(),
        "{command:?}: {}{printed}",
        String::from_utf8_lossy(&stderr)
    );
    Ok(printed)
}

/// Returns the only child of a process.
fn child(pid: u32) -> Option<u32> {
    fs::read_to_string(format!("/proc/{pid}/task/{pid}/children"))
        .ok()?
        .split_whitespace()
        .next()?
        .parse()
        .ok()
}

fn is_called(pid: u32, name: &str) -> bool {
    fs::read_to_string(format!("/proc/{pid}/comm")).is_ok_and(|comm| comm.trim() == name)
}

fn signal(pid: u32, signal: Signal) {
    if let Some(pid) = i32::try_from(pid).ok().and_then(Pid::from_raw) {
        // The process may have ended already.
        let _ = kill_process(pid, signal);
    }
}

/// Removes the cgroups of killed processes. Nothing else of an environment outlives its process.
fn sweep() {
    for name in cgroup_folders().iter().flat_map(|folder| names(folder)) {
        let pid: Option<u32> = name
            .strip_prefix(PREFIX)
            .and_then(|rest| rest.split('-').next()?.parse().ok());
        if pid.is_some_and(|pid| !Path::new("/proc").join(pid.to_string()).exists()) {
            remove_cgroups(&name);
        }
    }
}

fn remove_cgroups(name: &str) {
    fn remove(folder: &Path) {
        for name in names(folder) {
            remove(&folder.join(name));
        }
        // The control files in the folder do not count, so it can be removed like an empty one.
        // Another process may be removing it too.
        let _ = fs::remove_dir(folder);
    }
    for folder in cgroup_folders() {
        remove(&folder.join(name));
    }
}

/// Returns the root folder of each cgroup hierarchy: one in version 2, one for each controller in
/// version 1.
fn cgroup_folders() -> Vec<PathBuf> {
    let root = PathBuf::from(CGROUPS);
    if root.join("cgroup.controllers").exists() {
        return vec![root];
    }
    names(&root).iter().map(|name| root.join(name)).collect()
}

/// Returns the names of the folders in a folder.
fn names(folder: &Path) -> Vec<String> {
    let entries = fs::read_dir(folder).into_iter().flatten().flatten();
    let folders = entries.filter(|entry| entry.file_type().is_ok_and(|kind| kind.is_dir()));
    folders
        .map(|entry| entry.file_name().to_string_lossy().into_owned())
        .collect()
}
