//! Changes to a config: read it, decide, patch exactly the version that was read, retry on a
//! conflict.

use kube::{
    ResourceExt,
    api::{Patch, PatchParams},
};
use quorate_crds::DistributedConfig;
use serde_json::{Value, json};

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Result},
};

/// Attempts before a change fails, whether by conflicts or by lost responses.
const MAX_ATTEMPTS: usize = 8;
/// The field manager of the objects that the plugin creates or rewrites, which Git may take over.
pub const FIELD_MANAGER: &str = "kubectl-quorate";

/// Returns the parameters of a patch that must outlast a sync, such as a pause. Flux undoes the
/// changes of every field manager whose name begins with `kubectl`.
#[must_use]
pub fn command_params() -> PatchParams {
    PatchParams {
        field_manager: Some(quorate_crds::names::PLUGIN_MANAGER.into()),
        ..PatchParams::default()
    }
}

/// The change to a config that was read.
#[derive(Clone, Debug, PartialEq)]
pub enum PatchPlan {
    /// The config is as requested already.
    NoOp,
    /// A JSON merge patch (RFC 7396).
    Merge(Value),
}

/// Patches a config as `plan` decides. Calls `plan` again whenever the config has changed since it
/// was read, so that nothing is changed that the user has not seen. Returns the resulting config,
/// and whether anything was written.
///
/// # Errors
/// Fails when `plan` returns an error, when the config is deleted meanwhile, or when the API server
/// fails.
pub async fn patch_config(
    cluster: &Cluster,
    name: &str,
    plan: impl Fn(&DistributedConfig) -> Result<PatchPlan>,
) -> Result<(DistributedConfig, bool)> {
    let what = format!("DistributedConfig {}/{name}", cluster.namespace);
    let (mut uid, mut written) = (None, false);
    let mut unknown = None;
    for _ in 0..MAX_ATTEMPTS {
        let config = cluster.config(name).await?;
        if *uid.get_or_insert_with(|| config.uid()) != config.uid() {
            return Err(CliError::new(format!(
                "{what} was deleted and created again meanwhile; check the new one first"
            )));
        }
        let PatchPlan::Merge(merge) = plan(&config)? else {
            return Ok((config, written));
        };
        let params = command_params();
        let patch = Patch::Merge(with_preconditions(merge, &config));
        match call(
            &format!("patch {what}"),
            cluster.configs().patch(name, &params, &patch),
        )
        .await
        {
            Ok(config) => return Ok((config, true)),
            // A conflict: somebody else has written, or an earlier attempt without a response has
            // succeeded. Reading again shows which.
            Err(error) if error.code() == Some(409) => {}
            Err(error) if error.code().is_none() || error.code() >= Some(500) => {
                written = true;
                unknown = Some(error);
            }
            Err(error) => return Err(error.into()),
        }
    }
    Err(unknown.map_or_else(
        || {
            CliError::new(format!(
                "{what} is changed by others all the time; nothing was changed, try again"
            ))
        },
        |error| CliError::new(format!("{error}; whether the change was made is unknown")),
    ))
}

/// Adds the preconditions that restrict a patch to the version that was read.
fn with_preconditions(mut merge: Value, config: &DistributedConfig) -> Value {
    merge["metadata"]["uid"] = config.uid().into();
    merge["metadata"]["resourceVersion"] = config.resource_version().into();
    merge
}

/// Plans to set an annotation, or to remove it when `value` is `None`.
#[must_use]
pub fn set_annotation(
    config: &DistributedConfig,
    annotation: &str,
    value: Option<&str>,
) -> PatchPlan {
    if config.annotations().get(annotation).map(String::as_str) == value {
        return PatchPlan::NoOp;
    }
    PatchPlan::Merge(json!({"metadata": {"annotations": {annotation: value}}}))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::{config, config_with};

    #[test]
    fn a_patch_names_the_object_it_is_for() {
        let PatchPlan::Merge(merge) = set_annotation(&config(), "quorate.io/abort", Some("4"))
        else {
            panic!("no patch")
        };
        assert_eq!(
            with_preconditions(merge, &config()),
            json!({"metadata": {"annotations": {"quorate.io/abort": "4"}, "uid": "u1", "resourceVersion": "10"}})
        );
    }

    #[test]
    fn an_annotation_that_is_set_is_not_written() {
        let paused = config_with(&|c| {
            c.metadata.annotations =
                Some([("quorate.io/paused".to_owned(), "true".to_owned())].into());
        });
        assert_eq!(
            set_annotation(&paused, "quorate.io/paused", Some("true")),
            PatchPlan::NoOp
        );
        assert_eq!(
            set_annotation(&config(), "quorate.io/paused", None),
            PatchPlan::NoOp
        );
        let removal =
            PatchPlan::Merge(json!({"metadata": {"annotations": {"quorate.io/paused": null}}}));
        assert_eq!(set_annotation(&paused, "quorate.io/paused", None), removal);
    }
}
