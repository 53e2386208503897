//! An application judges its files by the answers of its reload hook, in virtual time.

use std::{
    fs,
    sync::{Arc, Mutex},
    time::Duration,
};

use jiff::Timestamp;
use quorate_coordination::Virtual;
use quorate_crds::{ConfigReplicaSpec, RolloutMode, rank};
use quorate_sidecar::{
    ConfigContext, Shared,
    files::disk::RealDisk,
    hooks::{HookError, notify::LimitedHook},
};
use tokio::{task::JoinSet, time::sleep};

use crate::support::test_env::{Fault, Server, config, options, with_rollout, with_text};

type Answer = Result<(), HookError>;
/// An answer, from the text of all configs and the number of earlier calls.
type Rule = fn(&str, usize) -> Answer;

fn refuses_if(is_bad: bool) -> Answer {
    if is_bad {
        Err(HookError::Rejected("500".into()))
    } else {
        Ok(())
    }
}

fn unreachable() -> Answer {
    Err(HookError::Unavailable("down".into()))
}

const STRICT: Rule = |text, _| refuses_if(text.contains("bad"));
const BROKEN: Rule = |_, _| refuses_if(true);

/// A pod with the configs `web`, which begins with the text "one", and `db`, which begins empty.
struct Pod {
    server: Server,
    directory: Arc<tempfile::TempDir>,
    rules: Arc<Mutex<Vec<Rule>>>,
    /// What the application has read.
    read: Arc<Mutex<Vec<String>>>,
    tasks: JoinSet<()>,
}

fn text_in(directory: &tempfile::TempDir) -> String {
    ["web/f", "db/f"]
        .map(|file| fs::read_to_string(directory.path().join(file)).unwrap())
        .concat()
}

async fn pass(milliseconds: u64) {
    sleep(Duration::from_millis(milliseconds)).await;
}

impl Pod {
    async fn start(rules: &[Rule], arguments: &[&str]) -> Self {
        let mut pod = Self {
            server: Server::default(),
            directory: Arc::new(tempfile::tempdir().unwrap()),
            rules: Arc::new(Mutex::new(rules.to_vec())),
            read: Arc::default(),
            tasks: JoinSet::new(),
        };
        pod.publish("web", 1, "one");
        pod.publish("db", 1, "");
        pod.restart(arguments).await;
        pass(1000).await;
        pod
    }

    /// Each call of a hook takes 100 ms, or as many seconds as the text begins with.
    async fn restart(&mut self, arguments: &[&str]) {
        self.tasks.shutdown().await;
        let arguments = [&["--config=db", "--pod-name=p", "--pod-uid=p"], arguments].concat();
        let options = options(self.directory.path(), &arguments);
        let mut shared = Shared::new(options, Arc::new(Virtual::default()));
        let hooks = self.rules.lock().unwrap().len();
        for hook in 0..hooks {
            let (directory, rules, read) = (
                self.directory.clone(),
                self.rules.clone(),
                self.read.clone(),
            );
            shared
                .reload_hooks
                .push(LimitedHook::function(Box::new(move |_| {
                    let (text, calls) = (text_in(&directory), read.lock().unwrap().len());
                    let answer = rules.lock().unwrap()[hook](&text, calls);
                    let seconds = text.split(' ').next().unwrap().parse::<u64>();
                    read.lock().unwrap().push(text);
                    Box::pin(async move {
                        pass(seconds.map_or(100, |seconds| seconds * 1000)).await;
                        answer
                    })
                })));
        }
        let shared = Arc::new(shared);
        for config in ["web", "db"] {
            let context = ConfigContext {
                shared: shared.clone(),
                client: self.server.client(),
                config: config.into(),
            };
            quorate_sidecar::start(context, RealDisk, &mut self.tasks);
        }
    }

    fn publish(&self, name: &str, revision: i64, text: &str) {
        let mut config = config();
        config.metadata.name = Some(name.into());
        self.server
            .put_secret(with_text(revision, text).to_head_secret(&config));
    }

