//! Mailboxes for renewals, as small Leases. There is one for each slot, which its next holder uses
//! again, and the lock's Lease owns them. So their number is bounded, and nobody has to delete
//! them.

use std::{
    collections::HashMap,
    convert::Infallible,
    sync::atomic::{AtomicBool, Ordering},
    time::Duration,
};

use futures::{FutureExt, future::BoxFuture};
use k8s_openapi::{
    api::coordination::v1::Lease, apimachinery::pkg::apis::meta::v1::OwnerReference,
};
use kube::{
    Resource, ResourceExt,
    api::{ListParams, ObjectMeta},
};
use parking_lot::Mutex;
use quorate_client::{Cause, timed_patiently};
use quorate_crds::head::hex;
use quorate_crds::names;
use sha2::{Digest, Sha256};
use tokio::time::sleep;

use super::{MOST_PERMITS, Mailboxes, RenewalRequest};
use crate::{KubeNamespace, KubeRegister, KubeState, ObjectVersion, Session, Step, Versioned};

/// The mailboxes of one lock.
pub struct LeaseMailboxes {
    namespace: KubeNamespace,
    /// A hash of the lock's name, which itself may be too long for a label.
    key: String,
    session: Session,
    limit: Duration,
    /// The last write to each slot. It saves a read.
    written: Mutex<HashMap<u32, Versioned<Mailbox, ObjectVersion>>>,
    /// Whether the last list was forbidden. Holders with the same rights have no relay then.
    forbidden: AtomicBool,
}

impl LeaseMailboxes {
    /// Returns the mailboxes of this lock. Each call has the time limit `limit`.
    pub fn new(namespace: &KubeNamespace, lock: &str, session: &Session, limit: Duration) -> Self {
        Self {
            namespace: namespace.with_one_throttle(),
            key: hex(&Sha256::digest(lock)[..10]),
            session: session.clone(),
            limit,
            written: Mutex::default(),
            forbidden: AtomicBool::new(false),
        }
    }

    async fn write(&self, slot: u32, next: Mailbox) -> bool {
        if self.forbidden.load(Ordering::Relaxed) {
            return false;
        }
        let name = format!("quorate-renewal-{}-{slot}", self.key);
        let register =
            KubeRegister::new(&self.namespace, &name, self.limit).with_writer(&self.session);
        let known = self.written.lock().remove(&slot);
        // The caller ends the wait. Its write of the lock would cost a slow API server far more.
        let driver = self.session.driver(Duration::MAX);
        let written = driver.run(&register, known, |at| {
            if at.state == next {
                Step::Answer(())
            } else {
                Step::Write(next.clone(), ())
            }
        });
        match written.await {
            Ok(done) => {
                self.written.lock().insert(slot, done.at);
                true
            }
            Err(error) => {
                tracing::debug!("posting a renewal: {error}");
                false
            }
        }
    }

    async fn list(&self) -> Option<Vec<RenewalRequest>> {
        let selector = format!("{}={}", names::RENEWAL_OF, self.key);
        let params = ListParams::default().labels(&selector).limit(MOST_PERMITS);
        let listed = loop {
            match timed_patiently(self.limit, self.namespace.api::<Lease>().list(&params)).await {
                Err(cause) if may_pass(&cause) => sleep(self.limit / 10).await,
                listed => break listed,
            }
        };
        let status = listed.as_ref().err().and_then(Cause::status);
        let forbidden = status.is_some_and(|status| status.code == 403);
        if !self.forbidden.swap(forbidden, Ordering::Relaxed) && forbidden {
            tracing::warn!(
                namespace = self.namespace.name(),
                "the holders of a lock cannot combine their renewals: allow them to list Leases"
            );
        }
        let listed = listed.inspect_err(|error| tracing::debug!("listing renewals: {error}"));
        Some(listed.ok()?.iter().filter_map(request_in).collect())
    }
}

