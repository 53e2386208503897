//! Refuses texts that would take far more memory than their size, for programs that parse them
//! with other libraries. Nothing is expanded here, and no error quotes the text.

use std::collections::HashMap;

use granit_parser::Event;

use crate::{
    limits::{MAX_DOCUMENT_WEIGHT, MAX_TOTAL_WEIGHT},
    weight::NODE_WEIGHT,
    yaml,
};

/// The most values of a text of this size. Kubernetes objects have far fewer.
const fn max_values(bytes: usize) -> usize {
    MAX_TOTAL_WEIGHT / NODE_WEIGHT + bytes / 6
}

fn too_dense(bytes: usize) -> String {
    let limit = max_values(bytes);
    format!("it has more than {limit} values, which is the limit for its size")
}

/// Checks the number of values in JSON.
///
/// # Errors
/// Says which limit is exceeded.
pub fn check_json(bytes: &[u8]) -> Result<(), String> {
    let values = bytes.iter().filter(|byte| b",[{".contains(byte)).count();
    if values > max_values(bytes.len()) {
        return Err(too_dense(bytes.len()));
    }
    Ok(())
}

/// Checks syntax, depth and the number of values in YAML, and what its aliases add.
///
/// # Errors
/// Says which limit is exceeded, or which line is malformed.
pub fn check_yaml(bytes: &[u8]) -> Result<(), String> {
    let invalid = |line: usize| format!("line {line} is not valid YAML, or is nested too deep");
    let text = crate::parse::text(bytes).map_err(|error| invalid(error.position.line))?;
    let max_added = MAX_TOTAL_WEIGHT.min(MAX_DOCUMENT_WEIGHT + NODE_WEIGHT * text.len());
    let (mut values, mut weight, mut added) = (0, 0, 0);
    // The weight of each anchor, and the anchor and the weight before each open collection.
    let (mut anchors, mut open) = (HashMap::new(), Vec::new());
    for event in yaml::parser(text) {
        let (event, span) = event.map_err(|error| invalid(error.marker().line()))?;
        let (anchor, before) = match event {
            Event::Scalar {
                value, anchor_id, ..
            } => {
                let before = weight;
                weight += NODE_WEIGHT + value.len();
                (anchor_id, before)
            }
            Event::SequenceStart { anchor_id, .. } | Event::MappingStart { anchor_id, .. } => {
                open.push((anchor_id, weight));
                weight += NODE_WEIGHT;
                continue;
            }
            Event::SequenceEnd { .. } | Event::MappingEnd { .. } => open.pop().unwrap_or_default(),
            Event::Alias { anchor_id, .. } => {
                // An unfinished anchor contains its own alias.
                let own = anchors.get(&anchor_id).copied().unwrap_or(max_added + 1);
                (weight, added) = (weight + own, added + own);
                (0, weight)
            }
            _ => continue,
        };
        if anchor != 0 {
            anchors.insert(anchor, weight - before);
        }
        values += 1;
        if values > max_values(text.len()) {
            return Err(too_dense(text.len()));
        }
        if added > max_added {
            let (line, mib) = (span.start.line(), max_added >> 20);
            return Err(format!(
                "it is too large: up to line {line}, its aliases add more than {mib} MiB"
            ));
        }
    }
    Ok(())
}
