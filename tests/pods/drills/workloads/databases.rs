//! The image with etcd and PostgreSQL, which is only built for the drills that use it.

use std::{
    path::Path,
    process::{Command, Stdio},
};

use anyhow::{Context, Result, ensure};
use quorate_harness::{Cluster, cluster::root, images::Image};

pub const IMAGE: &str = "localhost/databases:1";

pub fn import(cluster: &Cluster) -> Result<()> {
    let script = root().join("tests/pods/drills/workloads/databases.sh");
    let built = Command::new(script).stderr(Stdio::inherit()).output()?;
    ensure!(built.status.success(), "no image; the reason is above");
    let mut image = Image::default();
    image.tree(Path::new(String::from_utf8(built.stdout)?.trim()))?;
    let archive = image.write(IMAGE, &cluster.folder().join("databases.tar"))?;
    let node = cluster.node.as_ref().context("no node")?;
    node.import(&archive.path)
}
