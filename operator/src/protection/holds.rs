//! Gathers what [`quorate_judge::decide::sources`] needs, and remembers since when each source
//! waits.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use kube::ResourceExt;
use quorate_client::ApiError;
use quorate_crds::{
    DistributedConfig, RolloutState,
    head::{Bundle, Head},
};
use quorate_judge::{
    Key,
    decide::{
        delivery::halt,
        facts::{RolloutInputs, proofs, rollout_of},
        pods::Stage,
        sources::{
            Comparison, Hold, Holds,
            deploy_tools::Moment,
            pace::{Pace, keep_together},
            rejected::{self, Review},
            turns::SharedChange,
        },
    },
    observed::{
        HeadSnapshot, ObservedHead, ObservedWorkload, SourceSnapshot, Writer,
        peers::{self, Outcome, Peer, Stance},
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
    /// Whether Helm has applied the workload, and waits for it.
    pub is_awaited: bool,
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

    /// What the judge needs in order to choose among the sources.
    #[must_use]
    pub const fn pace(&self) -> Pace<'_> {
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
        let pace = self.pace();
        let earlier = (pace.earlier_version()).filter(|hash| **hash != present.bundle.hash());
        let Some(version) = earlier.and_then(|_| workload.current()) else {
            return Ok(None);
        };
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
        let (head, pace, inputs) = (self.head, self.pace(), self.inputs);
        let mut lacking = self.note_lacking(comparison);
        if let Some(holds) = pace.common_holds(comparison, restored::is_awaited(self)) {
            return Ok(self.held(holds, None));
        }
        let failed = Box::pin(self.failed_content(comparison)).await?;
        let review = Review::of(
            head,
            comparison,
            failed.as_deref(),
            (inputs.times, inputs.now),
        );
        let mut holds = Holds::new();
        for (source, rejection) in review.withheld(comparison, inputs.control.retry) {
            holds.insert(source.clone(), Hold::Rejected);
            let lack = lacking.entry(source.clone());
            lack.and_modify(|lack| lack.since = rejection.since());
        }
        if pace.may_wait(comparison, &review, &holds) {
            let free = lacking
                .iter()
                .filter(|(source, _)| !holds.contains_key(*source));
            let waits = Box::pin(self.waits(&free.collect::<Vec<_>>())).await;
            holds.extend(waits);
        }
        let protections = &self.operator.store.protections;
        protections.amend(&self.key(), |known| known.lacking = Arc::new(lacking));
        let is_outdated =
            review.state != head.rollout_state && comparison.content.problems.is_empty();
        Ok(self.held(holds, is_outdated.then_some(review.state)))
    }

    fn held(&self, holds: Holds, upkeep: Option<RolloutState>) -> Held {
        let recheck_after = holds.values().filter_map(|hold| match hold {
            Hold::FirstPods | Hold::PendingRelease | Hold::Restless | Hold::Pioneer(None) => {
                Some(SHORTEST_RECHECK)
            }
            Hold::Pioneer(Some(_)) | Hold::RejectedBy(_) | Hold::FailedRelease => {
                Some(self.patience())
            }
            Hold::NoWayBack => Some(LONGEST_RECHECK),
            Hold::Rejected | Hold::Unfit | Hold::Reported => None,
        });
        Held {
            recheck_after: recheck_after.min(),
            holds,
            upkeep,
        }
    }

    /// A wait for another workload ends with the deadline, which this meets to within a tenth.
    fn patience(&self) -> Duration {
        let deadline = Duration::from(rollout_of(&self.config.spec).progress_deadline());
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
        let Some(rollback) = rejected::unblamed(self.head) else {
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

    pub(super) fn reader<'r>(&'r self, namespace: &'r str) -> Reader<'r> {
        let deployer = &self.workload.deployer;
        let release = self
            .config
            .annotations()
            .get(quorate_crds::names::HELM_RELEASE);
        Reader {
            client: &self.operator.client,
            namespace,
            deployer,
            wait_for_config: release.is_some() && release == deployer.helm_release.as_ref(),
        }
    }

    pub(super) fn moment(&self, seen_at: jiff::Timestamp) -> Moment {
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
        let mut releases = self
            .reader(&key.namespace)
            .read(&writers.collect::<Vec<_>>())
            .await;
        releases.has_reached_workload = self.is_awaited;
        let protections = &self.operator.store.protections;
        protections.amend(&key, |known| {
            known.running_hook.clone_from(&releases.running_hook);
        });
        let own = Peer {
            is_awaited: self.is_awaited,
            ..pace.peer()
        };

        let is_restless = pace.is_restless(&self.snapshot.log);
        let hold = |(source, lack): &(&Source, &Lack)| {
            let object = source.within(&key.namespace);
            let change = SharedChange {
                source: &object,
                version: &self.sources.content_version(&object),
                keys: Some(&lack.keys),
                age: self.inputs.seconds_since(lack.seen_at).cast_signed(),
                is_overdue: pace.is_overdue(lack.seen_at),
            };
            let hold = (write(source)
                .and_then(|write| releases.hold(write, self.moment(lack.seen_at))))
            .or_else(|| change.hold(&own, &self.operator.store.other_readers(&key, &object)))
            .or_else(|| is_restless.then_some(Hold::Restless));
            Some(((*source).clone(), hold?))
        };
        let mut holds = changed.iter().filter_map(hold).collect();
        keep_together(&mut holds, changed, |source| Some(write(source)?.at));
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

    /// Returns each Secret in which another workload differs from this one, with that workload.
    #[must_use]
    pub fn compare_secrets(&self, own: &Peer) -> Vec<(Source, peers::Reader)> {
        let (key, mut differences) = (self.key(), Vec::new());
        for secret in self.workload.uses.keys().filter(|source| source.is_secret) {
            let object = secret.within(&key.namespace);
            for peer in self.operator.store.other_readers(&key, &object).peers {
                if own.is_behind(&peer, &object) || peer.is_behind(own, &object) {
                    differences.push((secret.clone(), peer.reader.clone()));
                }
            }
        }
        differences
    }

    /// What the other readers need to know, given which sources the published content lacks.
    #[must_use]
    pub fn peer(&self, present: &Content, lacking: &BTreeMap<Source, Lack>, holds: &Holds) -> Peer {
        let (pace, namespace) = (self.pace(), self.key().namespace);
        let (published, spec) = (pace.shared_outcome(), &self.config.spec);
        let copied =
            (self.workload.uses.iter()).filter(|(source, _)| !present.live.contains_key(*source));
        let stances = copied.map(|(source, usage)| {
            let outcome = match holds.get(source) {
                Some(Hold::Rejected) => pace.outcome_of_rejected(source),
                Some(Hold::Unfit | Hold::FailedRelease) if !source.is_secret => Outcome::Untried,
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
            let source_ref = source.within(&namespace);
            Stance {
                version: self.sources.content_version(&source_ref),
                source: source_ref,
                only_keys: usage.only_keys.clone(),
                outcome,
                is_affected: lacking.contains_key(source),
                withheld_keys: withheld.map_or_default(|lack| lack.keys.clone()),
            }
        });
        let awaited = holds.values().filter_map(|hold| match hold {
            Hold::Pioneer(Some(reader)) | Hold::RejectedBy(reader) => Some(reader.clone()),
            _ => None,
        });
        let own = pace.peer();
        Peer {
            can_try: own.can_try && holds.values().all(|hold| *hold != Hold::NoWayBack),
            awaits_tool: !self.is_awaited
                && holds.values().any(|hold| *hold == Hold::PendingRelease),
            is_awaited: self.is_awaited,
            follows_another: (holds.iter())
                .any(|(source, hold)| !source.is_secret && matches!(hold, Hold::Pioneer(_))),
            awaited: awaited.collect(),
            sources: stances.collect(),
            ..own
        }
    }
}
