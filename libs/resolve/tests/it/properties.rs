//! Properties that hold for every value: merging follows RFC 7396, provenance explains each leaf,
//! and output parses back.

use std::{collections::BTreeMap, sync::Arc};

use proptest::{prelude::*, sample::select};
use quorate_crds::{Dialect, Format};
use quorate_resolve::{
    FormatError, FormatOptions, KeyTraits, Keys, Origin, Part, Provenance, SourceKind, Sources,
    Syntax, Tree, entries,
    keys::{join, split},
    merge, parse, render, resolve,
};
use serde_json::{Map, Value, json};

use crate::support::{TestSources, config, reference};

/// The algorithm of RFC 7396, section 2.
fn merge_patch(target: Value, patch: &Value) -> Value {
    let Value::Object(patch) = patch else {
        return patch.clone();
    };
    let mut target = if let Value::Object(target) = target {
        target
    } else {
        Map::new()
    };
    for (name, value) in patch {
        if value.is_null() {
            target.remove(name);
        } else {
            let old = target.remove(name).unwrap_or(Value::Null);
            target.insert(name.clone(), merge_patch(old, value));
        }
    }
    Value::Object(target)
}

/// Merges by a tree. The nulls of the target are values, so the tree is built without a patch.
fn merged(target: &Value, patch: &Value) -> Value {
    fn document(value: &Value) -> Tree {
        let (key, layers) = (KeyTraits::default(), vec![0]);
        match value {
            Value::Object(map) => Tree::Object {
                members: map
                    .iter()
                    .map(|(key, member)| (key.clone(), document(member)))
                    .collect(),
                own: None,
                key,
                layers,
            },
            value => Tree::Leaf {
                spelling: None,
                value: value.clone().into(),
                secret: false,
                key,
                layers,
            },
        }
    }
    let mut tree = document(target);
    let origin = Origin {
        layer: 1,
        ..Origin::default()
    };
    tree.merge(Tree::patch(patch.clone().into(), origin));
    tree.value().unwrap().to_json()
}

#[test]
fn rfc_7396_appendix_a() {
    for (original, patch, result) in [
        (json!({"a": "b"}), json!({"a": "c"}), json!({"a": "c"})),
        (
            json!({"a": "b"}),
            json!({"b": "c"}),
            json!({"a": "b", "b": "c"}),
        ),
        (json!({"a": "b"}), json!({"a": null}), json!({})),
        (
            json!({"a": "b", "b": "c"}),
            json!({"a": null}),
            json!({"b": "c"}),
        ),
        (json!({"a": ["b"]}), json!({"a": "c"}), json!({"a": "c"})),
        (json!({"a": "c"}), json!({"a": ["b"]}), json!({"a": ["b"]})),
        (
            json!({"a": {"b": "c"}}),
            json!({"a": {"b": "d", "c": null}}),
            json!({"a": {"b": "d"}}),
        ),
        (
            json!({"a": [{"b": "c"}]}),
            json!({"a": [1]}),
            json!({"a": [1]}),
        ),
        (json!(["a", "b"]), json!(["c", "d"]), json!(["c", "d"])),
        (json!({"a": "b"}), json!(["c"]), json!(["c"])),
        (json!({"a": "foo"}), json!(null), json!(null)),
        (json!({"a": "foo"}), json!("bar"), json!("bar")),
        (
            json!({"e": null}),
            json!({"a": 1}),
            json!({"e": null, "a": 1}),
        ),
        (
            json!([1, 2]),
            json!({"a": "b", "c": null}),
            json!({"a": "b"}),
        ),
        (
            json!({}),
            json!({"a": {"bb": {"ccc": null}}}),
            json!({"a": {"bb": {}}}),
        ),
    ] {
        assert_eq!(merged(&original, &patch), result, "{original} + {patch}");
        assert_eq!(merge_patch(original, &patch), result);
    }
}

