//! A cluster: one etcd behind two API servers. Scenarios read and write it without a network.

use std::{sync::Arc, time::Duration};

use http::Method;
use jiff::Timestamp;
use quorate_crds::head::Head;
use quorate_sim_api_server::{Kind, Object, Reply, Request, Server, Status, Store};
use quorate_sim_kernel::{EPOCH, now};
use quorate_testing::history::{Event, meta};
use serde::Deserialize;
use serde_json::Value;

use crate::{
    dice,
    trace::Write,
    world::{World, user},
};

pub const NAMESPACE: &str = "shop";

pub struct Cluster {
    pub store: Store,
    pub servers: [ApiServer; 2],
}

#[derive(Clone, Copy, Default)]
pub struct ApiServer {
    pub down_until: Duration,
    /// Until then, it refuses connections. Otherwise, a request to a server that is down fails in
    /// any way.
    pub refuses_until: Duration,
    /// Until then, the watch cache stays at the revision `cached`.
    pub lags_until: Duration,
    pub cached: u64,
}

impl Cluster {
    pub fn new() -> Self {
        Self {
            store: Store::new(dice::bits()),
            servers: Default::default(),
        }
    }

    /// Returns an object, or null.
    pub fn get(&self, kind: &str, name: &str) -> Arc<Value> {
        json(self.store.get(kind, &format!("{NAMESPACE}/{name}")))
    }
}

fn json(object: Option<&Arc<Object>>) -> Arc<Value> {
    object.map_or_default(|one| Arc::clone(&one.json))
}

/// Returns the time by the clocks of the API servers, which are right.
pub fn wall() -> Timestamp {
    Timestamp::from_second(EPOCH).unwrap() + now()
}

impl World {
    /// Lets a server of a cluster handle a request, and passes its write on to trace and watches.
    pub fn execute(
        &mut self,
        cluster: usize,
        server: usize,
        request: &Request,
    ) -> Result<Reply, Status> {
        let Cluster { store, servers } = &mut self.clusters[cluster];
        let (revision, server) = (store.revision(), servers[server]);
        let server = Server {
            now: wall(),
            cached: if now() < server.lags_until {
                server.cached
            } else {
                revision
            },
            page: self.faults.page,
        };
        let reply = server.handle(store, request)?;
        let Some(change) = store.since(revision).first().cloned() else {
            return Ok(reply);
        };
        let (kind, by, deleted) = (change.key.0, &request.user.name, change.after.is_none());
        let shown = change.after.clone().unwrap_or_else(|| change.tombstone());
        let verb = if deleted { "deletes" } else { "stores" };
        self.trace.log(format_args!(
            "{by} {verb} in {cluster} {}",
            shown.text(false)
        ));
        self.trace.count("writes");
        if cluster == 0 {
            self.trace.record(Event::Stored {
                object: json(Some(&shown)),
                deleted,
            });
        }
        let after = json(change.after.as_ref());
        let content = || Head::from_secret(&Deserialize::deserialize(&*after).ok()?).ok();
        self.trace.writes.push(Write {
            at: now(),
            cluster,
            by: by.clone(),
            method: request.method.clone(),
            kind,
            before: json(change.before.as_ref()),
            content: (kind == "Secret").then(content).flatten(),
            after,
        });
        self.feed_watches(cluster, kind);
        Ok(reply)
    }

    pub fn get(&self, kind: &str, name: &str) -> Arc<Value> {
        self.clusters[0].get(kind, name)
    }

    pub fn list(&self, kind: &str) -> Vec<Arc<Value>> {
        let objects = self.clusters[0].store.at(kind, u64::MAX);
        objects.values().map(|one| json(Some(one))).collect()
    }

    /// Returns the objects of a kind in the first cluster, for writing.
    pub fn api(&mut self, kind: &str) -> Api<'_> {
        self.api_in(0, kind)
    }

    pub fn api_in(&mut self, cluster: usize, kind: &str) -> Api<'_> {
        Api {
            world: self,
            cluster,
            kind: Kind::named(kind),
        }
    }
}

/// Writes of people and of Kubernetes' own controllers.
pub struct Api<'a> {
    world: &'a mut World,
    cluster: usize,
    kind: &'static Kind,
}

impl Api<'_> {
    /// Merges a patch into an object, or creates it. Returns its uid.
    pub fn apply(&mut self, name: &str, mut body: Value) -> String {
        body["metadata"]["name"] = name.into();
        match self.call(Method::PATCH, name, body.clone()) {
            Err(Status(404, ..)) => self.call(Method::POST, "", body).unwrap(),
            other => other.unwrap(),
        }
        let stored = self.world.clusters[self.cluster].get(&self.kind.name, name);
        meta(&stored, "uid").to_owned()
    }

    pub fn set_status(&mut self, name: &str, status: Value) {
        let body = Value::from_iter([("status", status)]);
        self.call(Method::PATCH, &format!("{name}/status"), body)
            .unwrap();
    }

    /// Returns whether the object existed, and no policy has kept it.
    pub fn delete(&mut self, name: &str) -> bool {
        self.call(Method::DELETE, name, Value::Null).is_ok()
    }

    fn call(&mut self, method: Method, below: &str, body: Value) -> Result<(), Status> {
        let uri = format!("{}/{below}", self.kind.path(NAMESPACE));
        let request = Request {
            method,
            uri,
            body,
            metadata_only: false,
            user: user("admin"),
        };
        self.world.execute(self.cluster, 0, &request).map(drop)
    }
}
