//! Renders the files of a config: from the merged value, by a template, or as a copy of a key.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, File, Format, KeyRef, head::BundleFile};

use crate::{
    compat::Rules,
    format::{self, FormatOptions, php},
    parse::{Syntax, parse},
    pointer,
    problem::{Location, Problem, ProblemKind, missing, missing_key},
    sources::{SourceKind, SourceRef, Sources},
    template::Templates,
    tree::Tree,
};

/// The mode of all files by default. As with a Secret volume, only the mount decides who may read a
/// password, because a process that changes its user also loses its groups.
pub const DEFAULT_MODE: u32 = 0o444;

/// The inputs of a config's files.
pub struct Renderer<'a> {
    /// The config.
    pub config: &'a DistributedConfig,
    /// The objects that it refers to.
    pub sources: &'a Sources,
    /// The merged value; `None` if there is none, which is reported as a problem of its own.
    pub tree: Option<&'a Tree>,
    /// The templates so far, whose work is limited together.
    pub templates: Templates,
}

impl Renderer<'_> {
    /// Renders a file. Returns `None` for a copy of an optional key that is missing, and when the
    /// merged value is missing.
    pub fn render(&mut self, file: &File) -> Result<Option<BundleFile>, Problem> {
        let (config, sources, tree) = (self.config, self.sources, self.tree);
        let with_path = |problem: Problem| problem.file(&file.path);
        let content = match (
            &file.template,
            &file.config_map_key_ref,
            &file.secret_key_ref,
        ) {
            (None, None, None) => tree
                .map(|tree| render_value(file, tree, sources))
                .transpose(),
            (Some(template), None, None) => tree
                .map(|tree| self.templates.render(template, tree))
                .transpose(),
            (None, Some(key), None) => copy_key(config, sources, SourceKind::ConfigMap, key),
            (None, None, Some(key)) => copy_key(config, sources, SourceKind::Secret, key),
            _ => Err(Problem::new(
                ProblemKind::FormatFailed,
                "a file has at most one of template, configMapKeyRef, secretKeyRef",
            )),
        };
        let Some((bytes, secret)) = content.map_err(with_path)? else {
            return Ok(None);
        };
        let mode = match file.mode {
            None => sources.default_mode(secret),
            Some(mode) => u32::try_from(mode)
                .ok()
                .filter(|mode| *mode <= 0o777)
                .ok_or_else(|| {
                    let reason = format!("mode {mode} is not within 0 to 511 (0777)");
                    let problem = Problem::new(ProblemKind::FormatFailed, reason);
                    with_path(problem.within(Location::Field("mode")))
                })?,
        };
        Ok(Some(BundleFile {
            mode,
            secret,
            bytes,
        }))
    }
}

/// Whether two texts for a file have the same value. Copies and templates have the form that the
/// user chose, so it counts.
#[must_use]
pub fn has_same_value(file: &File, one: &[u8], other: &[u8]) -> bool {
    let is_copied = file.config_map_key_ref.is_some() || file.secret_key_ref.is_some();
    if is_copied || file.template.is_some() {
        return one == other;
    }
    let syntax = syntax_of(file);
    let value = |bytes| parse(bytes, syntax).ok();
    one == other || value(one).is_some_and(|one| value(other) == Some(one))
}

/// Returns the syntax of a file, by its format or its path.
pub fn syntax_of(file: &File) -> Syntax {
    match FormatOptions::from(file).format {
        Format::Yaml => Syntax::Yaml,
        Format::Json => Syntax::Json,
        Format::Toml => Syntax::Toml,
        Format::Properties => Syntax::Properties,
        Format::Env => Syntax::Env,
        Format::Ini => Syntax::Ini,
        Format::Text => Syntax::Text,
    }
}

fn render_value(file: &File, tree: &Tree, sources: &Sources) -> Result<(Vec<u8>, bool), Problem> {
    let from = file.from.as_deref().unwrap_or_default();
    let problem = |reason: &str| Problem::new(ProblemKind::FormatFailed, reason);
    let options = FormatOptions::from(file);
    if options.format != Format::Env && (file.dialect.is_some() || file.key_case.is_some()) {
        return Err(problem("dialect and keyCase need `format: Env`"));
    }
    let tokens = pointer::tokens(from)
        .ok_or_else(|| problem("`from` is not a JSON pointer").pointer(from))?;
    let mut part = tree
        .at(&tokens)
        .ok_or_else(|| problem(&nothing_at(tree, &tokens)).pointer(from))?;
    if options.format == Format::Ini
        && sources.rules >= Rules::V0_6
        && php::is_for_php(&file.path, &part)
    {
        php::quote_passwords(part.to_mut());
    }
    let bytes = format::render(&part, options).map_err(|error| {
        let below = part.shown_path(&pointer::tokens(&error.pointer).unwrap_or_default());
        problem(&error.reason).pointer(&pointer::of(tokens.iter().chain(&below)))
    })?;
    Ok((bytes, part.secret()))
}

/// Says that `from` leads nowhere, with a pointer nearby that does not.
fn nothing_at(tree: &Tree, tokens: &[String]) -> String {
    let mut parents = (0..tokens.len()).rev().map(|length| &tokens[..length]);
    let example = parents.find_map(|parent| {
        let part = tree.at(parent)?;
        let (key, _) = part
            .live_members()
            .find(|(_, member)| !member.key().is_secret)?;
        let path = parent.iter().map(String::as_str).chain([key]);
        Some(format!(
            "write a pointer such as {}, or ",
            pointer::of(path)
        ))
    });
    format!(
        "the merged value has nothing at `from`: {}leave it out for all values",
        example.unwrap_or_default()
    )
}

fn copy_key(
    config: &DistributedConfig,
    sources: &Sources,
    kind: SourceKind,
    key: &KeyRef,
) -> Result<Option<(Vec<u8>, bool)>, Problem> {
    let reference = SourceRef::new(kind, &config.namespace().unwrap_or_default(), &key.name);
    let keys = sources.keys(&reference);
    match keys.and_then(|keys| keys.0.get(&key.key)) {
        Some(bytes) => Ok(Some((bytes.clone(), kind == SourceKind::Secret))),
        None if key.optional => Ok(None),
        None if keys.is_some() => Err(missing_key(&reference, &key.key)),
        None => Err(missing(&reference)),
    }
}
