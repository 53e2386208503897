//! The log of a program, which never shows a Secret.

use std::{io, panic};

use tracing_subscriber::EnvFilter;

/// At level WARN, kube logs responses that it cannot parse, and these may contain Secrets. At level
/// ERROR, it logs each failed attempt without its object, which floods the log during an outage.
const DEFAULT_FILTER: &str = "info,kube_client=off";

/// The format of log lines.
#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub enum LogFormat {
    /// Text for people.
    Text,
    /// One JSON object for each line.
    Json,
}

/// Writes the log of this process to standard error, panics included.
pub fn start_log(format: LogFormat) {
    let filter =
        EnvFilter::try_from_default_env().unwrap_or_else(|_| EnvFilter::new(DEFAULT_FILTER));
    let log = tracing_subscriber::fmt()
        .with_env_filter(filter)
        .with_writer(io::stderr)
        .with_target(false);
    match format {
        LogFormat::Text => log
            .with_ansi(false)
            .with_writer(|| OneLine(io::stderr()))
            .init(),
        LogFormat::Json => log.json().init(),
    }
    // Only the location is logged, since a panic's message may contain a secret value.
    panic::set_hook(Box::new(|panic| {
        tracing::error!(
            place = panic.location().map(tracing::field::display),
            "a panic: this is a bug, please report it"
        );
    }));
}

/// Escapes the control characters of an event, so that text from a pod or a user cannot begin a
/// line of its own. Each event arrives in one write.
struct OneLine<W>(W);

impl<W: io::Write> io::Write for OneLine<W> {
    fn write(&mut self, event: &[u8]) -> io::Result<usize> {
        let mut line = String::with_capacity(event.len());
        for c in String::from_utf8_lossy(event.strip_suffix(b"\n").unwrap_or(event)).chars() {
            if c.is_control() || matches!(c, '\u{2028}' | '\u{2029}') {
                line.extend(c.escape_default());
            } else {
                line.push(c);
            }
        }
        line.push('\n');
        self.0.write_all(line.as_bytes())?;
        Ok(event.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        self.0.flush()
    }
}

#[cfg(test)]
mod tests {
    use std::sync::Mutex;

    use super::*;

    #[test]
    fn no_text_forges_a_line() {
        let (reader, writer) = io::pipe().unwrap();
        let log = tracing_subscriber::fmt()
            .with_ansi(false)
            .with_writer(Mutex::new(OneLine(writer)));
        let text = "bäd\nINFO a\rb\u{2028}";
        tracing::subscriber::with_default(log.finish(), || tracing::info!(%text, "{text}"));
        let written = io::read_to_string(reader).unwrap();
        let escaped = r"bäd\nINFO a\rb\u{2028}";
        assert!(
            written.ends_with(&format!("{escaped} text={escaped}\n")),
            "{written}"
        );
    }
}
