//! The event loop, which interleaves processes with everything around them.

use std::{
    collections::BTreeMap,
    rc::Rc,
    sync::{Arc, mpsc},
    time::Duration,
};

use quorate_sim_api_server::User;
use quorate_sim_kernel::{Clock, Kernel, Process, now};

use crate::{
    cluster::Cluster,
    control_plane::ControlPlane,
    dice,
    faults::FaultProfile,
    link::{Link, Message},
    network::Network,
    targeted_faults::TargetedFault,
    trace::Trace,
};

/// The interval of kubelets and controllers.
const TICK: Duration = Duration::from_millis(500);

/// How long a system may need to settle. It is below the operator's resync, which would hide a
/// missed event.
const SETTLE_LIMIT: Duration = Duration::from_secs(200);

type Action = Box<dyn FnOnce(&mut World)>;

pub struct World {
    pub seed: u64,
    pub clusters: [Cluster; 3],
    pub network: Network,
    pub control_plane: ControlPlane,
    pub faults: FaultProfile,
    pub targeted_faults: Vec<TargetedFault>,
    pub trace: Trace,
    processes: Vec<Link>,
    kernel: Kernel,
    /// The actions by their time, and then by the order of their arrival.
    agenda: BTreeMap<(Duration, u64), Action>,
    scheduled: u64,
    messages: (mpsc::Sender<Message>, mpsc::Receiver<Message>),
}

impl World {
    pub fn new(seed: u64, is_verbose: bool) -> Self {
        let kernel = Kernel::boot(seed);
        let (faults, mut trace) = (FaultProfile::random(), Trace::default());
        (trace.is_verbose, trace.has_wrong_clocks) = (is_verbose, faults.has_wrong_clocks);
        trace.log(format_args!("{faults:?}"));
        Self {
            seed,
            clusters: std::array::from_fn(|_| Cluster::new()),
            network: Network::default(),
            control_plane: ControlPlane::default(),
            faults,
            targeted_faults: Vec::new(),
            trace,
            processes: Vec::new(),
            kernel,
            agenda: BTreeMap::new(),
            scheduled: 0,
            messages: mpsc::channel(),
        }
    }

    pub fn after(&mut self, delay: Duration, action: impl FnOnce(&mut Self) + 'static) {
        self.scheduled += 1;
        self.agenda
            .insert((now() + delay, self.scheduled), Box::new(action));
    }

    /// Runs a controller now, and at each tick.
    pub fn control(&mut self, mut controller: impl FnMut(&mut Self) + 'static) {
        controller(self);
        self.after(TICK, |world| world.control(controller));
    }

    pub fn spawn(&mut self, user: User, program: impl AsyncFnOnce(Link) + 'static) -> Link {
        self.spawn_with(user, self.faults.clock(), program)
    }

    pub fn spawn_with(
        &mut self,
        user: User,
        clock: Clock,
        program: impl AsyncFnOnce(Link) + 'static,
    ) -> Link {
        let link = Link {
            user: Arc::new(user),
            process: Process::new(clock),
            outbox: self.messages.0.clone(),
        };
        self.trace
            .log(format_args!("{link:?} starts, {:?}", link.process.clock()));
        self.kernel
            .spawn(&link.process, Box::pin(program(link.clone())));
        self.processes.push(link.clone());
        link
    }

    /// Runs a program as a person, and expects that it ends without an error.
    pub fn run_script(
        &mut self,
        check: &'static str,
        program: impl AsyncFnOnce(Link) -> Result<(), String> + 'static,
    ) {
        let person = self.spawn(user("person"), async move |link| {
            let result = Box::pin(program(link.clone())).await;
            link.tell(move |world| world.trace.expect(check, result));
        });
        self.settle(check, Duration::ZERO, |_| {
            let has_ended = !person.process.is_alive();
            has_ended.then_some(()).ok_or("a call hangs".to_owned())
        });
    }

    /// Runs a program, and starts it again some time after each end.
    pub fn supervise(&mut self, name: &str, program: impl AsyncFn(Link) + 'static) {
        let (user, program, mut running) = (user(name), Rc::new(program), None::<Link>);
        self.control(move |world| {
            if world.control_plane.keeps_away(&user.name) {
                return;
            }
            if running
                .as_ref()
                .is_none_or(|link| !link.process.is_alive() && dice::chance(0.4))
            {
                let program = Rc::clone(&program);
                running = Some(world.spawn(user.clone(), async move |link| program(link).await));
            }
        });
    }

    /// Returns the live processes whose names start like this.
    pub fn running(&self, prefix: &str) -> Vec<Link> {
        let is_wanted = |link: &&Link| link.process.is_alive() && link.name().starts_with(prefix);
        self.processes.iter().filter(is_wanted).cloned().collect()
    }

    pub fn run_for(&mut self, time: Duration) {
        let end = now() + time;
        loop {
            let next = self
                .agenda
                .keys()
                .next()
                .map(|(at, _)| *at)
                .filter(|at| *at <= end);
            if self.kernel.step(next.unwrap_or(end)) {
                while let Ok(message) = self.messages.1.try_recv() {
                    message(self);
                }
            } else if next.is_some() {
                self.agenda.pop_first().unwrap().1(self);
            } else {
                return;
            }
        }
    }

    /// Expects that a goal is reached, and then holds for `quiet` without any write but those of
    /// Leases: Anvil's eventually stable reconciliation.
    pub fn settle(
        &mut self,
        check: &str,
        quiet: Duration,
        goal: impl Fn(&Self) -> Result<(), String>,
    ) {
        let (deadline, mut missed) = (now() + SETTLE_LIMIT, now());
        loop {
            self.run_for(TICK * 4);
            let reached = goal(self);
            if reached.is_err() {
                missed = now();
            }
            let last = self
                .trace
                .writes
                .iter()
                .rfind(|write| write.kind != "Lease")
                .unwrap_or(&self.trace.writes[0]);
            if reached.is_ok() && now() >= missed.max(last.at) + quiet {
                return;
            }
            if now() > deadline + quiet {
                let restless = format!("{} still writes {} {}", last.by, last.kind, last.name());
                return self.trace.expect(check, reached.and(Err(restless)));
            }
        }
    }
}

/// Returns a user that is no pod.
pub fn user(name: &str) -> User {
    User {
        name: name.to_owned(),
        pod_uid: None,
    }
}
