//! Keeps out other users of the machine, and other sites in the user's browser (ADR 064).

use axum::{
    Router,
    extract::{Request, State},
    middleware::{Next, from_fn, from_fn_with_state},
    response::{IntoResponse, Response},
};
use http::{HeaderMap, StatusCode};
use sha2::{Digest, Sha256};

const HEADERS: [(&str, &str); 6] = [
    (
        "content-security-policy",
        "default-src 'none'; script-src 'self'; style-src 'self'; img-src 'self'; \
         connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'; \
         require-trusted-types-for 'script'; trusted-types 'none'",
    ),
    ("cache-control", "no-store"),
    ("cross-origin-opener-policy", "same-origin"),
    ("cross-origin-resource-policy", "same-origin"),
    ("referrer-policy", "no-referrer"),
    ("x-content-type-options", "nosniff"),
];

/// Holds a hash of the token, so that the time of a comparison tells nothing about the token.
#[derive(Clone, Copy, PartialEq, Eq)]
pub struct Guard([u8; 32]);

impl Guard {
    pub fn new(token: &str) -> Self {
        Self(Sha256::digest(token).into())
    }

    /// Joins routes that need no token with those that do.
    pub fn protect(self, public: Router, private: Router) -> Router {
        private
            .route_layer(from_fn_with_state(self, require_token))
            .merge(public)
            .layer(from_fn(require_own_origin))
    }
}

async fn require_token(State(guard): State<Guard>, request: Request, next: Next) -> Response {
    let token = text(request.headers(), "authorization").strip_prefix("Bearer ");
    if token.map(Guard::new) == Some(guard) {
        return next.run(request).await;
    }
    let message =
        "the token is missing or wrong: open the address that `kubectl quorate dashboard` printed";
    (StatusCode::UNAUTHORIZED, message).into_response()
}

async fn require_own_origin(request: Request, next: Next) -> Response {
    if is_own_origin(request.headers()) {
        return (HEADERS, next.run(request).await).into_response();
    }
    let message = "the dashboard answers only its own pages, at 127.0.0.1";
    (StatusCode::FORBIDDEN, HEADERS, message).into_response()
}

/// After DNS rebinding, `Host` is the attacker's name. Any port passes, for the sake of `ssh -L`.
fn is_own_origin(headers: &HeaderMap) -> bool {
    let host = text(headers, "host");
    let name = host.rsplit_once(':').map_or(host, |(name, _)| name);
    // Browsers try [::1] first for `localhost`, where another user may listen.
    name == "127.0.0.1"
        && headers
            .get("origin")
            .is_none_or(|origin| *origin == format!("http://{host}"))
}

fn text<'a>(headers: &'a HeaderMap, name: &str) -> &'a str {
    headers
        .get(name)
        .and_then(|value| value.to_str().ok())
        .unwrap_or_default()
}
