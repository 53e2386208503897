//! What a pod can do to the votes of other pods and other configs.

use quorate_harness::test_env::TestEnv;
use serde_json::{Value, json};

use super::{
    REPORTER, UNSERVED, as_somebody, assert_denied, grant_in, pod_of, replica, shared, token,
};

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_takes_no_name_and_vetoes_no_other_config() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let attempts = |namespace: &str| {
        let uid = pod_of(&env, namespace, ("voter", "voter"), &json!({}));
        let account = format!("--serviceaccount={namespace}:voter");
        grant_in(&env, namespace, ("voter", REPORTER), &[&account]);
        let pod = token(&env, namespace, "voter", Some(("voter", &uid)));
        let post = |object: &Value| {
            as_somebody(
                &env,
                &pod,
                &["-n", namespace, "create", "--dry-run=server"],
                object,
            )
        };
        let with = |field: &str, value: Value| {
            let mut report = replica("web", "voter", &uid);
            report["metadata"][field] = value;
            post(&report)
        };
        post(&replica("web", "voter", &uid)).unwrap();
        let pinned = |head: &str| {
            let mut report = replica(head, "voter", &uid);
            report["spec"]["features"] = json!(["pinned"]);
            post(&report)
        };
        pinned("web.quorate").unwrap();
        let victim = replica("web", "victim", "4711");
        [
            (
                "must be named",
                with("name", victim["metadata"]["name"].clone()),
            ),
            (
                "must be named",
                with("labels", json!({"quorate.io/config": "db"})),
            ),
            ("must be named", with("labels", json!({}))),
            (
                "no finalizers",
                with("finalizers", json!(["example.com/stay"])),
            ),
            ("may not watch", post(&replica("db", "voter", &uid))),
            ("may not watch", pinned("db.quorate")),
            ("may not watch", pinned("web")),
            (
                "may not watch",
                post(&replica("web.quorate", "voter", &uid)),
            ),
        ]
    };
    for (expected, attempt) in attempts(&env.namespace) {
        let message = assert_denied("replica-identity", attempt);
        assert!(message.contains(expected), "{message}");
    }
    for (what, attempt) in attempts(UNSERVED) {
        assert_eq!(attempt, Ok(()), "{what}");
    }
}
