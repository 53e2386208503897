//! The database of a client: one pod, which accepts only the password that it has read at its
//! start.

use anyhow::Result;
use serde_json::{Value, json};

use crate::{
    api::Namespace,
    manifests::{self, Version},
    pod::Pod,
    scenario::{DatabaseUse, Kind, Role, Scenario, Spelling},
    world::World,
};

/// The name of its StatefulSet, and of that one's config.
pub const NAME: &str = "database";

pub struct Server {
    pub scenario: Scenario,
    pub pods: Vec<Pod>,
    world: World,
}

impl Server {
    /// Returns `None` unless the application is a client.
    pub fn of(client: &Scenario) -> Option<Self> {
        let mut scenario = client.clone();
        scenario.workload.kind = Kind::StatefulSet {
            spelling: Spelling::Absent,
            is_parallel: false,
            first_ordinal: 0,
        };
        let application = &mut scenario.application;
        // It starts so slowly that its client's canary fails first.
        (
            application.role,
            application.database,
            application.start_seconds,
        ) = (Role::Server, DatabaseUse::Never, 7);
        (client.application.role == Role::Client).then(|| Self {
            scenario,
            pods: Vec::new(),
            world: World::default(),
        })
    }

    pub async fn create(&self, namespace: &Namespace, is_protected: bool) -> Result<()> {
        let version = Version {
            replicas: 1,
            ..Version::default()
        };
        let (mut set, mut config) = (
            manifests::workload(&self.scenario, version, is_protected),
            manifests::config(&self.scenario)?,
        );
        (
            config["metadata"]["name"],
            config["spec"]["workload"]["name"],
        ) = (NAME.into(), NAME.into());
        set["metadata"]["name"] = NAME.into();
        set["spec"]["selector"]["matchLabels"] = json!({"app": NAME});
        set["spec"]["template"]["metadata"]["labels"] = json!({"app": NAME});
        if is_protected {
            namespace.create("distributedconfigs", &config).await?;
        }
        namespace.create("statefulsets", &set).await.map(drop)
    }

    /// Plays its pod once, and returns the password that it accepts now.
    pub async fn step(&mut self, namespace: &Namespace) -> Result<Option<u32>> {
        for pod in &mut self.pods {
            if pod.placed_at.is_none() {
                pod.bind(namespace).await?;
            }
            pod.advance(namespace, &self.scenario, &mut self.world)
                .await?;
            pod.report(namespace).await?;
        }
        self.pods.retain(|pod| !pod.is_gone);
        let mut ready = self.pods.iter().filter(|pod| pod.container.is_ready);
        Ok(ready.find_map(|pod| Some(pod.container.run()?.content.password)))
    }

    pub async fn remove(namespace: &Namespace) -> Result<()> {
        for resource in ["statefulsets", "distributedconfigs"] {
            namespace
                .delete(&format!("{resource}/{NAME}"), &Value::Null)
                .await?;
        }
        Ok(())
    }
}
