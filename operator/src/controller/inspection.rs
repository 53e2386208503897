//! Compares a config's sources with what is published: holds back accidents, and finds the sources
//! that wait and the certificates that pods have.

use std::{borrow::Cow, collections::BTreeSet, sync::Arc, time::Duration};

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{
    Cause, CertificateStatus, DistributedConfig, Rollout,
    head::{BundleFile, Head},
};
use quorate_judge::{
    Key,
    decide::{ApplyOutcome, Desired, NoOpReason, RestoreReason, facts::Extent},
    observed::{HeadSnapshot, ObservedHead, versioned},
    status::Findings,
};
use quorate_resolve::{
    Bundle, Problems, SourceKind, SourceRef, Sources,
    accidents::{self, Served, Survey, Verdict},
    change,
    workload::{Content, Live, with_files},
};
use tokio::task::spawn_blocking;

use super::{RunError, hold::is_new, run::Run};
use crate::{Operator, apply::ApplyError, observe::ReadError, revisions};

/// The most bytes of files that are surveyed without a thread of their own.
const SMALL: usize = 32 << 10;

/// The most waiting sources, and the most certificates, that a status lists.
const MAX_WAITING: usize = 64;
const MAX_CERTIFICATES: usize = 16;

/// The inspection of one reconcile.
pub(super) struct Inspection<'a> {
    pub operator: &'a Operator,
    pub config: &'a DistributedConfig,
    pub sources: Sources,
    /// The versions of the sources.
    pub view: Cause,
}

