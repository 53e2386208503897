//! `adopt`: makes a workload read a config where it has mounted a ConfigMap or Secret.

mod account;
mod advice;
mod manager;
mod release;
mod release_guard;
mod source;
mod template;

use kube::{
    Api, ResourceExt,
    api::{DynamicObject, PostParams},
};
use quorate_crds::{DistributedConfig, head::Bundle, names};
use quorate_injection::{LABEL, Parameters, denied_the_token};
use quorate_resolve::{SourceRef, to_yaml};
use serde_json::{Value, json};

use self::{
    manager::Manager,
    template::{AdoptError, Adoption},
};
use crate::{
    cluster::{Cluster, call},
    difference::{colorize, unified},
    exit::{CliError, Exit, Result},
    installation,
    manifest::pods,
    options::{AdoptArgs, WorkloadKind},
    patch::{FIELD_MANAGER, patch_config},
    printer::{Printer, note},
    revision_store,
    values::reader,
};

/// A change of a workload that is not stored yet.
struct Plan {
    config: DistributedConfig,
    /// The changed workload.
    workload: DynamicObject,
    /// The pod template without and with the change.
    before: Value,
    after: Value,
    manager: Option<Manager>,
    /// Why the change needs the user's consent, and how to do without it.
    objections: Vec<String>,
}

/// Runs the command.
///
/// # Errors
/// Fails, before any change, when a container would lose a file, or without consent when one would
/// lose its token.
pub async fn run(cluster: &Cluster, printer: Printer, options: &AdoptArgs) -> Result {
    let (plan, what) = (plan(cluster, options).await?, &options.workload);
    let for_source = for_source(cluster, &plan, options).await;
    if !options.apply && !printer.dry_run {
        let yaml = |template: &Value| to_yaml(&template.clone().into());
        let (before, after) = (yaml(&plan.before), yaml(&plan.after));
        let diff = unified(&what.to_string(), (true, &before), (true, &after));
        printer.print(&plan.workload, |style| {
            for_source.unwrap_or_else(|| colorize(style, &diff))
        })?;
        for objection in &plan.objections {
            note(&format!("warning: {objection}"));
        }
        note(&match &plan.manager {
            Some(manager) => format!(
                "nothing was changed: {} manages {what}, so make this change there",
                manager.name
            ),
            None => {
                "nothing was changed: make this change in your manifests, or add --apply".into()
            }
        });
        return Ok(Exit::Ok);
    }
    if let Some(text) = &for_source {
        note(text.trim_end());
    }
    if !plan.objections.is_empty() {
        let reasons = plan.objections.join("\nAlso, ");
        return Err(CliError::failed(format!(
            "{what} is unchanged, since {reasons}"
        )));
    }
    let updated = apply(cluster, &plan, options).await?;
    printer.print(&updated, |_| format!("{what} adopted\n"))?;
    Ok(Exit::Ok)
}

/// Reads workload and config, and prints notes on the change.
async fn plan(cluster: &Cluster, options: &AdoptArgs) -> Result<Plan> {
    let what = &options.workload;
    let refused =
        |error: AdoptError| CliError::failed(format!("{what} cannot be adopted: {error}"));
    let config = cluster.config(&options.config).await?;
    let api = workloads(cluster, what.kind);
    let mut workload = call(&format!("get {what}"), api.get(&what.name)).await?;
    let manager = Manager::of(&workload.metadata);
    workload.metadata.managed_fields = None;
    let template = workload.data.pointer_mut(what.kind.template);
    let template = template.ok_or_else(|| CliError::new(format!("{what} has no pod template")))?;
    let before = template.clone();
    let source = match &options.from {
        Some(source) => source.in_namespace(&cluster.namespace),
        None => source::choose(&config, &before).map_err(refused)?,
    };
    let adoption = Adoption {
        source: &source,
        config: &options.config,
        files: &published_files(cluster, &config, &source).await?.manifest(),
    };
    let has_secrets = adoption.has_secrets();
    let adopted = if options.plain {
        adoption.by_plain_volume(template)
    } else {
        adoption.by_sidecar(template, has_secrets || options.hide_token)
    };
    adopted.map_err(refused)?;
    let mut plan = Plan {
        after: template.clone(),
        config,
        workload,
        before,
        manager,
        objections: Vec::new(),
    };
    if options.plain {
        plan.objections.extend(plan.manager.as_ref().map(|manager| {
            format!(
                "{} would bring the old volume back, or fail on the new one: change the volume in its source, or leave out --plain",
                manager.name
            )
        }));
        return Ok(plan);
    }
    drop_needless_label(cluster, &mut plan, what.kind).await;
    let objection = access(cluster, &plan, options, has_secrets).await?;
    plan.objections.extend(objection);
    if let Some(advice) = release_guard::advice(&json!(plan.workload)).filter(|_| !options.plain) {
        note(&advice);
    }
    let lost = lost_tokens(&plan.before, &plan.after);
    plan.objections.extend(lost.filter(|_| !options.hide_token));
    for warning in advice::warnings(&plan.config, what, &plan.workload) {
        note(&format!("warning: {warning}"));
    }
    if let Some(advice) = advice::on_reloads(&plan.config, what, &plan.workload) {
        note(&advice);
    }
    Ok(plan)
}

