//! Examples of the rules of rollouts. Random histories with faults are the simulator's job.

mod canary;
mod fleet;
mod restores;
mod rules;
mod steps;
mod upgrades;
mod votes;

use std::collections::BTreeSet;

use quorate_crds::{
    IntOrPercent, Pin, Quorum, ReplicaState, Rollout, RolloutMode, Step, head::Head,
};
use quorate_judge::{
    decide::{
        facts::{RestartOutcome, RolloutInputs},
        rollout::RolloutOutcome,
        rollout_of,
    },
    observed::ReplicaReport,
};

use self::{
    fleet::{
        Fleet, advance, bundle, content_of, report_all, revision, run_until_idle, running_pods,
        state, written, zone,
    },
    rules::{BAKE, Rules, rules},
};
