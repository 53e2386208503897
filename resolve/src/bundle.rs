//! Resolves a config and its sources to a bundle of files.

use quorate_crds::{
    DistributedConfig, File,
    head::{Bundle, MAX_BYTES},
};

use crate::{
    Notes, change, file_rules,
    files::{self, Renderer},
    layers, paths,
    problem::{Location, Observer, Problem, ProblemKind, Problems},
    provenance::Provenance,
    sources::Sources,
    spellings,
    template::Templates,
};

/// Resolves a config: merges its layers, validates the value and renders the files. The same input
/// gives the same bundle.
///
/// # Errors
/// All problems that are independent of each other, not only the first.
pub fn resolve(root: &DistributedConfig, sources: &Sources) -> Result<Bundle, Problems> {
    resolve_observed(root, sources, None, &|_| {}).map(|resolution| resolution.bundle)
}

/// The files of a config, and what was noticed on the way.
#[derive(Debug)]
pub struct Resolution {
    /// The files.
    pub bundle: Bundle,
    /// The notes.
    pub notes: Notes,
}

/// Does what [`resolve`] does, and announces each part of the config before working on it. With
/// `published`, it also checks the change from these files.
///
/// # Errors
/// Those of [`resolve`].
pub fn resolve_observed(
    root: &DistributedConfig,
    sources: &Sources,
    published: Option<&Bundle>,
    observer: Observer<'_>,
) -> Result<Resolution, Problems> {
    let mut problems = paths::check(root.spec.files.iter().map(|file| file.path.as_str()));
    let merged = match layers::merge_observed(root, sources, observer) {
        Ok(merged) => Some(merged),
        Err(found) => {
            problems.extend(found.0);
            None
        }
    };
    problems.extend(
        merged
            .iter()
            .flat_map(|merged| layers::validate(root, merged, observer)),
    );
    let mut bundle = Bundle::default();
    let mut rendered = "the files".to_owned();
    let mut renderer = Renderer {
        config: root,
        sources,
        tree: merged.as_ref().map(|merged| &merged.tree),
        templates: Templates::default(),
    };
    for (index, file) in root.spec.files.iter().enumerate() {
        // Some excess is rendered, so that the problem can name the largest files.
        let bytes: usize = bundle.files.values().map(|file| file.bytes.len()).sum();
        if bytes > 2 * MAX_BYTES {
            rendered = format!("the first {index} of {} files", root.spec.files.len());
            break;
        }
        observer(Location::File(file.path.clone(), Box::default()));
        match renderer.render(file) {
            Ok(Some(rendered)) => drop(bundle.files.insert(file.path.clone(), rendered)),
            Ok(None) => {}
            Err(problem) => problems.push(problem),
        }
    }
    problems.extend(too_large(&bundle, &rendered));
    problems.extend(file_rules::check(&root.spec, &bundle, observer));
    if !problems.is_empty() {
        return Err(Problems::new(problems));
    }
    observer(Location::Field("layers"));
    let provenance = merged
        .as_ref()
        .map(|merged| Provenance::of(merged).to_json())
        .unwrap_or_default();
    // Provenance only explains values, so a lack of space for it must not prevent publishing.
    if bundle.size() + provenance.len() <= MAX_BYTES {
        bundle.provenance = provenance;
    }
    let misspelt = merged.as_ref().map(spellings::check).unwrap_or_default();
    let mut notes = merged.map(|merged| merged.notes).unwrap_or_default();
    for warning in misspelt {
        notes.warn(warning);
    }
    if let Some(published) = published {
        observer(Location::Field("validation"));
        let denials = change::denials(root, [published, &bundle], &notes);
        if !denials.is_empty() {
            return Err(Problems::new(denials));
        }
    }
    Ok(Resolution { bundle, notes })
}

/// Whether two bundles of the same files have the same values, perhaps with other quotes or another
/// order of keys.
#[must_use]
pub fn has_same_values(files: &[File], one: &Bundle, other: &Bundle) -> bool {
    let is_same = |file: &File| {
        let sides = (one.files.get(&file.path), other.files.get(&file.path));
        match sides {
            (Some(one), Some(other)) => {
                (one.mode, one.secret) == (other.mode, other.secret)
                    && files::has_same_value(file, &one.bytes, &other.bytes)
            }
            // An optional key to copy does not exist.
            (None, None) => true,
            _ => false,
        }
    };
    one.files.keys().eq(other.files.keys()) && files.iter().all(is_same)
}

/// Returns the problem of files that do not fit into a Secret, with the largest of them.
fn too_large(bundle: &Bundle, rendered: &str) -> Option<Problem> {
    let size = bundle.size();
    if size <= MAX_BYTES {
        return None;
    }
    let mut largest: Vec<_> = bundle
        .files
        .iter()
        .map(|(path, file)| (file.bytes.len(), path))
        .collect();
    largest.sort_unstable_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(b.1)));
    let largest: Vec<_> = largest
        .iter()
        .take(3)
        .map(|(bytes, path)| format!("{:.60} ({bytes})", path.as_str()))
        .collect();
    let reason = format!(
        "{rendered} with their manifest have {size} bytes, but at most {MAX_BYTES} fit; the \
         largest: {}",
        largest.join(", ")
    );
    Some(Problem::new(ProblemKind::TooLarge, reason).within(Location::Field("files")))
}
