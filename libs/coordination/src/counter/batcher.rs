//! The task that writes for all callers of a handle. Calls that arrive during a write, or while
//! other writers have their turn, go into the next write.

use std::{sync::Arc, time::Duration};

use futures::{StreamExt, stream::BoxStream};
use jiff::Timestamp;
use parking_lot::Mutex;
use tokio::{
    sync::{mpsc, oneshot},
    time::{Instant, sleep, timeout},
};

use super::{
    CounterError, CounterReply,
    bucket::{Bucket, KeyLookup},
    key::IdempotencyKey,
    key_store::{KeyStore, WithKeys},
    state::{Batch, CounterState, Operation, OperationOutcome, WriteInfo},
    turn_timer::TurnTimer,
};
use crate::{
    Completed, OperationError, Register, Session, Step, Version, Versioned,
    register::congestion::Congestion,
};

/// The most operations in one write.
const MAX_BATCH: usize = 4096;
/// The most operations with a key in one write. Each costs a read before the write.
const MAX_KEYED: usize = 64;
/// How long the state after the last write may be reused. Later, others have probably written, or
/// this writer may have been removed.
const REMEMBERED: Duration = Duration::from_secs(60);
/// The same for a writer that was alone between its last two writes. Others keep its entry longer.
const REMEMBERED_ALONE: Duration = Duration::from_secs(50 * 60);
/// The watch for turns ends after this time without a call, since it takes a connection.
const IDLE_WATCH: Duration = Duration::from_secs(2);

/// A caller's request.
pub(super) struct Call {
    pub operation: Operation,
    pub key: Option<IdempotencyKey>,
    pub until: Instant,
    pub reply: oneshot::Sender<Result<CounterReply, CounterError>>,
}

/// Combines the calls of a handle into batches.
pub(super) struct Batcher<R: Register<State = CounterState>, B> {
    register: Arc<R>,
    keys: Arc<KeyStore<B>>,
    /// The API server's time at the last write, if this writer has to move the keys.
    move_due: Option<Timestamp>,
    session: Session,
    limit: Duration,
    calls: mpsc::Receiver<Call>,
    writer: Option<Writer>,
    /// Whether it is this writer's turn. All others wait for its next write then.
    has_turn: bool,
    /// The state after the last write, and its time.
    known: Option<(At<R>, Duration)>,
    /// How long that state may be reused.
    remembered: Duration,
    turn_timer: TurnTimer,
    congestion: Congestion,
    /// Reports the turns of the writer with this id.
    next_turn: Option<(String, BoxStream<'static, Option<At<R>>>)>,
}

type At<R> = Versioned<CounterState, <R as Register>::Version>;

/// The entry under which this handle is registered in the counter.
#[derive(Clone)]
struct Writer {
    id: String,
    /// The number of the last batch that may have been applied.
    sequence: i64,
    /// The Lamport stamp of its last write.
    last: i64,
}

impl<R: Register<State = CounterState>, B: Register<State = Bucket>> Batcher<R, B> {
    pub fn new(
        (register, keys): (R, KeyStore<B>),
        session: Session,
        limit: Duration,
        calls: mpsc::Receiver<Call>,
    ) -> Self {
        Self {
            register: Arc::new(register),
            keys: Arc::new(keys),
            move_due: None,
            session,
            limit,
            calls,
            writer: None,
            has_turn: false,
            known: None,
            remembered: REMEMBERED,
            turn_timer: TurnTimer::default(),
            congestion: Congestion::default(),
            next_turn: None,
        }
    }

    /// Runs until the last handle is dropped.
    pub async fn run(mut self) {
        // A process may have hundreds of idle handles, which need no room for these large futures.
        while let Some(first) = self.next_call().await {
            Box::pin(self.serve(first)).await;
        }
        Box::pin(self.leave()).await;
    }

    /// Waits for a call, and meanwhile drops what is of no use to a late one.
    async fn next_call(&mut self) -> Option<Call> {
        if self.next_turn.is_some() {
            match timeout(IDLE_WATCH, self.calls.recv()).await {
                Ok(call) => return call,
                Err(_) => self.next_turn = None,
            }
        }
        if self.known.is_some() {
            match timeout(self.remembered, self.calls.recv()).await {
                Ok(call) => return call,
                Err(_) => self.known = None,
            }
        }
        self.calls.recv().await
    }