    /// Makes this pod the canary of revision 2.
    fn propose(&self, text: &str) {
        let proposal = self.server.propose(&with_text(2, text));
        let mode = RolloutMode::CanaryStep {
            step: 0,
            threshold: rank(&proposal.uid, "p"),
            created_before: Timestamp::from_second(10_000_000_000).unwrap(),
        };
        self.server
            .publish(&with_rollout(with_text(1, "one"), &proposal, mode));
    }

    fn spec(&self, config: &str) -> ConfigReplicaSpec {
        let mut specs = self
            .server
            .replicas()
            .into_iter()
            .map(|replica| replica.spec);
        specs.find(|spec| spec.config == config).unwrap()
    }

    /// Describes the report about `web` and the files, after some time.
    async fn after(&self, seconds: u64) -> String {
        pass(seconds * 1000).await;
        let spec = self.spec("web");
        let parts = [
            Some(format!("{:?} {}", spec.state, spec.revision.unwrap())),
            spec.running_revision
                .map(|revision| format!("runs {revision}")),
            spec.reloading_revision
                .map(|revision| format!("reloads {revision}")),
            spec.reload_error.map(|error| format!("error {error}")),
            Some(text_in(&self.directory)),
        ];
        parts.into_iter().flatten().collect::<Vec<_>>().join(", ")
    }

    fn read(&self) -> Vec<String> {
        self.read.lock().unwrap().clone()
    }
}

#[tokio::test(start_paused = true)]
async fn a_refused_reload_is_a_rejection() {
    let mut pod = Pod::start(&[STRICT], &[]).await;
    let writes = pod.server.writes();
    pod.publish("web", 2, "bad");
    assert_eq!(pod.after(1).await, "Rejected 2, runs 1, one");
    assert_eq!(
        pod.spec("web").message.unwrap(),
        "rejected by a reload hook: 500"
    );
    pod.restart(&[]).await;
    assert_eq!(pod.after(600).await, "Rejected 2, runs 1, one");
    assert_eq!(pod.read(), ["bad", "one", "bad", "one"]);
    assert_eq!(
        pod.server.writes(),
        writes + 1,
        "it never counted as applied"
    );
    pod.publish("web", 3, "three");
    assert_eq!(pod.after(1).await, "Applied 3, runs 3, three");
}

#[tokio::test(start_paused = true)]
async fn with_retry_a_refused_reload_counts_as_applied() {
    let pod = Pod::start(&[STRICT], &["--notify-failure=retry"]).await;
    pod.publish("web", 2, "bad");
    assert_eq!(pod.after(60).await, "Applied 2, runs 2, bad");
    assert_eq!(pod.read()[..3], ["bad"; 3]);
}

#[tokio::test(start_paused = true)]
async fn a_quick_reload_costs_no_further_write() {
    for rules in [&[][..], &[STRICT]] {
        let pod = Pod::start(rules, &[]).await;
        let (writes, reads) = (pod.server.writes(), pod.server.calls("list"));
        pod.publish("web", 2, "two");
        assert_eq!(pod.after(2).await, "Applied 2, runs 2, two");
        assert_eq!(
            (pod.server.writes(), pod.server.calls("list")),
            (writes + 1, reads)
        );
    }
}

