//! `lint` on a repository whose Secrets are not in Git.

use std::{fs, process::Command};

const CONFIG: &str = "apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers:
  - {name: own, configMapRef: {name: web, key: values.yaml}}
  - {name: login, at: /db, secretRef: {name: db}}
  validation:
    schema:
      properties:
        pool: {properties: {size: {minimum: 1}}}
        db: {properties: {password: {minLength: 8}}}
  files: [{path: app.yaml}, {path: db.env, from: /db}, {path: key, secretKeyRef: {name: tls, key: a}}]
  outputs: [{kind: Secret, name: out, files: [{path: key}]}]
";

#[test]
fn a_tree_is_checked_without_its_secrets() {
    let root = tempfile::tempdir().unwrap();
    let write = |path: &str, text: &str| {
        let path = root.path().join(path);
        fs::create_dir_all(path.parent().unwrap()).unwrap();
        fs::write(path, text).unwrap();
    };
    let lint = |size: u8, options: &str| {
        let values = format!("{{pool: {{size: {size}}}, db: {{password: ''}}}}");
        let map = format!(
            "{{apiVersion: v1, kind: ConfigMap, metadata: {{name: web}}, data: {{values.yaml: \"{values}\"}}}}"
        );
        write("web/eu/map.yml", &map);
        let mut plugin = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
        plugin.args(["lint", "-f", "."]).args(options.split(' '));
        let output = plugin.current_dir(root.path()).output().unwrap();
        let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
        (output.status.code().unwrap(), text)
    };
    write("web/config.yaml", CONFIG);
    write(".github/workflow.yaml", "on: push");
    #[cfg(unix)]
    std::os::unix::fs::symlink(root.path(), root.path().join("web/circle")).unwrap();
    for (size, options, code, part) in [
        (0, "-R --allow-missing", 3, "web/eu/map.yml:1:"),
        (1, "-R --allow-missing", 0, "no problems, 1 warning"),
        (
            1,
            "-R --allow-missing",
            0,
            "without Secret default/db, Secret default/tls",
        ),
        (1, "-R", 3, "Secret default/db does not exist"),
        (1, "--allow-missing", 2, "outside its subfolders"),
    ] {
        let (found, text) = lint(size, options);
        assert!(
            found == code && text.contains(part),
            "{options}: {found} {text}"
        );
    }
}

/// Lints a folder with these files. Returns the exit code and the output.
fn lint_folder(files: &[(&str, &str)]) -> (i32, String) {
    let root = tempfile::tempdir().unwrap();
    for (name, text) in files {
        fs::write(root.path().join(name), text).unwrap();
    }
    let mut plugin = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
    plugin.args(["lint", "-f", "."]).current_dir(root.path());
    let output = plugin.output().unwrap();
    let text = String::from_utf8([output.stdout, output.stderr].concat()).unwrap();
    (output.status.code().unwrap(), text)
}

