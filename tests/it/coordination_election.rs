//! Quorate's election and client-go's leader election compete for one Lease, and never lead at the
//! same time.

use std::{
    collections::HashMap,
    path::{Path, PathBuf},
    process::Command,
    time::Duration,
};

use quorate_harness::{
    cluster::root, process::Process, programs::path_of, shared, soak::Soak, wait::wait_for,
};
use rustix::process::Signal;
use serde::Deserialize;
use tokio::time::sleep;

const TTL: Duration = Duration::from_secs(3);
/// A candidate that reports nothing for this long, in nanoseconds, has stopped leading.
const SILENCE: u64 = 100_000_000;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Ours,
    ClientGo,
}

impl Kind {
    fn other(self) -> Self {
        if self == Self::Ours {
            Self::ClientGo
        } else {
            Self::Ours
        }
    }
}

/// An output line of a candidate: it was the leader at this time, in nanoseconds since boot.
#[derive(Debug, Deserialize)]
struct LeaderReport {
    who: String,
    at: u64,
    /// client-go has no terms.
    term: Option<u64>,
}

/// A period in which a candidate reported that it was the leader.
#[derive(Clone, Debug)]
struct Leadership {
    who: String,
    from: u64,
    until: u64,
}

struct Candidate {
    kind: Kind,
    who: String,
    process: Process,
}

struct Race {
    folder: PathBuf,
    kubeconfig: PathBuf,
    elect: PathBuf,
    candidates: Vec<Candidate>,
    logs: Vec<PathBuf>,
}

impl Race {
    fn enter(&mut self, kind: Kind, more: &[&str]) -> Candidate {
        let number = self.logs.len();
        let log = self.folder.join(format!("candidate-{number}.log"));
        let who = format!(
            "{}-{number}",
            if kind == Kind::Ours { "ours" } else { "go" }
        );
        let process = match kind {
            Kind::Ours => {
                let arguments = [
                    "lead".to_owned(),
                    who.clone(),
                    "--object=led".to_owned(),
                    format!("--kubeconfig={}", self.kubeconfig.display()),
                    format!("--ttl-millis={}", TTL.as_millis()),
                ];
                Process::start(
                    &path_of("coordination_client").unwrap(),
                    &arguments,
                    &[],
                    &log,
                )
            }
            Kind::ClientGo => {
                let mut arguments = vec![
                    "candidate".to_owned(),
                    "-lease=led".to_owned(),
                    format!("-identity={who}"),
                ];
                arguments.push(format!("-duration={}ms", TTL.as_millis()));
                arguments.extend(more.iter().map(|arg| (*arg).to_owned()));
                let environment = [("KUBECONFIG", self.kubeconfig.display().to_string())];
                Process::start(&self.elect, &arguments, &environment, &log)
            }
        };
        self.logs.push(log);
        Candidate {
            kind,
            who,
            process: process.unwrap(),
        }
    }

    fn reports(&self) -> Vec<LeaderReport> {
        let lines = |log: &PathBuf| std::fs::read_to_string(log).unwrap_or_default();
        let text: String = self.logs.iter().map(lines).collect();
        let mut reports: Vec<LeaderReport> = text
            .lines()
            .filter_map(|line| serde_json::from_str(line).ok())
            .collect();
        reports.sort_by_key(|report| report.at);
        reports
    }

    /// Returns the latest leader, if it is still running.
    fn leader(&self) -> Option<usize> {
        let last = self.reports().pop()?;
        self.candidates
            .iter()
            .position(|candidate| candidate.who == last.who)
    }
}

fn leaderships(reports: &[LeaderReport]) -> Vec<Leadership> {
    let (mut all, mut latest): (Vec<Leadership>, HashMap<&str, usize>) =
        (Vec::new(), HashMap::new());
    for LeaderReport { who, at, .. } in reports {
        match latest.get(who.as_str()).map(|index| &mut all[*index]) {
            Some(present) if at - present.until < SILENCE => present.until = *at,
            _ => {
                latest.insert(who, all.len());
                all.push(Leadership {
                    who: who.clone(),
                    from: *at,
                    until: *at,
                });
            }
        }
    }
    all
}

/// Returns two overlapping leaderships.
fn overlap(leaderships: &[Leadership]) -> Option<[Leadership; 2]> {
    leaderships.iter().enumerate().find_map(|(index, one)| {
        let other = leaderships[index + 1..]
            .iter()
            .find(|other| other.from <= one.until && one.from <= other.until)?;
        Some([one.clone(), other.clone()])
    })
}

/// Returns a report whose term is lower than the one before, or the same although another candidate
/// has led since.
fn stale_term(reports: &[LeaderReport]) -> Option<&LeaderReport> {
    let mut highest = None;
    let stale = reports.windows(2).find(|pair| {
        let (before, report) = (&pair[0], &pair[1]);
        highest = highest.max(before.term);
        let continues = before.who == report.who && before.term == report.term;
        kind(&report.who) == Kind::Ours && !continues && report.term <= highest
    });
    stale.map(|pair| &pair[1])
}

