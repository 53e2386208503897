//! Stories in which a second thing happens during a trial: another edit, a lost pod, an outage, or
//! a database that switches its password.

use std::fs;

use quorate_sim_kernel::now;
use quorate_testing::require;
use serde_json::{Value, json};

use super::{
    Outcome, Stage, await_phase, break_pods, canary, exposed, immediate, pods_of, status, until,
};
use crate::{
    checks::values,
    dice,
    node::{BROKEN_HOOKS, Database, Login},
    scenarios::config,
};

fn one_line() -> Value {
    json!({"strategy": "Canary"})
}

impl Stage<'_> {
    fn begin_with(&mut self, replicas: usize, rollout: &Value) {
        self.replicas.set(replicas);
        self.begin(rollout, true);
    }

    fn pods_ever(&self) -> usize {
        let writes = self.world.trace.of("Pod");
        writes.filter(|write| write.before.is_null()).count()
    }

    fn password(&self) -> String {
        config::password(self.world)
    }

    fn make_the_secret_independent(&mut self) {
        let mut layers = self.world.get("DistributedConfig", "web")["spec"]["layers"].clone();
        layers[2]["independent"] = true.into();
        config::patch(self.world, json!({"layers": layers}));
        self.pass(15);
    }

    /// Writes a password that the database does not accept yet. Returns the old one and the new
    /// one.
    fn rotate_early(&mut self, login: Login) -> (String, String) {
        let old = self.password();
        Database::accept(&[&old], login);
        config::edit_secret(self.world);
        (old, self.password())
    }

    /// Expects that all pods work with this password in time.
    fn ends_with_password(&mut self, seconds: u64, password: &str) -> Outcome {
        until(self.world, (seconds, "new password"), |world| {
            config::head(world).is_ok_and(|head| values(head)["password"] == password)
        })?;
        self.ends_published(90)
    }

    /// Lets time pass, and expects that this many pods are ready throughout.
    fn keeps_serving(&mut self, seconds: u64, pods: usize) -> Outcome {
        for _ in 0..seconds {
            self.pass(1);
            require!(
                self.ready() >= pods,
                "{} pods serve: {}",
                self.ready(),
                status(self.world)
            );
        }
        Ok(())
    }
}

/// A canary that fails passes no step, although the config names no gate, unless all pods may fail.
pub fn steps_without_gates(stage: &mut Stage<'_>) -> Outcome {
    let steps = json!([{"pods": 1, "bakeTime": "30s"}]);
    let tolerance = stage.is_control.then_some("100%");
    let rollout = json!({"strategy": "Canary", "steps": steps, "maxRejected": tolerance});
    stage.begin_with(2, &rollout);
    let (good, began) = (stage.hash()?, now());
    config::edit(stage.world, dice::pick(&["late crash", "unready"]));
    if stage.is_control {
        stage.pass(45);
        require!(stage.hash()? != good, "{}", status(stage.world));
        return Ok(());
    }
    await_phase(stage.world, 45, "RolledBack")?;
    stage.shows("gate podsReady")?;
    stage.ends_on(0, &good)?;
    require!(exposed(stage.world, began).len() == 1, "it has spread");
    require!(stage.pods_ever() == 2, "a pod was evicted");
    Ok(())
}

/// A second edit that keeps the mistake fails on the same pod, and a correction passes there.
pub fn second_edit(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(dice::pick(&[1, 3]), &one_line());
    let (good, began) = (stage.hash()?, now());
    config::edit(stage.world, "unready");
    stage.pass(dice::pick(&[3, 9, 13]));
    stage.change("unready");
    stage.pass(1);
    stage.may_fail_over();
    if stage.is_control {
        return stage.ends_published(150);
    }
    await_phase(stage.world, 60, "RolledBack")?;
    stage.ends_on(0, &good)?;
    require!(
        exposed(stage.world, began).len() == 1,
        "a second pod had it"
    );
    require!(stage.candidates() == 2, "{} candidates", stage.candidates());
    Ok(())
}

/// No files cure a pod that hangs, so its failure does not cost the correction that follows.
pub fn correction_beside_a_hung_pod(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(2, &canary());
    let good = stage.hash()?;
    config::edit(stage.world, "hang");
    stage.pass(9);
    stage.change("hang");
    stage.keeps_serving(200, 1)?;
    if stage.is_control {
        stage.ends_published(0)
    } else {
        stage.ends_on(0, &good)
    }
}

/// The last pod that serves waits for the successor of a deleted canary, but not after a
/// scale-down.
pub fn lost_canary(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(2, &one_line());
    let began = now();
    stage.change("unready");
    stage.pass(2);
    let canary = exposed(stage.world, began).remove(0);
    let mut others = pods_of(stage.world, "web");
    others.retain(|pod| *pod != canary);
    stage.replicas.set(if stage.is_control { 1 } else { 2 });
    stage.world.api("Pod").delete(&canary);
    if stage.is_control {
        return stage.ends_published(160);
    }
    until(stage.world, (5, "successor"), |world| {
        pods_of(world, "web").len() == 2
    })?;
    let mut successors = pods_of(stage.world, "web");
    successors.retain(|pod| !others.contains(pod));
    break_pods(stage.world, &successors, Some("slow start"));
    stage.pass(25);
    require!(
        !exposed(stage.world, began).contains(&others[0]),
        "the last pod got the edit"
    );

    break_pods(stage.world, &successors, None);
    stage.keeps_serving(40, 1)?;
    await_phase(stage.world, 0, "RolledBack")
}

