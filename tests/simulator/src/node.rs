//! The kubelet: runs the real sidecar for each pod, on a real directory, and plays the application.

use std::{
    collections::BTreeMap,
    fs::{self, File},
    io::{self, Write},
    path::{Path, PathBuf},
    sync::{
        Arc, LazyLock,
        atomic::{AtomicBool, Ordering},
    },
    time::Duration,
};

use clap::Parser;
use quorate_coordination::Boottime;
use quorate_crds::{
    JOB_LABEL, TEMPLATE_LABELS,
    head::{Bundle, BundleFile},
    names,
};
use quorate_sidecar::{
    ConfigContext, Shared,
    files::{atomic_writer::FileSet, disk::Disk},
    hooks::{Check, HookError, notify::LimitedHook},
    options::Options,
};
use quorate_sim_api_server::User;
use quorate_sim_kernel::now;
use quorate_testing::history::{Event, Files, annotation, meta};
use serde_json::{Value, json};
use tokio::{task::JoinSet, time::sleep};

use crate::{
    cluster::NAMESPACE, dice, link::Link, probes, scenarios::protection::kubelet, trace::Trace,
    world::World,
};

static OPTIONS: LazyLock<Options> = LazyLock::new(|| {
    Options::parse_from([
        "sidecar",
        "--config=web",
        "--directory=.",
        "--namespace",
        NAMESPACE,
    ])
});

/// The annotation of a pod whose application is not ready, whatever its files are.
pub const BROKEN: &str = "broken";

/// The annotation of a pod with a reload hook, whose status its scenario writes.
pub const APPLICATION: &str = "application";

/// The annotation with the key that a pod's application needs among the `keys` of its files.
pub const NEEDS: &str = "needs";

/// The annotation of such a pod whose reload hook refuses files without that key.
pub const HOOK: &str = "quorate.io/notify-command";

/// The annotation with the config of a pod's sidecar, unless that is `web`.
pub const READS: &str = "reads";

/// While a file of this name exists, all reload hooks refuse all files.
pub const BROKEN_HOOKS: &str = "broken-hooks";

/// How long after its start a sidecar's disk and check may fail.
const TROUBLED: Duration = Duration::from_secs(40);

/// Returns whether the pre-publish check of a pod accepts these values.
pub fn accepts(pod: &str, values: &Value) -> bool {
    values["quality"] == "good" || values["quality"] == "mixed" && !is_picky(pod)
}

/// Returns whether these values have the key that an application needs, if it needs one.
pub fn has_key(values: &Value, key: Option<&str>) -> bool {
    key.is_none_or(|key| {
        values["keys"]
            .as_str()
            .is_some_and(|keys| keys.contains(key))
    })
}

/// Returns whether a pod rejects `mixed` content.
pub fn is_picky(pod: &str) -> bool {
    pod.ends_with(['0', '3', '6', '9'])
}

/// Returns whether a pod accepts `mixed` content, and is not ready with it.
pub fn is_fragile(pod: &str) -> bool {
    pod.ends_with(['2', '5'])
}

pub fn is_live(pod: &Value) -> bool {
    !pod.is_null() && pod["status"]["phase"] != "Succeeded"
}

pub fn is_ready(pod: &Value) -> bool {
    pod["status"]["conditions"][0]["status"] == "True"
}

/// Returns the revision that a pod or a pod template is pinned to.
pub fn pin(pod: &Value) -> Option<i64> {
    annotation(pod, &names::pin("web"))?.parse().ok()
}

impl Trace {
    pub fn files(&self) -> impl DoubleEndedIterator<Item = (Duration, &Files)> {
        self.history.iter().filter_map(|entry| match &entry.event {
            Event::Files(files) => Some((entry.at, files)),
            _ => None,
        })
    }

    /// Returns the revision and the hash that a pod has now.
    pub fn files_of(&self, pod: &str) -> Option<&(i64, String)> {
        self.files()
            .rfind(|(_, files)| files.pod == pod)?
            .1
            .set
            .as_ref()
    }
}

