//! A rotated password and refused pods end no halt, and replace no pod that serves.

use quorate_crds::names::COPIES_REFUSED;

use super::{releases::with_image, *};

#[tokio::test(flavor = "multi_thread")]
async fn the_old_version_of_a_halted_release_gets_a_new_password() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let first = running_as(&env, &with_image("good")).await;
    env.apply(&with_image("bad").to_string());
    let canary = new_pod(&env, "web", &[&first]).await;
    report(&env, &canary, false);
    env.reason("deployment-web", "PodsFailing").await;

    set_password(&env, "rotated");
    let lacking = |config: &Value| config["status"]["account"]["lackingSecrets"].clone();
    env.until("deployment-web", "the lack", |config| {
        lacking(config) == json!(["secret/web"])
    })
    .await;
    let next_canary = new_pod(&env, "web", &[&first, &canary]).await;
    assert_eq!(env.get("deployment", "web")["spec"]["minReadySeconds"], 570);
    assert_eq!(password(&env, &first), "made-up");

    report(&env, &first, false);
    let successor = new_pod(&env, "web", &[&first, &canary, &next_canary]).await;
    assert_eq!(successor["spec"]["containers"][0]["image"], "good");
    assert_eq!(password(&env, &successor), "rotated");
    assert_eq!(reads(&env, &successor), reads(&env, &first));
    env.until("deployment-web", "its end", |config| {
        lacking(config).is_null()
    })
    .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn only_a_refused_pod_goes_without_copies() {
    let fixture = fixture().await;
    for kind in ["Deployment", "StatefulSet"] {
        let env = with_sources(&fixture.cluster);
        let enforce = async |is_enforced: bool| {
            let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "secrets": [{"name": "web"}, {"name": "tls"}],
                "metadata": {"name": "web", "annotations": {"kubernetes.io/enforce-mountable-secrets": is_enforced.to_string()}}});
            env.apply(&account.to_string());
            let pod = json!({"spec": {"serviceAccountName": "web", "volumes": [{"name": "a", "secret": {"secretName": "other"}}]}});
            let probe = [
                "run",
                "probe",
                "--image=none",
                "--dry-run=server",
                "--overrides",
                &pod.to_string(),
            ];
            let has_effect = wait_for("the policy", || async {
                let answer = env.kubectl(&probe);
                (answer.is_err() == is_enforced)
                    .then_some(())
                    .ok_or(format!("{answer:?}"))
            });
            has_effect.await.unwrap();
        };
        enforce(false).await;
        let mut web = hurried(kind, "web");
        web["spec"]["template"]["spec"]["serviceAccountName"] = json!("web");
        let first = running_as(&env, &web).await;

        enforce(true).await;
        env.kubectl(&["scale", kind, "web", "--replicas=2"])
            .unwrap();
        let plain = new_pod(&env, "web", &[&first]).await;
        assert_eq!(plain["metadata"]["annotations"][COPIES], COPIES_REFUSED);
        assert_eq!(reads(&env, &plain).0, "web");
        report(&env, &plain, true);
        let resource = kind.to_lowercase();
        let is_complete = |web: &Value| web["status"]["readyReplicas"] == 2;
        env.cluster
            .until((&resource, &env.namespace, "web"), "both pods", is_complete)
            .await
            .unwrap();

        enforce(false).await;
        let later = replaced(&env, &plain, &[&first]).await;
        assert_eq!(reads(&env, &later), reads(&env, &first));
        assert_eq!(
            env.get("pod", name_of(&first))["metadata"]["uid"],
            first["metadata"]["uid"]
        );
    }
}
