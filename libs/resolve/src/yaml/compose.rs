//! Builds nodes from the events of the parser.

use std::collections::{HashMap, HashSet, hash_map};

use granit_parser::{Event, ScalarKind, Span, Tag};

use super::{
    Style, Written,
    node::{Entry, Kind, Node},
    scalar::{ScalarError, Schema, is_non_specific, is_null},
};
use crate::{
    ParseError, Position,
    format::is_plain_in_yaml,
    limits::MAX_DEPTH,
    pointer,
    weight::{LimitError, NODE_WEIGHT},
};

/// The levels that aliases may build. It leaves room for the manifest around a value.
const MAX_ALIAS_DEPTH: usize = 2 * MAX_DEPTH;

/// Builds the nodes of all documents.
pub struct Composer {
    /// The finished documents, without empty ones.
    pub documents: Vec<Node>,
    /// What is wrong with the text, apart from its syntax.
    pub errors: Vec<ParseError>,
    /// Whether a second document is an error.
    pub is_single: bool,
    schema: Schema,
    /// Start of the current document.
    document: Position,
    open: Vec<OpenCollection>,
    anchors: HashMap<usize, Anchor>,
    /// The weight of all nodes, with aliases expanded.
    weight: usize,
    /// The weight of the nodes that anchors keep for their aliases.
    anchored: usize,
    max_weight: usize,
}

struct Anchor {
    node: Node,
    weight: usize,
    levels: usize,
}

/// A list or mapping that is not finished.
struct OpenCollection {
    position: Position,
    anchor: usize,
    /// The weight of all nodes before this one.
    weight_before: usize,
    kind: OpenKind,
}

enum OpenKind {
    List(Vec<Node>),
    Map(OpenMap),
}

impl Composer {
    /// Returns a composer without documents.
    pub fn new(schema: Schema, max_weight: usize) -> Self {
        Self {
            documents: Vec::new(),
            errors: Vec::new(),
            is_single: false,
            schema,
            document: Position::START,
            open: Vec::new(),
            anchors: HashMap::new(),
            weight: 0,
            anchored: 0,
            max_weight,
        }
    }

