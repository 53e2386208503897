//! Random operations, one after the other and without faults, whose results the documentation
//! determines exactly: order, limits, names and dead letters.

use std::time::Duration;

use quorate_coordination::{Delivery, Queue, QueueError, queue::KubeStore};
use quorate_crds::QueueItemState::{self, Acknowledged, Claimed, Dead, Ready};
use quorate_testing::require;
use serde_json::json;
use tokio::time::sleep;

use super::LIMIT;
use crate::{dice, link::Link, world::World};

const MAX_LENGTH: usize = 3;
const MAX_ATTEMPTS: usize = 2;
const MAX_BYTES: usize = 1 << 20;
const MAX_PAYLOAD: usize = 64 << 10;
const STEPS: u32 = 30;
/// The time in which watches deliver a write.
const PAUSE: Duration = Duration::from_millis(30);

struct Message {
    id: String,
    name: Option<&'static str>,
    bytes: usize,
    state: QueueItemState,
    attempts: usize,
}

struct Model {
    producer: Queue<KubeStore>,
    consumer: Queue<KubeStore>,
    /// The stored messages, in the order of their sends.
    messages: Vec<Message>,
    deliveries: Vec<Delivery<KubeStore>>,
    has_large_messages: bool,
}

pub fn run(world: &mut World) {
    let spec = json!({"maxLength": MAX_LENGTH, "maxAttempts": MAX_ATTEMPTS, "maxBytes": MAX_BYTES});
    let spec = json!({"spec": spec});
    world.api("DistributedQueue").apply("calm", spec);
    world.run_script("queue-model", async |link| operate(&link).await);
}

async fn operate(link: &Link) -> Result<(), String> {
    let open = || Queue::on_object(&link.namespace(0), "calm", link.session(), LIMIT).unwrap();
    let mut model = Model {
        producer: open(),
        consumer: open(),
        messages: Vec::new(),
        deliveries: Vec::new(),
        has_large_messages: dice::chance(0.5),
    };
    // Random steps alone rarely reach a limit.
    for _ in 0..2 * MAX_LENGTH {
        sleep(PAUSE).await;
        Box::pin(model.send(link)).await?;
    }
    for _ in 0..STEPS {
        sleep(PAUSE).await;
        match dice::below(10) {
            0..=2 => Box::pin(model.send(link)).await?,
            3..=5 => Box::pin(model.receive()).await?,
            6..=8 => Box::pin(model.finish()).await,
            _ => Box::pin(model.clear_dead_letters()).await?,
        }
    }
    Ok(())
}

impl Model {
    fn count(&self, state: QueueItemState) -> usize {
        let messages = self.messages.iter();
        messages.filter(|message| message.state == state).count()
    }

    async fn send(&mut self, link: &Link) -> Result<(), String> {
        let (size, name) = if self.has_large_messages && dice::chance(0.8) {
            (MAX_PAYLOAD + usize::from(dice::chance(0.2)), None)
        } else {
            (1, dice::pick(&[None, None, Some("a"), Some("b")]))
        };
        // The API server stores this character in six bytes.
        let (payload, bytes) = ("<".repeat(size), 6 * size + 2048);
        let stored: usize = self.messages.iter().map(|message| message.bytes).sum();
        let length = self.count(Ready) + self.count(Claimed);
        let (is_too_long, is_too_large) = (length >= MAX_LENGTH, stored + bytes > MAX_BYTES);
        let fits = size <= MAX_PAYLOAD && !is_too_long && !is_too_large;
        let is_known = name.is_some() && self.messages.iter().any(|one| one.name == name);
        match Box::pin(self.producer.send(payload, name)).await {
            Ok(sent) if sent.duplicate && is_known => {}
            Ok(sent) if fits && !sent.duplicate && !is_known => self.messages.push(Message {
                id: sent.id,
                name,
                bytes,
                state: Ready,
                attempts: 0,
            }),
            Err(QueueError::Invalid(_)) if size > MAX_PAYLOAD => {}
            Err(QueueError::Full { .. }) if is_too_long && !is_known => {
                link.tell(|world| world.trace.count("sends beyond maxLength"));
            }
            Err(QueueError::NoSpace { .. }) if is_too_large && !is_known => {
                link.tell(|world| world.trace.count("sends beyond maxBytes"));
            }
            other => {
                return Err(format!(
                    "{other:?} for {name:?} of {bytes} bytes, at length {length} and {stored} bytes"
                ));
            }
        }
        Ok(())
    }

    async fn receive(&mut self) -> Result<(), String> {
        let delivery = Box::pin(self.consumer.receive(None, Duration::ZERO))
            .await
            .unwrap();
        let first = self.messages.iter_mut().find(|one| one.state == Ready);
        let (got, wanted) = (
            delivery.as_ref().map(Delivery::id),
            first.as_ref().map(|first| first.id.as_str()),
        );
        require!(got == wanted, "{got:?} is delivered, not {wanted:?}");
        if let Some(first) = first {
            (first.state, first.attempts) = (Claimed, first.attempts + 1);
        }
        self.deliveries.extend(delivery);
        Ok(())
    }

    async fn finish(&mut self) {
        let Some(index) = dice::any(0..self.deliveries.len()) else {
            return;
        };
        let delivery = self.deliveries.remove(index);
        let message = self.messages.iter_mut().find(|one| one.id == delivery.id());
        let message = message.unwrap();
        message.state = if dice::chance(0.3) {
            Box::pin(delivery.acknowledge()).await.unwrap();
            Acknowledged
        } else {
            Box::pin(delivery.release(None)).await.unwrap();
            if message.attempts < MAX_ATTEMPTS {
                Ready
            } else {
                Dead
            }
        };
    }

    async fn clear_dead_letters(&mut self) -> Result<(), String> {
        let dead = self.count(Dead);
        let cleared = if dice::chance(0.5) {
            self.messages.retain(|message| message.state != Dead);
            Box::pin(self.producer.purge_dead(None)).await
        } else {
            for message in self.messages.iter_mut().filter(|one| one.state == Dead) {
                (message.state, message.attempts) = (Ready, 0);
            }
            Box::pin(self.producer.redrive(None)).await
        };
        require!(cleared == Ok(dead), "{cleared:?} of {dead} dead letters");
        Ok(())
    }
}
