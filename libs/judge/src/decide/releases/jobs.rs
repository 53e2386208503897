//! Decides which Jobs start on a change that is not published yet.
//!
//! A migration must read the values of its own release. Under the default steps, the sidecar of
//! every Job therefore starts on the change, and needs no record for that. Under other rules, a Job
//! gets the change only if it has an image that is new to the config, or is the first Job since the
//! change, because workers come in crowds. A recorded Job keeps the change, as it would without
//! Quorate, even if other pods reject it.

use quorate_crds::{HealthState, JobRun, JobStart, Strategy, head::Head};

use super::change::{Change, Standing};
use crate::{
    decide::facts::{DecisionInput, Times, rollout_of},
    observed::jobs::{JobPod, JobState},
};

/// The most Jobs that are recorded, and the most of them that get the change.
const MAX_JOBS: usize = 32;
const MAX_WITH_CHANGE: usize = 24;

/// The most images of Jobs that are remembered.
const MAX_IMAGES: usize = 32;

/// The facts for the Jobs of one config.
#[derive(Clone, Copy)]
pub(super) struct Jobs<'a> {
    pub context: &'a DecisionInput<'a>,
    pub head: &'a Head,
    pub change: &'a Change<'a>,
}

impl<'a> Jobs<'a> {
    /// Brings the records of Jobs up to date.
    pub fn update(self, health: &mut HealthState) {
        for (uid, job) in &mut health.jobs {
            self.follow_change(job, uid);
            self.note_run(job, uid);
        }
        for pod in self.context.inputs.pods.jobs() {
            if !health.jobs.contains_key(&pod.job)
                && let Some(mut job) = self.new_record(pod, health)
            {
                self.follow_change(&mut job, &pod.job);
                // A deploy tool deletes a hook that has failed, and creates it again.
                (health.jobs).retain(|uid, old| old.name != job.name || self.is_at_work(uid));
                self.note_run(&mut job, &pod.job);
                health.jobs.insert(pod.job.clone(), job);
            }
        }
        if self.change.is_published() {
            self.note_ordinary_starts(health);
        }
        self.forget(health);
    }

