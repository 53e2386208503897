//! The effect of a sidecar on the start of a pod: the time from scheduling to the application's
//! first action, which is writing a file. With a sidecar, the application starts when its files
//! exist.

use std::{
    fs,
    time::{Duration, SystemTime},
};

use anyhow::Result;
use k8s_openapi::api::core::v1::Pod;
use kube::{
    Api,
    api::{DeleteParams, PostParams},
    runtime::{conditions::Condition, wait::await_condition, wait::conditions::is_deleted},
};
use quorate_crds::Access;
use quorate_harness::{
    installation::pod,
    wait::{DEADLINE, wait_for},
};
use serde_json::{Value, json};
use tokio::time::timeout;

use super::{BenchEnv, injected, uid};
use crate::{objects::config, results::percentile, settings};

/// The kinds of pods, beginning with the three of the README.
pub const KINDS: [&str; 6] = [
    "no-sidecar",
    "sidecar",
    "sidecar-hook",
    "sidecar-init",
    "companion",
    "companion-hook",
];

pub async fn measure(env: &BenchEnv, kinds: &[&str], samples: usize) -> Result<Vec<Value>> {
    let mut start = config("start", 0)?;
    start.spec.access = Some(Access {
        service_accounts: vec!["default".into()],
    });
    Api::default_namespaced(env.client.clone())
        .create(&PostParams::default(), &start)
        .await?;
    let runs = settings::number("SAMPLES", samples)?;
    eprintln!("  pods: {runs} starts of each kind");
    let mut rows: Vec<_> = kinds.iter().map(|&name| (name, Vec::new())).collect();
    for run in 0..runs {
        // In turns, so that noise affects all equally.
        for (kind, times) in &mut rows {
            let object = Box::pin(of_kind(env, kind, &format!("{kind}-{run}"))).await?;
            times.push(Box::pin(started(env, object)).await?);
        }
    }
    let row = |(name, times): (&str, Vec<f64>)| {
        let (n, at) = (times.len(), percentile(times));
        json!({"bench": "pod-start", "name": name, "unit": "ms", "n": n, "p50": at(50), "max": at(100)})
    };
    Ok(rows.into_iter().map(row).collect())
}

/// Returns the pod of a row.
async fn of_kind(env: &BenchEnv, kind: &str, name: &str) -> Result<Value> {
    let mut object = pod(&injected(name));
    let annotations = &mut object["metadata"]["annotations"];
    annotations["quorate.io/config"] = json!("start");
    let is_by_hook = kind.ends_with("-hook");
    annotations["quorate.io/startup"] = json!(if is_by_hook { "hook" } else { "probe" });
    if kind.starts_with("companion") {
        annotations["quorate.io/check-container"] = json!("app");
        annotations["quorate.io/check-command"] = json!("cat /etc/quorate/start/value.json");
    }
    object["spec"]["volumes"] = json!([{"name": "out", "emptyDir": {}}]);
    let container = &mut object["spec"]["containers"][0];
    container["command"] = json!(["sh", "-c", "touch /out/started && exec sleep 86400"]);
    container["volumeMounts"] = json!([{"name": "out", "mountPath": "/out"}]);
    match kind {
        "no-sidecar" => object["metadata"] = json!({"name": name}),
        // What ADR 066 has not chosen: an init container with --once in place of the probe.
        "sidecar-init" => {
            let dry = PostParams {
                dry_run: true,
                ..PostParams::default()
            };
            object = json!(
                env.pods()
                    .create(&dry, &serde_json::from_value(object)?)
                    .await?
            );
            object["metadata"] = json!({"name": name});
            let mut sidecar = object["spec"]["initContainers"][0].take();
            sidecar["startupProbe"].take();
            let mut once = json!({"name": "once", "args": ["--once"]});
            for field in ["image", "env", "volumeMounts", "securityContext"] {
                once[field] = sidecar[field].clone();
            }
            object["spec"]["initContainers"] = json!([once, sidecar]);
        }
        _ => {}
    }
    Ok(object)
}

/// Returns the time until a pod's application has started, in milliseconds.
async fn started(env: &BenchEnv, object: Value) -> Result<f64> {
    let pods = env.pods();
    let name = object["metadata"]["name"]
        .as_str()
        .unwrap_or_default()
        .to_owned();
    let scheduled = async {
        timeout(
            DEADLINE,
            await_condition(pods.clone(), &name, is_scheduled()),
        )
        .await??;
        anyhow::Ok(SystemTime::now())
    };
    let created = async {
        Ok(pods
            .create(&PostParams::default(), &serde_json::from_value(object)?)
            .await?)
    };
    // The watch starts before the pod is created.
    let (scheduled, created) = tokio::try_join!(scheduled, created)?;
    let file = env
        .node()?
        .volume(uid(&created)?, "empty-dir", "out")
        .join("started");
    let written = wait_for("the application to start", || async {
        fs::metadata(&file)
            .and_then(|about| about.modified())
            .map_err(|error| error.to_string())
    })
    .await?;
    // Deleted completely, so that it does not slow down the next pod.
    pods.delete(&name, &DeleteParams::default()).await?;
    timeout(
        DEADLINE,
        await_condition(pods, &name, is_deleted(uid(&created)?)),
    )
    .await??;
    // The kernel's clock for file times is up to 4 ms behind.
    Ok(written
        .duration_since(scheduled)
        .unwrap_or(Duration::ZERO)
        .as_secs_f64()
        * 1e3)
}

fn is_scheduled() -> impl Condition<Pod> {
    |pod: Option<&Pod>| {
        pod.and_then(|pod| pod.spec.as_ref()?.node_name.as_ref())
            .is_some()
    }
}
