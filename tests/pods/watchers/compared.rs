//! Each watcher reads a config and a ConfigMap volume in one pod, and must see of the config all
//! that it sees of the volume.
//! docs/config/watchers.md has the results.

use std::fs;

use quorate_harness::{Cluster, images::Image, tools, wait::wait_for};
use serde_json::{Map, Value, json};

use super::{TestApp, cluster, image_of};

/// What each watcher is given, by the suffix of its container's name.
const PLACES: [(&str, &str); 2] = [("map", "/map"), ("config", "/etc/quorate/web")];
/// The sidecar's store, which has the candidates. A watcher of it is the negative control.
const STORE: &str = "/etc/quorate/..store.web";
/// The value of the file that is added, and of the revision that the pod only votes on.
const ADDED: &str = "added";
const CANDIDATE: &str = "candidate";

/// A program that logs `saw VALUE` for what it reads.
struct Watcher {
    name: &'static str,
    image: &'static str,
    /// `DIR` stands for the directory.
    command: &'static str,
    /// What it logs once it watches.
    begun: &'static str,
    /// Whether it enters all folders.
    is_recursive: bool,
    sees_added_files: bool,
}

impl Watcher {
    const fn new(name: &'static str, image: &'static str, command: &'static str) -> Self {
        Self {
            name,
            image,
            command,
            begun: "watches",
            is_recursive: false,
            sees_added_files: false,
        }
    }

    fn container(&self, (place, directory): (&str, &str)) -> Value {
        let command = self.command.replace("DIR", directory);
        json!({
            "name": format!("{}-{place}", self.name), "image": image_of(self.image),
            "command": command.split(' ').collect::<Vec<_>>(),
            "volumeMounts": [{"name": "map", "mountPath": "/map"}],
        })
    }
}

/// The files for a value: one for the programs that read JSON, and one for Traefik. Of routers with
/// one name, Traefik takes the first that it finds, so a second router has the value in its name.
fn files(value: &str, has_added: bool) -> Map<String, Value> {
    let routes = |name: &str, value: &str| {
        let router = |rule: String| json!({"rule": rule, "service": "noop@internal"});
        let routers = json!({
            name: router(format!("Host(`saw-{value}`)")),
            format!("of-{value}"): router("Host(`other`)".to_owned()),
        });
        json!({"http": {"routers": routers}})
    };
    let mut files = vec![
        ("app.json", json!({"value": value, "copies": []})),
        ("app.yaml", routes("app", value)),
    ];
    if has_added {
        files.push(("added.json", json!({"value": ADDED})));
        files.push(("added.yaml", routes("added", ADDED)));
    }
    let as_text = |(path, content): (&str, Value)| (path.to_owned(), content.to_string().into());
    files.into_iter().map(as_text).collect()
}

struct Comparison<'a> {
    app: TestApp<'a>,
    watchers: &'a [Watcher],
    pod: Value,
}

