//! The sidecar's local API on a real API server. Sidecars run as processes with the permissions of
//! `docs/examples/`.

mod backlog;
mod clients;
mod delays;
mod document;

use std::{
    fs,
    process::{Command, Output},
    sync::Arc,
    time::Instant,
};

use quorate_harness::{
    Cluster,
    cluster::root,
    programs::{self, Program},
    shared::Shared,
    test_env::TestEnv,
    wait::{DEADLINE, wait_for},
};
use rustix::process::Signal;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
    time::timeout,
};

struct Fixture {
    cluster: Cluster,
    _operator: Program,
}

async fn start() -> Fixture {
    let cluster = Cluster::start().await.unwrap();
    cluster.install_crds().await.unwrap();
    let operator = programs::operator(
        &cluster.kubeconfig(0),
        &[],
        &cluster.folder().join("operator.log"),
    )
    .await
    .unwrap();
    operator.ready().await.unwrap();
    Fixture {
        cluster,
        _operator: operator,
    }
}

/// Returns the cluster for all tests that do not disrupt it. Each test has its own namespace.
async fn shared() -> Arc<Fixture> {
    static SHARED: Shared<Fixture> = Shared::new();
    SHARED.get(start).await
}

fn example(path: &str) -> String {
    fs::read_to_string(root().join("docs/examples").join(path)).unwrap()
}

/// Creates a namespace with the config `web` and the permissions of its pods.
fn new_env(cluster: &Cluster) -> TestEnv<'_> {
    let env = TestEnv::new(cluster);
    env.apply(&example("rbac-sidecar.yaml"));
    env.apply(&example("local-api/rbac.yaml"));
    publish(&env, 8080);
    env
}

fn publish(env: &TestEnv<'_>, port: u16) {
    let spec = json!({
        "layers": [{"name": "base", "inline": {"port": port}}], "files": [{"path": "app.yaml"}],
        "rollout": {"strategy": "Immediate"},
    });
    let config = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"}, "spec": spec});
    env.apply(&config.to_string());
}

fn make(env: &TestEnv<'_>, kind: &str, name: &str, spec: &Value) {
    let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": spec});
    env.apply(&object.to_string());
}

/// A sidecar and the address of its local API.
struct Pod {
    sidecar: Program,
    address: String,
}

/// Creates a pod and starts its sidecar, with the permissions of the pods' account.
async fn pod(env: &TestEnv<'_>, name: &str) -> Pod {
    let uid = env.pod(name, "web");
    let account = env
        .cluster
        .kubeconfig_of(&format!("{}:web", env.namespace))
        .unwrap();
    let directory = env.path(name);
    fs::create_dir_all(&directory).unwrap();
    let (log, directory) = (
        directory.join("sidecar.log"),
        directory.display().to_string(),
    );
    let args = [
        "--config=web",
        "--namespace",
        &env.namespace,
        "--directory",
        &directory,
        "--api=127.0.0.1:0",
    ];
    let who = ["--pod-name", name, "--pod-uid", &uid, "--container", "app"];
    let sidecar = programs::sidecar(&account, &[&args[..], &who].concat(), &log)
        .await
        .unwrap();
    // The sidecar logs the address of the local API after it starts to listen.
    let address = wait_for("the address of the local API", || async {
        let output = sidecar.process.output();
        let rest = output
            .lines()
            .find_map(|line| Some(line.split_once(" api=")?.1.to_owned()));
        rest.and_then(|rest| rest.split_whitespace().next().map(str::to_owned))
            .ok_or(output)
    });
    Pod {
        address: address.await.unwrap(),
        sidecar,
    }
}

/// An HTTP response.
#[derive(Debug)]
struct Response {
    status: u16,
    head: String,
    text: String,
}

impl Response {
    fn is(self, status: u16) -> Self {
        assert_eq!(self.status, status, "{self:?}");
        self
    }

    fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap()
    }

    fn detail(&self) -> String {
        self.json()["detail"].as_str().unwrap().to_owned()
    }
}

impl Pod {
    async fn open(
        &self,
        (method, path): (&str, &str),
        headers: &str,
        body: Option<&Value>,
    ) -> TcpStream {
        let mut stream = TcpStream::connect(&self.address).await.unwrap();
        let body = body.map_or_default(Value::to_string);
        let length = format!(
            "content-type: application/json\r\ncontent-length: {}\r\n",
            body.len()
        );
        // In HTTP/1.0, the end of the connection ends the body.
        let request =
            format!("{method} {path} HTTP/1.0\r\nhost: localhost\r\n{length}{headers}\r\n{body}");
        stream.write_all(request.as_bytes()).await.unwrap();
        stream
    }

