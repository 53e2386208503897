//! The results and limits of schemas, rules and templates. Without its limit, each hostile case
//! would run for hours, or exhaust memory or stack.

use quorate_resolve::ProblemKind::{self, *};

use crate::support::TestSources;

fn schema(schema: &str, inline: &str) -> String {
    format!("{{layers: [{{name: l, inline: {inline}}}], validation: {{schema: {schema}}}}}")
}

fn rule(rule: &str, inline: &str) -> String {
    let rule = serde_json::to_string(rule).unwrap();
    format!(
        "{{layers: [{{name: l, inline: {inline}}}], validation: {{rules: [{{rule: {rule}}}]}}}}"
    )
}

fn template(template: &str, inline: &str) -> String {
    let template = serde_json::to_string(template).unwrap();
    format!(
        "{{layers: [{{name: l, inline: {inline}}}], files: [{{path: f, template: {template}}}]}}"
    )
}

#[track_caller]
fn assert_all_rejected(table: &[(String, ProblemKind, &str)]) {
    for (spec, kind, part) in table {
        TestSources::default().assert_rejected(spec, *kind, &[part]);
    }
}

#[test]
fn all_violations_are_listed_with_their_pointers() {
    let spec = "{layers: [{name: l, inline: {server: {port: x}, a/b: 1}}], validation: {schema: {required: [db], \
                properties: {server: {properties: {port: {type: integer}}}, a/b: {minimum: 2}}}, rules: [{rule: 'has(self.db)', \
                message: no db}, {rule: 'self.server.port == \"x\"'}, {rule: 'self.server.port != \"x\"'}]}}";
    let messages: Vec<_> = TestSources::default()
        .problems(spec)
        .iter()
        .map(ToString::to_string)
        .collect();
    assert_eq!(messages.len(), 5, "{messages:?}");
    for expected in [
        "layer l, /server/port: \"x\" is not of type \"integer\"",
        "layer l, /a~1b: 1 is less than the minimum of 2",
        "layer l, /: \"db\" is a required property",
        "/: rule 1: no db",
        "/: rule 3: self.server.port != \"x\" is not true",
    ] {
        assert!(
            messages.iter().any(|text| text.starts_with(expected)),
            "{expected} is not in {messages:?}"
        );
    }
}

#[test]
fn a_violation_names_the_winning_layer() {
    let target = "layers: [{name: first, inline: {a: x}}, {name: last, inline: {b: [1, x]}}]";
    let test_sources = TestSources::default()
        .config("shop", "defaults", target)
        .map("eu", &[("port", b"x")]);
    let spec = "{layers: [{name: base, inline: {server: {port: 1, host: 2}}}, {name: platform, configRef: {name: \
                defaults}}, {name: region, at: /server, configMapRef: {name: eu}}, {name: own, inline: {c: 1}}], \
                validation: {schema: {properties: {server: {required: [name], properties: {port: {type: integer}, \
                host: {type: string}}}, a: {type: integer}, b: {items: {type: integer}}}}}}";
    let mut messages: Vec<_> = test_sources
        .problems(spec)
        .iter()
        .map(ToString::to_string)
        .collect();
    messages.sort();
    for (text, place) in messages.iter().zip([
        "layer base, /server/host: ",
        "layer platform/first, /a: ",
        "layer platform/last, /b/1: ",
        "layer region, /server/port: ",
        "layer region, /server: ",
    ]) {
        assert!(
            text.starts_with(place),
            "{place} is not how it starts: {text}"
        );
    }
    assert_eq!(messages.len(), 5, "{messages:?}");
    // For a layer of a referenced config, both layers are named.
    let target =
        format!("{{{target}, validation: {{schema: {{properties: {{a: {{type: integer}}}}}}}}}}");
    let spec = "layers: [{name: platform, configRef: {name: defaults}}]";
    TestSources::default()
        .config("shop", "defaults", &target)
        .assert_rejected(spec, ValidationFailed, &["layer platform/first, /a: "]);
}

