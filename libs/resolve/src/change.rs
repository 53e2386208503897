//! Compares new files with the published ones: by the config's transition rules, and for sources
//! that have vanished or become empty.

use cel::Context;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, DistributedConfigSpec, Transition, names};

use crate::{Bundle, Notes, Problem, ProblemKind, Provenance, Tree, file_rules, rules, workload};

/// Names a change by the hashes of the published and of the new files.
#[must_use]
pub fn name(old_hash: &str, new_hash: &str) -> String {
    format!("{old_hash}..{new_hash}")
}

/// Whether a person has allowed the change of this name.
#[must_use]
pub fn is_allowed(config: &DistributedConfig, name: &str) -> bool {
    config
        .annotations()
        .get(names::ALLOW)
        .is_some_and(|allowed| allowed == name)
}

/// The transition rules of a config.
#[must_use]
pub fn transitions(spec: &DistributedConfigSpec) -> &[Transition] {
    spec.validation
        .as_ref()
        .map_or(&[], |validation| &validation.transitions)
}

/// Names the optional layers and files that the published revision has, and the new one lacks.
#[must_use]
pub fn vanished(
    spec: &DistributedConfigSpec,
    [old, new]: [&Bundle; 2],
    notes: &Notes,
) -> Vec<String> {
    #[derive(Default, serde::Deserialize)]
    struct Names {
        layers: Vec<String>,
    }
    let before = serde_json::from_slice::<Names>(&old.provenance)
        .unwrap_or_default()
        .layers;
    let was_there = |name: &&String| {
        before
            .iter()
            .any(|old| old == *name || old.starts_with(&format!("{name}/")))
    };
    let layers = notes
        .absent
        .iter()
        .filter(was_there)
        .map(|name| format!("layer {name}"));
    let files = spec
        .files
        .iter()
        .filter(|file| old.files.contains_key(&file.path) && !new.files.contains_key(&file.path));
    let loses_files = old.files.keys().any(|path| !new.files.contains_key(path));
    let objects = notes.absent_objects.iter().filter(|_| loses_files);
    layers
        .chain(files.map(|file| format!("file {}", file.path)))
        .chain(objects.map(|object| format!("filesFrom ({object})")))
        .collect()
}

/// The problem of a change that waits for a person.
#[must_use]
pub fn denial(config: &DistributedConfig, reason: &str) -> Problem {
    let (name, namespace) = (config.name_any(), config.namespace());
    let within = namespace.map_or_else(String::new, |namespace| format!(" -n {namespace}"));
    Problem::new(ProblemKind::TransitionDenied, format!("{reason:.450}")).advising(&format!(
        "if the change is meant, run `kubectl quorate allow {name}{within}`"
    ))
}

/// Returns why new files may not replace the published ones.
pub(crate) fn denials(
    config: &DistributedConfig,
    [old, new]: [&Bundle; 2],
    notes: &Notes,
) -> Vec<Problem> {
    let old = &*workload::aligned(&config.spec, old, new);
    let denial = |reason: &str| denial(config, reason);
    let mut denials = Vec::new();
    let [before, now] = [old, new]
        .map(|bundle| serde_json::from_slice::<Provenance>(&bundle.provenance).unwrap_or_default());
    for layer in &notes.blank {
        let contributes = |of: &Provenance, winner: &[u16]| {
            winner
                .first()
                .and_then(|index| of.layers.get(usize::from(*index)))
                == Some(layer)
        };
        // An empty layer still gives an empty value at its own place, which others may fill.
        let is_own_place = |at: &str| {
            let below = format!("{at}/");
            now.leaves
                .get(at)
                .is_some_and(|layers| contributes(&now, layers))
                || now.leaves.keys().any(|leaf| leaf.starts_with(&below))
        };
        let mut values = before
            .leaves
            .iter()
            .filter(|(_, layers)| contributes(&before, layers));
        if values.any(|(at, _)| !is_own_place(at))
            || before
                .deleted
                .values()
                .any(|layers| contributes(&before, layers))
        {
            denials.push(
                denial("its document had content and is empty now, without even a comment")
                    .layer(layer),
            );
        }
    }
    for (transition, number) in transitions(&config.spec).iter().zip(1..) {
        if let Err(reason) = check(&config.spec, transition, [old, new]) {
            let denial = denial(&format!("transition {number}: {reason}"));
            denials.push(match &transition.file {
                Some(path) => denial.file(path),
                None => denial,
            });
        }
    }
    denials
}

fn check(
    spec: &DistributedConfigSpec,
    transition: &Transition,
    [old, new]: [&Bundle; 2],
) -> Result<(), String> {
    let (mut context, mut is_secret) = (Context::default(), false);
    for (name, bundle) in [("oldFiles", old), ("files", new)] {
        let sizes = bundle
            .files
            .iter()
            .map(|(path, file)| (path.clone(), file.bytes.len()));
        context.add_variable_from_value(name, rules::cel_value(&sizes.collect()));
    }
    if let Some(path) = &transition.file {
        let Some(before) = old.files.get(path) else {
            return Ok(());
        };
        let after = new.files.get(path).ok_or("the file would disappear")?;
        for (name, file) in [("oldSelf", before), ("self", after)] {
            let documents = file_rules::documents(spec, path, file)
                .map_err(|reason| format!("{name}: {reason}"))?;
            let value = match documents.as_slice() {
                [only] => only.to_json(),
                all => all.iter().map(Tree::to_json).collect(),
            };
            context.add_variable_from_value(name, rules::cel_value(&value));
            is_secret |= file.secret;
        }
    }
    rules::violation(
        &transition.rule,
        transition.message.as_ref(),
        &context,
        is_secret,
    )
    .map_or(Ok(()), |(_, reason)| Err(reason))
}
