//! All operations on a counter whose bounds are tight, and change.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeSet, HashSet},
    rc::Rc,
    time::Duration,
};

use futures::future::join_all;
use quorate_coordination::{
    Counter, CounterError, CounterReply,
    counter::{CounterRefusal, IdempotencyKey, Operation},
};
use quorate_sim_kernel::now;
use quorate_testing::require;
use serde_json::{Value, json};

use super::{next_round, open};
use crate::{dice, link::Link, scenarios::stamps, trace::Write, world::World};

#[derive(Clone, Debug)]
struct Call {
    by: String,
    operation: Operation,
    key: Option<IdempotencyKey>,
    invoked: Duration,
    progress: Progress,
}

#[derive(Clone, Copy, Debug, PartialEq)]
enum Progress {
    Unknown,
    /// An error says that nothing was changed.
    Failed,
    Answered(Duration, Answer),
}

/// The value that an operation found, and the one that it left unless it was rejected.
type Answer = (i64, Option<i64>);
type Calls = RefCell<Vec<Call>>;

pub fn run(world: &mut World) {
    set_max(world);
    let calls = Rc::<Calls>::default();
    for number in 0..3 {
        // The call with a key that each caller is making outlives its process.
        let (calls, callers) = (Rc::clone(&calls), [Cell::new(None), Cell::new(None)]);
        world.supervise(&format!("client-{number}"), async move |link| {
            let counter = open(&link);
            let caller = |making| call(&counter, &link, &calls, making);
            join_all(callers.iter().map(caller)).await;
        });
    }
    for _ in 0..5 {
        world.run_for(dice::skewed(12.0));
        world.disturb(1);
        world.after(dice::up_to(3.0), set_max);
    }
    world.heal();
    let healed = now();
    world.settle("counter-progress", Duration::ZERO, |_| {
        let is_new = |call: &Call| call.invoked > healed && call.answer().is_some();
        require!(calls.borrow().iter().any(is_new), "no answer");
        Ok(())
    });
    let versions: Vec<_> = world.trace.of("DistributedCounter").collect();
    let result = is_linearizable(&calls.borrow(), &versions);
    world.trace.expect("counter-operations", result);
    world.trace.check(&[&[stamps::RISE]]);
}

fn value(counter: &Value) -> i64 {
    counter["status"]["value"].as_i64().unwrap_or(0)
}

fn set_max(world: &mut World) {
    let max = value(&world.get("DistributedCounter", "counter")).max(dice::pick(&[1, 2, 4]));
    let spec = json!({"spec": {"min": 0, "max": max}});
    world.api("DistributedCounter").apply("counter", spec);
}

async fn call(counter: &Counter, link: &Link, calls: &Calls, making: &Cell<Option<usize>>) {
    loop {
        next_round().await;
        if making.get().is_none() && dice::chance(0.2) {
            repeat_old_call(counter, link, calls).await;
        }
        let index = making.get().unwrap_or_else(|| {
            calls.borrow_mut().push(Call::random(link));
            calls.borrow().len() - 1
        });
        let call = calls.borrow()[index].clone();
        making.set(call.key.is_some().then_some(index));
        let progress = progress(&counter.perform(call.operation, call.key.clone()).await);
        let line = format!("{call:?}: {progress:?}");
        link.tell(move |world| world.trace.log(format_args!("{line}")));
        if let Progress::Answered(_, (_, None)) = progress {
            link.tell(|world| world.trace.count("rejections by counters"));
        }
        if call.key.is_none() || matches!(progress, Progress::Answered(..)) {
            calls.borrow_mut()[index].progress = progress;
            making.set(None);
        }
    }
}

/// Repeats a call of any process under its key, and expects the first result.
async fn repeat_old_call(counter: &Counter, link: &Link, calls: &Calls) {
    let is_done = |call: &&Call| call.key.is_some() && call.answer().is_some();
    let Some(first) = dice::any(calls.borrow().iter().filter(is_done)).cloned() else {
        return;
    };
    let result = counter.perform(first.operation, first.key.clone()).await;
    if let Progress::Answered(_, again) = progress(&result)
        && first.answer() != Some(again)
    {
        let wrong = format!("{again:?} for a repetition of {first:?}");
        link.tell(|world| world.trace.expect("counter-keys", Err(wrong)));
    }
}

