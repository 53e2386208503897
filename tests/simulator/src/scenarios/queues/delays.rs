//! A delayed message, and consumers that come late, have wrong clocks or miss its release.

use std::time::Duration;

use quorate_coordination::Queue;
use quorate_sim_kernel::now;
use quorate_testing::require;
use serde_json::json;
use tokio::time::sleep;

use super::LIMIT;
use crate::{dice, world::World};

const DELAY: Duration = Duration::from_secs(20);
const BACKOFF: Duration = Duration::from_secs(4);
/// How late a message may be.
const TOLERANCE: Duration = Duration::from_secs(3);

/// A delay ends neither early nor late.
pub fn run(world: &mut World) {
    let spec = json!({"spec": {"backoff": {"initial": "4s"}}});
    world.api("DistributedQueue").apply("delayed", spec);
    world.run_script("queue-delays", async |link| {
        let open = || Queue::on_object(&link.namespace(0), "delayed", link.session(), LIMIT);
        let (one, other) = (open().unwrap(), open().unwrap());
        let began = now();
        Box::pin(one.send_after("job", None, DELAY.try_into().unwrap()))
            .await
            .unwrap();
        let stepped = link.clone();
        link.tell(move |world| world.step_clock(&stepped));
        sleep(dice::pick(&[Duration::ZERO, DELAY / 3, DELAY * 3 / 4])).await;
        let early = Box::pin(other.receive(None, Duration::ZERO)).await.unwrap();
        require!(
            early.is_none(),
            "delivered after {:?}",
            now().saturating_sub(began)
        );

        // The other consumer learns nothing of this delivery and its release.
        link.tell(|world| world.faults.lagging_kind = "QueueItem");
        let first = Box::pin(one.receive(None, DELAY * 2)).await.unwrap();
        is_in_time(began, DELAY)?;
        sleep(TOLERANCE).await;
        let began = now();
        Box::pin(first.ok_or("not delivered")?.release(None))
            .await
            .unwrap();
        let second = Box::pin(other.receive(None, DELAY)).await.unwrap();
        link.tell(|world| world.faults.lagging_kind = "");
        require!(second.is_some(), "not delivered again");
        is_in_time(began, BACKOFF)
    });
}

fn is_in_time(began: Duration, delay: Duration) -> Result<(), String> {
    let after = now().saturating_sub(began);
    require!(
        (delay..delay + TOLERANCE).contains(&after),
        "delayed by {after:?}, not {delay:?}"
    );
    Ok(())
}
