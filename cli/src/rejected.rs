//! What `status` and the dashboard show of a change that was rolled back: its difference from the
//! published content, and the log that the operator has kept of a failed pod.

use kube::ResourceExt;
use quorate_crds::{DistributedConfig, RolledBack};
use quorate_resolve::failure::{self, FailedContainer, FailedPod};
use serde::Serialize;

use crate::{
    cluster::Cluster,
    difference::{FileChange, FileDiff, compare_revisions, files_text},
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
        let mut change = Self::default();
        let published = config.status.as_ref().and_then(|status| status.revision);
        let revisions = [published.unwrap_or_default(), rollback.revision];
        change.add_difference(cluster, config, revisions).await;
        // The Secret may be that of an earlier rollback.
        let is_meant = |failed: &FailedPod| failed.hash == rollback.hash;
        change.add_log(cluster, config, is_meant).await;
        change
    }

    /// Only the log of the last pod that has failed, whatever has become of its change.
    pub async fn last_log(cluster: &Cluster, config: &DistributedConfig) -> Self {
        let mut change = Self::default();
        change.add_log(cluster, config, |_| true).await;
        change
    }

    /// Adds the difference between two revisions, if both are kept.
    pub(crate) async fn add_difference(
        &mut self,
        cluster: &Cluster,
        config: &DistributedConfig,
        [old, new]: [i64; 2],
    ) {
        let read = |number| revision_store::revision(cluster, config, number);
        match tokio::join!(read(old), read(new)) {
            (Ok(Some(old)), Ok(Some(new))) => {
                self.files = compare_revisions(config, &old.bundle, &new.bundle);
                (self.files).retain(|file| file.change != FileChange::Unchanged);
            }
            (Err(error), _) | (_, Err(error)) => {
                (self.notes).push(format!("the difference is not shown: {error}"));
            }
            _ => {}
        }
    }

    /// Adds the log that the operator has kept, if it is of the right pod.
    pub(crate) async fn add_log(
        &mut self,
        cluster: &Cluster,
        config: &DistributedConfig,
        is_meant: impl Fn(&FailedPod) -> bool,
    ) {
        let read = revision_store::get(cluster, &failure::secret_name(&config.name_any())).await;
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
