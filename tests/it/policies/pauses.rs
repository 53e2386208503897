//! Who can pass a pause step. The plugin's tests have the whole rollout, but only on the newest
//! version of Kubernetes.

use quorate_harness::test_env::TestEnv;

use super::{assert_denied, grant, shared};

#[tokio::test(flavor = "multi_thread")]
async fn passing_a_pause_needs_the_verb_resume() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rights = "{apiGroups: [quorate.io], resources: [distributedconfigs], verbs: [get, patch]}";
    grant(&env, "editor", rights, &["--user=editor"]);
    env.apply(&env.config(
        "web",
        "{layers: [{name: a, inline: {x: 1}}], files: [{path: f.yaml}], selector: {matchLabels: {app: web}}, \
         rollout: {strategy: Canary, steps: [{pods: 1}, {pause: {}}]}}",
    ));
    let patch = |user, patch| {
        env.kubectl(&[
            "patch",
            "dcfg/web",
            "--dry-run=server",
            "--type=merge",
            user,
            "-p",
            patch,
        ])
    };
    patch("--as=editor", r#"{"spec": {"suspend": true}}"#).unwrap();
    for change in [
        r#"{"metadata": {"annotations": {"quorate.io/resume": "2"}}}"#,
        r#"{"metadata": {"annotations": {"quorate.io/undo": "2/a"}}}"#,
        r#"{"spec": {"rollout": null}}"#,
        r#"{"spec": {"selector": {"matchLabels": {"n": "6"}}}}"#,
        r#"{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "a"}]}}"#,
    ] {
        assert_denied("pauses", patch("--as=editor", change));
        patch("--as=", change).unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn passing_a_transition_needs_the_verb_resume() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let rights = "{apiGroups: [quorate.io], resources: [distributedconfigs], verbs: [get, patch]}";
    grant(&env, "editors", rights, &["--user=editor", "--user=blind"]);
    grant(
        &env,
        "head",
        "{apiGroups: [''], resources: [secrets], verbs: [get]}",
        &["--user=editor"],
    );
    env.apply(&env.config("web", "{layers: [{name: a, inline: {}}], files: [{path: f.yaml}], validation: {transitions: [{rule: 'false'}]}}"));
    let patch = |user, patch| {
        env.kubectl(&[
            "patch",
            "dcfg/web",
            "--dry-run=server",
            "--type=merge",
            user,
            "-p",
            patch,
        ])
    };
    // A rule could reveal the published files bit by bit.
    let added =
        r#"{"spec": {"validation": {"transitions": [{"rule": "false"}, {"rule": "true"}]}}}"#;
    assert_denied("references", patch("--as=blind", added));
    patch("--as=editor", added).unwrap();
    for change in [
        r#"{"metadata": {"annotations": {"quorate.io/allow": "a..b"}}}"#,
        r#"{"spec": {"validation": null}}"#,
        r#"{"spec": {"validation": {"transitions": [{"rule": "true"}]}}}"#,
        r#"{"spec": {"pin": {"revision": 1}}}"#,
        r#"{"metadata": {"ownerReferences": [{"apiVersion": "v1", "kind": "Pod", "name": "a", "uid": "a"}]}}"#,
    ] {
        assert_denied("transitions", patch("--as=editor", change));
        patch("--as=", change).unwrap();
    }
}
