//! Plays the counters of pods to a gate: by hand here, and drawn from a seed in [`noise`].

mod noise;

use std::time::Duration;

use quorate_judge::observed::GateError;

use super::{count::Count, *};

const COUNTER: &str = "http_requests_total";

/// What a pod answers between two checks: successes, redirects, refusals and errors.
type Served = [u32; 4];

const IDLE: Served = [0; 4];

const fn good(requests: u32) -> Served {
    [requests, 0, 0, 0]
}

const fn moved(requests: u32) -> Served {
    [0, requests, 0, 0]
}

const fn missing(requests: u32) -> Served {
    [0, 0, requests, 0]
}

const fn broken(requests: u32) -> Served {
    [0, 0, 0, requests]
}

/// A canary and two other pods, which are read every five seconds.
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
struct Replay {
    history: History,
    totals: [Count; 3],
    now: Instant,
    rules: MetricsGate,
    /// Whether it is the default gate of a protected workload.
    is_default: bool,
    has_canary: bool,
    has_old_pods: bool,
    has_own_past: bool,
    accepts_redirects: bool,
}

impl Replay {
    fn new(is_default: bool) -> Self {
        Self {
            history: History::default(),
            totals: Default::default(),
            now: Instant::now(),
            rules: MetricsGate {
                tolerance: is_default.then_some(10.0),
                ..MetricsGate::default()
            },
            is_default,
            has_canary: true,
            has_old_pods: true,
            has_own_past: false,
            accepts_redirects: false,
        }
    }

    /// The default gate after the warm-up, in which the pods have served this.
    fn warm(canary: Served, old: Served) -> Self {
        let mut replay = Self::new(true);
        replay.repeat(5, canary, old);
        replay
    }

    fn answer(&self, pod: usize) -> (&'static str, Answer) {
        let totals = [(COUNTER.to_owned(), self.totals[pod])].into();
        (["a", "b", "c"][pod], Ok((totals, false)))
    }

    fn check(&mut self, changed: &Answers<'_>, baseline: &Answers<'_>) -> GateResult {
        let round = Round {
            changed,
            baseline,
            warm_up: Duration::from_secs(if self.is_default { 20 } else { 0 }),
            is_required: !self.is_default,
            has_own_past: self.has_own_past,
            accepts_redirects: self.accepts_redirects,
            now: self.now,
        };
        self.now += Duration::from_secs(5);
        self.history.record(&round);
        self.history.result(&round, &self.rules)
    }

    /// Adds to the counters of each pod, and checks.
    fn serve(&mut self, more: [Served; 3]) -> GateResult {
        for (total, more) in self.totals.iter_mut().zip(more) {
            total.requests += f64::from(more.iter().sum::<u32>());
            total.redirects += f64::from(more[1]);
            total.refusals += f64::from(more[2]);
            total.errors += f64::from(more[3]);
        }
        let changed = (0..1)
            .filter(|_| self.has_canary)
            .map(|pod| self.answer(pod));
        let baseline = (1..3)
            .filter(|_| self.has_old_pods)
            .map(|pod| self.answer(pod));
        self.check(&changed.collect(), &baseline.collect())
    }

    /// Serves the same for some checks, and describes the last result.
    fn repeat(&mut self, checks: usize, canary: Served, old: Served) -> String {
        let results: Vec<_> = (0..checks)
            .map(|_| self.serve([canary, old, old]))
            .collect();
        format!("{:?}", results.last().unwrap())
    }
}

#[track_caller]
fn says(text: &str, part: &str) {
    assert!(text.contains(part), "{part}: {text}");
}

#[test]
fn no_data_is_no_verdict() {
    let after = |checks, canary, old| Replay::new(false).repeat(checks, canary, old);
    says(
        &after(5, broken(50), good(50)),
        "Worse(\"http_requests_total: 200 of 200",
    );
    says(&after(4, broken(50), good(50)), "Suspect");
    says(&after(9, broken(50), broken(50)), "Shared");
    says(
        &Replay::new(true).repeat(19, broken(50), broken(50)),
        "Inconclusive",
    );
    says(&after(9, good(1), good(1)), "too little traffic");
    let mut replay = Replay::new(false);
    says(&replay.repeat(9, good(50), good(50)), "Ok(");
    let silent = vec![("a", Err("it is closed".to_owned()))];
    let result = replay.check(&silent, &vec![replay.answer(1)]);
    assert_eq!(
        result,
        Err(GateError::Inconclusive("pod a: it is closed".into()))
    );
    // A restart resets the counters, and errors may begin late.
    replay.repeat(40, good(50), good(50));
    replay.totals[0] = Count::default();
    says(&replay.repeat(2, good(50), good(50)), "Ok(");
    says(&replay.repeat(8, broken(50), good(50)), "Worse");
    let mut replay = Replay::new(false);
    replay.has_old_pods = false;
    says(&replay.repeat(9, good(50), IDLE), "has no baseline");
    says(&replay.repeat(9, broken(50), IDLE), "Failing");
}

