//! Which pods decide whether a revision is good.

use serde_json::json;

use crate::support::shop::{PODS, Shop};

/// Three Jobs run revision 1 and meet their fate. Pod `a` runs revision 2 and rejects revision 3.
/// Returns what is restored.
async fn restored(fate: &str, has_selector: bool) -> String {
    let shop = Shop::new();
    shop.change("web", |spec| {
        spec["rollout"] = json!({"strategy": "Immediate", "maxRejected": 0});
        if !has_selector {
            spec["selector"] = json!(null);
        }
    })
    .await;
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    for job in ["j1", "j2", "j3"] {
        shop.pod(job, "web");
        shop.report(job, 1, "Applied").await;
        let path = format!("{PODS}/{job}");
        match fate {
            "deleted" => shop.api.remove(&path),
            "unselected" => shop.pod(job, "other"),
            "evicted" => shop.api.edit(&path, |pod| {
                pod["metadata"]["deletionTimestamp"] = json!("2026-01-01T00:00:00Z");
            }),
            phase => shop
                .api
                .edit(&path, |pod| pod["status"]["phase"] = json!(phase)),
        }
    }
    shop.set(2).await;
    shop.report("a", 2, "Applied").await;
    shop.set(3).await;
    shop.report("a", 2, "Rejected").await;
    shop.published()
}

#[tokio::test(start_paused = true)]
async fn a_rollback_restores_what_living_pods_ran() {
    for has_selector in [false, true] {
        for fate in ["Succeeded", "Failed", "evicted", "deleted"] {
            assert_eq!(restored(fate, has_selector).await, "r4 x: 2", "{fate}");
        }
        assert_eq!(
            restored("Running", has_selector).await,
            "r4 x: 1",
            "control"
        );
    }
    assert_eq!(restored("unselected", true).await, "r4 x: 2");
}

#[tokio::test(start_paused = true)]
async fn a_changed_selector_counts_at_once() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    assert_eq!(shop.status("web")["pods"]["desired"], 1);
    shop.change("web", |spec| {
        spec["selector"]["matchLabels"]["app"] = json!("other");
    })
    .await;
    assert_eq!(shop.status("web")["pods"]["desired"], 0);
}

#[tokio::test(start_paused = true)]
async fn only_selected_pods_can_reject_a_canary() {
    for (app, is_selected) in [("web", true), ("other", false)] {
        let shop = Shop::new();
        shop.pod("b", app);
        shop.change("web", |spec| {
            spec["rollout"] = json!({"strategy": "Canary", "steps": [{"pods": 1}]});
        })
        .await;
        let _operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        shop.report("b", 1, "Applied").await;
        shop.set(2).await;
        shop.report("b", 1, "Rejected").await;
        let state = shop.head().rollout_state;
        assert_eq!(state.rolled_back.is_some(), is_selected, "{app}");
        assert_eq!(state.rollout.is_none(), is_selected, "{app}");
    }
}
