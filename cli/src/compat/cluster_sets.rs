//! `clusterquorum migrate`: gives each `ClusterSet` a ClusterQuorum of the same name and members.
//!
//! Registers know only these names, so they continue as they are. The operator does not copy
//! `ClusterSet`s by itself, because writing a ClusterQuorum takes more rights than they did.

use clap::Args;
use kube::{
    Api, ResourceExt,
    api::{ApiResource, GroupVersionKind, ListParams, NotUsed, Object, PostParams},
};
use quorate_crds::{ClusterQuorum, ClusterQuorumSpec};
use serde::Serialize;

use crate::{
    cluster::{Cluster, call},
    exit::{CliError, Exit, Result},
    format::printable,
    printer::{Printer, note},
};

type ClusterSet = Object<ClusterQuorumSpec, NotUsed>;

/// Arguments of clusterquorum migrate.
#[derive(Args, Clone, Debug)]
pub struct MigrateArgs {
    /// Look in all namespaces.
    #[arg(short = 'A', long)]
    pub all_namespaces: bool,

    /// Create the missing ClusterQuorums.
    #[arg(long)]
    pub apply: bool,
}

/// The state of a `ClusterSet`'s ClusterQuorum.
#[derive(Clone, Copy, PartialEq, Serialize)]
enum State {
    Missing,
    Created,
    Exists,
    Differs,
}

#[derive(Serialize)]
struct Migration {
    namespace: String,
    name: String,
    #[serde(flatten)]
    spec: ClusterQuorumSpec,
    state: State,
}

/// Runs the command.
///
/// # Errors
/// Fails when the API server fails or rejects a request, or a ClusterQuorum has other members.
pub async fn run(cluster: &Cluster, printer: Printer, options: &MigrateArgs) -> Result {
    let kind = GroupVersionKind::gvk("quorate.io", "v1alpha1", "ClusterSet");
    let (client, resource) = (cluster.client.clone(), ApiResource::from_gvk(&kind));
    let sets: Api<ClusterSet> = if options.all_namespaces {
        Api::all_with(client, &resource)
    } else {
        Api::namespaced_with(client, &cluster.namespace, &resource)
    };
    let mut states = Vec::new();
    for set in call("list ClusterSets", sets.list(&ListParams::default())).await? {
        let migration = migrate(cluster, set, options.apply).await?;
        printer.print_item(&migration, |_| describe(&migration))?;
        states.push(migration.state);
    }
    if states.is_empty() {
        note("no ClusterSets were found");
    }
    if states.contains(&State::Missing) {
        note("Members read and decide configs, so check them. Then add --apply.");
    }
    if states.contains(&State::Differs) {
        return Err(CliError::failed(
            "a ClusterQuorum has other members than its ClusterSet, and was left as it is: correct it, or delete the ClusterSet",
        ));
    }
    Ok(Exit::Ok)
}

async fn migrate(cluster: &Cluster, set: ClusterSet, apply: bool) -> Result<Migration> {
    let (namespace, name) = (set.namespace().unwrap_or_default(), set.name_any());
    let what = format!("ClusterQuorum {namespace}/{name}");
    let quorums: Api<ClusterQuorum> = Api::namespaced(cluster.client.clone(), &namespace);
    let state = match call(&format!("get {what}"), quorums.get_opt(&name)).await? {
        Some(quorum) if quorum.spec == set.spec => State::Exists,
        Some(_) => State::Differs,
        None if apply => {
            // Without the labels of the ClusterSet, or a GitOps tool would prune it.
            let (params, quorum) = (
                PostParams::default(),
                ClusterQuorum::new(&name, set.spec.clone()),
            );
            call(&format!("create {what}"), quorums.create(&params, &quorum)).await?;
            State::Created
        }
        None => State::Missing,
    };
    Ok(Migration {
        namespace,
        name,
        spec: set.spec,
        state,
    })
}

fn describe(migration: &Migration) -> String {
    let members = migration.spec.members.iter().map(|member| {
        let place = member.kubeconfig_secret_ref.as_ref().map_or_else(
            || "this cluster".to_owned(),
            |secret| format!("Secret {}", printable(&secret.name)),
        );
        format!("{} ({place})", member.name)
    });
    let result = match migration.state {
        State::Missing => "would be created with",
        State::Created => "is created with",
        State::Exists => "exists with",
        State::Differs => "exists, but not with",
    };
    format!(
        "ClusterQuorum {}/{} {result} the members {}\n",
        migration.namespace,
        migration.name,
        members.collect::<Vec<_>>().join(", ")
    )
}
