//! Grants pods access to a config: a Role for its head and candidate, and a RoleBinding to the
//! `ServiceAccounts` in `spec.access`.
//!
//! Pure functions decide what to write. [`reconcile`] writes it, after the head. Errors do not
//! delay anything else; the condition AccessGranted reports them.
//!
//! Calls the API server.

mod first_lists;
mod watch;

use std::{collections::BTreeSet, fmt::Debug, time::Duration};

use futures::TryFutureExt;
use k8s_openapi::api::rbac::v1::{PolicyRule, Role, RoleBinding, RoleRef, Subject};
use kube::{
    Api, Resource, ResourceExt,
    api::{DeleteParams, ObjectMeta, PostParams, Preconditions},
    core::NamespaceResourceScope,
};
use quorate_client::{ApiError, found};
use quorate_crds::{ConfigReplica, DistributedConfig, head::owner, names};
use quorate_judge::{Key, Reason, observed::AccessStatus};
use serde::{Serialize, de::DeserializeOwned};
use tokio::time::Instant;

use crate::{
    Operator,
    api::call,
    observe::read_config,
    revisions::{is_of_a_config, is_owned},
    store::{CachedAccess, Drift, Store},
    workloads::pins,
};

pub use watch::watch;

/// How often Role and RoleBinding are checked for changes by others.
const RECHECK_INTERVAL: Duration = Duration::from_secs(300);

/// The same, while watches would show such changes.
const WATCHED_RECHECK_INTERVAL: Duration = Duration::from_secs(3600);

/// The delay after an error that may be temporary.
const RETRY_INTERVAL: Duration = Duration::from_secs(5);

/// Grants access to the `ServiceAccounts` in `spec.access` and revokes all other access. Returns
/// the condition (none without `spec.access`), and when to check again.
pub async fn reconcile(
    operator: &Operator,
    config: &DistributedConfig,
) -> (Option<AccessStatus>, Option<Duration>) {
    let key = Key::of(config);
    let of = request(&operator.store, config);
    let cached = operator
        .store
        .access(&key)
        .filter(|(cached, _)| cached.of == of);
    if let Some((cached, drift)) = &cached {
        let is_granted = cached.status.as_ref().is_some_and(|status| status.granted);
        let interval = match drift {
            Drift::Seen => Duration::ZERO,
            // Revoked access needs no further check.
            _ if of.1.is_empty() && cached.status.is_none() => return (None, None),
            // The watches do not show a foreign object that is in the way.
            Drift::RuledOut if is_granted => WATCHED_RECHECK_INTERVAL,
            Drift::RuledOut | Drift::Unknown => RECHECK_INTERVAL,
        };
        let rest = interval.saturating_sub(cached.began.elapsed());
        if !rest.is_zero() {
            return (cached.status.clone(), Some(rest));
        }
    }
    let began = Instant::now();
    let done = if of.1.is_empty() {
        revoke(operator, config).await
    } else {
        grant(operator, config, &of.1, &of.2).await
    };
    let (status, next_check) = match done {
        Ok(status) => {
            let next_check = if status
                .as_ref()
                .is_some_and(|status| status.reason == Reason::AccessPending)
            {
                RETRY_INTERVAL
            } else {
                RECHECK_INTERVAL
            };
            (status, next_check)
        }
        // An installation without sidecars has no right to look for access that nobody was given.
        Err(error) if error.code() == Some(403) && of.1.is_empty() && !was_granted(config) => {
            (None, RECHECK_INTERVAL)
        }
        Err(error) => {
            operator.metrics.error(&error);
            tracing::warn!(config = %key, %error, "spec.access is not applied");
            let before = cached.and_then(|(cached, _)| cached.status);
            let next_check = if error.is_rejection() && error.code() != Some(409) {
                RECHECK_INTERVAL
            } else {
                crate::api::retry_delay(&error, RETRY_INTERVAL)
            };
            (failure_status(config, &of.1, &error, before), next_check)
        }
    };
    if next_check == RECHECK_INTERVAL {
        operator.store.cache_access(
            &key,
            CachedAccess {
                of,
                began,
                status: status.clone(),
            },
        );
    }
    (status, Some(next_check))
}

