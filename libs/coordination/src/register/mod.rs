//! Registers: a register holds one value. A write replaces the whole value, and succeeds only if
//! the writer names the current version.
//!
//! All primitives of this crate are built on registers. [`crate::KubeRegister`] is one Kubernetes
//! object, [`crate::QuorumRegister`] spans several clusters, and `SimRegister` is in memory,
//! for models, tests and development.

pub(crate) mod call_limit;
pub(crate) mod congestion;
pub(crate) mod driver;
pub(crate) mod kube_register;
pub(crate) mod lossless;
pub(crate) mod retry;
pub(crate) mod throttle;

use std::{fmt::Debug, future::Future, time::Duration};

use futures::stream::BoxStream;

/// A value with compare-and-swap.
pub trait Register: Send + Sync + 'static {
    /// The value's type.
    type State: Clone + Send + Sync + 'static;
    /// The type of the value's versions.
    type Version: Version;

    /// Reads the latest value by a quorum read, never from a cache.
    ///
    /// # Errors
    /// [`RegisterError::Refused`], [`RegisterError::Missing`], or [`RegisterError::Unknown`] if
    /// there was no reply.
    fn read(
        &self,
    ) -> impl Future<Output = Result<Versioned<Self::State, Self::Version>, RegisterError>> + Send;

    /// Writes `next` if the version is still `base`, and returns the new version.
    ///
    /// # Errors
    /// See [`RegisterError`]. The variants differ in whether the write may have landed.
    fn compare_and_swap(
        &self,
        base: &Self::Version,
        next: &Self::State,
    ) -> impl Future<Output = Result<Self::Version, RegisterError>> + Send;

    /// Streams versions newer than `from`. The stream is only a hint: it may be late, skip versions
    /// and end at any time. The caller then reads the register and watches again. `None` means that
    /// something happened which only a read can show.
    fn watch(
        &self,
        from: &Self::Version,
    ) -> BoxStream<'static, Option<Versioned<Self::State, Self::Version>>>;

    /// Streams only the versions that concern this client, where the register can tell. Otherwise
    /// streams all.
    fn watch_for(
        &self,
        from: &Self::Version,
        _concerned: &str,
    ) -> BoxStream<'static, Option<Versioned<Self::State, Self::Version>>> {
        self.watch(from)
    }

    /// Returns whether [`Register::watch`] reports only the versions that concern this client. It
    /// reports `None` for the first version that does not.
    fn is_selective(&self) -> bool {
        false
    }

    /// Returns how much longer the server has asked to wait before the next call.
    fn retry_after(&self) -> Option<Duration> {
        None
    }

    /// Returns the register's kind, namespace and name, for error messages.
    fn name(&self) -> String;
}

/// A version of a register's value.
pub trait Version: Clone + Debug + PartialEq + Send + Sync + 'static {
    /// Returns the fencing token of this version: a number that rises with every write, even if the
    /// object is deleted and created again. It is 0 for a register that was never written.
    fn token(&self) -> u64;
}

/// A value and its version.
#[derive(Clone, Debug, PartialEq)]
pub struct Versioned<S, V> {
    /// The value.
    pub state: S,
    /// Its version.
    pub version: V,
}

/// Reasons why a read or a write failed.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
pub enum RegisterError {
    /// Nothing was written: the base is outdated.
    #[error("another writer came first")]
    Conflict,
    /// The write may have landed, or may still land: there was no reply, or an inconclusive one.
    #[error("{0}")]
    Unknown(String),
    /// Nothing was written, and the same request would fail again.
    #[error("{0}")]
    Refused(String),
    /// A read found no object, and users must create it.
    #[error("it does not exist: create it first")]
    Missing,
}
