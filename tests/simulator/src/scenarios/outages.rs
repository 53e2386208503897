//! Outages of the API servers and no other fault, so that the time of the recovery can be judged.

use std::time::Duration;

use quorate_coordination::{Counter, Lock, Mode, Queue, lock::DEFAULT_TTL};
use quorate_operator::Settings;
use quorate_sim_kernel::now;
use quorate_testing::{history::Event, require};
use serde_json::json;
use tokio::time::sleep;

use super::{config, counters::LIMIT};
use crate::{checks, dice, link::Link, world::World};

/// The promised time from the return of an API server until everything works.
const RECOVERY: Duration = Duration::from_secs(2);
const CLIENTS: [&str; 2] = ["client-0", "client-1"];
const TASKS: [&str; 3] = ["lock", "counter", "queue"];

pub fn run(world: &mut World) {
    world.heal();
    let strategy = dice::pick(&["Immediate", "Quorum"]);
    config::create(
        world,
        json!({
            "rollout": {"strategy": strategy},
            "selector": {"matchLabels": {"app": "web"}},
            "outputs": [{"kind": "Secret", "name": "output", "files": [{"path": "app.json"}]}],
        }),
    );
    for _ in 0..2 {
        world.create_pod(json!({"metadata": {"labels": {"app": "web"}}}));
    }
    for (kind, name) in [
        ("DistributedCounter", "counter"),
        ("DistributedQueue", "queue"),
    ] {
        world.api(kind).apply(name, json!({"spec": {}}));
    }
    world.start_operators(&Settings::default());
    world.start_node();
    // Until then, operators are replaced.
    world.run_for(Duration::from_secs(65) + dice::up_to(5.0));
    for name in CLIENTS {
        world.supervise(name, work);
    }
    world.run_for(dice::up_to(1.5));
    outage(world);
    world.trace.check(&[checks::heads::CHECKS]);
}

fn outage(world: &mut World) {
    config::edit(world, "good");
    world.run_for(dice::skewed(0.1));
    let end = now() + dice::up_to(dice::pick(&[2.0, 20.0, 55.0]));
    let is_restart = dice::chance(0.7);
    if is_restart {
        world.trace.note("fault: API servers restart", "");
        world.restart_servers(0, end);
    } else {
        world.trace.note("fault: API servers stand still", "");
        for link in world.running("") {
            let partitions = &mut world.network.partitions;
            partitions.insert((link.name().to_owned(), 0), end);
        }
    }
    world.run_for(end.saturating_sub(now()));
    world.trace.log(format_args!("the outage ends"));
    // Without this, no event wakes up a run that has failed.
    if dice::chance(0.5) {
        config::edit(world, "good");
    }
    world.run_for(RECOVERY);
    world.trace.expect("recovers", config::is_reconciled(world));
    if is_restart {
        world.trace.expect("recovers", clients_work(world, end));
    }
    // Outputs are written at most once a second.
    world.run_for(Duration::from_secs(1));
    world.trace.expect("recovers", output_follows(world));
    if !is_restart {
        // A client takes a slow conflict for a crowd, and waits up to a fifth of its time limit.
        world.run_for(DEFAULT_TTL / 5);
        world.trace.expect("recovers", clients_work(world, end));
    }
}

fn output_follows(world: &World) -> Result<(), String> {
    let [output, head] = ["output", "web.quorate"].map(|name| world.get("Secret", name));
    require!(
        output["data"]["app.json"] == head["data"]["app.json"],
        "the output is old: {output}"
    );
    Ok(())
}

fn clients_work(world: &World, since: Duration) -> Result<(), String> {
    for task in TASKS {
        let history = world.trace.history.iter().rev();
        let has_worked = history
            .take_while(|entry| entry.at > since)
            .any(|entry| matches!(&entry.event, Event::Note(note) if note == task));
        require!(has_worked, "the {task} does not work after {since:.1?}");
    }
    Ok(())
}

async fn work(link: Link) {
    let (namespace, session) = (link.namespace(0), link.session());
    let lock = Lock::on_lease(&namespace, "lock", session.clone(), DEFAULT_TTL).unwrap();
    let counter = Counter::on_object(&namespace, "counter", session.clone(), LIMIT).unwrap();
    let queue = Queue::on_object(&namespace, "queue", session, LIMIT).unwrap();
    futures::join!(
        repeat(&link, TASKS[0], async || {
            let held = lock.acquire(Mode::Exclusive, None).await.ok()?;
            sleep(dice::up_to(0.2)).await;
            held.release().await.ok()
        }),
        repeat(&link, TASKS[1], async || counter.add(1).await.ok()),
        repeat(&link, TASKS[2], async || {
            queue.send("job", None).await.ok()?;
            let delivery = queue.receive(None, RECOVERY).await.ok()??;
            delivery.acknowledge().await.ok()
        }),
    );
}

async fn repeat<T>(link: &Link, task: &str, operation: impl AsyncFn() -> Option<T>) {
    loop {
        if Box::pin(operation()).await.is_some() {
            link.record(Event::Note(task.to_owned()));
            sleep(dice::up_to(1.0)).await;
        }
        sleep(dice::up_to(0.2)).await;
    }
}
