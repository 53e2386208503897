//! Says which reader of a shared source tries its change first. Protected workloads and configs ask
//! the same question.
//!
//! Guarantees that each wait ends. Only a change that has failed elsewhere waits for a person. A
//! Secret waits for no verdict, because a server and its client must change together.

use std::{collections::BTreeSet, sync::Arc};

use quorate_crds::WorkloadKind;
use quorate_resolve::{SourceKind, SourceRef};

use super::Hold;
use crate::{
    decide::facts::Times,
    observed::peers::{Outcome, Peer, Reader, Risk, Stance},
};

/// The change of a source that others may read too.
pub struct SharedChange<'a> {
    /// The source.
    pub source: &'a SourceRef,
    /// The version of its content.
    pub version: &'a str,
    /// The keys that have changed, or those that are read if that is not known; `None` for any.
    pub keys: Option<&'a BTreeSet<String>>,
    /// For how many seconds the other readers could have seen it.
    pub age: i64,
    /// Whether it has waited for as long as it may.
    pub is_overdue: bool,
}

/// The other readers of a source.
#[derive(Default)]
pub struct Others {
    /// Those that have pods.
    pub peers: Vec<Arc<Peer>>,
    /// Whether a config of the namespace has yet to have its first run.
    pub may_lack_some: bool,
}

impl SharedChange<'_> {
    fn is_current(&self, stance: &Stance) -> bool {
        stance.version == self.version
    }

    /// Whether another reader uses the changed values, or may turn out to at its next run. One that
    /// waits for the trial of a shared config has other files for long.
    fn concerns(&self, stance: &Stance) -> bool {
        let is_about_to_see_it = self.source.kind != SourceKind::DistributedConfig
            || self.age < Times::NEXT_RELEASE_STEP;
        let may_be_affected = stance.is_affected || !self.is_current(stance);
        let uses_it = stance.reads_all(self.keys)
            || (may_be_affected && self.keys.is_none_or(|keys| stance.reads_any(keys)));
        uses_it && (self.is_current(stance) || is_about_to_see_it)
    }

    /// Why the change waits in the reader `own`.
    #[must_use]
    pub fn hold(&self, own: &Peer, others: &Others) -> Option<Hold> {
        let concerned = others.peers.iter().filter_map(|peer| {
            let stance = peer.stance(self.source).filter(|of| self.concerns(of))?;
            Some((&**peer, stance))
        });
        let outcome = |stance: &Stance| {
            if self.is_current(stance) {
                stance.outcome
            } else {
                Outcome::Lacking
            }
        };
        let sharing: Vec<_> = concerned
            .clone()
            .map(|(peer, of)| (peer, outcome(of)))
            .collect();
        if self.source.kind == SourceKind::Secret {
            return turn_for_secret(own, &sharing).filter(|_| !self.is_overdue);
        }
        let first_with = |wanted: Outcome| {
            let found = sharing.iter().filter(|(_, outcome)| *outcome == wanted);
            found.map(|(peer, _)| &peer.reader).min().cloned()
        };
        if first_with(Outcome::Passed).is_some() {
            return None;
        }
        if let Some(reader) = first_with(Outcome::Failed) {
            return Some(Hold::RejectedBy(reader));
        }
        if self.is_overdue {
            return None;
        }
        // An edit of another key leaves a failure in force, which its reader has yet to confirm.
        let may_still_fail = concerned
            .clone()
            .any(|(_, of)| of.outcome == Outcome::Failed);
        if may_still_fail || (others.may_lack_some && self.age < Times::FIRST_RUNS) {
            return Some(Hold::Pioneer(None));
        }
        let pioneer = first_with(Outcome::Baking).or_else(|| better_than(own, &sharing))?;
        Some(Hold::Pioneer(Some(pioneer)))
    }
}

/// The other reader that risks least and shows most, unless `own` is that reader.
fn better_than(own: &Peer, sharing: &[(&Peer, Outcome)]) -> Option<Reader> {
    let place = |peer: &Peer| (peer.risk == Risk::Outage, peer.is_blind, peer.risk);
    let can_begin =
        |(peer, outcome): &&(&Peer, Outcome)| peer.can_try_for(own) && *outcome == Outcome::Lacking;
    let able = sharing.iter().filter(can_begin);
    let best = able.map(|(peer, _)| (place(peer), &peer.reader)).min()?;
    (!own.can_try || best < (place(own), &own.reader)).then(|| best.1.clone())
}

/// Workloads without a surplus pod take a Secret one at a time. A StatefulSet goes first, since it
/// is likely to be the server.
fn turn_for_secret(own: &Peer, sharing: &[(&Peer, Outcome)]) -> Option<Hold> {
    let place = |of: &Reader| {
        (
            of.kind != Some(WorkloadKind::StatefulSet),
            of.kind,
            of.name.clone(),
        )
    };
    let goes_before = |(peer, outcome): &&(&Peer, Outcome)| match outcome {
        _ if [peer.risk, own.risk].contains(&Risk::SurplusPod) => false,
        // Whoever goes first with a ConfigMap must not wait for those that follow.
        Outcome::Lacking => {
            !peer.follows_another
                && peer.can_try_for(own)
                && place(&peer.reader) < place(&own.reader)
        }
        Outcome::Baking => peer.is_starting,
        Outcome::Untried | Outcome::Passed | Outcome::Failed => false,
    };
    let (first, _) = sharing.iter().find(goes_before)?;
    Some(Hold::Pioneer(Some(first.reader.clone())))
}

/// Names a reader that has failed with content which `own` has. `failed` are the readers that have
/// failed with any version of the source.
#[must_use]
pub fn failure_elsewhere(own: &Stance, failed: &[Arc<Peer>]) -> Option<String> {
    let has_same_values = |theirs: &Stance| {
        let has_them = own.is_affected
            || own.reads_all(theirs.only_keys.as_ref())
            || own.reads_any(&theirs.withheld_keys);
        theirs.version == own.version && has_them
    };
    let is_alike = |peer: &&Arc<Peer>| peer.stance(&own.source).is_some_and(has_same_values);
    let first = failed
        .iter()
        .filter(is_alike)
        .map(|peer| &peer.reader)
        .min()?;
    let source = &own.source;
    let what = match source.kind {
        SourceKind::ConfigMap => format!("configmap/{}", source.name),
        SourceKind::DistributedConfig => format!("the files of config {}", source.name),
        SourceKind::Secret => return None,
    };
    let here = if own.withheld_keys.is_empty() {
        ", which stays in effect here"
    } else {
        ""
    };
    Some(format!(
        "{first} has failed with the change of {what}{here}"
    ))
}
