//! `counter resume` and `queue resume`: sets the number of an object that was restored.

use quorate_coordination::{
    KubeNamespace, RegisterError,
    restore::{self, Numbered, ResumeError},
};

use crate::exit::{CliError, Exit, Result};

/// Resumes a counter or a queue after the number `last`.
pub(super) async fn resume<S: Numbered>(
    namespace: &KubeNamespace,
    name: &str,
    last: i64,
) -> Result<()> {
    restore::resume::<S>(namespace, name, last)
        .await
        .map_err(|error| {
            let (exit, advice) = match error {
                ResumeError::NotRestored | ResumeError::TooLow(_) => (Exit::Failed, ""),
                ResumeError::Call(RegisterError::Refused(_)) => (Exit::Error, ""),
                ResumeError::Call(_) => (Exit::InProgress, ": repeat the command"),
            };
            let message = format!("{} {namespace}/{name}: {error}{advice}", S::COMMAND);
            CliError { exit, message }
        })
}
