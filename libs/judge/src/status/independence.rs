//! Says what has become of a config's Secrets and independent sources. Their progress never hides
//! that another change is stuck.

use std::collections::BTreeSet;

use quorate_crds::{RolledBack, head::Head};
use quorate_resolve::{Problems, SourceKind, SourceRef, inputs::Input};

use super::{
    conditions::{ConditionSet, invalid, stalled},
    rollbacks,
};
use crate::{
    Reason,
    decide::{
        facts::words::name_list,
        independent::{Choice, Comparison},
    },
    observed::SourceChange,
};

/// The most values that get a note.
const MAX_NOTES: usize = 4;

/// What has become of the present value of a source.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ValueState {
    /// The published content has it.
    Published,
    /// It is being rolled out.
    OnItsWay,
    /// It has failed validation, for this reason.
    Held(String),
    /// It was rolled back.
    Rejected(RolledBack),
    /// A pin has rolled it back.
    Undone,
    /// It was written together with the edit, and waits for that.
    Bound,
    /// It goes with the other changes.
    Waiting,
}

#[derive(Clone, Debug)]
struct Value {
    input: Input,
    /// Its digest, if it is a new value.
    part: Option<String>,
    state: ValueState,
}

/// The findings about a config with a Secret or an independent source.
#[derive(Clone, Debug, Default)]
pub struct Independence {
    /// The digest of the other sources and the spec, if the published inputs are stored.
    pub edit: Option<String>,
    /// The digest of everything but the independent values, under the same condition.
    pub dependent: Option<String>,
    /// Whether the other sources or the spec have a change that is stuck.
    pub lacks_edit: bool,
    /// The rollback that keeps what was written from the pods.
    pub rollback: Option<RolledBack>,
    /// Whether a Secret or an independent source has a new value that is not bound to an edit.
    pub has_own_values: bool,
    /// Why inputs could not be stored.
    pub unstored: Option<String>,
    has_edit_on_its_way: bool,
    /// All sources, while a change is stuck.
    values: Vec<Value>,
}

impl Independence {
    /// The findings while a change is stuck.
    #[must_use]
    pub fn of(comparison: &Comparison<'_>, inputs: Vec<Input>) -> Self {
        let Comparison {
            published, written, ..
        } = comparison;
        let lacks_edit = published.edit != written.edit;
        let rollback = |parts: &Choice| Some(comparison.rejection(parts)?.rollback.clone());
        let with = |part: &String| comparison.with(&[part.clone()].into());
        let value = |input: Input| {
            let name = input.name();
            let new = comparison.new_values().find(|(other, _)| **other == name);
            let is_published = match written.values.get(&name) {
                None => !lacks_edit,
                present => present == published.values.get(&name),
            };
            let state = match new {
                _ if is_published => ValueState::Published,
                Some((_, part)) if comparison.is_undone(part) => ValueState::Undone,
                Some((_, part)) if comparison.is_bound(&name, part) => ValueState::Bound,
                Some((_, part)) => {
                    rollback(&with(part)).map_or(ValueState::Waiting, ValueState::Rejected)
                }
                None => ValueState::Waiting,
            };
            Value {
                part: new.map(|(_, part)| part.clone()),
                input,
                state,
            }
        };
        let of_sources = rollback(&with(&written.edit)).or_else(|| rollback(&written.all()));
        Self {
            edit: Some(written.edit.clone()),
            dependent: Some(written.dependent.clone()),
            lacks_edit,
            rollback: of_sources.filter(|_| !comparison.is_pinned),
            has_own_values: comparison.has_own_values(),
            unstored: None,
            has_edit_on_its_way: false,
            values: inputs.into_iter().map(value).collect(),
        }
    }

    /// Records what has become of these values.
    pub fn set(&mut self, choice: &Choice, state: &ValueState) {
        let brings_edit = *state == ValueState::OnItsWay
            && self.edit.as_ref().is_some_and(|edit| choice.contains(edit));
        self.has_edit_on_its_way |= brings_edit;
        for value in &mut self.values {
            let is_chosen = value
                .part
                .as_ref()
                .is_some_and(|part| choice.contains(part));
            if is_chosen || (brings_edit && value.input.belongs_to_edit()) {
                value.state = state.clone();
            }
        }
    }

    /// What has become of the source of a layer, while a change is stuck.
    #[must_use]
    pub fn of_layer(&self, layer: &String) -> Option<&ValueState> {
        let own = self
            .values
            .iter()
            .find(|value| value.input.layer.as_ref() == Some(layer));
        own.map(|value| &value.state)
    }

