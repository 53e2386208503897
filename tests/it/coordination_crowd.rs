//! Locks with many clients on a real API server, whose label selectors decide who sees what. The
//! tests of `quorate-coordination` check the times.

use std::time::Duration;

use futures::future::{select_all, try_join_all};
use jiff::Timestamp;
use k8s_openapi::api::coordination::v1::Lease;
use kube::{
    Api, ResourceExt,
    api::{ListParams, Patch, PatchParams},
};
use quorate_coordination::{
    Held, KubeNamespace, KubeRegister, KubeState, Lock, LockState, Mode, Register, Session, Step,
    lock::{Claim, DEFAULT_TTL, FEW_HOLDERS, MAX_WAITERS},
};
use quorate_crds::names;
use quorate_harness::{
    process::Process,
    shared,
    version_recorder::VersionRecorder,
    wait::{DEADLINE, wait_for},
};
use serde_json::json;
use tokio::time::timeout;

fn lock(namespace: &KubeNamespace, name: &str) -> Lock<KubeRegister<LockState>> {
    Lock::on_lease(namespace, name, Session::new("live").unwrap(), DEFAULT_TTL).unwrap()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lease_full_of_the_dead_needs_one_grant() {
    let cluster = shared::cluster().await;
    let namespace = KubeNamespace::default_of(cluster.client().await.unwrap());
    let register = KubeRegister::<LockState>::new(&namespace, "dead", Duration::from_secs(60));
    let mut at = register.read().await.unwrap();
    for number in 0..=MAX_WAITERS {
        let claim = Claim {
            id: number.to_string().into(),
            client: number.to_string().into(),
            identity: "dead".into(),
            mode: Mode::Exclusive,
            ttl_millis: 1000,
            process: None,
        };
        let Step::Write(next, _) = at.state.acquire(&claim, true, Timestamp::UNIX_EPOCH) else {
            panic!("no room for claim {number}")
        };
        at.state = next;
    }
    register
        .compare_and_swap(&at.version, &at.state)
        .await
        .unwrap();
    let lock = lock(&namespace, "dead");
    let held = lock.acquire(Mode::Exclusive, Some(DEADLINE)).await.unwrap();
    let state = lock.state().await.unwrap().state;
    assert_eq!(state.transitions, at.state.transitions + 1);
    held.release().await.unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn many_holders_renew_by_small_leases() {
    let cluster = shared::cluster().await;
    let client = cluster.client().await.unwrap();
    let namespace = KubeNamespace::default_of(client.clone());
    let locks: Vec<_> = (0..FEW_HOLDERS * 2)
        .map(|_| lock(&namespace, "crowd"))
        .collect();
    let held = try_join_all(locks.iter().map(|lock| lock.acquire(Mode::Shared, None)));
    let held = held.await.unwrap();
    assert!(held.iter().all(|one| one.token() == held[0].token()));
    let leases: Api<Lease> = Api::default_namespaced(client);
    let recorder = VersionRecorder::start(leases.clone(), "crowd")
        .await
        .unwrap();
    wait_for("one write to renew several holders", || async {
        let renewals = |(_, lease): &(u64, Option<Lease>)| {
            let state = LockState::from_object(lease.as_ref().unwrap()).unwrap();
            state.holders.iter().map(|holder| holder.renewals).collect()
        };
        let all: Vec<Vec<u64>> = recorder.versions().iter().map(renewals).collect();
        let renewed =
            |pair: &[Vec<u64>]| pair[0].iter().zip(&pair[1]).filter(|(a, b)| a < b).count();
        let combined = all.windows(2).any(|pair| renewed(pair) > 1);
        combined.then_some(()).ok_or(format!("{all:?}"))
    })
    .await
    .unwrap();
    let owner = leases.get("crowd").await.unwrap().uid().unwrap();
    let selector = ListParams::default().labels(names::RENEWAL_OF);
    let mut mailboxes = leases.list(&selector).await.unwrap().items;
    mailboxes.retain(|mailbox| mailbox.owner_references()[0].name == "crowd");
    assert!((1..=held.len()).contains(&mailboxes.len()));
    for mailbox in mailboxes {
        assert_eq!(mailbox.owner_references()[0].uid, owner);
        assert!(serde_json::to_vec(&mailbox).unwrap().len() < 1500);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn client_go_waits_for_all_relayed_holders() {
    let cluster = shared::cluster().await;
    let client_go = crate::coordination_election::built();
    let namespace = KubeNamespace::default_of(cluster.client().await.unwrap());
    let locks: Vec<_> = (0..FEW_HOLDERS * 2)
        .map(|_| lock(&namespace, "relayed"))
        .collect();
    let held = try_join_all(locks.iter().map(|lock| lock.acquire(Mode::Shared, None)));
    let mut held = held.await.unwrap();
    let candidate = Process::start(
        &client_go,
        &["candidate", "-lease=relayed", "-identity=go"].map(str::to_owned),
        &[("KUBECONFIG", cluster.kubeconfig(0).display().to_string())],
        &cluster.folder().join("go-beside-relay.log"),
    );
    let _candidate = candidate.unwrap();
    let state = async || locks[0].state().await.unwrap().state;
    let relay = wait_for("a relay", || async {
        state().await.relay.ok_or(String::new())
    });
    let relay = relay.await.unwrap();
    let relay = held.iter().position(|one| one.claim() == relay).unwrap();
    held.remove(relay).release().await.unwrap();
    // Only renewals change the Lease now, for longer than client-go waits.
    let losses = select_all(held.iter().map(|one| Box::pin(one.lost())));
    let lost = timeout(DEFAULT_TTL * 3 / 2, losses)
        .await
        .ok()
        .map(|(reason, ..)| reason);
    assert_eq!((lost, state().await.holders.len()), (None, held.len()));
    // The control: without renewals, client-go takes the Lease.
    held.into_iter().for_each(Held::abandon);
    let taken = wait_for("client-go to lead", || async {
        state().await.foreign.ok_or(String::new())
    });
    assert_eq!(taken.await.unwrap().identity, "go");
}

#[tokio::test(flavor = "multi_thread")]
async fn field_owners_are_tracked_only_for_an_apply() {
    let client = shared::cluster().await.client().await.unwrap();
    let leases = Api::<Lease>::default_namespaced(client.clone());
    let lock = lock(&KubeNamespace::default_of(client), "owners");
    let owners_after_use = async || {
        let held = lock.try_acquire(Mode::Exclusive).await.unwrap();
        held.release().await.unwrap();
        let owners = leases.get("owners").await.unwrap().metadata.managed_fields;
        let managers = owners.into_iter().flatten().map(|owner| owner.manager);
        managers.flatten().collect::<Vec<_>>()
    };
    assert_eq!(owners_after_use().await, [""; 0]);
    let label = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease",
        "metadata": {"name": "owners", "labels": {"team": "shop"}},
    });
    (leases.patch(
        "owners",
        &PatchParams::apply("gitops"),
        &Patch::Apply(label),
    ))
    .await
    .unwrap();
    assert!(owners_after_use().await.contains(&"gitops".to_owned()));
}
