//! Reads the API server's audit log, which alone tells the operator's deletions from the
//! controllers'.

use std::{
    collections::HashMap,
    fs::File,
    io::{BufRead, BufReader},
    path::Path,
};

use anyhow::Result;
use serde_json::Value;

use crate::{
    history::{Ending, Means},
    time,
};

const OPERATOR: &str = "system:serviceaccount:quorate-system:quorate-operator";

/// How the annotation of a request begins that has passed without a webhook's answer.
const FAILED_OPEN: &str = "failed-open.mutation.webhook";

/// What the log says about one namespace.
#[derive(Clone, Default)]
pub struct Record {
    pub endings: Vec<Ending>,
    pub has_missed_webhook: bool,
}

pub struct Audit {
    log: BufReader<File>,
    /// The beginning of a line that the API server is still writing.
    line: Vec<u8>,
    records: HashMap<String, Record>,
}

impl Audit {
    pub fn open(log: &Path) -> Result<Self> {
        Ok(Self {
            log: BufReader::new(File::open(log)?),
            line: Vec::new(),
            records: HashMap::new(),
        })
    }

    pub fn record_of(&mut self, namespace: &str) -> Result<Record> {
        while self.log.read_until(b'\n', &mut self.line)? > 0 && self.line.ends_with(b"\n") {
            // The API server's other output is in the same file.
            if let Ok(request) = serde_json::from_slice(&std::mem::take(&mut self.line)) {
                self.add(&request);
            }
        }
        Ok(self.records.get(namespace).cloned().unwrap_or_default())
    }

    fn add(&mut self, request: &Value) {
        let has_succeeded = matches!(request["responseStatus"]["code"].as_u64(), Some(200..300));
        let namespace = request["objectRef"]["namespace"].as_str();
        let Some(namespace) = namespace.filter(|_| has_succeeded) else {
            return;
        };
        let record = self.records.entry(namespace.to_owned()).or_default();
        let mut annotations = request["annotations"].as_object().into_iter().flatten();
        record.has_missed_webhook |= annotations.any(|(key, _)| key.starts_with(FAILED_OPEN));
        record.endings.extend(ending_by_operator(request));
    }
}

fn ending_by_operator(request: &Value) -> Option<Ending> {
    if request["impersonatedUser"]["username"] != OPERATOR {
        return None;
    }
    let object = &request["objectRef"];
    let means = match (request["verb"].as_str()?, object["subresource"].as_str()) {
        ("delete", None) => Means::Deletion,
        ("create", Some("eviction")) => Means::Eviction,
        _ => return None,
    };
    Some(Ending {
        at: time::parse(request["requestReceivedTimestamp"].as_str()?)?,
        pod: object["name"].as_str()?.to_owned(),
        means,
    })
}
