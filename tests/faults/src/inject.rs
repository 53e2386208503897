//! Begins and ends each kind of fault.

use anyhow::{Context, Result};
use quorate_coordination::Random;
use quorate_harness::process::Process;
use quorate_testing::lock::client::choose;
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::time::sleep;

use crate::{
    author::CONFIGS,
    client,
    control_plane::ControlPlane,
    etcd::Recorder,
    fault::Fault,
    history::Mark,
    workload::{CLOCK_RATES, Pod, Workload},
};

const OPERATOR_BINDING: &str =
    "/apis/rbac.authorization.k8s.io/v1/clusterrolebindings/quorate-operator";

pub struct Injector<'a> {
    plane: &'a mut ControlPlane,
    workload: &'a mut Workload,
    random: Random,
    leader: Vec<String>,
    /// A client, and about a third of the sidecars.
    victims: Vec<String>,
    replaced: Option<Pod>,
}

impl<'a> Injector<'a> {
    pub fn new(plane: &'a mut ControlPlane, workload: &'a mut Workload, random: Random) -> Self {
        let mut victims: Vec<_> = workload
            .pods
            .iter()
            .map(|pod| pod.sidecar.clone())
            .collect();
        victims.sort_by_cached_key(|_| random.bits());
        victims.truncate(victims.len().div_ceil(3));
        victims.push(format!("client-{}", choose(&random, CLOCK_RATES.len())));
        let leader = workload
            .programs
            .lock()
            .values()
            .filter(|one| one.is_leader)
            .map(|one| one.launch.name.clone())
            .collect();
        Self {
            plane,
            workload,
            random,
            leader,
            victims,
            replaced: None,
        }
    }

