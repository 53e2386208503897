use serde_json::{Value, from_value, json};

use super::*;

const TIME: &str = "2026-01-01T00:00:00Z";

fn writer() -> DistributedConfig {
    let outputs = json!([{"kind": "Secret", "name": "merged", "files": [{"path": "a"}]}]);
    let config =
        json!({"metadata": {"namespace": "shop", "name": "app"}, "spec": {"outputs": outputs}});
    from_value(config).unwrap()
}

fn change(source: &str, outcome: &str) -> Value {
    json!({"time": TIME, "outcome": outcome, "sources": [{"name": source}]})
}

/// Revision 2 is written as version 10, and a workload with this state and change has seen that.
fn delivery(state: &str, change: &Value, more: &Value) -> Delivery {
    let account = json!({"state": state, "since": TIME, "summary": "", "serving": "", "desired": 1, "change": change});
    let mut status = json!({"account": account, "observedSources": {"Secret shop/merged": "10"}});
    json_patch::merge(&mut status, more);
    let reader = json!({
        "metadata": {"namespace": "shop", "name": "deployment-web"},
        "spec": {"workload": {"kind": "Deployment", "name": "web"}}, "status": status,
    });
    let mapping = writer().spec.outputs[0].mapping();
    let output = json!({"kind": "Secret", "name": "merged", "revision": 2, "mapping": mapping});
    let mut delivery = Delivery::default();
    delivery.outputs.push(from_value(output).unwrap());
    (delivery.output_versions).insert(source_of(&delivery.outputs[0]), "10".into());
    (delivery.output_readers).push(Arc::new(from_value(reader).unwrap()));
    delivery
}

fn standing(delivery: &Delivery, revision: i64) -> Option<Standing> {
    Verdict::of(&writer(), delivery, revision).map(|verdict| verdict.standing)
}

#[test]
fn only_a_verdict_on_the_output_counts() {
    use Standing::{AwaitsPerson, Done, Failing, Held, Passed, RolledBack, Trying, Unseen};
    let (own, other, plain) = ("secret/merged", "configmap/other", json!({}));
    let behind = json!({"observedSources": {"Secret shop/merged": "9"}});
    let paused = json!({"account": {"next": "resume it"}});
    let late = json!({"account": {"next": "look at the Job", "late": true}});
    let lacking = json!({"waitingSources": ["Secret shop/merged"]});
    let history = json!({"history": [change(other, "Passed"), change(own, "TakenBack")]});
    let overtaken = json!({"waitingSources": ["Secret shop/merged"], "account": history});
    let corrected = json!({"account": history});
    let live = json!({"liveSources": {own: "chosen"}});
    let stalled = json!({"conditions": [
        {"type": "Stalled", "status": "True", "reason": "", "message": "", "lastTransitionTime": TIME},
    ]});
    for (state, source, outcome, more, expected) in [
        ("Stable", own, "Passed", &plain, Some(Passed)),
        ("Stable", own, "Passed", &behind, Some(Unseen)),
        ("Waiting", own, "Waiting", &plain, Some(Trying)),
        ("Waiting", own, "Waiting", &paused, Some(AwaitsPerson)),
        ("Waiting", own, "Waiting", &late, Some(Trying)),
        ("Trying", own, "Trying", &plain, Some(Trying)),
        ("RollingOut", own, "Passed", &plain, Some(Trying)),
        ("TakenBack", own, "TakenBack", &lacking, Some(RolledBack)),
        ("TakenBack", own, "TakenBack", &behind, Some(Unseen)),
        ("Failing", own, "TakenBack", &lacking, Some(Failing)),
        ("Held", own, "Held", &lacking, Some(Held)),
        ("Halted", own, "Halted", &plain, Some(Failing)),
        ("Stable", other, "Passed", &overtaken, Some(RolledBack)),
        ("Stable", other, "Passed", &corrected, Some(Done)),
        ("Trying", other, "Trying", &lacking, Some(Trying)),
        ("Halted", other, "Halted", &lacking, Some(AwaitsPerson)),
        // An outage, and the failure of something else.
        ("Failing", own, "Passed", &plain, Some(Passed)),
        ("TakenBack", other, "TakenBack", &plain, Some(Done)),
        // A run has failed.
        ("Unknown", other, "Passed", &plain, Some(Unseen)),
        ("Unknown", other, "Passed", &overtaken, Some(RolledBack)),
        // Nothing would end the wait for these.
        ("Unknown", own, "Trying", &stalled, None),
        ("Unprotected", own, "Trying", &behind, None),
        ("Stable", own, "Passed", &live, None),
    ] {
        let delivery = delivery(state, &change(source, outcome), more);
        assert_eq!(
            standing(&delivery, 2),
            expected,
            "{state} {source} {outcome} {more}"
        );
    }
}

#[test]
fn another_try_of_a_bad_output_is_no_recovery() {
    let mut tried = change("secret/merged", "Trying");
    for (earlier, is_ready) in [(json!([]), true), (json!(["TakenBack"]), false)] {
        tried["earlierOutcomes"] = earlier;
        let published = ConditionSet {
            ready: Some(true),
            ..reconciling(Reason::Published, String::new())
        };
        let delivery = delivery("Trying", &tried, &json!({}));
        let shown = with_rejected_outputs(published, &writer(), &delivery, Some(2));
        assert_eq!((shown.ready, shown.stalled), (Some(is_ready), false));
    }
}

#[test]
fn an_unwritten_revision_has_no_verdict_yet() {
    let mut delivery = delivery("Stable", &change("secret/merged", "Passed"), &json!({}));
    assert_eq!(standing(&delivery, 3), Some(Standing::Unseen));
    delivery.outputs[0].message = Some("forbidden".into());
    assert_eq!(standing(&delivery, 3), Some(Standing::Passed));
}

#[test]
fn the_origin_of_an_output_is_the_object_behind_a_shared_config() {
    let source =
        json!({"name": "dcfg/defaults", "layer": "base", "origins": ["configmap/company"]});
    let change = json!({"time": TIME, "outcome": "Untried", "sources": [source], "to": {"template": "", "revision": 2}});
    let account = json!({"state": "Stable", "since": TIME, "summary": "", "serving": "", "desired": 0, "change": change});
    let mut writer = writer();
    writer.status = from_value(json!({"revision": 2, "account": account})).unwrap();
    assert_eq!(
        origin(&writer),
        "configmap/company (layer base of dcfg/app)"
    );
}
