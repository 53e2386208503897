//! A lock, a counter and a queue through each client and the plugin, beside the Rust library.
//!
//! Each client has a sidecar of its own, as if it ran in its own pod.

use std::{ffi::OsString, path::PathBuf};

use anyhow::{Context, Result, ensure};
use futures::future::try_join_all;
use quorate_harness::{
    Cluster,
    cluster::root,
    programs::{self, Program},
    tools,
};
use tokio::{process::Command, time::Instant};

use crate::{
    BenchEnv,
    rivals::coordination::{
        CLIENTS, Load, Record, duration, evaluate, library, records_of, repeat,
    },
};

const INTERFACES: [&str; 5] = ["library", "python", "go", "java", "plugin"];
/// Each primitive, with the bytes of its messages.
const LOADS: [(&str, usize); 4] = [
    ("lock", 0),
    ("counter", 0),
    ("queue", 100),
    ("queue", 60_000),
];

pub async fn run() -> Result<()> {
    let env = BenchEnv::start(&[]).await?;
    let drivers = Drivers::start(&env.cluster).await?;
    println!("Operations a second, with the range of the windows and the ratio to the library");
    for (primitive, bytes) in LOADS {
        for clients in CLIENTS {
            println!("\n{primitive}, {bytes} bytes, {clients} at once");
            let mut of_library = None;
            for interface in INTERFACES {
                let name = &format!("{primitive}-{bytes}-{clients}-{interface}");
                let payload = &"x".repeat(bytes);
                let load = Load {
                    primitive,
                    name,
                    clients,
                    payload,
                };
                load.create(&env.cluster).await?;
                let records = Box::pin(drivers.run(interface, load)).await;
                let row = evaluate(
                    primitive,
                    interface,
                    clients,
                    records.context(name.clone())?,
                )?;
                let [rate, min, max] =
                    ["value", "min", "max"].map(|key| row[key].as_f64().unwrap_or_default());
                let ratio = rate / *of_library.get_or_insert(rate);
                println!("  {interface:8} {rate:5.0}  {min:4.0} to {max:<4.0} {ratio:.2}");
            }
        }
    }
    Ok(())
}

struct Drivers<'a> {
    cluster: &'a Cluster,
    /// The addresses of the sidecars.
    addresses: Vec<String>,
    _sidecars: Vec<Program>,
    go: PathBuf,
    java_classes: String,
}

impl<'a> Drivers<'a> {
    async fn start(cluster: &'a Cluster) -> Result<Self> {
        let (folder, sources) = (cluster.folder(), root().join("tests/bench/clients"));
        let go = folder.join("timed");
        let mut build = Command::new("go");
        build.args(["build", "-o"]).arg(&go).current_dir(&sources);
        output_of(build).await?;
        let client = tools::built("sdk/contract/java.sh", &[])?;
        let java_classes = format!("{}:{}/*", folder.display(), client.display());
        let mut build = Command::new("javac");
        build
            .args(["-cp", &java_classes, "-d"])
            .arg(folder)
            .arg(sources.join("Timed.java"));
        output_of(build).await?;
        let (mut addresses, mut sidecars) = (Vec::new(), Vec::new());
        for number in 0..CLIENTS.into_iter().max().unwrap_or_default() {
            let address = format!("unix:{}/{number}.sock", folder.display());
            let directory = format!("--directory={}/files-{number}", folder.display());
            let arguments = [
                "--namespace=default",
                &format!("--api={address}"),
                &directory,
            ];
            let log = folder.join(format!("sidecar-{number}.log"));
            let sidecar = programs::sidecar(&cluster.kubeconfig(0), &arguments, &log).await?;
            sidecar.ready().await?;
            addresses.push(address);
            sidecars.push(sidecar);
        }
        Ok(Self {
            cluster,
            addresses,
            _sidecars: sidecars,
            go,
            java_classes,
        })
    }

    async fn run(&self, interface: &str, load: Load<'_>) -> Result<Vec<Record>> {
        let program: Vec<OsString> = match interface {
            "library" => return library(self.cluster, load).await,
            "plugin" => return self.plugin(load).await,
            "python" => vec![
                "python3".into(),
                "-B".into(),
                root().join("tests/bench/clients/timed.py").into(),
            ],
            "go" => vec![self.go.clone().into()],
            _ => ["java", "-cp", &self.java_classes, "Timed"]
                .map(OsString::from)
                .into(),
        };
        let mut command = Command::new(&program[0]);
        command
            .args(&program[1..])
            .args([load.primitive, load.name, load.payload])
            .arg(duration().as_millis().to_string())
            .args(&self.addresses[..load.clients])
            .env("PYTHONPATH", root().join("sdk/python"));
        records_of(command).await
    }

    /// Starts a process for each call, as a script does.
    async fn plugin(&self, load: Load<'_>) -> Result<Vec<Record>> {
        let (plugin, name) = (programs::path_of("kubectl-quorate")?, load.name);
        let call = async |arguments: &[&str]| {
            let mut command = Command::new(&plugin);
            command
                .args(arguments)
                .env("KUBECONFIG", self.cluster.kubeconfig(0));
            output_of(command).await
        };
        let operate = async || {
            match load.primitive {
                "lock" => call(&["lock", "run", name, "--", "true"]).await?,
                "counter" => return Ok(call(&["counter", "add", name]).await?.trim().parse()?),
                _ => {
                    call(&["queue", "send", name, load.payload]).await?;
                    call(&["queue", "receive", name, "--raw", "--ack", "--wait=15s"]).await?
                }
            };
            Ok(0)
        };
        let begin = Instant::now();
        let all = (0..load.clients).map(|client| repeat(client, begin, &operate));
        Ok(try_join_all(all).await?.into_iter().flatten().collect())
    }
}

async fn output_of(mut command: Command) -> Result<String> {
    let output = command.kill_on_drop(true).output().await?;
    ensure!(
        output.status.success(),
        "{}",
        String::from_utf8_lossy(&output.stderr)
    );
    Ok(String::from_utf8(output.stdout)?)
}
