//! Clocks: those of the machine and the API server, and logical ones.

pub(crate) mod clock;
pub(crate) mod hlc;
pub(crate) mod lamport;
pub(crate) mod server_time;
pub(crate) mod stamped;
