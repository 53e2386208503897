//! The work queue. It contains each config at most once, and never starts two runs of one config at
//! the same time.
//!
//! A config that becomes due during its run runs again afterwards. So no change is missed, and a
//! burst of changes costs one run.
//!
//! Changes run before routine work, and namespaces take turns. No namespace can take all slots, and
//! a run that waits for a slow call gives its slot to the next one (ADR 044).

mod first_runs;
mod turns;

use std::{
    collections::{BTreeMap, BTreeSet, HashMap, HashSet},
    time::Duration,
};

use parking_lot::Mutex;
use quorate_judge::Key;
use tokio::{sync::Notify, time::Instant};

/// The most runs at a time that are younger than [`SLOT_TIME`].
const SLOTS: usize = 8;
/// How long a run keeps its slot.
const SLOT_TIME: Duration = Duration::from_millis(20);
/// The most routine runs at a time that are younger than [`ROUTINE_SLOT_TIME`]. More of them would
/// only wait in the API server, in front of the calls of a change.
const ROUTINE_SLOTS: usize = 4;
/// How long a routine run keeps its slot from other routine runs.
const ROUTINE_SLOT_TIME: Duration = Duration::from_millis(250);
/// The most runs of a namespace at a time, with or without a slot. If all are routine, a change may
/// join them: after a start, they wait for a list that can take seconds.
pub const MAX_RUNS_OF_NAMESPACE: usize = 4;
/// From this many runs on, only namespaces without a run start one.
const CROWDED: usize = 16;
/// The most runs at a time. Each holds its inputs in memory.
const MAX_RUNS: usize = 64;
/// After this many changes in a row, of all namespaces or of one, its routine work has a turn.
const MAX_CHANGES_IN_A_ROW: usize = 16;
/// The longest time for which first runs hold background work back. One namespace with thousands of
/// slow configs must not do that to all others.
const FIRST_RUNS_TIME: Duration = Duration::from_secs(60);

/// Why a config is due.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Priority {
    /// Somebody changed something, and waits for the result.
    Change,
    /// The first run after a start, a periodic run, or a retry.
    Routine,
}

/// The work queue.
#[derive(Default)]
pub struct WorkQueue {
    inner: Mutex<Inner>,
    changed: Notify,
}

#[derive(Default)]
struct Inner {
    /// By namespace. Only [`Inner::update`] changes them.
    lanes: BTreeMap<String, Lane>,
    turns: turns::Turns,
    /// The namespaces whose configs may run; `None` is all.
    open: HashSet<Option<String>>,
    /// The namespaces whose routine first runs wait for lists; `None` is all.
    held: Vec<Option<String>>,
    /// Whether anybody takes configs from the queue. A standby does not.
    is_served: bool,
    started_runs: u64,
    changes_in_a_row: usize,
    /// When the operator began to lead, or a namespace opened. What was due by then is a first run.
    began: Option<Instant>,
    /// When the last of these runs started.
    last_first_run: Option<Instant>,
}

/// The configs of a namespace, by name.
#[derive(Default)]
struct Lane {
    /// One for each [`Priority`].
    timetables: [Timetable; 2],
    /// When each run began, and why.
    running: HashMap<String, (Instant, Priority)>,
    /// The number of the namespace's last run among all runs.
    last_run: u64,
    changes_in_a_row: usize,
}

/// When a config is due, and its arrival among those of the same time.
type Due = (Instant, u64);

/// When configs are due.
#[derive(Default)]
struct Timetable {
    by_time: BTreeSet<(Due, String)>,
    by_name: HashMap<String, Due>,
    arrivals: u64,
}

impl WorkQueue {
    /// Makes a config due now, after an event.
    pub fn add(&self, key: Key) {
        self.add_after(key, Duration::ZERO);
    }

    /// Makes a config due after an event and a delay. Events before the namespace can run are
    /// routine: the first lists bring one for every object.
    pub fn add_after(&self, key: Key, delay: Duration) {
        let inner = self.inner.lock();
        let priority = if inner.is_served && inner.is_open(&key.namespace) {
            Priority::Change
        } else {
            Priority::Routine
        };
        drop(inner);
        self.schedule(key, delay, priority);
    }

    /// Makes a config due after a delay, unless it runs before.
    pub fn schedule(&self, key: Key, delay: Duration, priority: Priority) {
        self.inner.lock().update(&key.namespace, |lane| {
            lane.timetables[priority as usize].insert(key.name, Instant::now() + delay);
        });
        self.changed.notify_one();
    }

