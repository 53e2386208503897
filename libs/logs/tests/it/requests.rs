use quorate_logs::{Finding, Sign};

use crate::trial::{AFTER, ALWAYS, Lines, lines, trial};

fn request(status: u16, client: &str) -> String {
    format!(
        r#"10.0.0.1 - - [08/Jan/2027:10:00:00 +0000] "GET /a/# HTTP/1.1" {status} 3 "-" "{client}""#
    )
}

/// An access log with so many successful and failed requests in a second.
fn access(served: f64, failed: f64, status: u16) -> Lines {
    let mut all = lines();
    for (rate, status) in [(served, 200), (failed, status)] {
        if rate > 0.0 {
            all = all.every(1.0 / rate, AFTER, &request(status, "shop"));
        }
    }
    all
}

fn usual() -> Lines {
    access(3.0, 0.2, 404)
}

#[test]
fn failing_requests_stop_a_change() {
    for status in [404, 502] {
        let Finding::Harm(harm, quotes) = trial(access(0.0, 3.0, status), usual()).finding() else {
            panic!("{status} passes");
        };
        assert_eq!(harm.sign, Sign::Requests { new: 0, old: 93 });
        assert!(quotes.0.contains(&format!("HTTP/1.1\" {status}")));
    }
    assert_eq!(trial(access(0.0, 3.0, 301), usual()).sign(), None);
}

#[test]
fn only_a_gross_difference_counts() {
    assert_eq!(
        trial(access(2.0, 1.0, 500), usual()).finding(),
        Finding::Sound
    );
    let scanned = access(3.0, 30.0, 404);
    assert_eq!(trial(scanned, usual()).sign(), None);
    assert_eq!(trial(access(0.0, 0.2, 502), usual()).sign(), None);
}

#[test]
fn a_log_of_only_the_failures_stops_nothing() {
    assert_eq!(
        trial(access(0.0, 1.0, 500), access(3.0, 1.0, 500)).sign(),
        None
    );
    assert_eq!(trial(lines(), usual()).sign(), None);
    // The old pod's log says nothing about requests.
    assert_eq!(trial(access(0.0, 3.0, 502), lines()).sign(), None);
}

#[test]
fn probes_hide_no_failing_requests() {
    let probed = |lines: Lines| lines.every(0.2, ALWAYS, &request(200, "kube-probe/1.37"));
    let sign = trial(probed(access(0.0, 3.0, 502)), probed(usual())).sign();
    assert!(matches!(sign, Some(Sign::Requests { .. })));
}

#[test]
fn errors_beside_successful_requests_are_only_told() {
    let limited = usual().every(0.2, AFTER, "[error] limiting requests by zone");
    assert_eq!(trial(limited, usual()).finding(), Finding::Noisy);
}

#[test]
fn a_client_cannot_write_an_error() {
    let hostile = lines().every(
        0.1,
        AFTER,
        &request(200, "ERROR [error] level=error failed"),
    );
    assert_eq!(trial(hostile, usual()).finding(), Finding::Sound);
}
