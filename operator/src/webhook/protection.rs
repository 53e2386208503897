//! The reviews of protected workloads and their pods. Each admits its object, changed or not.

use std::{sync::Arc, time::Duration};

use axum::{Router, body::Body, extract::State, response::IntoResponse, routing::post};
use base64::{Engine, engine::general_purpose::STANDARD};
use http::StatusCode;
use jiff::Timestamp;
use kube::Client;
use quorate_protection::OPERATOR_VERSION;
use quorate_resolve::workload::is_name;
use quorate_telemetry::Category;
use serde_json::{Value, json};
use tokio::{
    sync::Semaphore,
    time::{sleep, timeout},
};

use super::{MAX_WAITING_BYTES, read_body, respond, review, shared_reads::SharedReads, throttling};
use crate::{
    Operator,
    protection::{
        admission::{Admission, CopyError},
        admit_status,
    },
};

/// The most reviews in progress. Each may hold its parsed request and the sources of a workload.
const REVIEWS: usize = 8;

/// A review gives up after this time, just before the API server does.
pub(super) const TIME_LIMIT: Duration = Duration::from_millis(4800);

/// How often a review looks whether the first lists of its namespace are complete.
const LIST_POLL: Duration = Duration::from_millis(50);

/// What a webhook of the chart is called for.
#[derive(Clone, Copy)]
enum Subject {
    Pod,
    Workload { is_labelled: bool },
    Status,
}

struct Reviewer {
    operator: Arc<Operator>,
    client: Client,
    shared_reads: SharedReads,
    waiting_bytes: Semaphore,
    turns: Semaphore,
}

/// `client` must be able to write without leadership.
pub fn routes(operator: Arc<Operator>, client: Client) -> Router {
    let route = |subject| post(async move |state, body| answer(subject, state, body).await);
    Router::new()
        .route("/protect-pod", route(Subject::Pod))
        .route(
            "/protect-workload",
            route(Subject::Workload { is_labelled: false }),
        )
        .route(
            "/protect-namespace",
            route(Subject::Workload { is_labelled: true }),
        )
        .route("/protect-status", route(Subject::Status))
        .with_state(Arc::new(Reviewer {
            operator,
            client: throttling::with_retries(client),
            shared_reads: SharedReads::default(),
            waiting_bytes: Semaphore::new(MAX_WAITING_BYTES),
            turns: Semaphore::new(REVIEWS),
        }))
}

async fn answer(
    subject: Subject,
    State(reviewer): State<Arc<Reviewer>>,
    body: Body,
) -> Result<impl IntoResponse, StatusCode> {
    let (body, _waiting) = read_body(body, &reviewer.waiting_bytes).await?;
    let client = match subject {
        Subject::Pod => reviewer.shared_reads.client(reviewer.client.clone()),
        _ => reviewer.client.clone(),
    };
    let reviewed = timeout(TIME_LIMIT, async {
        let _turn = reviewer.turns.acquire().await;
        let (request, uid) = review::parse(&body)?;
        let mut operations = Box::pin(reviewer.operations(&client, subject, &request)).await;
        operations.extend(tell_version(&request));
        let mut response = json!({"allowed": true});
        if !operations.is_empty() {
            response["patchType"] = "JSONPatch".into();
            response["patch"] = STANDARD.encode(Value::from(operations).to_string()).into();
        }
        Ok(respond(&review::answer(&uid, response)))
    });
    reviewed.await.unwrap_or_else(|_| {
        reviewer.operator.metrics.error(Category::Internal);
        tracing::warn!("a review took too long, so its pod uses the sources directly");
        Err(StatusCode::SERVICE_UNAVAILABLE)
    })
}

/// The answer to `kubectl quorate check`, to which the digest of an image says nothing.
fn tell_version(request: &Value) -> Option<Value> {
    let is_asked = request["dryRun"] == true
        && request["object"]["metadata"]["annotations"][OPERATOR_VERSION].is_string();
    is_asked.then(|| {
        let path = format!(
            "/metadata/annotations/{}",
            OPERATOR_VERSION.replace('/', "~1")
        );
        json!({"op": "add", "path": path, "value": env!("CARGO_PKG_VERSION")})
    })
}

impl Reviewer {
    async fn operations(&self, client: &Client, subject: Subject, request: &Value) -> Vec<Value> {
        let operator = &self.operator;
        let namespace = request["namespace"].as_str();
        let Some(namespace) = namespace.filter(|name| is_name(name) && operator.serves(name))
        else {
            return Vec::new();
        };
        // Without its configs, this replica would give new pods content that was rejected.
        let store = &operator.store;
        let needs_configs = matches!(subject, Subject::Pod | Subject::Workload { .. });
        while needs_configs
            && !(store.is_listed(namespace) && store.protections.label(namespace).is_some())
        {
            sleep(LIST_POLL).await;
        }
        let admission = Admission {
            client,
            store: &operator.store,
            namespace,
        };
        let object = &request["object"];
        match subject {
            Subject::Workload { is_labelled } => {
                Box::pin(admission.stamp([object, &request["oldObject"]], is_labelled)).await
            }
            Subject::Status => admit_status([object, &request["oldObject"]], Timestamp::now()),
            Subject::Pod if request["dryRun"] == true => Vec::new(),
            Subject::Pod => admission
                .lead_to_copies(object)
                .await
                .unwrap_or_else(|error| {
                    operator.metrics.error(match &error {
                        CopyError::Api(error) => error.into(),
                        CopyError::Taken(_) | CopyError::Missing(_) | CopyError::Unfit(_) => {
                            Category::Config
                        }
                    });
                    tracing::warn!(namespace, %error, "a pod uses its sources directly");
                    Vec::new()
                }),
        }
    }
}
