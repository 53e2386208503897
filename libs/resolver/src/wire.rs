//! Jobs and replies as frames: a length, and then JSON or the plain bytes of a key or file. Both
//! ends are the same program, so the format has no version.

use std::{
    io::{self, Read, Write},
    sync::Arc,
    time::Duration,
};

use quorate_crds::{DistributedConfig, head::BundleFile};
use quorate_resolve::{
    Bundle, Keys, LAST_APPLIED, Location, Notes, Problem, Problems, SourceRef, Sources,
    compat::Rules,
    files_from::{Labelled, Labels, selections},
    manifest_with_nulls, references,
    shared::{self, SharedFile, SharedRef},
    unknown::Unknown,
};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use sha2::{Digest, Sha256};

/// A config and its sources, encoded for a worker.
pub struct Job(pub(crate) Vec<u8>);

/// Announces the frames of a job's next source.
#[derive(Serialize, Deserialize)]
enum Source {
    Config(SourceRef),
    Keys(SourceRef, Vec<String>),
    Labelled(SourceRef, Labels, Result<Vec<String>, String>),
    Shared(SharedRef, Result<SharedFile, Problem>),
    Unknown(Unknown),
    Rules(Rules),
    /// The published files, for the ConfigMaps that are held back.
    Kept,
    /// The files of another cluster.
    Agreed,
    /// The published files, from which the change is checked.
    Published,
    End,
}

/// What a worker says.
#[derive(Serialize, Deserialize)]
pub enum Reply {
    /// It begins with this part of the config.
    At(Location),
    /// It has finished. Without problems, the bundle follows.
    Done {
        result: Result<Box<Notes>, Problems>,
        cpu_time: Duration,
        /// Whether the process has grown so much that a new one should take the next job.
        is_spent: bool,
    },
}

impl Job {
    /// Encodes a config, and those of the sources that it depends on. With `published`, the job
    /// also checks the change from these files.
    ///
    /// # Errors
    /// A part has 4 GiB or more.
    pub fn new(
        config: &DistributedConfig,
        sources: &Sources,
        published: Option<&Bundle>,
    ) -> io::Result<Self> {
        let mut job = Vec::new();
        write_config(&mut job, config)?;
        for reference in references(config, sources) {
            if let Some(Some(config)) = sources.configs.get(&reference) {
                write(&mut job, &Source::Config(reference))?;
                write_config(&mut job, config)?;
            } else if let Some(Some(keys)) = sources.keys.get(&reference) {
                write(&mut job, &Source::Keys(reference, names_of(keys)))?;
                write_values(&mut job, keys)?;
            }
        }
        let wanted = shared::wanted(config, sources);
        for (reference, file) in &sources.shared {
            // Stored inputs have a file without its config.
            if wanted.contains(reference) || !sources.configs.contains_key(&reference.config) {
                let file = file.as_deref().cloned().map_err(Problem::clone);
                write(&mut job, &Source::Shared(reference.clone(), file))?;
            }
        }
        let selections = selections(config).unwrap_or_default();
        for (reference, Labelled { labels, keys }) in &sources.labelled {
            if selections.iter().any(|of| of.selects(reference, labels)) {
                let names = keys.as_deref().map(names_of).map_err(String::clone);
                write(
                    &mut job,
                    &Source::Labelled(reference.clone(), labels.clone(), names),
                )?;
                if let Ok(keys) = keys {
                    write_values(&mut job, keys)?;
                }
            }
        }
        if sources.unknown != Unknown::default() {
            write(&mut job, &Source::Unknown(sources.unknown.clone()))?;
        }
        write(&mut job, &Source::Rules(sources.rules))?;
        if let Some(bundle) = &sources.published {
            write(&mut job, &Source::Kept)?;
            write_bundle(&mut job, bundle)?;
        }
        if let Some(bundle) = &sources.agreed {
            write(&mut job, &Source::Agreed)?;
            write_bundle(&mut job, bundle)?;
        }
        if let Some(bundle) = published {
            write(&mut job, &Source::Published)?;
            write_bundle(&mut job, bundle)?;
        }
        write(&mut job, &Source::End)?;
        Ok(Self(job))
    }

    /// Identifies the input. A change of status or metadata leaves it as it is.
    #[must_use]
    pub fn digest(&self) -> [u8; 32] {
        Sha256::digest(&self.0).into()
    }

