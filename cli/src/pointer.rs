//! JSON pointers, and the dotted keys that people write instead.

use quorate_resolve::pointer;

/// The text is no key.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0:?} is not a key: write server.port, or /server/port if a part contains a dot")]
pub struct InvalidKey(String);

/// Splits `/server/port` (RFC 6901) or `server.port` into tokens; no tokens mean the whole value.
///
/// # Errors
/// Fails when the key has neither form.
pub fn tokens(key: &str) -> Result<Vec<String>, InvalidKey> {
    if matches!(key, "" | "/" | ".") {
        return Ok(Vec::new());
    }
    let malformed = || InvalidKey(key.to_owned());
    if key.starts_with('/') {
        return pointer::tokens(key).ok_or_else(malformed);
    }
    let parts: Vec<String> = key.split('.').map(str::to_owned).collect();
    if parts.iter().any(String::is_empty) {
        Err(malformed())
    } else {
        Ok(parts)
    }
}

/// Joins tokens to a pointer; `""` is the whole value.
#[must_use]
pub fn of(tokens: &[String]) -> String {
    pointer::of(tokens)
}

/// Escapes one token for a pointer.
#[must_use]
pub fn escaped(token: &str) -> String {
    pointer::of([token]).split_off(1)
}

/// Whether a pointer equals `ancestor` or lies below it.
#[must_use]
pub fn is_within(pointer: &str, ancestor: &str) -> bool {
    pointer
        .strip_prefix(ancestor)
        .is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_pointers_or_dotted_paths() {
        for (key, pointer) in [
            ("", ""),
            ("/", ""),
            ("server.port", "/server/port"),
            ("/a~1b/c~0d/x.y", "/a~1b/c~0d/x.y"),
        ] {
            assert_eq!(of(&tokens(key).unwrap()), pointer, "{key}");
        }
        for key in ["a..b", ".a", "/a~2", "/a~"] {
            assert!(tokens(key).is_err(), "{key}");
        }
    }

    #[test]
    fn is_within_compares_whole_tokens() {
        assert!(is_within("/a/b", "/a") && is_within("/a", "/a") && is_within("/a", ""));
        assert!(!is_within("/ab", "/a"));
    }
}
