//! A user's cluster, before and after the README's installation.

use std::{fs, sync::Arc};

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    images, installation,
    node::{self, BUSYBOX},
    pages::{Shell, section},
    shared::Shared,
};

/// Starts a cluster whose node has the images that the pages name.
pub async fn empty() -> Cluster {
    let images = images::ours(images::own_profile()).unwrap();
    let options = Options {
        node: true,
        ..Options::default()
    };
    let cluster = Cluster::with(options).await.unwrap();
    let node = cluster.node.as_ref().unwrap();
    for image in images {
        node.import(&image.path).unwrap();
    }
    node.tag(BUSYBOX, "docker.io/library/busybox:1.37").unwrap();
    cluster
}

pub fn page(path: &str) -> String {
    fs::read_to_string(root().join(path)).unwrap()
}

/// The parts of the README's quick start.
pub struct QuickStart {
    installation: String,
    pub bad_change: String,
    pub bad_release: String,
}

impl QuickStart {
    pub fn read() -> Self {
        let readme = page("README.md");
        let parts = section(&readme, "Quick start").unwrap().split("\n### ");
        let parts: Vec<_> = parts.map(str::to_owned).collect();
        let [installation, bad_change, bad_release] =
            parts.try_into().expect("each part needs a test");
        Self {
            installation,
            bad_change,
            bad_release,
        }
    }
}

/// Opens a shell in a clone of this checkout.
pub fn shell<'a>(cluster: &'a Cluster, namespace: &str) -> Shell<'a> {
    Shell::new(cluster, namespace)
        .unwrap()
        .in_a_clone()
        .unwrap()
}

/// Installs the chart as the quick start does.
pub async fn install(cluster: &Cluster) {
    shell(cluster, "default")
        .follow(&QuickStart::read().installation)
        .unwrap();
    installation::until_it_protects(cluster).await.unwrap();
}

/// Returns the cluster that the tests share, or none where no node can run.
pub async fn installed() -> Option<Arc<Cluster>> {
    static SHARED: Shared<Cluster> = Shared::new();
    if !node::available() {
        return None;
    }
    let start = async || {
        let cluster = empty().await;
        install(&cluster).await;
        cluster
    };
    Some(SHARED.get(start).await)
}
