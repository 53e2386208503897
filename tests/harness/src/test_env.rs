//! The environment of one test in a cluster: a namespace, and a directory for files.
#![allow(clippy::unwrap_used)]

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use serde_json::{Value, json};

use crate::{
    Cluster,
    process::{output_for, print_logs},
    programs::{self, Program},
    wait::wait_for,
};

/// A namespace and a directory for sidecars.
pub struct TestEnv<'a> {
    /// The cluster.
    pub cluster: &'a Cluster,
    /// The test's namespace.
    pub namespace: String,
    directory: tempfile::TempDir,
}

impl<'a> TestEnv<'a> {
    /// Creates a namespace and a directory.
    pub fn new(cluster: &'a Cluster) -> Self {
        let namespace = format!("test-{}", cluster.next_test_env());
        let object = json!({"metadata": {"name": namespace}}).to_string();
        cluster.create("/api/v1/namespaces", &object).unwrap();
        Self {
            cluster,
            namespace,
            directory: tempfile::tempdir().unwrap(),
        }
    }

    /// Runs kubectl in the namespace.
    ///
    /// # Errors
    /// When kubectl fails, with its error output.
    pub fn kubectl(&self, arguments: &[&str]) -> anyhow::Result<String> {
        self.cluster
            .kubectl(&[&["-n", &self.namespace], arguments].concat())
    }

    /// Applies a manifest to the namespace.
    ///
    /// # Errors
    /// When kubectl fails, with its error output.
    pub fn try_apply(&self, yaml: &str) -> Result<(), String> {
        self.kubectl_apply(&["-n", &self.namespace], yaml)
    }

    /// Applies a manifest with these options of kubectl.
    ///
    /// # Errors
    /// When kubectl fails, with its error output.
    pub fn kubectl_apply(&self, options: &[&str], yaml: &str) -> Result<(), String> {
        let mut kubectl = Command::new(self.cluster.kubectl_path());
        kubectl
            .arg("--kubeconfig")
            .arg(self.cluster.kubeconfig(0))
            // Parsing the schemas for a patch would double its CPU time.
            .args(["apply", "--openapi-patch=false", "-f", "-"])
            .args(options);
        let output = output_for(&mut kubectl, yaml).unwrap();
        if output.status.success() {
            Ok(())
        } else {
            Err(String::from_utf8_lossy(&output.stderr).into_owned())
        }
    }

    /// Applies a manifest, which must succeed.
    pub fn apply(&self, yaml: &str) {
        self.try_apply(yaml).unwrap();
    }

