//! The leader election of client-go (`tools/leaderelection`), on the Lease of a lock.

use std::time::Duration;

use http::{Method, Request};
use jiff::Timestamp;
use quorate_sim_kernel::now;
use quorate_testing::require;
use serde_json::{Value, json};
use tokio::time::{sleep, timeout};

use super::{TTL, grants};
use crate::{cluster::NAMESPACE, dice, link::Link, trace::Trace};

pub const NAME: &str = "client-go";
const RETRY_PERIOD: Duration = Duration::from_secs(1);
const RENEW_DEADLINE: Duration = Duration::from_secs(4);

struct Elector {
    client: kube::Client,
    identity: String,
    /// The stated duration in seconds. A person's Lease may have none.
    duration: Option<u64>,
    /// The Lease as it was last read or written.
    lease: Value,
    /// The record of the last read, and since when it is the same. client-go has no margin for the
    /// rate of its clock, so this is the true time.
    observed: (Value, Duration),
}

/// Leads again and again.
pub async fn lead(link: Link) {
    // The next holder finds a `renewTime` that is ahead of its own clock.
    link.process.set_wall_offset(dice::pick(&[0, 7200]));
    let mut elector = Elector {
        client: link.client(0),
        identity: format!("{NAME}_{}", dice::bits()),
        duration: dice::chance(0.85).then_some(TTL.as_secs()),
        lease: Value::Null,
        observed: (Value::Null, now()),
    };
    loop {
        elector.poll().await;
        link.tell(|world| world.trace.count("terms of client-go"));
        for _ in 0..dice::below(4) {
            sleep(RETRY_PERIOD).await;
            if timeout(RENEW_DEADLINE, elector.poll()).await.is_err() {
                break;
            }
        }
        // Only some programs set `ReleaseOnCancel`.
        if dice::chance(0.7) {
            let mut spec = elector.lease["spec"].clone();
            (spec["holderIdentity"], spec["leaseDurationSeconds"]) = (json!(""), json!(1));
            if elector.is_leader() {
                elector.write(spec).await;
            }
        }
        sleep(TTL + dice::up_to(6.0)).await;
    }
}

impl Elector {
    async fn poll(&mut self) {
        while self.try_acquire_or_renew().await.is_none() {
            sleep(RETRY_PERIOD + dice::up_to(1.2)).await;
        }
    }

    async fn try_acquire_or_renew(&mut self) -> Option<()> {
        let (began, wall) = (now(), format!("{:.6}", Timestamp::now()));
        self.lease = self.call(Method::GET, "/lock", &Value::Null).await?;
        let old = &self.lease["spec"];
        if self.observed.0 != record(old) {
            self.observed = (record(old), now());
        }
        let duration = Duration::from_secs(old["leaseDurationSeconds"].as_u64().unwrap_or(0));
        let is_leader = self.is_leader();
        if !is_leader && !holder(old).is_empty() && self.observed.1 + duration > began {
            return None;
        }
        self.write(json!({
            "holderIdentity": self.identity,
            "leaseDurationSeconds": self.duration,
            "acquireTime": if is_leader { old["acquireTime"].clone() } else { json!(wall) },
            "renewTime": wall,
            "leaseTransitions": old["leaseTransitions"].as_i64().unwrap_or(0) + i64::from(!is_leader),
            "strategy": "OldestEmulationVersion",
        }))
        .await
    }

    fn is_leader(&self) -> bool {
        holder(&self.lease["spec"]) == self.identity
    }

    /// Replaces the spec, and keeps the metadata.
    async fn write(&mut self, spec: Value) -> Option<()> {
        let (method, path, mut lease) = match self.lease.clone() {
            Value::Null => (Method::POST, "", json!({"metadata": {"name": "lock"}})),
            lease => (Method::PUT, "/lock", lease),
        };
        lease["spec"] = spec;
        let written = self.call(method, path, &lease).await;
        self.lease = written.filter(|lease| !lease.is_null())?;
        Some(())
    }

    /// Returns the Lease, or null if there is none.
    async fn call(&self, method: Method, path: &str, body: &Value) -> Option<Value> {
        let uri = format!("/apis/coordination.k8s.io/v1/namespaces/{NAMESPACE}/leases{path}");
        let request = Request::builder().method(method).uri(uri);
        let request = request.body(body.to_string().into_bytes()).unwrap();
        let reply = Box::pin(timeout(RENEW_DEADLINE / 2, self.client.request(request)));
        match reply.await.ok()? {
            Ok(lease) => Some(lease),
            Err(kube::Error::Api(status)) if status.code == 404 => Some(Value::Null),
            Err(_) => None,
        }
    }
}

fn holder(spec: &Value) -> &str {
    spec["holderIdentity"].as_str().unwrap_or_default()
}

/// Returns what client-go compares: a `LeaderElectionRecord` in JSON, with times in whole seconds.
fn record(spec: &Value) -> Value {
    let seconds = |field: &str| spec[field].as_str()?.get(.."2027-01-01T00:00:00".len());
    json!([
        holder(spec),
        spec["leaseDurationSeconds"],
        seconds("acquireTime"),
        seconds("renewTime"),
        spec["leaseTransitions"],
    ])
}

/// No grant is valid from a write of client-go as the holder to its release, or to the end of its
/// duration.
pub fn is_respected(trace: &Trace) -> Result<(), String> {
    let grants = grants(trace);
    let writes: Vec<_> = trace.of("Lease").filter(|write| write.by == NAME).collect();
    for (index, write) in writes.iter().enumerate() {
        let spec = &write.after["spec"];
        let duration = Duration::from_secs(spec["leaseDurationSeconds"].as_u64().unwrap_or(15));
        let next = writes.get(index + 1).map_or(Duration::MAX, |next| next.at);
        let end = next.min(write.at + duration);
        for grant in grants.iter().filter(|_| !holder(spec).is_empty()) {
            require!(
                grant.from.max(write.at) >= grant.until.min(end),
                "client-go leads from {:?} to {end:?}, beside {grant:?}",
                write.at
            );
        }
    }
    Ok(())
}

/// Quorate keeps a field of the Lease that it does not use.
pub fn fields_stay(trace: &Trace) -> Result<(), String> {
    for write in trace.of("Lease").filter(|write| write.by != NAME) {
        let [before, after] = [&write.before, &write.after].map(|one| &one["spec"]["strategy"]);
        require!(
            write.after.is_null() || before == after,
            "{} drops {before} at {:?}",
            write.by,
            write.at
        );
    }
    Ok(())
}
