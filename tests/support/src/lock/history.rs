//! Checks the history of a lock, from a simulation or from processes on a real API server.

use std::{
    collections::{HashMap, HashSet},
    time::Duration,
};

use quorate_coordination::{
    LockState, Mode,
    lock::{Claim, Holder, MANY, MAX_HOLDERS},
};
use serde::{Deserialize, Serialize};

/// An action or an observation of a client. All times are by one shared clock.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub enum Event {
    /// The client was granted the lock.
    Granted(Grant),
    /// The client checked its lock, which is valid until then.
    ValidUntil { claim: String, until: Duration },
    /// The client released the lock, or stopped using it.
    Ended { claim: String, at: Duration },
    /// The client wrote to the protected resource, which accepted or rejected the write.
    Wrote {
        claim: String,
        token: u64,
        accepted: bool,
        /// A time after the answer of the resource.
        at: Duration,
    },
}

/// A grant, and how long its holder considered it valid.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Grant {
    pub who: String,
    pub claim: String,
    pub mode: Mode,
    pub token: u64,
    pub asked: Duration,
    pub from: Duration,
    pub until: Duration,
}

/// A version of the lock.
#[derive(Clone, Debug)]
pub struct LeaseSeen {
    pub token: u64,
    pub state: LockState,
}

/// Returns the grants of a history that has each client's events in order.
pub fn grants(events: &[Event]) -> Vec<Grant> {
    let mut grants: Vec<Grant> = Vec::new();
    let mut index = HashMap::new();
    for event in events {
        match event {
            Event::Granted(grant) => {
                index.insert(&grant.claim, grants.len());
                grants.push(grant.clone());
            }
            Event::ValidUntil { claim, until } => {
                grants[index[claim]].until = grants[index[claim]].until.max(*until);
            }
            Event::Ended { claim, at } => {
                grants[index[claim]].until = grants[index[claim]].until.min(*at);
            }
            Event::Wrote { .. } => {}
        }
    }
    grants
}

/// Checks that an exclusive grant is never valid together with another grant, and that permits are
/// never exceeded.
pub fn exclusion(grants: &[Grant]) -> Result<(), String> {
    // Every violation begins with the start of a grant.
    for newest in grants {
        let now: Vec<&Grant> = grants
            .iter()
            .filter(|g| g.from <= newest.from && newest.from < g.until)
            .collect();
        if !together(now.iter().map(|grant| grant.mode)) {
            return Err(format!(
                "several clients consider the lock theirs: {now:#?}"
            ));
        }
    }
    Ok(())
}

/// Checks that tokens rise: a client that asks after a grant gets a higher token, unless both
/// are shared, and no two exclusive grants have the same one. This holds whatever the clocks do.
/// [`succession`] and [`token_order`] also compare claims that waited together.
pub fn tokens(grants: &[Grant]) -> Result<(), String> {
    let mut exclusive = HashMap::new();
    for grant in grants.iter().filter(|grant| grant.mode == Mode::Exclusive) {
        if let Some(other) = exclusive.insert(grant.token, grant) {
            return Err(format!("the same token: {other:?} and {grant:?}"));
        }
    }
    for earlier in grants {
        if let Some(later) = grants
            .iter()
            .find(|later| later.asked > earlier.from && !may_follow(earlier, later))
        {
            return Err(format!("no higher token: {earlier:?} and then {later:?}"));
        }
    }
    Ok(())
}

fn may_follow(earlier: &Grant, later: &Grant) -> bool {
    let shared = earlier.mode == Mode::Shared && later.mode == Mode::Shared;
    later.token > earlier.token || (shared && later.token == earlier.token)
}

/// Checks that of two grants that exclude each other, the one that was valid later has the higher
/// token. Like [`exclusion`], this needs clocks within their limit.
pub fn succession(grants: &[Grant]) -> Result<(), String> {
    let valid = || grants.iter().filter(|grant| grant.from < grant.until);
    for earlier in valid() {
        let excluded = |later: &&Grant| !together([earlier.mode, later.mode].into_iter());
        let mut later = valid()
            .filter(|later| later.from >= earlier.until)
            .filter(excluded);
        if let Some(later) = later.find(|later| later.token <= earlier.token) {
            return Err(format!("no higher token: {earlier:?} and then {later:?}"));
        }
    }
    Ok(())
}

/// Checks that no grant follows another within this minimum hold time. That time begins between a
/// client's request and its grant.
pub fn min_hold(grants: &[Grant], time: Duration) -> Result<(), String> {
    for earlier in grants {
        let is_early =
            |later: &&Grant| later.token > earlier.token && later.from < earlier.asked + time;
        if let Some(later) = grants.iter().find(is_early) {
            return Err(format!("within {time:?}: {earlier:?} and then {later:?}"));
        }
    }
    Ok(())
}

