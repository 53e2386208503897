//! Further real nodes, which tests can cut off, switch off and reboot. Only pods that tolerate the
//! taint [`TAINT`] run on them.

use std::{fs, path::Path, process::Stdio, sync::Arc};

use anyhow::{Context, Result};
use kube::Client;

use crate::{
    certificates::Authority,
    cluster::root,
    machine::Machine,
    node::{Identity, Node},
};

/// The key of the taint that keeps other pods on the first node.
pub const TAINT: &str = "spare";

/// What a node can no longer reach.
#[derive(Clone, Copy, Debug)]
pub enum Cut {
    /// The API server and all other nodes.
    Everything,
    /// Only the API server, so that its pods go on serving.
    ApiServer,
}

/// A node beside the first one.
pub struct SpareNode {
    /// Its programs.
    pub node: Node,
    client: Client,
}

/// The name of the spare node with this index: `node-b`, `node-c` and so on.
#[must_use]
pub fn name(index: usize) -> String {
    let letter = ('b'..='z').nth(index).unwrap_or('z');
    format!("node-{letter}")
}

/// Starts the machines of the spare nodes, each with a direct link to every other machine. This
/// machine then need not forward anything.
pub(crate) async fn machines(
    first: &Machine,
    count: usize,
    folder: &Path,
) -> Result<Vec<Arc<Machine>>> {
    let cluster = folder.file_name().unwrap_or_default().to_string_lossy();
    let mut all: Vec<Arc<Machine>> = Vec::new();
    for name in (0..count).map(name) {
        let log = folder.join(format!("machine-{name}.log"));
        let machine = Machine::start(&format!("{cluster}-{name}"), &log).await?;
        for other in all.iter().map(Arc::as_ref).chain([first]) {
            machine.link_to(other)?;
        }
        all.push(Arc::new(machine));
    }
    Ok(all)
}

/// Issues the certificates of their kubelets.
pub(crate) fn issue_certificates(authority: &Authority<'_>, count: usize) -> Result<()> {
    (0..count).map(name).try_for_each(|name| {
        authority.issue(&name, &format!("system:node:{name}"), Some("system:nodes"))
    })
}

impl SpareNode {
    /// Starts a node in a folder of its own below that of the cluster.
    pub(crate) async fn start(
        (index, machine): (usize, Arc<Machine>),
        cluster: &Path,
        binaries: &Path,
        client: Client,
    ) -> Result<Self> {
        let name = name(index);
        let folder = cluster.join(&name);
        fs::create_dir_all(&folder)?;
        for (from, to) in [
            ("ca.crt", "ca.crt"),
            ("proxy.kubeconfig", "proxy.kubeconfig"),
            (&format!("{name}.crt"), "kubelet.crt"),
            (&format!("{name}.key"), "kubelet.key"),
        ] {
            fs::copy(cluster.join(from), folder.join(to)).with_context(|| from.to_owned())?;
        }
        let access = fs::read_to_string(cluster.join("kubelet.kubeconfig"))?;
        let access = access.replace("/kubelet.", &format!("/{name}/kubelet."));
        fs::write(folder.join("kubelet.kubeconfig"), access)?;
        let identity = Identity {
            name,
            taint: Some(TAINT),
        };
        let node = Node::start_as(identity, machine, &folder, binaries, client.clone()).await?;
        Ok(Self { node, client })
    }

    /// Drops packets in both directions, as a failed switch does.
    ///
    /// # Errors
    /// When the rules cannot be set.
    pub fn cut_off(&self, cut: Cut) -> Result<()> {
        self.script(match cut {
            Cut::Everything => &["cut", "eth0", "to+"],
            Cut::ApiServer => &["cut", "eth0"],
        })
    }

    /// Ends each cut.
    ///
    /// # Errors
    /// When the rules cannot be removed.
    pub fn reconnect(&self) -> Result<()> {
        self.script(&["reconnect"])
    }

    /// Ends all processes at once, and loses what was in memory. No connection is closed, since the
    /// node is cut off first.
    ///
    /// # Errors
    /// When that fails.
    pub fn switch_off(&mut self) -> Result<()> {
        self.cut_off(Cut::Everything)?;
        self.script(&["halt"])
    }

    /// Starts a node that is switched off, and waits until it answers.
    ///
    /// # Errors
    /// When a program does not become ready.
    pub async fn switch_on(&mut self) -> Result<()> {
        self.reconnect()?;
        self.node.start_programs(self.client.clone()).await
    }

    fn script(&self, arguments: &[&str]) -> Result<()> {
        let script = root().join("tests/cluster/node.sh").display().to_string();
        let command = [&[script.as_str()], arguments].concat();
        self.node.machine().run(&command, Stdio::null()).map(drop)
    }
}