#[test]
fn the_annotation_alone_is_checked_beside_the_files_of_kustomize() {
    let deployment = include_str!("../../../docs/examples/gitops/deployment.yaml");
    for (value, code, part) in [
        (r#""true""#, 0, "1 protected object checked, no problems"),
        ("releases", 0, "no problems"),
        (r#""ture""#, 3, r#"is "ture", so nothing is protected"#),
        ("true", 3, "in quotes"),
    ] {
        let (found, text) = lint_folder(&[
            ("web.yaml", &deployment.replace(r#""true""#, value)),
            ("kustomization.yaml", "patches: [{path: patch.yaml}]"),
            ("patch.yaml", "{apiVersion: v1, kind: ConfigMap, data: 1}"),
            ("values.yaml", "port: 80"),
        ]);
        assert!(found == code && text.contains(part), "{value}: {text}");
    }
    let (code, text) = lint_folder(&[("web.yaml", &deployment.replace("protect", "protcet"))]);
    assert!(
        code == 3 && text.contains("protcet protects nothing"),
        "{text}"
    );
}

#[test]
fn an_annotation_that_does_not_exist_is_named_with_the_nearest_one() {
    let deployment = include_str!("../../../docs/examples/gitops/deployment.yaml");
    for (written, meant) in [
        ("quorate.io/baketime", Some("bake-time")),
        ("quorate.io/gate-htp", Some("gate-http")),
        ("qourate.io/bake-time", Some("bake-time")),
        ("quorate.io/settle-time", None),
        ("example.com/bake-time", None),
    ] {
        let manifest = deployment.replace("quorate.io/bake-time", written);
        let (_, text) = lint_folder(&[("web.yaml", &manifest)]);
        let warning = meant.map_or_default(|name| format!("did you mean quorate.io/{name}?"));
        let is_right = text.contains("warning") == meant.is_some() && text.contains(&warning);
        assert!(is_right, "{written}: {text}");
    }
}

#[test]
fn a_file_that_does_not_parse_is_named_whatever_protects_its_workload() {
    let workload = |annotations: &str| {
        format!(
            "{{apiVersion: apps/v1, kind: Deployment, metadata: {{name: web, annotations: {{{annotations}}}}}, \
             spec: {{template: {{spec: {{volumes: [{{name: a, configMap: {{name: web}}}}], \
             containers: [{{name: a, volumeMounts: [{{name: a, mountPath: /a}}]}}]}}}}}}}}"
        )
    };
    let config = "{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {name: web}, \
                  spec: {workload: {kind: Deployment, name: web}}}";
    let label = "{apiVersion: v1, kind: Namespace, metadata: {name: default, labels: {quorate.io/protect: 'true'}}}";
    let map = r#"{apiVersion: v1, kind: ConfigMap, metadata: {name: web}, data: {
        a.json: '{"a": 1,}', b.json: '', c.yaml: 'a: [', d.toml: 'a = ', e.json: '{}', f.conf: '{'}}"#;
    for (annotations, other, warnings) in [
        ("quorate.io/protect: 'true'", "", 4),
        ("", config, 4),
        ("", label, 4),
        ("quorate.io/protect: 'false'", label, 0),
    ] {
        let all = format!("{map}\n---\n{}\n---\n{other}", workload(annotations));
        let (_, text) = lint_folder(&[("all.yaml", &all)]);
        assert_eq!(text.matches("is malformed").count(), warnings, "{text}");
    }
}

#[test]
fn a_config_in_an_earlier_wave_gets_a_warning_unless_a_job_needs_it() {
    let wave = |wave: i8| format!("annotations: {{argocd.argoproj.io/sync-wave: '{wave}'}}");
    let reader = |kind: &str, at: i8| {
        format!(
            "---\n{{apiVersion: apps/v1, kind: {kind}, metadata: {{name: web, {}}}, spec: {{template: \
             {{metadata: {{annotations: {{quorate.io/config: web}}}}, spec: {{containers: [{{name: a}}]}}}}}}}}\n",
            wave(at)
        )
    };
    for (own, job, is_warned) in [
        (-1, None, true),
        (0, None, false),
        (-2, Some(-1), false),
        (-2, Some(1), true),
    ] {
        let config = format!(
            "{{apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {{name: web, {}}}, \
             spec: {{layers: [{{name: a, inline: {{port: 80}}}}], files: [{{path: app.yaml}}]}}}}\n",
            wave(own)
        );
        let job = job.map_or_default(|at| reader("Job", at));
        let all = config + &reader("Deployment", 0) + &job;
        let (code, text) = lint_folder(&[("all.yaml", &all)]);
        let found = (code, text.contains("before Deployment web in wave 0"));
        assert_eq!(found, (0, is_warned), "{own}: {text}");
    }
}

#[test]
fn a_limit_is_named_and_a_count_is_never_too_low() {
    let many = |count: usize, item: &str| {
        let items = (0..count).map(|number| item.replace('#', &number.to_string()));
        items.collect::<Vec<_>>().join(",")
    };
    let file = "files: [{path: a.yaml}]";
    let schema = "validation: {schema: {additionalProperties: {type: integer}}}";
    for (spec, part) in [
        (
            format!(
                "{file}, layers: [{}]",
                many(65, "{name: l#, inline: {a: 1}}")
            ),
            "it has 65 items, and the limit is 64",
        ),
        (
            format!(
                "{file}, {schema}, layers: [{{name: a, inline: {{{}}}}}]",
                many(200, "k#: x")
            ),
            "32 problems and more",
        ),
    ] {
        let head = "apiVersion: quorate.io/v1alpha1, kind: DistributedConfig, metadata: {name: a}";
        let (code, text) = lint_folder(&[("a.yaml", &format!("{{{head}, spec: {{{spec}}}}}"))]);
        assert!(code == 3 && text.contains(part), "{text}");
    }
}
