//! `restore`: puts the history of a backup in the place of what a config has published since.

use jiff::Timestamp;
use k8s_openapi::api::core::v1::Secret;
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams, Patch, PatchParams, PostParams, Preconditions},
    core::PartialObjectMeta,
};
use quorate_client::found;
use quorate_crds::names;
use quorate_resolve::inputs::StoredInputs;
use serde::Serialize;
use serde_json::json;

use super::{
    Called,
    backup::{Backup, History},
};
use crate::{
    cluster::{Cluster, call, list_readable},
    exit::{CliError, Exit, Result},
    options::RestoreArgs,
    printer::Printer,
};

/// How often a write is tried while the operator writes the same Secret.
const ATTEMPTS: usize = 5;

/// The result for one config.
#[derive(Serialize)]
struct Outcome {
    namespace: String,
    name: String,
    restored: bool,
    message: String,
}

pub async fn run(
    cluster: &Cluster,
    printer: Printer,
    only_namespace: Option<&str>,
    options: &RestoreArgs,
) -> Result {
    let Backup(mut histories) = Backup::read(&options.filename, &cluster.namespace)?;
    histories.retain(|(namespace, name), _| {
        only_namespace.is_none_or(|only| only == namespace)
            && options.name.as_ref().is_none_or(|only| only == name)
    });
    if histories.is_empty() {
        return Err(CliError::not_found(
            "the backup has no published Secret of a config with that name and namespace",
        ));
    }
    let client = super::join(cluster, &options.group).await?;
    let mut outcomes = Vec::new();
    for ((namespace, name), history) in histories {
        let restorer = Restorer {
            secrets: Api::namespaced(client.clone(), &namespace),
            listing: Api::namespaced(cluster.client.clone(), &namespace),
            config: &name,
            overwrite: options.overwrite,
            dry_run: printer.dry_run,
        };
        let result = restorer.restore(&history).await;
        outcomes.push(Outcome {
            restored: result.is_ok(),
            message: result.unwrap_or_else(|error| format!("not restored: {}", error.message)),
            namespace,
            name,
        });
    }
    let line = |of: &Outcome| format!("{}/{}: {}\n", of.namespace, of.name, of.message);
    printer.print(&json!({"configs": outcomes}), |_| {
        outcomes.iter().map(line).collect()
    })?;
    Ok(if outcomes.iter().all(|outcome| outcome.restored) {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

/// Whether two Secrets hold the same publication. A rebuilt cluster may have the same content under
/// the same number, but not from the same time.
fn is_same(a: &impl ResourceExt, b: &impl ResourceExt) -> bool {
    [names::CHAIN, names::DECIDED_AT]
        .iter()
        .all(|key| a.annotations().get(*key) == b.annotations().get(*key))
        && StoredInputs::digest_in(a) == StoredInputs::digest_in(b)
}

struct Restorer<'a> {
    secrets: Api<Secret>,
    listing: Api<PartialObjectMeta<Secret>>,
    config: &'a str,
    overwrite: bool,
    dry_run: bool,
}

impl Restorer<'_> {
    /// The head precedes the log, so that an operator never works with a part of the log and no
    /// memory of rejected content. A run that was interrupted can be repeated.
    async fn restore(&self, history: &History) -> Result<String> {
        let Some(head) = &history.head else {
            return Err(CliError::new("the backup lacks its published Secret"));
        };
        let selector = format!(
            "{}={},{} in ({},{})",
            names::LABEL_CONFIG,
            self.config,
            names::LABEL_KIND,
            names::KIND_HEAD,
            names::KIND_REVISION
        );
        let present =
            list_readable(&self.listing, &ListParams::default().labels(&selector)).await?;
        let is_head = |secret: &PartialObjectMeta<Secret>| secret.name_any() == head.name_any();
        let mut lost = Vec::new();
        if !present.iter().any(|it| is_head(it) && is_same(it, head)) {
            let saved = || history.entries.values().chain([head]);
            lost.extend((present.iter()).filter(|it| !saved().any(|saved| is_same(*it, saved))));
        }
        // A first revision is only what the layers give.
        let is_change =
            |it: &&PartialObjectMeta<Secret>| it.annotations().contains_key(names::PREVIOUS_HASH);
        if !self.overwrite && lost.iter().any(is_change) {
            return Err(CliError::new(
                "it has published changes that the backup lacks; --overwrite discards them",
            ));
        }
        // The head's memory of rejected edits needs its inputs. Until the log is back, the operator
        // may prune some of them, so they are put again below.
        for secret in history.inputs.values().chain([head]) {
            self.put(secret).await?;
        }
        for entry in lost.into_iter().filter(|it| !is_head(it)) {
            self.delete(entry).await?;
        }
        for entry in history.entries.values() {
            self.put(entry).await?;
        }
        if !self.dry_run {
            // The operator reads the log again when the head changes.
            let now = json!({"quorate.io/restored-at": Timestamp::now().to_string()});
            let patch = Patch::Merge(json!({"metadata": {"annotations": now}}));
            let (name, params) = (head.name_any(), PatchParams::default());
            let touched = self.secrets.patch_metadata(&name, &params, &patch);
            call(&format!("annotate Secret {name}"), touched).await?;
            for inputs in history.inputs.values() {
                self.put(inputs).await?;
            }
        }
        let revision = head.annotations().get(names::REVISION);
        Ok(format!(
            "restored revision {}, and a history of {}",
            revision.map_or("", String::as_str),
            history.entries.len()
        ))
    }

    /// Stores a Secret in the place of another publication.
    async fn put(&self, secret: &Secret) -> Called<()> {
        for _ in 1..ATTEMPTS {
            match self.try_put(secret).await {
                Err(error) if error.code() == Some(409) => {}
                result => return result,
            }
        }
        self.try_put(secret).await
    }

    async fn try_put(&self, secret: &Secret) -> Called<()> {
        let (name, params) = (secret.name_any(), PostParams::default());
        let read = self.secrets.get_metadata_opt(&name);
        match call(&format!("get Secret {name}"), read).await? {
            Some(present) if is_same(&present, secret) => return Ok(()),
            // Pods must never be without a head.
            Some(present) if secret.type_.as_deref() == Some(names::HEAD_TYPE) => {
                let mut next = secret.clone();
                next.metadata.resource_version = present.metadata.resource_version;
                let replaced = self.secrets.replace(&name, &params, &next);
                let replaced = call(&format!("update Secret {name}"), replaced).await;
                return replaced.map(drop);
            }
            // Somebody else's Secret stays, and the creation fails.
            Some(present) if present.labels().contains_key(names::LABEL_KIND) => {
                self.delete(&present).await?;
                if self.dry_run {
                    return Ok(());
                }
            }
            _ => {}
        }
        let created = self.secrets.create(&params, secret);
        let created = call(&format!("create Secret {name}"), created).await;
        created.map(drop)
    }

    async fn delete(&self, entry: &PartialObjectMeta<Secret>) -> Called<()> {
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: entry.uid(),
            resource_version: None,
        });
        let name = entry.name_any();
        let deleted = self.secrets.delete(&name, &params);
        found(call(&format!("delete Secret {name}"), deleted).await).map(drop)
    }
}
