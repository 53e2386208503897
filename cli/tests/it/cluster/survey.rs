//! `protect` without a workload, on what a real API server records.

use super::*;

#[tokio::test]
async fn the_survey_only_lists_and_needs_no_secrets() {
    let env = TestEnv::with_workload("survey").await;
    env.kubectl("create cronjob report --image=none --schedule=@daily");
    env.kubectl("create deployment many --image=none --replicas=12");
    env.kubectl("delete configmap web-eu");
    let shown = [
        "deployment/front   rolled back   reported      1 of 3    0s     crashes,logs   NoReadinessProbe,NoCanaryWait",
        "deployment/many    no sources    halted        2 of 12   1m     crashes,logs   MovingTag\n",
        "NoCanaryWait: git owns minReadySeconds",
        "Deployment survey/front: configmap/web-eu does not exist",
        "CronJob (1)",
    ];
    let text = env.says("protect", 0, &shown).await;
    let json = env.says("protect -A -ojson", 0, &["\"many\""]).await;
    for secret in ["hunter2", "password", "tls.crt"] {
        assert!(!format!("{text:?}{json:?}").contains(secret), "{secret}");
    }
    for line in [
        "protect --apply",
        "protect -A --apply",
        "protect -A deploy/front",
    ] {
        env.says(line, 1, &["Usage"]).await;
    }

    env.kubectl("create serviceaccount viewer");
    env.kubectl("create role viewer --verb=list --resource=deployments,configmaps");
    env.kubectl("create rolebinding viewer --role=viewer --serviceaccount=survey:viewer");
    let viewer = env.kubeconfig_of("viewer");
    let output = env.run_as(&viewer, "protect").await;
    assert_contains(&output.out, &shown[..4]);
    assert_contains(&output.out, &["You may not list Secrets"]);
    assert!(!output.out.contains("secret/web-db"), "{output:?}");
    assert_contains(
        &env.run_as(&viewer, "protect -A").await.err,
        &["ask for the role view"],
    );

    // Negative control: with the right, a Secret that is gone shows.
    env.kubectl("delete secret web-db");
    env.says("protect", 0, &["secret/web-db does not exist"])
        .await;
}
