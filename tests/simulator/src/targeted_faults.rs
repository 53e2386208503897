//! Faults for chosen requests. A random fault rarely hits the one request that matters, and is
//! rarely followed by the one event that makes it harmful.

use std::time::Duration;

use http::Method;
use quorate_sim_kernel::now;

use crate::{link::Call, world::World};

pub struct Trap {
    /// The start of the names of the processes.
    victim: String,
    /// A part of the path.
    resource: &'static str,
    is_for_reads: bool,
    /// How many requests pass first.
    spared: usize,
    /// How many requests it strikes then.
    times: usize,
    strike: Strike,
}

#[derive(Clone, Copy, Debug)]
pub enum Strike {
    /// The request fails, and has no effect.
    Lost,
    /// The request fails, and has its effect after this time.
    Overtaken(Duration),
    /// The request is on its way for this time.
    Late(Duration),
    /// The reply is on its way for this time.
    SlowReply(Duration),
    /// The request has its effect. Then its sender is cut off from that cluster for this time.
    CutOff(Duration),
}

impl Trap {
    /// Strikes the next write.
    pub fn write(victim: &str, resource: &'static str, strike: Strike) -> Self {
        Self {
            victim: victim.to_owned(),
            resource,
            is_for_reads: false,
            spared: 0,
            times: 1,
            strike,
        }
    }

    /// Strikes the next get or list.
    pub fn read(victim: &str, resource: &'static str, strike: Strike) -> Self {
        Self {
            is_for_reads: true,
            ..Self::write(victim, resource, strike)
        }
    }

    /// Lets so many requests pass, and strikes all later ones.
    pub fn all_after(self, spared: usize) -> Self {
        Self {
            spared,
            times: usize::MAX,
            ..self
        }
    }

    fn springs(&mut self, call: &Call) -> bool {
        let uri = &call.request.uri;
        let is_meant = call.from.name().starts_with(&self.victim)
            && self.is_for_reads == (call.request.method == Method::GET)
            && uri.contains(self.resource)
            && !uri.contains("watch=true");
        if !is_meant || self.times == 0 {
            return false;
        }
        if self.spared > 0 {
            self.spared -= 1;
            return false;
        }
        self.times -= 1;
        true
    }
}

impl World {
    /// Returns the call, unless a trap has taken it.
    pub fn pass_traps(&mut self, mut call: Call) -> Option<Call> {
        let mut traps = self.traps.iter_mut();
        let Some(strike) = traps.find_map(|trap| trap.springs(&call).then_some(trap.strike)) else {
            return Some(call);
        };
        self.trace
            .note("fault: trap", &format!("{:?}: {strike:?}", call.from));
        let link = (call.from.name().to_owned(), call.cluster);
        match strike {
            Strike::Lost => self.time_out(&mut call),
            Strike::Overtaken(time) => {
                self.time_out(&mut call);
                self.serve_after(time, call);
            }
            Strike::Late(time) => self.serve_after(time, call),
            Strike::SlowReply(time) => {
                self.network.partitions.insert(link.clone(), now() + time);
                self.serve(call);
                self.network.partitions.remove(&link);
            }
            Strike::CutOff(time) => {
                self.network.partitions.insert(link, now() + time);
                self.serve(call);
            }
        }
        None
    }

    fn time_out(&mut self, call: &mut Call) {
        self.answer_failure(call, (504, 0));
    }
}
