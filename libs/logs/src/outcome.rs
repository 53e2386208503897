//! Joins the findings about all containers that have a change.

use crate::{Finding, Gap, Harm, Quotes, Sign};

/// A container of a pod.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Container {
    /// The pod's name.
    pub pod: String,
    /// The container's name.
    pub name: String,
}

/// The finding about one container.
#[derive(Clone, Debug)]
pub struct Judged {
    /// The container.
    pub container: Container,
    /// The name of its pod's workload.
    pub workload: String,
    /// Whether the pod has a role or a node of its own, and nobody has read its past there.
    pub lacks_past: bool,
    /// What its log says.
    pub finding: Finding,
}

/// What the logs say about a change.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The change does harm in this container.
    Stopped(Container, Harm),
    /// It does none that shows, but this container keeps logging a new kind of warning or error.
    Noisy(Container),
    /// It does none that shows.
    Sound,
    /// The logs say nothing.
    Inconclusive(Gap),
}

impl Outcome {
    /// The outcome, with the lines that have stopped the change.
    #[must_use]
    pub fn of(all: &[Judged]) -> (Self, Option<Quotes>) {
        for judged in all {
            if let Finding::Harm(harm, quotes) = &judged.finding
                && (matches!(harm.sign, Sign::Refusal { .. }) || is_confirmed(judged, all))
            {
                let stopped = Self::Stopped(judged.container.clone(), harm.clone());
                return (stopped, Some(quotes.clone()));
            }
        }
        let is_noisy = |one: &&Judged| matches!(one.finding, Finding::Noisy | Finding::Harm(..));
        let gaps = all.iter().filter_map(|one| match one.finding {
            Finding::Unjudged(gap) => Some(gap),
            _ => None,
        });
        let gap = gaps.max().unwrap_or(Gap::TooEarly);
        let is_sound = all.iter().any(|one| one.finding == Finding::Sound);
        let outcome = match all.iter().find(is_noisy) {
            Some(noisy) => Self::Noisy(noisy.container.clone()),
            None if is_sound && gap != Gap::OldPodsFail => Self::Sound,
            None => Self::Inconclusive(gap),
        };
        (outcome, None)
    }
}

/// Whether half of the container's namesakes show harm, since one pod among many may only have met
/// a stuck client. The errors of a pod without a known past may belong to its node or its role, so
/// a second pod must show them too.
fn is_confirmed(one: &Judged, all: &[Judged]) -> bool {
    let is_namesake = |other: &&Judged| {
        let is_open = matches!(
            other.finding,
            Finding::Unjudged(Gap::TooEarly | Gap::Unreadable)
        );
        other.workload == one.workload && other.container.name == one.container.name && !is_open
    };
    let namesakes = || all.iter().filter(is_namesake);
    let harmed = namesakes().filter(|other| matches!(other.finding, Finding::Harm(..)));
    let harmed = harmed.count();
    2 * harmed >= namesakes().count() && (harmed > 1 || !one.lacks_past)
}