impl World {
    /// Creates a pod with a new name, and returns that.
    pub fn create_pod(&mut self, mut template: Value) -> String {
        let name = format!(
            "pod-{}",
            self.trace.of("Pod").filter(|w| w.before.is_null()).count()
        );
        let node = template["spec"]["nodeName"].as_str().unwrap_or("node");
        let containers = template["spec"]
            .get("containers")
            .cloned()
            .unwrap_or_else(|| json!([{"name": "app"}]));
        template["spec"] = json!({"nodeName": node, "containers": containers});
        self.api("Pod").apply(&name, template);
        name
    }

    /// Reports that the containers of a pod have ended.
    pub fn finish_pod(&mut self, name: &str) {
        let state = json!({"terminated": {"containerID": "containerd://1", "exitCode": 0}});
        let status = json!({
            "phase": "Succeeded", "conditions": [],
            "containerStatuses": [{"name": "app", "state": state}],
        });
        self.api("Pod").set_status(name, status);
    }

    /// Starts the kubelet, and the garbage collector of ConfigReplicas.
    pub fn start_node(&mut self) {
        let mut sidecars = BTreeMap::<String, Link>::new();
        let mut is_mixed = BTreeMap::new();
        self.control(move |world| {
            sidecars.retain(|name, link| {
                if !is_live(&world.get("Pod", name)) {
                    link.process.kill();
                }
                link.process.is_alive()
            });
            for pod in world.list("Pod").iter().filter(|pod| is_live(pod)) {
                let name = meta(pod, "name");
                if world.is_out_of_reach(pod) || kubelet::reads_variables(pod) {
                    continue;
                }
                if !sidecars.contains_key(name) && dice::chance(0.6) {
                    sidecars.insert(name.to_owned(), world.start_sidecar(pod));
                }
                if annotation(pod, APPLICATION).is_some() {
                    continue;
                }
                if !is_ready(pod) || is_fragile(name) || annotation(pod, BROKEN).is_some() {
                    world.update_readiness(pod, &mut is_mixed);
                }
            }
            if dice::chance(0.15) {
                for replica in world.list("ConfigReplica") {
                    if world
                        .get("Pod", replica["spec"]["pod"].as_str().unwrap())
                        .is_null()
                    {
                        world.api("ConfigReplica").delete(meta(&replica, "name"));
                    }
                }
            }
        });
    }

    /// Makes a pod ready if it has files that it can run. `is_mixed` is a cache, by hash.
    fn update_readiness(&mut self, pod: &Value, is_mixed: &mut BTreeMap<String, bool>) {
        let name = meta(pod, "name");
        let Some((_, hash)) = self.trace.files_of(name) else {
            return;
        };
        let is_mixed = is_mixed
            .entry(hash.clone())
            .or_insert_with(|| self.trace.values(hash)["quality"] == "mixed");
        let works = !(*is_mixed && is_fragile(name)) && annotation(pod, BROKEN).is_none();
        if works != is_ready(pod) {
            let status = if works { "True" } else { "False" };
            let conditions = json!([{"type": "Ready", "status": status}]);
            self.api("Pod")
                .set_status(name, json!({"phase": "Running", "conditions": conditions}));
        }
    }

