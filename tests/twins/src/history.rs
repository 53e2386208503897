//! What is recorded of a scenario. The invariants read nothing else.

use std::{ops::Range, time::Duration};

use serde_json::Value;

use crate::{
    scenario::{Content, Defect, Event},
    time::Time,
    tool::Wait,
};

#[derive(Clone, Debug, Default)]
pub struct History {
    /// When both twins had started, and the events began.
    pub began: Time,
    pub ended: Time,
    pub occurrences: Vec<Occurrence>,
    pub protected: Timeline,
    pub plain: Timeline,
    /// The tool's waits for the protected twin.
    pub waits: Vec<Wait>,
    /// How many pods the protected twin has had, however briefly.
    pub creations: usize,
    /// The pods that the operator has ended.
    pub endings: Vec<Ending>,
    /// Whether a pod or a StatefulSet was created without an answer of the webhook.
    pub has_missed_webhook: bool,
    pub operator_absence: Duration,
    /// When the operator was away, whichever scenario had stopped it.
    pub absences: Vec<Range<Time>>,
    /// The longest time that the played kubelet was late.
    pub lag: Duration,
}

#[derive(Clone, Copy, Debug)]
pub struct Occurrence {
    pub at: Time,
    pub event: Event,
    /// What the sources hold after the event.
    pub content: Content,
}

#[derive(Clone, Debug)]
pub struct Ending {
    pub at: Time,
    pub pod: String,
    pub means: Means,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Means {
    Deletion,
    Eviction,
}

/// The states of one twin. Each lasts until the next, and the first one is empty.
#[derive(Clone, Debug)]
pub struct Timeline(Vec<Moment>);

#[derive(Clone, Debug, Default)]
pub struct Moment {
    pub at: Time,
    pub pods: Vec<PodView>,
    /// The pods of other controllers.
    pub guests: Vec<PodView>,
    pub status: Status,
}

#[derive(Clone, Debug, PartialEq)]
pub struct PodView {
    pub name: String,
    /// When the pod appeared. That tells a StatefulSet's pod from its successor.
    pub seen_at: Time,
    pub activity: Activity,
    /// What the pod has read last. Of a config, it is what the files hold while no process runs.
    pub content: Option<Content>,
    /// The number of the settings with which its process has last started.
    pub started_on: Option<u32>,
    pub crashes: u32,
    pub image: String,
    pub defect: Option<Defect>,
    /// Whether it reads a config, and fails each request although it is ready.
    pub fails_requests: bool,
}

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Activity {
    /// No node has room for it.
    Pending,
    Creating,
    Uncreatable,
    /// It runs, and has never been ready.
    Starting,
    Ready,
    /// It works, and leaves the requests to its leader.
    Standby,
    /// A halt keeps requests from it.
    Gated,
    /// It runs, has been ready, and is not now.
    Unready,
    /// A worker has exited with 0, and waits for its next run.
    BetweenRuns,
    Crashed,
    Terminating,
    /// Its node does not answer.
    Lost,
}

/// The typed parts of a config's status.
#[derive(Clone, Debug, Default, PartialEq)]
#[allow(clippy::struct_excessive_bools, reason = "independent facts")]
pub struct Status {
    /// The condition `Ready`, unless it is absent or unknown.
    pub ready: Option<bool>,
    pub reason: String,
    pub is_reconciling: bool,
    pub is_baking: bool,
    pub has_unhealthy_pods: bool,
    pub has_warning: bool,
    /// The time and the reason of the last try that Quorate has begun by itself.
    pub last_try: Option<(String, String)>,
}

impl Status {
    pub fn read(status: &Value) -> Self {
        let condition = |name: &str| {
            let mut conditions = status["conditions"].as_array().into_iter().flatten();
            let found = conditions.find(|condition| condition["type"] == name);
            found.unwrap_or(&Value::Null)
        };
        let is = |name: &str| match condition(name)["status"].as_str() {
            Some("True") => Some(true),
            Some("False") => Some(false),
            _ => None,
        };
        let reason = condition("Ready")["reason"].as_str();
        let returned = |field: &str| Some(status["returned"][field].as_str()?.to_owned());
        Self {
            last_try: returned("time").zip(returned("reason")),
            ready: is("Ready"),
            reason: reason.unwrap_or_default().to_owned(),
            is_reconciling: is("Reconciling") == Some(true),
            is_baking: !status["bakingSince"].is_null(),
            has_unhealthy_pods: is("PodsHealthy") == Some(false),
            has_warning: !status["warnings"][0].is_null(),
        }
    }

