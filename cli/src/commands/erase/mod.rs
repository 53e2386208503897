//! `erase`: deletes the copies, records and revisions that hold earlier values of a Secret.
//!
//! 1. Reads the Secret, the pods, the configs, and what Quorate has stored in the namespace.
//! 2. `plan` sorts what holds an earlier value into objects that can go and objects in use.
//! 3. Deletes the former, and names the users of the latter.
//!
//! Prints no value. An interrupted run is completed by the next one.

mod plan;

use std::{collections::BTreeSet, fmt::Debug};

use k8s_openapi::api::core::v1::{ConfigMap, Pod, Secret};
use kube::{
    Api, ResourceExt,
    api::{DeleteParams, ListParams, Preconditions},
    core::PartialObjectMeta,
};
use quorate_client::found;
use quorate_crds::{DistributedConfig, names};
use quorate_resolve::{Keys, SourceKind, SourceRef, references};
use serde::{Serialize, de::DeserializeOwned};

use self::plan::{Erasure, Holder, Judge, Kept, Object, Reader, Users};
use crate::{
    cluster::{Cluster, call, list_readable, list_views},
    exit::{CliError, Exit, Result},
    format::printable,
    observed,
    options::EraseArgs,
    printer::{Printer, note},
    resolver::resolve,
    revision_store,
    values::reader,
};

/// The document for scripts.
#[derive(Serialize)]
struct Report<'a> {
    namespace: &'a str,
    name: &'a str,
    erased: Vec<String>,
    kept: Vec<Kept>,
}

/// Runs the command.
///
/// # Errors
/// Fails when nothing knows the Secret, or when an object cannot be read or deleted.
pub async fn run(cluster: &Cluster, printer: Printer, options: &EraseArgs) -> Result {
    let (namespace, name) = (&cluster.namespace, &options.secret);
    let source = SourceRef {
        kind: SourceKind::Secret,
        namespace: namespace.clone(),
        name: name.clone(),
    };
    let current = revision_store::get(cluster, name).await?;
    let configs = list_readable(&cluster.configs(), &ListParams::default()).await?;
    let readers = Box::pin(readers(cluster, &configs, &source)).await?;
    let judge = Judge {
        secret: name,
        current: current.as_ref().map_or_default(Keys::from),
        readers,
    };
    let holders = holders(cluster, &judge).await?;
    if current.is_none() && !holders.iter().any(Holder::is_stale) {
        return Err(CliError::not_found(format!(
            "{source} does not exist, and Quorate holds no value of it"
        )));
    }
    // The pods come last, so that none is missed that uses one of these objects.
    let Erasure { erased, kept } = plan::plan(&holders, &users(cluster, &configs).await?);
    for (done, object) in erased.iter().enumerate() {
        delete(cluster, object).await.map_err(|error| {
            CliError::new(format!(
                "{error}; {done} of {} objects were erased, and another run erases the rest",
                erased.len()
            ))
        })?;
    }
    let report = Report {
        namespace,
        name,
        erased: erased.iter().map(ToString::to_string).collect(),
        kept,
    };
    printer.print(&report, |_| text(&report))?;
    Ok(if report.kept.is_empty() {
        Exit::Ok
    } else {
        Exit::Failed
    })
}

/// Returns the configs that read the Secret, themselves or in the file of another, with the files
/// that they would have now.
async fn readers(
    cluster: &Cluster,
    configs: &[DistributedConfig],
    secret: &SourceRef,
) -> Result<Vec<Reader>> {
    let mut all = Vec::new();
    for config in configs
        .iter()
        .filter(|config| config.spec.workload.is_none())
    {
        let sources = reader::read_whole(cluster, config)
            .await
            .inspect_err(|error| {
                note(&printable(&format!(
                    "only the sources that {} names itself are considered: {error}",
                    config.name_any()
                )));
            });
        all.push((config, references(config, &sources.unwrap_or_default())));
    }
    let direct = all.iter().filter(|(_, read)| read.contains(secret));
    let direct: BTreeSet<_> = direct.map(|(config, _)| config.name_any()).collect();
    let holds_it = |source: &SourceRef| {
        source == secret
            || source.kind == SourceKind::DistributedConfig
                && source.namespace == secret.namespace
                && direct.contains(&source.name)
    };
    let mut readers = Vec::new();
    for (config, _) in all.iter().filter(|(_, read)| read.iter().any(holds_it)) {
        readers.push(reader(cluster, config).await?);
    }
    Ok(readers)
}