impl Mailboxes<ObjectVersion> for LeaseMailboxes {
    fn post(
        &self,
        lock: &ObjectVersion,
        slot: u32,
        request: RenewalRequest,
    ) -> BoxFuture<'_, bool> {
        let owner = lock.metadata().and_then(|lock| {
            Some(OwnerReference {
                api_version: Lease::api_version(&()).into_owned(),
                kind: Lease::kind(&()).into_owned(),
                name: lock.name.clone()?,
                uid: lock.uid.clone()?,
                ..OwnerReference::default()
            })
        });
        let key = self.key.clone();
        self.write(
            slot,
            Mailbox {
                request,
                key,
                owner,
            },
        )
        .boxed()
    }

    fn collect(&self) -> BoxFuture<'_, Option<Vec<RenewalRequest>>> {
        self.list().boxed()
    }
}

/// The state of one mailbox. Invalid content counts as none, and is overwritten.
#[derive(Clone, Default, PartialEq)]
struct Mailbox {
    request: RenewalRequest,
    key: String,
    owner: Option<OwnerReference>,
}

impl KubeState for Mailbox {
    type Object = Lease;
    type Error = Infallible;

    fn when_missing() -> Option<Self> {
        Some(Self::default())
    }

    fn from_object(lease: &Lease) -> Result<Self, Infallible> {
        let key = lease.labels().get(names::RENEWAL_OF);
        Ok(Self {
            request: request_in(lease).unwrap_or_default(),
            key: key.cloned().unwrap_or_default(),
            owner: lease.owner_references().first().cloned(),
        })
    }

    fn to_object(&self, mut metadata: ObjectMeta) -> Lease {
        // This type always serializes.
        let request = serde_json::to_string(&self.request).unwrap_or_default();
        let annotations = metadata.annotations.get_or_insert_default();
        annotations.insert(names::RENEWAL.to_owned(), request);
        let labels = metadata.labels.get_or_insert_default();
        labels.insert(names::RENEWAL_OF.to_owned(), self.key.clone());
        metadata.owner_references = self.owner.clone().map(|owner| vec![owner]);
        Lease {
            metadata,
            spec: None,
        }
    }
}

/// Returns whether the API server is away or overloaded. An unreadable response would come again.
fn may_pass(cause: &Cause) -> bool {
    cause.is_outage() || (cause.code().is_some() && !cause.is_rejection())
}

fn request_in(lease: &Lease) -> Option<RenewalRequest> {
    serde_json::from_str(lease.annotations().get(names::RENEWAL)?).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::{Arc, atomic::AtomicU16};

    use http::{Method, Request, Response};
    use kube::{Client, client::Body};
    use serde_json::json;

    const UNREADABLE: u16 = 203;

    /// Returns mailboxes whose lists get this status once, and succeed after that.
    fn mailboxes(code: Arc<AtomicU16>) -> LeaseMailboxes {
        let server = tower::service_fn(move |request: Request<Body>| {
            let (code, body) = if request.uri().path().ends_with("/leases") {
                let code = code.swap(200, Ordering::SeqCst);
                let items = if code == UNREADABLE {
                    json!(1)
                } else {
                    json!([])
                };
                (code, json!({"code": code, "metadata": {}, "items": items}))
            } else {
                let version = if request.method() == Method::GET {
                    "1"
                } else {
                    "2"
                };
                (200, json!({"metadata": {"resourceVersion": version}}))
            };
            let body = Body::from(body.to_string().into_bytes());
            async move { Response::builder().status(code).body(body) }
        });
        let namespace = KubeNamespace::default_of(Client::new(server, "default"));
        let session = Session::new("a").unwrap();
        LeaseMailboxes::new(&namespace, "l", &session, Duration::from_secs(1))
    }

    #[tokio::test(start_paused = true)]
    async fn a_list_outlasts_an_overload() {
        for (code, succeeds) in [(429, true), (503, true), (403, false), (UNREADABLE, false)] {
            let listed = mailboxes(Arc::new(code.into())).collect().await;
            assert_eq!(listed.is_some(), succeeds, "{code}");
        }
    }

    #[tokio::test(start_paused = true)]
    async fn nothing_is_posted_while_lists_are_forbidden() {
        let of_lists = Arc::new(AtomicU16::new(0));
        let mailboxes = mailboxes(Arc::clone(&of_lists));
        for (code, posts) in [(400, true), (403, false), (200, true)] {
            of_lists.store(code, Ordering::SeqCst);
            mailboxes.collect().await;
            let posted = mailboxes.post(&ObjectVersion::default(), 0, RenewalRequest::default());
            assert_eq!(posted.await, posts, "{code}");
        }
    }
}
