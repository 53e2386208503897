//! The tasks that send and receive messages.

use std::{cell::Cell, sync::Arc};

use anyhow::Result;
use quorate_coordination::{Boottime, Clock, Queue};
use quorate_testing::{
    history::Event,
    queue::{
        history::{self as queue, Notes},
        worker::{Consumer, Habits, Shared, consume},
    },
};
use tokio::time::sleep;

use super::{LIMIT, QUEUE, Worker, print};
use crate::json_api::retry;

impl Worker<'_> {
    /// Only a message with a name may be sent again after an unknown result.
    pub async fn producer(&self) -> Result<()> {
        let queue = Queue::on_object(&self.namespace, QUEUE, self.session.clone(), LIMIT)?;
        self.repeat(async || {
            let payload = self.session.random.id();
            let text = payload.as_str();
            let sent = if self.one_in(2) {
                retry(|| async { Ok(queue.send(text, Some(text)).await?) }).await?
            } else {
                queue.send(text, None).await?
            };
            print(Event::Queue(
                QUEUE.into(),
                queue::Event::Sent {
                    payload,
                    item: sent.id,
                },
            ));
            print(self.done());
            Ok(())
        })
        .await
    }

    pub async fn consumer(&self) -> Result<()> {
        let queue = Queue::on_object(&self.namespace, QUEUE, self.session.clone(), LIMIT)?;
        let done = self.done();
        let note: Notes = Arc::new(move |event| {
            if matches!(event, queue::Event::Acknowledged { .. }) {
                print(done.clone());
            }
            print(Event::Queue(QUEUE.into(), event));
        });
        let now: Shared = Arc::new(|| Boottime.now());
        let habits = Habits {
            visibility: self.options.ttl / 2,
            // Two consumers are often both busy, so the third gets messages too.
            work: self.options.ttl / 3,
            abandons: 5,
            releases: 8,
            extends: 15,
        };
        loop {
            let consumer = Consumer {
                queue: &queue,
                habits,
                random: &self.session.random,
                rate: self.options.clock_rate,
                now: &now,
                note: &note,
            };
            // One attempt at a time: without a pause, a revoked right would make this a busy loop.
            let has_tried = Cell::new(false);
            consume(consumer, || has_tried.replace(true)).await;
            sleep(self.options.ttl / 30).await;
        }
    }
}
