//! `adopt`: makes a workload read a config where it has mounted a ConfigMap or Secret.

mod template;

use kube::{
    Api, ResourceExt,
    api::{ApiResource, DynamicObject, GroupVersionKind, PostParams},
};
use quorate_crds::{DistributedConfig, head::Bundle, names};
use quorate_injection::{Parameters, denied_the_token, warning};
use quorate_resolve::{SourceKind, SourceRef, to_yaml};
use serde_json::{Value, json};

use self::template::Adoption;
use crate::{
    cluster::{Cluster, call},
    commands::diff::{colorize, unified},
    exit::{CliError, Exit, Result},
    installation,
    options::{AdoptArgs, Source, Workload},
    patch::{FIELD_MANAGER, PatchPlan, patch_config},
    printer::{Printer, note},
    revision_store, sources,
};

/// Runs the command.
///
/// # Errors
/// Fails, before any change, when a container would lose a file, or its token without consent.
pub async fn run(cluster: &Cluster, printer: Printer, options: &AdoptArgs) -> Result {
    let Workload { kind, name } = &options.workload;
    let what = format!("{}/{name}", kind.resource);
    let default = Source {
        kind: SourceKind::ConfigMap,
        name: options.config.clone(),
    };
    let source = &options
        .from
        .as_ref()
        .unwrap_or(&default)
        .in_namespace(&cluster.namespace);
    let config = cluster.config(&options.config).await?;
    let files = published_files(cluster, &config, source).await?.manifest();
    let adoption = Adoption {
        source,
        config: &options.config,
        files: &files,
    };

    let api = workloads(cluster, kind.resource);
    let mut workload = call(&format!("get {what}"), api.get(name)).await?;
    workload.metadata.managed_fields = None;
    let template = workload.data.pointer_mut(kind.template);
    let template = template.ok_or_else(|| CliError::new(format!("{what} has no pod template")))?;
    let before = template.clone();
    let adopted = if options.plain {
        adoption.by_plain_volume(template)
    } else {
        adoption.by_sidecar(template)
    };
    adopted.map_err(|error| CliError::failed(format!("{what} cannot be adopted: {error}")))?;
    let yaml = |template: &Value| to_yaml(&template.clone().into());
    let diff = unified(&what, (true, &yaml(&before)), (true, &yaml(template)));
    let pod = with_claims(template.clone(), &workload.data);

    let account = before["spec"]["serviceAccountName"]
        .as_str()
        .unwrap_or("default");
    if !options.plain && grant(&config, account) != PatchPlan::NoOp {
        note(&format!(
            "--apply adds {account} to spec.access.serviceAccounts of {}",
            options.config
        ));
    }
    if !options.plain
        && let Some(warning) = warning(&pod, &Parameters::default())
    {
        note(&format!("warning: {warning}"));
    }
    if !options.apply && !printer.dry_run {
        printer.print(&workload, |style| colorize(style, &diff))?;
        note("nothing was changed: make this change in your manifests, or add --apply");
        return Ok(Exit::Ok);
    }
    let update = async |dry_run| {
        let params = PostParams {
            dry_run,
            field_manager: Some(FIELD_MANAGER.into()),
        };
        call(
            &format!("update {what}"),
            api.replace(name, &params, &workload),
        )
        .await
    };
    if !options.plain {
        if !options.hide_token {
            keeps_tokens(&what, &before, &pod)?;
        }
        if !installation::injects(cluster, &pod).await? {
            return Err(CliError::failed(format!(
                "the pods of {what} would get no sidecar, and so no files: set the chart's injection.mode, or use --plain"
            )));
        }
        // No account gets access for a change that the API server rejects.
        update(true).await?;
        patch_config(cluster, &options.config, |config| {
            Ok(grant(config, account))
        })
        .await?;
    }
    printer.print(&update(false).await?, |_| format!("{what} adopted\n"))?;
    Ok(Exit::Ok)
}

/// Fails if a container that has the pod's token today would lose it.
fn keeps_tokens(what: &str, before: &Value, after: &Value) -> Result<()> {
    let [before, mut after] =
        [before, after].map(|pod| denied_the_token(pod, &Parameters::default()));
    after.retain(|container| !before.contains(container));
    if after.is_empty() {
        return Ok(());
    }
    Err(CliError::failed(format!(
        "{what} is unchanged, since these containers would lose the pod's token: {}. If they do not call the API server, add --hide-token",
        after.join(", ")
    )))
}

/// Adds the volumes that a `StatefulSet` gives to each pod of its template.
fn with_claims(mut template: Value, workload: &Value) -> Value {
    let claims = workload["spec"]["volumeClaimTemplates"]
        .as_array()
        .into_iter()
        .flatten();
    let names = claims.map(|claim| &claim["metadata"]["name"]);
    if let Some(volumes) = template["spec"]["volumes"].as_array_mut() {
        volumes.extend(
            names.map(|name| json!({"name": name, "persistentVolumeClaim": {"claimName": name}})),
        );
    }
    template
}

fn workloads(cluster: &Cluster, resource: &str) -> Api<DynamicObject> {
    let (kind, group) = resource.split_once('.').unwrap_or_default();
    let resource = ApiResource::from_gvk(&GroupVersionKind::gvk(group, "v1", kind));
    Api::namespaced_with(cluster.client.clone(), &cluster.namespace, &resource)
}

/// Reads the published files, which must include one for each key of the source.
async fn published_files(
    cluster: &Cluster,
    config: &DistributedConfig,
    source: &SourceRef,
) -> Result<Bundle> {
    let name = config.name_any();
    let failed = |problem: &str| {
        CliError::failed(format!(
            "DistributedConfig {}/{name} {problem}",
            cluster.namespace
        ))
    };
    let head =
        revision_store::read(cluster, config, &names::head_name(&name), names::HEAD_TYPE).await?;
    let bundle = head
        .ok_or_else(|| failed("is not published yet: see `status`"))?
        .bundle;
    for (key, bytes) in &sources::keys(cluster, source).await?.0 {
        let file = bundle.files.get(key);
        let file =
            file.ok_or_else(|| failed(&format!("lacks {key} of {source}: add it to spec.files")))?;
        if file.bytes != *bytes {
            note(&format!(
                "warning: the published {key} differs from that of {source}"
            ));
        }
    }
    Ok(bundle)
}

/// Plans to let a service account read the config.
fn grant(config: &DistributedConfig, account: &str) -> PatchPlan {
    let mut accounts = config
        .spec
        .access
        .clone()
        .unwrap_or_default()
        .service_accounts;
    if accounts.iter().any(|named| named == account) {
        return PatchPlan::NoOp;
    }
    accounts.push(account.to_owned());
    PatchPlan::Merge(json!({"spec": {"access": {"serviceAccounts": accounts}}}))
}
