//! Third-party programs that watch files detect every change completely, in pods with an injected
//! sidecar on a real node. The injected hooks reach the application. All tests share one cluster.

mod applications;
mod compared;

use std::{
    fs,
    ops::RangeInclusive,
    path::PathBuf,
    process::{Command, Stdio},
};

use quorate_harness::{
    Cluster,
    cluster::root,
    images::Image,
    installation::{self, Turn, pod},
    node::{self, BUSYBOX},
    programs::http_get,
    shared::Shared,
    test_env::condition,
    wait::{DEADLINE, wait_for},
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    sync::Mutex,
    time::timeout,
};

/// How often each file contains its value, so that truncated and mixed content is detected.
const COPIES: usize = 1000;
/// Values that the test sets one by one, and waits for each.
const ONE_BY_ONE: RangeInclusive<usize> = 2..=6;
/// Values that the test sets without waiting, except for the last.
const AT_ONCE: RangeInclusive<usize> = 7..=12;

/// Returns the cluster with the watchers' images, or none where a node or the images are not
/// available.
pub async fn cluster() -> Option<Turn> {
    static SHARED: Shared<Mutex<Cluster>> = Shared::new();
    if !node::available() {
        return None;
    }
    let files = files_of_images().map_err(|why| node::skip(&why)).ok()?;
    let shared = SHARED
        .get(|| async { Mutex::new(with_images(files).await) })
        .await;
    Some(Turn::with(shared).await)
}

/// Returns a folder with the files of each image, or the reason why they cannot be built here.
pub fn files_of_images() -> Result<PathBuf, String> {
    let script = root().join("tests/interop/watchers/build.sh");
    let run = Command::new(script)
        .stderr(Stdio::inherit())
        .output()
        .unwrap();
    let printed = String::from_utf8_lossy(&run.stdout).trim().to_owned();
    assert!(
        run.status.success() || !printed.is_empty(),
        "tests/interop/watchers/build.sh failed; the reason is above"
    );
    if run.status.success() {
        Ok(PathBuf::from(printed))
    } else {
        Err(printed)
    }
}

async fn with_images(files: PathBuf) -> Cluster {
    let cluster = installation::cluster().await.unwrap();
    for name in ["viper", "watchdog", "nginx", "servers"] {
        let mut image = Image::default();
        image.tree(&files.join(name)).unwrap();
        let archive = image
            .write(
                &image_of(name),
                &cluster.folder().join(format!("{name}.tar")),
            )
            .unwrap();
        cluster
            .node
            .as_ref()
            .unwrap()
            .import(&archive.path)
            .unwrap();
        fs::remove_file(archive.path).unwrap();
    }
    // Two releases of the drills' application, which shares the Python of watchdog.
    let node = cluster.node.as_ref().unwrap();
    for release in ["localhost/gunicorn:1", "localhost/gunicorn:2"] {
        node.tag(&image_of("watchdog"), release).unwrap();
    }
    cluster
}

pub fn image_of(name: &str) -> String {
    format!("localhost/{name}:1")
}

/// A namespace with the config `web`, which has the value 1 at first.
struct TestApp<'a> {
    cluster: &'a Cluster,
    namespace: &'a str,
}

impl<'a> TestApp<'a> {
    fn new(cluster: &'a Cluster, namespace: &'a str) -> Self {
        cluster
            .kubectl(&["create", "namespace", namespace])
            .unwrap();
        let test_app = Self { cluster, namespace };
        test_app
            .kubectl(&["create", "serviceaccount", "web"])
            .unwrap();
        test_app.set("1");
        test_app
    }

    fn kubectl(&self, args: &[&str]) -> anyhow::Result<String> {
        self.cluster
            .kubectl(&[&["-n", self.namespace], args].concat())
    }

    fn get(&self, args: &[&str]) -> Result<Value, String> {
        let text = self
            .kubectl(&[&["get", "-o", "json"], args].concat())
            .map_err(|error| error.to_string())?;
        serde_json::from_str(&text).map_err(|error| error.to_string())
    }

    fn apply(&self, manifest: &Value) {
        let file = self.cluster.folder().join("applied");
        fs::write(&file, manifest.to_string()).unwrap();
        self.kubectl(&["apply", "-f", &file.display().to_string()])
            .unwrap();
    }

    /// Changes the config's value.
    fn set(&self, value: &str) {
        self.apply(&json!({
            "apiVersion": "quorate.io/v1alpha1", "kind": "DistributedConfig", "metadata": {"name": "web"},
            "spec": {
                "layers": [{"name": "a", "inline": {"value": value, "copies": vec![value; COPIES]}}],
                "files": [
                    {"path": "app.json"}, {"path": "below/app.json"},
                    {"path": "nginx.conf", "template": include_str!("../interop/watchers/nginx/nginx.conf")},
                ],
                "access": {"serviceAccounts": ["web"]},
                "selector": {"matchLabels": {"app": "web"}},
                "rollout": {"strategy": "Immediate"},
            },
        }));
    }

