//! Draws pairs of small environments, and checks comparisons and searches against the files and
//! variables that their pods would get.

use std::{collections::BTreeMap, sync::Arc};

use fastrand::Rng;
use quorate_crds::{DistributedConfig, head::Head};
use quorate_resolve::{Keys, SourceKind, SourceRef};
use serde_json::{Value, json};

use super::{
    catalog::Entry, compare::compare, reader::Snapshot, reference_to, search::search, trace::Tracer,
};
use crate::{resolver::resolve, testing::at};

type Texts = BTreeMap<String, String>;

/// Draws from a seed. The draw with the number `odd` is another one, which gives a near twin.
struct Dice {
    rng: Rng,
    left: usize,
}

impl Dice {
    fn new(seed: u64, odd: usize) -> Self {
        let rng = Rng::with_seed(seed);
        Self { rng, left: odd }
    }

    fn pick<T: Clone>(&mut self, all: &[T]) -> T {
        let shift = usize::from(self.left == 0);
        self.left = self.left.wrapping_sub(1);
        all[(self.rng.usize(..all.len()) + shift) % all.len()].clone()
    }

    fn map(&mut self, keys: &[&str], values: &[Option<&str>]) -> Texts {
        let entry = |key: &&str| Some(((*key).to_owned(), self.pick(values)?.to_owned()));
        keys.iter().filter_map(entry).collect()
    }
}

fn config_with(spec: &Value) -> DistributedConfig {
    let metadata = json!({"name": "web", "namespace": "shop"});
    serde_json::from_value(json!({"metadata": metadata, "spec": spec})).unwrap()
}

fn source(kind: SourceKind, name: &str) -> SourceRef {
    SourceRef {
        kind,
        namespace: "shop".into(),
        name: name.into(),
    }
}

fn add(snapshot: &mut Snapshot, kind: SourceKind, name: &str, texts: &Texts) {
    let keys = texts
        .iter()
        .map(|(key, text)| (key.clone(), text.clone().into_bytes()));
    let source = source(kind, name);
    (snapshot.sources.keys).insert(source, Some(Arc::new(Keys(keys.collect()))));
}

/// Returns what the plugin knows of a workload, and what kubelet would give to its container.
fn workload(dice: &mut Dice) -> (Entry, Texts) {
    let values = [None, Some("red"), Some("green"), Some("blue")];
    let maps = [(); 2].map(|()| dice.map(&["A", "B"], &values));
    let (mut real, mut from) = (Texts::new(), Vec::new());
    for _ in 0..2 {
        let (index, prefix) = (dice.pick(&[0, 1]), dice.pick(&["", "", "X_"]));
        from.push(json!({"prefix": prefix, "configMapRef": {"name": format!("m{index}")}}));
        let variables = maps[index].iter();
        real.extend(variables.map(|(key, text)| (format!("{prefix}{key}"), text.clone())));
    }
    let literal = dice.map(&["A"], &[None, None, Some("red")]);
    let env = literal
        .iter()
        .map(|(name, text)| json!({"name": name, "value": text}));
    let env: Vec<_> = env.collect();
    real.extend(literal);
    let (path, part) = (dice.pick(&["/etc", "/srv"]), dice.pick(&["", "A", "none"]));
    for (key, text) in maps[1]
        .iter()
        .filter(|(key, _)| part.is_empty() || part == *key)
    {
        let file = if part.is_empty() {
            format!("{path}/{key}")
        } else {
            path.to_owned()
        };
        real.insert(file, text.clone());
    }
    let mounts = json!([{"name": "v", "mountPath": path, "subPath": part}]);
    let template = json!({"spec": {
        "containers": [{"envFrom": from, "env": env, "volumeMounts": mounts}],
        "volumes": [{"name": "v", "configMap": {"name": "m1"}}],
    }});
    let mut config = config_with(&json!({"workload": {"kind": "Deployment", "name": "web"}}));
    let mut snapshot = Snapshot::default();
    for (index, map) in maps.iter().enumerate() {
        add(
            &mut snapshot,
            SourceKind::ConfigMap,
            &format!("m{index}"),
            map,
        );
        let observed = &mut config.status.get_or_insert_default().observed_sources;
        observed.insert(format!("ConfigMap shop/m{index}"), "1".into());
    }
    (snapshot.templates).insert(reference_to(&config), Some(Arc::new(template)));
    let traced = Tracer::default().trace(&snapshot, &Arc::new(config));
    let head = Head::next(None, 1, quorate_resolve::Bundle::default(), at(0));
    (Entry::of(&traced, Some(&head)), real)
}

