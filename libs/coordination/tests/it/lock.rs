//! Tests a lock over a register in memory, in virtual time.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::{StreamExt, stream::BoxStream};
use jiff::Timestamp;
use quorate_coordination::{
    Fault, Lock, LockError, LockState, Mode, Random, RegisterError, Session, SimRegister, Step,
    Versioned, Virtual,
    lock::{Claim, LONGEST_TTL, holder_ttl, observer_ttl},
};
use tokio::time::{Instant, sleep, sleep_until, timeout};

use crate::support::boxed::{Boxed, boxed};

type Register = SimRegister<LockState>;
const TTL: Duration = Duration::from_secs(15);

fn participant(register: &Register, name: &str) -> Lock<Boxed<LockState>> {
    let session = Session::with(
        name,
        Arc::new(Virtual::default()),
        Arc::new(Random::from_seed(name)),
    );
    Lock::new(boxed(register.clone()), session, "n/l", TTL).unwrap()
}

#[tokio::test(start_paused = true)]
async fn claims_are_granted_in_the_order_of_arrival() {
    let register = Register::new(LockState::default());
    let first = participant(&register, "a")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    let (sender, mut order) = tokio::sync::mpsc::channel(8);
    for name in ["b", "c", "d"] {
        let (lock, sender) = (participant(&register, name), sender.clone());
        tokio::spawn(async move {
            let held = lock.acquire(Mode::Exclusive, None).await.unwrap();
            sender.send((name, held.token())).await.unwrap();
            held.release().await.unwrap();
        });
        while register
            .now()
            .state
            .waiters
            .iter()
            .all(|claim| claim.identity != name)
        {
            sleep(Duration::from_millis(1)).await;
        }
    }
    let mut tokens = vec![first.token()];
    first.release().await.unwrap();
    for name in ["b", "c", "d"] {
        let (next, token) = order.recv().await.unwrap();
        assert_eq!(next, name);
        assert!(token > *tokens.last().unwrap(), "{token} after {tokens:?}");
        tokens.push(token);
    }
}

#[tokio::test(start_paused = true)]
async fn pass_on_queues_again_in_a_single_write() {
    let register = Register::new(LockState::default());
    let mut held = participant(&register, "a")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    let other = participant(&register, "b");
    let waiting = tokio::spawn(async move { other.acquire(Mode::Exclusive, None).await.unwrap() });
    while register.now().state.waiters.is_empty() {
        sleep(Duration::from_millis(1)).await;
    }
    let before = register.now().version;
    let again = tokio::spawn(async move {
        held = held.pass_on(None).await.unwrap();
        held.pass_on(None).await.unwrap()
    });
    let other = waiting.await.unwrap();
    assert!(
        register
            .now()
            .state
            .waiters
            .iter()
            .all(|claim| claim.identity == "a")
    );
    other.release().await.unwrap();
    // Nobody waits the second time, so the lock returns at once.
    let held = again.await.unwrap();
    assert!(register.now().state.holds(held.claim()) && held.token() > before);
    // Passed on, released, passed on.
    assert_eq!(register.now().version, before + 3);
    held.release().await.unwrap();

    let lost = participant(&register, "c")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    participant(&register, "d")
        .force_release(lost.claim())
        .await
        .unwrap();
    assert!(matches!(
        lost.pass_on(None).await,
        Err(LockError::NoSuchClaim { .. })
    ));
    assert!(
        register.now().state.is_free(),
        "a client that lost the lock is not queued again"
    );

    let held = participant(&register, "e")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    let other = participant(&register, "f");
    let _other = tokio::spawn(async move {
        other
            .acquire(Mode::Exclusive, None)
            .await
            .map(std::mem::forget)
    });
    while register.now().state.waiters.is_empty() {
        sleep(Duration::from_millis(1)).await;
    }
    let busy = held.pass_on(Some(Duration::from_secs(1))).await;
    assert!(matches!(busy, Err(LockError::Busy { ref by, .. }) if by == "f"));
    assert!(register.now().state.waiters.is_empty());
}

