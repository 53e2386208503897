//! Reads the log of a pod that has failed with a config's change. A pod with a sidecar stays, so
//! the plugin reads it with the user's own rights.
//!
//! Guarantees that no log is shown unless the present, earlier and rejected values of the config's
//! Secrets could be read, and were taken out of it.

use futures::AsyncReadExt;
use jiff::{SignedDuration, Timestamp};
use k8s_openapi::api::core::v1::{ContainerStatus, Pod};
use kube::{Api, ResourceExt, api::LogParams};
use quorate_crds::{DistributedConfig, Refuser, Witness, WorkloadState, names};
use quorate_resolve::{
    failure::{FailedContainer, crash, has_restarted, suspects},
    redaction::Redaction,
};

use super::Subject;
use crate::{
    cluster::{Cluster, call},
    exit::Result,
    rejected::RejectedChange,
    revision_store,
    values::reader,
};

/// The container that runs checks and reload commands.
pub const COMPANION: &str = "quorate-check";

const SIDECAR: &str = "quorate-sidecar";

/// The most lines that are read of a crash, and the most bytes of any log.
const MAX_LINES: i64 = 100;
const MAX_BYTES: i64 = 256 << 10;

/// The times of an account have whole seconds.
const ROUNDING: SignedDuration = SignedDuration::from_secs(1);

/// One failure of a change in one pod.
struct Failure<'a> {
    witness: &'a Witness,
    /// The config and the revision, as the companion's log names them.
    run: String,
    written_at: Timestamp,
    taken_back_at: Option<Timestamp>,
}

/// Adds the log for the change that the account is about, or a note on why it is missing. It
/// replaces a stored one, which the operator may have read just after the container's restart.
pub async fn add(cluster: &Cluster, config: &DistributedConfig, to: &mut RejectedChange) {
    let subject = Subject::of(config);
    let Some(failure) = subject.as_ref().and_then(Failure::of) else {
        return;
    };
    let pod = &failure.witness.pod;
    let read = async { redacted(cluster, config, failure.logs(cluster).await?).await };
    match Box::pin(read).await {
        Ok(containers) if containers.is_empty() => {}
        Ok(containers) => (to.pod, to.containers) = (Some(pod.clone()), containers),
        Err(_) if !to.containers.is_empty() => {}
        Err(error) => to
            .notes
            .push(format!("the log of {pod} is not shown: {error}")),
    }
}

impl<'a> Failure<'a> {
    fn of(Subject { name, account, .. }: &'a Subject) -> Option<Self> {
        let change = account
            .change
            .as_ref()
            .filter(|change| change.outcome.is_failure())?;
        Some(Self {
            witness: change.witness.as_deref()?,
            run: format!("{name}, revision {}", change.to.as_ref()?.revision?),
            written_at: change.time.0,
            taken_back_at: (account.state == WorkloadState::TakenBack).then_some(account.since.0),
        })
    }

    async fn logs(&self, cluster: &Cluster) -> Result<Vec<FailedContainer>> {
        let Witness {
            pod: name,
            refused_by,
        } = self.witness;
        let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
        let pod = call(&format!("get Pod {name}"), pods.get_opt(name)).await?;
        let status = pod.and_then(|pod| pod.status).unwrap_or_default();
        let statuses = [status.init_container_statuses, status.container_statuses];
        let statuses = statuses.into_iter().flatten().flatten();
        let (companions, mut others): (Vec<_>, Vec<_>) = statuses
            .map(|status| self.without_earlier_crash(status))
            .partition(|status| status.name == COMPANION);
        // The application has not seen files that a check has refused.
        others.retain(|status| status.name != SIDECAR && *refused_by != Some(Refuser::Check));
        let companion = companions.iter().filter(|_| refused_by.is_some());
        let chosen: Vec<_> = companion.chain(suspects(&others)).collect();
        let mut containers = Vec::new();
        for status in chosen {
            let params = self.params(status);
            let read = async {
                let mut log = Vec::new();
                let stream = pods.log_stream(name, &params).await?;
                let mut bounded = Box::pin(stream.take(MAX_BYTES.unsigned_abs()));
                bounded
                    .read_to_end(&mut log)
                    .await
                    .map_err(kube::Error::ReadEvents)?;
                Ok(log)
            };
            let log = call(&format!("get the log of Pod {name}"), read).await?;
            let log = self.excerpt(status, &String::from_utf8_lossy(&log));
            containers.push(FailedContainer::new(status, log));
        }
        containers.retain(|container| !container.is_silent());
        Ok(containers)
    }

    fn without_earlier_crash(&self, mut status: ContainerStatus) -> ContainerStatus {
        status.last_state.take_if(|last| {
            let end = last
                .terminated
                .as_ref()
                .and_then(|end| end.finished_at.as_ref());
            end.is_some_and(|end| end.0 < self.written_at)
        });
        if let Some(waiting) = status
            .state
            .as_mut()
            .and_then(|state| state.waiting.as_mut())
            && waiting.reason.as_deref() == Some("CrashLoopBackOff")
        {
            waiting.message = None;
        }
        status
    }

