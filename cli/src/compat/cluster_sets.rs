//! `clusterquorum migrate`: gives each `ClusterSet` a ClusterQuorum of the same name and members.
//!
//! Registers know only these names, so they continue as they are. The operator does not copy
//! `ClusterSet`s by itself, because writing a ClusterQuorum takes more rights than they did.

use std::borrow::Cow;

use clap::Args;
use k8s_openapi::NamespaceResourceScope;
use kube::{
    Api, Resource, ResourceExt,
    api::{ListParams, ObjectMeta, PostParams},
};
use quorate_crds::{ClusterQuorum, ClusterQuorumSpec};
use serde::{Deserialize, Serialize};

use crate::{
    cluster::{Cluster, call, list_readable},
    exit::{CliError, Exit, Result},
    format::printable,
    printer::{Printer, note},
};

#[derive(Clone, Deserialize)]
struct ClusterSet {
    metadata: ObjectMeta,
    spec: ClusterQuorumSpec,
}

impl Resource for ClusterSet {
    type DynamicType = ();
    type Scope = NamespaceResourceScope;

    fn kind((): &()) -> Cow<'_, str> {
        "ClusterSet".into()
    }

    fn group((): &()) -> Cow<'_, str> {
        ClusterQuorum::group(&())
    }

    fn version((): &()) -> Cow<'_, str> {
        ClusterQuorum::version(&())
    }

    fn plural((): &()) -> Cow<'_, str> {
        "clustersets".into()
    }

    fn meta(&self) -> &ObjectMeta {
        &self.metadata
    }

    fn meta_mut(&mut self) -> &mut ObjectMeta {
        &mut self.metadata
    }
}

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
    let sets: Api<ClusterSet> = if options.all_namespaces {
        Api::all(cluster.client.clone())
    } else {
        Api::namespaced(cluster.client.clone(), &cluster.namespace)
    };
    let mut states = Vec::new();
    for set in list_readable(&sets, &ListParams::default()).await? {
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
