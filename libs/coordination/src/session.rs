//! A participant in coordination: one process, or one client of a process that serves several.

use std::{sync::Arc, time::Duration};

use crate::{Boottime, Clock, Driver, Hlc, Lamport, Process, Random, RetryPolicy};

/// A participant, which all of its primitives share. It is cheap to clone.
#[derive(Clone)]
pub struct Session {
    /// The name shown to users: the pod's name.
    pub identity: String,
    /// A unique id. It differs after every restart.
    pub id: String,
    /// The clock that measures validity and expiry.
    pub clock: Arc<dyn Clock>,
    /// The source of ids and jitter.
    pub random: Arc<Random>,
    /// The participant's Lamport clock. Every operation carries a stamp.
    pub lamport: Arc<Lamport>,
    /// The participant's hybrid logical clock.
    pub hlc: Arc<Hlc>,
    /// The participant's process, if a kubelet runs it.
    pub process: Option<Process>,
    /// Whether writes are signed with the uid of the process's pod, if there is one. Clear it if
    /// the client has other credentials than that pod's token: the chart's policy rejects such a
    /// signature.
    pub signs: bool,
}

impl Session {
    /// Creates a participant with the system's clock and random source.
    ///
    /// # Errors
    /// If the operating system provides no random bytes.
    pub fn new(identity: &str) -> std::io::Result<Self> {
        Ok(Self::with(
            identity,
            Arc::new(Boottime),
            Arc::new(Random::from_system()?),
        ))
    }

    /// Creates a participant with this clock and random source, for simulations.
    #[must_use]
    pub fn with(identity: &str, clock: Arc<dyn Clock>, random: Arc<Random>) -> Self {
        let (identity, id) = (identity.to_owned(), random.id());
        Self {
            identity,
            id,
            clock,
            random,
            lamport: Arc::default(),
            hlc: Arc::default(),
            process: None,
            signs: true,
        }
    }

    /// Ties the participant to a process: everything it holds ends when the kubelet reports that
    /// the process has ended.
    #[must_use]
    pub fn with_process(self, process: Process) -> Self {
        Self {
            process: Some(process),
            ..self
        }
    }

    /// Returns the pod uid that writes are signed with.
    pub(crate) fn signature(&self) -> Option<String> {
        let process = self.process.as_ref().filter(|_| self.signs);
        process.map(|process| process.uid.clone())
    }

    /// Returns a driver whose operations have this time limit.
    #[must_use]
    pub fn driver(&self, limit: Duration) -> Driver<'_> {
        Driver {
            clock: &*self.clock,
            random: &self.random,
            limit,
            retry: RetryPolicy::default(),
        }
    }
}
