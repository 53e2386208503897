//! Two consumers of one message, each of which misses a write of the other.

use std::time::Duration;

use quorate_coordination::{Queue, QueueError};
use quorate_testing::require;
use serde_json::json;
use tokio::time::sleep;

use super::LIMIT;
use crate::{dice, world::World};

const VISIBILITY: Duration = Duration::from_secs(4);

/// An extension holds against a consumer that has not seen it, and an expired delivery can do
/// nothing to the next one.
pub fn run(world: &mut World) {
    world
        .api("DistributedQueue")
        .apply("shared", json!({"spec": {}}));
    world.run_script("queue-receipts", async |link| {
        let open = || Queue::on_object(&link.namespace(0), "shared", link.session(), LIMIT);
        let (one, other) = (open().unwrap(), open().unwrap());
        one.send("job", None).await.unwrap();
        let mut old = one.receive(Some(VISIBILITY), LIMIT).await.unwrap().unwrap();
        let extend = async {
            sleep(VISIBILITY / 2).await;
            link.tell(|world| world.faults.lagging_kind = "QueueItem");
            old.extend(Some(VISIBILITY * 2)).await.unwrap();
            link.tell(|world| world.faults.lagging_kind = "");
        };
        let (new, ()) = futures::join!(other.receive(Some(LIMIT), LIMIT * 10), extend);
        require!(old.valid_for().is_zero(), "delivered while it is hidden");
        let new = new.unwrap().ok_or("not delivered again")?;
        let result = match dice::below(4) {
            0 => old.extend(None).await,
            1 => old.acknowledge().await,
            _ => old.release(None).await,
        };
        require!(
            matches!(result, Err(QueueError::Stale { .. })),
            "an old receipt gets {result:?}"
        );
        new.acknowledge().await.map_err(|error| error.to_string())
    });
}
