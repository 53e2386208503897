//! Keeps a crowded counter small. A writer that finds many others is **anonymous**: its entry has
//! no name, and the object stores all such entries in one short string, `status.anonymousWriters`.
//! In memory they are among the others, and the state machine treats them alike.

use std::fmt::Write;

use jiff::Timestamp;
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use quorate_crds::{CounterWriter, DistributedCounterStatus, MAX_COUNTER_WRITERS};

use super::{CounterState, InvalidCounter, WriteInfo};
use crate::{Step, out_of_range::within};

/// A writer that finds this many named ones is anonymous.
pub const FEW_WRITERS: usize = 32;

/// The first entry is written as its difference from this one.
static ORIGIN: CounterWriter = CounterWriter {
    sequence: 0,
    before: 0,
    min: None,
    max: None,
    lamport: 0,
    awaited: true,
    at: Time(Timestamp::UNIX_EPOCH),
    by: String::new(),
};

impl CounterState {
    /// Registers a writer like [`CounterState::register`], but as an anonymous one in a crowd.
    #[must_use]
    pub fn join(&self, id: &str, info: &WriteInfo) -> Step<Self, bool> {
        let mut step = self.register(id, info);
        if let Step::Write(next, _) = &mut step {
            let writers = &mut next.status.writers;
            let named = writers.values().filter(|one| !one.by.is_empty()).count();
            if let Some(own) = writers.get_mut(id).filter(|_| named > FEW_WRITERS) {
                own.by.clear();
            }
        }
        step
    }
}

/// Returns the status as the object stores it.
pub(super) fn packed(status: &DistributedCounterStatus) -> DistributedCounterStatus {
    let fits = |id: &str| id.bytes().all(|byte| byte.is_ascii_alphanumeric());
    let (mut anonymous, named): (Vec<_>, Vec<_>) =
        (status.writers.iter()).partition(|(id, one)| one.by.is_empty() && fits(id));
    // In the order of their writes, neighbours differ least.
    anonymous.sort_by_key(|(_, writer)| writer.lamport);
    let (mut text, mut previous) = (String::new(), &ORIGIN);
    for (id, writer) in anonymous {
        append_entry(&mut text, id, writer, previous);
        previous = writer;
    }
    let named = named.into_iter().map(|(id, one)| (id.clone(), one.clone()));
    DistributedCounterStatus {
        writers: named.collect(),
        anonymous_writers: text,
        keys: status.keys.clone(),
        hlc: status.hlc.clone(),
        next: status.next.clone(),
        last_write: status.last_write.clone(),
        ..*status
    }
}

/// Returns a stored status with all writers in `writers`.
pub(super) fn unpacked(
    mut status: DistributedCounterStatus,
) -> Result<DistributedCounterStatus, InvalidCounter> {
    let text = std::mem::take(&mut status.anonymous_writers);
    let entries = text.split_ascii_whitespace();
    let count = entries.clone().count();
    within(
        "the number of anonymous writers",
        count,
        MAX_COUNTER_WRITERS,
    )?;
    let mut previous = ORIGIN.clone();
    for (index, text) in entries.enumerate() {
        let invalid = InvalidCounter::AnonymousWriter { number: index + 1 };
        let (id, writer) = parse(text, &previous).ok_or(invalid.clone())?;
        previous = writer.clone();
        if status.writers.insert(id.to_owned(), writer).is_some() {
            return Err(invalid);
        }
    }
    Ok(status)
}

/// Appends an entry in the form that [`DistributedCounterStatus::anonymous_writers`] describes.
fn append_entry(text: &mut String, id: &str, writer: &CounterWriter, previous: &CounterWriter) {
    if !text.is_empty() {
        text.push(' ');
    }
    // Writing to a string cannot fail.
    let _ = write!(
        text,
        "{id}:{}:{}:{}:{}",
        writer.sequence,
        writer.before.wrapping_sub(previous.before),
        writer.lamport.wrapping_sub(previous.lamport),
        writer.at.0.as_second() - previous.at.0.as_second()
    );
    let rest = |one: &CounterWriter| (one.awaited, one.min, one.max);
    if rest(writer) != rest(previous) {
        let turn = if writer.awaited { "awaited" } else { "late" };
        let [min, max] = [writer.min, writer.max].map(|one| one.map(|bound| bound.to_string()));
        let (min, max) = (min.unwrap_or_default(), max.unwrap_or_default());
        let _ = write!(text, ":{turn}:{min}:{max}");
    }
}

fn parse<'a>(text: &'a str, previous: &CounterWriter) -> Option<(&'a str, CounterWriter)> {
    let mut fields = text.split(':');
    let id = fields.next()?;
    let mut number = || fields.next()?.parse::<i64>().ok();
    let mut writer = CounterWriter {
        sequence: number()?,
        before: previous.before.wrapping_add(number()?),
        lamport: previous.lamport.wrapping_add(number()?),
        at: Time(Timestamp::from_second(previous.at.0.as_second().checked_add(number()?)?).ok()?),
        ..previous.clone()
    };
    if let Some(turn) = fields.next() {
        writer.awaited = match turn {
            "awaited" => true,
            "late" => false,
            _ => return None,
        };
        let mut bound = || match fields.next()? {
            "" => Some(None),
            text => text.parse().ok().map(Some),
        };
        (writer.min, writer.max) = (bound()?, bound()?);
    }
    fields.next().is_none().then_some((id, writer))
}
