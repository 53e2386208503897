//! Finds what is valid in a config, but probably not meant: inline values that kubectl reads by the
//! rules of YAML 1.1 or drops, numbers of YAML documents that other formats write differently, and
//! schema formats that nobody checks.

use quorate_crds::{DistributedConfig, File, Format, KeyStyle, Layer};
use quorate_resolve::{
    FormatOptions, Merged, Position, SourceKind, SourceRef, Syntax, Tree, is_known_format, keys,
    yaml::{Entry, Kind, Node, parse},
};

use super::{
    objects::{Finding, Manifests, Object},
    yaml::position_in_text,
};
use crate::pointer;

/// The warning about a key such as `batch:`.
const NO_VALUE: &str = "the key has no value, so the files do not have it; write {} if they \
                            should, or null if not";

/// The warning about a null that should delete a value.
const DROPPED_NULL: &str = "`kubectl apply`, Argo CD and Helm 3 drop a null from an inline layer, so \
                            it may delete nothing; write it in a YAML document of a ConfigMap";

/// The lines of a file. Those that are not ASCII come with the offset of each character, since a
/// minified document asks for thousands of columns in one line.
pub struct Lines<'t>(Vec<(&'t str, Vec<usize>)>);

impl<'t> Lines<'t> {
    /// Splits a file.
    #[must_use]
    pub fn of(text: &'t str) -> Self {
        let with_offsets = |line: &'t str| {
            let indexed = if line.is_ascii() { "" } else { line };
            (line, indexed.char_indices().map(|(at, _)| at).collect())
        };
        Self(text.split('\n').map(with_offsets).collect())
    }

    /// Returns the line from a position on.
    fn rest(&self, at: Position) -> Option<&'t str> {
        let (line, offsets) = self.0.get(at.line.checked_sub(1)?)?;
        let column = at.column.checked_sub(1)?;
        let start = if offsets.is_empty() {
            column
        } else {
            *offsets.get(column)?
        };
        line.get(start..)
    }

    /// Returns the number, boolean or key at a position as it is written; nothing if it is quoted.
    fn plain(&self, at: Position) -> Option<&'t str> {
        let word = self
            .rest(at)?
            .split([' ', '\t', '\r', ',', ':', ']', '}'])
            .next()?;
        let is_plain = !word.starts_with(['"', '\'', '&', '*', '!', '?']);
        (is_plain && !word.is_empty()).then_some(word)
    }
}

/// A config of the manifests.
pub struct Subject<'s> {
    /// The object in the manifests.
    pub object: &'s Object,
    /// The config.
    pub config: &'s DistributedConfig,
    /// Its merged value, unless its layers have problems.
    pub merged: Option<&'s Merged>,
}

/// Returns the warnings of a config, in the order of the file.
#[must_use]
pub fn of(subject: &Subject<'_>, manifests: &Manifests, lines: &Lines<'_>) -> Vec<Finding> {
    let Subject { object, config, .. } = *subject;
    let mut search = Search {
        subject,
        lines,
        is_document: false,
        path: Vec::new(),
        found: crate::compat::deprecated_fields(object),
    };
    let layers = object.node.walk(&["spec", "layers"]).1.items();
    for (layer, node) in config.spec.layers.iter().zip(layers) {
        if let Some(inline) = node.member("inline") {
            search.path = path_of(layer);
            search.values(layer, inline);
        }
        if config.spec.files.iter().any(loses_spelling) {
            search.found.extend(of_document(subject, layer, manifests));
        }
    }
    let (_, schema, exists) = object.node.walk(&["spec", "validation", "schema"]);
    let validation = config.spec.validation.as_ref();
    if let Some(known) = validation.and_then(|validation| validation.schema.as_ref())
        && exists
    {
        search.formats(schema, &|format| is_known_format(known, format));
    }
    // An alias repeats what its anchor has.
    search
        .found
        .sort_by_key(|finding| (finding.file, finding.position));
    search.found.dedup();
    search.found
}

/// Whether a file has the values of a YAML layer, and not their spelling.
fn loses_spelling(file: &File) -> bool {
    let is_copy = file.config_map_key_ref.is_some() || file.secret_key_ref.is_some();
    !is_copy && (file.template.is_some() || FormatOptions::from(file).format != Format::Yaml)
}

/// Returns the warnings of the YAML document in a ConfigMap that a layer refers to.
fn of_document(subject: &Subject<'_>, layer: &Layer, manifests: &Manifests) -> Vec<Finding> {
    let Some((source, document)) = yaml_document(subject.object, layer, manifests) else {
        return Vec::new();
    };
    let text = document.text().unwrap_or_default();
    let lines = Lines::of(text);
    let mut search = Search {
        subject,
        lines: &lines,
        is_document: true,
        path: path_of(layer),
        found: Vec::new(),
    };
    for value in &parse(text).0 {
        search.values(layer, value);
    }
    let in_file = |finding: Finding| Finding {
        file: source.file,
        position: position_in_text(document, finding.position),
        ..finding
    };
    search.found.into_iter().map(in_file).collect()
}

