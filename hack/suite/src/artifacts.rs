//! The test executables that cargo has built.

use std::{
    io::BufRead,
    path::{Path, PathBuf},
};

use serde_json::Value;

/// An executable with tests.
#[derive(Debug, Clone, PartialEq)]
pub struct TestBinary {
    /// The package's name.
    pub package: String,
    /// Package and target, for people.
    pub label: String,
    /// The executable.
    pub executable: PathBuf,
    /// The folder of the package's manifest.
    pub folder: PathBuf,
}

/// Finds the test executables in cargo's messages.
pub fn test_binaries(messages: impl BufRead) -> Result<Vec<TestBinary>, String> {
    let mut binaries = Vec::new();
    let mut built = None;
    for line in messages.lines() {
        let line = line.map_err(|error| format!("cannot read cargo's messages: {error}"))?;
        // Other programs may write to the same stream.
        let Ok(message) = serde_json::from_str::<Value>(&line) else {
            continue;
        };
        match message["reason"].as_str() {
            Some("compiler-artifact") => binaries.extend(test_binary(&message)),
            Some("build-finished") => built = message["success"].as_bool(),
            _ => {}
        }
    }
    match built {
        Some(true) => Ok(binaries),
        Some(false) => Err("the build failed: no test was run".into()),
        None => Err("cargo's messages end before the build does: no test was run".into()),
    }
}

fn test_binary(message: &Value) -> Option<TestBinary> {
    if !message["profile"]["test"].as_bool()? {
        return None;
    }
    let executable = PathBuf::from(message["executable"].as_str()?);
    let package = package_name(message["package_id"].as_str()?)?;
    let folder = Path::new(message["manifest_path"].as_str()?)
        .parent()?
        .to_owned();
    let target = message["target"]["name"].as_str()?;
    let label = match message["target"]["kind"][0].as_str()? {
        "test" => format!("{package} {target}"),
        kind @ ("bin" | "example" | "bench") => format!("{package} {kind} {target}"),
        _ => format!("{package} lib"),
    };
    Some(TestBinary {
        package,
        label,
        executable,
        folder,
    })
}

/// Returns the name in `path+file:///folder/name#0.1.0` or `path+file:///folder#name@0.1.0`.
fn package_name(id: &str) -> Option<String> {
    let (source, version) = id.rsplit_once('#')?;
    let name = match version.split_once('@') {
        Some((name, _)) => name,
        None => source.trim_end_matches('/').rsplit('/').next()?,
    };
    Some(name.to_owned())
}

/// Moves the executables with these labels to the front, so that no long run remains alone at the
/// end.
pub fn longest_first(binaries: &mut [TestBinary], long: &[String]) {
    let place = |binary: &TestBinary| long.iter().position(|label| *label == binary.label);
    binaries.sort_by_key(|binary| place(binary).unwrap_or(usize::MAX));
}

#[cfg(test)]
mod tests {
    use super::*;

    const MESSAGES: &str = r#"
{"reason":"compiler-artifact","package_id":"path+file:///w/tests#quorate-tests@0.1.0",
 "manifest_path":"/w/tests/Cargo.toml","target":{"kind":["test"],"name":"it"},
 "profile":{"test":true},"executable":"/w/target/debug/build/toy/1/out/it-1"}
{"reason":"compiler-artifact","package_id":"path+file:///w/toy#0.1.0",
 "manifest_path":"/w/toy/Cargo.toml","target":{"kind":["lib"],"name":"toy"},
 "profile":{"test":true},"executable":"/w/target/debug/build/toy/2/out/toy-2"}
{"reason":"compiler-artifact","package_id":"path+file:///w/toy#0.1.0",
 "manifest_path":"/w/toy/Cargo.toml","target":{"kind":["bin"],"name":"toy"},
 "profile":{"test":false},"executable":"/w/target/debug/toy"}
not a message
{"reason":"build-finished","success":true}"#;

    fn binaries(messages: &str) -> Result<Vec<TestBinary>, String> {
        let lines = messages.replace(",\n", ",");
        test_binaries(lines.as_bytes())
    }

    #[test]
    fn only_tests_are_taken_with_their_folders() {
        let found = binaries(MESSAGES).unwrap();
        let labels: Vec<_> = found.iter().map(|binary| binary.label.as_str()).collect();
        assert_eq!(labels, ["quorate-tests it", "toy lib"]);
        assert_eq!(found[0].package, "quorate-tests");
        assert_eq!(found[0].folder, Path::new("/w/tests"));
        assert_eq!(
            found[1].executable,
            Path::new("/w/target/debug/build/toy/2/out/toy-2")
        );
    }

    #[test]
    fn a_build_that_failed_runs_no_test() {
        let failed = MESSAGES.replace("\"success\":true", "\"success\":false");
        assert!(binaries(&failed).unwrap_err().contains("the build failed"));
        assert!(
            binaries("")
                .unwrap_err()
                .contains("end before the build does")
        );
    }

    #[test]
    fn long_runs_come_first_in_the_given_order() {
        let first = |long: &[&str]| {
            let mut found = binaries(MESSAGES).unwrap();
            let long: Vec<_> = long.iter().map(ToString::to_string).collect();
            longest_first(&mut found, &long);
            found.remove(0).label
        };
        assert_eq!(first(&[]), "quorate-tests it");
        assert_eq!(first(&["absent", "toy lib"]), "toy lib");
        assert_eq!(first(&["toy lib", "quorate-tests it"]), "toy lib");
        assert_eq!(first(&["quorate-tests it", "toy lib"]), "quorate-tests it");
    }
}
