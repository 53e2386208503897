//! The files of a config on disk: staged, checked, and switched all at once.

pub mod atomic_writer;
pub mod content;
pub mod disk;
pub(crate) mod layout;
pub mod volume;
