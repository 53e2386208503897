//! Who can choose the members of a ClusterQuorum, and what a member can do.

use quorate_harness::{helm, members::cluster_quorum, test_env::TestEnv};
use serde_json::{Value, json};

use super::{UNSERVED, assert_denied, create, grant_in, shared};

/// Returns a ClusterQuorum of this cluster alone.
pub fn of_one(name: &str) -> Value {
    cluster_quorum(name, &json!([{"name": "here", "self": true}]))
}

#[tokio::test(flavor = "multi_thread")]
async fn choosing_members_needs_the_right_to_decide() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rights = "{apiGroups: [quorate.io], resources: [clusterquorums], verbs: ['*']}";
    let attempts = |namespace: &str, user: &str| {
        let options = ["--as", user, "--dry-run=server"];
        let kubectl = |arguments: &[&str]| {
            let result = cluster.kubectl(&[&["-n", namespace], arguments, &options].concat());
            result.map(drop).map_err(|error| error.to_string())
        };
        let rewired = r#"-p={"spec":{"members":[{"name":"other","self":true}]}}"#;
        [
            create(&env, namespace, &options, &of_one("new")),
            kubectl(&["patch", "clusterquorum", "world", "--type=merge", rewired]),
            kubectl(&["delete", "clusterquorum", "world"]),
        ]
    };
    let deciding =
        format!("{rights}, {{apiGroups: [quorate.io], resources: [acceptors], verbs: [decide]}}");
    grant_in(
        &env,
        &env.namespace,
        ("decider", &deciding),
        &["--user=decider"],
    );
    for namespace in [&env.namespace, UNSERVED] {
        grant_in(&env, namespace, ("rewirer", rights), &["--user=rewirer"]);
        create(&env, namespace, &[], &of_one("world")).unwrap();
    }
    for attempt in attempts(&env.namespace, "rewirer") {
        assert_denied("clusterquorums", attempt);
    }
    assert_eq!(attempts(UNSERVED, "rewirer"), [Ok(()), Ok(()), Ok(())]);
    assert_eq!(
        attempts(&env.namespace, "decider"),
        [Ok(()), Ok(()), Ok(())]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_member_gets_no_token_of_a_service_account() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    helm::apply(cluster, &["users-clusterquorums"], &[]).unwrap();
    let token = json!({"apiVersion": "v1", "kind": "Secret", "type": "kubernetes.io/service-account-token",
        "metadata": {"name": "stolen", "annotations": {"kubernetes.io/service-account.name": "default"}}});
    let attempt = |namespace: &str| {
        let bind = [
            "create",
            "rolebinding",
            "member",
            "--clusterrole=quorate-members",
            "--user=member",
            "-n",
            namespace,
        ];
        cluster.kubectl(&bind).unwrap();
        create(
            &env,
            namespace,
            &["--as=member", "--dry-run=server"],
            &token,
        )
    };
    assert_denied("member-tokens", attempt(&env.namespace));
    attempt(UNSERVED).unwrap();
    // An administrator has the verb `decide` too.
    create(&env, &env.namespace, &["--dry-run=server"], &token).unwrap();
}