fn yaml_document<'m>(
    object: &Object,
    layer: &Layer,
    manifests: &'m Manifests,
) -> Option<(&'m Object, &'m Node)> {
    let reference = layer.config_map_ref.as_ref()?;
    let key = reference.key.as_ref()?;
    let source = manifests.find(&SourceRef {
        kind: SourceKind::ConfigMap,
        namespace: object.reference.namespace.clone(),
        name: reference.name.clone(),
    })?;
    let document = source.document(key)?;
    (Syntax::of(key) == Syntax::Yaml && layer.format.is_none()).then_some((source, document))
}

/// The way to a layer's value in the merged one.
fn path_of(layer: &Layer) -> Vec<String> {
    pointer::tokens(layer.at.as_deref().unwrap_or_default()).unwrap_or_default()
}

struct Search<'s> {
    subject: &'s Subject<'s>,
    lines: &'s Lines<'s>,
    /// Whether the values are those of a document in a ConfigMap, and not inline.
    is_document: bool,
    /// The way to the current value in the merged one.
    path: Vec<String>,
    found: Vec<Finding>,
}

impl Search<'_> {
    fn values(&mut self, layer: &Layer, node: &Node) {
        match &node.kind {
            Kind::Bool(value) => self.misread(layer, node.position, &value.to_string()),
            Kind::Number(value) => self.misread(layer, node.position, &value.to_string()),
            Kind::List(items) => {
                for (index, item) in items.iter().enumerate() {
                    self.below(&index.to_string(), |this| this.values(layer, item));
                }
            }
            Kind::Map(entries) => {
                for entry in entries {
                    // The keys of documents are texts, as they are written.
                    let written = self.lines.plain(entry.position);
                    let key = written
                        .filter(|word| self.is_document && is_surprising(word, &entry.key))
                        .unwrap_or(&entry.key);
                    self.below(key, |this| {
                        if !this.is_document {
                            this.misread(layer, entry.position, &entry.key);
                            this.null(layer, entry);
                        }
                        this.values(layer, &entry.node);
                    });
                }
            }
            Kind::Text(text) => self.text(layer, node.position, text),
            Kind::Null => {}
        }
    }

    fn below(&mut self, token: &str, visit: impl FnOnce(&mut Self)) {
        self.path.push(token.to_owned());
        visit(self);
        self.path.pop();
    }

    /// Warns if a value or key is written such that most people do not expect how it is read.
    fn misread(&mut self, layer: &Layer, at: Position, read: &str) {
        let Some(written) = self
            .lines
            .plain(at)
            .filter(|word| is_surprising(word, read))
        else {
            return;
        };
        let is_text = matches!(read, "true" | "false") || written.contains('_');
        let reason = if self.is_document {
            format!("{written} is read as {read}; write {written:?} if it is a string")
        } else {
            format!("kubectl reads {written} as {read}; write {written:?} if it is a string")
        };
        // The resolver reports the words of a document, and its integers with a leading zero.
        let is_reported = is_text || (written.starts_with('0') && !written.contains('.'));
        if !(self.is_document && is_reported) {
            self.warn(layer, at, &reason);
        }
    }

    /// Warns of a text without quotes that other programs take for something else.
    fn text(&mut self, layer: &Layer, at: Position, text: &str) {
        let is_plain = |rest: &str| rest.starts_with(text);
        if !self.lines.rest(at).is_some_and(is_plain) {
            return;
        }
        if !self.is_document && is_base_60(text) {
            let reason = format!(
                "kubectl reads {text} as a string, but tools with YAML 1.1, such as Ansible, as a \
                 number; write {text:?}"
            );
            self.warn(layer, at, &reason);
        }
    }

    /// Warns of an inline null that should delete a value, and of a key such as `batch:` that the
    /// files lack.
    fn null(&mut self, layer: &Layer, entry: &Entry) {
        let is_blank = |value: &str| value.is_empty() || value.starts_with(['#', ',', '}']);
        let is_written = |line: &str| {
            // YAML allows 1,024 characters before the colon.
            let line = &line[..line.floor_char_boundary(4096)];
            let value = line.split_once(':').map(|(_, value)| value.trim_start());
            !value.is_some_and(is_blank)
        };
        if entry.node.kind != Kind::Null {
            return;
        }
        let is_omitted = !self.lines.rest(entry.position).is_none_or(is_written);
        let (at, written) = self.path.split_at(path_of(layer).len());
        let tokens = written.iter().flat_map(|key| match layer.keys {
            Some(KeyStyle::Nested) => keys::split(key).iter().map(ToString::to_string).collect(),
            _ => vec![key.clone()],
        });
        let path: Vec<String> = at.iter().cloned().chain(tokens).collect();
        match (self.subject.merged).and_then(|merged| effect_of_null(layer, merged, &path)) {
            Some(_) if is_omitted => self.warn(layer, entry.position, NO_VALUE),
            Some(Effect::Deletes) => self.warn(layer, entry.position, DROPPED_NULL),
            Some(Effect::Vanishes) | None => {}
        }
    }

    fn warn(&mut self, layer: &Layer, at: Position, reason: &str) {
        let pointer = pointer::of(&self.path);
        let reason = format!("layer {}, {pointer}: {reason}", layer.name);
        self.found.push(self.subject.object.finding(at, reason));
    }

    /// Warns of formats that are not checked. `format` may also be the name of a property, whose
    /// value is a schema.
    fn formats(&mut self, schema: &Node, is_known: &impl Fn(&str) -> bool) {
        const DATA: [&str; 4] = ["const", "enum", "default", "examples"];
        schema
            .items()
            .iter()
            .for_each(|item| self.formats(item, is_known));
        let Kind::Map(entries) = &schema.kind else {
            return;
        };
        for entry in entries
            .iter()
            .filter(|entry| !DATA.contains(&entry.key.as_str()))
        {
            match entry.node.text() {
                Some(format) if entry.key == "format" && !is_known(format) => {
                    let reason = format!(
                        "the format {format:?} is unknown and not checked; use `pattern` or a rule"
                    );
                    let finding = self.subject.object.finding(entry.node.position, reason);
                    self.found.push(finding);
                }
                _ => self.formats(&entry.node, is_known),
            }
        }
    }
}

