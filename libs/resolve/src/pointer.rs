//! JSON pointers (RFC 6901). Both "" and "/" refer to the whole value.

use std::fmt::Display;

/// Returns the unescaped tokens of a pointer; `None` when it is malformed.
#[must_use]
pub fn tokens(pointer: &str) -> Option<Vec<String>> {
    if matches!(pointer, "" | "/") {
        return Some(Vec::new());
    }
    pointer
        .strip_prefix('/')?
        .split('/')
        .map(unescaped)
        .collect()
}

fn unescaped(token: &str) -> Option<String> {
    let mut text = String::with_capacity(token.len());
    let mut chars = token.chars();
    while let Some(c) = chars.next() {
        text.push(match c {
            '~' => match chars.next()? {
                '0' => '~',
                '1' => '/',
                _ => return None,
            },
            c => c,
        });
    }
    Some(text)
}

/// Returns the index that a token stands for: digits without leading zeros.
#[must_use]
pub fn index(token: &str) -> Option<usize> {
    let is_canonical =
        token == "0" || !token.starts_with('0') && token.bytes().all(|byte| byte.is_ascii_digit());
    token.parse().ok().filter(|_| is_canonical)
}

/// Returns the pointer with these tokens, which are keys and indexes.
#[must_use]
pub fn of(tokens: impl IntoIterator<Item = impl Display>) -> String {
    let mut pointer = String::new();
    for token in tokens {
        push(&mut pointer, &token.to_string());
    }
    pointer
}

/// Appends a token, escaped.
pub fn push(pointer: &mut String, token: &str) {
    pointer.push('/');
    for c in token.chars() {
        match c {
            '~' => pointer.push_str("~0"),
            '/' => pointer.push_str("~1"),
            c => pointer.push(c),
        }
    }
}
