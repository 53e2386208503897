//! The images that are only built for the drills that use them, each by the script of its name.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use quorate_harness::{Cluster, cluster::root, images::Image};

pub const NAMES: [&str; 2] = ["databases", "traefik"];

pub fn tag(name: &str) -> String {
    format!("localhost/{name}:1")
}

pub fn import(cluster: &Cluster, name: &str) -> Result<()> {
    let script = root().join(format!("tests/pods/drills/workloads/{name}.sh"));
    let built = Command::new(script).stderr(Stdio::inherit()).output()?;
    ensure!(built.status.success(), "no image; the reason is above");
    let mut image = Image::default();
    image.tree(Path::new(String::from_utf8(built.stdout)?.trim()))?;
    let archive = image.write(&tag(name), &cluster.folder().join(format!("{name}.tar")))?;
    let node = cluster.node.as_ref().context("no node")?;
    node.import(&archive.path)
}
