//! `render`: renders the files that pods would read, offline.

use std::{
    collections::BTreeSet,
    fs::{self, OpenOptions},
    io::{self, Write},
    path::Path,
};

use k8s_openapi::ByteString;
use quorate_crds::head::BundleFile;
use quorate_resolve::Bundle;
use serde::Serialize;

use crate::{
    commands::lint::{self, Diagnostic, diagnostics_text},
    exit::{CliError, Exit, Result},
    format::{Style, Tone, bytes, count, printable, printable_line, short_hash},
    manifest::{
        files::{self, ManifestText},
        objects::{Manifests, Object},
    },
    options,
    printer::{Printer, note},
    resolver::resolve,
};

/// The rendered configs of all manifests.
#[derive(Debug, PartialEq, Serialize)]
pub struct Rendering {
    /// The configs, in the order of the manifests.
    pub configs: Vec<RenderedConfig>,
}

/// The rendered files of a config.
#[derive(Debug, PartialEq, Serialize)]
pub struct RenderedConfig {
    /// Namespace of the config.
    pub namespace: String,
    /// Name of the config.
    pub name: String,
    /// Content hash, as the published Secret would have it.
    pub hash: String,
    /// The files, sorted by path.
    pub files: Vec<RenderedFile>,
}

/// A rendered file.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RenderedFile {
    /// Path of the file.
    pub path: String,
    /// Permission bits, in octal.
    pub mode: String,
    /// Whether the file has a value from a Secret.
    pub secret: bool,
    /// The content, if it is text and may be shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content: Option<String>,
    /// The content, if it is binary and may be shown.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub content_base64: Option<ByteString>,
}

/// Runs the command.
///
/// # Errors
/// Fails when a file cannot be read or written, or no file has a config.
pub fn run(printer: Printer, namespace: &str, options: &options::RenderArgs) -> Result {
    let texts = files::read(&options.manifests.filename)?;
    let (report, _) = lint::check(&texts, namespace, false);
    lint::note_warnings(&report);
    let exit = if report.problems.is_empty() {
        Exit::Ok
    } else {
        note(diagnostics_text(Style::default(), &report.problems).trim_end());
        Exit::Failed
    };
    let configs = resolve_configs(&texts, namespace, &report.problems);
    let manifests = Manifests::of(&texts, namespace);
    let protected: Vec<String> = manifests
        .configs()
        .filter_map(|object| lint::not_offline(object, &object.config().ok()?.spec))
        .collect();
    for text in &protected {
        note(text);
    }
    if configs.is_empty() && protected.is_empty() {
        return match exit {
            Exit::Ok => Err(CliError::not_found("the files have no DistributedConfig")),
            exit => Ok(exit),
        };
    }
    if let Some(directory) = &options.directory {
        write(directory, &configs, options.show_secrets)?;
        return Ok(exit);
    }
    let rendering = Rendering {
        configs: configs
            .iter()
            .map(|config| render_config(config, options.show_secrets))
            .collect(),
    };
    printer.print(&rendering, |style| text(style, &rendering))?;
    Ok(exit)
}

pub(super) struct ResolvedConfig {
    namespace: String,
    pub name: String,
    pub bundle: Bundle,
}

/// Resolves the configs that have no problem. One without an object may concern any of them.
pub(super) fn resolve_configs(
    texts: &[ManifestText],
    namespace: &str,
    problems: &[Diagnostic],
) -> Vec<ResolvedConfig> {
    let manifests = Manifests::of(texts, namespace);
    let sources = crate::shared::rendered(manifests.sources().0);
    let resolve_one = |object: &Object| {
        let name = object.reference.to_string();
        let is_other = |problem: &Diagnostic| problem.object.as_ref().is_some_and(|it| *it != name);
        if !problems.iter().all(is_other) {
            return None;
        }
        let config = object.config().ok().filter(|it| it.spec.workload.is_none());
        let bundle = resolve(&config?, &sources).ok()?;
        Some(ResolvedConfig {
            namespace: object.reference.namespace.clone(),
            name: object.reference.name.clone(),
            bundle,
        })
    };
    manifests.configs().filter_map(resolve_one).collect()
}

