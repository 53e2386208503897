//! Writes INI files. A value from an INI document is written as it was; any other only if it needs
//! no quotes, about which readers disagree.

use indexmap::IndexMap;

use super::FormatError;
use crate::{Syntax, tree::Tree, value::Value};

/// Writes the members of an object, which is the value of `tree`.
pub fn write(tree: &Tree, members: &IndexMap<String, Value>) -> Result<String, FormatError> {
    let (mut file, mut sections) = (String::new(), String::new());
    for (name, value) in members {
        if !matches!(repeated(value).first(), Some(Value::Object(_))) {
            file += &lines(tree, std::slice::from_ref(name), value)?;
            continue;
        }
        for section in repeated(value) {
            let (Value::Object(members), false) = (section, name.contains(char::is_control)) else {
                return Err(FormatError::at(
                    &[name],
                    "an INI section is an object with a name of one line: change it, or use a template",
                ));
            };
            sections += &format!("\n[{name}]\n");
            for (key, value) in members {
                sections += &lines(tree, &[name.clone(), key.clone()], value)?;
            }
        }
    }
    Ok((file + &sections).trim_start().to_owned())
}

fn repeated(value: &Value) -> &[Value] {
    match value {
        Value::List(items) => items,
        one => std::slice::from_ref(one),
    }
}

fn lines(tree: &Tree, path: &[String], value: &Value) -> Result<String, FormatError> {
    let key = path.last().map_or("", String::as_str);
    let is_verbatim = tree.nearest(path).key().verbatim == Some(Syntax::Ini);
    let needs_quotes = || {
        FormatError::at(
            path,
            "the key or its value needs quotes, about which INI readers disagree: write it as your \
            program reads it, in a layer of the format Ini or in a template",
        )
    };
    if !is_verbatim
        && (!is_plain(key) || key.is_empty() || key.contains(['=', ':']) || key.starts_with('['))
    {
        return Err(needs_quotes());
    }
    let line = |value: &Value| match value {
        Value::Null => Ok(String::new()),
        Value::String(text) if text.is_empty() || is_verbatim && text.starts_with('\n') => {
            Ok(format!("{key} ={text}\n"))
        }
        Value::String(text) if is_verbatim || is_plain(text) => Ok(format!("{key} = {text}\n")),
        Value::String(text) if text.strip_suffix('\n').is_some_and(is_plain) => {
            Err(FormatError::at(
                path,
                "the value ends with a line break, which INI cannot represent: store it without one, as by `echo -n`",
            ))
        }
        Value::String(_) => Err(needs_quotes()),
        Value::DateTime(date) => Ok(format!("{key} = {date}\n")),
        Value::Bool(_) | Value::Number(_) => Ok(format!("{key} = {}\n", value.to_json())),
        Value::List(_) | Value::Object(_) => Err(FormatError::at(
            path,
            "INI has one level of sections: give the section a name with dots, as by `at: /auth.ldap` in place of `keys: Nested`",
        )),
    };
    // An empty line keeps go-ini from joining the next one to a backslash.
    let ended = |line: String| {
        let end = if line.ends_with("\\\n") { "\n" } else { "" };
        line + end
    };
    match repeated(value) {
        [] => Ok(ended(format!("{key}\n"))),
        values => values.iter().map(|value| line(value).map(ended)).collect(),
    }
}

/// Whether all readers take the text as it is.
pub fn is_plain(text: &str) -> bool {
    text.trim() == text
        && !text.starts_with(['"', '\'', '`'])
        && !text.contains(|c: char| c.is_control() || matches!(c, '#' | ';' | '\\'))
}
