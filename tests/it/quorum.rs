//! Registers and locks over three real control planes: rules that the API servers enforce, the loss
//! and return of a minority, a member with lost data, and the loss of the majority.

use std::{
    cell::Cell,
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use futures::future::try_join_all;
use http::{Method, Request};
use kube::{
    Api, Client,
    api::{DeleteParams, PostParams},
    client::Body,
};
use quorate_coordination::{
    Counter, CounterState, KubeNamespace, Lock, LockState, Mode, RedLock, Session,
    quorum::{KubeQuorum, OpenError, QuorumClient},
};
use quorate_crds::{
    AcceptedValue, Acceptor, AcceptorBallot, AcceptorSpec, AcceptorUid, DistributedCounterSpec,
};
use quorate_harness::{Cluster, installation::Turn, shared::Shared, wait::wait_for};
use tokio::sync::{Mutex, Semaphore, watch};

/// The time limit of a call to one member. Killed members refuse connections at once.
const CALL: Duration = Duration::from_secs(10);
const LIMIT: Duration = Duration::from_secs(20);
const TTL: Duration = Duration::from_secs(15);
const NAMES: [&str; 3] = ["eu", "us", "asia"];
const SET: &str = "world";

/// Waits for this test's turn with three clusters, in a namespace of its own.
async fn clusters() -> Turn<Vec<Cluster>> {
    static SHARED: Shared<Mutex<Vec<Cluster>>> = Shared::new();
    let start = NAMES.map(|_| async {
        let cluster = Cluster::start().await?;
        cluster.install_crds().await?;
        Ok::<_, anyhow::Error>(cluster)
    });
    let shared = SHARED.get(|| async { Mutex::new(try_join_all(start).await.unwrap()) });
    let mut clusters = Turn::with_logs(Box::pin(shared).await, |all| {
        all.iter().for_each(Cluster::print_logs);
    })
    .await;
    for cluster in &mut *clusters {
        cluster.begin_turn().await.unwrap();
    }
    clusters
}

async fn clients(clusters: &[Cluster]) -> Vec<(String, Client)> {
    let mut clients = Vec::new();
    for (name, cluster) in NAMES.iter().zip(clusters) {
        clients.push(((*name).to_owned(), cluster.client().await.unwrap()));
    }
    clients
}

async fn register(
    clients: &[(String, Client)],
    name: &str,
) -> Result<KubeQuorum<CounterState>, OpenError> {
    let initial = CounterState::new(DistributedCounterSpec::default());
    let session = Session::new("test").unwrap();
    quorum(clients, &session).open(name, initial).await
}

fn quorum<'a>(clients: &'a [(String, Client)], session: &'a Session) -> QuorumClient<'a> {
    QuorumClient {
        clusters: clients,
        namespace: clients[0].1.default_namespace(),
        cluster_quorum: SET,
        session,
        limit: CALL,
    }
}

async fn counter(clients: &[(String, Client)], name: &str) -> Counter {
    Counter::new(
        register(clients, name).await.unwrap(),
        Session::new("test").unwrap(),
        LIMIT,
    )
}

async fn lock(clients: &[(String, Client)], name: &str, who: &str) -> Lock<KubeQuorum<LockState>> {
    let session = Session::new(who).unwrap();
    let quorum = quorum(clients, &session);
    let register = quorum.open(name, LockState::default()).await.unwrap();
    Lock::new(register, session, name, TTL).unwrap()
}

fn ballot(round: i64, proposer: &str) -> AcceptorBallot {
    AcceptorBallot {
        round,
        proposer: proposer.to_owned(),
    }
}

fn accepted(round: i64, proposer: &str, value: &str) -> AcceptedValue {
    AcceptedValue {
        ballot: ballot(round, proposer),
        value: value.to_owned(),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_api_server_enforces_acceptor_promises() {
    let cluster = &clusters().await[0];
    let api: Api<Acceptor> = Api::default_namespaced(cluster.client().await.unwrap());
    let params = PostParams::default();
    let mut object = Acceptor::new("a", AcceptorSpec::default());
    object = api.create(&params, &object).await.unwrap();
    let mut step = async |spec: AcceptorSpec, expected: &str| {
        let wanted = Acceptor {
            spec,
            ..object.clone()
        };
        match api.replace("a", &params, &wanted).await {
            Ok(written) if expected.is_empty() => object = written,
            Ok(_) => panic!("accepted: {expected}"),
            Err(error) => assert!(
                !expected.is_empty() && error.to_string().contains(expected),
                "{expected:?}: {error}"
            ),
        }
    };
    let members = [("eu".to_owned(), AcceptorUid("u".to_owned()))].into();
    let configured = AcceptorSpec {
        epoch: 1,
        members,
        ..AcceptorSpec::default()
    };
    step(
        AcceptorSpec {
            epoch: 0,
            ..configured.clone()
        },
        "an acceptor without an epoch is empty",
    )
    .await;
    step(
        AcceptorSpec {
            members: [].into(),
            ..configured.clone()
        },
        "an acceptor with an epoch has members",
    )
    .await;
    step(configured.clone(), "").await;
    let others: BTreeMap<_, _> = [("us".to_owned(), AcceptorUid("u".to_owned()))].into();
    step(
        AcceptorSpec {
            members: others.clone(),
            ..configured.clone()
        },
        "spec.members is set once per epoch",
    )
    .await;
    step(AcceptorSpec::default(), "spec.epoch never falls").await;
    let promised = AcceptorSpec {
        promised: ballot(2, "b"),
        ..configured.clone()
    };
    step(promised.clone(), "").await;
    for lower in [ballot(1, "z"), ballot(2, "a"), ballot(0, "")] {
        step(
            AcceptorSpec {
                promised: lower,
                ..configured.clone()
            },
            "never falls",
        )
        .await;
    }
    step(
        AcceptorSpec {
            accepted: Some(accepted(1, "z", "1")),
            ..promised.clone()
        },
        "another proposer came first",
    )
    .await;
    step(
        AcceptorSpec {
            accepted: Some(accepted(2, "c", "1")),
            ..promised.clone()
        },
        "must not be above spec.promised",
    )
    .await;
    let first = AcceptorSpec {
        promised: ballot(3, "b"),
        accepted: Some(accepted(2, "b", "1")),
        ..configured.clone()
    };
    step(first.clone(), "").await;
    step(
        AcceptorSpec {
            accepted: Some(accepted(2, "b", "2")),
            ..first.clone()
        },
        "another proposer came first",
    )
    .await;
    step(
        AcceptorSpec {
            accepted: None,
            ..first.clone()
        },
        "never removed",
    )
    .await;
    let steady = AcceptorSpec {
        promised: ballot(3, "b"),
        accepted: Some(accepted(3, "b", "2")),
        ..configured.clone()
    };
    step(steady.clone(), "").await;
    step(
        AcceptorSpec {
            accepted: Some(accepted(3, "b", "3")),
            ..steady.clone()
        },
        "a ballot has only one value",
    )
    .await;
    // With other members, the acceptor starts again, and cannot return to the earlier epoch.
    let moved = AcceptorSpec {
        epoch: 2,
        members: others,
        promised: ballot(1, "a"),
        accepted: Some(accepted(1, "a", "9")),
        ..AcceptorSpec::default()
    };
    let of_another_register = AcceptorSpec {
        first_members: moved.members.clone(),
        ..moved.clone()
    };
    step(of_another_register, "spec.firstMembers never changes").await;
    step(
        AcceptorSpec {
            accepted: Some(accepted(2, "a", "9")),
            ..moved.clone()
        },
        "must not be above spec.promised",
    )
    .await;
    step(moved.clone(), "").await;
    step(
        AcceptorSpec {
            promised: ballot(0, ""),
            ..moved
        },
        "never falls",
    )
    .await;
    step(steady, "spec.epoch never falls").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn one_cluster_with_two_names_is_rejected() {
    let cluster = &clusters().await[0];
    let client = cluster.client().await.unwrap();
    let twins = [("eu".to_owned(), client.clone()), ("us".to_owned(), client)];
    let message = register(&twins, "orders").await.err().unwrap().to_string();
    assert!(
        message.contains("eu and us are the same cluster"),
        "{message}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn registers_need_and_survive_with_a_majority() {
    let mut clusters = clusters().await;
    let clients = clients(&clusters).await;
    let counter = counter(&clients, "orders").await;
    counter.add(1).await.unwrap();
    let (first, second) = (
        lock(&clients, "nightly", "first").await,
        lock(&clients, "nightly", "second").await,
    );
    let held = first.acquire(Mode::Exclusive, Some(LIMIT)).await.unwrap();
    let mut done = 1;
    for unlucky in 0..NAMES.len() {
        clusters[unlucky].kill_api_server(0);
        for _ in 0..5 {
            done += 1;
            assert_eq!(counter.add(1).await.unwrap().after, done);
        }
        let left = Cell::new(held.valid_for());
        wait_for("the others to renew the lock", || async {
            let now = held.valid_for();
            if now > left.replace(now) {
                Ok(())
            } else {
                Err(format!("{now:?} left"))
            }
        })
        .await
        .unwrap();
        clusters[unlucky].restart_api_server(0).await.unwrap();
        wait_for("it to answer again", || async {
            clients[unlucky]
                .1
                .apiserver_version()
                .await
                .map_err(|error| error.to_string())
        })
        .await
        .unwrap();
    }
    let token = held.token();
    held.release().await.unwrap();
    let next = second.acquire(Mode::Exclusive, Some(LIMIT)).await.unwrap();
    assert!(next.token() > token);
    // Two of three members are lost.
    clusters[0].kill_api_server(0);
    clusters[1].kill_api_server(0);
    let message = counter.add(1).await.unwrap_err().to_string();
    assert!(
        message.contains("1 of 3 members answer, and 2 are needed") && message.contains("eu:"),
        "{message}"
    );
    clusters[0].restart_api_server(0).await.unwrap();
    let after = wait_for("it to go on", || async {
        counter.add(1).await.map_err(|error| error.to_string())
    });
    let after = after.await.unwrap().after;
    // The outcome of the failed operation is unknown.
    assert!(
        (done + 1..=done + 3).contains(&after),
        "{after} after {done}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_lost_acceptor_cannot_vote_and_is_not_recreated() {
    let clusters = clusters().await;
    let clients = clients(&clusters).await;
    let opened = counter(&clients, "orders").await;
    assert_eq!(opened.add(7).await.unwrap().after, 7);
    // One member's acceptor is replaced by an empty one. Together with an unreachable member, the
    // majority is lost.
    let api = |number: usize| Api::<Acceptor>::default_namespaced(clients[number].1.clone());
    let lost = api(0).get("orders").await.unwrap();
    api(0)
        .delete("orders", &DeleteParams::default())
        .await
        .unwrap();
    let spec = AcceptorSpec {
        epoch: 1,
        members: lost.spec.members.clone(),
        ..AcceptorSpec::default()
    };
    let fresh = Acceptor::new("orders", spec);
    api(0).create(&PostParams::default(), &fresh).await.unwrap();
    // The other members continue, also for new clients.
    assert_eq!(opened.add(1).await.unwrap().after, 8);
    assert_eq!(
        counter(&clients, "orders")
            .await
            .add(1)
            .await
            .unwrap()
            .after,
        9
    );
    api(1)
        .delete("orders", &DeleteParams::default())
        .await
        .unwrap();
    let message = opened.add(1).await.unwrap_err().to_string();
    assert!(
        message.contains("eu: it was deleted and created again")
            && message.contains("us: it does not exist"),
        "{message}"
    );
    let message = register(&clients, "orders")
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        message.contains("us: it has no acceptor, or has lost it"),
        "{message}"
    );
    assert!(
        api(1).get_opt("orders").await.unwrap().is_none(),
        "it is not created again"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_register_lost_everywhere_is_not_recreated() {
    let clusters = clusters().await;
    let clients = clients(&clusters).await;
    // Clients that create the register concurrently get the same one.
    let opened = try_join_all((0..4).map(|_| register(&clients, "orders")))
        .await
        .unwrap();
    let session = Session::new("test").unwrap();
    for (number, register) in (1..).zip(opened) {
        assert_eq!(
            Counter::new(register, session.clone(), LIMIT)
                .add(1)
                .await
                .unwrap()
                .after,
            number
        );
    }
    let api = |number: usize| Api::<Acceptor>::default_namespaced(clients[number].1.clone());
    let lose = || async {
        for number in 0..NAMES.len() {
            api(number)
                .delete("orders", &DeleteParams::default())
                .await
                .unwrap();
        }
    };
    let in_use = quorum(&clients, &session).forget("orders").await;
    let message = in_use.unwrap_err().to_string();
    assert!(
        message.contains("asia has one: delete it there (kubectl delete acceptor orders)"),
        "{message}"
    );
    lose().await;
    // Acceptors that are created by hand do not replace the lost ones.
    for number in 0..NAMES.len() {
        api(number)
            .create(
                &PostParams::default(),
                &Acceptor::new("orders", AcceptorSpec::default()),
            )
            .await
            .unwrap();
    }
    for made_again in [true, false] {
        let message = register(&clients, "orders")
            .await
            .err()
            .unwrap()
            .to_string();
        assert!(
            message.contains("existed, and all its acceptors are gone"),
            "{message}"
        );
        if made_again {
            lose().await;
        }
    }
    assert!(
        api(0).get_opt("orders").await.unwrap().is_none(),
        "none was created"
    );
    // `forget` allows a new register.
    assert!(quorum(&clients, &session).forget("orders").await.unwrap());
    assert!(!quorum(&clients, &session).forget("orders").await.unwrap());
    assert_eq!(
        counter(&clients, "orders")
            .await
            .add(1)
            .await
            .unwrap()
            .after,
        1
    );
    let message = register(&clients, "registry.world")
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        message.contains("names that begin with registry. or config-registry."),
        "{message}"
    );
}

/// Returns clients whose first read of the acceptors of `orders` is delayed until `go`, so that the
/// result is outdated.
fn looking_back(
    clients: &[(String, Client)],
    looks: &Arc<Semaphore>,
    go: &watch::Receiver<bool>,
) -> Vec<(String, Client)> {
    let slow = |client: &Client| {
        let (client, looks, go) = (client.clone(), Arc::clone(looks), go.clone());
        let namespace = client.default_namespace().to_owned();
        let looked = Arc::new(AtomicBool::new(false));
        let service = tower::service_fn(move |request: Request<Body>| {
            let is_look = request.method() == Method::GET
                && request.uri().path().ends_with("/acceptors/orders");
            let is_first = is_look && !looked.swap(true, Ordering::Relaxed);
            let (client, looks, mut go) = (client.clone(), Arc::clone(&looks), go.clone());
            async move {
                let answer = client.send(request).await?;
                if is_first {
                    looks.add_permits(1);
                    go.wait_for(|go| *go).await.unwrap();
                }
                Ok::<_, kube::Error>(answer)
            }
        });
        Client::new(service, namespace)
    };
    clients
        .iter()
        .map(|(name, client)| (name.clone(), slow(client)))
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_register_created_concurrently_is_not_lost() {
    let clusters = clusters().await;
    let clients = clients(&clusters).await;
    let (looks, (go, wait)) = (Arc::new(Semaphore::new(0)), watch::channel(false));
    let slow = looking_back(&clients, &looks, &wait);
    let late = tokio::spawn(async move {
        let (initial, session) = (
            CounterState::new(DistributedCounterSpec::default()),
            Session::new("late").unwrap(),
        );
        let quorum = QuorumClient {
            limit: LIMIT,
            ..quorum(&slow, &session)
        };
        quorum.open("orders", initial).await.map(drop)
    });
    drop(looks.acquire_many(3).await.unwrap());
    register(&clients, "orders").await.unwrap();
    go.send(true).unwrap();
    late.await.unwrap().unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn members_change_while_clients_continue() {
    let mut clusters = clusters().await;
    let clients = clients(&clusters).await;
    let two = &clients[..2];
    let names = |names: &[&str]| {
        names
            .iter()
            .map(|name| (*name).to_owned())
            .collect::<Vec<_>>()
    };
    // Clients of two clusters, and one that knows all three.
    let (old, changer) = (
        counter(two, "orders").await,
        register(&clients, "orders").await.unwrap(),
    );
    assert_eq!(old.add(1).await.unwrap().after, 1);
    // The client that knows all three has reserved the name in asia.
    let second = register(&clients[2..], "orders").await;
    let message = second.err().unwrap().to_string();
    assert!(message.contains("is on the clusters eu, us"), "{message}");
    let asia = Api::<Acceptor>::default_namespaced(clients[2].1.clone());

    // A member is added.
    let membership = changer
        .reconfigure(&names(&["eu", "us", "asia"]))
        .await
        .unwrap();
    assert_eq!((membership.epoch, membership.members.len()), (2, 3));
    assert_eq!(old.add(1).await.unwrap().after, 2);
    clusters[0].kill_api_server(0);
    assert_eq!(
        counter(&clients, "orders")
            .await
            .add(1)
            .await
            .unwrap()
            .after,
        3
    );
    clusters[0].restart_api_server(0).await.unwrap();
    wait_for("it to answer again", || async {
        clients[0]
            .1
            .apiserver_version()
            .await
            .map_err(|error| error.to_string())
    })
    .await
    .unwrap();

    // A lost acceptor is replaced.
    let lost = Api::<Acceptor>::default_namespaced(clients[1].1.clone());
    lost.delete("orders", &DeleteParams::default())
        .await
        .unwrap();
    let membership = changer
        .reconfigure(&names(&["eu", "us", "asia"]))
        .await
        .unwrap();
    assert_eq!(membership.epoch, 3);
    asia.delete("orders", &DeleteParams::default())
        .await
        .unwrap();
    assert_eq!(
        old.add(1).await.unwrap().after,
        4,
        "eu and us are a majority again"
    );

    // Members are removed.
    let membership = changer.reconfigure(&names(&["eu"])).await.unwrap();
    assert_eq!((membership.epoch, membership.members.len()), (4, 1));
    assert_eq!(old.add(1).await.unwrap().after, 5);
    assert_eq!(
        counter(&clients, "orders")
            .await
            .add(1)
            .await
            .unwrap()
            .after,
        6
    );
    let of = |number: usize| Api::<Acceptor>::default_namespaced(clients[number].1.clone());
    assert_eq!(of(0).get("orders").await.unwrap().spec.epoch, 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_redlock_needs_two_of_three_members() {
    let mut clusters = clusters().await;
    let clients = clients(&clusters).await;
    // Its calls end after half a second, which is little on a busy machine. A lock that could not
    // be released expires before the next client gives up.
    let ttl = LIMIT / 2;
    let lock = |who: &str| {
        let namespaces = clients.iter().map(|(cluster, client)| {
            let namespace = KubeNamespace::default_of(client.clone());
            (cluster.clone(), namespace)
        });
        let session = Session::new(who).unwrap();
        RedLock::on_leases(namespaces.collect(), "import", session, ttl).unwrap()
    };
    let (a, b) = (lock("a"), lock("b"));
    wait_for("the Leases to be created", || async {
        a.create().await.map_err(|error| error.to_string())
    })
    .await
    .unwrap();
    let held = a.acquire(Some(LIMIT)).await.unwrap();
    assert!(b.try_acquire().await.is_err());
    let first = held.token();
    let _ = held.release().await;
    clusters[2].kill_api_server(0);
    let held = b.acquire(Some(LIMIT)).await.unwrap();
    assert!(held.token() > first && !held.valid_for().is_zero());
    // The Lease shows the holder.
    let shown = clusters[0]
        .kubectl(&[
            "get",
            "lease",
            "import",
            "-o",
            "jsonpath={.spec.holderIdentity}",
        ])
        .unwrap();
    assert!(shown.starts_with("b_"), "{shown}");
    clusters[1].kill_api_server(0);
    let message = a
        .acquire(Some(Duration::from_secs(2)))
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        message.contains("2 of its 3 members are needed"),
        "{message}"
    );
}
