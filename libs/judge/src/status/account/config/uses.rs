//! Says what a config has made of the files that it reads from other configs. The status of each of
//! those configs counts the result.

use quorate_crds::{ConfigRef, Layer, UsedFile, UserState, WorkloadState as State};
use quorate_resolve::{config_reference, shared::SharedRef};

use super::{About, Facts, Reading, readers::Readers};
use crate::{
    Key,
    decide::{
        facts::{shared_digest, words::name_list},
        rollout::passed,
    },
    observed::key_of,
    status::ValueState,
};

fn references<'a>(facts: &'a Facts<'_>) -> impl Iterator<Item = (&'a Layer, SharedRef)> {
    let layers = facts.config.spec.layers.iter();
    layers.filter_map(|layer| {
        Some((
            layer,
            SharedRef::of(facts.config, layer.config_ref.as_ref()?)?,
        ))
    })
}

/// Whether the other config has a newer file on trial.
fn is_behind(facts: &Facts<'_>, reference: &SharedRef) -> bool {
    let sources = &facts.written.sources;
    let read = sources
        .content
        .shared
        .get(reference)
        .and_then(|file| file.as_ref().ok());
    sources
        .publications
        .get(&reference.config)
        .is_some_and(|published| {
            let newest = published.content.head.bundle.files.get(&reference.file);
            reference.waits
                && published.content.is_on_trial()
                && newest.map(|file| file.bytes.as_slice()) != read.map(|file| file.text.as_bytes())
        })
}

/// The first config that has yet to publish its file, or to finish a trial that this config awaits.
pub(super) fn first_awaited(facts: &Facts<'_>) -> Option<Key> {
    let sources = &facts.written.sources;
    let is_awaited = |target: &&ConfigRef| match SharedRef::of(facts.config, target) {
        Some(file) => {
            let published = sources.publications.get(&file.config);
            let is_read = sources.content.shared.get(&file).is_some_and(Result::is_ok);
            !is_read || (file.waits && published.is_some_and(|of| of.content.is_on_trial()))
        }
        None => target.wait_for_rollout,
    };
    let target = facts.config.spec.config_refs().find(is_awaited)?;
    Some(key_of(&config_reference(facts.config, target)))
}

/// The note about files that are still on trial in another config.
pub(super) fn awaited(facts: &Facts<'_>) -> Option<String> {
    let behind = references(facts).filter(|(layer, reference)| {
        is_behind(facts, reference) && !facts.findings.bypassed.contains(&layer.name)
    });
    let names: Vec<_> = behind
        .map(|(_, reference)| key_of(&reference.config).to_string())
        .collect();
    (!names.is_empty()).then(|| {
        format!(
            "a change of {} follows when it has passed its trial there",
            name_list(names.iter().map(String::as_str))
        )
    })
}

pub(super) fn files(facts: &Facts<'_>, reading: &Reading, readers: &Readers<'_>) -> Vec<UsedFile> {
    let (spec, sources, revision) = (
        &facts.config.spec,
        &facts.written.sources,
        facts.snapshot.published(),
    );
    let is_failing = reading.state == State::Failing;
    let describe = |(layer, reference): (&Layer, SharedRef)| {
        let value = facts
            .independence()
            .and_then(|found| found.of_layer(&layer.name));
        let is_published = facts.is_published() || value == Some(&ValueState::Published);
        let works = is_published && !facts.is_baking() && !is_failing && readers.are_up_to_date();
        let present = shared_digest(sources, &reference);
        let (digest, since) = match last_working(facts, layer) {
            Some(last) if last.digest == present || !works => (last.digest.clone(), last.since),
            _ if works => (present.clone(), revision),
            _ => (None, None),
        };
        let has_it = digest.is_some() && digest == present;
        let fails_with_it = is_published
            && is_failing
            && (reading.about == About::Current || facts.head().is_some_and(passed::is_open))
            && (!has_it || since == revision);
        let is_stopped = spec.pin.is_some() || spec.suspend;
        let is_refused = !is_published
            && reading.state.needs_person()
            && !is_stopped
            && value != Some(&ValueState::OnItsWay);
        let state = if is_behind(facts, &reference) {
            UserState::Waiting
        } else if fails_with_it || is_refused && !has_it {
            UserState::Rejected
        } else if has_it && !is_failing {
            UserState::Updated
        } else {
            UserState::Waiting
        };
        Some(UsedFile {
            layer: layer.name.clone(),
            revision: sources
                .publications
                .get(&reference.config)?
                .content
                .head
                .revision,
            state,
            digest,
            since,
            bypassed: (facts.findings.bypassed.contains(&layer.name)).then_some(true),
        })
    };
    references(facts).filter_map(describe).collect()
}

/// The last file of a layer that the pods have worked with, unless they were rolled back to an
/// earlier revision since.
fn last_working<'a>(facts: &Facts<'a>, layer: &Layer) -> Option<&'a UsedFile> {
    let last = facts
        .previous?
        .uses
        .iter()
        .find(|file| file.layer == layer.name)?;
    let since = last.since?;
    let mut later = facts.snapshot.log.range(since + 1..);
    later
        .all(|(_, entry)| entry.restored.is_none_or(|source| source >= since))
        .then_some(last)
}
