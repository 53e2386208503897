//! Receives messages from a queue until Ctrl-C. Start as many workers as you like.
//!
//!     kubectl create -f - <<<'{"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedQueue",
//!       "metadata": {"name": "example"}, "spec": {}}'
//!     cargo run -p quorate-coordination --example worker -- first
//!     kubectl quorate queue send example <<<'hello'
//!
//! A message is delivered at least once, so its work must tolerate a repetition.

use std::{error::Error, pin::pin, time::Duration};

use kube::Client;
use quorate_coordination::{
    KubeNamespace, Payload, Queue, QueueError, Session,
    queue::{Delivery, KubeStore},
};
use tokio::{signal::ctrl_c, time::sleep};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let identity = std::env::args().nth(1).ok_or("usage: worker IDENTITY")?;
    let namespace = KubeNamespace::default_of(Client::try_default().await?);
    let (session, limit) = (Session::new(&identity)?, Duration::from_secs(10));
    let queue = Queue::on_object(&namespace, "example", session, limit)?;
    // A Ctrl-C while a message is processed ends the loop after it.
    let mut stop = pin!(ctrl_c());
    loop {
        let received = tokio::select! {
            received = queue.receive(None, Duration::from_secs(60)) => received,
            _ = &mut stop => return Ok(()),
        };
        let done = match received {
            Ok(Some(message)) => process(message).await,
            Ok(None) => Ok(()),
            Err(error) => Err(error),
        };
        match done {
            // Another worker has the message now, because this one took too long.
            Err(error @ QueueError::Stale { .. }) => eprintln!("{error}"),
            Err(error) if error.is_final() => return Err(error.into()),
            Err(error) => {
                eprintln!("{error}");
                sleep(Duration::from_secs(1)).await;
            }
            Ok(()) => {}
        }
    }
}

/// Works on a message. On failure the message is released with the reason, and redelivered after
/// the queue's back-off. After its last attempt it is dead-lettered.
async fn process(message: Delivery<KubeStore>) -> Result<(), QueueError> {
    match work(&message.payload()) {
        Ok(()) => message.acknowledge().await,
        Err(reason) => message.release(Some(&reason)).await,
    }
}

fn work(payload: &Payload) -> Result<(), String> {
    let text = payload.as_text().ok_or("the payload is not text")?;
    println!("{}", text.trim_end());
    Ok(())
}
