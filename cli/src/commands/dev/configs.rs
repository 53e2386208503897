//! Delivers rendered configs to the local API and to a directory, and takes back what a program
//! refuses.

use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
    time::Duration,
};

use futures::{
    FutureExt,
    future::{BoxFuture, ready},
};
use parking_lot::Mutex;
use quorate_crds::head::{Bundle, Manifest};
use quorate_http_server::MAX_CONNECTIONS;
use quorate_local_api::{
    ConfigStatus, File, FileInfo, Freshness, Pod, Problem,
    events::{ConfigChanged, Event, Events},
};

use crate::{
    commands::render::write_file,
    exit::{CliError, Result},
    printer::note,
};

#[derive(Clone)]
struct Revision {
    number: i64,
    manifest: Manifest,
    bundle: Bundle,
}

struct Config {
    active: Revision,
    /// The last revision that passed, while the verdict on the active one is due.
    fallback: Option<Revision>,
    /// The number and hash of the newest revision, which may have been refused.
    newest: (i64, String),
    refusal: Option<String>,
}

/// All configs. One that leaves the manifests keeps its last files.
pub struct Configs {
    directory: Option<PathBuf>,
    events: Events,
    all: Mutex<BTreeMap<String, Config>>,
}

impl Configs {
    pub fn new(directory: Option<PathBuf>) -> Self {
        Self {
            directory,
            events: Events::default(),
            all: Mutex::default(),
        }
    }

    /// Delivers these files as the next revision, unless they are the newest already.
    pub fn propose(&self, name: &str, bundle: Bundle) -> Result<()> {
        let mut all = self.all.lock();
        let (old, manifest) = (all.get(name), bundle.manifest());
        let hash = manifest.hash();
        if old.is_some_and(|old| old.newest.1 == hash) {
            return Ok(());
        }
        let number = old.map_or(1, |old| old.newest.0 + 1);
        let active = Revision {
            number,
            manifest,
            bundle,
        };
        self.switch(name, old.map(|old| &old.active), &active)?;
        note(&format!("config {name}: revision {number}"));
        let config = Config {
            active,
            fallback: all
                .remove(name)
                .map(|old| old.fallback.unwrap_or(old.active)),
            newest: (number, hash),
            refusal: None,
        };
        all.insert(name.to_owned(), config);
        Ok(())
    }

    /// Keeps each new revision that the subscribers have taken, and undoes those that they refused.
    pub fn follow_verdicts(&self) {
        for (name, config) in &mut *self.all.lock() {
            let verdict = self.events.subscribers().verdict(name).now_or_never();
            let fallback = config.fallback.take_if(|_| verdict.is_some());
            let (Some(Err(reason)), Some(old)) = (verdict, fallback) else {
                continue;
            };
            let refusal = format!("revision {} is rejected: {reason}", config.active.number);
            match self.switch(name, Some(&config.active), &old) {
                Ok(()) => {
                    note(&format!(
                        "config {name}: {refusal}; revision {} is back",
                        old.number
                    ));
                    config.active = old;
                }
                Err(error) => note(&format!("config {name}: {refusal}; {error}")),
            }
            config.refusal = Some(refusal);
        }
    }

    fn switch(&self, name: &str, old: Option<&Revision>, new: &Revision) -> Result<()> {
        if let Some(directory) = &self.directory {
            let folder = directory.join(name);
            write(&folder, old.map(|old| &old.bundle), &new.bundle)
                .map_err(|error| CliError::new(format!("{}: {error}", folder.display())))?;
        }
        self.events.publish(Event::Config(ConfigChanged {
            config: name.to_owned(),
            revision: new.number,
            hash: new.manifest.hash(),
        }));
        Ok(())
    }
}

/// Replaces each changed file in one step. Of other files, only those of `old` are removed.
fn write(folder: &Path, old: Option<&Bundle>, new: &Bundle) -> io::Result<()> {
    let paths = old.iter().flat_map(|old| old.files.keys());
    for gone in paths.filter(|path| !new.files.contains_key(*path)) {
        // The user may have removed it, and a folder with other files stays.
        let _ = fs::remove_file(folder.join(gone));
        let parents = Path::new(gone).ancestors().skip(1);
        for parent in parents.filter(|parent| !parent.as_os_str().is_empty()) {
            let _ = fs::remove_dir(folder.join(parent));
        }
    }
    // No path of a config begins with two dots.
    let next = folder.join("..next");
    for (path, file) in &new.files {
        let to = folder.join(path);
        if old.and_then(|old| old.files.get(path)) != Some(file) || !to.exists() {
            write_file(&next, file)?;
            fs::create_dir_all(to.parent().unwrap_or(folder))?;
            fs::rename(&next, to)?;
        }
    }
    Ok(())
}

impl Pod for Configs {
    fn events(&self) -> &Events {
        &self.events
    }

    fn max_connections(&self) -> u16 {
        MAX_CONNECTIONS
    }

    fn configs(&self) -> Vec<String> {
        self.all.lock().keys().cloned().collect()
    }

    fn status(&self, name: String) -> BoxFuture<'_, ConfigStatus> {
        let all = self.all.lock();
        let config = all.get(&name);
        let active = config.map(|config| &config.active);
        let files = active.iter().flat_map(|active| &active.manifest.files);
        let files = files.map(|file| FileInfo {
            path: file.path.clone(),
            sha256: file.sha256.clone(),
            mode: file.mode,
            secret: file.secret,
        });
        let status = ConfigStatus {
            revision: active.map(|active| active.number),
            hash: active.map(|active| active.manifest.hash()),
            candidate: false,
            age: 0.0,
            stale: false,
            problem: config.and_then(|config| config.refusal.clone()),
            files: files.collect(),
            name,
        };
        ready(status).boxed()
    }

    fn read<'a>(
        &'a self,
        name: &'a str,
        path: &'a str,
        freshness: Freshness,
    ) -> BoxFuture<'a, std::result::Result<File, Problem>> {
        let read = |config: &Config| {
            if let Some(refusal) = config
                .refusal
                .as_ref()
                .filter(|_| freshness != Freshness::Any)
            {
                return Some(Err(Problem::unavailable(format!(
                    "config {name}: {refusal}"
                ))));
            }
            let Revision {
                number,
                manifest,
                bundle,
            } = &config.active;
            let listed = manifest.files.iter().find(|file| file.path == path)?;
            Some(Ok(File {
                revision: *number,
                hash: manifest.hash(),
                sha256: listed.sha256.clone(),
                bytes: bundle.files.get(path)?.bytes.clone(),
                age: Duration::ZERO,
            }))
        };
        let file = self.all.lock().get(name).and_then(read).unwrap_or_else(|| {
            Err(Problem::not_found(format!(
                "config {name} has no file {path:?}; GET /v1/configs/{name} lists its files"
            )))
        });
        ready(file).boxed()
    }
}
