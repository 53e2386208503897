//! Costly configs under the chart's memory limit, beside a tenant that behaves.

use quorate_harness::{costly, installation::SYSTEM, test_env::condition};
use serde_json::Value;

use super::{OPERATOR, TestApp, cluster, config};

#[tokio::test(flavor = "multi_thread")]
async fn costly_configs_stop_no_operator_and_no_tenant() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let good = TestApp::with_pods(&cluster, "strategy: Immediate").await;
    let restarts = || {
        let counts = "-ojsonpath={.items[*].status.containerStatuses[0].restartCount}";
        let counts = cluster
            .kubectl(&["-n", SYSTEM, "get", "pods", "-l", OPERATOR, counts])
            .unwrap();
        counts
            .split(' ')
            .filter_map(|count| count.parse::<u32>().ok())
            .sum::<u32>()
    };
    let (before, all) = (restarts(), costly::all());
    let hostile = [(); 4].map(|()| TestApp::new(&cluster));
    let cases = || all.iter().zip(hostile.iter().cycle());
    for (costly, app) in cases() {
        app.apply(&cluster, &costly.manifests());
    }
    for (costly, app) in cases() {
        // With a rule, the good config needs a worker too.
        good.apply(
            &cluster,
            &(config(costly.name, "strategy: Immediate")
                + "  validation: {rules: [{rule: 'true'}]}\n"),
        );
        good.until_all_have(&cluster, costly.name).await;
        let is_refused = |config: &Value| {
            condition(config, "Stalled")["message"]
                .as_str()
                .is_some_and(|text| text.contains(costly.refusal))
        };
        cluster
            .until(
                ("dcfg", &app.namespace, costly.name),
                costly.refusal,
                is_refused,
            )
            .await
            .unwrap();
    }
    assert!(restarts() <= before, "an operator has restarted");
    for app in hostile.into_iter().chain([good]) {
        app.close(&cluster);
    }
}
