//! What the files of a revision are like, without their content.

use std::collections::{BTreeMap, BTreeSet};

use jiff::{SignedDuration, Timestamp};
use quorate_crds::head::BundleFile;
use serde::de::IgnoredAny;
use sha2::{Digest, Sha256};

use super::pem::{Certificate, Key, Pem};
use crate::{Bundle, Position, Syntax, placeholders, yaml};

/// The largest file of TOML that is parsed. Its parser builds a tree,
/// and a survey is made outside of the workers and their limits.
const MAX_TREE_BYTES: usize = 128 << 10;

/// How long before its end a certificate counts as expiring, unless a sixth of its life is shorter.
const NOTICE: SignedDuration = SignedDuration::from_hours(14 * 24);

/// The facts of a revision's files.
#[derive(Clone, Debug, Default)]
pub struct Survey {
    pub(super) files: BTreeMap<String, Facts>,
    /// The path of each private key.
    keys: BTreeMap<Key, String>,
    /// The keys that have a certificate.
    pub(super) certified: BTreeSet<Key>,
}

#[derive(Clone, Debug)]
pub(super) struct Facts {
    pub digest: [u8; 32],
    pub size: usize,
    pub is_blank: bool,
    pub is_secret: bool,
    pub form: Form,
    pub pem: Option<Box<Pem>>,
}

/// Whether a file has the syntax of its extension.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Form {
    /// It was not parsed.
    Unknown,
    /// It has, once its placeholders are filled in.
    Sound,
    /// It is JSON with comments, so its reader is a lenient one.
    Commented,
    /// It is JSON only for readers that accept trailing commas, from this line on.
    Lenient(usize),
    /// It has not, from this line on.
    Malformed(usize),
}

/// A certificate that an application presents.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Served {
    /// The path of its file.
    pub path: String,
    /// When it expires.
    pub not_after: Timestamp,
    /// What is wrong with it, or that it expires soon.
    pub problem: Option<String>,
    /// Whether clients accept it now.
    pub is_valid: bool,
}

impl Survey {
    /// Surveys files. Those that an earlier survey knows are not parsed again.
    #[must_use]
    pub fn of(bundle: &Bundle, earlier: Option<&Self>) -> Self {
        let facts = |(path, file): (&String, &BundleFile)| {
            let digest = Sha256::digest(&file.bytes).into();
            let known = earlier.and_then(|earlier| earlier.files.get(path));
            let facts = match known {
                Some(known) if known.digest == digest && known.is_secret == file.secret => {
                    known.clone()
                }
                _ => Facts {
                    digest,
                    size: file.bytes.len(),
                    is_blank: is_blank(&file.bytes),
                    is_secret: file.secret,
                    form: form(path, &file.bytes),
                    pem: Pem::read(&file.bytes).map(Box::new),
                },
            };
            (path.clone(), facts)
        };
        Self::of_facts(bundle.files.iter().map(facts).collect())
    }

    pub(super) fn of_facts(files: BTreeMap<String, Facts>) -> Self {
        let mut survey = Self {
            files,
            ..Self::default()
        };
        for (path, facts) in &survey.files {
            if let Some(pem) = &facts.pem {
                survey.keys.extend(pem.key.map(|key| (key, path.clone())));
                let certified = pem.certificates.iter().map(|of| of.key);
                survey.certified.extend(certified);
            }
        }
        survey
    }

    /// Whether the file at this path has these bytes.
    #[must_use]
    pub fn has(&self, path: &str, bytes: &[u8]) -> bool {
        let facts = self.files.get(path);
        facts.is_some_and(|facts| facts.digest == <[u8; 32]>::from(Sha256::digest(bytes)))
    }

    /// The files that lack the syntax of their extension, each with the line of its mistake.
    pub fn malformed(&self) -> impl Iterator<Item = (&String, usize)> {
        self.files
            .iter()
            .filter_map(|(path, facts)| match facts.form {
                Form::Malformed(line) | Form::Lenient(line) => Some((path, line)),
                _ => None,
            })
    }

    /// The paths of the files.
    pub fn paths(&self) -> impl Iterator<Item = &String> {
        self.files.keys()
    }

    /// About the bytes that the survey takes in memory.
    #[must_use]
    pub fn weight(&self) -> usize {
        let weight = |(path, facts): (&String, &Facts)| {
            160 + path.len() + facts.pem.as_ref().map_or(0, |pem| pem.weight())
        };
        1024 + self.files.iter().map(weight).sum::<usize>()
    }

