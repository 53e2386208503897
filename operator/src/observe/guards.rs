//! Finds what the protected Deployments that read a config make of their releases.

use std::collections::BTreeMap;

use quorate_judge::{
    Key,
    decide::delivery::halt,
    observed::{HeadSnapshot, protections::Guard},
};

use crate::store::Store;

/// The guards of the Deployments that can stay at their first new pods, by their names.
pub(super) fn of(store: &Store, config: &Key) -> BTreeMap<String, Guard> {
    let guard = |protector: Key| {
        let workload = store.protections.get(&protector).workload;
        let workload = workload.filter(|workload| workload.can_halt())?;
        let snapshot = store.head(&protector).1;
        let head = snapshot.as_ref().and_then(HeadSnapshot::head);
        let failure = head.and_then(|head| halt::of_template(head, &workload.template.digest()));
        let waits = workload.wait.is_some_and(|wait| wait.seconds > 0);
        let guard = match failure {
            Some(failure) => Guard::Halted(Box::new(failure.clone())),
            None if waits && !workload.state.is_uniform => Guard::Judging,
            None => Guard::Idle,
        };
        Some((workload.reference.name.clone(), guard))
    };
    let protectors = store.protections.readers_of(config).into_iter();
    protectors.filter_map(guard).collect()
}
