//! Runs a hook that is a program in the sidecar's own container.

use std::{
    fs::OpenOptions,
    io::{self, Write},
    os::unix::fs::OpenOptionsExt,
    path::{Path, PathBuf},
    process::Stdio,
    time::Duration,
};

use rustix::process::{Pid, Signal, kill_process_group};
use tokio::{io::AsyncReadExt, net::unix::pipe, process::Command, time::timeout};

use super::{HookError, HookPayload};
use crate::options::Options;

/// How many bytes are kept from the end of a check's output.
const MAX_OUTPUT: usize = 8192;

/// Prepares a program with the variables of hooks. `$QUORATE_STAGED` is expanded in arguments too,
/// as there may be no shell to do that.
pub fn command<'w>(
    mut words: impl Iterator<Item = &'w str>,
    config: &str,
    revision: i64,
    staged: Option<&Path>,
) -> Command {
    let expand = |word: &str| match staged.map(Path::to_string_lossy) {
        Some(folder) => word
            .replace("${QUORATE_STAGED}", "$QUORATE_STAGED")
            .replace("$(QUORATE_STAGED)", "$QUORATE_STAGED")
            .replace("$QUORATE_STAGED", &folder),
        None => word.to_owned(),
    };
    let mut command = Command::new(words.next().unwrap_or_default());
    command
        .args(words.map(expand))
        .env("QUORATE_CONFIG", config)
        .env("QUORATE_REVISION", revision.to_string())
        .envs(staged.map(|folder| ("QUORATE_STAGED", folder)))
        .stdin(Stdio::null())
        .kill_on_drop(true);
    command
}

/// Runs a program, which must exit with 0. Its output is dropped, as it may hold secrets.
///
/// # Errors
/// How the program ended instead.
pub async fn exec(
    command: &str,
    payload: &HookPayload<'_>,
    time_limit: Duration,
) -> Result<(), HookError> {
    run(command, payload, time_limit, [Stdio::null(), Stdio::null()]).await
}

/// The file with the output of the last check or subscriber that rejected a config.
#[must_use]
pub fn output_file(directory: &Path, config: &str) -> PathBuf {
    directory.join(format!(".check-output.{config}"))
}

/// Runs a check. The output of a rejection may quote secrets, so it stays in the pod, for people
/// who could read the files there anyway.
pub async fn check(
    line: &str,
    payload: &HookPayload<'_>,
    options: &Options,
) -> Result<(), HookError> {
    let (mut reader, streams) = output_pipe()
        .map_err(|error| HookError::Unavailable(format!("no pipe for the check: {error}")))?;
    let mut output = Vec::new();
    let mut running = Box::pin(run(line, payload, options.check_timeout(), streams));
    let result = tokio::select! {
        result = &mut running => result,
        () = read_end(&mut reader, &mut output) => running.await,
    };
    let Err(HookError::Rejected(reason)) = &result else {
        return result;
    };
    // A process that the check has left behind may keep the pipe open.
    let _ = timeout(Duration::from_secs(1), read_end(&mut reader, &mut output)).await;
    Err(HookError::Rejected(keep_output(
        reason,
        &output,
        payload.config,
        options,
    )))
}

/// Saves output in the pod. Returns the reason, with the way to read that output.
pub fn keep_output(reason: &str, output: &[u8], config: &str, options: &Options) -> String {
    let (namespace, pod) = (&options.namespace, &options.pod_name);
    let file = output_file(&options.directory, config);
    if output.is_empty() || save(&file, output).is_err() {
        reason.to_owned()
    } else if pod.is_empty() {
        format!("{reason}, see {}", file.display())
    } else {
        format!(
            "{reason}, see `kubectl exec -n {namespace} {pod} -c quorate-sidecar -- \
             /quorate-sidecar --check-output {config}`"
        )
    }
}

fn output_pipe() -> io::Result<(pipe::Receiver, [Stdio; 2])> {
    let (writer, reader) = pipe::pipe()?;
    let writer = writer.into_blocking_fd()?;
    Ok((reader, [writer.try_clone()?.into(), writer.into()]))
}

async fn read_end(reader: &mut pipe::Receiver, output: &mut Vec<u8>) {
    output.reserve(2 * MAX_OUTPUT);
    while let Ok(1..) = reader.read_buf(output).await {
        output.drain(..output.len().saturating_sub(MAX_OUTPUT));
    }
}

fn save(file: &Path, output: &[u8]) -> io::Result<()> {
    let mut options = OpenOptions::new();
    options.write(true).create(true).truncate(true).mode(0o600);
    options.open(file)?.write_all(output)
}

async fn run(
    line: &str,
    payload: &HookPayload<'_>,
    time_limit: Duration,
    [out, errors]: [Stdio; 2],
) -> Result<(), HookError> {
    let words = line.split_whitespace();
    let Some(program) = words.clone().next() else {
        return Err(HookError::Unavailable("the command is empty".into()));
    };
    let mut child = command(words, payload.config, payload.revision, payload.staged)
        .stdout(out)
        .stderr(errors)
        .process_group(0)
        .spawn()
        .map_err(|error| not_started(program, &error))?;
    let group = child.id().and_then(|id| Pid::from_raw(id.try_into().ok()?));
    let status = timeout(time_limit, child.wait())
        .await
        .map_err(|_| {
            // What a script has started must not run on beside the next call.
            if let Some(group) = group {
                let _ = kill_process_group(group, Signal::KILL);
            }
            let seconds = time_limit.as_secs();
            HookError::NoAnswer(format!(
                "{program} did not end within {seconds} s (quorate.io/hook-timeout)"
            ))
        })?
        .map_err(|error| {
            HookError::NoAnswer(format!("how {program} ended is not known: {error}"))
        })?;
    let ended = format!("{program} ended with {status}");
    match status.code() {
        Some(0) => Ok(()),
        Some(_) => Err(HookError::Rejected(ended)),
        // The program crashed, or was killed by a signal.
        None => Err(HookError::NoAnswer(ended)),
    }
}

fn not_started(program: &str, error: &io::Error) -> HookError {
    if error.kind() == io::ErrorKind::NotFound && Path::new(program).is_file() {
        return HookError::Unavailable(format!(
            "{program} cannot be run: the sidecar's image lacks its dynamic loader or interpreter: \
             run it in its own image with quorate.io/check-container"
        ));
    }
    HookError::Unavailable(format!("{program} cannot be run: {error}"))
}
