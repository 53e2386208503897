//! Finds the level of a line, and the status of the request that it reports.

use std::{borrow::Cow, sync::LazyLock};

use regex::{Regex, regex};
use serde_json::Value;

/// How grave a line is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Level {
    Debug,
    Info,
    Warning,
    Error,
}

/// The names of each level.
#[rustfmt::skip]
const NAMES: [(Level, &[&str]); 4] = [
    (Level::Error, &["emergency", "emerg", "alert", "critical", "crit", "fatal", "ftl", "panic",
        "severe", "error", "erro", "eror", "err", "fail"]),
    (Level::Warning, &["warning", "warn", "wrn"]),
    (Level::Info, &["notice", "information", "info", "inf", "log", "detail", "statement", "hint"]),
    (Level::Debug, &["debug", "dbug", "dbg", "trace", "trce", "trc", "fine"]),
];

/// The formats that put a level before the message. The group is the level, `NAME` stands for any
/// of its names, and `UPPER` for one in capitals. The format that matches first in the line counts.
#[rustfmt::skip]
const LEVEL_FORMATS: [&str; 9] = [
    r#"\b(?:level|lvl|severity)="?(NAME)\b"#,         // logfmt
    r"[\[<] *(?:[\w-]*:)?(NAME)\d? *[\]>]",           // nginx, Apache, HAProxy, Envoy, Fluent Bit
    r"\b(UPPER)\b",                                   // Java, Python, Ruby, PostgreSQL, zerolog
    r"(?:^|[\]:] )(NAME):",                           // Unbound, Postfix, .NET, winston
    r"\t(NAME)\t",                                    // zap
    r"\b(?:daemon|user|mail|local\d)\.(NAME)\b",      // syslog
    r"^([IWEF])\d{4} \d\d:",                          // klog, glog
    r"^[!-~]+ ([DIWE])! ",                            // Telegraf
    r"^\d+:[CMSX] \d\d \w{3} [\d:. ]+ ([.*-]) ",      // Redis, whose `#` is for errors and warnings
];

/// The formats of access logs. The group is the status.
#[rustfmt::skip]
const ACCESS_FORMATS: [&str; 7] = [
    r#"HTTP/[\d.]+(?:\\?"|,)? ([1-5]\d\d)\b"#,        // the common log format, Envoy, uWSGI
    r"(?:-?\d+/){4}\+?\d+ ([1-5]\d\d) ",              // HAProxy
    r"\b[A-Z]{3,7} /[!-~]* ([1-5]\d\d)\b",            // morgan, PHP-FPM
    r"\bstatus(?:_code|Code)?=([1-5]\d\d)\b",         // logfmt
    r"^\[GIN\] [\d/: -]*\| *([1-5]\d\d) *\|",         // Gin
    r"\bCompleted ([1-5]\d\d) ",                      // Rails
    r" (?:TCP|NONE)\w*/([1-5]\d\d) ",                 // Squid
];

/// Where a line of JSON has its level, its status, and the parts of its message.
#[rustfmt::skip]
const LEVEL_FIELDS: [&[&str]; 12] = [
    &["level_name"], &["levelname"], &["level"], &["severity"], &["log.level"], &["log", "level"],
    &["lvl"], &["loglevel"], &["LogLevel"], &["@level"], &["@l"], &["s"],
];
#[rustfmt::skip]
const STATUS_FIELDS: [&[&str]; 10] = [
    &["status"], &["status_code"], &["statusCode"], &["res", "statusCode"], &["response", "status"],
    &["response_code"], &["DownstreamStatus"], &["http", "status_code"], &["httpRequest", "status"],
    &["http", "response", "status_code"],
];
#[rustfmt::skip]
const MESSAGE_FIELDS: [&[&str]; 11] = [
    &["msg"], &["message"], &["Message"], &["@message"], &["@m"], &["event"], &["error"], &["err"],
    &["error", "message"], &["err", "message"], &["reason"],
];

/// How many bytes at the start of a line may have its level, and its status.
const LEVEL_PREFIX: usize = 160;
const STATUS_PREFIX: usize = 2048;

static LEVEL: LazyLock<Option<Regex>> = LazyLock::new(|| {
    let names = NAMES.map(|(_, names)| names.join("|")).join("|");
    let formats = LEVEL_FORMATS.join("|");
    let formats = formats.replace("UPPER", &names.to_uppercase());
    let formats = formats.replace("NAME", &format!("(?i:{names})"));
    Regex::new(&format!("(?-u){formats}")).ok()
});

static ACCESS: LazyLock<Option<Regex>> =
    LazyLock::new(|| Regex::new(&format!("(?-u){}", ACCESS_FORMATS.join("|"))).ok());

