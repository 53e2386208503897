//! What kstatus sees of a new object: docs/config/gitops.md has a row for each current kind.

use serde_json::json;

#[test]
fn only_kinds_that_need_no_operator_start_healthy() {
    let is_healthy = |crd: &serde_json::Value| {
        let fields = &crd["spec"]["versions"][0]["schema"]["openAPIV3Schema"]["properties"];
        fields["status"]["default"]["observedGeneration"] != -1
    };
    let crds = quorate_crds::crds().into_iter();
    let healthy = crds.filter(|crd| is_healthy(&json!(crd)));
    assert_eq!(
        healthy.map(|crd| crd.spec.names.kind).collect::<Vec<_>>(),
        [
            "ConfigReplica",
            "DistributedCounter",
            "CounterKeyBucket",
            "DistributedQueue",
            "QueueItem",
            "Acceptor",
            "ClusterSet",
        ]
    );
}
