//! The life of a container under kubelet: starts, probes, exits and back-off. Pure.

use std::time::Duration;

use crate::{
    scenario::Application,
    time::{FAILURE_THRESHOLD, PROBE_PERIOD, Time, seconds},
    world::{Behaviour, Run},
};

/// How long kubelet takes to start or stop a container, or to act on its exit.
pub const SYNC: Duration = seconds(1);
const FIRST_BACK_OFF: Duration = seconds(10);
/// As with kubelet's setting `maxContainerRestartPeriod`. Its default of five minutes would not fit
/// the shortened periods.
pub const LONGEST_BACK_OFF: Duration = seconds(20);

#[derive(Clone, Copy)]
pub enum State {
    Creating,
    ConfigError,
    Running(Run),
    Exited(Exit),
    BackOff,
}

#[derive(Clone, Copy)]
pub struct Exit {
    pub code: i32,
    pub started_at: Time,
    pub at: Time,
}

pub struct Container {
    pub state: State,
    /// The exit before the present state.
    pub last_exit: Option<Exit>,
    pub restarts: u32,
    pub crashes: u32,
    pub first_start: Option<Time>,
    pub is_ready: bool,
    pub has_been_ready: bool,
    /// When `is_ready` last changed.
    pub transition: Time,
    /// When the next start or probe is due.
    due: Time,
    failed_probes: u32,
}

impl Container {
    pub fn new(now: Time) -> Self {
        Self {
            state: State::Creating,
            last_exit: None,
            restarts: 0,
            crashes: 0,
            first_start: None,
            is_ready: false,
            has_been_ready: false,
            transition: now,
            due: now + SYNC,
            failed_probes: 0,
        }
    }

    pub const fn run(&self) -> Option<&Run> {
        match &self.state {
            State::Running(run) => Some(run),
            _ => None,
        }
    }

    pub const fn run_mut(&mut self) -> Option<&mut Run> {
        match &mut self.state {
            State::Running(run) => Some(run),
            _ => None,
        }
    }

    pub fn is_start_due(&self, now: Time) -> bool {
        self.run().is_none() && now >= self.due
    }

    pub fn start(&mut self, run: Run, application: &Application) {
        self.leave_exit();
        self.restarts += u32::from(self.first_start.is_some());
        self.first_start.get_or_insert(run.since);
        (self.state, self.due) = (State::Running(run), run.since + PROBE_PERIOD);
        self.set_ready(!application.has_probe(), run.since);
    }

    /// Records that the container cannot be created. Kubelet tries again.
    pub fn fail_to_start(&mut self, state: State, now: Time) {
        self.leave_exit();
        (self.state, self.due) = (state, now + 2 * SYNC);
    }

    /// Acts on what the running process does.
    pub fn observe(&mut self, behaviour: Behaviour, application: &Application, now: Time) {
        if let Behaviour::Exits(code) = behaviour {
            return self.exit(code, now);
        }
        if !application.has_probe() || now < self.due {
            return;
        }
        self.due = (self.due + PROBE_PERIOD).max(now + SYNC);
        if behaviour == Behaviour::Works {
            self.failed_probes = 0;
            self.set_ready(true, now);
        } else {
            self.failed_probes += 1;
            self.set_ready(self.is_ready && self.failed_probes < FAILURE_THRESHOLD, now);
        }
    }

    /// Ends a running process. The first restart follows at once, and later ones back off, whatever
    /// the code is.
    pub fn exit(&mut self, code: i32, now: Time) {
        let Some(started_at) = self.run().map(|run| run.since) else {
            return;
        };
        self.state = State::Exited(Exit {
            code,
            started_at,
            at: now,
        });
        self.crashes += u32::from(code != 0);
        self.set_ready(false, now);
        self.due = now
            + match self.restarts {
                0 => SYNC,
                1 => FIRST_BACK_OFF,
                _ => LONGEST_BACK_OFF,
            };
    }

    /// Shows the back-off, which kubelet does in the sync after the exit.
    pub fn back_off(&mut self, now: Time) {
        if matches!(self.state, State::Exited(exit) if now >= exit.at + SYNC) {
            self.leave_exit();
            self.state = State::BackOff;
        }
    }

    /// Whether the process has ended its work with 0, and waits for its next run.
    pub fn is_between_runs(&self) -> bool {
        match self.state {
            State::Exited(exit) => exit.code == 0,
            State::BackOff => self.last_exit.is_some_and(|exit| exit.code == 0),
            _ => false,
        }
    }

    fn leave_exit(&mut self) {
        if let State::Exited(exit) = self.state {
            self.last_exit = Some(exit);
        }
    }

    fn set_ready(&mut self, is_ready: bool, now: Time) {
        if is_ready != self.is_ready {
            (self.is_ready, self.transition) = (is_ready, now);
        }
        self.has_been_ready |= is_ready;
    }
}
