//! What counters and queues store: buckets of keys, the size of messages, and backups.

use std::process::Command;

use futures::future::try_join_all;
use quorate_coordination::{
    Counter, KubeNamespace, Payload, Queue, Session,
    counter::{IdempotencyKey, Operation},
};
use quorate_crds::names::{IN_USE, RECORDED_UID};
use quorate_harness::{
    Cluster,
    cluster::{client, root},
    helm, programs, shared,
    test_env::TestEnv,
    wait::wait_for,
};
use serde_json::Value;

use super::LIMIT;

/// Creates the counter `ids` and the queue `jobs`. Returns their namespace, with the permissions
/// that the docs give to an application.
async fn application(cluster: &Cluster) -> (TestEnv<'_>, KubeNamespace) {
    let env = TestEnv::new(cluster);
    env.apply(&std::fs::read_to_string(root().join("docs/examples/local-api/rbac.yaml")).unwrap());
    for (kind, name) in [("Counter", "ids"), ("Queue", "jobs")] {
        env.apply(&format!("apiVersion: quorate.io/v1alpha1\nkind: Distributed{kind}\nmetadata: {{name: {name}}}\nspec: {{}}"));
    }
    let kubeconfig = cluster
        .kubeconfig_of(&format!("{}:web", env.namespace))
        .unwrap();
    let namespace = KubeNamespace::new(client(&kubeconfig).await.unwrap(), &env.namespace);
    let read = || async {
        counter(&namespace)
            .get()
            .await
            .map_err(|error| error.to_string())
    };
    wait_for("the permissions", read).await.unwrap();
    (env, namespace)
}

fn counter(namespace: &KubeNamespace) -> Counter {
    Counter::on_object(namespace, "ids", Session::new("pod").unwrap(), LIMIT).unwrap()
}

fn exported(env: &TestEnv<'_>, what: &str) -> Value {
    serde_json::from_str(&env.kubectl(&["get", what, "-o", "json"]).unwrap()).unwrap()
}

/// Replaces an object by its backup, without the status and what the API server sets.
fn restore(env: &TestEnv<'_>, what: &str, mut backup: Value) {
    backup.as_object_mut().unwrap().remove("status");
    backup["metadata"]
        .as_object_mut()
        .unwrap()
        .retain(|field, _| field == "name" || field == "annotations");
    env.kubectl(&["delete", what]).unwrap();
    env.apply(&backup.to_string());
}

/// Returns the exit code of the plugin, and its output.
fn plugin(cluster: &Cluster, env: &TestEnv<'_>, line: &str) -> (i32, String) {
    let mut command = Command::new(programs::path_of("kubectl-quorate").unwrap());
    command.args(["-n", &env.namespace]).args(line.split(' '));
    let output = command
        .env("KUBECONFIG", cluster.kubeconfig(0))
        .output()
        .unwrap();
    (
        output.status.code().unwrap(),
        String::from_utf8([output.stdout, output.stderr].concat()).unwrap(),
    )
}

