//! Problems of a config for people: the layer or file, the pointer, and the reason. They never show
//! a value from a Secret.

use std::fmt;

use serde::{Deserialize, Deserializer, Serialize};

use crate::{
    Position,
    limits::{MAX_PROBLEMS, MAX_REASON},
    sources::SourceRef,
};

/// The kind of a problem, as in a condition's reason and a metric's label.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub enum ProblemKind {
    /// A required object or key does not exist. It may be created later.
    SourceMissing,
    /// A source does not parse, is not text, or exceeds a limit.
    SourceInvalid,
    /// The target of a configRef is not shared with the consumer's namespace.
    ReferenceDenied,
    /// Configs reference each other in a cycle.
    ReferenceCycle,
    /// There are too many hops or configs.
    ReferenceTooDeep,
    /// The JSON Schema itself is invalid.
    SchemaInvalid,
    /// The merged value violates the schema or a rule.
    ValidationFailed,
    /// A CEL rule cannot be compiled or evaluated.
    RuleInvalid,
    /// A template cannot be compiled or rendered.
    TemplateFailed,
    /// A path leaves the directory, collides with another, or is too long.
    PathInvalid,
    /// The value cannot be represented in the file's format.
    FormatFailed,
    /// The files do not fit into a Secret.
    TooLarge,
    /// Resolving needs more CPU time, memory or stack than a worker process has.
    LimitExceeded,
    /// The change from the published files violates a transition rule, or looks like an accident.
    TransitionDenied,
    /// No problem, but something that is probably not meant.
    Warning,
    /// Not a problem by itself, but the number of problems that are not listed.
    Omitted,
}

impl ProblemKind {
    /// The reason for a condition, in `CamelCase`.
    #[must_use]
    pub const fn reason(self) -> &'static str {
        match self {
            Self::SourceMissing => "SourceMissing",
            Self::SourceInvalid => "SourceInvalid",
            Self::ReferenceDenied => "ReferenceDenied",
            Self::ReferenceCycle => "ReferenceCycle",
            Self::ReferenceTooDeep => "ReferenceTooDeep",
            Self::SchemaInvalid => "SchemaInvalid",
            Self::ValidationFailed => "ValidationFailed",
            Self::RuleInvalid => "RuleInvalid",
            Self::TemplateFailed => "TemplateFailed",
            Self::PathInvalid => "PathInvalid",
            Self::FormatFailed => "FormatFailed",
            Self::TooLarge => "TooLarge",
            Self::LimitExceeded => "LimitExceeded",
            Self::TransitionDenied => "TransitionDenied",
            Self::Warning => "Warning",
            Self::Omitted => "Omitted",
        }
    }
}

/// The part of a config that has a problem.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub enum Location {
    /// All of what surrounds it: of the config, of a layer or of a file.
    #[default]
    Whole,
    /// A field, such as `at` of a layer or `mode` of a file.
    Field(#[serde(deserialize_with = "field_name")] FieldName),
    /// The schema, `validation.schema`.
    Schema,
    /// An item of `validation.rules`, by its index.
    Rule(usize),
    /// A part of the layer with this name, or of the config that it refers to.
    Layer(String, Box<Location>),
    /// A part of the file with this path.
    File(String, Box<Location>),
}

/// Is told each part of a config before the work on it begins.
pub type Observer<'o> = &'o dyn Fn(Location);

/// Behind an alias, serde does not try to borrow it from the input.
type FieldName = &'static str;

fn field_name<'de, D: Deserializer<'de>>(deserializer: D) -> Result<FieldName, D::Error> {
    const FIELDS: [&str; 10] = [
        "configMapRef",
        "secretRef",
        "validation",
        "at",
        "files",
        "filesFrom",
        "keys",
        "layers",
        "mode",
        "path",
    ];
    let name = String::deserialize(deserializer)?;
    Ok(FIELDS
        .into_iter()
        .find(|field| *field == name)
        .unwrap_or_default())
}

impl Location {
    /// The names of the layers that lead here, as in `platform/base` for the layer `base` of the
    /// config that the layer `platform` refers to.
    #[must_use]
    pub fn layer(&self) -> Option<String> {
        let Self::Layer(name, inner) = self else {
            return None;
        };
        Some(match inner.layer() {
            Some(inner) => format!("{name}/{inner}"),
            None => name.clone(),
        })
    }
}

/// A problem.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problem {
    /// The kind.
    pub kind: ProblemKind,
    /// The part of the config that has the problem.
    pub location: Location,
    /// The pointer into the merged value (RFC 6901); "/" is the whole value.
    pub pointer: Option<String>,
    /// The position in the text at the location: a layer's document, or a file's template.
    pub position: Option<Position>,
    /// The reason, and what to do.
    pub reason: String,
    /// Where in `reason` the advice begins that [`Problems::without_advice`] leaves out.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    advice_at: Option<u16>,
}

