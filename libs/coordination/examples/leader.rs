//! Elects a leader among several processes. Start it in two terminals, and stop the leader.
//!
//!     cargo run -p quorate-coordination --example leader -- first
//!
//! Programs that use client-go's leader election take part if they use a `LeaseLock` with the same
//! namespace and name.

use std::{error::Error, pin::pin, time::Duration};

use kube::Client;
use quorate_coordination::{Election, KubeNamespace, Session};
use tokio::{signal::ctrl_c, time::sleep};

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let identity = std::env::args().nth(1).ok_or("usage: leader IDENTITY")?;
    let namespace = KubeNamespace::default_of(Client::try_default().await?);
    let (session, ttl) = (Session::new(&identity)?, Duration::from_secs(15));
    let election = Election::on_lease(&namespace, "example-leader", session, ttl)?;
    // One listener for both waits, since a Ctrl-C between two of them would be lost.
    let mut stop = pin!(ctrl_c());
    let leadership = tokio::select! {
        elected = election.campaign() => elected?,
        _ = &mut stop => {
            election.drained().await;
            return Ok(());
        }
    };
    println!("{identity} leads in term {}", leadership.term());
    tokio::select! {
        reason = leadership.lost() => return Err(format!("leadership lost: {reason}").into()),
        () = work() => {}
        _ = &mut stop => {}
    }
    // The next candidate leads at once. Otherwise it would wait until the Lease expires.
    leadership.resign().await?;
    Ok(())
}

/// The leader's work. It is stopped at its next `await` when leadership is lost.
async fn work() {
    loop {
        println!("working");
        sleep(Duration::from_secs(5)).await;
    }
}