    /// The certificates that applications present, as opposed to those that they trust.
    pub fn certificates(&self, now: Timestamp) -> impl Iterator<Item = Served> {
        self.paths().filter_map(move |path| {
            let (certificate, key) = self.served(path)?;
            let not_after = certificate.not_after;
            let mismatch = matches!(self.key(&sibling(path)), Some(Key::Of(_))) && key.is_none();
            let defect = (certificate.lapse(now))
                .or_else(|| mismatch.then(|| "does not match its key".to_owned()));
            let notice = NOTICE.min(not_after.duration_since(certificate.not_before) / 6);
            let is_expiring = not_after.duration_since(now) < notice;
            Some(Served {
                path: path.clone(),
                not_after,
                is_valid: defect.is_none(),
                problem: defect.or_else(|| is_expiring.then(|| format!("expires at {not_after}"))),
            })
        })
    }

    pub(super) fn pem(&self, path: &str) -> Option<&Pem> {
        self.files.get(path)?.pem.as_deref()
    }

    pub(super) fn key(&self, path: &str) -> Option<Key> {
        self.pem(path)?.key
    }

    /// The certificate that an application presents from a file, and the path of its key. A file
    /// without a key that begins with an authority, or lists several servers, is there to be
    /// trusted.
    pub(super) fn served(&self, path: &str) -> Option<(&Certificate, Option<&String>)> {
        let certificates = &self.pem(path)?.certificates;
        let own = self.key(&sibling(path));
        let with_key = certificates.iter().find_map(|certificate| {
            let key = self.keys.get(&certificate.key)?;
            (own.is_none_or(|own| own == certificate.key)).then_some((certificate, Some(key)))
        });
        with_key.or_else(|| {
            let (first, rest) = certificates.split_first()?;
            let is_leaf = !first.is_authority && rest.iter().all(|other| other.is_authority);
            (is_leaf || own.is_some()).then_some((first, None))
        })
    }
}

fn is_blank(bytes: &[u8]) -> bool {
    let text = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes);
    text.trim_ascii().is_empty()
}

/// The usual path of a certificate's key: `tls.key` for `tls.crt`.
pub(super) fn sibling(path: &str) -> String {
    let stem = path.rsplit_once('.').map_or(path, |(stem, _)| stem);
    format!("{stem}.key")
}

/// Checks only what every reader demands, so YAML may have duplicate keys, tags and documents.
fn form(path: &str, bytes: &[u8]) -> Form {
    let Some(syntax) = Syntax::of_extension(path) else {
        return Form::Unknown;
    };
    let text = String::from_utf8_lossy(bytes);
    let text = text.trim_start_matches('\u{feff}');
    match form_of_text(text, syntax) {
        Form::Malformed(_) => form_of_text(&placeholders::filled(text), syntax),
        form => form,
    }
}

fn form_of_text(text: &str, syntax: Syntax) -> Form {
    match syntax {
        Syntax::Json => form_of_json(text),
        Syntax::Yaml => yaml::malformed_line(text).map_or(Form::Sound, Form::Malformed),
        Syntax::Toml if text.len() <= MAX_TREE_BYTES => match toml::de::DeTable::parse(text) {
            Ok(_) => Form::Sound,
            Err(error) => {
                let start = error.span().map_or(text.len(), |span| span.start);
                Form::Malformed(Position::of(text, start).line)
            }
        },
        _ => Form::Unknown,
    }
}

fn form_of_json(text: &str) -> Form {
    let check = |text: &str| serde_json::from_str::<IgnoredAny>(text).map_err(|error| error.line());
    let Err(line) = check(text) else {
        return Form::Sound;
    };
    let mut stripped = text.to_owned();
    if json_strip_comments::strip(&mut stripped).is_err() {
        return Form::Malformed(line);
    }
    match (check(&stripped), trailing_comma(text, &stripped)) {
        (Err(line), _) => Form::Malformed(line),
        (Ok(_), Some(offset)) => Form::Lenient(Position::of(text, offset).line),
        (Ok(_), None) => Form::Commented,
    }
}

/// Returns the offset of the first comma that was stripped, unless a comment is stripped too.
fn trailing_comma(text: &str, stripped: &str) -> Option<usize> {
    let pairs = text.bytes().zip(stripped.bytes()).enumerate();
    let mut changed = pairs.filter(|(_, (before, after))| before != after);
    let (offset, (first, _)) = changed.next()?;
    (first == b',' && changed.all(|(_, (byte, _))| byte == b',')).then_some(offset)
}