/// A grant as the versions of the lock show it, whatever its client believes.
#[derive(Clone, Copy)]
struct Tenure<'a> {
    holder: &'a Holder,
    /// The index of the version that granted it.
    granted: usize,
    /// The number of its period. A period ends when none of the holders stays.
    period: usize,
}

impl Tenure<'_> {
    /// Returns whether this grant took the place of `other`, at once or after others.
    fn supersedes(&self, other: &Self) -> bool {
        let (own, others) = (&self.holder.slots, &other.holder.slots);
        if let (Mode::Permits { .. }, Mode::Permits { .. }) =
            (self.holder.claim.mode, other.holder.claim.mode)
        {
            return self.granted > other.granted && own.iter().any(|slot| others.contains(slot));
        }
        self.period > other.period
    }
}

/// Returns the tenure of each of these claims.
fn tenures<'a>(
    claims: impl Iterator<Item = &'a str>,
    versions: &'a [LeaseSeen],
) -> Result<Vec<Tenure<'a>>, String> {
    let (mut all, mut period) = (HashMap::new(), 0);
    for (granted, LeaseSeen { state, .. }) in versions.iter().enumerate() {
        let stays = |holder: &Holder| all.contains_key(holder.claim.id.as_str());
        period += usize::from(!state.holders.iter().any(stays));
        for holder in &state.holders {
            let tenure = Tenure {
                holder,
                granted,
                period,
            };
            all.entry(holder.claim.id.as_str()).or_insert(tenure);
        }
    }
    let missing = |claim| format!("no version shows the grant of claim {claim}");
    claims
        .map(|claim| all.get(claim).copied().ok_or_else(|| missing(claim)))
        .collect()
}

/// Checks the tokens of all pairs of grants against the order of the versions: they rise from
/// period to period and in each slot, and the holders of a shared period have the same one.
pub fn token_order(grants: &[Grant], versions: &[LeaseSeen]) -> Result<(), String> {
    let tenures = tenures(grants.iter().map(|grant| grant.claim.as_str()), versions)?;
    for (one, first) in grants.iter().zip(&tenures) {
        for (other, second) in grants.iter().zip(&tenures) {
            if second.supersedes(first) && other.token <= one.token {
                return Err(format!("no higher token: {one:?} and then {other:?}"));
            }
            if one.mode == Mode::Shared && first.period == second.period && one.token != other.token
            {
                return Err(format!("two tokens in a period: {one:?} and {other:?}"));
            }
        }
    }
    Ok(())
}

/// Checks that the resource accepted no write of a holder after one of its successor. `accepted`
/// has the claim of each write, in order. Tokens play no part, since the resource sorts by them.
pub fn no_stale_writes(accepted: &[&str], versions: &[LeaseSeen]) -> Result<(), String> {
    let runs = accepted.chunk_by(|one, other| one == other);
    let writes = tenures(runs.map(|run| run[0]), versions)?;
    for (index, write) in writes.iter().enumerate() {
        if let Some(newer) = writes[..index].iter().find(|newer| newer.supersedes(write)) {
            let (stale, newer) = (write.holder, newer.holder);
            return Err(format!("{stale:?} wrote after its successor {newer:?}"));
        }
    }
    Ok(())
}

/// Checks that the resource rejected no write while one of these grants was valid. Like
/// [`exclusion`], this needs clocks within their limit.
pub fn no_valid_holder_rejected(grants: &[Grant], events: &[Event]) -> Result<(), String> {
    let is_wrong = |event: &&Event| match event {
        Event::Wrote {
            claim,
            accepted: false,
            at,
            ..
        } => grants
            .iter()
            // In virtual time, a client stops at the instant of its last write.
            .any(|grant| grant.claim == *claim && *at <= grant.until),
        _ => false,
    };
    let wrong: Vec<_> = events.iter().filter(is_wrong).collect();
    wrong.first().map_or(Ok(()), |first| {
        let count = wrong.len();
        Err(format!(
            "{count} writes of valid holders were rejected: {first:?}"
        ))
    })
}

/// Checks that the version with a grant's token shows its claim as a holder. The token of a shared
/// period is no version.
pub fn shown(grants: &[Grant], versions: &[LeaseSeen]) -> Result<(), String> {
    for grant in grants.iter().filter(|grant| grant.mode != Mode::Shared) {
        let version = versions.iter().find(|seen| seen.token == grant.token);
        if !version.is_some_and(|seen| seen.state.holds(&grant.claim)) {
            return Err(format!(
                "the version of its token does not show it: {grant:?}, {version:?}"
            ));
        }
    }
    Ok(())
}

