//! A client that records whether the API server answers.

use http::{Method, Request, StatusCode};
use kube::{Client, client::Body};
use tower::service_fn;

use crate::store::Contact;

/// Returns a client that tells `contact` how each request ends.
pub(super) fn recording(client: Client, contact: Contact) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = service_fn(move |request: Request<Body>| {
        let (client, contact) = (client.clone(), contact.clone());
        async move {
            let read = (request.method() == Method::GET).then(|| contact.begin_read());
            let result = client.send(request).await;
            if result.iter().any(|response| is_served(response.status())) {
                contact.answered();
            } else if let Some(read) = read {
                read.failed();
            }
            result
        }
    });
    Client::new(service, namespace)
}

fn is_served(status: StatusCode) -> bool {
    !status.is_server_error() && status != StatusCode::TOO_MANY_REQUESTS
}
