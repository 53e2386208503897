//! Reads the API: configs, their sources, heads, pods and reports.
//!
//! Calls the API server.

pub mod configs;
pub mod deploy_tools;
mod endpoints;
mod fixed_content;
mod guards;
mod head;
mod health;
mod jobs;
mod listed_heads;
pub mod logs;
mod past;
mod pod_reader;
mod pod_table;
pub mod pods;
pub mod refused_pods;
mod reporting_pods;
mod scope;
pub mod selected;
mod shut_out;
mod sources;
pub mod staleness;
pub mod starting_pods;
mod versions;
mod view;
mod volumes;
pub mod watches;
mod whole_jobs;
mod workload_pods;

use quorate_client::ApiError;
use quorate_resolve::SourceRef;

pub(crate) use self::{
    listed_heads::ListedHeads,
    scope::Scope,
    sources::{cache_sources, fetch},
    versions::Versions,
};
pub use view::{View, read_config, read_view};

/// Why the inputs of a run could not be read.
#[derive(Debug, thiserror::Error)]
pub enum ReadError {
    /// A source could not be read.
    #[error("{error}")]
    Source {
        /// The source.
        source_ref: SourceRef,
        /// The API server's error.
        error: ApiError,
    },
    /// The sources are too large.
    #[error("the objects that this config refers to have more than {} KiB together: refer to fewer or smaller ones, or raise the operator's --namespace-budget-mib", .0 >> 10)]
    OverBudget(usize),
    /// The head, the candidate or the log could not be read.
    #[error(transparent)]
    Head(#[from] ApiError),
}