/// Checks consecutive versions of a lock: the holders may hold it together; claims are granted in
/// the order of their arrival, except for those that are passed over, which only a vacant lock
/// allows; a removed claim never returns; and all waiters are notified of a vacant lock.
pub fn versions(versions: &[LeaseSeen]) -> Result<(), String> {
    let mut arrivals: HashMap<&str, usize> = HashMap::new();
    let mut gone: HashSet<&str> = HashSet::new();
    let first = LeaseSeen {
        token: 0,
        state: LockState::default(),
    };
    for (before, after) in std::iter::once(&first).chain(versions).zip(versions) {
        let wrong = |what: &str| Err(format!("{what}: {before:#?} and then {after:#?}"));
        let (old, new) = (&before.state, &after.state);
        if !together(new.holders.iter().map(|holder| holder.claim.mode)) {
            return wrong("they cannot hold it together");
        }
        if !slots_are_apart(new) {
            return wrong("each permit must have a slot of its own");
        }
        let passed =
            |claim: &Claim| new.is_passed_over(&claim.id) && !old.is_passed_over(&claim.id);
        if new.waiters.iter().any(passed) && !old.is_vacant() {
            return wrong("a waiter was passed over before its turn");
        }
        if new.foreign.is_some() && !new.holders.is_empty() {
            return wrong("a foreign holder and others hold it together");
        }
        let present: HashSet<&str> = claims(new).map(|claim| claim.id.as_str()).collect();
        gone.extend(
            claims(old)
                .map(|claim| claim.id.as_str())
                .filter(|id| !present.contains(id)),
        );
        if let Some(id) = present.iter().find(|id| gone.contains(*id)) {
            return wrong(&format!("claim {id} has returned"));
        }
        for claim in claims(new) {
            let next = arrivals.len();
            arrivals.entry(&claim.id).or_insert(next);
        }
        let order: Vec<usize> = new
            .waiters
            .iter()
            .map(|claim| arrivals[claim.id.as_str()])
            .collect();
        if !order.is_sorted() {
            return wrong("the order of the queue has changed");
        }
        let granted = new
            .holders
            .iter()
            .filter(|holder| !old.holds(&holder.claim.id));
        let first = new
            .waiters
            .iter()
            .find(|claim| !new.is_passed_over(&claim.id));
        let arrival = |claim: &Claim| arrivals[claim.id.as_str()];
        for holder in granted {
            if first.is_some_and(|first| arrival(first) < arrival(&holder.claim)) {
                return wrong("an earlier claim still waits");
            }
        }
        // A foreign client notifies nobody.
        if old.foreign.is_none() && new.is_vacant() && new.granted.as_deref() != Some(MANY) {
            return wrong("the first waiter could hold it, and is not notified");
        }
    }
    Ok(())
}

fn slots_are_apart(state: &LockState) -> bool {
    let mut used = HashSet::new();
    state.holders.iter().all(|Holder { claim, slots, .. }| {
        let complete = match claim.mode {
            Mode::Permits { take, of } => {
                slots.len() == take as usize && slots.iter().all(|slot| *slot < of)
            }
            Mode::Exclusive | Mode::Shared => true,
        };
        complete && slots.iter().all(|slot| used.insert(slot))
    })
}

/// Checks that the tokens of accepted writes never fall. This tests the resource, not the lock: see
/// [`no_stale_writes`] for that.
pub fn fenced(accepted: &[u64]) -> Result<(), String> {
    match accepted.windows(2).find(|pair| pair[1] < pair[0]) {
        Some(pair) => Err(format!(
            "a write with token {} was accepted after one with {}",
            pair[1], pair[0]
        )),
        None => Ok(()),
    }
}

fn claims(state: &LockState) -> impl Iterator<Item = &Claim> {
    state
        .holders
        .iter()
        .map(|holder| &holder.claim)
        .chain(state.waiters.iter())
}

/// Returns whether these modes may hold the lock together. It deliberately does not use the lock's
/// own code.
fn together(modes: impl Iterator<Item = Mode>) -> bool {
    let modes: Vec<Mode> = modes.collect();
    match modes.first() {
        None => true,
        Some(Mode::Exclusive) => modes.len() == 1,
        Some(Mode::Shared) => {
            modes.iter().all(|mode| *mode == Mode::Shared) && modes.len() <= MAX_HOLDERS
        }
        Some(Mode::Permits { of, .. }) => {
            let taken = modes.iter().map(|mode| match mode {
                Mode::Permits { take, of: same } if same == of => Some(u64::from(*take)),
                _ => None,
            });
            taken
                .sum::<Option<u64>>()
                .is_some_and(|taken| taken <= u64::from(*of))
        }
    }
}
