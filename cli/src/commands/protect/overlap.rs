//! Finds what keeps a Deployment's new pod from running beside an old one.

use std::collections::BTreeSet;

use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use kube::Api;
use quorate_crds::WorkloadKind;
use quorate_injection::request::list;
use quorate_protection::restart::{FirstBatch, shares_a_volume};
use quorate_resolve::workload::is_name;
use serde_json::Value;

use super::{
    caveats::{Caveat, caveat},
    forecast::ports,
};
use crate::cluster::{Cluster, call};

/// Whether pods on several nodes can use a claim.
pub fn is_shared(claim: &PersistentVolumeClaim) -> bool {
    let mut modes = (claim.spec.iter()).flat_map(|spec| spec.access_modes.iter().flatten());
    modes.any(|mode| ["ReadWriteMany", "ReadOnlyMany"].contains(&mode.as_str()))
}

fn claims(workload: &Value) -> impl Iterator<Item = &str> {
    let volumes = list(&workload["spec"]["template"]["spec"]["volumes"]).iter();
    volumes.filter_map(|volume| volume["persistentVolumeClaim"]["claimName"].as_str())
}

/// The claims of a workload that are known to be shared.
pub async fn shared_claims(cluster: &Cluster, workload: &Value) -> BTreeSet<String> {
    let (api, mut shared) = (
        Api::namespaced(cluster.client.clone(), &cluster.namespace),
        BTreeSet::new(),
    );
    for name in claims(workload).filter(|name| is_name(name)) {
        let claim = call("get a PersistentVolumeClaim", api.get(name)).await;
        shared.extend(claim.ok().filter(is_shared).map(|_| name.to_owned()));
    }
    shared
}

/// The reason of the warning about a volume that several pods can mount.
pub const SINGLE_POD: &str = "SinglePod";

/// Warns of a rollout that needs an old and a new pod at once. Pure.
pub fn of(
    kind: WorkloadKind,
    workload: &Value,
    shared_claims: &BTreeSet<String>,
) -> Option<Caveat> {
    let batch = FirstBatch::of(kind, workload);
    if kind != WorkloadKind::Deployment || batch.ended >= batch.pods {
        return None;
    }
    let is_on_the_host = workload["spec"]["template"]["spec"]["hostNetwork"] == true;
    let has_host_port =
        ports(workload).any(|port| is_on_the_host || port["hostPort"].as_u64() > Some(0));
    let (reason, message) = if claims(workload).any(|claim| !shared_claims.contains(claim)) {
        (
            "ExclusiveVolume",
            "a new pod starts beside an old one, on a claim that is not known to be ReadWriteMany, so even a good change fails if the volume is locked or attached to another node: set the strategy Recreate",
        )
    } else if has_host_port && batch.ended == 0 {
        (
            "HostPort",
            "a new pod needs a node on which its host ports are free, and without one no change arrives: keep a node spare, or set maxUnavailable: 1",
        )
    } else if batch.pods == 1 && shares_a_volume(&workload["spec"]["template"]) {
        (
            SINGLE_POD,
            "each change starts a second pod beside the only one: if two cannot run at once, as with a lock on their data, set the strategy Recreate",
        )
    } else {
        return None;
    };
    Some(caveat(reason, message))
}
