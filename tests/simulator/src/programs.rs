//! Starts the operator and the plugin as their `main` does.

use std::{future::pending, sync::Arc, time::Duration};

use clap::Parser;
use quorate_cli::{cluster::Cluster, options::Options, printer::Printer};
use quorate_operator::{Settings, controller::leader::Election};
use tokio::{net::TcpListener, time::sleep};

use crate::{
    cluster::NAMESPACE,
    dice,
    link::Link,
    world::{World, user},
};

/// Runs an operator in a cluster, until it fails or `shutdown` ends.
pub async fn operator(link: Link, cluster: usize, settings: Settings, shutdown: Option<Duration>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let settings = Settings {
        member_network: Some(Arc::new(link.clone())),
        ..settings
    };
    let shutdown = async {
        match shutdown {
            Some(time) => sleep(time).await,
            None => pending().await,
        }
    };
    let ended = Box::pin(quorate_operator::run(
        link.client(cluster),
        settings,
        listener,
        shutdown,
    ))
    .await;
    let line = format!(
        "{link:?} exits: {:?}",
        ended.map_err(|error| error.to_string())
    );
    link.tell(move |world| world.trace.log(format_args!("{line}")));
}

impl World {
    /// Runs two replicas of the operator. Early in the run, some get SIGTERM, as in an upgrade.
    pub fn start_operators(&mut self, settings: &Settings) {
        for name in ["operator-a", "operator-b"] {
            let election = Election {
                namespace: NAMESPACE.to_owned(),
                lease: "quorate-operator".to_owned(),
                ttl: Duration::from_secs(15),
                identity: name.to_owned(),
                process: None,
                signs: false,
            };
            let settings = Settings {
                election: Some(election),
                ..settings.clone()
            };
            self.supervise(name, async move |link| {
                let is_replaced = quorate_sim_kernel::now().as_secs() < 20 && dice::chance(0.5);
                operator(
                    link,
                    0,
                    settings.clone(),
                    is_replaced.then(|| dice::up_to(40.0)),
                )
                .await;
            });
        }
    }

    /// Runs `kubectl quorate`. The command may fail, and the person does not mind.
    pub fn command(&mut self, line: &'static str) {
        self.trace.note("commands of the plugin", line);
        self.spawn(user("person"), async move |link| {
            let options =
                Options::parse_from(["kubectl-quorate"].into_iter().chain(line.split(' ')));
            let cluster = Cluster {
                named: Vec::new(),
                has_pod_token: false,
                client: link.client(0),
                namespace: NAMESPACE.to_owned(),
            };
            let _ = Box::pin(quorate_cli::run_online(
                &cluster,
                &options,
                Printer::default(),
            ))
            .await;
        });
    }
}
