//! No text of a Secret leaves the secret files, whatever layers, files, rules and outputs do.

mod cluster;
mod generate;

use quorate_cli::manifest::{files::ManifestText, objects::Manifests};
use quorate_resolve::{Resolution, output, resolve_observed};

use generate::{Generator, has_marker};

/// Returns what is public of manifests: problems, files, provenance and outputs.
fn public_parts(text: &str) -> [String; 4] {
    let manifests = Manifests::of(&texts(text), "shop");
    let (mut sources, mut parts) = (manifests.sources().0, <[String; 4]>::default());
    sources.unknown.allows_missing = true;
    for object in manifests.configs() {
        let config = object.config().unwrap();
        match resolve_observed(&config, &sources, None, &|_| {}) {
            Err(problems) => parts[0] += &format!("{problems:?}"),
            Ok(Resolution { bundle, notes }) => {
                parts[0] += &format!("{notes:?}");
                let public = bundle.files.values().filter(|file| !file.secret);
                parts[1].extend(public.map(|file| String::from_utf8_lossy(&file.bytes)));
                parts[2] += &String::from_utf8_lossy(&bundle.provenance);
                for of in &config.spec.outputs {
                    let keys = output::keys(&config.spec, of, &bundle).unwrap_or_default();
                    parts[3].extend(keys.values().map(|bytes| String::from_utf8_lossy(bytes)));
                }
            }
        }
    }
    parts
}

fn texts(text: &str) -> [ManifestText; 1] {
    [ManifestText {
        name: "m.yaml".into(),
        text: text.into(),
    }]
}

#[test]
fn no_marker_of_a_secret_becomes_public() {
    let (generator, mut controls) = (Generator::new(), [0; 4]);
    for case in 0..3000 {
        let mut manifests = generator.manifests("c");
        if case % 3 == 0 {
            // The second source gets another name, so that its layer is unknown.
            manifests = manifests.replacen("\"c-1\"", "\"gone\"", 1);
        }
        let public = public_parts(&manifests).join("\n");
        if case % 10 == 0 {
            // The control: from ConfigMaps, the same markers reach each of these places.
            for (count, part) in controls
                .iter_mut()
                .zip(public_parts(&generate::without_secrets(&manifests)))
            {
                *count += usize::from(has_marker(&part));
            }
        }
        assert!(!has_marker(&public), "{manifests}\n{public}");
    }
    assert!(controls.iter().all(|count| *count >= 10), "{controls:?}");
}