    /// Handles the next event.
    pub fn handle(&mut self, event: Event<'_>, span: &Span) {
        let position = Position {
            line: span.start.line(),
            column: span.start.col() + 1,
        };
        match event {
            Event::DocumentStart { .. } => self.document = position,
            Event::DocumentEnd { .. } => self.anchors.clear(),
            Event::Scalar {
                value: text,
                style,
                anchor_id,
                tag,
                ..
            } => {
                let style = style.kind();
                let is_plain = style == ScalarKind::Plain && tag.is_none();
                if is_plain && text == "<<" && self.awaits_key() {
                    return self.begin_merge(position);
                }
                let is_spelled = tag.is_none() && self.schema != Schema::Kubectl;
                let weight = NODE_WEIGHT + text.len();
                let kind = self
                    .resolve(&text, style, tag.as_deref())
                    .unwrap_or_else(|error| {
                        self.error(position, error.to_string());
                        Some(Kind::Null)
                    });
                let node = Node {
                    position,
                    is_literal: style == ScalarKind::Literal,
                    written: is_spelled.then(|| written(&text, style)).flatten(),
                    kind: kind.unwrap_or_else(|| Kind::Text(text.into_owned())),
                };
                self.weight += weight;
                self.finish(node, anchor_id, weight);
            }
            Event::SequenceStart { anchor_id, tag, .. } => {
                self.check_tag(position, tag.as_deref(), "seq");
                self.begin(position, anchor_id, OpenKind::List(Vec::new()));
            }
            Event::MappingStart { anchor_id, tag, .. } => {
                self.check_tag(position, tag.as_deref(), "map");
                self.begin(position, anchor_id, OpenKind::Map(OpenMap::default()));
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => self.end(),
            Event::Alias { anchor_id, .. } => self.alias(position, anchor_id),
            _ => {}
        }
        if self.is_too_large() {
            self.error(position, "it is too large (with its aliases expanded)");
        }
    }

    /// Whether the limit of the weight is exceeded, so that parsing must end.
    pub fn is_too_large(&self) -> bool {
        self.weight.max(self.anchored) > self.max_weight
    }

    /// Forgets the unfinished part of the current document.
    pub fn abandon_document(&mut self) {
        self.open.clear();
        self.anchors.clear();
    }

    /// Reports an error, with the pointer of the value that is being parsed.
    fn error(&mut self, position: Position, reason: impl Into<String>) {
        let mut error = ParseError::new(position, reason);
        for open in &self.open {
            match &open.kind {
                OpenKind::List(items) => {
                    pointer::push(&mut error.pointer, &items.len().to_string());
                }
                OpenKind::Map(map) => {
                    if let Some(OpenKey::Name(key, ..)) = &map.key {
                        pointer::push(&mut error.pointer, key);
                    }
                }
            }
        }
        self.errors.push(error);
    }

    fn awaits_key(&self) -> bool {
        let kind = self.open.last().map(|open| &open.kind);
        matches!(kind, Some(OpenKind::Map(map)) if map.key.is_none())
    }

    /// Resolves a scalar. `None` is a string.
    fn resolve(
        &self,
        text: &str,
        style: ScalarKind,
        tag: Option<&Tag>,
    ) -> Result<Option<Kind>, ScalarError> {
        match tag {
            Some(tag) => self.schema.resolve_tagged(text, tag),
            None if style != ScalarKind::Plain => Ok(None),
            // Keys are strings: the text of a number stays as it is.
            None if self.schema != Schema::Kubectl && self.awaits_key() => {
                Ok(is_null(text).then_some(Kind::Null))
            }
            None => Ok(self.schema.resolve(text)?),
        }
    }

    /// Rejects a collection with a tag that would be lost.
    fn check_tag(&mut self, position: Position, tag: Option<&Tag>, own: &str) {
        if tag.is_some_and(|tag| tag.core_suffix() != Some(own) && !is_non_specific(tag)) {
            self.error(position, ScalarError::UnknownTag.to_string());
        }
    }

    fn begin_merge(&mut self, position: Position) {
        let Some(OpenKind::Map(map)) = self.open.last_mut().map(|open| &mut open.kind) else {
            return;
        };
        let is_second = !map.merged.is_empty();
        map.key = Some(OpenKey::Merge);
        // Readers disagree about which of them wins.
        if is_second && self.schema != Schema::Kubectl {
            self.error(position, "a second <<; write both as a list: <<: [*a, *b]");
        }
    }

    fn begin(&mut self, position: Position, anchor: usize, kind: OpenKind) {
        self.check_single_document();
        self.open.push(OpenCollection {
            position,
            anchor,
            weight_before: self.weight,
            kind,
        });
        self.weight += NODE_WEIGHT;
    }

    fn end(&mut self) {
        let Some(open) = self.open.pop() else { return };
        let kind = match open.kind {
            OpenKind::List(items) => Kind::List(items),
            OpenKind::Map(map) => {
                if self.schema == Schema::Kubectl {
                    self.report_duplicates(&map.entries);
                }
                Kind::Map(map.into_entries())
            }
        };
        let node = Node {
            position: open.position,
            is_literal: false,
            written: None,
            kind,
        };
        self.finish(node, open.anchor, self.weight - open.weight_before);
    }

    /// Reports equal keys, of which kubectl uses the last. For documents, they are an error of
    /// [`Node::into_document`].
    fn report_duplicates(&mut self, entries: &[Entry]) {
        let mut lines = HashMap::new();
        for Entry { key, position, .. } in entries {
            match lines.entry(key) {
                hash_map::Entry::Vacant(first) => drop(first.insert(position.line)),
                hash_map::Entry::Occupied(first) => {
                    let line = first.get();
                    let reason = format!(
                        "duplicate key {key:?}, first in line {line}; kubectl uses the last one"
                    );
                    self.error(*position, reason);
                }
            }
        }
    }

    fn alias(&mut self, position: Position, anchor: usize) {
        let Some(anchor) = self.anchors.get(&anchor) else {
            return self.error(position, "the alias refers to a value that contains it");
        };
        if self.open.len() + anchor.levels > MAX_ALIAS_DEPTH {
            self.error(position, LimitError::Depth.to_string());
            return self.add(Node {
                position,
                is_literal: false,
                written: None,
                kind: Kind::Null,
            });
        }
        self.weight += anchor.weight;
        // A copy that is too large is never made.
        if self.weight <= self.max_weight {
            let node = anchor.node.clone();
            self.add(Node { position, ..node });
        }
    }

    /// Adds a node, and keeps a copy if it has an anchor.
    fn finish(&mut self, node: Node, anchor: usize, weight: usize) {
        if anchor != 0 {
            self.anchored += weight;
            if self.anchored <= self.max_weight {
                let (node, levels) = (node.clone(), levels(&node));
                self.anchors.insert(
                    anchor,
                    Anchor {
                        node,
                        weight,
                        levels,
                    },
                );
            }
        }
        self.add(node);
    }

    fn add(&mut self, node: Node) {
        let position = node.position;
        let added = match self.open.last_mut().map(|open| &mut open.kind) {
            Some(OpenKind::Map(map)) => map.add(node),
            Some(OpenKind::List(items)) => {
                items.push(node);
                Ok(())
            }
            None => {
                if !matches!(node.kind, Kind::Null) {
                    self.check_single_document();
                    self.documents.push(node);
                }
                Ok(())
            }
        };
        if let Err(reason) = added {
            self.error(position, reason);
        }
    }

    /// Rejects the second document of a layer, as soon as it turns out not to be empty.
    fn check_single_document(&mut self) {
        if self.is_single && self.open.is_empty() && !self.documents.is_empty() {
            self.error(
                self.document,
                "a second document begins here; choose by the layer's `document` or `profiles`, \
                 keep each in a key of its own, or copy the whole \
                 text with a file's configMapKeyRef or secretKeyRef",
            );
        }
    }
}

#[derive(Default)]
struct OpenMap {
    entries: Vec<Entry>,
    /// The entries that each `<<` adds, and the number of own entries before it.
    merged: Vec<(usize, Vec<Entry>)>,
    key: Option<OpenKey>,
}

/// A key whose value follows.
enum OpenKey {
    Name(String, Position, Option<Style>),
    /// A plain `<<`, which adds the entries of other mappings.
    Merge,
}

impl OpenMap {
    /// Adds a key or the value of the last key.
    fn add(&mut self, node: Node) -> Result<(), &'static str> {
        match self.key.take() {
            None => {
                let position = node.position;
                let style = match node.written {
                    Some(Written::Plain(_)) => Some(Style::Plain),
                    Some(Written::Marked(style)) => Some(style),
                    _ => None,
                };
                let key = key_of(node);
                let is_valid = key.is_some();
                self.key = Some(OpenKey::Name(key.unwrap_or_default(), position, style));
                if !is_valid {
                    return Err(
                        "a key must be a string, a number or a boolean; a string that begins \
                                with a brace needs quotes",
                    );
                }
            }
            Some(OpenKey::Name(key, position, style)) => self.entries.push(Entry {
                key,
                position,
                style,
                node,
            }),
            Some(OpenKey::Merge) => {
                let entries =
                    entries_of(node).ok_or("<< takes a mapping, or a list of mappings")?;
                self.merged.push((self.entries.len(), entries));
            }
        }
        Ok(())
    }

