//! The decision about what a pod does when it reads a head.

use jiff::Timestamp;
use quorate_crds::{ActiveRollout, ContentRef, RolloutMode, pod_id};

use crate::files::atomic_writer::FileSet;

/// The content that a pod applies, and whether it votes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Target {
    /// Applies the head's content.
    Head,
    /// Applies the head's content, and votes on this proposal.
    Vote(ContentRef),
    /// Applies this proposal as a canary.
    Canary(ContentRef),
}

/// The pod's state that the decision depends on.
#[derive(Clone, Copy, Debug)]
pub struct Pod<'a> {
    /// The pod's uid; empty when it is unknown.
    pub uid: &'a str,
    /// When the pod's ConfigReplica was created, by the API server's clock; `None` until that is
    /// known.
    pub replica_created_at: Option<Timestamp>,
    /// The pod's active files.
    pub active: Option<&'a FileSet>,
}

/// Decides what a pod does. `head` is the head's content, and `rollout` the head's active rollout.
#[must_use]
pub fn target(head: &ContentRef, rollout: Option<&ActiveRollout>, pod: Pod<'_>) -> Target {
    let Some(rollout) = rollout else {
        return Target::Head;
    };
    let proposal = &rollout.proposal;
    let is_decided = (proposal.revision, &proposal.hash) == (head.revision, &head.hash);
    if pod.uid.is_empty() || is_decided {
        return Target::Head;
    }
    match rollout.mode {
        RolloutMode::Vote => Target::Vote(proposal.clone()),
        RolloutMode::CanaryStep { .. } | RolloutMode::CanaryPods { .. }
            if is_chosen(rollout, pod) =>
        {
            Target::Canary(proposal.clone())
        }
        RolloutMode::CanaryStep { .. } | RolloutMode::CanaryPods { .. } => Target::Head,
    }
}

fn is_chosen(rollout: &ActiveRollout, pod: Pod<'_>) -> bool {
    match pod.replica_created_at {
        Some(created_at) => rollout.selects(pod.uid, created_at),
        // A list needs no creation time, so a pod need not report before it takes its first files.
        None if let RolloutMode::CanaryPods { pods, .. } = &rollout.mode => {
            pods.contains(&pod_id(pod.uid))
        }
        // After a restart, the creation time is unknown until the API server answers. A pod that
        // runs the candidate was chosen for it, and stays chosen as long as the candidate exists.
        None => pod
            .active
            .is_some_and(|set| set.candidate.as_ref() == Some(&rollout.proposal.uid)),
    }
}

#[cfg(test)]
mod tests {
    use quorate_crds::rank;

    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn proposal(revision: i64) -> ContentRef {
        ContentRef {
            uid: format!("c{revision}"),
            revision,
            hash: format!("h{revision}"),
        }
    }

    fn rollout(revision: i64, ask: RolloutMode) -> ActiveRollout {
        ActiveRollout {
            proposal: proposal(revision),
            mode: ask,
            plan: String::new(),
            since: at(0),
            inputs: None,
            paused: false,
        }
    }

    fn chosen_pod(revision: i64) -> ActiveRollout {
        rollout(
            revision,
            RolloutMode::CanaryStep {
                step: 0,
                threshold: rank(&proposal(revision).uid, "p"),
                created_before: at(10),
            },
        )
    }

    fn file_set(revision: i64, candidate: Option<&str>) -> FileSet {
        FileSet {
            revision,
            hash: format!("h{revision}"),
            candidate: candidate.map(str::to_owned),
            files: Vec::new(),
        }
    }

    #[test]
    fn each_pod_has_its_target() {
        let head = ContentRef {
            uid: "head".into(),
            revision: 4,
            hash: "h4".into(),
        };
        let not_chosen = rollout(
            5,
            RolloutMode::CanaryStep {
                step: 0,
                threshold: rank("c5", "p") - 1,
                created_before: at(10),
            },
        );
        let (stable, candidate) = (file_set(4, None), file_set(5, Some("c5")));
        let other = file_set(3, Some("c3"));
        let pod = |created_at: Option<i64>, active| Pod {
            uid: "p",
            replica_created_at: created_at.map(at),
            active,
        };
        let (canary, vote) = (Target::Canary(proposal(5)), Target::Vote(proposal(5)));
        let not_a_pod = Pod {
            uid: "",
            replica_created_at: Some(at(1)),
            active: Some(&stable),
        };
        for (case, rollout, pod, expected) in [
            (
                "no rollout",
                None,
                pod(Some(1), Some(&stable)),
                &Target::Head,
            ),
            (
                "aborted",
                None,
                pod(Some(1), Some(&candidate)),
                &Target::Head,
            ),
            (
                "a vote",
                Some(rollout(5, RolloutMode::Vote)),
                pod(Some(1), Some(&stable)),
                &vote,
            ),
            (
                "a vote at the start",
                Some(rollout(5, RolloutMode::Vote)),
                pod(None, None),
                &vote,
            ),
            (
                "a vote outside of a pod",
                Some(rollout(5, RolloutMode::Vote)),
                not_a_pod,
                &Target::Head,
            ),
            (
                "chosen",
                Some(chosen_pod(5)),
                pod(Some(10), Some(&stable)),
                &canary,
            ),
            (
                "chosen, without files",
                Some(chosen_pod(5)),
                pod(Some(10), None),
                &canary,
            ),
            (
                "not chosen",
                Some(not_chosen.clone()),
                pod(Some(1), Some(&stable)),
                &Target::Head,
            ),
            (
                "not chosen any more",
                Some(not_chosen),
                pod(Some(1), Some(&candidate)),
                &Target::Head,
            ),
            (
                "created too late",
                Some(chosen_pod(5)),
                pod(Some(11), Some(&stable)),
                &Target::Head,
            ),
            (
                "creation time unknown",
                Some(chosen_pod(5)),
                pod(None, Some(&stable)),
                &Target::Head,
            ),
            (
                "creation time unknown, another candidate active",
                Some(chosen_pod(5)),
                pod(None, Some(&other)),
                &Target::Head,
            ),
            (
                "creation time unknown, candidate active",
                Some(chosen_pod(5)),
                pod(None, Some(&candidate)),
                &canary,
            ),
            (
                "decided",
                Some(rollout(4, RolloutMode::Vote)),
                pod(Some(1), Some(&stable)),
                &Target::Head,
            ),
        ] {
            assert_eq!(&target(&head, rollout.as_ref(), pod), expected, "{case}");
        }
    }
}
