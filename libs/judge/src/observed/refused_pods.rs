//! The controllers that lack pods because the webhook for sidecars did not answer.

/// A controller whose last attempt to create a pod has failed at that webhook. It doubles the pause
/// after each attempt, up to about a quarter of an hour.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RefusedPods {
    /// The controller, as kubectl takes it: `replicaset/web-5d9c7`.
    pub controller: String,
    /// How many pods it lacks.
    pub missing: i64,
}
