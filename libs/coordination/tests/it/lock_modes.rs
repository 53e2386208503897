//! Tests the tokens and slots of shared locks and semaphores, and a changing number of permits.

use quorate_coordination::{
    Fault,
    Mode::{Exclusive, Permits, Shared},
};

use crate::support::lease::{SimLease, TTL};

#[tokio::test(start_paused = true)]
async fn a_shared_period_has_one_token() {
    let lease = SimLease::new();
    let first = lease.client("a").hold(Shared).await;
    let token = first.token();
    lease.register.inject([Fault::LostReply]);
    let second = lease.client("b").hold(Shared).await;
    first.release().await.unwrap();
    let third = lease.client("c").hold(Shared).await;
    assert_eq!([second.token(), third.token()], [token; 2]);

    let writer = lease.enqueue(&lease.client("d"), Exclusive).await;
    let one = lease.enqueue(&lease.client("e"), Shared).await;
    let other = lease.enqueue(&lease.client("f"), Shared).await;
    drop((second, third));
    let between = writer.await.unwrap().token();
    let (one, other) = (one.await.unwrap(), other.await.unwrap());
    assert!(token < between && between < one.token());
    assert_eq!(one.token(), other.token());
}

#[tokio::test(start_paused = true)]
async fn the_tokens_of_a_slot_rise() {
    let (lease, permits) = (SimLease::new(), |take| Permits { take, of: 4 });
    let first = lease.client("a").hold(permits(1)).await;
    let second = lease.client("b").hold(permits(2)).await;
    assert_eq!((first.slots(), second.slots()), (&[0][..], &[1, 2][..]));
    let third = lease.enqueue(&lease.client("c"), permits(2)).await;
    let token = first.token();
    drop(first);
    let third = third.await.unwrap();
    assert!(third.slots() == [0, 3] && third.token() > token);
}

#[tokio::test(start_paused = true)]
async fn new_permits_wait_for_the_old_ones() {
    let (lease, of) = (SimLease::new(), |of| Permits { take: 1, of });
    let old = lease.client("old").hold(of(3)).await;
    let busy = lease.client("brief").lock.acquire(of(5), Some(TTL)).await;
    let busy = busy.err().unwrap().to_string();
    assert!(
        busy.contains("3 permits, not 5: not granted within"),
        "{busy}"
    );
    let mut waiting = Vec::new();
    for name in ["a", "b", "c", "d", "e"] {
        waiting.push(lease.enqueue(&lease.client(name), of(5)).await);
    }
    // A later claim of the old version does not keep the new one out.
    let _later = lease.enqueue(&lease.client("later"), of(3)).await;
    old.release().await.unwrap();
    let _held = futures::future::try_join_all(waiting).await.unwrap();
    let state = lease.state();
    assert_eq!((state.holders.len(), state.waiters.len()), (5, 1));
}

/// Beside other holders, a release takes turns and has only two writes in each.
#[tokio::test(start_paused = true)]
async fn a_release_in_turn_survives_lost_replies() {
    use Fault::{Delayed, FalseConflict, LostReply, LostRequest};
    let faults = [LostReply, LostRequest, Delayed, FalseConflict];
    // Each series of four faults.
    for number in 0..256_usize {
        let series = [0, 2, 4, 6].map(|shift| faults[(number >> shift) % 4]);
        let lease = SimLease::new();
        let first = lease.client("a").hold(Shared).await;
        let second = lease.client("b").hold(Shared).await;
        lease.register.inject(series);
        let released = second.release().await;
        assert!(released.is_ok(), "{series:?}: {released:?}");
        let holders = lease.state().holders;
        let claims: Vec<_> = holders.iter().map(|one| one.claim.id.as_str()).collect();
        assert_eq!(claims, [first.claim()], "{series:?}");
    }
}