/// What a line says.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct Line<'a> {
    /// The level that it names.
    pub level: Option<Level>,
    /// The HTTP status of the request that it reports.
    pub status: Option<u16>,
    /// What has happened, without the time and the level.
    pub message: Cow<'a, str>,
}

impl<'a> Line<'a> {
    pub fn parse(text: &'a str) -> Self {
        if text.starts_with('{')
            && let Ok(object) = serde_json::from_str(text)
        {
            return Self::of_json(&object);
        }
        if begins_trace(text) {
            return Self {
                message: text.into(),
                ..Self::default()
            };
        }
        let status = first_group(ACCESS.as_ref(), prefix(text, STATUS_PREFIX));
        // A client chooses the path and the headers of its request, and must not choose a level.
        let own_part = match status {
            Some(_) => regex!(r#""| /"#).split(text).next().unwrap_or_default(),
            None => text,
        };
        let name = first_group(LEVEL.as_ref(), prefix(own_part, LEVEL_PREFIX));
        Self {
            level: name.and_then(|name| level_of(name.as_str())),
            status: status.and_then(|status| status.as_str().parse().ok()),
            message: name.map_or(text, |name| &text[name.end()..]).into(),
        }
    }

    fn of_json(object: &Value) -> Self {
        let field = |path: &&[&str]| path.iter().try_fold(object, |value, key| value.get(key));
        let level = |value: &Value| match value.as_u64() {
            // These are the numbers of pino and bunyan.
            Some(10..30) => Some(Level::Debug),
            Some(40..50) => Some(Level::Warning),
            Some(50..=60) => Some(Level::Error),
            Some(_) => Some(Level::Info),
            None => level_of(value.as_str()?),
        };
        let status = |value: &Value| {
            let number = value.as_u64().or_else(|| value.as_str()?.parse().ok())?;
            u16::try_from(number)
                .ok()
                .filter(|status| (100..600).contains(status))
        };
        let parts = MESSAGE_FIELDS.iter().filter_map(field);
        let parts: Vec<_> = parts.filter_map(Value::as_str).collect();
        Self {
            level: LEVEL_FIELDS.iter().filter_map(field).find_map(level),
            status: STATUS_FIELDS.iter().filter_map(field).find_map(status),
            message: parts.join(" ").into(),
        }
    }
}

/// Whether the words of a message say that something has failed. "0 failed" does not.
pub fn reports_failure(message: &str) -> bool {
    let failure = regex!(
        r#"(?xi-u) (?: ^ | [\s:("'\[] )
        (?: failed | failure | error | contains\ errors | exception | invalid | timed\ out
          | refused | rejected | denied | forbidden | (?: un | not\  ) authori[sz]ed
          | unable | cannot | can't | could\ not | couldn't )
        (?: \.? $ | \.? [\s:=,;!)"'\]] )"#
    );
    let denial = regex!(
        r#"(?xi-u) \b (?: 0 | no | without ) \s \w+
        | \w+ ["']? [=:] \s? ["']? (?: 0 \b | <? nil | null | none | false | ["'] (?: \s | , | $ ) )"#
    );
    let message = prefix(message, STATUS_PREFIX);
    begins_trace(message)
        || (failure.is_match(message) && failure.is_match(&denial.replace_all(message, "")))
}

/// Whether a line begins a stack trace, or names its exception. Such a line may quote a level.
fn begins_trace(text: &str) -> bool {
    regex!(
        r"(?x-u) ^ (?: Traceback\ \( | Exception\ in\ thread | Caused\ by:
        | [\w.$]* (?: Error | Exception ) [\w$]* (?: : | $ ) )"
    )
    .is_match(text)
}

/// Whether a line reports the request of a probe or a scraper, which says nothing about clients.
pub fn is_probe(text: &str) -> bool {
    regex!("kube-probe/|ELB-HealthChecker/|GoogleHC/|Prometheus/[0-9]").is_match(text)
}

/// The text without the sequences that colour it in a terminal.
pub fn without_colours(text: &str) -> Cow<'_, str> {
    regex!(r"\x1b\[[0-9;]*m").replace_all(text, "")
}

pub fn prefix(text: &str, bytes: usize) -> &str {
    &text[..text.floor_char_boundary(bytes)]
}

fn first_group<'t>(formats: Option<&Regex>, text: &'t str) -> Option<regex::Match<'t>> {
    let groups = formats?.captures(text)?;
    groups.iter().skip(1).flatten().next()
}

