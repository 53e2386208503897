//! What the sidecar remembers and reports of the programs that follow a config through the local
//! API.

use std::sync::Arc;

use quorate_local_api::subscribers::Refusal;
use quorate_telemetry::Category;
use tokio::task::spawn_blocking;

use super::{HookError, program::keep_output, reloads::Reloads};
use crate::{
    ConfigContext, Shared,
    files::{atomic_writer::AtomicWriter, disk::Disk},
};

/// Notes that a config has subscribers. After a restart of the sidecar they need a moment to
/// return, and a revision that arrives in that time must not pass without them.
const SUBSCRIBED: &str = "..subscribed";
/// Notes that the pod has had files from a Secret, which a subscriber may still know.
const HAD_SECRETS: &str = "..had-secrets";

/// Restores the notes of an earlier run at once. The result saves those of this run, and has each
/// acceptance reported.
pub fn remember<D: Disk + Send + Sync + 'static>(
    context: &ConfigContext,
    writer: Arc<AtomicWriter<D>>,
) -> impl Future<Output = ()> + use<D> {
    let (shared, config) = (Arc::clone(&context.shared), context.config.clone());
    if writer.load(SUBSCRIBED) == Some(true) {
        shared.events.subscribers().expect(&config);
    }
    if writer.load(HAD_SECRETS) == Some(true) {
        shared
            .reloads
            .send_modify(|all| all.has_shown_secrets = true);
    }
    async move {
        let (shared, config) = (&*shared, config.as_str());
        let subscribers = shared.events.subscribers();
        let save = |note: &'static str| {
            let writer = Arc::clone(&writer);
            async move {
                if let Ok(Err(error)) = spawn_blocking(move || writer.save(note, &true)).await {
                    shared.metrics.error(Category::Disk);
                    tracing::warn!(config, "{note} cannot be saved for the next start: {error}");
                }
            }
        };
        let secrets = async {
            // A config has a directory for the note once it has files.
            let is_due = |all: &Reloads| all.has_shown_secrets && all.get(config).is_some();
            let _ = shared.reloads.subscribe().wait_for(is_due).await;
            save(HAD_SECRETS).await;
        };
        let answers = async {
            subscribers.joined(config).await;
            save(SUBSCRIBED).await;
            let mut known = None;
            while let Some(hash) = subscribers.next_accepted(config, known).await {
                known = Some(hash);
                // No trial waits for a program that subscribes after the change.
                shared.reloads.send_modify(|_| {});
            }
        };
        tokio::join!(secrets, answers);
    }
}

/// Waits for the subscribers' verdict. A text that could quote a Secret stays in the pod, because
/// no search would find every part and encoding of a value.
pub async fn verdict(shared: &Shared, config: &str) -> Result<(), HookError> {
    let verdict = shared.events.subscribers().verdict(config).await;
    let has_shown_secrets = shared.reloads.borrow().has_shown_secrets;
    verdict.map_err(|refusal| {
        HookError::Rejected(match refusal {
            Refusal::Said(text) if has_shown_secrets => {
                let line = format!("{text}\n");
                keep_output(
                    "the program refused",
                    line.as_bytes(),
                    config,
                    &shared.options,
                )
            }
            Refusal::Said(_) | Refusal::Ended => refusal.to_string(),
        })
    })
}