impl Problem {
    /// Creates a problem of the whole config.
    #[must_use]
    pub fn new(kind: ProblemKind, reason: impl AsRef<str>) -> Self {
        Self {
            kind,
            location: Location::Whole,
            pointer: None,
            position: None,
            reason: shortened(reason.as_ref()),
            advice_at: None,
        }
    }

    /// Ends the reason with advice, which a status gives in its next step instead.
    #[must_use]
    pub fn advising(mut self, advice: &str) -> Self {
        self.advice_at = self.reason.len().try_into().ok();
        self.reason = shortened(&format!("{}; {advice}", self.reason));
        self
    }

    fn without_advice(mut self) -> Self {
        let end = self.advice_at.take().map(usize::from);
        if let Some(cause) = end.and_then(|end| self.reason.get(..end)) {
            self.reason = cause.to_owned();
        }
        self
    }

    /// Sets the part that has the problem.
    #[must_use]
    pub fn within(mut self, location: Location) -> Self {
        self.location = location;
        self
    }

    /// Moves the problem into a layer. `platform/base` is the layer `base` of the config that
    /// `platform` refers to.
    #[must_use]
    pub fn layer(mut self, path: &str) -> Self {
        self.location = path.rsplit('/').fold(self.location, |inner, name| {
            Location::Layer(name.to_owned(), Box::new(inner))
        });
        self
    }

    /// Moves the problem into a file.
    #[must_use]
    pub fn file(mut self, path: &str) -> Self {
        self.location = Location::File(path.to_owned(), Box::new(self.location));
        self
    }

    /// Sets the pointer.
    #[must_use]
    pub fn pointer(mut self, pointer: &str) -> Self {
        self.pointer = Some(if pointer.is_empty() {
            "/".to_owned()
        } else {
            shortened(pointer)
        });
        self
    }

    /// Sets the position.
    #[must_use]
    pub fn position(mut self, position: Option<Position>) -> Self {
        self.position = position;
        self
    }
}

/// The problem of a source that cannot be used.
pub fn invalid(reason: impl AsRef<str>) -> Problem {
    Problem::new(ProblemKind::SourceInvalid, reason)
}

/// The problem of an object that does not exist.
pub fn missing(reference: &SourceRef) -> Problem {
    let reason = format!("{reference} does not exist; create it, or set `optional: true`");
    Problem::new(ProblemKind::SourceMissing, reason)
}

/// The problem of a key that does not exist.
pub fn missing_key(reference: &SourceRef, key: &str) -> Problem {
    let reason = format!("{reference} has no key {key:?}; add it, or set `optional: true`");
    Problem::new(ProblemKind::SourceMissing, reason)
}

/// Puts a text on one line, and cuts it at the limit.
fn shortened(text: &str) -> String {
    let printable = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let short: String = printable.take(MAX_REASON).collect();
    if short.len() < text.len() && text.chars().nth(MAX_REASON).is_some() {
        short + "…"
    } else {
        short
    }
}

impl fmt::Display for Problem {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let part = match &self.location {
            Location::File(path, _) => Some(format!("file {}", shortened(path))),
            location => location.layer().map(|names| format!("layer {names}")),
        };
        let location: Vec<_> = [part, self.pointer.clone()].into_iter().flatten().collect();
        if location.is_empty() {
            f.write_str(&self.reason)
        } else {
            write!(f, "{}: {}", location.join(", "), self.reason)
        }
    }
}

/// All problems of a config: at least one, and at most [`MAX_PROBLEMS`] with a sign that there are
/// more.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Problems(pub Vec<Problem>);

impl Problems {
    pub(crate) fn new(mut list: Vec<Problem>) -> Self {
        // Some checks stop early, so the number of the rest is not known.
        if list.len() > MAX_PROBLEMS {
            list.truncate(MAX_PROBLEMS);
            list.push(Problem::new(ProblemKind::Omitted, "and more"));
        }
        Self(list)
    }

    /// The problems without what [`Problem::advising`] has added.
    #[must_use]
    pub fn without_advice(&self) -> Self {
        let all = self.0.iter().cloned();
        Self(all.map(Problem::without_advice).collect())
    }
}

impl fmt::Display for Problems {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let problems: Vec<_> = self.0.iter().map(ToString::to_string).collect();
        f.write_str(&problems.join("; "))
    }
}

impl std::error::Error for Problems {}