/// An application that keeps a refused value fails its canary and is replaced. A hook that has
/// never worked holds its step.
pub fn kept_value(stage: &mut Stage<'_>) -> Outcome {
    if stage.is_control {
        fs::write(BROKEN_HOOKS, "").unwrap();
    }
    stage.begin_with(3, &canary());
    let (good, began) = (stage.hash()?, now());
    stage.change("sticky");
    if stage.is_control {
        stage.pass(75);
        require!(stage.hash()? == good, "no program has read the change");
        return stage.shows("a reload hook fails");
    }
    await_phase(stage.world, 15, "RolledBack")?;
    require!(exposed(stage.world, began).len() == 1, "it has spread");
    stage.ends_on(0, &good)?;
    require!(
        (stage.pods_ever(), stage.candidates()) == (4, 1),
        "{}",
        status(stage.world)
    );
    // A correction that follows at once waits for the replacement, and is never rolled back.
    config::edit(stage.world, "sticky");
    await_phase(stage.world, 15, "RolledBack")?;
    config::edit(stage.world, "good");
    await_phase(stage.world, 90, "Published")?;
    require!(stage.candidates() == 3, "{} candidates", stage.candidates());
    // An outage also makes a hook refuse both sets, but that ends by itself.
    fs::write(BROKEN_HOOKS, "").unwrap();
    config::edit(stage.world, "good");
    await_phase(stage.world, 15, "RolledBack")?;
    fs::remove_file(BROKEN_HOOKS).unwrap();
    stage.ends_published(90)
}

/// A change that meets an outage of the only pod is tried again, however long the outage lasts. One
/// that hangs the pod looks the same, and so gets one more try, but no third.
pub fn outage_of_one_pod(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(1, &one_line());
    let (old, password) = (stage.hash()?, stage.password());
    if !stage.is_control {
        stage.change("hang");
        stage.pass(250);
        stage.ends_on(0, &old)?;
        require!(stage.candidates() == 2, "{} candidates", stage.candidates());
        return Ok(());
    }
    // The pod is evicted after about 40 s.
    for seconds in [35, 39, 43, 47, 55, 65, 200] {
        let before = stage.hash()?;
        stage.change("hang");
        stage.pass(5);
        Database::accept(&[], Login::InProbe);
        stage.pass(seconds);
        Database::accept(&[&password], Login::InProbe);
        await_phase(stage.world, 240, "Published")?;
        require!(
            stage.hash()? != before,
            "an outage of {seconds} s has lost the change"
        );
        stage.shows("OutageOver")?;
        stage.pass(130);
    }
    Ok(())
}

/// A change that cures failing pods does not wait out its steps. Any other change does.
pub fn cure(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(3, &json!({"strategy": "Canary", "stepBakeTime": "100s"}));
    let old = stage.hash()?;
    if !stage.is_control {
        Database::accept(&[], Login::InProbe);
    }
    stage.pass(30);
    config::edit_secret(stage.world);
    if !stage.is_control {
        Database::accept(&[&stage.password()], Login::InProbe);
    }
    stage.pass(if stage.is_control { 195 } else { 45 });
    require!(
        (stage.hash()? == old) == stage.is_control,
        "{}",
        status(stage.world)
    );
    if !stage.is_control {
        let head = config::head(stage.world)?;
        require!(
            head.last_passed() != Some(head.revision),
            "it has passed for other configs"
        );
    }
    stage.ends_published(30)
}

/// A password on which a pod fails is offered to that pod until it works, under any strategy. One
/// that never works costs no other pod, no eviction and no history.
pub fn early_password(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(3, &dice::pick(&[one_line(), immediate()]));
    stage.make_the_secret_independent();
    let (old, new) = stage.rotate_early(Login::InProbe);
    await_phase(stage.world, 30, "RolledBack")?;
    stage.pass(5);
    let (revision, began) = (config::head(stage.world)?.revision, now());
    stage.may_fail_over();
    stage.keeps_serving(
        if stage.is_control {
            4200
        } else {
            dice::pick(&[15, 100])
        },
        2,
    )?;
    require!(
        exposed(stage.world, began).len() == 1,
        "{:?} had offers",
        exposed(stage.world, began)
    );
    require!(
        config::head(stage.world)?.revision == revision,
        "an offer was published"
    );
    if stage.is_control {
        require!(
            (8..=11).contains(&stage.candidates()),
            "{} candidates",
            stage.candidates()
        );
        await_phase(stage.world, 0, "RolledBack")?;
    } else {
        let accepted = if dice::chance(0.5) {
            vec![&*old, &*new]
        } else {
            vec![&*new]
        };
        Database::accept(&accepted, Login::InProbe);
        stage.ends_with_password(260, &new)?;
    }
    require!(stage.pods_ever() == 3, "a pod was evicted");
    Ok(())
}