#[tokio::test(start_paused = true)]
async fn lock_stamps_rise_across_clients() {
    let register = Register::new(LockState::default());
    let ahead = participant(&register, "ahead");
    sleep(Duration::from_millis(300)).await;
    let held = ahead.acquire(Mode::Exclusive, None).await.unwrap();
    let granted = register.now().state;
    held.release().await.unwrap();
    let released = register.now().state;
    // This client's clock starts only now.
    let behind = participant(&register, "behind")
        .try_acquire(Mode::Exclusive)
        .await
        .unwrap();
    let again = register.now().state;
    assert!(
        behind.token() > 0
            && granted.hlc.wall() >= Timestamp::UNIX_EPOCH + Duration::from_millis(300)
    );
    assert!(granted.hlc < released.hlc && released.hlc < again.hlc);
    assert!(granted.lamport < released.lamport && released.lamport < again.lamport);
}

#[tokio::test(start_paused = true)]
async fn a_waiter_adopts_the_stamps_of_its_grant() {
    let register = Register::new(LockState::default());
    let [first, second] = ["first", "second"].map(|name| {
        let random = Arc::new(Random::from_seed(name));
        Session::with(name, Arc::new(Virtual::default()), random)
    });
    let lock = |of: &Session| Lock::new(boxed(register.clone()), of.clone(), "n/l", TTL).unwrap();
    let (holder, waiter) = (lock(&first), lock(&second));
    let held = holder.acquire(Mode::Exclusive, None).await.unwrap();
    let (_granted, ()) = tokio::join!(
        async { waiter.acquire(Mode::Exclusive, None).await.unwrap() },
        async {
            sleep(Duration::from_secs(1)).await;
            first.lamport.observe(1000);
            held.release().await.unwrap();
        }
    );
    assert!(second.lamport.current() > 1000);
}

#[tokio::test(start_paused = true)]
async fn a_timed_out_wait_names_the_holder() {
    let register = Register::new(LockState::default());
    let _held = participant(&register, "a")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    // The holder renews the lock, so it does not expire.
    let busy = participant(&register, "b")
        .acquire(Mode::Exclusive, Some(TTL * 4))
        .await;
    assert!(
        matches!(busy, Err(LockError::Busy { ref by, waited, .. }) if by == "a" && waited >= TTL * 4)
    );
    assert!(register.now().state.waiters.is_empty());
}

#[tokio::test(start_paused = true)]
async fn a_grant_that_overtakes_the_reply_is_noticed() {
    let register = Register::new(LockState::default());
    let (near, random) = (participant(&register, "a"), Random::from_seed("lag"));
    let slow = register
        .clone()
        .far(Arc::new(random), Duration::from_millis(100));
    let far = participant(&slow, "b");
    for _ in 0..20 {
        let held = near.acquire(Mode::Exclusive, None).await.unwrap();
        let (lock, began) = (far.clone(), Instant::now());
        let waiter = tokio::spawn(async move { lock.acquire(Mode::Exclusive, None).await });
        while register.now().state.waiters.is_empty() {
            sleep(Duration::from_millis(1)).await;
        }
        held.release().await.unwrap();
        let held = waiter.await.unwrap().unwrap();
        let took = began.elapsed();
        assert!(took < Duration::from_secs(1), "{took:?}");
        held.release().await.unwrap();
    }
}

/// Returns a lock held by a dead client.
fn dead() -> Register {
    let claim = Claim {
        id: "dead".into(),
        client: "dead".into(),
        identity: "a".into(),
        mode: Mode::Exclusive,
        ttl_millis: 15_000,
        process: None,
    };
    let Step::Write(held, _) = LockState::default().acquire(&claim, false, Timestamp::UNIX_EPOCH)
    else {
        panic!()
    };
    Register::new(held)
}

#[tokio::test(start_paused = true)]
async fn a_crashed_holder_is_replaced_after_its_ttl() {
    let register = dead();
    let began = Instant::now();
    let next = participant(&register, "b")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    let took = began.elapsed();
    assert!(took >= observer_ttl(TTL) && took < TTL * 2, "{took:?}");
    assert!(next.valid_for() <= holder_ttl(TTL));
}

