//! The operator releases the claim of a process whose end is proven, and no other.

use std::{future::pending, time::Duration};

use quorate_coordination::{Lock, Mode};
use quorate_sim_api_server::User;
use quorate_testing::{history::meta, require};
use serde_json::json;

use super::state;
use crate::world::World;

/// No claim expires within the test.
const LONG_TTL: Duration = Duration::from_secs(3600);

pub fn run(world: &mut World) {
    let [vanished, unreachable, ended] = [(); 3].map(|()| hold_and_die(world));
    world.api("Pod").delete(&vanished);
    let elsewhere = json!({"spec": {"nodeName": "lost"}});
    world.api("Pod").apply(&unreachable, elsewhere);
    world.finish_pod(&unreachable);
    world.finish_pod(&ended);
    world.settle("ended-claims", Duration::ZERO, |world| {
        require!(state(world, &ended).is_free(), "{ended} keeps its lock");
        for pod in [&vanished, &unreachable] {
            require!(!state(world, pod).is_free(), "no proof of the end of {pod}");
        }
        Ok(())
    });
}

/// Lets a new pod take the lock of its own name, and kills its process. Returns the name.
fn hold_and_die(world: &mut World) -> String {
    let name = world.create_pod(json!({}));
    let user = User {
        pod_uid: Some(meta(&world.get("Pod", &name), "uid").to_owned()),
        name: name.clone(),
    };
    let link = world.spawn(user, async |link| {
        let lock = Lock::on_lease(&link.namespace(0), link.name(), link.session(), LONG_TTL);
        let _held = Box::pin(lock.unwrap().acquire(Mode::Exclusive, None)).await;
        pending::<()>().await;
    });
    world.run_for(Duration::from_millis(100));
    link.process.kill();
    name
}
