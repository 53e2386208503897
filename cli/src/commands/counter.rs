//! `counter`: a number that many clients change, each operation exactly once.

use std::time::Duration;

use quorate_coordination::{
    Counter, CounterError, CounterReply, CounterState, KubeNamespace,
    counter::{CounterOpenError, CounterRefusal, IdempotencyKey, Operation},
    lock::object_name,
};
use quorate_crds::DistributedCounter;
use serde::Serialize;
use tokio::time::{Instant, timeout};

use super::restored;
use crate::{
    cluster::{Cluster, call, request_timeout},
    exit::{CliError, Exit, Result},
    identity, options,
    printer::Printer,
};

/// The timeout of an operation.
const OPERATION_LIMIT: Duration = Duration::from_secs(15);
/// The longest wait for the removal of this client from the counter.
const CLOSE_LIMIT: Duration = Duration::from_secs(5);

/// The result of an operation.
#[derive(Debug, PartialEq, Serialize)]
#[serde(rename_all = "camelCase")]
struct CounterView {
    namespace: String,
    name: String,
    /// The value after the operation.
    value: i64,
    /// The value before the operation.
    before: i64,
    /// The version of the counter after the operation. Later operations have a higher one.
    token: u64,
    /// The Lamport timestamp of that version.
    lamport: i64,
    /// The hybrid logical timestamp of that version.
    hlc: String,
}

/// Runs the command.
///
/// # Errors
/// Fails when the counter does not exist, or does not allow the operation.
pub async fn run(cluster: &Cluster, printer: Printer, command: &options::CounterCommand) -> Result {
    let (name, operation, key) = match command {
        options::CounterCommand::Get(options) => (&options.counter, Some(Operation::Get), None),
        options::CounterCommand::Resume(options) => (&options.counter, Some(Operation::Get), None),
        options::CounterCommand::Add(options) => (
            &options.counter,
            Some(Operation::Add(options.delta)),
            options.key.as_ref(),
        ),
        options::CounterCommand::Set(options) => {
            let set = |expected| Operation::CompareAndSet {
                expected,
                new: options.value,
            };
            (
                &options.counter,
                options.expect.map(set),
                options.key.as_ref(),
            )
        }
    };
    let key = key
        .map(|key| IdempotencyKey::new(key))
        .transpose()
        .map_err(|error| failure(&error.into()))?;
    object_name(name).map_err(|error| CliError::new(error.to_string()))?;
    cluster.ensure_exists::<DistributedCounter>(name).await?;
    if printer.dry_run {
        ensure_local(cluster, name).await?;
    }
    let namespace = KubeNamespace::new(cluster.client.clone(), &cluster.namespace);
    if let options::CounterCommand::Resume(options) = command {
        restored::resume::<CounterState>(&namespace, name, options.value).await?;
    }
    let session = identity::session(cluster)?;
    let counter = Counter::open(&namespace, name, session, operation_limit())
        .await
        .map_err(|error| match &error {
            CounterOpenError::Counter(error) => failure(error),
            error => CliError::new(error.to_string()),
        })?;
    let result = match (operation, command) {
        (Some(operation), _) => counter.perform(operation, key).await.map(Some),
        (None, options::CounterCommand::Set(options)) => overwrite(&counter, options.value).await,
        (None, _) => counter.get().await.map(Some),
    };
    // If this fails, the counter removes this client after a while.
    let _ = timeout(CLOSE_LIMIT, counter.close()).await;
    let reply = result.map_err(|error| failure(&error))?.ok_or_else(|| {
        CliError::new(format!(
            "others keep changing DistributedCounter {}/{name}, so it was not set: stop them first",
            cluster.namespace
        ))
    })?;
    let output = CounterView::of(cluster, name, reply);
    printer.print(&output, |_| format!("{}\n", output.value))?;
    Ok(Exit::Ok)
}

/// Fails for a counter of a ClusterQuorum: the other clusters would store the writes of a dry run.
async fn ensure_local(cluster: &Cluster, name: &str) -> Result<()> {
    let what = format!("DistributedCounter {}/{name}", cluster.namespace);
    let api =
        kube::Api::<DistributedCounter>::namespaced(cluster.client.clone(), &cluster.namespace);
    match call(&format!("get {what}"), api.get(name))
        .await?
        .spec
        .cluster_quorum_ref
    {
        None => Ok(()),
        Some(_) => Err(CliError::new(format!(
            "{what} is stored in several clusters, and has no dry run; nothing was done"
        ))),
    }
}

fn operation_limit() -> Duration {
    OPERATION_LIMIT.min(request_timeout())
}

/// Sets the counter whatever its value, by compare-and-set, so that the result has the exact
/// previous value. Returns `None` if others keep changing it.
async fn overwrite(
    counter: &Counter,
    new: i64,
) -> std::result::Result<Option<CounterReply>, CounterError> {
    let mut expected = counter.get().await?.after;
    let until = Instant::now() + operation_limit();
    while Instant::now() < until {
        match counter.compare_and_set(expected, new).await {
            Err(CounterError::Refused {
                why: CounterRefusal::Mismatch { value, .. },
                ..
            }) => expected = value,
            result => return result.map(Some),
        }
    }
    Ok(None)
}

impl CounterView {
    fn of(cluster: &Cluster, name: &str, result: CounterReply) -> Self {
        let CounterReply {
            before,
            after,
            token,
            lamport,
            hlc,
        } = result;
        let (namespace, name) = (cluster.namespace.clone(), name.to_owned());
        Self {
            namespace,
            name,
            value: after,
            before,
            token,
            lamport,
            hlc: hlc.to_string(),
        }
    }
}

fn failure(error: &CounterError) -> CliError {
    let exit = match error {
        error if error.is_unknown() => Exit::InProgress,
        CounterError::Refused { .. } => Exit::Failed,
        _ => Exit::Error,
    };
    CliError {
        exit,
        message: error.to_string(),
    }
}
