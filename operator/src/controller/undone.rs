//! Reads the two contents that show which values a person has undone.

use quorate_client::{ApiError, found};
use quorate_crds::{
    DistributedConfig, RolledBack, RolloutState,
    head::{Bundle, Head},
};
use quorate_judge::{
    decide::{
        Desired,
        rejections::{self, Rejections},
    },
    observed::HeadSnapshot,
};
use quorate_resolve::Problems;

use crate::{Operator, revisions};

/// The state that has the values of an undo, if they are not recorded yet.
pub(super) async fn with_keys(
    operator: &Operator,
    config: &DistributedConfig,
    snapshot: &HeadSnapshot,
    written: &Result<Desired, Problems>,
) -> Result<Option<RolloutState>, ApiError> {
    let Some(head) = snapshot.head() else {
        return Ok(None);
    };
    let Some(rollback) = rejections::awaiting_keys(&head.rollout_state).map(|of| &of.rollback)
    else {
        return Ok(None);
    };
    let mut undone = stored_content(operator, config, rollback).await?;
    if undone.is_none() {
        let mut last = head.rollout_state.rolled_back.iter();
        let is_blocked = |content: &&Desired| last.any(|last| last.hash == content.hash);
        undone = (written.iter().find(is_blocked)).map(|content| content.bundle.clone());
    }
    // A write over a head that has changed since fails, so these files belong to this revision.
    let (_, published) = revisions::head::observe(&operator.client, config).await?;
    let contents = undone.as_ref().zip(published.as_ref()).map(Into::into);
    let mut state = head.rollout_state.clone();
    Rejections::of(&mut state).note_undone(rollback.revision, contents);
    Ok(Some(state))
}

/// The content of a rollback, from the history or from its candidate.
async fn stored_content(
    operator: &Operator,
    config: &DistributedConfig,
    rollback: &RolledBack,
) -> Result<Option<Bundle>, ApiError> {
    let client = &operator.client;
    let mut stored = revisions::log::read(client, config, rollback.revision).await?;
    if stored.is_none() {
        let secret = found(Box::pin(revisions::candidate::read(client, config)).await)?;
        stored = secret.and_then(|secret| Head::from_secret(&secret).ok());
    }
    let own = stored.filter(|stored| stored.revision == rollback.revision);
    Ok(own.map(|own| own.bundle))
}
