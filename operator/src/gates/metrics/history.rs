//! Turns the readings of one gate into intervals, and these into its result. Pure.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};

use quorate_crds::MetricsGate;
use quorate_judge::observed::{GateError, GateResult};
use tokio::time::Instant;

use super::{
    count::{Count, Interval},
    judge::{BURST, ENOUGH_REQUESTS, Series, Verdict},
    page::Totals,
    standstill::Standstill,
};

/// The most counters of a gate, whatever names the pods come up with.
const MAX_SERIES: usize = 16;

/// The default of `tolerance`, in percentage points.
const TOLERANCE: f64 = 2.0;

/// The seconds that stand for the age of a counter. They are so many that no rule finds a drop in
/// the rate of requests, and only the shares of errors are compared.
const UNKNOWN_UPTIME: f64 = 1e9;

/// The totals of a pod, and whether it lacks the gate's counters of errors.
pub type Answer = Result<(Totals, bool), String>;

/// The answers of some pods, with their names.
pub type Answers<'p> = Vec<(&'p str, Answer)>;

/// What one check has read.
pub struct Round<'a> {
    /// The answers of the pods that have the revision.
    pub changed: &'a Answers<'a>,
    /// Those of the others.
    pub baseline: &'a Answers<'a>,
    /// How long the errors of a pod that has the revision do not count.
    pub warm_up: Duration,
    /// Whether failing requests hold the revision even if the others have never served.
    pub is_required: bool,
    /// Whether the pods that have the revision have run without it.
    pub has_own_past: bool,
    /// Whether a redirect counts as a successful answer.
    pub accepts_redirects: bool,
    /// The time of the check.
    pub now: Instant,
}

impl Round<'_> {
    /// The totals of an answer, as this gate counts them.
    fn totals(&self, answer: &Answer) -> Option<Totals> {
        let mut totals = answer.as_ref().ok()?.0.clone();
        if self.accepts_redirects {
            for count in totals.values_mut() {
                count.redirects = 0.0;
            }
        }
        Some(totals)
    }
}

/// What the checks of one gate have read.
#[derive(Debug, Default)]
pub struct History {
    pods: BTreeMap<String, Reading>,
    counters: BTreeMap<String, Counter>,
    has_been_better: bool,
    standstill: Standstill,
}

/// What the last check has read of a pod.
#[derive(Debug)]
struct Reading {
    first_asked: Instant,
    at: Instant,
    totals: Option<Totals>,
    /// Whether the pod lacked the revision.
    is_baseline: bool,
}

#[derive(Debug, Default)]
struct Counter {
    series: Series,
    /// The same with the groups exchanged, and without a warm-up, in which successes are real too.
    reversed: Series,
}

/// By how much the counters of a group have grown since the last check.
#[derive(Default)]
struct Growth {
    all: Totals,
    /// The part of the pods that had warmed up.
    warm: Totals,
}

impl History {
    /// Adds the interval since the last check.
    pub fn record(&mut self, round: &Round<'_>) {
        if round.has_own_past && self.pods.is_empty() {
            let answers = round.changed.iter();
            self.remember_past(answers.filter_map(|(_, answer)| round.totals(answer)));
        }
        let mut before = std::mem::take(&mut self.pods);
        // A fast rolling update may end the old pods before their second reading.
        if round.baseline.is_empty() && !self.has_memory() {
            let old_pods = before.values().filter(|reading| reading.is_baseline);
            self.remember_past(old_pods.filter_map(|reading| reading.totals.clone()));
        }
        let changed = self.grow(&mut before, round.changed, round);
        let baseline = self.grow(&mut before, round.baseline, round).all;
        let requests = |totals: &Totals| totals.values().map(|count| count.requests).sum();
        self.standstill.record(
            round
                .changed
                .iter()
                .any(|(_, answer)| answer.is_ok())
                .then(|| requests(&changed.all)),
            (!round.baseline.is_empty()).then(|| requests(&baseline)),
            round.now,
        );
        let names: BTreeSet<_> = changed.all.keys().chain(baseline.keys()).collect();
        for name in names {
            if self.counters.len() >= MAX_SERIES && !self.counters.contains_key(name) {
                continue;
            }
            let count = |totals: &Totals| totals.get(name).copied().unwrap_or_default();
            let Counter { series, reversed } = self.counters.entry(name.clone()).or_default();
            for (totals, _) in round
                .baseline
                .iter()
                .filter_map(|(_, answer)| answer.as_ref().ok())
            {
                series.note_lifetime(count(totals));
            }
            if round.baseline.is_empty() {
                if changed.warm.contains_key(name) {
                    series.push_alone(count(&changed.warm));
                }
            } else if !baseline.is_empty() {
                series.push(Interval {
                    changed: count(&changed.warm),
                    baseline: count(&baseline),
                });
                if !changed.all.contains_key(name) {
                    continue;
                }
                reversed.push(Interval {
                    changed: count(&baseline),
                    baseline: count(&changed.all),
                });
                // Other failures in place of the errors are no improvement.
                self.has_been_better |= reversed.is_clearly_worse()
                    && reversed.last().seen(Count::with_refusals).excess() > 0.0;
            }
        }
    }

