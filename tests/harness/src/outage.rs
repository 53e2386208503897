//! An outage of the whole control plane, as in the upgrade of a managed cluster. Nodes and their
//! pods keep running.

use anyhow::Result;

use crate::Cluster;

/// How the API server is away.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outage {
    /// It is killed, so connections are refused. It returns with empty caches.
    Stopped,
    /// It keeps its connections and accepts new ones, but answers nothing.
    Frozen,
}

impl Cluster {
    /// Takes the first API server away until [`Cluster::end_outage`].
    ///
    /// The controller manager and the scheduler end too, as they do in a real cluster when they
    /// lose their elections. A controller manager that outlived the outage would take each node for
    /// lost, because it has seen no heartbeat.
    pub fn begin_outage(&mut self, outage: Outage) {
        match outage {
            Outage::Stopped => self.kill_api_server(0),
            Outage::Frozen => self.pause_api_server(0, true),
        }
        for controller in self
            .controller_manager
            .iter_mut()
            .chain(&mut self.scheduler)
        {
            controller.kill();
        }
    }

    /// Brings the API server back, and starts the controller manager and the scheduler again.
    /// Kubelet and the pods reconnect by themselves, which this does not wait for.
    ///
    /// # Errors
    /// When a component does not become ready.
    pub async fn end_outage(&mut self) -> Result<()> {
        self.bring_api_server_back().await?;
        self.restart_controllers().await
    }

    /// Ends an outage for the API server alone. [`Cluster::restart_controllers`] does the rest.
    ///
    /// # Errors
    /// When it does not become ready.
    pub async fn bring_api_server_back(&mut self) -> Result<()> {
        if self.api_servers[0].ended().is_some() {
            return self.restart_api_server(0).await;
        }
        self.pause_api_server(0, false);
        Ok(())
    }
}
