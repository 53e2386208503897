//! No message shows a value from a Secret.

use crate::support::TestSources;

const CANARY: &str = "hunter2canary";

/// Asserts that the spec is rejected, and that no message contains the secret value.
fn assert_hides_secret(test_sources: &TestSources, spec: &str) {
    let problems = test_sources.resolve(spec).expect_err(spec);
    let messages = format!("{problems} {problems:?} {:?}", test_sources.0);
    assert!(!messages.contains(CANARY), "{spec}: {messages}");
}

#[test]
fn parse_errors_hide_secrets() {
    for (key, text) in [
        ("v.yaml", "a: [CANARY"),
        ("v.yaml", "CANARY: 1\nCANARY: 2"),
        ("v.yaml", "a: !CANARY x"),
        ("v.yaml", "a: *CANARY"),
        ("v.yaml", "? [CANARY]\n: 1"),
        ("v.yaml", "a: 1\n---\nb: CANARY"),
        ("v.yaml", "\"CANARY\\q\""),
        ("v.yaml", "CANARY"),
        ("v.json", "{\"a\": CANARY}"),
        ("v.json", "{\"CANARY\": 1, \"CANARY\": 2}"),
        ("v.json", "\"CANARY\""),
        ("v.toml", "a = CANARY"),
        ("v.toml", "CANARY = 1\nCANARY = 2"),
        ("v.properties", "CANARY=1\nCANARY[0]=2"),
        ("v.properties", "a=CANARY\\u1"),
        ("v.env", "CANARY"),
        ("v.env", "A='CANARY"),
        ("v.env", "CANARY+x=1"),
    ] {
        let text = text.replace("CANARY", CANARY);
        let spec = format!("layers: [{{name: l, secretRef: {{name: s, key: {key}}}}}]");
        assert_hides_secret(
            &TestSources::default().secret("s", &[(key, text.as_bytes())]),
            &spec,
        );
        // The control: messages do quote a ConfigMap.
        let spec = spec.replace("secretRef", "configMapRef");
        TestSources::default()
            .map("s", &[(key, text.as_bytes())])
            .problem(&spec);
    }
    let mut bytes = CANARY.as_bytes().to_vec();
    bytes.push(0xff);
    assert_hides_secret(
        &TestSources::default().secret("s", &[("k", &bytes)]),
        "layers: [{name: l, secretRef: {name: s, key: k}}]",
    );
    let quoting = TestSources::default().map(
        "s",
        &[("v.yaml", format!("{CANARY}: 1\n{CANARY}: 2").as_bytes())],
    );
    assert!(
        quoting
            .problem("layers: [{name: l, configMapRef: {name: s, key: v.yaml}}]")
            .reason
            .contains(CANARY)
    );
}

fn test_sources() -> TestSources {
    let list = format!("list: [{CANARY}, {CANARY}, null]\nnul: \"{CANARY}\\0\"\n");
    TestSources::default()
        .secret("s", &[("password", CANARY.as_bytes())])
        .secret("doc", &[("v.yaml", list.as_bytes())])
}

fn spec(rest: &str) -> String {
    format!(
        "{{layers: [{{name: b, inline: {{o: {{x: 1}}}}}}, {{name: s, at: /db, secretRef: {{name: s}}}}, {{name: d, at: \
         /doc, secretRef: {{name: doc, key: v.yaml}}}}], {rest}}}"
    )
}

#[test]
fn schema_violations_hide_secrets() {
    for at_root in [
        "minProperties: 9",
        "maxProperties: 1",
        "type: string",
        "const: 1",
        "enum: [1]",
        "not: {}",
        "oneOf: [{type: string}, {type: array}]",
        "anyOf: [{properties: {db: {properties: {password: {type: integer}}}}}]",
        "oneOf: [true, true]",
        "additionalProperties: {type: string}",
        "required: [zz]",
        "properties: {db: false}",
        "properties: {db: {additionalProperties: false}}",
        "unevaluatedProperties: false",
        "propertyNames: {maxLength: 1}",
        "dependentRequired: {db: [zz]}",
        "if: true, then: false",
    ] {
        assert_hides_secret(
            &test_sources(),
            &spec(&format!("validation: {{schema: {{{at_root}}}}}")),
        );
    }
    for on_value in [
        "type: integer",
        "const: x",
        "enum: [x]",
        "maxLength: 1",
        "minLength: 99",
        "pattern: '^x'",
        "not: {}",
        "minimum: 1, type: number",
        "oneOf: [{const: a}, {const: b}]",
        "$ref: '#/$defs/n'",
        "format: ipv4",
    ] {
        let schema = format!(
            "$defs: {{n: {{type: number}}}}, properties: {{db: {{properties: {{password: {{{on_value}}}}}}}}}"
        );
        assert_hides_secret(
            &test_sources(),
            &spec(&format!("validation: {{schema: {{{schema}}}}}")),
        );
    }
    for on_list in [
        "uniqueItems: true",
        "contains: {const: x}",
        "maxItems: 1",
        "items: {type: integer}",
        "items: false",
    ] {
        let schema = format!("properties: {{doc: {{properties: {{list: {{{on_list}}}}}}}}}");
        assert_hides_secret(
            &test_sources(),
            &spec(&format!("validation: {{schema: {{{schema}}}}}")),
        );
    }
    // The control: messages do quote other values.
    let problem = test_sources().problem(&spec(
        "validation: {schema: {properties: {o: {properties: {x: {type: string}}}}}}",
    ));
    assert!(problem.reason.starts_with("1 is not"), "{problem}");
}