    /// Whether any counter has a baseline.
    fn has_memory(&self) -> bool {
        (self.counters.values()).any(|counter| counter.series.total().baseline.seconds > 0.0)
    }

    /// Takes all that pods have served without the revision for the baseline, as for the only pod
    /// of a workload.
    fn remember_past(&mut self, totals: impl Iterator<Item = Totals>) {
        for (name, total) in totals.flatten().take(MAX_SERIES) {
            let series = &mut self.counters.entry(name).or_default().series;
            series.note_lifetime(total);
            series.push(Interval {
                changed: Count::default(),
                baseline: Count {
                    seconds: UNKNOWN_UPTIME,
                    ..total
                },
            });
        }
    }

    fn grow(
        &mut self,
        before: &mut BTreeMap<String, Reading>,
        answers: &Answers<'_>,
        round: &Round<'_>,
    ) -> Growth {
        let mut growth = Growth::default();
        for (pod, answer) in answers {
            let old = before.remove(*pod);
            let new = Reading {
                first_asked: old.as_ref().map_or(round.now, |old| old.first_asked),
                at: round.now,
                totals: round.totals(answer),
                is_baseline: round.baseline.iter().any(|(other, _)| other == pod),
            };
            if let Some(old) = &old {
                let is_warm = old.at - old.first_asked >= round.warm_up;
                for (name, more) in new.since(old) {
                    let warm = is_warm.then_some(&mut growth.warm);
                    for sum in warm.into_iter().chain([&mut growth.all]) {
                        let count = sum.entry(name.clone()).or_default();
                        *count = *count + more;
                    }
                }
            }
            self.pods.insert((*pod).to_owned(), new);
        }
        growth
    }

    /// Whether the others have clearly failed more than the pods that have the revision.
    pub const fn has_been_better(&self) -> bool {
        self.has_been_better
    }

    /// Whether the others have served, and now fail most of their requests.
    fn has_lost_its_baseline(&self) -> bool {
        (self.counters.values()).any(|counter| counter.series.has_lost_its_baseline())
    }

    /// Whether the others fail most of their requests; `None` until they have been read twice.
    pub fn is_baseline_down(&self, is_required: bool) -> Option<bool> {
        let all = || self.counters.values().map(|counter| &counter.series);
        let is_down =
            self.has_lost_its_baseline() || (is_required && all().any(Series::is_baseline_down));
        all()
            .any(|series| series.total().baseline.seconds > 0.0)
            .then_some(is_down)
    }

    /// Whether most of the last requests of the pods with the revision have succeeded.
    pub fn has_served(&self) -> bool {
        let all = || self.counters.values();
        all().any(|counter| counter.series.has_served()) && !all().any(Counter::is_down)
    }

    /// Whether the pods with the revision refuse requests that the others serve, and no counter
    /// shows more errors of the server.
    pub fn has_refusals(&self) -> bool {
        let all = || self.counters.values().map(|counter| &counter.series);
        all().any(Series::has_refusals) && !all().any(Series::has_more_server_errors)
    }