#[tokio::test(start_paused = true)]
async fn a_canary_counts_only_after_its_hooks() {
    for (text, end) in [
        ("two", "Applied 2, runs 2, two"),
        ("bad", "Rejected 2, runs 1, one"),
    ] {
        let pod = Pod::start(&[STRICT], &["--notify-delay=1m"]).await;
        pod.propose(text);
        assert_eq!(
            pod.after(59).await,
            format!("Staged 2, runs 1, reloads 2, {text}")
        );
        assert_eq!(pod.after(2).await, end);
    }
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_refuses_everything_is_broken() {
    let pod = Pod::start(&[BROKEN], &[]).await;
    pod.publish("web", 2, "two");
    assert_eq!(pod.after(1).await, "Applied 2, runs 2, error 500, two");
    pod.rules.lock().unwrap()[0] = STRICT;
    assert_eq!(pod.after(60).await, "Applied 2, runs 2, two");
}

#[tokio::test(start_paused = true)]
async fn a_canary_rejects_what_a_working_hook_refuses_together_with_the_old_files() {
    let works_once: Rule = |_, calls| refuses_if(calls > 0);
    let pod = Pod::start(&[works_once], &[]).await;
    pod.propose("two");
    assert_eq!(pod.after(5).await, "Rejected 2, runs 1, error 500, one");
    assert_eq!(
        pod.read()[..3],
        ["one", "two", "one"],
        "the first call tests the hook"
    );
    assert!(pod.spec("web").features.contains(&"hookWorked".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn a_hook_that_has_never_worked_stops_no_canary() {
    let pod = Pod::start(&[BROKEN], &[]).await;
    pod.propose("two");
    assert_eq!(pod.after(5).await, "Applied 2, runs 2, error 500, two");
    assert!(!pod.spec("web").features.contains(&"hookWorked".to_owned()));
}

#[tokio::test(start_paused = true)]
async fn only_a_canary_whose_hook_may_refuse_tests_it() {
    let pod = Pod::start(&[STRICT], &[]).await;
    pod.publish("web", 2, "two");
    pod.after(5).await;
    assert_eq!(pod.read(), ["two"]);
    let pod = Pod::start(&[STRICT], &["--notify-failure=retry"]).await;
    pod.propose("two");
    pod.after(5).await;
    assert_eq!(pod.read(), ["two"]);
}

#[tokio::test(start_paused = true)]
async fn a_broken_hook_does_not_silence_another() {
    let pod = Pod::start(&[BROKEN, STRICT], &[]).await;
    pod.publish("web", 2, "bad");
    assert_eq!(pod.after(10).await, "Rejected 2, runs 1, error 500, one");
}

#[tokio::test(start_paused = true)]
async fn one_refusal_rejects_nothing() {
    let pod = Pod::start(&[|_, calls| refuses_if(calls == 0)], &[]).await;
    pod.publish("web", 2, "two");
    assert_eq!(pod.after(1).await, "Applied 2, runs 2, two");
    assert_eq!(pod.read(), ["two", "one", "two"]);
}

#[tokio::test(start_paused = true)]
async fn an_unreachable_hook_may_still_refuse_later() {
    let mut pod = Pod::start(&[|_, _| unreachable()], &[]).await;
    pod.publish("web", 2, "bad");
    assert_eq!(pod.after(20).await, "Staged 2, runs 1, reloads 2, bad");
    let applied_at = pod.spec("web").applied_at.unwrap();
    pod.restart(&[]).await;
    assert_eq!(pod.after(29).await, "Staged 2, runs 1, reloads 2, bad");
    assert_eq!(pod.after(2).await, "Applied 2, runs 2, error down, bad");
    assert_eq!(pod.spec("web").applied_at, Some(applied_at));
    pod.rules.lock().unwrap()[0] = STRICT;
    assert_eq!(pod.after(90).await, "Rejected 2, runs 1, one");
}

#[tokio::test(start_paused = true)]
async fn a_trial_can_be_interrupted_in_every_phase() {
    for milliseconds in [50, 150, 250, 350] {
        let interrupted = async || {
            let pod = Pod::start(&[STRICT], &[]).await;
            pod.propose("bad");
            pass(milliseconds).await;
            pod
        };
        let mut pod = interrupted().await;
        pod.restart(&[]).await;
        assert_eq!(pod.after(10).await, "Rejected 2, runs 1, one");

        let pod = interrupted().await;
        pod.publish("web", 3, "bad too");
        assert_eq!(pod.after(10).await, "Rejected 3, runs 1, one");

        let pod = interrupted().await;
        pod.publish("web", 1, "one");
        assert!(pod.after(10).await.ends_with("runs 1, one"));
        assert_eq!(pod.read().last().unwrap(), "one");
    }
}

#[tokio::test(start_paused = true)]
async fn refused_files_go_back_without_an_api_server() {
    let mut pod = Pod::start(&[STRICT], &["--notify-delay=1m"]).await;
    pod.publish("web", 2, "bad");
    assert!(pod.after(1).await.ends_with("bad"));
    pod.server.inject_faults(|_| Some(Fault::Refused));
    pod.restart(&[]).await;
    assert!(pod.after(1).await.ends_with("one"));
}

#[tokio::test(start_paused = true)]
async fn of_two_configs_only_the_bad_ones_are_rejected() {
    let cases = [
        ("two", "+bad", "Applied 2, runs 2, two"),
        ("bad", "+db", "Rejected 2, runs 1, one+db"),
        ("bad", "+bad", "Rejected 2, runs 1, one"),
    ];
    for (web, db, expected) in cases {
        for apart in [0, 50, 150, 250] {
            let pod = Pod::start(&[STRICT], &[]).await;
            pod.publish("web", 2, web);
            pass(apart).await;
            pod.publish("db", 2, db);
            assert_eq!(pod.after(20).await, expected, "{apart} ms apart");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn another_config_can_supply_what_was_missing() {
    let pod = Pod::start(&[|text, _| refuses_if(text == "site")], &[]).await;
    pod.publish("web", 2, "site");
    assert_eq!(pod.after(5).await, "Rejected 2, runs 1, one");
    pod.publish("db", 2, "+certificate");
    assert_eq!(pod.after(5).await, "Applied 2, runs 2, site+certificate");
}

#[tokio::test(start_paused = true)]
async fn a_slow_reload_is_awaited() {
    for (arguments, seconds, is_overdue) in [
        (&[][..], 100, false),
        (&[], 200, true),
        (&["--hook-timeout=5m"], 200, false),
        (&["--hook-timeout=5s"], 100, true),
    ] {
        let pod = Pod::start(&[STRICT], arguments).await;
        pod.propose(&seconds.to_string());
        let during = pod.after(seconds - 1).await;
        assert!(during.starts_with("Staged 2, runs 1"), "{during}");
        assert_eq!(during.contains("quorate.io/hook-timeout"), is_overdue);
        assert_eq!(pod.after(3).await, format!("Applied 2, runs 2, {seconds}"));
        assert_eq!(pod.read(), ["one".to_owned(), seconds.to_string()]);
    }
}

#[tokio::test(start_paused = true)]
async fn changes_of_all_configs_wait_for_a_running_reload() {
    let pod = Pod::start(&[STRICT], &[]).await;
    pod.publish("web", 2, "60 s");
    pass(1000).await;
    pod.publish("web", 3, "three");
    pod.publish("db", 2, "+db");
    assert_eq!(pod.after(58).await, "Staged 3, runs 1, reloads 3, three+db");
    assert_eq!(pod.read(), ["60 s"]);
    assert_eq!(pod.after(3).await, "Applied 3, runs 3, three+db");
}

#[tokio::test(start_paused = true)]
async fn a_hanging_reload_makes_way_for_a_correction() {
    let pod = Pod::start(&[STRICT], &[]).await;
    pod.publish("web", 2, "99999 s");
    assert!(pod.after(300).await.starts_with("Staged 2, runs 1"));
    pod.publish("web", 3, "three");
    assert_eq!(pod.after(2).await, "Applied 3, runs 3, three");
    assert_eq!(pod.read(), ["99999 s", "three"]);
}

#[tokio::test(start_paused = true)]
async fn a_reload_that_times_out_never_counts() {
    let rule: Rule = |_, calls| match calls {
        0 => Err(HookError::NoAnswer("cut off".into())),
        _ => unreachable(),
    };
    for (text, state) in [("15 s", "Staged 2"), ("at once", "Applied 2")] {
        let pod = Pod::start(&[rule], &[]).await;
        pod.publish("web", 2, text);
        let later = pod.after(300).await;
        assert!(
            later.starts_with(state) && later.contains("error down"),
            "{later}"
        );
    }
}
