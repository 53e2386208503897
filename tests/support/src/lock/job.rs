//! A test client for a periodic job: each run is a new process, which takes the lock with a minimum
//! hold time. Some runs crash, and some go on after a restart.

use std::time::Duration;

use quorate_coordination::{Lock, LockState, Mode, Random, Register, lock::MinHold};
use tokio::time::sleep;

use super::{
    client::{Script, TestEnv, choose, use_lock},
    history::{Event, Grant},
};

/// The behaviour of a job. Its script's `cycles` counts attempts, and its `modes` play no part.
pub struct Job {
    pub script: Script,
    pub min_hold: Duration,
}

/// Runs the job. `start` returns the lock as a new process of the same pod has it. Returns how
/// often a claim was resumed.
pub async fn run_job<R: Register<State = LockState>>(
    start: impl Fn() -> Lock<R>,
    Job { script, min_hold }: &Job,
    random: &Random,
    env: &impl TestEnv,
) -> usize {
    let (min_hold, mut resumed) = (MinHold::new(*min_hold).unwrap_or_default(), 0);
    for _ in 0..script.cycles {
        sleep(random.up_to(script.pause)).await;
        let waits = [Duration::ZERO, Duration::from_millis(1), script.ttl * 2];
        let (lock, asked, wait) = (start(), env.now(), waits[choose(random, waits.len())]);
        let Ok(mut held) = lock.acquire_with_min_hold(min_hold, Some(wait)).await else {
            continue;
        };
        let (claim, from) = (held.claim().to_owned(), env.now());
        let grant = Grant {
            who: script.who.clone(),
            claim: claim.clone(),
            mode: Mode::Exclusive,
            token: held.token(),
            asked,
            from,
            until: from,
        };
        env.note(Event::Granted(grant.clone()));
        use_lock((&held, &grant), script, random, env).await;
        if choose(random, 2) == 0 {
            let ticket = held.ticket();
            held.abandon();
            // The claim may expire meanwhile, and others may take the lock.
            sleep(random.up_to(script.ttl * 3 / 2)).await;
            let Ok(again) = start().resume(&ticket).await else {
                continue;
            };
            assert_eq!((again.claim(), again.token()), (&*claim, grant.token));
            (held, resumed) = (again, resumed + 1);
            use_lock((&held, &grant), script, random, env).await;
        }
        let at = env.now();
        env.note(Event::Ended { claim, at });
        match choose(random, 4) {
            0 => held.abandon(),
            1 => drop(held),
            _ => drop(held.release().await),
        }
    }
    resumed
}
