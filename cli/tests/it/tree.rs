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
