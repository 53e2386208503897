//! Follows the pages of the latest release, beside today's chart and programs.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
};

use quorate_harness::{Cluster, cluster::root, node};
use serde_json::Value;

use crate::{readme, site};

/// Unpacks the pages of the latest release, with the changes that its upgrade steps ask for, and
/// with today's version in the names of images and chart.
fn unpack(cluster: &Cluster) -> PathBuf {
    let order = site::page("tests/compat/releases/order.txt");
    let release = order.lines().last().unwrap();
    let folder = cluster.folder().join("pages");
    let script = r#"mkdir "$1"; git archive "$0" README.md docs | tar -x -C "$1"
        version=$(git show "$0:charts/quorate/Chart.yaml" | sed -n 's/^version: //p')
        sed -i -E "s/(quorate[^ ]*[-:])$version/\1$2/" "$1"/docs/guides/*.md"#;
    let output = Command::new("bash")
        .args(["-eo", "pipefail", "-c", script, release])
        .arg(&folder)
        .arg(env!("CARGO_PKG_VERSION"))
        .current_dir(root())
        .output()
        .unwrap();
    assert!(output.status.success(), "{release}: {output:?}");
    apply_breaks(&site::page("tests/compat/breaks.yaml"), &folder).unwrap();
    folder
}

/// Makes the replacements that the list of intended breaks has for the pages.
fn apply_breaks(list: &str, pages: &Path) -> anyhow::Result<()> {
    let list: Value = serde_yaml::from_str(list)?;
    let breaks = list["breaks"].as_array().unwrap().iter();
    for change in breaks.filter_map(|one| one["pages"].as_array()).flatten() {
        let [page, old, new] = ["page", "old", "new"].map(|key| change[key].as_str().unwrap());
        let text = fs::read_to_string(pages.join(page))?;
        anyhow::ensure!(text.contains(old), "{page} does not have {old:?}");
        fs::write(pages.join(page), text.replace(old, new))?;
    }
    Ok(())
}

fn follow(cluster: &Cluster, pages: &Path, page: &str, namespace: &str) {
    let shell = readme::shell(cluster, pages, namespace).unwrap();
    let text = fs::read_to_string(pages.join(page)).unwrap();
    let outcomes = shell.follow(&text).inspect_err(|_| cluster.print_logs());
    assert!(outcomes.unwrap() > 0, "{page} shows no outcome");
}

#[test]
fn an_intended_break_changes_a_command_of_a_page() {
    let pages = tempfile::tempdir().unwrap();
    let page = pages.path().join("README.md");
    fs::write(&page, "undo --old").unwrap();
    let list = "breaks: [{step: a}, {step: b, pages: [{page: README.md, old: --old, new: --new}]}]";
    apply_breaks(list, pages.path()).unwrap();
    assert_eq!(fs::read_to_string(&page).unwrap(), "undo --new");
    let stale = apply_breaks(list, pages.path()).unwrap_err();
    assert!(stale.to_string().contains("does not have"), "{stale}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_readme_and_the_tutorial_still_work() {
    if !node::available() {
        return;
    }
    if !Path::new("/usr/bin/apt-get").exists() {
        return node::skip("the tutorial's image is made of Debian's packages");
    }
    // The tutorial's namespaces have fixed names, which today's tutorial uses in the shared
    // cluster.
    let cluster = site::empty().await;
    site::install(&cluster).await;
    site::add_image(&cluster, "python:3.15-alpine", "python", &[]);
    let pages = unpack(&cluster);
    thread::scope(|scope| {
        scope.spawn(|| follow(&cluster, &pages, "README.md", "readme"));
        scope.spawn(|| follow(&cluster, &pages, "docs/get-started.md", "tutorial"));
    });
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since the guides take minutes"]
async fn guides_still_work() {
    if !node::available() {
        return;
    }
    let cluster = site::empty().await;
    let pages = unpack(&cluster);
    assert_eq!(readme::failing_guides(&cluster, &pages).await, [""; 0]);
}
