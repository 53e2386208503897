//! Calls API servers, for every program: a connection, calls with a time limit, errors for
//! people, and delays between retries.
//!
//! ```no_run
//! use std::time::Duration;
//! use k8s_openapi::api::core::v1::Secret;
//! use quorate_client::{call, connect, found};
//!
//! # async fn example() -> Result<(), Box<dyn std::error::Error>> {
//! let secrets: kube::Api<Secret> = kube::Api::namespaced(connect().await?, "shop");
//! let read = call(
//!     Duration::from_secs(10),
//!     || "get Secret shop/web".to_owned(),
//!     secrets.get("web"),
//! );
//! let secret = found(read.await)?;
//! # Ok(()) }
//! ```

mod backoff;
mod bounded;
mod call;
mod connect;
#[cfg(feature = "rustls-tls")]
mod direct;
mod error;
mod get;
mod kubeconfig;
mod list;
mod pool;
mod proxy;
mod raw;
#[cfg(test)]
mod reading_tests;
mod retry_after;
mod roles;
mod scanner;
mod splitter;
mod throttling;
mod watch;
mod wrap;

pub use backoff::{Backoff, Jitter, random_seed};
pub use bounded::bounded;
pub use call::{call, call_patiently, found, read_patiently, timed, timed_patiently};
pub use connect::{
    ConnectError, WATCH_SILENCE, client, connect, connects_as_pod, has_pod_token, infer_config,
};
pub use error::{ApiError, Cause, describe, error_chain};
pub use get::get;
pub use kubeconfig::config_of;
pub use list::{list, list_patiently};
pub use pool::Reconnecting;
pub use proxy::InvalidProxy;
pub use raw::{MAX_OBJECT_WEIGHT, Raw, Unreadable, weight_of};
pub use retry_after::requested_delay;
pub use roles::role_advice;
pub use scanner::Scanner;
pub use throttling::repeating_throttled;
pub use watch::{is_watch, watch, watch_more};
pub use wrap::wrap;
