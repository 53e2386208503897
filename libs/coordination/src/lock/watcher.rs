//! The watch on a lock, shared by all its holders and waiters in this process.
//!
//! There is one watch for each lock, not for each claim. It stays open for a while after its last
//! use, because opening a watch for each claim would cost more than the lock itself. The watch only
//! saves time: its users also read the lock regularly.

use std::{
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::StreamExt;
use parking_lot::Mutex;
use tokio::{sync::watch, task::JoinHandle, time::timeout};

use super::{LockState, Observer};
use crate::{OperationError, Register, Session, Stamped, Version, Versioned};

/// An unused watch closes after this time.
const LINGER: Duration = Duration::from_secs(30);
/// The time limit of the read before a watch.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// The wait between two watches. It doubles up to [`LONGEST_PAUSE`] while they end early and
/// report nothing.
const PAUSE: Duration = Duration::from_millis(200);
/// The longest wait between two watches.
const LONGEST_PAUSE: Duration = Duration::from_secs(5);

/// The newest state seen in this process.
pub type Latest<R> = Option<Versioned<LockState, <R as Register>::Version>>;

/// The running watch; `None` if there is none.
pub type WatchTask = Arc<Mutex<Option<JoinHandle<()>>>>;

/// What this process has seen of a lock, by replies and by events.
pub struct LockCache<R: Register<State = LockState>> {
    pub latest: watch::Sender<Latest<R>>,
    pub observer: Mutex<Observer>,
    /// Whether the lock has concerned other clients since `latest`, whose changes are not reported.
    pub has_moved_on: AtomicBool,
    session: Session,
}

impl<R: Register<State = LockState>> LockCache<R> {
    pub fn new(session: &Session) -> Self {
        Self {
            latest: watch::Sender::new(None),
            observer: Mutex::default(),
            has_moved_on: AtomicBool::new(false),
            session: session.clone(),
        }
    }

    /// Records a state, unless a newer one is known.
    pub fn record(&self, at: &Versioned<LockState, R::Version>) {
        self.replace_if(at, |known| known < at.version.token());
    }

    /// Records a state after the register's versions went backwards, as after a restore from a
    /// backup.
    pub fn reset(&self, at: &Versioned<LockState, R::Version>) {
        self.replace_if(at, |_| true);
    }

    fn replace_if(&self, at: &Versioned<LockState, R::Version>, is_old: impl Fn(u64) -> bool) {
        self.latest.send_if_modified(|latest| {
            let known = latest.as_ref().map(|known| known.version.token());
            let replaces = known.is_none_or(is_old);
            if replaces {
                let now = self.session.clock.now();
                self.observer.lock().observe(&at.state, now);
                // A waiter gets its grant without a write of its own.
                self.session.adopt(at.state.stamps());
                *latest = Some(at.clone());
                self.has_moved_on.store(false, Ordering::Relaxed);
            }
            replaces
        });
    }
}

/// Watches the lock until nobody has subscribed for a while.
pub async fn run<R: Register<State = LockState>>(
    register: Arc<R>,
    session: Session,
    cache: Arc<LockCache<R>>,
    watch_task: WatchTask,
) {
    let driver = session.driver(READ_TIMEOUT);
    let (latest, mut pause) = (&cache.latest, PAUSE);
    loop {
        let known = latest.borrow().clone();
        let from = match known {
            Some(known) => Ok(known),
            None => driver.read(&*register).await,
        };
        if let Ok(from) = from {
            cache.record(&from);
            let mut events = register.watch(&from.version);
            loop {
                match timeout(LINGER, events.next()).await {
                    Ok(Some(Some(seen))) => {
                        pause = PAUSE;
                        cache.record(&seen);
                    }
                    // The change no longer concerns this client, or the Lease was deleted. Holders
                    // and waiters find out by a read.
                    Ok(Some(None)) => {
                        latest.send_modify(|_| cache.has_moved_on.store(true, Ordering::Relaxed));
                    }
                    Ok(None) => break,
                    Err(_) if latest.receiver_count() == 0 => break,
                    // The watch works, and the lock is quiet.
                    Err(_) => pause = PAUSE,
                }
            }
        }
        // Under this lock, a new subscriber either is counted here or finds no running watch and
        // starts one.
        {
            let mut watch_task = watch_task.lock();
            if latest.receiver_count() == 0 {
                *watch_task = None;
                return;
            }
        }
        tokio::time::sleep(pause).await;
        pause = (pause * 2).min(LONGEST_PAUSE);
        // Starts from the current version: the API server may have forgotten the old one.
        match driver.read(&*register).await {
            Ok(now) => cache.record(&now),
            // The read has waited already, and should be on its way when the API server returns.
            Err(OperationError::TimedOut { .. }) => pause = PAUSE,
            Err(_) => {}
        }
    }
}
