//! Errors, counted by category.

use prometheus_client::{
    encoding::EncodeLabelSet,
    metrics::{counter::Counter, family::Family},
    registry::Registry,
};
use quorate_client::{ApiError, Cause};

/// What failed: the same categories for every program. `docs/operations.md` explains each.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Category {
    /// The API server rejected a request: a right is missing, or a policy forbids it.
    ApiForbidden,
    /// No answer of the API server in time.
    ApiTimeout,
    /// No connection to the API server.
    ApiUnreachable,
    /// Another client changed the object at the same time.
    ApiConflict,
    /// The object does not exist any more.
    ApiNotFound,
    /// The API server does not accept the object.
    ApiInvalid,
    /// Any other error of the API server.
    ApiError,
    /// A watch was interrupted.
    ApiWatch,
    /// The layers or files of a config are wrong.
    Config,
    /// An object that Quorate stored cannot be read or does not verify.
    Content,
    /// The clusters of a `ClusterQuorum` did not decide.
    Quorum,
    /// The pre-publish check rejected a revision.
    CheckRejected,
    /// The pre-publish check gave no answer.
    CheckFailed,
    /// A reload hook failed.
    ReloadHook,
    /// Files cannot be written.
    Disk,
    /// A pod's ConfigReplica cannot be written.
    Report,
    /// A bug in Quorate.
    Internal,
}

impl Category {
    /// All categories. `Internal` is the last variant, so a new one does not compile without an
    /// entry here.
    const ALL: [Self; Self::Internal as usize + 1] = [
        Self::ApiForbidden,
        Self::ApiTimeout,
        Self::ApiUnreachable,
        Self::ApiConflict,
        Self::ApiNotFound,
        Self::ApiInvalid,
        Self::ApiError,
        Self::ApiWatch,
        Self::Config,
        Self::Content,
        Self::Quorum,
        Self::CheckRejected,
        Self::CheckFailed,
        Self::ReloadHook,
        Self::Disk,
        Self::Report,
        Self::Internal,
    ];

    /// The category of an API server's answer with this HTTP status.
    const fn of_status(code: u16) -> Self {
        match code {
            403 => Self::ApiForbidden,
            404 => Self::ApiNotFound,
            409 => Self::ApiConflict,
            413 | 422 => Self::ApiInvalid,
            _ => Self::ApiError,
        }
    }

    /// The value of the label `category`.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::ApiForbidden => "api_forbidden",
            Self::ApiTimeout => "api_timeout",
            Self::ApiUnreachable => "api_unreachable",
            Self::ApiConflict => "api_conflict",
            Self::ApiNotFound => "api_not_found",
            Self::ApiInvalid => "api_invalid",
            Self::ApiError => "api_error",
            Self::ApiWatch => "api_watch",
            Self::Config => "config",
            Self::Content => "content",
            Self::Quorum => "quorum",
            Self::CheckRejected => "check_rejected",
            Self::CheckFailed => "check_failed",
            Self::ReloadHook => "reload_hook",
            Self::Disk => "disk",
            Self::Report => "report",
            Self::Internal => "internal",
        }
    }
}

impl From<&Cause> for Category {
    fn from(cause: &Cause) -> Self {
        match (cause, cause.code()) {
            (_, Some(code)) => Self::of_status(code),
            (Cause::TimeOut(_), None) => Self::ApiTimeout,
            (Cause::Kube(_), None) => Self::ApiUnreachable,
        }
    }
}

impl From<&ApiError> for Category {
    fn from(error: &ApiError) -> Self {
        Self::from(&error.cause)
    }
}

/// The errors of a program.
#[derive(Clone, Debug, Default)]
pub struct Errors(Family<Labels, Counter>);

#[derive(Clone, Debug, PartialEq, Eq, Hash, EncodeLabelSet)]
struct Labels {
    category: &'static str,
}

impl Errors {
    /// Registers them as `errors_total`, with all categories at 0: Prometheus' `increase` ignores
    /// the first value of a series.
    pub fn register(&self, registry: &mut Registry) {
        for category in Category::ALL.map(Category::as_str) {
            self.0.get_or_create(&Labels { category }).inc_by(0);
        }
        registry.register("errors", "Errors, by what failed", self.0.clone());
    }

    /// Counts an error.
    pub fn count(&self, category: Category) {
        let category = category.as_str();
        self.0.get_or_create(&Labels { category }).inc();
    }
}

#[cfg(test)]
mod tests {
    use prometheus_client::encoding::text::encode;

    use super::*;

    #[test]
    fn all_categories_start_at_zero() {
        let (mut registry, errors) = (Registry::default(), Errors::default());
        errors.register(&mut registry);
        errors.count(Category::Disk);
        let mut text = String::new();
        encode(&mut text, &registry).unwrap();
        for category in Category::ALL {
            let (name, count) = (category.as_str(), u8::from(category == Category::Disk));
            let sample = format!("errors_total{{category=\"{name}\"}} {count}\n");
            assert!(text.contains(&sample), "no {sample} in {text}");
        }
    }
}
