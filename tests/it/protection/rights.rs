//! Protection gives nobody a right beyond its purpose: neither the operator nor a config's writer.

use quorate_harness::wait::wait_for;
use serde_json::{Value, json};

use super::{fixture, name_of, new_pod, reads, report, running, with_sources, workload};

const OPERATOR: &str = "--as=system:serviceaccount:quorate-system:quorate-operator";

#[track_caller]
fn assert_denied(policy: &str, attempt: Result<impl Sized, impl ToString>) {
    let message = attempt.err().expect("it went through").to_string();
    assert!(
        message.contains(&format!("'quorate-{policy}'")),
        "{message}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_has_only_what_protection_needs() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let pod = running(&env).await;
    let mut plain = workload("Deployment", "plain");
    plain["metadata"]["annotations"] = Value::Null;
    env.apply(&plain.to_string());
    let run = |line: &[&str]| env.kubectl(&[line, &[OPERATOR, "--dry-run=server"]].concat());
    let create = |object: &Value| {
        let file = env.path("object.json").display().to_string();
        std::fs::write(&file, object.to_string()).unwrap();
        run(&["create", "-f", &file])
    };

    let wait = r#"{"spec": {"minReadySeconds": 9}}"#;
    run(&["patch", "deployment/web", "-p", wait]).unwrap();
    assert_denied("restarts", run(&["patch", "deployment/plain", "-p", wait]));
    assert_denied(
        "restarts",
        run(&[
            "patch",
            "deployment/web",
            "-p",
            r#"{"spec": {"replicas": 0}}"#,
        ]),
    );

    let pace = |name, share: &str| {
        let patch = json!({"spec": {"strategy": {"rollingUpdate": {"maxUnavailable": share}}}});
        run(&["patch", name, "-p", &patch.to_string()])
    };
    pace("deployment/web", "9%").unwrap();
    assert_denied("restarts", pace("deployment/web", "100%"));
    assert_denied("restarts", pace("deployment/plain", "9%"));
    let counts =
        r#"{"spec": {"strategy": {"rollingUpdate": {"maxSurge": 1, "maxUnavailable": 0}}}}"#;
    env.kubectl(&["patch", "deployment/web", "-p", counts])
        .unwrap();
    run(&["patch", "deployment/web", "-p", wait]).unwrap();
    assert_denied("restarts", pace("deployment/web", "25%"));
    let recreate = r#"{"spec": {"strategy": {"type": "Recreate", "rollingUpdate": null}}}"#;
    assert_denied(
        "restarts",
        run(&["patch", "deployment/web", "-p", recreate]),
    );

    let status = |name, patch| run(&["patch", name, "--subresource=status", "-p", patch]);
    let verdict =
        r#"{"status": {"conditions": [{"type": "quorate.io/Accepted", "status": "False"}]}}"#;
    status("deployment/web", verdict).unwrap();
    assert_denied("verdicts", status("deployment/plain", verdict));
    for other in [
        r#"{"status": {"conditions": [{"type": "Available", "status": "Unknown"}]}}"#,
        r#"{"status": {"observedGeneration": 99}}"#,
        r#"{"metadata": {"annotations": {"other": "1"}}}"#,
    ] {
        assert_denied("verdicts", status("deployment/web", other));
    }

    let fill = |spec: &str| {
        run(&[
            "patch",
            "dcfg/deployment-web",
            "--type=merge",
            "-p",
            &format!(r#"{{"spec": {spec}}}"#),
        ])
    };
    fill(r#"{"rollout": {"gates": [{"name": "a", "http": {"port": 80}}]}}"#).unwrap();
    for other in [
        r#"{"rollout": {"gates": [{"name": "a", "http": {"url": "http://a.example/"}}]}}"#,
        r#"{"workload": {"name": "plain"}}"#,
        r#"{"pin": {"revision": 1}}"#,
    ] {
        assert_denied("protection", fill(other));
    }

    let unprotected = new_pod(&env, "plain", &[]).await;
    assert_denied("protection", run(&["delete", "pod", name_of(&unprotected)]));
    assert_denied("protection", run(&["delete", "pod", name_of(&pod)]));
    report(&env, &pod, false);
    run(&["delete", "pod", name_of(&pod)]).unwrap();

    let stored = env.get("dcfg", "deployment-web");
    let mut config = json!({"apiVersion": stored["apiVersion"], "kind": stored["kind"], "spec": stored["spec"],
        "metadata": {"name": "another", "ownerReferences": stored["metadata"]["ownerReferences"]}});
    create(&config).unwrap();
    config["spec"] = json!({"filesFrom": [{"secretRef": {"name": "web"}}]});
    assert_denied("protection", create(&config));
    env.apply(&config.to_string());
    assert_denied("protection", run(&["delete", "dcfg", "another"]));

    let stored = env.get("secret", &reads(&env, &pod).0);
    let copy = json!({"apiVersion": "v1", "kind": "Secret", "immutable": true, "metadata": {"name": "other.q-0123456789",
        "labels": stored["metadata"]["labels"], "ownerReferences": stored["metadata"]["ownerReferences"]}});
    create(&copy).unwrap();
    for (pointer, value) in [
        ("/metadata/name", json!("other")),
        (
            "/metadata/labels",
            json!({"app.kubernetes.io/managed-by": "quorate"}),
        ),
        ("/immutable", json!(false)),
    ] {
        let mut other = copy.clone();
        *other.pointer_mut(pointer).unwrap() = value;
        assert_denied("operator", create(&other));
    }
    assert_denied("operator", run(&["delete", "secret", "web"]));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_writer_of_spec_workload_needs_its_rights() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let config = env.config("web", "{workload: {kind: Deployment, name: web}}");
    for (number, (right, error)) in [
        (
            "--verb=create,get --resource=distributedconfigs",
            Some("a workload that you may not patch"),
        ),
        (
            "--verb=patch --resource=deployments --resource-name=web",
            Some("can read any Secret"),
        ),
        ("--verb=get --resource=secrets", None),
    ]
    .into_iter()
    .enumerate()
    {
        for line in [
            format!("create role r{number} {right}"),
            format!("create rolebinding r{number} --role=r{number} --user=dev"),
        ] {
            env.kubectl(&line.split(' ').collect::<Vec<_>>()).unwrap();
        }
        // A grant applies with a delay, but what a policy must deny may not pass even once.
        let answered = wait_for(right, || async {
            match (
                env.kubectl_apply(&["--as=dev", "--dry-run=server"], &config),
                error,
            ) {
                (Ok(()), None) => Ok(()),
                (Ok(()), Some(error)) => panic!("it passed without {error:?}"),
                (Err(message), Some(error)) if message.contains(error) => Ok(()),
                (other, _) => Err(format!("{other:?}")),
            }
        });
        answered.await.unwrap();
    }
}
