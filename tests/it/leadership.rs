//! Leader election of several operators: the leader ends, crashes, and is stopped for longer than
//! its lease.

use std::fs;

use k8s_openapi::api::{coordination::v1::Lease, core::v1::Secret};
use kube::{Api, api::PostParams};
use quorate_crds::names::FENCING_TOKEN;
use quorate_harness::{
    Cluster,
    helm::Helm,
    programs::{self, Program},
    test_env::TestEnv,
    wait::wait_for,
};
use rustix::process::Signal;

/// The chart's lease duration. A busy machine does not stall for so long, so the leader stays.
const LONG: &str = "15s";
/// The lease duration of leaders that crash or are stopped, since the others wait for it. After a
/// stall of the machine, such a leader may be replaced before that, with the same effect.
const SHORT: &str = "4s";

async fn operator(env: &TestEnv<'_>, name: &str, lease_duration: &str) -> Program {
    let arguments = [
        "--namespace",
        &env.namespace,
        "--leader-elect",
        "--leader-elect-namespace",
        &env.namespace,
        "--leader-elect-lease-duration",
        lease_duration,
        "--pod-name",
        name,
    ];
    let log = env.path(&format!("operator-{name}.log"));
    programs::operator(&env.cluster.kubeconfig(0), &arguments, &log)
        .await
        .unwrap()
}

async fn leads(operator: &Program) -> bool {
    let metrics = operator
        .get("/metrics")
        .await
        .map_or_default(|(_, body)| body);
    metrics
        .lines()
        .any(|line| line == "quorate_operator_leader 1")
}

/// Waits until the head has this value, and returns the term in its annotation.
async fn published(env: &TestEnv<'_>, value: &str) -> u64 {
    let secrets: Api<Secret> = Api::namespaced(env.cluster.client().await.unwrap(), &env.namespace);
    wait_for(&format!("the head to have {value}"), || async {
        let head = secrets
            .get_opt("web.quorate")
            .await
            .unwrap()
            .unwrap_or_default();
        let text = head
            .data
            .and_then(|data| data.get("a.yaml").map(|text| text.0.clone()))
            .unwrap_or_default();
        let token = head
            .metadata
            .annotations
            .and_then(|all| all.get(FENCING_TOKEN)?.parse().ok());
        if text == format!("a: {value}\n").as_bytes() {
            token.ok_or("no term".to_owned())
        } else {
            Err("another".into())
        }
    })
    .await
    .unwrap()
}

fn apply(env: &TestEnv<'_>, value: &str) {
    let spec =
        format!("{{layers: [{{name: a, inline: {{a: {value}}}}}], files: [{{path: a.yaml}}]}}");
    env.apply(&env.config("web", &spec));
}

async fn holder(env: &TestEnv<'_>) -> String {
    let leases: Api<Lease> = Api::namespaced(env.cluster.client().await.unwrap(), &env.namespace);
    let lease = leases.get_opt("quorate-operator").await.unwrap();
    lease
        .and_then(|lease| lease.spec?.holder_identity)
        .unwrap_or_default()
}

/// Returns the claims of the leader and the candidates.
async fn claims(env: &TestEnv<'_>) -> String {
    let leases: Api<Lease> = Api::namespaced(env.cluster.client().await.unwrap(), &env.namespace);
    let lease = leases.get("quorate-operator").await.unwrap();
    lease
        .metadata
        .annotations
        .unwrap_or_default()
        .remove("quorate.io/lock")
        .unwrap_or_default()
}

async fn until_led_by(env: &TestEnv<'_>, operator: &Program, name: &str) {
    wait_for(&format!("{name} to lead"), || async {
        let holder = holder(env).await;
        if holder.starts_with(name) && leads(operator).await {
            Ok(())
        } else {
            Err(holder)
        }
    })
    .await
    .unwrap();
}

/// Starts an operator that is next in the queue of candidates.
async fn candidate(env: &TestEnv<'_>, name: &str, lease_duration: &str) -> Program {
    let operator = operator(env, name, lease_duration).await;
    wait_for(&format!("{name} to be a candidate"), || async {
        let claims = claims(env).await;
        if claims.contains(name) {
            Ok(())
        } else {
            Err(claims)
        }
    })
    .await
    .unwrap();
    operator
}