    fn start_sidecar(&mut self, pod: &Value) -> Link {
        let (name, uid, pin) = (meta(pod, "name"), meta(pod, "uid"), pin(pod));
        let label = |key: &str| pod["metadata"]["labels"][key].as_str().map(str::to_owned);
        let config = annotation(pod, READS).unwrap_or("web").to_owned();
        let options = Options {
            config: vec![config.clone()],
            directory: name.into(),
            pod_name: name.to_owned(),
            pod_uid: uid.to_owned(),
            pins: pin.map(|pin| ("web".to_owned(), pin)).into_iter().collect(),
            template: TEMPLATE_LABELS.into_iter().find_map(label),
            job: label(JOB_LABEL),
            ..OPTIONS.clone()
        };
        let trouble = Trouble {
            probability: self.faults.disk,
            until: now() + TROUBLED,
            is_slow: dice::chance(self.faults.slow_checks),
        };
        let user = User {
            name: name.to_owned(),
            pod_uid: Some(uid.to_owned()),
        };
        let has_hook = annotation(pod, APPLICATION).is_some();
        let key = annotation(pod, HOOK)
            .and(annotation(pod, NEEDS))
            .map(str::to_owned);
        self.spawn(user, async move |link| {
            let mut shared = Shared::new(options, Arc::new(Boottime));
            if has_hook {
                shared
                    .reload_hooks
                    .push(LimitedHook::function(reload(link.name().to_owned(), key)));
            } else {
                shared.check = Some(check(link.name().to_owned(), trouble));
            }
            let (shared, reads) = (Arc::new(shared), probes::Reads::default());
            let context = ConfigContext {
                shared: Arc::clone(&shared),
                client: reads.client(&link),
                config: config.clone(),
            };
            let mut tasks = JoinSet::new();
            tasks.spawn(probes::run(link.clone(), config.clone(), shared, reads));
            quorate_sidecar::start(
                context,
                SimDisk {
                    link,
                    config,
                    pin,
                    trouble,
                },
                &mut tasks,
            );
            tasks.join_all().await;
        })
    }
}

#[derive(Clone, Copy)]
struct Trouble {
    probability: f64,
    until: Duration,
    is_slow: bool,
}

impl Trouble {
    fn strikes(self) -> bool {
        now() < self.until && dice::chance(self.probability)
    }
}

/// Returns the application's check. It is slow in some pods, so that they vote late.
fn check(pod: String, trouble: Trouble) -> Check {
    let slowness = if trouble.is_slow { 5.0 } else { 0.01 };
    Box::new(move |payload| {
        let text = fs::read_to_string(payload.staged.unwrap().join("app.json")).unwrap();
        let result = if trouble.strikes() {
            Err(HookError::Unavailable("the application is starting".into()))
        } else if accepts(&pod, &text.parse().unwrap()) {
            Ok(())
        } else {
            Err(HookError::Rejected("bad content".into()))
        };
        Box::pin(async move {
            sleep(dice::skewed(slowness)).await;
            result
        })
    })
}

/// Returns the application's reload hook, which does not take `refused` content or files without
/// its `key`. It keeps a `sticky` value, and then refuses all files.
fn reload(pod: String, key: Option<String>) -> Check {
    let has_kept_a_value = AtomicBool::new(false);
    Box::new(move |_| {
        let text = fs::read_to_string(Path::new(&pod).join("web/app.json")).unwrap_or_default();
        let values: Value = text.parse().unwrap_or_default();
        has_kept_a_value.fetch_or(values["quality"] == "sticky", Ordering::Relaxed);
        let is_refused = text.contains("refused")
            || !has_key(&values, key.as_deref())
            || has_kept_a_value.load(Ordering::Relaxed)
            || Path::new(BROKEN_HOOKS).exists()
            || !Database::accepts(
                values["password"].as_str().unwrap_or_default(),
                Login::InHook,
            );
        Box::pin(async move {
            sleep(dice::skewed(0.2)).await;
            if is_refused {
                Err(HookError::Rejected("bad content".into()))
            } else {
                Ok(())
            }
        })
    })
}

/// Where an application notices that its password does not work.
#[derive(Clone, Copy, Debug)]
pub enum Login {
    InProbe,
    InHook,
}

/// The passwords that work. They are kept in a file, since a hook cannot see the world.
pub struct Database;

impl Database {
    /// From now on, only these passwords work.
    pub fn accept(passwords: &[&str], login: Login) {
        fs::write(format!("{login:?}"), passwords.join("\n")).unwrap();
    }