#[tokio::test(flavor = "multi_thread")]
async fn restored_objects_wait_for_a_persons_number() {
    let cluster = &*shared::cluster().await;
    let (env, namespace) = application(cluster).await;
    let run = |line| plugin(cluster, &env, line);
    let unrecorded = exported(&env, "dctr/ids");
    assert_eq!(
        (run("counter add ids").0, run("queue send jobs x").0),
        (0, 0)
    );
    let backups = ["dctr/ids", "dq/jobs"].map(|what| (what, exported(&env, what)));
    let ids = counter(&namespace);
    let jobs = Queue::on_object(&namespace, "jobs", Session::new("pod").unwrap(), LIMIT).unwrap();
    assert_eq!(ids.add(1).await.unwrap().after, 2);
    assert_eq!(jobs.send("x", None).await.unwrap().sequence, 2);
    for (what, backup) in backups {
        restore(&env, what, backup);
    }
    let error = ids.add(1).await.unwrap_err().to_string();
    assert!(
        error.contains("kubectl quorate counter resume ids NUMBER"),
        "{error}"
    );
    let error = jobs.send("x", None).await.unwrap_err().to_string();
    assert!(
        error.contains("kubectl quorate queue resume jobs NUMBER"),
        "{error}"
    );
    assert!(
        run("counter set ids 0 --force")
            .1
            .contains("it was restored")
    );

    assert_eq!(run("counter resume ids 5000"), (0, "5000\n".to_owned()));
    assert_eq!(run("queue resume jobs 7000").0, 0);
    assert_eq!(ids.add(1).await.unwrap().after, 5001);
    assert_eq!(jobs.send("x", None).await.unwrap().sequence, 7001);
    assert_eq!(run("counter resume ids 6000").0, 3);
    // As after a restore of etcd.
    env.kubectl(&["annotate", "dctr/ids", "--overwrite", "quorate.io/uid=lost"])
        .unwrap();
    assert!(
        run("counter resume ids 5000")
            .1
            .contains("it has reached 5001")
    );

    // A counter that is created again from its manifest waits too, also without an operator.
    restore(&env, "dctr/ids", unrecorded.clone());
    for refused in [ids.add(1).await, counter(&namespace).get().await] {
        let error = refused.unwrap_err().to_string();
        assert!(error.contains("counter resume ids NUMBER"), "{error}");
    }
    assert_eq!(run("counter resume ids 0"), (0, "0\n".to_owned()));
    assert_eq!(run("counter resume ids 6000").0, 3);
    assert_eq!(ids.add(1).await.unwrap().after, 1);

    // Negative control: without the annotation and the trace, the first id is handed out again.
    restore(&env, "dctr/ids", unrecorded);
    env.kubectl(&["delete", "counterkeybuckets/ids.used"])
        .unwrap();
    assert_eq!(counter(&namespace).add(1).await.unwrap().after, 1);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_records_the_uids_of_new_objects_only() {
    let cluster = &*shared::cluster().await;
    let (env, namespace) = application(cluster).await;
    env.kubectl(&["annotate", "dctr/ids", "quorate.io/uid=lost"])
        .unwrap();
    // It comes after `ids` in the list.
    env.apply("apiVersion: quorate.io/v1alpha1\nkind: DistributedCounter\nmetadata: {name: new}\nspec: {}");
    let task = maintain(cluster, &env).await;
    for what in ["dctr/new", "dq/jobs"] {
        let recorded = || async {
            let metadata = exported(&env, what)["metadata"].take();
            (metadata["annotations"][RECORDED_UID] == metadata["uid"])
                .then_some(())
                .ok_or(metadata.to_string())
        };
        wait_for("the uid to be recorded", recorded).await.unwrap();
    }
    task.abort();
    let error = counter(&namespace).get().await.unwrap_err().to_string();
    assert!(error.contains("it was restored"), "{error}");
}

/// Runs the operator's part for counters and queues, with the chart's rights.
async fn maintain(cluster: &Cluster, env: &TestEnv<'_>) -> tokio::task::JoinHandle<((), ())> {
    // The tests share their cluster for as long as one of them runs.
    static SETUP: std::sync::Mutex<()> = std::sync::Mutex::new(());
    {
        let _turn = SETUP.lock().unwrap();
        if cluster
            .kubectl(&["get", "namespace", "quorate-system"])
            .is_err()
        {
            helm::give_operator_rights(cluster, &[]).unwrap();
        }
    }
    let kubeconfig = cluster.kubeconfig_of("quorate-system:quorate-operator");
    let operator = client(&kubeconfig.unwrap()).await.unwrap();
    let served = [env.namespace.clone()];
    tokio::spawn(async move {
        let session = Session::new("operator").unwrap();
        tokio::join!(
            quorate_coordination::restore::record_uids(operator.clone(), &served),
            Box::pin(quorate_coordination::queue::gc::run(
                operator, &served, &session
            )),
        )
    })
}

async fn annotation_of(env: &TestEnv<'_>, what: &str, key: &str) -> String {
    let read = || async {
        let metadata = exported(env, what)["metadata"].take();
        let value = metadata["annotations"][key].as_str().map(str::to_owned);
        value.ok_or(metadata.to_string())
    };
    wait_for(key, read).await.unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn helm_deletes_no_used_object_and_a_reinstalled_counter_waits() {
    let cluster = &*shared::cluster().await;
    let env = TestEnv::new(cluster);
    let task = maintain(cluster, &env).await;
    let chart = env.path("shop");
    std::fs::create_dir_all(chart.join("templates")).unwrap();
    let write = |file: &str, text: &str| std::fs::write(chart.join(file), text).unwrap();
    write("Chart.yaml", "{apiVersion: v2, name: shop, version: 1.0.0}");
    let program = helm::Helm::new(Some(&cluster.kubeconfig(0))).unwrap();
    let helm = |line: &str| {
        let words = line.split(' ').map(|word| {
            if word == "." {
                chart.to_str().unwrap()
            } else {
                word
            }
        });
        program
            .run(&words.chain(["-n", &env.namespace]).collect::<Vec<_>>())
            .unwrap();
    };
    helm("install shop .");
    for (kind, name) in [("Counter", "ids"), ("Queue", "jobs"), ("Queue", "unused")] {
        let object = format!(
            "{{apiVersion: quorate.io/v1alpha1, kind: Distributed{kind}, metadata: {{name: {name}}}, spec: {{}}}}"
        );
        write(&format!("templates/{name}.yaml"), &object);
    }
    helm("upgrade shop .");
    let run = |line| plugin(cluster, &env, line);
    assert_eq!(run("counter add ids"), (0, "1\n".to_owned()));
    assert_eq!(run("queue send jobs x").0, 0);
    for what in ["dctr/ids", "dq/jobs"] {
        for (key, value) in IN_USE {
            assert_eq!(annotation_of(&env, what, key).await, value);
        }
    }
    helm("rollback shop 1");
    // The unused queue is the negative control.
    let left = env.kubectl(&["get", "dctr,dq", "-o", "jsonpath={.items[*].metadata.name}"]);
    assert_eq!(left.unwrap(), "ids jobs");
    helm("upgrade shop .");
    assert_eq!(run("counter add ids"), (0, "2\n".to_owned()));
    assert_eq!(run("queue length jobs").1, "1 ready, 0 claimed, 0 dead\n");

    let uid = annotation_of(&env, "dctr/ids", RECORDED_UID).await;
    helm("uninstall shop");
    helm("install shop .");
    assert!(
        run("counter add ids")
            .1
            .contains("counter resume ids NUMBER")
    );
    // Clients that cannot read the trace, and Argo CD's health check, see the old uid.
    assert_eq!(annotation_of(&env, "dctr/ids", RECORDED_UID).await, uid);
    assert_eq!(run("counter resume ids 2").0, 0);
    assert_eq!(run("counter add ids"), (0, "3\n".to_owned()));
    task.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_dead_letter_has_an_event_and_keeps_its_name() {
    let cluster = &*shared::cluster().await;
    let (env, namespace) = application(cluster).await;
    let task = maintain(cluster, &env).await;
    assert!(exported(&env, "dq/jobs")["spec"]["maxAttempts"].is_null());
    let jobs = Queue::on_object(&namespace, "jobs", Session::new("pod").unwrap(), LIMIT).unwrap();
    jobs.send("x", Some("private")).await.unwrap();
    for seconds in [1, 0, 0, 0, 0, 0] {
        let delay = std::time::Duration::from_secs(seconds).try_into().unwrap();
        let got = jobs.receive(None, LIMIT).await.unwrap().unwrap();
        got.release_after(Some("private"), delay).await.unwrap();
    }
    let (code, text) = plugin(cluster, &env, "queue send jobs --name private x");
    assert!(
        code == 3 && text.contains("queue redrive jobs jobs.private"),
        "{text}"
    );
    let told = || async {
        let events = exported(&env, "events")["items"].to_string();
        events
            .contains("DeadLetter")
            .then(|| events.clone())
            .ok_or(events)
    };
    let events = wait_for("the event", told).await.unwrap();
    assert!(events.contains("queue redrive jobs") && !events.contains("private"));
    task.abort();
}

#[tokio::test(flavor = "multi_thread")]
async fn keys_leave_the_counter_for_buckets_that_it_owns() {
    let cluster = &*shared::cluster().await;
    let (env, namespace) = application(cluster).await;
    let add_all = async || {
        let counter = counter(&namespace);
        let keys = (0..40).map(|number: i32| IdempotencyKey::new(&number.to_string()).ok());
        try_join_all(keys.map(|key| counter.perform(Operation::Add(1), key)))
            .await
            .unwrap();
        // This call waits for the move.
        counter.get().await.unwrap().after
    };
    assert_eq!((add_all().await, add_all().await), (40, 40));
    let (object, buckets) = (env.get("dctr", "ids"), exported(&env, "counterkeybuckets"));
    assert!(object["status"]["keys"].as_object().unwrap().len() < 16);
    assert_eq!(
        buckets["items"][0]["metadata"]["ownerReferences"][0]["uid"],
        object["metadata"]["uid"]
    );
    // Negative control.
    env.kubectl(&["delete", "counterkeybuckets", "--all", "--wait=false"])
        .unwrap();
    assert!(add_all().await > 40);
}

#[tokio::test(flavor = "multi_thread")]
async fn messages_take_no_more_space_than_they_reserve() {
    let cluster = &*shared::cluster().await;
    let (env, namespace) = application(cluster).await;
    let jobs = Queue::on_object(&namespace, "jobs", Session::new("pod").unwrap(), LIMIT).unwrap();
    for payload in [
        Payload::from(""),
        "<\0\"ä\n".repeat(9_000).into(),
        vec![255; 60_000].into(),
    ] {
        let id = jobs.send(payload.clone(), None).await.unwrap().id;
        jobs.receive(None, LIMIT).await.unwrap().unwrap();
        let path = format!("/apis/quorate.io/v1alpha1/namespaces/{namespace}/queueitems/{id}");
        let stored = i64::try_from(env.kubectl(&["get", "--raw", &path]).unwrap().len()).unwrap();
        let spare = payload.stored_bytes() - stored;
        assert!((0..1024).contains(&spare), "{spare}");
    }
}
