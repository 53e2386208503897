//! Resolves a config and its sources to a bundle of files.

use quorate_crds::{
    DistributedConfig, DistributedConfigSpec, File,
    head::{Bundle, MAX_BYTES, SALT_BYTES},
};

use crate::{
    Notes, change,
    compat::{MergeRules, Rules},
    conversions, file_rules,
    files::{self, Renderer},
    files_from, layers,
    masked::MaskedFiles,
    notes::warning,
    paths,
    problem::{Location, Observer, Problem, ProblemKind, Problems},
    provenance::{Merged, Provenance},
    public_values::StoredValues,
    sources::Sources,
    spellings, stages,
    template::Templates,
    unknown,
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
    if let Some(agreed) = &sources.agreed {
        return crate::agreed::check(root, sources, (agreed, published), observer);
    }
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
    let (mut bundle, mut notes) = (Bundle::default(), Notes::default());
    let mut rendered = "the files".to_owned();
    let mut renderer = Renderer {
        config: root,
        sources,
        tree: merged.as_ref().map(|merged| &merged.tree),
        templates: Templates::default(),
    };
    for (index, file) in root.spec.files.iter().enumerate() {
        // Some excess is rendered, so that the problem can name the largest files.
        if bundle.file_bytes() > files_from::capacity(&root.spec) + MAX_BYTES {
            rendered = format!("the first {index} of {} files", root.spec.files.len());
            break;
        }
        observer(Location::File(file.path.clone(), Box::default()));
        match unknown::files::render(&mut renderer, file, merged.as_ref(), &mut notes) {
            Ok(Some(rendered)) => drop(bundle.files.insert(file.path.clone(), rendered)),
            Ok(None) => {}
            Err(problem) => problems.push(problem),
        }
    }
    if !root.spec.files_from.is_empty() {
        observer(Location::Field("filesFrom"));
        problems.extend(files_from::add(root, sources, &mut bundle, &mut notes));
    }
    let stored = match root.spec.compression {
        Some(_) => bundle.stored_size(),
        None => bundle.size(),
    };
    // The operator adds a salt to files with a Secret's value.
    let has_secret = bundle.files.values().any(|file| file.secret);
    let stored = stored
        + if has_secret && sources.rules >= Rules::V0_6 {
            SALT_BYTES
        } else {
            0
        };
    problems.extend(too_large(&root.spec, &bundle, stored, &rendered));
    problems.extend(file_rules::check(&root.spec, &bundle, &mut notes, observer));
    for curable in problems.extract_if(.., |problem| problem.kind == ProblemKind::Warning) {
        notes.warn(curable);
    }
    if !problems.is_empty() {
        return Err(Problems::new(problems));
    }
    observer(Location::Field("layers"));
    if let Some(merged) = &merged {
        stages::check(root, sources, merged, &mut notes);
        let provenance = Provenance::of(merged);
        let masked = MaskedFiles::render(root, &merged.tree, &bundle);
        // Provenance only explains values, so a lack of space for it must not prevent publishing.
        let fits = |json: &Vec<u8>| stored + json.len() <= MAX_BYTES;
        let rules = MergeRules::used_for(root, sources);
        let with = |masked: &MaskedFiles, values: StoredValues| {
            Some(masked.to_json_with(&provenance, &values, &rules)).filter(fits)
        };
        let values = StoredValues::of(&root.spec, &merged.tree, &bundle, &masked);
        bundle.provenance = with(&masked, values)
            .or_else(|| with(&masked, StoredValues::default()))
            .or_else(|| with(&MaskedFiles::default(), StoredValues::default()))
            .or_else(|| serde_json::to_vec(&rules).ok().filter(fits))
            .unwrap_or_default();
    }
    let doubts = |merged| {
        [
            spellings::check(merged),
            conversions::check(&root.spec, merged),
            idle_validation(&root.spec, merged).into_iter().collect(),
        ]
    };
    let doubts: Vec<_> = merged.iter().flat_map(doubts).flatten().collect();
    let of_layers = merged.map_or_default(|merged| merged.notes);
    (notes.unknown).extend(of_layers.gaps.into_iter().map(|gap| gap.source));
    (notes.absent, notes.blank) = (of_layers.absent, of_layers.blank);
    for warning in of_layers.warnings.into_iter().chain(doubts) {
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

/// Warns of a schema or rules that seem to guard the files of `filesFrom`, but see no value.
fn idle_validation(spec: &DistributedConfigSpec, merged: &Merged) -> Option<Problem> {
    if spec.files_from.is_empty() || merged.tree.has_live_member() {
        return None;
    }
    let validation = spec.validation.as_ref()?;
    let (subject, location) = match (&validation.schema, validation.rules.is_empty()) {
        (Some(_), _) => ("validation.schema checks", Location::Schema),
        (None, false) => ("validation.rules check", Location::Rule(0)),
        (None, true) => return None,
    };
    let reason = format!(
        "{subject} nothing, because no layer has a value and the files of filesFrom are not merged; \
         check these files with validation.files"
    );
    Some(warning(reason).within(location))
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
    let mut copies = one
        .files
        .iter()
        .filter(|(path, _)| files.iter().all(|file| file.path != **path));
    one.files.keys().eq(other.files.keys())
        && files.iter().all(is_same)
        && copies.all(|(path, file)| other.files.get(path) == Some(file))
}

/// Returns the problem of files that do not fit into a Secret, with the largest of them.
fn too_large(
    spec: &DistributedConfigSpec,
    bundle: &Bundle,
    size: usize,
    rendered: &str,
) -> Option<Problem> {
    if size <= MAX_BYTES {
        return None;
    }
    // Readers of the status may not know the keys of a Secret.
    let is_declared = |path: &String| spec.files.iter().any(|file| file.path == *path);
    let mut largest: Vec<_> = bundle
        .files
        .iter()
        .map(|(path, file)| {
            let is_public = !file.secret || is_declared(path);
            let name = if is_public {
                path.as_str()
            } else {
                "a key of a Secret"
            };
            (file.bytes.len(), name)
        })
        .collect();
    largest.sort_unstable_by(|a, b| b.0.cmp(&a.0).then(a.1.cmp(b.1)));
    let largest: Vec<_> = largest
        .iter()
        .take(3)
        .map(|(bytes, path)| format!("{path:.60} ({bytes})"))
        .collect();
    let (plain, capacity) = (bundle.file_bytes(), files_from::capacity(spec));
    let excess = match spec.compression {
        None if spec.files_from.is_empty() => {
            format!("with their manifest have {size} bytes, but at most {MAX_BYTES} fit")
        }
        None => format!(
            "with their manifest have {size} bytes, but at most {MAX_BYTES} fit without `compression: Gzip`"
        ),
        Some(_) if plain > capacity => format!("have {plain} bytes, but at most {capacity} fit"),
        Some(_) => format!("have {size} bytes after compression, but at most {MAX_BYTES} fit"),
    };
    let reason = format!("{rendered} {excess}; the largest: {}", largest.join(", "));
    let field = if spec.files.is_empty() {
        "filesFrom"
    } else {
        "files"
    };
    Some(Problem::new(ProblemKind::TooLarge, reason).within(Location::Field(field)))
}
