//! Fuzz targets. No input may cause a panic, an overflow, or a hang.
#![allow(clippy::unwrap_used)]

mod clients;
mod documents;

/// Returns `Some` if the input was valid, and so has reached the code behind the parser.
pub type Target = fn(&[u8]) -> Option<()>;

/// The targets, by the names of their folders in `corpus`.
pub const TARGETS: [(&str, Target); 10] = [
    ("admission", documents::admission),
    ("config", documents::config),
    ("counter", clients::counter),
    ("head", documents::head),
    ("kubeconfig", clients::kubeconfig),
    ("layer", documents::layer),
    ("lease", clients::lease),
    ("pod", documents::pod),
    ("reports", clients::reports),
    ("request", clients::request),
];

/// Splits an input into its first line and the rest.
fn first_line(input: &[u8]) -> Option<(&str, &[u8])> {
    let end = input.iter().position(|byte| *byte == b'\n')?;
    Some((str::from_utf8(&input[..end]).ok()?, &input[end + 1..]))
}

#[cfg(test)]
mod tests {
    use std::{fs, path::Path};

    #[test]
    fn seeds_are_valid_and_findings_stay_mended() {
        let corpus = Path::new(env!("CARGO_MANIFEST_DIR")).join("corpus");
        let mut invalid = Vec::new();
        for (name, target) in super::TARGETS {
            for file in fs::read_dir(corpus.join(name)).unwrap() {
                let file = file.unwrap();
                let is_valid = target(&fs::read(file.path()).unwrap()).is_some();
                if !is_valid && file.file_name().to_string_lossy().starts_with("seed") {
                    invalid.push(file.path());
                }
            }
        }
        assert!(invalid.is_empty(), "{invalid:?}");
    }
}
