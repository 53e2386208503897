//! The desired content of a config with `spec.workload`.

use std::sync::Arc;

use quorate_crds::DistributedConfig;
use quorate_resolve::{Problem, ProblemKind, Problems, workload::with_files};

use super::{RunError, hold::Screening};
use crate::{
    Key, Operator,
    decide::Desired,
    observe::ReadError,
    protection,
    status::Findings,
    store::{HeadSnapshot, SourceSnapshot},
};

/// Returns the content of the workload's sources, or why it is not published.
pub(super) async fn desired(
    operator: &Operator,
    config: &DistributedConfig,
    (sources, snapshot): (SourceSnapshot, &HeadSnapshot),
    findings: &mut Findings,
) -> Result<Result<Desired, Problems>, RunError> {
    let (store, key) = (&operator.store, Key::of(config));
    let problem = |kind, reason: String| Problems(vec![Problem::new(kind, reason)]);
    if let Some(reason) = protection::refusal(store, config) {
        return Ok(Err(problem(ProblemKind::SourceInvalid, reason)));
    }
    let Some(choices) = &config.spec.workload else {
        return Ok(Err(Problems(Vec::new())));
    };
    let Some(workload) = store.protections.get(&key).workload else {
        let reason = format!("spec.workload: {} does not exist", choices.reference());
        return Ok(Err(problem(ProblemKind::SourceMissing, reason)));
    };
    let content = sources.of_workload(&key.namespace, choices, &workload.uses);
    let (problems, files) = (
        content.problems.clone(),
        with_files(config, &content.bundle),
    );
    let uncopied = content
        .live
        .iter()
        .filter(|(_, reason)| reason.is_unwanted());
    let warnings: Vec<_> = uncopied
        .take(8)
        .map(|(source, reason)| format!("{source} is not protected, because {reason}"))
        .collect();
    // What the pods run is the first revision, so that the sources have something to go back to.
    let running = workload.current().filter(|version| {
        let is_first = snapshot.head().is_none() && snapshot.log.is_empty();
        is_first
            && version
                .hash()
                .is_some_and(|hash| *hash != content.bundle.hash())
    });
    findings.sources = Some(content);
    let record = match running {
        Some(version) => protection::read_record(&operator.client, &key.namespace, version).await,
        None => Ok(None),
    };
    let desired = if let Some(record) = record.map_err(ReadError::Head)? {
        Ok(Desired::new(record.bundle, None))
    } else if problems.is_empty() {
        let screening = Screening {
            operator,
            config: &Arc::new(files),
            sources,
            findings,
        };
        screening.desired(snapshot).await?
    } else {
        Err(Problems(problems))
    };
    findings.warnings.extend(warnings);
    Ok(desired)
}
