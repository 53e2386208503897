//! A pod's part in a rollout: it applies the head's content or the candidate, votes, and says what
//! to report.
//!
//! A pod that the head sends to an older revision takes that for the head's content. A pod that
//! cannot have the candidate's files gets the head's, and a candidate that cannot be
//! read or checked is no vote against it. The caller must pass only verified heads, and try again
//! after an error.

use std::{sync::Arc, time::Duration};

use jiff::Timestamp;
use kube::{
    ResourceExt,
    api::{GetParams, ListParams},
};
use quorate_coordination::Lamport;
use quorate_crds::{
    ActiveRollout, ContentRef, Refuser, ReplicaState, RolloutMode, head::Head, names,
};

use crate::{
    files::{
        content::{CheckResult, ContentManager},
        disk::Disk,
    },
    head::{
        assignment::{Assignment, Identity, assignment},
        candidate,
        error::WatchError,
        secrets::Secrets,
        strong_reads::{Expected, StrongReads},
        target::{Pod, Target, target},
    },
    health::Health,
    report::replica_report::ReplicaReport,
};

/// What a pod needs to follow one version of the head.
pub struct Participant<'a, D> {
    pub config: &'a str,
    /// The pod's uid; empty if it does not report, and so takes part in no rollout.
    pub uid: &'a str,
    pub replica_created_at: Option<Timestamp>,
    /// The hash of the pod's template.
    pub template: Option<&'a str>,
    /// The uid of the pod's Job.
    pub job: Option<&'a str>,
    /// How long the pod has waited for the operator to choose its first files.
    pub waited: Duration,
    /// Whether the operator has failed to confirm the canary step in time.
    pub is_unconfirmed: bool,
    pub content: &'a mut ContentManager<D>,
    /// Is set to the content that the head expects this pod to have.
    pub expected: &'a mut Expected,
    pub secrets: &'a Secrets,
    pub strong_reads: &'a StrongReads,
    pub health: &'a Health,
    pub lamport: &'a Lamport,
}

/// The result for a pod that has dealt with the head's own content.
pub struct Outcome {
    /// What to report; `None` while the pod waits for its first files, and has not voted.
    pub report: Option<ReplicaReport>,
    /// How long it waits for them in all, if it does.
    pub wait: Option<Duration>,
    /// Why the pod could not vote on the candidate or apply it.
    pub obstacle: Option<WatchError>,
}

impl Outcome {
    const fn done(report: ReplicaReport) -> Self {
        Self {
            report: Some(report),
            wait: None,
            obstacle: None,
        }
    }

    /// Without a verdict on the candidate, the pod reports why, or else the head's state.
    fn hindered(error: WatchError, of_head: ReplicaReport) -> Self {
        Self {
            report: Some(error.report().unwrap_or(of_head)),
            wait: None,
            obstacle: Some(error),
        }
    }
}

impl<D: Disk + Send + Sync + 'static> Participant<'_, D> {
    /// Applies the content that a head determines for this pod, and votes if it has to. `own` is
    /// the head's own content, and an error means that this could not be applied.
    pub async fn follow(
        mut self,
        own: &ContentRef,
        head: &Arc<Head>,
    ) -> Result<Outcome, WatchError> {
        let state = &head.rollout_state;
        let rollout = state.rollout.as_ref().filter(|_| !self.is_unconfirmed);
        let identity = Identity {
            uid: self.uid,
            template: self.template,
            active: self.content.active(),
            job: self.job,
            waited: self.waited,
            is_unconfirmed: self.is_unconfirmed,
            now: Timestamp::now(),
        };
        let revision = match assignment(own, state, identity) {
            Assignment::Published => return self.follow_with(own, Some(head), rollout).await,
            Assignment::Kept(kept) => return self.follow_with(&kept, None, rollout).await,
            Assignment::Candidate(candidate) => {
                self.content.retain(&[own, &candidate]).await;
                return self.reach(Target::Canary(candidate), own, Some(head)).await;
            }
            Assignment::Undecided(limit) => return Ok(self.wait(rollout, limit).await),
            Assignment::Older(revision) => revision,
        };
        match self.read_older(revision).await {
            Ok((older, files)) => self.follow_with(&older, Some(&files), rollout).await,
            // An outage must not take a pod from the only content that it can start on.
            Err(error)
                if self
                    .content
                    .active()
                    .is_some_and(|set| set.revision == revision) =>
            {
                Err(error)
            }
            Err(error) => Ok(Outcome {
                obstacle: Some(error),
                ..self.follow_with(own, Some(head), rollout).await?
            }),
        }
    }

