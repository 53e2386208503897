//! Judges made-up logs as the operator does: by a read every five seconds.
#![allow(clippy::unwrap_used, clippy::panic)]

mod any_bytes;
mod floods;
mod kubelet;
mod outcomes;
mod refusals;
mod requests;
mod trial;
