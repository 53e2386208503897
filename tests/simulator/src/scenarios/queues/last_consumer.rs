//! Two consumers that overlap, as in a rolling update, and the one that remains.

use std::time::Duration;

use quorate_coordination::{Queue, queue::KubeStore};
use quorate_testing::require;
use serde_json::json;
use tokio::time::sleep;

use super::LIMIT;
use crate::{dice, world::World};

const PAUSE: Duration = Duration::from_millis(100);

/// It receives in order from 2 s after the other's last claim.
pub fn run(world: &mut World) {
    world
        .api("DistributedQueue")
        .apply("steps", json!({"spec": {}}));
    world.run_script("last-consumer", async |link| {
        let open = || Queue::on_object(&link.namespace(0), "steps", link.session(), LIMIT).unwrap();
        let (sender, old, new) = (open(), open(), open());
        futures::join!(
            drain(&old),
            drain(&new),
            send(&sender, dice::pick(&[2, 3, 6]))
        );
        drop(old);
        sleep(Duration::from_secs(1)).await;
        send(&sender, 4).await;
        let order = drain(&new).await;
        require!(
            order.len() == 4 && order.is_sorted(),
            "delivered in the order {order:?}"
        );
        Ok(())
    });
}

async fn send(queue: &Queue<KubeStore>, messages: u32) {
    for _ in 0..messages {
        Box::pin(queue.send("step", None)).await.unwrap();
        sleep(PAUSE).await;
    }
}

/// Returns the sequence numbers of the messages, when there has been none for a second.
async fn drain(queue: &Queue<KubeStore>) -> Vec<i64> {
    let mut order = Vec::new();
    while let Some(got) = Box::pin(queue.receive(None, PAUSE * 10)).await.unwrap() {
        order.push(got.sequence());
        Box::pin(got.acknowledge()).await.unwrap();
    }
    order
}