    /// Starts a pod with a sidecar, waits until it is ready, and returns it. `change` sets the
    /// application's containers, which run as the sidecar's user.
    async fn start(
        &self,
        name: &str,
        annotations: &[(&str, &str)],
        change: impl FnOnce(&mut Value),
    ) -> Value {
        let mut pod =
            pod(&json!({"name": name, "labels": {"app": "web", "quorate.io/inject": "true"}}));
        pod["metadata"]["annotations"] = json!({"quorate.io/config": "web"});
        for (annotation, value) in annotations {
            pod["metadata"]["annotations"][format!("quorate.io/{annotation}")] = json!(value);
        }
        pod["spec"]["serviceAccountName"] = json!("web");
        pod["spec"]["securityContext"] = json!({"runAsUser": 65532, "runAsNonRoot": true});
        change(&mut pod["spec"]);
        self.apply(&pod);
        self.ready(name).await
    }

    /// Waits until a pod is ready, and returns it.
    async fn ready(&self, name: &str) -> Value {
        let is_ready = |pod: &Value| condition(pod, "Ready")["status"] == "True";
        let pod = ("pod", self.namespace, name);
        let ready = self.cluster.until(pod, "it to be ready", is_ready);
        ready.await.unwrap()
    }

    /// Returns the log lines of a container.
    fn log(&self, pod: &str, container: &str) -> anyhow::Result<Vec<String>> {
        let log = self.cluster.log(self.namespace, pod, container)?;
        Ok(log.lines().map(str::to_owned).collect())
    }

    /// Waits until a container has logged this line.
    async fn until_logged(&self, pod: &str, container: &str, line: &str) {
        wait_for(&format!("{pod} to log {line:?}"), || async {
            let log = self
                .log(pod, container)
                .map_err(|error| error.to_string())?;
            if log.iter().any(|logged| logged == line) {
                Ok(())
            } else {
                Err(log.join("\n"))
            }
        })
        .await
        .unwrap();
    }

    /// Reads a pod's file through the node's file system.
    fn on_disk(&self, pod: &Value, path: &str) -> String {
        let uid = pod["metadata"]["uid"].as_str().unwrap();
        let volume = self
            .cluster
            .node
            .as_ref()
            .unwrap()
            .volume(uid, "empty-dir", "quorate");
        fs::read_to_string(volume.join("web").join(path)).unwrap()
    }

    /// Deletes the namespace, so that nothing disturbs the next test.
    fn close(self) {
        self.cluster
            .kubectl(&["delete", "namespace", self.namespace, "--wait=false"])
            .unwrap();
    }
}

/// A program that watches a file of the config, and a file in a subfolder.
struct Watcher<'a> {
    /// The name of its image.
    name: &'a str,
    file: &'a [&'a str],
    in_folder: &'a [&'a str],
    /// Whether it detects changes in subfolders.
    sees_folders: bool,
}

impl Watcher<'_> {
    /// Checks that the program reports each change that the test waits for, and the last of many,
    /// and that it never reads an incomplete file.
    async fn sees_each_change(&self) {
        let Some(cluster) = cluster().await else {
            return;
        };
        let test_app = TestApp::new(&cluster, self.name);
        let container = |name: &str, command: &[&str]| json!({"name": name, "image": image_of(self.name), "command": command});
        let containers = json!([
            container("file", self.file),
            container("in-folder", self.in_folder)
        ]);
        test_app
            .start(self.name, &[], |spec| spec["containers"] = containers)
            .await;
        for container in ["file", "in-folder"] {
            test_app.until_logged(self.name, container, "watches").await;
        }
        for value in ONE_BY_ONE {
            test_app.set(&value.to_string());
            test_app
                .until_logged(self.name, "file", &whole(value))
                .await;
        }
        for value in AT_ONCE {
            test_app.set(&value.to_string());
        }
        let last = whole(*AT_ONCE.end());
        test_app.until_logged(self.name, "file", &last).await;
        if self.sees_folders {
            test_app.until_logged(self.name, "in-folder", &last).await;
        } else {
            // docs/config/watchers.md documents this.
            let log = test_app.log(self.name, "in-folder").unwrap();
            assert!(!log.contains(&last), "{log:?}");
        }
        for container in ["file", "in-folder"] {
            let log = test_app.log(self.name, container).unwrap();
            assert!(is_all_whole_and_in_order(&log), "{log:?}");
        }
        test_app.close();
    }
}