    /// Answers this call, and those that can share its write.
    async fn serve(&mut self, first: Call) {
        // Callers that were just answered often call again at once.
        tokio::task::yield_now().await;
        let mut calls = vec![first];
        self.gather(&mut calls);
        let done = if calls.iter().all(|call| call.operation == Operation::Get) {
            self.read(calls.len()).await
        } else {
            self.write(&mut calls).await
        };
        self.answer(calls, done);
        if let Err(error) = self.move_keys().await {
            tracing::warn!(
                counter = self.register.name(),
                "its idempotency keys cannot be moved to their buckets: {error}"
            );
        }
    }

    /// Adds all waiting calls, and fails those whose time has passed.
    fn gather(&mut self, calls: &mut Vec<Call>) {
        let mut keyed = calls.iter().filter(|call| call.key.is_some()).count();
        while calls.len() < MAX_BATCH
            && keyed < MAX_KEYED
            && let Ok(call) = self.calls.try_recv()
        {
            keyed += usize::from(call.key.is_some());
            calls.push(call);
        }
        // The caller has dropped its future, which cancels the call.
        calls.retain(|call| !call.reply.is_closed());
        let now = Instant::now();
        for call in calls.extract_if(.., |call| call.until <= now) {
            let why =
                "earlier calls took all of its time, because the API server is slow or does not answer".to_owned();
            let late = OperationError::TimedOut {
                register: self.register.name(),
                limit: self.limit,
                why,
            };
            let _ = call.reply.send(Err(late.into()));
        }
        // A batch has its keyed operations last.
        calls.sort_by_key(|call| call.key.is_some());
    }

    /// Waits for this writer's turn if others write too.
    async fn wait_turn(&mut self, id: &str) {
        let now = self.session.clock.now();
        let Some((mut seen, since)) = self
            .known
            .take()
            .filter(|(_, since)| *since + self.remembered > now)
        else {
            return;
        };
        let before = seen.state.before(id).unwrap_or_default();
        if before == 0 {
            // There are no other writers.
            (self.known, self.next_turn) = (Some((seen, since)), None);
            return;
        }
        if !self.turn_timer.busy() {
            // The cached state is probably outdated. A read costs less than a conflict.
            self.next_turn = None;
            return;
        }
        let mut wait = (since
            + self
                .turn_timer
                .next_read(before, self.limit, &self.session.random))
        .saturating_sub(now);
        loop {
            if (!wait.is_zero() || self.next_turn.is_some())
                && let Ok(at) = timeout(wait, self.notified_turn(id, &seen.version)).await
            {
                if at.state.is_gap_due() {
                    // Those without a turn read first, so they rarely get between two turns.
                    sleep(self.congestion.fastest_write()).await;
                }
                self.remember(at);
                self.has_turn = true;
                return;
            }
            // The operation will meet the same error and report it.
            let Ok(at) = self.session.driver(self.limit).read(&*self.register).await else {
                return;
            };
            let (before, stalled) = (
                at.state.before(id).unwrap_or_default(),
                at.version == seen.version,
            );
            if before == 0 {
                // The watch missed this turn.
                self.next_turn = None;
            }
            if before == 0 || stalled {
                self.has_turn = at.state.status.next == id;
                self.remember(at);
                return;
            }
            wait = self
                .turn_timer
                .next_read(before, self.limit, &self.session.random);
            seen = at;
        }
    }

    /// Waits until the watch reports this writer's turn.
    async fn notified_turn(&mut self, id: &str, after: &R::Version) -> At<R> {
        let open = || (id.to_owned(), self.register.watch_for(after, id));
        let (_, events) = match self.next_turn.take().filter(|(of, _)| of == id) {
            Some(next_turn) => self.next_turn.insert(next_turn),
            None => self.next_turn.insert(open()),
        };
        while let Some(event) = events.next().await {
            let news = event.filter(|at| at.version.token() > after.token());
            if let Some(at) = news.filter(|at| at.state.before(id) == Some(0)) {
                return at;
            }
        }
        // The watch has ended. The next turn opens a new one.
        self.next_turn = None;
        std::future::pending().await
    }

    fn remember(&mut self, at: At<R>) {
        self.known = Some((at, self.session.clock.now()));
    }

    /// Sends each caller its result. Callers that have gone are skipped.
    fn answer(&self, calls: Vec<Call>, done: Result<Served<R>, CounterError>) {
        let (outcomes, at) = match done {
            Ok(done) => done,
            Err(error) => {
                for call in calls {
                    let _ = call.reply.send(Err(error.clone()));
                }
                return;
            }
        };
        for (call, outcome) in calls.into_iter().zip(outcomes) {
            let refused = |why| CounterError::refused(&*self.register, why);
            let reply = outcome
                .map_err(refused)
                .map(|change| CounterReply::new(change, at.version.token(), &at.state));
            let _ = call.reply.send(reply);
        }
    }

