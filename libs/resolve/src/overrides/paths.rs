//! Finds the value that a key overrides although the layers write its path differently.
//!
//! `pool.size`, `size` in `pool`, and Quarkus's `pool."size"` have the same *words*. A part of a
//! patch that overrides nothing at its own path moves to the earlier path with its words.

use crate::{Dots, KeyTraits, Tree, Value, document::Typing, limits::MAX_DEPTH, pointer};

/// Moves the parts below `at`. Returns the paths that the patch would then have twice.
pub fn align(patch: &mut Tree, earlier: &Tree, at: &[String], typing: Typing) -> Vec<Vec<String>> {
    let mut search = Search {
        earlier: Part::Tree(earlier),
        has_split_keys: has_split_keys(earlier),
        fixed: at.len(),
        adds_members: typing == Typing::Keys,
        moved: Vec::new(),
    };
    if let Some(placed) = patch.part_mut(at).filter(|_| earlier.has_live_member()) {
        search.take_misplaced(placed, &mut at.to_vec());
    }
    let mut twice = Vec::new();
    for (path, part) in search.moved {
        if !put(patch, &path, part) {
            twice.push(names(&path));
        }
    }
    twice
}

/// Marks the names of Quarkus's loggers, which it finds in a .properties file only in quotes.
pub fn quote_loggers(tree: &mut Tree) {
    let path = ["quarkus", "log", "category"].map(str::to_owned);
    if let Some(Tree::Object { members, .. }) = tree.part_mut(&path) {
        for (name, logger) in members {
            if logger.is_object() && !name.contains(['"', '[']) {
                logger.change_key(|key| key.dots = key.dots.max(Dots::Quoted));
            }
        }
    }
}

/// Whether a key has dots or quotes.
fn is_split(key: &str) -> bool {
    key.contains(['.', '"'])
}

fn has_split_keys(part: &Tree) -> bool {
    let is_such_an_object = |value: &Value| matches!(value, Value::Object(members) if members.keys().any(|key| is_split(key)));
    match part {
        Tree::Leaf { value, .. } => value.find(&is_such_an_object).is_some(),
        _ => (part.live_members()).any(|(key, member)| is_split(key) || has_split_keys(member)),
    }
}

/// One key of an earlier path.
#[derive(Clone)]
struct Key {
    name: String,
    dots: Dots,
}

impl Key {
    fn new(name: &str) -> Self {
        Self {
            name: name.to_owned(),
            dots: Dots::Open,
        }
    }
}

fn names(path: &[Key]) -> Vec<String> {
    path.iter().map(|key| key.name.clone()).collect()
}

/// The text between two dots of a path, or between quotes.
struct Word {
    text: String,
    is_quoted: bool,
    /// Whether a dot stands before it within one key.
    follows_dot: bool,
}

/// Splits the keys of a path after the first `fixed` ones. Returns `None` within quotes, which a
/// later key may close.
fn words(path: &[String], fixed: usize) -> Option<Vec<Word>> {
    let (mut words, mut is_open) = (Vec::<Word>::new(), false);
    for (depth, key) in path.iter().enumerate() {
        let is_whole = depth < fixed || key.contains('[');
        let pieces = key.splitn(if is_whole { 1 } else { MAX_DEPTH + 1 }, '.');
        for (index, piece) in pieces.enumerate() {
            let opens = !is_open && piece.starts_with('"');
            let rest = if opens { &piece[1..] } else { piece };
            let closed = rest.strip_suffix('"').filter(|_| is_open || opens);
            let text = closed.unwrap_or(rest);
            match words.last_mut().filter(|_| is_open) {
                Some(last) => last.text.extend([".", text]),
                None => words.push(Word {
                    text: text.to_owned(),
                    is_quoted: opens,
                    follows_dot: index > 0,
                }),
            }
            is_open = (is_open || opens) && closed.is_none();
        }
    }
    (!is_open && words.len() <= MAX_DEPTH).then_some(words)
}

/// A part of the earlier layers, also within a list.
#[derive(Clone, Copy)]
enum Part<'e> {
    Tree(&'e Tree),
    Value(&'e Value),
}

impl<'e> Part<'e> {
    fn of(tree: &'e Tree) -> Self {
        match tree {
            Tree::Leaf { value, .. } if !value.is_scalar() => Self::Value(value),
            _ => Self::Tree(tree),
        }
    }

    fn at(self, path: &[String]) -> Option<Self> {
        match (self, path) {
            (_, []) => Some(self),
            (Self::Tree(tree), [first, rest @ ..]) => Self::of(tree.member(first)?).at(rest),
            (Self::Value(value), _) => value.at(path).map(Self::Value),
        }
    }

    fn is_object(self) -> bool {
        matches!(
            self,
            Self::Tree(Tree::Object { .. }) | Self::Value(Value::Object(_))
        )
    }

    /// Whether only its own name overrides the member with this name.
    fn is_literal(self, name: &str) -> bool {
        let Self::Tree(tree) = self else {
            return false;
        };
        (tree.member(name)).is_some_and(|member| member.key().dots == Dots::Literal)
    }
}

struct Search<'e> {
    earlier: Part<'e>,
    /// Whether an earlier key is more than a word. Otherwise, only such a key can be misplaced.
    has_split_keys: bool,
    /// The number of keys in `at`, whose dots separate nothing.
    fixed: usize,
    /// Whether the last word may be new. The keys of a ConfigMap have no other way to add a member.
    adds_members: bool,
    moved: Vec<(Vec<Key>, Tree)>,
}

