//! Answers the requests of a log from a text, as kubelet does.

use jiff::Timestamp;
use quorate_logs::{Ignored, Log};

/// Has the log read what was written until the first time, which is the node's. The second time is
/// the reader's.
pub fn read(log: &mut Log, text: &[u8], (written, now): (Timestamp, Timestamp), ignored: &Ignored) {
    let Some(request) = log.request() else {
        return;
    };
    let time_of = |line: &[u8]| {
        let first = line.split(|byte| *byte == b' ').next()?;
        str::from_utf8(first).ok()?.parse::<Timestamp>().ok()
    };
    let all = text.split_inclusive(|byte| *byte == b'\n');
    let lines: Vec<_> = all.filter(|line| time_of(line) <= Some(written)).collect();
    let tail = request.tail_lines.map_or(usize::MAX, |most| most as usize);
    let tail = lines[lines.len().saturating_sub(tail)..].iter().copied();
    let wanted = tail.filter(|line| time_of(line).is_none_or(|at| at >= request.since_time));
    let bytes = wanted.flatten().copied();
    let answer: Vec<_> = bytes.take(request.limit_bytes as usize).collect();
    log.add(&answer, now, ignored);
}
