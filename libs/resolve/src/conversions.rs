//! Finds values that mean something else in a file than they did in their layer.

use quorate_crds::{DistributedConfigSpec, File, Types};

use crate::{
    Merged, Problem, Syntax, Tree, Value, files, format::is_plain_in_ini, notes::warning, pointer,
    yaml::Written,
};

/// The filters by which a template can write a value without naming its key.
const WHOLE: [&str; 4] = ["items", "dictsort", "tojson", "toyaml"];

/// Returns a warning for the first such value of each file.
pub fn check(spec: &DistributedConfigSpec, merged: &Merged) -> Vec<Problem> {
    let of_file = |file: &File| {
        if file.config_map_key_ref.is_some() || file.secret_key_ref.is_some() {
            return None;
        }
        let from = file.from.as_deref().filter(|_| file.template.is_none());
        let mut path = pointer::tokens(from.unwrap_or_default())?;
        merged.tree.at(&path)?;
        let (part, search) = (merged.tree.nearest(&path), Search { spec, merged, file });
        let reason = search.first(part, &mut path)?;
        let at = pointer::of(merged.tree.shown_path(&path));
        Some(warning(reason).pointer(&at).file(&file.path))
    };
    spec.files.iter().filter_map(of_file).collect()
}

struct Search<'s> {
    spec: &'s DistributedConfigSpec,
    merged: &'s Merged,
    file: &'s File,
}

impl Search<'_> {
    /// Returns the first doubt, and leaves the path at its value.
    fn first(&self, part: &Tree, path: &mut Vec<String>) -> Option<&'static str> {
        for (key, member) in part.live_members() {
            path.push(key.to_owned());
            if let Some(reason) = self.first(member, path) {
                return Some(reason);
            }
            path.pop();
        }
        let Tree::Leaf {
            value,
            spelling,
            key,
            ..
        } = part
        else {
            return None;
        };
        let (syntax, template) = (files::syntax_of(self.file), self.file.template.as_deref());
        let name = path.last().map_or("", String::as_str);
        let was_text = part.written().and_then(Written::original).is_some();
        let is_empty = *value == Value::List(Vec::new()) && !was_text;
        if is_empty && syntax == Syntax::Env && template.is_none() {
            return Some(
                "an .env file cannot have an empty list, so its reader keeps its default: write \
                 an empty string, or delete the key",
            );
        }
        let has_syntax =
            |part: &Value| matches!(part, Value::String(text) if !is_plain_in_ini(text));
        let is_used = |text: &str| WHOLE.iter().chain([&name]).any(|word| text.contains(word));
        let keeps_types = matches!(syntax, Syntax::Json | Syntax::Toml);
        let has_word = || spelling.as_ref().is_some_and(|of| of.has_word_in(value));
        if template.map_or(keeps_types, is_used) && has_word() {
            return Some(
                "a word such as off, no or 1_000 is a string here; set its layer's `format: Yaml11` \
                 if your program needs a boolean or a number, or put the word in quotes",
            );
        }
        let is_confirmed = || {
            let mut layers = self.spec.layers.iter();
            let winner = self.merged.winner(part);
            layers.any(|of| Some(of.name.as_str()) == winner && of.types == Some(Types::Keep))
        };
        (key.verbatim == Some(Syntax::Ini)
            && syntax != Syntax::Ini
            && (is_empty && name.contains([':', '=']) || value.find(&has_syntax).is_some())
            && template.is_none_or(is_used)
            && !is_confirmed())
        .then_some(
            "it is taken as the INI document has it, with any quotes, escapes, comment or `key:`, \
             which the readers of INI would remove: override it with the plain value, or confirm \
             it by its layer's `types: Keep`",
        )
    }
}