    /// Takes no files yet. The pod votes meanwhile, since its vote may be what the operator needs.
    async fn wait(&mut self, rollout: Option<&ActiveRollout>, limit: Duration) -> Outcome {
        let vote = match rollout.filter(|active| active.mode == RolloutMode::Vote) {
            Some(active) => self.vote(&active.proposal).await.map(Some),
            None => Ok(None),
        };
        let (report, obstacle) = match vote {
            Ok(report) => (report, None),
            Err(error) => (None, Some(error)),
        };
        Outcome {
            report,
            wait: Some(limit),
            obstacle,
        }
    }

    /// Reads a revision of the history. It is listed, because a pod may do no more with those.
    async fn read_older(&self, revision: i64) -> Result<(ContentRef, Arc<Head>), WatchError> {
        let name = names::revision_name(self.config, revision);
        let params = ListParams::default().fields(&format!("metadata.name={name}"));
        self.health.record_progress(self.config);
        let request = self.secrets.api.list(&params);
        let listed = self.secrets.call(&name, "list", request).await?;
        let older = listed.items.first().and_then(|secret| {
            let head = Head::from_secret(secret).ok()?;
            let content = ContentRef {
                uid: secret.uid()?,
                revision,
                hash: head.hash.clone(),
            };
            (secret.type_.as_deref() == Some(names::REVISION_TYPE) && head.revision == revision)
                .then(|| (content, Arc::new(head)))
        });
        older.ok_or_else(|| WatchError::Older(self.secrets.with_namespace(&name)))
    }

    /// Follows the rollout from the content `own`. Without `head`, the pod has those files already.
    async fn follow_with(
        self,
        own: &ContentRef,
        head: Option<&Arc<Head>>,
        rollout: Option<&ActiveRollout>,
    ) -> Result<Outcome, WatchError> {
        let pod = Pod {
            uid: self.uid,
            replica_created_at: self.replica_created_at,
            active: self.content.active(),
        };
        let target = target(own, rollout, pod);
        let proposal = rollout.map(|rollout| &rollout.proposal);
        let needed: Vec<_> = [Some(own), proposal].into_iter().flatten().collect();
        self.content.retain(&needed).await;
        self.reach(target, own, head).await
    }

    async fn reach(
        mut self,
        target: Target,
        own: &ContentRef,
        head: Option<&Arc<Head>>,
    ) -> Result<Outcome, WatchError> {
        self.expect(match &target {
            Target::Canary(proposal) => proposal,
            Target::Head | Target::Vote(_) => own,
        });
        Ok(match target {
            Target::Head => Outcome::done(self.apply_head(own, head).await?),
            Target::Vote(proposal) => {
                let of_head = match self.apply_head(own, head).await {
                    // The candidate may bring the file, and no other pod may be left to vote.
                    Err(error) if self.content.waits_for_file(own) => {
                        self.health
                            .set_problem(self.config, Some(error.to_string()));
                        error.report().ok_or(error)?
                    }
                    applied => applied?,
                };
                match self.vote(&proposal).await {
                    Ok(vote) => Outcome::done(vote),
                    Err(error) => Outcome::hindered(error, of_head),
                }
            }
            Target::Canary(proposal) => match self.apply_candidate(&proposal).await {
                Ok(report) if report.state == ReplicaState::Applied => Outcome::done(report),
                // The pod has the head's files as long as it cannot have the candidate's.
                Ok(rejection) => {
                    self.expect(own);
                    self.apply_head(own, head).await?;
                    Outcome::done(rejection)
                }
                Err(error) => Outcome::hindered(error, self.apply_head(own, head).await?),
            },
        })
    }

    fn expect(&mut self, content: &ContentRef) {
        self.strong_reads
            .set_expected(self.config, Some(content.clone()));
        *self.expected = Ok(content.clone());
    }

    /// Applies the head's content.
    async fn apply_head(
        &mut self,
        own: &ContentRef,
        head: Option<&Arc<Head>>,
    ) -> Result<ReplicaReport, WatchError> {
        let Some(head) = head else {
            return Ok(ReplicaReport::new(ReplicaState::Applied, own.clone()));
        };
        Ok(match self.content.apply(own, head, None).await? {
            CheckResult::Accepted => ReplicaReport::new(ReplicaState::Applied, own.clone()),
            CheckResult::Rejected(reason) => {
                let report = rejection(self.content, own, &reason);
                let message = report.message.clone().unwrap_or_default();
                self.health.set_problem(
                    self.config,
                    Some(format!("revision {} is {message}", own.revision)),
                );
                report
            }
        })
    }