/// Waits until an operator was elected. It may have lost its lease since.
async fn until_elected(operator: &Program) {
    wait_for("the next candidate to be elected", || async {
        let output = operator.process.output();
        // Before that, it logs "waiting to be elected as the leader".
        if output.contains("elected as the leader term=") {
            Ok(())
        } else {
            Err(output)
        }
    })
    .await
    .unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_standby_replaces_the_leader_however_it_ends() {
    let cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let env = TestEnv::new(&cluster);
    let mut a = operator(&env, "op-a", LONG).await;
    until_led_by(&env, &a, "op-a").await;
    let mut b = candidate(&env, "op-b", SHORT).await;
    let mut c = candidate(&env, "op-c", LONG).await;
    // A standby is ready, since it has the same caches as the leader, but it writes nothing.
    b.ready().await.unwrap();
    assert!(!leads(&b).await);
    apply(&env, "one");
    let first = published(&env, "one").await;

    // The leader ends and hands over to the first candidate, which crashes.
    a.process.signal(Signal::TERM);
    a.process.until_ended();
    until_elected(&b).await;
    b.process.kill();
    apply(&env, "two");
    let second = published(&env, "two").await;
    assert!(second > first, "{second} after {first}");
    until_led_by(&env, &c, "op-c").await;

    // A candidate ends and withdraws its claim. Otherwise the claim would have to expire when its
    // turn comes.
    b = candidate(&env, "op-b", LONG).await;
    b.process.signal(Signal::TERM);
    b.process.until_ended();
    let left = claims(&env).await;
    assert!(left.contains("op-c") && !left.contains("op-b"), "{left}");

    // The next leader is stopped for longer than its lease. When it continues, it writes nothing
    // and stands by.
    let d = candidate(&env, "op-d", SHORT).await;
    let mut last = candidate(&env, "op-e", LONG).await;
    c.process.signal(Signal::TERM);
    c.process.until_ended();
    until_elected(&d).await;
    d.process.signal(Signal::STOP);
    apply(&env, "three");
    let third = published(&env, "three").await;
    assert!(third > second, "{third} after {second}");
    d.process.signal(Signal::CONT);
    wait_for("the former leader to be a candidate", || async {
        let (output, claims) = (d.process.output(), claims(&env).await);
        (output.contains("is no longer the leader") && claims.contains("op-d"))
            .then_some(())
            .ok_or(output)
    })
    .await
    .unwrap();
    assert_eq!(published(&env, "three").await, third);
    until_led_by(&env, &last, "op-e").await;
    d.ready().await.unwrap();

    // Deleting the head does not reset its fence.
    env.kubectl(&["delete", "secret", "web.quorate", "--wait=false"])
        .unwrap();
    assert_eq!(published(&env, "three").await, third);

    // The same process leads again, in a new term.
    last.process.signal(Signal::TERM);
    last.process.until_ended();
    apply(&env, "four");
    let fourth = published(&env, "four").await;
    assert!(fourth > third, "{fourth} after {third}");
    // Its short lease may lapse on a busy machine, which would raise the term again.
    drop(d);

    // The API server rejects writes of a deposed leader, even if nobody has written in between.
    let policy = Helm::new(None)
        .unwrap()
        .template(&["-s", "templates/policy-fencing.yaml"])
        .unwrap();
    let file = env.path("policy.yaml");
    fs::write(&file, policy).unwrap();
    env.cluster
        .kubectl(&["apply", "-f", &file.display().to_string()])
        .unwrap();
    let secrets: Api<Secret> = Api::namespaced(env.cluster.client().await.unwrap(), &env.namespace);
    let write = |term: u64| {
        let secrets = secrets.clone();
        async move {
            let mut head = secrets.get("web.quorate").await.unwrap();
            let annotations = head.metadata.annotations.get_or_insert_default();
            annotations.insert(FENCING_TOKEN.to_owned(), term.to_string());
            annotations.insert("written-in-term".to_owned(), format!("{term} {}", rand()));
            secrets
                .replace("web.quorate", &PostParams::default(), &head)
                .await
                .map(drop)
        }
    };
    let error = wait_for("the deposed leader to be denied", || async {
        // The API server applies a new policy with a delay. Until then, the test restores the
        // token.
        match write(second).await {
            Err(kube::Error::Api(status)) if status.code != 409 => Ok(status.message.clone()),
            Err(other) => Err(other.to_string()),
            Ok(()) => write(u64::from(u32::MAX) + fourth).await.map_or_else(
                |error| Err(error.to_string()),
                |()| Err("written".to_owned()),
            ),
        }
    })
    .await
    .unwrap();
    assert!(error.contains("no longer the leader"), "{error}");
    write(u64::from(u32::MAX) + fourth).await.unwrap();
}

fn rand() -> String {
    quorate_coordination::Random::from_system().unwrap().id()
}