    /// The gravest verdict of a counter, with its numbers.
    fn gravest(&self, rules: &MetricsGate) -> Option<(Verdict, String)> {
        let tolerance = rules.tolerance.unwrap_or(TOLERANCE) / 100.0;
        let all = self.counters.iter();
        let all =
            all.map(|(name, Counter { series, .. })| (series.verdict(tolerance), name, series));
        let compared = all.filter(|(.., series)| series.total().changed.seconds > 0.0);
        let requests = |series: &Series| series.total().changed.requests;
        let (verdict, name, series) = compared.max_by(|(a, _, series_a), (b, _, series_b)| {
            (a.cmp(b)).then(requests(series_a).total_cmp(&requests(series_b)))
        })?;
        let Interval { changed, baseline } = series.total();
        let (what, with, without) = if series.has_collapsed(tolerance) {
            let successes = |count: Count| count.strictly().successes();
            ("succeeded", successes(changed), successes(baseline))
        } else {
            ("failed", changed.errors, baseline.errors)
        };
        let text = format!(
            "{name}: {with:.0} of {:.0} requests {what} with the change, and {without:.0} of {:.0} without it",
            changed.requests, baseline.requests
        );
        Some((verdict, text))
    }

    /// What all checks say, of which this is the last.
    pub fn result(&self, round: &Round<'_>, rules: &MetricsGate) -> GateResult {
        let Round {
            changed, baseline, ..
        } = *round;
        let read = || {
            changed
                .iter()
                .filter_map(|(_, answer)| answer.as_ref().ok())
        };
        let lacks_errors = read().all(|(_, lacks)| *lacks);
        let silence = silence(changed).or_else(|| silence(baseline));
        let counter = read().find_map(|(totals, _)| totals.keys().next());
        let has_memory = self.has_memory();
        let reason = match (self.gravest(rules), silence, counter) {
            (Some((Verdict::Worse, text)), ..) => return Err(GateError::Worse(text)),
            (Some((Verdict::Failing, text)), None, Some(_)) => {
                return Err(GateError::Failing(text));
            }
            (Some((Verdict::Suspect | Verdict::Failing, text)), ..) => {
                return Err(GateError::Suspect(text));
            }
            (_, Some(silence), _) => silence,
            _ if let Some(error) = self.standstill.error(round.now) => {
                return Err(error);
            }
            _ if changed.is_empty() => "no ready pod has the change".to_owned(),
            (Some((_, text)), ..) if has_memory && self.counters.values().any(Counter::is_down) => {
                if round.is_required || self.has_lost_its_baseline() {
                    return Err(if baseline.is_empty() {
                        GateError::Failing(text)
                    } else {
                        GateError::Shared(text)
                    });
                }
                format!("most requests fail with and without the change; {text}")
            }
            // A counter of errors often appears with the first one, but it may also be misspelt.
            (Some((Verdict::Sound, text)), ..) if lacks_errors => {
                format!("no series matches metrics.errors so far; {text}")
            }
            (Some((Verdict::Sound, text)), ..) => return Ok(Some(text)),
            (.., None) if rules.requests.is_some() => {
                "no series matches metrics.requests so far, or none has a label of the status"
                    .into()
            }
            (.., None) => "the pods have no usual counter of requests with a status so far: name \
                           one in metrics.requests"
                .into(),
            (.., Some(name)) if baseline.is_empty() && !has_memory => {
                format!("no ready pod lacks the change, so {name} has no baseline")
            }
            (Some((Verdict::Open, text)), ..) => format!(
                "too little traffic or time, since a comparison needs {ENOUGH_REQUESTS} requests \
                 with the change and as many without it, over {} checks; {text}",
                BURST + 1
            ),
            (None, _, Some(name)) => format!("{name} is found, and has yet to be compared"),
        };
        Err(GateError::Inconclusive(reason))
    }
}

impl Counter {
    /// Whether both groups fail so much that their likeness shows nothing.
    fn is_down(&self) -> bool {
        let Interval { changed, baseline } = self.series.last();
        changed.share() > 0.5 && baseline.share() > 0.5
    }
}

impl Reading {
    /// By how much each counter has grown.
    fn since<'r>(&'r self, earlier: &'r Self) -> impl Iterator<Item = (&'r String, Count)> {
        let seconds = (self.at - earlier.at).as_secs_f64();
        let both = self.totals.iter().zip(&earlier.totals);
        both.flat_map(move |(new, old)| {
            new.iter().filter_map(move |(name, new)| {
                // A series appears with its first request.
                let old = old.get(name).copied().unwrap_or_default();
                Some((name, new.since(old, seconds)?))
            })
        })
    }
}

/// Why a group says nothing, if none of its pods answers.
fn silence(answers: &Answers<'_>) -> Option<String> {
    let (pod, answer) = answers.first()?;
    let all_fail = answers.iter().all(|(_, answer)| answer.is_err());
    let problem = answer.as_ref().err().filter(|_| all_fail)?;
    Some(format!("pod {pod}: {problem}"))
}