fn level_of(name: &str) -> Option<Level> {
    match name {
        "E" | "F" => Some(Level::Error),
        "W" => Some(Level::Warning),
        "I" | "*" => Some(Level::Info),
        "D" | "-" | "." => Some(Level::Debug),
        _ => NAMES.iter().find_map(|(level, names)| {
            let is_named = names.iter().any(|own| own.eq_ignore_ascii_case(name));
            is_named.then_some(*level)
        }),
    }
}

#[cfg(test)]
mod tests {
    use super::{Level::*, *};

    #[test]
    fn each_format_gives_its_level_and_status() {
        #[rustfmt::skip]
        let cases = [
            (r#"ts=1 caller=a.go:7 level=warn msg="ERROR is near""#, Some(Warning), None),
            (r#"2027/01/08 13:42:04 [error] 7#7: connect() failed, request: "GET / HTTP/1.1", host: "a""#, Some(Error), None),
            ("[Fri Jan 08 10:00:00.1 2027] [proxy:error] [pid 7] (111)Connection refused", Some(Error), None),
            ("[2027/01/08 10:00:00] [ warn] [engine] failed to flush chunk", Some(Warning), None),
            ("2027-01-08 10:00:00,1: INFO/MainProcess] retrying after ERROR", Some(Info), None),
            ("2027-01-08 10:00:00 UTC [7] LOG:  configuration file contains errors", Some(Info), None),
            ("[1799414542] unbound[7:0] error: no such zone", Some(Error), None),
            ("fail: Shop.Worker[0]", Some(Error), None),
            ("2027-01-08T10:00:00Z\tdebug\tpool\tdial failed", Some(Debug), None),
            ("Jan  8 10:00:00 host daemon.err named: lame server", Some(Error), None),
            ("E0108 10:00:00.000000 1 reflector.go:1] cannot list", Some(Error), None),
            ("2027-01-08T10:00:00Z W! [agent] slow", Some(Warning), None),
            ("7:S 08 Jan 2027 13:23:50.784 * Connecting to MASTER", Some(Info), None),
            (r#"10.0.0.1 - - [08/Jan/2027:10:00:00 +0000] "GET /a HTTP/1.1" 502 3 "-" "[error]""#, None, Some(502)),
            (r#"INFO:     10.0.0.1:1 - "GET /ERROR HTTP/1.1" 200 OK"#, Some(Info), Some(200)),
            (r#"10.0.0.1:1 [08/Jan/2027:10:00:00.5] web app/<NOSRV> 0/-1/-1/-1/0 503 217 - - SC-- "GET / HTTP/1.1""#, None, Some(503)),
            ("GET /ERROR 404 1.2 ms - 3", None, Some(404)),
            ("[pid: 7] 10.0.0.1 () GET / => generated 2 bytes in 1 msecs (HTTP/1.1 500) 2 headers", None, Some(500)),
            ("level=error msg=call status=401", Some(Error), Some(401)),
            (r#"[GIN] 2027/01/08 - 10:00:00 | 502 | 1ms | 10.0.0.1 | GET "/""#, None, Some(502)),
            ("Completed 500 Internal Server Error in 3ms", None, Some(500)),
            ("1799414542.1 0 10.0.0.1 TCP_DENIED/403 3 GET http://a/", None, Some(403)),
            (r#"{"level":50,"res":{"statusCode":500},"msg":"no"}"#, Some(Error), Some(500)),
            (r#"{"level":200,"level_name":"INFO","status":"shipped"}"#, Some(Info), None),
            (r#"{"log":{"level":"WARN"},"message":"slow"}"#, Some(Warning), None),
            (r#"{"DownstreamStatus":"504","request":{"level":"error"}}"#, None, Some(504)),
            ("psycopg.OperationalError: connection failed: FATAL: no", None, None),
            ("Grüße aus Köln", None, None),
        ];
        for (text, level, status) in cases {
            let line = Line::parse(text);
            assert_eq!((line.level, line.status), (level, status), "{text}");
        }
    }

    #[test]
    fn only_words_of_failure_report_one() {
        for (text, is_failure) in [
            ("2027/01/08 10:00:00 dial tcp: connection refused", true),
            ("cannot take a job", true),
            ("job 7 error=timeout", true),
            ("Traceback (most recent call last):", true),
            ("java.net.ConnectException", true),
            ("7 done, 0 failed, but the upload was denied", true),
            ("Client <unknown> disconnected, not authorised.", true),
            ("accepted=7 rejected=0", false),
            ("7 done, 0 failed", false),
            ("job 7 error=<nil> failed=false", false),
            (r#"job 7 error="" took=1s"#, false),
            ("served /error and error.html", false),
        ] {
            assert_eq!(reports_failure(text), is_failure, "{text}");
        }
    }
}
