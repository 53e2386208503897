//! The formats, their readers, and what they cannot represent.

use std::collections::BTreeSet;

use indexmap::IndexMap;
use quorate_resolve::Value;

/// A program or library that reads files.
#[derive(Debug)]
pub struct Reader {
    /// The language of the program that starts it, in `tests/interop/readers`.
    pub language: &'static str,
    /// Its name in that program.
    pub name: &'static str,
    /// Whether it keeps the order of keys.
    pub ordered: bool,
}

const fn ordered(language: &'static str, name: &'static str) -> Reader {
    Reader {
        language,
        name,
        ordered: true,
    }
}

pub const fn unordered(language: &'static str, name: &'static str) -> Reader {
    Reader {
        language,
        name,
        ordered: false,
    }
}

/// A format, or a dialect of one.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    Yaml,
    Json,
    Toml,
    Properties,
    Dotenv,
    Shell,
    Docker,
}

/// A format with its readers.
#[derive(Debug)]
pub struct Target {
    pub kind: Kind,
    /// The fields of the file in the config.
    pub file: &'static str,
    /// What an error calls the format, in lower case.
    pub word: &'static str,
    pub readers: &'static [Reader],
}

pub const TARGETS: &[Target] = &[
    Target {
        kind: Kind::Yaml,
        file: "format: Yaml",
        word: "yaml",
        readers: &[
            ordered("python", "PyYAML"),
            ordered("python", "PyYAML-libyaml"),
            ordered("python", "ruamel.yaml"),
            ordered("node", "js-yaml"),
            ordered("node", "js-yaml-4"),
            ordered("node", "yaml"),
            ordered("node", "yaml-1.1"),
            ordered("java", "SnakeYAML"),
            unordered("go", "go-yaml-v2"),
            ordered("go", "go-yaml-v3"),
            unordered("go", "sigs.k8s.io-yaml"),
        ],
    },
    Target {
        kind: Kind::Json,
        file: "format: Json",
        word: "json",
        readers: &[
            ordered("python", "python-json"),
            ordered("python", "jq"),
            ordered("node", "JSON.parse"),
        ],
    },
    Target {
        kind: Kind::Toml,
        file: "format: Toml",
        word: "toml",
        // A table's own values stand before the tables in it.
        readers: &[
            unordered("python", "tomllib"),
            unordered("node", "smol-toml"),
            unordered("go", "BurntSushi-toml"),
        ],
    },
    Target {
        kind: Kind::Properties,
        file: "format: Properties",
        word: "properties",
        readers: &[
            unordered("java", "Properties-stream"),
            unordered("java", "Properties-reader"),
        ],
    },
    Target {
        kind: Kind::Dotenv,
        file: "format: Env",
        word: "env",
        readers: &[
            unordered("python", "sh"),
            unordered("python", "bash"),
            ordered("python", "python-dotenv"),
            ordered("node", "dotenv"),
            unordered("node", "node-env-file"),
            unordered("go", "Compose"),
            unordered("go", "kubelet"),
        ],
    },
    Target {
        kind: Kind::Shell,
        file: "format: Env, dialect: Shell",
        word: "env",
        readers: &[unordered("python", "sh"), unordered("python", "bash")],
    },
    Target {
        kind: Kind::Docker,
        file: "format: Env, dialect: Docker",
        word: "env",
        readers: &[ordered("go", "docker-env-file")],
    },
];

impl Target {
    /// Whether the format has only lines of keys and texts.
    pub fn is_flat(&self) -> bool {
        !matches!(self.kind, Kind::Yaml | Kind::Json | Kind::Toml)
    }

    pub fn has_dates(&self) -> bool {
        self.kind == Kind::Toml
    }

