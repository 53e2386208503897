//! Keeps the Secret, the `caBundle` and the served certificate in step.
//!
//! Calls the API server. All replicas do so, by compare-and-swap, so no pod waits for a leader.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use k8s_openapi::{
    ByteString,
    api::{
        admissionregistration::v1::{
            MutatingWebhookConfiguration, ValidatingWebhookConfiguration, WebhookClientConfig,
        },
        core::v1::Secret,
    },
};
use kube::{
    Api, Client,
    api::{ObjectMeta, Patch, PatchParams, PostParams},
};
use parking_lot::Mutex;
use quorate_client::{ApiError, Backoff, random_seed};
use quorate_judge::Key;
use quorate_telemetry::Category;
use rustls::{
    server::{ClientHello, ResolvesServerCert},
    sign::CertifiedKey,
};
use serde_json::json;

use super::certificates::Certificates;
use crate::{Operator, api::call, server::health::Health};

/// How often both objects are read, and so how long a removed `caBundle` stays away.
const INTERVAL: Duration = Duration::from_secs(10);
/// The key in the Secret.
const DATA: &str = "certificates.json";
/// The name of this part in `/readyz`.
const PART: &str = "webhook";

#[derive(Debug, thiserror::Error)]
enum RotationError {
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("cannot issue a certificate: {0}")]
    Issue(#[from] rcgen::Error),
}

enum Progress {
    Settled,
    Changed,
}

/// The certificate of a replica. It stays in use while the API server fails.
#[derive(Debug)]
pub struct Rotation {
    objects: Key,
    served: Mutex<Option<Arc<CertifiedKey>>>,
}

impl ResolvesServerCert for Rotation {
    fn resolve(&self, _: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        self.served.lock().clone()
    }
}

impl Rotation {
    pub fn new(objects: Key, health: &Health) -> Self {
        health.set_down(PART, "it has no certificate yet");
        Self {
            objects,
            served: Mutex::default(),
        }
    }

    pub async fn run(&self, client: &Client, operator: &Operator) {
        let mut backoff = Backoff::new(Duration::from_millis(100), INTERVAL, &random_seed());
        loop {
            let mut delay = backoff.next_delay();
            match self.step(client).await {
                Ok(Progress::Settled) => {
                    operator.health.set_up(PART);
                    backoff.reset();
                    delay = INTERVAL;
                }
                Ok(Progress::Changed) => {}
                // Another replica was quicker.
                Err(RotationError::Api(error)) if error.code() == Some(409) => {}
                Err(error) => {
                    operator.metrics.error(match &error {
                        RotationError::Api(error) => error.into(),
                        RotationError::Issue(_) => Category::Internal,
                    });
                    if operator.health.set_down(PART, &error.to_string()) {
                        tracing::warn!(%error, "the webhook's certificates are not maintained; helm upgrade restores missing objects and rights");
                    }
                }
            }
            tokio::time::sleep(delay).await;
        }
    }

    async fn step(&self, client: &Client) -> Result<Progress, RotationError> {
        let Key { namespace, name } = &self.objects;
        let configurations: Api<MutatingWebhookConfiguration> = Api::all(client.clone());
        let secrets: Api<Secret> = Api::namespaced(client.clone(), namespace);
        let of_configuration = |verb| move || format!("{verb} MutatingWebhookConfiguration {name}");
        let of_secret = |verb| move || format!("{verb} Secret {namespace}/{name}");
        // In this order, so that a slow replica cannot replace a bundle by an older one.
        let configuration = call(of_configuration("get"), configurations.get(name)).await?;
        let mut secret = call(of_secret("get"), secrets.get(name)).await?;

        let (host, now) = (format!("{name}.{namespace}.svc"), Timestamp::now());
        let usable = stored(&secret).and_then(|stored| Some((stored.serving(&host, now)?, stored)));
        let next = if let Some((served, stored)) = usable {
            // A certificate is served, and the next one gets its turn, only once both are trusted.
            let webhooks = configuration.webhooks.iter().flatten();
            let webhooks = webhooks.map(|webhook| (&webhook.name, &webhook.client_config));
            if let Some(patch) = bundle_patch(&configuration.metadata, webhooks, stored.bundle()) {
                let params = PatchParams::default();
                call(
                    of_configuration("patch"),
                    configurations.patch(name, &params, &patch),
                )
                .await?;
                return Ok(Progress::Changed);
            }
            *self.served.lock() = Some(Arc::new(served));
            // Only warnings depend on it, so an installation may lack the object or the right.
            if let Err(error) = self.enable_warnings(client, stored.bundle()).await {
                tracing::debug!(%error, "the webhook gives no warnings");
            }
            match stored.rotated(now)? {
                Some(rotated) => rotated,
                None => return Ok(Progress::Settled),
            }
        } else {
            Certificates::new(&host, now)?
        };
        secret.data = Some([(DATA.to_owned(), ByteString(json!(next).to_string().into()))].into());
        let params = PostParams::default();
        call(of_secret("update"), secrets.replace(name, &params, &secret)).await?;
        tracing::info!("issued a certificate for the webhook");
        Ok(Progress::Changed)
    }

    async fn enable_warnings(&self, client: &Client, bundle: String) -> Result<(), ApiError> {
        let name = &self.objects.name;
        let configurations: Api<ValidatingWebhookConfiguration> = Api::all(client.clone());
        let what = |verb| move || format!("{verb} ValidatingWebhookConfiguration {name}");
        let configuration = call(what("get"), configurations.get(name)).await?;
        let webhooks = configuration.webhooks.iter().flatten();
        let webhooks = webhooks.map(|webhook| (&webhook.name, &webhook.client_config));
        if let Some(patch) = bundle_patch(&configuration.metadata, webhooks, bundle) {
            let params = PatchParams::default();
            call(what("patch"), configurations.patch(name, &params, &patch)).await?;
        }
        Ok(())
    }
}

fn stored(secret: &Secret) -> Option<Certificates> {
    serde_json::from_slice(&secret.data.as_ref()?.get(DATA)?.0).ok()
}

/// Returns the patch that sets the bundle, if it differs. An update would drop the fields of newer
/// versions of Kubernetes.
fn bundle_patch<'w>(
    metadata: &ObjectMeta,
    webhooks: impl Iterator<Item = (&'w String, &'w WebhookClientConfig)>,
    bundle: String,
) -> Option<Patch<serde_json::Value>> {
    let bundle = Some(ByteString(bundle.into()));
    let outdated: Vec<_> = webhooks
        .filter(|(_, client)| client.ca_bundle != bundle)
        .map(|(name, _)| json!({"name": name, "clientConfig": {"caBundle": bundle}}))
        .collect();
    (!outdated.is_empty()).then(|| {
        Patch::Strategic(json!({
            "metadata": {"resourceVersion": metadata.resource_version},
            "webhooks": outdated,
        }))
    })
}
