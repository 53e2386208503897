//! Random values: texts of parts that formats and readers have a meaning for.

use proptest::{prelude::*, sample::select, strategy::ValueTree, test_runner::TestRunner};
use quorate_resolve::Value;

use super::{check::Case, corpus::CORPUS};

fn text() -> impl Strategy<Value = String> {
    prop::collection::vec(select(&CORPUS.parts[..]), 0..7).prop_map(|parts| parts.concat())
}

/// Texts that .env files for all readers can hold too.
fn plain_text() -> impl Strategy<Value = String> {
    text().prop_map(|text| text.replace(['\'', '\r', '\\', '{', '\0'], ""))
}

fn value(text: BoxedStrategy<String>, key: BoxedStrategy<String>) -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![
        6 => text.prop_map(Value::String),
        1 => any::<bool>().prop_map(Value::Bool),
        1 => any::<i64>().prop_map(|n| Value::Number(n.into())),
        1 => any::<f64>().prop_filter_map("finite", |n| {
            serde_json::Number::from_f64(n).map(Value::Number)
        }),
    ];
    let object = move |member: BoxedStrategy<Value>| {
        prop::collection::vec((key.clone(), member), 1..5)
            .prop_map(|members| Value::Object(members.into_iter().collect()))
    };
    let nested = object.clone();
    let member = leaf.prop_recursive(3, 12, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 1..4).prop_map(Value::List),
            nested(inner),
        ]
    });
    object(member.boxed())
}

/// As many values as proptest's cases, with its seed. One half has any keys and texts.
pub fn cases() -> Vec<Case> {
    let config = ProptestConfig::default();
    let cases = config.cases;
    let mut runner = TestRunner::new(config);
    let any = value(text().boxed(), text().boxed());
    // None is a variable that shells set themselves.
    let plain = value(plain_text().boxed(), "[a-m]{1,3}".boxed());
    let values = any.prop_union(plain);
    (0..cases)
        .map(|index| {
            let value = values.new_tree(&mut runner).unwrap().current();
            Case::new("random", index.to_string(), value)
        })
        .collect()
}
