//! Sidecar injection for the plugin and the webhook, with the same result as the chart's admission
//! policy.
//!
//! [`request`] reads the annotations of a pod, [`problems`] validates them, [`sidecar`] builds the
//! container and its volumes, and [`parameters`] has the settings of the installation. [`workload`]
//! finds the pod templates of workloads. `annotations` is the table of all annotations, and the
//! other modules have the rules of one subject each.
//!
//! The admission policy implements the same in CEL, with the same names and messages:
//! `_injection*.tpl` and `injection-mutation.yaml` in `charts/quorate/templates`. The cases in
//! `tests/injection` run through both. Both follow the table. For anything else, change both
//! together, and add a case.

mod annotations;
mod companion;
mod compat;
pub mod files;
pub mod hooks;
mod locks;
pub mod neighbours;
pub mod parameters;
pub mod platform;
pub mod problems;
pub mod quantity;
pub mod request;
mod resources;
pub mod sidecar;
mod startup;
mod volumes;
mod warnings;
pub mod wish;
pub mod workload;

pub use annotations::{misspelling, protection_settings};
pub use parameters::Parameters;
pub use request::{InjectionProblem, LABEL, Request};

use serde_json::Value;
use wish::is_requested;

/// The result for one pod.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum InjectOutcome {
    /// The sidecar was added.
    Injected,
    /// The pod had a sidecar already, and is unchanged.
    AlreadyInjected,
    /// The pod does not ask for a sidecar, and is unchanged.
    NotRequested,
}

/// Adds the sidecar to a pod, or to the pod template of a workload.
///
/// # Errors
/// Returns all problems, with the same messages as the admission policy.
pub fn inject(
    pod: &mut Value,
    parameters: &Parameters,
) -> Result<InjectOutcome, Vec<InjectionProblem>> {
    if !is_requested(pod) {
        return Ok(InjectOutcome::NotRequested);
    }
    let operations = patch(pod, parameters)?;
    if operations.is_empty() {
        return Ok(InjectOutcome::AlreadyInjected);
    }
    apply(pod, operations)?;
    let operations = neighbours::patch(pod);
    apply(pod, operations)?;
    Ok(InjectOutcome::Injected)
}

fn apply(pod: &mut Value, operations: Vec<Value>) -> Result<(), Vec<InjectionProblem>> {
    serde_json::from_value::<json_patch::Patch>(operations.into())
        .ok()
        .and_then(|patch| json_patch::patch(pod, &patch).ok())
        .ok_or_else(|| {
            vec![InjectionProblem::of_spec(
                "the sidecar does not fit into the pod: report this bug",
            )]
        })
}

/// Returns the operations of the JSON patch that adds the sidecar. None if the pod needs none.
///
/// # Errors
/// As for [`inject`].
pub fn patch(pod: &Value, parameters: &Parameters) -> Result<Vec<Value>, Vec<InjectionProblem>> {
    if !is_requested(pod) {
        return Ok(Vec::new());
    }
    let request = Request::of(pod, parameters)?;
    let problems = problems::of(&request);
    if !problems.is_empty() {
        return Err(problems);
    }
    if request.is_injected() {
        return Ok(Vec::new());
    }
    let mut operations = sidecar::patch(&request, parameters);
    operations.extend(wish::label_patch(pod));
    Ok(operations)
}

/// Returns what the user should know about a pod that got its sidecar.
#[must_use]
pub fn warning(pod: &Value, parameters: &Parameters) -> Option<InjectionProblem> {
    files::warning(&Request::of(pod, parameters).ok()?)
}

/// Returns all that the user should know, including [`warning`]. It needs the pod as it was before
/// the injection.
#[must_use]
pub fn warnings(pod: &Value, parameters: &Parameters) -> Vec<InjectionProblem> {
    let Ok(request) = Request::of(pod, parameters) else {
        return Vec::new();
    };
    let of_token = files::warning(&request).into_iter();
    of_token.chain(warnings::of(&request)).collect()
}

/// Returns the names of the containers from which injection takes the pod's token.
#[must_use]
pub fn denied_the_token(pod: &Value, parameters: &Parameters) -> Vec<String> {
    let Ok(request) = Request::of(pod, parameters) else {
        return Vec::new();
    };
    let places = files::denied_the_token(&request)
        .into_iter()
        .map(|container| container.place);
    places
        .filter_map(|(list, index)| Some(pod["spec"][list][index]["name"].as_str()?.to_owned()))
        .collect()
}

#[cfg(test)]
#[path = "../../../tests/it/injection/cases.rs"]
mod cases;

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    use super::*;
    use quorate_resolve::yaml;

    /// Runs the cases that the admission policy must pass too: each file has a pod and its result.
    #[test]
    fn every_case_gives_the_expected_pod() {
        let folder = Path::new(concat!(
            env!("CARGO_MANIFEST_DIR"),
            "/../../tests/injection"
        ));
        let mut paths: Vec<_> = fs::read_dir(folder)
            .unwrap()
            .map(|entry| entry.unwrap().path())
            .filter(|path| !path.ends_with("README.md"))
            .collect();
        paths.sort();
        assert!(paths.len() >= 12, "{paths:?}");
        let plain =
            yaml::parse(&fs::read_to_string(folder.join("plain.yaml")).unwrap()).0[1].value();
        for path in paths {
            let (documents, errors) = yaml::parse(&fs::read_to_string(&path).unwrap());
            assert_eq!((errors, documents.len()), (vec![], 2), "{}", path.display());
            let mut pod = documents[0].value();
            let expected = cases::expected(&pod, &documents[1].value(), &plain);
            let before = pod.clone();
            match inject(&mut pod, &Parameters::default()) {
                Err(problems) => {
                    let texts: Value = problems.iter().map(ToString::to_string).collect();
                    assert_eq!(expected["rejected"], texts, "{}", path.display());
                    assert_eq!(pod, before, "{}", path.display());
                }
                Ok(outcome) => {
                    assert_eq!(pod, expected, "{}:\n{pod:#}", path.display());
                    assert_eq!(
                        outcome == InjectOutcome::Injected,
                        pod != before,
                        "{}",
                        path.display()
                    );
                    let again = inject(&mut pod, &Parameters::default());
                    assert_ne!(again, Ok(InjectOutcome::Injected), "{}", path.display());
                    assert_eq!(pod, expected, "{}", path.display());
                }
            }
        }
    }

    #[test]
    fn the_manual_example_equals_the_injected_one() {
        let docs = include_str!("../../../docs/config/injection.md");
        let block = |text: &str| yaml::parse(text.split("```").next().unwrap()).0[0].value();
        let mut example = block(docs.split_once("```yaml\n").unwrap().1);
        let by_hand = block(
            docs.split_once("## By hand")
                .unwrap()
                .1
                .split_once("```yaml\n")
                .unwrap()
                .1,
        );
        assert_eq!(
            inject(&mut example, &Parameters::default()),
            Ok(InjectOutcome::Injected)
        );
        assert_eq!(example["spec"], by_hand["spec"]);
    }
}