    /// Lets the configs of a namespace run (`None` is all). Call it when the namespace's configs,
    /// sources and ConfigReplicas are listed, since a decision requires all of them.
    pub fn open(&self, namespace: Option<&str>) {
        let mut inner = self.inner.lock();
        if inner.open.insert(namespace.map(str::to_owned)) {
            inner.began = Some(Instant::now());
        }
        self.changed.notify_one();
    }

    /// Waits until a config is due and may run, and marks it as running. Must not be called
    /// concurrently.
    pub async fn next(&self) -> Key {
        loop {
            let changed = self.changed.notified();
            let retry_at = {
                let (mut inner, now) = (self.inner.lock(), Instant::now());
                if !std::mem::replace(&mut inner.is_served, true) {
                    inner.began = Some(now);
                }
                match inner.choose(now) {
                    Ok((key, priority)) => {
                        inner.start(&key, priority, now);
                        return key;
                    }
                    Err(retry_at) => retry_at,
                }
            };
            tokio::select! {
                () = changed => {}
                () = tokio::time::sleep_until(retry_at) => {}
            }
        }
    }

    /// Returns when the operator began to lead, or a namespace opened.
    #[must_use]
    pub fn began(&self) -> Option<Instant> {
        self.inner.lock().began
    }

    /// Returns how many configs are due and wait for a run.
    #[must_use]
    pub fn depth(&self) -> usize {
        let inner = self.inner.lock();
        inner.lanes.values().map(|lane| lane.due().len()).sum()
    }

    /// Whether more changes of a namespace wait than its next two turns of runs can take.
    #[must_use]
    pub fn has_burst(&self, namespace: &str) -> bool {
        let inner = self.inner.lock();
        let lane = inner.lanes.get(namespace).into_iter();
        lane.flat_map(|lane| &lane.timetables[Priority::Change as usize].by_time)
            .nth(2 * MAX_RUNS_OF_NAMESPACE)
            .is_some_and(|((at, _), _)| *at <= Instant::now())
    }

    /// Whether a config runs for a change that is not one of a burst.
    #[must_use]
    pub fn is_single_change(&self, key: &Key) -> bool {
        self.is_change(key) && !self.has_burst(&key.namespace)
    }

    /// Whether a config runs for a change.
    pub(crate) fn is_change(&self, key: &Key) -> bool {
        let priority = (self.inner.lock().lanes.get(&key.namespace))
            .and_then(|lane| Some(lane.running.get(&key.name)?.1));
        priority == Some(Priority::Change)
    }

    /// Returns the names of a namespace's configs that are due or running.
    #[must_use]
    pub fn backlog(&self, namespace: &str) -> BTreeSet<String> {
        let inner = self.inner.lock();
        let lane = inner.lanes.get(namespace).into_iter();
        lane.flat_map(|lane| lane.running.keys().chain(lane.due()))
            .cloned()
            .collect()
    }

    /// Ends a config's run.
    pub fn done(&self, key: &Key) {
        self.release(key, |lane| {
            lane.running.remove(&key.name);
        });
    }

    /// Forgets a deleted config on a standby, where no run would ever take it from the queue.
    pub fn cancel(&self, key: &Key) {
        if !self.inner.lock().is_served {
            self.release(key, |lane| lane.unschedule(&key.name));
        }
    }

    /// Forgets on a standby that a config has changed, since the leader has handled that. Its first
    /// run is then routine, and does not delay real changes after a fail-over.
    pub fn demote(&self, key: &Key) {
        if !self.inner.lock().is_served {
            self.release(key, |lane| {
                lane.timetables[Priority::Change as usize].remove(&key.name);
            });
        }
    }

    /// Makes this the empty queue of a standby.
    pub(super) fn stand_down(&self) {
        let mut inner = self.inner.lock();
        *inner = Inner {
            open: std::mem::take(&mut inner.open),
            ..Inner::default()
        };
    }

    fn release(&self, key: &Key, change: impl FnOnce(&mut Lane)) {
        self.inner.lock().update(&key.namespace, change);
        self.changed.notify_one();
    }
}

impl Inner {
    fn is_open(&self, namespace: &str) -> bool {
        self.open
            .iter()
            .any(|scope| scope.as_deref().is_none_or(|open| open == namespace))
    }

