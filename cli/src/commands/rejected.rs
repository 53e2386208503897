//! What `status` and the dashboard show of a change that was rolled back: its difference from the
//! published content, and the log that the operator has kept of a failed pod.

use std::fmt::Display;

use k8s_openapi::api::core::v1::Secret;
use kube::ResourceExt;
use quorate_crds::{DistributedConfig, RolledBack, names};
use quorate_resolve::failure::{self, FailedContainer, FailedPod};
use serde::Serialize;

use super::diff::{FileChange, FileDiff, compare_files, files_text};
use crate::{
    cluster::Cluster,
    format::{Style, Tone, printable, printable_line},
    revision_store,
};

/// The most lines of the difference and of each log that are shown without `-o wide`.
const MAX_LINES: usize = 20;

/// A change that was rolled back.
#[derive(Clone, Debug, Default, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
pub struct RejectedChange {
    /// The files in which it differs from the published content, if its revision is kept.
    pub files: Vec<FileDiff>,
    /// A pod that had it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub pod: Option<String>,
    /// The containers of that pod that failed.
    pub containers: Vec<FailedContainer>,
    /// Why parts are missing.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub notes: Vec<String>,
}

impl RejectedChange {
    /// Reads as much of it as the user may.
    pub async fn read(
        cluster: &Cluster,
        config: &DistributedConfig,
        rollback: &RolledBack,
    ) -> Self {
        let name = config.name_any();
        let (head, entry, log) = (
            names::head_name(&name),
            names::revision_name(&name, rollback.revision),
            failure::secret_name(&name),
        );
        let (published, rejected, log) = tokio::join!(
            revision_store::read(cluster, config, &head, names::HEAD_TYPE),
            revision_store::read(cluster, config, &entry, names::REVISION_TYPE),
            revision_store::get(cluster, &log),
        );
        let mut change = Self::default();
        match (published, rejected) {
            (Ok(Some(published)), Ok(Some(rejected))) => {
                change.files = compare_files(&published.bundle, &rejected.bundle);
                (change.files).retain(|file| file.change != FileChange::Unchanged);
            }
            (Err(error), _) | (_, Err(error)) => {
                (change.notes).push(format!("the rejected difference is not shown: {error}"));
            }
            _ => {}
        }
        // The Secret may be that of an earlier rollback.
        change.add_log(log, |failed| failed.hash == rollback.hash);
        change
    }

    /// Only the log of the last pod that has failed, whatever has become of its change.
    pub async fn last_log(cluster: &Cluster, config: &DistributedConfig) -> Self {
        let log = revision_store::get(cluster, &failure::secret_name(&config.name_any())).await;
        let mut change = Self::default();
        change.add_log(log, |_| true);
        change
    }

    fn add_log(
        &mut self,
        read: Result<Option<Secret>, impl Display>,
        is_meant: impl Fn(&FailedPod) -> bool,
    ) {
        let log = read.unwrap_or_else(|error| {
            (self.notes).push(format!("the log of a failed pod is not shown: {error}"));
            None
        });
        let failed = log
            .filter(|secret| secret.type_.as_deref() == Some(failure::TYPE))
            .and_then(|secret| secret.data?.remove(failure::KEY))
            .and_then(|json| serde_json::from_slice::<FailedPod>(&json.0).ok());
        if let Some(failed) = failed.filter(is_meant) {
            (self.pod, self.containers) = (Some(failed.name), failed.containers);
        }
    }

    /// The difference and the logs, as text.
    #[must_use]
    pub fn text(&self, style: Style) -> String {
        let limit = if style.wide { usize::MAX } else { MAX_LINES };
        let omitted = |lines: usize| match lines.saturating_sub(limit) {
            0 => String::new(),
            more => style.paint(Tone::Faint, &format!("({more} more with -o wide)")) + "\n",
        };
        let heading = |title: &str| format!("\n{}\n", style.paint(Tone::Strong, &printable(title)));
        let mut text = String::new();
        let difference = files_text(style, &self.files);
        if !difference.is_empty() {
            text += &heading("The rejected change:");
            text.extend(difference.split_inclusive('\n').take(limit));
            text += &omitted(difference.lines().count());
        }
        let pod = self.pod.as_deref().unwrap_or_default();
        for FailedContainer { name, message, log } in &self.containers {
            text += &heading(&format!("The end of container {name} in pod {pod}:"));
            let lines: Vec<_> = log.lines().chain(message.lines()).collect();
            text += &omitted(lines.len());
            for line in lines.iter().skip(lines.len().saturating_sub(limit)) {
                text += &format!("  {}\n", printable_line(line));
            }
        }
        text
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::testing::PLAIN;

    #[test]
    fn the_end_of_a_log_is_shown_as_text() {
        let change = RejectedChange {
            pod: Some("web-1".into()),
            containers: vec![FailedContainer {
                name: "app".into(),
                message: "no such option".into(),
                log: format!("first\n{}\u{1b}[2Jlast\n", "line\n".repeat(MAX_LINES)),
            }],
            ..RejectedChange::default()
        };
        let text = change.text(PLAIN);
        let start = "\nThe end of container app in pod web-1:\n(3 more with -o wide)\n  line\n";
        assert!(text.starts_with(start), "{text}");
        assert!(
            text.ends_with("  \u{fffd}[2Jlast\n  no such option\n"),
            "{text}"
        );
        let wide = Style {
            wide: true,
            ..PLAIN
        };
        assert!(change.text(wide).contains("web-1:\n  first\n"));
    }
}
