//! A bad day of the first cluster's control plane, as pods and controllers meet it. Unlike in
//! `faults.rs`, kubelet and Kubernetes' own controllers lose the API server too.

use std::{collections::BTreeSet, ops::Range, time::Duration};

use http::Method;
use quorate_sim_api_server::{Request, Status};
use quorate_sim_kernel::now;
use serde_json::json;

use crate::{dice, world::World};

/// The name of the quota of Secrets.
const QUOTA: &str = "limits";
const MOST_SECRETS: &str = "50";

#[derive(Default)]
pub struct ControlPlane {
    /// The last outage of the API servers.
    pub outage: Range<Duration>,
    is_frozen: bool,
    /// When kubelet reports again after it.
    pub reports_from: Duration,
    /// The pods whose application is about to exit, because it has lost an election.
    pub lost_elections: BTreeSet<String>,
    operator_back_at: Duration,
}

impl ControlPlane {
    pub fn is_away(&self) -> bool {
        self.outage.contains(&now())
    }

    pub fn is_kubelet_silent(&self) -> bool {
        (self.outage.start..self.reports_from).contains(&now())
    }

    /// How much longer frozen API servers hold each packet up.
    pub fn frozen_for(&self) -> Duration {
        if self.is_frozen {
            self.outage.end.saturating_sub(now())
        } else {
            Duration::ZERO
        }
    }

    /// Whether a process of this name must not be started now.
    pub fn keeps_away(&self, name: &str) -> bool {
        name.starts_with("operator") && now() < self.operator_back_at
    }
}

impl World {
    /// Stops or freezes the API servers for a time. Kubelet reports up to 10 s after its end.
    pub fn lose_api_servers(&mut self, time: Duration) {
        let (end, is_frozen) = (now() + time, dice::chance(0.35));
        self.control_plane.outage = now()..end;
        self.control_plane.is_frozen = is_frozen;
        self.control_plane.reports_from = end + dice::up_to(10.0);
        let detail = format!("until {end:.1?}");
        if is_frozen {
            self.trace.note("fault: control plane frozen", &detail);
        } else {
            self.trace.note("fault: control plane stopped", &detail);
            self.restart_servers(0, end);
        }
    }

    /// Ends all replicas of the operator, and starts none for a time.
    pub fn lose_operator(&mut self, time: Duration) {
        self.trace
            .note("fault: operator away", &format!("{time:.1?}"));
        self.control_plane.operator_back_at = now() + time;
        for operator in self.running("operator") {
            operator.process.kill();
        }
    }

    /// Creates a quota of Secrets that stays full, as when others take all room that gets free.
    pub fn fill_quota(&mut self) {
        self.trace.note("fault: quota full", "");
        let hard = json!({"secrets": MOST_SECRETS});
        let mut quotas = self.api("ResourceQuota");
        quotas.apply(QUOTA, json!({"spec": {"hard": hard}}));
        quotas.set_status(QUOTA, json!({"hard": hard, "used": hard}));
    }

    pub fn has_quota(&self) -> bool {
        !self.get("ResourceQuota", QUOTA).is_null()
    }

    pub fn lift_quota(&mut self) {
        self.api("ResourceQuota").delete(QUOTA);
    }

    /// Returns the answer of admission, if that quota has no room for what a request creates.
    pub fn refusal_by_quota(&self, request: &Request) -> Option<Status> {
        let creates_secret = request.method == Method::POST && request.uri.contains("/secrets");
        if !creates_secret || !self.has_quota() {
            return None;
        }
        let message = format!(
            "secrets {} is forbidden: exceeded quota: {QUOTA}, requested: secrets=1, \
             used: secrets={MOST_SECRETS}, limited: secrets={MOST_SECRETS}",
            request.body["metadata"]["name"]
        );
        Some(Status(403, "Forbidden", message))
    }
}
