use std::fs;

use proptest::{
    prelude::Rng,
    test_runner::{RngAlgorithm, TestRng},
};

use super::*;

const COUNTER: &str = "http_requests_total";

fn rules(json: &str) -> MetricsGate {
    serde_json::from_str(json).unwrap()
}

/// Reads a page in pieces of seven bytes, and returns `NAME ERRORS/REQUESTS` for each counter.
fn counted(gate: &str, text: &str) -> String {
    let mut page = Page::new(&rules(gate));
    text.as_bytes().chunks(7).for_each(|part| page.feed(part));
    let totals = page.finish().0.into_iter();
    let totals = totals.map(|(name, of)| format!("{name} {}/{}", of.errors, of.requests));
    totals.collect::<Vec<_>>().join(", ")
}

#[test]
fn the_usual_counters_are_recognised() {
    for (name, label, good, bad) in [
        (COUNTER, "code", "404", "503"),
        (COUNTER, "status", "2xx", "5xx"),
        ("http_server_requests_seconds_count", "status", "200", "500"),
        (
            "http_server_request_duration_seconds_count",
            "http_response_status_code",
            "200",
            "502",
        ),
        (
            "http_server_duration_milliseconds_count",
            "http_status_code",
            "200",
            "500",
        ),
        (
            "envoy_http_downstream_rq_xx",
            "envoy_response_code_class",
            "4",
            "5",
        ),
        (
            "grpc_server_handled_total",
            "grpc_code",
            "NotFound",
            "DeadlineExceeded",
        ),
        (
            "grpc_server_processing_duration_seconds_count",
            "statusCode",
            "OK",
            "DATA_LOSS",
        ),
        (
            "rpc_server_duration_milliseconds_count",
            "rpc_grpc_status_code",
            "5",
            "14",
        ),
        (
            "haproxy_frontend_http_responses_total",
            "code",
            "3xx",
            "5xx",
        ),
    ] {
        let page = format!(
            "# TYPE {name} counter\r\n{name}{{uri=\"/{{id}} \\\"}}\",{label}=\"{good}\",}} 9.0E1 17\r\n\
             {name}{{uri=\"/healthz\",{label}=\"{bad}\"}} 1000\n\
             {name} {{ {label}=\"{bad}\" }} 10 # {{trace_id=\"a\"}} 1.0"
        );
        assert_eq!(counted("{}", &page), format!("{name} 10/100"));
    }
}

#[test]
fn other_and_broken_lines_count_for_nothing() {
    let long = format!("{COUNTER}{{code=\"500\",a=\"{}\"}} 1", "a".repeat(9000));
    for line in [
        "http_client_requests_seconds_count{status=\"500\"} 1",
        "http_request_duration_seconds_bucket{code=\"500\",le=\"1\"} 1",
        "promhttp_metric_handler_requests_total{code=\"500\"} 1",
        "istio_requests_total{reporter=\"source\",response_code=\"500\"} 1",
        "http_requests_total{status=\"queued\"} 1",
        "http_requests_total{code=\"500\"} NaN",
        "http_requests_total{code=\"500\"} 1e999",
        "http_requests_total{code=\"500\"} -1",
        "http_requests_total{code=\"500 1",
        "<html>é",
        &long,
    ] {
        let page = format!("{line}\n{COUNTER}{{code=\"200\"}} 1\n");
        assert_eq!(counted("{}", &page), format!("{COUNTER} 0/1"), "{line:.80}");
    }
    let many: Vec<_> = (0..99)
        .map(|n| format!("r{n}_{COUNTER}{{code=\"200\"}} 1"))
        .collect();
    assert_eq!(counted("{}", &many.join("\n")).split(", ").count(), 8);
}

