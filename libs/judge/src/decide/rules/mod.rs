//! The rules that choose an action, in their order. The first rule that applies ends the decision,
//! and gives it its name.

mod at_rest;
mod candidate;
mod evidence;
mod holds;
mod records;
mod safeguards;
mod sharing;
mod without_head;

use super::{
    facts::{Action, Decision, DecisionInput, Rule},
    logs, releases,
    rollout::bake,
};

/// An entry of a list of rules.
enum Entry {
    /// One rule, which returns its action if it applies.
    One(Rule, fn(&DecisionInput<'_>) -> Option<Action>),
    /// Several rules about one subject, which have an order and names of their own.
    Group(fn(&DecisionInput<'_>) -> Option<Decision>),
}

use Entry::{Group, One};

/// The rules that bring the records up to date, which all later rules read.
const RECORDS: &[Entry] = &[
    Group(records::preliminary),
    One(Rule::RejectionFollows, records::follow_rejections),
    One(Rule::SourcesNoted, sharing::note_sources),
    One(Rule::ReleasesChanged, |context| {
        releases::advance(context, context.head()?)
    }),
];

/// The rules that stop everything, and then those that record what the pods have shown. The next
/// revision needs to know whether the published one is good to roll back to, so those records come
/// before anything can replace it.
const BEFORE_CONTENT: &[Entry] = &[
    One(Rule::NameTaken, holds::name_taken),
    One(Rule::Suspended, holds::suspended),
    Group(holds::behind_pin),
    One(Rule::ProtectionRefused, holds::protection_refused),
    Group(evidence::of_protected_workload),
    One(Rule::ContentProven, evidence::content_proven),
    One(Rule::StartSucceeded, evidence::start_succeeded),
    One(Rule::NewPodSpec, evidence::new_pod_spec),
];

/// The rules that choose the content. If none applies, those of `at_rest` decide.
const CONTENT: &[Entry] = &[
    One(Rule::RolloutOverruled, candidate::overruled),
    One(Rule::Pinned, holds::pinned),
    One(Rule::Undone, holds::undone),
    One(Rule::RolloutInvalid, holds::rollout_invalid),
    One(Rule::FailedElsewhere, sharing::take_back),
    One(Rule::FailureElsewhereOver, sharing::forget_failure),
    Group(candidate::decide),
    Group(|context| bake::decide(context, context.published()?)),
];

/// Decides on the next action. Every action on the published Secret comes from here.
#[must_use]
pub fn decide(context: &DecisionInput<'_>) -> Decision {
    first_entry(context, RECORDS)
        .unwrap_or_else(|| safeguards::end_awaited_trial(context, decide_content(context)))
}

fn decide_content(context: &DecisionInput<'_>) -> Decision {
    if let Some(decision) = first_entry(context, BEFORE_CONTENT) {
        return decision;
    }
    let decision = first_entry(context, CONTENT).unwrap_or_else(|| match context.published() {
        Some(published) => at_rest::decide(context, published),
        None => without_head::action(context).by(Rule::NothingPublished),
    });
    logs::follow(context, safeguards::apply(context, decision))
}

fn first_entry(context: &DecisionInput<'_>, entries: &[Entry]) -> Option<Decision> {
    entries.iter().find_map(|entry| match entry {
        One(rule, action) => Some(action(context)?.by(*rule)),
        Group(decide) => decide(context),
    })
}

/// A rule of a group, with the function that returns its action if it applies to some facts.
type Named<Facts> = (Rule, fn(&Facts) -> Option<Action>);

/// The decision of the first of a group's rules that applies.
fn first<Facts>(facts: &Facts, rules: &[Named<Facts>]) -> Option<Decision> {
    let mut rules = rules.iter();
    rules.find_map(|(rule, action)| Some(action(facts)?.by(*rule)))
}
