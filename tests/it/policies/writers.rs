//! The policy on signatures, with the requests that the library and the operator send.

use std::{fs, path::Path, time::Duration};

use quorate_coordination::{
    Counter, CounterError, CounterState, Held, KubeNamespace, KubeRegister, Lock, LockError,
    LockState, Mode, Process, Session, counter::Operation, restore,
};
use quorate_crds::names::{RECORDED_UID, WRITER};
use quorate_harness::{
    cluster::client,
    programs::{self, path_of},
    test_env::TestEnv,
    wait::{DEADLINE, wait_for},
};
use serde_json::json;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use super::{UNSERVED, assert_denied, create, grant_in, pod_of, shared, token};

/// No lock expires or is renewed during a test.
const TTL: Duration = Duration::from_secs(3600);
const ACCOUNT: &str = "signs";
const NODE: &str = "signers";

/// A user of the library.
#[derive(Clone)]
pub struct Writer {
    namespace: KubeNamespace,
    session: Session,
}

impl Writer {
    pub async fn new(kubeconfig: &Path, namespace: &str, process: Option<Process>) -> Self {
        let mut session = Session::new("web-0").unwrap();
        session.process = process;
        let namespace = KubeNamespace::new(client(kubeconfig).await.unwrap(), namespace);
        Self { namespace, session }
    }

    /// Creates a pod, and returns a writer with its token.
    async fn pod(env: &TestEnv<'_>, namespace: &str, name: &str) -> Self {
        let uid = pod_of(env, namespace, (ACCOUNT, name), &json!({"nodeName": NODE}));
        let rules =
            "{apiGroups: [coordination.k8s.io, quorate.io], resources: ['*'], verbs: ['*']}";
        let account = format!("--serviceaccount={namespace}:{ACCOUNT}");
        grant_in(env, namespace, (ACCOUNT, rules), &[&account]);
        let kubeconfig = token(env, namespace, ACCOUNT, Some((name, &uid)));
        let process = Process::of_pod(name.to_owned(), uid, Some("app".to_owned()));
        let writer = Self::new(&kubeconfig, namespace, Some(process)).await;
        let permitted = wait_for("the pod's permissions", || async {
            writer
                .lock("any")
                .state()
                .await
                .map_err(|error| error.to_string())
        });
        permitted.await.unwrap();
        writer
    }

    fn uid(&self) -> &str {
        &self.session.process.as_ref().unwrap().uid
    }

    fn posing_as(&self, other: &Self) -> Self {
        Self {
            namespace: self.namespace.clone(),
            session: other.session.clone(),
        }
    }

    fn lock(&self, name: &str) -> Lock<KubeRegister<LockState>> {
        Lock::on_lease(&self.namespace, name, self.session.clone(), TTL).unwrap()
    }

    pub async fn hold(&self, name: &str) -> Result<Held<KubeRegister<LockState>>, LockError> {
        self.lock(name)
            .acquire(Mode::Exclusive, Some(DEADLINE))
            .await
    }

    async fn cycle(&self, name: &str) -> Result<(), String> {
        let cycle = async { self.hold(name).await?.release().await };
        cycle.await.map_err(|error| error.to_string())
    }

    /// Increments the counter. Dropping the handle is another write.
    async fn count(&self) -> Result<Counter, CounterError> {
        let counter =
            Counter::on_object(&self.namespace, "signed", self.session.clone(), DEADLINE)?;
        counter.perform(Operation::Add(1), None).await?;
        Ok(counter)
    }
}

fn create_counter(env: &TestEnv<'_>, namespace: &str) {
    let counter = json!({"apiVersion": "quorate.io/v1alpha1", "kind": "DistributedCounter",
        "metadata": {"name": "signed"}, "spec": {}});
    create(env, namespace, &[], &counter).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn a_person_can_write_after_a_pod() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let pod = Writer::pod(&env, &env.namespace, "a").await;
    let person = Writer::new(&cluster.kubeconfig(0), &env.namespace, None).await;
    let signature = || env.get("lease", "signed")["metadata"]["annotations"][WRITER].clone();
    pod.cycle("signed").await.unwrap();
    // client-go's leader election changes the spec, and keeps the annotations.
    let spec = r#"{"spec": {"leaseTransitions": 7}}"#;
    env.kubectl(&["patch", "lease", "signed", "-p", spec])
        .unwrap();
    assert_eq!(signature(), pod.uid());
    person.cycle("signed").await.unwrap();
    assert!(signature().is_null());
    let held = pod.hold("signed").await.unwrap();
    person
        .lock("signed")
        .force_release(held.claim())
        .await
        .unwrap();

    create_counter(&env, &env.namespace);
    let signature = || env.get("dctr", "signed")["status"]["lastWrite"]["uid"].clone();
    let _handle = pod.count().await.unwrap();
    assert_eq!(signature(), pod.uid());
    let _other = person.count().await.unwrap();
    assert!(signature().is_null());

    let _last = pod.count().await.unwrap();
    let restored = format!("{RECORDED_UID}=old");
    env.kubectl(&["annotate", "--overwrite", "dctr/signed", &restored])
        .unwrap();
    restore::resume::<CounterState>(&person.namespace, "signed", 100)
        .await
        .unwrap();
}