    pub fn is_green(&self) -> bool {
        self.ready == Some(true) && !self.has_unhealthy_pods
    }

    pub fn is_rolled_back(&self) -> bool {
        self.reason == "RolledBack"
    }

    pub fn is_halted(&self) -> bool {
        self.reason == "PodsFailing"
    }

    /// A rollback is a verdict, and waits for nothing.
    pub fn names_a_wait(&self) -> bool {
        self.ready == Some(false) && !self.reason.is_empty() && !self.is_rolled_back()
    }
}

impl PodView {
    pub const fn serves(&self) -> bool {
        matches!(
            self.activity,
            Activity::Ready | Activity::BetweenRuns | Activity::Standby
        )
    }

    pub fn is_same_pod(&self, other: &Self) -> bool {
        (&self.name, self.seen_at) == (&other.name, other.seen_at)
    }

    /// Whether neither its settings nor its template are bad.
    pub fn is_sound(&self) -> bool {
        !self.has_flaw() && self.defect.is_none()
    }

    pub fn has_flaw(&self) -> bool {
        self.content.is_some_and(|content| content.flaw.is_some())
    }
}

impl Moment {
    pub fn serving(&self) -> usize {
        self.pods.iter().filter(|pod| pod.serves()).count()
    }

    /// Returns the pods that a kubelet runs or tries to run.
    pub fn live_pods(&self) -> impl Iterator<Item = &PodView> {
        use Activity::{Lost, Pending, Terminating};
        (self.pods.iter()).filter(|pod| !matches!(pod.activity, Pending | Terminating | Lost))
    }

    /// Whether all pods serve with this content, and the operator has nothing left to judge.
    pub fn is_settled_on(&self, content: Content) -> bool {
        let is_well =
            |pod: &PodView| pod.serves() && pod.is_sound() && pod.content == Some(content);
        let status = &self.status;
        status.is_green()
            && !status.is_baking
            && !status.is_reconciling
            && self.pods.iter().all(is_well)
    }

    /// Whether a pod is on its way in or out.
    pub fn is_in_flux(&self) -> bool {
        use Activity::{Creating, Starting, Terminating};
        (self.pods.iter()).any(|pod| matches!(pod.activity, Creating | Starting | Terminating))
    }
}

impl Default for Timeline {
    fn default() -> Self {
        Self(vec![Moment::default()])
    }
}

impl Timeline {
    /// Adds a moment if it differs from the last.
    pub fn record(&mut self, moment: Moment) {
        let last = self.last();
        if (&moment.pods, &moment.guests, &moment.status)
            != (&last.pods, &last.guests, &last.status)
        {
            self.0.push(moment);
        }
    }

    pub fn last(&self) -> &Moment {
        &self.0[self.0.len() - 1]
    }

    pub fn at(&self, time: Time) -> &Moment {
        &self.0[self.index_at(time)]
    }

    /// Returns the states that held at some time from `from` to `until`.
    pub fn between(&self, from: Time, until: Time) -> &[Moment] {
        &self.0[self.index_at(from)..=self.index_at(until.max(from))]
    }

    fn index_at(&self, time: Time) -> usize {
        let later = self.0.partition_point(|moment| moment.at <= time);
        later.saturating_sub(1)
    }
}

impl History {
    /// Returns for how long a condition held for a twin, since the events began.
    pub fn time_with(&self, timeline: &Timeline, holds: impl Fn(&Moment) -> bool) -> Duration {
        let moments = timeline.between(self.began, self.ended);
        let ends = moments.iter().skip(1).map(|next| next.at);
        let spans = moments.iter().zip(ends.chain([self.ended]));
        let spans = spans.filter(|(moment, _)| holds(moment));
        spans
            .map(|(moment, end)| end.saturating_sub(moment.at.max(self.began)))
            .sum()
    }
}