    /// Reads the counter for this number of callers. Reading needs no permission to write.
    async fn read(&mut self, callers: usize) -> Result<Served<R>, CounterError> {
        let at = self
            .session
            .driver(self.limit)
            .read(&*self.register)
            .await?;
        self.observe(&at.state);
        let value = at.state.status.value;
        let outcome = Ok(super::ValueChange {
            before: value,
            after: value,
        });
        Ok((vec![outcome; callers], at))
    }

    /// Applies these calls, and those that arrive before this writer's turn.
    async fn write(&mut self, calls: &mut Vec<Call>) -> Result<Served<R>, CounterError> {
        loop {
            let id = match &self.writer {
                Some(writer) => writer.id.clone(),
                None => self.register().await?,
            };
            self.wait_turn(&id).await;
            self.gather(calls);
            let Some(writer) = &mut self.writer else {
                continue;
            };
            writer.sequence += 1;
            let writer = writer.clone();
            let mut sent = false;
            let mut done = self.apply(batch(calls, &writer), &mut sent).await;
            let plain = calls.partition_point(|call| call.key.is_none());
            if let Err(error @ OperationError::Refused { .. }) = &done
                && !sent
                && (1..calls.len()).contains(&plain)
            {
                // Only the lookup of keys may be refused, which the other calls do not need.
                self.answer(calls.split_off(plain), Err(error.clone().into()));
                done = self.apply(batch(calls, &writer), &mut sent).await;
            }
            let Completed {
                outcome,
                at,
                sent: since,
                had_unknown_write,
                ..
            } = done?;
            match outcome {
                Some(outcomes) => {
                    self.wrote(&writer, &at, since);
                    return Ok((outcomes, at));
                }
                // The writer was removed after a long pause or by an earlier build, or the counter
                // was recreated. No write has landed, so it registers again.
                None if !had_unknown_write => self.writer = None,
                None => {
                    self.writer = None;
                    return Err(CounterError::Forgotten {
                        counter: self.register.name(),
                    });
                }
            }
        }
    }

    /// Looks up the keys of a batch, and applies it. Sets `sent` before it writes.
    async fn apply(
        &mut self,
        mut batch: Batch,
        sent: &mut bool,
    ) -> Result<Completed<WithKeys<R, B>, Option<Vec<OperationOutcome>>>, OperationError> {
        let register = WithKeys {
            register: Arc::clone(&self.register),
            store: Arc::clone(&self.keys),
            clock: Arc::clone(&self.session.clock),
            keys: batch.keyed.iter().map(|(key, _)| key.clone()).collect(),
            lookup: Mutex::default(),
        };
        if let Some((known, _)) = &self.known {
            let looked_up = timeout(self.limit / 3, register.look_up(&known.state)).await;
            if !matches!(looked_up, Ok(Ok(_))) {
                // The driver then starts with a read, which repeats the lookup.
                self.known = None;
            }
        }
        let mut due = false;
        let done = self.operate_on(&register, |state, info| {
            batch.lookup = register.lookup.lock().clone();
            let step = state.apply(&batch, info);
            match &step {
                Step::Write(next, _) => (*sent, due) = (true, next.is_move_due(state)),
                Step::Answer(_) => due |= state.is_move_due(state),
            }
            step
        });
        let done = done.await?;
        self.move_due = (due && !batch.keyed.is_empty()).then_some(batch.lookup.now);
        Ok(done)
    }

    /// Moves the counter's keys to their buckets, if that is this writer's task.
    async fn move_keys(&mut self) -> Result<(), OperationError> {
        let (Some(now), Some((at, _))) = (self.move_due.take(), &self.known) else {
            return Ok(());
        };
        let (uid, driver) = (at.state.uid.clone(), self.session.driver(self.limit));
        let copied = self.keys.copy(&at.state, now, &driver).await;
        if copied.is_empty() {
            return Ok(());
        }
        let removed = self.operate(|state, info| {
            if state.uid == uid {
                state.remove_keys(&copied, info)
            } else {
                Step::Answer(())
            }
        });
        removed.await.map(drop)
    }

