//! Computes the keys of an output from the published files.

use std::collections::BTreeMap;

use quorate_crds::{
    Dialect, DistributedConfigSpec, Output, OutputKind,
    head::{Bundle, MAX_BYTES},
};

/// Why an output cannot be made. No variant has a part of a file's content.
#[derive(Debug, thiserror::Error)]
pub enum ContentError {
    /// The output names an unknown path.
    #[error("the revision has no file {0}: name a path of spec.files")]
    NoFile(String),
    /// A ConfigMap would reveal a Secret.
    #[error("file {0} has a value from a Secret: write it to an output of kind Secret")]
    Secret(String),
    /// The file of `variablesFrom` has another format.
    #[error("variablesFrom: {0} is not an .env file of the dialect Dotenv or Shell")]
    NoVariables(String),
    /// Two values have one key.
    #[error("file {0} has the key of another file or variable: give it a key of its own")]
    KeyTaken(String),
    /// The output is a source of its config.
    #[error(
        "the config reads this object, so each revision could cause another: rename the output"
    )]
    Cycle,
    /// The files of a compressed revision do not fit.
    #[error("an output is never compressed, and holds at most 1 MiB: give it fewer files")]
    TooLarge,
}

/// The keys of an output, and their values.
///
/// # Errors
/// Returns the first problem.
pub fn keys(
    spec: &DistributedConfigSpec,
    output: &Output,
    bundle: &Bundle,
) -> Result<BTreeMap<String, Vec<u8>>, ContentError> {
    if is_source(spec, output) {
        return Err(ContentError::Cycle);
    }
    let bytes = |path: &String| match bundle.files.get(path) {
        None => Err(ContentError::NoFile(path.clone())),
        Some(file) if file.secret && output.kind != OutputKind::Secret => {
            Err(ContentError::Secret(path.clone()))
        }
        Some(file) => Ok(&file.bytes),
    };
    let mut keys = BTreeMap::new();
    if let Some(path) = &output.variables_from {
        // In that dialect, quotes are a part of the value.
        let mut files = spec.files.iter();
        let is_docker = files.any(|f| f.path == *path && f.dialect == Some(Dialect::Docker));
        let variables = crate::variables(bytes(path)?)
            .filter(|_| !is_docker)
            .ok_or_else(|| ContentError::NoVariables(path.clone()))?;
        keys.extend(variables.map(|(name, value)| (name, value.into_bytes())));
    }
    for file in &output.files {
        let key = file.key().to_owned();
        if keys.insert(key, bytes(&file.path)?.clone()).is_some() {
            return Err(ContentError::KeyTaken(file.path.clone()));
        }
    }
    if keys.values().map(Vec::len).sum::<usize>() > MAX_BYTES {
        return Err(ContentError::TooLarge);
    }
    Ok(keys)
}

fn is_source(spec: &DistributedConfigSpec, output: &Output) -> bool {
    let layers = spec.layers.iter().filter_map(|layer| match output.kind {
        OutputKind::ConfigMap => layer.config_map_ref.as_ref(),
        OutputKind::Secret => layer.secret_ref.as_ref(),
    });
    let files = spec.files.iter().filter_map(|file| match output.kind {
        OutputKind::ConfigMap => file.config_map_key_ref.as_ref(),
        OutputKind::Secret => file.secret_key_ref.as_ref(),
    });
    let whole = spec.files_from.iter().filter_map(|item| match output.kind {
        OutputKind::ConfigMap => item.config_map_ref.as_ref(),
        OutputKind::Secret => item.secret_ref.as_ref(),
    });
    let sources = layers.map(|of| &of.name).chain(files.map(|of| &of.name));
    sources
        .chain(whole.map(|of| &of.name))
        .any(|name| *name == output.name)
}
