//! Writes a Secret under a lock, with the lock's fencing token.
//!
//!     cargo run -p quorate-coordination --example fenced_write -- first
//!
//! A process can be suspended between its last check of the lock and its write, and wake up when
//! another process holds the lock. So the Secret itself must reject the late write. The Helm
//! chart's policy `policies.fencing` does that: the annotation `quorate.io/fencing-token` cannot
//! fall. For a resource outside Kubernetes, store the token beside the data and compare it in the
//! same transaction.

use std::{collections::BTreeMap, error::Error, time::Duration};

use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, Client,
    api::{ObjectMeta, Patch, PatchParams},
};
use quorate_coordination::{KubeNamespace, Lock, Mode, Session};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let identity = std::env::args()
        .nth(1)
        .ok_or("usage: fenced_write IDENTITY")?;
    let client = Client::try_default().await?;
    let namespace = KubeNamespace::default_of(client.clone());
    let (session, ttl) = (Session::new(&identity)?, Duration::from_secs(15));
    let lock = Lock::on_lease(&namespace, "example-lock", session, ttl)?;
    let held = lock
        .acquire(Mode::Exclusive, Some(Duration::from_secs(60)))
        .await?;
    println!("{identity} holds the lock with token {}", held.token());
    let written = tokio::select! {
        written = write(client, &identity, held.token()) => written,
        reason = held.lost() => return Err(format!("lock lost: {reason}").into()),
    };
    held.release().await?;
    Ok(written?)
}

/// Writes the Secret. The API server rejects the write if the Secret has a higher token.
async fn write(client: Client, identity: &str, token: u64) -> kube::Result<()> {
    let annotation = ("quorate.io/fencing-token".to_owned(), token.to_string());
    let secret = Secret {
        metadata: ObjectMeta {
            name: Some("example-fenced".to_owned()),
            annotations: Some(BTreeMap::from([annotation])),
            ..ObjectMeta::default()
        },
        string_data: Some(BTreeMap::from([("writer".to_owned(), identity.to_owned())])),
        ..Secret::default()
    };
    let secrets: Api<Secret> = Api::default_namespaced(client);
    let parameters = PatchParams::apply("example").force();
    secrets
        .patch("example-fenced", &parameters, &Patch::Apply(secret))
        .await?;
    println!("{identity} wrote the Secret");
    Ok(())
}
