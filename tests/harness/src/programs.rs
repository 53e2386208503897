//! Runs the operator and the sidecar as processes.

use std::{
    path::{Path, PathBuf},
    sync::{Mutex, PoisonError},
};

use anyhow::{Context, Result};

use crate::{process::Process, wait::wait_for};

/// A running operator or sidecar.
pub struct Program {
    /// The process.
    pub process: Process,
    /// The address of its HTTP server, as `host:port`.
    pub address: String,
}

/// The folder set by [`use_build`].
static OTHER_BUILD: Mutex<Option<PathBuf>> = Mutex::new(None);

/// Uses the programs of another build from now on, or with `None`, those of this build.
pub fn use_build(folder: Option<PathBuf>) {
    *OTHER_BUILD.lock().unwrap_or_else(PoisonError::into_inner) = folder;
}

/// Returns the path of a built program, from this build or the one set by [`use_build`].
///
/// # Errors
/// When the program is not built.
pub fn path_of(name: &str) -> Result<PathBuf> {
    let other = OTHER_BUILD
        .lock()
        .unwrap_or_else(PoisonError::into_inner)
        .clone();
    let path = other.map_or_else(quorate_images::own_build, Ok)?.join(name);
    anyhow::ensure!(
        path.exists(),
        "{} is not built: cargo build --workspace",
        path.display()
    );
    Ok(path)
}

/// Starts the operator and waits until it listens.
///
/// # Errors
/// When the operator does not start.
pub async fn operator(kubeconfig: &Path, arguments: &[&str], log: &Path) -> Result<Program> {
    start(&path_of("quorate-operator")?, kubeconfig, arguments, log).await
}

/// Starts a sidecar and waits until it listens.
///
/// # Errors
/// When the sidecar does not start.
pub async fn sidecar(kubeconfig: &Path, arguments: &[&str], log: &Path) -> Result<Program> {
    start(&path_of("quorate-sidecar")?, kubeconfig, arguments, log).await
}

/// Starts an operator or a sidecar of any build, and waits until it listens.
///
/// # Errors
/// When the program does not start.
pub async fn start(
    program: &Path,
    kubeconfig: &Path,
    arguments: &[&str],
    log: &Path,
) -> Result<Program> {
    // Removes the log of an earlier run.
    let _ = std::fs::remove_file(log);
    let mut args: Vec<String> = arguments.iter().map(|arg| (*arg).to_owned()).collect();
    args.push("--listen=127.0.0.1:0".into());
    let mut environment = vec![
        ("KUBECONFIG", kubeconfig.display().to_string()),
        // The gates and clusters of tests are on this machine.
        ("QUORATE_ALLOWED_DESTINATIONS", "127.0.0.1".to_owned()),
    ];
    if program.ends_with("quorate-operator") {
        // As in the chart.
        environment.push(("MALLOC_ARENA_MAX", "1".to_owned()));
    }
    let mut process = Process::start(program, &args, &environment, log)?;
    let address = wait_for(&format!("{} to listen", program.display()), || {
        // In this order, so that the output of an ended program is complete.
        let (ended, output) = (process.ended(), process.output());
        async move {
            let address = output.lines().find_map(|line| {
                let rest = line.split_once("address=")?.1;
                line.contains("listening").then(|| {
                    rest.split_whitespace()
                        .next()
                        .unwrap_or_default()
                        .to_owned()
                })
            });
            match (address, ended) {
                (Some(address), _) => Ok(Ok(address)),
                (None, Some(status)) => Ok(Err(format!("it ended with {status}: {output}"))),
                (None, None) => Err("it has not printed its address".into()),
            }
        }
    })
    .await?
    .map_err(anyhow::Error::msg)?;
    Ok(Program { process, address })
}

impl Program {
    /// Waits until a sidecar serves its local API, and returns the address.
    ///
    /// # Errors
    /// When it does not.
    pub async fn api_address(&self) -> Result<String> {
        wait_for("the local API", || async {
            let output = self.process.output();
            let rest = output
                .split_once(" api=")
                .and_then(|(_, rest)| rest.split_once('\n'));
            rest.map(|(address, _)| address.trim().to_owned())
                .ok_or_else(|| output.clone())
        })
        .await
    }

    /// Sends a GET request. Returns the status and the body.
    ///
    /// # Errors
    /// When there is no response.
    pub async fn get(&self, path: &str) -> Result<(u16, String)> {
        http_get(&self.address, path).await
    }

    /// Waits until /readyz returns 200.
    ///
    /// # Errors
    /// When it does not, with the last response.
    pub async fn ready(&self) -> Result<()> {
        wait_for("/readyz", || async {
            match self.get("/readyz").await {
                Ok((200, _)) => Ok(()),
                Ok((_, body)) => Err(body),
                Err(error) => Err(error.to_string()),
            }
        })
        .await
    }
}

/// Sends a GET request to `host:port`. Returns the status and the body.
///
/// # Errors
/// When there is no response.
pub async fn http_get(address: &str, path: &str) -> Result<(u16, String)> {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};
    let mut stream = tokio::net::TcpStream::connect(address).await?;
    stream
        .write_all(format!("GET {path} HTTP/1.0\r\nhost: localhost\r\n\r\n").as_bytes())
        .await?;
    let mut answer = String::new();
    stream.read_to_string(&mut answer).await?;
    let status = answer
        .split(' ')
        .nth(1)
        .and_then(|s| s.parse().ok())
        .context("no HTTP status")?;
    Ok((
        status,
        answer
            .split_once("\r\n\r\n")
            .map_or("", |(_, body)| body)
            .to_owned(),
    ))
}