    fn pods_of(self, uid: &str) -> impl Iterator<Item = &'a JobPod> {
        let all = self.context.inputs.pods.jobs();
        all.filter(move |pod| pod.job == uid)
    }

    /// Whether a Job has a pod that has yet to end.
    fn is_at_work(self, uid: &str) -> bool {
        let has_ended = |pod: &JobPod| matches!(pod.state, JobState::Failed | JobState::Succeeded);
        self.pods_of(uid).any(|pod| !has_ended(pod))
    }

    fn strategy(self) -> Strategy {
        rollout_of(self.context.spec).strategy
    }

    /// The record for a Job that begins while the change is pending, or that has missed the change.
    fn new_record(self, pod: &JobPod, health: &HealthState) -> Option<JobStart> {
        let (change, jobs) = (self.change, &health.jobs);
        let of_change = || jobs.values().filter(|job| job.change == change.hash);
        let is_on_its_way = change.is_pending() && !change.is_withheld();
        let is_unpublished = change.is_pending() || change.was_just_rejected();
        // Immediate publishes the change before the Job's sidecar runs.
        let can_wait = is_unpublished && (self.strategy() != Strategy::Immediate || !is_on_its_way);
        let is_starting = pod.state == JobState::Starting && can_wait;
        let may_need_change = is_starting || (pod.state == JobState::Retrying && can_wait);

        // A Job that has failed for good, or is gone, has not done the work of the change.
        let mut done = jobs.iter().filter(|(uid, job)| {
            job.change == change.hash && (job.has_succeeded || self.is_at_work(uid))
        });
        let admits_all = (health.turnover.as_ref()).is_some_and(|turnover| turnover.is_open());
        let is_next = if admits_all {
            !done.any(|(_, job)| job.spec == pod.spec)
        } else {
            done.next().is_none() || self.strategy() == Strategy::Quorum
        };
        let is_new = !admits_all && self.has_new_image(pod, health);
        let is_entitled = is_new || (is_next && change.is_pending());
        let has_room = jobs.values().filter(|job| job.gets_change).count() < MAX_WITH_CHANGE;
        let can_read_it = change.is_pending() || change.candidate.is_some();
        let gets_change =
            may_need_change && is_entitled && has_room && can_read_it && !change.is_withheld();

        let is_told_already = of_change().any(|job| {
            job.spec == pod.spec && matches!(job.run, JobRun::OnOlderFiles | JobRun::Repeated)
        });
        let awaits_record = is_starting && !admits_all;
        let is_worth_a_record =
            gets_change || awaits_record || (self.has_missed(pod) && !is_told_already);
        (is_worth_a_record && jobs.len() < MAX_JOBS).then(|| JobStart {
            name: pod.job_name.clone(),
            spec: pod.spec.clone(),
            since: self.context.inputs.now,
            change: change.hash.to_owned(),
            published: match &self.head.previous_hash {
                Some(previous) if change.is_published() => previous.clone(),
                _ => self.head.hash.clone(),
            },
            gets_change,
            candidate: None,
            run: if gets_change {
                JobRun::Awaited
            } else {
                JobRun::OnOlderFiles
            },
            has_succeeded: false,
        })
    }

    /// Whether a pod has started on older files after the change was written, as it does while no
    /// operator runs.
    fn has_missed(self, pod: &JobPod) -> bool {
        let (change, head) = (self.change, self.head);
        let age = self.context.inputs.seconds_since(head.decided_at);
        let is_recent_change = head.previous_hash.is_some()
            && head.restored.is_none()
            && age.cast_signed() < Times::RELEASE_LEAD;
        let Some((started_at, files)) = pod.started_at.zip(pod.files) else {
            return false;
        };
        (change.is_pending() || (change.is_published() && is_recent_change))
            && started_at >= change.written_at(false)
            && change.was_lacking(started_at, files)
    }

    /// Whether the pod has an image that neither an earlier Job nor a pod at rest has had.
    fn has_new_image(self, pod: &JobPod, health: &HealthState) -> bool {
        let settled = self.context.inputs.pods.templates().filter(|template| {
            let release = health.releases.get(&template.workload);
            !release.is_some_and(|of| of.since.is_some() && of.current.has(&template.hash))
        });
        let known: Vec<_> = (settled.flat_map(|template| &template.images))
            .chain(&health.job_images)
            .collect();
        pod.images.iter().any(|image| !known.contains(&image))
    }

    /// Keeps a Job that has yet to succeed on what the sources have, since a correction may be what
    /// it needs.
    fn follow_change(self, job: &mut JobStart, uid: &str) {
        let change = self.change;
        if !job.gets_change || job.has_succeeded || change.hash.is_empty() {
            return;
        }
        if job.change != change.hash {
            if !change.is_pending() || change.is_withheld() || !self.is_at_work(uid) {
                job.gets_change = false;
                return;
            }
            change.hash.clone_into(&mut job.change);
            job.run = JobRun::Awaited;
        }
        let is_rejected = matches!(change.standing, Standing::Rejected(_));
        // If only Jobs read the config, they are its canary pods, and follow its rollback.
        let has_judged_it = !self.context.inputs.has_serving_pods();
        if is_rejected && (change.was_aborted() || (has_judged_it && job.candidate.is_some())) {
            job.gets_change = false;
        } else if let Some((candidate, _)) = &change.candidate
            && (change.step.is_some() || is_rejected)
        {
            job.candidate = Some(candidate.clone());
        }
    }

    /// Records what the pods of a Job have done with its change.
    fn note_run(self, job: &mut JobStart, uid: &str) {
        job.has_succeeded |= (self.pods_of(uid)).any(|pod| pod.state == JobState::Succeeded);
        if job.change != self.change.hash || job.run == JobRun::Repeated {
            return;
        }
        let since = job.since.as_second();
        let runs = (self.pods_of(uid)).filter_map(|pod| Some((pod.started_at?, pod.files?, pod)));
        let Some((started_at, files, latest)) = runs.max_by_key(|(started_at, ..)| *started_at)
        else {
            return;
        };
        let has_failed = matches!(latest.state, JobState::Retrying | JobState::Failed);
        let has_had_change = matches!(job.run, JobRun::OnChange | JobRun::FailedWithChange);
        job.run = if !self.change.was_lacking(started_at, files) || has_had_change {
            if has_failed || (job.run == JobRun::FailedWithChange && !job.has_succeeded) {
                JobRun::FailedWithChange
            } else {
                JobRun::OnChange
            }
        } else if job.gets_change && has_failed && started_at <= since {
            // Its next run has the change.
            JobRun::Awaited
        } else {
            JobRun::OnOlderFiles
        };
    }

    /// Remembers the images of the Jobs that start on the published files while no change is
    /// pending. Such a Job also repeats the work of one that has missed the last change.
    fn note_ordinary_starts(self, health: &mut HealthState) {
        let pods = self.context.inputs.pods.jobs();
        for pod in pods.filter(|pod| pod.state == JobState::Starting) {
            let missed = health.jobs.iter_mut().filter(|(uid, job)| {
                **uid != pod.job && job.spec == pod.spec && job.run == JobRun::OnOlderFiles
            });
            missed.for_each(|(_, job)| job.run = JobRun::Repeated);
            if self.strategy() == Strategy::Immediate {
                continue;
            }
            for image in &pod.images {
                if !health.job_images.contains(image) {
                    health.job_images.insert(0, image.clone());
                }
            }
        }
        // If the images of starting Jobs were dropped, the next run would add them again.
        let starting = self.context.inputs.pods.jobs().flat_map(|pod| &pod.images);
        let starting: Vec<_> = starting.collect();
        let mut count = 0;
        health.job_images.retain(|image| {
            count += 1;
            count <= MAX_IMAGES || starting.contains(&image)
        });
    }

    /// Drops the records that neither a sidecar nor the status needs.
    fn forget(self, health: &mut HealthState) {
        let (change, inputs) = (self.change, self.context.inputs);
        let mut kept = Vec::new();
        health.jobs.retain(|uid, job| {
            let is_recent = inputs.seconds_since(job.since).cast_signed() < inputs.times.memory();
            let has_pods_to_serve = if job.gets_change {
                !job.has_succeeded && job.change == change.hash
            } else {
                (self.pods_of(uid)).any(|pod| pod.state == JobState::Starting)
                    && !change.is_published()
            };
            let matters = match job.run {
                _ if job.change == change.hash => true,
                JobRun::OnOlderFiles => is_recent && job.published != change.hash,
                // After a revert, the work of the Job still has the values of the change.
                JobRun::OnChange | JobRun::FailedWithChange => {
                    is_recent && job.published == change.hash
                }
                JobRun::Awaited | JobRun::Repeated => false,
            };
            // One Job speaks for a crowd.
            let like = (job.change.clone(), job.spec.clone(), job.run);
            let is_first = !kept.contains(&like);
            kept.push(like);
            has_pods_to_serve || (matters && is_first)
        });
    }
}
