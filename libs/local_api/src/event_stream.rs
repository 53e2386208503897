//! `GET /v1/events`: server-sent events about changed configs and lost locks, and the answers of
//! subscribers.

use std::{convert::Infallible, sync::Arc, time::Duration};

use axum::{
    body::Body,
    extract::State,
    response::{IntoResponse, Response},
    routing::{delete, get, put},
};
use futures::stream;
use http::{HeaderMap, HeaderValue, StatusCode, header};
use schemars::JsonSchema;
use serde::Deserialize;
use tokio::{sync::watch, time::timeout};

use crate::{
    Api, Pod, Problem,
    backend::Backend,
    configs::require_config,
    events::{Event, Lagged},
    extract::{JsonBody, PathParams, QueryParams},
    long_requests::Kept,
    operation::Route,
    subscribers::{Refusal, Subscription, Verdict},
};

/// The media type of server-sent events.
const EVENT_STREAM: &str = "text/event-stream";
/// The longest time without a message, so that both sides notice a lost connection.
const HEARTBEAT: Duration = Duration::from_secs(15);
/// The header with the id of the last event that a subscriber received.
const LAST_EVENT_ID: &str = "last-event-id";
const SUBSCRIBER: &str = "/v1/configs/{name}/subscribers/{subscriber}";
/// The most characters of a subscriber's id, and of its refusal.
const MAX_TEXT: usize = 256;

/// A subscriber and its position in the events.
struct Subscriber {
    pod: Arc<dyn Pod>,
    changes: watch::Receiver<u64>,
    /// `None` at the start, and after events were missed.
    position: Option<u64>,
    lagged: bool,
    _guards: (Kept, Option<Subscription>),
}

/// The config whose revisions wait for this stream's answer.
#[derive(Deserialize, JsonSchema)]
pub struct Follow {
    /// With subscriber: the config whose revisions count as applied only after that has answered.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String")]
    config: Option<String>,
    /// With config: an id of your choice, which no other open stream has.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(with = "String", length(min = 1, max = MAX_TEXT))]
    subscriber: Option<String>,
}

/// What a subscriber made of a revision.
#[derive(Deserialize, JsonSchema)]
#[serde(deny_unknown_fields)]
pub struct Answer {
    /// The hash of the content that it has read.
    #[schemars(length(max = MAX_TEXT))]
    hash: String,
    /// Why it refuses the content; absent if it has taken it. The text appears in logs and in the
    /// pod's report, unless the pod has had files from a Secret. Keep other secrets out.
    #[schemars(length(max = MAX_TEXT))]
    refusal: Option<String>,
}

/// The routes of events.
pub fn routes<B: Backend>() -> [Route<B>; 3] {
    let summary = "Subscribe to server-sent events: config (now and at each change), lock-lost, \
                   and lagged after missed events";
    [
        Route::new(("get", "/v1/events"), "events", summary, get(events::<B>))
            .headers(&[LAST_EVENT_ID])
            .query::<Follow>()
            .returns_stream::<Event>(EVENT_STREAM, "The events; the schema is that of their data"),
        Route::new(
            ("put", SUBSCRIBER),
            "answerRevision",
            "Take or refuse the content of a config, as the subscriber of an open stream of events",
            put(answer::<B>),
        )
        .body::<Answer>(),
        Route::new(
            ("delete", SUBSCRIBER),
            "withdrawSubscriber",
            "Stop answering, so that the end of the stream does not count as a crash",
            delete(withdraw::<B>),
        ),
    ]
}

/// `GET /v1/events`
async fn events<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    QueryParams(follow): QueryParams<Follow>,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    let subscription = follow.join(&*api.pod)?;
    let events = api.pod.events();
    let last = headers
        .get(LAST_EVENT_ID)
        .and_then(|id| id.to_str().ok())
        .filter(|id| !id.is_empty());
    let position = last.map(|id| events.position(id));
    let subscriber = Subscriber {
        changes: events.subscribe(),
        lagged: position == Some(Err(Lagged)),
        position: position.and_then(Result::ok),
        pod: Arc::clone(&api.pod),
        _guards: (api.long_requests.keep(), subscription),
    };
    let texts = stream::unfold(subscriber, |mut subscriber| async move {
        let text = subscriber.next().await;
        Some((Ok::<_, Infallible>(text), subscriber))
    });
    let headers = [
        (header::CONTENT_TYPE, HeaderValue::from_static(EVENT_STREAM)),
        (header::CACHE_CONTROL, HeaderValue::from_static("no-store")),
    ];
    Ok((headers, Body::from_stream(texts)).into_response())
}