    pub(crate) fn decode(self) -> io::Result<(DistributedConfig, Sources, Option<Bundle>)> {
        let from = &mut self.0.as_slice();
        let (root, mut sources) = (read_config(from)?, Sources::default());
        loop {
            match read(from)? {
                Source::Config(reference) => {
                    sources
                        .configs
                        .insert(reference, Some(Arc::new(read_config(from)?)));
                }
                Source::Keys(reference, names) => {
                    sources
                        .keys
                        .insert(reference, Some(read_values(from, names)?));
                }
                Source::Labelled(reference, labels, names) => {
                    let keys = match names {
                        Ok(names) => Ok(read_values(from, names)?),
                        Err(reason) => Err(reason),
                    };
                    sources
                        .labelled
                        .insert(reference, Labelled { labels, keys });
                }
                Source::Shared(reference, file) => {
                    sources.shared.insert(reference, file.map(Arc::new));
                }
                Source::Unknown(unknown) => sources.unknown = unknown,
                Source::Rules(rules) => sources.rules = rules,
                Source::Kept => sources.published = Some(Arc::new(read_bundle(from)?)),
                Source::Agreed => sources.agreed = Some(Arc::new(read_bundle(from)?)),
                Source::Published => return Ok((root, sources, Some(read_bundle(from)?))),
                Source::End => return Ok((root, sources, None)),
            }
        }
    }
}

fn names_of(keys: &Keys) -> Vec<String> {
    keys.0.keys().cloned().collect()
}

fn write_values(to: &mut impl Write, keys: &Keys) -> io::Result<()> {
    keys.0.values().try_for_each(|bytes| write_bytes(to, bytes))
}

fn read_values(from: &mut impl Read, names: Vec<String>) -> io::Result<Arc<Keys>> {
    let keys = names.into_iter().map(|name| Ok((name, read_bytes(from)?)));
    Ok(Arc::new(Keys(keys.collect::<io::Result<_>>()?)))
}

fn write_config(to: &mut impl Write, config: &DistributedConfig) -> io::Result<()> {
    let mut spec = config.spec.clone();
    // These cannot affect the files, so changing them is no reason for another try.
    (spec.selector, spec.access, spec.rollout, spec.pin) = (None, None, None, None);
    (spec.suspend, spec.revision_history_limit) = (false, 0);
    let (namespace, name) = (&config.metadata.namespace, &config.metadata.name);
    write(to, &(namespace, name, spec, manifest_with_nulls(config)))
}

fn read_config(from: &mut impl Read) -> io::Result<DistributedConfig> {
    let (namespace, name, spec, manifest): (_, _, _, Option<String>) = read(from)?;
    let mut config = DistributedConfig::new("", spec);
    (config.metadata.namespace, config.metadata.name) = (namespace, name);
    config.metadata.annotations = manifest.map(|text| [(LAST_APPLIED.to_owned(), text)].into());
    Ok(config)
}

pub fn write_bundle(to: &mut impl Write, bundle: &Bundle) -> io::Result<()> {
    write(to, &bundle.files.len())?;
    for (path, file) in &bundle.files {
        write(to, &(path, file.mode, file.secret))?;
        write_bytes(to, &file.bytes)?;
    }
    write_bytes(to, &bundle.provenance)
}

pub fn read_bundle(from: &mut impl Read) -> io::Result<Bundle> {
    let mut bundle = Bundle::default();
    for _ in 0..read::<usize>(from)? {
        let ((path, mode, secret), bytes) = (read(from)?, read_bytes(from)?);
        bundle.files.insert(
            path,
            BundleFile {
                mode,
                secret,
                bytes,
            },
        );
    }
    bundle.provenance = read_bytes(from)?;
    Ok(bundle)
}

pub fn write(to: &mut impl Write, value: &impl Serialize) -> io::Result<()> {
    write_bytes(to, &serde_json::to_vec(value)?)
}

pub fn read<T: DeserializeOwned>(from: &mut impl Read) -> io::Result<T> {
    // The parser's error may quote the frame.
    serde_json::from_slice(&read_bytes(from)?).map_err(|_| io::ErrorKind::InvalidData.into())
}

pub fn write_bytes(to: &mut impl Write, bytes: &[u8]) -> io::Result<()> {
    let length = u32::try_from(bytes.len()).map_err(io::Error::other)?;
    to.write_all(&length.to_le_bytes())?;
    to.write_all(bytes)
}

pub fn read_bytes(from: &mut impl Read) -> io::Result<Vec<u8>> {
    let mut length = [0; 4];
    from.read_exact(&mut length)?;
    let mut bytes = vec![0; u32::from_le_bytes(length) as usize];
    from.read_exact(&mut bytes)?;
    Ok(bytes)
}