    /// Returns all entries, merged ones at the place of their `<<`. Own entries win, then those of
    /// the first mapping.
    fn into_entries(self) -> Vec<Entry> {
        if self.merged.is_empty() {
            return self.entries;
        }
        let mut keys: HashSet<String> = self.entries.iter().map(|own| own.key.clone()).collect();
        let mut own = self.entries.into_iter();
        let (mut all, mut taken) = (Vec::new(), 0);
        for (before, merged) in self.merged {
            all.extend(own.by_ref().take(before - taken));
            taken = before;
            all.extend(
                merged
                    .into_iter()
                    .filter(|entry| keys.insert(entry.key.clone())),
            );
        }
        all.extend(own);
        all
    }
}

fn written(text: &str, style: ScalarKind) -> Option<Written> {
    Some(match style {
        ScalarKind::Plain if text.is_empty() => Written::Omitted,
        ScalarKind::Plain if is_plain_in_yaml(text) => return None,
        ScalarKind::Plain => Written::Plain(text.into()),
        ScalarKind::SingleQuoted => Written::Marked(Style::Single),
        ScalarKind::DoubleQuoted => Written::Marked(Style::Double),
        ScalarKind::Literal | ScalarKind::Folded => Written::Marked(Style::Block),
        _ => return None,
    })
}

fn levels(node: &Node) -> usize {
    let below = match &node.kind {
        Kind::List(items) => items.iter().map(levels).max(),
        Kind::Map(entries) => entries.iter().map(|entry| levels(&entry.node)).max(),
        _ => return 0,
    };
    1 + below.unwrap_or_default()
}

fn key_of(node: Node) -> Option<String> {
    match node.kind {
        Kind::Text(text) => Some(text),
        Kind::Bool(value) => Some(value.to_string()),
        Kind::Number(number) => Some(number.to_string()),
        Kind::Null | Kind::List(_) | Kind::Map(_) => None,
    }
}

fn entries_of(node: Node) -> Option<Vec<Entry>> {
    match node.kind {
        Kind::Map(entries) => Some(entries),
        Kind::List(items) => {
            let lists: Option<Vec<_>> = items
                .into_iter()
                .map(|item| match item.kind {
                    Kind::Map(entries) => Some(entries),
                    _ => None,
                })
                .collect();
            Some(lists?.into_iter().flatten().collect())
        }
        _ => None,
    }
}
