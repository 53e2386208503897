//! The merge rules of earlier releases, and what the provenance says about them.
//! `skew::merge_rules` compares them with the releases that had them.

use quorate_resolve::{
    Bundle,
    compat::{MergeRules, Rules},
};
use serde_json::json;

use crate::support::{TestSources, config, stack};

fn by(rules: Rules, setting: &str, password: &str) -> (TestSources, String) {
    let (mut sources, spec) = stack(
        &[("a.yaml", setting, ""), ("secret", password, "at: /p")],
        "",
    );
    sources.0.rules = rules;
    (sources, spec)
}

fn recorded((sources, spec): (TestSources, String)) -> MergeRules {
    MergeRules::of(&sources.resolve(&spec).unwrap())
}

#[test]
fn earlier_rules_record_themselves_and_the_edit_without_the_secrets() {
    for rules in Rules::EARLIER {
        let published = recorded(by(rules, "a: 1", "one"));
        assert_eq!(published.earlier(), [rules]);
        let has_edit = |setting, password| {
            let (sources, spec) = by(Rules::CURRENT, setting, password);
            published.has_edit_of(&config(&spec), &sources.0)
        };
        assert_eq!(has_edit("a: 1", "two"), Some(true));
        assert_eq!(has_edit("a: 2", "one"), Some(false));
    }
    assert!(!recorded(by(Rules::CURRENT, "a: 1", "one")).are_old());
}

#[test]
fn files_without_a_provenance_may_have_any_earlier_rules() {
    let unknown = MergeRules::of(&Bundle::default());
    assert_eq!(unknown.earlier(), Rules::EARLIER);
    let (sources, spec) = by(Rules::CURRENT, "a: 1", "one");
    assert_eq!(unknown.has_edit_of(&config(&spec), &sources.0), None);
}

#[test]
fn earlier_rules_give_the_values_of_their_release() {
    let base = "{version: 1.5, admins: [root], port: 80}";
    let own = "version=1.10\nadmins=maria\nport=\nmock=false";
    let (mut sources, spec) = stack(&[("a.yaml", base, ""), ("a.properties", own, "")], "");
    let mut expected = json!({"version": "1.10", "admins": "maria", "port": "", "mock": "false"});
    sources.0.rules = Rules::V0_5;
    assert_eq!(sources.value(&spec), expected);
    sources.0.rules = Rules::V0_6;
    expected["version"] = json!(1.1);
    assert_eq!(sources.value(&spec), expected);
    assert!(sources.file(&spec, "all.json").contains("1.1,"));
    sources.0.rules = Rules::CURRENT;
    assert_eq!(sources.problems(&spec).len(), 2);
}