    /// Whether this Secret has a new value that goes to the pods only with the edit.
    #[must_use]
    pub fn goes_with_edit(&self, source: &SourceRef) -> bool {
        self.values
            .iter()
            .any(|value| value.input.object() == Some(source) && value.state == ValueState::Bound)
    }

    /// Whether the edit was rolled back, so that any trial is the trial of a new value.
    #[must_use]
    pub const fn has_rejected_edit(&self) -> bool {
        self.lacks_edit && self.rollback.is_some() && !self.has_edit_on_its_way
    }

    /// Whether only new values are stuck.
    #[must_use]
    pub const fn lacks_only_values(&self) -> bool {
        !self.lacks_edit && !self.values.is_empty()
    }

    /// Identifies what a pin keeps from the pods. A value that passes the pin does not count.
    #[must_use]
    pub fn behind_pin(&self) -> Option<String> {
        let held = self
            .values
            .iter()
            .filter(|value| matches!(value.state, ValueState::Held(_)));
        let parts = held.filter_map(|value| value.part.as_deref());
        Some(parts.chain([self.dependent.as_deref()?]).collect())
    }

    /// Corrects the waiting sources, which are otherwise known only by their versions.
    pub fn correct(&self, waiting: &mut BTreeSet<SourceRef>) {
        let has_gone_on =
            |value: &Value| matches!(value.state, ValueState::Published | ValueState::OnItsWay);
        waiting.retain(|source| {
            let mut own = self
                .values
                .iter()
                .filter(|value| value.input.object() == Some(source))
                .peekable();
            own.peek().is_none() || !own.all(has_gone_on)
        });
        let stuck = self
            .values
            .iter()
            .filter(|value| value.part.is_some() && !has_gone_on(value));
        waiting.extend(stuck.filter_map(|value| value.input.object().cloned()));
    }

    /// The conditions of the stuck change. The progress of new values would hide that
    /// change, so these conditions replace the conditions of the values.
    #[must_use]
    pub fn conditions(&self, decided: ConditionSet, problems: Option<&Problems>) -> ConditionSet {
        use Reason::{Published, RolledBack, RolloutPaused, RolloutProgressing, RolloutStarved};
        if ![
            Published,
            RolledBack,
            RolloutPaused,
            RolloutProgressing,
            RolloutStarved,
        ]
        .contains(&decided.reason)
        {
            return decided;
        }
        let rejected = || Some(stalled(RolledBack, self.rollback.as_ref()?.reason.clone()));
        problems.map(invalid).or_else(rejected).unwrap_or(decided)
    }

    /// The notes of the status. The `shown` rollback gets no note, because the cause already
    /// describes it.
    #[must_use]
    pub fn notes(&self, head: &Head, shown: Option<i64>) -> Vec<String> {
        let values = || (self.values.iter()).filter(|value| !value.input.belongs_to_edit());
        let lacking = values().filter_map(|value| {
            let fate = match &value.state {
                ValueState::OnItsWay => "is being rolled out by itself".to_owned(),
                ValueState::Held(why) => format!("is held back from the pods: {why}"),
                ValueState::Rejected(rollback) if Some(rollback.revision) != shown => {
                    let reason = rollbacks::explain(head, rollback);
                    format!("was rolled back (revision {}): {reason}", rollback.revision)
                }
                ValueState::Undone => {
                    "was undone, and stays back until it is rewritten or the pin ends".to_owned()
                }
                ValueState::Bound => {
                    "was written together with the edit, and waits for it".to_owned()
                }
                ValueState::Published | ValueState::Rejected(_) | ValueState::Waiting => {
                    return None;
                }
            };
            Some(format!("the new value of {} {fate}", value.input.name()))
        });
        // Nearly every config has a Secret, so it is worth a note only after a rotation.
        let edited = head.changed_by.as_deref().and_then(SourceChange::object_in);
        let was_rotated = edited.is_some_and(|object| object.kind == SourceKind::Secret)
            && head.previous_hash.is_some()
            && head.restored.is_none();
        let current = values().filter(|value| {
            value.state == ValueState::Published && (value.input.is_independent || was_rotated)
        });
        let current: Vec<_> = current.map(|value| value.input.name()).collect();
        let current = (!current.is_empty()).then(|| {
            format!(
                "the published files have the current value of {}",
                name_list(current.iter().map(String::as_str))
            )
        });
        let unstored = self.unstored.as_ref().map(|why| {
            format!("new values of Secrets and independent sources wait for other changes, because the inputs cannot be stored: {why}")
        });
        lacking
            .take(MAX_NOTES)
            .chain(current)
            .chain(unstored)
            .collect()
    }
}