async fn reader(cluster: &Cluster, config: &DistributedConfig) -> Result<Reader> {
    let name = config.name_any();
    if !config.spec.shared_with.is_empty() {
        note(&format!(
            "{name} shares its values, and the history of configs in other namespaces is not erased"
        ));
    }
    let head = names::head_name(&name);
    let head = revision_store::read(cluster, config, &head, names::HEAD_TYPE).await?;
    // The operator that has rendered the files may be of another version than the plugin.
    let files = match head {
        Some(head) if observed::gives(cluster, config, &head).await? => head.bundle,
        _ => {
            let sources = reader::read_whole(cluster, config).await.ok();
            (sources.and_then(|sources| resolve(config, &sources).ok())).unwrap_or_default()
        }
    };
    let account = config
        .status
        .as_ref()
        .and_then(|status| status.account.as_ref());
    Ok(Reader {
        name,
        files,
        has_users: account.is_some_and(|account| account.users.is_some()),
    })
}

/// Lists what Quorate has stored, without keeping any content.
async fn holders(cluster: &Cluster, judge: &Judge<'_>) -> Result<Vec<Holder>> {
    let own = ListParams::default().labels(names::LABEL_KIND);
    let of_secret = |secret: Secret| judge.holder(&secret);
    let mut holders = list_views(&cluster.secrets(), &own, of_secret)
        .await?
        .readable;
    let maps: Api<PartialObjectMeta<ConfigMap>> =
        Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let of_map = |map: PartialObjectMeta<ConfigMap>| Holder::of_config_map(&map.metadata);
    holders.extend(list_views(&maps, &own, of_map).await?.readable);
    Ok(holders)
}

async fn users(cluster: &Cluster, configs: &[DistributedConfig]) -> Result<Users> {
    let pods: Api<Pod> = Api::namespaced(cluster.client.clone(), &cluster.namespace);
    let all = ListParams::default();
    let living = |pod: Pod| {
        let phase = pod.status.and_then(|status| status.phase);
        (!matches!(phase.as_deref(), Some("Succeeded" | "Failed"))).then_some(pod.metadata)
    };
    let pods = list_views(&pods, &all, living).await?;
    if pods.has_unreadable {
        return Err(CliError::new(
            "a pod cannot be read, and may need the earlier values; nothing was erased",
        ));
    }
    let mut users = Users::default();
    for pod in &pods.readable {
        users.add_pod(pod);
    }
    let names: BTreeSet<_> = pods.readable.iter().flat_map(|pod| &pod.name).collect();
    for replica in list_readable(&cluster.replicas(), &all).await? {
        if names.contains(&replica.spec.pod) {
            users.add_report(&replica.spec);
        }
    }
    for config in configs {
        users.add_config(config);
    }
    Ok(users)
}

async fn delete(cluster: &Cluster, object: &Object) -> Result<()> {
    async fn delete_from<K: Clone + Debug + DeserializeOwned>(
        api: Api<K>,
        object: &Object,
    ) -> Result<()> {
        let params = DeleteParams::default().preconditions(Preconditions {
            uid: object.uid.clone(),
            resource_version: None,
        });
        let what = format!("delete {object}");
        found(call(&what, api.delete(&object.source.name, &params)).await)?;
        Ok(())
    }
    if object.source.is_secret {
        delete_from(cluster.secrets(), object).await
    } else {
        let maps = Api::<ConfigMap>::namespaced(cluster.client.clone(), &cluster.namespace);
        delete_from(maps, object).await
    }
}

fn text(report: &Report<'_>) -> String {
    let erased = (report.erased.iter()).map(|object| format!("{object} erased"));
    let kept = (report.kept.iter())
        .map(|kept| format!("{} stays: {}", kept.object, kept.reasons.join("; ")));
    let secret = format!("Secret {}/{}", report.namespace, report.name);
    let result = if report.kept.is_empty() {
        format!("Quorate holds no earlier value of {secret}")
    } else {
        format!("earlier values of {secret} remain: end these uses, and run the command again")
    };
    let lines = erased.chain(kept).chain([result]);
    lines.map(|line| printable(&line) + "\n").collect()
}
