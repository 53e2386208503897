//! Helm deploys the shortest config, with the default bake time, beside a plain chart.

use std::time::{Duration, Instant};

use quorate_harness::{Cluster, wait::wait_for};
use serde_json::{Value, json};

use super::{cluster, starts::Release};

impl Release<'_> {
    fn kubectl(&self, line: &str) -> String {
        let arguments: Vec<_> = line.split(' ').collect();
        self.app.kubectl(self.cluster, &arguments).unwrap()
    }

    fn edit(&self, value: &str) {
        let patch = json!({"data": {"value": value}});
        self.kubectl(&format!("patch configmap web -p {patch}"));
    }

    fn status(&self) -> Value {
        self.app.get(self.cluster, &["dcfg", "web"]).unwrap()["status"].take()
    }

    async fn until_status(&self, what: &str, is_so: impl Fn(&Value) -> bool) {
        let check = || async {
            let status = self.status();
            is_so(&status).then_some(()).ok_or(status.to_string())
        };
        wait_for(what, check).await.unwrap();
    }

    /// Waits until every pod is ready, and has this text in a file.
    async fn until_all_have(&self, file: &str, text: &str) {
        let began = Instant::now();
        let check = || async {
            // A change of a pod makes kubelet refresh its plain volumes, which may take a minute.
            let seconds = began.elapsed().as_secs();
            self.kubectl(&format!(
                "annotate pods -l app=web --overwrite wait={seconds}"
            ));
            for pod in self.app.pods(self.cluster)? {
                let path = format!("/etc/web/{file}");
                let read = ["exec", &pod.name, "-c", "app", "--", "cat", &path];
                let found = self.app.kubectl(self.cluster, &read).unwrap_or_default();
                if !pod.ready || found.trim() != text {
                    return Err(format!("{pod:?} has {found}"));
                }
            }
            Ok(())
        };
        wait_for(&format!("all pods to have {text}"), check)
            .await
            .unwrap();
    }

    fn close(self) {
        self.app.close(self.cluster);
    }
}

fn install<'a>(cluster: &'a Cluster, is_plain: bool, values: &Value) -> Release<'a> {
    let base = json!({"shortest": true, "plain": is_plain});
    Release::install(cluster, &base, values)
}

async fn a_bad_edit_stops_at_its_first_pod(cluster: &Cluster, is_plain: bool) {
    let mut release = install(cluster, is_plain, &json!({"follows": true, "replicas": 3}));
    let deploy = release.deploy(&json!({"value": "bad"}));
    assert_eq!(deploy.is_ok(), is_plain, "{deploy:?}");
    if !is_plain {
        assert_eq!(release.until_all_run("one").await, 1);
    }
    release.close();
}

async fn own_steps_keep_the_health_gate(cluster: &Cluster, is_plain: bool) {
    let values = json!({"follows": true, "pause": true});
    let mut release = install(cluster, is_plain, &values);
    let deploy = release.deploy(&json!({"value": "deaf"}));
    assert_eq!(deploy.is_ok(), is_plain, "{deploy:?}");
    if !is_plain {
        assert_eq!(release.status()["phase"], "RolledBack");
        release.until_all_run("one").await;
    }
    release.close();
}

async fn deleted_pods_start_on_the_edit(cluster: &Cluster, is_plain: bool) {
    let release = install(cluster, is_plain, &json!({}));
    release.edit("two");
    release.kubectl("delete pods -l app=web");
    assert_eq!(release.until_all_run("two").await, 0);
    assert_eq!(release.warnings(), "null");
    release.close();
}

/// No running program reads the edit, so it passes its steps unless the pods are deleted first.
async fn pods_that_hang_on_a_bad_edit_are_replaced(cluster: &Cluster, is_published: bool) {
    let mut release = install(cluster, false, &json!({}));
    if is_published {
        release.deploy(&json!({"value": "hang"})).unwrap();
    } else {
        release.edit("hang");
    }
    release.kubectl("delete pods -l app=web");
    let is_rolled_back = |status: &Value| status["phase"] == "RolledBack";
    release.until_status("the rollback", is_rolled_back).await;
    release.until_all_run("one").await;
    release.close();
}