    /// Registers this writer under a new id.
    async fn register(&mut self) -> Result<String, CounterError> {
        let id = self.session.random.short_id();
        let registered = self.operate(|state, info| state.join(&id, info)).await?;
        let Completed {
            outcome: room,
            at,
            conflicts,
            sent,
            ..
        } = registered;
        if !room {
            return Err(CounterError::Full {
                counter: self.register.name(),
            });
        }
        let now = self.session.clock.now();
        self.turn_timer
            .registered(now, now.saturating_sub(sent), conflicts);
        let last = at.state.status.lamport;
        self.writer = Some(Writer {
            id: id.clone(),
            sequence: 0,
            last,
        });
        Ok(id)
    }

    /// Removes this writer, so that others do not wait for it.
    async fn leave(&mut self) {
        let Some(Writer { id, .. }) = self.writer.take() else {
            return;
        };
        // If this fails, the entry expires.
        let _ = self.operate(|state, info| state.leave(&id, info)).await;
    }

    /// Runs an operation of the state machine, and adds the writer's details.
    async fn operate<O>(
        &mut self,
        operation: impl FnMut(&CounterState, &WriteInfo) -> Step<CounterState, O>,
    ) -> Result<Completed<R, O>, OperationError> {
        let register = Arc::clone(&self.register);
        self.operate_on(&*register, operation).await
    }

    async fn operate_on<T: Register<State = CounterState, Version = R::Version>, O>(
        &mut self,
        register: &T,
        mut operation: impl FnMut(&CounterState, &WriteInfo) -> Step<CounterState, O>,
    ) -> Result<Completed<T, O>, OperationError> {
        let known = self.known.take().map(|(at, _)| at);
        let session = &self.session;
        let (writer, congestion) = (self.writer.as_ref(), &self.congestion);
        let signed = |at: &At<R>| {
            congestion.expect_rivals(writer.and_then(|own| at.state.rivals(&own.id)));
            operation(&at.state, &info(session, &at.state))
        };
        let mut driver = session.driver(self.limit).crowded(&self.congestion);
        driver.retry = driver.retry.in_turn(std::mem::take(&mut self.has_turn));
        let done = driver.run(register, known, signed).await?;
        self.observe(&done.at.state);
        self.remember(done.at.clone());
        Ok(done)
    }

    fn observe(&self, state: &CounterState) {
        self.session.lamport.observe(state.status.lamport);
        if let Err(far) = self
            .session
            .hlc
            .observe(state.hlc(), self.session.clock.wall())
        {
            tracing::debug!(counter = self.register.name(), "{far}");
        }
    }

    /// Updates the measured write rates.
    fn wrote(&mut self, writer: &Writer, at: &At<R>, began: Duration) {
        let Some(entry) = at.state.status.writers.get(&writer.id) else {
            return;
        };
        if entry.lamport == writer.last {
            // The batch changed nothing.
            return;
        }
        let now = self.session.clock.now();
        let others = at.state.others_since(writer.last, &writer.id);
        (self.turn_timer).wrote(now, now.saturating_sub(began), others);
        self.remembered = if others == 0 {
            REMEMBERED_ALONE
        } else {
            REMEMBERED
        };
        if let Some(written) = &mut self.writer {
            written.last = entry.lamport;
        }
    }
}

/// The results of a batch, and the state that contains them.
type Served<R> = (Vec<OperationOutcome>, At<R>);

/// Returns the details that a write based on `state` records.
fn info(session: &Session, state: &CounterState) -> WriteInfo {
    let Session {
        lamport,
        hlc,
        clock,
        identity,
        ..
    } = session;
    lamport.observe(state.status.lamport);
    let at = clock.wall();
    WriteInfo {
        by: identity.chars().take(253).collect(),
        uid: session.signature(),
        lamport: lamport.tick_above(state.status.lamport),
        hlc: hlc.above(state.hlc(), at),
        at: at.round(jiff::Unit::Second).unwrap_or(at),
    }
}

/// Returns the writer's next batch. Operations with a key come last.
fn batch(calls: &[Call], writer: &Writer) -> Batch {
    let keyed = calls
        .iter()
        .filter_map(|call| Some((call.key.clone()?, call.operation)));
    let plain = calls
        .iter()
        .filter(|call| call.key.is_none())
        .map(|call| call.operation);
    let (plain, keyed) = (plain.collect(), keyed.collect());
    Batch {
        writer: writer.id.clone(),
        sequence: writer.sequence,
        plain,
        keyed,
        lookup: KeyLookup::default(),
    }
}
