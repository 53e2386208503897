//! Holds a change that this version accepts, but that an [earlier one has refused](Refusals).

use quorate_crds::{DistributedConfig, RefusedSource, head::Head};
use quorate_judge::{
    decide::{Desired, facts::words::name_list},
    status::{Findings, Refusals},
};
use quorate_resolve::{Problems, change};

use super::hold::is_new;

/// Returns the desired content, unless it is a change that has these refused sources.
pub(super) fn screen<'r>(
    (config, head): (&DistributedConfig, Option<&Head>),
    refused: impl Iterator<Item = &'r RefusedSource>,
    desired: Result<Desired, Problems>,
    findings: &mut Findings,
) -> Result<Desired, Problems> {
    let refused: Vec<_> = refused.map(|of| of.source.as_str()).collect();
    let (Ok(new), Some(head), false) = (&desired, head, refused.is_empty()) else {
        return desired;
    };
    let name = change::name(&head.hash, &new.hash);
    if config.spec.pin.is_some() || !is_new(new, head) || change::is_allowed(config, &name) {
        return desired;
    }
    findings.denied = Some(name);
    if let Some(content) = &mut findings.sources {
        content.is_held = true;
    }
    let change = if refused.contains(&Refusals::name_of_edit(config).as_str()) {
        "this edit, so it waits for the next one".to_owned()
    } else {
        let names = name_list(refused.into_iter());
        format!("the change of {names}, so it waits until it is written again")
    };
    let reason = format!("an earlier version of Quorate has held {change}");
    Err(Problems(vec![change::denial(config, &reason)]))
}
