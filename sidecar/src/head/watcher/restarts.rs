//! Hands a canary pod's way back to the published files from one sidecar to the next. Otherwise a
//! sidecar that restarts while the API server is down would keep a candidate that nobody watches.

use std::sync::Arc;

use k8s_openapi::api::core::v1::Secret;
use quorate_crds::head::Head;

use super::{HeadWatcher, content_of};
use crate::{
    files::{
        content::{ContentError, way_back::SavedWayBack},
        disk::Disk,
    },
    head::error::WatchError,
};

impl<D: Disk + Send + Sync + 'static> HeadWatcher<D> {
    /// Takes over the way back of an earlier sidecar, if the pod still has that candidate.
    pub(super) async fn recover_way_back(&mut self) {
        if let Some(saved) = self.content.load_way_back()
            && let Ok(head) = Head::from_secret(&saved.head)
            && let Some(confirmed_at) = head.rollout_state.confirmed_at()
            && let Some(rollout) = &head.rollout_state.rollout
            && self.content.is_active(&rollout.proposal)
        {
            self.confirmation.resume(confirmed_at, saved.end);
            self.way_back = Some((content_of(&saved.head, &head), Arc::new(head)));
            self.saved_head = Some(saved.head.metadata);
        } else {
            self.content.forget_way_back().await;
        }
    }

    /// Saves the way back if the pod has one. `secret` is the head that it leads to.
    pub(super) async fn save_way_back(&mut self, secret: &Secret) {
        let is_saved = self.saved_head.as_ref() == Some(&secret.metadata);
        if is_saved || self.way_back.is_none() {
            return;
        }
        let Some(end) = self.confirmation.end_on_node() else {
            return;
        };
        let head = secret.clone();
        if self.content.save_way_back(SavedWayBack { head, end }).await {
            self.saved_head = Some(secret.metadata.clone());
        } else {
            // An earlier head would lead to other files, or end the step too soon.
            self.forget_way_back().await;
        }
    }

    /// Removes the saved way back if following a head has ended it. It stays for a return that has
    /// failed, unless the disk may lack the room that it takes.
    pub(super) async fn forget_way_back_after(&mut self, result: &Result<(), WatchError>) {
        let is_needed = match result {
            Ok(()) => self.way_back.is_some(),
            Err(WatchError::Content(ContentError::Unwritten { .. })) => false,
            Err(_) => self.confirmation.end().is_some(),
        };
        if !is_needed {
            self.forget_way_back().await;
        }
    }

    async fn forget_way_back(&mut self) {
        if self.saved_head.is_some() && self.content.forget_way_back().await {
            self.saved_head = None;
        }
    }
}