    /// Returns the config to run now, or the time when there may be one.
    fn choose(&self, now: Instant) -> Result<(Key, Priority), Instant> {
        let never = now + Duration::from_secs(3600);
        let runs: Vec<_> = (self.turns.running.iter())
            .filter_map(|namespace| self.lanes.get(namespace))
            .flat_map(|lane| lane.running.values())
            .collect();
        let runs_of_namespace = match runs.len() {
            ..CROWDED => MAX_RUNS_OF_NAMESPACE,
            CROWDED..MAX_RUNS => 1,
            _ => return Err(never),
        };
        let ends = runs.iter().map(|(began, _)| *began + SLOT_TIME);
        if let Some(end) = full_until(SLOTS, ends, now) {
            return Err(end);
        }
        let routine = runs.iter().filter(|(_, why)| *why == Priority::Routine);
        let ends = routine.map(|(began, _)| *began + ROUTINE_SLOT_TIME);
        let routine_end = full_until(ROUTINE_SLOTS, ends, now);
        let mut priorities = [Priority::Change, Priority::Routine];
        if self.changes_in_a_row >= MAX_CHANGES_IN_A_ROW {
            priorities.reverse();
        }
        let mut retry_at = routine_end.unwrap_or(never);
        for priority in priorities {
            if priority == Priority::Routine && routine_end.is_some() {
                continue;
            }
            let waiting = self.turns.waiting[priority as usize].iter();
            let due = waiting.filter_map(|(_, earliest, namespace)| {
                if *earliest > now {
                    retry_at = retry_at.min(*earliest);
                    return None;
                }
                let (lane, held) = (self.lanes.get(namespace)?, self.held_up_to(namespace));
                // This run takes the slot of a change. Routine slots may always go to others.
                let yields = priority == Priority::Change
                    && lane.changes_in_a_row >= MAX_CHANGES_IN_A_ROW
                    && lane
                        .first(Priority::Routine, runs_of_namespace, held)
                        .is_some_and(|(at, _)| at <= now);
                let priority = if yields { Priority::Routine } else { priority };
                let (at, name) = lane
                    .first(priority, runs_of_namespace, held)
                    .filter(|_| self.is_open(namespace))?;
                retry_at = retry_at.min(at);
                (at <= now).then_some((lane.running.len(), namespace, name, priority))
            });
            // The first namespace among those with the fewest runs.
            let mut best: Option<(usize, _, _, _)> = None;
            for next @ (runs, ..) in due {
                best = best.filter(|(fewest, ..)| *fewest <= runs).or(Some(next));
                if runs == 0 {
                    break;
                }
            }
            if let Some((_, namespace, name, priority)) = best {
                let (namespace, name) = (namespace.clone(), name.clone());
                return Ok((Key { namespace, name }, priority));
            }
        }
        Err(retry_at)
    }

    fn start(&mut self, key: &Key, priority: Priority, now: Instant) {
        self.started_runs += 1;
        let in_a_row = |before: usize| match priority {
            Priority::Change => before + 1,
            Priority::Routine => 0,
        };
        self.changes_in_a_row = in_a_row(self.changes_in_a_row);
        let number = self.started_runs;
        let due = self.update(&key.namespace, |lane| {
            let due = lane.timetables[priority as usize].remove(&key.name);
            lane.unschedule(&key.name);
            lane.running.insert(key.name.clone(), (now, priority));
            lane.changes_in_a_row = in_a_row(lane.changes_in_a_row);
            lane.last_run = number;
            due
        });
        if let (Some((due, _)), Some(began)) = (due, self.began)
            && due <= began
            && now < began + FIRST_RUNS_TIME
        {
            self.last_first_run = Some(now);
        }
    }
}

/// If all slots are taken until these times, returns the first of them.
fn full_until(
    slots: usize,
    ends: impl Iterator<Item = Instant> + Clone,
    now: Instant,
) -> Option<Instant> {
    let taken = ends.filter(|end| *end > now);
    taken.clone().min().filter(|_| taken.count() >= slots)
}

impl Lane {
    /// Returns the next config of this priority and its time, if there is room for its run. Skips
    /// routine runs that were due by the time `held`.
    fn first(
        &self,
        priority: Priority,
        most: usize,
        held: Option<Instant>,
    ) -> Option<(Instant, &String)> {
        if !self.has_room(priority, most) {
            return None;
        }
        let by_time = &self.timetables[priority as usize].by_time;
        let mut by_time = match held.filter(|_| priority == Priority::Routine) {
            Some(held) => by_time.range(((held, u64::MAX), String::new())..),
            None => by_time.range(..),
        };
        let ((at, _), name) = by_time.find(|(_, name)| !self.running.contains_key(name))?;
        Some((*at, name))
    }

