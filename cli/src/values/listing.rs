//! Lists the objects of several namespaces, for a user who may read only some of them.

use std::collections::BTreeSet;

use k8s_openapi::{NamespaceResourceScope, api::core::v1::Namespace};
use kube::{Api, Resource, ResourceExt, api::ListParams, core::PartialObjectMeta};
use quorate_client::ApiError;
use serde::de::DeserializeOwned;

use crate::{
    cluster::{Cluster, call, list_views},
    exit::CliError,
};

/// Stands for all namespaces, as in `spec.sharedWith`.
pub const ALL: &str = "*";

/// What a list has found.
pub struct Listed<V> {
    pub items: Vec<V>,
    /// The namespaces that the user may not list, or [`ALL`] if not even their names are known.
    pub forbidden: BTreeSet<String>,
}

/// The places in which a command lists a kind.
pub struct Places<K> {
    pub apis: Vec<Api<K>>,
    /// Says which namespaces are left out.
    pub note: Option<String>,
}

impl<K> Places<K>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope>
        + Clone
        + DeserializeOwned
        + std::fmt::Debug,
{
    /// The cluster's namespace, those that the user has named, or all that they may list.
    pub async fn of(cluster: &Cluster, wants_all: bool) -> Result<Self, CliError> {
        let within = |name: &String| Api::namespaced(cluster.client.clone(), name);
        let of_one = |api| Self {
            apis: vec![api],
            note: None,
        };
        if !wants_all {
            return Ok(of_one(within(&cluster.namespace)));
        }
        let (all, mut forbidden) = (Api::all(cluster.client.clone()), BTreeSet::new());
        let names = if !cluster.named.is_empty() {
            for name in &cluster.named {
                require_namespace(cluster, name).await?;
            }
            cluster.named.clone()
        } else if Self::may_list(&all).await? {
            return Ok(of_one(all));
        } else if let Some(names) = all_namespaces(cluster).await? {
            names
        } else {
            forbidden.insert(ALL.to_owned());
            vec![cluster.namespace.clone()]
        };
        let mut apis = Vec::new();
        for name in names {
            let api = within(&name);
            if Self::may_list(&api).await? {
                apis.push(api);
            } else {
                forbidden.insert(name);
            }
        }
        let things = match &*K::plural(&()) {
            "distributedconfigs" => "configs".to_owned(),
            plural => plural.to_owned(),
        };
        let advice = "; name those that you may read, as in `-n shop,billing`";
        let mut note = forbidden_text(&things, &forbidden);
        if let Some(note) = note.as_mut().filter(|_| forbidden.contains(ALL)) {
            *note += advice;
        }
        match note {
            Some(note) if apis.is_empty() => Err(CliError::new(note)),
            note => Ok(Self { apis, note }),
        }
    }

    async fn may_list(api: &Api<K>) -> Result<bool, ApiError> {
        let (what, one) = (
            format!("list {}s", K::kind(&())),
            ListParams::default().limit(1),
        );
        Ok(unless_forbidden(call(&what, api.list_metadata(&one)).await)?.is_some())
    }
}

/// Fails if a namespace is known not to exist, since its empty list would pass for an answer.
pub async fn require_namespace(cluster: &Cluster, name: &str) -> Result<(), CliError> {
    let api = Api::<Namespace>::all(cluster.client.clone());
    let found = call(&format!("get Namespace {name}"), api.get_metadata_opt(name)).await;
    match unless_forbidden(found)? {
        Some(None) => Err(CliError::not_found(format!(
            "namespace {name} does not exist"
        ))),
        _ => Ok(()),
    }
}

/// Turns a refusal into `None`.
pub fn unless_forbidden<T>(result: Result<T, ApiError>) -> Result<Option<T>, ApiError> {
    match result {
        Err(error) if error.code() == Some(403) => Ok(None),
        result => result.map(Some),
    }
}

/// Lists a kind in these namespaces, by one request if the user may list all namespaces.
pub async fn within<K, V>(
    cluster: &Cluster,
    namespaces: &BTreeSet<String>,
    params: &ListParams,
    view: impl Fn(K) -> Option<V>,
) -> Result<Listed<V>, ApiError>
where
    K: Resource<DynamicType = (), Scope = NamespaceResourceScope> + Clone + DeserializeOwned,
{
    let mut listed = Listed {
        items: Vec::new(),
        forbidden: BTreeSet::new(),
    };
    let mut names = namespaces.clone();
    let wants_all = names.remove(ALL);
    if wants_all || names.len() > 1 {
        let view = |object: K| {
            let is_wanted = wants_all || names.contains(&object.namespace().unwrap_or_default());
            is_wanted.then(|| view(object))?
        };
        let all = list_views(&Api::all(cluster.client.clone()), params, view).await;
        if let Some(all) = unless_forbidden(all)? {
            listed.items = all.readable;
            return Ok(listed);
        }
    }
    if wants_all {
        match all_namespaces(cluster).await? {
            Some(all) => names.extend(all),
            None => drop(listed.forbidden.insert(ALL.to_owned())),
        }
    }
    for name in names {
        let api = Api::namespaced(cluster.client.clone(), &name);
        match unless_forbidden(list_views(&api, params, &view).await)? {
            Some(own) => listed.items.extend(own.readable),
            None => drop(listed.forbidden.insert(name)),
        }
    }
    Ok(listed)
}

async fn all_namespaces(cluster: &Cluster) -> Result<Option<Vec<String>>, ApiError> {
    let api: Api<PartialObjectMeta<Namespace>> = Api::all(cluster.client.clone());
    let names = list_views(&api, &ListParams::default(), |of| Some(of.name_any())).await;
    Ok(unless_forbidden(names)?.map(|names| names.readable))
}

/// Names the namespaces whose configs the user may not list.
pub fn describe_forbidden(namespaces: &BTreeSet<String>) -> Option<String> {
    forbidden_text("configs", namespaces)
}

fn forbidden_text(things: &str, namespaces: &BTreeSet<String>) -> Option<String> {
    let named: Vec<_> = namespaces
        .iter()
        .filter(|name| *name != ALL)
        .cloned()
        .collect();
    let places = match (named.len(), namespaces.contains(ALL)) {
        (0, false) => return None,
        (0, true) => "other namespaces".to_owned(),
        (1, false) => format!("namespace {}", named.join(", ")),
        (_, false) => format!("the namespaces {}", named.join(", ")),
        (_, true) => format!("{} and other namespaces", named.join(", ")),
    };
    Some(format!("you may not list the {things} of {places}"))
}
