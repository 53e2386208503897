//! Random requests about a few objects, so that they conflict, and break each other's rules.

use http::Method;
use quorate_coordination::Random;
use quorate_crds::names;
use quorate_sim_api_server::{Kind, Request, User};
use serde_json::{Value, json};

pub const KINDS: [&str; 9] = [
    "ConfigMap",
    "Secret",
    "Lease",
    "Acceptor",
    "ConfigReplica",
    "DistributedConfig",
    "DistributedCounter",
    "DistributedQueue",
    "QueueItem",
];

pub const SELECTORS: [&str; 8] = [
    "",
    "labelSelector=team%3Da",
    "labelSelector=team!%3Da",
    "labelSelector=!team",
    "labelSelector=team,team+notin+(b,c)",
    "fieldSelector=metadata.name%3Dx",
    "fieldSelector=type!%3DOpaque",
    "fieldSelector=status.state%3DReady",
];

pub struct Dice(pub Random);

impl Dice {
    pub fn pick<T: Clone>(&self, among: &[T]) -> T {
        among[usize::try_from(self.0.bits() % among.len() as u64).unwrap()].clone()
    }

    /// Returns a request. `versions` are those that the object has had.
    pub fn request(&self, kind: &str, name: &str, versions: &[Value]) -> Request {
        let (mut first, changes) = samples(kind);
        first["metadata"] = json!({"name": name});
        first["kind"] = kind.into();
        first["apiVersion"] = Kind::named(kind).api_version.as_str().into();
        let age = self.pick(&[0, 0, 0, 0, 0, 0, 1, 4]);
        let mut base = versions.iter().rev().nth(age).unwrap_or(&first).clone();
        let metadata = base["metadata"].as_object_mut().unwrap();
        metadata.remove(self.pick(&["uid", "resourceVersion", "", "", "", "", "", ""]));
        let mut preconditions = metadata.clone();
        preconditions.retain(|key, _| key == "uid" || key == "resourceVersion");
        let mut change = match self.pick(&[0, 1, 2, 2, 2, 2, 2, 2]) {
            0 => {
                json!({"metadata": {"labels": {"team": self.pick(&[Some("a"), Some("b"), None])}}})
            }
            1 => {
                json!({"metadata": {"annotations": {names::FENCING_TOKEN: self.pick(&[Some("9"), Some("10"), Some("x"), None])}}})
            }
            _ => self.pick(changes.as_array().unwrap()),
        };
        let collection = Kind::named(kind).path("default");
        let object = format!("{collection}/{name}");
        let below = if change["status"].is_null() {
            ""
        } else {
            self.pick(&["/status", "/status", "/status", ""])
        };
        json_patch::merge(&mut first, &change);
        json_patch::merge(&mut base, &change);
        let (method, uri, body) = match self.0.bits() % 20 {
            0..=2 => (
                Method::POST,
                collection + self.pick(&["", "", "", "?dryRun=All"]),
                first,
            ),
            3..=10 => (Method::PUT, object + below, base),
            11..=15 => {
                json_patch::merge(&mut change["metadata"], &preconditions.into());
                (Method::PATCH, object + below, change)
            }
            16 => (
                Method::DELETE,
                object,
                json!({"preconditions": preconditions}),
            ),
            17 => (Method::GET, object, Value::Null),
            _ => {
                let query = [self.pick(&SELECTORS), self.pick(&["", "limit=1"])].join("&");
                (Method::GET, format!("{collection}?{query}"), Value::Null)
            }
        };
        let pod_uid = self.pick(&[None, Some("p".to_owned())]);
        Request {
            metadata_only: method == Method::GET && self.pick(&[false, true]),
            method,
            uri,
            body,
            user: User {
                name: "somebody".to_owned(),
                pod_uid,
            },
        }
    }
}

