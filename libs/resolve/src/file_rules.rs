//! Parses finished files again, for `validation.files` and for transitions.

use quorate_crds::{DistributedConfigSpec, File, FileValidation, Validation, head::BundleFile};

use crate::{
    Bundle, Location, Merged, Notes, Observer, Origin, Problem, ProblemKind, Syntax, Tree, files,
    layers,
    notes::warning,
    parse, rules,
    unknown::{Gap, excused},
};

/// Returns the violations of `validation.files`, and the transitions that could never apply.
pub fn check(
    spec: &DistributedConfigSpec,
    bundle: &Bundle,
    notes: &mut Notes,
    observer: Observer<'_>,
) -> Vec<Problem> {
    let Some(validation) = &spec.validation else {
        return Vec::new();
    };
    observer(Location::Field("validation"));
    let transitions = validation.transitions.iter();
    let paths = validation
        .files
        .iter()
        .map(|of| &of.path)
        .chain(transitions.clone().filter_map(|of| of.file.as_ref()));
    let mut unknown = Vec::new();
    for path in paths.filter(|path| spec.files.iter().all(|file| file.path != **path)) {
        let lacks = |part| {
            format!("validation names the file {path}, which {part} lacks; correct the path")
        };
        if spec.workload.is_some() {
            unknown.push(format!(
                "validation names the file {path}, which no ConfigMap or Secret of the workload has; correct the path"
            ));
        } else if spec.files_from.is_empty() {
            unknown.push(lacks("spec.files"));
        } else if !bundle.files.contains_key(path) {
            // The key may come later.
            notes.warn(warning(lacks("the config")).within(Location::Field("validation")));
        }
    }
    let malformed = transitions.zip(1..).filter_map(|(of, number)| {
        Some(format!(
            "transition {number}: {}",
            rules::compile(&of.rule).err()?
        ))
    });
    let mut problems: Vec<_> = unknown
        .into_iter()
        .chain(malformed)
        .map(|reason| {
            Problem::new(ProblemKind::RuleInvalid, reason).within(Location::Field("validation"))
        })
        .collect();
    for of in &validation.files {
        let Some(file) = bundle.files.get(&of.path) else {
            continue;
        };
        let gaps = notes.partial_files.get(&of.path);
        let gaps = gaps.map_or_default(Vec::as_slice);
        let found = match documents(spec, &of.path, file) {
            Err(reason) => {
                let problem = Problem::new(ProblemKind::ValidationFailed, reason);
                vec![excused(problem, gaps.first())]
            }
            Ok(documents) => violations(of, documents, gaps, observer),
        };
        problems.extend(found.into_iter().map(|problem| problem.file(&of.path)));
    }
    problems
}

/// Applies schema and rules to each document.
fn violations(
    of: &FileValidation,
    documents: Vec<Tree>,
    gaps: &[Gap],
    observer: Observer<'_>,
) -> Vec<Problem> {
    let validation = Validation {
        schema: of.schema.clone(),
        rules: of.rules.clone(),
        ..Validation::default()
    };
    let has_several = documents.len() > 1;
    for (index, tree) in documents.into_iter().enumerate() {
        let merged = Merged {
            tree,
            layers: Vec::new(),
            hops: 0,
            notes: Notes {
                gaps: gaps.to_vec(),
                ..Notes::default()
            },
            patches: Vec::new(),
        };
        let mut found = layers::validate_value(&validation, &merged, &|part| {
            observer(Location::File(of.path.clone(), Box::new(part)));
        });
        for problem in found.iter_mut().filter(|_| has_several) {
            problem.reason += &format!(" (document {index}; `document` checks only one)");
        }
        if !found.is_empty() {
            return found;
        }
    }
    Vec::new()
}

/// Returns the documents of a file that are checked, all of which is secret if the file is.
pub fn documents(
    spec: &DistributedConfigSpec,
    path: &str,
    file: &BundleFile,
) -> Result<Vec<Tree>, String> {
    let mut validations = spec
        .validation
        .iter()
        .flat_map(|validation| &validation.files);
    let validation = validations.find(|of| of.path == path);
    let named = validation.and_then(|of| of.format.map(Syntax::from));
    let chosen = validation.and_then(|of| of.document);
    let own = spec
        .files
        .iter()
        .find(|of| of.path == path)
        .map(files::syntax_of);
    let syntax = named.or(own).unwrap_or_else(|| {
        files::syntax_of(&File {
            path: path.to_owned(),
            ..File::default()
        })
    });
    let values = match parse(&file.bytes, syntax) {
        Ok(value) if chosen.is_none() => Ok(vec![value]),
        _ => parse::documents(&file.bytes, syntax, false)
            .map(|(all, _)| all.into_iter().map(|document| document.value).collect()),
    };
    let mut values = values.map_err(|error| {
        let mut error = error.naming_invisible(&file.bytes);
        if file.secret {
            "details are withheld because the file is secret".clone_into(&mut error.reason);
        }
        // That is advice for layers.
        let end = error.reason.find(", or copy it whole");
        error.reason.truncate(end.unwrap_or(error.reason.len()));
        format!("it is not usable as {} at {error}", syntax.name())
    })?;
    // A trailing comma is the usual mistake of a template, and most readers reject it.
    if (named, syntax) == (None, Syntax::Json)
        && let Err(error) = serde_json::from_slice::<serde::de::IgnoredAny>(&file.bytes)
    {
        return Err(format!(
            "line {} is not strict JSON; if the reader accepts comments and trailing commas, set `format: Json` in validation.files",
            error.line()
        ));
    }
    if let Some(index) = chosen {
        let count = values.len();
        let value = usize::try_from(index).ok().filter(|index| *index < count);
        let missing = || format!("it has {count} documents, and `document` counts them from 0");
        values = vec![values.swap_remove(value.ok_or_else(missing)?)];
    }
    let origin = Origin {
        secret: file.secret,
        keeps_nulls: true,
        ..Origin::default()
    };
    let tree = |value| {
        let mut tree = Tree::patch(value, origin);
        if file.secret {
            tree.mark_secret_keys();
        }
        tree
    };
    Ok(values.into_iter().map(tree).collect())
}
