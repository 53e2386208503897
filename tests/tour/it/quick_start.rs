//! Follows the examples of the README and the tutorial, each in a namespace of its own.

use std::path::Path;

use quorate_harness::{
    Cluster, node,
    pages::{Shell, section},
    programs::path_of,
    wait::wait_for,
};

use crate::site;

fn shell<'a>(cluster: &'a Cluster, namespace: &str) -> Shell<'a> {
    let shell = site::shell(cluster, namespace);
    shell.install(&path_of("kubectl-quorate").unwrap()).unwrap();
    shell
}

#[track_caller]
fn follow(cluster: &Cluster, shell: &Shell<'_>, part: &str, expected_outcomes: usize) {
    let followed = shell.follow(part).inspect_err(|_| cluster.print_logs());
    assert_eq!(followed.unwrap(), expected_outcomes);
}

/// The words of an output, without the times and the names of pods, which differ in each run.
fn lasting_words(output: &str) -> Vec<&str> {
    let is_pod = |word: &str| word.starts_with("greeter-") || word.starts_with("worker-");
    let is_time = |word: &str| word.starts_with(char::is_numeric) && word.ends_with(['s', 'm']);
    let is_lasting = |word: &&str| !is_time(word) && !is_pod(word);
    output.split_whitespace().filter(is_lasting).collect()
}

/// Follows an example that ends with `watch … || status …`, and compares the status that it shows.
async fn follow_to_its_status(
    cluster: &Cluster,
    shell: &Shell<'_>,
    example: &str,
    namespace: &str,
) {
    follow(cluster, shell, example, 0);
    let (_, rest) = example.rsplit_once(" || ").unwrap();
    let (command, rest) = rest.split_once('\n').unwrap();
    let block = rest.lines().filter(|line| line.starts_with("    "));
    // A busy node may not serve the log in time, and may cause further notes.
    let shown: Vec<_> = block.filter(|line| !line.contains("log|")).collect();
    assert!(!shown.is_empty(), "the example shows no status");
    let shown = shown.join("\n").replace("default", namespace);
    let printed = wait_for("the README's status", || async {
        let printed = shell.run(command).map_err(|error| error.to_string())?;
        let mut words = lasting_words(&printed).into_iter();
        let has_all =
            (lasting_words(&shown).iter()).all(|wanted| words.any(|word| word == *wanted));
        has_all.then_some(()).ok_or(printed.clone())
    });
    printed.await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_change_is_taken_back_and_a_release_is_halted() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let (shell, readme) = (shell(&cluster, "protection"), site::page("README.md"));
    let example = section(&readme, "Applications that cannot reload").unwrap();
    follow_to_its_status(&cluster, &shell, example, "protection").await;
    follow(&cluster, &shell, section(&readme, "Bad images").unwrap(), 1);
    shell.run("kubectl delete deployments --all").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_bad_file_is_taken_back_and_a_shell_counts() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let (shell, readme) = (shell(&cluster, "examples"), site::page("README.md"));
    let example = section(&readme, "Files without a restart").unwrap();
    follow_to_its_status(&cluster, &shell, example, "examples").await;
    let example = section(&readme, "Locks and counters").unwrap();
    follow(&cluster, &shell, example, 1);
    let readers = "kubectl logs -l app=greeter -c app --prefix --tail=-1 | grep goodbye | sort -u";
    let readers = shell.run(readers).unwrap();
    assert_eq!(readers.lines().count(), 1, "{readers}");
    shell.run("kubectl delete deployments --all").unwrap();
}

/// Checks the tutorial's claims for which it shows no command.
async fn the_old_password_fails_and_the_lead_passes_on(shell: &Shell<'_>) {
    let order = "kubectl -n demo-staging exec deployment/orders -- \
        wget -qO- --header 'Password: first' --post-data '' 127.0.0.1:8080";
    let refusal = shell.run(order).unwrap_err().to_string();
    assert!(refusal.contains("403 Forbidden"), "{refusal}");

    let reporters = "kubectl -n demo-prod logs -l app=orders --prefix --tail=-1 | \
        grep 'so far: 2' | cut -d / -f 2 | sort -u";
    let leader = shell.run(reporters).unwrap();
    shell
        .run(&format!("kubectl -n demo-prod delete pod {leader}"))
        .unwrap();
    let successor = wait_for("another pod to report", || async {
        shell.run(reporters).map_err(|error| error.to_string())
    });
    assert_ne!(successor.await.unwrap(), leader);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tutorial_builds_a_service() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    if !Path::new("/usr/bin/apt-get").exists() {
        return node::skip("the tutorial's image is made of Debian's packages");
    }
    site::add_image(&cluster, "python:3.15-alpine", "python", &[]);
    let shell = shell(&cluster, "tutorial");
    follow(&cluster, &shell, &site::page("docs/get-started.md"), 8);
    the_old_password_fails_and_the_lead_passes_on(&shell).await;
    let clean_up = "kubectl delete namespace demo-platform demo-staging demo-prod --wait=false";
    shell.run(clean_up).unwrap();
}
