//! Carries requests, replies and watch events, and lets each of them meet a fault.

use std::{collections::BTreeMap, io, time::Duration};

use futures::channel::mpsc::{UnboundedSender, unbounded};
use http::{Method, header::DATE};
use http_body_util::StreamBody;
use hyper::body::Frame;
use jiff::fmt::rfc2822::DateTimePrinter;
use quorate_sim_api_server::{Reply, Status, Watch};
use quorate_sim_kernel::now;

use crate::{
    cluster::wall,
    dice,
    link::{Call, Chunk, Link},
    world::World,
};

const BOOKMARK_INTERVAL: Duration = Duration::from_secs(60);

#[derive(Default)]
pub struct Network {
    watches: BTreeMap<u64, OpenWatch>,
    opened: u64,
    /// Until when the packets between a process and a cluster are held up.
    pub partitions: BTreeMap<(String, usize), Duration>,
    /// Until when each lost node is away.
    pub lost_nodes: BTreeMap<String, Duration>,
    /// When the last request arrives that is on its way.
    pub drained_at: Duration,
}

pub struct OpenWatch {
    pub cluster: usize,
    pub server: usize,
    watch: Box<Watch>,
    to: Link,
    body: UnboundedSender<Chunk>,
    /// No event overtakes one before it.
    busy_until: Duration,
}

fn chunk(text: String) -> Frame<hyper::body::Bytes> {
    Frame::data(text.into())
}

impl World {
    fn latency(&self, link: &Link, cluster: usize) -> Duration {
        let partition = self
            .network
            .partitions
            .get(&(link.name().to_owned(), cluster));
        let held_up = partition.map_or(Duration::ZERO, |end| end.saturating_sub(now()));
        let held_up = held_up.max(self.control_plane.frozen_for());
        held_up + Duration::from_micros(300) + dice::up_to(self.faults.latency)
    }

    /// Decides whether a fault strikes, and records it if so.
    fn strikes(&mut self, fault: &'static str, probability: f64, victim: &Link) -> bool {
        let strikes = dice::chance(probability);
        if strikes {
            self.trace.note(fault, victim.name());
        }
        strikes
    }

    pub fn send(&mut self, call: Call) {
        self.trace.count("requests");
        let Some(mut call) = self.inject_targeted(call) else {
            return;
        };
        let mut delay = self.latency(&call.from, call.cluster);
        if self.strikes("fault: request lost", self.faults.lost_request, &call.from) {
            return self.fail(&mut call);
        }
        if self.strikes("fault: request late", self.faults.late_request, &call.from) {
            delay += dice::skewed(20.0);
            if dice::chance(0.5) {
                self.fail(&mut call);
            }
        }
        self.serve_after(delay, call);
    }

    pub fn serve_after(&mut self, delay: Duration, call: Call) {
        self.network.drained_at = self.network.drained_at.max(now() + delay);
        self.after(delay, |world| world.serve(call));
    }

    pub fn serve(&mut self, mut call: Call) {
        let (cluster, from) = (call.cluster, call.from.clone());
        let is_up = |server: &usize| self.clusters[cluster].servers[*server].down_until <= now();
        let Some(server) = dice::any((0..2).filter(is_up)) else {
            if self.clusters[cluster].servers[0].refuses_until > now() {
                drop(call);
                return from.process.wake();
            }
            return self.fail(&mut call);
        };
        if let Some(status) = self.refusal_by_quota(&call.request) {
            self.trace.note("refusals by a quota", &status.2);
            return self.answer(&mut call, status.0, status.to_json());
        }
        let reply = self.execute(cluster, server, &call.request);
        let (method, uri) = (&call.request.method, &call.request.uri);
        let code = reply.as_ref().map_or_else(|status| status.0, |_| 200);
        self.trace
            .log(format_args!("{from:?} {method} {cluster}{uri}: {code}"));
        if let Err(Status(400 | 403 | 422, _, why)) = &reply {
            self.trace.expect(
                "no-refusals",
                Err(format!("{from:?}: {method} {uri}: {why}")),
            );
        }
        if method != Method::GET
            && self.strikes("sieve: intermediate state", self.faults.crash, &from)
        {
            from.process.kill();
        }
        if self.strikes("fault: reply lost", self.faults.lost_reply, &from) {
            return self.fail(&mut call);
        }
        match reply {
            Err(status) => self.answer(&mut call, status.0, status.to_json()),
            Ok(Reply::Json(code, text)) => self.answer(&mut call, code, text),
            Ok(Reply::Watch(watch)) => {
                self.network.opened += 1;
                let (id, body) = (self.network.opened, self.respond(&mut call, 200));
                self.after(watch.timeout(), move |world| world.end_watch(id, None));
                self.after(BOOKMARK_INTERVAL, move |world| world.bookmark(id));
                let open = OpenWatch {
                    cluster,
                    server,
                    watch,
                    to: from,
                    body,
                    busy_until: now(),
                };
                self.network.watches.insert(id, open);
                self.feed(id);
            }
        }
    }

    /// Answers in a way that says nothing about the effect of the request.
    fn fail(&mut self, call: &mut Call) {
        if dice::chance(0.5) {
            let failure = dice::pick(&[(429, 1), (500, 0), (503, 0), (504, 0)]);
            return self.answer_failure(call, failure);
        }
        let (reply, process) = (call.reply.take(), call.from.process.clone());
        self.after(dice::skewed(20.0), move |_| {
            drop(reply);
            process.wake();
        });
    }

