//! Stories in which a short outage makes a change look bad that all pods have.

use quorate_sim_kernel::now;
use quorate_testing::require;

use super::{
    Outcome, Stage, await_phase, break_pods, canary, exposed, has_reason, immediate, pods_of,
    status, until,
};
use crate::{dice, scenarios::config};

/// An outage that ends with the rollback does not cost the change. In the control, all pods fail
/// late because of the change, and its one further try reaches one pod.
pub fn after_a_deploy(stage: &mut Stage<'_>) -> Outcome {
    stage.begin(&dice::pick(&[canary(), immediate()]), true);
    let old = stage.hash()?;
    if !stage.is_control {
        config::edit(stage.world, "good");
        await_phase(stage.world, 120, "Published")?;
        let (new, pods) = (stage.hash()?, pods_of(stage.world, "web"));
        stage.pass(15);
        break_pods(stage.world, &pods, Some("unready"));
        await_phase(stage.world, 60, "RolledBack")?;
        break_pods(stage.world, &pods, None);
        stage.may_fail_over();
        stage.ends_on(400, &new)?;
        return stage.shows("PauseOver");
    }
    config::patch(stage.world, serde_json::json!({"rollout": immediate()}));
    config::edit(stage.world, "late hang");
    await_phase(stage.world, 250, "RolledBack")?;
    stage.pass(60);
    let (began, revision) = (now(), config::head(stage.world)?.revision);
    for _ in 0..90 {
        stage.pass(10);
        let is_stalled = has_reason(stage.world, "Stalled", "RolledBack");
        require!(is_stalled && stage.ready() >= 2, "{}", status(stage.world));
    }
    let (pods, head) = (exposed(stage.world, began), config::head(stage.world)?);
    require!(
        (pods.len(), stage.candidates(), head.revision) == (1, 1, revision),
        "{pods:?} have tried it: {}",
        status(stage.world)
    );
    stage.ends_on(0, &old)
}

/// A pod that has got older files in an outage ends on the current ones. In the control, the
/// current files let no pod start, which shows with the second pod.
pub fn at_a_start(stage: &mut Stage<'_>) -> Outcome {
    stage.watches_files.set(true);
    stage.begin(&immediate(), false);
    let quality = if stage.is_control {
        "bad start"
    } else {
        "good"
    };
    config::edit(stage.world, quality);
    stage.pass(700);
    let (published, before) = (stage.hash()?, pods_of(stage.world, "web"));
    stage.replace_a_pod();
    stage.pass(1);
    let mut new = pods_of(stage.world, "web");
    new.retain(|pod| !before.contains(pod));
    if !stage.is_control {
        break_pods(stage.world, &new, Some("crash"));
        until(stage.world, (90, "older files"), |world| {
            has_reason(world, "PodsHealthy", "FellBack")
        })?;
        break_pods(stage.world, &new, None);
    }
    stage.pass(200);
    let files = stage.world.trace.files_of(&new[0]).map(|set| &set.1);
    let is_well = stage.ready() == 3 && !has_reason(stage.world, "PodsHealthy", "FellBack");
    require!(
        files == Some(&published) && is_well,
        "{}",
        status(stage.world)
    );
    stage.shows("after a start on older ones")?;
    await_phase(stage.world, 0, "Published")?;
    if stage.is_control {
        stage.world.api("Pod").delete(&before[1]);
        await_phase(stage.world, 120, "Failed")?;
    }
    Ok(())
}
