//! Stamps the pod template that a manifest brings, and sets the workload's wait in the same write.
//!
//! Guarantees that such a template gets the present sources, even if it equals an old one. Only
//! `kubectl rollout undo`, or a write with another stamp, brings old content.

use futures::future::OptionFuture;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, WorkloadRef};
use quorate_judge::{
    decide::{
        delivery::halt,
        facts::{Times, proofs, rollout_of},
        sources::{Comparison, Hold},
    },
    observed::{ObservedWorkload, TemplateId, TemplateVersion},
};
use quorate_protection::Level;
use serde_json::{Value, json};

use super::{
    Admission,
    content::{Choice, NewTemplate},
    reference,
    write::Write,
};
use crate::{
    compat,
    protection::{
        copies::CopyError,
        parse::{self, pod_template},
        record,
    },
    workloads::template,
};

/// The stamp of a workload that has had no restart.
const FIRST_STAMP: &str = "0";

/// Stands for the hash of content that has yet to be written, and so has passed no trial.
const UNKNOWN_CONTENT: &str = "unknown";

/// What a new template gets.
struct Release {
    stamp: String,
    /// Its `minReadySeconds`; `None` keeps the stored one.
    wait: Option<i64>,
}

impl Admission<'_> {
    /// The operations for a write of a protected workload. An unchanged template keeps its stamp
    /// and its wait. `is_labelled` says that the API server has seen the label of the namespace.
    pub async fn stamp(&self, [new, old]: [&Value; 2], is_labelled: bool) -> Vec<Value> {
        let Some(workload) =
            reference(&json!({"kind": new["kind"], "name": new["metadata"]["name"]}))
        else {
            return Vec::new();
        };
        let config = self.config(&workload);
        let label = self.label().max(if is_labelled {
            Level::Sources
        } else {
            Level::Off
        });
        let asks = config.is_some() || template::marks_of(new).asks(label);
        if !asks || !pod_template(new)["metadata"].is_object() {
            return Vec::new();
        }
        // The API server keeps the stored status, which says how many pods a DaemonSet wants.
        let mut new = new.clone();
        if let Some((new, status)) = new.as_object_mut().zip(old.get("status")) {
            new.insert("status".into(), status.clone());
        }
        let new = &new;
        let write = Write::of([new, old]);
        let (is_new, earlier) = (write.has_new_template(), &write.earlier);
        let kept = (write
            .template
            .stamp
            .clone()
            .or_else(|| earlier.stamp.clone()))
        .or_else(|| is_new.then(|| FIRST_STAMP.to_owned()));
        let Some(stamp) = kept else {
            return Vec::new();
        };
        let mut release = Release { stamp, wait: None };
        if let Some(observed) = &self
            .observed(&workload, new)
            .filter(|_| is_new && !earlier.is_aside())
        {
            let decided = match config.as_deref() {
                _ if old.is_null() && write.template.stamp.is_none() => {
                    Box::pin(self.adoption(observed)).await.map_err(Into::into)
                }
                Some(config) if !old.is_null() => {
                    Box::pin(self.release((observed, config), &write, &release.stamp)).await
                }
                _ => Ok(None),
            };
            match decided {
                Ok(decided) => release = decided.unwrap_or(release),
                Err(error) => {
                    tracing::warn!(namespace = self.namespace, %workload, %error, "a release goes on as a plain one");
                }
            }
        }
        write.operations(&release.stamp, release.wait)
    }

    /// Reads a workload that may not be stored yet.
    fn observed(&self, reference: &WorkloadRef, object: &Value) -> Option<ObservedWorkload> {
        let mut object = object.clone();
        object
            .get_mut("metadata")?
            .as_object_mut()?
            .insert("resourceVersion".into(), "0".into());
        parse::workload(reference, &object.to_string(), self.store.clock.now())
    }

    /// The stamp with which a new workload adopts the pods that its predecessor has left behind.
    async fn adoption(&self, workload: &ObservedWorkload) -> Result<Option<Release>, ApiError> {
        let api = self.workload(&workload.reference);
        let orphans = api.list_versions(workload, Value::is_null).await?;
        let newest = orphans.into_iter().max_by_key(|version| version.number);
        let stamp = newest.and_then(|version| version.template.stamp);
        Ok(stamp.map(|stamp| Release { stamp, wait: None }))
    }

    /// `kept` is the stamp that the template has if nothing else is decided.
    async fn release(
        &self,
        (workload, config): (&ObservedWorkload, &DistributedConfig),
        write: &Write<'_>,
        kept: &str,
    ) -> Result<Option<Release>, CopyError> {
        let is_own = |owner: &Value| owner["uid"] == write.old["metadata"]["uid"];
        let mut versions = self
            .workload(&workload.reference)
            .list_versions(workload, is_own)
            .await?;
        versions.sort_by_key(|version| std::cmp::Reverse(version.number));
        let known = versions
            .iter()
            .find(|version| version.template == write.template);
        let keeps_stamp =
            write.is_undo() && (known.is_some() || write.template.stamp != write.earlier.stamp);
        let (head, hash, stamp) =
            if let Some(stamp) = write.template.stamp.clone().filter(|_| keeps_stamp) {
                let record = OptionFuture::from(
                    known.map(|version| record::read(self.client, self.namespace, version)),
                );
                let hash = record
                    .await
                    .transpose()?
                    .flatten()
                    .map(|record| record.content.hash);
                (self.head(config).await?, hash, stamp)
            } else {
                let mut template = NewTemplate::of(workload, pod_template(write.new));
                (template.id.stamp, template.edit) = (None, write.edit());
                match self.choose(&template, Some(config)).await {
                    // The source may be the next object of this deploy, and the first pod starts as
                    // soon as it exists.
                    Err(CopyError::Missing(_)) => {
                        let head = self.head(config).await?;
                        (head, Some(UNKNOWN_CONTENT.to_owned()), kept.to_owned())
                    }
                    choice => {
                        let choice = choice?;
                        let (hash, stamp) = self
                            .version_for((&template, &choice), &versions, &write.earlier)
                            .await?;
                        (choice.head, Some(hash), stamp)
                    }
                }
            };
        let Some(mut head) = head else {
            return Ok(None);
        };
        if let Some(state) = compat::proofs::with_places(&head, [&write.template]) {
            head.rollout_state = state;
        }
        // The operator lifts the wait if it finds that other old pods have failed.
        let old_pods_serve = (["readyReplicas", "numberReady"].iter())
            .any(|field| write.old["status"][field].as_i64() > Some(0));
        let code = &write.template.code;
        let tries_code =
            self.choices(workload, Some(config)).releases && write.earlier.code != *code;
        let is_stalled = proofs::owed(&head, Some(code)).is_some();
        let waits = (old_pods_serve || is_stalled)
            && config.spec.pin.is_none()
            && !config.spec.suspend
            && hash.is_some_and(|hash| halt::is_trial(&head, (&hash, code), tries_code));
        let bake_time = rollout_of(&config.spec).bake_time.filter(|_| waits);
        let mut wait = bake_time.map_or(0, |time| {
            if is_stalled {
                i64::MAX
            } else {
                Times::WAIT_MARGIN.saturating_add_unsigned(time.seconds())
            }
        });
        if wait > 0 && workload.is_set() && workload.can_wait() {
            wait = wait.min(Box::pin(self.longest_safe_wait(workload)).await);
        }
        Ok(Some(Release {
            stamp,
            wait: Some(wait),
        }))
    }

    /// The hash of the content that a template gets, and the stamp that leads to it.
    async fn version_for(
        &self,
        (template, choice): (&NewTemplate<'_>, &Choice),
        versions: &[TemplateVersion],
        earlier: &TemplateId,
    ) -> Result<(String, String), ApiError> {
        let (workload, hash) = (template.workload, choice.bundle.hash());
        // The first pod cannot tell a restart from a release, so the stamp must ask for the
        // content.
        let has_waiting_source = choice.holds.values().any(|hold| *hold == Hold::Reported);
        if let Some(head) = choice.head.as_ref().filter(|_| has_waiting_source) {
            return Ok((
                head.hash.clone(),
                template.id.stamp_for(head.revision, workload.generation),
            ));
        }
        let alike = || {
            versions
                .iter()
                .filter(|version| version.template.is_like(&template.id))
        };
        let mut returning = None;
        for version in alike().filter(|version| version.template.stamp.is_some()) {
            returning = self
                .content_if_fit(version, (template, choice))
                .await?
                .zip(version.template.stamp.clone());
            if returning.is_some() {
                break;
            }
        }
        let is_taken =
            |stamp: &String| alike().any(|version| version.template.stamp.as_ref() == Some(stamp));
        let (hash, stamp) = match (
            returning,
            earlier.stamp.clone().filter(|stamp| !is_taken(stamp)),
        ) {
            (Some(returning), _) => returning,
            (None, Some(stamp)) if self.has_content(versions, earlier, &hash).await? => {
                (hash, stamp)
            }
            _ => {
                // Versions with other content have other stamps, so that an undo can be told.
                let unused = (workload.generation..i64::MAX)
                    .map(|number| format!("r{number}"))
                    .find(|stamp| {
                        versions
                            .iter()
                            .all(|version| version.template.stamp.as_ref() != Some(stamp))
                    });
                (hash, unused.unwrap_or_default())
            }
        };
        Ok((hash, stamp))
    }

    /// The hash of a version's content, if that is the chosen one. The rollback of a failed release
    /// does not restore the sources of its hooks, so a difference in those does not count.
    async fn content_if_fit(
        &self,
        version: &TemplateVersion,
        (template, choice): (&NewTemplate<'_>, &Choice),
    ) -> Result<Option<String>, ApiError> {
        let record = record::read(self.client, self.namespace, version).await?;
        let fit = record.filter(|record| {
            let comparison =
                Comparison::new(&choice.present, &record.content.bundle, &template.uses);
            let differs_by_failure = comparison.changed().next().is_some()
                && (comparison.changed())
                    .all(|source| choice.holds.get(source) == Some(&Hold::FailedRelease));
            let lacks_live_source = (record.layout.absent.iter())
                .any(|source| choice.present.live.contains_key(source));
            let is_proven = (choice.head.as_ref()).is_some_and(|head| {
                proofs::of_content(head, &record.content.hash, &template.id.code).is_some()
            });
            let differs_unseen = is_proven
                && choice.bundle.hash() == choice.present.bundle.hash()
                && comparison.is_alike();
            !lacks_live_source
                && (differs_by_failure
                    || differs_unseen
                    || record.content.hash == choice.bundle.hash())
        });
        Ok(fit.map(|record| record.content.hash))
    }

    async fn has_content(
        &self,
        versions: &[TemplateVersion],
        template: &TemplateId,
        hash: &str,
    ) -> Result<bool, ApiError> {
        let Some(version) = versions
            .iter()
            .find(|version| version.template == *template)
        else {
            return Ok(true);
        };
        let record = record::read(self.client, self.namespace, version).await?;
        Ok(record.is_none_or(|record| record.content.hash == hash))
    }
}
