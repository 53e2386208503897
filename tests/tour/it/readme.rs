//! Follows the guides after Quorate's installation. With `PAGES_OF`, these are the pages of a
//! release with its whole quick start and its tutorial, beside today's chart and programs.

use std::{
    env, fs,
    path::{Path, PathBuf},
    process::Command,
};

use quorate_harness::{
    Cluster,
    cluster::root,
    node,
    pages::{Shell, section},
    programs::path_of,
    tools,
};

use crate::site;

const TUTORIAL: &str = "get-started";
const DEPLOY: &str = "gitops";
const RELEASES: &str = "tests/compat/releases";

/// Returns the releases that have pages to follow, which the oldest one has not.
fn releases() -> Vec<String> {
    let order = fs::read_to_string(root().join(RELEASES).join("order.txt")).unwrap();
    let names = order.lines().filter(|line| !line.starts_with('#'));
    names.skip(1).map(str::to_owned).collect()
}

/// Unpacks the pages of a release, with the changes that the upgrade guide asks of its users,
/// and with today's version in the names of images and chart.
fn unpack(cluster: &Cluster, release: &str) -> PathBuf {
    let folder = cluster.folder().join("pages");
    let script = r#"mkdir "$1"; git archive "$0" README.md docs | tar -x -C "$1"
        version=$(git show "$0:charts/quorate/Chart.yaml" | sed -n 's/^version: //p')
        cd "$1"
        [ ! -e "$2" ] || GIT_CEILING_DIRECTORIES=${1%/*} git apply "$2"
        sed -i -E "s/(quorate[^ ]*[-:])$version/\1$3/" docs/guides/*.md"#;
    let output = Command::new("bash")
        .args(["-eo", "pipefail", "-c", script, release])
        .arg(&folder)
        .arg(root().join(RELEASES).join(release).join("pages.patch"))
        .arg(env!("CARGO_PKG_VERSION"))
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{release}: {output:?}");
    folder
}

/// Opens a shell in a clone of this checkout, whose examples are those of the pages.
fn shell<'a>(cluster: &'a Cluster, pages: &Path, namespace: &str) -> anyhow::Result<Shell<'a>> {
    let shell = Shell::new(cluster, namespace)?.in_a_clone()?;
    shell.run(&format!("ln -sfT '{}/docs' docs", pages.display()))?;
    Ok(shell)
}

/// Returns the names of the guides: all, or those in the variable GUIDES.
fn guides(pages: &Path) -> Vec<String> {
    let files = fs::read_dir(pages.join("docs/guides")).unwrap();
    // `quick_start` follows the tutorial of this checkout.
    let has_tutorial = pages != root() && pages.join(format!("docs/{TUTORIAL}.md")).exists();
    let mut names: Vec<_> = files
        .map(|file| {
            file.unwrap()
                .path()
                .file_stem()
                .unwrap()
                .display()
                .to_string()
        })
        .chain(has_tutorial.then(|| TUTORIAL.to_owned()))
        .chain((pages == root()).then(|| DEPLOY.to_owned()))
        .collect();
    // `tests/spring` follows this one, since it needs Spring services and a config server.
    names.retain(|name| name != "spring-cloud-config");
    if let Ok(chosen) = env::var("GUIDES") {
        names.retain(|name| chosen.contains(name));
    }
    // The others need the installation of the quick start, and the last needs none to exist.
    let last = ["uninstall", "air-gapped"];
    names.sort_by_key(|name| (last.iter().position(|last| last == name), name.clone()));
    names
}

/// Follows the README's quick start, which installs the chart.
fn quick_start(cluster: &Cluster, pages: &Path) -> anyhow::Result<()> {
    let shell = shell(cluster, pages, "default")?;
    shell.install(&path_of("kubectl-quorate")?)?;
    let readme = fs::read_to_string(pages.join("README.md"))?;
    let followed = shell.follow(section(&readme, "Quick start").unwrap());
    shell.run("kubectl delete deployments --all")?;
    let outcomes = followed?;
    anyhow::ensure!(outcomes >= 2, "the quick start shows {outcomes} outcomes");
    Ok(())
}

/// Follows a guide in a namespace of its own. Some name a registry, and the files of a release.
fn follow(cluster: &Cluster, pages: &Path, guide: &str) -> anyhow::Result<()> {
    let mut shell = shell(cluster, pages, guide)?;
    shell.install(&path_of("kubectl-quorate")?)?;
    shell.install(&tools::debian("lua5.1")?)?;
    let folder = match guide {
        TUTORIAL => "docs",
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

/// Follows the pages of a release or of this checkout on a new cluster. Returns those that fail.
async fn failing_pages(release: Option<&str>) -> Vec<String> {
    let cluster = site::empty().await;
    let node = cluster.node.as_ref().unwrap();
    let pages = release.map_or_else(|| root().to_owned(), |release| unpack(&cluster, release));
    let mut failed = Vec::new();
    let mut note = |page: &str, followed: anyhow::Result<()>| {
        if let Err(error) = followed {
            let page = format!("{page} of {}", release.unwrap_or("this checkout"));
            eprintln!("=== {page}: {error:#}");
            failed.push(page);
        }
    };
    match release {
        Some(_) => note("README", quick_start(&cluster, &pages)),
        None => site::install(&cluster).await,
    }
    let _registry = node.start_registry().await.unwrap();
    for guide in guides(&pages) {
        note(&guide, follow(&cluster, &pages, &guide));
    }
    failed
}

#[tokio::test(flavor = "multi_thread")]
async fn guides_work_as_written() {
    if !node::available() {
        return;
    }
    // Each set of pages takes minutes, so only `make soak` asks for those of the releases.
    let chosen: Vec<_> = match env::var("PAGES_OF").ok().as_deref() {
        Some("releases") => releases().into_iter().map(Some).collect(),
        release => vec![release.map(str::to_owned)],
    };
    let mut failed = Vec::new();
    for release in chosen {
        failed.extend(Box::pin(failing_pages(release.as_deref())).await);
    }
    assert_eq!(failed, [""; 0]);
}
