//! What passes from `defaults` through `web` to `production`, and what a rotation brings along.

use std::{collections::BTreeSet, time::Duration};

use quorate_crds::{ReturnReason, head::Head, names};
use quorate_testing::{history::Check, require};

use super::{heads, values};
use crate::trace::Trace;

pub const CHECKS: &[Check<Trace>] = &[
    ("published-only", published_only),
    ("passed-only", passed_only),
    ("rejected-edit-stays", rejected_edit_stays),
    ("true-users", true_users),
    ("valid-only", heads::valid_only),
    ("secrets-stay", heads::secrets_stay),
];

fn heads_of<'a>(trace: &'a Trace, config: &str) -> impl Iterator<Item = (Duration, &'a Head)> {
    let name = names::head_name(config);
    let writes = trace.of("Secret").filter(move |write| write.name() == name);
    writes.filter_map(|write| Some((write.at, write.content.as_ref()?)))
}

/// Whether a config had published these defaults by then.
fn had(trace: &Trace, config: &str, defaults: &Head, at: Duration) -> bool {
    let wanted = &values(defaults)["defaults"];
    heads_of(trace, config).any(|(since, head)| since <= at && values(head)["defaults"] == *wanted)
}

fn published_only(trace: &Trace) -> Result<(), String> {
    for (at, head) in trace.heads() {
        require!(
            had(trace, "defaults", head, at),
            "at {at:?}: {}",
            values(head)
        );
    }
    Ok(())
}

/// All pods of `web` reject what is not good.
fn passed_only(trace: &Trace) -> Result<(), String> {
    for (at, head) in heads_of(trace, "production") {
        require!(
            values(head)["quality"] == "good",
            "at {at:?}: {}",
            values(head)
        );
    }
    Ok(())
}

/// No later revision or candidate has a bad edit that was taken back.
fn rejected_edit_stays(trace: &Trace) -> Result<(), String> {
    let rollbacks = trace
        .heads()
        .filter_map(|(_, head)| head.rollout_state.rolled_back.as_ref());
    let rollbacks: BTreeSet<_> = rollbacks.map(|last| (last.revision, &last.hash)).collect();
    for (revision, hash) in rollbacks {
        let rejected = trace.values(hash);
        // Defaults that a pin brings back are a new change.
        let alike = heads_of(trace, "defaults")
            .filter(|(_, head)| values(head)["defaults"] == rejected["defaults"]);
        let is_unique = alike
            .map(|(_, head)| head.revision)
            .collect::<BTreeSet<_>>()
            .len()
            == 1;
        // An edit gets another try if a value may have been to blame.
        let mut records = trace
            .heads()
            .flat_map(|(_, head)| &head.rollout_state.health.rejections);
        let is_doubted = records.any(|content| {
            let is_about_it =
                content.rollback.revision == revision || content.rollback.hash == *hash;
            is_about_it
                && content
                    .last_try
                    .is_some_and(|last| last.reason == ReturnReason::Changed)
        });
        if rejected["badEdit"] != true || !is_unique || is_doubted {
            continue;
        }
        let own = trace
            .of("Secret")
            .filter(|write| write.name().starts_with("web."));
        for later in own
            .filter_map(|write| write.content.as_ref())
            .filter(|head| head.revision > revision)
        {
            let has_it = ["spec", "defaults"]
                .iter()
                .all(|layer| values(later)[layer] == rejected[layer]);
            require!(
                !has_it,
                "revision {} has the edit of {revision}",
                later.revision
            );
        }
    }
    Ok(())
}

/// No user counts as updated before it has published the defaults.
fn true_users(trace: &Trace) -> Result<(), String> {
    for write in trace
        .named("DistributedConfig", "defaults")
        .filter(|write| write.is_by_operator())
    {
        let (status, at) = (&write.after["status"], write.at);
        let users = status["account"]["users"]["names"]
            .as_array()
            .into_iter()
            .flatten();
        for user in users.filter(|user| user["state"] == "Updated") {
            let shown =
                heads_of(trace, "defaults").find(|(_, head)| status["revision"] == head.revision);
            let name = user["name"].as_str().unwrap();
            require!(
                shown.is_some_and(|(_, head)| had(trace, name, head, at)),
                "at {at:?}: {status}"
            );
        }
    }
    Ok(())
}
