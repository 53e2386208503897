//! Computes what the status shows of outputs, restarts and pins.

use std::{cmp::Reverse, collections::BTreeSet};

use kube_core::ResourceExt;
use quorate_crds::{DistributedConfig, PinStatus, RestartState, names};

use super::outputs::Verdict;
use crate::{
    Reason,
    decide::delivery::pin::{MAX_WORKLOADS, workloads},
    observed::{Delivery, Log, TemplateKind, Templates, WorkloadsUnknown},
};

/// The types of the conditions about outputs and restarts.
pub(super) const CONDITIONS: [&str; 2] = ["OutputsWritten", "WorkloadsRestarted"];

/// The limit for pins in a status.
const MAX_PINS: usize = 256;

/// What is known of a config's outputs and workloads.
#[derive(Clone, Debug)]
pub struct DeliveryInputs {
    /// Outputs and restarts.
    pub delivery: Delivery,
    /// The objects whose pod templates concern the config.
    pub templates: Result<Templates, WorkloadsUnknown>,
    /// The revisions that are kept beyond the history limit.
    pub retained: BTreeSet<i64>,
    /// The protected workload and its generation, as an entry of `observedSources`.
    pub workload: Option<(String, String)>,
}

impl DeliveryInputs {
    /// Reason and message of each of [`CONDITIONS`], if the config needs it.
    pub(super) fn conditions(
        &self,
        config: &DistributedConfig,
        revision: i64,
    ) -> [Option<(Reason, String)>; 2] {
        // The condition can show only one message. The config's own restarts come first, unless
        // they are done, and then the protected workloads that read its outputs.
        let of_readers = Verdict::of(config, &self.delivery, revision).map(|of| of.condition());
        let all = self
            .of_restarts(config, revision)
            .into_iter()
            .chain(of_readers);
        [
            self.of_outputs(config, revision),
            all.min_by_key(|(reason, _)| *reason == Reason::Delivered),
        ]
    }

    fn of_outputs(&self, config: &DistributedConfig, revision: i64) -> Option<(Reason, String)> {
        let outputs = &self.delivery.outputs;
        let problems: Vec<String> = outputs
            .iter()
            .filter_map(|of| {
                Some(format!(
                    "{:?} {}: {}",
                    of.kind,
                    of.name,
                    of.message.as_ref()?
                ))
            })
            .collect();
        if !problems.is_empty() {
            Some((Reason::OutputFailed, problems.join("; ")))
        } else if !self.delivery.has_outputs_of(config, revision) {
            Some((
                Reason::OutputPending,
                format!("revision {revision} is being written"),
            ))
        } else if outputs.is_empty() {
            None
        } else {
            Some((
                Reason::Delivered,
                format!("all outputs have revision {revision}"),
            ))
        }
    }

    fn of_restarts(&self, config: &DistributedConfig, revision: i64) -> Option<(Reason, String)> {
        let (name, restarts) = (config.name_any(), &self.delivery.restarts);
        let is_protected = config.spec.workload.is_some();
        if restarts.is_empty() && (config.spec.restart.is_none() || is_protected) {
            return None;
        }
        let blocked = |message| Some((Reason::RestartBlocked, message));
        match &self.templates {
            _ if is_protected => {}
            Err(unknown) => return blocked(unknown.to_string()),
            Ok(_) if name.len() > names::MAX_PINNED_NAME => {
                let limit = names::MAX_PINNED_NAME;
                return blocked(format!(
                    "a pin needs a config whose name has at most {limit} characters"
                ));
            }
            Ok(all) if workloads(&name, &config.spec, all).len() > MAX_WORKLOADS => {
                return blocked(format!(
                    "only the first {MAX_WORKLOADS} workloads are restarted: split the config"
                ));
            }
            Ok(_) => {}
        }
        if let Some(message) = restarts.iter().find_map(|restart| restart.message.clone()) {
            return blocked(message);
        }
        let pending = if self.delivery.may_restart {
            "waits for the settle time"
        } else if self.delivery.checks.patience().is_some() {
            "waits for the checks of running pods"
        } else {
            "waits for the history, spec.access or an output, or the config is paused or rejected"
        };
        let unfinished = [
            (
                RestartState::Failed,
                Reason::RestartFailed,
                "was not available within progressDeadline",
            ),
            (
                RestartState::Restarting,
                Reason::Restarting,
                "is restarting",
            ),
            (RestartState::Pending, Reason::Restarting, pending),
            (
                RestartState::Paused,
                Reason::Restarting,
                "waits for a person, by its own strategy",
            ),
            (
                RestartState::Missing,
                Reason::RestartBlocked,
                "does not exist, has no pod template, or is not of the chart's workloads.kinds",
            ),
        ];
        let first = unfinished.into_iter().find_map(|(state, reason, text)| {
            let restart = restarts.iter().find(|restart| restart.state == state)?;
            Some((reason, format!("{} {text}", restart.workload)))
        });
        let held = restarts.iter().find(|restart| restart.outdated).map(|restart| {
            if is_protected {
                let message = format!("{} is back on an earlier template, with the ConfigMaps and Secrets of that time, whose passwords may be outdated: that holds until a source changes, or until the workload is restarted", restart.workload);
                return (Reason::RestartHeld, message);
            }
            let remedy = format!("set {}: \"{revision}\" in its pod template", names::pin(&name));
            let message = format!("{} is held on older content, since somebody changed its pin: {remedy}, or wait for the next revision", restart.workload);
            (Reason::RestartHeld, message)
        });
        first
            .or(held)
            .or_else(|| Some((Reason::Delivered, "no restart is due".to_owned())))
    }

    /// The versions of templates that pin a revision, newest first; `None` if they are not known.
    pub(super) fn pins(&self, config: &str, log: &Log) -> Option<Vec<PinStatus>> {
        let templates = self.templates.as_ref().ok()?;
        let mut pins: Vec<PinStatus> = templates
            .iter()
            .filter(|((kind, _), _)| !matches!(kind, TemplateKind::Workload(_)))
            .filter_map(|((kind, name), template)| {
                let revision = template.pin(config)?;
                Some(PinStatus {
                    template: format!("{kind:?}/{name}"),
                    revision,
                    pods: template.pods,
                    missing: !log.contains_key(&revision),
                })
            })
            .collect();
        pins.sort_by_key(|pin| (pin.missing, Reverse(pin.revision)));
        pins.truncate(MAX_PINS);
        Some(pins)
    }
}
