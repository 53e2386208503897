//! Decides what people are told outside the cluster: rollbacks, held changes and recoveries.
//!
//! Each notice stems from one write that only one operator can make, so no notice is sent twice.
//! The output of checks and hooks is left out, because a chat has other readers than the status.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Condition;
use quorate_crds::{
    Account, DistributedConfig, DistributedConfigStatus, ReturnReason, RollbackCause, WorkloadRef,
};
use serde::Serialize;

use super::account::{Told, occasion, taken_back};
use crate::{Key, Reason, observed::HeadSnapshot};

/// The most characters of a notice's message.
const MAX_CHARACTERS: usize = 600;

/// What a webhook hears.
#[derive(Clone, Debug, PartialEq, Eq, Serialize)]
pub struct Notice {
    /// The sentence that chat tools show, with the entities that Slack expects.
    pub text: String,
    /// The same for tools that know no entities.
    #[serde(skip)]
    pub plain_text: String,
    /// `RolledBack`, `Held` or `Recovered`.
    pub event: &'static str,
    /// The config's namespace.
    pub namespace: String,
    /// The config's name.
    pub config: String,
    /// The workload that it protects.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub workload: Option<WorkloadRef>,
}

impl Notice {
    /// If `message` may quote a program, `without_output` is sent in its place.
    #[must_use]
    pub fn new(
        config: &DistributedConfig,
        event: &'static str,
        message: &str,
        without_output: Option<&str>,
    ) -> Self {
        let (key, workload) = (Key::of(config), config.spec.workload.as_ref());
        let subject = workload.map_or_else(
            || key.to_string(),
            |workload| format!("{:?} {}/{}", workload.kind, key.namespace, workload.name),
        );
        let permitted = without_output.unwrap_or(message);
        let mut shown: String = permitted.chars().take(MAX_CHARACTERS).collect();
        if shown != message {
            let Key { namespace, name } = &key;
            shown += &format!(". `kubectl quorate status {name} -n {namespace}` shows the rest.");
        }
        // Chat tools would turn these characters into mentions and links, so a zero-width space
        // breaks them up.
        let inert = (shown.replace('@', "@\u{200b}")).replace("](", "]\u{200b}(");
        let text = format!("Quorate: {subject}: {inert}");
        Self {
            text: (text.replace('&', "&amp;").replace('<', "&lt;")).replace('>', "&gt;"),
            plain_text: text.replace('<', "<\u{200b}"),
            event,
            namespace: key.namespace,
            config: key.name,
            workload: workload.map(quorate_crds::ProtectedWorkload::reference),
        }
    }

    /// The notice for the event of the last rollback.
    #[must_use]
    pub fn of_rollback(
        config: &DistributedConfig,
        snapshot: &HeadSnapshot,
        account: Option<&Account>,
    ) -> Option<Self> {
        let head = snapshot.head()?;
        let rollback = head.rollout_state.rolled_back.as_ref()?;
        // People know of the first rollback, and a try after a pause has only confirmed it.
        let last_try = (head.rollout_state.rejection_of(rollback)).and_then(|of| of.last_try);
        // The reader that has failed with a shared change sends the notice for all.
        let is_news = last_try.is_none_or(|last| last.reason != ReturnReason::PauseOver)
            && head.rollout_state.rollback_cause(rollback) != RollbackCause::Elsewhere;
        if !is_news {
            return None;
        }
        let (message, plain) = taken_back(config, account, (head, rollback));
        Some(Self::new(config, "RolledBack", &message, plain.as_deref()))
    }

    /// The notice in the words of a status.
    #[must_use]
    pub fn of_account(config: &DistributedConfig, event: &'static str, told: &Told) -> Self {
        let plain = told.without_output.as_deref();
        Self::new(config, event, &told.conditions.message, plain)
    }

    /// The notice for a status that this operator has written over that of `config`.
    #[must_use]
    pub fn of_status(
        config: &DistributedConfig,
        new: &DistributedConfigStatus,
        told: &Told,
    ) -> Option<Self> {
        let old = config.status.as_ref();
        let (ready, was_ready) = (find(new, "Ready")?, old.and_then(|old| find(old, "Ready")));
        if holds(ready) {
            let (was_ready, stalled) = (was_ready?, find(old?, "Stalled")?);
            // A config also becomes ready when a rollout ends, or after a failed call. That is no
            // recovery, so a notice is sent only if the config was stalled.
            let was_stalled =
                holds(stalled) || stalled.last_transition_time.0 > was_ready.last_transition_time.0;
            let message = format!("recovered: {}", ready.message);
            let plain = (told.without_output.as_ref()).map(|plain| format!("recovered: {plain}"));
            return (!holds(was_ready) && was_stalled)
                .then(|| Self::new(config, "Recovered", &message, plain.as_deref()));
        }
        let has_new_cause = old.zip(was_ready).is_none_or(|(old, was)| {
            if let Some((old, new)) = old.account.as_ref().zip(new.account.as_ref()) {
                return was.reason != ready.reason || occasion(old) != occasion(new);
            }
            let inputs = |of: &'_ DistributedConfigStatus| {
                (of.observed_generation, of.observed_sources.clone())
            };
            was.reason != ready.reason || was.message != ready.message && inputs(old) != inputs(new)
        });
        let is_stalled = find(new, "Stalled").is_some_and(holds)
            && ready.reason != Reason::RolledBack.as_str()
            && has_new_cause;
        let held = |of: &DistributedConfigStatus| {
            let candidate = of.candidate.as_ref()?;
            candidate.held.then_some(candidate.revision)
        };
        let is_held = held(new).is_some() && held(new) != old.and_then(held);
        (is_stalled || is_held).then(|| Self::of_account(config, "Held", told))
    }
}

fn find<'a>(status: &'a DistributedConfigStatus, type_: &str) -> Option<&'a Condition> {
    status.conditions.iter().find(|one| one.type_ == type_)
}

fn holds(condition: &Condition) -> bool {
    condition.status == "True"
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_notice_has_no_output_of_programs_and_no_markup() {
        let config =
            serde_json::json!({"metadata": {"namespace": "shop", "name": "web"}, "spec": {}});
        let config = serde_json::from_value(config).unwrap();
        let plain = "<!here> @all [a](b) a: rejected by the pre-publish check";
        let message = format!("{plain}: password=hunter2");
        assert_eq!(
            Notice::new(&config, "Held", &message, Some(plain))
                .text
                .replace('\u{200b}', "|"),
            "Quorate: shop/web: &lt;!here&gt; @|all [a]|(b) a: rejected by the pre-publish check. \
             `kubectl quorate status web -n shop` shows the rest."
        );
    }
}
