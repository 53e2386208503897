//! Changes to a config against a simulated API server with conflicting writes and lost responses.

use std::{
    collections::VecDeque,
    convert::Infallible,
    sync::{Arc, Mutex},
};

use http::{Method, Request, Response};
use http_body_util::{BodyExt, Full};
use kube::client::Body;
use quorate_cli::{
    cluster::Cluster,
    commands::{rollout_control, watch::ConfigTarget},
    exit::{CliError, Exit},
    format::Style,
    options::{FollowArgs, Output},
    patch::{patch_config, set_annotation},
    printer::Printer,
};
use quorate_crds::DistributedConfig;
use serde_json::{Value, json};

/// The result of a PATCH.
#[derive(Clone, Copy)]
enum PatchOutcome {
    Success,
    /// Another client wrote before.
    Conflict,
    /// The patch is applied, but the response is lost.
    DoneWithoutResponse,
    /// The patch is applied, and the operator ends the rollout, but the response is lost.
    EndedWithoutResponse,
    /// The patch is not applied, and there is no response.
    NoResponse,
    /// The rollout ended before.
    CandidateGone,
    /// The config was deleted and created again before.
    Recreated,
    Forbidden,
}

/// A simulated API server: its config, the results of the next patches, and the patches so far.
struct ApiServer {
    config: Value,
    outcomes: VecDeque<PatchOutcome>,
    patches: Vec<Value>,
}

impl ApiServer {
    fn respond(&mut self, method: &Method, body: &[u8]) -> (u16, Value) {
        if method == Method::GET {
            return (200, self.config.clone());
        }
        let patch: Value = serde_json::from_slice(body).unwrap();
        self.patches.push(patch.clone());
        let error_response = |code: u16| {
            (
                code,
                json!({"kind": "Status", "status": "Failure", "message": "no", "code": code}),
            )
        };
        match self.outcomes.pop_front().unwrap_or(PatchOutcome::Conflict) {
            PatchOutcome::Success => {
                self.write(&patch);
                (200, self.config.clone())
            }
            PatchOutcome::DoneWithoutResponse => {
                self.write(&patch);
                error_response(504)
            }
            PatchOutcome::EndedWithoutResponse => {
                self.write(&patch);
                self.config["status"]["candidate"].take();
                error_response(504)
            }
            PatchOutcome::Conflict => {
                self.bump_version();
                error_response(409)
            }
            PatchOutcome::CandidateGone => {
                self.config["status"]["candidate"].take();
                self.bump_version();
                error_response(409)
            }
            PatchOutcome::Recreated => {
                self.bump_version();
                self.config["metadata"]["uid"] = "u2".into();
                error_response(409)
            }
            PatchOutcome::NoResponse => error_response(504),
            PatchOutcome::Forbidden => error_response(403),
        }
    }

    /// Applies a patch, which must have the preconditions.
    fn write(&mut self, patch: &Value) {
        for precondition in ["uid", "resourceVersion"] {
            assert_eq!(
                patch["metadata"][precondition],
                self.config["metadata"][precondition]
            );
        }
        self.config["metadata"]["annotations"] = patch["metadata"]["annotations"].clone();
        self.bump_version();
    }

    fn bump_version(&mut self) {
        let version: u64 = self.config["metadata"]["resourceVersion"]
            .as_str()
            .unwrap()
            .parse()
            .unwrap();
        self.config["metadata"]["resourceVersion"] = (version + 1).to_string().into();
    }
}

/// A server with a config whose rollout of revision 4 is in progress.
fn server(outcomes: &[PatchOutcome]) -> Arc<Mutex<ApiServer>> {
    let config = json!({
        "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig",
        "metadata": {"name": "web", "namespace": "shop", "uid": "u1", "resourceVersion": "1"},
        "spec": {"layers": [], "files": []},
        "status": {"phase": "Progressing", "candidate": {
            "revision": 4, "hash": "sha256:4444", "uid": "c4", "strategy": "Canary", "since": "2026-01-01T00:00:00Z",
            "total": 10, "accepted": 4, "rejected": 0, "message": "4 of 10 applied"
        }}
    });
    Arc::new(Mutex::new(ApiServer {
        config,
        outcomes: outcomes.iter().copied().collect(),
        patches: Vec::new(),
    }))
}