/// What Role and RoleBinding depend on: see [`CachedAccess::of`].
type Request = (Option<String>, Vec<String>, BTreeSet<i64>);

fn request(store: &Store, config: &DistributedConfig) -> Request {
    (config.uid(), accounts(config), pins::pinned(store, config))
}

/// The `ServiceAccounts` in `spec.access`, sorted and without duplicates.
fn accounts(config: &DistributedConfig) -> Vec<String> {
    let mut accounts = config
        .spec
        .access
        .clone()
        .unwrap_or_default()
        .service_accounts;
    accounts.sort();
    accounts.dedup();
    accounts
}

async fn grant(
    operator: &Operator,
    config: &DistributedConfig,
    accounts: &[String],
    pinned: &BTreeSet<i64>,
) -> Result<Option<AccessStatus>, ApiError> {
    // The Role comes first, since a binding to a missing Role is rejected.
    if let Err(conflict) = ensure(operator, config, role(config, pinned)).await? {
        return Ok(Some(conflict));
    }
    if let Err(conflict) = ensure(operator, config, binding(config, accounts)).await? {
        return Ok(Some(conflict));
    }
    Ok(Some(granted(accounts)))
}

fn granted(accounts: &[String]) -> AccessStatus {
    AccessStatus {
        granted: true,
        reason: Reason::Granted,
        message: format!(
            "pods with the service account {} may read the config",
            accounts.join(" or ")
        ),
    }
}

fn was_granted(config: &DistributedConfig) -> bool {
    let mut conditions = config.status.iter().flat_map(|status| &status.conditions);
    conditions.any(|c| c.type_ == "AccessGranted")
}

/// Deletes the Role, then the RoleBinding. As long as the binding exists, the Role may exist too.
async fn revoke(
    operator: &Operator,
    config: &DistributedConfig,
) -> Result<Option<AccessStatus>, ApiError> {
    if let Some(binding) = get::<RoleBinding>(operator, config).await?
        && is_managed(&binding, config)
    {
        if let Some(role) = get::<Role>(operator, config).await? {
            delete(operator, config, &role).await?;
        }
        delete(operator, config, &binding).await?;
    }
    Ok(None)
}

/// The condition after a failed call.
fn failure_status(
    config: &DistributedConfig,
    accounts: &[String],
    error: &ApiError,
    before: Option<AccessStatus>,
) -> Option<AccessStatus> {
    let remedy = if error.code() == Some(403) {
        "; the operator must be allowed to manage Roles and RoleBindings, and have the rights that it grants (chart: rbac.podAccess)"
    } else {
        "; retrying"
    };
    let status = |reason, what| {
        Some(AccessStatus {
            granted: false,
            reason,
            message: format!("{what}: {error}{remedy}"),
        })
    };
    match accounts {
        // No access is requested, and none is known to be granted.
        [] if !was_granted(config) => None,
        [] => status(
            Reason::AccessNotRevoked,
            "ServiceAccounts that spec.access does not name may still read the config",
        ),
        _ if error.code() == Some(403) => {
            status(Reason::AccessDenied, "spec.access is not applied")
        }
        _ => before.or_else(|| status(Reason::AccessPending, "spec.access is not applied yet")),
    }
}

/// An object that this module manages: the Role or the RoleBinding.
trait ManagedObject:
    Resource<DynamicType = (), Scope = NamespaceResourceScope>
    + Clone
    + Debug
    + Serialize
    + DeserializeOwned
{
    /// The object that a config needs.
    fn desired(config: &DistributedConfig, request: &Request) -> Self;
    /// Whether an update can turn the object into the desired one. Otherwise it is recreated.
    fn can_become(&self, desired: &Self) -> bool;
    /// Whether the content is the desired one.
    fn has_content_of(&self, desired: &Self) -> bool;
}

