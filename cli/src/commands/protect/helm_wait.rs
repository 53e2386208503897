//! Gives Helm a config to wait for, where a StatefulSet cannot keep it waiting by itself.

use kube::CustomResourceExt;
use quorate_crds::{DistributedConfig, WorkloadKind, WorkloadRef};
use serde_json::{Value, json};

use super::caveats::{Caveat, caveat};
use crate::{
    cluster::{Cluster, call},
    installation::major_minor,
};

/// The first Kubernetes in which a StatefulSet keeps the conditions of others.
const KEEPS_CONDITIONS: (u32, u32) = (1, 37);

/// `spec` is that of the config which the annotations stand for.
pub(super) async fn of(
    cluster: &Cluster,
    (workload, object): (&WorkloadRef, &Value),
    spec: &Value,
) -> Option<Caveat> {
    let is_of_helm =
        object["metadata"]["annotations"][quorate_crds::names::HELM_RELEASE].is_string();
    if workload.kind != WorkloadKind::StatefulSet || !is_of_helm {
        return None;
    }
    let version = call("get the version", cluster.client.apiserver_version()).await;
    for_version(major_minor(&version.ok()?.git_version)?, workload, spec)
}

fn for_version(version: (u32, u32), workload: &WorkloadRef, spec: &Value) -> Option<Caveat> {
    let resource = DistributedConfig::api_resource();
    let config = json!({"apiVersion": resource.api_version, "kind": resource.kind,
        "metadata": {"name": workload.name}, "spec": spec});
    let message = format!(
        "before Kubernetes 1.37, Helm can report success for a change of a StatefulSet that is \
         rolled back. Helm 4 fails for it if the chart has this config: {config}"
    );
    (version < KEEPS_CONDITIONS).then(|| caveat("HelmMayMissRollback", message))
}

#[cfg(test)]
mod tests {
    use quorate_protection::{Level, Settings};

    use super::*;

    #[test]
    fn an_older_kubernetes_gets_a_config_for_the_chart() {
        let (kind, name) = (WorkloadKind::StatefulSet, "db".to_owned());
        let workload = WorkloadRef { kind, name };
        let spec = Settings::default().config_spec(&workload, Level::Sources);
        assert!(for_version((1, 37), &workload, &spec).is_none());
        let message = for_version((1, 36), &workload, &spec).unwrap().message;
        let config = &message[message.find('{').unwrap()..];
        let config: DistributedConfig = serde_yaml::from_str(config).unwrap();
        assert_eq!(config.spec.workload.unwrap().reference(), workload);
    }
}
