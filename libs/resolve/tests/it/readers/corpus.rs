//! The fixed values: strings, numbers and keys that some format, reader or shell has a meaning for.

use std::sync::LazyLock;

use indexmap::IndexMap;
use quorate_resolve::Value;
use serde::Deserialize;
use serde_json::{Number, json};

use super::check::Case;

#[derive(Deserialize)]
pub struct Corpus {
    /// Names of values in YAML 1.1 and 1.2, and in other languages.
    words: Vec<String>,
    /// Numbers and dates of all formats, and texts that look like them.
    numeric: Vec<String>,
    /// Characters with a meaning in YAML, TOML, JSON or properties.
    syntax: Vec<String>,
    /// Characters with a meaning in shells and dotenv libraries.
    shell: Vec<String>,
    /// Several lines, which YAML folds, and which shells and properties continue.
    lines: Vec<String>,
    /// Characters of many scripts, without width, or without a meaning.
    unicode: Vec<String>,
    numbers: Vec<Number>,
    keys: Vec<String>,
    /// The parts of random texts.
    pub parts: Vec<String>,
}

pub static CORPUS: LazyLock<Corpus> =
    LazyLock::new(|| serde_json::from_str(include_str!("../../data/corpus.json")).unwrap());

fn text(text: impl Into<String>) -> Value {
    Value::String(text.into())
}

fn object<const N: usize>(members: [(&str, Value); N]) -> Value {
    let members = members.map(|(key, member)| (key.to_owned(), member));
    Value::Object(IndexMap::from(members))
}

/// The value as a member and as an item, with another after it that would show a wrong end.
fn placed(value: &Value) -> Value {
    let item = object([("first", value.clone()), ("second", text("b"))]);
    object([
        ("value", value.clone()),
        ("items", Value::List(vec![value.clone(), item])),
        ("after", text("a")),
    ])
}

pub fn strings() -> Vec<Case> {
    let Corpus {
        words,
        numeric,
        syntax,
        shell,
        lines,
        unicode,
        ..
    } = &*CORPUS;
    let capitalized = |word: &str| word[..1].to_uppercase() + &word[1..];
    let words = words
        .iter()
        .flat_map(|word| [word.clone(), capitalized(word), word.to_uppercase()]);
    let others = [numeric, syntax, shell, lines, unicode];
    let controls = ('\0'..' ').chain('\u{7f}'..='\u{9f}');
    let long = [
        "word ".repeat(60),
        "word ".repeat(60) + "\n" + &"- no: #".repeat(30),
        "x".repeat(200),
        "é".repeat(2000),
        "a line\n".repeat(2000),
        "x".repeat(70_000),
    ];
    words
        .chain(others.into_iter().flatten().cloned())
        .chain(controls.map(|c| format!("a{c}b")))
        .chain(long)
        .map(|string| Case::new("strings", format!("{string:?}"), placed(&text(string))))
        .collect()
}

pub fn numbers() -> Vec<Case> {
    let numbers = CORPUS.numbers.iter().cloned();
    numbers
        .map(|number| {
            Case::new(
                "numbers",
                number.to_string(),
                placed(&Value::Number(number)),
            )
        })
        .collect()
}

pub fn keys() -> Vec<Case> {
    let long = [100, 127, 128, 129, 1000, 1023, 1024, 1025, 5000].map(|length| "k".repeat(length));
    CORPUS
        .keys
        .iter()
        .cloned()
        .chain(long)
        .map(|key| {
            let below = Value::Object(IndexMap::from([(key.clone(), text("no"))]));
            let value = Value::Object(IndexMap::from([
                (key.clone(), text("a")),
                ("below".to_owned(), below.clone()),
                ("items".to_owned(), Value::List(vec![below])),
            ]));
            Case::new("keys", format!("{key:?}"), value)
        })
        .collect()
}

pub fn nested() -> Vec<Case> {
    // The order of keys decides which route applies.
    let routes = [("vip", "/vip/**"), ("all", "/**"), ("a", "/a")];
    let order = object([
        (
            "zuul",
            object(routes.map(|(key, route)| (key, text(route)))),
        ),
        (
            "items",
            Value::List(vec![object([("z", text("1")), ("a", text("2"))])]),
        ),
        ("b", text("last")),
    ]);
    let deep = |levels, end| (1..levels).fold(end, |inner, _| json!([inner]));
    let others = [
        ("empty object", json!({})),
        ("50 levels", json!({"a": deep(50, json!("end"))})),
        (
            "50 levels and an empty list",
            json!({"a": deep(50, json!([]))}),
        ),
        ("60 levels", json!({"a": deep(60, json!("end"))})),
        ("lists", json!({"a": [[[1], 2], "b", [["c"]]]})),
        (
            "tables",
            json!({"a": [{"b": {"c": 1}, "d": "e"}], "f": [{"g": 1}, {"g": 2}], "h": "i"}),
        ),
        (
            "types",
            json!({"a": [1, "1", 1.0, "1.0", true, "true", false, "false"], "b": true}),
        ),
        ("nulls", json!({"a": [null, "null", "~", "", {"b": null}]})),
        (
            "keys with null",
            json!({"a": null, "b": {"c": null}, "d": [{"e": null, "f": 1}], "g": ""}),
        ),
        (
            "empty",
            json!({"a": [], "b": {}, "c": [[], {}], "d": [{"e": []}], "f": ""}),
        ),
    ];
    let others = others.map(|(name, value)| (name, Value::from(value)));
    [("order", order)]
        .into_iter()
        .chain(others)
        .map(|(name, value)| Case::new("nested", name, value))
        .collect()
}