impl Comparison<'_> {
    /// Gives the plain volume these files. A change of the pod has kubelet update it at once.
    async fn mount(&self, files: &Map<String, Value>) {
        write_map(&self.app, "plain", files);
        let (node, uid) = (
            self.app.cluster.node.as_ref().unwrap(),
            &self.pod["metadata"]["uid"],
        );
        let volume = node.volume(uid.as_str().unwrap(), "configmap", "map");
        let has_file = |(path, text): (&String, &Value)| {
            fs::read_to_string(volume.join(path)).is_ok_and(|found| found == *text)
        };
        let updated = wait_for("kubelet to update the volume", || async {
            if files.iter().all(has_file) {
                return Ok(());
            }
            let now = jiff::Timestamp::now().as_second().to_string();
            let path = format!("/api/v1/namespaces/{}/pods/watchers", self.app.namespace);
            let patch = json!({"metadata": {"annotations": {"touched": now}}});
            self.app.cluster.merge(&path, &patch).unwrap();
            Err("it has other files".to_owned())
        });
        updated.await.unwrap();
    }

    /// Gives both places these files.
    async fn change(&self, value: &str, has_added: bool) {
        let files = files(value, has_added);
        self.mount(&files).await;
        self.all_see(value, async || write_map(&self.app, "source", &files))
            .await;
    }

    /// The values that a container has logged, without repetitions.
    fn seen(&self, watcher: &Watcher, place: &str) -> Vec<String> {
        let log = self.log(watcher, place);
        let words: Vec<_> = log
            .split(|letter: char| !letter.is_alphanumeric())
            .collect();
        let sightings = words.windows(2).filter(|pair| pair[0] == "saw");
        let mut seen: Vec<_> = sightings.map(|pair| pair[1].to_owned()).collect();
        seen.dedup();
        seen
    }

    fn log(&self, watcher: &Watcher, place: &str) -> String {
        let log = self
            .app
            .log("watchers", &format!("{}-{place}", watcher.name));
        log.unwrap_or_default().join("\n")
    }

    /// Makes a change of the config, and waits until each watcher reports this value anew.
    async fn all_see(&self, value: &str, change: impl AsyncFnOnce()) {
        let before: Vec<_> = (self.watchers.iter())
            .map(|watcher| self.seen(watcher, "config").len())
            .collect();
        change().await;
        for (watcher, known) in self.watchers.iter().zip(before) {
            let what = format!("{} to see {value}", watcher.name);
            let has_it = wait_for(&what, || async {
                let mut news = self.seen(watcher, "config").into_iter().skip(known);
                (news.any(|seen| seen == value).then_some(()))
                    .ok_or_else(|| self.log(watcher, "config"))
            });
            has_it.await.unwrap();
        }
    }

    /// Gives the config two values in a row, of which the plain volume gets only the second.
    async fn change_twice(&self, first: &str, second: &str) {
        self.mount(&files(second, true)).await;
        let path = format!(
            "/api/v1/namespaces/{}/configmaps/source",
            self.app.namespace
        );
        let write = |value| {
            self.app
                .cluster
                .merge(&path, &json!({"data": files(value, true)}))
                .unwrap()
        };
        self.all_see(second, async || drop([first, second].map(write)))
            .await;
    }

    /// Has the pod vote on a revision that is never published, and then replaces that by `value`.
    async fn change_past_a_candidate(&self, value: &str) {
        let app = &self.app;
        app.kubectl(&["annotate", "dcfg/web", "quorate.io/paused=true"])
            .unwrap();
        change_config(app, &json!({"rollout": {"strategy": "Quorum"}})).await;
        write_map(app, "source", &files(CANDIDATE, true));
        let config = ("dcfg", app.namespace, "web");
        let has_voted = |config: &Value| config["status"]["candidate"]["accepted"] == 1;
        let voted = app
            .cluster
            .until(config, "the vote", has_voted)
            .await
            .unwrap();
        for watcher in self.watchers.iter().filter(|watcher| watcher.is_recursive) {
            self.until_logged(watcher, "store", CANDIDATE).await;
        }
        let abort = format!(
            "quorate.io/abort={}",
            voted["status"]["candidate"]["revision"]
        );
        app.kubectl(&["annotate", "dcfg/web", &abort]).unwrap();
        let is_aborted = |config: &Value| config["status"]["phase"] == "RolledBack";
        app.cluster
            .until(config, "the abort", is_aborted)
            .await
            .unwrap();
        app.kubectl(&["annotate", "dcfg/web", "quorate.io/paused-"])
            .unwrap();
        self.change(value, true).await;
    }

    async fn until_logged(&self, watcher: &Watcher, place: &str, text: &str) {
        let what = format!("{} to log {text:?} for the {place}", watcher.name);
        let logged = wait_for(&what, || async {
            let log = self.log(watcher, place);
            log.contains(text).then_some(()).ok_or(log)
        });
        logged.await.unwrap();
    }
}

fn write_map(app: &TestApp<'_>, name: &str, files: &Map<String, Value>) {
    let metadata = json!({"name": name});
    app.apply(
        &json!({"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": files}),
    );
}

/// Patches the config's spec, and waits until the operator has seen that.
async fn change_config(app: &TestApp<'_>, spec: &Value) {
    let patch = json!({"spec": spec}).to_string();
    app.kubectl(&["patch", "dcfg/web", "--type=merge", "-p", &patch])
        .unwrap();
    let is_seen =
        |config: &Value| config["status"]["observedGeneration"] == config["metadata"]["generation"];
    let seen = app
        .cluster
        .until(("dcfg", app.namespace, "web"), "the new spec", is_seen);
    seen.await.unwrap();
}

async fn start<'a>(
    cluster: &'a Cluster,
    namespace: &'a str,
    watchers: &'a [Watcher],
) -> Comparison<'a> {
    let app = TestApp::new(cluster, namespace);
    for name in ["plain", "source"] {
        write_map(&app, name, &files("1", false));
    }
    let copies = json!([{"configMapRef": {"name": "source"}}]);
    change_config(
        &app,
        &json!({"layers": null, "files": null, "filesFrom": copies}),
    )
    .await;
    let compared =
        (watchers.iter()).flat_map(|watcher| PLACES.map(|place| watcher.container(place)));
    let recursive = watchers.iter().filter(|watcher| watcher.is_recursive);
    let controls = recursive.map(|watcher| watcher.container(("store", STORE)));
    // Without an fsGroup, the plain volume is as in a pod without a sidecar.
    let annotations = [
        ("group-as", "supplementalGroups"),
        ("watches-files", "true"),
    ];
    let pod = app.start("watchers", &annotations, |spec| {
        spec["containers"] = compared.chain(controls).collect();
        spec["volumes"] = json!([{"name": "map", "configMap": {"name": "plain"}}]);
    });
    let pod = pod.await;
    let comparison = Comparison { app, watchers, pod };
    for watcher in watchers {
        for (place, _) in PLACES {
            comparison.until_logged(watcher, place, watcher.begun).await;
        }
    }
    comparison
}

