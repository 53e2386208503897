//! Tests locks behind a slow API server, and what their grants cost, in virtual time.

use std::{
    sync::{
        Arc, Mutex,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use futures::future::join_all;
use kube::Client;
use quorate_coordination::{
    KubeNamespace, KubeRegister, Lock, LockState, Mode, Random, Session, Virtual,
};
use quorate_testing::api_server::ApiServer;
use tokio::time::{sleep, timeout};

use crate::support::lease::{SimLease, TTL};

/// Returns a lock whose requests are held back for `delay` milliseconds.
fn behind(delay: &Arc<AtomicU64>, ttl: Duration) -> Lock<KubeRegister<LockState>> {
    let (client, delay) = (ApiServer::default().client(), Arc::clone(delay));
    let slow = tower::service_fn(move |request| {
        let (client, delay) = (client.clone(), delay.load(Ordering::Relaxed));
        async move {
            sleep(Duration::from_millis(delay)).await;
            client.send(request).await
        }
    });
    let namespace = KubeNamespace::default_of(Client::new(slow, "n"));
    let random = Arc::new(Random::from_seed("a"));
    let session = Session::with("a", Arc::new(Virtual::default()), random);
    Lock::on_lease(&namespace, "l", session, ttl).unwrap()
}

#[tokio::test(start_paused = true)]
async fn any_wait_gets_a_free_lock() {
    for (ttl, latency) in [(3, 30), (15, 2_500), (120, 5_500)] {
        for wait in [0, 1, 10, 50, 500, 5_000] {
            let lock = behind(&Arc::new(latency.into()), Duration::from_secs(ttl));
            let held = lock.acquire(Mode::Exclusive, Some(Duration::from_millis(wait)));
            let held = held.await.unwrap_or_else(|e| panic!("{wait} ms: {e}"));
            held.release().await.unwrap();
        }
    }
}

#[tokio::test(start_paused = true)]
async fn a_long_ttl_outlasts_a_slow_server() {
    for (ttl, latency, lasts) in [
        (30, 5_500, true),
        (120, 5_500, true),
        (120, 20_000, true),
        (3600, 50_000, true),
        (15, 5_500, false),
    ] {
        let (delay, ttl) = (Arc::default(), Duration::from_secs(ttl));
        let lock = behind(&delay, ttl);
        let held = lock.try_acquire(Mode::Exclusive).await.unwrap();
        delay.store(latency, Ordering::Relaxed);
        let lost = timeout(ttl * 5, held.lost()).await;
        assert_eq!(lost.is_err(), lasts, "{ttl:?}, {latency} ms: {lost:?}");
    }
}

/// Lets the threads of each pod take the lock 20 times. Returns the pod of each grant, and the
/// calls.
async fn contend(threads: &[usize], hold: Duration) -> (Vec<usize>, usize) {
    let (lease, grants) = (SimLease::new(), Mutex::new(Vec::new()));
    let thread = async |(pod, lock): (usize, Lock<_>)| {
        for _ in 0..20 {
            let held = lock.acquire(Mode::Exclusive, None).await.unwrap();
            grants.lock().unwrap().push(pod);
            sleep(hold).await;
            held.release().await.unwrap();
        }
    };
    let all = threads.iter().enumerate().flat_map(|(pod, count)| {
        std::iter::repeat_n((pod, lease.client(&format!("pod-{pod}")).lock), *count)
    });
    join_all(all.map(thread)).await;
    let writes = usize::try_from(lease.register.now().version).unwrap();
    let others = [&lease.reads, &lease.conflicts].map(|count| count.load(Ordering::Relaxed));
    (grants.into_inner().unwrap(), writes + others[0] + others[1])
}

#[tokio::test(start_paused = true)]
async fn threads_of_a_pod_need_two_calls_a_grant() {
    for threads in [2, 8, 30] {
        for hold in [Duration::ZERO, TTL / 200] {
            let (grants, calls) = contend(&[threads], hold).await;
            assert!(
                calls * 10 <= grants.len() * 22,
                "{threads}, {hold:?}: {calls}"
            );
        }
    }
}

#[tokio::test(start_paused = true)]
async fn many_threads_do_not_starve_another_pod() {
    let (grants, _) = contend(&[8, 1], TTL / 1000).await;
    let last = grants.iter().rposition(|pod| *pod == 1).unwrap();
    let longest = grants[..last].split(|pod| *pod == 1).map(<[_]>::len).max();
    // Each of the eight goes first once, and a few again while the other's claim is on its way.
    assert!(longest <= Some(12), "{grants:?}");
}
