//! Calls of the API server in one namespace, with plain JSON.

use std::time::Duration;

use anyhow::{Context, Result, bail};
use http::{Method, Request};
use kube::Client;
use quorate_harness::wait::DEADLINE;
use serde_json::Value;
use tokio::time::{Instant, sleep, timeout};

const RETRY_PAUSE: Duration = Duration::from_millis(500);

#[derive(Clone)]
pub struct Namespace {
    pub client: Client,
    pub name: String,
}

/// What the API server has answered.
pub enum Answer {
    Done(String),
    /// The object is gone or has been replaced, it exists already, or a budget forbids an eviction.
    Overtaken,
}

impl Answer {
    pub fn object(self) -> Result<Value> {
        match self {
            Self::Done(text) => Ok(serde_json::from_str(&text)?),
            Self::Overtaken => Ok(Value::Null),
        }
    }
}

impl Namespace {
    /// Returns the path of a resource, such as `pods` or `pods/app-0/status`.
    fn path(&self, resource: &str) -> String {
        let group = match resource.split(['/', '?']).next().unwrap_or_default() {
            "namespaces" => return format!("/api/v1/{resource}"),
            "deployments" | "replicasets" | "statefulsets" | "daemonsets" => "apis/apps/v1",
            "jobs" => "apis/batch/v1",
            "poddisruptionbudgets" => "apis/policy/v1",
            "distributedconfigs" => "apis/quorate.io/v1alpha1",
            _ => "api/v1",
        };
        format!("/{group}/namespaces/{}/{resource}", self.name)
    }

    pub async fn get(&self, resource: &str) -> Result<Value> {
        let answer = self.call(Method::GET, resource, &Value::Null).await?;
        answer.object()
    }

    pub async fn create(&self, resource: &str, object: &Value) -> Result<Answer> {
        self.call(Method::POST, resource, object).await
    }

    /// Sends a strategic merge patch.
    pub async fn patch(&self, resource: &str, patch: &Value) -> Result<Answer> {
        self.call(Method::PATCH, resource, patch).await
    }

    pub async fn replace(&self, resource: &str, object: &Value) -> Result<Answer> {
        self.call(Method::PUT, resource, object).await
    }

    pub async fn delete(&self, resource: &str, options: &Value) -> Result<Answer> {
        self.call(Method::DELETE, resource, options).await
    }

    /// Repeats a call while the API server is too busy for it.
    async fn call(&self, method: Method, resource: &str, body: &Value) -> Result<Answer> {
        let format = match method {
            Method::PATCH => "application/strategic-merge-patch+json",
            _ => "application/json",
        };
        let body = match body {
            Value::Null => Vec::new(),
            _ => body.to_string().into_bytes(),
        };
        let (path, began) = (self.path(resource), Instant::now());
        loop {
            let request = Request::builder().method(&method).uri(&path);
            let request = request.header("content-type", format).body(body.clone())?;
            let answer = timeout(DEADLINE, self.client.request_text(request)).await;
            let error = match answer.with_context(|| format!("{method} {path}"))? {
                Ok(text) => return Ok(Answer::Done(text)),
                Err(error) => error,
            };
            let is_passing = match &error {
                kube::Error::Api(status) => match status.code {
                    404 | 409 => return Ok(Answer::Overtaken),
                    429 if resource.ends_with("/eviction") => return Ok(Answer::Overtaken),
                    // A patch that names the uid of a pod meets its successor of the same name.
                    422 if status.message.contains("metadata.uid") => return Ok(Answer::Overtaken),
                    code => code == 429 || code >= 500,
                },
                _ => true,
            };
            if !is_passing || began.elapsed() > DEADLINE {
                bail!("{method} {path}: {error}");
            }
            sleep(RETRY_PAUSE).await;
        }
    }
}
