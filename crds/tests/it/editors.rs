//! The JSON Schemas work in the language server that editors use for YAML.

use std::{path::Path, process::Command};

#[test]
fn an_editor_checks_and_completes_manifests() {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../tests/interop/editors/run.sh");
    let output = Command::new(script).output().unwrap();
    let printed = [output.stdout, output.stderr].concat();
    assert!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&printed)
    );
}
