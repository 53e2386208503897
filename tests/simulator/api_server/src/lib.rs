//! A model of kube-apiserver and its etcd: a pure function from a request to a reply. It has no
//! clock and no faults. `tests/it` compares it with the real one.
//!
//! For tests only: a request that the model does not cover panics.
#![allow(
    missing_docs,
    clippy::expect_used,
    clippy::missing_panics_doc,
    clippy::must_use_candidate,
    clippy::panic,
    clippy::unwrap_used
)]

mod fixtures;
mod kinds;
mod policies;
mod read;
mod request;
mod schema;
mod selector;
mod store;
mod write;

use http::Method;
use jiff::Timestamp;
use serde_json::json;

use kinds::KINDS;
pub use kinds::Kind;
pub use read::Watch;
use request::Target;
pub use request::{Request, User};
pub use store::{Change, Object, Snapshot, Store};

/// The state of the server that takes a request.
#[derive(Clone, Copy, Debug)]
pub struct Server {
    pub now: Timestamp,
    /// The revision that its watch cache has reached.
    pub cached: u64,
    /// The most objects of a page, if the client accepts pages.
    pub page: usize,
}

pub enum Reply {
    Json(u16, String),
    Watch(Box<Watch>),
}

/// An error of the API: code, reason and message.
#[derive(Clone, Debug)]
pub struct Status(pub u16, pub &'static str, pub String);

impl Status {
    pub fn to_json(&self) -> String {
        let Self(code, reason, message) = self;
        json!({
            "kind": "Status", "apiVersion": "v1", "status": "Failure",
            "code": code, "reason": reason, "message": message,
        })
        .to_string()
    }

    fn not_found(name: &str) -> Self {
        Self(404, "NotFound", format!("{name:?} not found"))
    }

    fn invalid(why: &str) -> Self {
        Self(422, "Invalid", why.to_owned())
    }

    fn expired() -> Self {
        Self(410, "Expired", "too old resource version".to_owned())
    }
}

impl Server {
    pub fn handle(self, store: &mut Store, request: &Request) -> Result<Reply, Status> {
        if request.uri == "/version" {
            return Ok(Reply::Json(200, r#"{"gitVersion":"v1.37.0"}"#.to_owned()));
        }
        // There are no disruption budgets, so an eviction is a deletion.
        if let Some(pod) = request.uri.strip_suffix("/eviction") {
            let deletion = Request {
                method: Method::DELETE,
                uri: pod.to_owned(),
                body: request.body["deleteOptions"].clone(),
                ..request.clone()
            };
            return self.handle(store, &deletion);
        }
        let target = Target::of(request)?;
        if request.method == Method::GET {
            self.read(store, target)
        } else {
            self.write(store, &target, request)
        }
    }
}
