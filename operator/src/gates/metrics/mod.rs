//! The gate `metrics`: reads the counters of the pods that have a revision and of those that lack
//! it, and compares their shares of failed requests.
//!
//! Guarantees that missing data is inconclusive, and never a failure.

mod count;
mod history;
mod judge;
mod page;
mod redirect;
#[cfg(test)]
mod replay;
mod standstill;
#[cfg(test)]
mod tests;

use std::{collections::BTreeMap, sync::Arc};

use futures::future::join_all;
use http::{
    Request,
    header::{ACCEPT, HOST, LOCATION},
};
use http_body_util::Full;
use parking_lot::Mutex;
use quorate_crds::{Gate, MetricsGate};
use quorate_judge::observed::GateResult;
use tokio::time::Instant;

use self::{
    history::{Answer, Answers, History, Round},
    page::Page,
};
use super::{
    Pods, Subject,
    call::{Caller, without_parameters},
    pods::PODS_AT_ONCE,
};

/// The size limit for a page, which is never in memory as a whole.
const MAX_PAGE_BYTES: usize = 16 << 20;

/// The most pods of each group that are read.
const MAX_PODS: usize = 8;

/// The most redirects that are followed.
const MAX_REDIRECTS: usize = 3;

/// What the checks of one bake time, and of the observation period after it, have read, by the name
/// of their gate.
#[derive(Clone, Debug, Default)]
pub struct Readings(Arc<Mutex<BTreeMap<String, History>>>);

impl Readings {
    /// Whether the pods without the revision fail most of their requests; `None` until they have
    /// been read twice. Pods that have never served count only for a gate that `is_required`.
    #[must_use]
    pub fn is_baseline_down(&self, gate: &str, is_required: bool) -> Option<bool> {
        self.0.lock().get(gate)?.is_baseline_down(is_required)
    }

    /// Whether most of the last requests of the pods with the revision have succeeded.
    #[must_use]
    pub fn has_served(&self, gate: &str) -> bool {
        self.0.lock().get(gate).is_some_and(History::has_served)
    }

    /// Whether the pods with the revision refuse requests that the others serve, as with 403.
    #[must_use]
    pub fn has_refusals(&self, gate: &str) -> bool {
        self.0.lock().get(gate).is_some_and(History::has_refusals)
    }

    /// Whether a gate has found that the pods without the revision clearly fail more.
    #[must_use]
    pub fn is_better(&self, gate: &str) -> bool {
        let all = self.0.lock();
        all.get(gate).is_some_and(History::has_been_better)
    }
}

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
    let round = Round {
        changed: &changed,
        baseline: &baseline,
        warm_up: pods.warm_up,
        is_required: pods.is_required,
        has_own_past: pods.has_own_past,
        accepts_redirects: pods.accepts_redirects,
        now: Instant::now(),
    };
    history.record(&round);
    history.result(&round, rules)
}

/// Whether the metrics of a pod have a counter that these rules can use; `None` without an answer.
pub async fn has_counter(caller: &Caller, rules: &MetricsGate, pod: &Subject) -> Option<bool> {
    let (totals, _) = read(caller, rules, pod).await.ok()?;
    Some(!totals.is_empty())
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
    fetch(caller, rules, &url).await
}

/// Messages name only `url`, since a redirect is a part of the response.
async fn fetch(caller: &Caller, rules: &MetricsGate, url: &str) -> Answer {
    let (mut next, mut redirects) = (url.to_owned(), 0);
    loop {
        let request = Request::get(&next).header(ACCEPT, "text/plain;version=0.0.4,*/*;q=0.1");
        let mut page = Page::new(rules);
        let (request, sink) = (request.body(Full::default()), |part: &[u8]| page.feed(part));
        let response = caller.stream(url, request, (MAX_PAGE_BYTES, sink)).await;
        let response = response.map_err(|error| error.to_string())?;
        if response.status.is_success() {
            return Ok(page.finish());
        }
        let refusal = format!("{} answered {}", without_parameters(url), response.status);
        if !response.status.is_redirection() {
            return Err(refusal);
        }
        let location = response.headers.get(LOCATION);
        let location = location.and_then(|location| location.to_str().ok());
        next = location
            .filter(|_| redirects < MAX_REDIRECTS)
            .and_then(|location| redirect::within_server(&next, location, caller.headers.get(HOST)))
            .ok_or_else(|| {
                format!(
                    "{refusal}, and only {MAX_REDIRECTS} redirects to the same address and port \
                     are followed"
                )
            })?;
        redirects += 1;
    }
}
