//! A rollback while no copies can be made.

use std::sync::Arc;

use super::{plans::plan, *};
use crate::observed::{
    TemplateVersion,
    plain_pods::{PlainPods, Read},
    protections::CopyObstacle,
};

/// The content `new` was rolled back, and its version `new` is still the workload's. The version
/// `old` has a record or not.
fn rolled_back(has_record: bool, pods: &[(&'static str, Doing)]) -> Shop {
    let mut shop = Shop::new(Surge, 2).by_a_tool();
    shop.workload.template.metadata.clear();
    shop.workload.versions[0].template.stamp = Some("1".into());
    shop.workload.versions[1] = TemplateVersion {
        template: shop.workload.template.clone(),
        ..shop.workload.versions[1].clone()
    };
    let failing = [OLD, OLD, ("new", FailedStarts(2))];
    let mut shop = shop.with(&failing).step().after(5).with(pods);
    assert_eq!(shop.content(), "old");
    shop.workload.versions[0].content.take_if(|_| !has_record);
    let source = quorate_resolve::workload::origin("configmap/web").unwrap();
    let read = Read {
        started_at: None,
        hash: None,
    };
    shop.facts.plain = Arc::new(PlainPods {
        changed_at: [(source.0, shop::PUBLISHED)].into(),
        reads: [("web-0".into(), read)].into(),
        is_change_withheld: true,
        ..PlainPods::default()
    });
    shop.amend = |health| health.first_start = Some(health.created_at);
    shop
}

fn full(mut shop: Shop) -> Shop {
    shop.facts.copy_obstacle = Some(CopyObstacle::SlowWrites);
    shop
}

#[test]
fn a_rollback_makes_no_version_whose_pods_would_read_the_rejected_change() {
    let stamp = |shop: &Shop| plan(shop).due_stamp().map(str::to_owned);
    let (canary, old) = (("new:plain", Serving(20)), ("old:plain", Serving(900)));

    let replaced = || rolled_back(false, &[canary, canary]);
    assert!(plan(&replaced()).needs_copy_check);
    assert!(stamp(&replaced()).is_some_and(|stamp| stamp.starts_with("3.")));
    assert_eq!(stamp(&full(replaced())), None);
    assert_eq!(plan(&full(replaced())).wait, Some(300));

    let with_record = full(rolled_back(true, &[("new:copies", Serving(20))]));
    assert_eq!(stamp(&with_record).as_deref(), Some("1"));
    assert!(!plan(&with_record).needs_copy_check);

    let still_serving = full(rolled_back(false, &[old, old, canary]));
    assert_eq!(stamp(&still_serving).as_deref(), Some("1"));
}

#[test]
fn no_stray_is_replaced_by_another_one() {
    let strays = || {
        let mut shop = rolled_back(true, &[("old:plain", Serving(900)); 2]);
        shop.workload.template = shop.workload.versions[0].template.clone();
        Arc::make_mut(&mut shop.facts.plain).is_change_mounted = true;
        shop
    };
    assert_eq!(plan(&strays()).evict.len(), 1);
    let spared = plan(&full(strays()));
    assert!(spared.evict.is_empty() && spared.stamp.is_none());
}