    /// A crash shows at the end of a log. A container that goes on has complained at the change.
    /// Older lines may have a password that no revision keeps, which could not be found.
    fn params(&self, status: &ContainerStatus) -> LogParams {
        let has_crashed = crash(status).is_some();
        LogParams {
            container: Some(status.name.clone()),
            previous: has_restarted(status),
            tail_lines: has_crashed.then_some(MAX_LINES),
            since_time: Some(self.written_at),
            limit_bytes: Some(MAX_BYTES),
            timestamps: true,
            ..LogParams::default()
        }
    }

    /// The lines that are about the failure, without their times.
    fn excerpt(&self, status: &ContainerStatus, log: &str) -> String {
        // The limit may have cut the last line within a password, which would then not be found.
        let is_cut = i64::try_from(log.len()).is_ok_and(|bytes| bytes >= MAX_BYTES);
        let whole = log
            .split_inclusive('\n')
            .filter(|line| !is_cut || line.ends_with('\n'));
        let lines = whole.filter_map(|line| {
            let (time, text) = line.split_once(' ')?;
            Some((time.parse::<Timestamp>().ok()?, text))
        });
        if status.name == COMPANION {
            return self.output(&lines.map(|(_, text)| text).collect::<Vec<_>>());
        }
        let crashed_run = crash(status).and_then(|crash| crash.started_at.as_ref());
        let end = (self.taken_back_at).filter(|end| crashed_run.is_none_or(|start| start.0 > *end));
        let in_time =
            lines.filter(|(time, _)| end.is_none_or(|end| time.duration_since(end) < ROUNDING));
        in_time.map(|(_, text)| text).collect()
    }

    /// What the last command for this revision has printed. The companion puts a line before and
    /// after each.
    fn output(&self, lines: &[&str]) -> String {
        let beginnings = ["check", "reload"].map(|what| format!("--- {what} of {}", self.run));
        let begins = |line: &&str| {
            beginnings
                .iter()
                .any(|beginning| line.trim_end() == beginning)
        };
        let Some(first) = lines.iter().rposition(begins) else {
            return String::new();
        };
        let own = lines[first + 1..].iter();
        let is_mark = |line: &str| {
            ["--- check of ", "--- reload of ", "--- gate"]
                .iter()
                .any(|mark| line.starts_with(mark))
        };
        own.take_while(|line| !is_mark(line)).copied().collect()
    }
}

async fn redacted(
    cluster: &Cluster,
    config: &DistributedConfig,
    containers: Vec<FailedContainer>,
) -> Result<Vec<FailedContainer>> {
    if containers.is_empty() {
        return Ok(containers);
    }
    let (name, mut redaction) = (config.name_any(), Redaction::of(containers));
    redaction.hide_sources(&reader::read_whole(cluster, config).await?);
    let mut stored = vec![
        (names::head_name(&name), names::HEAD_TYPE),
        (names::candidate_name(&name), names::CANDIDATE_TYPE),
    ];
    let history = config.status.iter().flat_map(|status| &status.history);
    stored.extend(history.map(|entry| {
        (
            names::revision_name(&name, entry.revision),
            names::REVISION_TYPE,
        )
    }));
    for (secret, type_) in stored {
        if let Some(revision) = revision_store::read(cluster, config, &secret, type_).await? {
            redaction.hide_revision(&revision.bundle);
        }
    }
    Ok(redaction.finish())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(second: i64) -> Timestamp {
        Timestamp::from_second(second).unwrap()
    }

    fn witness() -> Witness {
        Witness {
            pod: "web-1".into(),
            refused_by: None,
        }
    }

    fn failure(witness: &Witness) -> Failure<'_> {
        Failure {
            witness,
            run: "web, revision 2".into(),
            written_at: at(0),
            taken_back_at: Some(at(10)),
        }
    }

    fn excerpt(container: &str, lines: &[(i64, &str)]) -> String {
        let status = ContainerStatus {
            name: container.into(),
            ..ContainerStatus::default()
        };
        let log: Vec<_> = lines
            .iter()
            .map(|(second, text)| format!("{} {text}\n", at(*second)))
            .collect();
        failure(&witness()).excerpt(&status, &log.concat())
    }

    #[test]
    fn what_a_pod_has_printed_after_the_rollback_is_left_out() {
        assert_eq!(
            excerpt("app", &[(1, "no pool"), (10, "still none"), (11, "well")]),
            "no pool\nstill none\n"
        );
    }

    #[test]
    fn the_log_of_a_crash_begins_at_the_change() {
        let crashed = serde_json::json!({"name": "app", "state": {"terminated": {"exitCode": 2}}});
        let params = failure(&witness()).params(&serde_json::from_value(crashed).unwrap());
        assert_eq!(
            (params.since_time, params.tail_lines),
            (Some(at(0)), Some(MAX_LINES))
        );
    }

    #[test]
    fn only_the_output_for_the_rejected_revision_is_shown() {
        let log = [
            "--- check of web, revision 1",
            "fine",
            "--- check of web, revision 1: Exited(0)",
            "--- check of web, revision 2",
            "no port",
            "--- check of web, revision 2: Exited(1)",
            "--- check of web, revision 3",
            "fine again",
        ];
        assert_eq!(excerpt(COMPANION, &log.map(|line| (1, line))), "no port\n");
    }
}
