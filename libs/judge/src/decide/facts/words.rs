//! Parts of messages. They are for people, and no decision reads them.

use crate::observed::ReplicaReport;

/// Formats a duration for people. It is coarse, so that a message does not change every second.
#[must_use]
pub fn rough_duration(seconds: u64) -> String {
    match seconds {
        0..=10 => format!("{seconds} s"),
        11..=120 => format!("{} s", seconds.div_ceil(10) * 10),
        121..=7200 => format!("{} min", seconds.div_ceil(60)),
        _ => format!("{} h", seconds.div_ceil(3600)),
    }
}

/// Lists at most three names, and the number of others.
#[must_use]
pub fn name_list<'a>(names: impl Iterator<Item = &'a str>) -> String {
    let names: Vec<&str> = names.collect();
    match names.len() {
        0..=3 => names.join(", "),
        more => format!(
            "{} and {} more",
            names.get(..3).unwrap_or_default().join(", "),
            more - 3
        ),
    }
}

/// Lists the reasons of at most three pods, and the number of others. Pods with the same reason
/// share it.
#[must_use]
pub fn rejection_reasons<'a>(rejections: impl Iterator<Item = &'a ReplicaReport>) -> String {
    let rejections: Vec<&ReplicaReport> = rejections.collect();
    let first = rejections.get(..3).unwrap_or(&rejections);
    // A message may name the log of its own pod.
    let nameless = |report: &ReplicaReport| {
        Some(
            report
                .message
                .as_ref()?
                .replace(&format!(" {} ", report.pod), ""),
        )
    };
    let reasons = first
        .chunk_by(|one, next| one.message == next.message || nameless(one) == nameless(next))
        .map(|alike| {
            let reason = alike.iter().find_map(|report| report.message.as_deref());
            let pods = name_list(alike.iter().map(|report| report.pod.as_str()));
            format!("{pods}: {}", reason.unwrap_or("no reason given"))
        });
    let reasons = reasons.collect::<Vec<_>>().join("; ");
    if rejections.len() > 3 {
        format!("{reasons}; and {} more", rejections.len() - 3)
    } else {
        reasons
    }
}