fn render_config(config: &ResolvedConfig, show_secrets: bool) -> RenderedConfig {
    let file = |(path, file): (&String, &BundleFile)| {
        let shown = !file.secret || show_secrets;
        let text = String::from_utf8(file.bytes.clone()).ok();
        let base64 = (shown && text.is_none()).then(|| ByteString(file.bytes.clone()));
        RenderedFile {
            path: path.clone(),
            mode: format!("{:04o}", file.mode),
            secret: file.secret,
            content: text.filter(|_| shown),
            content_base64: base64,
        }
    };
    RenderedConfig {
        namespace: config.namespace.clone(),
        name: config.name.clone(),
        hash: config.bundle.hash(),
        files: config.bundle.files.iter().map(file).collect(),
    }
}

fn text(style: Style, rendering: &Rendering) -> String {
    let mut text = String::new();
    for config in &rendering.configs {
        let title = format!(
            "{}/{} ({})",
            config.namespace,
            config.name,
            short_hash(&config.hash)
        );
        text += &format!("{}\n", style.paint(Tone::Strong, &printable(&title)));
        for file in &config.files {
            text += &style.paint(
                Tone::Faint,
                &format!("==> {} {}", printable(&file.path), file.mode),
            );
            text.push('\n');
            match (&file.content, &file.content_base64) {
                (Some(content), _) => {
                    for line in content.lines() {
                        text += &format!("{}\n", printable_line(line));
                    }
                }
                (None, Some(content)) => text += &format!("({}, binary)\n", bytes(content.0.len())),
                (None, None) => text += "«redacted»: values from a Secret (--show-secrets)\n",
            }
        }
    }
    text
}

/// Checks that the files of these configs can be written below one folder.
pub(super) fn check_paths(configs: &[ResolvedConfig]) -> Result<()> {
    let mut names = BTreeSet::new();
    if let Some(twice) = configs.iter().find(|config| !names.insert(&config.name)) {
        return Err(CliError::new(format!(
            "two configs are named {}, and would be written to the same folder: render them separately",
            twice.name
        )));
    }
    for config in configs {
        for path in config.bundle.files.keys() {
            // `C:/a` would leave the folder, and `a:b` is a hidden stream of the file `a`.
            if cfg!(windows) && path.contains(':') {
                return Err(CliError::new(format!(
                    "file {path} of config {} has a colon, which Windows does not allow: leave out --directory",
                    config.name
                )));
            }
        }
    }
    Ok(())
}

fn write(directory: &Path, configs: &[ResolvedConfig], show_secrets: bool) -> Result {
    check_paths(configs)?;
    let (mut written, mut left_out) = (0, 0);
    for config in configs {
        for (path, file) in &config.bundle.files {
            if file.secret && !show_secrets {
                left_out += 1;
                continue;
            }
            let to = directory.join(&config.name).join(path);
            write_file(&to, file)
                .map_err(|error| CliError::new(format!("{}: {error}", to.display())))?;
            written += 1;
        }
    }
    note(&format!(
        "{} written below {}",
        count(written, "file", "files"),
        directory.display()
    ));
    if left_out > 0 {
        let files = count(left_out, "file", "files");
        note(&format!(
            "{files} with values from Secrets skipped (--show-secrets)"
        ));
    }
    Ok(Exit::Ok)
}

pub(super) fn write_file(to: &Path, file: &BundleFile) -> io::Result<()> {
    if let Some(folder) = to.parent() {
        fs::create_dir_all(folder)?;
    }
    // Removed first, since an earlier file may be read-only.
    match fs::remove_file(to) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => return Err(error),
        _ => {}
    }
    create(to, file)
}

/// Windows has no modes: the file gets the permissions of its folder.
#[cfg(windows)]
fn create(to: &Path, file: &BundleFile) -> io::Result<()> {
    let mut target = OpenOptions::new().write(true).create_new(true).open(to)?;
    target.write_all(&file.bytes)
}

#[cfg(unix)]
fn create(to: &Path, file: &BundleFile) -> io::Result<()> {
    use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};

    // Files with values from Secrets are for the user alone, from their creation on.
    let mode = if file.secret {
        file.mode & 0o700
    } else {
        file.mode
    };
    let mut target = OpenOptions::new()
        .write(true)
        .create_new(true)
        .mode(0o600)
        .open(to)?;
    target.write_all(&file.bytes)?;
    target.set_permissions(fs::Permissions::from_mode(mode))
}

#[cfg(test)]
mod tests {
    use std::os::unix::fs::PermissionsExt;

    use super::*;
    use crate::testing::PLAIN;

