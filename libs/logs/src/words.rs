//! Tells messages of one kind from others, by their plain words.

use std::hash::{DefaultHasher, Hash, Hasher};

use sha2::{Digest, Sha256};

use crate::formats::prefix;

/// How many bytes of a message count, and how many words.
const MAX_BYTES: usize = 600;
const MAX_WORDS: usize = 32;

/// The set of a message's plain words, with one bit for each. It has no text.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub struct Words(u128);

impl Words {
    pub fn of(message: &str) -> Self {
        let bit = |word: &str| {
            let mut hasher = DefaultHasher::new();
            word.hash(&mut hasher);
            1 << (hasher.finish() % u64::from(u128::BITS))
        };
        Self(plain_words(message).map(bit).fold(0, |all, one| all | one))
    }

    pub const fn with(self, other: Self) -> Self {
        Self(self.0 | other.0)
    }

    pub const fn is_empty(self) -> bool {
        self.0 == 0
    }

    /// Whether the other message has all these words, as this one would in another format.
    pub const fn are_within(self, other: Self) -> bool {
        self.0 & !other.0 == 0
    }

    /// Whether two messages share 70 % of their words.
    pub const fn are_like(self, other: Self) -> bool {
        10 * (self.0 & other.0).count_ones() >= 7 * (self.0 | other.0).count_ones()
    }
}

/// Identifies a message in what is stored. It is too short to confirm a guess of the text.
pub fn digest(message: &str) -> String {
    let words: Vec<_> = plain_words(message).collect();
    let hash = Sha256::digest(words.join(" "));
    format!("{:02x}{:02x}", hash[0], hash[1])
}

/// Leaves out what differs between two messages of a kind: paths, addresses, the names of fields,
/// and anything with a digit.
fn plain_words(message: &str) -> impl Iterator<Item = &str> {
    let is_separator = |letter: char| letter.is_whitespace() || "\"',;()[]<>{}".contains(letter);
    let tokens = prefix(message, MAX_BYTES).split(is_separator);
    let values = tokens.filter_map(|token| token.rsplit('=').next());
    values
        .map(|value| value.trim_end_matches(['.', ':', '!']))
        .filter(|word| word.len() > 1 && word.chars().all(char::is_alphabetic))
        .take(MAX_WORDS)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_digest_outlasts_times_lines_and_releases() {
        let of_line =
            |line: u32| digest(&format!("7#7: \"user\" is ignored in /etc/a.conf:{line}"));
        assert_eq!([of_line(2), of_line(14)], ["9226", "9226"]);
        assert_ne!(digest("\"usr\" is unknown in /etc/a.conf:2"), of_line(2));
    }
}
