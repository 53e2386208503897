//! The event that tells of a queue's dead letters.

use jiff::Timestamp;
use k8s_openapi::{
    api::{core::v1::ObjectReference, events::v1::Event},
    apimachinery::pkg::apis::meta::v1::MicroTime,
};
use kube::api::ObjectMeta;
use quorate_crds::QueueItemState;

use super::gc::ItemSummary;

/// The dead letters of a queue. A greater value has a dead letter that a lesser one lacks.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct DeadLetters {
    /// When the latest one was set aside, by the API server's clock.
    changed: Timestamp,
    count: usize,
    /// The sequence number of the latest one.
    sequence: i64,
}

impl DeadLetters {
    /// Returns the dead letters among these items, if there are any.
    pub(super) fn among<'a>(items: impl Iterator<Item = &'a ItemSummary> + Clone) -> Option<Self> {
        let dead = items.filter(|item| item.status.state == QueueItemState::Dead);
        let latest = dead
            .clone()
            .max_by_key(|item| (item.changed, item.sequence))?;
        Some(Self {
            changed: latest.changed,
            count: dead.count(),
            sequence: latest.sequence,
        })
    }

    /// Returns their event, which has the same name whichever operator makes it. It has no names or
    /// reasons of messages, since more people may read events than messages.
    pub(super) fn event(self, queue: ObjectReference, reporter: &str, now: Timestamp) -> Event {
        let Self {
            changed,
            count,
            sequence,
        } = self;
        let name = queue.name.as_deref().unwrap_or_default();
        let namespace = queue.namespace.as_deref().unwrap_or_default();
        let note = format!(
            "message number {sequence} has no attempts left, and is not delivered again (dead \
             letters: {count}): `kubectl quorate queue dead {name} -n {namespace}` shows why, and \
             `kubectl quorate queue redrive {name} -n {namespace}` delivers them again"
        );
        Event {
            metadata: ObjectMeta {
                name: Some(format!("{name}.dead-{}-{count}", changed.as_second())),
                namespace: queue.namespace.clone(),
                ..ObjectMeta::default()
            },
            type_: Some("Warning".to_owned()),
            reason: Some("DeadLetter".to_owned()),
            action: Some("SetAside".to_owned()),
            note: Some(note),
            event_time: Some(MicroTime(now)),
            reporting_controller: Some("quorate.io/operator".to_owned()),
            reporting_instance: Some(reporter.to_owned()),
            regarding: Some(queue),
            ..Event::default()
        }
    }
}
