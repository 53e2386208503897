//! The places in a file that its program fills in before it parses the file, such as `${PORT}`.

use std::{borrow::Cow, sync::LazyLock};

use regex::Regex;

/// The usual syntaxes. None can contain its own beginning, so a search takes linear time.
const SYNTAXES: [&str; 9] = [
    r"\{\{[^{}\n]+\}\}",
    r"[$#%]\{[^{}\n]+\}",
    r"\$\([^()\n]+\)",
    r"<%[^%\n]+%>",
    r"\{%[^%\n]+%\}",
    r"\$[A-Z_][A-Z0-9_]*",
    r"%[A-Z_][A-Z0-9_]*%",
    r"@[A-Za-z][A-Za-z0-9_.]*@",
    r"__[A-Z][A-Z0-9]*(?:_[A-Z0-9]+)*__",
];

static ANY: LazyLock<Option<Regex>> = LazyLock::new(|| Regex::new(&SYNTAXES.join("|")).ok());

/// Whether a text has a placeholder.
pub fn has_one(text: &str) -> bool {
    ANY.as_ref().is_some_and(|any| any.is_match(text))
}

/// Returns a text as its program might parse it: with a digit for each placeholder, and without a
/// placeholder that has a line to itself, such as `{{ end }}`. All lines keep their numbers.
pub fn filled(text: &str) -> Cow<'_, str> {
    let Some(any) = ANY.as_ref().filter(|any| any.is_match(text)) else {
        return text.into();
    };
    let lines = text.split_inclusive('\n').map(|line| {
        let filled = any.replace_all(line, "0");
        let is_alone = filled != line && filled.trim() == "0";
        if is_alone { "\n".into() } else { filled }
    });
    lines.collect::<String>().into()
}