/// The same for a config. Its sources may have a change that is not published.
fn config(dice: &mut Dice) -> (Entry, Texts) {
    let draw = |dice: &mut Dice| {
        let documents = [
            Some("a: red\n"),
            Some("a: green\n"),
            Some("a: red # blue\n"),
        ];
        let template = dice.pick(&[
            "{{ a }} 30s",
            "{{ a }} 300s",
            "{{ a }} {{ db.pw }} 1",
            "{{ a }} {{ db.pw }} 2",
        ]);
        let config = config_with(&json!({
            "layers": [
                {"name": "own", "configMapRef": {"name": "m", "key": "values.yaml"}},
                {"name": "login", "at": "/db", "secretRef": {"name": "s"}},
            ],
            "files": [
                {"path": dice.pick(&["a.yaml", "a.json"]), "mode": dice.pick(&[0o444, 0o440])},
                {"path": "t.conf", "template": template},
                {"path": "c.yaml", "configMapKeyRef": {"name": "m", "key": "c.yaml"}},
            ],
        }));
        let mut snapshot = Snapshot::default();
        let map = dice.map(&["values.yaml", "c.yaml"], &documents);
        add(&mut snapshot, SourceKind::ConfigMap, "m", &map);
        let password = [("pw".to_owned(), "hunter2".to_owned())].into();
        add(&mut snapshot, SourceKind::Secret, "s", &password);
        (config, snapshot)
    };
    let (published, later) = (draw(dice), draw(dice));
    let bundle = resolve(&published.0, &published.1.sources).unwrap();
    let text = |file: &quorate_crds::head::BundleFile| {
        format!("{} {}", file.mode, String::from_utf8_lossy(&file.bytes))
    };
    let real = bundle
        .files
        .iter()
        .map(|(path, file)| (path.clone(), text(file)));
    let real = real.collect();
    let (mut config, mut snapshot) = if dice.pick(&[true, false, false]) {
        (later.0, later.1)
    } else {
        let status = json!({"revision": 1, "phase": "Published", "conditions": [{
            "type": "Ready", "status": "True", "reason": "", "message": "",
            "lastTransitionTime": "2026-01-01T00:00:00Z",
        }]});
        let status = Some(serde_json::from_value(status).unwrap());
        (
            DistributedConfig {
                status,
                ..published.0
            },
            published.1,
        )
    };
    config.metadata.generation = None;
    let secret = source(SourceKind::Secret, "s");
    snapshot.sources.keys.insert(secret.clone(), None);
    snapshot.sources.unknown.unread.insert(secret);
    let traced = Tracer::default().trace(&snapshot, &Arc::new(config));
    let head = dice
        .pick(&[true, false])
        .then(|| Head::next(None, 1, bundle, at(0)));
    (Entry::of(&traced, head.as_ref()), real)
}

#[test]
fn the_same_means_that_the_pods_get_the_same() {
    for draw in [workload, config] {
        let (mut same, mut different) = (0, 0);
        for seed in 0..300 {
            let odd = usize::try_from(seed % 15).unwrap();
            let [(from, old), (to, new)] =
                [usize::MAX, odd].map(|odd| draw(&mut Dice::new(seed, odd)));
            let comparison = compare(&[from], &[to], true);
            assert!(!comparison.same || old == new, "{seed}: {old:?} {new:?}");
            assert!(!json!(comparison).to_string().contains("hunter2"), "{seed}");
            same += usize::from(comparison.same);
            different += usize::from(old != new);
        }
        assert!(same > 30 && different > 30, "{same} {different}");
    }
}

#[test]
fn a_variable_has_the_values_of_the_earlier_ones_that_it_names() {
    let env = json!([{"name": "A", "value": "eu"}, {"name": "B", "value": "$(A) $$(A) $(C) $1"}]);
    let template = json!({"spec": {"containers": [{"env": env}]}});
    let items = super::containers::Contents::of(&template, &|_| None).items;
    assert_eq!(items[1].bytes, b"eu $(A) $(C) $1");
}

#[test]
fn a_search_finds_exactly_what_the_container_gets() {
    for seed in 0..300 {
        for text in ["red", "green", "blue"] {
            let (entry, real) = workload(&mut Dice::new(seed, usize::MAX));
            let found = search(vec![entry], text);
            let expected = real.values().filter(|value| *value == text).count();
            assert_eq!(
                (found.matches.len(), found.complete),
                (expected, true),
                "{seed}: {real:?}"
            );
        }
    }
}