#[test]
fn formats_are_checked() {
    let of = |format: &str, value: &str| {
        schema(
            &format!("{{properties: {{a: {{format: {format}}}}}}}"),
            &format!("{{a: {value}}}"),
        )
    };
    for (format, valid, invalid) in [
        ("ipv4", "10.0.0.9", "10.0.0.999"),
        ("ipv6", "'::1'", "'::g'"),
        ("uri", "'https://a.example/b'", "not a uri"),
        ("hostname", "a.example", "a_b!"),
        ("date-time", "'2026-01-02T03:04:05Z'", "'2026-01-02 3:04'"),
        ("duration", "PT5M", "5m"),
        ("uuid", "00000000-0000-4000-8000-000000000000", "'1'"),
        ("byte", "aGk=", "'!'"),
        ("int32", "-2147483648", "2147483648"),
        ("int64", "9223372036854775807", "1.0e+300"),
    ] {
        TestSources::default()
            .resolve(&of(format, valid))
            .unwrap_or_else(|problems| panic!("{format}: {problems}"));
        TestSources::default().assert_rejected(
            &of(format, invalid),
            ValidationFailed,
            &["layer l, /a: "],
        );
    }
    // These have no rules, and unknown ones are ignored.
    for format in ["password", "double", "cidr"] {
        TestSources::default().resolve(&of(format, "x")).unwrap();
    }
}

#[test]
fn unusable_schemas_are_rejected() {
    assert_all_rejected(&[
        (schema("{type: 5}", "{}"), SchemaInvalid, "cannot be used"),
        (
            schema("{$ref: 'https://example.org/s.json'}", "{}"),
            SchemaInvalid,
            "must point within the schema",
        ),
        (
            schema("{$ref: 'other.json#/a'}", "{}"),
            SchemaInvalid,
            "must point within the schema",
        ),
        (
            schema("{$ref: '#/$defs/none'}", "{}"),
            SchemaInvalid,
            "cannot be used",
        ),
        (
            schema(
                "{$schema: 'https://example.org/dialect', type: object}",
                "{}",
            ),
            SchemaInvalid,
            "",
        ),
        (
            schema(
                "{properties: {a: {pattern: '(((a{100}){100}){100}){100}'}}}",
                "{a: b}",
            ),
            SchemaInvalid,
            "cannot be used",
        ),
    ]);
}

#[test]
fn valid_schemas_of_all_drafts_load_and_judge() {
    for text in [
        "{properties: {a: {pattern: '^(?!bad)'}}}",
        "{$schema: 'http://json-schema.org/draft-04/schema#', dependencies: {a: {properties: {a: {enum: [good]}}}}}",
        "{$defs: {x: {$id: 'https://example.org/x', const: good}}, properties: {a: {$ref: 'https://example.org/x'}}}",
        "{$defs: {x: {$dynamicAnchor: x, const: good}}, properties: {a: {$dynamicRef: '#x'}}}",
        "{$ref: '#', properties: {a: {const: good}}}",
    ] {
        TestSources::default()
            .resolve(&schema(text, "{a: good}"))
            .unwrap();
        TestSources::default().assert_rejected(
            &schema(text, "{a: bad}"),
            ValidationFailed,
            &["/a"],
        );
    }
}

#[test]
fn the_first_of_many_violations_are_true_ones() {
    let text = "{required: [z], properties: {a: {minItems: 900, items: {type: string}}}, \
                if: {required: [z]}, else: {properties: {a: {items: false}}}}";
    let problems = TestSources::default().problems(&schema(
        text,
        &format!("{{a: [{}], z: 1}}", "1,".repeat(900)),
    ));
    for (index, problem) in problems[..32].iter().enumerate() {
        assert_eq!(
            problem.to_string(),
            format!("layer l, /a/{index}: 1 is not of type \"string\"")
        );
    }
}

