//! Reads what a pod offers to gates: its metrics, and a command. Pure.

use kube::api::ObjectMeta;
use quorate_judge::observed::Endpoints;
use quorate_protection::metrics::{self, SIDECAR_PORT};
use serde::Deserialize;

use super::volumes::PodSpec;

/// The annotation with the command.
const COMMAND: &str = "quorate.io/gate-command";

/// The part of a container's port that is read.
#[derive(Clone, Debug, Default, Deserialize, serde::Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Port {
    name: String,
    container_port: u16,
}

/// Returns `None` for a pod that offers nothing.
pub(super) fn read(metadata: &ObjectMeta, spec: &PodSpec) -> Option<Box<Endpoints>> {
    let text = |name: &str| Some(metadata.annotations.as_ref()?.get(name)?.trim());
    let containers = || spec.containers.iter().chain(&spec.init_containers);
    let ports = || containers().flat_map(|container| &container.ports);
    let named = |name: &str| Some(ports().find(|port| port.name == name)?.container_port);
    let declared: Vec<_> = ports()
        .map(|port| (port.name.as_str(), port.container_port))
        .collect();
    let endpoints = Endpoints {
        metrics: metrics::address(text, &declared),
        command: text(COMMAND).and_then(|_| named(SIDECAR_PORT)),
    };
    (endpoints != Endpoints::default()).then(|| Box::new(endpoints))
}

#[cfg(test)]
mod tests {
    use quorate_crds::Scheme;
    use serde_json::{Value, from_value, json};

    use super::*;

    #[test]
    fn annotations_and_ports_give_the_endpoints() {
        let ports = json!([{"name": "web", "containerPort": 80}, {"name": "http-metrics", "containerPort": 90}]);
        let sidecar = json!({"ports": [{"name": "quorate", "containerPort": 8281}]});
        let spec = json!({"containers": [{"ports": ports}], "initContainers": [sidecar]});
        let spec = from_value(spec).unwrap();
        let with = |annotations: Value| {
            let metadata = from_value(json!({"annotations": annotations})).unwrap();
            read(&metadata, &spec).unwrap_or_default()
        };
        let http = |port| Some((Scheme::Http, port, "/metrics".to_owned()));
        assert_eq!(
            with(json!({"prometheus.io/scrape": "true"})).metrics,
            http(90)
        );
        assert_eq!(with(json!({"prometheus.io/port": "web"})).metrics, http(80));
        assert_eq!(with(Value::Null).metrics, http(90));
        let unnamed = from_value(
            json!({"containers": [{"ports": [{"name": "promotions", "containerPort": 80}]}]}),
        )
        .unwrap();
        assert_eq!(read(&ObjectMeta::default(), &unnamed), None);
        let off = json!({"prometheus.io/scrape": "false", "prometheus.io/port": "1"});
        assert_eq!(*with(off), Endpoints::default());
        let own = json!({"prometheus.io/port": "1", "prometheus.io/scheme": "https", "prometheus.io/path": "@a/b"});
        assert_eq!(
            with(own).metrics,
            Some((Scheme::Https, 1, "/@a/b".to_owned()))
        );
        assert_eq!(with(json!({COMMAND: "true"})).command, Some(8281));
    }
}