    /// The members of an object that a file has. Formats without null leave out keys with null.
    pub fn members<'v>(
        &self,
        members: &'v IndexMap<String, Value>,
    ) -> impl Iterator<Item = (&'v String, &'v Value)> {
        let has_null = matches!(self.kind, Kind::Yaml | Kind::Json);
        members
            .iter()
            .filter(move |(_, member)| has_null || **member != Value::Null)
    }

    /// Whether a reader reports that it cannot set a variable, instead of losing the value
    /// silently.
    pub fn is_reported(&self, reader: &Reader, value: &Value) -> bool {
        let is_uid = |(key, _): &(String, String)| key == "UID";
        self.is_env() && reader.name == "bash" && self.entries(value).iter().any(is_uid)
    }

    fn is_env(&self) -> bool {
        self.is_flat() && self.kind != Kind::Properties
    }

    /// The lines of a flat format: joined keys, and texts.
    pub fn entries(&self, value: &Value) -> Vec<(String, String)> {
        let mut entries = Vec::new();
        self.flatten(value, None, &mut entries);
        entries
    }

    fn flatten(&self, value: &Value, key: Option<&str>, entries: &mut Vec<(String, String)>) {
        let text = match value {
            Value::Object(members) => {
                for (name, member) in self.members(members) {
                    let joined = match (key, self.is_env()) {
                        (None, true) => name.to_ascii_uppercase(),
                        (None, false) => name.clone(),
                        (Some(key), true) => format!("{key}_{}", name.to_ascii_uppercase()),
                        (Some(key), false) if name.starts_with('[') && name.ends_with(']') => {
                            format!("{key}{name}")
                        }
                        (Some(key), false) => format!("{key}.{name}"),
                    };
                    self.flatten(member, Some(&joined), entries);
                }
                return;
            }
            Value::List(items) if items.is_empty() && !self.is_env() => String::new(),
            Value::List(items) => {
                let key = key.unwrap_or_default();
                for (index, item) in items.iter().enumerate() {
                    let joined = if self.is_env() {
                        format!("{key}_{index}")
                    } else {
                        format!("{key}[{index}]")
                    };
                    self.flatten(item, Some(&joined), entries);
                }
                return;
            }
            Value::String(text) => text.clone(),
            Value::DateTime(date) => date.to_string(),
            Value::Bool(value) => value.to_string(),
            Value::Number(number) => number.to_string(),
            Value::Null => "null".to_owned(),
        };
        entries.push((key.unwrap_or_default().to_owned(), text));
    }

    /// Why the format, or one of its readers, cannot represent a value. A value without a reason
    /// must be written, any other must be refused.
    pub fn refusal(&self, value: &Value) -> Option<&'static str> {
        match self.kind {
            Kind::Yaml => return (depth(value) > 50).then_some("more than 50 levels: SnakeYAML"),
            Kind::Json => return None,
            _ => {}
        }
        if !matches!(value, Value::Object(_)) {
            return Some("a root that is no object");
        }
        if self.is_flat() {
            let entries = self.entries(value);
            let keys: BTreeSet<_> = entries.iter().map(|(key, _)| key).collect();
            if keys.len() < entries.len() {
                return Some("two values with the same key");
            }
            let suits_docker =
                |key: &str| self.kind == Kind::Docker && is_name(&key.replace(['.', '-'], "_"));
            if self.is_env() && !keys.iter().all(|key| is_name(key) || suits_docker(key)) {
                return Some("a key that is no variable's name");
            }
            let is_of_bash = |key: &str| key == "_" || key == "UID" && self.kind != Kind::Dotenv;
            if self.is_env() && self.kind != Kind::Docker && keys.iter().any(|key| is_of_bash(key))
            {
                return Some("a variable that bash sets itself");
            }
        }
        if self.kind == Kind::Toml && has(value, &is_lost_by_burntsushi) {
            return Some("an empty key and a mixed list: BurntSushi");
        }
        self.refusal_below(value)
    }

    fn refusal_below(&self, value: &Value) -> Option<&'static str> {
        match value {
            Value::Null => Some("null"),
            Value::Number(number) if self.kind == Kind::Toml && number.as_i64().is_none() => {
                number.is_u64().then_some("an integer of more than 63 bits")
            }
            Value::String(text) => self.refusal_of_text(text),
            Value::List(items) => items.iter().find_map(|item| self.refusal_below(item)),
            Value::Object(members) => self
                .members(members)
                .find_map(|(_, member)| self.refusal_below(member)),
            _ => None,
        }
    }

    fn refusal_of_text(&self, text: &str) -> Option<&'static str> {
        // kubelet and docker read lines of less than 64 KiB.
        let long = text.split('\n').any(|line| line.len() > 65_000);
        let reasons: &[(bool, &str)] = match self.kind {
            Kind::Dotenv => &[
                (text.contains('\''), "a single quote"),
                (text.contains('\r'), "a carriage return"),
                (text.contains("\\\\"), "two backslashes: python-dotenv"),
                (text.ends_with('\\'), "a backslash at the end: dotenv"),
                (text.contains("${"), "a variable: python-dotenv"),
                (long, "a long line: kubelet"),
            ],
            Kind::Docker => &[
                (text.contains('\n'), "a line break"),
                (text.ends_with('\r'), "a carriage return at the end"),
                (long, "a long line"),
            ],
            _ => &[],
        };
        let nul = (self.is_env() && text.contains('\0'), "NUL");
        let mut reasons = reasons.iter().chain([&nul]);
        reasons.find_map(|(applies, reason)| applies.then_some(*reason))
    }
}

fn is_name(key: &str) -> bool {
    !key.starts_with(|c: char| c.is_ascii_digit())
        && !key.is_empty()
        && key.chars().all(|c| c.is_ascii_alphanumeric() || c == '_')
}

/// The keys and indexes on the way to the innermost value.
fn depth(value: &Value) -> usize {
    let below = |member: &Value| 1 + depth(member);
    match value {
        Value::List(items) => items.iter().map(below).max().unwrap_or(0),
        Value::Object(members) => members.values().map(below).max().unwrap_or(0),
        _ => 0,
    }
}

/// Whether the value or one in it fulfils the predicate.
fn has(value: &Value, predicate: &dyn Fn(&Value) -> bool) -> bool {
    let below = match value {
        Value::List(items) => items.iter().any(|item| has(item, predicate)),
        Value::Object(members) => members.values().any(|member| has(member, predicate)),
        _ => false,
    };
    below || predicate(value)
}

/// Whether the value is a list of tables and others with an empty key in it or before it.
fn is_lost_by_burntsushi(value: &Value) -> bool {
    let is_table = |value: &Value| matches!(value, Value::Object(_));
    let is_mixed =
        |value: &Value| matches!(value, Value::List(items) if !items.iter().all(is_table));
    let has_empty_key = |value: &Value| matches!(value, Value::Object(m) if m.contains_key(""));
    let below_empty_key = match value {
        Value::Object(members) => members.get(""),
        _ => None,
    };
    is_mixed(value) && has(value, &has_empty_key)
        || below_empty_key.is_some_and(|list| is_mixed(list) && has(list, &is_table))
}
