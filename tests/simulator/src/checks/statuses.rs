//! What every status must keep to, in every scenario.

use std::{collections::BTreeMap, time::Duration};

use quorate_crds::{DistributedConfig, ReturnReason, Span, WorkloadState};
use quorate_judge::decide::rollout_of;
use quorate_sim_kernel::now;
use quorate_testing::require;
use serde::Deserialize;
use serde_json::Value;

use crate::{trace::Trace, world::World};

/// How long a wait may last beyond its bake time: a minute, the time that probes need, and a change
/// of the leader.
const PATIENCE: Duration = Duration::from_secs(100);

/// The commands that take no namespace.
const CLUSTER_WIDE: [&str; 3] = [
    "kubectl quorate check",
    "kubectl describe node",
    "kubectl delete node",
];

/// Follows the statuses that have no next step although a change is under way. The plugin shows
/// "nothing; this goes on by itself" for those, so something must happen in time.
#[derive(Default)]
pub struct Waits {
    /// By the name of the config: what its status shows of the progress, and since when.
    last: BTreeMap<String, (String, Duration)>,
    has_wrong_clocks: bool,
}

impl Waits {
    pub fn check(&mut self, world: &mut World) {
        self.has_wrong_clocks |= world.faults.has_wrong_clocks;
        // Only an operator that runs, and reaches the API server, can tell that a wait is late.
        let is_attended = world.faults.is_calm()
            && !self.has_wrong_clocks
            && !world.control_plane.is_away()
            && !world.running("operator").is_empty()
            && world.clusters[0]
                .servers
                .iter()
                .all(|server| server.down_until <= now());
        let pods = world
            .trace
            .of("Pod")
            .filter(|write| write.before.is_null())
            .count();
        let before = std::mem::take(&mut self.last);
        for stored in world.list("DistributedConfig") {
            let status = &stored["status"];
            let account = &status["account"];
            let Ok(state) = WorkloadState::deserialize(&account["state"]) else {
                continue;
            };
            let is_wait = state != WorkloadState::Stable && !state.needs_person();
            if is_wait
                && account["next"]
                    .as_str()
                    .is_some_and(|next| next.starts_with("find out"))
            {
                world.trace.count("late waits with a next step");
            }
            if !is_attended || !is_wait || account["next"].is_string() {
                continue;
            }
            let candidate = &status["candidate"];
            let progress = format!(
                "{} {} {} {pods}",
                account["since"], status["revision"], candidate["since"]
            );
            let name = stored["metadata"]["name"].as_str().unwrap().to_owned();
            let same = before.get(&name).filter(|(known, _)| *known == progress);
            let since = same.map_or_else(now, |(_, since)| *since);
            let waited = now().saturating_sub(since);
            if waited > PATIENCE && waited > PATIENCE + longest_timer(&stored) {
                let problem = format!("no next step since {since:?}: {account}");
                world.trace.expect("waits-end", Err(problem));
            }
            self.last.insert(name, (progress, since));
        }
    }
}

fn longest_timer(stored: &Value) -> Duration {
    let spec = DistributedConfig::deserialize(stored).unwrap().spec;
    let rollout = rollout_of(&spec);
    let of_steps = rollout.steps.iter().filter_map(|step| step.bake_time);
    let longest = of_steps.chain(rollout.bake_time).max();
    Duration::from_secs(longest.map_or(0, Span::seconds))
}

/// The messages of all statuses and events.
fn messages(trace: &Trace) -> impl Iterator<Item = &str> {
    let statuses = trace
        .of("DistributedConfig")
        .map(|write| &write.after["status"]);
    let of_statuses = statuses.flat_map(|status| {
        let conditions = status["conditions"].as_array().into_iter().flatten();
        let account =
            ["serving", "progress", "cause", "next"].map(|field| &status["account"][field]);
        conditions
            .map(|condition| &condition["message"])
            .chain(account)
    });
    let of_events = trace.of("Event").map(|write| &write.after["note"]);
    of_statuses.chain(of_events).filter_map(Value::as_str)
}

/// No count exceeds its total, and each command can be pasted in any context.
pub fn true_words(trace: &Trace) -> Result<(), String> {
    for message in messages(trace) {
        let words: Vec<_> = message.split(' ').collect();
        for count in words.windows(3).filter(|three| three[1] == "of") {
            if let (Ok(part), Ok(all)) = (count[0].parse::<u32>(), count[2].parse::<u32>()) {
                require!(part <= all, "a count exceeds its total: {message}");
            }
        }
        for command in message
            .split('`')
            .filter(|part| part.starts_with("kubectl "))
        {
            let is_cluster_wide = CLUSTER_WIDE.iter().any(|start| command.starts_with(start));
            require!(
                is_cluster_wide || command.contains(" -n "),
                "no namespace: {message}"
            );
        }
    }
    Ok(())
}

/// Each return that a status has shown has had its event.
pub fn returns_are_told(trace: &Trace) -> Result<(), String> {
    for write in trace.of("DistributedConfig") {
        let returned = &write.after["status"]["returned"];
        if returned.is_null() || *returned == write.before["status"]["returned"] {
            continue;
        }
        let reason = ReturnReason::deserialize(&returned["reason"]).unwrap();
        let note = format!(
            "revision {}: {} ({reason:?})",
            returned["revision"],
            returned["message"].as_str().unwrap()
        );
        let mut events = trace.of("Event").filter(|event| event.at <= write.at);
        require!(
            events.any(|event| event.after["note"] == note),
            "no event for {returned}"
        );
    }
    Ok(())
}
