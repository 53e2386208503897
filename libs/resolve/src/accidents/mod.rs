//! Finds the changes of files that nobody means: a broken syntax, a certificate that clients
//! refuse, or a file that has lost most of its content.
//!
//! Guarantees that a file is only ever compared with its predecessor, so what was never in order is
//! no accident, and that no finding quotes a file or names an unlisted key of a Secret.

mod pem;
mod survey;

use std::collections::BTreeMap;

use jiff::Timestamp;
use kube::ResourceExt;
use quorate_crds::{Accidents, DistributedConfig, DistributedConfigSpec, File};

use self::{
    pem::Key,
    survey::{Facts, Form, sibling},
};
use crate::{
    Problem, SourceKind, SourceRef, Sources, Syntax, change, files_from, limits::MAX_WARNINGS,
    notes::warning, workload,
};

pub use survey::{Served, Survey};

/// A change that is probably not meant.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Accident {
    /// The path of the file.
    pub path: String,
    /// Whether applications fail with it for certain.
    pub is_grave: bool,
    /// What has happened to the file.
    pub reason: String,
    /// When it ends by itself.
    pub until: Option<Timestamp>,
}

/// Whether a config has files that no writer of a format vouches for, or asks for the check.
#[must_use]
pub fn are_possible(spec: &DistributedConfigSpec) -> bool {
    let is_free_text = |file: &File| {
        file.config_map_key_ref.is_some()
            || file.secret_key_ref.is_some()
            || file.template.is_some()
            || crate::files::syntax_of(file) == Syntax::Text
    };
    spec.validation.as_ref().and_then(|of| of.accidents) == Some(Accidents::Hold)
        || spec.workload.is_some()
        || !spec.files_from.is_empty()
        || spec.files.iter().any(is_free_text)
}

/// Returns the accidents of a change.
#[must_use]
pub fn find(
    spec: &DistributedConfigSpec,
    [old, new]: [&Survey; 2],
    now: Timestamp,
) -> Vec<Accident> {
    let renamed = workload::renamed(spec, &old.files, &new.files).map(Survey::of_facts);
    let old = renamed.as_ref().unwrap_or(old);
    let of_file = |(path, facts): (&String, &Facts)| {
        let before = old.files.get(path).filter(|before| !before.is_blank)?;
        let accident = |is_grave, reason| Accident {
            path: path.clone(),
            is_grave,
            reason,
            until: None,
        };
        if let Some(reason) = broken_syntax(path, before, facts) {
            return Some(accident(true, reason));
        }
        if facts.is_blank {
            let was_document = !facts.is_secret && is_copied_document(spec, path, before);
            return Some(accident(
                was_document,
                "it had content, and is empty now".into(),
            ));
        }
        if before
            .pem
            .as_ref()
            .is_none_or(|pem| pem.certificates.is_empty() && pem.key.is_none())
        {
            return jump(before, facts).map(|reason| accident(false, reason.into()));
        }
        let (is_grave, reason) = of_certificate(path, [old, new], now)?;
        let begins = new.served(path).map(|(served, _)| served.not_before);
        Some(Accident {
            until: begins.filter(|at| *at > now),
            ..accident(is_grave, reason)
        })
    };
    new.files.iter().filter_map(of_file).collect()
}

/// Whether a file is a copy of YAML or TOML that was in order. Both parse when they are empty, as a
/// failed `envsubst` leaves them, and their reader then starts on its defaults.
fn is_copied_document(spec: &DistributedConfigSpec, path: &str, facts: &Facts) -> bool {
    let is_rendered = |file: &File| file.path == path && file.config_map_key_ref.is_none();
    matches!(
        Syntax::of_extension(path),
        Some(Syntax::Yaml | Syntax::Toml)
    ) && !matches!(facts.form, Form::Malformed(_))
        && !spec.files.iter().any(is_rendered)
}

fn broken_syntax(path: &str, old: &Facts, new: &Facts) -> Option<String> {
    let syntax = Syntax::of(path).name();
    match (old.form, new.form) {
        (Form::Sound | Form::Commented | Form::Lenient(_), Form::Malformed(_)) if new.is_blank => {
            Some(format!("it was valid {syntax}, and is empty now"))
        }
        (Form::Sound, Form::Lenient(line))
        | (Form::Sound | Form::Commented | Form::Lenient(_), Form::Malformed(line)) => Some(
            format!("it was valid {syntax}, and is malformed or cut off at line {line} now"),
        ),
        _ => None,
    }
}

fn jump(old: &Facts, new: &Facts) -> Option<&'static str> {
    let is_repair = matches!((old.form, new.form), (Form::Malformed(_), Form::Sound));
    if is_repair {
        None
    } else if new.size * 2 < old.size && new.size + 128 <= old.size {
        Some("it has shrunk to less than half of its size")
    } else {
        (new.size > old.size * 4 && new.size >= old.size + 1024)
            .then_some("it has grown to more than four times its size")
    }
}