fn progress(result: &Result<CounterReply, CounterError>) -> Progress {
    use CounterRefusal::{AboveMax, BelowMin, Mismatch, Overflow};
    match result {
        Ok(reply) => Progress::Answered(now(), (reply.before, Some(reply.after))),
        Err(CounterError::Refused {
            why:
                AboveMax { value, .. }
                | BelowMin { value, .. }
                | Mismatch { value, .. }
                | Overflow { value, .. },
            ..
        }) => Progress::Answered(now(), (*value, None)),
        Err(error) if error.is_unknown() => Progress::Unknown,
        Err(_) => Progress::Failed,
    }
}

impl Call {
    fn random(link: &Link) -> Self {
        let (expected, new) = (dice::pick(&[0, 1, 2]), dice::pick(&[-1, 0, 1, 2, 3]));
        let operation = match dice::below(8) {
            0 => Operation::Get,
            1..=3 => Operation::CompareAndSet { expected, new },
            _ => Operation::Add(dice::pick(&[-2, -1, 1, 1, 2, i64::MAX])),
        };
        let key = || IdempotencyKey::new(&dice::bits().to_string()).unwrap();
        Self {
            by: link.name().to_owned(),
            operation,
            key: (operation != Operation::Get && dice::chance(0.4)).then(key),
            invoked: now(),
            progress: Progress::Unknown,
        }
    }

    const fn answer(&self) -> Option<Answer> {
        match self.progress {
            Progress::Answered(_, answer) => Some(answer),
            Progress::Unknown | Progress::Failed => None,
        }
    }

    /// Returns the value that the documentation promises after this call; `None` for a rejection.
    fn effect(&self, value: i64, spec: &Value) -> Option<i64> {
        let wanted = match self.operation {
            Operation::Get => Some(value),
            Operation::Add(delta) => value.checked_add(delta),
            Operation::CompareAndSet { expected, new } => (value == expected).then_some(new),
        };
        let bounds = spec["min"].as_i64()?..=spec["max"].as_i64()?;
        wanted.filter(|wanted| bounds.contains(wanted))
    }
}

/// Searches for an order of the calls that explains their answers and all stored values, as Wing
/// and Gong do. A call with an unknown result may take effect in any later write of its process.
fn is_linearizable(calls: &[Call], versions: &[&Write]) -> Result<(), String> {
    let left = (0..calls.len()).filter(|index| calls[*index].progress != Progress::Failed);
    // Each point has the calls that are left, the next version, and the value.
    let mut points = vec![(left.collect::<BTreeSet<_>>(), 1, 0)];
    let (mut seen, mut reached) = (HashSet::new(), Duration::ZERO);
    while let Some(point) = points.pop() {
        if !seen.insert(point.clone()) {
            continue;
        }
        let (left, next, found) = point;
        let version = versions.get(next);
        let answers = left.iter().filter_map(|one| match calls[*one].progress {
            Progress::Answered(at, _) => Some(at),
            Progress::Unknown | Progress::Failed => None,
        });
        let Some(deadline) = answers.chain(version.map(|write| write.at)).min() else {
            return Ok(());
        };
        reached = reached.max(deadline);
        for index in left.iter().filter(|one| calls[**one].invoked <= deadline) {
            let call = &calls[*index];
            let after = call.effect(found, &versions[next - 1].after["spec"]);
            let fits = match call.answer() {
                Some(answer) => answer == (found, after),
                None => {
                    after.is_some_and(|after| after != found)
                        && version.is_some_and(|write| write.by == call.by)
                }
            };
            if fits {
                let mut left = left.clone();
                left.remove(index);
                points.push((left, next, after.unwrap_or(found)));
            }
        }
        if version.is_some_and(|write| write.at == deadline && value(&write.after) == found) {
            points.push((left, next + 1, found));
        }
    }
    Err(format!(
        "no order explains the write or answer at {reached:?}"
    ))
}
