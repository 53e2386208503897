use quorate_logs::{Finding, Gap, Ignored, Log, Trouble};

use crate::{
    kubelet,
    trial::{AFTER, ALWAYS, Lines, Trial, at, lines, trial},
};

const REFUSED: &str = "ERROR cannot take job #: password refused";
const DONE: &str = "INFO job # done";

fn flood() -> Lines {
    lines().every(0.3, AFTER, REFUSED)
}

fn working() -> Lines {
    lines().every(2.0, ALWAYS, DONE)
}

#[test]
fn many_errors_that_go_on_stop_a_change() {
    let (finding, second) = trial(flood(), lines()).run();
    let Finding::Harm(harm, quotes) = finding else {
        panic!("{finding:?}");
    };
    assert_eq!(second, 21);
    let expected = "logged 70 errors in 21 s, and an old pod 0 in a minute";
    assert_eq!(harm.to_string(), expected);
    assert_eq!(quotes.0, "ERROR cannot take job 69: password refused\n");
    assert!(!format!("{quotes:?}").contains("password"));
    assert_eq!(trial(flood(), lines()).started().run().1, 41);
}

#[test]
fn few_errors_stop_only_a_worker_that_has_ceased() {
    let few = || lines().every(2.0, AFTER, REFUSED);
    assert!(trial(few(), working()).started().is_flood());
    let goes_on = few().every(2.0, AFTER, DONE);
    assert_eq!(trial(goes_on, working()).finding(), Finding::Noisy);
    assert_eq!(trial(few(), lines()).finding(), Finding::Noisy);
    let fewer = lines().every(10.0, AFTER, REFUSED);
    assert_eq!(trial(fewer, working()).finding(), Finding::Noisy);
}

#[test]
fn errors_without_a_level_count() {
    let bare = lines().every(0.5, AFTER, "dial tcp 10.0.0.#: connection refused");
    assert!(trial(bare, lines()).is_flood());
    let harmless = lines().every(0.5, AFTER, "batch #: 7 sent, 0 failed");
    let finding = trial(harmless, lines()).finding();
    assert_eq!(finding, Finding::Unjudged(Gap::UnknownFormat));
}

#[test]
fn a_stack_trace_is_one_error() {
    let trace = "Traceback (most recent call last):\n  File \"a.py\", line 7\nOSError: no pool\n";
    let error = format!("ERROR job # has ended\n{trace}\nDuring handling of it:\n\n{trace}");
    let rare = trial(lines().every(2.0, AFTER, &error), lines());
    assert_eq!(rare.finding(), Finding::Noisy);
    let Finding::Harm(_, quotes) = trial(lines().every(0.5, AFTER, trace), lines()).finding()
    else {
        panic!("bare traces are no flood");
    };
    assert_eq!(
        quotes.0,
        "Traceback (most recent call last):\nOSError: no pool\n"
    );
}

#[test]
fn an_outage_is_no_flood() {
    let finding = trial(flood(), flood()).finding();
    assert_eq!(finding, Finding::Unjudged(Gap::OldPodsFail));
    // It reaches the old pod later, and with other words.
    let later = lines().every(0.3, 10.0..60.0, "ERROR the connection is lost");
    assert_eq!(trial(flood(), later).sign(), None);
}

#[test]
fn errors_of_the_pods_own_past_are_no_flood() {
    let of_its_node = lines().every(0.3, ALWAYS, REFUSED);
    assert_eq!(trial(of_its_node, lines()).sign(), None);
    let others_before = flood().every(10.0, -60.0..0.0, "ERROR the disk is slow");
    assert!(trial(others_before, lines()).is_flood());
}

#[test]
fn noise_at_a_start_stops_nothing() {
    let waits = || lines().every(0.1, 0.0..30.0, "ERROR the proxy is not up yet");
    assert_eq!(trial(waits(), working()).started().sign(), None);
    let trickle = waits().every(4.0, 30.0..60.0, "ERROR the proxy is not up yet");
    assert_eq!(trial(trickle, working()).started().sign(), None);
    let burst = lines()
        .every(0.01, 0.1..9.0, REFUSED)
        .every(2.0, AFTER, DONE);
    assert_eq!(trial(burst, working()).finding(), Finding::Sound);
}

#[test]
fn a_higher_log_level_stops_nothing() {
    let debug = "DEBUG lookup # failed\nTraceback (most recent call last):\nKeyError: 7";
    let verbose = working().every(0.1, AFTER, debug);
    assert_eq!(trial(verbose, working()).finding(), Finding::Sound);
    let warnings = working().every(0.1, AFTER, "WARN the cache failed");
    assert_eq!(trial(warnings, working()).finding(), Finding::Noisy);
}