    /// Returns what this run lacks for a fault.
    pub fn lacks(&self, fault: Fault) -> Option<&'static str> {
        match fault {
            Fault::DiskFull | Fault::DiskReadOnly if self.workload.disk.is_none() => {
                Some("a mount namespace")
            }
            Fault::ClocksStep if self.workload.setup.faketime.is_none() => Some("libfaketime"),
            Fault::MinorityLost | Fault::MajorityLost if self.plane.others.is_empty() => {
                Some("three clusters")
            }
            _ => None,
        }
    }

    /// Begins a fault, or ends it.
    pub async fn set(&mut self, fault: Fault, on: bool) -> Result<()> {
        let (home, workload) = (&mut self.plane.home, &mut *self.workload);
        if on {
            workload.history.record(Mark::Fault.note(fault));
        }
        let signal = if on { Signal::STOP } else { Signal::CONT };
        let programs = match fault {
            Fault::LeaderKilled | Fault::LeaderStopped => &self.leader,
            _ => &self.victims,
        };
        match fault {
            Fault::LeaderKilled | Fault::PodsKilled => {
                workload.each(programs, |one| one.set_down(on));
            }
            Fault::LeaderStopped | Fault::PodsStopped => {
                workload.each(programs, |one| one.process.signal(signal));
            }
            Fault::PodReplaced => {
                if let Some(pod) = self.replaced.take() {
                    workload.clean_up(home, &pod).await?;
                } else {
                    // The first two pods serve the local API, on ports that stay in use.
                    let index = 2 + choose(&self.random, workload.pods.len() - 2);
                    self.replaced = Some(workload.replace_pod(home, index).await?);
                }
            }
            Fault::ClocksStep => {
                for program in workload.programs.lock().keys() {
                    let wrong = ["+1h", "-1h"][choose(&self.random, 2)];
                    workload.set_clock(program, if on { wrong } else { "+0" })?;
                }
            }
            Fault::DiskFull => workload.disk.as_ref().context("no disk")?.set_full(on)?,
            Fault::DiskReadOnly => {
                workload
                    .disk
                    .as_ref()
                    .context("no disk")?
                    .set_read_only(on)
                    .await?;
            }
            Fault::ObjectsDeleted if on => self.delete_objects().await?,
            Fault::ObjectsDeleted => {}
            Fault::RightsRevoked => self.revoke_rights(on).await?,
            Fault::MinorityLost => self.plane.others[0].cluster.pause_api_server(0, on),
            Fault::MajorityLost => {
                for other in &self.plane.others {
                    other.cluster.pause_api_server(0, on);
                }
            }

            Fault::Partition if on => home
                .network
                .change(|now| now.partitioned = [&self.leader[..], programs].concat()),
            Fault::Partition => home.network.change(|now| now.partitioned.clear()),
            Fault::RequestsFail
            | Fault::RepliesLost
            | Fault::SlowApi
            | Fault::TokensExpired
            | Fault::WatchesCut
            | Fault::WatchesExpired
            | Fault::WatchesStale
            | Fault::EventsDuplicated => {
                for member in self.plane.members() {
                    member.network.set(fault, on);
                }
            }

            Fault::ApiServersStalled => home
                .cluster
                .api_servers
                .iter()
                .for_each(|one| one.signal(signal)),
            Fault::EtcdLeaderStopped if on => home
                .cluster
                .cut_off_etcd(home.cluster.etcd_leader().await?, true),
            Fault::EtcdLeaderStopped => home.cluster.etcd.iter().for_each(|one| one.signal(signal)),
            Fault::EtcdFull => self.plane.etcd.set_full(on).await?,
            Fault::ApiServerKilled if on => home.kill_api_servers(&[choose(&self.random, 2)]),
            Fault::ApiServersKilled if on => home.kill_api_servers(&[0, 1]),
            Fault::EtcdLeaderKilled if on => home.cluster.kill_etcd_leader().await.map(drop)?,
            Fault::EtcdKilled if on => home.cluster.etcd.iter_mut().for_each(Process::kill),
            Fault::EtcdRestored if on => self.restore_etcd().await?,
            Fault::ApiServerKilled
            | Fault::ApiServersKilled
            | Fault::EtcdLeaderKilled
            | Fault::EtcdKilled
            | Fault::EtcdRestored => home.restart_killed().await?,
        }
        Ok(())
    }

    async fn delete_objects(&self) -> Result<()> {
        let (home, workload) = (&self.plane.home, &self.workload);
        for lock in client::LOCKS {
            // The chart's policy rejects this while the lock is held.
            let _ = home
                .admin
                .once(
                    "DELETE",
                    &workload.path(&format!("leases/{lock}")),
                    &Value::Null,
                )
                .await;
        }
        for config in CONFIGS {
            for suffix in ["quorate", "quorate-next"] {
                home.recovery
                    .delete(&workload.path(&format!("secrets/{config}.{suffix}")))
                    .await?;
            }
        }
        home.admin.delete(&workload.path("configreplicas")).await
    }

    async fn revoke_rights(&self, on: bool) -> Result<()> {
        let admin = &self.plane.home.admin;
        let subjects = |namespace: &str, name: &str| {
            let account = json!({"kind": "ServiceAccount", "namespace": namespace, "name": name});
            json!({"subjects": (!on).then_some([account])})
        };
        admin
            .patch(
                OPERATOR_BINDING,
                subjects("quorate-system", "quorate-operator"),
            )
            .await?;
        let bindings = self.workload.path("rolebindings");
        let listed = admin.call("GET", &bindings, &Value::Null).await?;
        for binding in listed["items"].as_array().context("no list")? {
            let path = format!(
                "{bindings}/{}",
                quorate_testing::history::meta(binding, "name")
            );
            admin
                .patch(&path, subjects(&self.workload.namespace, "default"))
                .await?;
        }
        Ok(())
    }

    /// Loses some seconds of writes, as docs/operations.md describes a restore. The API servers
    /// stay down.
    async fn restore_etcd(&mut self) -> Result<()> {
        let (plane, workload) = (&mut *self.plane, &mut *self.workload);
        plane.home.back_up_etcd()?;
        sleep(workload.ttl / 2).await;
        plane.home.kill_api_servers(&[0, 1]);
        let revision = workload.recorder.catch_up().await?;
        workload.recorder.stop().await;
        workload
            .history
            .record(Mark::Restored.note(format!("at revision {revision}")));
        plane.home.restore_etcd()?;
        plane.etcd.bump_above(revision).await?;
        workload.recorder =
            Recorder::start(&plane.etcd, &workload.namespace, &workload.history).await?;
        Ok(())
    }
}
