//! Turns a recipe's Deployment into one that gets its files without a sidecar.

use std::path::Path;

use quorate_harness::{Cluster, machine::Inside, tools};
use serde_json::{Value, json};

/// How files reach an application.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Way {
    /// A config and a sidecar, as in the recipe.
    Quorate,
    /// A mounted ConfigMap, and `quorate.io/protect` on the Deployment.
    Annotation,
    /// A mounted ConfigMap, and a container that sends a signal when it changes.
    ConfigMap,
    /// A mounted ConfigMap, and Stakater's Reloader, which restarts the Deployment.
    Reloader,
}

const RELOADER: &str = r#"
    seen=$(busybox readlink "$0/..data")
    while sleep 1; do
      now=$(busybox readlink "$0/..data")
      [ "$now" = "$seen" ] || kill "-$1" $(busybox pidof "$2")
      seen=$now
    done"#;

/// Starts Reloader in the node's network, because its port is fixed.
pub fn start_reloader(cluster: &Cluster) -> Inside {
    let folder = tools::built("tests/bench/rivals/build.sh", &["reloader"]).unwrap();
    let arguments = [
        format!("KUBECONFIG={}", cluster.kubeconfig(0).display()),
        format!("{}/reloader", folder.display()),
    ];
    let (node, log) = (
        cluster.node.as_ref().unwrap(),
        cluster.folder().join("reloader.log"),
    );
    node.machine()
        .launch(Path::new("env"), &arguments, &log)
        .unwrap()
}

impl Way {
    pub fn adapt(self, name: &str, deployment: &mut Value) {
        if self == Self::Quorate {
            return;
        }
        let template = &mut deployment["spec"]["template"];
        let path = template["metadata"]["annotations"][format!("quorate.io/mount.{name}")].as_str();
        let path = path.map_or_else(|| format!("/etc/quorate/{name}"), str::to_owned);
        let annotations = template["metadata"]["annotations"].as_object_mut().unwrap();
        annotations.retain(|key, _| !key.starts_with("quorate.io/"));
        let spec = &mut template["spec"];
        spec["volumes"] = json!([{"name": "files", "configMap": {"name": name}}]);
        spec["containers"][0]["volumeMounts"] = json!([{"name": "files", "mountPath": path}]);
        let restarter = match self {
            Self::Reloader => Some("reloader.stakater.com/auto"),
            Self::Annotation => Some("quorate.io/protect"),
            Self::Quorate | Self::ConfigMap => None,
        };
        if let Some(annotation) = restarter {
            deployment["metadata"]["annotations"] = json!({annotation: "true"});
            return;
        }
        let signal = if name == "haproxy" { "USR2" } else { "HUP" };
        let command = ["sh", "-c", RELOADER, &path, signal, name];
        let mut reloader = json!({"name": "reloader", "command": command});
        for field in ["image", "securityContext", "volumeMounts"] {
            reloader[field] = spec["containers"][0][field].clone();
        }
        spec["shareProcessNamespace"] = true.into();
        spec["containers"].as_array_mut().unwrap().push(reloader);
    }
}
