//! Test producers and consumers. Consumers work, fail, are slow or die at random. Everything is
//! recorded.

use std::{sync::Arc, time::Duration};

use quorate_coordination::{Clock, Queue, QueueError, Random, queue::Store};
use tokio::time::sleep;

use super::history::{DELAYED, Delivered, Event, Notes};

/// The shared clock.
pub type Shared = Arc<dyn Fn() -> Duration + Send + Sync>;

/// The behaviour of consumers.
#[derive(Clone, Copy, Debug)]
pub struct Habits {
    /// The visibility timeout they request.
    pub visibility: Duration,
    /// The longest time they work on a message.
    pub work: Duration,
    /// The percentage of messages they abandon.
    pub abandons: u64,
    /// The percentage of messages they release, half of them with a delay.
    pub releases: u64,
    /// The percentage of messages they extend.
    pub extends: u64,
}

/// Sends this many messages, each with a unique payload and after a pause. Every second one has a
/// name and is sent twice.
pub async fn produce<S: Store>(
    queue: &Queue<S>,
    who: &str,
    (messages, pause): (usize, Duration),
    note: &Notes,
) {
    for number in 0..messages {
        sleep(pause).await;
        let payload = format!("{who}-{number}");
        let name = (number % 2 == 1).then_some(payload.as_str());
        loop {
            match queue.send(payload.as_str(), name).await {
                Ok(sent) => {
                    note(Event::Sent {
                        payload: payload.clone(),
                        item: sent.id,
                    });
                    break;
                }
                // The queue is full, and nothing was sent.
                Err(QueueError::Full { .. }) => sleep(Duration::from_millis(50)).await,
                Err(error) => panic!("{error}"),
            }
        }
        if let Some(name) = name {
            let duplicate = queue.send("again", Some(name)).await.unwrap().duplicate;
            note(Event::SentAgain { payload, duplicate });
        }
    }
}

/// A consumer.
pub struct Consumer<'a, S: Store> {
    pub queue: &'a Queue<S>,
    pub habits: Habits,
    pub random: &'a Random,
    /// The rate of its clock relative to the shared one.
    pub rate: f64,
    pub now: &'a Shared,
    pub note: &'a Notes,
}

/// Receives messages until `done` returns true.
pub async fn consume<S: Store>(consumer: Consumer<'_, S>, done: impl Fn() -> bool) {
    let Consumer {
        queue,
        habits,
        random,
        rate,
        now,
        note,
    } = consumer;
    // A delivery that reaches a stopped consumer after its expiry is not valid at any time.
    let valid_until = |at: Duration, valid: Duration| match valid {
        Duration::ZERO => Duration::ZERO,
        valid => at + valid.div_f64(rate),
    };
    while !done() {
        let wait = Duration::from_secs(5);
        let received = match queue.receive(Some(habits.visibility), wait).await {
            Ok(received) => received,
            // If the result is unknown, the message is redelivered.
            Err(QueueError::Operation(_)) => continue,
            Err(error) => panic!("{error}"),
        };
        let Some(mut delivery) = received else {
            continue;
        };
        let at = now();
        let (item, receipt) = (delivery.id().to_owned(), delivery.receipt().to_owned());
        let payload = delivery.payload().as_text().unwrap_or_default().to_owned();
        note(Event::Delivered(Delivered {
            item: item.clone(),
            receipt: receipt.clone(),
            payload: payload.clone(),
            attempt: delivery.attempts(),
            token: delivery.token(),
            sequence: delivery.sequence(),
            at,
            until: valid_until(at, delivery.valid_for()),
        }));
        let roll = random.bits() % 100;
        if roll < habits.abandons {
            continue;
        }
        if roll < habits.abandons + habits.releases {
            note(Event::Releases {
                item,
                receipt: receipt.clone(),
                at: now(),
            });
            if roll.is_multiple_of(2) {
                let _ = delivery.release(Some("not now")).await;
                continue;
            }
            let delay = habits.visibility / 2;
            note(Event::Delays {
                payload,
                receipt: Some(receipt),
                until: now() + delay,
            });
            let _ = delivery
                .release_after(Some(DELAYED), delay.try_into().unwrap())
                .await;
            continue;
        }
        sleep(random.up_to(habits.work)).await;
        if roll < habits.abandons + habits.releases + habits.extends
            && delivery.extend(Some(habits.visibility)).await.is_ok()
        {
            let until = valid_until(now(), delivery.valid_for());
            note(Event::ValidUntil {
                item: item.clone(),
                receipt: receipt.clone(),
                until,
            });
            sleep(random.up_to(habits.work)).await;
        }
        match delivery.acknowledge().await {
            Ok(()) => note(Event::Acknowledged { item, receipt }),
            // The receipt is outdated, or the result is unknown.
            Err(QueueError::Stale { .. } | QueueError::Operation(_)) => {}
            Err(error) => panic!("{error}"),
        }
    }
}

/// A clock with its own rate.
pub struct Skewed<C>(pub C, pub f64);

impl<C: Clock> Clock for Skewed<C> {
    fn now(&self) -> Duration {
        self.0.now().mul_f64(self.1)
    }
}