async fn an_edit_at_zero_replicas_is_published(cluster: &Cluster, is_plain: bool) {
    let mut release = install(cluster, is_plain, &json!({}));
    release.deploy(&json!({"replicas": 0})).unwrap();
    release.kubectl("wait pods -l app=web --for=delete");
    release.deploy(&json!({"value": "two"})).unwrap();
    if !is_plain {
        let judged = release.status()["account"]["judged"].to_string();
        assert!(judged.contains("not tried"), "{judged}");
    }
    release.deploy(&json!({"replicas": 2})).unwrap();
    assert_eq!(release.until_all_run("two").await, 0);
    release.close();
}

fn a_hook_that_has_failed_gets_the_correction(cluster: &Cluster, is_plain: bool) {
    let values = json!({"migration": "hook", "version": 2});
    let mut release = install(cluster, is_plain, &values);
    release.deploy(&json!({"value": "typo"})).unwrap_err();
    for value in ["two", "three"] {
        release.deploy(&json!({"value": value})).unwrap();
        assert_eq!(release.started_on("job/migrate").unwrap(), value);
        assert_eq!(release.warnings(), "null");
    }
    release.close();
}

async fn a_password_passes_a_bad_edit(cluster: &Cluster, is_plain: bool) {
    let values = json!({"password": "first", "follows": !is_plain});
    let mut release = install(cluster, is_plain, &values);
    assert_eq!(release.deploy(&json!({"value": "bad"})).is_ok(), is_plain);
    // What is written within 5 s may belong together.
    tokio::time::sleep(Duration::from_secs(6)).await;
    release.kubectl(r#"patch secret login -p {"stringData":{"password":"second"}}"#);
    if !is_plain {
        // The password has a trial of its own. The published Secret has it in base64.
        let published = "jsonpath={.data.password}=c2Vjb25k";
        release.kubectl(&format!(
            "wait secret/web.quorate --for={published} --timeout=3m"
        ));
    }
    release.until_all_have("password", "second").await;
    let value = if is_plain { "bad" } else { "one" };
    release.until_all_have("value", value).await;
    release.close();
}

async fn a_correction_arrives_after_an_undo(cluster: &Cluster, is_plain: bool) {
    let mut release = install(cluster, is_plain, &json!({}));
    let began = Instant::now();
    release.deploy(&json!({"value": "two"})).unwrap();
    release.until_all_have("value", "two").await;
    println!("a good change took {} s", began.elapsed().as_secs());
    if !is_plain {
        release.app.plugin(cluster, "undo web");
        release.until_all_have("value", "one").await;
    }
    release.deploy(&json!({"value": "three"})).unwrap();
    release.until_all_have("value", "three").await;
    release.close();
}

#[tokio::test(flavor = "multi_thread")]
async fn the_shortest_config_stops_a_bad_edit_and_gives_a_good_one_to_new_pods() {
    let Some(cluster) = cluster().await else {
        return;
    };
    a_bad_edit_stops_at_its_first_pod(&cluster, false).await;
    deleted_pods_start_on_the_edit(&cluster, false).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since each story takes the default bake time"]
async fn the_defaults_do_no_worse_than_a_plain_chart() {
    let Some(turn) = cluster().await else {
        return;
    };
    let (cluster, runtime): (&Cluster, _) = (&turn, &tokio::runtime::Handle::current());
    // The stories mostly wait, so they run side by side.
    for is_plain in [false, true] {
        std::thread::scope(|scope| {
            scope.spawn(|| {
                runtime.block_on(async {
                    a_bad_edit_stops_at_its_first_pod(cluster, is_plain).await;
                    own_steps_keep_the_health_gate(cluster, is_plain).await;
                    deleted_pods_start_on_the_edit(cluster, is_plain).await;
                });
            });
            scope.spawn(|| {
                runtime.block_on(async {
                    an_edit_at_zero_replicas_is_published(cluster, is_plain).await;
                    if !is_plain {
                        pods_that_hang_on_a_bad_edit_are_replaced(cluster, false).await;
                    }
                });
            });
            scope.spawn(|| a_hook_that_has_failed_gets_the_correction(cluster, is_plain));
            if !is_plain {
                scope.spawn(|| {
                    runtime.block_on(pods_that_hang_on_a_bad_edit_are_replaced(cluster, true));
                });
            }
            scope.spawn(|| runtime.block_on(a_password_passes_a_bad_edit(cluster, is_plain)));
            scope.spawn(|| runtime.block_on(a_correction_arrives_after_an_undo(cluster, is_plain)));
        });
    }
}
