//! Faults for chosen requests. A random fault rarely hits the one request that matters, and is
//! rarely followed by the one event that makes it harmful.

use std::time::Duration;

use http::Method;
use quorate_sim_kernel::now;

use crate::{link::Call, world::World};

pub struct TargetedFault {
    /// The start of the names of the processes.
    victim: String,
    /// A part of the path.
    resource: &'static str,
    is_for_reads: bool,
    /// How many requests pass first.
    skipped: usize,
    /// How many requests it hits then.
    times: usize,
    effect: Effect,
}

#[derive(Clone, Copy, Debug)]
pub enum Effect {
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

impl TargetedFault {
    /// Hits the next write.
    pub fn write(victim: &str, resource: &'static str, effect: Effect) -> Self {
        Self {
            victim: victim.to_owned(),
            resource,
            is_for_reads: false,
            skipped: 0,
            times: 1,
            effect,
        }
    }

    /// Hits the next get or list.
    pub fn read(victim: &str, resource: &'static str, effect: Effect) -> Self {
        Self {
            is_for_reads: true,
            ..Self::write(victim, resource, effect)
        }
    }

    /// Lets so many requests pass, and hits all later ones.
    pub fn all_after(self, skipped: usize) -> Self {
        Self {
            skipped,
            times: usize::MAX,
            ..self
        }
    }

    fn hits(&mut self, call: &Call) -> bool {
        let uri = &call.request.uri;
        let is_meant = call.from.name().starts_with(&self.victim)
            && self.is_for_reads == (call.request.method == Method::GET)
            && uri.contains(self.resource)
            && !uri.contains("watch=true");
        if !is_meant || self.times == 0 {
            return false;
        }
        if self.skipped > 0 {
            self.skipped -= 1;
            return false;
        }
        self.times -= 1;
        true
    }
}

impl World {
    /// Returns the call, unless a targeted fault has hit it.
    pub fn inject_targeted(&mut self, mut call: Call) -> Option<Call> {
        let mut targeted_faults = self.targeted_faults.iter_mut();
        let Some(effect) =
            targeted_faults.find_map(|fault| fault.hits(&call).then_some(fault.effect))
        else {
            return Some(call);
        };
        self.trace
            .note("fault: targeted", &format!("{:?}: {effect:?}", call.from));
        let link = (call.from.name().to_owned(), call.cluster);
        match effect {
            Effect::Lost => self.time_out(&mut call),
            Effect::Overtaken(time) => {
                self.time_out(&mut call);
                self.serve_after(time, call);
            }
            Effect::Late(time) => self.serve_after(time, call),
            Effect::SlowReply(time) => {
                self.network.partitions.insert(link.clone(), now() + time);
                self.serve(call);
                self.network.partitions.remove(&link);
            }
            Effect::CutOff(time) => {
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
