//! A user's cluster, before and after Quorate's installation.

use std::{fs, sync::Arc};

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    images::{self, Image},
    installation,
    node::{self, BUSYBOX},
    pages::Shell,
    shared::Shared,
    tools,
};
use serde_json::json;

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

/// Gives the node an image with the files that a script in `tests/tour/images` makes.
pub fn add_image(cluster: &Cluster, name: &str, script: &str, entrypoint: &[&str]) {
    let files = tools::built(&format!("tests/tour/images/{script}.sh"), &[]).unwrap();
    let mut image = Image::default();
    image.tree(&files).unwrap();
    image.set("Env", json!(["PATH=/usr/bin"]));
    image.set("Entrypoint", json!(entrypoint));
    let archive = cluster.folder().join(format!("{script}.tar"));
    image
        .write(&format!("docker.io/library/{name}"), &archive)
        .unwrap();
    cluster.node.as_ref().unwrap().import(&archive).unwrap();
}

/// Opens a shell in a clone of this checkout.
pub fn shell<'a>(cluster: &'a Cluster, namespace: &str) -> Shell<'a> {
    Shell::new(cluster, namespace)
        .unwrap()
        .in_a_clone()
        .unwrap()
}

/// Installs the chart with sidecars and protection, and waits until both are active.
pub async fn install(cluster: &Cluster) {
    let commands = "helm install quorate charts/quorate --namespace quorate-system \
            --create-namespace --wait
        until kubectl run test --image=none --dry-run=server \
            --annotations=quorate.io/config=test -o yaml | grep -c quorate-sidecar
        do sleep 1; done";
    shell(cluster, "default").run(commands).unwrap();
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
