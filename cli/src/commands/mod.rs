//! The commands, a file each.

pub mod adopt;
pub mod allow;
pub mod check;
pub mod cluster_quorum;
pub mod completion;
pub mod counter;
pub mod dashboard;
pub mod dev;
pub mod diff;
pub mod explain;
pub mod gates;
pub mod history;
pub mod import;
pub mod inject;
pub mod lint;
pub mod lock;
pub mod preview;
pub mod protect;
pub mod queue;
pub mod recovery;
pub mod render;
mod restored;
pub mod rollback;
pub mod rollout_control;
pub mod status;
pub mod version;
pub mod watch;
