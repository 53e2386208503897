//! The real sidecar of a played pod. It runs in this process, with the token of its pod.

use std::{fs, sync::Arc};

use anyhow::{Context, Result};
use clap::Parser;
use futures::FutureExt;
use kube::config::AuthInfo;
use quorate_coordination::Boottime;
use quorate_sidecar::{
    ConfigContext, Shared,
    files::disk::RealDisk,
    hooks::{Check, HookError, notify::LimitedHook},
    options::Options,
};
use serde_json::json;
use tempfile::TempDir;
use tokio::{
    sync::{mpsc, oneshot},
    task::JoinSet,
};

use super::manifests::{self, FILE};
use crate::{
    api::Namespace,
    manifests::APP,
    pod::Pod,
    scenario::{Content, Reload},
};

/// A call of the reload hook, which waits for the application's answer.
pub type Call = oneshot::Sender<Result<(), HookError>>;

/// Dropping it ends the sidecar, and removes its files.
pub struct Sidecar {
    tasks: JoinSet<()>,
    calls: mpsc::UnboundedReceiver<Call>,
    pub directory: TempDir,
}

impl Sidecar {
    /// Starts the sidecar of a pod. Returns `None` if the pod has no token.
    pub fn start(
        namespace: &Namespace,
        api_server: &kube::Config,
        pod: &Pod,
        (reload, directory): (Reload, Option<TempDir>),
    ) -> Result<Option<Self>> {
        let Some(token) = pod.token.clone() else {
            return Ok(None);
        };
        let mut access = api_server.clone();
        access.auth_info = AuthInfo {
            token: Some(token.into()),
            ..AuthInfo::default()
        };
        let directory = directory.map_or_else(tempfile::tempdir, Ok)?;
        let mut options = Options::try_parse_from([
            manifests::SIDECAR.to_owned(),
            format!("--config={APP}"),
            format!("--namespace={}", namespace.name),
            format!("--directory={}", directory.path().display()),
            format!("--pod-name={}", pod.name),
            format!("--pod-uid={}", pod.uid),
            format!("--node-name={}", pod.node),
        ])?;
        options.watches_files = reload == Reload::Watch;
        options.template.clone_from(&pod.template);
        options.job.clone_from(&pod.job);
        let mut shared = Shared::new(options, Arc::new(Boottime));
        let (caller, calls) = mpsc::unbounded_channel();
        if reload != Reload::Watch {
            (shared.reload_hooks).push(LimitedHook::function(hook(caller)));
        }
        let context = ConfigContext {
            shared: Arc::new(shared),
            client: quorate_client::client(access)?,
            config: APP.to_owned(),
        };
        let mut tasks = JoinSet::new();
        quorate_sidecar::start(context, RealDisk, &mut tasks);
        Ok(Some(Self {
            tasks,
            calls,
            directory,
        }))
    }

    /// Returns what its file holds now, and `None` before the first one.
    pub fn read(&self) -> Option<Content> {
        let text = fs::read_to_string(self.directory.path().join(APP).join(FILE));
        manifests::content(&text.ok()?)
    }

    /// Returns the call of the reload hook that waits, and fails if a task has panicked.
    pub fn next_call(&mut self) -> Result<Option<Call>> {
        (self.tasks.try_join_next().transpose()).context("a sidecar has panicked")?;
        Ok(self.calls.try_recv().ok())
    }
}

/// Requests the token that kubelet would mount, so that the pod's roles and the policies apply.
/// Returns `None` if the pod is gone.
pub async fn token(namespace: &Namespace, pod: &Pod) -> Result<Option<String>> {
    let owner = json!({"apiVersion": "v1", "kind": "Pod", "name": pod.name, "uid": pod.uid});
    let request = json!({"spec": {"boundObjectRef": owner}});
    let path = format!("serviceaccounts/{APP}/token");
    let issued = namespace.create(&path, &request).await?.object()?;
    Ok(issued["status"]["token"].as_str().map(str::to_owned))
}

/// A hook that hands each call to the played application.
fn hook(caller: mpsc::UnboundedSender<Call>) -> Check {
    Box::new(move |_| {
        let (call, answer) = oneshot::channel();
        // A call that cannot be sent is dropped, like one that finds no application.
        let _ = caller.send(call);
        let absent = |_| Err(HookError::Unavailable("the connection is refused".into()));
        answer
            .map(move |answer| answer.unwrap_or_else(absent))
            .boxed()
    })
}