/// Leaves out the label that the plan would add, if a dry run shows that the pods get their sidecar
/// without it. In `kube-system`, or for a user who may not create pods, the label stays.
async fn drop_needless_label(cluster: &Cluster, plan: &mut Plan, kind: WorkloadKind) {
    if !plan.before["metadata"]["labels"][LABEL].is_null() {
        return;
    }
    let mut unlabelled = plan.after.clone();
    if let Some(labels) = unlabelled["metadata"]["labels"].as_object_mut() {
        labels.retain(|key, _| key != LABEL);
    }
    let pod = with_claims(unlabelled.clone(), &plan.workload.data);
    if matches!(installation::injects(cluster, &pod).await, Ok(true))
        && let Some(template) = plan.workload.data.pointer_mut(kind.template)
    {
        template.clone_from(&unlabelled);
        plan.after = unlabelled;
    }
}

/// Announces the access that the pods need, and warns if other pods could then read secret files.
/// Returns an objection if these are all pods that name no account.
async fn access(
    cluster: &Cluster,
    plan: &Plan,
    options: &AdoptArgs,
    has_secrets: bool,
) -> Result<Option<String>> {
    let (account, name) = (pods::account(&plan.before), &options.config);
    if account::with(&plan.config, account).is_none() {
        return Ok(None);
    }
    if has_secrets && account == "default" && !options.allow_shared_account {
        return Ok(Some(format!(
            "{name} has secret files, and every pod that names no account could read them as the service account default. Give the workload an account of its own, or use --plain, which grants nothing, or add --allow-shared-account"
        )));
    }
    note(&format!(
        "--apply adds {account} to spec.access.serviceAccounts of {name}"
    ));
    if let Some(manager) = Manager::of(&plan.config.metadata) {
        note(&format!(
            "warning: {} manages {name}: add the account in its source, or new pods may not start",
            manager.name
        ));
    }
    if has_secrets
        && let Some(others) = account::others(cluster, &options.workload, account).await?
    {
        let advice = if options.allow_shared_account {
            ""
        } else {
            ". Give the workload an account of its own, or use --plain, which grants nothing"
        };
        note(&format!(
            "warning: {name} has secret files, which all users of the service account {account} could read: {others}{advice}"
        ));
    }
    Ok(None)
}

/// Returns an objection if a container that has the pod's token today would lose it.
fn lost_tokens(before: &Value, after: &Value) -> Option<String> {
    let [before, mut after] =
        [before, after].map(|pod| denied_the_token(pod, &Parameters::default()));
    after.retain(|container| !before.contains(container));
    (!after.is_empty()).then(|| {
        format!(
            "these containers must not read the secret files, and would lose the pod's token: {}. If they do not call the API server, add --hide-token",
            after.join(", ")
        )
    })
}

/// What belongs in the source of a managed workload.
async fn for_source(cluster: &Cluster, plan: &Plan, options: &AdoptArgs) -> Option<String> {
    let manager = plan.manager.as_ref()?;
    if options.plain {
        return Some(manager.volumes(&plan.before, &plan.after));
    }
    let access = account::with(&plan.config, pods::account(&plan.before)).map(|accounts| {
        format!(
            "# The DistributedConfig {} first needs spec.access.serviceAccounts: [{}]\n",
            options.config,
            accounts.join(", ")
        )
    });
    let places = release::places(cluster, &plan.workload).await;
    Some(access.unwrap_or_default() + &manager.metadata(&plan.after, &places))
}

async fn apply(cluster: &Cluster, plan: &Plan, options: &AdoptArgs) -> Result<DynamicObject> {
    let what = &options.workload;
    let api = workloads(cluster, what.kind);
    let update = async |dry_run| {
        let params = PostParams {
            dry_run,
            field_manager: Some(FIELD_MANAGER.into()),
        };
        let request = api.replace(&what.name, &params, &plan.workload);
        call(&format!("update {what}"), request).await
    };
    if !options.plain {
        let pod = with_claims(plan.after.clone(), &plan.workload.data);
        if !installation::injects(cluster, &pod).await? {
            return Err(CliError::failed(format!(
                "the pods of {what} would get no sidecar, and so no files: set the chart's injection.mode, or use --plain"
            )));
        }
        // No account gets access for a change that the API server rejects.
        update(true).await?;
        let account = pods::account(&plan.before);
        let grant = |config: &DistributedConfig| Ok(account::grant(config, account));
        patch_config(cluster, &options.config, grant).await?;
    }
    Ok(update(false).await?)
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

fn workloads(cluster: &Cluster, kind: WorkloadKind) -> Api<DynamicObject> {
    Api::namespaced_with(
        cluster.client.clone(),
        &cluster.namespace,
        &kind.api_resource(),
    )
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
    for (key, bytes) in &reader::read_keys(cluster, source).await?.0 {
        let file = bundle.files.get(key);
        let file = file.ok_or_else(|| {
            failed(&format!(
                "lacks {key} of {source}: name the source in spec.filesFrom"
            ))
        })?;
        if file.bytes != *bytes {
            note(&format!(
                "warning: the published {key} differs from that of {source}"
            ));
        }
    }
    Ok(bundle)
}
