//! Three clusters, each with an operator, that agree on a config which is edited in all of them.

use std::{collections::BTreeMap, time::Duration};

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_crds::names;
use quorate_operator::Settings;
use quorate_testing::{history::annotation, require};
use serde_json::json;

use super::registers::MEMBERS;
use crate::{dice, programs, trace::Trace, world::World};

pub fn run(world: &mut World) {
    for (cluster, own) in MEMBERS.into_iter().enumerate() {
        world
            .api_in(cluster, "Namespace")
            .apply("kube-system", json!({}));
        for (port, name) in (1..).zip(MEMBERS) {
            let kubeconfig = json!({
                "current-context": "c",
                "contexts": [{"name": "c", "context": {"cluster": "c", "user": "u"}}],
                "clusters": [{"name": "c", "cluster": {"server": format!("https://{name}:{port}")}}],
                "users": [{"name": "u", "user": {}}],
            });
            let data = json!({"kubeconfig": BASE64_STANDARD.encode(kubeconfig.to_string())});
            world
                .api_in(cluster, "Secret")
                .apply(name, json!({"data": data}));
        }
        let members = MEMBERS.map(|name| {
            let secret = (name != own).then(|| json!({"name": name}));
            json!({"name": name, "self": name == own, "kubeconfigSecretRef": secret})
        });
        world
            .api_in(cluster, "ClusterQuorum")
            .apply("world", json!({"spec": {"members": members}}));
        edit(world, cluster, 0);
        world.supervise(&format!("operator-{own}"), async move |link| {
            let settings = Settings {
                disable_coordination: true,
                ..Settings::default()
            };
            programs::operator(link, cluster, settings, None).await;
        });
    }
    for number in 1..4 {
        world.run_for(dice::skewed(10.0));
        edit(world, dice::below(3), number);
        world.run_for(dice::skewed(0.5));
        world.disturb(3);
    }
    world.heal();
    world.settle("clusters-converge", Duration::ZERO, |world| {
        let heads = world
            .clusters
            .each_ref()
            .map(|one| one.get("Secret", "web.quorate"));
        let hashes = heads.each_ref().map(|head| annotation(head, names::HASH));
        require!(
            hashes
                .iter()
                .all(|hash| hash.is_some() && *hash == hashes[0]),
            "{hashes:?}"
        );
        for cluster in &world.clusters {
            let config = cluster.get("DistributedConfig", "web");
            let status = &config["status"];
            let is_current = status["observedGeneration"] == config["metadata"]["generation"];
            require!(is_current && status["phase"] == "Published", "{status}");
        }
        Ok(())
    });
    world.trace.check(&[&[("one-log", one_log)]]);
}

fn edit(world: &mut World, cluster: usize, number: usize) {
    let spec = json!({
        "layers": [{"name": "own", "inline": {"spec": number}}],
        "files": [{"path": "app.json"}],
        "agreement": {"clusterQuorumRef": {"name": "world"}},
    });
    world
        .api_in(cluster, "DistributedConfig")
        .apply("web", json!({"spec": spec}));
}

/// Each entry of the log is the same in all clusters.
fn one_log(trace: &Trace) -> Result<(), String> {
    let mut entries = BTreeMap::new();
    for write in trace.of("Secret") {
        if let Some(entry) = write.after["data"][names::AGREED_KEY].as_str() {
            let entry = String::from_utf8(BASE64_STANDARD.decode(entry).unwrap()).unwrap();
            let first = entries.entry(write.name()).or_insert_with(|| entry.clone());
            require!(
                *first == entry,
                "{first}, but in cluster {} {entry}",
                write.cluster
            );
        }
    }
    require!(!entries.is_empty(), "there is no log");
    Ok(())
}