    /// Applies a ConfigMap with one key.
    pub fn map(&self, name: &str, key: &str, text: &str) {
        let map = json!({
            "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": name}, "data": {key: text}
        });
        self.apply(&map.to_string());
    }

    /// Returns the manifest of a DistributedConfig.
    #[must_use]
    pub fn config(&self, name: &str, spec: &str) -> String {
        format!(
            "apiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {{name: {name}, namespace: {}}}\nspec: {spec}\n",
            self.namespace
        )
    }

    /// Returns an object, or null if it does not exist.
    #[must_use]
    pub fn get(&self, resource: &str, name: &str) -> Value {
        self.cluster.get(resource, &self.namespace, name)
    }

    /// Waits until the condition Ready has this reason for the current generation. Returns its
    /// message.
    pub async fn reason(&self, name: &str, reason: &str) -> String {
        let is_so = |config: &Value| {
            let is_current = condition(config, "Ready")["observedGeneration"]
                == config["metadata"]["generation"];
            is_current && condition(config, "Ready")["reason"] == reason
        };
        let config = self
            .until(name, &format!("{name} to be {reason}"), is_so)
            .await;
        condition(&config, "Ready")["message"]
            .as_str()
            .unwrap_or_default()
            .to_owned()
    }

    /// Starts a sidecar with the administrator's permissions.
    pub async fn sidecar(&self, configs: &str, more: &[&str]) -> Program {
        self.sidecar_as(&self.cluster.kubeconfig(0), configs, more)
            .await
    }

    /// Starts a sidecar with the permissions of a kubeconfig.
    pub async fn sidecar_as(&self, kubeconfig: &Path, configs: &str, more: &[&str]) -> Program {
        let directory = self.directory.path().display().to_string();
        let arguments = [
            "--config",
            configs,
            "--namespace",
            &self.namespace,
            "--directory",
            &directory,
        ];
        let log = self.directory.path().join("sidecar.log");
        programs::sidecar(kubeconfig, &[&arguments[..], more].concat(), &log)
            .await
            .unwrap()
    }

    /// Returns a path below the directory.
    #[must_use]
    pub fn path(&self, path: &str) -> PathBuf {
        self.directory.path().join(path)
    }

    /// Creates a pod that is ready and has the label `app`, and returns its uid. No kubelet runs
    /// it.
    #[must_use]
    pub fn pod(&self, name: &str, app: &str) -> String {
        let pod = json!({
            "apiVersion": "v1", "kind": "Pod", "metadata": {"name": name, "labels": {"app": app}},
            "spec": {"containers": [{"name": "app", "image": "none"}]}
        });
        // Admission requires the account, and there may be no controller manager to create it.
        let account = json!({"metadata": {"name": "default"}}).to_string();
        let _ = self.cluster.create(&self.core("serviceaccounts"), &account);
        let created = self.cluster.create(&self.core("pods"), &pod.to_string());
        let uid = created.unwrap()["metadata"]["uid"].take();
        self.ready(name, true);
        uid.as_str().unwrap().to_owned()
    }

    /// Returns the API path of a core resource in the namespace.
    fn core(&self, resource: &str) -> String {
        format!("/api/v1/namespaces/{}/{resource}", self.namespace)
    }

    /// Sets the pod's condition Ready.
    pub fn ready(&self, pod: &str, ready: bool) {
        let value = if ready { "True" } else { "False" };
        let patch = json!({"status": {"phase": "Running", "conditions": [{"type": "Ready", "status": value}]}});
        let status = self.core(&format!("pods/{pod}/status"));
        self.cluster.merge(&status, &patch).unwrap();
    }

    /// Creates a pod and starts its sidecar, with files below `name`.
    pub async fn pod_with_sidecar(&self, name: &str, config: &str, more: &[&str]) -> Program {
        let uid = self.pod(name, config);
        let directory = self.path(name);
        fs::create_dir_all(&directory).unwrap();
        let log = directory.join("sidecar.log");
        let directory = directory.display().to_string();
        let mut arguments = vec![
            "--config",
            config,
            "--namespace",
            &self.namespace,
            "--directory",
            &directory,
        ];
        arguments.extend([
            "--pod-name",
            name,
            "--pod-uid",
            &uid,
            "--node-name",
            "node-a",
        ]);
        arguments.extend(more);
        programs::sidecar(&self.cluster.kubeconfig(0), &arguments, &log)
            .await
            .unwrap()
    }

    /// Waits until a config satisfies a condition, and returns the config.
    pub async fn until(&self, name: &str, what: &str, is_so: impl Fn(&Value) -> bool) -> Value {
        self.cluster
            .until(("dcfg", &self.namespace, name), what, is_so)
            .await
            .unwrap()
    }

    /// Waits until a file has this content.
    pub async fn file(&self, path: &str, text: &str) {
        wait_for(&format!("{path} to be {text:?}"), || async {
            let found = fs::read_to_string(self.path(path)).unwrap_or_default();
            if found == text { Ok(()) } else { Err(found) }
        })
        .await
        .unwrap();
    }
}

impl Drop for TestEnv<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            print_logs(self.directory.path());
            print_own_lines(self);
            self.cluster.print_logs();
        }
    }
}

/// Prints what a shared operator has logged about a test's namespace. When a wait runs out, the end
/// of that log is about other tests.
fn print_own_lines(env: &TestEnv<'_>) {
    let Ok(log) = std::fs::read_to_string(env.cluster.folder().join("operator.log")) else {
        return;
    };
    let prefix = format!("{}/", env.namespace);
    let own: Vec<_> = log.lines().filter(|line| line.contains(&prefix)).collect();
    let own = crate::cluster::tail(&own.join("\n"));
    println!("last lines of the operator about {}:\n{own}", env.namespace);
}

/// Returns a condition of a config's status.
#[must_use]
pub fn condition(config: &Value, type_: &str) -> Value {
    let conditions = config["status"]["conditions"]
        .as_array()
        .cloned()
        .unwrap_or_default();
    conditions
        .into_iter()
        .find(|c| c["type"] == type_)
        .unwrap_or_default()
}
