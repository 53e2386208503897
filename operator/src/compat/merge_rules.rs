//! Decides when a config whose published revision has the
//! [old merge rules](quorate_resolve::compat) goes on by them.
//!
//! - If they give files that it knows, so that a rejected password or an undo is recognized.
//! - If the current rules refuse it, while its spec and ConfigMaps are those that were published.
//!   It then stays ready, and a Secret's new value arrives.

use quorate_crds::{DistributedConfig, Phase, head::Head};
use quorate_judge::{decide::Desired, observed::HeadSnapshot, observed::PublishedHead};
use quorate_resolve::{Problems, compat::MergeRules};

/// Whether the head is so old that it names no inputs. Only the old rules can show that its sources
/// are unchanged.
#[must_use]
pub const fn lacks_inputs(config: &DistributedConfig, published: &PublishedHead) -> bool {
    published.rules.are_old() && published.head.inputs.is_none() && config.spec.agreement.is_none()
}

/// Whether this content, which the old rules have made, has no new edit.
#[must_use]
pub fn has_no_edit(
    config: &DistributedConfig,
    (snapshot, published): (&HeadSnapshot, &PublishedHead),
    content: &Desired,
) -> bool {
    let recorded = (published.rules).has_edit_of(&MergeRules::of(&content.bundle));
    was_accepted(&published.head, content)
        || recorded.unwrap_or_else(|| is_shown_as_published(config, snapshot))
}

/// Whether the content is published, on trial or rolled back.
fn was_accepted(head: &Head, content: &Desired) -> bool {
    known(head).any(|(hash, inputs)| content.is_known_as(hash, inputs.as_ref()))
}

/// Whether the head or the history has exactly these files.
#[must_use]
pub fn has_files(snapshot: &HeadSnapshot, content: &Desired) -> bool {
    let named = snapshot.head().into_iter().flat_map(known);
    let logged = snapshot.log.values().map(|entry| &entry.hash);
    (named.map(|(hash, _)| hash).chain(logged)).any(|hash| *hash == content.hash)
}

/// The hashes and inputs of the contents that a head names.
fn known(head: &Head) -> impl Iterator<Item = (&String, &Option<String>)> {
    let state = &head.rollout_state;
    let on_trial = (state.rollout.iter()).map(|active| (&active.proposal.hash, &active.inputs));
    let rejected = state
        .health
        .rejections
        .iter()
        .map(|content| &content.rollback);
    let rolled_back = (rejected.chain(&state.rolled_back)).map(|one| (&one.hash, &one.inputs));
    on_trial
        .chain(rolled_back)
        .chain([(&head.hash, &head.inputs)])
}

/// Whether the last status says that this spec and these ConfigMaps were published. Nothing else
/// can tell if a Secret has changed during the upgrade.
fn is_shown_as_published(config: &DistributedConfig, snapshot: &HeadSnapshot) -> bool {
    let is_at_rest = config.status.as_ref().is_some_and(|status| {
        status.phase == Some(Phase::Published) && status.waiting_sources.is_empty()
    });
    is_at_rest
        && config.spec.pin.is_none()
        && snapshot.is_described_by(config, |source| !source.starts_with("Secret "))
}

/// The warnings of a config that goes on although it has these problems.
pub fn warnings(problems: &Problems) -> impl Iterator<Item = String> {
    let all = problems.0.iter();
    all.take(quorate_resolve::limits::MAX_WARNINGS)
        .map(|problem| format!("the next edit is refused unless it corrects this: {problem}"))
}
