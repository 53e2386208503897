//! The gate `metrics`: reads the counters of the pods that have a revision and of those that lack
//! it, and compares their shares of failed requests.
//!
//! Guarantees that missing data is inconclusive, and never a failure.

mod judge;
mod page;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use http::{Request, header::ACCEPT};
use http_body_util::Full;
use parking_lot::Mutex;
use quorate_crds::{Gate, MetricsGate};
use tokio::time::Instant;

use self::{
    judge::{Count, Interval, Series, Verdict},
    page::{Page, Totals},
};
use super::{
    GateError, GateResult, Pods, Subject,
    call::{Caller, unexpected},
    pods::PODS_AT_ONCE,
};

/// The size limit for a page, which is never in memory as a whole.
const MAX_PAGE_BYTES: usize = 16 << 20;

/// The most pods of each group that are read.
const MAX_PODS: usize = 8;

/// The most counters of a gate, whatever names the pods come up with.
const MAX_SERIES: usize = 16;

/// The default of `tolerance`, in percentage points.
const TOLERANCE: f64 = 2.0;

/// What the checks of one bake time have read, by the name of their gate.
#[derive(Clone, Debug, Default)]
pub struct Readings(Arc<Mutex<BTreeMap<String, History>>>);

#[derive(Debug, Default)]
struct History {
    /// By pod: when a check first asked it, and its totals at the last one if it answered.
    pods: BTreeMap<String, (Instant, Option<Totals>)>,
    series: BTreeMap<String, Series>,
}

/// The totals of a pod, and whether it lacks the gate's counters of errors.
type Answer = Result<(Totals, bool), String>;

/// The answers of some pods, with their names.
type Answers<'p> = Vec<(&'p str, Answer)>;

pub async fn check(
    caller: &Caller,
    (gate, rules): (&Gate, &MetricsGate),
    pods: &Pods,
    readings: &Readings,
) -> GateResult {
    // Without a baseline, the status still says what the pods export.
    let (changed, baseline) = futures::join!(
        read_all(caller, rules, &pods.changed),
        read_all(caller, rules, &pods.baseline)
    );
    let mut all = readings.0.lock();
    let history = all.entry(gate.name.clone()).or_default();
    history.record([&changed, &baseline], pods.warm_up, Instant::now());
    history.result([&changed, &baseline], rules)
}

async fn read_all<'p>(caller: &Caller, rules: &MetricsGate, pods: &'p [Subject]) -> Answers<'p> {
    let mut answers = Vec::new();
    for some in pods[..pods.len().min(MAX_PODS)].chunks(PODS_AT_ONCE) {
        let reads: Vec<_> = some.iter().map(|pod| read(caller, rules, pod)).collect();
        let read = join_all(reads).await;
        answers.extend(some.iter().map(|pod| pod.name.as_str()).zip(read));
    }
    answers
}

async fn read(caller: &Caller, rules: &MetricsGate, pod: &Subject) -> Answer {
    let own = pod.endpoints.metrics.as_ref();
    let port = rules.port.or(own.map(|(_, port, _)| i32::from(*port)));
    let port = port.ok_or(
        "it declares no metrics: set metrics.port, or the annotations prometheus.io/scrape and \
         prometheus.io/port",
    )?;
    let scheme = rules.scheme.or(own.map(|(scheme, ..)| *scheme));
    let path = rules.path.as_ref().or(own.map(|(.., path)| path));
    let path = path.map_or("/metrics", String::as_str);
    let url = pod.url(scheme.unwrap_or_default(), port, path);
    let url = url.map_err(|_| "it has no IP address")?;
    let request = Request::get(&url).header(ACCEPT, "text/plain;version=0.0.4,*/*;q=0.1");
    let mut page = Page::new(rules);
    let (request, sink) = (request.body(Full::default()), |part: &[u8]| page.feed(part));
    match caller.stream(&url, request, (MAX_PAGE_BYTES, sink)).await {
        Ok(status) if status.is_success() => Ok(page.finish()),
        Ok(status) => Err(unexpected(&url, status).to_string()),
        Err(error) => Err(error.to_string()),
    }
}