    async fn call(
        &self,
        (method, path): (&str, &str),
        headers: &str,
        body: Option<&Value>,
    ) -> Response {
        let mut answer = String::new();
        let mut stream = self.open((method, path), headers, body).await;
        timeout(DEADLINE, stream.read_to_string(&mut answer))
            .await
            .unwrap()
            .unwrap();
        let (head, text) = answer.split_once("\r\n\r\n").unwrap();
        let status = head.split(' ').nth(1).unwrap().parse().unwrap();
        Response {
            status,
            head: head.to_lowercase(),
            text: text.to_owned(),
        }
    }

    async fn get(&self, path: &str) -> Response {
        self.call(("GET", path), "", None).await
    }

    async fn post(&self, path: &str, body: &Value) -> Response {
        self.call(("POST", path), "", Some(body)).await
    }

    /// Holds a lock while the stream is open. Returns the stream and its first event.
    async fn hold(&self, lock: &str, body: &Value) -> (BufReader<TcpStream>, Value) {
        let stream = self
            .open(("POST", &format!("/v1/locks/{lock}/hold")), "", Some(body))
            .await;
        let mut stream = BufReader::new(stream);
        let granted = line(&mut stream).await;
        assert_eq!(granted["event"], "granted", "{granted}");
        (stream, granted)
    }

    async fn file(&self, query: &str) -> Response {
        self.get(&format!("/v1/configs/web/files/app.yaml?{query}"))
            .await
    }
}

/// Returns the next JSON line.
async fn line(stream: &mut BufReader<TcpStream>) -> Value {
    loop {
        let mut text = String::new();
        let read = timeout(DEADLINE, stream.read_line(&mut text))
            .await
            .unwrap()
            .unwrap();
        assert!(read > 0, "the stream has ended");
        if text.starts_with('{') {
            return serde_json::from_str(&text).unwrap();
        }
    }
}

async fn waits(env: &TestEnv<'_>, pod: &Pod, lock: &str, count: u64) {
    wait_for(&format!("{count} to wait for {lock}"), || async {
        let response = pod.get(&format!("/v1/locks/{lock}")).await.is(200).json();
        if response["waiting"] == count {
            Ok(())
        } else {
            Err(response.to_string())
        }
    })
    .await
    .unwrap_or_else(|error| panic!("{error}: {}", env.get("lease", lock)));
}

#[tokio::test(flavor = "multi_thread")]
async fn two_pods_compete_for_one_lock() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    let (one, two) = (pod(&env, "web-1").await, pod(&env, "web-2").await);
    let (stream, first) = one.hold("job", &json!({"ttl": 600})).await;
    let busy = two.post("/v1/locks/job", &json!({})).await.is(409);
    assert!(
        busy.detail().contains("is held by web-1"),
        "{}",
        busy.detail()
    );
    let shown = env.get("lease", "job");
    assert!(
        shown["spec"]["holderIdentity"]
            .as_str()
            .unwrap()
            .starts_with("web-1"),
        "{shown}"
    );
    let claims: Value = serde_json::from_str(
        shown["metadata"]["annotations"]["quorate.io/lock"]
            .as_str()
            .unwrap(),
    )
    .unwrap();
    assert_eq!(
        claims["holders"][0]["runsIn"]["container"], "app",
        "{claims}"
    );

    // Closing the stream releases the lock: no pod waits until it expires.
    let asked = json!({"wait": 50, "ttl": 600});
    let waiting = two.post("/v1/locks/job", &asked);
    let closing = async {
        waits(&env, &one, "job", 1).await;
        drop(stream);
    };
    let second = tokio::join!(waiting, closing).0.is(201);
    assert!(second.json()["token"].as_u64() > first["token"].as_u64());
    assert!(second.head.contains("quorate-lamport:"), "{}", second.head);
    let lease = format!("/v1/locks/job/{}", second.json()["lease"].as_str().unwrap());

    // After a release, the next pod gets the lock.
    let (_stream, third) = {
        let waiting = one.hold("job", &asked);
        let giving = async {
            waits(&env, &two, "job", 1).await;
            two.call(("DELETE", &lease), "", None).await.is(204);
        };
        tokio::join!(waiting, giving).0
    };
    assert!(third["token"].as_u64() > second.json()["token"].as_u64());
}

