//! Changes single items of a list, which a number in `at` or in a key with dots names.
//!
//! A list is one leaf. So its items are merged as the members of an object, and the patch gets the
//! whole new list.

use super::{Overrides, Way, items_of};
use crate::{Origin, Tree, Value, pointer, problem::invalid, yaml::Spelling};

impl Overrides<'_> {
    /// Turns a patch whose keys are steps into the list into the changed list.
    pub(super) fn through_list(&mut self, patch: &mut Tree, list: &Tree, path: &mut Vec<String>) {
        let (Some(items), Tree::Object { members, .. }) = (items_of(list), &*patch) else {
            return;
        };
        let indexes: Vec<_> = members.keys().map(|name| pointer::index(name)).collect();
        if items.is_empty() && indexes.iter().all(Option::is_none) {
            return;
        }
        let exists = |index: &Option<usize>| index.is_some_and(|index| index < items.len());
        if !indexes.iter().all(exists) {
            let reason = format!(
                "the path leads into a list, but names none of its {} items; give the number of an \
                 item, from 0, or write the whole list in a document",
                items.len()
            );
            return self.report(invalid(reason), path);
        }
        let mut numbered = as_object(items, list);
        self.members(patch, &numbered, path, Way::List);
        numbered.merge(patch.clone());
        let Some((items, spelling)) = as_list(&numbered) else {
            let reason =
                "an item of the list would have both a value and keys below it; remove one";
            return self.report(invalid(reason), path);
        };
        let mut key = patch.key();
        key.verbatim = list.key().verbatim;
        *patch = Tree::Leaf {
            value: Value::List(items),
            spelling: Some(Box::new(spelling)),
            secret: list.secret() || patch.secret(),
            key,
            layers: patch.layers().to_vec(),
        };
    }
}

fn as_object(items: &[Value], list: &Tree) -> Tree {
    let origin = Origin {
        keeps_nulls: true,
        ..Origin::default()
    };
    let numbered = items.iter().enumerate();
    let members = numbered.map(|(index, item)| (index.to_string(), item.clone()));
    let mut object = Tree::patch(Value::Object(members.collect()), origin);
    object.spell(list.spelling(), origin);
    object
}

fn as_list(numbered: &Tree) -> Option<(Vec<Value>, Spelling)> {
    let (mut items, mut spelling) = (Vec::new(), Spelling::default());
    for (name, item) in numbered.live_members() {
        pointer::index(name)?;
        spelling.add(&items.len(), item.spelling());
        items.push(item.value().ok()?);
    }
    Some((items, spelling))
}
