//! Lists the registers of some clusters, with their members and which of these are lost.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use futures::future::join_all;
use kube::{Api, Client, ResourceExt, api::ListParams};
use quorate_crds::{Acceptor, names};
use tokio::sync::Notify;

use super::{
    AcceptorState, Chosen, Membership,
    object::{half_created, joined_membership, why_no_member},
    registry::RegistryEntries,
};
use crate::{KubeState, register::kube_register::classify};

/// The status of a register.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RegisterStatus {
    /// Its name.
    pub name: String,
    /// The latest members known to these clusters. The epoch is 0 if the register is half-created.
    pub membership: Membership,
    /// The members that do not count at present: their clusters, and the reasons.
    pub lost: Vec<(String, String)>,
    /// The ClusterQuorums that it was created for, as far as these clusters have their registries.
    pub created_for: BTreeSet<String>,
}

/// Returns the registers of a namespace, sorted by name, and the clusters that do not reply, with
/// the reasons. `limit` is the time limit of a call. A cluster that asks to wait (`Retry-After`) is
/// asked again after that wait.
pub async fn list_registers(
    clusters: &[(String, Client)],
    namespace: &str,
    limit: Duration,
) -> (Vec<RegisterStatus>, Vec<(String, String)>) {
    let asked = clusters.iter().map(|(cluster, client)| async move {
        let api: Api<Acceptor> = Api::namespaced(client.clone(), namespace);
        (cluster.clone(), readable_acceptors(&api, limit).await)
    });
    let (mut acceptors, mut silent) = (
        BTreeMap::<String, BTreeMap<String, Acceptor>>::new(),
        BTreeMap::new(),
    );
    for (cluster, found) in join_all(asked).await {
        match found {
            Err(why) => drop(silent.insert(cluster, why)),
            Ok(found) => {
                for acceptor in found {
                    acceptors
                        .entry(acceptor.name_any())
                        .or_default()
                        .insert(cluster.clone(), acceptor);
                }
            }
        }
    }
    let mut statuses: BTreeMap<&String, RegisterStatus> = acceptors
        .iter()
        .filter_map(|(name, of)| Some((name, status_of(name.clone(), of, &silent)?)))
        .collect();
    for (registry, acceptors) in &acceptors {
        let Some(owner) = names::registry_owner(registry) else {
            continue;
        };
        for (name, first) in acceptors.values().filter_map(recorded).flatten() {
            if let Some(status) = statuses.get_mut(&name)
                && status.membership.first == first
            {
                status.created_for.insert(owner.to_owned());
            }
        }
    }
    (
        statuses.into_values().collect(),
        silent.into_iter().collect(),
    )
}

/// Returns the entries that an acceptor of a registry has accepted.
fn recorded(acceptor: &Acceptor) -> Option<RegistryEntries> {
    let state = AcceptorState::<Chosen<RegistryEntries>>::from_object(acceptor).ok()?;
    state.accepted?.value.value
}

/// Lists the acceptors of a cluster, whose server may never stop sending some.
async fn readable_acceptors(api: &Api<Acceptor>, limit: Duration) -> Result<Vec<Acceptor>, String> {
    const MAX_MIB: usize = 256;
    let (all, mut found, mut weight) = (ListParams::default(), Vec::new(), 0);
    let too_many = Notify::new();
    let listed = quorate_client::list_patiently(api, &all, limit, |raw| {
        weight += raw.weight() + size_of::<Acceptor>();
        if weight <= MAX_MIB << 20 {
            found.extend(raw.parse());
        } else {
            too_many.notify_one();
        }
    });
    tokio::select! {
        biased;
        () = too_many.notified() => {}
        listed = listed => listed.map_err(|cause| classify("list", &cause).to_string())?,
    }
    if weight > MAX_MIB << 20 {
        return Err(format!("its Acceptors need more than {MAX_MIB} MiB"));
    }
    Ok(found)
}

/// Returns the status of one register from its acceptors by cluster; `None` if none of them is a
/// member or about to be a first one.
fn status_of(
    name: String,
    acceptors: &BTreeMap<String, Acceptor>,
    silent: &BTreeMap<String, String>,
) -> Option<RegisterStatus> {
    let memberships = acceptors
        .iter()
        .filter_map(|(cluster, acceptor)| joined_membership(cluster, acceptor));
    let membership = memberships
        .chain(acceptors.values().filter_map(half_created))
        .max()?;
    let lost = membership.clusters().filter_map(|cluster| {
        let why = match (silent.get(cluster), acceptors.get(cluster)) {
            (Some(why), _) => why.clone(),
            (None, None) => "it has no acceptor, or is an unknown cluster".to_owned(),
            (None, Some(acceptor)) => why_no_member(&membership, cluster, acceptor)?,
        };
        Some((cluster.to_owned(), why))
    });
    let lost = lost.collect();
    Some(RegisterStatus {
        created_for: names::registry_owner(&name)
            .into_iter()
            .map(str::to_owned)
            .collect(),
        name,
        membership,
        lost,
    })
}

#[cfg(test)]
mod tests {
    use super::{super::object::RECREATED, *};
    use serde_json::json;

    fn acceptor(uid: &str, epoch: i64, members: &[(&str, &str)]) -> Acceptor {
        let members: BTreeMap<&str, &str> = members.iter().copied().collect();
        serde_json::from_value(json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "Acceptor", "metadata": {"name": "r", "uid": uid},
            "spec": {"epoch": epoch, "members": members, "promised": {"round": 0, "proposer": ""}},
        }))
        .unwrap()
    }

    #[test]
    fn status_shows_the_latest_members_and_the_lost_ones() {
        let (before, now) = (
            [("eu", "1"), ("us", "2"), ("asia", "3")],
            [("eu", "1"), ("us", "9"), ("far", "4"), ("off", "5")],
        );
        let acceptors = [
            ("eu".to_owned(), acceptor("1", 2, &now)),
            ("us".to_owned(), acceptor("2", 1, &before)),
            ("asia".to_owned(), acceptor("3", 1, &before)),
        ];
        let silent = [("off".to_owned(), "no answer".to_owned())].into();
        let found = status_of("r".to_owned(), &acceptors.into(), &silent).unwrap();
        assert_eq!(
            (found.membership.epoch, found.membership.members.len()),
            (2, 4)
        );
        let lost: Vec<(&str, &str)> = found
            .lost
            .iter()
            .map(|(name, why)| (name.as_str(), why.as_str()))
            .collect();
        assert_eq!(
            lost,
            [
                ("far", "it has no acceptor, or is an unknown cluster"),
                ("off", "no answer"),
                ("us", RECREATED)
            ]
        );
        let waiting = [("eu".to_owned(), acceptor("1", 0, &[]))].into();
        assert_eq!(status_of("r".to_owned(), &waiting, &silent), None);
    }
}