    /// Votes in a quorum rollout: stages and checks the proposal.
    async fn vote(&mut self, proposal: &ContentRef) -> Result<ReplicaReport, WatchError> {
        let known = self.content.check_result(proposal);
        let result = if let Some(result) = known {
            result
        } else {
            // All pods read it at once. It never changes, and a late vote does no harm. So the API
            // server's cache will do, unless that has none yet or an earlier one.
            let candidate = match self.read_candidate(proposal, &GetParams::any()).await {
                Err(
                    WatchError::Candidate { .. }
                    | WatchError::Api {
                        code: Some(404), ..
                    },
                ) => self.read_candidate(proposal, &GetParams::default()).await?,
                cached => cached?,
            };
            self.content
                .prepare(proposal, &candidate, Some(&proposal.uid))
                .await?
        };
        Ok(self.candidate_report(proposal, result, ReplicaState::Staged))
    }

    /// Takes part in a canary rollout: applies the proposal.
    async fn apply_candidate(
        &mut self,
        proposal: &ContentRef,
    ) -> Result<ReplicaReport, WatchError> {
        let result = match self.content.check_result(proposal) {
            Some(result @ CheckResult::Rejected(_)) => result,
            _ if self.content.is_active(proposal) => CheckResult::Accepted,
            _ => {
                let candidate = self.read_candidate(proposal, &GetParams::default()).await?;
                self.content
                    .apply(proposal, &candidate, Some(&proposal.uid))
                    .await?
            }
        };
        Ok(self.candidate_report(proposal, result, ReplicaState::Applied))
    }

    async fn read_candidate(
        &self,
        proposal: &ContentRef,
        params: &GetParams,
    ) -> Result<Arc<Head>, WatchError> {
        let name = names::candidate_name(self.config);
        self.health.record_progress(self.config);
        let request = self.secrets.api.get_with(&name, params);
        let secret = self.secrets.call(&name, "get", request).await?;
        let head =
            candidate::verify(&secret, proposal).map_err(|reason| WatchError::Candidate {
                name: self.secrets.with_namespace(&name),
                reason,
            })?;
        self.lamport.observe(head.lamport);
        Ok(Arc::new(head))
    }

    /// The report about a candidate: `accepted` if the checks accept it.
    fn candidate_report(
        &self,
        proposal: &ContentRef,
        result: CheckResult,
        accepted: ReplicaState,
    ) -> ReplicaReport {
        let report = match result {
            CheckResult::Accepted => ReplicaReport::new(accepted, proposal.clone()),
            CheckResult::Rejected(reason) => rejection(self.content, proposal, &reason),
        };
        ReplicaReport {
            is_candidate: true,
            ..report
        }
    }
}

/// Completes a report. Files count as applied only when the application has taken them.
pub fn with_reloads<D: Disk + Send + Sync + 'static>(
    files: &ContentManager<D>,
    mut report: ReplicaReport,
) -> ReplicaReport {
    (report.running_revision, report.delivery) = files.delivery();
    if let (ReplicaState::Applied, Some(content)) = (report.state, &report.content) {
        if let Some(reason) = files.refusal(content) {
            let rejection = rejection(files, content, reason);
            (report.state, report.message) = (rejection.state, rejection.message);
            report.refused_by = rejection.refused_by;
        } else if report.delivery.reloading.is_some() || !files.is_active(content) {
            report.state = ReplicaState::Staged;
        }
    }
    report
}

fn rejection<D: Disk + Send + Sync + 'static>(
    files: &ContentManager<D>,
    content: &ContentRef,
    reason: &str,
) -> ReplicaReport {
    let judge = match files.refusal(content) {
        Some(_) => Refuser::ReloadHook,
        None => Refuser::Check,
    };
    let report = ReplicaReport::refusal(content.clone(), judge, reason);
    // A subscriber counts as a reload hook, so only the words differ.
    if judge == Refuser::ReloadHook && files.is_refused_by_subscriber(content) {
        return report.with_message(&format!("rejected through the local API: {reason}"));
    }
    report
}
