//! The buttons. A command is offered if it would change the config, and the user may run it.

use k8s_openapi::api::authorization::v1::ResourceAttributes;
use quorate_client::ApiError;
use quorate_crds::{DistributedConfig, Phase, WorkloadAction, head::hex, names};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::{
    account::{Subject, written},
    cluster::{Cluster, call},
    commands::{
        allow::allow_intent,
        check::rights::is_allowed,
        diff,
        rollback::{pin_intent, risks, target_revision, undo_intent, unpin_intent},
        rollout_control::{
            ControlAction, control_intent, pause_intent, resume_intent, second_try_intent,
        },
    },
    difference::{FileChange, FileDiff},
    exit::{CliError, Result},
    goal::baking_revision,
    intent::Intent,
    options::Side,
    patch::{PatchPlan, patch_config},
    revision_store::{HeadAnnotations, head_annotations},
};

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
enum Action {
    Resume,
    Promote,
    ForcePromote,
    Retry,
    Unpin,
    Pause,
    Abort,
    Undo,
    Allow,
    Rollback,
}

impl Action {
    const ALL: [Self; 10] = [
        Self::Resume,
        Self::Promote,
        Self::ForcePromote,
        Self::Retry,
        Self::Unpin,
        Self::Pause,
        Self::Abort,
        Self::Undo,
        Self::Allow,
        Self::Rollback,
    ];

    fn intent(
        self,
        config: &DistributedConfig,
        head: &HeadAnnotations,
        to: Option<i64>,
    ) -> Result<Intent> {
        match self {
            Self::Resume => Ok(resume_intent(config)),
            Self::Promote => control_intent(config, ControlAction::Promote),
            Self::ForcePromote => control_intent(config, ControlAction::ForcePromote),
            Self::Retry => second_try_intent(config, head),
            Self::Unpin => Ok(unpin_intent()),
            Self::Pause => Ok(pause_intent()),
            Self::Abort => control_intent(config, ControlAction::Abort),
            Self::Undo if config.status.as_ref().and_then(baking_revision).is_some() => {
                control_intent(config, ControlAction::Abort)
            }
            Self::Undo => undo_intent(config),
            Self::Allow => allow_intent(config),
            Self::Rollback => pin_intent(config, to),
        }
    }

    /// The account lists what fits its state. Only a config has steps to pause or to skip.
    fn fits(self, config: &DistributedConfig, subject: Option<&Subject>) -> bool {
        let Some(subject) = subject else {
            return !matches!(self, Self::Undo | Self::Allow);
        };
        let is_config = subject.workload.is_none();
        let is_tried = is_config && subject.offers(WorkloadAction::Promote);
        let phase = config.status.as_ref().and_then(|status| status.phase);
        let has_candidate =
            (config.status.as_ref()).is_some_and(|status| status.candidate.is_some());
        match self {
            Self::Retry => subject.offers(WorkloadAction::Retry),
            Self::ForcePromote => subject.offers(WorkloadAction::Promote),
            Self::Undo => subject.offers(WorkloadAction::Undo) && !is_tried,
            Self::Abort => subject.offers(WorkloadAction::Halt) || is_tried,
            Self::Allow => subject.offers(WorkloadAction::Allow),
            Self::Unpin => subject.offers(WorkloadAction::Unpin),
            Self::Resume => is_config,
            Self::Promote => is_tried,
            Self::Pause => is_tried && has_candidate && phase != Some(Phase::Paused),
            // Each revision of the history has a button of its own.
            Self::Rollback => false,
        }
    }
}

/// The user's rights on one config. They only hide buttons: the API server decides on each change.
#[derive(Clone, Copy, Default, Serialize)]
#[serde(rename_all = "camelCase")]
#[allow(clippy::struct_excessive_bools, reason = "independent rights")]
pub struct Rights {
    patch: bool,
    /// Whether the user may patch the protected workload, or there is none.
    #[serde(skip)]
    patch_workload: bool,
    resume: bool,
    pub get_head: bool,
}

