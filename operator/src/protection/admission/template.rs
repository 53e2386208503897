//! Stamps the pod template that a manifest brings, and sets a Deployment's wait in the same write.
//!
//! Guarantees that such a template gets the present sources, even if it equals an old one. Only a
//! write that carries another stamp, as that of `kubectl rollout undo` does, brings old content.

use quorate_crds::{DistributedConfig, WorkloadRef, head::Head, names};
use quorate_injection::protection::Level;
use serde_json::{Value, json};

use super::{
    Admission, CopyError, annotate,
    content::{Choice, NewTemplate},
    reference,
};
use crate::{
    api::ApiError,
    decide::{
        delivery::halt,
        facts::{proofs, rollout_of},
        sources::Comparison,
    },
    protection::{
        parse::{self, pod_template},
        record,
    },
    store::{ObservedWorkload, TemplateId, TemplateVersion},
    workloads::template,
};

/// The stamp of a workload that has had no restart.
const FIRST_STAMP: &str = "0";

/// What a new template gets.
struct Release {
    stamp: String,
    /// Its `minReadySeconds`; `None` leaves the field as it is.
    wait: Option<i64>,
}

impl Admission<'_> {
    /// The operations for a write of a protected workload. An unchanged template is left to the
    /// operator. `is_labelled` says that the API server has seen the label of the namespace.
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
        let (pods, before) = (pod_template(new), pod_template(old));
        let asks = config.is_some() || template::marks_of(new).asks(label);
        if !asks || !pods["metadata"].is_object() {
            return Vec::new();
        }
        let (id, earlier) = (parse::identify(pods), parse::identify(before));
        let is_new = old.is_null() || !id.is_like(&earlier);
        let has_own_stamp = id.stamp.is_some() && id.stamp != earlier.stamp;
        let kept = (id.stamp.clone().or_else(|| earlier.stamp.clone()))
            .or_else(|| is_new.then(|| FIRST_STAMP.to_owned()));
        let Some(stamp) = kept else {
            return Vec::new();
        };
        let mut release = Release { stamp, wait: None };
        let observed = self
            .observed(&workload, new)
            .filter(|_| is_new && !earlier.is_aside());
        if let Some(observed) = &observed {
            let decided = match config.as_deref() {
                // The template that it returns to has had its canary.
                _ if has_own_stamp => Ok(Some(Release {
                    wait: Some(0),
                    stamp: release.stamp.clone(),
                })),
                _ if old.is_null() => Box::pin(self.adoption(observed)).await.map_err(Into::into),
                Some(config) if earlier.stamp.is_some() => {
                    Box::pin(self.release((observed, config), pods, old)).await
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
        let mut operations = Vec::new();
        if id.stamp.as_ref() != Some(&release.stamp) {
            operations.push(annotate(
                ("/spec/template", pods),
                names::STAMP,
                release.stamp.into(),
            ));
        }
        let present = observed
            .and_then(|observed| observed.wait)
            .filter(|_| !old.is_null());
        let path = "/spec/minReadySeconds";
        operations.extend(match release.wait.zip(present) {
            Some((wanted, present)) if wanted.min(present.limit) == present.seconds => None,
            Some((wanted, present)) => {
                Some(json!({"op": "add", "path": path, "value": wanted.min(present.limit)}))
            }
            None => None,
        });
        operations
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

    async fn release(
        &self,
        (workload, config): (&ObservedWorkload, &DistributedConfig),
        pods: &Value,
        old: &Value,
    ) -> Result<Option<Release>, CopyError> {
        let mut template = NewTemplate::of(workload, pods);
        template.id.stamp = None;
        let choice = self.choose(&template, Some(config)).await?;
        let Some(head) = &choice.head else {
            return Ok(None);
        };
        let is_own = |owner: &Value| owner["uid"] == old["metadata"]["uid"];
        let mut versions = self
            .workload(&workload.reference)
            .list_versions(workload, is_own)
            .await?;
        versions.sort_by_key(|version| std::cmp::Reverse(version.number));
        let (earlier, hash) = (parse::identify(pod_template(old)), choice.bundle.hash());
        let alike = || {
            versions
                .iter()
                .filter(|version| version.template.is_like(&template.id))
        };
        let mut returning = None;
        for version in alike().filter(|version| version.template.stamp.is_some()) {
            returning = self
                .content_if_fit(version, (&template, &choice))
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
            (None, Some(stamp)) if self.has_content(&versions, &earlier, &hash).await? => {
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
        // The operator lifts the wait if it finds that other old pods have failed.
        let old_pods_serve = old["status"]["readyReplicas"].as_i64() > Some(0);
        let tries_code =
            self.choices(workload, Some(config)).releases && earlier.code != template.id.code;
        let waits = old_pods_serve
            && config.spec.pin.is_none()
            && !config.spec.suspend
            && is_trial(head, (&hash, &template.id.code), tries_code);
        let bake_time = rollout_of(&config.spec).bake_time.filter(|_| waits);
        let wait = Some(bake_time.map_or(0, |time| halt::wait_for_bake(time.seconds())));
        Ok(Some(Release { stamp, wait }))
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
                && (comparison.changed()).all(|source| choice.of_failed_release.contains(source));
            let lacks_live_source = (record.layout.absent.iter())
                .any(|source| choice.present.live.contains_key(source));
            !lacks_live_source
                && (differs_by_failure || record.content.hash == choice.bundle.hash())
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

/// Whether the first pods with this content and this code are going to be a canary.
fn is_trial(head: &Head, (hash, code): (&str, &str), tries_code: bool) -> bool {
    let state = &head.rollout_state;
    let is_new_code = proofs::of_code(head, code).is_none();
    let is_change = hash != head.hash || state.baking_since.is_some();
    proofs::of_content(head, hash, code).is_none() && (is_change || (tries_code && is_new_code))
}
