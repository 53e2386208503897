//! Files of other configs, and the stored inputs of independent sources.

use quorate_resolve::{
    ProblemKind, Provenance, SourceKind,
    inputs::{Parts, StoredInputs},
    references, resolve, shared,
};
use serde_json::json;

use crate::support::{TestSources, config, config_in};

fn user(file: &str) -> String {
    format!("layers: [{{name: shared, configRef: {{name: defaults, file: {file}}}}}]")
}

/// Gives a user the files that `defaults` has published with this spec.
fn published(mut sources: TestSources, spec: &str, user: &str) -> TestSources {
    let revision = resolve(&config_in("shop", "defaults", spec), &sources.0).unwrap();
    for file in shared::wanted(&config(user), &sources.0) {
        let picked = file.pick(sources.0.configs[&file.config].as_ref().unwrap(), &revision);
        sources.0.shared.insert(file, picked);
    }
    sources
}

fn sharing(spec: &str, user: &str) -> TestSources {
    let sources = TestSources::default()
        .secret("db", &[("db.yaml", b"hidden-key: hunter2")])
        .map("doc", &[("v.yaml", "z: 1.0\nnothing: null\nword: 'off'\nlist: [{}, null]\n'a.b': \"é\\n\"\nbig: 18446744073709551615".as_bytes())]);
    published(sources.config("shop", "defaults", spec), spec, user)
}

#[test]
fn a_file_gives_what_the_layers_give() {
    let owner = "{layers: [{name: all, configMapRef: {name: doc, key: v.yaml}}], files: [{path: f.yaml}, {path: f.json}]}";
    let with = |file: &str| {
        let spec = format!(
            "layers: [{{name: own, inline: {{nothing: 1}}}}, {{name: shared, configRef: {{name: defaults{file}}}}}]"
        );
        sharing(owner, &spec).file(&spec, "all.json")
    };
    assert!(with("").contains("\"nothing\": null"));
    assert_eq!(
        [with(", file: f.yaml"), with(", file: f.json")],
        [with(""), with("")]
    );
}

#[test]
fn a_secret_file_makes_the_layer_secret() {
    let owner = "layers: [{name: login, secretRef: {name: db, key: db.yaml}}]";
    let sources = sharing(owner, &user("all.json"));
    assert_eq!(
        sources.value(&user("all.json")),
        json!({"hidden-key": "hunter2"})
    );
    let bundle = sources.resolve(&user("all.json")).unwrap();
    let provenance = String::from_utf8(bundle.provenance).unwrap();
    assert!(
        bundle.files["all.json"].secret
            && !provenance.contains("hidden")
            && !provenance.contains("hunter")
    );
    assert_eq!(
        serde_json::from_str::<Provenance>(&provenance)
            .unwrap()
            .layers,
        ["shared"]
    );
    let read = references(&config(&user("all.json")), &sources.0);
    assert!(
        read.iter()
            .all(|source| source.kind == SourceKind::DistributedConfig)
    );
}

#[test]
fn only_rendered_yaml_and_json_are_on_offer() {
    let owner = "{layers: [{name: a, inline: {x: 1}}], filesFrom: [{configMapRef: {name: doc}}], files: [{path: a.yaml}, \
        {path: x.json, from: /x}, {path: a.env}, {path: t.yaml, template: 'x: 1'}, {path: c.yaml, secretKeyRef: {name: db, key: db.yaml}}]}";
    for file in ["typo.yaml", "a.env", "t.yaml", "c.yaml", "v.yaml"] {
        let problem = sharing(owner, &user(file)).problem(&user(file)).to_string();
        assert!(problem.ends_with("offers: a.yaml, x.json"), "{problem}");
    }
    sharing(owner, &user("x.json")).assert_rejected(
        &user("x.json"),
        ProblemKind::SourceInvalid,
        &["`at`"],
    );
    // A spec that is not published cannot make a copied key pass for rendered values.
    let edited = sharing(owner, "{}").config("shop", "defaults", "files: [{path: c.yaml}]");
    published(edited, owner, &user("c.yaml")).assert_rejected(
        &user("c.yaml"),
        ProblemKind::SourceInvalid,
        &["c.yaml"],
    );
}