#[tokio::test(start_paused = true)]
async fn dropped_waiters_and_holders_release_the_lock() {
    let register = Register::new(LockState::default());
    let held = participant(&register, "a")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    let other = participant(&register, "b");
    assert!(
        timeout(Duration::from_secs(1), other.acquire(Mode::Exclusive, None))
            .await
            .is_err()
    );
    drop(held);
    sleep(Duration::from_secs(1)).await;
    assert!(register.now().state.is_free() && register.now().state.waiters.is_empty());
    // The same again, with every fault.
    register.inject([
        Fault::LostReply,
        Fault::Delayed,
        Fault::LostRequest,
        Fault::FalseConflict,
    ]);
    let held = other.acquire(Mode::Exclusive, None).await.unwrap();
    assert!(register.now().state.holds(held.claim()));
    held.release().await.unwrap();
    assert!(register.now().state.is_free());
}

#[tokio::test(start_paused = true)]
async fn modes_decide_who_may_hold_the_lock_together() {
    let register = Register::new(LockState::default());
    let (a, b, c) = (
        participant(&register, "a"),
        participant(&register, "b"),
        participant(&register, "c"),
    );
    let shared = [
        a.try_acquire(Mode::Shared).await.unwrap(),
        b.try_acquire(Mode::Shared).await.unwrap(),
    ];
    assert!(matches!(
        c.try_acquire(Mode::Exclusive).await,
        Err(LockError::Busy { .. })
    ));
    for held in shared {
        held.release().await.unwrap();
    }
    let permit = |take| Mode::Permits { take, of: 3 };
    let two = a.try_acquire(permit(2)).await.unwrap();
    assert!(matches!(
        b.try_acquire(permit(2)).await,
        Err(LockError::Busy { .. })
    ));
    let one = b.try_acquire(permit(1)).await.unwrap();
    let other = c.try_acquire(Mode::Permits { take: 1, of: 4 }).await;
    assert!(matches!(
        other,
        Err(LockError::OtherPermits {
            asked: 4,
            others: 3,
            ..
        })
    ));
    two.release().await.unwrap();
    one.release().await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn try_acquire_replaces_a_crashed_holder_too() {
    let (register, began) = (dead(), Instant::now());
    let lock = participant(&register, "b");
    while lock.try_acquire(Mode::Exclusive).await.is_err() {
        assert!(began.elapsed() < TTL * 2);
        sleep(Duration::from_secs(1)).await;
    }
    assert!(began.elapsed() >= observer_ttl(TTL));
}

#[tokio::test(start_paused = true)]
async fn a_dropped_claim_that_lands_late_is_withdrawn() {
    let register = Register::new(LockState::default());
    let lock = participant(&register, "a");
    register.inject([Fault::Delayed]);
    assert!(
        timeout(
            Duration::from_millis(1),
            lock.acquire(Mode::Exclusive, None)
        )
        .await
        .is_err()
    );
    let landed = timeout(TTL, async {
        while register.now().state.is_free() {
            sleep(Duration::from_millis(100)).await;
        }
    });
    // The claim may or may not be seen, but it is gone long before it would expire.
    let _ = landed.await;
    sleep(TTL / 2).await;
    assert!(
        register.now().version >= 2 && register.now().state.is_free(),
        "{:?}",
        register.now()
    );
}

#[tokio::test(start_paused = true)]
async fn an_outage_does_not_end_an_unlimited_wait() {
    let register = Register::new(LockState::default());
    register.inject(std::iter::repeat_n(Fault::LostRequest, 40));
    let held = participant(&register, "a")
        .acquire(Mode::Exclusive, None)
        .await
        .unwrap();
    assert!(register.now().state.holds(held.claim()));
}

#[tokio::test(start_paused = true)]
async fn invalid_requests_are_rejected_with_a_reason() {
    let register = Register::new(LockState::default());
    let lock = participant(&register, "a");
    let error = lock.force_release("nobody").await.unwrap_err();
    assert!(
        matches!(error, LockError::NoSuchClaim { .. })
            && error.to_string().contains("no claim nobody"),
        "{error}"
    );
    for permits in [
        Mode::Permits { take: 0, of: 3 },
        Mode::Permits { take: 4, of: 3 },
    ] {
        assert!(matches!(
            lock.try_acquire(permits).await,
            Err(LockError::Invalid(_))
        ));
    }
    for ttl in [Duration::ZERO, Duration::from_secs(365 * 86_400)] {
        let session = Session::with(
            "a",
            Arc::new(Virtual::default()),
            Arc::new(Random::from_seed("a")),
        );
        let error = Lock::new(boxed(register.clone()), session, "n/l", ttl)
            .err()
            .unwrap();
        assert!(error.to_string().contains("from 1 s to 1 h"), "{error}");
    }
    // If another client releases the lock, the holder learns of it, and its own release fails.
    let held = lock.acquire(Mode::Exclusive, None).await.unwrap();
    participant(&register, "b")
        .force_release(held.claim())
        .await
        .unwrap();
    let reason = timeout(TTL, held.lost()).await.unwrap();
    assert!(
        held.valid_for().is_zero() && reason.contains("revoked"),
        "{reason}"
    );
    assert!(matches!(
        held.release().await,
        Err(LockError::NoSuchClaim { .. })
    ));
}

/// A register that responds to nothing from the first write until a time, and then gets the writes.
struct Stalled {
    register: Register,
    end: Instant,
    has_begun: AtomicBool,
}

impl quorate_coordination::Register for Stalled {
    type State = LockState;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<LockState, u64>, RegisterError> {
        if self.has_begun.load(Ordering::Relaxed) {
            sleep_until(self.end).await;
        }
        self.register.read().await
    }

    async fn compare_and_swap(&self, base: &u64, next: &LockState) -> Result<u64, RegisterError> {
        self.has_begun.store(true, Ordering::Relaxed);
        let (register, end, base, next) = (self.register.clone(), self.end, *base, next.clone());
        let arrival = tokio::spawn(async move {
            sleep_until(end).await;
            quorate_coordination::Register::compare_and_swap(&register, &base, &next).await
        });
        arrival.await.unwrap()
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<LockState, u64>>> {
        self.register.watch(from)
    }

    fn name(&self) -> String {
        self.register.name()
    }
}

#[tokio::test(start_paused = true)]
async fn a_claim_that_lands_after_a_stall_is_withdrawn() {
    let register = Register::new(LockState::default());
    let end = Instant::now() + TTL * 4;
    let stalled = Stalled {
        register: register.clone(),
        end,
        has_begun: AtomicBool::new(false),
    };
    let lock = Lock::new(
        boxed(stalled),
        Session::with(
            "a",
            Arc::new(Virtual::default()),
            Arc::new(Random::from_seed("a")),
        ),
        "n/l",
        TTL,
    )
    .unwrap();
    let claim = timeout(Duration::from_secs(1), lock.acquire(Mode::Exclusive, None));
    assert!(claim.await.is_err());
    sleep_until(end + Duration::from_secs(2)).await;
    let now = register.now();
    assert!(now.version >= 2 && now.state.is_free(), "{now:?}");
}

/// A register whose watches end after 100 s, as those of a quiet API server do.
struct ShortWatches(Register);

impl quorate_coordination::Register for ShortWatches {
    type State = LockState;
    type Version = u64;

    async fn read(&self) -> Result<Versioned<LockState, u64>, RegisterError> {
        self.0.read().await
    }

    async fn compare_and_swap(&self, base: &u64, next: &LockState) -> Result<u64, RegisterError> {
        self.0.compare_and_swap(base, next).await
    }

    fn watch(&self, from: &u64) -> BoxStream<'static, Option<Versioned<LockState, u64>>> {
        let end = sleep(Duration::from_secs(100));
        self.0.watch(from).take_until(end).boxed()
    }

    fn name(&self) -> String {
        self.0.name()
    }
}

#[tokio::test(start_paused = true)]
async fn a_quiet_lock_is_handed_over_at_once() {
    // Some of these releases fall between the fifth watch and the sixth.
    for seconds in 500..510 {
        let register = Register::new(LockState::default());
        let [holder, waiter] = ["a", "b"].map(|name| {
            let random = Arc::new(Random::from_seed(name));
            let session = Session::with(name, Arc::new(Virtual::default()), random);
            let register = boxed(ShortWatches(register.clone()));
            Lock::new(register, session, "n/l", LONGEST_TTL).unwrap()
        });
        let held = holder.acquire(Mode::Exclusive, None).await.unwrap();
        let waiting = tokio::spawn(async move { waiter.acquire(Mode::Exclusive, None).await });
        sleep(Duration::from_secs(seconds)).await;
        held.release().await.unwrap();
        let granted = timeout(Duration::from_millis(300), waiting).await;
        assert!(matches!(granted, Ok(Ok(Ok(_)))), "after {seconds} s");
    }
}
