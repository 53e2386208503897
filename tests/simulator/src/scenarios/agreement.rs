//! Three clusters, each with an operator, that agree on a config which is edited in all of them.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use base64::prelude::{BASE64_STANDARD, Engine};
use quorate_crds::names;
use quorate_operator::Settings;
use quorate_testing::{history::annotation, require};
use serde_json::{Value, json};

use super::registers::MEMBERS;
use crate::{
    dice, programs,
    targeted_faults::{Effect, TargetedFault},
    trace::{Trace, Write},
    world::World,
};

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
    converge(world);
    if dice::chance(0.2) {
        edit_without_majority(world);
    } else if dice::chance(0.5) {
        edit_while_acceptors_fail(world);
    } else {
        edit_in_all_at_once(world);
    }
    world.trace.check(&[&[
        ("one-log", one_log),
        ("log-chain", log_chain),
        ("only-changes", only_changes),
        ("content-first", content_first),
        ("decided-only", decided_only),
    ]]);
}

/// Expects that a change waits for a majority with the reason `QuorumLost`, and then wins.
fn edit_without_majority(world: &mut World) {
    let hash = |world: &World| {
        annotation(&world.get("Secret", "web.quorate"), names::HASH).map(str::to_owned)
    };
    let before = hash(world);
    world.trace.note("fault: majority lost", "");
    for cluster in [1, 2] {
        world.take_down(cluster, 0..2, Duration::MAX);
    }
    edit(world, 0, 4);
    world.settle("quorum-lost", Duration::ZERO, |world| {
        let config = world.get("DistributedConfig", "web");
        let mut conditions = config["status"]["conditions"].as_array().unwrap().iter();
        let ready = conditions.find(|one| one["type"] == "Ready").unwrap();
        require!(
            ready["status"] == "Unknown" && ready["reason"] == "QuorumLost",
            "{ready}"
        );
        require!(hash(world) == before, "the head has changed");
        Ok(())
    });
    converge(world);
    if hash(world) == before {
        let lost = "the last change was not published".to_owned();
        world.trace.expect("quorum-lost", Err(lost));
    }
}

/// A proposal reaches no acceptor or only one, in its first phase or in its second.
fn edit_while_acceptors_fail(world: &mut World) {
    for (number, skipped) in (4..).zip([dice::below(2), 3 + dice::below(2)]) {
        let fault = TargetedFault::write("operator", "/acceptors/config.web", Effect::Lost);
        world.targeted_faults.push(fault.all_after(skipped));
        edit(world, dice::below(3), number);
        world.run_for(Duration::from_secs(8));
        converge(world);
    }
}

fn edit_in_all_at_once(world: &mut World) {
    for cluster in 0..3 {
        edit(world, cluster, 4 + cluster);
    }
    converge(world);
}

fn converge(world: &mut World) {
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

/// Returns the entries of the log by their revision.
fn log(trace: &Trace) -> BTreeMap<i64, Value> {
    let secrets = trace.of("Secret");
    let entries = secrets.filter_map(|write| write.after["data"][names::AGREED_KEY].as_str());
    let parse = |text| {
        let entry: Value = serde_json::from_slice(&BASE64_STANDARD.decode(text).unwrap()).unwrap();
        (entry["revision"].as_i64().unwrap(), entry)
    };
    entries.map(parse).collect()
}

/// Each entry names the hash of the one before it, and has a higher round and stamp.
fn log_chain(trace: &Trace) -> Result<(), String> {
    let log = log(trace);
    for (before, after) in log.values().zip(log.values().skip(1)) {
        let rises = |field: &str| before[field].as_u64() < after[field].as_u64();
        require!(
            after["previous"] == before["hash"] && rises("after") && rises("lamport"),
            "{after} follows {before}"
        );
    }
    Ok(())
}

/// Each edit has new content, so no cluster may propose the same twice.
fn only_changes(trace: &Trace) -> Result<(), String> {
    let mut proposals = BTreeSet::new();
    for entry in log(trace).values() {
        let is_new = proposals.insert(format!("{} {}", entry["origin"], entry["hash"]));
        require!(is_new, "proposed again: {entry}");
    }
    Ok(())
}

/// Returns each hash that an acceptor of the config has accepted, and the write.
fn accepted(trace: &Trace) -> impl Iterator<Item = (String, &Write)> {
    let writes = trace.of("Acceptor");
    let writes = writes.filter(|write| write.name() == "config.web");
    writes.filter_map(|write| {
        let value = write.after["spec"]["accepted"]["value"].as_str()?;
        let value: Value = value.parse().unwrap();
        Some((value["value"]["entry"]["hash"].as_str()?.to_owned(), write))
    })
}

fn is_majority_by<'a>(time: Duration, writes: impl Iterator<Item = &'a Write>) -> bool {
    let clusters = writes.filter(|one| one.at <= time).map(|one| one.cluster);
    clusters.collect::<BTreeSet<_>>().len() >= 2
}

/// A majority stores the content before any acceptor has its hash.
fn content_first(trace: &Trace) -> Result<(), String> {
    for (hash, write) in accepted(trace).filter(|(hash, _)| !hash.is_empty()) {
        let name = names::agreed_content_name("web", &hash);
        let copies = trace.of("Secret").filter(|copy| copy.name() == name);
        require!(is_majority_by(write.at, copies), "{hash} at {:?}", write.at);
    }
    Ok(())
}

/// A cluster publishes only what a majority has accepted.
fn decided_only(trace: &Trace) -> Result<(), String> {
    let accepted: Vec<_> = accepted(trace).collect();
    for head in trace.of("Secret").filter(|one| one.name() == "web.quorate") {
        let hash = annotation(&head.after, names::HASH).unwrap();
        let votes = accepted.iter().filter(|(accepted, _)| accepted == hash);
        require!(
            is_majority_by(head.at, votes.map(|(_, write)| *write)),
            "{} publishes {hash} at {:?}",
            head.by,
            head.at
        );
    }
    Ok(())
}
