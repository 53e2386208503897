//! Tests that one name means one register, on API servers in memory: with lists of clusters that
//! overlap in part, mixed-up kubeconfigs, and a creation that is interrupted at each write.

use std::{
    collections::BTreeMap,
    sync::{
        Arc,
        atomic::{AtomicI64, Ordering},
    },
    time::Duration,
};

use http::Method;
use quorate_coordination::{
    Random, Register, Session, Virtual,
    clusters::NamedClient,
    quorum::{ForgetError, KubeQuorum, OpenError, QuorumClient, list_registers},
};
use quorate_testing::api_server::{ApiServer, Fault};
use serde_json::json;

const ACCEPTORS: &str = "/apis/quorate.io/v1alpha1/namespaces/shop/acceptors";
const CALL: Duration = Duration::from_secs(60);

/// The clusters `a` to `f`. A list of clusters is written as their letters.
struct Clusters {
    servers: BTreeMap<char, ApiServer>,
    session: Session,
}

impl Clusters {
    fn new() -> Self {
        let random = Arc::new(Random::from_seed("open"));
        let numbered = |number| {
            let server = ApiServer::default();
            server.set_number(number);
            server
        };
        Self {
            servers: ('a'..='f').zip((1..).map(numbered)).collect(),
            session: Session::with("test", Arc::new(Virtual::default()), random),
        }
    }

    /// Returns members with these names, whose kubeconfigs lead to these clusters.
    fn wired(&self, names: &str, to: &str) -> Vec<NamedClient> {
        let member = |(name, to): (char, char)| (name.to_string(), self.servers[&to].client());
        names.chars().zip(to.chars()).map(member).collect()
    }

    fn client<'a>(&'a self, clusters: &'a [NamedClient]) -> QuorumClient<'a> {
        QuorumClient {
            clusters,
            namespace: "shop",
            cluster_quorum: "world",
            session: &self.session,
            limit: CALL,
        }
    }

    async fn open_wired(&self, names: &str, to: &str) -> Result<KubeQuorum<u64>, OpenError> {
        Box::pin(self.client(&self.wired(names, to)).open("orders", 0)).await
    }

    async fn open(&self, list: &str) -> Result<KubeQuorum<u64>, OpenError> {
        self.open_wired(list, list).await
    }

    async fn forget(&self, list: &str, register: &str) -> Result<bool, ForgetError> {
        Box::pin(self.client(&self.wired(list, list)).forget(register)).await
    }

    async fn half_created(&self, list: &str) -> Vec<String> {
        let (all, _) = list_registers(&self.wired(list, list), "shop", CALL).await;
        let half = all.into_iter().filter(|one| one.membership.epoch == 0);
        half.map(|one| one.name).collect()
    }

    /// Begins a creation on `a`, `b` and `c` that ends after this many writes. Returns whether it
    /// needed more.
    async fn interrupted(&self, writes: i64) -> bool {
        let left = Arc::new(AtomicI64::new(writes));
        for server in self.servers.values() {
            let left = Arc::clone(&left);
            server.inject_faults(move |call| {
                let is_over =
                    call.method != Method::GET && left.fetch_sub(1, Ordering::SeqCst) <= 0;
                is_over.then_some(Fault::Ignored)
            });
        }
        drop(tokio::time::timeout(CALL / 2, self.open("abc")).await);
        for server in self.servers.values() {
            server.inject_faults(|_| None);
        }
        left.load(Ordering::SeqCst) < 0
    }
}

async fn increment(register: &KubeQuorum<u64>) -> u64 {
    let at = register.read().await.unwrap();
    let next = at.state + 1;
    register.compare_and_swap(&at.version, &next).await.unwrap();
    next
}

fn names(list: &str) -> Vec<String> {
    list.chars().map(String::from).collect()
}

/// Opens the register by two lists at once, with random delays. Returns how many succeed.
async fn race(lists: [&str; 2], seed: u64) -> usize {
    let clusters = Clusters::new();
    for (name, server) in &clusters.servers {
        let random = Random::from_seed(&format!("{seed} {name}"));
        server.inject_faults(move |_| random.bits().is_multiple_of(3).then_some(Fault::Held));
    }
    let (one, other) = tokio::join!(clusters.open(lists[0]), clusters.open(lists[1]));
    usize::from(one.is_ok()) + usize::from(other.is_ok())
}

