//! Plays an outage of the API server. Kubelet goes on running the pods, and reports nothing.

use std::time::Duration;

use anyhow::{Context, Result, ensure};

use super::Play;
use crate::{
    rendezvous::Phase,
    scenario::{ApiOutage, Exits},
    time::{self, seconds},
};

/// How long an application lasts without the API server, as with the usual lease of an election.
const LEASE: Duration = seconds(15);
/// The longest wait for the other scenarios, and for the end of the outage.
const LIMIT: Duration = seconds(400);

impl Play<'_> {
    /// Waits until the events can begin so that the outage meets them at the drawn moment.
    pub(super) async fn await_turn(&mut self) -> Result<()> {
        let Some(rendezvous) = &self.site.rendezvous else {
            return Ok(());
        };
        rendezvous.start(self.scenario.seed);
        let have_started = self.until(LIMIT, |_| rendezvous.have_all_started()).await?;
        ensure!(have_started, "the other scenarios have not started");
        self.pass(rendezvous.delay(self.scenario.seed)).await
    }

    pub(super) async fn lose_api_server(&mut self, outage: ApiOutage) -> Result<()> {
        let rendezvous = self.site.rendezvous.as_ref();
        let rendezvous = rendezvous.context("the control plane has no outage")?;
        let content = self.content;
        for twin in self.twins() {
            twin.world.cached_sources = Some(content);
        }
        rendezvous.arrive(self.scenario.seed);
        let has_begun = self.until(LIMIT, |_| rendezvous.phase() > Phase::Before);
        ensure!(has_begun.await?, "the outage has not begun");

        self.pass(LEASE).await?;
        self.end_applications(outage.exits);
        if outage.restarts_sidecars {
            for pod in &mut self.protected.pods {
                pod.stop_sidecar();
            }
        }

        let has_ended = self.until(LIMIT, |_| rendezvous.phase() == Phase::After);
        ensure!(has_ended.await?, "the outage has not ended");
        self.pass(seconds(outage.report_seconds)).await?;
        for twin in self.twins() {
            twin.world.cached_sources = None;
        }
        // A new leader waits until it has seen the old lease run out.
        self.pass(LEASE.saturating_sub(seconds(outage.report_seconds)))
            .await?;
        for twin in self.twins() {
            twin.world.election_lost_at = None;
        }
        Ok(())
    }

    fn end_applications(&mut self, exits: Exits) {
        let (newest, now) = (Some(self.content), time::now());
        for twin in self.twins() {
            let canary = (twin.pods.iter()).position(|pod| pod.view().content == newest);
            for (index, pod) in twin.pods.iter_mut().enumerate() {
                let does_exit = match exits {
                    Exits::Nobody => false,
                    Exits::Canary => index == canary.unwrap_or_default(),
                    Exits::Everybody => true,
                };
                if does_exit {
                    pod.container.exit(1, now);
                    twin.world.election_lost_at = Some(now);
                }
            }
        }
    }
}
