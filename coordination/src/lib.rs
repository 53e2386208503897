//! Distributed locks, leader elections, counters, queues and clocks that need only the Kubernetes
//! API.
//!
//! Every primitive is a pure state machine. [`Driver`] runs it over any [`Register`].

mod clock;
pub mod clusters;
mod congestion;
pub mod counter;
mod driver;
mod election;
mod hlc;
mod kube_register;
mod lamport;
pub mod lock;
mod lossless;
mod namespace;
mod out_of_range;
mod process;
pub mod queue;
pub mod quorum;
mod random;
pub mod redlock;
mod register;
pub mod restore;
mod retry;
mod server_time;
mod session;
#[cfg(feature = "simulation")]
mod sim_register;
#[cfg(feature = "simulation")]
mod sim_system;
mod stamped;
mod throttle;

pub use clock::{Boottime, Clock, Virtual};
pub use counter::{Counter, CounterError, CounterReply, CounterState};
pub use driver::{Completed, Driver, OperationError, Step};
pub use election::{Election, Leadership};
pub use hlc::{Hlc, MAX_AHEAD, Stamp, TooFarAhead};
pub use kube_register::{KubeRegister, KubeState, ObjectVersion};
pub use lamport::Lamport;
pub use lock::{Held, Lock, LockError, LockState, Mode};
pub use namespace::KubeNamespace;
pub use out_of_range::OutOfRange;
pub use process::{Process, TERMINATION_LOG};
pub use queue::{Delivery, Payload, Queue, QueueError, Sent};
pub use quorum::QuorumRegister;
pub use random::Random;
pub use redlock::{RedLock, RedLockError};
pub use register::{Register, RegisterError, Version, Versioned};
pub use retry::RetryPolicy;
pub use session::Session;
#[cfg(feature = "simulation")]
pub use sim_register::{Fault, SimRegister};
#[cfg(feature = "simulation")]
pub use sim_system::{SIM_SYSTEM, SimSystem};
pub use stamped::{Stamped, Stamps};
