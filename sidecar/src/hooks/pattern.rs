//! Patterns that select configs or their files, such as `db` and `web/*.conf`.

use std::str::FromStr;

/// A pattern for `CONFIG/PATH`. `*` stands for any part of a name, and `**` for any number of
/// folders. A pattern that matches a folder matches everything below.
#[derive(Clone, Debug)]
pub struct Pattern(String);

impl FromStr for Pattern {
    type Err = String;

    fn from_str(text: &str) -> Result<Self, String> {
        // A forgotten comma, or another wildcard of shells, would silently match nothing.
        if text.split('/').any(str::is_empty) || text.contains([' ', '?', '[', '{']) {
            return Err(format!("{text:?} is no pattern such as db or web/*.conf"));
        }
        Ok(Self(text.to_owned()))
    }
}

impl Pattern {
    /// Returns the config that the pattern names. `None`: it is for all configs.
    pub fn config(&self) -> Option<&str> {
        self.0
            .split('/')
            .next()
            .filter(|name| !["*", "**"].contains(name))
    }

    /// Whether the pattern selects this file.
    pub fn matches(&self, config: &str, path: &str) -> bool {
        let parts: Vec<&str> = self.0.split('/').chain(["**"]).collect();
        let names: Vec<&str> = [config].into_iter().chain(path.split('/')).collect();
        glob(&parts, &names, &"**", |part, name| {
            glob(part.as_bytes(), name.as_bytes(), &b'*', u8::eq)
        })
    }
}

/// Matches a sequence against a pattern in which `star` stands for any number of items.
fn glob<T: PartialEq>(pattern: &[T], items: &[T], star: &T, fits: impl Fn(&T, &T) -> bool) -> bool {
    // The lengths of the prefixes that the pattern matches so far, in rising order.
    let mut ends = vec![0];
    for part in pattern {
        ends = match ends.first() {
            Some(&shortest) if part == star => (shortest..=items.len()).collect(),
            _ => ends
                .into_iter()
                .filter(|end| items.get(*end).is_some_and(|item| fits(part, item)))
                .map(|end| end + 1)
                .collect(),
        };
    }
    ends.contains(&items.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn patterns_select_configs_folders_and_files() {
        for (pattern, selected, other) in [
            ("web", "web/tls/a.pem", "web2/a"),
            ("web/a.conf", "web/a.conf", "web/a.conf.old"),
            ("web/tls", "web/tls/a.pem", "web/tls.pem"),
            ("web/*.conf", "web/a.conf.conf", "web/sites/a.conf"),
            ("web/a*a", "web/aa", "web/a"),
            ("*/a", "db/a", "db/b/a"),
            ("web/**/*.pem", "web/a.pem", "db/a.pem"),
            ("**/*.pem", "web/a/b/c.pem", "web/a/b/c.key"),
        ] {
            let matches = |file: &str| {
                let (config, path) = file.split_once('/').unwrap();
                pattern.parse::<Pattern>().unwrap().matches(config, path)
            };
            assert!(matches(selected) && !matches(other), "{pattern}");
        }
        for invalid in ["", "web/", "/web", "web/a db", "web/[ab].conf"] {
            assert!(invalid.parse::<Pattern>().is_err(), "{invalid}");
        }
    }
}
