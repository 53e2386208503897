//! What the status says while runs fail or hang, in virtual time.

use quorate_testing::api_server::Fault;
use serde_json::json;

use crate::support::shop::{Shop, pass};

/// The calls of a run, and the faults that any of them can meet, each with a word of its report.
const CALLS: [(&str, &str); 4] = [
    ("get m", "reading"),
    ("put web.quorate", "Secrets"),
    ("list pods", "pods"),
    ("post events", "events"),
];
const FAULTS: [(Fault, &str); 3] = [
    (Fault::Status(500), "(500)"),
    (Fault::Status(429), "(429)"),
    (Fault::Refused, "refused"),
];

#[tokio::test(start_paused = true)]
async fn a_failing_run_is_reported_within_ten_seconds() {
    let hanging = CALLS.map(|(call, step)| (call, Fault::Ignored, step));
    let failing = CALLS.into_iter().zip(FAULTS);
    let failing = failing.map(|((call, _), (fault, cause))| (call, fault, cause));
    let rejections = [
        ("put web.quorate", Fault::Status(409), "another writer"),
        ("list pods", Fault::Status(403), "ReadDenied"),
    ];
    are_reported(failing.chain(hanging).chain(rejections)).await;
}

#[tokio::test(start_paused = true)]
#[ignore = "the nightly tests combine each call with each fault"]
async fn each_fault_of_each_call_is_reported() {
    for (call, _) in CALLS {
        are_reported(FAULTS.map(|(fault, cause)| (call, fault, cause))).await;
    }
}

async fn are_reported(cases: impl IntoIterator<Item = (&'static str, Fault, &'static str)>) {
    for (name, fault, cause) in cases {
        println!("{name}: {fault:?}");
        let shop = Shop::new();
        let _operator = shop.operator().await;
        pass(60).await;
        shop.api
            .inject_faults(move |call| (call.name == name).then_some(fault));
        let layers = json!([{"name": "a", "inline": {"x": 2}}, {"name": "m", "configMapRef": {"name": "m", "optional": true}}]);
        shop.change("web", |spec| spec["layers"] = layers).await;
        pass(7).await;
        shop.shows("Ready", "Unknown ");
        shop.shows("Ready", cause);
        assert_eq!(shop.status("web")["observedGeneration"], 1);

        pass(60).await;
        let writes = || {
            shop.api
                .log()
                .iter()
                .filter(|call| *call == "put web")
                .count()
        };
        let before = writes();
        pass(120).await;
        assert_eq!(writes(), before, "the status flaps");

        shop.api.inject_faults(|_| None);
        pass(60).await;
        shop.shows("Ready", "True Published");
        assert_eq!(shop.status("web")["revision"], 2);
        assert_eq!(shop.status("web")["observedGeneration"], 2);
    }
}

#[tokio::test(start_paused = true)]
async fn a_single_failure_is_not_reported() {
    let shop = Shop::new();
    let mut fault = Some(Fault::Status(500));
    shop.api
        .inject_faults(move |call| fault.take_if(|_| call.name == "get web.quorate"));
    let _operator = shop.operator().await;
    shop.shows("Ready", "True");
    assert_eq!(shop.api.calls("put web"), 1);
}

#[tokio::test(start_paused = true)]
async fn a_status_that_always_conflicts_backs_off() {
    let shop = Shop::new();
    shop.api
        .inject_faults(|call| call.path.ends_with("/status").then_some(Fault::Status(409)));
    let _operator = shop.operator().await;
    pass(300).await;
    let writes = shop.api.calls("put web");
    assert!(writes < 20, "{writes} writes in five minutes");
    shop.api.inject_faults(|_| None);
    pass(35).await;
    shop.shows("Ready", "True");
}