impl History {
    /// Adds the interval since the last check.
    fn record(&mut self, [changed, baseline]: [&Answers<'_>; 2], warm_up: Duration, now: Instant) {
        let mut before = std::mem::take(&mut self.pods);
        let mut growth = |answers: &Answers<'_>, warm_up: Duration| {
            let mut sum = Totals::new();
            for (pod, answer) in answers {
                let (since, old) = before.remove(*pod).unwrap_or((now, None));
                let new = answer.as_ref().ok().map(|(totals, _)| totals);
                for (name, more) in old.zip(new).iter().flat_map(|(old, new)| grown(old, new)) {
                    let count = sum.entry(name.clone()).or_default();
                    *count = *count + more;
                }
                let kept = new.filter(|_| now - since >= warm_up).cloned();
                self.pods.insert((*pod).to_owned(), (since, kept));
            }
            sum
        };
        let (changed, baseline) = (growth(changed, warm_up), growth(baseline, Duration::ZERO));
        for (name, changed) in changed {
            let has_room = self.series.len() < MAX_SERIES || self.series.contains_key(&name);
            if let Some(&baseline) = baseline.get(&name).filter(|_| has_room) {
                let series = self.series.entry(name).or_default();
                series.push(Interval { changed, baseline });
            }
        }
    }

    fn result(&self, [changed, baseline]: [&Answers<'_>; 2], rules: &MetricsGate) -> GateResult {
        let tolerance = rules.tolerance.unwrap_or(TOLERANCE) / 100.0;
        let verdicts = self.series.iter();
        let verdicts = verdicts.map(|(name, of)| (of.verdict(tolerance), name, of.total()));
        let gravest = verdicts.max_by(|(a, _, of_a), (b, _, of_b)| {
            (a.cmp(b)).then(of_a.changed.requests.total_cmp(&of_b.changed.requests))
        });
        let read = || {
            changed
                .iter()
                .filter_map(|(_, answer)| answer.as_ref().ok())
        };
        let lacks_errors = read().all(|(_, lacks)| *lacks);
        let found = gravest.map(|(verdict, name, Interval { changed, baseline })| {
            let text = format!(
                "{name}: {:.0} of {:.0} requests failed with the revision, and {:.0} of {:.0} without it",
                changed.errors, changed.requests, baseline.errors, baseline.requests
            );
            (verdict, text)
        });
        let silence = |answers: &Answers<'_>| {
            let (pod, answer) = answers.first()?;
            let all_fail = answers.iter().all(|(_, answer)| answer.is_err());
            let problem = answer.as_ref().err().filter(|_| all_fail)?;
            Some(format!("pod {pod}: {problem}"))
        };
        let counter = read().find_map(|(totals, _)| totals.keys().next());
        let reason = match (
            found,
            silence(changed).or_else(|| silence(baseline)),
            counter,
        ) {
            (Some((Verdict::Worse, text)), ..) => return Err(GateError::Worse(text)),
            (_, Some(silence), _) => silence,
            _ if changed.is_empty() => "no ready pod has the revision".to_owned(),
            // A counter of errors often appears with the first one, but it may also be misspelt.
            (Some((Verdict::Sound, text)), ..) if lacks_errors => {
                format!("no series matches metrics.errors so far; {text}")
            }
            (Some((Verdict::Sound, text)), ..) => return Ok(Some(text)),
            (Some((Verdict::Suspect, text)), ..) => format!("the errors may be a burst; {text}"),
            (.., None) if rules.requests.is_some() => {
                "no series matches metrics.requests so far, or none has a label of the status"
                    .into()
            }
            (.., None) => "the pods have no usual counter of requests with a status so far: name \
                           one in metrics.requests"
                .into(),
            (.., Some(name)) if baseline.is_empty() => {
                format!("no ready pod lacks the revision, so {name} has no baseline")
            }
            (Some((Verdict::Open, text)), ..) => format!("too little traffic or time; {text}"),
            (None, _, Some(name)) => format!("{name} is found, and has yet to be compared"),
        };
        Err(GateError::Inconclusive(reason))
    }
}

/// By how much each counter of a pod has grown. One that has fallen was reset, and says nothing.
fn grown<'t>(old: &'t Totals, new: &'t Totals) -> impl Iterator<Item = (&'t String, Count)> {
    new.iter().filter_map(|(name, new)| {
        // A series appears with its first request.
        let old = old.get(name).copied().unwrap_or_default();
        let more = Count {
            requests: new.requests - old.requests,
            errors: new.errors - old.errors,
        };
        (more.requests >= 0.0 && more.errors >= 0.0).then_some((name, more))
    })
}
