//! An account that is older than a command or the pods. No operator runs, so the tests renew it.

use quorate_crds::Account;

use super::*;

impl TestEnv {
    async fn set_account(&self, state: &str) {
        let path = format!("{}/tests/states/{state}.json", env!("CARGO_MANIFEST_DIR"));
        let mut account: Account = serde_json::from_slice(&fs::read(path).unwrap()).unwrap();
        let annotations = self.read_config().await.metadata.annotations;
        account.observed_commands = Account::commands_in(&annotations.unwrap_or_default());
        self.patch_status(json!({"account": account})).await;
    }
}

#[tokio::test]
async fn watch_does_not_judge_by_the_verdict_from_before_a_retry() {
    let env = TestEnv::with_workload("retried").await;
    env.protect().await;
    env.set_phase("RolledBack", false).await;
    env.set_account("taken-back").await;
    env.says("watch deploy/front", 3, &["Failed: "]).await;

    env.says("retry deploy/front", 0, &["is tried again"]).await;
    let (child, mut lines) = env.follow("watch deploy/front");
    let first = lines.next_line().await.unwrap().unwrap();
    assert_contains(
        &first,
        &["Progressing: Quorate has yet to answer the last command"],
    );
    let status = json!({"status": {"replicas": 3, "readyReplicas": 3}});
    env.kubectl(&format!(
        "patch deployment/front --subresource=status --type=merge -p {status}"
    ));
    env.set_phase("Published", true).await;
    env.set_account("stable").await;
    assert_contains(&lines.next_line().await.unwrap().unwrap(), &["Ready: "]);
    assert_eq!(code(child).await, 0);
}

#[tokio::test]
async fn status_is_not_green_over_pods_that_the_operator_has_not_seen_fail() {
    let env = TestEnv::with_workload("outdated").await;
    env.protect().await;
    env.set_account("stable").await;
    for (ready, code, part) in [(3, 0, "up to date."), (1, 4, "state unknown")] {
        let status = json!({"status": {"replicas": 3, "readyReplicas": ready}});
        env.kubectl(&format!(
            "patch deployment/front --subresource=status --type=merge -p {status}"
        ));
        env.says("status deploy/front --exit-code", code, &[part])
            .await;
    }
}

#[tokio::test]
async fn watch_says_what_it_waits_for_after_its_first_line() {
    let env = TestEnv::start("overdue").await;
    env.set_candidate("Canary", 1).await;
    env.patch_status(json!({"observedSources": {"ConfigMap overdue/web-eu": "1"}}))
        .await;
    let (text, mut lines) = env.follow("watch web");
    let (mut json, mut items) = env.follow("watch web -o json");
    read_until(&mut lines, "1 of 10 accepted").await;
    read_until(&mut items, "InProgress").await;

    env.set_phase("Published", true).await;
    let reason = "has yet to see the last change of ConfigMap overdue/web-eu";
    read_until(&mut lines, reason).await;
    protect::line_with(json.stderr.as_mut().unwrap(), reason).await;

    env.set_phase("RolledBack", false).await;
    env.patch_status(json!({"observedSources": null})).await;
    // The outdated success has reached neither output.
    for output in [&mut lines, &mut items] {
        assert_contains(&output.next_line().await.unwrap().unwrap(), &["Failed"]);
    }
    assert_eq!([code(text).await, code(json).await], [3, 3]);
}
