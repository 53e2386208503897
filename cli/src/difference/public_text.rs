//! Chooses what a difference may show of a file with values from Secrets. Pure.

use std::collections::BTreeSet;

use quorate_crds::head::BundleFile;
use quorate_resolve::masked::PLACEHOLDER;

/// One side of a difference. The default is that of a missing file.
#[derive(Default)]
pub struct PublicText<'a> {
    text: &'a str,
    /// The lines of the real file that `text` lacks.
    hidden: Vec<&'a str>,
    secret_values: usize,
}

impl<'a> PublicText<'a> {
    /// Returns `None` if nothing of the file may be shown.
    pub fn of(file: Option<&'a BundleFile>, masked: Option<&'a str>) -> Option<Self> {
        let Some(file) = file else {
            return Some(Self::default());
        };
        let real = std::str::from_utf8(&file.bytes).ok()?;
        if !file.secret {
            return Some(Self {
                text: real,
                ..Self::default()
            });
        }
        let text = masked?;
        let shown: BTreeSet<_> = text.lines().map(bare).collect();
        Some(Self {
            text,
            hidden: real
                .lines()
                .map(bare)
                .filter(|line| !shown.contains(line))
                .collect(),
            // A template may have encoded the placeholder.
            secret_values: text.matches(PLACEHOLDER).count().max(1),
        })
    }

    pub fn hides_the_same_as(&self, other: &Self) -> bool {
        self.hidden == other.hidden
    }

    /// Returns the text without the lines whose value may be in a Secret on the other side, as
    /// when a password moves out of a ConfigMap.
    pub fn beside(&self, other: &Self) -> String {
        let shown: BTreeSet<_> = other.text.lines().map(bare).collect();
        let hidden: BTreeSet<_> = other.hidden.iter().copied().collect();
        let has_fewer_secrets = self.secret_values < other.secret_values;
        let may_have_moved =
            |line: &str| hidden.contains(line) || has_fewer_secrets && !shown.contains(line);
        let lines = self.text.split_inclusive('\n');
        lines
            .map(|line| {
                if may_have_moved(bare(line)) {
                    "(hidden line)\n"
                } else {
                    line
                }
            })
            .collect()
    }
}

/// A line without what depends on its neighbours.
fn bare(line: &str) -> &str {
    line.trim().trim_end_matches(',')
}

#[cfg(test)]
mod tests {
    use quorate_resolve::{Bundle, resolve};
    use serde_json::{Value, json};

    use crate::{
        difference::{compare_files, files_text},
        manifest::{files::ManifestText, objects::Manifests},
        testing::PLAIN,
    };

    const PATHS: [&str; 7] = [
        "a.yaml",
        "a.json",
        "a.toml",
        "a.properties",
        "a.env",
        "a.ini",
        "a.conf",
    ];

    fn bundle(path: &str, inline: &Value, document: &str) -> Bundle {
        let template = (path == "a.conf").then_some("port {{ port }}\npassword {{ password }}\n");
        let secret = json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": "s"},
            "stringData": {"s.yaml": document}});
        let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web"},
            "spec": {"files": [{"path": path, "template": template}], "layers": [
                {"name": "a", "inline": inline},
                {"name": "b", "secretRef": {"name": "s", "key": "s.yaml"}}]}});
        let text = ManifestText {
            name: "m.yaml".into(),
            text: format!("{secret}\n---\n{config}\n"),
        };
        let manifests = Manifests::of(&[text], "shop");
        let config = manifests.configs().next().unwrap().config().unwrap();
        resolve(&config, &manifests.sources().0).unwrap()
    }

    fn shown(older: &Bundle, newer: &Bundle) -> String {
        let files = compare_files(older, newer);
        assert!(
            !json!(files).to_string().to_lowercase().contains("hunter"),
            "{files:?}"
        );
        files_text(PLAIN, &files)
    }

    #[test]
    fn a_mixed_file_shows_only_its_public_values() {
        for path in PATHS {
            let of = |port: u16, password: &str| {
                bundle(
                    path,
                    &json!({"port": port}),
                    &format!("password: {password}\nhunter: x"),
                )
            };
            let mut older = of(8080, "hunter2");
            for (password, is_rotated) in [("hunter2", false), ("hunter3", true)] {
                let text = shown(&older, &of(9090, password));
                assert!(
                    ["8080", "9090", "(secret)"]
                        .iter()
                        .all(|part| text.contains(part)),
                    "{text}"
                );
                assert_eq!(text.contains("changed too"), is_rotated, "{text}");
            }
            older.provenance.clear();
            assert_eq!(shown(&older, &of(9090, "hunter2")).lines().count(), 1);
        }
    }

    #[test]
    fn a_value_that_moves_to_a_secret_is_hidden() {
        for path in PATHS {
            let older = bundle(path, &json!({"password": "hunter2", "port": 80}), "{}");
            let newer = bundle(path, &json!({"port": 81}), "password: hunter2");
            assert!(shown(&older, &newer).contains("-(hidden line)"), "{path}");
            assert!(shown(&newer, &older).contains("+(hidden line)"), "{path}");
        }
    }
}