#[test]
fn the_only_pod_is_compared_with_its_own_past() {
    let after = |past, now| {
        let mut replay = Replay::new(false);
        (replay.has_old_pods, replay.has_own_past) = (false, true);
        replay.serve([past, IDLE, IDLE]).unwrap_err();
        replay.repeat(6, now, IDLE)
    };
    says(&after(good(500), broken(50)), "Worse");
    says(&after(good(500), good(50)), "Ok(");
    says(&after(IDLE, broken(50)), "Failing");
}

#[test]
fn old_pods_that_end_after_one_reading_are_still_the_baseline() {
    let after = |now| {
        let mut replay = Replay::new(false);
        replay.repeat(1, now, good(500));
        replay.has_old_pods = false;
        replay.repeat(6, now, IDLE)
    };
    says(&after(broken(50)), "Worse");
    says(&after(good(50)), "Ok(");
}

#[test]
fn a_gross_difference_counts_however_quiet_the_service() {
    #[rustfmt::skip]
    let cases = [
        ("two failures", 2, broken(1), good(1), "too little traffic"),
        ("three", 3, broken(1), good(1), "Suspect"),
        ("nineteen", 19, broken(1), good(1), "Worse(\"http_requests_total: 19 of 19 requests failed"),
        ("none", 19, good(1), good(1), "too little traffic"),
        ("the old pods fail too", 19, broken(1), broken(1), "fail with and without"),
        ("they have no requests", 19, broken(1), IDLE, "Failing"),
        ("a third", 8, [2, 0, 0, 1], good(3), "Suspect"),
        ("for longer", 16, [2, 0, 0, 1], good(3), "Worse"),
    ];
    for (case, checks, canary, old, expected) in cases {
        let result = Replay::warm(canary, old).repeat(checks, canary, old);
        assert!(result.contains(expected), "{case}: {result}");
    }
    for (afterwards, expected) in [(IDLE, "Worse"), (good(20), "Suspect")] {
        let mut replay = Replay::warm(IDLE, IDLE);
        says(&replay.repeat(1, broken(20), good(20)), "Suspect");
        says(&replay.repeat(3, afterwards, afterwards), expected);
    }
}

#[test]
fn a_collapse_of_successful_answers_counts() {
    #[rustfmt::skip]
    let cases = [
        ("no routes", missing(20), good(20), "Worse(\"http_requests_total: 0 of 160 requests succeeded"),
        ("a quiet service", missing(3), good(3), "Worse"),
        ("probes still pass", [4, 0, 16, 0], good(20), "Worse"),
        ("all go to the login", moved(20), good(20), "Worse"),
        ("redirects were its work", missing(20), moved(20), "Worse"),
        ("and still are", moved(20), moved(20), "Ok("),
        ("a scanner finds the canary", [20, 0, 500, 0], good(20), "Ok("),
        ("only the scanner does", missing(20), [20, 0, 20, 0], "Ok("),
        ("it gets less traffic", good(1), good(20), "too little traffic"),
    ];
    for (case, canary, old, expected) in cases {
        let result = Replay::warm(canary, old).repeat(8, canary, old);
        assert!(result.contains(expected), "{case}: {result}");
    }
    for canary in [missing(20), broken(20)] {
        let mut replay = Replay::warm(canary, good(20));
        replay.rules.tolerance = Some(100.0);
        says(&replay.repeat(8, canary, good(20)), "Ok(");
        replay.has_old_pods = false;
        says(&replay.repeat(8, canary, IDLE), "Ok(");
    }
}

#[test]
fn a_default_canary_takes_a_redirect_for_a_success() {
    #[rustfmt::skip]
    let cases = [
        ("the site has moved", moved(20), good(20), "Ok("),
        ("most of it has", [4, 16, 0, 0], good(20), "Ok("),
        ("it has moved back", good(20), moved(20), "Ok("),
        ("some are refused too", [0, 14, 6, 0], good(20), "Ok("),
        ("most are refused", [0, 4, 16, 0], good(20), "Worse"),
        ("redirects were its work", missing(20), moved(20), "Worse"),
        ("the others fail", [0, 10, 0, 10], good(20), "Worse"),
    ];
    for (case, canary, old, expected) in cases {
        for has_old_pods in [true, false] {
            let mut replay = Replay::new(true);
            replay.accepts_redirects = true;
            replay.repeat(5, IDLE, old);
            replay.has_old_pods = has_old_pods;
            let result = replay.repeat(8, canary, old);
            assert!(result.contains(expected), "{case}: {result}");
        }
    }
}

