//! The operator's worker processes.

use quorate_harness::{costly, test_env::TestEnv};
use rustix::process::{Pid, Signal, kill_process};
use serde_json::json;

use super::{apply, cluster, config, operator};

#[tokio::test(flavor = "multi_thread")]
async fn an_input_past_a_limit_is_tried_once() {
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    let operator = operator(&env, &["--resolver-cpu-seconds=1"]).await;
    let tries = || {
        operator
            .process
            .output()
            .matches("a worker was stopped")
            .count()
    };
    config(&env, "web", &json!(1));
    env.reason("web", "Published").await;
    let mut spec = costly::all().remove(0).spec;
    let refused = async |spec| {
        apply(&env, "DistributedConfig", "web", &spec).unwrap();
        let message = env.reason("web", "LimitExceeded").await;
        assert!(
            message.contains("rule 2 needs more than the limit of 1 s"),
            "{message}"
        );
        assert_eq!(env.get("dcfg", "web")["status"]["revision"], 1);
    };
    refused(spec.clone()).await;
    // This causes a reconcile, and leaves the input as it is.
    spec["revisionHistoryLimit"] = json!(5);
    refused(spec.clone()).await;
    assert_eq!(tries(), 1);
    spec["layers"][0]["inline"]["other"] = json!(1);
    refused(spec).await;
    assert_eq!(tries(), 2);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_stalled_or_killed_worker_condemns_no_input() {
    let cluster = cluster().await;
    let env = TestEnv::new(&cluster);
    let operator = operator(&env, &["--resolver-workers=1", "--resolver-cpu-seconds=1"]).await;
    let change = |x| {
        let spec = json!({"layers": [{"name": "a", "inline": {"x": x}}], "files": [{"path": "f", "template": "{{ x }}"}]});
        apply(&env, "DistributedConfig", "web", &spec).unwrap();
    };
    change(1);
    env.reason("web", "Published").await;
    let worker = Pid::from_raw(operator.process.children()[0]).unwrap();
    kill_process(worker, Signal::STOP).unwrap();
    change(2);
    let message = env.reason("web", "RunOverdue").await;
    assert!(message.contains("continues by itself"), "{message}");
    assert_eq!(operator.get("/livez").await.unwrap().0, 200);
    kill_process(worker, Signal::KILL).unwrap();
    env.reason("web", "Published").await;
    assert_eq!(env.get("dcfg", "web")["status"]["revision"], 2);
}
