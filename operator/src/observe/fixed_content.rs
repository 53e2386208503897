//! Tells which content a pod has started on, if that was fixed when the pod was created. Pure.

use kube::{ResourceExt, api::ObjectMeta};
use quorate_crds::names;
use quorate_judge::{
    decide::{
        facts::{FixedContent, Runs},
        pods::plain,
    },
    observed::{HeadSnapshot, ObservedWorkload, Pod, health::Origin},
};

use super::pods::PodObject;
use crate::store::protections::Protection;

/// The origin of a pod, for the config with this pin annotation.
pub(super) fn origin(pod: &PodObject, pin: &str) -> Origin {
    let ObjectMeta {
        owner_references,
        creation_timestamp,
        ..
    } = &pod.metadata;
    let mut owners = owner_references.iter().flatten();
    let owner = owners.find(|owner| owner.controller == Some(true));
    let version = pod.labels().get("controller-revision-hash");
    let copies = pod.annotations().get(names::COPIES);
    let was_refused = copies.is_some_and(|suffix| suffix == names::COPIES_REFUSED);
    Origin {
        // The API server accepts any text as the uid of an owner.
        owner: owner.map_or_default(|of| format!("{:.36}", of.uid)),
        version: version.cloned().unwrap_or_default(),
        pin: pod
            .annotations()
            .get(pin)
            .and_then(|pin| names::pinned_revision(pin)),
        copies: copies
            .filter(|_| !was_refused)
            .map(|suffix| format!("{suffix:.16}")),
        was_refused,
        rotated_at: (pod.annotations().get(names::ROTATED_AT)).and_then(|time| time.parse().ok()),
        resource_version: pod
            .resource_version()
            .and_then(|version| version.parse().ok()),
        is_shut_off: pod.labels().contains_key(names::HALTED),
        created_at: creation_timestamp
            .as_ref()
            .map_or(0, |time| time.0.as_second()),
    }
}

/// What a pod with an origin runs. Returns `None` for one that plays no part.
pub(super) fn runs(pod: &Pod, snapshot: &HeadSnapshot, protection: &Protection) -> Option<Runs> {
    let origin = pod.health.origin.as_deref()?;
    let workload = protection.workload.as_deref();
    let version = workload.and_then(|workload| workload.version_of(origin));
    if origin.is_shut_off && version.is_some() {
        return (!pod.terminating).then_some(Runs::Nothing);
    }
    let mut content = of_origin(origin, snapshot, workload)?;
    // A pod from a backup has the content of its copies.
    let restored = || protection.restored.get(origin.copies.as_ref()?).cloned();
    content.hash = content.hash.or_else(restored);
    // A plain pod has what it has read. A version whose sources have other names, as from a
    // generator, does not read the present ones.
    if let Some((read, workload)) = protection.plain.reads.get(&pod.uid).zip(workload) {
        let renamed = version.filter(|version| {
            content.has_current_code && version.template.spec != workload.template.spec
        });
        content.hash = renamed
            .map_or(read.hash.as_ref(), |version| version.hash())
            .cloned();
    }
    Some(Runs::Fixed(content))
}

/// Returns `None` for a pod that a protected workload selects but does not own, and for one that
/// cannot become ready whatever its content.
pub(super) fn of_origin(
    origin: &Origin,
    snapshot: &HeadSnapshot,
    workload: Option<&ObservedWorkload>,
) -> Option<FixedContent> {
    let head = snapshot.head();
    let Some(workload) = workload else {
        let published = head.filter(|head| Some(head.revision) == origin.pin);
        let archived = || Some(&snapshot.log.get(&origin.pin?)?.hash);
        return Some(FixedContent {
            hash: published.map(|head| &head.hash).or_else(archived).cloned(),
            is_current: true,
            has_current_code: true,
        });
    };
    let version = workload
        .version_of(origin)
        .filter(|_| !origin.is_shut_off)?;
    let rollback = head.and_then(|head| head.rollout_state.rolled_back.as_ref());
    let precedes_rollback = rollback.is_none_or(|last| origin.created_at < last.at.as_second());
    let hash = match &origin.copies {
        // A pod from a backup has the copies of a version that is gone.
        Some(suffix) => version.hash().filter(|_| *suffix == version.suffix()),
        None => plain::mirrored(origin.created_at, head).or_else(|| {
            version
                .hash()
                .filter(|_| origin.was_refused && precedes_rollback)
        }),
    };
    Some(FixedContent {
        hash: hash.cloned(),
        is_current: version.template == workload.template,
        has_current_code: version.template.code == workload.template.code,
    })
}