impl Rights {
    pub async fn review(
        cluster: &Cluster,
        config: &DistributedConfig,
    ) -> std::result::Result<Self, ApiError> {
        let may = |verb: &str, (group, resource, name): (&str, &str, &str)| {
            let attributes = ResourceAttributes {
                namespace: Some(cluster.namespace.clone()),
                group: Some(group.into()),
                resource: Some(resource.into()),
                name: Some(name.into()),
                verb: Some(verb.into()),
                ..ResourceAttributes::default()
            };
            call(
                "review access",
                Box::pin(is_allowed(cluster, attributes, None)),
            )
        };
        let patch_workload = match &config.spec.workload {
            Some(workload) => {
                let resource = format!("{:?}s", workload.reference().kind).to_lowercase();
                may("patch", ("apps", &resource, &workload.reference().name)).await?
            }
            None => true,
        };
        let name = config.metadata.name.as_deref().unwrap_or_default();
        let (config, head) = (
            ("quorate.io", "distributedconfigs", name),
            names::head_name(name),
        );
        let (patch, resume, get_head) = tokio::try_join!(
            may("patch", config),
            may("resume", config),
            may("get", ("", "secrets", &head)),
        )?;
        Ok(Self {
            patch,
            patch_workload,
            resume,
            get_head,
        })
    }

    /// Follows RBAC, and the chart's policies `pauses`, `references` and `commands`.
    fn allow(self, config: &DistributedConfig, patch: &Value) -> bool {
        let mut steps = config
            .spec
            .rollout
            .iter()
            .flat_map(|rollout| &rollout.steps);
        let advances = [names::RESUME, names::PROMOTE, names::FORCE_PROMOTE]
            .iter()
            .any(|command| patch["metadata"]["annotations"][command].is_string());
        let pins = patch["spec"]["pin"].is_object();
        let undoes = patch["metadata"]["annotations"][names::UNDO].is_string();
        let approves = (advances || pins || undoes) && steps.any(|step| step.pause.is_some());
        let may_steer = self.patch_workload || (advances && self.resume);
        self.patch && may_steer && (self.resume || !approves) && (self.get_head || !pins)
    }
}

/// A button.
#[derive(Serialize)]
pub struct Offer {
    request: Confirmed,
    revision: Option<i64>,
    effect: String,
}

/// The request that a button sends after its confirmation.
#[derive(Serialize, Deserialize)]
pub struct Confirmed {
    action: Action,
    /// The `--to` of a rollback.
    #[serde(skip_serializing_if = "Option::is_none")]
    to: Option<i64>,
    fingerprint: String,
}

impl Confirmed {
    /// Whether the action decides on the change that was written last.
    pub const fn is_about_last_change(&self) -> bool {
        !matches!(self.action, Action::Rollback | Action::Pause)
    }
}

pub fn offers(config: &DistributedConfig, head: &HeadAnnotations, rights: Rights) -> Vec<Offer> {
    let earlier = config.status.iter().flat_map(|status| {
        status
            .history
            .iter()
            .filter(|entry| Some(&entry.hash) != status.hash.as_ref())
    });
    let rollbacks = earlier.map(|entry| (Action::Rollback, Some(entry.revision)));
    let offer = |(action, to): (Action, Option<i64>)| {
        let intent = action.intent(config, head, to).ok()?;
        let PatchPlan::Merge(patch) = (intent.plan)(config).ok()? else {
            return None;
        };
        rights.allow(config, &patch).then(|| Offer {
            request: Confirmed {
                action,
                to,
                fingerprint: fingerprint(config, &patch),
            },
            revision: intent.revision,
            effect: (intent.effect)(config),
        })
    };
    let subject = Subject::of(config);
    let fitting = Action::ALL
        .into_iter()
        .filter(|action| action.fits(config, subject.as_ref()));
    let all = fitting.map(|action| (action, None));
    all.chain(rollbacks).filter_map(offer).collect()
}