/// The pod of a CI job has these variables for other reasons.
#[tokio::test(flavor = "multi_thread")]
async fn the_plugin_in_a_pod_can_use_a_kubeconfig() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    create_counter(&env, &env.namespace);
    for line in ["lock run signed -- true", "counter add signed"] {
        let mut plugin = tokio::process::Command::new(path_of("kubectl-quorate").unwrap());
        plugin.args(["-n", &env.namespace]).args(line.split(' '));
        plugin.env("KUBECONFIG", cluster.kubeconfig(0));
        plugin.envs([("POD_NAME", "runner"), ("POD_UID", "u")]);
        let output = plugin.output().await.unwrap();
        assert!(output.status.success(), "{output:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn operator_and_sidecar_can_use_a_kubeconfig() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let (kubeconfig, namespace) = (cluster.kubeconfig(0), &env.namespace);
    let in_pod = |more: &str| format!("--pod-name=p --pod-uid=u --namespace={namespace} {more}");

    let line = in_pod(&format!(
        "--leader-elect --leader-elect-namespace={namespace}"
    ));
    let (arguments, log): (Vec<_>, _) = (line.split(' ').collect(), env.path("operator.log"));
    let operator = programs::operator(&kubeconfig, &arguments, &log).await;
    let _operator = operator.unwrap();
    let elected = wait_for("its Lease", || async {
        env.kubectl(&["get", "lease", "quorate-operator"])
            .map_err(|_| fs::read_to_string(&log).unwrap())
    });
    elected.await.unwrap();

    let files = env.path("files").display().to_string();
    let line = in_pod(&format!(
        "--config=web --directory={files} --api=127.0.0.1:0"
    ));
    let (arguments, log): (Vec<_>, _) = (line.split(' ').collect(), env.path("sidecar.log"));
    let sidecar = programs::sidecar(&kubeconfig, &arguments, &log).await;
    let sidecar = sidecar.unwrap();
    let address = sidecar.api_address().await.unwrap();
    let mut stream = TcpStream::connect(address).await.unwrap();
    let request = "POST /v1/locks/signed HTTP/1.0\r\nhost: localhost\r\n\
        content-type: application/json\r\ncontent-length: 2\r\n\r\n{}";
    stream.write_all(request.as_bytes()).await.unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).await.unwrap();
    assert!(response.contains("validFor"), "{response}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_pod_cannot_write_as_another_pod() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let attempts = async |namespace: &str| {
        let victim = Writer::pod(&env, namespace, "signs-a").await;
        let pod = Writer::pod(&env, namespace, "signs-b").await;
        let person = Writer::new(&cluster.kubeconfig(0), namespace, None).await;
        create_counter(&env, namespace);
        victim.cycle("signed").await.unwrap();
        let _handle = victim.count().await.unwrap();
        // The victim's signature stays under another value.
        let patch = r#"-p={"status": {"value": 7}}"#;
        let patched = cluster.kubectl(&[
            "-n",
            namespace,
            "patch",
            "dctr/signed",
            "--subresource=status",
            "--type=merge",
            patch,
        ]);
        let mut attempts = vec![patched.map(drop).map_err(|error| format!("{error:#}"))];
        for forger in [pod.posing_as(&victim), person.posing_as(&victim)] {
            attempts.push(forger.cycle("signed").await);
            attempts.push(forger.cycle("signed-new").await);
            attempts.push(
                forger
                    .count()
                    .await
                    .map(drop)
                    .map_err(|error| error.to_string()),
            );
        }
        attempts
    };
    for attempt in attempts(&env.namespace).await {
        let message = assert_denied("writers", attempt);
        assert!(message.contains("can only name itself"), "{message}");
    }
    for attempt in attempts(UNSERVED).await {
        attempt.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_operator_releases_a_lock_that_a_pod_signed() {
    let cluster = &shared().await.cluster;
    let env = TestEnv::new(cluster);
    let node = json!({"apiVersion": "v1", "kind": "Node", "metadata": {"name": NODE},
        "status": {"conditions": [{"type": "Ready", "status": "True"}]}});
    create(&env, &env.namespace, &[], &node).unwrap();
    let pod = Writer::pod(&env, &env.namespace, "a").await;
    let start_instance = || {
        let (mut writer, log) = (pod.clone(), env.path("termination-log"));
        fs::write(&log, "").unwrap();
        writer
            .session
            .process
            .as_mut()
            .unwrap()
            .mark_instance(&log)
            .unwrap();
        (writer, fs::read_to_string(log).unwrap())
    };
    let ((crashed, message), (living, _)) = (start_instance(), start_instance());
    let kept = living.hold("kept").await.unwrap();
    let _early = crashed.hold("early").await.unwrap();
    // By its times, the crashed instance ran both processes: the node's clock was set back.
    let status = json!({"status": {"containerStatuses": [{
        "name": "app", "image": "none", "imageID": "", "ready": false, "restartCount": 0,
        "state": {"terminated": {
            "exitCode": 1, "containerID": "containerd://x", "message": message,
            "startedAt": "2000-01-01T00:00:00Z", "finishedAt": "2200-01-01T00:00:00Z",
        }},
    }]}});
    env.kubectl(&[
        "patch",
        "pod",
        "a",
        "--subresource=status",
        "-p",
        &status.to_string(),
    ])
    .unwrap();
    living.cycle("early").await.unwrap();
    // No event of the pod follows a claim that lands after its end.
    let _late = crashed.hold("late").await.unwrap();
    living.cycle("late").await.unwrap();
    kept.release().await.unwrap();
}