fn whole(value: usize) -> String {
    format!("saw {value} {COPIES}")
}

fn is_all_whole_and_in_order(log: &[String]) -> bool {
    let expected: Vec<String> = (1..=*AT_ONCE.end()).map(whole).collect();
    let seen = log.iter().filter(|line| *line != "watches");
    let places: Vec<Option<usize>> = seen
        .map(|line| expected.iter().position(|whole| whole == line))
        .collect();
    places.is_sorted() && places.iter().all(Option::is_some)
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "the nightly tests run it; watchdog reads the same changes, and `compared` has viper"]
async fn viper_sees_each_change() {
    let viper = Watcher {
        name: "viper",
        file: &["/viper", "/etc/quorate/web/app.json"],
        in_folder: &["/viper", "/etc/quorate/web/below/app.json"],
        // viper watches the file's folder, which is replaced by each change.
        sees_folders: false,
    };
    viper.sees_each_change().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn watchdog_sees_each_change() {
    let watchdog = Watcher {
        name: "watchdog",
        file: &[
            "/usr/bin/python3",
            "/app/main.py",
            "/etc/quorate/web",
            "app.json",
        ],
        in_folder: &[
            "/usr/bin/python3",
            "/app/main.py",
            "/etc/quorate/web",
            "below/app.json",
        ],
        sees_folders: true,
    };
    watchdog.sees_each_change().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn nginx_reloads_only_on_the_injected_signal() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "nginx");
    let nginx = |user: u32| {
        move |spec: &mut Value| {
            spec["shareProcessNamespace"] = json!(true);
            spec["securityContext"]["runAsUser"] = json!(user);
            let command = [
                "/usr/sbin/nginx",
                "-e",
                "stderr",
                "-c",
                "/etc/quorate/web/nginx.conf",
            ];
            spec["containers"][0]["command"] = json!(command);
            spec["containers"][0]["image"] = json!(image_of("nginx"));
            spec["containers"][0]["volumeMounts"] = json!([{"name": "tmp", "mountPath": "/tmp"}]);
            spec["volumes"] = json!([{"name": "tmp", "emptyDir": {"medium": "Memory"}}]);
        }
    };
    let by_signal = ("notify-signal", "HUP:nginx");
    let notified = [
        test_app.start("notified", &[by_signal], nginx(65532)).await,
        test_app
            .start("notified-as-101", &[by_signal, ("user", "101")], nginx(101))
            .await,
    ];
    let unnotified = test_app.start("unnotified", &[], nginx(65532)).await;
    serves(&unnotified, 1).await;
    for value in ONE_BY_ONE {
        test_app.set(&value.to_string());
        for pod in &notified {
            serves(pod, value).await;
        }
    }
    for value in AT_ONCE {
        test_app.set(&value.to_string());
    }
    let last = *AT_ONCE.end();
    for pod in &notified {
        serves(pod, last).await;
    }

    // The pod without the signal has the same files, but still serves the value from its start.
    wait_for("the last change on disk", || async {
        let file = test_app.on_disk(&unnotified, "nginx.conf");
        if file.contains(&format!("\"{last}\\n\"")) {
            Ok(())
        } else {
            Err(file)
        }
    })
    .await
    .unwrap();
    serves(&unnotified, 1).await;
    for pod in ["notified", "notified-as-101"] {
        // nginx could read the files at every reload, and was never restarted.
        assert_eq!(
            test_app.get(&["pod", pod]).unwrap()["status"]["containerStatuses"][0]["restartCount"],
            0
        );
        let log = test_app.log(pod, "app").unwrap().join("\n");
        assert!(
            log.contains("signal 1 (SIGHUP)")
                && !log.contains("[emerg]")
                && !log.contains("[alert]"),
            "{log}"
        );
    }
    test_app.close();
}

/// An application that reads its value once, and answers a POST when the body has arrived.
const WSGI: &str = r#"
import json
VALUE = json.load(open("/etc/quorate/web/app.json"))["value"]
def application(request, respond):
    print(request["REQUEST_METHOD"], flush=True)
    request["wsgi.input"].read()
    respond("200 OK", [])
    return [VALUE.encode()]
"#;