#[test]
fn a_term_that_does_not_rise_is_detected() {
    let is_stale = |later: [(&str, Option<u64>); 2]| {
        let reports = [("ours-0", Some(5)), later[0], later[1]];
        let reports = reports.map(|(who, term)| LeaderReport {
            who: who.to_owned(),
            at: 0,
            term,
        });
        stale_term(&reports).is_some()
    };
    assert!(!is_stale([("ours-0", Some(5)), ("ours-1", Some(6))]));
    assert!(!is_stale([("go-2", None), ("ours-0", Some(6))]));
    assert!(is_stale([("ours-0", Some(5)), ("ours-1", Some(5))]));
    assert!(is_stale([("ours-0", Some(6)), ("ours-0", Some(5))]));
    assert!(is_stale([("go-2", None), ("ours-0", Some(5))]));
    assert!(is_stale([("go-2", None), ("ours-1", None)]));
}

/// Counts how often leadership passed from Quorate to client-go, and back.
fn passed(leaderships: &[Leadership]) -> (usize, usize) {
    let times = |from, to| {
        leaderships
            .windows(2)
            .filter(|pair| kind(&pair[0].who) == from && kind(&pair[1].who) == to)
            .count()
    };
    (
        times(Kind::Ours, Kind::ClientGo),
        times(Kind::ClientGo, Kind::Ours),
    )
}

fn kind(who: &str) -> Kind {
    if who.starts_with("ours") {
        Kind::Ours
    } else {
        Kind::ClientGo
    }
}

pub fn built() -> PathBuf {
    let output = Command::new(root().join("tests/interop/elect/build.sh"))
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Path::new(String::from_utf8(output.stdout).unwrap().trim()).to_owned()
}

#[tokio::test(flavor = "multi_thread")]
async fn quorate_and_client_go_never_lead_simultaneously() {
    let cluster = shared::cluster().await;
    let (folder, kubeconfig) = (cluster.folder().to_owned(), cluster.kubeconfig(0));
    let mut race = Race {
        folder,
        kubeconfig,
        elect: built(),
        candidates: Vec::new(),
        logs: Vec::new(),
    };
    for kind in [Kind::Ours, Kind::ClientGo, Kind::Ours, Kind::ClientGo] {
        let candidate = race.enter(kind, &[]);
        race.candidates.push(candidate);
    }
    let (random, soak) = (
        quorate_harness::seed::random("coordination_election"),
        Soak::start(),
    );
    let mut round = 0;
    // Leadership must have passed in both directions, which is up to chance.
    let is_enough = |all: &[Leadership]| all.len() > 5 && passed(all).0 > 0 && passed(all).1 > 0;
    // Each of the three faults strikes twice, since there are two kinds of candidates.
    while soak.goes_on(round >= 6 && is_enough(&leaderships(&race.reports()))) {
        sleep(TTL / 2 + random.up_to(TTL)).await;
        let Some(leader) = race.leader() else {
            continue;
        };
        round += 1;
        let kind = race.candidates[leader].kind;
        match round % 3 {
            // The leader resigns.
            1 => race.candidates[leader].process.signal(Signal::TERM),
            2 if kind == Kind::Ours => {
                // Not client-go's candidate: after SIGCONT, it would briefly continue to lead,
                // because it does not notice the pause.
                race.candidates[leader].process.signal(Signal::STOP);
                sleep(TTL * 2).await;
                race.candidates[leader].process.signal(Signal::CONT);
            }
            _ => race.candidates[leader].process.kill(),
        }
        // client-go's candidate ends when it resigns. A candidate of the other kind replaces it.
        // Otherwise Quorate's candidates, which watch the Lease, would always be faster than
        // client-go's, which poll it.
        if race.candidates[leader].process.ended().is_some()
            || (round % 3 == 1 && kind == Kind::ClientGo)
        {
            race.candidates[leader].process.until_ended();
            race.candidates[leader] = race.enter(kind.other(), &[]);
        }
    }
    let reports = race.reports();
    let all = leaderships(&reports);
    let (to_go, to_ours) = passed(&all);
    println!(
        "{} leaderships; from us to client-go {to_go} times, and back {to_ours} times",
        all.len()
    );
    assert!(overlap(&all).is_none(), "{:?}", overlap(&all));
    assert!(stale_term(&reports).is_none(), "{:?}", stale_term(&reports));
    assert!(is_enough(&all), "{all:?}");

    // Negative control: a candidate that ignores the Lease is detected.
    let always_leader = race.enter(Kind::ClientGo, &["-always-lead"]);
    race.candidates.push(always_leader);
    wait_for("two leaders to be detected", || async {
        overlap(&leaderships(&race.reports()))
            .map(|_| ())
            .ok_or("not yet".to_owned())
    })
    .await
    .unwrap();
}
