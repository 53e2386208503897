//! Logs of any bytes and size.

use std::collections::BTreeSet;

use proptest::{collection::vec, prelude::*, sample::select};
use quorate_logs::{Comparison, Finding, Ignored, Log};

use crate::trial::{FILE, at};

/// Parts of real lines, so that random ones reach each rule.
#[rustfmt::skip]
const PARTS: [&str; 16] = [
    "ERROR ", "[warn] ", "level=", "failed ", "job ", FILE, "\"GET / HTTP/1.1\" 502 ", "{\"level\":50}",
    "{\"a\":", "Traceback (", "\x1b[31m", "ä€𝄞", " ", "\r", "\n", "\0",
];

const TIMES: [&str; 4] = [
    "-009999-01-02T01:59:59Z",
    "9999-12-30T22:00:00Z",
    "1970-01-01T00:00:00Z",
    "",
];

/// The answer to one read, whose lines may repeat until they exceed every limit.
fn answer(second: u8) -> impl Strategy<Value = Vec<u8>> {
    let part = prop_oneof![
        8 => select(&PARTS[..]).prop_map(|part| part.as_bytes().to_vec()),
        2 => vec(any::<u8>(), 0..20),
        1 => (select(&PARTS[..]), 0..2000_usize).prop_map(|(part, times)| part.repeat(times).into_bytes()),
    ];
    let time = prop_oneof![
        40 => (-5.0..0.0).prop_map(move |ago: f64| at(f64::from(second) + ago).to_string()),
        1 => select(&TIMES[..]).prop_map(str::to_owned),
    ];
    let line = (time, vec(part, 0..6))
        .prop_map(|(time, parts)| [time.as_bytes(), b" ", &parts.concat(), b"\n"].concat());
    let times = prop_oneof![20 => Just(1), 1 => 0..200_usize];
    (vec(line, 0..30), times).prop_map(|(lines, times)| lines.concat().repeat(times))
}

fn answers() -> impl Strategy<Value = Vec<Vec<u8>>> {
    (1..=8).map(|read| answer(5 * read)).collect::<Vec<_>>()
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(24))]

    #[test]
    fn any_log_is_judged_and_none_is_worse_than_itself(answers in answers()) {
        let (mut twin, mut silent) = (Log::since(at(0.0)), Log::since(at(0.0)));
        let mut plain = Log::since(at(0.0));
        let mut reloading = Log::since_switch(at(0.0), [FILE.to_owned()].into());
        for (read, answer) in (1..).zip(&answers) {
            let now = at(5.0 * f64::from(read));
            for log in [&mut twin, &mut plain, &mut reloading] {
                log.add(answer, now, &Ignored::default());
            }
            silent.add(b"", now, &Ignored::default());
            let finding = |log, old| {
                let comparison = Comparison {
                    log,
                    warm_at: 0,
                    old: vec![old],
                    past: None,
                    trusts_past: false,
usual_lines: &BTreeSet::new(),
                    usual_failures: None,
                };
                comparison.finding()
            };
            prop_assert!(!matches!(finding(&plain, &twin), Finding::Harm(..) | Finding::Noisy));
            if let Finding::Harm(harm, quotes) = finding(&reloading, &silent) {
                prop_assert!(harm.to_string().len() < 150 && quotes.0.len() < 32 << 10);
            }
        }
        // What is kept does not grow with the log.
        let kept = format!("{reloading:?}").len();
        prop_assert!(kept < 64 << 10, "{kept}");
    }
}