/// The only pod is not taken down for an offer, and gets the password when the old one fails.
pub fn early_password_of_one_pod(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(1, &one_line());
    stage.make_the_secret_independent();
    let (_, new) = stage.rotate_early(Login::InProbe);
    await_phase(stage.world, 30, "RolledBack")?;
    stage.pass(5);
    stage.keeps_serving(dice::pick(&[10, 200]), 1)?;
    if stage.is_control {
        return stage.keeps_serving(300, 1);
    }
    Database::accept(&[&new], Login::InProbe);
    stage.pass(40);
    stage.keeps_serving(5, 1)?;
    stage.ends_with_password(150, &new)
}

/// A refusal that leaves the pod ready is tried again even with one replica. An edit goes on
/// without that password meanwhile.
pub fn refused_password(stage: &mut Stage<'_>) -> Outcome {
    let rollout = dice::pick(&[
        canary(),
        json!({"strategy": "Quorum"}),
        json!({"strategy": "Immediate"}),
    ]);
    stage.begin_with(dice::pick(&[1, 3]), &rollout);
    stage.make_the_secret_independent();
    let (old, new) = stage.rotate_early(Login::InHook);
    await_phase(stage.world, 15, "RolledBack")?;
    stage.pass(dice::pick(&[10, 11, 50]));
    if stage.is_control {
        let mut layers = stage.world.get("DistributedConfig", "web")["spec"]["layers"].clone();
        layers[0]["inline"]["edited"] = true.into();
        config::patch(stage.world, json!({"layers": layers}));
        stage.pass(60);
        let published = values(config::head(stage.world)?);
        require!(
            published["edited"] == true && published["password"] == old,
            "{}",
            status(stage.world)
        );
    }
    Database::accept(&[&old, &new], Login::InHook);
    stage.ends_with_password(220, &new)?;
    require!(
        stage.pods_ever() == stage.replicas.get(),
        "a pod was evicted"
    );
    Ok(())
}

/// A Secret that is not independent returns when the old password is revoked, and not before.
pub fn revoked_password(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(dice::pick(&[1, 2, 3]), &one_line());
    let good = stage.hash()?;
    let (_, new) = stage.rotate_early(Login::InProbe);
    await_phase(stage.world, 30, "RolledBack")?;
    if stage.is_control {
        stage.ends_on(0, &good)?;
        require!(stage.candidates() == 1, "{} candidates", stage.candidates());
        return Ok(());
    }
    stage.pass(dice::pick(&[0, 20, 700]));
    Database::accept(&[&new], Login::InProbe);
    stage.ends_with_password(300, &new)
}

/// An edit arrives although it fails beside an early password, or beside the old one when that is
/// revoked. One that is itself to blame stays away after a second try.
pub fn edit_beside_a_password(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(
        dice::pick(&[1, 2, 2]),
        &json!({"strategy": "Canary", "stepBakeTime": "20s"}),
    );
    stage.make_the_secret_independent();
    let (_, new) = stage.rotate_early(Login::InProbe);
    let edited_after = dice::pick(&[3, 12, 21, 31]);
    stage.pass(edited_after);
    let mut layers = stage.world.get("DistributedConfig", "web")["spec"]["layers"].clone();
    layers[0]["inline"]["quality"] = if stage.is_control { "unready" } else { "fine" }.into();
    config::patch(stage.world, json!({"layers": layers}));
    stage.pass(40 - edited_after);
    Database::accept(&[&new], Login::InProbe);
    stage.pass(300);
    let published = values(config::head(stage.world)?);
    let quality = if stage.is_control { "good" } else { "fine" };
    require!(
        published["password"] == new && published["quality"] == quality,
        "{}",
        status(stage.world)
    );
    stage.keeps_serving(200, stage.replicas.get())
}

/// An edit takes a rejected password along, and fails with it. When a pause has brought that
/// password to the pods, the edit gets a try of its own, and the bad edit of the control no more
/// than that.
pub fn edit_after_an_early_password(stage: &mut Stage<'_>) -> Outcome {
    stage.begin_with(3, &one_line());
    let (old, new) = stage.rotate_early(Login::InProbe);
    await_phase(stage.world, 60, "RolledBack")?;
    stage.pass(15);
    let quality = if stage.is_control { "unready" } else { "fine" };
    config::edit(stage.world, quality);
    stage.pass(45);
    Database::accept(&[&old, &new], Login::InProbe);
    stage.pass(700);
    let published = values(config::head(stage.world)?);
    let quality = if stage.is_control { "good" } else { quality };
    require!(
        published["password"] == new && published["quality"] == quality,
        "{}",
        status(stage.world)
    );
    require!(stage.candidates() == 4, "{} candidates", stage.candidates());
    Ok(())
}
