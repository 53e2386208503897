//! Lets the scenarios of one control plane meet its outage, each at the moment that it has drawn.
//!
//! When all of them have started their workloads, each waits for as long as its outage is due
//! sooner than the latest one. The API server goes away when all have reached that event.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::sync::Notify;

use crate::{
    scenario::{Event, Pause, Scenario},
    time::{SETTLE_TIME, seconds},
};

pub struct Rendezvous {
    /// By seed, the time from the start of the events to the outage.
    leads: BTreeMap<u64, Duration>,
    state: Mutex<State>,
    last_arrival: Notify,
}

#[derive(Default)]
struct State {
    started: BTreeSet<u64>,
    arrived: BTreeSet<u64>,
    phase: Phase,
}

#[derive(Clone, Copy, Default, PartialEq, PartialOrd)]
pub enum Phase {
    #[default]
    Before,
    During,
    After,
}

impl Rendezvous {
    pub fn of(scenarios: &[Scenario]) -> Self {
        let leads = scenarios.iter().map(|one| (one.seed, lead(one)));
        Self {
            leads: leads.collect(),
            state: Mutex::default(),
            last_arrival: Notify::new(),
        }
    }

    /// Notes that a scenario's workloads run.
    pub fn start(&self, seed: u64) {
        self.state.lock().started.insert(seed);
    }

    pub fn have_all_started(&self) -> bool {
        self.state.lock().started.len() == self.leads.len()
    }

    /// How long a scenario waits after that, before its events begin.
    pub fn delay(&self, seed: u64) -> Duration {
        let longest = self.leads.values().max().copied().unwrap_or_default();
        longest.saturating_sub(self.leads[&seed])
    }

    /// Notes that a scenario needs the API server no more, because it has reached the outage or has
    /// failed before it.
    pub fn arrive(&self, seed: u64) {
        let mut state = self.state.lock();
        state.started.insert(seed);
        state.arrived.insert(seed);
        if state.arrived.len() == self.leads.len() {
            self.last_arrival.notify_one();
        }
    }

    pub async fn all_arrived(&self) {
        self.last_arrival.notified().await;
    }

    pub fn phase(&self) -> Phase {
        self.state.lock().phase
    }

    pub fn enter(&self, phase: Phase) {
        self.state.lock().phase = phase;
    }
}

fn lead(scenario: &Scenario) -> Duration {
    let mut lead = Duration::ZERO;
    for step in &scenario.steps {
        if let Pause::Seconds(count) = step.pause {
            lead += seconds(count);
        }
        match step.event {
            Event::ApiOutage(_) => break,
            // The plain twin of a protected workload is restarted after this time.
            _ if scenario.config.is_none() => lead += SETTLE_TIME,
            _ => {}
        }
    }
    lead
}
