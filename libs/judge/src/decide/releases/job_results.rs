//! Records whether the Jobs of a config work with its published change.
//!
//! No canary waits for a CronJob, so its first runs after a change are the only evidence. One
//! failure may be chance. The change is not rolled back, since a Job may also fail for its data.

use quorate_crds::{JobResults, head::Head};

use crate::{decide::facts::RolloutInputs, observed::jobs::Job};

/// How many Jobs must fail before the change is blamed.
const FAILURES: usize = 2;

fn of_head(head: &Head) -> Option<&JobResults> {
    let results = head.rollout_state.health.job_results.as_deref();
    results.filter(|results| results.revision == head.revision)
}

/// Whether Jobs read the published change, and none has succeeded with it so far.
#[must_use]
pub fn are_awaited(head: &Head) -> bool {
    of_head(head).is_some_and(|results| !results.has_success)
}

/// The names of the Jobs that have failed with the published change, once they are enough.
#[must_use]
pub fn failures(head: &Head) -> Option<Vec<&str>> {
    let results = of_head(head).filter(|results| results.failed.len() >= FAILURES)?;
    Some(results.failed.values().map(String::as_str).collect())
}

/// The record that follows from the Jobs which are known now.
pub(super) fn next(head: &Head, inputs: &RolloutInputs) -> Option<Box<JobResults>> {
    let records = &head.rollout_state.health.jobs;
    let started_on_candidate = |uid: &str| {
        (records.get(uid)).is_some_and(|job| job.gets_change && job.change == head.hash)
    };
    let is_change = head.previous_hash.is_some() && head.restored.is_none();
    let has_jobs = inputs.pods.jobs().next().is_some() || !records.is_empty();
    let mut results = match of_head(head) {
        Some(results) => results.clone(),
        None if is_change && has_jobs => JobResults {
            revision: head.revision,
            has_success: (records.iter())
                .any(|(uid, job)| job.has_succeeded && started_on_candidate(uid)),
            ..JobResults::default()
        },
        None => return None,
    };
    let is_retried = inputs.control.retry == Some(head.revision);
    if is_retried && results.retried_at.is_none() && failures(head).is_some() {
        results.failed.clear();
        results.retried_at = Some(inputs.now);
    }
    // Times are whole seconds, so a Job from the second of a publication may have older files.
    let counts = |job: &&Job| match results.retried_at {
        Some(retried_at) => job.started_at > retried_at.as_second(),
        None => job.started_at > head.decided_at.as_second() || started_on_candidate(&job.uid),
    };
    let jobs: Vec<_> = inputs.pods.whole_jobs.iter().filter(counts).collect();
    results.has_success |= jobs.iter().any(|job| job.has_succeeded == Some(true));
    for job in jobs.iter().filter(|job| job.has_succeeded == Some(false)) {
        if results.failed.len() < FAILURES {
            results.failed.insert(job.uid.clone(), job.name.clone());
        }
    }
    if results.has_success {
        results.failed.clear();
    }
    Some(Box::new(results))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        decide::tests::verdicts::shop::Shop,
        observed::{Succession::Surge, jobs::JobPod},
    };

    /// Each list has the Jobs that exist at one time: seconds after the publication, and the
    /// result.
    fn is_blamed(lists: &[&[(i64, Option<bool>)]], retries_at: Option<usize>) -> bool {
        let shop = Shop::new(Surge, 1);
        let (mut head, mut inputs) = (shop.head.clone(), shop.inputs());
        inputs.pods.row_of("pod", "pod").job = Some(JobPod::default());
        let published_at = head.decided_at.as_second();
        inputs.now = jiff::Timestamp::from_second(published_at + 100).unwrap();
        for (index, list) in lists.iter().enumerate() {
            let job = |&(after, has_succeeded): &(i64, _)| Job {
                uid: after.to_string(),
                name: after.to_string(),
                started_at: published_at + after,
                has_succeeded,
            };
            inputs.pods.whole_jobs = list.iter().map(job).collect();
            inputs.control.retry = retries_at.filter(|at| *at <= index).map(|_| head.revision);
            head.rollout_state.health.job_results = next(&head, &inputs);
        }
        let is_blamed = failures(&head).is_some();
        head.revision += 1;
        assert!(failures(&head).is_none());
        is_blamed
    }

    #[test]
    fn two_failures_without_a_success_blame_a_change() {
        let (failed, done) = (|at| (at, Some(false)), |at| (at, Some(true)));
        let both = [failed(1), failed(2)];
        assert!(is_blamed(&[&[failed(1)], &[failed(2)]], None));
        assert!(is_blamed(&[&[done(-5)], &both], None));
        assert!(!is_blamed(&[&[failed(1)], &[failed(1), (2, None)]], None));
        assert!(!is_blamed(&[&[failed(-5), failed(1)]], None));
        assert!(!is_blamed(&[&[done(3)], &both], None));
        assert!(!is_blamed(&[&both, &[done(3)]], None));
        assert!(!is_blamed(&[&both, &both, &both], Some(1)));
        assert!(is_blamed(
            &[&both, &both, &[failed(101), failed(102)]],
            Some(1)
        ));
    }
}
