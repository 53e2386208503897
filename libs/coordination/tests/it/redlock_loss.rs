//! Tests `RedLock` after the loss of more than a minority's data, in virtual time.

use std::{sync::Arc, time::Duration};

use quorate_coordination::{
    KubeNamespace, Random, RedLock, RedLockError, Session, Virtual, lock::observer_ttl,
    redlock::MemberState,
};
use quorate_testing::api_server::{ApiServer, Fault};
use tokio::time::{Instant, sleep, timeout};

use crate::{
    redlock::{Cluster, Link, TTL, clusters},
    support::paused,
};

/// Returns a client that has seen nothing yet. A new clock starts at 1970.
fn client(clusters: &[Cluster], name: &str, clock: Arc<Virtual>) -> RedLock<Link> {
    let session = Session::with(name, clock, Arc::new(Random::from_seed(name)));
    let link = |(name, cluster): (&str, &Cluster)| {
        let (cluster, cut) = (cluster.clone(), Arc::default());
        (name.to_owned(), Link { cluster, cut })
    };
    let members = ["eu", "us", "asia"].into_iter().zip(clusters).map(link);
    RedLock::new(members.collect(), session, "n/l", TTL).unwrap()
}

async fn next_token(lock: &RedLock<Link>) -> u64 {
    let held = lock.acquire(Some(TTL * 4)).await.unwrap();
    let token = held.token();
    held.release().await.unwrap();
    token
}

#[tokio::test(start_paused = true)]
async fn a_redlock_without_most_leases_fails_closed() {
    for deleted in [2, 3] {
        let clusters = clusters(3);
        let first = client(&clusters, "first", Arc::default());
        let uncreated = first.acquire(None).await;
        assert!(matches!(uncreated, Err(RedLockError::Missing { .. })));
        first.create().await.unwrap();
        // The next client's clock is an hour behind, and asia misses the grant.
        sleep(Duration::from_secs(3600)).await;
        clusters[2].set_down(true);
        let last = next_token(&first).await;
        for cluster in &clusters[..deleted] {
            cluster.restore(&MemberState::default()).await;
        }
        let next = client(&clusters, "next", Arc::default());
        let began = Instant::now();
        let message = next.acquire(None).await.err().unwrap().to_string();
        assert!(
            message.contains("on eu, us, so its last token is unknown"),
            "{message}"
        );
        // Asia may know more, so nothing is written without it.
        assert!(next.create().await.is_err() && next.recover(last).await.is_err());
        assert!(!clusters[0].register.now().state.joined);
        clusters[2].set_down(false);
        assert!(next.recover(u64::MAX).await.is_err());
        next.recover(last).await.unwrap();
        assert!(began.elapsed() >= observer_ttl(TTL));
        assert_eq!(next_token(&next).await, last + 1);
    }
}

/// Two members grant a token. Then one is restored from a backup, and the other is lost. Returns
/// whether a new client gets a higher token.
async fn rises_after_a_restore(clocks_agree: bool) -> bool {
    let (clusters, clock) = (clusters(3), Arc::<Virtual>::default());
    let first = client(&clusters, "first", Arc::clone(&clock));
    first.create().await.unwrap();
    let backup = clusters[0].register.now().state;
    clusters[2].set_down(true);
    let last = next_token(&first).await;
    sleep(Duration::from_secs(1)).await;
    clusters[0].restore(&backup).await;
    clusters[1].restore(&MemberState::default()).await;
    clusters[2].set_down(false);
    let clock = if clocks_agree { clock } else { Arc::default() };
    next_token(&client(&clusters, "next", clock)).await > last
}

#[tokio::test(start_paused = true)]
async fn tokens_rise_after_a_restore_and_a_loss() {
    assert!(rises_after_a_restore(true).await);
    assert!(
        !rises_after_a_restore(false).await,
        "the members cannot know"
    );
}