#[test]
fn a_new_log_format_stops_nothing() {
    let json = || lines().every(0.3, AFTER, r#"{"level":"error","msg":"no such basket #"}"#);
    for earlier in ["<3> 10:00 no such basket #", "WARN shop: no such basket #"] {
        let old = lines().every(0.3, ALWAYS, earlier);
        assert_eq!(trial(json(), old).started().sign(), None, "{earlier}");
    }
    assert!(trial(json(), working()).started().is_flood());
}

#[test]
fn uneven_traffic_stops_nothing() {
    let with_errors = |period: f64| lines().every(period, ALWAYS, REFUSED);
    let busy = trial(with_errors(0.5), with_errors(6.0)).started();
    assert_eq!(busy.sign(), None);
    // The other lines show whether the canary has more work.
    let old = || with_errors(20.0).every(2.0, ALWAYS, DONE);
    let busier = with_errors(0.5).every(0.05, AFTER, DONE);
    assert_eq!(trial(busier, old()).started().sign(), None);
    assert!(trial(with_errors(0.5), old()).started().is_flood());
}

#[test]
fn only_a_refusal_stops_a_pod_without_an_old_one() {
    assert_eq!(trial(flood(), lines()).alone().finding(), Finding::Noisy);
    let well = trial(working(), lines()).alone();
    assert_eq!(well.finding(), Finding::Unjudged(Gap::NoOldPod));
    let silent = trial(lines(), working());
    assert_eq!(silent.finding(), Finding::Unjudged(Gap::Silent));
}

#[test]
fn a_second_witness_needs_no_old_pod() {
    let second = |lines| crate::trial::Trial {
        trusts_past: true,
        ..trial(lines, working()).alone()
    };
    assert!(second(flood()).is_flood());
    assert_eq!(second(lines().every(0.3, ALWAYS, REFUSED)).sign(), None);
}

#[test]
fn a_busy_log_is_compared_by_its_rates() {
    let chatter = format!("INFO request # {}", "x".repeat(400));
    let busy = || lines().every(0.004, AFTER, &chatter);
    let frames = "\tat shop.Pool.open(Pool.java:7)\n".repeat(150);
    let jvm = lines().every(0.1, AFTER, &format!("{REFUSED}\n{frames}"));
    assert!(trial(jvm.clone(), working()).is_flood());
    // Most errors of the old pod are not read.
    let sampled = busy().every(0.1, AFTER, REFUSED);
    assert_eq!(trial(jvm, sampled).sign(), None);
}

#[test]
fn the_clock_of_a_node_does_not_matter() {
    for skew in [-40, 40] {
        let on_node = |trial: Trial| Trial { skew, ..trial };
        assert!(on_node(trial(flood(), lines())).is_flood(), "{skew}");
        assert_eq!(on_node(trial(flood(), flood())).sign(), None, "{skew}");
    }
}

#[test]
fn expected_lines_are_ignored_with_their_trace() {
    let error =
        "ERROR job # (mail) has ended\nTraceback (most recent call last):\nOSError: no relay";
    let ignoring = |text: &str| Trial {
        ignored: vec![text.to_owned()],
        ..trial(lines().every(0.3, AFTER, error), lines())
    };
    for text in ["(mail) has ended", "job * ended", " no relay\r"] {
        assert_eq!(ignoring(text).sign(), None, "{text}");
    }
    for text in ["job . (mail)", "another", " "] {
        assert!(ignoring(text).is_flood(), "{text}");
    }
}

#[test]
fn a_stopped_change_does_not_pass_in_an_outage() {
    let again = |new: Lines| Trial {
        usual_failures: Some(3),
        ..trial(new, flood())
    };
    assert!(again(flood()).is_flood());
    assert_eq!(again(working().every(20.0, AFTER, REFUSED)).sign(), None);
}

#[test]
fn an_old_pod_is_compared_with_its_usual_failures() {
    let trouble = |lines: Lines, usual| {
        let mut log = Log::since(at(0.0));
        let now = at(60.0);
        kubelet::read(&mut log, &lines.bytes(0), (now, now), &Ignored::default());
        log.trouble(0, usual)
    };
    let revoked = |from: f64| lines().every(2.0, from..60.0, REFUSED);
    assert_eq!(trouble(revoked(20.0), 0), Trouble::Lasts);
    assert_eq!(trouble(revoked(20.0), 15), Trouble::Quiet);
    assert_eq!(trouble(revoked(50.0), 0), Trouble::Quiet);
    let sudden = lines().every(0.2, 55.0..60.0, REFUSED);
    assert_eq!(trouble(sudden, 0), Trouble::Begins);
}

#[test]
fn errors_of_a_program_that_buffers_its_output_are_told() {
    let flush = ["1799425600: Client disconnected, not authorised."; 30].join("\n");
    let flushes = |times| lines().every(18.0, times, &flush);
    assert_eq!(trial(flushes(8.0..60.0), lines()).finding(), Finding::Noisy);
    assert_ne!(
        trial(flushes(26.0..60.0), lines()).finding(),
        Finding::Noisy
    );
}
