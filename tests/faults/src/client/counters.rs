//! The tasks that count: by the library, through sidecars, and across clusters.

use anyhow::{Context, Result};
use quorate_coordination::{Boottime, Clock, Counter, CounterState, quorum::QuorumClient};
use quorate_crds::DistributedCounterSpec;
use quorate_testing::history::{Counted, Event};
use serde_json::json;

use super::{COUNTER, LIMIT, Worker, print};
use crate::json_api::{request, retry};

impl Worker<'_> {
    pub async fn counter(&self) -> Result<()> {
        let counter = Counter::on_object(&self.namespace, COUNTER, self.session.clone(), LIMIT)?;
        self.count(COUNTER, &counter).await
    }

    pub async fn paxos_counter(&self) -> Result<()> {
        let quorum = QuorumClient {
            clusters: self.clusters,
            namespace: &self.options.namespace,
            cluster_quorum: "world",
            session: &self.session,
            limit: self.options.ttl / 3,
        };
        let initial = CounterState::new(DistributedCounterSpec::default());
        let register = quorum.open("counter.paxos", initial).await?;
        self.count(
            "paxos",
            &Counter::new(register, self.session.clone(), LIMIT),
        )
        .await
    }

    /// Repeats each increment under one key, through one sidecar after the other.
    pub async fn sidecar_counter(&self) -> Result<()> {
        self.repeat(async || {
            let mut add = request(
                "POST",
                &format!("/v1/counters/{COUNTER}/add"),
                &json!({"by": 1}),
            )?;
            add.headers_mut()
                .insert("idempotency-key", self.session.random.id().parse()?);
            let call = async {
                let reply = retry(|| self.sidecars.send(add.clone())).await?;
                reply["value"].as_i64().context("no value")
            };
            self.record(COUNTER, true, call).await
        })
        .await
    }

    async fn count(&self, name: &str, counter: &Counter) -> Result<()> {
        let by = if self.options.defective { 1000 } else { 1 };
        self.repeat(async || {
            if self.one_in(3) {
                self.record(name, false, async { Ok(counter.get().await?.after) })
                    .await?;
            }
            self.record(name, true, async { Ok(counter.add(by).await?.after) })
                .await
        })
        .await
    }

    async fn record(
        &self,
        name: &str,
        increments: bool,
        call: impl Future<Output = Result<i64>>,
    ) -> Result<()> {
        let invoked = Boottime.now();
        let event = |value| {
            Event::Counted(Counted {
                counter: name.to_owned(),
                invoked,
                increments,
                value,
            })
        };
        print(event(None));
        print(event(Some(call.await?)));
        if increments {
            print(self.done());
        }
        Ok(())
    }
}