/// `PUT /v1/configs/{name}/subscribers/{subscriber}`
async fn answer<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((config, id)): PathParams<(String, String)>,
    JsonBody(Answer { hash, refusal }): JsonBody<Answer>,
) -> Result<StatusCode, Problem> {
    let is_long = |text: &String| text.chars().count() > MAX_TEXT;
    if is_long(&hash) || refusal.as_ref().is_some_and(is_long) {
        let detail = format!("hash and refusal must have at most {MAX_TEXT} characters");
        return Err(Problem::invalid(detail));
    }
    require_config(&*api.pod, &config)?;
    let one_line = |reason: String| reason.replace(char::is_control, " ");
    let refusal = refusal.map(|reason| Refusal::Said(one_line(reason)));
    let subscribers = api.pod.events().subscribers();
    let is_connected = subscribers.answer(&config, &id, Verdict { hash, refusal });
    done_if(is_connected, &config)
}

/// `DELETE /v1/configs/{name}/subscribers/{subscriber}`
async fn withdraw<B: Backend>(
    State(api): State<Arc<Api<B>>>,
    PathParams((config, id)): PathParams<(String, String)>,
) -> Result<StatusCode, Problem> {
    require_config(&*api.pod, &config)?;
    let subscribers = api.pod.events().subscribers();
    done_if(subscribers.withdraw(&config, &id), &config)
}

fn done_if(is_connected: bool, config: &str) -> Result<StatusCode, Problem> {
    if is_connected {
        return Ok(StatusCode::NO_CONTENT);
    }
    Err(Problem::not_found(format!(
        "config {config} has no such subscriber: keep GET /v1/events?config={config}&subscriber=ID \
         open meanwhile"
    )))
}

impl Follow {
    fn join(self, pod: &dyn Pod) -> Result<Option<Subscription>, Problem> {
        let (Some(config), Some(id)) = (self.config, self.subscriber) else {
            return Ok(None);
        };
        if !(1..=MAX_TEXT).contains(&id.chars().count()) {
            let detail = format!("subscriber must have 1 to {MAX_TEXT} characters");
            return Err(Problem::invalid(detail));
        }
        require_config(pod, &config)?;
        let joined = pod.events().subscribers().join(config, id);
        let detail = "another stream has this subscriber: choose a new id for each stream";
        let taken = || Problem::conflict("subscribed", "The id is in use", detail);
        joined.map(Some).ok_or_else(taken)
    }
}

impl Subscriber {
    /// Waits for the next message.
    async fn next(&mut self) -> String {
        loop {
            self.changes.borrow_and_update();
            let Some(position) = self.position else {
                return self.begin();
            };
            match self.pod.events().since(position) {
                Ok(events) if events.is_empty() => {
                    match timeout(HEARTBEAT, self.changes.changed()).await {
                        Ok(_) => {}
                        Err(_) => return ": heartbeat\n\n".to_owned(),
                    }
                }
                Ok(events) => {
                    let (mut text, mut position) = (String::new(), position);
                    for event in &events {
                        position += 1;
                        text += &message(event.name(), &self.pod.events().id(position), event);
                    }
                    self.position = Some(position);
                    return text;
                }
                Err(Lagged) => (self.position, self.lagged) = (None, true),
            }
        }
    }

    /// Returns the current state of every config, after a `lagged` event if events were missed.
    fn begin(&mut self) -> String {
        let (configs, position) = self.pod.events().snapshot();
        self.position = Some(position);
        let id = self.pod.events().id(position);
        let mut text = String::new();
        if std::mem::take(&mut self.lagged) {
            text += &format!("id: {id}\nevent: lagged\ndata: {{}}\n\n");
        }
        for event in &configs {
            text += &message(event.name(), &id, event);
        }
        // An empty stream starts with a comment, so that the subscriber knows that it is connected.
        if text.is_empty() {
            format!(": no events yet\nid: {id}\n\n")
        } else {
            text
        }
    }
}

fn message(name: &str, id: &str, event: &Event) -> String {
    // Strings and numbers always serialize, without line breaks.
    let data = serde_json::to_string(event).unwrap_or_default();
    format!("id: {id}\nevent: {name}\ndata: {data}\n\n")
}
