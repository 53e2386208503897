//! Copies in a namespace with policies and quotas.

use quorate_harness::wait::wait_for;
use serde_json::json;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn all_objects_carry_the_labels_and_old_ones_give_way_to_a_quota() {
    let fixture = fixture().await;
    let env = with_sources(&fixture.cluster);
    let mut web = hurried("Deployment", "web");
    web["metadata"]["annotations"]["quorate.io/labels"] = json!("team=shop");
    let mut pods = vec![running_as(&env, &web).await];
    let names = |selector: &str| {
        let names = env.kubectl(&["get", "secrets,configmaps", "-o=name", "-l", selector]);
        names
            .unwrap()
            .lines()
            .map(str::to_owned)
            .collect::<Vec<_>>()
    };
    let mut change = async |mode: &str| {
        set_mode(&env, mode);
        let pod = new_pod(&env, "web", &Vec::from_iter(&pods)).await;
        assert_eq!(reads(&env, &pod).1, mode);
        report(&env, &pod, true);
        env.reason("deployment-web", "Published").await;
        pods.push(pod);
    };
    change("second").await;
    // The head, and for each content a log entry, a record and two copies.
    assert_eq!(names("quorate.io/kind").len(), 9);
    assert_eq!(names("quorate.io/kind"), names("team=shop"));

    env.kubectl(&["create", "quota", "objects", "--hard=secrets=12"])
        .unwrap();
    env.kubectl(&[
        "wait",
        "quota/objects",
        "--for=jsonpath={.status.used.secrets}",
    ])
    .unwrap();
    for mode in ["third", "fourth"] {
        change(mode).await;
    }
    // The last change is still observed, so the version before it keeps its copies too.
    let shrunk = wait_for("two versions with copies", || async {
        let copies = names("quorate.io/kind=copy");
        (copies.len() == 4).then_some(()).ok_or(copies.join(" "))
    });
    shrunk.await.unwrap();
}
