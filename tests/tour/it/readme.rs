//! Follows the guides after Quorate's installation.

use std::{env, fs, path::Path};

use quorate_harness::{Cluster, cluster::root, node, pages::Shell, programs::path_of, tools};

use crate::site;

const DEPLOY: &str = "gitops";

/// Opens a shell in a clone of this checkout, whose examples are those of the pages.
pub fn shell<'a>(cluster: &'a Cluster, pages: &Path, namespace: &str) -> anyhow::Result<Shell<'a>> {
    let shell = Shell::new(cluster, namespace)?.in_a_clone()?;
    shell.run(&format!("ln -sfT '{}/docs' docs", pages.display()))?;
    shell.install(&path_of("kubectl-quorate")?)?;
    Ok(shell)
}

/// Returns the names of the guides: all, or those in the variable GUIDES.
fn guides(pages: &Path) -> Vec<String> {
    let files = fs::read_dir(pages.join("docs/guides")).unwrap();
    let mut names: Vec<_> = files
        .map(|file| {
            file.unwrap()
                .path()
                .file_stem()
                .unwrap()
                .display()
                .to_string()
        })
        .chain([DEPLOY.to_owned()])
        .collect();
    // `tests/spring` follows this one, since it needs Spring services and a config server.
    names.retain(|name| name != "spring-cloud-config");
    if let Ok(chosen) = env::var("GUIDES") {
        names.retain(|name| chosen.contains(name));
    }
    // The others need the installation, and the last needs none to exist.
    let last = ["uninstall", "air-gapped"];
    names.sort_by_key(|name| (last.iter().position(|last| last == name), name.clone()));
    names
}

/// Follows a guide in a namespace of its own. Some name a registry, and the files of a release.
fn follow(cluster: &Cluster, pages: &Path, guide: &str) -> anyhow::Result<()> {
    let mut shell = shell(cluster, pages, guide)?;
    shell.install(&tools::debian("lua5.1")?)?;
    let folder = match guide {
        DEPLOY => "docs/config",
        _ => "docs/guides",
    };
    let page = fs::read_to_string(pages.join(format!("{folder}/{guide}.md")))?;
    if page.contains("$REGISTRY") {
        shell.use_registry()?;
        shell.run(&format!(
            "clone='{}'
            mkdir -p parts/this && cp \"$clone\"/target/images/*.tar parts/this
            \"$clone/hack/release/release.sh\" index parts release
            \"$clone/hack/release/release.sh\" package release unreachable.invalid
            mv release/* .",
            root().display()
        ))?;
    }
    let followed = shell.follow(&page);
    shell.run("kubectl delete deployments,pods --all --wait=false")?;
    anyhow::ensure!(followed? > 0, "the guide shows no outcome");
    Ok(())
}

/// Installs Quorate, and follows the guides of these pages. Returns those that fail.
pub async fn failing_guides(cluster: &Cluster, pages: &Path) -> Vec<String> {
    site::install(cluster).await;
    let node = cluster.node.as_ref().unwrap();
    let _registry = node.start_registry().await.unwrap();
    let mut failed = Vec::new();
    for guide in guides(pages) {
        if let Err(error) = follow(cluster, pages, &guide) {
            eprintln!("=== {guide}: {error:#}");
            failed.push(guide);
        }
    }
    failed
}

#[tokio::test(flavor = "multi_thread")]
async fn guides_work_as_written() {
    if !node::available() {
        return;
    }
    let cluster = site::empty().await;
    assert_eq!(failing_guides(&cluster, root()).await, [""; 0]);
}