impl ManagedObject for Role {
    fn desired(config: &DistributedConfig, (_, _, pinned): &Request) -> Self {
        role(config, pinned)
    }

    fn can_become(&self, _: &Self) -> bool {
        true
    }

    fn has_content_of(&self, desired: &Self) -> bool {
        self.rules == desired.rules
    }
}

impl ManagedObject for RoleBinding {
    fn desired(config: &DistributedConfig, (_, accounts, _): &Request) -> Self {
        binding(config, accounts)
    }

    fn can_become(&self, desired: &Self) -> bool {
        self.role_ref == desired.role_ref
    }

    fn has_content_of(&self, desired: &Self) -> bool {
        self.subjects == desired.subjects
    }
}

/// The next write for a managed object.
#[derive(Debug, PartialEq)]
enum RbacChange<K> {
    Nothing,
    Create(K),
    Replace(K),
    /// The config owns the object, but it cannot be updated: delete and create it.
    Recreate(K),
    /// A deleted config of this name owns the object. Garbage collection will remove it.
    AwaitDeletion,
    /// The object does not belong to a config.
    NameTaken,
}

/// Whether the object is this config's. A restore from a backup drops owners and keeps labels.
fn is_managed(object: &impl ResourceExt, config: &DistributedConfig) -> bool {
    is_owned(object, config) || object.owner_references().is_empty() && is_labelled(object, config)
}

fn is_labelled(object: &impl ResourceExt, config: &DistributedConfig) -> bool {
    let mut labels = metadata(config).labels.into_iter().flatten();
    labels.all(|(name, value)| object.labels().get(&name) == Some(&value))
}

fn change<K: ManagedObject>(
    config: &DistributedConfig,
    current: Option<&K>,
    desired: K,
) -> RbacChange<K> {
    let Some(current) = current else {
        return RbacChange::Create(desired);
    };
    if !is_managed(current, config) {
        return if is_of_a_config(current) {
            RbacChange::AwaitDeletion
        } else {
            RbacChange::NameTaken
        };
    }
    if !current.can_become(&desired) {
        return RbacChange::Recreate(desired);
    }
    let owned = is_owned(current, config);
    if owned && is_labelled(current, config) && current.has_content_of(&desired) {
        return RbacChange::Nothing;
    }
    // The desired content, with the object's own metadata.
    let mut next = desired.clone();
    next.meta_mut().clone_from(current.meta());
    next.labels_mut().extend(desired.labels().clone());
    if !owned {
        next.owner_references_mut().extend(owner(config));
    }
    next.meta_mut().managed_fields = None;
    RbacChange::Replace(next)
}

/// The rights of a sidecar, the same as in docs/examples/rbac-sidecar.yaml.
fn role(config: &DistributedConfig, pinned: &BTreeSet<i64>) -> Role {
    let name = config.name_any();
    let rule = |group: &str, resource: &str, of: Option<String>, verbs: &[&str]| PolicyRule {
        api_groups: Some(vec![group.to_owned()]),
        resources: Some(vec![resource.to_owned()]),
        resource_names: of.map(|name| vec![name]),
        verbs: verbs.iter().map(ToString::to_string).collect(),
        ..PolicyRule::default()
    };
    let replicas = ConfigReplica::plural(&());
    let mut rules = vec![
        rule(
            "",
            "secrets",
            Some(names::head_name(&name)),
            &["list", "watch"],
        ),
        rule("", "secrets", Some(names::candidate_name(&name)), &["get"]),
        // ConfigReplicas cannot be named here, since their names contain pod uids. An admission
        // policy restricts each pod to its own.
        rule(
            &ConfigReplica::group(&()),
            &replicas,
            None,
            &["get", "create", "update"],
        ),
    ];
    // A rule without names would cover all Secrets.
    if !pinned.is_empty() {
        let entries = pinned.iter().map(|pin| names::revision_name(&name, *pin));
        rules.push(PolicyRule {
            resource_names: Some(entries.collect()),
            ..rule("", "secrets", None, &["list", "watch"])
        });
    }
    Role {
        metadata: metadata(config),
        rules: Some(rules),
    }
}

