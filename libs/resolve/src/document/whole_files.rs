//! Refuses the documents that a layer without `key` would take as one string by mistake.

use quorate_crds::{File, KeyStyle};

use super::Reader;
use crate::{
    Location, Problem, SourceKind, SourceRef, Syntax, compat::Rules, files, pointer,
    problem::invalid,
};

impl Reader<'_> {
    /// Refuses a key whose text was meant to be parsed, since its values would override nothing.
    pub(super) fn check_whole_file(
        &self,
        source: &SourceRef,
        key: &str,
        text: &str,
    ) -> Result<(), Problem> {
        let Some(syntax) = Syntax::of_extension(key).filter(|syntax| has_structure(text, *syntax))
        else {
            return Ok(());
        };
        let is_meant =
            self.layer.keys == Some(KeyStyle::Literal) || self.is_used_as_text(source, key);
        if is_meant || self.sources.rules == Rules::V0_5 {
            return Ok(());
        }
        let field = if source.kind == SourceKind::Secret {
            "secretRef"
        } else {
            "configMapRef"
        };
        let reason = format!(
            "the {} file {key} of {source} would become one string; set `key: {key}` in {field} to \
             merge its values, or `keys: Literal` in the layer if the string is meant",
            syntax.name()
        );
        Err(invalid(reason).within(Location::Field(field)))
    }

    /// Whether a file takes the text of a key as it is.
    pub(super) fn is_used_as_text(&self, source: &SourceRef, key: &str) -> bool {
        let mut files = self.config.spec.files.iter().chain(&self.root.spec.files);
        files.any(|file| self.uses_as_text(file, source, key))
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
