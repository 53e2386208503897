//! Finds overrides that override nothing, because they spell a key in another way. Spring Boot and
//! others take `payment-url`, `paymentUrl` and `PAYMENT_URL` for one key, and so `a.b` and `b` in
//! `a`. They also replace a list whole, even if its items have keys such as `hosts[0]`.

use std::collections::HashMap;

use crate::{Merged, Problem, Tree, limits::MAX_WARNINGS, notes::warning, pointer};

/// Returns a warning for each two values from different layers that such a reader takes for one.
pub fn check(merged: &Merged) -> Vec<Problem> {
    let mut search = Search {
        merged,
        path: Vec::new(),
        seen: HashMap::new(),
        found: Vec::new(),
    };
    if merged.layers.len() > 1 {
        search.visit(&merged.tree);
    }
    search.found
}

struct Search<'m> {
    merged: &'m Merged,
    path: Vec<&'m str>,
    seen: HashMap<String, (Vec<&'m str>, &'m Tree)>,
    found: Vec<Problem>,
}

impl<'m> Search<'m> {
    fn visit(&mut self, part: &'m Tree) {
        for (key, member) in part.live_members() {
            self.path.push(key);
            self.visit(member);
            self.path.pop();
        }
        if !matches!(part, Tree::Leaf { .. }) || self.found.len() >= MAX_WARNINGS {
            return;
        }
        let (path, other) = self
            .seen
            .entry(canonical(&self.path))
            .or_insert_with(|| (self.path.clone(), part));
        if other.layers().first() == part.layers().first() {
            return;
        }
        let mut both = [(&*path, *other), (&self.path, part)];
        both.sort_by_key(|(_, leaf)| leaf.layers().first());
        let [(old, old_layer), (new, new_layer)] = both.map(|(path, leaf)| {
            let path: Vec<_> = path.iter().map(ToString::to_string).collect();
            (
                pointer::of(self.merged.tree.shown_path(&path)),
                self.merged.winner(leaf).unwrap_or_default(),
            )
        });
        let reason = format!(
            "it does not override {old} of layer {old_layer}, so files have both, and a reader such as \
             Spring Boot may take the wrong one; spell them alike, or set `keys: Nested` on layers \
             whose keys have dots or indexes"
        );
        self.found
            .push(warning(reason).pointer(&new).layer(new_layer));
    }
}

/// Returns a path up to its first index, in lower case and without separators.
fn canonical(path: &[&str]) -> String {
    let mut name = String::new();
    let mut chars = path.iter().flat_map(|key| key.chars()).peekable();
    while let Some(c) = chars.next() {
        match c {
            '[' if chars.peek().is_some_and(char::is_ascii_digit) => break,
            // 10.0.1.11 is not 10.0.11.1.
            '.' if name.ends_with(|c: char| c.is_ascii_digit())
                && chars.peek().is_some_and(char::is_ascii_digit) =>
            {
                name.push(c);
            }
            '-' | '_' | '.' | '[' | ']' => {}
            // Spring drops it from `/c`, but the route `/` is not `//`.
            '/' if chars.peek().is_some_and(char::is_ascii_alphanumeric) => {}
            c => name.push(c.to_ascii_lowercase()),
        }
    }
    name
}