fn binding(config: &DistributedConfig, accounts: &[String]) -> RoleBinding {
    let subject = |account: &String| Subject {
        kind: "ServiceAccount".into(),
        name: account.clone(),
        namespace: config.namespace(),
        api_group: None,
    };
    RoleBinding {
        metadata: metadata(config),
        role_ref: RoleRef {
            api_group: Role::group(&()).into_owned(),
            kind: Role::kind(&()).into_owned(),
            name: names::access_name(&config.name_any()),
        },
        subjects: Some(accounts.iter().map(subject).collect()),
    }
}

fn metadata(config: &DistributedConfig) -> ObjectMeta {
    ObjectMeta {
        name: Some(names::access_name(&config.name_any())),
        namespace: config.namespace(),
        labels: Some(
            [
                ("app.kubernetes.io/managed-by".into(), "quorate".into()),
                (names::LABEL_CONFIG.to_owned(), config.name_any()),
            ]
            .into(),
        ),
        owner_references: owner(config).map(|owner| vec![owner]),
        ..ObjectMeta::default()
    }
}

/// Creates or updates a managed object. The inner error is the condition if that has to wait.
async fn ensure<K: ManagedObject>(
    operator: &Operator,
    config: &DistributedConfig,
    desired: K,
) -> Result<Result<(), AccessStatus>, ApiError> {
    let current = get::<K>(operator, config).await?;
    let (api, name, what) = target::<K>(operator, config);
    let params = PostParams::default();
    let change = change(config, current.as_ref(), desired);
    // A revocation writes no head, so only a read keeps an operator that lags from undoing it.
    if !matches!(change, RbacChange::Nothing) && !has_current_access(operator, config).await? {
        return Ok(Err(AccessStatus {
            granted: false,
            reason: Reason::AccessPending,
            message: "spec.access has just changed, and is not applied yet".to_owned(),
        }));
    }
    match change {
        RbacChange::Nothing => {}
        RbacChange::Create(new) => {
            call(|| format!("create {what}"), api.create(&params, &new)).await?;
        }
        RbacChange::Replace(next) => {
            call(
                || format!("update {what}"),
                api.replace(&name, &params, &next),
            )
            .await?;
        }
        RbacChange::Recreate(new) => {
            if let Some(current) = &current {
                delete(operator, config, current).await?;
            }
            call(|| format!("create {what}"), api.create(&params, &new)).await?;
        }
        RbacChange::AwaitDeletion => {
            let message = format!(
                "{what} of a deleted config of this name still exists; waiting for its garbage collection"
            );
            return Ok(Err(AccessStatus {
                granted: false,
                reason: Reason::AccessPending,
                message,
            }));
        }
        RbacChange::NameTaken => {
            let message = format!(
                "{what} does not belong to this config and is not overwritten: rename or delete it"
            );
            return Ok(Err(AccessStatus {
                granted: false,
                reason: Reason::AccessNameTaken,
                message,
            }));
        }
    }
    Ok(Ok(()))
}

async fn has_current_access(
    operator: &Operator,
    config: &DistributedConfig,
) -> Result<bool, ApiError> {
    let current = Box::pin(read_config(operator, &Key::of(config))).await?;
    Ok(current
        .is_some_and(|now| now.uid() == config.uid() && now.spec.access == config.spec.access))
}

async fn get<K: ManagedObject>(
    operator: &Operator,
    config: &DistributedConfig,
) -> Result<Option<K>, ApiError> {
    let (api, name, what) = target::<K>(operator, config);
    found(call(|| format!("get {what}"), api.get(&name)).await)
}

/// Deletes this very object, if it is the config's.
async fn delete<K: ManagedObject>(
    operator: &Operator,
    config: &DistributedConfig,
    current: &K,
) -> Result<(), ApiError> {
    if !is_managed(current, config) {
        return Ok(());
    }
    let (api, name, what) = target::<K>(operator, config);
    let preconditions = Preconditions {
        uid: current.uid(),
        resource_version: None,
    };
    let params = DeleteParams {
        preconditions: Some(preconditions),
        ..DeleteParams::default()
    };
    let deleted = call(
        || format!("delete {what}"),
        api.delete(&name, &params).map_ok(|_| ()),
    )
    .await;
    found(deleted).map(|_| ())
}