#[test]
fn rule_errors_hide_secrets() {
    for rule in [
        "self.db.password == 'x'",
        "self.db.password",
        "self.db.password + 1 == 2",
        "int(self.db.password) > 1",
        "double(self.db.password) > 1.0",
        "self[self.db.password] == 1",
        "self.o[self.db.password] == 1",
        "[1][self.db.password] == 1",
        "self.db.password[0] == 1",
        "self.db.password.x == 1",
        "'x'.matches(self.db.password + '(')",
        "{'a': 1}[self.db.password] == 1",
        "self.db.password < 1",
        "self.doc.list + 1 == 2",
        "self.doc.list.map(x, int(x)) == [1]",
        "self.db.password in 5",
        "bool(self.db.password)",
        "self.db.password.size(1) == 1",
        "max(self.db, 1) == 1",
        "{self.doc.list: 1} == {}",
        "-self.db.password == 1",
        "!self.db.password",
    ] {
        assert_hides_secret(
            &test_sources(),
            &spec(&format!(
                "validation: {{rules: [{{rule: {}}}]}}",
                serde_json::to_string(rule).unwrap()
            )),
        );
    }
}

#[test]
fn template_and_format_errors_hide_secrets() {
    for template in [
        "{{ db.password / 2 }}",
        "{{ db.password - 2 }}",
        "{{ -db.password }}",
        "{{ db.password|int }}",
        "{{ db.password|float }}",
        "{{ db[db.password] }}",
        "{{ db[db.password].x }}",
        "{{ db.password.x.y }}",
        "{{ db.password() }}",
        "{{ db.password.split(1, 2, 3, 4) }}",
        "{{ db.password|batch('x') }}",
        "{% for a, b in [db.password] %}{% endfor %}",
        "{% set a, b = db.password %}",
        "{{ range(db.password) }}",
        "{{ db.password ~ none_such }}",
        "{{ db.password ~ db[db.password] }}",
        "{{ db|nofilter }}",
        "{{ doc.list|sum }}",
        "{{ doc.list|map(db.password)|list }}",
        "{{ doc.list|map(filter=db.password) }}",
        "{{ dict(db.password) }}",
        "{{ db.password|format(1, 2) ~ ('%d'|format(db.password)) }}",
        "{{ (db.password ~ '!')|b64decode }}",
        "{{ doc.nul|shquote }}",
        "{{ doc.list|sha256 }}",
        "{{ db|tojson(99) }}",
        "{{ db.password|tojson(indent=db.password) }}",
        "{{ db|toyaml ~ db[db.password] }}",
    ] {
        assert_hides_secret(
            &test_sources(),
            &spec(&format!(
                "files: [{{path: f, template: {}}}]",
                serde_json::to_string(template).unwrap()
            )),
        );
    }
    for file in [
        "path: f.txt, from: /db",
        "path: f.toml, from: /db/password",
        "path: f.toml, from: /doc",
        "path: f.env, from: /doc",
        "path: f.properties, from: /doc",
        "path: f.json, from: /db/password/x",
        "path: f.env, from: /doc/list",
    ] {
        assert_hides_secret(&test_sources(), &spec(&format!("files: [{{{file}}}]")));
    }
}

#[test]
fn a_value_stays_secret_when_keys_below_it_go() {
    let sources =
        TestSources::default().secret("s", &[("v.properties", b"a=password\na.b=1\ndb.x=1")]);
    let file = |template: &str| {
        let spec = format!(
            "{{layers: [{{name: s, secretRef: {{name: s, key: v.properties}}}}, \
             {{name: o, inline: {{a: {{b: null}}, db: {{host: h}}}}}}], files: [{{path: f, template: '{template}'}}]}}"
        );
        let file = sources.resolve(&spec).unwrap().files.remove("f").unwrap();
        (String::from_utf8(file.bytes).unwrap(), file.secret)
    };
    assert_eq!(file("{{ a }}"), ("password".into(), true));
    assert_eq!(file("{{ db|first }}"), ("x".into(), true));
    assert_eq!(
        file("{% if db %}{{ db.host }}{% endif %}"),
        ("h".into(), false)
    );
}

#[test]
fn a_secret_key_is_shown_by_its_place() {
    let sources = TestSources::default().secret("s", &[("v.yaml", b"{port: x, a+b: 1}")]);
    let problem = |rest: &str| {
        sources.problem(&format!(
            "{{layers: [{{name: s, at: /db, secretRef: {{name: s, key: v.yaml}}}}], {rest}}}"
        ))
    };
    assert_eq!(
        problem("files: [{path: f.env}]").pointer.unwrap(),
        "/db/«key 2»"
    );
    let named =
        problem("validation: {schema: {properties: {db: {properties: {port: {type: integer}}}}}}");
    assert_eq!(named.pointer.unwrap(), "/db/port");
}
