//! A test client that acquires a lock repeatedly, writes to the protected resource, and records
//! everything.

use std::time::Duration;

use quorate_coordination::{
    Held, Lock, LockError, LockState, Mode, Random, Register,
    lock::{Heartbeat, holder_ttl},
};
use tokio::time::{sleep, timeout};

use super::history::{Event, Grant};

/// The behaviour of a client.
#[derive(Clone, Debug)]
pub struct Script {
    pub who: String,
    /// The lock's TTL.
    pub ttl: Duration,
    pub modes: Vec<Mode>,
    /// How often the client holds the lock.
    pub cycles: usize,
    /// The longest time it holds the lock.
    pub hold: Duration,
    /// The longest pause between two cycles, and sometimes between checking the lock and writing.
    pub pause: Duration,
    /// The rate of its clock relative to the shared one.
    pub rate: f64,
    pub variant: Variant,
}

/// The correct behaviour, or one with a defect that a check must detect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Variant {
    Right,
    /// Considers the lock valid for its whole TTL, without the margin.
    WholeTtl,
    /// Counts the TTL from when it learned of its grant.
    SinceNews,
    /// Takes the lock from its holder without observing that it expired.
    Thief,
    /// Always uses the same token.
    ConstantToken,
    /// Uses the time of its grant as its token, also in a shared period.
    OwnToken,
    /// Writes without its slots, so that the resource keeps a single highest token.
    NoSlots,
}

/// The environment of a test client.
pub trait TestEnv: Sync {
    /// Returns the time by the shared clock.
    fn now(&self) -> Duration;
    fn note(&self, event: Event);
    /// Writes to the protected resource under this grant, to these slots of a semaphore. Returns
    /// whether it accepted the write, if that is known.
    fn write(&self, grant: &Grant, slots: &[u32]) -> impl Future<Output = Option<bool>> + Send;
}

/// Runs the script. Errors that a lock may return in normal operation are tolerated, and others are
/// returned.
pub async fn run_client<R: Register<State = LockState>>(
    lock: &Lock<R>,
    script: &Script,
    random: &Random,
    env: &impl TestEnv,
) -> Result<(), LockError> {
    let mut done = 0;
    while done < script.cycles {
        sleep(random.up_to(script.pause)).await;
        let mode = script.modes[choose(random, script.modes.len())];
        let mut asked = env.now();
        let held = match choose(random, 8) {
            0 => lock.try_acquire(mode).await,
            1 => lock.acquire(mode, Some(random.up_to(script.ttl))).await,
            // Some clients give up and drop the future.
            2 => match timeout(random.up_to(script.ttl), lock.acquire(mode, None)).await {
                Ok(held) => held,
                Err(_) => continue,
            },
            _ => wait(lock, mode, script).await,
        };
        let mut held = match held {
            Ok(held) => held,
            Err(
                LockError::Busy { .. } | LockError::Operation(_) | LockError::OtherPermits { .. },
            ) => {
                continue;
            }
            Err(error) => return Err(error),
        };
        loop {
            done += 1;
            let claim = held.claim().to_owned();
            let from = env.now();
            let grant = Grant {
                who: script.who.clone(),
                claim,
                mode,
                token: match script.variant {
                    Variant::ConstantToken => 1,
                    Variant::OwnToken => u64::try_from(from.as_micros()).unwrap_or_default(),
                    _ => held.token(),
                },
                asked,
                from,
                until: from,
            };
            env.note(Event::Granted(grant.clone()));
            use_lock((&held, &grant), script, random, env).await;
            env.note(Event::Ended {
                claim: held.claim().to_owned(),
                at: env.now(),
            });
            asked = env.now();
            let again = match choose(random, 8) {
                0 => {
                    drop(held);
                    break;
                }
                1 => held.pass_on(Some(random.up_to(script.ttl))).await,
                2 | 3 => held.pass_on(None).await,
                _ => {
                    // If the release fails, the lock expires.
                    let _ = held.release().await;
                    break;
                }
            };
            let Ok(again) = again else { break };
            held = again;
        }
    }
    Ok(())
}

async fn wait<R: Register<State = LockState>>(
    lock: &Lock<R>,
    mode: Mode,
    script: &Script,
) -> Result<Held<R>, LockError> {
    if script.variant != Variant::Thief {
        return lock.acquire(mode, None).await;
    }
    let steal = async {
        loop {
            sleep(script.ttl / 10).await;
            if let Ok(at) = lock.state().await
                && let Some((heartbeat @ Heartbeat::Claim(..), _)) = at.state.heartbeats().next()
            {
                let _ = lock.steal(&heartbeat).await;
            }
        }
    };
    tokio::select! {
        biased;
        held = lock.acquire(mode, None) => held,
        () = steal => unreachable!("this loop never ends"),
    }
}

/// Holds the lock for a while, and writes.
pub(super) async fn use_lock<R: Register<State = LockState>>(
    (held, grant): (&Held<R>, &Grant),
    script: &Script,
    random: &Random,
    env: &impl TestEnv,
) {
    let (granted, hold) = (env.now(), random.up_to(script.hold));
    // Always reads the clock first: a process that is stopped in between must not claim a later
    // time.
    let mut now = granted;
    let mut valid = match script.variant {
        Variant::SinceNews => holder_ttl(script.ttl),
        _ => valid_for(held, script),
    };
    while !valid.is_zero() {
        let until = now + valid.div_f64(script.rate);
        env.note(Event::ValidUntil {
            claim: held.claim().to_owned(),
            until,
        });
        // A pause between the check and the write, which only the token protects against.
        if choose(random, 10) == 0 {
            sleep(random.up_to(script.pause * 2)).await;
        }
        let slots = if script.variant == Variant::NoSlots {
            &[]
        } else {
            held.slots()
        };
        if let Some(accepted) = env.write(grant, slots).await {
            env.note(Event::Wrote {
                claim: held.claim().to_owned(),
                token: grant.token,
                accepted,
                at: env.now(),
            });
        }
        if env.now() >= granted + hold {
            return;
        }
        // Waits for the loss of the lock or the next write.
        let _ = timeout(random.up_to(script.hold / 4).min(hold), held.lost()).await;
        now = env.now();
        valid = valid_for(held, script);
    }
}

fn valid_for<R: Register<State = LockState>>(held: &Held<R>, script: &Script) -> Duration {
    let valid = held.valid_for();
    let margin = script.ttl.saturating_sub(holder_ttl(script.ttl));
    if script.variant == Variant::WholeTtl && !valid.is_zero() {
        valid + margin
    } else {
        valid
    }
}

/// Returns a random number below `of`.
pub fn choose(random: &Random, of: usize) -> usize {
    usize::try_from(random.bits() % of as u64).unwrap_or_default()
}