/// Identifies what a person confirms: this patch of this config, with these revisions. A dialog may
/// stay open for hours.
fn fingerprint(config: &DistributedConfig, patch: &Value) -> String {
    let revisions = config.status.as_ref().map(|status| {
        (
            status.revision,
            status
                .candidate
                .as_ref()
                .map(|candidate| candidate.revision),
        )
    });
    // Unpinning delivers whatever the sources have, and the dialog has shown one version of them.
    let unpins = patch.pointer("/spec/pin").is_some_and(Value::is_null);
    let status = config.status.as_ref().filter(|_| unpins);
    let sources = status.map(|status| (config.metadata.generation, &status.observed_sources));
    hex(&Sha256::digest(
        json!([config.metadata.uid, revisions, sources, patch]).to_string(),
    ))
}

/// The warnings that the action's command prints.
pub async fn warnings(cluster: &Cluster, name: &str, request: &Confirmed) -> Result<Vec<String>> {
    let config = cluster.config(name).await?;
    let verb = match request.action {
        Action::Rollback => "unpin",
        Action::Undo if config.spec.workload.is_none() => "retry",
        _ => return Ok(Vec::new()),
    };
    Ok(match target_revision(&config, request.to) {
        Ok(revision) => risks(cluster, &config, revision, verb).await,
        Err(_) => Vec::new(),
    })
}

/// The files that an action would change, in the pods that it concerns.
pub async fn preview(cluster: &Cluster, name: &str, request: &Confirmed) -> Result<Vec<FileDiff>> {
    use Action::{
        Abort, Allow, ForcePromote, Pause, Promote, Resume, Retry, Rollback, Undo, Unpin,
    };
    let config = cluster.config(name).await?;
    let head = head_annotations(cluster, name).await?.unwrap_or_default();
    let state = &head.rollout_state;
    let (has_candidate, is_baking) = (state.rollout.is_some(), state.baking_since.is_some());
    let (current, good) = (
        Some(Side::Current),
        head.last_good_revision.map(Side::Revision),
    );
    let is_workload = config.spec.workload.is_some();
    let (from, to) = match request.action {
        Allow | Retry | Unpin => return written::difference(cluster, &config).await,
        Resume | Promote | ForcePromote if has_candidate => (current, Some(Side::Candidate)),
        // No pod has the files of a vote.
        Abort
            if state
                .rollout
                .as_ref()
                .is_some_and(|active| active.mode.step().is_none()) =>
        {
            (None, None)
        }
        Abort if has_candidate => (Some(Side::Candidate), current),
        ForcePromote if is_workload => (good, current),
        Abort if !is_workload => (current, good),
        Undo if is_baking => (current, good),
        Undo | Rollback => {
            let target = request.action.intent(&config, &head, request.to)?.revision;
            (current, target.map(Side::Revision))
        }
        Pause | Resume | Promote | ForcePromote | Abort => (None, None),
    };
    let Some((from, to)) = from.zip(to) else {
        return Ok(Vec::new());
    };
    let mut files = diff::between(cluster, &config, from, to).await?.files;
    files.retain(|file| file.change != FileChange::Unchanged);
    Ok(files)
}

/// Makes the change if it is still the confirmed one, and returns its effect.
pub async fn apply(cluster: &Cluster, name: &str, confirmed: &Confirmed) -> Result<String> {
    let config = cluster.config(name).await?;
    let head = match confirmed.action {
        Action::Retry => head_annotations(cluster, name).await?.unwrap_or_default(),
        _ => HeadAnnotations::default(),
    };
    let too_late = || {
        CliError::failed(
            "this confirmation came too late, and nothing was done: the state has changed meanwhile; check it, then try again",
        )
    };
    // The action was offered, so only a later change can have made it impossible or needless.
    let action = confirmed.action;
    let intent = (action.intent(&config, &head, confirmed.to)).map_err(|_| too_late())?;
    let plan = |config: &DistributedConfig| match (intent.plan)(config) {
        Ok(PatchPlan::Merge(patch))
            if fingerprint(config, &patch) == confirmed.fingerprint
                && (action == Action::Rollback
                    || action.fits(config, Subject::of(config).as_ref())) =>
        {
            Ok(PatchPlan::Merge(patch))
        }
        _ => Err(too_late()),
    };
    let (config, _) = patch_config(cluster, name, plan).await?;
    Ok((intent.effect)(&config))
}