fn target<K: ManagedObject>(
    operator: &Operator,
    config: &DistributedConfig,
) -> (Api<K>, String, String) {
    let Key { namespace, name } = Key::of(config);
    let name = names::access_name(&name);
    let what = format!("{} {namespace}/{name}", K::kind(&()));
    (
        Api::namespaced(operator.client.clone(), &namespace),
        name,
        what,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn config(accounts: &[&str]) -> DistributedConfig {
        serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
            "metadata": {"name": "web", "namespace": "shop", "uid": "u"},
            "spec": {"layers": [], "files": [], "access": {"serviceAccounts": accounts}}
        }))
        .unwrap()
    }

    #[test]
    fn the_role_covers_one_head_and_one_candidate() {
        let rules = serde_json::to_value(role(&config(&["web"]), &BTreeSet::new()).rules).unwrap();
        let expected = json!([
            {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["web.quorate"], "verbs": ["list", "watch"]},
            {"apiGroups": [""], "resources": ["secrets"], "resourceNames": ["web.quorate-next"], "verbs": ["get"]},
            {"apiGroups": ["quorate.io"], "resources": ["configreplicas"], "verbs": ["get", "create", "update"]}
        ]);
        assert_eq!(rules, expected);
    }

    #[test]
    fn only_a_modified_binding_is_written() {
        let config = config(&["web", "jobs", "web"]);
        let accounts = accounts(&config);
        assert_eq!(accounts, ["jobs", "web"]);
        let desired = binding(&config, &accounts);
        assert_eq!(
            change(&config, None, desired.clone()),
            RbacChange::Create(desired.clone())
        );
        let mut current = desired.clone();
        current.metadata.resource_version = Some("7".into());
        current
            .annotations_mut()
            .insert("theirs".into(), "stays".into());
        assert_eq!(
            change(&config, Some(&current), desired.clone()),
            RbacChange::Nothing
        );

        let mut more = current.clone();
        more.subjects = binding(&config, &["evil".into()]).subjects;
        more.labels_mut().clear();
        assert_eq!(
            change(&config, Some(&more), desired.clone()),
            RbacChange::Replace(current.clone())
        );
        // The roleRef of a RoleBinding is immutable.
        let mut elsewhere = current.clone();
        elsewhere.role_ref.name = "cluster-admin".into();
        assert_eq!(
            change(&config, Some(&elsewhere), desired.clone()),
            RbacChange::Recreate(desired)
        );
    }

    #[test]
    fn a_restored_role_is_adopted_by_both_labels() {
        let config = config(&["web"]);
        let desired = role(&config, &BTreeSet::new());
        let mut restored = desired.clone();
        restored.metadata.owner_references = None;
        assert_eq!(
            change(&config, Some(&restored), desired.clone()),
            RbacChange::Replace(desired.clone())
        );
        for label in desired.labels().keys() {
            let mut foreign = restored.clone();
            foreign.labels_mut().insert(label.clone(), "other".into());
            assert_eq!(
                change(&config, Some(&foreign), desired.clone()),
                RbacChange::NameTaken
            );
        }
    }

    #[test]
    fn a_role_of_another_owner_is_not_changed() {
        let config = config(&["web"]);
        let mut current = role(&config, &BTreeSet::new());
        current.owner_references_mut()[0].uid = "of a config before".into();
        assert_eq!(
            change(&config, Some(&current), role(&config, &BTreeSet::new())),
            RbacChange::AwaitDeletion
        );
        current.owner_references_mut()[0].kind = "Application".into();
        assert_eq!(
            change(&config, Some(&current), role(&config, &BTreeSet::new())),
            RbacChange::NameTaken
        );
    }
}
