//! What the provenance says about the merge rules. `skew::merge_rules` compares the old ones with
//! the release that had them.

use quorate_resolve::{Bundle, compat::MergeRules};

use crate::support::stack;

fn by_old_rules(setting: &str, password: &str) -> MergeRules {
    let (mut sources, spec) = stack(
        &[("a.yaml", setting, ""), ("secret", password, "at: /p")],
        "",
    );
    sources.0.has_old_rules = true;
    MergeRules::of(&sources.resolve(&spec).unwrap())
}

#[test]
fn the_old_rules_record_the_edit_without_the_secrets() {
    let published = by_old_rules("a: 1", "one");
    assert!(published.are_old());
    assert_eq!(
        published.has_edit_of(&by_old_rules("a: 1", "two")),
        Some(true)
    );
    assert_eq!(
        published.has_edit_of(&by_old_rules("a: 2", "one")),
        Some(false)
    );
    assert_eq!(
        MergeRules::of(&Bundle::default()).has_edit_of(&published),
        None
    );

    let (sources, spec) = stack(&[("a.yaml", "a: 1", "")], "");
    assert!(!MergeRules::of(&sources.resolve(&spec).unwrap()).are_old());
}
