//! `check`: whether Quorate can work in a cluster and a namespace. Only `--trial-pod` stores
//! anything.

mod admission;
mod clocks;
mod crds;
mod fs_group;
mod merge_rules;
mod protection;
mod replicas;
pub(super) mod rights;
mod startup;
mod trial_pod;
mod version;

use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use quorate_client::ApiError;
use serde::Serialize;

use crate::{
    cluster::{Cluster, call},
    exit::{Exit, Result},
    format::{Cell, Style, Tone, age, table},
    installation::{self, Operator, major_minor},
    options::CheckArgs,
    printer::Printer,
};

/// The result of a check, with what was found and what to do.
#[derive(Debug, Serialize)]
#[serde(tag = "result", content = "message", rename_all = "lowercase")]
enum Finding {
    Ok(String),
    /// Quorate works, with less than its full function or protection.
    Warning(String),
    Failed(String),
    /// The user may not look.
    Skipped(String),
}

type Checked = std::result::Result<Finding, ApiError>;

#[derive(Serialize)]
struct Check {
    name: &'static str,
    #[serde(flatten)]
    finding: Finding,
}

#[derive(Default, Serialize)]
struct Report {
    checks: Vec<Check>,
}

impl Report {
    fn add(&mut self, name: &'static str, checked: Checked) {
        let finding = checked.unwrap_or_else(|error| match error.code() {
            Some(403) => Finding::Skipped(error.to_string()),
            _ => Finding::Failed(error.to_string()),
        });
        self.checks.push(Check { name, finding });
    }

    fn has_failed(&self) -> bool {
        let mut findings = self.checks.iter().map(|check| &check.finding);
        findings.any(|finding| matches!(finding, Finding::Failed(_)))
    }

    fn text(&self, style: Style) -> String {
        let row = |check: &Check| {
            let (result, tone, message) = match &check.finding {
                Finding::Ok(message) => ("ok", Tone::Good, message),
                Finding::Warning(message) => ("warning", Tone::Busy, message),
                Finding::Failed(message) => ("failed", Tone::Bad, message),
                Finding::Skipped(message) => ("skipped", Tone::Faint, message),
            };
            vec![check.name.into(), Cell::toned(result, tone), message.into()]
        };
        let rows: Vec<_> = self.checks.iter().map(row).collect();
        table(style, &["CHECK", "RESULT", "MESSAGE"], &rows)
    }
}

/// Runs the command.
///
/// # Errors
/// Fails when the API server cannot be reached.
pub async fn run(cluster: &Cluster, printer: Printer, options: CheckArgs) -> Result {
    let mut report = Report::default();
    report.add("kubernetes", Ok(kubernetes(cluster).await?));
    let operators = installation::operators(cluster).await;
    report.add(
        "crds",
        crds::check(cluster, operators.as_deref().unwrap_or_default()).await,
    );
    let clock = clocks::read(cluster).await?;
    let policies = admission::policies(cluster, operators.as_deref().unwrap_or_default()).await;
    let protection = protection::check(cluster, operators.as_deref().ok()).await;
    let serving = (operators.iter().flatten()).find(|operator| operator.serves(&cluster.namespace));
    let (mut silent_replica, mut architecture) = (None, None);
    if let Some(operator) = serving {
        silent_replica = replicas::silent(cluster, operator, clock.now()).await;
        architecture = trial_pod::architecture(cluster, operator).await;
    }
    // A silent replica explains a webhook that does not answer better than a firewall does.
    let explained = |checked: Checked| match (&checked, &silent_replica) {
        (Ok(Finding::Failed(_)), Some(replica)) => Ok(Finding::Failed(replica.clone())),
        _ => checked,
    };
    let has_sidecars = !admission::is_left_out(
        operators.as_deref().unwrap_or_default(),
        admission::SIDECARS,
    );
    match operators {
        Err(error) => report.add("operator", Err(error)),
        Ok(operators) if operators.is_empty() => {
            let message = "no Deployment of the operator exists: see docs/install.md";
            report.add("operator", Ok(Finding::Failed(message.into())));
        }
        Ok(operators) => {
            for operator in &operators {
                report.add("operator", leads(cluster, operator, clock.now()).await);
                let answer =
                    (protection.version.as_deref()).filter(|_| operator.serves(&cluster.namespace));
                report.add(
                    "operator-version",
                    version::check(cluster, operator, answer).await,
                );
            }
            report.add(
                "operator-rights",
                rights::of_operators(cluster, &operators).await,
            );
        }
    }
    if let Some(replica) = &silent_replica {
        report.add("operator-nodes", Ok(Finding::Warning(replica.clone())));
    }
    report.add("protection", explained(protection.checked));
    report.add("your-rights", rights::of_user(cluster).await);
    report.add("policies", policies);
    report.add("heads", admission::heads(cluster).await);
    let probe = admission::probe(cluster).await;
    let injection = match probe.sidecar {
        Ok(None) if !has_sidecars => Finding::Ok("this installation has no sidecars".into()),
        _ => admission::injection(&cluster.namespace, &probe),
    };
    report.add("injection", explained(Ok(injection)));
    if let Ok(Some(sidecar)) = &probe.sidecar {
        report.add("pod-start", startup::check(cluster, sidecar).await);
    }
    for checked in Box::pin(merge_rules::check(cluster)).await {
        report.add("merge-rules", checked);
    }
    report.add("fs-group", Box::pin(fs_group::check(cluster)).await);
    report.add("your-clock", Ok(clock.finding()));
    report.add("node-clocks", clocks::of_nodes(cluster).await);
    if options.trial_pod {
        let skipped = |why: &str| Ok(Finding::Skipped(why.to_owned()));
        let checked = match &probe.sidecar {
            _ if report.has_failed() => skipped("another check has failed"),
            Ok(Some(sidecar)) => {
                let pod = (sidecar, architecture.as_deref());
                Box::pin(trial_pod::check(cluster, pod, options.timeout)).await
            }
            _ => skipped("no pod with a sidecar can be created here: see the check injection"),
        };
        report.add("trial-pod", checked);
    }
    printer.print(&report, |style| report.text(style))?;
    Ok(if report.has_failed() {
        Exit::Failed
    } else {
        Exit::Ok
    })
}