#[test]
fn merging_has_exceptions_from_associativity() {
    // Composing two patches loses what the second deletes (1), and that the first removed an object
    // before the second made a new one (2, 3). The property below leaves out exactly these cases.
    for (a, b, c) in [
        (json!({"x": 1}), json!({}), json!({"x": null})),
        (
            json!({"x": {"z": 3}}),
            json!({"x": 1}),
            json!({"x": {"y": 2}}),
        ),
        (
            json!({"x": {"z": 3}}),
            json!({"x": null}),
            json!({"x": {"y": 2}}),
        ),
    ] {
        assert_ne!(
            merged(&merged(&a, &b), &c),
            merged(&a, &merged(&b, &c)),
            "{a} {b} {c}"
        );
    }
}

const TEXTS: [&str; 26] = [
    "",
    " ",
    "no",
    "true",
    "null",
    "~",
    "1",
    "1e3",
    "0x1F",
    "0o7",
    "1_000",
    ".5",
    "-",
    "- a",
    "a: b",
    "#c",
    "x #y",
    "'",
    "\"",
    "a\nb",
    "\ttab ",
    "\\",
    "${x}`y`",
    "é😀",
    "2026-01-02",
    "a\r\n\u{7f}\u{85}\u{2028}",
];

fn text() -> impl Strategy<Value = String> {
    prop_oneof![select(&TEXTS[..]).prop_map(str::to_owned), "\\PC{0,12}"]
}

/// The current writer does not quote YAML 1.1's merge key.
fn key() -> impl Strategy<Value = String> {
    text().prop_filter("merge key", |key| key != "<<")
}

fn scalar() -> impl Strategy<Value = Value> {
    prop_oneof![
        any::<bool>().prop_map(Value::from),
        any::<i64>().prop_map(Value::from),
        any::<u64>().prop_map(Value::from),
        (-1e18..1e18).prop_map(Value::from),
        proptest::num::f64::NORMAL.prop_map(Value::from),
        text().prop_map(Value::from),
    ]
}

fn value_of(
    leaf: BoxedStrategy<Value>,
    key: BoxedStrategy<String>,
) -> impl Strategy<Value = Value> {
    leaf.prop_recursive(4, 24, 4, move |inner| {
        prop_oneof![
            prop::collection::vec(inner.clone(), 0..4).prop_map(Value::from),
            prop::collection::btree_map(key.clone(), inner, 0..4)
                .prop_map(|map| Value::Object(map.into_iter().collect())),
        ]
    })
}

fn object_of(
    leaf: BoxedStrategy<Value>,
    key: BoxedStrategy<String>,
) -> impl Strategy<Value = Value> {
    prop::collection::btree_map(key.clone(), value_of(leaf, key), 0..5)
        .prop_map(|map| Value::Object(map.into_iter().collect()))
}

/// Documents with few different keys, so that they overlap, and some nulls.
fn patch(nulls: u32) -> impl Strategy<Value = Value> {
    let leaf = prop_oneof![3 => (0..5).prop_map(Value::from), nulls => Just(Value::Null)];
    object_of(
        leaf.boxed(),
        select(&["a", "b", "c"][..]).prop_map(str::to_owned).boxed(),
    )
}

/// Keeps objects in `over` only where `under` has an object or nothing.
fn reshaped(over: &mut Value, under: &Value) {
    if let (Value::Object(over), Value::Object(under)) = (over, under) {
        for (key, member) in over {
            match under.get(key) {
                Some(below) if member.is_object() && !below.is_object() => *member = json!(7),
                Some(below) => reshaped(member, below),
                None => {}
            }
        }
    }
}

fn exact() -> impl Strategy<Value = Value> {
    object_of(
        prop_oneof![4 => scalar(), 1 => Just(Value::Null)].boxed(),
        key().boxed(),
    )
}

