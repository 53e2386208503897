//! What a reader gets from a file: values with their types, and keys in their order.

use std::{
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Command, Stdio},
    sync::LazyLock,
};

use quorate_resolve::Value;
use serde::Deserialize;
use toml::value::{Datetime, Offset};

use super::targets::{Reader, Target};

/// A value as a reader's program prints it.
#[derive(Clone, Debug, PartialEq, Deserialize)]
pub enum Read {
    #[serde(rename = "null")]
    Null(bool),
    #[serde(rename = "b")]
    Bool(bool),
    #[serde(rename = "i")]
    Integer(String),
    #[serde(rename = "f")]
    Float(String),
    /// A number of a reader that has one type for all numbers.
    #[serde(rename = "n")]
    Number(String),
    #[serde(rename = "s")]
    Text(String),
    #[serde(rename = "date")]
    Date(String),
    #[serde(rename = "list")]
    List(Vec<Read>),
    /// Members in their order. Some readers have keys that are no strings.
    #[serde(rename = "map")]
    Map(Vec<(Read, Read)>),
    /// A value of any other type.
    #[serde(rename = "other")]
    Other(String),
    #[serde(rename = "error")]
    Error(String),
}

/// How well a value matches the expected one.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Match {
    /// The values are the same.
    Exact,
    /// A number or a time is as near as the reader's type allows.
    Rounded,
    /// The values differ.
    Different,
}

impl Read {
    /// What the readers of a target must get for a value.
    pub fn expected(value: &Value, target: &Target) -> Self {
        if target.is_flat() {
            let entries = target.entries(value).into_iter();
            return Self::Map(
                entries
                    .map(|(key, text)| (Self::Text(key), Self::Text(text)))
                    .collect(),
            );
        }
        match value {
            Value::Null => Self::Null(true),
            Value::Bool(value) => Self::Bool(*value),
            Value::Number(number) if number.is_f64() => Self::Float(number.to_string()),
            Value::Number(number) => Self::Integer(number.to_string()),
            Value::String(text) => Self::Text(text.clone()),
            Value::DateTime(date) if target.has_dates() => Self::Date(date.to_string()),
            Value::DateTime(date) => Self::Text(date.to_string()),
            Value::List(items) => Self::List(
                items
                    .iter()
                    .map(|item| Self::expected(item, target))
                    .collect(),
            ),
            Value::Object(members) => Self::Map(
                target
                    .members(members)
                    .map(|(key, member)| (Self::Text(key.clone()), Self::expected(member, target)))
                    .collect(),
            ),
        }
    }

    /// Compares the value with what a reader got.
    pub fn compare(&self, read: &Self, ordered: bool) -> Match {
        let exact = |same: bool| if same { Match::Exact } else { Match::Different };
        match (self, read) {
            (Self::Float(expected), Self::Float(read) | Self::Number(read)) => {
                exact(double(expected) == double(read))
            }
            (Self::Integer(expected), Self::Number(read)) if expected != read => {
                exact(double(expected) == double(read)).max(Match::Rounded)
            }
            (Self::Integer(expected), Self::Number(read)) => exact(expected == read),
            (Self::Date(expected), Self::Date(read)) => compare_dates(expected, read),
            (Self::List(expected), Self::List(read)) if expected.len() == read.len() => expected
                .iter()
                .zip(read)
                .map(|(expected, read)| expected.compare(read, ordered))
                .max()
                .unwrap_or(Match::Exact),
            (Self::Map(expected), Self::Map(read)) if expected.len() == read.len() => {
                compare_members(expected, read, ordered)
            }
            _ => exact(self == read),
        }
    }
}

/// The bits of a double, so that -0.0 is not 0.0.
fn double(text: &str) -> Option<u64> {
    text.parse().map(f64::to_bits).ok()
}

fn compare_members(expected: &[(Read, Read)], read: &[(Read, Read)], ordered: bool) -> Match {
    // JavaScript's objects have keys that are indexes before all others.
    let is_index = |(key, _): &(Read, Read)| matches!(key, Read::Text(key) if key.parse::<u32>().is_ok_and(|n| n.to_string() == *key));
    let ordered = ordered && !expected.iter().any(is_index);
    let matches = expected.iter().enumerate().map(|(index, (key, member))| {
        let found = if ordered {
            read.get(index).filter(|(other, _)| other == key)
        } else {
            read.iter().find(|(other, _)| other == key)
        };
        found.map_or(Match::Different, |(_, read)| member.compare(read, ordered))
    });
    matches.max().unwrap_or(Match::Exact)
}

fn compare_dates(expected: &str, read: &str) -> Match {
    let parts = |text: &str| {
        let date: Datetime = text.parse().ok()?;
        let time = date
            .time
            .map(|time| (time.hour, time.minute, time.second.unwrap_or(0)));
        let nanosecond = date.time.and_then(|time| time.nanosecond).unwrap_or(0);
        let offset = date.offset.map(|offset| match offset {
            Offset::Z => 0,
            Offset::Custom { minutes } => minutes,
        });
        Some(((date.date, time, offset), nanosecond))
    };
    match (parts(expected), parts(read)) {
        (Some(expected), Some(read)) if expected == read => Match::Exact,
        // Python has microseconds, JavaScript milliseconds.
        (Some((expected, exact)), Some((read, rounded)))
            if expected == read && exact / 1_000_000 == rounded / 1_000_000 =>
        {
            Match::Rounded
        }
        _ => Match::Different,
    }
}

impl Reader {
    /// Reads files with one process. `folder` is for the list of files.
    pub fn read(&self, files: &[PathBuf], folder: &Path) -> Vec<Read> {
        let Self { language, name, .. } = self;
        let list = folder.join(format!("{name}.list"));
        let paths: String = files
            .iter()
            .map(|path| format!("{}\n", path.display()))
            .collect();
        fs::write(&list, paths).unwrap();
        let output = Command::new(PROGRAMS.join("read.sh"))
            .args([language, name])
            .stdin(File::open(&list).unwrap())
            .stderr(Stdio::inherit())
            .output()
            .unwrap();
        let lines = String::from_utf8(output.stdout).unwrap();
        let read: Vec<Read> = lines
            .split_terminator('\n')
            .map(|line| {
                serde_json::from_str(line).unwrap_or_else(|e| panic!("{name}: {e}: {line}"))
            })
            .collect();
        assert_eq!(read.len(), files.len(), "{name}: {}", output.status);
        read
    }
}

/// The folder with the readers' programs, which are built once per machine.
pub static PROGRAMS: LazyLock<PathBuf> = LazyLock::new(|| {
    let script = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../tests/interop/readers/build.sh");
    let output = Command::new(script)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    assert!(
        output.status.success(),
        "tests/interop/readers/build.sh cannot install the readers; its output says why"
    );
    PathBuf::from(String::from_utf8(output.stdout).unwrap().trim_end())
});
