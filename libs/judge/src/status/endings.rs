//! Builds the events about pods that the operator has evicted or deleted.

use jiff::Timestamp;
use k8s_openapi::api::events::v1::Event;
use quorate_crds::DistributedConfig;

use super::{events::Draft, on_workload};
use crate::{
    Key,
    decide::delivery::replace::Ending,
    observed::{ObservedWorkload, Pod},
};

/// How the operator ends a pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Means {
    /// By an eviction, which keeps to the pod's disruption budget.
    Eviction,
    /// By a deletion.
    Deletion,
}

/// The end of one pod.
pub struct PodEnding<'a> {
    /// The config.
    pub config: &'a DistributedConfig,
    /// The workload that it protects.
    pub workload: Option<&'a ObservedWorkload>,
    /// The pod.
    pub pod: &'a Pod,
    /// Why it is ended.
    pub ending: Ending,
}

impl PodEnding<'_> {
    /// The events to emit once the pod has been ended: on the config, and on its protected
    /// workload.
    #[must_use]
    pub fn events(&self, means: Means, now: Timestamp) -> Vec<Event> {
        let (reason, verb) = match means {
            Means::Eviction => ("PodEvicted", "evicted"),
            Means::Deletion => ("PodDeleted", "deleted"),
        };
        let because = match self.ending {
            Ending::StaysBroken => "it had the change that was rolled back, and needs a restart",
            Ending::FailedRelease => {
                "the new pods have failed their trial, and it would get traffic"
            }
            Ending::Outdated => {
                "it is down on an outdated template or content, and nothing else replaces it"
            }
            Ending::LacksSecret => "it lacks the new value of a Secret",
            Ending::LacksCopies => {
                "it has started without the copies of its ConfigMaps and Secrets"
            }
            Ending::WasShutOut => "a halt that is over had kept it from starting",
        };
        let note = format!(
            "Quorate has {verb} pod {}, because {because}",
            self.pod.name
        );
        let step = format!("{reason} {}", self.pod.uid);
        let event = Draft::warning(0, reason, &note)
            .of_step(&step)
            .build(self.config, now);
        let namespace = Key::of(self.config).namespace;
        let copy = (self.workload)
            .map(|of| on_workload(&event, (&namespace, &of.reference, &of.state.uid)));
        [event].into_iter().chain(copy).collect()
    }
}
