//! Follows the examples of the README and the tutorial, each in a namespace of its own.

use quorate_harness::{
    Cluster,
    pages::{Shell, section},
    programs::path_of,
    wait::wait_for,
};

use crate::site::{self, QuickStart};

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
    let is_time = |word: &str| word.starts_with(char::is_numeric) && word.ends_with(['s', 'm']);
    let is_lasting = |word: &&str| !is_time(word) && !word.starts_with("worker-");
    output.split_whitespace().filter(is_lasting).collect()
}

async fn the_first_screen_shows_the_real_status(shell: &Shell<'_>) {
    let readme = site::page("README.md");
    let (_, example) = readme.split_once("\n    $ ").unwrap();
    let (command, rest) = example.split_once('\n').unwrap();
    let block = (rest.lines()).take_while(|line| line.is_empty() || line.starts_with("    "));
    // A busy node may not serve the log in time, and may cause further notes.
    let shown: Vec<_> = block.filter(|line| !line.contains("log|")).collect();
    let shown = shown.join("\n").replace("default/", "protection/");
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
    let (shell, parts) = (shell(&cluster, "protection"), QuickStart::read());
    follow(&cluster, &shell, &parts.bad_change, 1);
    the_first_screen_shows_the_real_status(&shell).await;
    follow(&cluster, &shell, &parts.bad_release, 1);
    shell.run("kubectl delete deployments --all").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_file_is_mounted_and_a_shell_locks_and_counts() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let (shell, readme) = (shell(&cluster, "examples"), site::page("README.md"));
    for heading in ["Files without a restart", "Locks and counters"] {
        follow(&cluster, &shell, section(&readme, heading).unwrap(), 1);
    }
    shell.run("kubectl delete pods --all --wait=false").unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_config_becomes_files_and_changes_by_a_canary() {
    let Some(cluster) = site::installed().await else {
        return;
    };
    let shell = shell(&cluster, "files");
    follow(&cluster, &shell, &site::page("docs/get-started.md"), 3);
    shell.run("kubectl delete deployments --all").unwrap();
}
