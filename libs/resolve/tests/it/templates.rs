//! What templates write, what they reject, and that their filters keep secrets and limits.

use quorate_resolve::ProblemKind::TemplateFailed;

use crate::support::TestSources;

const VALUES: &str = r#"{"db": {"user": "shop", "password": "p@ss/w'd"}, "tls": true, "ratio": 0.5,
    "hosts": ["a", "b"], "pem": "BEGIN\nEND\n", "nulls": [null],
    "servers": [{"name": "x", "port": 1}, {"name": "y", "port": 2}]}"#;

fn spec(template: &str) -> String {
    let template = serde_json::to_string(template).unwrap();
    format!(
        "{{layers: [{{name: l, inline: {VALUES}}}], files: [{{path: f, template: {template}}}]}}"
    )
}

fn rendered(template: &str) -> String {
    TestSources::default().file(&spec(template), "f")
}

#[test]
fn filters_convert_values() {
    for (expression, expected) in [
        ("hosts|tojson", r#"["a", "b"]"#),
        ("hosts|tojson(indent=2)", "[\n  \"a\",\n  \"b\"\n]"),
        (
            "{'z': '<a href=\"&\">', 'a': \"'\"}|tojson",
            r#"{"z": "<a href=\"&\">", "a": "'"}"#,
        ),
        ("hosts|toyaml", "- a\n- b"),
        ("{'z': 1, 'a': [none]}|toyaml", "z: 1\na:\n- null"),
        ("'no'|toyaml", r#""no""#),
        // It may stand between brackets.
        ("'a, b'|toyaml", r#""a, b""#),
        ("nulls[0]|tojson", "null"),
        ("nulls[0]|default('x')", "x"),
        ("missing|default('x')", "x"),
        ("''|default('x') ~ ''|default('y', true)", "y"),
        ("pem|toyaml", r#""BEGIN\nEND\n""#),
        (
            "(db.user ~ ':' ~ db.password)|b64encode",
            "c2hvcDpwQHNzL3cnZA==",
        ),
        ("'c2hv\r\ncA'|b64decode", "shop"),
        (
            "'x'|sha256",
            "2d711642b726b04401627ca9fbac32f5c8530fb1903cc4db02258717921a4881",
        ),
        ("pem|indent(2)", "BEGIN\n  END"),
        ("db.password|shquote", r"'p@ss/w'\''d'"),
        ("db.password|urlencode", "p%40ss%2Fw%27d"),
        ("{'q': 'a b', 'n': 1}|urlencode", "q=a%20b&n=1"),
    ] {
        assert_eq!(
            rendered(&format!("{{{{ {expression} }}}}")),
            expected,
            "{expression}"
        );
    }
}

#[test]
fn values_other_than_texts_are_written_as_json() {
    for (expression, expected) in [
        ("tls", "true"),
        ("ratio", "0.5"),
        ("nulls", "[null]"),
        ("db", r#"{"password": "p@ss/w'd", "user": "shop"}"#),
        ("'tls=' ~ tls", "tls=true"),
        ("'tls=' ~ true", "tls=true"),
        ("tls|string", "true"),
        ("1e300", "1e+300"),
        ("'x' if not tls", ""),
        ("'-' ~ ('x' if not tls)", "-"),
    ] {
        assert_eq!(
            rendered(&format!("{{{{ {expression} }}}}")),
            expected,
            "{expression}"
        );
    }
}

#[test]
fn the_whole_language_works() {
    for (template, expected) in [
        (
            "{% for h in hosts %}{{ loop.index }}{{ h }}{{ ',' if not loop.last }}{% endfor %}",
            "1a,2b",
        ),
        (
            "{% for k, v in db|items %}{{ k }}={{ v|length }} {% endfor %}",
            "password=8 user=4 ",
        ),
        (
            "{% for s in servers %}{{ s.name }}:{{ s.port }} {% endfor %}{{ servers|map(attribute='port')|sum }}",
            "x:1 y:2 3",
        ),
        (
            "{% for h in hosts if h != 'a' %}{{ h }}{% else %}none{% endfor %}",
            "b",
        ),
        (
            "s:\n  {{ servers[0]|toyaml|indent(2) }}\nl: {{ hosts|tojson }}\n",
            "s:\n  name: x\n  port: 1\nl: [\"a\", \"b\"]\n",
        ),
        ("{% for h in [] %}x{% else %}none{% endfor %}", "none"),
        (
            "{% for x in [[1, [2]], 3] recursive %}{% if x is iterable %}{{ loop(x) }}{% else %}{{ x }}{% endif %}{% endfor %}",
            "123",
        ),
        (
            "{% if 'a' in hosts and 1 < 2 < 3 %}yes{% elif tls %}{% else %}no{% endif %}",
            "yes",
        ),
        ("{% set a, b = hosts %}{{ b }}{{ a }}", "ba"),
        (
            "{% set text %}{{ db.user }}!{% endset %}{{ text|upper }}",
            "SHOP!",
        ),
        ("{% with port = 80 + 1 %}{{ port }}{% endwith %}", "81"),
        ("{% filter upper %}a{{ db.user }}{% endfilter %}", "ASHOP"),
        (
            "{% autoescape 'html' %}{{ '<' }}{% endautoescape %}{{ '<' }}",
            "&lt;<",
        ),
        (
            "{% set n = namespace(sum=0) %}{% for i in [1, 2] %}{% set n.sum = n.sum + i %}{% endfor %}{{ n.sum }}",
            "3",
        ),
        (
            "{{ missing|default('x') }}{{ db.missing is defined }}",
            "xfalse",
        ),
        (
            "{{ hosts|join(', ') }} {{ hosts|sort(reverse=true)|first }} {{ hosts[-1] }} {{ 'abc'[1:] }}",
            "a, b b b bc",
        ),
        (
            "{{ range(1, 4)|map('string')|join }} {{ dict(a=1).a }} {{ (1, 2)[1] }} {{ -2 + 1 }}",
            "123 1 2 -1",
        ),
        (
            "{# gone #}{% raw %}{{ $labels }} ${#a[@]}{% endraw %}\n",
            "{{ $labels }} ${#a[@]}\n",
        ),
    ] {
        assert_eq!(rendered(template), expected, "{template}");
    }
}

#[test]
fn objects_keep_the_order_of_the_document() {
    let test_sources =
        TestSources::default().map("m", &[("v.yaml", b"z: {y: 1, x: 2}\na: [{c: 1, b: 2}]\n")]);
    let spec = "{layers: [{name: l, configMapRef: {name: m, key: v.yaml}}, {name: o, inline: {b: 0, z: {x: 3}}}], \
                files: [{path: f, template: '{% for k in z %}{{ k }} {% endfor %}{{ a }} {{ z|tojson }}'}]}";
    assert_eq!(
        test_sources.file(spec, "f"),
        r#"y x [{"c": 1, "b": 2}] {"y": 1, "x": 3}"#
    );
}

#[test]
fn errors_name_the_filter_line_and_cause() {
    for (template, expected) in [
        (
            "\n{{ 'x!'|b64decode }}",
            "`b64decode` in line 2: the string is not base64",
        ),
        (
            "{{ '/w=='|b64decode|upper }}",
            "in line 1: the decoded bytes are not text",
        ),
        (
            "{{ hosts|b64encode }}",
            "`b64encode` in line 1: it takes a string, not a sequence",
        ),
        (
            "{{ hosts\n|map('sha256')|list ~\n[db]|map('sha256')|list }}",
            "in line 3: it takes a string, not a map",
        ),
        ("{{ 'a\0'|shquote }}", "`shquote` in line 1: no shell"),
        (
            "{{ hosts|tojson(99) }}",
            "`tojson(99)` in line 1: indent is at most 16",
        ),
        (
            "{{ hosts|tojson(sort=true) }}",
            "`tojson(sort=true)` in line 1: ",
        ),
        (
            "{{ hosts|quote }}",
            "`quote` in line 1: filter quote is unknown",
        ),
        ("{{ db.user|int }}", "`int` in line 1: "),
        ("{{ db.port|sha256 }}", "`db.port` is undefined in line 1"),
        ("{{ db.port|tojson }}", "`db.port` is undefined in line 1"),
        ("{{ [db.port]|toyaml }}", "in line 1: "),
        (
            "postgres://a:{{ nulls[0] }}@b",
            "in line 1: the value is null",
        ),
        ("\n{{ 'a' ~ nulls[0] }}", "in line 2: the value is null"),
    ] {
        TestSources::default().assert_rejected(
            &spec(template),
            TemplateFailed,
            &["file f: ", expected],
        );
    }
}

#[test]
fn braces_of_other_languages_are_explained() {
    for (template, tag) in [
        // Prometheus, Alertmanager and Helm; Handlebars; GitHub Actions; shells; TeX.
        (
            "a: 1\nb: \"{{ $labels.instance }} is down\"",
            "`{{ $labels.instance }}` in line 2",
        ),
        ("{{ .Values.port }}", "`{{ .Values.port }}` in line 1"),
        (
            "{{ range .Alerts }}x{{ end }}",
            "`range.Alerts` is undefined in line 1",
        ),
        (
            "\n\n{{#each hosts}}{{/each}}",
            "`{{#each hosts}}` in line 3",
        ),
        (
            "token: ${{ secrets.TOKEN }}",
            "`secrets` is undefined in line 1",
        ),
        ("\nn=${#items[@]}\necho\n", "`${#` in line 2"),
        // The comment would end at `#}`, and the lines between would be missing.
        ("n=${#items}\necho $n\nd=${path#}\n", "`${#` in line 1"),
        ("{# fine #}\n\\def\\x{#1}\n", "`{#1}` in line 2"),
    ] {
        let cause = "put {% raw %} before them and {% endraw %} after them";
        TestSources::default().assert_rejected(&spec(template), TemplateFailed, &[tag, cause]);
    }
}

/// A Secret's value stays secret, whichever filter changes it. The same filters do not mark other
/// values.
#[test]
fn filters_keep_track_of_secrets() {
    let test_sources = TestSources::default().secret("s", &[("password", b"aHVudGVyMg==")]);
    let is_secret = |expression: &str| {
        let template = serde_json::to_string(&format!("{{{{ {expression} }}}}")).unwrap();
        let spec = format!(
            "{{layers: [{{name: b, inline: {{open: {{password: aHVudGVyMg==}}}}}}, {{name: s, at: /db, secretRef: \
             {{name: s}}}}], files: [{{path: f, template: {template}}}]}}"
        );
        let bundle = test_sources.resolve(&spec);
        bundle
            .unwrap_or_else(|problems| panic!("{expression}: {problems}"))
            .files["f"]
            .secret
    };
    let of_text = [
        "b64encode",
        "b64decode",
        "sha256",
        "shquote",
        "indent(2)",
        "upper",
        "length",
    ];
    let of_any = [
        "tojson",
        "toyaml",
        "urlencode",
        "string",
        "tojson|b64encode|sha256",
    ];
    for filter in of_text.iter().chain(&of_any) {
        assert!(is_secret(&format!("db.password|{filter}")), "{filter}");
        assert!(!is_secret(&format!("open.password|{filter}")), "{filter}");
    }
    for filter in of_any {
        assert!(is_secret(&format!("db|{filter}")), "{filter}");
        assert!(!is_secret(&format!("open|{filter}")), "{filter}");
    }
    // Measuring a value is not reading it.
    assert!(!is_secret("[db]|length"));
    assert!(is_secret("[db]|length ~ [db]"));
}