/// Why the merged value lacks the key of a null.
enum Effect {
    /// The null has deleted an earlier value.
    Deletes,
    /// There was nothing to delete.
    Vanishes,
}

/// Returns the effect of the layer's null, unless it stays or a later layer decides.
fn effect_of_null(layer: &Layer, merged: &Merged, path: &[String]) -> Option<Effect> {
    let mut part = &merged.tree;
    for key in path {
        let Tree::Object { members, .. } = part else {
            return None;
        };
        match members.get(key) {
            None => return Some(Effect::Vanishes),
            Some(member) if matches!(member, Tree::Deleted { .. }) => {
                let is_own = merged.winner(member) == Some(layer.name.as_str());
                return is_own.then_some(Effect::Deletes);
            }
            Some(member) => part = member,
        }
    }
    None
}

/// Whether a plain scalar is like `12:30` or `1:30.5`, which YAML 1.1 takes for numbers of base 60.
fn is_base_60(text: &str) -> bool {
    let is_digit = |part: &str| part.len() < 3 && part.parse::<u8>().is_ok_and(|part| part < 60);
    let (whole, fraction) = text.split_once('.').unwrap_or((text, ""));
    let is_number = fraction.bytes().all(|byte| byte.is_ascii_digit());
    is_number
        && whole.split_once(':').is_some_and(|(first, rest)| {
            first.starts_with(|c: char| ('1'..='9').contains(&c))
                && first.bytes().all(|byte| byte.is_ascii_digit())
                && rest.split(':').all(is_digit)
        })
}

/// Whether a plain scalar probably means something else than how it is read: a country (`no`), a
/// postal code (`01234`), a version (`1.10`), an identifier (`1_000`, `12e4`), a phone number
/// (`+41441234567`).
fn is_surprising(written: &str, read: &str) -> bool {
    if matches!(read, "true" | "false") {
        return !written.eq_ignore_ascii_case(read);
    }
    let digits = written.trim_start_matches(['-', '+']);
    let is_number = read.parse::<f64>().is_ok() && digits.starts_with(|c: char| c.is_ascii_digit());
    let is_padded = digits.len() > 1 && digits.starts_with('0') && !digits.starts_with("0.");
    let has_prefix = is_padded && digits[1..].starts_with(|c: char| c.is_ascii_alphabetic());
    let has_last_zero = digits.contains('.') && digits.ends_with('0');
    let is_exponent = digits.contains(['e', 'E']) && !digits.contains(['.', '+', '-']);
    let is_phone = written.starts_with('+') && digits.len() > 6;
    written != read
        && is_number
        && !has_prefix
        && (is_padded || has_last_zero || is_exponent || is_phone || digits.contains('_'))
}
