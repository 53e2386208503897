//! Says which values were written together with an edit, or with each other.
//!
//! A new password may belong to a new host, and must then not be sent to the old one. Nothing but
//! the time of the writes shows that, so the test is that of protected workloads.

use std::{collections::BTreeMap, time::Duration};

use jiff::Timestamp;
use quorate_crds::{DistributedConfig, names};
use quorate_resolve::{
    SourceRef,
    inputs::{Input, Parts},
};

use crate::{
    Key,
    decide::facts::Times,
    observed::{SourceChange, SourceSnapshot, config_ref},
};

/// When the sources were last written, by the API server's clock.
#[derive(Clone, Debug, Default)]
pub struct Writes {
    /// The writes of the objects in which the edit differs from the published one.
    edit: Vec<Timestamp>,
    /// The write of each value, by its name.
    values: BTreeMap<String, Timestamp>,
}

impl Writes {
    /// Reads them from the sources, whose parts are `written`.
    #[must_use]
    pub fn of(
        config: &DistributedConfig,
        sources: &SourceSnapshot,
        published: &Parts,
        written: &Parts,
    ) -> Self {
        let own = config_ref(&Key::of(config));
        let time = |object: &SourceRef| {
            if *object != own {
                return Some(sources.last_write(object)?.at);
            }
            // A command such as `undo` writes the config too, but none of its layers or files.
            let change = SourceChange::of(config, "DistributedConfig")?;
            (change.manager != names::PLUGIN_MANAGER).then_some(change.at)
        };
        let edited = (written.objects.iter())
            .filter(|(object, digest)| published.objects.get(*object) != Some(*digest));
        let inputs = Input::all(config);
        let values = inputs.iter().filter(|input| !input.belongs_to_edit());
        Self {
            edit: edited.filter_map(|(object, _)| time(object)).collect(),
            values: values
                .filter_map(|input| Some((input.name(), time(input.object()?)?)))
                .collect(),
        }
    }

    pub(super) fn is_with_edit(&self, name: &str) -> bool {
        let own = self.values.get(name);
        own.is_some_and(|own| self.edit.iter().any(|edit| are_close(*own, *edit)))
    }

    pub(super) fn are_together(&self, one: &str, other: &str) -> bool {
        let times = self.values.get(one).zip(self.values.get(other));
        one == other || times.is_some_and(|(one, other)| are_close(*one, *other))
    }

    /// How long an edit may still be written together with this value. Helm writes a Secret before
    /// a ConfigMap, so the correction of an edit that is stuck may be about to follow.
    pub(super) fn time_left(&self, name: &str, now: Timestamp) -> Option<Duration> {
        let own = self.values.get(name).filter(|own| are_close(**own, now))?;
        let left = own.as_second() + Times::NEXT_RELEASE_STEP - now.as_second();
        Some(Duration::from_secs(left.max(1).cast_unsigned()))
    }
}

fn are_close(one: Timestamp, other: Timestamp) -> bool {
    one.duration_since(other).as_secs().abs() < Times::NEXT_RELEASE_STEP
}