/// A client of the simulated server.
fn cluster(server: &Arc<Mutex<ApiServer>>) -> Cluster {
    let shared = Arc::clone(server);
    let service = tower::service_fn(move |request: Request<Body>| {
        let shared = Arc::clone(&shared);
        async move {
            let (parts, body) = request.into_parts();
            let body = body.collect().await.unwrap().to_bytes();
            let (code, response) = shared.lock().unwrap().respond(&parts.method, &body);
            Ok::<_, Infallible>(
                Response::builder()
                    .status(code)
                    .body(Full::from(response.to_string()))
                    .unwrap(),
            )
        }
    });
    Cluster {
        client: kube::Client::new(service, "shop"),
        namespace: "shop".into(),
        named: Vec::new(),
        has_pod_token: false,
    }
}

/// Pauses a config. Returns whether it was written, and the number of attempts.
async fn pause(outcomes: &[PatchOutcome]) -> (Result<bool, CliError>, usize) {
    let server = server(outcomes);
    let pause =
        |config: &DistributedConfig| Ok(set_annotation(config, "quorate.io/paused", Some("true")));
    let result = patch_config(&cluster(&server), "web", pause).await;
    let attempts = server.lock().unwrap().patches.len();
    (result.map(|(_, written)| written), attempts)
}

#[tokio::test]
async fn a_change_is_made_once_despite_conflicts() {
    assert_eq!(pause(&[PatchOutcome::Success]).await, (Ok(true), 1));
    assert_eq!(
        pause(&[
            PatchOutcome::Conflict,
            PatchOutcome::Conflict,
            PatchOutcome::Success
        ])
        .await,
        (Ok(true), 3)
    );
}

#[tokio::test]
async fn a_lost_response_is_settled_by_reading() {
    assert_eq!(
        pause(&[PatchOutcome::DoneWithoutResponse]).await,
        (Ok(true), 1)
    );
    assert_eq!(
        pause(&[PatchOutcome::NoResponse, PatchOutcome::Success]).await,
        (Ok(true), 2)
    );
}

#[tokio::test]
async fn an_action_with_a_lost_response_succeeds() {
    let abort = |outcomes: &'static [PatchOutcome]| async {
        let server = server(outcomes);
        let printer = Printer {
            output: Output::Json,
            style: Style::default(),
            ..Printer::default()
        };
        let target = ConfigTarget {
            cluster: &cluster(&server),
            printer,
            name: "web",
        };
        let result = rollout_control::abort(target, FollowArgs::default()).await;
        let attempts = server.lock().unwrap().patches.len();
        (result, attempts)
    };
    assert_eq!(
        abort(&[PatchOutcome::EndedWithoutResponse]).await,
        (Ok(Exit::Ok), 1)
    );
    assert_eq!(
        abort(&[PatchOutcome::NoResponse, PatchOutcome::Success]).await,
        (Ok(Exit::Ok), 2)
    );
    // The rollout ended by itself.
    let (gone, attempts) = abort(&[PatchOutcome::CandidateGone]).await;
    assert_eq!((gone.unwrap_err().exit, attempts), (Exit::NotFound, 1));
}

#[tokio::test]
async fn failed_changes_are_reported() {
    let failure =
        |outcomes: &'static [PatchOutcome]| async { pause(outcomes).await.0.unwrap_err() };
    assert!(
        failure(&[PatchOutcome::Recreated])
            .await
            .message
            .contains("was deleted and created again meanwhile")
    );
    let forbidden = failure(&[PatchOutcome::Forbidden]).await;
    assert_eq!(
        (forbidden.exit, forbidden.message.as_str()),
        (Exit::Error, "patch DistributedConfig shop/web: no (403)")
    );
    // Conflicts without end.
    assert!(
        failure(&[])
            .await
            .message
            .contains("changed by others all the time; nothing was changed")
    );
    assert!(
        failure(&[PatchOutcome::NoResponse; 20])
            .await
            .message
            .contains("whether the change was made is unknown")
    );
}