    fn has_room(&self, priority: Priority, most: usize) -> bool {
        let is_routine = |(_, why): &(Instant, Priority)| *why == Priority::Routine;
        let joins = priority == Priority::Change && most == MAX_RUNS_OF_NAMESPACE;
        self.running.len() < most || joins && self.running.values().all(is_routine)
    }

    fn due(&self) -> HashSet<&String> {
        let now = Instant::now();
        let timetables = self.timetables.iter();
        let due = timetables.flat_map(|t| t.by_time.iter().take_while(|((at, _), _)| *at <= now));
        due.map(|(_, name)| name).collect()
    }

    fn unschedule(&mut self, name: &str) {
        for timetable in &mut self.timetables {
            timetable.remove(name);
        }
    }
}

impl Timetable {
    /// Keeps the earlier of two times.
    fn insert(&mut self, name: String, at: Instant) {
        self.arrivals += 1;
        let at = (at, self.arrivals);
        let at = self.remove(&name).map_or(at, |other| other.min(at));
        self.by_name.insert(name.clone(), at);
        self.by_time.insert((at, name));
    }

    fn remove(&mut self, name: &str) -> Option<Due> {
        let (name, at) = self.by_name.remove_entry(name)?;
        self.by_time.remove(&(at, name));
        Some(at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn key(name: &str) -> Key {
        Key {
            namespace: "n".into(),
            name: name.into(),
        }
    }

    #[tokio::test(start_paused = true)]
    async fn an_observed_config_runs_after_changes_and_before_routine_ones() {
        let queue = WorkQueue::default();
        for name in ["idle", "observed"] {
            queue.schedule(key(name), Duration::ZERO, Priority::Routine);
        }
        queue.lead_first_runs(&key("observed"));
        queue.schedule(key("changed"), Duration::ZERO, Priority::Change);
        queue.open(None);
        for name in ["changed", "observed", "idle"] {
            assert_eq!(queue.next().await, key(name));
        }
    }

    async fn nothing_due(queue: &WorkQueue) -> bool {
        tokio::time::timeout(Duration::from_millis(1), queue.next())
            .await
            .is_err()
    }

    #[tokio::test(start_paused = true)]
    async fn a_burst_is_one_run_and_later_changes_another() {
        let queue = WorkQueue::default();
        queue.add(key("a"));
        assert!(
            nothing_due(&queue).await,
            "closed until its namespace is listed"
        );
        queue.open(Some("m"));
        assert!(nothing_due(&queue).await, "another namespace is open");
        queue.open(Some("n"));
        queue.add(key("a"));
        assert_eq!(queue.next().await, key("a"));
        queue.add(key("a"));
        assert!(
            nothing_due(&queue).await,
            "two runs of one config at a time"
        );
        queue.done(&key("a"));
        assert_eq!(queue.next().await, key("a"));
        queue.done(&key("a"));
        assert!(nothing_due(&queue).await);
    }

    #[tokio::test(start_paused = true)]
    async fn changes_come_first_and_starve_nothing() {
        let queue = WorkQueue::default();
        queue.open(None);
        for name in ["a", "b", "c", "z"] {
            queue.add(key(name));
        }
        let mut order = String::new();
        for _ in 0..20 {
            let next = queue.next().await;
            queue.add(key("z"));
            queue.done(&next);
            order += &next.name;
        }
        assert_eq!(order, "azzzzzzzzzzzzzzzzbzz");
    }

    #[tokio::test(start_paused = true)]
    async fn a_busy_namespace_has_its_own_routine_turns() {
        let queue = WorkQueue::default();
        queue.open(None);
        for number in 0..100 {
            queue.schedule(key(&number.to_string()), Duration::ZERO, Priority::Change);
        }
        queue.schedule(key("retry"), Duration::ZERO, Priority::Routine);
        let other = Key {
            namespace: "m".into(),
            ..key("a")
        };
        for _ in 1..MAX_RUNS_OF_NAMESPACE {
            queue.next().await;
        }
        for _ in 0..MAX_CHANGES_IN_A_ROW {
            let next = queue.next().await;
            if next == key("retry") {
                return;
            }
            queue.schedule(other.clone(), Duration::ZERO, Priority::Routine);
            assert_eq!(queue.next().await, other);
            queue.done(&other);
            queue.done(&next);
        }
        unreachable!("the retry has starved");
    }

    #[tokio::test(start_paused = true)]
    async fn namespaces_take_turns_and_leave_nothing_behind() {
        let queue = WorkQueue::default();
        queue.open(None);
        for (number, namespace) in (0_u64..).zip("cccaaabb".chars()) {
            let (namespace, name) = (namespace.into(), number.to_string());
            let delay = Duration::from_millis(number);
            queue.schedule(Key { namespace, name }, delay, Priority::Change);
        }
        tokio::time::advance(SLOT_TIME).await;
        let slow = queue.next().await;
        let mut order = slow.namespace.clone();
        while queue.depth() > 0 {
            let next = queue.next().await;
            queue.done(&next);
            order += &next.namespace;
        }
        assert_eq!(order, "cababacc", "a namespace with a run comes last");
        queue.done(&slow);
        let Inner { lanes, turns, .. } = queue.inner.into_inner();
        assert!(lanes.is_empty() && turns.running.is_empty());
        assert!(turns.waiting.iter().all(BTreeSet::is_empty));
    }

    #[tokio::test(start_paused = true)]
    async fn runs_that_never_end_are_bounded() {
        for (namespaces, expected) in [(1, 4), (3, 12), (10, 16), (40, 40), (100, 64)] {
            let queue = WorkQueue::default();
            queue.open(None);
            for number in 0..500 {
                let (namespace, name) = ((number % namespaces).to_string(), number.to_string());
                queue.schedule(Key { namespace, name }, Duration::ZERO, Priority::Change);
            }
            let (start, mut runs) = (Instant::now(), 0);
            while tokio::time::timeout(SLOT_TIME * 2, queue.next())
                .await
                .is_ok()
            {
                assert_eq!(start.elapsed(), SLOT_TIME * (runs / 8));
                runs += 1;
            }
            assert_eq!(runs, expected);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn slow_routine_runs_leave_room_for_a_change() {
        let queue = WorkQueue::default();
        queue.open(None);
        for number in 0..100 {
            queue.add(Key {
                namespace: number.to_string(),
                ..key("a")
            });
        }
        let start = Instant::now();
        for _ in 0..2 * ROUTINE_SLOTS {
            queue.next().await;
        }
        assert_eq!(start.elapsed(), ROUTINE_SLOT_TIME);
        queue.add(key("changed"));
        assert_eq!(queue.next().await, key("changed"));
        assert_eq!(start.elapsed(), ROUTINE_SLOT_TIME);
    }

    #[tokio::test(start_paused = true)]
    async fn one_change_joins_the_routine_runs_of_its_lane() {
        let queue = WorkQueue::default();
        for number in 0..100 {
            queue.add(key(&number.to_string()));
        }
        queue.open(None);
        for _ in 0..MAX_RUNS_OF_NAMESPACE {
            assert!(!queue.is_single_change(&queue.next().await));
        }
        tokio::time::sleep(ROUTINE_SLOT_TIME).await;
        assert!(nothing_due(&queue).await);
        queue.add(key("first"));
        queue.add(key("second"));
        assert!(queue.is_single_change(&queue.next().await));
        assert!(nothing_due(&queue).await);
    }

    #[tokio::test(start_paused = true)]
    async fn only_first_runs_hold_background_work_back() {
        let pause = Duration::from_millis(100);
        for (configs, time) in [(20, pause * 20), (1_000, FIRST_RUNS_TIME)] {
            let queue = WorkQueue::default();
            for number in 0..configs {
                queue.add(key(&number.to_string()));
            }
            queue.open(None);
            let start = Instant::now();
            let runs = async {
                loop {
                    let next = queue.next().await;
                    tokio::time::sleep(pause).await;
                    queue.done(&next);
                    queue.schedule(next, Duration::ZERO, Priority::Routine);
                }
            };
            tokio::select! {
                biased;
                _ = tokio::time::timeout(FIRST_RUNS_TIME * 2, runs) => {}
                () = queue.after_first_runs() => {}
            }
            assert_eq!(start.elapsed() + pause, time + ROUTINE_SLOT_TIME);
        }
    }

    #[tokio::test(start_paused = true)]
    async fn the_earlier_due_time_wins() {
        let queue = WorkQueue::default();
        queue.open(None);
        queue.add_after(key("a"), Duration::from_secs(60));
        queue.add_after(key("a"), Duration::from_secs(5));
        queue.add_after(key("a"), Duration::from_secs(90));
        let start = Instant::now();
        assert_eq!(queue.next().await, key("a"));
        assert_eq!(start.elapsed().as_secs(), 5);
        queue.add(key("a"));
        queue.add_after(key("b"), Duration::from_secs(1));
        assert_eq!(queue.next().await, key("b"));
    }
}