/// Returns a valid object, and merge patches of which some are invalid in some states.
fn samples(kind: &str) -> (Value, Value) {
    const TIME: &str = "2027-01-15T08:00:00.000000Z";
    let ballot = |round, proposer| json!({"round": round, "proposer": proposer});
    let annotated = |name: &str, value| json!({"metadata": {"annotations": {name: value}}});
    let counted = |value, more: Value| {
        let mut status = json!({"value": value, "keys": {}, "writers": {}});
        json_patch::merge(&mut status, &more);
        json!({"status": status})
    };
    let writer = |sequence| json!({"writers": {"w": format!("{sequence:019} 0 - - 0 late 2027-01-15T08:00:00Z w")}});
    let claimed = |attempts, receipt| {
        json!({"status": {
            "state": "Claimed", "attempts": attempts, "receipt": receipt,
            "claimedBy": "c", "visibilitySeconds": 5,
        }})
    };
    match kind {
        "ConfigMap" => (
            json!({}),
            json!([{"data": {"a": "1"}}, {"data": {"a": null}}, {"immutable": true}]),
        ),
        "Secret" => (
            json!({}),
            json!([
                {"data": {"a": "e30="}}, {"data": null}, {"immutable": true}, {"type": "a.io/b"},
            ]),
        ),
        "Lease" => (
            json!({"spec": {}}),
            json!([
                {"spec": {"holderIdentity": "a"}}, {"spec": {"holderIdentity": null}},
                annotated(names::LOCK, Some("1")), annotated(names::LOCK, Some("2")),
                annotated(names::WRITER, Some("p")), annotated(names::WRITER, None),
                annotated(names::REDLOCK, Some("1")), annotated(names::REDLOCK, None),
            ]),
        ),
        "Acceptor" => (
            json!({"spec": {"epoch": 1, "members": {"a": "u"}, "promised": ballot(1, "a")}}),
            json!([
                {"spec": {"promised": ballot(2, "a")}}, {"spec": {"promised": ballot(2, "b")}},
                {"spec": {"accepted": {"ballot": ballot(1, "a"), "value": "1"}}},
                {"spec": {"accepted": {"ballot": ballot(2, "b"), "value": "1"}}},
                {"spec": {"accepted": {"value": "2"}}}, {"spec": {"accepted": null}},
                {"spec": {"epoch": 0}}, {"spec": {"epoch": 2, "promised": ballot(1, "a")}},
                {"spec": {"members": {"b": "v"}}}, {"spec": {"firstMembers": {"a": "u"}}},
            ]),
        ),
        "ConfigReplica" => (
            json!({"spec": {"config": "c", "pod": "p", "podUID": "u", "state": "Staged", "since": TIME}}),
            json!([
                {"spec": {"state": "Applied"}}, {"spec": {"state": "New"}}, {"spec": {"pod": "q"}},
                {"spec": {"unknown": 1}}, {"spec": {"revision": 2}}, {"spec": {"config": ""}},
            ]),
        ),
        "DistributedConfig" => (
            json!({"spec": {"layers": [{"name": "a", "inline": {"b": {}}}], "files": [{"path": "a"}]}}),
            json!([
                {"spec": {"rollout": {"strategy": "Quorum", "quorum": 2}}},
                {"spec": {"rollout": {"maxRejected": "5%"}}}, {"spec": {"rollout": null}},
                {"spec": {"selector": {"matchLabels": {"a": "b"}}}},
                {"spec": {"files": [{"path": "a/../b"}]}}, {"spec": {"layers": [{"name": "a"}]}},
                {"spec": {"freshness": {"maxAge": "2s"}}}, {"spec": {"freshness": {"maxAge": "1m"}}},
                {"spec": {"suspend": true}, "status": {"revision": 1}}, {"status": {"phase": "No"}},
            ]),
        ),
        "DistributedCounter" => (
            json!({"spec": {}}),
            json!([
                {"spec": {"max": 1}}, {"spec": {"initial": 1}},
                counted(1, json!({"lamport": 2})), counted(2, json!({"lamport": 1})),
                counted(0, writer(0)), counted(1, writer(1)),
                counted(1, json!({"lastWrite": {"at": TIME, "by": "p", "uid": "p"}})),
            ]),
        ),
        "DistributedQueue" => (
            json!({"spec": {}}),
            json!([
                {"spec": {"keepDead": "1m59s"}}, {"spec": {"keepDead": "1m60s"}},
                {"spec": {"visibilityTimeout": "13h"}}, {"spec": {"maxAttempts": 0}},
                {"status": {"sequence": 1}}, {"status": {"sequence": 2}},
            ]),
        ),
        _ => (
            json!({"spec": {"queue": "q", "operation": "o", "sequence": 1, "payload": ""}}),
            json!([
                claimed(1, "1-a"), claimed(1, "1-b"), claimed(2, "2-a"), claimed(2, "1-a"),
                {"status": {"extensions": 1}}, {"status": {"state": "Acknowledged"}},
                {"status": {"state": "Ready", "receipt": null}},
                {"status": {"state": "Dead", "receipt": null}}, {"spec": {"payload": "other"}},
            ]),
        ),
    }
}
