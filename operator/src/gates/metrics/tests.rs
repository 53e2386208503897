use std::fs;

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
        "flask_http_request_exceptions_total{status=\"500\"} 1",
        "http_requests_failed_total{status=\"500\"} 1",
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

#[test]
fn answers_that_are_no_success_are_told_apart() {
    for (name, label, expected) in [
        (COUNTER, "code=\"204\"", [0, 0, 0]),
        (COUNTER, "code=\"304\"", [0, 0, 0]),
        (COUNTER, "code=\"302\"", [1, 0, 0]),
        (COUNTER, "code=\"4xx\"", [0, 1, 0]),
        (COUNTER, "response_code=\"0\"", [0, 1, 0]),
        (COUNTER, "code=\"503\"", [0, 0, 1]),
        (COUNTER, "code=\"200\",grpc_status=\"\"", [0, 0, 0]),
        (COUNTER, "code=\"200\",grpc_status=\"16\"", [0, 1, 0]),
        ("grpc_server_handled_total", "grpc_code=\"OK\"", [0, 0, 0]),
    ] {
        let mut page = Page::new(&rules("{}"));
        page.feed(format!("{name}{{{label}}} 1").as_bytes());
        let count = page.finish().0[name];
        let found = [count.redirects, count.refusals, count.errors];
        assert_eq!(found.map(|part| u8::from(part > 0.0)), expected, "{label}");
    }
}