#[tokio::test(start_paused = true)]
async fn overlapping_lists_create_one_register() {
    for seed in 0..12 {
        assert_eq!(race(["abc", "cde"], seed).await, 1, "seed {seed}");
        assert_eq!(race(["abcd", "fedc"], seed).await, 1, "seed {seed}");
        assert_eq!(race(["abc", "cba"], seed).await, 2, "seed {seed}");
    }
    assert_eq!(race(["abc", "def"], 0).await, 2, "nothing connects these");
}

#[tokio::test(start_paused = true)]
async fn an_interrupted_creation_has_one_successor() {
    for writes in 0.. {
        let clusters = Clusters::new();
        if !clusters.interrupted(writes).await {
            assert!(writes > 18, "{writes}");
            break;
        }
        let opened = [clusters.open("cde").await, clusters.open("abc").await];
        let opened: Vec<_> = opened.iter().flatten().collect();
        assert_eq!(opened.len(), 1, "after {writes} writes");
        assert_eq!(increment(opened[0]).await, 1);
    }
}

#[tokio::test(start_paused = true)]
async fn half_created_registers_can_be_forgotten() {
    let mut forgotten = Vec::new();
    for writes in 0.. {
        let clusters = Clusters::new();
        if !clusters.interrupted(writes).await {
            break;
        }
        // Cluster c is lost for good, and d takes its place.
        for name in clusters.half_created("abd").await {
            let message = clusters.open("abd").await.err().unwrap().to_string();
            assert!(
                message.ends_with(&format!("members forget world {name}")),
                "{message}"
            );
            // For all that a knows, b and c are using the register.
            let refused = clusters.forget("a", &name).await;
            assert!(matches!(refused, Err(ForgetError::StillExists { .. })));
            assert_eq!(clusters.forget("abd", &name).await, Ok(true));
            forgotten.push(name);
        }
        assert_eq!(increment(&clusters.open("abd").await.unwrap()).await, 1);
        assert!(
            clusters.forget("abd", "orders").await.is_err(),
            "it is in use"
        );
    }
    forgotten.dedup();
    assert_eq!(forgotten, ["registry.world", "orders"]);
}

#[tokio::test(start_paused = true)]
async fn mixed_up_kubeconfigs_are_rejected() {
    let clusters = Clusters::new();
    clusters.open("abc").await.unwrap();
    let swapped = clusters
        .open_wired("abc", "acb")
        .await
        .err()
        .unwrap()
        .to_string();
    assert!(
        swapped.contains("b: it has the acceptor of member c"),
        "{swapped}"
    );
    // Other clusters have a register of the same name, with the same names of members.
    clusters.open_wired("abc", "def").await.unwrap();
    for to in ["abf", "aef"] {
        let error = clusters.open_wired("abc", to).await.err().unwrap();
        assert!(matches!(error, OpenError::Split { .. }), "{error}");
    }
}

#[tokio::test(start_paused = true)]
async fn a_client_never_follows_another_register() {
    let clusters = Clusters::new();
    let ours = clusters.open("abc").await.unwrap();
    assert_eq!(increment(&ours).await, 1);
    let theirs = clusters.open_wired("ab", "de").await.unwrap();
    theirs.reconfigure(&names("a")).await.unwrap();
    // The kubeconfig of a leads to their later epoch, which is away when the client opens.
    clusters.servers[&'d'].inject_faults(|_| Some(Fault::Refused));
    let mixed = clusters.open_wired("abc", "dbc").await.unwrap();
    clusters.servers[&'d'].inject_faults(|_| None);
    assert_eq!(increment(&mixed).await, 2);
    let message = mixed
        .reconfigure(&names("abc"))
        .await
        .unwrap_err()
        .to_string();
    assert!(
        message.contains("belongs to another register, created on a, b"),
        "{message}"
    );
    assert_eq!(increment(&theirs).await, 1);
}

#[tokio::test(start_paused = true)]
async fn an_acceptor_beyond_the_limits_does_not_count() {
    for (field, value) in [
        ("/spec/promised/round", json!(i64::MAX)),
        ("/spec/accepted/ballot/round", json!(i64::MAX)),
        ("/spec/promised/proposer", json!("x".repeat(65))),
        ("/spec/epoch", json!(i64::MAX)),
        ("/spec/members/c", json!("x".repeat(65))),
        ("/spec/accepted/value", json!(" ".repeat(1 << 18) + "{}")),
    ] {
        let clusters = Clusters::new();
        increment(&clusters.open("abc").await.unwrap()).await;
        tokio::time::sleep(CALL).await;
        clusters.servers[&'a'].edit(&format!("{ACCEPTORS}/orders"), |acceptor| {
            *acceptor.pointer_mut(field).unwrap() = value;
        });
        let register = clusters.open("abc").await.unwrap();
        assert_eq!(increment(&register).await, 2, "{field}");
        clusters.servers[&'b'].inject_faults(|_| Some(Fault::Refused));
        let message = register.read().await.unwrap_err().to_string();
        assert!(message.contains("is out of range"), "{field}: {message}");
    }
}

