//! `allow`: lets the one change pass that the operator holds back.

use quorate_crds::names;

use super::{
    rollout_control::report,
    watch::{ConfigTarget, Goal},
};
use crate::{
    exit::{CliError, Result},
    format::short_hash,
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
    let denied = cluster
        .config(name)
        .await?
        .status
        .and_then(|status| status.denied);
    let denied = denied.ok_or_else(|| {
        CliError::not_found(format!(
            "DistributedConfig {}/{name} has no denied change; see its status",
            cluster.namespace
        ))
    })?;
    let (old, new) = denied.split_once("..").unwrap_or_default();
    let effect = format!(
        "the change from {} to {} is allowed",
        short_hash(old),
        short_hash(new)
    );
    let intent = Intent {
        revision: None,
        plan: Box::new(move |config| Ok(set_annotation(config, names::ALLOW, Some(&denied)))),
        effect: Box::new(move |_| effect.clone()),
    };
    let (_, change) = intent.apply(cluster, name).await?;
    report(target, change, Goal::Finished, FollowArgs::default()).await
}
