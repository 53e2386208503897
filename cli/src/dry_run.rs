//! `--dry-run=server`. The client itself marks each write, so that no command can forget it.

use http::{Method, Request};
use kube::{Client, client::Body};
use serde_json::{Map, Value, json};
use tokio::sync::mpsc;
use tower::{BoxError, service_fn};

use crate::{
    cluster::Cluster,
    exit::{self, Exit},
    printer::note,
};

/// Returns a client whose writes the API server checks, but does not store.
#[must_use]
pub fn client(client: Client) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = service_fn(move |request| {
        let client = client.clone();
        async move { Ok::<_, BoxError>(client.send(mark(request).await?).await?) }
    });
    Client::new(service, namespace)
}

/// Runs a command on a dry-run client until the API server accepts a write. The protocols of locks,
/// counters and queues cannot go on, since each of their steps builds on a stored one.
///
/// # Errors
/// Those of the command, which also sees a rejected write.
pub async fn until_first_write(
    cluster: &Cluster,
    command: impl AsyncFnOnce(&Cluster) -> exit::Result,
) -> exit::Result {
    let (client, (sender, mut accepted)) = (cluster.client.clone(), mpsc::channel(1));
    let service = service_fn(move |request: Request<Body>| {
        let (client, sender) = (client.clone(), sender.clone());
        async move {
            let (method, path) = (request.method().clone(), request.uri().path().to_owned());
            let response = client.send(request).await?;
            if method != Method::GET && response.status().is_success() {
                // A full channel has the first write already.
                let _ = sender.try_send(format!("{method} {path}"));
                std::future::pending::<()>().await;
            }
            Ok::<_, kube::Error>(response)
        }
    });
    let cluster = Cluster {
        client: Client::new(service, &cluster.namespace),
        ..cluster.clone()
    };
    tokio::select! {
        result = command(&cluster) => result,
        Some(write) = accepted.recv() => {
            note(&format!("the API server accepts the first write: {write}"));
            Ok(Exit::Ok)
        }
    }
}

async fn mark(request: Request<Body>) -> Result<Request<Body>, BoxError> {
    let (mut parts, mut body) = request.into_parts();
    if parts.method != Method::GET {
        let (path, query) = (parts.uri.path(), parts.uri.query().unwrap_or_default());
        parts.uri = format!("{path}?dryRun=All&{query}").parse()?;
    }
    // The API server ignores the query of a DELETE that has a body.
    if parts.method == Method::DELETE {
        let sent = body.collect_bytes().await?;
        let mut options: Map<String, Value> = serde_json::from_slice(&sent).unwrap_or_default();
        options.insert("dryRun".into(), json!(["All"]));
        body = serde_json::to_vec(&options)?.into();
    }
    Ok(Request::from_parts(parts, body))
}