/// Collects leaves by joined key, as properties and env write them.
fn flattened(value: &Value, key: &str, env: bool, leaves: &mut BTreeMap<String, String>) {
    let joined = |name: &str| match (env, key.is_empty()) {
        (true, true) => name.to_uppercase(),
        (true, false) => format!("{key}_{}", name.to_uppercase()),
        (false, true) => name.to_owned(),
        (false, false) if name.starts_with('[') && name.ends_with(']') => format!("{key}{name}"),
        (false, false) => format!("{key}.{name}"),
    };
    match value {
        Value::Array(items) if items.is_empty() && !env => {
            leaves.insert(key.to_owned(), String::new());
        }
        Value::Object(map) => map
            .iter()
            .for_each(|(name, member)| flattened(member, &joined(name), env, leaves)),
        Value::Array(items) => items.iter().enumerate().for_each(|(index, item)| {
            let key = if env {
                format!("{key}_{index}")
            } else {
                format!("{key}[{index}]")
            };
            flattened(item, &key, env, leaves);
        }),
        Value::String(text) => drop(leaves.insert(key.to_owned(), text.clone())),
        other => drop(leaves.insert(key.to_owned(), other.to_string())),
    }
}

fn rendered(value: &Value, options: FormatOptions) -> Result<Vec<u8>, FormatError> {
    // A leaf keeps its nulls, which a patch would take for deletions.
    let tree = Tree::Leaf {
        spelling: None,
        value: value.clone().into(),
        secret: false,
        key: KeyTraits::default(),
        layers: Vec::new(),
    };
    render(&tree, options)
}

fn back(value: &Value, options: impl Into<FormatOptions>, syntax: Syntax) -> Value {
    let bytes = rendered(value, options.into()).unwrap();
    parse(&bytes, syntax)
        .unwrap_or_else(|error| panic!("{error:?} in {}", String::from_utf8_lossy(&bytes)))
        .to_json()
}

/// The value as formats without null have it.
fn without_null_members(value: Value) -> Value {
    let mut value = quorate_resolve::Value::from(value);
    value.remove_null_members();
    value.to_json()
}

/// The lines of properties documents, merged as flat files.
fn flat_union(documents: &[Vec<(String, u8)>]) -> BTreeMap<String, String> {
    let lines = documents.iter().flatten();
    lines
        .map(|(key, value)| (key.clone(), value.to_string()))
        .collect()
}

/// The keys of objects, each with the layer that gave it first, in order.
fn key_order(documents: &[Vec<String>]) -> Vec<&str> {
    let mut order = Vec::new();
    for key in documents.iter().flatten() {
        if !order.contains(&key.as_str()) {
            order.push(key);
        }
    }
    order
}

/// Collects leaves (scalars, arrays and empty objects) by pointer.
fn leaves(value: &Value, at: &str, found: &mut BTreeMap<String, Value>) {
    match value {
        Value::Object(map) if !map.is_empty() => {
            map.iter()
                .for_each(|(k, member)| leaves(member, &format!("{at}/{k}"), found));
        }
        other => drop(found.insert(at.to_owned(), other.clone())),
    }
}

fn layered(documents: &[String]) -> (quorate_crds::DistributedConfig, Sources) {
    layered_as("v.json", documents)
}

fn layered_as(key: &str, documents: &[String]) -> (quorate_crds::DistributedConfig, Sources) {
    let mut sources = Sources::default();
    let mut layers = Vec::new();
    for (index, text) in documents.iter().enumerate() {
        let keys = Keys(BTreeMap::from([(
            key.to_owned(),
            text.clone().into_bytes(),
        )]));
        sources.keys.insert(
            reference(SourceKind::ConfigMap, "shop", &format!("m{index}")),
            Some(Arc::new(keys)),
        );
        layers
            .push(json!({"name": format!("l{index}"), "configMapRef": {"name": format!("m{index}"), "key": key}}));
    }
    (
        config(
            &json!({"layers": layers, "files": [{"path": "all.json"}, {"path": "all.yaml"}]})
                .to_string(),
        ),
        sources,
    )
}