impl Inspection<'_> {
    /// The config, in which a protected workload's files are listed.
    fn with_files(&self, content: Option<&Content>) -> Cow<'_, DistributedConfig> {
        content.map_or(Cow::Borrowed(self.config), |content| {
            Cow::Owned(with_files(self.config, &content.bundle))
        })
    }

    /// Returns the desired content, unless an accident holds it back. The warnings of a change stay
    /// for as long as it is the published one.
    pub async fn screen(
        &self,
        snapshot: &HeadSnapshot,
        desired: Result<Desired, Problems>,
        findings: &mut Findings,
    ) -> Result<Result<Desired, Problems>, RunError> {
        let (store, config) = (&self.operator.store, self.config);
        let Ok(new) = &desired else {
            return Ok(desired);
        };
        let has_sources = !self.sources.keys.is_empty() || !self.sources.configs.is_empty();
        if has_sources && new.extent == Extent::Whole {
            store.keep_view(&Key::of(config), snapshot, (&new.hash, &self.view));
        }
        if !accidents::are_possible(&self.config.spec) {
            return Ok(desired);
        }
        let head = snapshot.head();
        let old = match head {
            Some(head) if new.is_known_as(&head.hash, head.inputs.as_ref()) => {
                self.predecessor(snapshot, head).await?
            }
            Some(head) => Some(self.published(head).await?),
            None => None,
        };
        let survey = self.survey((&new.hash, &new.bundle), old.clone()).await?;
        let (Some(head), Some(old)) = (head, old) else {
            return Ok(desired);
        };
        let now = store.clock.now();
        let found = accidents::find(&config.spec, [&old, &survey], now);
        if found.is_empty() {
            return Ok(desired);
        }
        let name = change::name(&head.hash, &new.hash);
        // Content that was rolled back has its own reason to wait, and its own way on.
        let mut rolled_back = head.rollout_state.rolled_back.iter();
        let may_hold = config.spec.pin.is_none()
            && is_new(new, head)
            && rolled_back.all(|entry| entry.hash != new.hash)
            && !change::is_allowed(config, &name);
        let listed = self.with_files(findings.sources.as_ref());
        let Verdict { denials, warnings } = Verdict::of(&listed, &self.sources, &found, may_hold);
        findings
            .warnings
            .extend(warnings.iter().map(ToString::to_string));
        if denials.is_empty() {
            return Ok(desired);
        }
        findings.denied = Some(name);
        // A certificate that was just issued may be valid in a moment.
        let until = found.iter().filter_map(|accident| accident.until).min();
        findings.recheck_after =
            until.map(|at| at.duration_since(now).unsigned_abs() + Duration::from_secs(1));
        if let Some(content) = &mut findings.sources {
            content.is_held = true;
        }
        Ok(Err(Problems(denials)))
    }

    async fn survey(
        &self,
        (hash, bundle): (&str, &Bundle),
        earlier: Option<Arc<Survey>>,
    ) -> Result<Arc<Survey>, RunError> {
        let surveys = &self.operator.store.surveys;
        if let Some(known) = surveys.get(hash) {
            return Ok(known);
        }
        let survey = if bundle.file_bytes() <= SMALL {
            Survey::of(bundle, earlier.as_deref())
        } else {
            let (namespace, bundle) = (Key::of(self.config).namespace, bundle.clone());
            let _turn = self.operator.resolutions.take(&namespace).await;
            spawn_blocking(move || Survey::of(&bundle, earlier.as_deref())).await?
        };
        Ok(surveys.keep(hash, survey))
    }

    pub async fn published(&self, head: &Head) -> Result<Arc<Survey>, RunError> {
        let (client, store) = (&self.operator.client, &self.operator.store);
        if let Some(known) = store.surveys.get(&head.hash) {
            return Ok(known);
        }
        let read = Box::pin(revisions::head::observe(client, self.config)).await;
        match read.map_err(ReadError::Head)? {
            (ObservedHead::Owned(read), Some(bundle)) if read.head.hash == head.hash => {
                self.survey((&head.hash, &bundle), None).await
            }
            _ => {
                store.invalidate_head(&Key::of(self.config));
                Err(ApplyError::Conflict.into())
            }
        }
    }

    /// The files that the published ones have replaced. They are only read again if the status may
    /// have a warning about that change.
    async fn predecessor(
        &self,
        snapshot: &HeadSnapshot,
        head: &Head,
    ) -> Result<Option<Arc<Survey>>, RunError> {
        let Some(hash) = head
            .previous_hash
            .as_ref()
            .filter(|_| head.restored.is_none())
        else {
            return Ok(None);
        };
        let known = self.operator.store.surveys.get(hash);
        // A doubt about the rollout says nothing about the content.
        let doubts = self.config.spec.rollout.iter().flat_map(Rollout::doubts);
        let doubts: Vec<_> = doubts.map(|doubt| doubt.to_string()).collect();
        let is_clear = (self.config.status.as_ref()).is_some_and(|status| {
            status.warnings.iter().all(|one| doubts.contains(one))
                && status.revision == Some(head.revision)
        });
        let entry = snapshot.log.iter().rfind(|(_, entry)| entry.hash == *hash);
        let Some((revision, _)) = entry.filter(|_| known.is_none() && !is_clear) else {
            return Ok(known);
        };
        let read = Box::pin(revisions::log::read(
            &self.operator.client,
            self.config,
            *revision,
        ));
        match read.await.map_err(ReadError::Head)? {
            Some(entry) => Ok(Some(self.survey((&entry.hash, &entry.bundle), None).await?)),
            None => Ok(None),
        }
    }

    /// Adds the waiting sources and the certificates to the findings of a run. They are only
    /// reported, so after an error the status keeps what it has.
    pub async fn describe(&self, run: &mut Run, desired: Option<&Desired>) {
        let Some(head) = run.snapshot.head().filter(|_| !run.is_deferred) else {
            return;
        };
        let content = run.findings.sources.as_ref();
        let described = async {
            let survey = if accidents::are_possible(&self.config.spec) {
                self.published(head).await?
            } else {
                Arc::default()
            };
            let is_published =
                desired.is_some_and(|new| new.is_known_as(&head.hash, head.inputs.as_ref()));
            let namespace = Key::of(self.config).namespace;
            let lacking = run.findings.lacking.iter();
            let held = lacking.filter(|lacking| lacking.hold.is_some() || is_at_rest(run));
            let held: BTreeSet<_> = held
                .map(|lacking| lacking.source.within(&namespace))
                .collect();
            let mut waiting = match run.outcome {
                _ if !held.is_empty() => held,
                _ if is_published && content.is_some() => BTreeSet::new(),
                // A selected ConfigMap waits alone.
                _ if is_published && self.sources.labelled.is_empty() => BTreeSet::new(),
                _ if is_published && run.findings.warnings.is_empty() => BTreeSet::new(),
                _ if is_published => self.changed_copies(&survey, content),
                _ if is_at_rest(run) => self.changed(head, &survey, content),
                _ => BTreeSet::new(),
            };
            if let Some(independence) = &run.findings.independence {
                independence.correct(&mut waiting);
            }
            let certificates = self.certificates(&survey, content).await?;
            Ok::<_, RunError>((waiting, certificates))
        };
        let (waiting, certificates) = match described.await {
            Ok((waiting, certificates)) => {
                let names = waiting.iter().take(MAX_WAITING).map(ToString::to_string);
                (names.collect(), certificates)
            }
            Err(error) => {
                tracing::debug!(config = %Key::of(self.config), %error, "the published files are not inspected");
                let old = self.config.status.clone().unwrap_or_default();
                (old.waiting_sources, old.certificates)
            }
        };
        (run.findings.waiting, run.findings.certificates) = (waiting, certificates);
    }

    /// The sources with a key that differs from its published copy.
    fn changed_copies(&self, survey: &Survey, content: Option<&Content>) -> BTreeSet<SourceRef> {
        let origins = accidents::origins(&self.with_files(content), &self.sources);
        let published: BTreeSet<_> = survey.paths().collect();
        let differs = |(path, (source, key)): &(String, (SourceRef, String))| {
            let named = self.sources.keys.get(source).and_then(Option::as_ref);
            let keys = named.or_else(|| self.sources.labelled.get(source)?.keys.as_ref().ok());
            match keys.and_then(|keys| keys.0.get(key)) {
                Some(bytes) => !survey.has(path, bytes),
                None => published.contains(path),
            }
        };
        let changed = origins.into_iter().filter(differs);
        changed.map(|(_, (source, _))| source).collect()
    }

    /// The sources that differ from what is published. Layers and removed keys leave no file to
    /// compare, so for them any newer version counts.
    fn changed(
        &self,
        head: &Head,
        survey: &Survey,
        content: Option<&Content>,
    ) -> BTreeSet<SourceRef> {
        let (config, key) = (self.with_files(content), Key::of(self.config));
        let origins = accidents::origins(&config, &self.sources);
        let copied: BTreeSet<_> = origins.values().map(|(source, _)| source).collect();
        let listed: BTreeSet<_> = config.spec.files.iter().map(|file| &file.path).collect();
        let mut paths = survey.paths();
        let has_lost_key = paths.any(|path| !origins.contains_key(path) && !listed.contains(path));
        let is_layer = |source: &SourceRef| {
            config.spec.layers.iter().any(|layer| {
                let object = match source.kind {
                    SourceKind::Secret => &layer.secret_ref,
                    _ => &layer.config_map_ref,
                };
                object.as_ref().is_some_and(|of| of.name == source.name)
            })
        };
        let live = content.into_iter().flat_map(|content| content.live.keys());
        let live: BTreeSet<_> = live.map(|source| source.within(&key.namespace)).collect();
        // After a start, the status has the versions that the last operator saw, and its findings.
        let status = self.config.status.clone().unwrap_or_default();
        let (before, named) = match self.operator.store.view_of(&key, &head.hash) {
            Some(view) => (view.versions().collect(), Vec::new()),
            None => (status.observed_sources, status.waiting_sources),
        };
        let newer = self
            .view
            .versions()
            .filter(|(name, version)| before.get(name) != Some(version) && !before.is_empty());
        let newer: BTreeSet<String> = newer.map(|(name, _)| name).collect();
        let by_version =
            versioned(self.config, &self.sources)
                .into_iter()
                .filter(|(source, name)| {
                    (newer.contains(name) || named.contains(&source.to_string()))
                        && !live.contains(source)
                        && (has_lost_key || !copied.contains(source) || is_layer(source))
                });
        let mut changed = self.changed_copies(survey, content);
        changed.extend(by_version.map(|(source, _)| source));
        changed
    }

    /// The most urgent certificate of each source, with those that a protected workload uses live.
    async fn certificates(
        &self,
        published: &Survey,
        content: Option<&Content>,
    ) -> Result<Vec<CertificateStatus>, RunError> {
        let now = self.operator.store.clock.now();
        let served: Vec<Served> = published.certificates(now).collect();
        let mut found = Vec::new();
        if !served.is_empty() {
            let origins = accidents::origins(&self.with_files(content), &self.sources);
            let is_listed =
                |path: &String| self.config.spec.files.iter().any(|of| of.path == *path);
            found.extend(served.into_iter().map(|one| match origins.get(&one.path) {
                Some((source, _)) => (source.to_string(), one),
                None if is_listed(&one.path) => (format!("file {}", one.path), one),
                None => ("a removed key".to_owned(), one),
            }));
        }
        let live = content.into_iter().flat_map(|content| &content.live);
        let live = live.filter(|(_, reason)| **reason != Live::Delivered);
        let namespace = Key::of(self.config).namespace;
        let live: Vec<_> = live.map(|(source, _)| source.within(&namespace)).collect();
        for source in live {
            let bundle = pem_files(&self.sources, &source);
            let survey = self.survey((&bundle.hash(), &bundle), None).await?;
            found.extend(
                survey
                    .certificates(now)
                    .map(|one| (source.to_string(), one)),
            );
        }
        found.sort_by_key(|(_, one)| (one.is_valid, one.problem.is_none(), one.not_after));
        let mut seen = BTreeSet::new();
        found.retain(|(source, _)| seen.insert(source.clone()));
        let status = |(source, one): (String, Served)| CertificateStatus {
            source,
            not_after: Time(one.not_after),
            problem: one.problem,
        };
        Ok(found
            .into_iter()
            .take(MAX_CERTIFICATES)
            .map(status)
            .collect())
    }
}

