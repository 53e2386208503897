//! Lists and watches a collection forever, with the events of kube's watcher. Unlike that, it holds
//! one object at a time, passes unreadable objects on, ends its watches at random times, and keeps
//! backing off while lists fail (ADR 043).

use std::time::Duration;

use futures::{StreamExt, stream, stream::BoxStream};
use kube::{
    Api, Resource,
    api::{ListParams, WatchParams},
    core::{Request, Status},
    runtime::watcher::{Error, Event},
};
use serde::Deserialize;
use serde_json::value::RawValue;
use tokio::time::{Instant, sleep, timeout};

use crate::{
    Backoff, Jitter, Raw, WATCH_SILENCE,
    error::is_disconnected,
    list::{Listed, Listing},
    random_seed, requested_delay,
    splitter::Splitter,
};

/// The limit of the first delay after an error.
const FIRST_DELAY: Duration = Duration::from_millis(200);
/// A watch that gets this old has worked. The API server ends none earlier.
const HEALTHY_AGE: Duration = Duration::from_secs(60);

/// Watches the objects that the selectors of `params` select. The stream never ends. After an
/// error, it waits for a growing time, up to `longest_delay`, on top of what the API server asks
/// for (`Retry-After`). Without a connection it waits briefly, and passes on one error in that
/// time.
pub fn watch<K: Resource + Clone + 'static>(
    api: Api<K>,
    params: ListParams,
    longest_delay: Duration,
) -> BoxStream<'static, Result<Event<Raw<K>>, Error>> {
    watch_more(api, params.clone(), params, longest_delay)
}

/// Does what [`watch`] does, but lists only the objects that `listed` selects. Changes of the
/// others are lost when it has to list again.
pub fn watch_more<K: Resource + Clone + 'static>(
    api: Api<K>,
    listed: ListParams,
    params: ListParams,
    longest_delay: Duration,
) -> BoxStream<'static, Result<Event<Raw<K>>, Error>> {
    let watcher = Watcher {
        api,
        listed,
        params,
        state: State::Unlisted,
        version: String::new(),
        jitter: Jitter::new(&random_seed()),
        backoff: Backoff::new(FIRST_DELAY, longest_delay, &random_seed()),
        longest_delay,
        outage_reported: None,
    };
    let events = stream::unfold((watcher, None), |(mut watcher, mut delay)| async move {
        loop {
            if let Some(delay) = delay.take() {
                sleep(delay).await;
            }
            let event = watcher.step().await.transpose();
            if let Some(Err(error)) = &event {
                let is_outage = is_disconnected(error);
                delay = Some(requested_delay(error) + watcher.backoff.after_error(is_outage));
                if !watcher.is_worth_reporting(is_outage) {
                    continue;
                }
            }
            if let Some(event) = event {
                return Some((event, (watcher, delay)));
            }
        }
    });
    events.boxed()
}

/// Returns whether a request with this URL starts a watch.
#[must_use]
pub fn is_watch(url: &http::Uri) -> bool {
    url.query()
        .is_some_and(|query| query.split('&').any(|pair| pair == "watch=true"))
}

enum State {
    Unlisted,
    Listing(Box<Listing>),
    Listed,
    Watching { events: Splitter, since: Instant },
}

struct Watcher<K> {
    api: Api<K>,
    listed: ListParams,
    params: ListParams,
    state: State,
    /// The version to resume from.
    version: String,
    jitter: Jitter,
    backoff: Backoff,
    longest_delay: Duration,
    /// When an error of the present outage was last passed on.
    outage_reported: Option<Instant>,
}

impl<K: Resource + Clone> Watcher<K> {
    /// An outage has several attempts a second. Their errors would flood the logs.
    fn is_worth_reporting(&mut self, is_outage: bool) -> bool {
        let is_recent = |at: Instant| at.elapsed() < self.longest_delay;
        if is_outage && self.outage_reported.is_some_and(is_recent) {
            return false;
        }
        self.outage_reported = is_outage.then(Instant::now);
        true
    }

    async fn step(&mut self) -> Result<Option<Event<Raw<K>>>, Error> {
        match &mut self.state {
            State::Unlisted => {
                self.state = State::Listing(Box::new(Listing::new(&self.api, &self.listed)));
                Ok(Some(Event::Init))
            }
            State::Listing(listing) => match listing.next().await {
                Ok(Listed::Object(object)) => Ok(Some(Event::InitApply(object))),
                Ok(Listed::End { version }) => {
                    (self.state, self.version) = (State::Listed, version);
                    self.outage_reported = None;
                    Ok(Some(Event::InitDone))
                }
                Err(error) => {
                    self.state = State::Unlisted;
                    Err(Error::InitialListFailed(error))
                }
            },
            State::Listed => {
                let events = self.start().await;
                let events = events.map_err(|error| Error::WatchStartFailed(self.failed(error)))?;
                self.outage_reported = None;
                self.state = State::Watching {
                    events,
                    since: Instant::now(),
                };
                Ok(None)
            }
            State::Watching { events, since } => {
                events.envelope.clear();
                let next = timeout(WATCH_SILENCE, events.next())
                    .await
                    .unwrap_or(Ok(None));
                // Only a watch that lasts shows that the trouble is over.
                let has_lasted = since.elapsed() > self.longest_delay.min(HEALTHY_AGE);
                if has_lasted {
                    self.backoff.reset();
                }
                if let Some(json) = next.transpose() {
                    let event = json.and_then(|json| self.event(&json));
                    return event.map_err(|error| Error::WatchFailed(self.failed(error)));
                }
                self.state = State::Listed;
                if !has_lasted {
                    sleep(self.backoff.next_delay()).await;
                }
                Ok(None)
            }
        }
    }

    async fn start(&mut self) -> kube::Result<Splitter> {
        let params = WatchParams {
            label_selector: self.params.label_selector.clone(),
            field_selector: self.params.field_selector.clone(),
            timeout: Some(self.jitter.watch_seconds()),
            ..WatchParams::default()
        };
        let collection = Request::new(self.api.resource_url());
        let request = if K::metadata_api() {
            collection.watch_metadata(&params, &self.version)
        } else {
            collection.watch(&params, &self.version)
        };
        let request = request.map_err(kube::Error::BuildRequest)?;
        Splitter::open(&self.api.clone().into_client(), request, 0).await
    }

    fn event(&mut self, json: &str) -> kube::Result<Option<Event<Raw<K>>>> {
        #[derive(Deserialize)]
        struct Line<'a> {
            r#type: &'a str,
            object: &'a RawValue,
        }
        let line: Line<'_> = serde_json::from_str(json).map_err(kube::Error::SerdeError)?;
        if line.r#type == "ERROR" {
            let status = serde_json::from_str::<Box<Status>>(line.object.get());
            return Err(status.map_or_else(kube::Error::SerdeError, kube::Error::Api));
        }
        let object = Raw::new(line.object.get()).map_err(kube::Error::SerdeError)?;
        if let Some(version) = &object.identity().resource_version {
            self.version.clone_from(version);
        }
        Ok(match line.r#type {
            "ADDED" | "MODIFIED" => Some(Event::Apply(object)),
            "DELETED" => Some(Event::Delete(object)),
            _ => None,
        })
    }

    /// Ends a watch. The next one resumes, unless that would meet the same error.
    fn failed(&mut self, error: kube::Error) -> kube::Error {
        self.state = match &error {
            kube::Error::Api(status) if status.code == 410 => State::Unlisted,
            kube::Error::SerdeError(_) | kube::Error::FromUtf8(_) => State::Unlisted,
            _ => State::Listed,
        };
        error
    }
}
