//! Reads and extends a head's records of successful starts.
//!
//! *Code* stands for a pod spec: for a protected workload the whole spec of its template
//! ([`Proof`]), and for a pod with a sidecar its images and commands ([`KnownStart`]).

use quorate_crds::{KnownStart, Proof, RolloutState, Stall, head::Head};

/// The most records of a successful start that the published Secret keeps.
const MAX_PROOFS: usize = 8;

/// The state with a further proof, if there is one.
#[must_use]
pub fn with(state: &RolloutState, new: Option<Proof>) -> RolloutState {
    let all = new.into_iter().chain(state.proven.iter().cloned());
    RolloutState {
        proven: all.take(MAX_PROOFS).collect(),
        ..state.clone()
    }
}

/// The proof that a protected workload's code has worked with this content.
#[must_use]
pub fn of_content<'a>(head: &'a Head, hash: &str, code: &str) -> Option<&'a Proof> {
    let mut all = head.rollout_state.proven.iter();
    all.find(|proof| proof.hash == hash && proof.code == code)
}

/// The newest proof of this code, with any content.
#[must_use]
pub fn of_code<'a>(head: &'a Head, code: &str) -> Option<&'a Proof> {
    let mut all = head.rollout_state.proven.iter();
    all.find(|proof| proof.code == code)
}

/// The newest proof of this content, with any code.
#[must_use]
pub fn with_any_code<'a>(head: &'a Head, hash: &str) -> Option<&'a Proof> {
    let mut all = head.rollout_state.proven.iter();
    all.find(|proof| proof.hash == hash)
}

/// The proof of the published content, if its trial has passed and pods are still being replaced.
#[must_use]
pub fn of_running_bake(head: &Head) -> Option<&Proof> {
    let since = head.rollout_state.baking_since?;
    with_any_code(head, &head.hash).filter(|proof| proof.at > since)
}

/// The starts of pods with a sidecar and this code, newest first.
pub fn starts<'a>(head: &'a Head, code: Option<&'a str>) -> impl Iterator<Item = &'a KnownStart> {
    let all = head.rollout_state.health.starts.iter();
    all.filter(move |known| Some(known.code.as_str()) == code)
}

/// The verdict that this code has yet to disprove with the published content.
#[must_use]
pub fn owed<'a>(head: &'a Head, code: Option<&String>) -> Option<&'a Stall> {
    let state = &head.rollout_state;
    let stall = state
        .health
        .stall
        .as_deref()
        .filter(|stall| Some(&stall.code) == code)?;
    let is_open =
        state.baking_since.is_some() && of_content(head, &head.hash, &stall.code).is_none();
    is_open.then_some(stall)
}