/// Compares a certificate with a predecessor that is in order. Returns whether the finding is
/// grave.
fn of_certificate(path: &str, [old, new]: [&Survey; 2], now: Timestamp) -> Option<(bool, String)> {
    let (before, old_key) = old.served(path)?;
    let was_mismatch = old_key.is_none() && matches!(old.key(&sibling(path)), Some(Key::Of(_)));
    if before.lapse(now).is_some() || old.pem(path)?.is_damaged || was_mismatch {
        return None;
    }
    let pem = new.pem(path);
    if pem.is_none_or(|pem| pem.is_damaged || pem.certificates.is_empty()) {
        return Some((true, "its certificate is cut off, or cannot be read".into()));
    }
    let served = new.served(path);
    // A copy of a self-signed certificate may stay behind as the authority, without a key.
    let is_orphan = |key: &String| {
        let is_unused = new.key(key).is_none_or(|key| !new.certified.contains(&key));
        new.files.contains_key(key)
            && new.key(key) != Some(Key::Opaque)
            && (is_unused || *key == sibling(path))
    };
    if served.is_none_or(|(_, key)| key.is_none()) && old_key.is_some_and(is_orphan) {
        return Some((true, "its certificate does not match its key".into()));
    }
    let (certificate, _) = served?;
    if let Some(lapse) = certificate.lapse(now) {
        return Some((true, format!("its certificate {lapse}")));
    }
    let lost = certificate.lacks_names_of(before);
    let reason = format!("its certificate lacks {lost} of the names that its predecessor has");
    (lost > 0).then_some((false, reason))
}

/// The object and the key that each copied file comes from, by its path.
#[must_use]
pub fn origins(
    config: &DistributedConfig,
    sources: &Sources,
) -> BTreeMap<String, (SourceRef, String)> {
    let namespace = config.namespace().unwrap_or_default();
    let whole = files_from::origins(config, sources).into_iter();
    let whole = whole.map(|(path, source)| {
        let prefix = format!("{}_{}_", source.namespace, source.name);
        let is_selected = sources.labelled.contains_key(&source);
        let key = path.strip_prefix(&prefix).filter(|_| is_selected);
        let key = key.unwrap_or(&path).to_owned();
        (path, (source, key))
    });
    let single = config.spec.files.iter().filter_map(|file| {
        let (kind, copied) = match (&file.config_map_key_ref, &file.secret_key_ref) {
            (Some(copied), _) => (SourceKind::ConfigMap, copied),
            (None, copied) => (SourceKind::Secret, copied.as_ref()?),
        };
        let source = SourceRef::new(kind, &namespace, &copied.name);
        Some((file.path.clone(), (source, copied.key.clone())))
    });
    whole.chain(single).collect()
}

/// What accidents mean for a config.
#[derive(Debug, Default)]
pub struct Verdict {
    /// Why the change has to wait.
    pub denials: Vec<Problem>,
    /// What it is published with.
    pub warnings: Vec<Problem>,
}

impl Verdict {
    /// Sorts accidents. Without `may_hold`, all are warnings.
    #[must_use]
    pub fn of(
        config: &DistributedConfig,
        sources: &Sources,
        accidents: &[Accident],
        may_hold: bool,
    ) -> Self {
        let (spec, mut verdict) = (&config.spec, Self::default());
        let origins = origins(config, sources);
        for accident in accidents {
            let Accident { path, reason, .. } = accident;
            let origin = origins.get(path);
            // The size of a rendered file follows from values, which have their own checks.
            if origin.is_none() && !accident.is_grave {
                continue;
            }
            let is_listed = spec.workload.is_none() && spec.files.iter().any(|of| of.path == *path);
            let text = match origin {
                // Readers of the status may not know the keys of a Secret.
                Some((source, key))
                    if source.kind == SourceKind::Secret && !is_listed && key != "tls.crt" =>
                {
                    format!("a key of {source}: {reason}")
                }
                Some((source, key)) => format!("key {key:?} of {source}: {reason}"),
                None => format!("file {path}: {reason}"),
            };
            // No team's ConfigMap stops another's.
            let is_selected = origin.is_some_and(|(source, key)| {
                key != path && !is_listed && sources.labelled.contains_key(source)
            });
            if accident.is_grave && may_hold && !is_selected && spec.holds_accidents() {
                verdict.denials.push(change::denial(config, &text));
            } else {
                verdict.warnings.push(warning(text));
            }
        }
        verdict.denials.truncate(MAX_WARNINGS);
        verdict.warnings.truncate(MAX_WARNINGS);
        verdict
    }
}