#[tokio::test(start_paused = true)]
async fn an_impossible_next_epoch_is_not_entered() {
    let clusters = Clusters::new();
    let register = clusters.open("a").await.unwrap();
    increment(&register).await;
    clusters.servers[&'a'].edit(&format!("{ACCEPTORS}/orders"), |acceptor| {
        let spec = &mut acceptor["spec"];
        let membership = json!({"epoch": 2, "members": {}, "first": spec["firstMembers"]});
        let next = json!({"membership": membership, "after": spec["promised"]});
        spec["accepted"]["value"] = json!({"value": 1, "next": next}).to_string().into();
    });
    let message = register.read().await.unwrap_err().to_string();
    assert!(message.contains("cannot follow its own"), "{message}");
}

/// These servers reply in the order of their names, so each prepare meets the value, and no read
/// returns it.
#[tokio::test(start_paused = true)]
async fn an_abandoned_write_blocks_no_other_writer() {
    let clusters = Clusters::new();
    let crashing = clusters.open("abc").await.unwrap();
    increment(&crashing).await;
    let base = crashing.read().await.unwrap().version;
    clusters.servers[&'a'].edit(&format!("{ACCEPTORS}/orders"), |acceptor| {
        acceptor["spec"]["accepted"] = json!({"ballot": base.next(), "value": r#"{"value":7}"#});
    });
    let next = clusters.open("abc").await.unwrap();
    for _ in 0..2 {
        assert_eq!(next.read().await.unwrap().version, base);
        assert!(next.compare_and_swap(&base, &2).await.is_err());
    }
    assert_eq!(increment(&next).await, 8);
}

#[tokio::test(start_paused = true)]
async fn forgetting_beside_a_creation_keeps_the_record() {
    let (clusters, began) = (Clusters::new(), tokio::time::Instant::now());
    for server in clusters.servers.values() {
        server.inject_faults(move |call| {
            (call.name.contains("registry") && began.elapsed().is_zero()).then_some(Fault::Held)
        });
    }
    let create = async {
        tokio::time::sleep(Duration::from_millis(1)).await;
        clusters.open("abc").await.unwrap()
    };
    let (forgotten, _) = tokio::join!(clusters.forget("abc", "orders"), create);
    assert!(matches!(forgotten, Err(ForgetError::StillExists { .. })));
    for name in 'a'..='c' {
        clusters.servers[&name].remove(&format!("{ACCEPTORS}/orders"));
    }
    assert!(matches!(
        clusters.open("abc").await,
        Err(OpenError::Lost { .. })
    ));
}

#[tokio::test(start_paused = true)]
async fn a_member_freed_during_the_creation_joins() {
    let clusters = Clusters::new();
    clusters.open("abc").await.unwrap();
    clusters.servers[&'a'].edit(&format!("{ACCEPTORS}/orders"), |acceptor| {
        acceptor["spec"] = json!(quorate_crds::AcceptorSpec::default());
    });
    let register = clusters.open("abc").await.unwrap();
    clusters.servers[&'b'].inject_faults(|_| Some(Fault::Refused));
    assert_eq!(increment(&register).await, 1);
}

#[tokio::test(start_paused = true)]
async fn a_creation_names_the_cluster_that_it_lacks() {
    let clusters = Clusters::new();
    clusters.servers[&'c'].inject_faults(|_| Some(Fault::Refused));
    let message = clusters.open("abc").await.err().unwrap().to_string();
    let parts = ["needs every cluster", "c: the API server cannot be"];
    assert!(parts.iter().all(|part| message.contains(part)), "{message}");
    // Without a majority, nobody can tell whether the name is new.
    clusters.servers[&'b'].inject_faults(|_| Some(Fault::Refused));
    let error = clusters.open("abc").await.err().unwrap();
    assert!(error.is_outage() && error.to_string().contains("2 are needed to open it"));
    clusters.servers[&'b'].inject_faults(|_| Some(Fault::Status(403)));
    assert!(!clusters.open("abc").await.err().unwrap().is_outage());
}
