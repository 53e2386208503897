//! Volumes that a config replaces.

use std::{
    fs,
    os::unix::fs::{MetadataExt, PermissionsExt},
    path::{Path, PathBuf},
    time::Duration,
};

use clap::Parser;
use jiff::Timestamp;
use quorate_crds::{
    RolloutMode,
    head::{Bundle, BundleFile, Head},
};
use quorate_sidecar::options::Options;
use tokio::{
    process::Command,
    time::{Instant, sleep},
};

use crate::support::test_env::{Pod, Server, content, with_rollout};

fn head(revision: i64, files: &[(&str, &str)]) -> Head {
    let mut bundle = Bundle::default();
    for (path, text) in files {
        let (mode, secret, bytes) = (0o400, false, text.as_bytes().to_vec());
        let file = BundleFile {
            mode,
            secret,
            bytes,
        };
        bundle.files.insert((*path).to_owned(), file);
    }
    bundle.provenance = b"{}".to_vec();
    Head::next(None, revision, bundle, Timestamp::UNIX_EPOCH)
}

/// Starts a pod whose volumes are in `home`.
fn pod(home: &Path, arguments: &[&str]) -> Pod {
    let directory = format!("--volume-directory={}", home.display());
    Pod::web(&Server::default(), &[arguments, &[&directory]].concat())
}

async fn publish(pod: &Pod, head: &Head, state: &str) {
    pod.server.publish(head);
    pod.wait_for_report(&format!("{state} {}", head.revision))
        .await;
}

/// Lists what an application finds in a volume: path, mode and text.
fn listing(volume: &Path) -> String {
    let (mut lines, mut folders) = (Vec::new(), vec![PathBuf::new()]);
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(volume.join(&folder)).unwrap() {
            let path = folder.join(entry.unwrap().file_name());
            let (shown, whole) = (path.display().to_string(), volume.join(&path));
            if shown.starts_with("..") {
                continue;
            }
            if whole.is_dir() {
                lines.push(format!("{shown}/"));
                folders.push(path);
            } else {
                let mode = fs::metadata(&whole).unwrap().permissions().mode() & 0o777;
                let text = fs::read_to_string(whole).unwrap();
                lines.push(format!("{shown} {mode:o} {text}"));
            }
        }
    }
    lines.sort();
    lines.join(", ")
}

#[tokio::test(start_paused = true)]
async fn volumes_have_their_items_and_modes() {
    let home = tempfile::tempdir().unwrap();
    let (all, some) = (
        home.path().join("all/files"),
        home.path().join("some/files"),
    );
    let arguments = [
        "--volume=all:web:420",
        "--volume-mount-point=all:tls/keys",
        "--volume=some:web:420:optional",
        "--volume-item=some:a:448:./bin/a:b",
        "--volume-item=some:b:256:b",
        "--volume=other:db:420",
    ];
    let pod = pod(home.path(), &arguments);
    publish(&pod, &head(1, &[("a", "1"), ("b", "1")]), "Applied").await;
    assert_eq!(listing(&all), "a 644 1, b 644 1, tls/, tls/keys/");
    assert_eq!(listing(&some), "b 440 1, bin/, bin/a:b 750 1");
    assert!(!home.path().join("other").exists());

    let files = [("a", "2"), ("c", "2"), ("tls", "hidden")];
    publish(&pod, &head(2, &files), "Applied").await;
    assert_eq!(listing(&all), "a 644 2, c 644 2, tls/, tls/keys/");
    assert_eq!(listing(&some), "bin/, bin/a:b 750 2");

    // Watchers of a volume are not woken by the files of another one.
    let sets = || [&all, &some].map(|volume| fs::read_link(volume.join("..data")).unwrap());
    let before = sets();
    publish(&pod, &head(3, &[("a", "2"), ("c", "3")]), "Applied").await;
    assert!(sets()[0] != before[0] && sets()[1] == before[1]);

    // The sidecar has ended between the switch of the config and that of the volume.
    fs::remove_file(all.join("..data")).unwrap();
    std::os::unix::fs::symlink(&before[0], all.join("..data")).unwrap();
    let pod = pod.restart();
    let is_repaired = || fs::read(all.join("c")).is_ok_and(|bytes| bytes == b"3");
    pod.wait_until("the repair", is_repaired).await;
}

