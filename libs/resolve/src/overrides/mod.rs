//! Fits a layer's patch to the earlier layers, so that each override takes effect and no value is
//! lost by accident. What cannot be decided is refused.

mod booleans;
mod ini;
mod lists;
mod paths;
mod text;
mod types;

use quorate_crds::{File, KeyStyle, Layer, Object, Types};

use crate::{
    Problem, Tree, Value, compat::Rules, document::Typing, limits::MAX_PROBLEMS, pointer,
    problem::invalid, weight::Budget, yaml::Written,
};

pub use paths::quote_loggers;

/// A layer, and what it overrides.
pub struct Overrides<'o> {
    pub layer: &'o Layer,
    /// What the layer's source can express.
    pub typing: Typing,
    /// The tokens of the layer's `at`.
    pub at: &'o [String],
    /// A schema may allow two types, as in `5` and `50%`.
    pub schema: Option<&'o Object>,
    pub earlier: &'o Tree,
    /// The files that are made from the merged value.
    pub files: &'o [File],
    /// Whether those files belong to another config, which reaches the layer through configRefs.
    pub is_referenced: bool,
    /// The weight that the value may still have.
    pub budget: &'o Budget,
    pub rules: Rules,
    /// The warnings and problems.
    pub found: Vec<Problem>,
}

/// How a patch gets to one of its parts.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Way {
    /// Through objects of the earlier layers.
    Objects,
    /// By `at` or by a key with dots, which has led through a list.
    List,
}

impl Overrides<'_> {
    /// Moves each part of the patch to the path by which the earlier layers know it.
    pub fn align(&mut self, patch: &mut Tree) {
        let keeps_keys =
            self.layer.keys == Some(KeyStyle::Literal) || self.layer.config_ref.is_some();
        if self.rules == Rules::V0_5 || keeps_keys {
            return;
        }
        for path in paths::align(patch, self.earlier, self.at, self.typing) {
            self.report(invalid("two keys give this value; remove one"), &path);
        }
    }

    /// Adapts the values of the patch to those that they override.
    pub fn adapt(&mut self, patch: &mut Tree) {
        self.part(patch, self.earlier, &mut Vec::new(), Way::Objects);
    }

    /// Returns whether the part stays in the patch.
    fn part(&mut self, patch: &mut Tree, old: &Tree, path: &mut Vec<String>, way: Way) -> bool {
        self.check_ini(patch, old, path);
        if self.rules >= Rules::V0_6 {
            if patch.written().is_some_and(Written::is_omitted) {
                return self.omitted(old, path);
            }
            if is_list(old) && patch.is_object() && patch.key().is_step {
                self.through_list(patch, old, path);
                return true;
            }
            let is_placed = path.len() == self.at.len();
            if is_placed && is_list(old) && is_empty_object(patch) {
                return false;
            }
            if self.read_list(patch, old, path) {
                return true;
            }
            let problems = self.found.len();
            self.check_loss(patch, old, path, is_placed || way == Way::List);
            if self.found.len() == problems {
                self.check_misfit(patch, old, path);
            }
        }
        if patch.is_object() && old.is_object() {
            let way = if patch.key().is_step {
                way
            } else {
                Way::Objects
            };
            self.members(patch, old, path, way);
        } else {
            self.convert(patch, old, path);
            self.read_booleans(patch, Some(old));
        }
        true
    }

    fn members(&mut self, patch: &mut Tree, old: &Tree, path: &mut Vec<String>, way: Way) {
        let Tree::Object { members, .. } = patch else {
            return;
        };
        members.retain(|name, member| {
            let Some(old) = old.member(name) else {
                if way == Way::List && names_an_item(member) {
                    let reason = "the path goes on into a list that this item lacks; correct the number \
                                  of the item, or write the whole list in a document";
                    self.report(invalid(reason), path);
                }
                self.read_booleans(member, None);
                return true;
            };
            path.push(name.clone());
            let stays = self.part(member, old, path, way);
            path.pop();
            stays
        });
    }

    /// Decides on a key with nothing after its colon. Its author has commented out the lines below
    /// it, or means an empty string, or null. Returns whether it stays in the patch.
    fn omitted(&mut self, old: &Tree, path: &[String]) -> bool {
        match old {
            Tree::Object { .. } => return false,
            Tree::Leaf { value, .. } if *value != Value::Null => {
                let reason = format!(
                    "the key has no value, and an earlier layer has {} here; remove the key to keep \
                     that, or write \"\" for an empty string, or null to delete it",
                    kind(old)
                );
                self.report(invalid(reason), path);
            }
            _ => {}
        }
        true
    }

    /// Refuses to discard an object or a list for a value of another kind, unless a document writes
    /// that value at its key. `is_addressed` says that a path has led here instead.
    fn check_loss(&mut self, patch: &Tree, old: &Tree, path: &[String], is_addressed: bool) {
        let stands_beside = patch.is_scalar()
            && (matches!(old, Tree::Object { own: Some(_), .. })
                || patch.key().is_flat && old.key().is_flat);
        let discards_object =
            old.has_live_member() && matches!(patch, Tree::Leaf { .. }) && !stands_beside;
        let discards_list =
            has_items(old) && !is_list(patch) && !matches!(patch, Tree::Deleted { .. });
        let way_out = if is_addressed && discards_object {
            "add the key that you mean to the path"
        } else if is_addressed && discards_list {
            "add the number of an item to the path, from 0"
        } else if discards_object
            && self.typing == Typing::Keys
            && self.layer.types != Some(Types::Keep)
        {
            "name one value by a key with dots, or read a document by the reference's `key`"
        } else {
            return;
        };
        let reason = format!(
            "the layer has {} here, which would discard all that the earlier layers have in {}; \
             {way_out}, or delete the earlier value by a null in a document",
            kind(patch),
            kind(old),
        );
        self.report(invalid(reason), path);
    }

    fn report(&mut self, found: Problem, path: &[String]) {
        if self.found.len() <= MAX_PROBLEMS {
            let shown = self.earlier.shown_path(path);
            self.found.push(found.pointer(&pointer::of(shown)));
        }
    }
}

const fn items_of(part: &Tree) -> Option<&Vec<Value>> {
    match part {
        Tree::Leaf {
            value: Value::List(items),
            ..
        } => Some(items),
        _ => None,
    }
}

const fn is_list(part: &Tree) -> bool {
    items_of(part).is_some()
}

/// Whether a further step of the path that leads here is a number.
fn names_an_item(part: &Tree) -> bool {
    let mut steps = part.live_members().filter(|_| part.key().is_step);
    steps.any(|(name, step)| pointer::index(name).is_some() || names_an_item(step))
}

fn has_items(part: &Tree) -> bool {
    items_of(part).is_some_and(|items| !items.is_empty())
}

fn is_empty_object(part: &Tree) -> bool {
    matches!(part, Tree::Object { members, own: None, .. } if members.is_empty())
}

fn kind(part: &Tree) -> &'static str {
    if part.is_object() {
        "an object"
    } else if is_list(part) {
        "a list"
    } else {
        "a single value"
    }
}
