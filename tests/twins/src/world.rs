//! What an application depends on besides its content, and how it behaves there. Pure.

use std::time::Duration;

use crate::{
    scenario::{Application, Content, DatabaseUse, Defect, Flaw, Role},
    time::{Time, seconds},
};

/// How long a run lasts that fails at its start.
const FAILED_START: Duration = seconds(1);
/// How long a run works with [`Flaw::LateCrash`], once it is ready. That is within the bake time.
pub const LATE_CRASH: Duration = seconds(7);
/// How long a first member works with [`Flaw::FirstMemberCrash`], after its first start. By then
/// the rollout is complete.
pub const FIRST_MEMBER_CRASH: Duration = seconds(16);
/// A start after an unclean end. It is longer than the least time that the operator gives a start,
/// and shorter than the progress deadline.
pub const RECOVERY: Duration = seconds(42);

/// The surroundings of one twin.
#[derive(Default)]
pub struct World {
    pub database_back_at: Time,
    pub node_back_at: Time,
    /// The database refuses older passwords.
    pub oldest_password: u32,
    /// From when the database accepts each password after the first.
    pub accepted_from: Vec<Time>,
    pub needs_recovery: bool,
    /// Whether the members have all been ready once. Until then, one alone is ready too.
    pub has_formed: bool,
    pub running_pods: usize,
    /// The uid of the oldest running pod.
    pub leader: String,
    /// The passwords that a client's server accepts now: one, or none while it restarts.
    pub of_server: Option<Vec<u32>>,
    /// While kubelet is without the API server: what its cache has of the sources.
    pub cached_sources: Option<Content>,
    /// When an election was lost. Until it can be won again, later runs are not ready.
    pub election_lost_at: Option<Time>,
}

/// One run of an application's process.
#[derive(Clone, Copy)]
pub struct Run {
    pub since: Time,
    pub content: Content,
    pub is_recovering: bool,
    pub defect: Option<Defect>,
    /// The key without which it exits.
    pub needed_key: u32,
    /// For a StatefulSet's first member: when its pod first started.
    pub first_member_since: Option<Time>,
    /// Whether the database took the login at the start.
    pub has_logged_in: bool,
    /// Whether `content` is from a reload of a config's files.
    pub has_reloaded: bool,
}

/// What a process does at some time.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Behaviour {
    Works,
    FailsProbe,
    Exits(i32),
}

impl World {
    pub fn accepts(&self, password: u32, now: Time) -> bool {
        if let Some(accepted) = &self.of_server {
            return accepted.contains(&password);
        }
        let is_known = match (password as usize).checked_sub(1) {
            Some(index) => (self.accepted_from.get(index)).is_some_and(|from| now >= *from),
            None => true,
        };
        now >= self.database_back_at && password >= self.oldest_password && is_known
    }

    pub const fn lacks_api_server(&self) -> bool {
        self.cached_sources.is_some()
    }

    /// Returns when the last trouble ends that ends by itself.
    pub fn calm_at(&self) -> Time {
        let acceptances = self.accepted_from.iter().copied();
        acceptances.fold(self.database_back_at.max(self.node_back_at), Time::max)
    }

    pub fn behaviour(&self, application: &Application, run: &Run, now: Time) -> Behaviour {
        let age = now.saturating_sub(run.since);
        let start = if run.is_recovering {
            RECOVERY
        } else {
            seconds(application.start_seconds)
        };
        let is_locked_out = application.database == DatabaseUse::AtStart && !run.has_logged_in;
        // A worker has no probe, so its bake time begins with its run.
        let is_worker = matches!(application.role, Role::Worker { .. });
        let ready_after = if is_worker && !run.is_recovering {
            Duration::ZERO
        } else {
            start
        };
        let is_flaw_fatal = match run.content.flaw {
            // Only a reload brings a running process settings with which it could not be created.
            Some(Flaw::Crash | Flaw::Uncreatable) => true,
            Some(Flaw::LateCrash) => age >= ready_after + LATE_CRASH,
            Some(Flaw::FirstMemberCrash) => {
                (run.first_member_since).is_some_and(|since| now >= since + FIRST_MEMBER_CRASH)
            }
            Some(Flaw::Refused | Flaw::RefusedButKept) => !run.has_reloaded,
            Some(Flaw::NeverReady | Flaw::FailsRequests) | None => false,
        };
        let is_defect_fatal = match run.defect {
            Some(Defect::Image) => true,
            Some(Defect::Variable) => age >= ready_after + LATE_CRASH,
            Some(Defect::Requests) | None => false,
        };
        let lacks_key = !run.content.keys.has(run.needed_key);
        if is_defect_fatal || is_locked_out || is_flaw_fatal || lacks_key {
            return if age >= FAILED_START {
                Behaviour::Exits(1)
            } else {
                Behaviour::FailsProbe
            };
        }
        let lacks_database = application.database == DatabaseUse::InProbe
            && !self.accepts(run.content.password, now);
        let lacks_quorum = self.has_formed && self.running_pods < application.needed_pods();
        let awaits_election = self.election_lost_at.is_some_and(|lost| run.since >= lost);
        let is_stuck = run.content.flaw == Some(Flaw::NeverReady) || awaits_election;
        match application.role {
            Role::Worker { recycle_seconds } if age >= seconds(recycle_seconds) => {
                Behaviour::Exits(0)
            }
            _ if age < start || lacks_database || lacks_quorum || is_stuck => Behaviour::FailsProbe,
            _ => Behaviour::Works,
        }
    }
}