/// Returns the files that a program finds which enters every folder, and follows no link.
fn walk(folder: &Path) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).unwrap().map(Result::unwrap) {
        let (kind, name) = (entry.file_type().unwrap(), entry.file_name());
        if kind.is_dir() {
            found.extend(walk(&entry.path()));
        } else if kind.is_file() {
            let text = fs::read_to_string(entry.path()).unwrap();
            found.push(format!("{}={text}", name.display()));
        }
    }
    found
}

#[tokio::test(start_paused = true)]
async fn a_reader_that_walks_finds_one_revision() {
    let home = tempfile::tempdir().unwrap();
    let pod = pod(home.path(), &["--volume=v:web:420", "--mount=web"]);
    let mount = pod.directory.path().join(".mounts/web");
    let first = head(1, &[("password", "old"), ("key", "withdrawn")]);
    publish(&pod, &first, "Applied").await;
    let published = head(2, &[("password", "new")]);
    publish(&pod, &published, "Applied").await;
    let proposal = pod.server.propose(&head(3, &[("password", "proposed")]));
    let asking = with_rollout(published, &proposal, RolloutMode::Vote);
    pod.server.publish(&asking);
    pod.wait_for_report("Staged 3").await;
    let own = pod.directory.path().join("web");
    for folder in [&home.path().join("v/files"), &mount, &own] {
        assert_eq!(walk(folder), ["password=new"]);
    }
    assert_eq!(listing(&mount), "password 400 new");
    // Negative control: the store.
    let all = walk(&pod.directory.path().join("..store.web")).concat();
    assert!(
        all.contains("proposed") && !all.contains("withdrawn"),
        "{all}"
    );
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_watches_gets_no_switches_in_a_row() {
    // The pod that does not watch is the control.
    for (annotations, least_gap) in [("watches-files", 250), ("none", 20)] {
        let pod = Pod::web(
            &Server::default(),
            &[&format!("--pod-annotations={annotations}")],
        );
        let (began, mut seen) = (Instant::now(), Vec::new());
        for tick in 0..130 {
            if tick % 2 == 0 && tick < 100 {
                pod.server.publish(&content(tick / 2 + 1));
            }
            sleep(Duration::from_millis(10)).await;
            seen.push((pod.text(), began.elapsed().as_millis()));
        }
        seen.dedup_by_key(|(text, _)| text.clone());
        let gaps = seen.windows(2).map(|pair| pair[1].1 - pair[0].1);
        assert!(gaps.min().unwrap().abs_diff(least_gap) <= 10, "{seen:?}");
        assert_eq!(pod.text(), "50", "{seen:?}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_revision_needs_the_files_that_are_mounted() {
    for needs in ["--volume-item=v:b:420:b", "--volume-sub-path=v:b"] {
        let home = tempfile::tempdir().unwrap();
        let pod = pod(home.path(), &["--volume=v:web:420", needs]);
        publish(&pod, &head(1, &[("a", "1")]), "Stale").await;
        let reasons = pod.shared.health.unready().concat();
        assert!(reasons.contains("volume v needs the file b"), "{reasons}");
        publish(&pod, &head(2, &[("b", "2")]), "Applied").await;
        publish(&pod, &head(3, &[("a", "3")]), "Rejected").await;
        assert_eq!(listing(&home.path().join("v/files")), "b 644 2");
    }
}

#[tokio::test(start_paused = true)]
async fn a_pod_that_waits_for_a_file_votes_for_it() {
    let home = tempfile::tempdir().unwrap();
    let pod = pod(
        home.path(),
        &["--volume=v:web:420", "--volume-item=v:b:420:b"],
    );
    let published = head(1, &[("a", "1")]);
    publish(&pod, &published, "Stale").await;
    let (other, needed) = (head(2, &[("a", "2")]), head(3, &[("b", "3")]));
    for (candidate, vote) in [(&other, "Stale 2"), (&needed, "Staged 3")] {
        let proposal = pod.server.propose(candidate);
        let asking = with_rollout(published.clone(), &proposal, RolloutMode::Vote);
        pod.server.publish(&asking);
        pod.wait_for_report(vote).await;
        let writes = pod.server.writes();
        pod.settle().await;
        assert_eq!((pod.report().as_str(), pod.server.writes()), (vote, writes));
        let reasons = pod.shared.health.unready().concat();
        assert!(reasons.contains("volume v needs the file b"), "{reasons}");
    }
    publish(&pod, &needed, "Applied").await;
    assert_eq!(listing(&home.path().join("v/files")), "b 644 3");
}

#[tokio::test(start_paused = true)]
async fn a_volume_that_cannot_be_written_holds_the_start() {
    let home = tempfile::tempdir().unwrap();
    let obstacle = home.path().join("v/files/a");
    fs::create_dir_all(&obstacle).unwrap();
    let pod = pod(home.path(), &["--volume=v:web:420"]);
    publish(&pod, &head(1, &[("a", "1")]), "Stale").await;
    assert_eq!(pod.shared.health.unready().len(), 1);
    fs::remove_dir(obstacle).unwrap();
    pod.wait_for_report("Applied 1").await;
    assert_eq!(listing(&home.path().join("v/files")), "a 644 1");
}

#[tokio::test]
async fn checks_and_reloads_see_the_volume_too() {
    let command = "sh -c '! grep bad mounted'";
    let (check, reload) = (
        format!("--check-command={command}"),
        format!("--notify-command={command}"),
    );
    for (own, theirs) in [("--companion-checks", &check), (&reload, &reload)] {
        let home = tempfile::tempdir().unwrap();
        let home = home.path();
        let (checked, socket) = (home.join("checked"), crate::companion::socket(home));
        let directory = format!("--checked-directory={}", checked.display());
        let volume = ["--volume=v:web:256", "--volume-sub-path=v:a", &directory];
        let mut installer = Command::new(env!("CARGO_BIN_EXE_quorate-sidecar"));
        installer.arg("install-companion").arg(home.join("program"));
        assert!(installer.args(volume).status().await.unwrap().success());
        // Like a subPath mount, a hard link stays with its inode.
        fs::hard_link(checked.join("v/a"), home.join("mounted")).unwrap();

        let pod = pod(home, &[&volume[..], &[&socket, own]].concat());
        // As in a pod whose other containers have other volumes.
        let _companion = crate::companion::companion(home, &home.join("not-mounted"), theirs);
        publish(&pod, &head(1, &[("a", "1"), ("x/y", "1")]), "Applied").await;
        publish(&pod, &head(2, &[("a", "bad"), ("x/y", "2")]), "Rejected").await;
        assert_eq!(listing(&home.join("v/files")), "a 440 1, x/, x/y 440 1");
        publish(&pod, &head(3, &[("a", "3"), ("x", "3")]), "Applied").await;
        assert_eq!(listing(&checked.join("v")), "a 440 3, x 440 3");
        assert_eq!(fs::metadata(home.join("mounted")).unwrap().nlink(), 2);
    }
}

#[test]
fn no_option_leads_out_of_a_volume() {
    for (option, is_valid) in [
        ("--volume-item=v:a:420:b/c", true),
        ("--volume-item=v:a:420:../c", false),
        ("--volume-item=v:a:512:c", false),
        ("--volume-sub-path=v:/etc", false),
        ("--volume-mount-point=v:a/../..", false),
        ("--volume=..:web:420", false),
        ("--volume=v:web", false),
    ] {
        let fixed = ["", "--config=web", "--namespace=shop", "--directory=/d"];
        let parsed = Options::try_parse_from(fixed.into_iter().chain([option]));
        assert_eq!(parsed.is_ok(), is_valid, "{option}");
    }
}
