//! Follows the README's quick start on an empty cluster with a real node, and then tutorial and
//! guides.

use std::fs;

use quorate_harness::{
    Cluster,
    cluster::{Options, root},
    images,
    node::{self, BUSYBOX},
    pages::{Shell, section},
    programs::path_of,
    tools,
};

const TUTORIAL: &str = "get-started";

/// Returns the names of the guides: all, or those in the variable GUIDES.
fn guides() -> Vec<String> {
    let files = fs::read_dir(root().join("docs/guides")).unwrap();
    let mut names: Vec<_> = files
        .map(|file| {
            file.unwrap()
                .path()
                .file_stem()
                .unwrap()
                .display()
                .to_string()
        })
        .chain([TUTORIAL.to_owned()])
        .collect();
    if let Ok(chosen) = std::env::var("GUIDES") {
        names.retain(|name| chosen.contains(name));
    }
    // The others need the installation of the quick start, and the last needs none to exist.
    let last = ["uninstall", "air-gapped"];
    names.sort_by_key(|name| (last.iter().position(|last| last == name), name.clone()));
    names
}

/// Follows a guide in a namespace of its own. Some name a registry, and the files of a release.
fn follow(cluster: &Cluster, guide: &str) -> anyhow::Result<()> {
    let mut shell = Shell::new(cluster, guide)?.in_a_clone()?;
    shell.install(&path_of("kubectl-quorate")?)?;
    shell.install(&tools::debian("lua5.1")?)?;
    let folder = if guide == TUTORIAL {
        "docs"
    } else {
        "docs/guides"
    };
    let page = fs::read_to_string(root().join(format!("{folder}/{guide}.md")))?;
    if page.contains("$REGISTRY") {
        shell.use_registry()?;
        shell.run(&format!(
            "clone='{}'
            mkdir -p parts/this && cp \"$clone\"/target/images/*.tar parts/this
            \"$clone/release/release.sh\" index parts release
            \"$clone/release/release.sh\" package release unreachable.invalid
            mv release/* .",
            root().display()
        ))?;
    }
    let followed = shell.follow(&page);
    shell.run("kubectl delete deployments,pods --all --wait=false")?;
    anyhow::ensure!(followed? > 0, "the guide shows no outcome");
    Ok(())
}

#[tokio::test(flavor = "multi_thread")]
async fn quick_start_and_guides_work_as_written() {
    if !node::available() {
        return;
    }
    let options = Options {
        node: true,
        ..Options::default()
    };
    let cluster = Cluster::with(options).await.unwrap();
    // A user's cluster pulls these images from registries.
    let node = cluster.node.as_ref().unwrap();
    for image in images::ours(images::own_profile()).unwrap() {
        node.import(&image.path).unwrap();
    }
    node.tag(BUSYBOX, "docker.io/library/busybox:1.37").unwrap();

    let shell = Shell::new(&cluster, "default")
        .unwrap()
        .in_a_clone()
        .unwrap();
    let readme = fs::read_to_string(root().join("README.md")).unwrap();
    let outcomes = shell.follow(section(&readme, "Quick start").unwrap());
    shell.run("kubectl delete deployments --all").unwrap();

    let _registry = node.start_registry().await.unwrap();
    let mut failed = guides();
    failed.retain(|guide| {
        let followed = follow(&cluster, guide);
        followed
            .inspect_err(|error| eprintln!("=== {guide}: {error:#}"))
            .is_err()
    });
    assert_eq!(outcomes.unwrap(), 3, "outcomes of the quick start");
    assert_eq!(failed, [""; 0]);
}
