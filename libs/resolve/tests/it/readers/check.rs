//! Writes values to files in every format, and compares what readers get.

use std::{
    collections::BTreeMap,
    fmt::Write,
    fs,
    path::{Path, PathBuf},
    thread,
};

use quorate_resolve::{Problem, Problems, Value};
use serde_json::json;

use super::{
    read::{Match, Read},
    targets::{Reader, TARGETS, Target},
};
use crate::support::TestSources;

/// A value, with the document that gives it.
#[derive(Clone, Debug)]
pub struct Case {
    /// The column of the table.
    pub group: &'static str,
    pub name: String,
    /// The key of the document, whose extension is its syntax.
    pub key: &'static str,
    pub document: String,
    pub value: Value,
}

impl Case {
    /// A value that a JSON document gives.
    pub fn new(group: &'static str, name: impl Into<String>, value: Value) -> Self {
        Self {
            group,
            name: name.into(),
            key: "value.json",
            document: json_text(&value),
            value,
        }
    }

    /// Writes the value to a file, and returns its bytes.
    pub fn write(&self, target: &Target) -> Result<Vec<u8>, Problems> {
        // Only below a key, a document may be something else than an object.
        let (at, from) = match self.value {
            Value::Object(_) => ("", ""),
            _ => ("at: /at, ", "from: /at, "),
        };
        let spec = format!(
            "{{layers: [{{name: base, {at}configMapRef: {{name: source, key: {}}}}}], \
             files: [{{path: file, {from}{}}}]}}",
            self.key, target.file
        );
        let sources = TestSources::default().map("source", &[(self.key, self.document.as_bytes())]);
        let bundle = sources.resolve(&spec)?;
        Ok(bundle.files["file"].bytes.clone())
    }
}

/// JSON with the keys in their order.
fn json_text(value: &Value) -> String {
    match value {
        Value::Object(members) => {
            let members: Vec<_> = members
                .iter()
                .map(|(key, member)| format!("{}:{}", json!(key), json_text(member)))
                .collect();
            format!("{{{}}}", members.join(","))
        }
        Value::List(items) => {
            let items: Vec<_> = items.iter().map(json_text).collect();
            format!("[{}]", items.join(","))
        }
        scalar => scalar.to_json().to_string(),
    }
}

/// The numbers of right and of written values, by group.
type Counts = BTreeMap<&'static str, (usize, usize)>;

/// The results of all formats and readers.
#[derive(Default)]
struct Report {
    groups: Vec<&'static str>,
    /// Each reader with its counts.
    rows: Vec<(String, Counts)>,
    /// The number of refused values by format and reason.
    refused: BTreeMap<(String, &'static str), usize>,
    /// The values that a reader rounds, by value.
    rounded: BTreeMap<String, Vec<&'static str>>,
    wrong: Vec<String>,
}

/// Writes each case in each format. Each file must be read as it was meant by all readers, or have
/// been refused for a reason that the targets list.
pub fn check(folder: &Path, cases: &[Case]) {
    let mut report = Report::default();
    for case in cases {
        if !report.groups.contains(&case.group) {
            report.groups.push(case.group);
        }
    }
    for target in TARGETS {
        let folder = folder.join(format!("{:?}", target.kind));
        fs::create_dir_all(&folder).unwrap();
        let written = report.write(target, &folder, cases);
        report.read(target, &folder, &written);
    }
    println!("{}", report.table());
    let shown: Vec<_> = report.wrong.iter().take(40).map(String::as_str).collect();
    assert!(
        shown.is_empty(),
        "{} results are wrong:\n{}",
        report.wrong.len(),
        shown.join("\n")
    );
}

impl Report {
    fn write<'c>(
        &mut self,
        target: &Target,
        folder: &Path,
        cases: &'c [Case],
    ) -> Vec<(&'c Case, PathBuf)> {
        let mut written = Vec::new();
        for (index, case) in cases.iter().enumerate() {
            let label = format!("{:?}, {} {:.60}", target.kind, case.group, case.name);
            match (case.write(target), target.refusal(&case.value)) {
                (Ok(bytes), None) => {
                    let path = folder.join(index.to_string());
                    fs::write(&path, bytes).unwrap();
                    written.push((case, path));
                }
                (Err(problems), Some(reason)) => {
                    *self
                        .refused
                        .entry((format!("{:?}", target.kind), reason))
                        .or_default() += 1;
                    let format =
                        |problem: &Problem| problem.reason.to_lowercase().contains(target.word);
                    if !problems.0.iter().all(|p| p.pointer.is_some() && format(p)) {
                        self.wrong
                            .push(format!("{label}: no pointer or format in: {problems}"));
                    }
                }
                (Ok(_), Some(reason)) => {
                    self.wrong
                        .push(format!("{label}: written in spite of {reason}"));
                }
                (Err(problems), None) => self.wrong.push(format!("{label}: refused: {problems}")),
            }
        }
        written
    }

    fn read(&mut self, target: &Target, folder: &Path, written: &[(&Case, PathBuf)]) {
        let paths: Vec<_> = written.iter().map(|(_, path)| path.clone()).collect();
        let results: Vec<Vec<Read>> = thread::scope(|scope| {
            let running: Vec<_> = target
                .readers
                .iter()
                .map(|reader| scope.spawn(|| reader.read(&paths, folder)))
                .collect();
            running
                .into_iter()
                .map(|thread| thread.join().unwrap())
                .collect()
        });
        for (reader, results) in target.readers.iter().zip(results) {
            self.compare(target, reader, written.iter().zip(&results));
        }
    }

    fn compare<'r>(
        &mut self,
        target: &Target,
        reader: &'static Reader,
        results: impl Iterator<Item = (&'r (&'r Case, PathBuf), &'r Read)>,
    ) {
        let mut row: BTreeMap<_, (usize, usize)> = BTreeMap::new();
        for ((case, path), read) in results {
            if matches!(read, Read::Error(_)) && target.is_reported(reader, &case.value) {
                continue;
            }
            let (right, all) = row.entry(case.group).or_default();
            *all += 1;
            let expected = Read::expected(&case.value, target);
            match expected.compare(read, reader.ordered) {
                Match::Different => {
                    self.wrong.push(format!(
                        "{} reads {} {:.60} as {:.300}\n  instead of {:.300}\n  in {}",
                        reader.name,
                        case.group,
                        case.name,
                        format!("{read:?}"),
                        format!("{expected:?}"),
                        path.display()
                    ));
                    continue;
                }
                Match::Rounded => self
                    .rounded
                    .entry(case.name.clone())
                    .or_default()
                    .push(reader.name),
                Match::Exact => {}
            }
            *right += 1;
        }
        self.rows
            .push((format!("{:?} {}", target.kind, reader.name), row));
    }

    fn table(&self) -> String {
        let mut text = format!("{:<30}", "Values read right, of");
        for group in &self.groups {
            let _ = write!(text, "{group:>12}");
        }
        for (reader, row) in &self.rows {
            let _ = write!(text, "\n{reader:<30}");
            for group in &self.groups {
                let (right, all) = row.get(group).copied().unwrap_or_default();
                let _ = write!(text, "{:>12}", format!("{right}/{all}"));
            }
        }
        text.push_str("\n\nRefused");
        for ((format, reason), count) in &self.refused {
            let _ = write!(text, "\n{count:>6}  {format}: {reason}");
        }
        text.push_str("\n\nRounded, as the reader has no type that holds the value");
        for (value, readers) in &self.rounded {
            let _ = write!(text, "\n  {value:.60}: {}", readers.join(", "));
        }
        text + "\n"
    }
}
