//! The targets that are pure functions.

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::STANDARD};
use jiff::Timestamp;
use k8s_openapi::ByteString;
use kube::ResourceExt;
use quorate_crds::{
    DistributedConfig,
    head::{Head, hex},
    names,
};
use quorate_injection::{InjectOutcome, Parameters, inject};
use quorate_operator::webhook::review;
use quorate_resolve::{Keys, SourceKind, SourceRef, Sources, Syntax, parse, resolve, yaml};
use serde_json::{Value, json};
use sha2::{Digest, Sha256};

use crate::first_line;

fn config_of(spec: &Value) -> Option<DistributedConfig> {
    serde_json::from_value(
        json!({"metadata": {"name": "web", "namespace": "shop", "uid": "u"}, "spec": spec}),
    )
    .ok()
}

fn manifest(input: &[u8]) -> Option<Value> {
    Some(yaml::parse(str::from_utf8(input).ok()?).0.first()?.value())
}

/// A key of a ConfigMap, and below it its text. Each file that is written must be readable.
pub fn layer(input: &[u8]) -> Option<()> {
    let (key, text) = first_line(input)?;
    parse(text, Syntax::of(key)).ok()?;
    let source = SourceRef {
        kind: SourceKind::ConfigMap,
        namespace: "shop".into(),
        name: "map".into(),
    };
    let mut sources = Sources::default();
    sources.keys.insert(
        source,
        Some(Arc::new(Keys([(key.to_owned(), text.to_vec())].into()))),
    );
    let written = ["f.yaml", "f.json", "f.toml", "f.properties", "f.env"].map(|path| {
        let spec = json!({"layers": [{"name": "a", "configMapRef": {"name": "map", "key": key}}], "files": [{"path": path}]});
        let bundle = resolve(&config_of(&spec)?, &sources).ok()?;
        let read = parse(&bundle.files[path].bytes, Syntax::of(path));
        assert!(read.is_ok(), "{path}: {read:?}");
        Some(())
    });
    written.into_iter().flatten().next()
}

/// The spec of a config in YAML, with its templates, schema and rules.
pub fn config(input: &[u8]) -> Option<()> {
    resolve(&config_of(&manifest(input)?)?, &Sources::default())
        .ok()
        .map(drop)
}

/// The name of an annotation or of the manifest, and below it what replaces that part of a head.
/// Candidates and log entries have the same reader.
pub fn head(input: &[u8]) -> Option<()> {
    let (part, text) = first_line(input)?;
    let config = config_of(
        &json!({"layers": [{"name": "a", "inline": {"x": 1}}], "files": [{"path": "f.yaml"}]}),
    )?;
    let bundle = resolve(&config, &Sources::default()).ok()?;
    let mut secret = Head::next(None, 1, bundle, Timestamp::UNIX_EPOCH).to_head_secret(&config);
    let (name, value) = if part == names::MANIFEST_KEY {
        secret
            .data
            .as_mut()?
            .insert(part.to_owned(), ByteString(text.to_vec()));
        // A forger computes the hash, which a fuzzer would never guess.
        (
            names::HASH,
            format!("sha256:{}", hex(&Sha256::digest(text))),
        )
    } else {
        (part, str::from_utf8(text).ok()?.trim_end().to_owned())
    };
    secret.annotations_mut().insert(name.to_owned(), value);
    let head = Head::from_secret(&secret).ok()?;
    let next = Head::next(Some(&head), 1, head.bundle.clone(), Timestamp::UNIX_EPOCH);
    Head::from_secret(&next.to_head_secret(&config))
        .ok()
        .map(drop)
}

/// A pod that asks for a sidecar. A second injection must change nothing.
pub fn pod(input: &[u8]) -> Option<()> {
    let mut pod = manifest(input)?;
    inject(&mut pod, &Parameters::default()).ok()?;
    let once = pod.clone();
    let _ = inject(&mut pod, &Parameters::default());
    assert_eq!(pod, once);
    Some(())
}

/// A request to the webhook. Its patch must apply, and give the pod that the plugin gives.
pub fn admission(input: &[u8]) -> Option<()> {
    let response = &review(input, &Parameters::default()).ok()?["response"];
    let request = &serde_json::from_slice::<Value>(input).unwrap()["request"];
    assert_eq!(response["uid"], request["uid"]);
    let patch = STANDARD.decode(response["patch"].as_str()?).unwrap();
    let patch: json_patch::Patch = serde_json::from_slice(&patch).unwrap();
    let (mut patched, mut injected) = (request["object"].clone(), request["object"].clone());
    json_patch::patch(&mut patched, &patch).unwrap();
    assert_eq!(
        inject(&mut injected, &Parameters::default()),
        Ok(InjectOutcome::Injected)
    );
    assert_eq!(patched, injected);
    Some(())
}
