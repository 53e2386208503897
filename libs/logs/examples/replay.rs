//! Judges a recorded log as the operator would, and prints the first stop or the last finding.
//!
//!     replay OLD.log NEW.log START END [FILE…]
//!
//! The logs are those of `kubectl logs --timestamps`. START is when the new pod got its files or
//! became ready, and END the end of its bake time. FILE is a path of the config in a pod that
//! reloads.

use std::{collections::BTreeSet, env, error::Error, fs};

use jiff::{SignedDuration, Timestamp};
use quorate_logs::{Comparison, Finding, INTERVAL, Ignored, Log, WINDOW};

#[path = "../tests/it/kubelet.rs"]
mod kubelet;

/// The operator's warm-up in a default bake time, in seconds.
const WARM_UP: i64 = 20;

fn main() -> Result<(), Box<dyn Error>> {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let [old, new, start, end, files @ ..] = arguments.as_slice() else {
        return Err("usage: replay OLD.log NEW.log START END [FILE…]".into());
    };
    let (old_text, new_text) = (fs::read(old)?, fs::read(new)?);
    let (start, end): (Timestamp, Timestamp) = (start.parse()?, end.parse()?);
    let (reloads, earlier) = (!files.is_empty(), start - SignedDuration::from_secs(WINDOW));
    let mut old = Log::since(earlier);
    let mut past = Log::between(earlier, start);
    let mut new = Log::since_switch(start, files.iter().cloned().collect());
    let mut now = start;
    loop {
        now = end.min(now + SignedDuration::from_secs(INTERVAL));
        for (log, text) in [
            (&mut old, &old_text),
            (&mut past, &new_text),
            (&mut new, &new_text),
        ] {
            kubelet::read(log, text, (now, now), &Ignored::default());
        }
        let comparison = Comparison {
            log: &new,
            warm_at: start.as_second() + if reloads { 0 } else { WARM_UP },
            old: vec![&old],
            past: reloads.then_some(&past),
            trusts_past: false,
            usual_lines: &BTreeSet::new(),
            usual_failures: None,
        };
        let seconds = now.duration_since(start).as_secs();
        match comparison.finding() {
            Finding::Harm(harm, _) => println!("stopped after {seconds} s: {harm}"),
            finding if now == end => println!("passed: {finding:?}"),
            _ => continue,
        }
        return Ok(());
    }
}
