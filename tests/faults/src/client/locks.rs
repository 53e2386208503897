//! The tasks that hold something: locks, leadership, and RedLock.

use std::{sync::OnceLock, time::Duration};

use anyhow::{Context, Result};
use quorate_coordination::{Boottime, Clock, Election, KubeNamespace, Lock, Mode, RedLock};
use quorate_crds::names::FENCING_TOKEN;
use quorate_testing::{
    history::Event,
    lock::{
        client::{Script, TestEnv, Variant, run_client},
        history::{self as lock, Grant},
    },
};
use serde_json::{Value, json};
use tokio::time::sleep;

use super::{FENCED, LIMIT, MUTEX, REDLOCK, WRITTEN_BY, Worker, print};
use crate::json_api::{JsonApi, path};

impl Worker<'_> {
    pub async fn lock(&self, name: &str, modes: Vec<Mode>) -> Result<()> {
        let lock = Lock::on_lease(
            &self.namespace,
            name,
            self.session.clone(),
            self.options.ttl,
        )?;
        let script = Script {
            who: self.options.name.clone(),
            ttl: self.options.ttl,
            modes,
            cycles: 1,
            hold: self.options.ttl / 4,
            pause: self.options.ttl / 12,
            rate: self.options.clock_rate,
            variant: match (self.options.defective, name) {
                (false, _) => Variant::Right,
                (true, MUTEX) => Variant::Thief,
                (true, _) => Variant::ConstantToken,
            },
        };
        let env = LockEnv {
            worker: self,
            name,
            first_claim: OnceLock::new(),
        };
        self.repeat(async || Ok(run_client(&lock, &script, &self.session.random, &env).await?))
            .await
    }

    pub async fn election(&self) -> Result<()> {
        let election = Election::on_lease(
            &self.namespace,
            "election",
            self.session.clone(),
            self.options.ttl,
        )?;
        self.repeat(async || {
            let asked = Boottime.now();
            let leader = election.campaign().await?;
            self.hold(asked, leader.term(), || {
                leader.valid_for().div_f64(self.options.clock_rate)
            })
            .await;
            Ok(leader.resign().await?)
        })
        .await
    }

    pub async fn redlock(&self) -> Result<()> {
        let namespaces = self.clusters.iter().map(|(name, client)| {
            (
                name.clone(),
                KubeNamespace::new(client.clone(), &self.options.namespace),
            )
        });
        let lock = RedLock::on_leases(
            namespaces.collect(),
            REDLOCK,
            self.session.clone(),
            self.options.ttl,
        )?;
        self.repeat(async || {
            let asked = Boottime.now();
            let held = lock.acquire(Some(LIMIT)).await?;
            self.hold(asked, held.token(), || {
                held.valid_for().div_f64(self.options.clock_rate)
            })
            .await;
            Ok(held.release().await?)
        })
        .await
    }

    pub async fn sidecar_lock(&self) -> Result<()> {
        let claim = json!({"ttl": self.options.ttl.as_secs(), "wait": 5});
        self.repeat(async || {
            let (sidecar, asked) = (
                JsonApi::new(vec![self.sidecars.next_client()]),
                Boottime.now(),
            );
            let held = sidecar.once("POST", "/v1/locks/local", &claim).await?;
            // The response may be late, so its time counts from the request.
            let until =
                asked + Duration::from_secs_f64(held["validFor"].as_f64().context("no time")?);
            let token = held["token"].as_u64().context("no token")?;
            self.hold(asked, token, || until.saturating_sub(Boottime.now()))
                .await;
            let lease = format!(
                "/v1/locks/local/{}",
                held["lease"].as_str().context("no lease")?
            );
            sidecar.once("DELETE", &lease, &Value::Null).await.map(drop)
        })
        .await
    }

    /// Records an exclusive grant, and holds it for a while, sometimes beyond a renewal. Its name
    /// is that of the task, since the claim in the Lease is not known.
    async fn hold(&self, asked: Duration, token: u64, valid_for: impl Fn() -> Duration) {
        let note = |event| print(Event::Lock(format!("{:?}", self.task), event));
        let (claim, from) = (self.session.random.id(), Boottime.now());
        note(lock::Event::Granted(Grant {
            who: self.options.name.clone(),
            claim: claim.clone(),
            mode: Mode::Exclusive,
            token,
            asked,
            from,
            until: from,
        }));
        print(self.done());
        for _ in 0..if self.one_in(6) { 4 } else { 1 } {
            // The clock comes first: a process that is stopped here must not claim a later time.
            let (now, valid) = (Boottime.now(), valid_for());
            if valid.is_zero() {
                break;
            }
            note(lock::Event::ValidUntil {
                claim: claim.clone(),
                until: now + valid,
            });
            sleep(self.session.random.up_to(self.options.ttl / 4)).await;
        }
        note(lock::Event::Ended {
            claim,
            at: Boottime.now(),
        });
    }
}

struct LockEnv<'a> {
    worker: &'a Worker<'a>,
    name: &'a str,
    first_claim: OnceLock<String>,
}

impl TestEnv for LockEnv<'_> {
    fn now(&self) -> Duration {
        Boottime.now()
    }

    fn note(&self, event: lock::Event) {
        if matches!(event, lock::Event::Granted(_)) {
            print(self.worker.done());
        }
        print(Event::Lock(self.name.to_owned(), event));
    }

    /// Writes without a version, so that only the fence stops a late write.
    async fn write(&self, grant: &Grant, _: &[u32]) -> Option<bool> {
        if self.name != MUTEX {
            return None;
        }
        let Worker {
            options, clusters, ..
        } = self.worker;
        let annotations = if options.defective {
            json!({WRITTEN_BY: self.first_claim.get_or_init(|| grant.claim.clone())})
        } else {
            json!({WRITTEN_BY: grant.claim, FENCING_TOKEN: grant.token.to_string()})
        };
        let secret = path(&options.namespace, &format!("secrets/{FENCED}"));
        let patch = json!({"metadata": {"annotations": annotations}});
        match JsonApi::new(vec![clusters[0].1.clone()])
            .once("PATCH", &secret, &patch)
            .await
        {
            Ok(_) => Some(true),
            Err(error) => error.to_string().contains("must not fall").then_some(false),
        }
    }
}