proptest! {
    #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn trees_merge_as_in_rfc_7396(target in patch(1), patch in patch(2)) {
        prop_assert_eq!(merged(&target, &patch), merge_patch(target, &patch));
    }

    /// Merging is associative if the last patch deletes nothing, and makes an object only where the
    /// one before has an object or nothing.
    #[test]
    fn merging_is_mostly_associative(a in patch(1), b in patch(1), mut c in patch(0)) {
        reshaped(&mut c, &b);
        prop_assert_eq!(merged(&merged(&a, &b), &c), merged(&a, &merged(&b, &c)));
    }

    #[test]
    fn equal_configs_give_equal_files(documents in prop::collection::vec(patch(1), 1..4)) {
        let texts: Vec<_> = documents.iter().map(Value::to_string).collect();
        let (mut root, sources) = layered(&texts);
        let bundle = resolve(&root, &sources).unwrap();
        prop_assert_eq!(&resolve(&root, &sources).unwrap(), &bundle);
        root.spec.files.reverse();
        let other = resolve(&root, &sources).unwrap();
        prop_assert_eq!(other.hash(), bundle.hash());
        prop_assert_eq!(other, bundle);
    }

    #[test]
    fn new_keys_follow_those_of_earlier_layers(documents in prop::collection::vec(
        prop::collection::hash_set("[a-e]", 1..5).prop_map(|keys| keys.into_iter().collect::<Vec<_>>()), 1..4,
    )) {
        let members = |keys: &Vec<String>| keys.iter().map(|key| format!("{key}: 1\n")).collect::<String>();
        let (root, sources) = layered_as("v.yaml", &documents.iter().map(members).collect::<Vec<_>>());
        let merged = merge(&root, &sources).unwrap();
        let keys: Vec<_> = merged.tree.live_members().map(|(key, _)| key).collect();
        prop_assert_eq!(keys, key_order(&documents));
    }

    #[test]
    fn properties_merge_as_flat_files(documents in prop::collection::vec(
        prop::collection::btree_map("[ab]?([.][ab]?){0,3}", any::<u8>(), 1..6)
            .prop_map(|map| map.into_iter().collect::<Vec<_>>()), 1..4,
    )) {
        let lines = |document: &Vec<(String, u8)>| {
            document.iter().map(|(key, value)| format!("{key}={value}\n")).collect::<String>()
        };
        let texts: Vec<_> = documents.iter().map(lines).collect();
        let (root, sources) = layered_as("v.properties", &texts);
        let merged = merge(&root, &sources).unwrap();
        let read: BTreeMap<_, _> = entries(&merged.tree)
            .iter()
            .map(|entry| (join(&entry.path), entry.value.to_json().as_str().unwrap().to_owned()))
            .collect();
        prop_assert_eq!(read, flat_union(&documents));
        // Each line has the layer that gave it last.
        let provenance = Provenance::of(&merged);
        for entry in entries(&merged.tree) {
            let pointer: String = entry.path.iter().map(|part| match part {
                Part::Key(key) => format!("/{key}"),
                Part::Index(index) => format!("/{index}"),
            }).collect();
            let key = join(&entry.path);
            let last = documents.iter().rposition(|document| document.iter().any(|(k, _)| *k == key));
            prop_assert_eq!(provenance.leaves[&pointer].first().map(|layer| usize::from(*layer)), last);
        }
    }

    #[test]
    fn splitting_and_joining_keys_are_inverses(key in "([a-c0-2.]|\\[|\\]|\\[0\\]|\\[12\\]){0,10}") {
        prop_assert_eq!(join(&split(&key)), key);
    }

    /// JSON is YAML, so serde_json judges the YAML parser.
    #[test]
    fn json_is_read_alike_as_yaml(value in object_of(
        // YAML has no DEL without an escape.
        scalar().prop_filter("DEL", |v| !v.as_str().is_some_and(|s| s.contains('\u{7f}'))).boxed(),
        "[ -~é世]{0,8}".boxed(),
    )) {
        let text = serde_json::to_string_pretty(&value).unwrap();
        let as_yaml = parse(text.as_bytes(), Syntax::Yaml);
        prop_assert_eq!(as_yaml.map(|value| value.to_json()), Ok(value));
    }

    #[test]
    fn provenance_explains_every_leaf(documents in prop::collection::vec(patch(1), 1..5)) {
        let (root, sources) = layered(&documents.iter().map(Value::to_string).collect::<Vec<_>>());
        let bundle = resolve(&root, &sources).unwrap();
        let provenance: Provenance = serde_json::from_slice(&bundle.provenance).unwrap();
        let value: Value = serde_json::from_slice(&bundle.files["all.json"].bytes).unwrap();
        let mut expected = BTreeMap::new();
        leaves(&value, "", &mut expected);
        prop_assert_eq!(provenance.leaves.keys().collect::<Vec<_>>(), expected.keys().collect::<Vec<_>>());
        for (pointer, layers) in &provenance.leaves {
            let Some(winner) = layers.first() else { prop_assert!(pointer.is_empty()); continue };
            let given = documents[usize::from(*winner)].pointer(pointer);
            // Deletions may have emptied an object that its layer gave with members.
            let leaf = &expected[pointer];
            prop_assert!(given == Some(leaf) || (leaf.is_object() && given.is_some_and(Value::is_object)), "{}", pointer);
            prop_assert!(layers.is_sorted_by(|newer, older| newer > older));
            let mut newer = documents.iter().skip(usize::from(*winner) + 1);
            prop_assert!(newer.all(|document| document.pointer(pointer).is_none() || leaf.is_object()), "{}", pointer);
        }
        for (pointer, layers) in &provenance.deleted {
            prop_assert!(value.pointer(pointer).is_none());
            prop_assert_eq!(documents[usize::from(layers[0])].pointer(pointer), Some(&Value::Null));
        }
    }

    #[test]
    fn yaml_json_and_toml_parse_back(value in exact()) {
        prop_assert_eq!(&back(&value, Format::Yaml, Syntax::Yaml), &value);
        prop_assert_eq!(&back(&value, Format::Json, Syntax::Json), &value);
        if rendered(&value, Format::Toml.into()).is_ok() {
            prop_assert_eq!(back(&value, Format::Toml, Syntax::Toml), without_null_members(value));
        }
    }

    #[test]
    fn toml_parses_back(value in object_of(
        scalar().prop_filter("63 bits", |v| !v.is_u64() || v.is_i64()).boxed(),
        // One reader loses values with an empty key, so some are rejected.
        key().prop_filter("empty key", |key| !key.is_empty()).boxed(),
    )) {
        prop_assert_eq!(&back(&value, Format::Toml, Syntax::Toml), &value);
    }

    #[test]
    fn properties_and_env_parse_back_to_leaves(value in object_of(
        scalar().prop_filter("no NUL", |v| !v.as_str().is_some_and(|s| s.contains('\0'))).boxed(),
        "[a-z_][a-z0-9_=: #!é]{0,5}".boxed(),
    )) {
        let check = |format: Format, syntax, env| {
            if rendered(&value, format.into()).is_err() {
                return false;
            }
            let (mut written, mut read) = (BTreeMap::new(), BTreeMap::new());
            flattened(&value, "", env, &mut written);
            flattened(&back(&value, format, syntax), "", env, &mut read);
            assert_eq!(read, written);
            true
        };
        prop_assert!(check(Format::Properties, Syntax::Properties, false));
        check(Format::Env, Syntax::Env, true);
    }

    #[test]
    fn env_parses_back(value in object_of(
        scalar().prop_filter("no NUL", |v| !v.as_str().is_some_and(|s| s.contains('\0'))).boxed(),
        // None is UID, which bash sets itself.
        "[a-m]{3}".boxed(),
    )) {
        let shell = FormatOptions { dialect: Dialect::Shell, ..Format::Env.into() };
        let (mut written, mut read) = (BTreeMap::new(), BTreeMap::new());
        flattened(&value, "", true, &mut written);
        flattened(&back(&value, shell, Syntax::Env), "", true, &mut read);
        prop_assert_eq!(read, written);
    }

    #[test]
    fn any_bytes_are_parsed_or_rejected(bytes in prop::collection::vec(any::<u8>(), 0..64), text in "[\\[\\]{}:,&*!|>\"'#\\-\\\\\n a=.~]{0,40}") {
        for syntax in [Syntax::Yaml, Syntax::Json, Syntax::Toml, Syntax::Properties, Syntax::Env] {
            let _ = parse(&bytes, syntax);
            let _ = parse(text.as_bytes(), syntax);
        }
    }
}

#[test]
fn no_layers_give_an_empty_object() {
    assert_eq!(TestSources::default().value("{}"), json!({}));
}
