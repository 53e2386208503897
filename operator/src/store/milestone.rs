//! Something that happens once in each scope, and that other tasks wait for.

use std::collections::BTreeSet;

use tokio::sync::watch;

/// The scopes in which it has happened. A scope is a namespace, or (`None`) all.
#[derive(Default)]
pub struct Milestone(watch::Sender<BTreeSet<Option<String>>>);

impl Milestone {
    /// Records that it has happened.
    pub fn reach(&self, scope: Option<&str>) {
        self.0
            .send_if_modified(|reached| reached.insert(scope.map(str::to_owned)));
    }

    /// Records that it has to happen again.
    pub fn reset(&self) {
        self.0.send_replace(BTreeSet::new());
    }

    /// Waits until it has happened.
    pub async fn reached(&self, scope: Option<&str>) {
        let (scope, mut reached) = (scope.map(str::to_owned), self.0.subscribe());
        // This fails only without a sender.
        let _ = reached.wait_for(|all| all.contains(&scope)).await;
    }
}