    const MANIFESTS: &str = r"
apiVersion: v1
kind: ConfigMap
metadata: {name: web-eu}
data:
  values.yaml: |
    server: {port: 8443}
binaryData: {keystore: AP/+}
---
apiVersion: v1
kind: Secret
metadata: {name: web-db}
stringData: {password: hunter2}
---
apiVersion: apps/v1
kind: Deployment
metadata: {name: web}
---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers:
  - {name: base, inline: {server: {port: 8080, tls: off}}}
  - {name: region, configMapRef: {name: web-eu, key: values.yaml}}
  - {name: creds, at: /db, secretRef: {name: web-db}}
  files:
  - {path: app/config.yaml, from: /server, mode: 0400}
  - {path: db.env, from: /db}
  - {path: keystore, configMapKeyRef: {name: web-eu, key: keystore}}
";

    fn resolved() -> Vec<ResolvedConfig> {
        let texts = [ManifestText {
            name: "web.yaml".into(),
            text: MANIFESTS.into(),
        }];
        assert_eq!(lint::check(&texts, "shop", false).0.problems, []);
        resolve_configs(&texts, "shop", &[])
    }

    fn shown(show_secrets: bool) -> Rendering {
        Rendering {
            configs: resolved()
                .iter()
                .map(|config| render_config(config, show_secrets))
                .collect(),
        }
    }

    #[test]
    fn files_are_shown_without_values_from_secrets() {
        let rendering = shown(false);
        let hash = short_hash(&rendering.configs[0].hash).to_owned();
        assert_eq!(
            text(PLAIN, &rendering),
            format!(
                "shop/web ({hash})\n\
                 ==> app/config.yaml 0400\n\
                 port: 8443\n\
                 tls: false\n\
                 ==> db.env 0444\n\
                 «redacted»: values from a Secret (--show-secrets)\n\
                 ==> keystore 0444\n\
                 (3 bytes, binary)\n"
            )
        );
        let json = serde_json::to_string(&rendering).unwrap();
        assert!(
            !json.contains("hunter2") && json.contains(r#""contentBase64":"AP/+""#),
            "{json}"
        );
        assert!(text(PLAIN, &shown(true)).contains("PASSWORD='hunter2'"));
    }

    #[test]
    fn secret_files_are_written_on_request_and_private() {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join("web").join(name);
        write(folder.path(), &resolved(), false).unwrap();
        assert_eq!(
            fs::read_to_string(path("app/config.yaml")).unwrap(),
            "port: 8443\ntls: false\n"
        );
        assert!(!path("db.env").exists());
        // Overwrites the read-only files of the first time.
        write(folder.path(), &resolved(), true).unwrap();
        assert_eq!(
            fs::metadata(path("db.env")).unwrap().permissions().mode() & 0o777,
            0o400
        );
        assert_eq!(fs::read(path("keystore")).unwrap(), [0, 0xff, 0xfe]);
        assert_eq!(
            fs::metadata(path("keystore")).unwrap().permissions().mode() & 0o777,
            0o444
        );
    }

    #[test]
    fn a_config_with_problems_does_not_stop_others() {
        let bad = "---\napiVersion: quorate.io/v1alpha1\nkind: DistributedConfig\nmetadata: {name: bad}\n\
                   spec: {layers: [{name: a, inline: {}}], files: [{path: a, from: /x}]}\n";
        let rendered = |text: String| {
            let texts = [ManifestText {
                name: "web.yaml".into(),
                text,
            }];
            let problems = lint::check(&texts, "shop", false).0.problems;
            assert_eq!(problems.len(), 1, "{problems:?}");
            let configs = resolve_configs(&texts, "shop", &problems);
            configs
                .into_iter()
                .map(|config| config.name)
                .collect::<Vec<_>>()
        };
        assert_eq!(rendered(format!("{MANIFESTS}{bad}")), ["web"]);
        // Nobody knows what the rest of a broken document would be.
        assert_eq!(rendered(format!("{MANIFESTS}---\na: [\n")), [""; 0]);
    }

    #[test]
    fn configs_of_the_same_name_are_not_overwritten() {
        let twice: Vec<ResolvedConfig> = [resolved(), resolved()].into_iter().flatten().collect();
        let folder = tempfile::tempdir().unwrap();
        let failure = write(folder.path(), &twice, false).unwrap_err();
        assert!(
            failure.message.contains("two configs are named web"),
            "{failure}"
        );
    }
}
