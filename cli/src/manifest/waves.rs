//! Warns of a config that Argo CD would wait for before it applies the pods that can use it.

use quorate_crds::names::{SYNC_WAVE, sync_wave};
use quorate_resolve::yaml::Node;

use super::{
    objects::{Finding, Object},
    pods::{CONFIGS, Template, names},
};

const WAVE: &[&str] = &["metadata", "annotations", SYNC_WAVE];

fn wave(object: &Node) -> i32 {
    let (_, node, exists) = object.walk(WAVE);
    sync_wave(node.text().filter(|_| exists))
}

/// Returns a warning for each workload that reads the config in a later wave, unless a Job needs
/// the config before that.
pub(super) fn of(config: &Object, beside: &[&Template<'_>]) -> Vec<Finding> {
    let (name, own) = (config.reference.name.as_str(), wave(&config.node));
    let reads = |template: &&&Template<'_>| {
        names(template.annotation(CONFIGS)).any(|listed| listed == name)
            || template
                .mounted_heads()
                .iter()
                .any(|(_, head)| *head == name)
    };
    let kind = |template: &Template<'_>| template.owner.text(&["kind"]).to_owned();
    let readers = || beside.iter().filter(reads);
    let job_waves: Vec<_> = readers()
        .filter(|it| kind(it) == "Job")
        .map(|job| wave(&job.owner.node))
        .collect();
    let workloads = readers().filter(|it| !["Job", "CronJob"].contains(&kind(it).as_str()));
    let warning = |workload: &&Template<'_>| {
        let later = wave(&workload.owner.node);
        let is_needed_early = job_waves.iter().any(|job| (own..later).contains(job));
        let reason = format!(
            "it is in sync wave {own}, before {} {} in wave {later}, so the old pods try each change, and one that needs the new pods blocks its release: give the config the annotation {SYNC_WAVE}: \"{later}\"",
            kind(workload),
            workload.owner.text(&["metadata", "name"]),
        );
        (own < later && !is_needed_early).then(|| config.finding(config.node.walk(WAVE).0, reason))
    };
    workloads.filter_map(warning).collect()
}
