//! The plugin reads the manifests that kubectl reads, and warns of their values.

use std::{fs, process::Command};

const CONFIG: &str = "---
apiVersion: quorate.io/v1alpha1
kind: DistributedConfig
metadata: {name: web}
spec:
  layers: [{name: own, configMapRef: {name: web, key: app.ini}}]
  files: [{path: app.json}]
  filesFrom: [{configMapRef: {name: web}}]
";

fn manifests(data: &str) -> String {
    format!("apiVersion: v1\nkind: ConfigMap\nmetadata: {{name: web}}\ndata:\n{data}\n{CONFIG}")
}

/// The exit code, and what `render` prints to each stream.
fn render(bytes: &[u8]) -> (Option<i32>, String, String) {
    let folder = tempfile::tempdir().unwrap();
    let file = folder.path().join("web.yaml");
    fs::write(&file, bytes).unwrap();
    let mut plugin = Command::new(env!("CARGO_BIN_EXE_kubectl-quorate"));
    let output = plugin.args(["render", "-f"]).arg(file).output().unwrap();
    let [out, err] = [output.stdout, output.stderr].map(|text| String::from_utf8(text).unwrap());
    (output.status.code(), out, err)
}

#[test]
fn a_key_without_a_value_is_empty() {
    let with =
        |value: &str| render(manifests(&format!("  app.ini: a=1\n  PROXY:{value}")).as_bytes());
    let empty = with(" ''");
    assert_eq!(empty.0, Some(0), "{empty:?}");
    assert_eq!([with(""), with(" null")], [empty.clone(), empty]);
    assert_eq!(with(" 8080").0, Some(3));
}

#[test]
fn utf_16_is_read_after_its_byte_order_mark() {
    let text = manifests("  app.ini: a=gr\u{fc}n");
    let expected = render(text.as_bytes());
    assert!(expected.1.contains("gr\u{fc}n"), "{expected:?}");
    for order in [u16::to_le_bytes, u16::to_be_bytes] {
        let mut bytes: Vec<u8> = format!("\u{feff}{text}")
            .encode_utf16()
            .flat_map(order)
            .collect();
        assert_eq!(render(&bytes), expected);
        bytes.pop();
        assert_eq!(render(&bytes).0, Some(1));
    }
}

#[test]
fn render_warns_as_lint_does() {
    let warnings =
        |line: &str| render(manifests(&format!("  app.ini: |\n    {line}")).as_bytes()).2;
    assert!(warnings("name = \"Corner shop\"  # checked").contains("warning: "));
    assert_eq!(warnings("name = shop"), "");
}
