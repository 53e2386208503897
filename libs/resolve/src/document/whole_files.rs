//! Finds the files that a layer without `key` takes as one string by mistake.

use quorate_crds::{File, KeyStyle};

use super::Reader;
use crate::{Location, Problem, SourceKind, SourceRef, Syntax, files, notes::warning, pointer};

impl Reader<'_> {
    /// Returns the warning for a key whose text was probably meant to be parsed.
    pub(super) fn whole_file(&self, source: &SourceRef, key: &str, text: &str) -> Option<Problem> {
        let syntax = Syntax::of_extension(key).filter(|syntax| has_structure(text, *syntax))?;
        let mut files = self.config.spec.files.iter().chain(&self.root.spec.files);
        let is_meant = self.layer.keys == Some(KeyStyle::Literal)
            || files.any(|file| self.uses_as_text(file, source, key));
        if is_meant {
            return None;
        }
        let field = if source.kind == SourceKind::Secret {
            "secretRef"
        } else {
            "configMapRef"
        };
        let reason = format!(
            "the {} file {key} of {source} becomes one string. Set `key: {key}` in {field} to \
             merge its values, or `keys: Literal` in the layer if the string is meant",
            syntax.name()
        );
        Some(
            warning(reason)
                .within(Location::Field(field))
                .layer(&self.layer.name),
        )
    }

    fn uses_as_text(&self, file: &File, source: &SourceRef, key: &str) -> bool {
        if let Some(copy) = file
            .config_map_key_ref
            .as_ref()
            .or(file.secret_key_ref.as_ref())
        {
            return copy.name == source.name && copy.key == key;
        }
        if let Some(template) = &file.template {
            let parent = self.tokens.last().map_or("self", String::as_str);
            let loops_over_keys = [" ", "|"]
                .iter()
                .any(|end| template.contains(&format!(" in {parent}{end}")));
            let names_key = ['"', '\'']
                .iter()
                .any(|quote| template.contains(&format!("{quote}{key}{quote}")));
            return loops_over_keys || names_key;
        }
        // The other formats would put the text in quotes.
        let keeps_text = matches!(files::syntax_of(file), Syntax::Text | Syntax::Ini);
        let from = file
            .from
            .as_deref()
            .and_then(pointer::tokens)
            .unwrap_or_default();
        keeps_text && from.last().is_some_and(|last| last == key)
    }
}

/// Tells a document from a setting whose name only ends like a file's, such as `log.json: "true"`.
fn has_structure(text: &str, syntax: Syntax) -> bool {
    let text = text.trim();
    let assignment = match syntax {
        Syntax::Yaml | Syntax::Json => ": ",
        _ => "=",
    };
    text.contains('\n') || text.starts_with(['{', '[']) || text.contains(assignment)
}