    pub fn answer_failure(&mut self, call: &mut Call, (code, retry_after): (u16, u16)) {
        let status = serde_json::json!({
            "status": "Failure", "code": code, "message": "a simulated fault",
            "details": {"retryAfterSeconds": retry_after},
        });
        self.answer(call, code, status.to_string());
    }

    fn answer(&mut self, call: &mut Call, code: u16, text: String) {
        let _ = self.respond(call, code).unbounded_send(Ok(chunk(text)));
    }

    /// Sends the head of a response, and returns its body.
    fn respond(&mut self, call: &mut Call, code: u16) -> UnboundedSender<Chunk> {
        let (body, chunks) = unbounded();
        let date = DateTimePrinter::new().timestamp_to_rfc9110_string(&wall());
        let response = http::Response::builder()
            .status(code)
            .header(DATE, date.unwrap());
        let response = response.body(StreamBody::new(chunks)).unwrap();
        let mut delay = self.latency(&call.from, call.cluster);
        if self.strikes("fault: reply late", self.faults.late_reply, &call.from) {
            delay += dice::skewed(8.0);
        }
        if let Some(reply) = call.reply.take() {
            let process = call.from.process.clone();
            self.after(delay, move |_| {
                let _ = reply.send(response);
                process.wake();
            });
        }
        body
    }

    fn watches(&mut self, is_wanted: impl Fn(&OpenWatch) -> bool) -> Vec<u64> {
        let watches = &mut self.network.watches;
        let is_read = |open: &OpenWatch| open.to.process.is_alive() && !open.body.is_closed();
        watches.retain(|_, open| !is_wanted(open) || is_read(open));
        watches
            .iter()
            .filter(|(_, open)| is_wanted(open))
            .map(|(id, _)| *id)
            .collect()
    }

    pub fn feed_watches(&mut self, cluster: usize, kind: &str) {
        for id in self.watches(|open| open.cluster == cluster && open.watch.kind() == kind) {
            self.feed(id);
        }
    }

    pub fn cut_watches(&mut self, is_cut: impl Fn(&OpenWatch) -> bool) {
        for id in self.watches(is_cut) {
            self.end_watch(id, Some(Err(io::ErrorKind::ConnectionReset.into())));
        }
    }

    /// Sends a watch its new events.
    fn feed(&mut self, id: u64) {
        let Some(open) = self.network.watches.get_mut(&id) else {
            return;
        };
        let (to, cluster) = (open.to.clone(), open.cluster);
        if open.watch.kind() == self.faults.lagging_kind {
            open.busy_until = open.busy_until.max(now() + Duration::from_secs(40));
        }
        let Some(events) = open.watch.events(&self.clusters[cluster].store) else {
            return self.expire_watch(id);
        };
        for mut event in events {
            if self.strikes("sieve: stale state", self.faults.stale, &to) {
                self.stall(id, dice::up_to(40.0));
            }
            // The events up to the next list are never seen, and the watch cannot resume.
            if self.strikes("sieve: unobserved state", self.faults.unobserved, &to) {
                self.stall(id, dice::skewed(15.0));
                self.after(Duration::ZERO, move |world| world.compact(cluster));
                return self.expire_watch(id);
            }
            if self.strikes(
                "fault: watch cut in an event",
                self.faults.lost_reply / 2.0,
                &to,
            ) {
                event.truncate(event.floor_char_boundary(dice::below(event.len())));
                self.push(id, Some(Ok(chunk(event))));
                return self.end_watch(id, Some(Err(io::ErrorKind::UnexpectedEof.into())));
            }
            self.push(id, Some(Ok(chunk(event))));
        }
    }

    /// Compacts etcd, which does not disturb open watches.
    fn compact(&mut self, cluster: usize) {
        for id in self.watches(|open| open.cluster == cluster) {
            self.feed(id);
        }
        self.clusters[cluster].store.compact();
    }

    fn stall(&mut self, id: u64, time: Duration) {
        let open = self.network.watches.get_mut(&id).unwrap();
        open.busy_until = open.busy_until.max(now() + time);
    }

    fn bookmark(&mut self, id: u64) {
        self.feed(id);
        if let Some(line) = self
            .network
            .watches
            .get(&id)
            .and_then(|open| open.watch.bookmark())
        {
            self.push(id, Some(Ok(chunk(line))));
            self.after(BOOKMARK_INTERVAL, move |world| world.bookmark(id));
        }
    }

    fn expire_watch(&mut self, id: u64) {
        self.trace.count("watches that got 410");
        self.end_watch(id, Some(Ok(chunk(Watch::expired()))));
    }

    fn end_watch(&mut self, id: u64, last: Option<Chunk>) {
        self.push(id, last);
        self.network.watches.remove(&id);
    }

    fn push(&mut self, id: u64, chunk: Option<Chunk>) {
        let Some(open) = self.network.watches.get(&id) else {
            return;
        };
        let lag = self.clusters[open.cluster].servers[open.server].lags_until;
        let delay = open.busy_until.max(lag).saturating_sub(now());
        let delay = delay.max(self.latency(&open.to, open.cluster));
        let (body, process) = (open.body.clone(), open.to.process.clone());
        self.stall(id, delay);
        self.after(delay, move |_| {
            if let Some(chunk) = chunk {
                let _ = body.unbounded_send(chunk);
            }
            process.wake();
        });
    }
}