#[test]
fn refusals_are_told_from_errors_of_the_server() {
    for (canary, expected) in [
        (missing(20), true),
        ([4, 0, 16, 0], true),
        ([0, 0, 19, 1], true),
        ([0, 0, 14, 6], false),
        (broken(20), false),
        (moved(20), false),
        ([20, 0, 500, 0], false),
    ] {
        let mut replay = Replay::warm(canary, good(20));
        replay.repeat(8, canary, good(20));
        assert_eq!(replay.history.has_refusals(), expected, "{canary:?}");
    }
}

#[test]
fn what_the_old_pods_showed_stands_in_for_them() {
    #[rustfmt::skip]
    let cases = [
        ("its first requests fail", IDLE, good(20), broken(20), "Worse"),
        ("a third of them", IDLE, good(20), [14, 0, 0, 6], "Worse"),
        ("they are not found", IDLE, good(20), missing(20), "Worse"),
        ("it has only served probes", good(2), good(20), broken(20), "Worse"),
        ("they succeed", IDLE, good(20), good(20), "Ok("),
        ("it has served", good(20), good(20), broken(20), "Failing"),
        ("the outage came first", IDLE, broken(20), broken(20), "Failing"),
    ];
    for (case, canary, old, alone, expected) in cases {
        let mut replay = Replay::warm(IDLE, good(20));
        replay.repeat(6, canary, good(20));
        replay.repeat(2, canary, old);
        replay.has_old_pods = false;
        let result = replay.repeat(8, alone, IDLE);
        assert!(result.contains(expected), "{case}: {result}");
    }
}

#[test]
fn pods_that_were_gone_before_the_new_ones_are_a_baseline_too() {
    for (old, new, expected) in [
        (good(5), broken(5), "Worse"),
        (good(5), good(5), "too little traffic"),
        (IDLE, broken(5), "Failing"),
    ] {
        let mut replay = Replay::new(true);
        replay.has_canary = false;
        replay.repeat(2, IDLE, old);
        (replay.has_canary, replay.has_old_pods) = (true, false);
        says(&replay.repeat(12, new, IDLE), expected);
    }
}

#[test]
fn an_outage_that_begins_with_the_canary_is_not_its_fault() {
    let mut replay = Replay::warm(good(20), good(20));
    for _ in 0..8 {
        let result = replay.repeat(1, broken(20), broken(20));
        says(&result, "Shared");
    }
}

#[test]
fn a_fix_is_known_before_its_warm_up_ends() {
    for (canary, old, expected) in [
        (good(20), broken(20), true),
        (good(20), missing(20), true),
        (good(20), good(20), false),
        (broken(20), broken(20), false),
        (missing(20), broken(20), false),
        (IDLE, broken(20), false),
        (good(20), [20, 0, 500, 0], false),
    ] {
        let mut replay = Replay::new(true);
        replay.repeat(2, canary, old);
        let is_better = replay.history.has_been_better();
        assert_eq!(is_better, expected, "{canary:?} {old:?}");
    }
}

#[test]
fn old_pods_that_once_worked_do_not_excuse_a_failing_canary() {
    for (successes, beside, alone) in [
        (500.0, "Shared", "Failing"),
        (0.0, "with and without", "with and without"),
    ] {
        let mut replay = Replay::new(true);
        replay.totals[1].requests = successes;
        says(&replay.repeat(9, broken(20), broken(20)), beside);
        assert!(!replay.history.has_served());
        replay.has_old_pods = false;
        says(&replay.repeat(2, broken(20), IDLE), alone);
    }
}

#[test]
fn answers_that_stop_with_the_old_pods_are_reported() {
    for (old_at_last, alone, is_reported) in [
        (good(20), IDLE, true),
        (good(20), good(20), false),
        (IDLE, IDLE, false),
    ] {
        let mut replay = Replay::warm(IDLE, good(20));
        says(&replay.repeat(3, IDLE, old_at_last), "Inconclusive");
        replay.has_old_pods = false;
        let result = replay.repeat(5, alone, IDLE);
        assert_eq!(result.contains("Failing"), is_reported, "{result}");
        assert!(!replay.repeat(1, good(20), IDLE).contains("Failing"));
    }
}
