//! `allow`: lets the one change pass that the operator holds back.

use quorate_crds::{DistributedConfig, WorkloadAction, names};

use super::{
    rollout_control::{describe_config, report},
    watch::ConfigTarget,
};
use crate::{
    account::commands,
    exit::{CliError, Result},
    format::short_hash,
    goal::Goal,
    intent::Intent,
    options::FollowArgs,
    patch::set_annotation,
};

/// Runs the command.
///
/// # Errors
/// Fails when no change is denied.
pub async fn run(target: ConfigTarget<'_>) -> Result {
    let ConfigTarget { cluster, name, .. } = target;
    let intent = allow_intent(&cluster.config(name).await?)?;
    let (_, change) = intent.apply(cluster, name).await?;
    report(target, change, Goal::Finished, FollowArgs::default()).await
}

pub(super) fn allow_intent(seen: &DistributedConfig) -> Result<Intent> {
    let denied = seen
        .status
        .as_ref()
        .and_then(|status| status.denied.clone());
    let denied = denied.ok_or_else(|| {
        let config = describe_config(seen);
        let error = CliError::not_found(format!("{config} has no denied change; see its status"));
        commands::refusal(seen, "no change waits to be allowed", error)
    })?;
    let (old, new) = denied.split_once("..").unwrap_or_default();
    let effect = format!(
        "the change from {} to {} is allowed",
        short_hash(old),
        short_hash(new)
    );
    let effect = commands::effect(seen, WorkloadAction::Allow, effect);
    Ok(Intent {
        revision: None,
        plan: Box::new(move |config| Ok(set_annotation(config, names::ALLOW, Some(&denied)))),
        effect: Box::new(move |_| effect.clone()),
    })
}
