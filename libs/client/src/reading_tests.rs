//! Lists, watches and bounds, against servers that send what no client expects.

use std::{
    convert::Infallible,
    iter,
    sync::{Arc, Mutex},
    time::Duration,
};

use futures::{StreamExt, stream};
use http::{Request, Response};
use http_body_util::StreamBody;
use hyper::body::{Bytes, Frame};
use k8s_openapi::api::core::v1::ConfigMap;
use kube::{
    Api, Client,
    api::{ListParams, WatchParams},
    client::Body,
    runtime::{
        WatchStreamExt,
        watcher::{self, Event},
    },
};
use serde_json::{Value, json};
use tokio::time::timeout;

use crate::{Raw, Unreadable, bounded, describe, list, list_patiently, watch};

const LONGEST: Duration = Duration::from_secs(30);

type Queries = Arc<Mutex<Vec<String>>>;

/// A server that responds to the request of each number with a status and the parts of a body.
fn server<I>(respond: impl Fn(usize) -> (u16, I) + Send + 'static) -> (Api<ConfigMap>, Queries)
where
    I: IntoIterator<Item = String, IntoIter: Send + 'static>,
{
    let queries = Queries::default();
    let seen = Arc::clone(&queries);
    let service = tower::service_fn(move |request: Request<Body>| {
        let mut seen = seen.lock().unwrap();
        let (status, parts) = respond(seen.len());
        seen.push(request.uri().query().unwrap_or_default().to_owned());
        let frames = stream::iter(parts).map(frame).boxed();
        std::future::ready(
            Response::builder()
                .status(status)
                .body(StreamBody::new(frames)),
        )
    });
    (
        Api::default_namespaced(bounded(Client::new(service, "n"), 1)),
        queries,
    )
}

#[allow(clippy::unnecessary_wraps, reason = "a body is a stream of results")]
fn frame(part: String) -> Result<Frame<Bytes>, Infallible> {
    Ok(Frame::data(part.into()))
}

fn map(name: &str, text: &str) -> Value {
    json!({"metadata": {"name": name, "resourceVersion": name}, "data": {"k": text}})
}

fn unreadable() -> Value {
    json!({"metadata": {"name": "odd", "managedFields": [{"time": "9999-12-31T23:59:59Z"}]}})
}

fn page(items: &[Value], next: &str) -> String {
    json!({"items": items, "metadata": {"resourceVersion": "7", "continue": next}}).to_string()
}

fn event(type_: &str, object: &Value) -> String {
    format!("{}\n", json!({"type": type_, "object": object}))
}

async fn texts(api: &Api<ConfigMap>) -> kube::Result<Vec<Option<String>>> {
    let mut texts = Vec::new();
    let each = |map: Raw<ConfigMap>| texts.push(map.parse().ok().and_then(|m| m.data?.remove("k")));
    list(api, &ListParams::default(), each).await?;
    Ok(texts)
}

#[tokio::test]
async fn an_unreadable_object_hides_no_other() {
    let (api, _) = server(|_| (200, [page(&[unreadable(), map("a", "x")], "")]));
    assert_eq!(texts(&api).await.unwrap(), [None, Some("x".into())]);
    assert!(
        api.list(&ListParams::default()).await.is_err(),
        "the control"
    );
}

#[tokio::test]
async fn a_deeply_nested_object_hides_no_other() {
    let deep = "[".repeat(5000) + &"]".repeat(5000);
    let items = [json!({"metadata": {}, "spec": "DEEP"}), map("a", "x")];
    let text = page(&items, "").replace("\"DEEP\"", &deep);
    assert!(serde_json::from_str::<Value>(&text).is_err(), "the control");
    let (api, _) = server(move |_| (200, [text.clone()]));
    assert_eq!(texts(&api).await.unwrap(), [None, Some("x".into())]);
}

#[tokio::test]
async fn pages_are_split_wherever_their_parts_end() {
    const TEXTS: [&str; 4] = [r#"}]"{["#, r"\", r#"\\"\"}"#, ""];
    for size in 1..40 {
        let (api, queries) = server(move |number| {
            let page = page(&TEXTS.map(|text| map("a", text)), ["more", ""][number]);
            let parts = page.as_bytes().chunks(size);
            (
                200,
                parts
                    .map(|part| String::from_utf8_lossy(part).into_owned())
                    .collect::<Vec<_>>(),
            )
        });
        let texts: Vec<_> = texts(&api).await.unwrap().into_iter().flatten().collect();
        assert_eq!(texts, TEXTS.repeat(2));
        let second = queries.lock().unwrap()[1].clone();
        assert!(second.contains("limit=500&continue=more"), "{second}");
    }
}

#[tokio::test]
async fn pages_grow_only_while_they_are_small() {
    let (api, queries) = server(|number| {
        let mebibytes = [0, 5, 0, 0, 0, 9, 0][number];
        let items = vec![map("a", &"x".repeat(1 << 20)); mebibytes];
        (200, [page(&items, if number < 6 { "more" } else { "" })])
    });
    list(&api, &ListParams::default(), drop).await.unwrap();
    let queries = queries.lock().unwrap().clone();
    let limits: Vec<_> = (queries.iter())
        .filter_map(|query| query.split_once("limit=")?.1.split('&').next())
        .collect();
    assert_eq!(limits, ["250", "500", "500", "1000", "2000", "2000", "250"]);
}

#[tokio::test(start_paused = true)]
async fn a_patient_list_has_a_limit_for_each_page() {
    // Each of five pages is throttled first, so that all together take longer than the limit.
    for (throttled, listed) in [(1, Some(5)), (11, None)] {
        let (api, _) = server(move |number| {
            if number % (throttled + 1) < throttled {
                let status = json!({"code": 429, "details": {"retryAfterSeconds": 1}});
                return (429, [status.to_string()]);
            }
            let next = if number < 9 { "more" } else { "" };
            (200, [page(&[map("a", "x")], next)])
        });
        let (all, limit, mut count) = (ListParams::default(), Duration::from_secs(2), 0);
        let result = list_patiently(&api, &all, limit, |_| count += 1).await;
        assert_eq!(result.ok().map(|()| count), listed);
    }
}

#[tokio::test]
async fn a_page_that_is_cut_off_is_no_complete_list() {
    let whole = page(&[map("a", "x"), map("b", "y")], "");
    for length in 0..whole.len() {
        let part = whole[..length].to_owned();
        let (api, _) = server(move |_| (200, [part.clone()]));
        assert!(texts(&api).await.is_err(), "{length}");
    }
}

#[tokio::test]
async fn endless_bodies_end_at_a_bound() {
    let bodies = [
        (200, r#"{"items":[{"a":""#, "x"),
        (200, "", " "),
        (500, "", "\n"),
    ];
    for (status, start, filler) in bodies {
        let parts = iter::once(start.to_owned()).chain(iter::repeat(filler.repeat(1 << 16)));
        let (api, _) = server(move |_| (status, parts.clone()));
        let watched = match api.watch(&WatchParams::default(), "0").await {
            Ok(events) => events.boxed().next().await.unwrap().unwrap_err(),
            Err(error) => error,
        };
        for error in [
            watched,
            api.get("a").await.unwrap_err(),
            texts(&api).await.unwrap_err(),
        ] {
            assert!(describe(&error).contains("too large"), "{error}");
        }
    }
}

#[tokio::test]
async fn long_lists_and_watches_are_within_the_bound() {
    let large = || map("a", &"x".repeat(400_000));
    let (api, _) = server(move |_| (200, [page(&vec![large(); 4], "")]));
    assert_eq!(texts(&api).await.unwrap().len(), 4);
    let (api, _) = server(move |_| (200, vec![event("ADDED", &large()); 4]));
    let events = api.watch(&WatchParams::default(), "0").await.unwrap();
    assert_eq!(events.map(Result::unwrap).count().await, 4);
}

#[test]
fn a_short_text_of_many_maps_is_not_parsed() {
    let maps = format!("[[[{}0]]]", r#"{"":0},"#.repeat(30_000));
    let raw = |json: String| Raw::<Value>::new(&json).unwrap();
    let heavy = raw(format!(r#"{{"metadata":{{}},"spec":{maps}}}"#));
    assert!(matches!(heavy.parse(), Err(Unreadable::TooLarge(_))));
    let quoted = raw(json!({"metadata": {}, "spec": maps}).to_string());
    assert!(quoted.parse().is_ok());
    let managed = raw(format!(
        r#"{{"metadata":{{"managedFields":[{{"fieldsV1":{maps}}}]}}}}"#
    ));
    assert!(managed.weight() < 1000);
    assert_eq!(
        managed.parse().unwrap(),
        json!({"metadata": {"managedFields": [{"fieldsV1": null}]}})
    );
}

#[test]
fn only_values_nested_too_deep_are_cut() {
    let object = |inner: &str| {
        let (open, close) = ("[".repeat(99), "]".repeat(99));
        format!(r#"{{"metadata":{{}},"spec":{open}"x{{",{inner},2{close}}}"#)
    };
    let deep = object(&("[".repeat(5000) + &"]".repeat(5000)));
    let parsed: Value = Raw::new(&deep).unwrap().parse().unwrap();
    assert_eq!(parsed.to_string(), object("null"));
}

#[tokio::test(start_paused = true)]
async fn a_watch_resumes_and_lists_again_when_expired() {
    let (api, queries) = server(|number| match number {
        1 => (
            200,
            [event("ADDED", &unreadable()) + &event("BOOKMARK", &map("8", ""))],
        ),
        2 => (503, [String::new()]),
        3 => (
            200,
            [event("DELETED", &map("9", "")) + &event("ERROR", &json!({"code": 410}))],
        ),
        _ => (200, [page(&[map("1", "")], "")]),
    });
    let events = watch(api, ListParams::default().labels("a"), LONGEST).map(|event| match event {
        Ok(Event::Init) => "(".into(),
        Ok(Event::InitDone) => ")".into(),
        Ok(Event::InitApply(map) | Event::Apply(map)) => format!("+{map}"),
        Ok(Event::Delete(map)) => format!("-{map}"),
        Err(_) => "!".into(),
    });
    assert_eq!(
        events.take(10).collect::<String>().await,
        "(+1)+odd!-9!(+1)"
    );
    for (query, version) in queries.lock().unwrap()[1..].iter().zip([7, 8, 8]) {
        assert!(
            query.contains(&format!("resourceVersion={version}")),
            "{query}"
        );
        assert!(query.contains("labelSelector=a"), "{query}");
    }
}

#[tokio::test(start_paused = true)]
async fn forbidden_lists_and_empty_watches_back_off() {
    let hour = Duration::from_secs(3600);
    let forbidden = || server(|_| (403, [String::new()]));
    let empty = server(|number| (200, (number == 0).then(|| page(&[], ""))));
    for (api, queries) in [forbidden(), empty] {
        let _ = timeout(hour, watch(api, ListParams::default(), LONGEST).count()).await;
        assert!((120..400).contains(&queries.lock().unwrap().len()));
    }
    let (api, queries) = forbidden();
    let control = watcher::watcher(api, watcher::Config::default()).default_backoff();
    let _ = timeout(hour, control.count()).await;
    assert!(queries.lock().unwrap().len() > 2000);
}

/// A server without objects, which ends each watch after this many seconds of silence.
fn quiet_server(watch_seconds: u64) -> (Client, Queries) {
    let queries = Queries::default();
    let seen = Arc::clone(&queries);
    let service = tower::service_fn(move |request: Request<Body>| {
        seen.lock().unwrap().push(request.uri().to_string());
        let (seconds, text) = if crate::is_watch(request.uri()) {
            (watch_seconds, String::new())
        } else {
            (0, page(&[], ""))
        };
        let body = stream::once(async move {
            tokio::time::sleep(Duration::from_secs(seconds)).await;
            frame(text)
        });
        std::future::ready(Response::builder().body(StreamBody::new(body.boxed())))
    });
    (Client::new(service, "n"), queries)
}

#[tokio::test(start_paused = true)]
async fn a_watch_that_ends_on_time_is_renewed_at_once() {
    let (client, queries) = quiet_server(80);
    let api = Api::<ConfigMap>::default_namespaced(client);
    // Errors may cause longer pauses than a watch lasts.
    let events = watch(api, ListParams::default(), Duration::from_secs(300));
    let _ = timeout(Duration::from_secs(2390), events.count()).await;
    assert_eq!(queries.lock().unwrap().len(), 1 + 30);
}

#[tokio::test(start_paused = true)]
async fn a_quiet_watch_is_renewed_without_an_error() {
    let (client, queries) = quiet_server(3600);
    let api = Api::<ConfigMap>::default_namespaced(crate::wrap(client));
    let events = watch(api.clone(), ListParams::default(), LONGEST);
    let end = tokio::time::sleep(Duration::from_secs(899));
    let events: Vec<_> = events.take_until(end).collect().await;
    assert!(matches!(events[..], [Ok(Event::Init), Ok(Event::InitDone)]));
    assert_eq!(queries.lock().unwrap().len(), 1 + 10);
    // The control: this client does fail a watch that is not renewed.
    let unrenewed = api.watch(&WatchParams::default(), "7").await.unwrap();
    assert!(unrenewed.boxed().next().await.unwrap().is_err());
}

#[tokio::test(start_paused = true)]
async fn an_outage_has_many_attempts_and_few_errors() {
    let attempts = Arc::new(Mutex::new(0));
    let counted = Arc::clone(&attempts);
    let refuse = tower::service_fn(move |_: Request<Body>| {
        *counted.lock().unwrap() += 1;
        let refused = std::io::Error::from(std::io::ErrorKind::ConnectionRefused);
        std::future::ready(Err::<Response<Body>, _>(refused))
    });
    let api = Api::<ConfigMap>::all(Client::new(refuse, "shop"));
    let events = watch(api, ListParams::default(), LONGEST);
    let events: Vec<_> = events
        .take_until(tokio::time::sleep(LONGEST * 3 / 2))
        .collect()
        .await;
    assert_eq!(events.iter().filter(|event| event.is_err()).count(), 2);
    assert!(*attempts.lock().unwrap() > 90);
}

fn overloaded(seconds: u32) -> Value {
    json!({"code": 429, "details": {"retryAfterSeconds": seconds}})
}

#[tokio::test(start_paused = true)]
async fn a_watch_waits_as_long_as_asked() {
    for rejected in ["list", "watch", "event"] {
        // Without a wait, as the control, the back-off alone decides.
        for (seconds, expected) in [(40, 3..=3), (u32::MAX, 2..=2), (0, 50..=1000)] {
            let lists = usize::from(rejected != "list");
            let (api, queries) = server(move |number| match rejected {
                _ if number < lists => (200, [page(&[], "")]),
                "event" => (200, [event("ERROR", &overloaded(seconds))]),
                _ => (429, [overloaded(seconds).to_string()]),
            });
            let events = watch(api, ListParams::default(), Duration::from_secs(1));
            let _ = timeout(Duration::from_secs(100), events.count()).await;
            let sent = queries.lock().unwrap().len() - lists;
            assert!(expected.contains(&sent), "{rejected}, {seconds} s: {sent}");
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_patient_list_waits_beyond_its_limit() {
    let (api, _) = server(|number| match number {
        0 => (429, [overloaded(32).to_string()]),
        _ => (200, [page(&[], "")]),
    });
    let (all, began) = (ListParams::default(), tokio::time::Instant::now());
    list_patiently(&api, &all, Duration::from_secs(2), drop)
        .await
        .unwrap();
    assert_eq!(began.elapsed().as_secs(), 32);
}

#[tokio::test]
async fn a_patient_list_survives_an_expired_token() {
    for (token, from) in [("newer", 2), ("", 0)] {
        let maps = ["a", "b", "c"].map(|name| map(name, ""));
        let (api, queries) = server(move |number| match number % 3 {
            0 => (200, [page(&maps[..2], "old")]),
            1 => (
                410,
                [json!({"code": 410, "metadata": {"continue": token}}).to_string()],
            ),
            _ => (200, [page(&maps[from..], "")]),
        });
        let (all, mut names) = (ListParams::default(), Vec::new());
        let each = |map: Raw<ConfigMap>| names.push(map.to_string());
        list_patiently(&api, &all, LONGEST, each).await.unwrap();
        assert_eq!(names, ["a", "b", "c"]);
        let third = queries.lock().unwrap()[2].clone();
        assert_eq!(third.split("continue=").nth(1).unwrap_or_default(), token);
        assert!(
            texts(&api).await.is_err(),
            "a list to watch from must be one snapshot"
        );
    }
}

#[tokio::test]
async fn a_list_that_always_expires_ends() {
    let (api, _) = server(|number| match number % 2 {
        0 => (200, [page(&[map("a", "")], "old")]),
        _ => (410, [json!({"code": 410}).to_string()]),
    });
    let listed = list_patiently(&api, &ListParams::default(), LONGEST, drop).await;
    assert_eq!(listed.unwrap_err().code(), Some(410));
}
