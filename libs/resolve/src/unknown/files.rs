//! Renders the files of a config as far as their sources are known.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, File, head::BundleFile};

use super::Gap;
use crate::{
    Merged, Notes, Origin, Problem, ProblemKind, SourceKind, SourceRef, Tree, Value,
    files::Renderer,
    pointer,
    shared::syntax_on_offer,
    template::{self, Templates},
};

/// What a template gets for a value that only an unknown layer can have.
const PLACEHOLDER: &str = "(unknown)";

/// Renders a file without its unknown values. It is left out if that is not possible, and fails
/// only if no unknown source could cure the failure.
pub fn render(
    renderer: &mut Renderer<'_>,
    file: &File,
    merged: Option<&Merged>,
    notes: &mut Notes,
) -> Result<Option<BundleFile>, Problem> {
    let unknown = &renderer.sources.unknown;
    if let Some(source) = copied_from(renderer.config, file) {
        let result = renderer.render(file);
        let is_missing = (result.as_ref()).is_err_and(|it| it.kind == ProblemKind::SourceMissing);
        if unknown.unread.contains(&source) || is_missing && unknown.allows_missing {
            notes.unknown.insert(source);
            return Ok(None);
        }
        return result;
    }
    let Some(merged) = merged.filter(|merged| !merged.gaps().is_empty()) else {
        return renderer.render(file);
    };
    match &file.template {
        Some(text) => render_template(renderer, file, text, merged, notes),
        None => render_value(renderer, file, merged, notes),
    }
}

fn copied_from(config: &DistributedConfig, file: &File) -> Option<SourceRef> {
    let (kind, key) = match (&file.config_map_key_ref, &file.secret_key_ref) {
        (Some(key), _) => (SourceKind::ConfigMap, key),
        (None, key) => (SourceKind::Secret, key.as_ref()?),
    };
    Some(SourceRef::new(kind, &config.namespace()?, &key.name))
}

fn render_value(
    renderer: &mut Renderer<'_>,
    file: &File,
    merged: &Merged,
    notes: &mut Notes,
) -> Result<Option<BundleFile>, Problem> {
    let result = renderer.render(file);
    let Some(from) = pointer::tokens(file.from.as_deref().unwrap_or_default()) else {
        return result;
    };
    let gaps = merged.gaps().iter();
    let mut gaps: Vec<_> = gaps.filter_map(|gap| gap.within_file(&from)).collect();
    // Other formats spell a key in their own way, so the gap may be anywhere in the file.
    if syntax_on_offer(file).is_none() {
        for gap in &mut gaps {
            gap.at.clear();
        }
    }
    if !gaps.is_empty() {
        notes.partial_files.insert(file.path.clone(), gaps);
    }
    result.or_else(|problem| {
        let path = problem.pointer.as_deref().and_then(pointer::tokens);
        match path.and_then(|path| merged.gap_at(&path)) {
            Some(_) => Ok(None),
            None => Err(problem),
        }
    })
}

fn render_template(
    renderer: &mut Renderer<'_>,
    file: &File,
    text: &str,
    merged: &Merged,
    notes: &mut Notes,
) -> Result<Option<BundleFile>, Problem> {
    let paths = template::reads(text);
    let Some(gap) = paths.iter().find_map(|path| merged.gap_at(path)) else {
        return renderer.render(file);
    };
    let anywhere = Gap {
        at: Vec::new(),
        next_layer: 1,
        is_absent: false,
        ..gap.clone()
    };
    (notes.partial_files).insert(file.path.clone(), vec![anywhere]);
    let lacking = paths.iter().filter(|path| merged.tree.at(path).is_none());
    let (unknown, undefined): (Vec<_>, Vec<_>) =
        lacking.partition(|path| merged.gap_at(path).is_some());
    let mut tree = merged.tree.clone();
    for path in unknown {
        let value = Tree::patch(Value::String(PLACEHOLDER.into()), Origin::default());
        tree.merge(value.nested_at(path, 0));
    }
    let mut renderer = Renderer {
        tree: Some(&tree),
        templates: Templates::default(),
        ..*renderer
    };
    renderer.render(file).or_else(|problem| {
        let mut undefined = undefined.iter();
        if undefined.any(|path| template::fails_at(text, &problem, path)) {
            Err(problem)
        } else {
            Ok(None)
        }
    })
}