    pub fn accepts(password: &str, login: Login) -> bool {
        let accepted = fs::read_to_string(format!("{login:?}")).ok();
        accepted.is_none_or(|all| all.lines().any(|known| known == password))
    }
}

/// A disk on which calls fail or end the process. The application reads after each call that could
/// change what it sees.
struct SimDisk {
    link: Link,
    config: String,
    pin: Option<i64>,
    trouble: Trouble,
}

impl SimDisk {
    fn attempt(&self) -> io::Result<()> {
        if self.link.process.is_alive() && !self.trouble.strikes() {
            return Ok(());
        }
        self.link.tell(|world| world.trace.note("fault: disk", ""));
        if dice::chance(0.3) {
            self.link.process.kill();
        }
        Err(io::ErrorKind::StorageFull.into())
    }

    fn observe(&self) {
        let (pod, config) = (self.link.name().to_owned(), self.config.clone());
        if is_switching(&pod, &config) {
            return;
        }
        let (read, pin) = (read_set(&pod, &config), self.pin);
        self.link.tell(move |world| {
            let files = Files {
                set: read.map(|(set, bundle)| (set.revision, hash_of(world, &set, bundle))),
                pod,
                config,
                pin,
            };
            if world.trace.files_of(&files.pod) != files.set.as_ref() {
                world.trace.count("switches of files");
                world.trace.record(Event::Files(files));
            }
        });
    }
}

fn manifest(pod: &str, config: &str) -> Option<FileSet> {
    let path = PathBuf::from(pod).join(format!("..store.{config}/..data/..manifest.json"));
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Whether the application's directory has yet to follow the sidecar's store. The name of its
/// folder has the start of a hash.
fn is_switching(pod: &str, config: &str) -> bool {
    let shown = fs::read_link(PathBuf::from(pod).join(config).join("..data")).unwrap_or_default();
    let digest = shown
        .to_string_lossy()
        .rsplit('.')
        .nth(1)
        .map(str::to_owned);
    manifest(pod, config).is_some_and(|set| digest.is_none_or(|digest| !set.hash.contains(&digest)))
}

/// Returns the hash of these files, with the salt of the content that the set claims to be.
fn hash_of(world: &World, set: &FileSet, mut bundle: Bundle) -> String {
    let mut contents = (world.trace.writes.iter().rev()).filter_map(|write| write.content.as_ref());
    let claimed = contents.find(|content| content.hash == set.hash);
    bundle.salt = claimed.and_then(|content| content.bundle.salt.clone());
    bundle.hash()
}

/// Returns the set, and the bytes that are really there.
fn read_set(pod: &str, config: &str) -> Option<(FileSet, Bundle)> {
    let (folder, set) = (
        PathBuf::from(pod).join(config).join("..data"),
        manifest(pod, config)?,
    );
    let mut bundle = Bundle::default();
    for file in &set.files {
        let bytes = fs::read(folder.join(&file.path)).ok()?;
        bundle.files.insert(
            file.path.clone(),
            BundleFile {
                mode: file.mode,
                secret: file.secret,
                bytes,
            },
        );
    }
    Some((set, bundle))
}

impl Disk for SimDisk {
    /// Some pods write on the blocking thread, whatever file system this machine has.
    fn is_in_memory(&self, _: &Path) -> bool {
        self.link.name() != "pod-1"
    }

    fn write(&self, file: &mut File, bytes: &[u8]) -> io::Result<()> {
        self.attempt()?;
        file.write_all(bytes)
    }

    fn sync(&self, _: &File) -> io::Result<()> {
        Ok(())
    }

    fn link(&self, target: &Path, path: &Path) -> io::Result<()> {
        self.attempt()?;
        std::os::unix::fs::symlink(target, path)
    }

    fn rename(&self, from: &Path, to: &Path) -> io::Result<()> {
        self.attempt()?;
        fs::rename(from, to).inspect(|()| self.observe())
    }

    fn remove_dir(&self, path: &Path) -> io::Result<()> {
        self.observe();
        fs::remove_dir(path)
    }
}
