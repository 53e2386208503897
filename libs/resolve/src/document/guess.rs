//! Chooses between YAML and text for a key such as `password`, whose name says nothing.

use quorate_crds::Types;

use super::Reader;
use crate::{SourceKind, Syntax, Tree, Value, compat::Rules, notes::warning, parse};

impl Reader<'_> {
    pub(super) fn guess(&mut self, kind: SourceKind, bytes: &[u8]) -> Syntax {
        let Some(text) = parse::text(bytes).ok().filter(|_| !self.tokens.is_empty()) else {
            return Syntax::Yaml;
        };
        let line = text.trim_end_matches(['\r', '\n']);
        let has_lines = line.contains('\n');
        match parse::parse(bytes, Syntax::Yaml) {
            // A document with a mistake must not pass for text.
            Err(_) if has_lines && begins_as_document(text) => Syntax::Yaml,
            Err(_) if kind == SourceKind::Secret => Syntax::Text,
            Err(_) if self.earlier.is_some_and(Tree::is_scalar) => Syntax::Text,
            Err(_) => Syntax::Yaml,
            // A document without overrides.
            Ok(Value::Null) if self.earlier.is_some_and(Tree::has_live_member) => Syntax::Yaml,
            Ok(Value::List(_) | Value::Object(_)) if has_lines => Syntax::Yaml,
            Ok(_) if kind == SourceKind::Secret && self.sources.rules >= Rules::V0_6 => {
                Syntax::Text
            }
            Ok(value) => self.guess_setting(&value, text, line),
        }
    }

    /// Chooses for a single setting, which YAML reads as this value.
    fn guess_setting(&mut self, value: &Value, text: &str, line: &str) -> Syntax {
        let is_quoted = ['"', '\'']
            .iter()
            .any(|quote| line.starts_with(*quote) && line.ends_with(*quote));
        let earlier = self.earlier.filter(|_| self.sources.rules >= Rules::V0_6);
        // A boolean is read later, where a schema can keep it text.
        let begins_as_text = self.sources.rules >= Rules::V0_7
            && (matches!(value, Value::Bool(_)) || self.layer.types == Some(Types::Keep));
        let doubt = match value {
            Value::Bool(_) | Value::Number(_) if line == text && begins_as_text => {
                return Syntax::Text;
            }
            Value::String(read) if read == line && line != text => {
                "a string without the final line break"
            }
            Value::String(_) if is_quoted => "a string without the quotes",
            // The earlier value gives the type.
            _ if line == text && earlier.is_some_and(Tree::is_scalar) => return Syntax::Text,
            Value::List(_) | Value::Object(_) if earlier.is_some() => return Syntax::Yaml,
            Value::List(_) | Value::Object(_) => "a list or an object",
            Value::Bool(_) | Value::Number(_) if value.to_json().to_string().as_str() == line => {
                return Syntax::Yaml;
            }
            _ => return Syntax::Text,
        };
        self.warn(warning(format!(
            "its key is read as YAML, which gives {doubt}; set the layer's `format: Yaml` if that \
             is meant, or `format: Text`"
        )));
        Syntax::Yaml
    }
}

/// Whether the first line with content begins a mapping or a list.
fn begins_as_document(text: &str) -> bool {
    let mut lines = text.lines().map(str::trim);
    let has_content = |line: &&str| !(line.is_empty() || line.starts_with('#') || *line == "---");
    lines.find(has_content).is_some_and(|first| {
        ["{", "[", "-"].contains(&first)
            || first.starts_with("{\"")
            || first.starts_with("- ")
            || first.ends_with(':')
            || first.contains(": ")
    })
}
