//! The keys inside a Secret's document, which may be tokens or the lines of a misread private key.
//! Messages and provenance show their place in their object instead: `/apiKeys/«key 2»`.

use crate::{Tree, Value};

fn label(index: usize) -> String {
    format!("«key {}»", index + 1)
}

/// Whether a pointer has a key that is shown by its place.
pub fn has_label(pointer: &str) -> bool {
    pointer.contains("/«key ")
}

impl Tree {
    /// Marks all keys below this part as secret.
    pub(crate) fn mark_secret_keys(&mut self) {
        if let Self::Object { members, .. } = self {
            for member in members.values_mut() {
                member.set_secret_key(true);
                member.mark_secret_keys();
            }
        }
    }

    /// Makes the keys along a path public, for a reader who has named them.
    pub fn reveal(&mut self, path: &[String]) {
        if let (Self::Object { members, .. }, [first, rest @ ..]) = (self, path)
            && let Some(member) = members.get_mut(first)
        {
            member.set_secret_key(false);
            member.reveal(rest);
        }
    }

    fn set_secret_key(&mut self, is_secret: bool) {
        match self {
            Self::Object { key, .. } | Self::Leaf { key, .. } => key.is_secret = is_secret,
            Self::Deleted { has_secret_key, .. } => *has_secret_key = is_secret,
        }
    }

    /// Returns what stands for the key of this member, if the key is secret.
    pub(crate) fn key_label(&self, index: usize) -> Option<String> {
        self.key().is_secret.then(|| label(index))
    }

    /// Returns a path as messages may show it. It ends where the value does.
    pub(crate) fn shown_path(&self, path: &[String]) -> Vec<String> {
        let (mut part, mut shown) = (self, Vec::new());
        for (depth, token) in path.iter().enumerate() {
            match part {
                Self::Object { members, .. } => {
                    let Some((index, _, member)) = members.get_full(token) else {
                        // The empty key leads to an own value.
                        shown.extend(token.is_empty().then(String::new));
                        break;
                    };
                    shown.push(member.key_label(index).unwrap_or_else(|| token.clone()));
                    part = member;
                }
                Self::Leaf {
                    value,
                    secret: true,
                    ..
                } => return [shown, in_secret(value, &path[depth..])].concat(),
                Self::Leaf { .. } => shown.push(token.clone()),
                Self::Deleted { .. } => break,
            }
        }
        shown
    }
}

/// Returns a path into a Secret's list, of which only the indexes are public.
fn in_secret(mut value: &Value, path: &[String]) -> Vec<String> {
    let step = |token: &String| {
        let shown = match value {
            Value::Object(members) => label(members.get_index_of(token)?),
            _ => token.clone(),
        };
        value = value.at(std::slice::from_ref(token))?;
        Some(shown)
    };
    path.iter().map_while(step).collect()
}