#[test]
fn recursive_schemas_and_hard_patterns_work() {
    let spec = schema(
        "{$defs: {n: {properties: {next: {$ref: '#/$defs/n'}, v: {type: integer}}}}, $ref: '#/$defs/n'}",
        "{next: {next: {v: x}}}",
    );
    TestSources::default().assert_rejected(&spec, ValidationFailed, &["/next/next/v"]);
    let slow = format!("{{a: {}b}}", "a".repeat(50_000));
    TestSources::default().assert_rejected(
        &schema("{properties: {a: {pattern: '^(a|aa)+$'}}}", &slow),
        ValidationFailed,
        &["/a"],
    );
    let deep = format!("{}1{}", "{next: ".repeat(62), "}".repeat(62));
    let chain: String = (0..14)
        .map(|n| format!("n{n}: {{allOf: [{{$ref: '#/$defs/n{}'}}]}}, ", n + 1))
        .collect();
    let spec = format!(
        "{{$defs: {{{chain} n14: {{properties: {{next: {{$ref: '#/$defs/n0'}}}}}}}}, $ref: '#/$defs/n0'}}"
    );
    TestSources::default()
        .resolve(&schema(&spec, &deep))
        .unwrap();
}

#[test]
fn unusable_rules_are_rejected() {
    assert_all_rejected(&[
        (
            rule("self.", "{}"),
            RuleInvalid,
            "rule 1: it does not compile",
        ),
        (rule("1 + 1", "{}"), RuleInvalid, "not true or false"),
        (rule("self.x > 1", "{}"), RuleInvalid, "No such key"),
        (rule("other > 1", "{}"), RuleInvalid, "Undeclared reference"),
        (rule("self.x > 1", "{x: a}"), RuleInvalid, "overload"),
        (rule("1 / 0 == 1", "{}"), RuleInvalid, "rule 1"),
        (rule("1 % 0 == 1", "{}"), RuleInvalid, "rule 1"),
        (
            rule("9223372036854775807 + 1 > 0", "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule("-9223372036854775808 / -1 > 0", "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule("-9223372036854775808 % -1 == 0", "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule("-(-9223372036854775808) > 0", "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (rule("int(1e300) > 0", "{}"), RuleInvalid, "rule 1"),
        (rule("uint(-1) > 0u", "{}"), RuleInvalid, "rule 1"),
        (rule("[1][5] == 1", "{}"), RuleInvalid, "rule 1"),
        (rule("'x'.matches('(')", "{}"), RuleInvalid, "regex"),
        (rule("a.b{c: 1} == 1", "{}"), RuleInvalid, "rule 1"),
        (
            rule(
                &format!("{}true{}", "(".repeat(1000), ")".repeat(1000)),
                "{}",
            ),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule(
                &format!("{}1{} == 1", "[".repeat(1000), "]".repeat(1000)),
                "{}",
            ),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule(&format!("1{} > 0", "+1".repeat(2000)), "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule(&format!("self{} > 0", ".a".repeat(2000)), "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule(&format!("self{} > 0", "[0]".repeat(1300)), "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule(&format!("{}true", "true?true:".repeat(400)), "{}"),
            RuleInvalid,
            "rule 1",
        ),
        (
            rule(&"x".repeat(5000), "{}"),
            RuleInvalid,
            "more than 4096 characters",
        ),
    ]);
}

#[test]
fn valid_rules_pass() {
    let many: Vec<_> = (0..200)
        .map(|n| format!("{{name: n{n}, port: {n}}}"))
        .collect();
    let document = format!(
        "{{items: [{}], s: {{port: 8080, u: 18446744073709551615, f: 1.5}}}}",
        many.join(", ")
    );
    let test_sources = TestSources::default().map("m", &[("v.yaml", document.as_bytes())]);
    let from_map =
        |spec: String| spec.replace("inline: {}", "configMapRef: {name: m, key: v.yaml}");
    for text in [
        "self.s.port > 1024 && self.s.port + 1 == 8081",
        "self.s.u > 1 && self.s.f < 2.0",
        "self.items.all(a, self.items.exists_one(b, a.name == b.name))",
        "self.items.filter(i, i.port > 100).map(i, i.name).size() == 99",
        "self.items.map(i, i.port > 197, i.name) == ['n198', 'n199']",
        "self.items.exists(i, i.name.matches('^n1..$')) && matches('abc', 'b')",
        "has(self.s.port) && !has(self.s.none) && 'port' in self.s",
        "self.items[0].name.startsWith('n') && size(self.items) == 200",
        "{'a': 1}.a == 1 && (self.s.port == 1 ? false : true)",
    ] {
        test_sources
            .resolve(&from_map(rule(text, "{}")))
            .unwrap_or_else(|problems| panic!("{text}: {problems}"));
    }
    // A conjunction of 200 terms is not deep.
    let long = ["self.a == 1"; 200].join(" && ");
    TestSources::default()
        .resolve(&rule(&long, "{a: 1}"))
        .unwrap_or_else(|problems| panic!("{problems}"));
}

/// The work of operators and filters depends on what their operands contain.
#[test]
fn templates_pay_for_all_that_they_visit() {
    assert_all_rejected(&[
        (
            template("{{ [0] * 99999999 }}", "{}"),
            TemplateFailed,
            "too much work",
        ),
        (
            template("{{ ([0] * 99999999) ~ '' }}", "{}"),
            TemplateFailed,
            "too much work",
        ),
        (
            template("{{ 'x'|replace(l * 99999999, '') }}", "{l: [1]}"),
            TemplateFailed,
            "too much work",
        ),
        (
            template(
                &format!("{{% set a = 1 %}}{}", "{% set a = [a, a] %}".repeat(60)),
                "{}",
            ),
            TemplateFailed,
            "too much work",
        ),
        (
            template(
                &format!("{{% set a = 1 %}}{}", "{% set a = [a] %}".repeat(50_000)),
                "{}",
            ),
            TemplateFailed,
            "nested too deeply",
        ),
        (
            template(
                "{% set n = namespace(a=1) %}{% for i in range(99999) %}{% set n.a = [n.a] %}{% endfor %}",
                "{}",
            ),
            TemplateFailed,
            "nested too deeply",
        ),
        (
            template(
                "{% set n = namespace() %}{% set n.a = n %}{{ n ~ '' }}",
                "{}",
            ),
            TemplateFailed,
            "a namespace is no value",
        ),
    ]);
}

#[test]
fn unusable_templates_are_rejected() {
    assert_all_rejected(&[
        (
            template("{{ server.port }}", "{}"),
            TemplateFailed,
            "file f: `server` is undefined in line 1",
        ),
        (
            template("\n{{ server.port }}", "{server: {}}"),
            TemplateFailed,
            "`server.port` is undefined in line 2",
        ),
        (
            template("{% for s in l %}{{ s.port }}{% endfor %}", "{l: [{}]}"),
            TemplateFailed,
            "`s.port` is undefined",
        ),
        (
            template("{{ []|first }}", "{}"),
            TemplateFailed,
            "a value is undefined in line 1",
        ),
        (template("{{ x", "{}"), TemplateFailed, "syntax error"),
        (template("{% include 'x' %}", "{}"), TemplateFailed, "f: "),
        (
            template("{% import 'x' as y %}", "{}"),
            TemplateFailed,
            "f: ",
        ),
        (template("{% extends 'x' %}", "{}"), TemplateFailed, "f: "),
        (template("{{ debug() }}", "{}"), TemplateFailed, "f: "),
        (
            template(
                "{% for a in range(99999) %}{% for b in range(99999) %}{% endfor %}{% endfor %}",
                "{}",
            ),
            TemplateFailed,
            "too much work",
        ),
        (
            template(
                "{% for a in range(99999) %}xxxxxxxxxxxxxxxxxxxxxxxxxxxxxx{% endfor %}",
                "{}",
            ),
            TemplateFailed,
            "f: ",
        ),
        (
            template("{{ 'x' * 900000000 }}", "{}"),
            TemplateFailed,
            "f: ",
        ),
        (
            template("{{ 'x' * 2000000 }}", "{}"),
            TemplateFailed,
            "more than 1048576 bytes",
        ),
        (
            template("{{ range(999999999) }}", "{}"),
            TemplateFailed,
            "f: ",
        ),
        (
            template(
                &"{% set a = a ~ a %}"
                    .repeat(60)
                    .replacen("a ~ a", "'xxxxxxxx'", 1),
                "{}",
            ),
            TemplateFailed,
            "too much work",
        ),
        (
            template(
                "{{ a|replace('', a)|replace('', a)|replace('', a) }}",
                &format!("{{a: {}}}", "x".repeat(5000)),
            ),
            TemplateFailed,
            "too much work",
        ),
        (
            template(
                "{{ range(99999)|join(a) }}",
                &format!("{{a: {}}}", "x".repeat(50000)),
            ),
            TemplateFailed,
            "too much work",
        ),
        (
            template("{{ '%999999999d'|format(1) }}", "{}"),
            TemplateFailed,
            "f: ",
        ),
        (
            template(
                "{{ 'x'|indent(999999999) ~ '' }}\n{{ 'a\nb'|indent(999999999) }}",
                "{}",
            ),
            TemplateFailed,
            "f: ",
        ),
        (
            template("{{ 'x'|center(999999999) }}", "{}"),
            TemplateFailed,
            "f: ",
        ),
        (
            template(
                &format!("{{{{ {}1{} }}}}", "(".repeat(50_000), ")".repeat(50_000)),
                "{}",
            ),
            TemplateFailed,
            "f: ",
        ),
        (
            template(&"{% if true %}".repeat(10_000), "{}"),
            TemplateFailed,
            "f: ",
        ),
        (
            template(
                &format!("{{{{ {}1{} }}}}", "[".repeat(50_000), "]".repeat(50_000)),
                "{}",
            ),
            TemplateFailed,
            "f: ",
        ),
    ]);
    for (chain, times) in [
        ("+1", 50_000),
        ("|e", 100_000),
        (".a", 100_000),
        ("**1", 80_000),
        (" and 1", 40_000),
        ("[0]", 60_000),
    ] {
        let text = format!("{{{{ 1{} }}}}", chain.repeat(times));
        TestSources::default().assert_rejected(
            &template(&text, "{}"),
            TemplateFailed,
            &["a tag has more than 1500 parts"],
        );
    }
    for (chain, times) in [
        ("-", 200_000),
        ("not ", 60_000),
        ("1 if 1 else ", 20_000),
        ("'}}' ~ ", 30_000),
    ] {
        let text = format!(
            "{{% raw %}}{{{{ ' {{% endraw %}}{{{{ {}1 }}}}",
            chain.repeat(times)
        );
        TestSources::default().assert_rejected(
            &template(&text, "{}"),
            TemplateFailed,
            &["a tag has more than 1500 parts"],
        );
    }
    let branches = format!("{{% if 0 %}}{}{{% endif %}}", "{% elif 0 %}".repeat(20_000));
    TestSources::default().assert_rejected(
        &template(&branches, "{}"),
        TemplateFailed,
        &["that many branches"],
    );
    // A tag at the limit works on a small stack, and plain text does not count.
    let text = format!("{{{{ {}1 }}}}", "-".repeat(1498));
    TestSources::default()
        .resolve(&template(&text, "{}"))
        .unwrap_or_else(|problems| panic!("{problems}"));
    TestSources::default()
        .resolve(&template(&"a.b-c + d {{ 1 }}".repeat(5000), "{}"))
        .unwrap();
}
