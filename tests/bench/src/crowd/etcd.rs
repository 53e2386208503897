//! etcd's `concurrency.Mutex`, by etcd's own lock service, which runs it for a client. No API
//! server takes part.

use anyhow::Result;
use k8s_openapi::ByteString;
use kube::{Client, Config};
use quorate_harness::Cluster;
use serde_json::{Value, json};

pub struct EtcdMutex {
    client: Client,
    request: Value,
}

impl EtcdMutex {
    pub async fn new(cluster: &Cluster, name: &str) -> Result<Self> {
        let mut config = Config::new(format!("http://{}", cluster.etcd_address()).parse()?);
        // Otherwise each client loads the system's certificates.
        config.root_cert = Some(Vec::new());
        let client = Client::try_from(config)?;
        // The lease outlasts the measurement.
        let lease = call(&client, "lease/grant", &json!({"TTL": 600})).await?;
        let request = json!({"name": ByteString(name.into()), "lease": lease["ID"]});
        Ok(Self { client, request })
    }

    /// Returns the key that holds the mutex.
    pub async fn lock(&self) -> Result<Value> {
        Ok(call(&self.client, "lock/lock", &self.request).await?["key"].take())
    }

    pub async fn unlock(&self, key: Value) -> Result<()> {
        call(&self.client, "lock/unlock", &json!({"key": key}))
            .await
            .map(drop)
    }
}

async fn call(client: &Client, method: &str, body: &Value) -> Result<Value> {
    let request = http::Request::post(format!("/v3/{method}")).body(serde_json::to_vec(body)?)?;
    Ok(client.request(request).await?)
}
