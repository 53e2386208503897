//! Gathers what [`quorate_judge::decide::sources`] needs, and remembers since when each source
//! waits.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kube::ResourceExt;
use quorate_client::ApiError;
use quorate_crds::{
    DistributedConfig, RolloutState, WorkloadRef,
    head::{Bundle, Head},
};
use quorate_judge::{
    Key,
    decide::{
        delivery::{first_copies::has_no_way_back, halt},
        facts::{RolloutInputs, proofs},
        pods::Stage,
        sources::{
            Comparison, Hold, Holds,
            choose::Occasion,
            deploy_tools::Moment,
            pace::{Pace, SharedChange, keep_together},
            rejected,
        },
    },
    observed::{
        HeadSnapshot, ObservedHead, ObservedWorkload, SourceSnapshot, Writer,
        peers::{Outcome, Peer, Stance},
        protections::Lack,
    },
};
use quorate_resolve::workload::{Content, Source};

use super::{record, restored};
use crate::{Operator, observe::deploy_tools::Reader, revisions};

/// The most bytes of a content that is kept between runs.
const MAX_CACHED: usize = 64 << 10;

/// How soon a wait is looked at again: one that ends by itself, and one that a person ends.
const SHORTEST_RECHECK: Duration = Duration::from_secs(2);
const LONGEST_RECHECK: Duration = Duration::from_secs(60);

/// The sources of a protected workload during one run.
pub struct Holder<'a> {
    /// The operator.
    pub operator: &'a Operator,
    /// The config.
    pub config: &'a DistributedConfig,
    /// Its head and log.
    pub snapshot: &'a HeadSnapshot,
    /// The published revision.
    pub head: &'a Head,
    /// The workload.
    pub workload: &'a ObservedWorkload,
    /// Its sources.
    pub sources: &'a SourceSnapshot,
    /// Its pods.
    pub inputs: &'a RolloutInputs,
}

/// The changes that do not reach the pods now.
#[derive(Default)]
pub struct Held {
    /// Why each does not.
    pub holds: Holds,
    /// The state that the head needs before any decision.
    pub upkeep: Option<RolloutState>,
    /// When to look again.
    pub recheck_after: Option<Duration>,
}