async fn compare(cluster: &Cluster, namespace: &str, watchers: &[Watcher]) {
    let comparison = start(cluster, namespace, watchers).await;
    let app = &comparison.app;
    for value in ["2", "3", "4"] {
        comparison.change(value, false).await;
    }
    let manifest = app.on_disk(&comparison.pod, "../..store.web/..data/..manifest.json");
    let fourth = serde_json::from_str::<Value>(&manifest).unwrap()["revision"].take();
    comparison.change("5", true).await;
    for watcher in watchers.iter().filter(|watcher| watcher.sees_added_files) {
        comparison.until_logged(watcher, "config", ADDED).await;
    }
    comparison.change_twice("6", "7").await;
    comparison.change_past_a_candidate("8").await;

    comparison.mount(&files("4", false)).await;
    let pin = json!({"pin": {"revision": fourth}});
    comparison
        .all_see("4", async || change_config(app, &pin).await)
        .await;
    for watcher in watchers {
        let [of_map, of_config] = PLACES.map(|(place, _)| comparison.seen(watcher, place));
        let log = comparison.log(watcher, "config");
        assert!(
            of_map.iter().all(|value| of_config.contains(value)),
            "{of_map:?}\n{log}"
        );
        assert!(!log.contains(CANDIDATE), "{log}");
        assert!(
            of_map.len() > 1,
            "{} has seen no change of the map",
            watcher.name
        );
    }
    comparison.app.close();
}

/// Gives the node an image with the files that a script makes.
fn import(cluster: &Cluster, name: &str, script: &str) {
    let mut image = Image::default();
    image.tree(&tools::built(script, &[]).unwrap()).unwrap();
    let archive = cluster.folder().join(format!("{name}.tar"));
    image.write(&image_of(name), &archive).unwrap();
    cluster.node.as_ref().unwrap().import(&archive).unwrap();
    fs::remove_file(archive).unwrap();
}

#[tokio::test(flavor = "multi_thread")]
async fn libraries_see_of_a_config_what_they_see_of_a_map() {
    let Some(cluster) = cluster().await else {
        return;
    };
    import(
        &cluster,
        "chokidar",
        "tests/interop/watchers/chokidar/build.sh",
    );
    let watchers = [
        Watcher::new(
            "chokidar",
            "chokidar",
            "/usr/bin/node /app/watch.js DIR/app.json",
        ),
        Watcher {
            is_recursive: true,
            sees_added_files: true,
            ..Watcher::new(
                "chokidar-all",
                "chokidar",
                "/usr/bin/node /app/watch.js DIR",
            )
        },
        Watcher::new("fsnotify", "viper", "/fsnotify DIR/app.json"),
        Watcher::new("viper", "viper", "/viper DIR/app.json"),
        Watcher::new(
            "watchdog",
            "watchdog",
            "/usr/bin/python3 /app/main.py DIR app.json",
        ),
    ];
    compare(&cluster, "compared", &watchers).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "`make soak` runs it, since it downloads Java and Traefik; chokidar enters all folders too"]
async fn java_and_traefik_see_the_same_of_both() {
    let Some(cluster) = cluster().await else {
        return;
    };
    import(&cluster, "java", "tests/interop/watchers/java/build.sh");
    import(
        &cluster,
        "traefik",
        "tests/pods/drills/workloads/traefik.sh",
    );
    let java = "/usr/lib/jvm/default-java/bin/java -XX:-UsePerfData -cp /app Watch DIR";
    // The containers share their ports, and Traefik needs one.
    let traefik = "/bin/traefik --providers.file.directory=DIR --entrypoints.web.address=127.0.0.1:0 \
        --log.level=DEBUG --log.nocolor --global.checknewversion=false";
    let watchers = [
        Watcher {
            sees_added_files: true,
            ..Watcher::new("java", "java", java)
        },
        Watcher {
            begun: "saw-1",
            is_recursive: true,
            sees_added_files: true,
            ..Watcher::new("traefik", "traefik", traefik)
        },
    ];
    compare(&cluster, "compared-slowly", &watchers).await;
}
