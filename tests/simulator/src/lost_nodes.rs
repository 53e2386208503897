//! Several nodes, with a scheduler and the controller that marks the pods of a lost one.

use std::time::Duration;

use quorate_sim_kernel::now;
use quorate_testing::history::meta;
use serde_json::{Value, json};

use crate::{cluster::wall, node::is_ready, world::World};

/// The node name in a template whose pods are spread over [`NODES`].
pub const ANY_NODE: &str = "any";
pub const NODES: [&str; 4] = ["node-a", "node-b", "node-c", "node-d"];

/// How long Kubernetes takes to mark a lost node.
pub const GRACE: Duration = Duration::from_secs(50);

pub fn node_of(pod: &Value) -> &str {
    pod["spec"]["nodeName"].as_str().unwrap_or_default()
}

impl World {
    fn is_lost(&self, node: &str) -> bool {
        let back_at = self.network.lost_nodes.get(node);
        back_at.is_some_and(|at| now() < *at)
    }

    /// Whether the kubelet of a pod can neither learn nor report anything.
    pub fn is_out_of_reach(&self, pod: &Value) -> bool {
        self.is_lost(node_of(pod))
    }

    /// Puts a new pod on the emptiest node that answers, if its template leaves the choice.
    pub fn schedule(&self, pod: &mut Value) {
        if node_of(pod) == ANY_NODE {
            let pods = self.list("Pod");
            let load = |node: &&str| pods.iter().filter(|pod| node_of(pod) == *node).count();
            let answering = NODES.into_iter().filter(|node| !self.is_lost(node));
            pod["spec"]["nodeName"] = answering.min_by_key(load).into();
        }
    }

    /// Cuts a node off for a while.
    pub fn lose_node(&mut self, node: &str, time: Duration) {
        self.trace.note("fault: node lost", node);
        let back_at = now() + time;
        self.network.lost_nodes.insert(node.to_owned(), back_at);
        for pod in self.list("Pod").iter().filter(|pod| node_of(pod) == node) {
            let name = meta(pod, "name").to_owned();
            self.network.partitions.insert((name.clone(), 0), back_at);
            if time > GRACE && is_ready(pod) {
                let (uid, conditions) = (meta(pod, "uid"), &pod["status"]["conditions"]);
                let mut marked = conditions.as_array().unwrap().clone();
                marked.retain(|one| one["type"] == "Initialized");
                let at = format!("{:.0}", wall() + GRACE);
                marked.insert(
                    0,
                    json!({"type": "Ready", "status": "False", "lastTransitionTime": at}),
                );
                marked.push(json!({"type": "ContainersReady", "status": "True"}));
                for (delay, conditions) in [(GRACE, marked.into()), (time, conditions.clone())] {
                    let (name, uid) = (name.clone(), uid.to_owned());
                    self.after(delay, move |world| {
                        if world.get("Pod", &name)["metadata"]["uid"] == uid {
                            let status = Value::from_iter([("conditions", conditions)]);
                            world.api("Pod").set_status(&name, status);
                        }
                    });
                }
            }
        }
    }
}