/// The keys of a source that may be a certificate or its key, as files.
fn pem_files(sources: &Sources, source: &SourceRef) -> Bundle {
    let keys = sources.keys.get(source).into_iter().flatten();
    let keys = keys.flat_map(|keys| &keys.0).filter(|(key, _)| {
        let extension = key.rsplit('.').next().unwrap_or_default();
        ["crt", "cer", "pem", "key"].contains(&extension)
    });
    let file = |bytes: &Vec<u8>| BundleFile {
        mode: 0,
        secret: true,
        bytes: bytes.clone(),
    };
    Bundle {
        files: keys
            .map(|(key, bytes)| (key.clone(), file(bytes)))
            .collect(),
        ..Bundle::default()
    }
}

/// Whether the newest content stays unpublished until a person acts.
fn is_at_rest(run: &Run) -> bool {
    match &run.outcome {
        _ if (run.findings.independence.as_ref()).is_some_and(|found| found.lacks_edit) => true,
        ApplyOutcome::Blocked(_)
        | ApplyOutcome::NoOp(NoOpReason::Pinned(_) | NoOpReason::Suspended) => true,
        ApplyOutcome::Published { restored, .. } if restored.is_some() => {
            *restored != Some(RestoreReason::HeadLost)
        }
        _ => {
            run.problems.is_some()
                || run.progress.as_ref().is_some_and(|of| of.awaits_resume)
                || run.snapshot.active_rollout().is_some_and(|of| of.paused)
        }
    }
}