#[test]
fn fields_name_other_counters() {
    let page = "jobs{q=\"a\",end=\"ok\"} 7\njobs{q=\"a\",end=\"bad\"} 3\njobs{q=\"b\"} 90\nlost 2";
    for (gate, expected) in [
        (r#"{"requests": "jobs", "errors": ["lost"]}"#, "jobs 2/100"),
        (
            r#"{"requests": "jobs{q=\"a\"}", "errors": ["jobs{q=\"a\", end=\"bad\"}"]}"#,
            "jobs 3/10",
        ),
        (r#"{"requests": "jobs"}"#, ""),
    ] {
        assert_eq!(counted(gate, page), expected);
    }
}

/// `QUORATE_PAGES=FOLDER` names pages of real exporters, each of which must have a usual counter.
#[test]
#[ignore = "the pages are not a part of the repository"]
fn real_pages_are_recognised() {
    for file in fs::read_dir(std::env::var("QUORATE_PAGES").unwrap()).unwrap() {
        let path = file.unwrap().path();
        let found = counted("{}", &fs::read_to_string(&path).unwrap());
        println!("{}: {found}", path.display());
        assert!(!found.is_empty());
    }
}

/// A canary and two other pods, which are read every five seconds.
struct Replay {
    history: History,
    totals: [Count; 3],
    now: Instant,
    rules: MetricsGate,
    warm_up: Duration,
}

impl Replay {
    fn new(is_default: bool) -> Self {
        let gate = if is_default {
            r#"{"tolerance": 10}"#
        } else {
            "{}"
        };
        Self {
            history: History::default(),
            totals: Default::default(),
            now: Instant::now(),
            rules: rules(gate),
            warm_up: Duration::from_secs(if is_default { 20 } else { 0 }),
        }
    }

    fn answer(&self, pod: usize) -> (&'static str, Answer) {
        let totals = [(COUNTER.to_owned(), self.totals[pod])].into();
        (["a", "b", "c"][pod], Ok((totals, false)))
    }

    fn check(&mut self, changed: &Answers<'_>, baseline: &Answers<'_>) -> GateResult {
        self.history
            .record([changed, baseline], self.warm_up, self.now);
        self.now += Duration::from_secs(5);
        self.history.result([changed, baseline], &self.rules)
    }

    /// Adds errors and requests to each pod, and checks.
    fn serve(&mut self, more: [(u32, u32); 3]) -> GateResult {
        for (total, (errors, requests)) in self.totals.iter_mut().zip(more) {
            total.errors += f64::from(errors);
            total.requests += f64::from(requests);
        }
        self.check(&vec![self.answer(0)], &vec![self.answer(1), self.answer(2)])
    }

    /// Serves the same for some checks, and describes the last result.
    fn repeat(&mut self, checks: usize, more: [(u32, u32); 3]) -> String {
        let results: Vec<_> = (0..checks).map(|_| self.serve(more)).collect();
        format!("{:?}", results.last().unwrap())
    }
}

#[test]
fn no_data_is_no_verdict() {
    let says = |text: String, part: &str| assert!(text.contains(part), "{text}");
    let (broken, sound) = ([(50, 50), (0, 50), (0, 50)], [(0, 50); 3]);
    says(
        Replay::new(false).repeat(5, broken),
        "Worse(\"http_requests_total: 200 of 200",
    );
    says(Replay::new(false).repeat(4, broken), "may be a burst");
    says(Replay::new(false).repeat(9, [(50, 50); 3]), "Ok(");
    says(
        Replay::new(false).repeat(9, [(1, 1), (0, 1), (0, 1)]),
        "too little traffic",
    );
    let mut replay = Replay::new(false);
    says(replay.repeat(9, sound), "Ok(");
    let silent = vec![("a", Err("it is closed".to_owned()))];
    let result = replay.check(&silent, &vec![replay.answer(1)]);
    assert_eq!(
        result,
        Err(GateError::Inconclusive("pod a: it is closed".into()))
    );
    // A restart resets the counters, and errors may begin late.
    replay.repeat(40, sound);
    replay.totals[0] = Count::default();
    says(replay.repeat(2, sound), "Ok(");
    says(replay.repeat(8, broken), "Worse");
    let mut replay = Replay::new(false);
    says(
        format!("{:?}", replay.check(&vec![replay.answer(0)], &vec![])),
        "has no baseline",
    );
}

fn chance(random: &mut TestRng) -> f64 {
    f64::from(random.next_u32()) / f64::from(u32::MAX)
}

/// Replays one rollout of a noisy application, and returns whether it is rolled back.
///
/// Each pod gets 10 to 200 requests a second, of which up to 2 % fail. That share differs by half
/// between pods and between intervals. One interval in 50 begins a burst of up to 50 % in one pod,
/// and one in 20 has an outage of all. A pod that starts fails half its requests for up to 30 s.
fn is_rolled_back(random: &mut TestRng, added: f64, is_default: bool, checks: u32) -> bool {
    let (rate, usual) = (50.0 * 20_f64.powf(chance(random)), 0.02 * chance(random));
    let own = [(); 3].map(|()| usual * (0.5 + chance(random)));
    let cold = if is_default {
        30.0 * chance(random)
    } else {
        0.0
    };
    let (mut replay, mut bursts) = (Replay::new(is_default), [0.0; 3]);
    (0..=checks).any(|check| {
        let outage = if chance(random) < 0.05 {
            0.3 * chance(random)
        } else {
            0.0
        };
        let more = [0, 1, 2].map(|pod| {
            let mut burst = std::mem::take(&mut bursts[pod]);
            if chance(random) < 0.02 {
                burst = 0.5 * chance(random);
                bursts[pod] = if chance(random) < 0.5 { burst } else { 0.0 };
            }
            let mut share = own[pod] * (0.5 + chance(random)) + burst + outage;
            if pod == 0 {
                share += added
                    + if f64::from(check * 5) < cold {
                        0.5
                    } else {
                        0.0
                    };
            }
            // The gaps between failures are geometric, which spares a draw for each request.
            let requests = (rate * (0.5 + chance(random))).floor();
            let (mut errors, mut served) = (0.0, 0.0);
            loop {
                served += (chance(random).ln() / (-share.min(0.99)).ln_1p()).floor() + 1.0;
                if served > requests {
                    break Count { requests, errors };
                }
                errors += 1.0;
            }
        });
        replay.totals = [0, 1, 2].map(|pod| replay.totals[pod] + more[pod]);
        matches!(replay.serve([(0, 0); 3]), Err(GateError::Worse(_)))
    })
}

#[test]
fn noise_passes_and_added_errors_do_not() {
    for (added, is_default, checks, allowed) in [
        (0.0, false, 12, 0..=10),
        (0.0, false, 60, 0..=10),
        (0.05, false, 12, 950..=1000),
        (0.0, true, 12, 0..=10),
        (0.3, true, 12, 950..=1000),
    ] {
        let mut random = TestRng::from_seed(RngAlgorithm::XorShift, b"seed of a replay");
        let rollouts = (0..1000).map(|_| is_rolled_back(&mut random, added, is_default, checks));
        let rolled_back = rollouts.filter(|is_it| *is_it).count();
        println!("{added} more, default {is_default}, {checks} checks: {rolled_back} of 1000");
        assert!(allowed.contains(&rolled_back));
    }
}
