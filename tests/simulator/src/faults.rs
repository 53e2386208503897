//! The faults of a seed. Each seed leaves out many kinds, since one fault often hides another
//! (swarm testing: Groce et al., ISSTA 2012).

use std::time::Duration;

use quorate_sim_kernel::{Clock, now};

use crate::{dice, link::Link, world::World};

/// The slowest, the right and the fastest rate of a clock. The documentation allows 5 %.
pub const CLOCK_RATES: [f64; 3] = [0.952, 1.0, 1.048];
const WALL_OFFSETS: &[i64] = &[-7200, -20, -2, 0, 2, 20, 7200];

/// Probabilities for each request, write, watch event or system call.
#[derive(Clone, Debug, Default)]
pub struct FaultProfile {
    pub lost_request: f64,
    pub late_request: f64,
    pub lost_reply: f64,
    pub late_reply: f64,
    /// The three perturbations of Sieve (Sun et al., OSDI 2022): a crash right after a write, a
    /// watch that falls behind, and events that are never seen.
    pub crash: f64,
    pub stale: f64,
    pub unobserved: f64,
    /// A kind whose watches are always far behind those of the others.
    pub lagging_kind: &'static str,
    pub disk: f64,
    /// The share of pods whose pre-publish check takes seconds.
    pub slow_checks: f64,
    pub has_wrong_clocks: bool,
    /// The longest usual way of a packet, in seconds.
    pub latency: f64,
    pub page: usize,
}

impl FaultProfile {
    pub fn random() -> Self {
        let rate = |highest: f64| highest * dice::pick(&[0.0, 0.0, 0.25, 1.0]);
        Self {
            lost_request: rate(0.05),
            late_request: rate(0.04),
            lost_reply: rate(0.06),
            late_reply: rate(0.05),
            crash: rate(0.04),
            stale: rate(0.15),
            unobserved: rate(0.06),
            lagging_kind: "",
            disk: rate(0.03),
            slow_checks: 0.33,
            has_wrong_clocks: dice::chance(0.4),
            latency: dice::pick(&[0.002, 0.01, 0.05]),
            page: dice::pick(&[2, 500, 500, 500]),
        }
    }

    /// Whether requests and watches work.
    pub fn is_calm(&self) -> bool {
        let rates = [
            self.lost_request,
            self.late_request,
            self.lost_reply,
            self.late_reply,
            self.crash,
            self.stale,
            self.unobserved,
        ];
        rates.iter().all(|rate| *rate <= 0.0) && self.lagging_kind.is_empty()
    }

    /// Returns the clock of a new process.
    pub fn clock(&self) -> Clock {
        if !self.has_wrong_clocks {
            return Clock::EXACT;
        }
        Clock {
            rate: dice::pick(&CLOCK_RATES),
            wall_offset: dice::pick(WALL_OFFSETS),
        }
    }
}

impl World {
    /// Injects a fault of a process or of one of the first `clusters`. It ends by itself.
    pub fn disturb(&mut self, clusters: usize) {
        let lease = self.get("Lease", "quorate-operator");
        let leader = lease["spec"]["holderIdentity"].as_str().unwrap_or_default();
        let prefix = dice::pick(&[leader.get(.."operator-a".len()).unwrap_or_default(), "", ""]);
        let Some(victim) = dice::any(self.running(prefix)) else {
            return;
        };
        let (cluster, server, end) = (
            dice::below(clusters),
            dice::below(2),
            now() + dice::skewed(25.0),
        );
        let detail = format!("{victim:?} or server {cluster}/{server}, until {end:.1?}");
        let fault = match dice::below(8) {
            0 | 1 if self.faults.has_wrong_clocks => return self.step_clock(&victim),
            0 | 2 | 3 => {
                victim.process.kill();
                "fault: process killed"
            }
            1 | 4 => {
                victim.process.stop_until(end);
                "fault: process stopped"
            }
            5 => {
                self.network
                    .partitions
                    .insert((victim.name().to_owned(), cluster), end);
                "fault: partition"
            }
            6 => {
                let revision = self.clusters[cluster].store.revision();
                let server = &mut self.clusters[cluster].servers[server];
                (server.cached, server.lags_until) = (revision, end);
                "fault: cache lags"
            }
            _ if dice::chance(0.25) => {
                self.restart_servers(cluster, end);
                "fault: API servers restart"
            }
            _ => {
                self.take_down(cluster, server..2, end);
                "fault: API servers down"
            }
        };
        self.trace.note(fault, &detail);
    }

    /// Steps a wall clock, if this seed has wrong ones.
    pub fn step_clock(&mut self, of: &Link) {
        if self.faults.has_wrong_clocks {
            of.process.set_wall_offset(dice::pick(WALL_OFFSETS));
            self.trace.note("fault: clock stepped", of.name());
        }
    }

    pub fn take_down(&mut self, cluster: usize, servers: std::ops::Range<usize>, until: Duration) {
        for server in &mut self.clusters[cluster].servers[servers.clone()] {
            server.down_until = until;
        }
        self.cut_watches(|open| open.cluster == cluster && servers.contains(&open.server));
    }

    /// Restarts both API servers. Their new caches cannot resume an old watch.
    pub fn restart_servers(&mut self, cluster: usize, until: Duration) {
        self.take_down(cluster, 0..2, until);
        for server in &mut self.clusters[cluster].servers {
            server.refuses_until = until;
        }
        self.clusters[cluster].store.compact();
    }

    /// Ends all faults but wrong clocks, and waits for the requests that are on their way.
    pub fn heal(&mut self) {
        self.end_faults();
        for link in self.running("") {
            link.process.stop_until(Duration::ZERO);
        }
        self.run_for(self.network.drained_at.saturating_sub(now()) + Duration::from_secs(1));
    }

    /// Ends the faults of the network and of the API servers.
    pub fn end_faults(&mut self) {
        self.trace.log(format_args!("the faults end"));
        self.faults = FaultProfile {
            latency: 0.002,
            page: 500,
            ..FaultProfile::default()
        };
        self.network.partitions.clear();
        self.targeted_faults.clear();
        for cluster in &mut self.clusters {
            cluster.servers = Default::default();
        }
    }

    /// Returns whether no old request can arrive any more. Kubernetes has no precondition that
    /// would keep a late POST from creating a deleted object again.
    pub fn is_drained(&self) -> bool {
        let is_stopped = self
            .running("")
            .iter()
            .any(|link| link.process.is_stopped());
        self.network.drained_at < now() && !is_stopped
    }
}
