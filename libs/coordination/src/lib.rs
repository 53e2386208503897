//! Distributed locks, leader elections, counters, queues and clocks that need only the Kubernetes
//! API.
//!
//! Every primitive is a pure state machine. [`Driver`] runs it over any [`Register`].

pub mod clusters;
pub mod counter;
mod election;
pub mod lock;
mod namespace;
mod out_of_range;
mod process;
pub mod queue;
pub mod quorum;
mod random;
pub mod redlock;
mod register;
pub mod restore;
mod session;
mod sim_register;
#[cfg(feature = "simulation")]
mod sim_system;
mod time;

pub use counter::{Counter, CounterError, CounterReply, CounterState};
pub use election::{Election, Leadership};
pub use lock::{Held, Lock, LockError, LockState, Mode};
pub use namespace::KubeNamespace;
pub use out_of_range::OutOfRange;
pub use process::{Process, TERMINATION_LOG};
pub use queue::{Delivery, Payload, Queue, QueueError, Sent};
pub use quorum::QuorumRegister;
pub use random::Random;
pub use redlock::{RedLock, RedLockError};
pub use register::driver::{Completed, Driver, OperationError, Step};
pub use register::kube_register::{KubeRegister, KubeState, ObjectVersion};
pub use register::retry::RetryPolicy;
pub use register::{Register, RegisterError, Version, Versioned};
pub use session::Session;
pub use sim_register::{Fault, SimRegister};
#[cfg(feature = "simulation")]
pub use sim_system::{SIM_SYSTEM, SimSystem};
pub use time::clock::{Boottime, Clock, Virtual};
pub use time::hlc::{Hlc, MAX_AHEAD, Stamp, TooFarAhead};
pub use time::lamport::Lamport;
pub use time::stamped::{Stamped, Stamps};