/// Lists in all namespaces, or in the user's own if that is forbidden. Also says which it was.
async fn everywhere<T>(
    cluster: &Cluster,
    in_all: impl Future<Output = std::result::Result<T, ApiError>>,
    in_own: impl Future<Output = std::result::Result<T, ApiError>>,
) -> std::result::Result<(T, String), ApiError> {
    match in_all.await {
        Err(error) if error.code() == Some(403) => {
            Ok((in_own.await?, format!("in {}", cluster.namespace)))
        }
        listed => Ok((listed?, "in any namespace".to_owned())),
    }
}

async fn kubernetes(cluster: &Cluster) -> Checked {
    let server = call(
        "get the version of Kubernetes",
        cluster.client.apiserver_version(),
    )
    .await?;
    let version = server.git_version;
    Ok(if major_minor(&version) < Some((1, 31)) {
        Finding::Warning(format!(
            "{version} is not supported: upgrade to 1.31 or newer"
        ))
    } else {
        Finding::Ok(version)
    })
}

async fn leads(cluster: &Cluster, operator: &Operator, now: Timestamp) -> Checked {
    let Operator {
        namespace,
        name,
        version,
        ..
    } = operator;
    let failed = |problem: &str| {
        Ok(Finding::Failed(format!(
            "{namespace}/{name} {problem}: see kubectl -n {namespace} logs deployment/{name}"
        )))
    };
    if operator.available == 0 {
        return failed("has no available pod");
    }
    let leases: Api<Lease> = Api::namespaced(cluster.client.clone(), namespace);
    let lease = call(
        &format!("get Lease {namespace}/{name}"),
        leases.get_opt(name),
    )
    .await?;
    let spec = lease.and_then(|lease| lease.spec).unwrap_or_default();
    let leader = spec.holder_identity.filter(|leader| !leader.is_empty());
    let Some((leader, renewed)) = leader.zip(spec.renew_time) else {
        return failed("has no leader");
    };
    let valid_for = i64::from(spec.lease_duration_seconds.unwrap_or(0)) + clocks::MAX_SKEW;
    if now.as_second() - renewed.0.as_second() > valid_for {
        return failed(&format!(
            "has not renewed its Lease for {}, unless it has just started and waits for that to expire",
            age(renewed.0, now)
        ));
    }
    let healthy = Finding::Ok(format!("{namespace}/{name} {version}, leader {leader}"));
    Ok(operator.skew().map_or(healthy, Finding::Warning))
}
