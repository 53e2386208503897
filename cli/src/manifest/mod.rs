//! Manifests, read offline.
//!
//! [`yaml`] parses text and keeps positions, [`objects`] finds configs and their sources, [`crd`]
//! validates configs like the API server, [`locate`] finds the line of a problem, and [`warnings`]
//! finds values that are probably not meant. [`pods`] finds pod templates, and [`pod_checks`]
//! compares them with the configs. [`rollout_checks`] warns of changes that nothing would judge.

pub mod crd;
mod examples;
pub mod files;
mod folders;
pub mod locate;
pub mod objects;
pub mod pod_checks;
pub mod pods;
pub mod protected;
pub mod rollout_checks;
pub mod warnings;
mod waves;
pub mod yaml;
