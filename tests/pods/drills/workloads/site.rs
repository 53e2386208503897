//! An application in a namespace of its own. Its methods block, so each drill has a thread.

use std::{
    fs,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, ensure};
use futures::future::join_all;
use kube::core::GroupVersionKind;
use quorate_harness::{Cluster, pages::Shell, test_env::condition};
use tokio::{
    runtime::Handle,
    sync::{oneshot, watch},
    task::JoinSet,
    time::timeout,
};

use super::{
    client::{self, address, ask},
    manifest::{Manifest, Way},
    view::{View, has_copies},
};

/// The time limit of a wait, which may span bake times and kubelet's back-off.
const DEADLINE: Duration = Duration::from_secs(300);
/// How soon a wait asks the pods again, since no watch reports their answers.
const ASK_AGAIN: Duration = Duration::from_secs(1);

pub struct Site<'a> {
    cluster: &'a Cluster,
    namespace: String,
    way: Way<'a>,
    shell: Shell<'a>,
    view: watch::Receiver<View>,
    /// The watches, which end with the site.
    _watches: JoinSet<()>,
}

impl<'a> Site<'a> {
    pub fn new(cluster: &'a Cluster, namespace: String, way: Way<'a>) -> Result<Self> {
        let shell = Shell::new(cluster, &namespace)?;
        let client = Handle::current().block_on(cluster.client())?;
        let ((sender, view), mut watches) = (watch::channel(View::default()), JoinSet::new());
        for kind in [
            GroupVersionKind::gvk("", "v1", "Pod"),
            GroupVersionKind::gvk("quorate.io", "v1alpha1", "DistributedConfig"),
        ] {
            let api = (client.clone(), namespace.clone());
            watches.spawn(View::follow(sender.clone(), api, kind));
        }
        Ok(Self {
            cluster,
            namespace,
            way,
            shell,
            view,
            _watches: watches,
        })
    }

    pub fn apply(&self, manifest: &Manifest) -> Result<()> {
        let name = format!("{}.json", self.namespace);
        let file = self.cluster.folder().join(name);
        fs::write(&file, manifest.list(self.way).to_string())?;
        let apply = format!("kubectl apply -f '{}'", file.display());
        self.shell.run(&apply).map(drop)
    }

    /// Runs a script, in which `OLD_PODS` names the pods of an earlier view.
    pub fn run(&self, script: &str, before: &View) -> Result<()> {
        let names = before.pods().map(|pod| pod["metadata"]["name"].as_str());
        let names = names.flatten().collect::<Vec<_>>().join(" ");
        let script = format!("OLD_PODS='{names}'\n{script}");
        self.shell.run(&script).map(drop)
    }

    pub fn view(&self) -> View {
        self.view.borrow().clone()
    }

    /// Waits until a view satisfies a condition, and returns that view.
    pub fn until(&self, what: &str, is_so: impl Fn(&View) -> bool) -> Result<View> {
        let (start, mut changes) = (Instant::now(), self.view.clone());
        loop {
            let view = changes.borrow_and_update().clone();
            if is_so(&view) {
                return Ok(view);
            }
            ensure!(
                start.elapsed() < DEADLINE,
                "waited in vain for {what} in {}",
                self.namespace
            );
            let changed = async { timeout(ASK_AGAIN, changes.changed()).await };
            let changed = Handle::current().block_on(changed);
            changed
                .unwrap_or(Ok(()))
                .context("the watches have ended")?;
        }
    }

    /// Waits until there are just so many pods, and all are ready and answer with a text.
    pub fn until_all_serve(&self, replicas: usize, text: &str) -> Result<View> {
        self.until(&format!("{replicas} pods to serve {text:?}"), |view| {
            all_serve(view, replicas, text)
        })
    }

    /// As [`Site::until_all_serve`], but deletes each pod that the config reports as being without
    /// copies. The webhook fails open when a busy machine makes it miss its time limit.
    pub fn until_all_serve_copies(&self, replicas: usize, text: &str) -> Result<View> {
        self.until(&format!("copies that serve {text:?}"), |view| {
            let report = condition(view.config(), "WorkloadsRestarted");
            let report = report["message"].as_str().unwrap_or_default();
            let direct = view.pods().filter(|pod| !has_copies(pod));
            let names = direct.filter_map(|pod| pod["metadata"]["name"].as_str());
            for name in names.filter(|name| report.contains(name)) {
                eprintln!("{}/{name} is replaced: {report}", self.namespace);
                // After a failure, the next view still has the pod.
                let _ = self.shell.run(&format!("kubectl delete pod {name}"));
            }
            view.pods().all(has_copies) && all_serve(view, replicas, text)
        })
    }

    /// Starts a client, and returns a function that ends it and returns the outage.
    pub fn measure(&self, period: Duration) -> impl FnOnce() -> Duration + use<> {
        let (running, end) = oneshot::channel();
        let outage = tokio::spawn(client::outage(self.view.clone(), period, end));
        move || {
            drop(running);
            Handle::current().block_on(outage).unwrap()
        }
    }

    pub fn diagnosis(&self) -> String {
        let commands = format!(
            "kubectl get all,controllerrevisions,configmaps,secrets; kubectl get events | tail -25
            kubectl logs -l app --prefix --ignore-errors --tail 3
            kubectl logs -n quorate-system -l app.kubernetes.io/component=operator --tail -1 |
              grep -w {} | tail -25 || true",
            self.namespace
        );
        let printed = self.shell.run(&commands);
        let status = self.view().config()["status"].clone();
        let printed = printed.unwrap_or_else(|error| error.to_string());
        format!("{status}\n{printed}")
    }
}

fn all_serve(view: &View, replicas: usize, text: &str) -> bool {
    let ready = view.pods().filter_map(address).count();
    (view.pods().count(), ready) == (replicas, replicas) && serving(view, text) == replicas
}

/// How many pods are ready, and answer with a text.
pub fn serving(view: &View, text: &str) -> usize {
    let answers = join_all(view.pods().filter_map(address).map(ask));
    let answers = Handle::current().block_on(answers).into_iter().flatten();
    answers.filter(|answer| answer.contains(text)).count()
}

impl Drop for Site<'_> {
    fn drop(&mut self) {
        let _ = self
            .cluster
            .kubectl(&["delete", "namespace", &self.namespace, "--wait=false"]);
    }
}