#[test]
fn a_file_needs_consent_and_a_short_chain_without_a_cycle() {
    let link =
        |to: &str| format!("layers: [{{name: next, configRef: {{name: {to}, file: all.json}}}}]");
    let (foreign, own) = (link("defaults, namespace: infra"), link("defaults"));
    let closed = TestSources::default().config("infra", "defaults", "{}");
    assert!(shared::wanted(&config(&foreign), &closed.0).is_empty());
    closed.assert_rejected(&foreign, ProblemKind::ReferenceDenied, &["sharedWith"]);
    let open = closed.config("infra", "defaults", "sharedWith: [shop]");
    open.assert_rejected(&foreign, ProblemKind::SourceMissing, &["published nothing"]);

    let chain = |length: usize, end: &str| {
        let first = sharing("{}", &own).config("shop", "defaults", &link("c2"));
        let all = (2..length).fold(first, |all, n| {
            all.config("shop", &format!("c{n}"), &link(&format!("c{}", n + 1)))
        });
        all.config("shop", &format!("c{length}"), end)
    };
    assert!(chain(8, "{}").resolve(&own).is_ok());
    chain(9, "{}").assert_rejected(&own, ProblemKind::ReferenceTooDeep, &["9 hops"]);
    let cycle = "shop/web -> shop/defaults -> shop/c2 -> shop/web";
    chain(2, &link("web")).assert_rejected(&own, ProblemKind::ReferenceCycle, &[cycle]);
    assert!(chain(2, &link("defaults")).resolve(&own).is_ok());
}

const ROTATING: &str = "{layers: [{name: shared, configRef: {name: defaults, file: all.json}}, \
    {name: login, at: /password, secretRef: {name: login, key: password}, independent: true}, \
    {name: host, at: /host, secretRef: {name: login, key: host}}], filesFrom: [{secretRef: {name: tls}, independent: true}]}";

fn login(host: &[u8], password: &[u8]) -> TestSources {
    (sharing("layers: [{name: a, inline: {x: 1}}]", ROTATING)
        .secret("tls", &[("store", b"\xff\0")]))
    .secret(
        "login",
        &[("host", host), ("password", password), ("admin", b"unread")],
    )
}

#[test]
fn a_rotation_is_no_edit() {
    let parts = |host, password, salt| Parts::of(&config(ROTATING), &login(host, password).0, salt);
    let (first, rotated, moved) = (
        parts(b"a", b"1", "s"),
        parts(b"a", b"2", "s"),
        parts(b"b", b"1", "s"),
    );
    assert!(first.edit == rotated.edit && first.values != rotated.values);
    assert!(first.edit == moved.edit && first.dependent != moved.dependent);
    assert_eq!(first.dependent, rotated.dependent);
    assert!(first.all().is_disjoint(&parts(b"a", b"1", "other").all()));
    // Heads store these digests, so they must not change.
    let stored = &first.all() | &[first.dependent].into();
    assert_eq!(
        Vec::from_iter(stored),
        [
            "18bdf3c23593dfa1",
            "47e476e257414f15",
            "49ea9236e8df4738",
            "7a09f72e1e34aceb",
            "cd8a5d22d43912ea"
        ]
    );
}

#[test]
fn stored_inputs_give_the_same_files_and_hold_no_other_key() {
    let (web, sources) = (config(ROTATING), login(b"a", b"hunter2"));
    let store = |sources: &TestSources| {
        StoredInputs::of(&web, &sources.0, "s").to_secret(&web, "sha256:ab", 1)
    };
    let mut secret = store(&sources).unwrap();
    let read = StoredInputs::from_secret(&secret).unwrap();
    let edited = config("{}");
    assert_eq!(
        resolve(&read.config(&edited), &read.sources),
        sources.resolve(ROTATING)
    );
    assert_eq!(read.parts(&edited), Parts::of(&web, &sources.0, "s"));
    let data = secret.data.as_mut().unwrap();
    assert!(data.values().all(|bytes| bytes.0 != b"unread"));
    data.get_mut("0").unwrap().0.push(b'x');
    assert!(StoredInputs::from_secret(&secret).is_none());
    assert!(store(&login(&vec![b'a'; 1 << 20], b"1")).is_none());
}