impl Search<'_> {
    /// Takes the members that belong elsewhere out of the object at a path. Returns whether it had
    /// no others.
    fn take_misplaced(&mut self, object: &mut Tree, path: &mut Vec<String>) -> bool {
        let Tree::Object { members, own, .. } = object else {
            return false;
        };
        let before = members.len();
        members.retain(|name, member| {
            path.push(name.clone());
            let place = self.other_place(path, member);
            let mut own_path = place.as_deref().map(names);
            let is_emptied = self.take_misplaced(member, own_path.as_mut().unwrap_or(path));
            path.pop();
            let stays = place.is_none() && !is_emptied;
            if let Some(place) = place.filter(|_| !is_emptied) {
                (self.moved).push((place, std::mem::replace(member, Tree::empty())));
            }
            stays
        });
        before > 0 && members.is_empty() && own.is_none()
    }

    fn other_place(&self, path: &[String], part: &Tree) -> Option<Vec<Key>> {
        let may_move = self.has_split_keys || path.iter().any(|key| is_split(key));
        if !may_move || part.key().dots == Dots::Literal || self.earlier.at(path).is_some() {
            return None;
        }
        let words = words(path, self.fixed)?;
        let adding = || find(self.earlier, &words, true).filter(|_| self.adds_members);
        let found = find(self.earlier, &words, false).or_else(adding)?;
        (names(&found) != path).then_some(found)
    }
}

/// Returns the path below `part` that has these words.
fn find(part: Part<'_>, words: &[Word], may_add: bool) -> Option<Vec<Key>> {
    let Some(first) = words.first() else {
        return Some(Vec::new());
    };
    let plainly = || words.iter().map(|word| Key::new(&word.text)).collect();
    let existing = (1..=words.len()).find_map(|count| {
        let (taken, rest) = words.split_at(count);
        spellings(part, taken).into_iter().find_map(|mut path| {
            path.extend(find(part.at(&names(&path))?, rest, may_add)?);
            Some(path)
        })
    });
    let is_item =
        matches!(part, Part::Value(Value::List(_))) && pointer::index(&first.text).is_some();
    let is_new_member = may_add && words.len() == 1 && part.is_object();
    existing.or_else(|| (first.follows_dot && (is_item || is_new_member)).then(plainly))
}

/// The ways in which a member of `part` may have these words as its name: as they are, in quotes,
/// or in quotes that a .properties document has split at the dots.
fn spellings(part: Part<'_>, words: &[Word]) -> Vec<Vec<Key>> {
    let texts: Vec<_> = words.iter().map(|word| word.text.as_str()).collect();
    let name = texts.join(".");
    let quoted = format!("\"{name}\"");
    let mut all = vec![
        vec![Key::new(&quoted)],
        quoted.split('.').map(Key::new).collect(),
    ];
    let is_quoted = words.iter().any(|word| word.is_quoted);
    let is_other_name = words.len() > 1 && (is_quoted || part.is_literal(&name));
    if !is_other_name {
        let dots = if is_quoted { Dots::Quoted } else { Dots::Open };
        all.insert(0, vec![Key { name, dots }]);
    }
    all.dedup_by(|one, other| one.len() == 1 && other.len() == 1 && one[0].name == other[0].name);
    all
}

/// Puts a part into a patch. Returns false if the patch has a value there or on the way.
fn put(patch: &mut Tree, path: &[Key], mut part: Tree) -> bool {
    let Tree::Object { members, .. } = patch else {
        return false;
    };
    let [first, rest @ ..] = path else {
        let Tree::Object { members, own, .. } = part else {
            return false;
        };
        let mut members = members.into_iter();
        return own.is_none() && members.all(|(name, part)| put(patch, &[Key::new(&name)], part));
    };
    if let Some(member) = members.get_mut(&first.name) {
        return put(member, rest, part);
    }
    let layer = part.layers().first().copied().unwrap_or_default();
    let named = |key: &mut KeyTraits, name: &Key| (key.dots, key.style) = (name.dots, None);
    for step in rest.iter().rev() {
        part.change_key(|key| named(key, step));
        part = part.nested_at(std::slice::from_ref(&step.name), layer);
    }
    part.change_key(|key| named(key, first));
    members.insert(first.name.clone(), part);
    true
}