#[tokio::test(flavor = "multi_thread")]
async fn an_ended_sidecar_keeps_its_lock_until_it_expires() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    let next = pod(&env, "next").await;
    for (name, signal) in [("killed", Signal::KILL), ("ended", Signal::TERM)] {
        let mut holder = pod(&env, name).await;
        let asked = Instant::now();
        let (_stream, granted) = holder.hold(name, &json!({"ttl": 3})).await;
        holder.sidecar.process.signal(signal);
        holder.sidecar.process.until_ended();
        let path = format!("/v1/locks/{name}");
        next.post(&path, &json!({"wait": 50})).await.is(201);
        let (took, promised) = (asked.elapsed(), &granted["validFor"]);
        assert!(
            took.as_secs_f64() > promised.as_f64().unwrap(),
            "{name}: the lock was granted after {took:?}, and promised for {promised} s"
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_repeated_count_with_the_same_key_counts_once() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    make(
        &env,
        "DistributedCounter",
        "orders",
        &json!({"initial": 10, "max": 20}),
    );
    let (one, two) = (pod(&env, "web-1").await, pod(&env, "web-2").await);
    let (path, key) = ("/v1/counters/orders/add", "idempotency-key: 7a1c\r\n");
    let first = one
        .call(("POST", path), key, Some(&json!({"by": 3})))
        .await
        .is(200)
        .json();
    assert_eq!(
        (&first["before"], &first["value"]),
        (&json!(10), &json!(13))
    );
    for pod in [&one, &two, &one] {
        let again = pod
            .call(("POST", path), key, Some(&json!({"by": 3})))
            .await
            .is(200)
            .json();
        assert_eq!(
            (&again["before"], &again["value"]),
            (&json!(10), &json!(13))
        );
    }
    assert_eq!(two.post(path, &json!({})).await.is(200).json()["value"], 14);
    let bounds = two.post(path, &json!({"by": 7})).await.is(409);
    assert!(
        bounds.detail().contains("above spec.max 20"),
        "{}",
        bounds.detail()
    );
    assert_eq!(env.get("dctr", "orders")["status"]["value"], 14);
    let missing = one.get("/v1/counters/none").await.is(404);
    assert!(
        missing.detail().contains("create it first"),
        "{}",
        missing.detail()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn receipts_fence_messages_between_pods() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    make(
        &env,
        "DistributedQueue",
        "mails",
        &json!({"maxAttempts": 3}),
    );
    let (one, two) = (pod(&env, "web-1").await, pod(&env, "web-2").await);
    let sent = json!({"payload": "to: all", "name": "order-7"});
    let first = one
        .post("/v1/queues/mails/messages", &sent)
        .await
        .is(201)
        .json();
    let again = two
        .post("/v1/queues/mails/messages", &sent)
        .await
        .is(201)
        .json();
    assert_eq!(
        (&first["duplicate"], &again["duplicate"], &again["id"]),
        (&json!(false), &json!(true), &first["id"])
    );

    // A consumer that stops extending its claim loses the message.
    let received = two
        .post(
            "/v1/queues/mails/receive",
            &json!({"wait": 50, "visibility": 1}),
        )
        .await
        .is(200)
        .json();
    let old = &received["messages"][0];
    assert_eq!(
        (&old["payload"], &old["attempts"], &old["sentBy"]),
        (&json!("to: all"), &json!(1), &json!("web-1"))
    );
    let received = one
        .post(
            "/v1/queues/mails/receive",
            &json!({"wait": 50, "visibility": 600}),
        )
        .await
        .is(200)
        .json();
    let new = &received["messages"][0];
    assert_eq!(
        (
            &new["attempts"],
            new["token"].as_u64() > old["token"].as_u64()
        ),
        (&json!(2), true)
    );
    let at = |message: &Value, what: &str| {
        format!(
            "/v1/queues/mails/{}/{what}",
            message["receipt"].as_str().unwrap()
        )
    };
    two.post(&at(old, "ack"), &json!({})).await.is(410);
    // The latest receipt is valid in any pod.
    two.post(&at(new, "extend"), &json!({"visibility": 60}))
        .await
        .is(200);
    two.post(&at(new, "ack"), &json!({})).await.is(204);
    one.post(&at(new, "ack"), &json!({})).await.is(204);
    let none = two
        .post("/v1/queues/mails/receive", &json!({}))
        .await
        .is(200)
        .json();
    assert_eq!(none["messages"], json!([]));
    let missing = two
        .post("/v1/queues/none/receive", &json!({}))
        .await
        .is(404);
    assert!(
        missing.detail().contains("create it first"),
        "{}",
        missing.detail()
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn missing_permissions_are_named() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    env.kubectl(&["delete", "rolebinding", "quorate-local-api"])
        .unwrap();
    let pod = pod(&env, "web-1").await;
    // Revoked permissions remain effective for a moment.
    wait_for("the permissions to be revoked", || async {
        let response = pod.post("/v1/locks/job", &json!({})).await;
        if response.status == 502 {
            Ok(())
        } else {
            Err(response.text)
        }
    })
    .await
    .unwrap();
    let message = json!({"payload": "x"});
    for (path, body) in [
        ("/v1/locks/job", json!({})),
        ("/v1/counters/orders/add", json!({})),
        ("/v1/queues/mails/messages", message),
        ("/v1/queues/mails/receive", json!({})),
    ] {
        let rejected = pod.post(path, &body).await.is(502);
        assert!(
            rejected
                .detail()
                .contains("forbidden: the service account needs permission to get"),
            "{}",
            rejected.detail()
        );
        let role = format!("--clusterrole=quorate-{}", path.split('/').nth(2).unwrap());
        assert!(rejected.detail().contains(&role), "{}", rejected.detail());
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_input_returns_problem_details() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    let pod = pod(&env, "web-1").await;
    let (mut stream, granted) = pod.hold("job", &json!({"ttl": 15})).await;
    for (method, path, body, status) in [
        ("POST", "/v1/locks/%FF", json!({}), 400),
        ("POST", "/v1/locks/job", json!({"ttl": 0}), 400),
        ("POST", "/v1/locks/job", json!({"ttl": 31_536_000}), 400),
        (
            "POST",
            "/v1/locks/job",
            json!({"mode": "permits", "take": 9, "of": 3}),
            409,
        ),
        ("PUT", "/v1/locks/job/none", json!({}), 404),
        ("DELETE", "/v1/locks/job/none", json!({}), 404),
        ("PATCH", "/v1/locks/job", json!({}), 405),
        ("GET", "/v1/configs/db", json!({}), 404),
        ("GET", "/v2", json!({}), 404),
    ] {
        let response = pod.call((method, path), "", Some(&body)).await.is(status);
        assert!(
            response
                .head
                .contains("content-type: application/problem+json"),
            "{}",
            response.head
        );
        assert_eq!(response.json()["status"], status);
    }
    // A Lease of another program is not changed, and the response names the reason.
    let foreign = json!({
        "apiVersion": "coordination.k8s.io/v1", "kind": "Lease", "metadata": {"name": "foreign"},
        "spec": {"holderIdentity": "client-go", "leaseDurationSeconds": 3600, "renewTime": "2026-01-01T00:00:00.000000Z"},
    });
    env.apply(&foreign.to_string());
    let busy = pod.post("/v1/locks/foreign", &json!({})).await.is(409);
    assert!(busy.detail().contains("client-go"), "{}", busy.detail());
    let held = line(&mut stream).await;
    assert_eq!(
        (&held["event"], &held["token"]),
        (&json!("held"), &granted["token"])
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn strong_reads_fail_without_an_api_server() {
    let shared = start().await;
    let env = new_env(&shared.cluster);
    let pod = pod(&env, "web-1").await;
    pod.sidecar.ready().await.unwrap();
    assert_eq!(
        pod.file("consistency=strong").await.is(200).text,
        "port: 8080\n"
    );
    publish(&env, 9090);
    wait_for("revision 2", || async {
        let response = pod.file("consistency=strong").await;
        if response.text == "port: 9090\n" {
            Ok(())
        } else {
            Err(response.text)
        }
    })
    .await
    .unwrap();
    let (mut stream, _) = pod.hold("job", &json!({"ttl": 4})).await;

    shared.cluster.api_servers[0].signal(Signal::STOP);
    let strong = pod.file("consistency=strong").await.is(503);
    assert!(
        strong.detail().contains("cannot be read now"),
        "{}",
        strong.detail()
    );
    assert_eq!(
        pod.file("consistency=weak").await.is(200).text,
        "port: 9090\n"
    );
    assert_eq!(
        pod.file("consistency=bounded&maxAge=300")
            .await
            .is(200)
            .text,
        "port: 9090\n"
    );
    pod.file("consistency=bounded&maxAge=0.1").await.is(503);
    // A lock that cannot be renewed expires, and its holder gets an event.
    let mut last = line(&mut stream).await;
    while last["event"] == "held" {
        last = line(&mut stream).await;
    }
    assert_eq!(last["event"], "lost", "{last}");

    shared.cluster.api_servers[0].signal(Signal::CONT);
    wait_for("strong reads", || async {
        let response = pod.file("consistency=strong").await;
        if response.status == 200 {
            Ok(())
        } else {
            Err(response.text)
        }
    })
    .await
    .unwrap();
}

/// Whether this program is installed.
fn has(program: &str) -> bool {
    Command::new(program)
        .arg("--version")
        .output()
        .is_ok_and(|output| output.status.success())
}

fn run(pod: &Pod, name: &str) -> Option<Output> {
    let (kind, program) = match name.rsplit_once('.').unwrap().1 {
        "sh" => ("curl", "sh"),
        "py" => ("python3", "python3"),
        "java" => ("javac", "java"),
        _ => ("node", "node"),
    };
    if !has(kind) {
        eprintln!("skipped: there is no {kind} here to run {name}");
        return None;
    }
    let path = root().join("docs/examples/local-api").join(name);
    let mut command = Command::new("timeout");
    command
        .arg("60")
        .arg(program)
        .arg(path)
        .env("EVENTS", "1")
        .env("QUORATE_URL", format!("http://{}", pod.address));
    Some(command.output().unwrap())
}

#[tokio::test(flavor = "multi_thread")]
async fn the_local_api_examples_run() {
    let cluster = &shared().await.cluster;
    let env = new_env(cluster);
    make(&env, "DistributedCounter", "orders", &json!({}));
    make(&env, "DistributedQueue", "mails", &json!({}));
    let pod = pod(&env, "web-1").await;
    pod.sidecar.ready().await.unwrap();
    for (name, expected) in [
        ("lock.sh", "working under token "),
        ("lock.py", "step 2 under token "),
        ("lock.mjs", "step 2 under token "),
        ("Lock.java", "step 2 under token "),
        ("counter.sh", "\"value\":1"),
        ("counter.py", "ids [3, 4, 5]"),
        ("counter.mjs", "from 5 to 15"),
        ("queue.sh", "\"payload\":\"to: all\""),
        ("queue.py", "attempt 1 of hello"),
        ("queue.mjs", "working on { n: 3 }"),
        ("config.sh", "port: 8080\nport: 8080\nport: 8080\n304"),
        ("config.py", "port: 8080"),
        ("config.mjs", "port: 8080"),
        ("events.sh", "\"revision\":1"),
        ("events.py", "web is at revision 1"),
        ("events.mjs", "config {\"config\":\"web\",\"revision\":1"),
    ] {
        let Some(output) = run(&pod, name) else {
            continue;
        };
        let (out, err) = (
            String::from_utf8_lossy(&output.stdout),
            String::from_utf8_lossy(&output.stderr),
        );
        let has_all = output.status.success() && expected.lines().all(|line| out.contains(line));
        assert!(has_all, "{name}: {}\n{out}\n{err}", output.status);
    }
    // The examples release their locks and acknowledge their messages.
    assert_eq!(
        pod.get("/v1/queues/mails/messages").await.is(200).json()["messages"],
        json!([])
    );
    assert_eq!(
        pod.get("/v1/locks/nightly").await.is(200).json()["holders"],
        json!([])
    );
}

#[test]
fn the_documentation_shows_the_tested_examples() {
    let text = fs::read_to_string(root().join("docs/reference/local-api.md")).unwrap();
    for entry in fs::read_dir(root().join("docs/examples/local-api")).unwrap() {
        let name = entry.unwrap().file_name().into_string().unwrap();
        assert!(
            text.contains(&format!("examples/local-api/{name}")),
            "docs/reference/local-api.md does not name {name}"
        );
    }
}