impl Holder<'_> {
    fn key(&self) -> Key {
        Key::of(self.config)
    }

    /// The occasion on which the operator brings a change to the workload.
    #[must_use]
    pub fn occasion(&self) -> Occasion {
        Occasion::of(self.head, &self.workload.template.code, false)
    }

    fn pace(&self) -> Pace<'_> {
        Pace {
            spec: &self.config.spec,
            head: self.head,
            workload: self.workload,
            inputs: self.inputs,
        }
    }

    /// The published content; `None` if the head has changed since it was read.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn published(&self) -> Result<Option<Arc<Bundle>>, ApiError> {
        let read = async {
            let read = revisions::head::observe(&self.operator.client, self.config).await?;
            Ok(read.1.filter(|_| matches!(read.0, ObservedHead::Owned(_))))
        };
        self.content(&self.head.hash, Box::pin(read)).await
    }

    /// The content of a proven version that the workload has returned to, if the sources differ
    /// from it only in keys that no pod sees. Its pods then need no trial and no successors.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn returned_to(&self, present: &Content) -> Result<Option<Content>, ApiError> {
        let workload = self.workload;
        let Some((version, (hash, fixed_at))) = workload
            .current()
            .and_then(|version| Some((version, version.content.as_ref()?)))
        else {
            return Ok(None);
        };
        let mut contents = workload
            .versions
            .iter()
            .filter_map(|other| other.content.as_ref());
        let is_return = *hash != self.head.hash
            && self.head.rollout_state.rejected(hash).is_none()
            && self.head.restored.is_none()
            && contents.any(|(_, at)| at > fixed_at)
            && proofs::of_content(self.head, hash, &workload.template.code).is_some();
        if !is_return || *hash == present.bundle.hash() {
            return Ok(None);
        }
        let record = record::read(&self.operator.client, &self.key().namespace, version).await?;
        let alike = (record.map(|record| record.content.bundle))
            .filter(|bundle| Comparison::new(present, bundle, &workload.uses).is_alike());
        Ok(alike.map(|bundle| Content {
            bundle,
            ..present.clone()
        }))
    }

    async fn content(
        &self,
        hash: &str,
        read: impl Future<Output = Result<Option<Bundle>, ApiError>>,
    ) -> Result<Option<Arc<Bundle>>, ApiError> {
        let (protections, key) = (&self.operator.store.protections, self.key());
        let mut known = protections.get(&key).contents.into_iter();
        if let Some((_, bundle)) = known.find(|(known, _)| known == hash) {
            return Ok(Some(bundle));
        }
        let bundle = read
            .await?
            .filter(|bundle| bundle.hash() == hash)
            .map(Arc::new);
        if let Some(small) = bundle.clone().filter(|bundle| bundle.size() <= MAX_CACHED) {
            protections.amend(&key, |known| {
                known.contents.retain(|(other, _)| *other == self.head.hash);
                known.contents.push((hash.to_owned(), small));
            });
        }
        Ok(bundle)
    }

    /// Says which of the changed sources are held.
    ///
    /// # Errors
    /// Those of the API server.
    pub async fn hold(&self, comparison: &Comparison<'_>) -> Result<Held, ApiError> {
        let (head, spec, state) = (self.head, &self.config.spec, &self.head.rollout_state);
        let mut lacking = self.note_lacking(comparison);
        let retry = self.inputs.control.retry;
        let is_retried =
            (state.rolled_back.as_ref()).is_some_and(|rollback| Some(rollback.revision) == retry);
        if spec.pin.is_some() || spec.suspend || is_retried {
            return Ok(Held::default());
        }
        if self.occasion() == Occasion::NewPodSpec {
            return Ok(self.hold_without_proof(comparison));
        }
        let failed = Box::pin(self.failed_content(comparison)).await?;
        let records = rejected::remember(head, comparison, failed.as_deref());
        let mut holds = Holds::new();
        for (source, record) in rejected::withheld(&records, comparison) {
            holds.insert(source.clone(), Hold::Rejected);
            lacking
                .entry(source.clone())
                .and_modify(|lack| lack.since = record.since);
        }
        let wanted = self.occasion().content(comparison, &holds).hash();
        let has_arrived =
            self.workload.current().and_then(|version| version.hash()) == Some(&wanted);
        let has_returned = state
            .rejected(&wanted)
            .is_some_and(|rejected| rejected.standing.has_returned());
        if !has_arrived
            && !has_returned
            && retry != Some(head.revision)
            && !self.pace().has_nothing_to_lose()
        {
            let free = lacking
                .iter()
                .filter(|(source, _)| !holds.contains_key(*source));
            let waits = Box::pin(self.waits(&free.collect::<Vec<_>>())).await;
            holds.extend(waits);
        }
        let protections = &self.operator.store.protections;
        protections.amend(&self.key(), |known| known.lacking = Arc::new(lacking));
        let recheck_after = holds.values().filter_map(|hold| match hold {
            Hold::FirstPods | Hold::PendingRelease | Hold::Restless | Hold::Pioneer(None) => {
                Some(SHORTEST_RECHECK)
            }
            Hold::Pioneer(Some(_)) | Hold::RejectedBy(_) | Hold::FailedRelease => {
                Some(self.patience())
            }
            Hold::Rejected | Hold::Unfit | Hold::NoWayBack | Hold::Reported => None,
        });
        let recheck_after = recheck_after.min();
        let is_waiting = |source: &Source| {
            holds
                .get(source)
                .is_some_and(|hold| *hold != Hold::Rejected)
        };
        let rejected_hash = comparison.without(is_waiting).hash();
        let upkeep = rejected::upkeep(head, records, &rejected_hash, self.inputs.now);
        Ok(Held {
            upkeep: upkeep.filter(|_| comparison.content.problems.is_empty()),
            holds,
            recheck_after,
        })
    }

    /// While no content is known to work with the pod spec, all changes wait or none does.
    fn hold_without_proof(&self, comparison: &Comparison<'_>) -> Held {
        let (head, inputs) = (self.head, self.inputs);
        let is_retried = inputs.control.retry == Some(head.revision);
        let (hold, recheck_after) = if restored::is_awaited(self) || self.pace().awaits_release() {
            (Hold::FirstPods, SHORTEST_RECHECK)
        } else if !is_retried && has_no_way_back(head, inputs, &comparison.content.bundle.hash()) {
            (Hold::NoWayBack, LONGEST_RECHECK)
        } else {
            return Held::default();
        };
        Held {
            holds: comparison
                .changed()
                .map(|source| (source.clone(), hold.clone()))
                .collect(),
            recheck_after: Some(recheck_after),
            upkeep: None,
        }
    }

    /// A wait for another workload ends with the deadline, which this meets to within a tenth.
    fn patience(&self) -> Duration {
        let deadline = Duration::from(
            quorate_judge::decide::rollout_of(&self.config.spec).progress_deadline(),
        );
        (deadline / 10).clamp(SHORTEST_RECHECK, LONGEST_RECHECK)
    }

    fn note_lacking(&self, comparison: &Comparison<'_>) -> BTreeMap<Source, Lack> {
        let (protections, key, now) = (
            &self.operator.store.protections,
            self.key(),
            self.inputs.now,
        );
        let before = protections.get(&key).lacking;
        let lack = |source: &Source| {
            let write = self.sources.writes.get(&source.within(&key.namespace));
            let new = Lack {
                since: write.map_or(now, |write| write.at.min(now)),
                seen_at: now,
                keys: comparison.changed_keys(source),
            };
            let (since, seen_at) =
                (before.get(source)).map_or((new.since, now), |known| (known.since, known.seen_at));
            (
                source.clone(),
                Lack {
                    since,
                    seen_at,
                    ..new
                },
            )
        };
        let lacking: BTreeMap<_, _> = comparison.changed().map(lack).collect();
        protections.amend(&key, |known| known.lacking = Arc::new(lacking.clone()));
        lacking
    }

    /// The content of the last rollback, if its sources have yet to be recorded.
    async fn failed_content(
        &self,
        comparison: &Comparison<'_>,
    ) -> Result<Option<Arc<Bundle>>, ApiError> {
        let Some(rollback) = rejected::unrecorded(self.head, comparison) else {
            return Ok(None);
        };
        if comparison.content.bundle.hash() == rollback.hash {
            return Ok(Some(Arc::new(comparison.content.bundle.clone())));
        }
        let read = async {
            let entry = revisions::log::read(&self.operator.client, self.config, rollback.revision);
            Ok(entry.await?.map(|entry| entry.bundle))
        };
        self.content(&rollback.hash, read).await
    }

    fn reader<'r>(&'r self, namespace: &'r str) -> Reader<'r> {
        let deployer = &self.workload.deployer;
        let release = self.config.annotations().get("meta.helm.sh/release-name");
        Reader {
            client: &self.operator.client,
            namespace,
            deployer,
            wait_for_config: release.is_some() && release == deployer.helm_release.as_ref(),
        }
    }

    fn moment(&self, seen_at: jiff::Timestamp) -> Moment {
        let mut pods = self.inputs.pods.staying_fixed();
        Moment {
            seen_at,
            has_unready_pod: pods.any(|row| {
                !matches!(
                    Stage::of(&row.pod),
                    Stage::Ready | Stage::Unscheduled | Stage::Lost
                )
            }),
            times: self.inputs.times,
            now: self.inputs.now,
        }
    }

    /// Why changes that were not rejected wait.
    async fn waits(&self, changed: &[(&Source, &Lack)]) -> Holds {
        let (key, pace) = (self.key(), self.pace());
        let write = |source: &Source| {
            self.sources
                .writes
                .get(&source.within(&key.namespace))
                .copied()
        };
        let writers = changed
            .iter()
            .filter_map(|(source, _)| Some(write(source)?.writer));
        let releases = self
            .reader(&key.namespace)
            .read(&writers.collect::<Vec<_>>())
            .await;
        let protections = &self.operator.store.protections;
        // Before the peers are read, so that no news of theirs is missed.
        protections.amend(&key, |known| {
            known.waits_for_peer = true;
            known.running_hook.clone_from(&releases.running_hook);
        });
        let peers = protections.peers_of(&key);
        let peers: Vec<_> = peers.iter().map(Option::as_deref).collect();
        let is_restless = pace.is_restless(&self.snapshot.log);
        let hold = |(source, lack): &(&Source, &Lack)| {
            let change = SharedChange {
                source,
                version: self.sources.version(&source.within(&key.namespace)),
                keys: lack.keys.clone(),
                seen_at: lack.seen_at,
            };
            let hold = (write(source)
                .and_then(|write| releases.hold(write, self.moment(lack.seen_at))))
            .or_else(|| pace.hold_for_peers(&change, &peers))
            .or_else(|| is_restless.then_some(Hold::Restless));
            Some(((*source).clone(), hold?))
        };
        let mut holds = changed.iter().filter_map(hold).collect();
        keep_together(&mut holds, changed);
        holds
    }

    /// Finds out whether Helm still waits for a release that is halted.
    pub async fn note_waiting_tool(&self) {
        let key = self.key();
        let failure = halt::standing(self.head, self.inputs);
        // Only a take-back waits for the tool.
        let is_due = failure.is_some_and(|failure| failure.told_at.is_some())
            && proofs::of_code(self.head, &self.workload.template.code).is_some();
        let is_waiting = is_due && {
            let releases = self.reader(&key.namespace).read(&[Writer::Helm]).await;
            releases.is_pending(self.moment(self.inputs.now))
        };
        (self.operator.store.protections).amend(&key, |known| known.has_waiting_tool = is_waiting);
    }

    /// Notes whether the Secrets of the last rollback work elsewhere. Returns each Secret in which
    /// another workload differs from this one, with that workload.
    #[must_use]
    pub fn compare_secrets(&self, own: &Peer) -> Vec<(Source, WorkloadRef)> {
        let (protections, key, state) = (
            &self.operator.store.protections,
            self.key(),
            &self.head.rollout_state,
        );
        let last = state.rolled_back.as_ref().map(|rollback| rollback.revision);
        let is_of_last = |source: &Source| {
            let mut all = state.health.rejected_sources.iter();
            all.any(|rejected| {
                Some(rejected.revision) == last && rejected.source == source.to_string()
            })
        };
        if own
            .sources
            .values()
            .any(|stance| !stance.withheld_keys.is_empty())
        {
            protections.amend(&key, |known| known.waits_for_peer = true);
        }
        let (mut since, mut differences) = (None, Vec::new());
        for peer in protections.peers_of(&key).iter().flatten() {
            since = since.max(
                peer.works_since
                    .filter(|_| own.secrets_behind(peer).any(is_of_last)),
            );
            let differing = own.secrets_behind(peer).chain(peer.secrets_behind(own));
            differences.extend(differing.map(|secret| (secret.clone(), peer.workload.clone())));
        }
        protections.amend(&key, |known| known.peer_has_secret_since = since);
        differences
    }

    /// What the other workloads need to know, given which sources the published content lacks.
    #[must_use]
    pub fn peer(&self, present: &Content, lacking: &BTreeMap<Source, Lack>, holds: &Holds) -> Peer {
        let (pace, namespace) = (self.pace(), self.key().namespace);
        let (published, spec) = (pace.outcome(), &self.config.spec);
        let copied =
            (self.workload.uses.iter()).filter(|(source, _)| !present.live.contains_key(*source));
        let stances = copied.map(|(source, usage)| {
            let outcome = match holds.get(source) {
                Some(Hold::Rejected) => Outcome::Failed,
                _ if lacking.contains_key(source) => Outcome::Lacking,
                _ => published,
            };
            let needs_person = matches!(
                holds.get(source),
                Some(Hold::Rejected | Hold::Unfit | Hold::FailedRelease | Hold::NoWayBack)
            );
            let withheld = lacking
                .get(source)
                .filter(|_| needs_person || spec.pin.is_some() || spec.suspend);
            let stance = Stance {
                version: self.sources.version(&source.within(&namespace)),
                only_keys: usage.only_keys.clone(),
                outcome,
                withheld_keys: withheld.map_or_default(|lack| lack.keys.clone()),
            };
            (source.clone(), stance)
        });
        Peer {
            workload: self.workload.reference.clone(),
            can_try: pace.can_try() && holds.values().all(|hold| *hold != Hold::NoWayBack),
            risk: pace.risk(),
            is_starting: pace.is_starting(),
            works_since: pace.works_since(),
            follows_another: (holds.iter())
                .any(|(source, hold)| !source.is_secret && matches!(hold, Hold::Pioneer(_))),
            sources: stances.collect(),
        }
    }
}
