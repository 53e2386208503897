//! Log entries that cannot be written, or are lost.

use quorate_crds::names;
use quorate_testing::api_server::Fault;
use serde_json::json;

use crate::support::shop::{SECRETS, Shop, pass};

/// Fails the creation of log entries while there are this many.
fn limit_log(shop: &Shop, entries: usize, code: u16) {
    let api = shop.api.clone();
    shop.api.inject_faults(move |call| {
        let is_full = api.under("web.quorate-r").len() >= entries;
        (is_full && call.body["type"] == names::REVISION_TYPE).then_some(Fault::Status(code))
    });
}

#[tokio::test(start_paused = true)]
async fn rollbacks_work_without_new_log_entries() {
    for (code, reason) in [(403, "WriteDenied"), (500, "RequestFailed")] {
        let shop = Shop::new();
        limit_log(&shop, 1, code);
        let _operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        shop.set(2).await;
        shop.shows("Archived", &format!("False {reason}: revision 2 is not"));
        shop.report("a", 1, "Rejected").await;
        assert_eq!(shop.published(), "r3 x: 1");
    }
}

#[tokio::test(start_paused = true)]
async fn new_content_passes_a_denied_log_entry() {
    let shop = Shop::new();
    limit_log(&shop, 1, 403);
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    shop.set(2).await;
    shop.report("a", 1, "Rejected").await;
    // Revision 3 is good and has no entry, but its content has one.
    shop.report("a", 3, "Applied").await;
    shop.set(4).await;
    // No pod ran revision 4, so nothing is lost with it.
    shop.set(5).await;
    shop.report("a", 3, "Rejected").await;
    assert_eq!(shop.published(), "r6 x: 1");
    let events = shop.api.under("/events/");
    let count = |reason: &str| events.iter().filter(|e| e["reason"] == reason).count();
    let counts = ["Published", "Restored", "WriteDenied"].map(count);
    assert_eq!(counts, [4, 2, 5]);
}

#[tokio::test(start_paused = true)]
async fn an_outage_leaves_no_gap_in_the_log() {
    let shop = Shop::new();
    limit_log(&shop, 1, 500);
    let _operator = shop.operator().await;
    shop.set(2).await;
    shop.set(3).await;
    assert_eq!(shop.published(), "r2 x: 2");
    shop.shows("Ready", "waits until revision 2 is in the history");

    shop.api.inject_faults(|_| None);
    pass(2).await;
    assert_eq!(shop.published(), "r3 x: 3");
    assert_eq!(shop.api.under("web.quorate-r").len(), 3);
}

#[tokio::test(start_paused = true)]
async fn the_only_copy_of_good_content_is_not_replaced() {
    let shop = Shop::new();
    let foreign = json!({"apiVersion": "v1", "kind": "Secret", "type": "Opaque",
        "metadata": {"name": "web.quorate-r1", "namespace": "shop"}});
    shop.api.put(SECRETS, foreign);
    let _operator = shop.operator().await;
    shop.shows("Archived", "False LogNameTaken");
    shop.report("a", 1, "Applied").await;
    shop.set(2).await;
    assert_eq!(shop.published(), "r1 x: 1");
    shop.shows("Ready", "False AwaitingArchive");

    shop.api.remove(&format!("{SECRETS}/web.quorate-r1"));
    pass(15).await;
    assert_eq!(shop.published(), "r2 x: 2");
    shop.shows("Archived", "absent");
}

#[tokio::test(start_paused = true)]
async fn a_deleted_entry_of_good_content_is_written_again() {
    let shop = Shop::new();
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    shop.api.remove(&format!("{SECRETS}/web.quorate-r1"));
    pass(1).await;
    shop.set(2).await;
    shop.report("a", 1, "Rejected").await;
    assert_eq!(shop.published(), "r3 x: 1");
}

#[tokio::test(start_paused = true)]
async fn a_pin_works_over_an_unarchived_revision() {
    let shop = Shop::new();
    limit_log(&shop, 1, 403);
    let _operator = shop.operator().await;
    shop.report("a", 1, "Applied").await;
    shop.set(2).await;
    shop.report("a", 2, "Applied").await;
    shop.change("web", |spec| spec["pin"] = json!({"revision": 1}))
        .await;
    assert_eq!(shop.published(), "r3 x: 1");
    assert_eq!(shop.head().last_good, Some(1));
}

#[tokio::test(start_paused = true)]
async fn an_abort_works_over_an_unarchived_revision() {
    let shop = Shop::new();
    limit_log(&shop, 0, 403);
    let _operator = shop.operator().await;
    shop.change("web", |spec| {
        spec["rollout"] = json!({"strategy": "Quorum"});
    })
    .await;
    shop.set(2).await;
    shop.report("a", 1, "Staged").await;
    shop.shows("Ready", "False AwaitingArchive");
    shop.command(names::ABORT, "2").await;
    shop.shows("Ready", "aborted by a user");
    assert_eq!(shop.published(), "r1 x: 1");
}

#[tokio::test(start_paused = true)]
async fn a_rollback_skips_lost_and_unproven_entries() {
    for is_deleted in [true, false] {
        let shop = Shop::new();
        let _operator = shop.operator().await;
        shop.report("a", 1, "Applied").await;
        // No pod ever runs revision 2.
        shop.set(2).await;
        shop.set(3).await;
        shop.report("a", 3, "Applied").await;
        shop.set(4).await;
        let good = format!("{SECRETS}/web.quorate-r3");
        if is_deleted {
            shop.api.remove(&good);
        } else {
            shop.api.edit(&good, |entry| entry["data"] = json!({}));
        }
        shop.report("a", 3, "Rejected").await;
        assert_eq!(shop.published(), "r5 x: 1");
    }
}

#[tokio::test(start_paused = true)]
async fn a_quota_as_large_as_the_history_is_enough() {
    let shop = Shop::new();
    limit_log(&shop, 2, 403);
    let _operator = shop.operator().await;
    shop.change("web", |spec| spec["revisionHistoryLimit"] = json!(2))
        .await;
    for x in 2..=5 {
        shop.report("a", x - 1, "Applied").await;
        shop.set(x).await;
    }
    assert_eq!(shop.published(), "r5 x: 5");
    shop.shows("Archived", "absent");
}