#[tokio::test(flavor = "multi_thread")]
#[ignore = "the nightly tests run it; nginx reloads on the same signal"]
async fn gunicorn_keeps_a_request_through_a_reload() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "prefork");
    test_app.apply(&json!({
        "apiVersion": "v1", "kind": "ConfigMap", "metadata": {"name": "code"},
        "data": {"held.py": WSGI},
    }));
    let pod = test_app.start("web", &[("notify-signal", "HUP:gunicorn")], |spec| {
        spec["shareProcessNamespace"] = json!(true);
        spec["containers"] = json!([{
            "name": "app", "image": image_of("gunicorn"),
            "command": ["/usr/bin/gunicorn", "--bind=0.0.0.0:8080", "--chdir=/code",
                "--timeout=600", "--graceful-timeout=600", "held"],
            "volumeMounts": [{"name": "code", "mountPath": "/code"},
                {"name": "tmp", "mountPath": "/tmp"}],
        }]);
        spec["volumes"] = json!([
            {"name": "code", "configMap": {"name": "code"}},
            {"name": "tmp", "emptyDir": {"medium": "Memory"}},
        ]);
    });
    let pod = pod.await;
    serves(&pod, 1).await;
    let address = (pod["status"]["podIP"].as_str().unwrap(), 8080);
    let mut held = TcpStream::connect(address).await.unwrap();
    let request = b"POST / HTTP/1.0\r\ncontent-length: 1\r\n\r\n";
    held.write_all(request).await.unwrap();
    test_app.until_logged("web", "app", "POST").await;

    test_app.set("2");
    // The only old worker is busy, so this request hangs until there is a new one.
    timeout(DEADLINE, serves(&pod, 2)).await.unwrap();
    held.write_all(b".").await.unwrap();
    let mut answer = String::new();
    held.read_to_string(&mut answer).await.unwrap();
    assert!(answer.ends_with("\r\n\r\n1"), "{answer:?}");
    test_app.close();
}

/// Waits until a pod serves a value. It must serve some value at any time.
async fn serves(pod: &Value, value: usize) {
    let address = format!("{}:8080", pod["status"]["podIP"].as_str().unwrap());
    wait_for(&format!("the pod to serve {value}"), || async {
        let (status, body) = http_get(&address, "/")
            .await
            .map_err(|error| error.to_string())?;
        let served: usize = body.trim().parse().expect("a value");
        assert_eq!(status, 200);
        if served == value { Ok(()) } else { Err(body) }
    })
    .await
    .unwrap();
}

/// Two scripts and their shell, which an init container copies into a volume.
const TOOLS: &str = r#"
cp /bin/busybox /tools/busybox
cat >/tools/check <<'END'
#!/tools/busybox sh
! /tools/busybox grep -q bad "$QUORATE_STAGED/app.json"
END
cat >/tools/notify <<'END'
#!/tools/busybox sh
echo "$1 $QUORATE_CONFIG $QUORATE_REVISION" | /tools/busybox nc 127.0.0.1 9000
END
chmod +x /tools/check /tools/notify
"#;

#[tokio::test(flavor = "multi_thread")]
async fn hooks_can_run_programs_from_a_volume() {
    let Some(cluster) = cluster().await else {
        return;
    };
    let test_app = TestApp::new(&cluster, "tools");
    let annotations = [
        ("tools-volume", "tools"),
        ("order", "last"),
        ("check-exec", "/tools/check"),
        ("notify-exec", "/tools/notify changed:"),
    ];
    let pod = test_app.start("tools", &annotations, |spec| {
        spec["initContainers"] = json!([{
            "name": "tools", "image": BUSYBOX, "command": ["sh", "-c", TOOLS],
            "volumeMounts": [{"name": "tools", "mountPath": "/tools"}],
        }]);
        spec["volumes"] = json!([{"name": "tools", "emptyDir": {"medium": "Memory"}}]);
        // Prints what it receives. Plain `nc -l` closes the connection at once, because its own
        // input has ended, and the other nc could then end before it has sent anything.
        spec["containers"][0]["command"] =
            json!(["nc", "-ll", "-p", "9000", "-e", "sh", "-c", "cat >&2"]);
    });
    let pod = pod.await;
    for value in 2..=3 {
        test_app.set(&value.to_string());
        test_app
            .until_logged("tools", "app", &format!("changed: web {value}"))
            .await;
    }
    // Only a revision that the pod has reported is good to roll back to.
    let is_reported = |config: &Value| {
        config["status"]["revision"] == 3 && config["status"]["pods"]["applied"] == 1
    };
    let reported = cluster.until(("dcfg", "tools", "web"), "the pod's report", is_reported);
    reported.await.unwrap();
    test_app.set("bad");
    wait_for("the rejection", || async {
        let config = test_app.get(&["dcfg", "web"])?;
        if config["status"]["phase"] == "RolledBack" {
            Ok(())
        } else {
            Err(config["status"].to_string())
        }
    })
    .await
    .unwrap();
    assert!(test_app.on_disk(&pod, "app.json").contains("\"3\""));
    let log = test_app.log("tools", "app").unwrap();
    assert!(
        log.iter()
            .all(|line| ["changed: web 2", "changed: web 3"].contains(&line.as_str())),
        "{log:?}"
    );
    test_app.close();
}
