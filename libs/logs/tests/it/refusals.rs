use quorate_logs::{Finding, Ignored, Log, Sign};

use crate::{
    kubelet,
    trial::{AFTER, ALWAYS, FILE, Lines, Trial, at, lines, trial},
};

fn refusal() -> String {
    format!("[ERROR] reload failed: {FILE}:3: invalid number")
}

fn is_refusal(trial: &Trial) -> bool {
    matches!(trial.sign(), Some(Sign::Refusal { .. }))
}

#[test]
fn a_line_that_names_a_file_stops_a_change() {
    for line in [
        refusal(),
        format!("nginx: [warn] unknown parameter in {FILE}."),
        format!(r#"{{"level":"error","msg":"unable to load","config_file":"{FILE}"}}"#),
        format!("\x1b[31mERR\x1b[0m cannot parse file://{FILE}"),
        format!(
            r#"10:00:00 GMT [7] LOG:  configuration file "{FILE}" contains errors; no changes"#
        ),
        "cannot read /etc/quorate/web/..data/app.conf".to_owned(),
        format!("ERROR reload\nTraceback (most recent call last):\n  in \"{FILE}\", line 3"),
    ] {
        let (finding, second) = trial(lines().once(0.01, &line), lines()).alone().run();
        let Finding::Harm(harm, quotes) = finding else {
            panic!("{line}: {finding:?}");
        };
        assert!(harm.to_string().contains(FILE) && !quotes.0.is_empty());
        assert_eq!(second, 1);
    }
}

#[test]
fn other_lines_with_a_path_stop_nothing() {
    for line in [
        format!("[INFO] loaded {FILE} without errors"),
        format!("[DEBUG] cannot parse {FILE} as JSON, so it is read as YAML"),
        format!("[ERROR] cannot open /usr/share/html{FILE}"),
        format!("[ERROR] cannot open {FILE}.bak"),
        "[ERROR] cannot open /etc/quorate/web/cache".to_owned(),
        format!(r#"[error] open() failed, request: "GET {FILE} HTTP/1.1", host: "a""#),
        format!(r#"{{"level":"error","msg":"EOF","request":{{"uri":"{FILE}"}}}}"#),
    ] {
        assert_eq!(
            trial(lines().once(0.5, &line), lines()).sign(),
            None,
            "{line}"
        );
    }
}

#[test]
fn a_refusal_comes_soon_after_the_switch() {
    let logged_at = |second| trial(lines().once(second, &refusal()), lines());
    assert!(is_refusal(&logged_at(31.0)));
    assert!(!is_refusal(&logged_at(50.0)) && !is_refusal(&logged_at(-0.1)));
    assert!(!is_refusal(&logged_at(0.5).started()));
}

#[test]
fn a_busy_log_does_not_bury_a_refusal() {
    let busy = lines().every(0.0005, 0.1..3.0, "INFO request #");
    assert!(is_refusal(&trial(busy.once(0.01, &refusal()), lines())));
}

#[test]
fn lines_that_are_only_written_at_the_same_time_are_not_quoted() {
    let refusal = format!("1799426284: Error found at {FILE}:4.");
    let flushed = format!("1799426284: Error: unknown key\n{refusal}\n1799426285: New connection");
    let Finding::Harm(_, quotes) = trial(lines().once(0.5, &flushed), lines()).run().0 else {
        panic!("the change has passed");
    };
    assert_eq!(quotes.0.trim_end(), refusal);
}

#[test]
fn a_second_refusal_stops_a_change_too() {
    let twice = lines().once(-20.0, &refusal()).once(0.5, &refusal());
    assert!(is_refusal(&trial(twice, lines())));
}

#[test]
fn a_line_that_old_pods_keep_logging_is_no_refusal() {
    let periodic = |time| lines().every(10.0, time, &refusal());
    assert!(!is_refusal(&trial(periodic(AFTER), periodic(ALWAYS))));
}

/// The digests of the lines that the files of a rollback at second 0 give.
fn given_by_old_files(lines: &Lines) -> Vec<String> {
    let mut log = Log::since_switch(at(-15.0), [FILE.to_owned()].into());
    let mut given = Vec::new();
    for now in (1..60).step_by(5).map(|second| at(second.into())) {
        kubelet::read(&mut log, &lines.bytes(0), (now, now), &Ignored::default());
        given.extend(log.lines_of_load(at(0.0)).cloned());
    }
    given.dedup();
    given
}

#[test]
fn a_line_of_each_load_is_learned_and_ignored() {
    let warning = format!("[warn] the directive is deprecated in {FILE}:#");
    let usual_lines = given_by_old_files(&lines().every(3.01, -3.0..1.0, &warning));
    let knowing = |lines: Lines| Trial {
        usual_lines: usual_lines.iter().cloned().collect(),
        ..trial(lines, Lines::default())
    };
    let warned = || lines().once(0.5, &warning.replace('#', "12"));
    assert!(is_refusal(&trial(warned(), lines())));
    assert!(!is_refusal(&knowing(warned())));
    assert!(is_refusal(&knowing(warned().once(0.6, &refusal()))));
}

#[test]
fn a_line_is_learned_after_a_very_fast_rollback() {
    let loads = |second| lines().once(-0.3, &refusal()).once(second, &refusal());
    assert_eq!(given_by_old_files(&loads(0.1)).len(), 1);
    assert!(given_by_old_files(&loads(-0.1)).is_empty());
}

#[test]
fn a_late_complaint_is_not_learned() {
    let once = lines().once(-3.0, &refusal());
    assert!(given_by_old_files(&once).is_empty());
    for end in [0.5, 28.0] {
        let repeated = lines().every(1.0, -2.9..end, &refusal());
        assert!(given_by_old_files(&repeated).is_empty(), "{end}");
    }
    let endless = lines().every(7.0, -3.0..60.0, &refusal());
    assert_eq!(given_by_old_files(&endless).len(), 1);
}