#[test]
fn a_redlock_dropped_outside_a_runtime_expires() {
    let (runtime, clusters) = (paused(), clusters(3));
    let held = runtime.block_on(async {
        let lock = client(&clusters, "first", Arc::default());
        lock.create().await.unwrap();
        lock.acquire(None).await.unwrap()
    });
    let last = held.token();
    drop(held);
    let next = async { next_token(&client(&clusters, "next", Arc::default())).await };
    assert!(runtime.block_on(next) > last);
}

#[tokio::test(start_paused = true)]
async fn running_clients_continue_after_a_recovery() {
    for (is_restored, seen_by_resources) in [(false, 0), (true, 0), (true, 1 << 50)] {
        let (clusters, clock) = (clusters(3), Arc::<Virtual>::default());
        let running = client(&clusters, "running", Arc::clone(&clock));
        running.create().await.unwrap();
        let backup = if is_restored {
            clusters[0].register.now().state
        } else {
            MemberState::default()
        };
        let last = next_token(&running).await;
        for cluster in &clusters {
            cluster.restore(&backup).await;
        }
        assert!(running.acquire(Some(TTL)).await.is_err());
        let person = client(&clusters, "person", clock);
        person.recover(seen_by_resources).await.unwrap();
        assert!(next_token(&running).await > last.max(seen_by_resources));
    }
}

#[tokio::test(start_paused = true)]
async fn an_error_names_the_token_of_a_fast_clock() {
    let clusters = clusters(3);
    let running = client(&clusters, "running", Arc::default());
    running.create().await.unwrap();
    sleep(Duration::from_secs(3600)).await;
    next_token(&running).await;
    for cluster in &clusters {
        cluster.restore(&MemberState::default()).await;
    }
    // No resource has seen the token, and this clock is an hour behind it.
    let person = client(&clusters, "person", Arc::default());
    person.recover(0).await.unwrap();
    let Err(RedLockError::Missing { highest_token, .. }) = running.acquire(Some(TTL)).await else {
        panic!("a lower token must look like a restored member");
    };
    person.recover(highest_token).await.unwrap();
    assert!(next_token(&running).await > highest_token);
}

#[tokio::test(start_paused = true)]
async fn a_brief_holder_lets_a_member_rejoin() {
    let clusters = clusters(3);
    let lock = client(&clusters, "brief", Arc::default());
    lock.create().await.unwrap();
    clusters[0].restore(&MemberState::default()).await;
    for joined in [false, true] {
        next_token(&lock).await;
        sleep(TTL * 100).await;
        assert_eq!(clusters[0].register.now().state.joined, joined);
    }
}

#[tokio::test(start_paused = true)]
async fn a_loss_between_two_reads_counts_anew() {
    let clusters = clusters(3);
    let lock = client(&clusters, "waiter", Arc::default());
    lock.create().await.unwrap();
    let other = client(&clusters, "other", Arc::default());
    let held = other.acquire(None).await.unwrap();
    clusters[0].restore(&MemberState::default()).await;
    let waits = tokio::spawn(async move { lock.acquire(None).await.is_ok() });
    sleep(TTL).await;
    // The member joins and grants the lock, and loses that before anybody has read it.
    clusters[0].set_down(true);
    clusters[0].restore(&clusters[1].register.now().state).await;
    clusters[0].restore(&MemberState::default()).await;
    clusters[0].set_down(false);
    for (wait, joined) in [(TTL, false), (TTL / 2, true)] {
        sleep(wait).await;
        assert_eq!(clusters[0].register.now().state.joined, joined);
    }
    held.release().await.unwrap();
    assert!(waits.await.unwrap());
}

#[tokio::test(start_paused = true)]
async fn refusals_end_the_wait_for_a_redlock() {
    let member = |name: &str| {
        let server = ApiServer::default();
        server.inject_faults(|_| Some(Fault::Status(403)));
        (name.to_owned(), KubeNamespace::default_of(server.client()))
    };
    let (members, session) = (["eu", "us", "asia"].map(member), Session::new("a").unwrap());
    let lock = RedLock::on_leases(members.into(), "l", session, TTL).unwrap();
    let error = timeout(TTL, lock.acquire(None)).await.unwrap().err();
    assert!(error.unwrap().to_string().contains("needs permission"));
}
