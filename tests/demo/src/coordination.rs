//! Two pods share a counter, a queue and a lock, through the local API of their sidecars.

use std::{fs, path::Path};

use anyhow::{Context, Result, ensure};
use kube::Client;
use quorate_harness::{
    programs::{self, Program},
    wait::DEADLINE,
};
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader, Lines},
    net::TcpStream,
    time::{Instant, timeout},
};

use crate::{NAMESPACE, api, progress::waiting_for};

const INCREMENTS: usize = 5;
const TTL_SECONDS: u64 = 4;
const CONFLICT: u16 = 409;

pub async fn play(client: &Client, kubeconfig: &Path, target: &Path) -> Result<()> {
    println!(
        "\n12. Two pods share a counter, a queue and a lock, with nothing but the Kubernetes API"
    );
    for (kind, name) in [
        ("DistributedCounter", "orders"),
        ("DistributedQueue", "mails"),
    ] {
        let object = json!({"apiVersion": "quorate.io/v1alpha1", "kind": kind, "metadata": {"name": name}, "spec": {}});
        api::apply(client, &serde_json::from_value(object)?).await?;
    }
    let first = Pod::start("job-a", kubeconfig, target).await?;
    let second = Pod::start("job-b", kubeconfig, target).await?;
    count(&first, &second).await?;
    pass_a_message(&first, &second).await?;
    hand_the_lock_over(first, &second).await
}

async fn count(first: &Pod, second: &Pod) -> Result<()> {
    println!("   Both count orders at once by compare-and-swap, and read again after a conflict:");
    let (mut numbers, others) = tokio::try_join!(first.count(), second.count())?;
    numbers.extend(others);
    numbers.sort_unstable();
    ensure!(
        numbers.iter().copied().eq((1..).take(2 * INCREMENTS)),
        "a number was skipped or given twice: {numbers:?}"
    );
    Ok(())
}

async fn pass_a_message(sender: &Pod, receiver: &Pod) -> Result<()> {
    let payload = "order 7 has shipped";
    sender
        .succeed(
            "POST /v1/queues/mails/messages",
            json!({"payload": payload}),
        )
        .await?;
    let delivery = receiver
        .succeed("POST /v1/queues/mails/receive", json!({"wait": 30}))
        .await?;
    let message = &delivery.body["messages"][0];
    ensure!(
        message["payload"] == payload,
        "another message has arrived: {message}"
    );
    let receipt = message["receipt"].as_str().context("no receipt")?;
    receiver
        .succeed(&format!("POST /v1/queues/mails/{receipt}/ack"), Value::Null)
        .await?;
    println!(
        "   {} queues {payload:?}, and {} receives and acknowledges it",
        sender.name, receiver.name
    );
    Ok(())
}

async fn hand_the_lock_over(mut holder: Pod, waiter: &Pod) -> Result<()> {
    let held = holder
        .succeed("POST /v1/locks/nightly/hold", json!({"ttl": TTL_SECONDS}))
        .await?;
    let old_token = held.number("token")?;
    println!(
        "   {} holds the lock nightly, with fencing token {old_token} and a TTL of {TTL_SECONDS} s",
        holder.name
    );
    let claim = |seconds: u64| waiter.call("POST /v1/locks/nightly", json!({"wait": seconds}));
    let refused = waiting_for("the lock", claim(TTL_SECONDS + 1)).await?;
    ensure!(
        refused.status == CONFLICT,
        "the second claim was not refused: {}",
        refused.body
    );
    println!(
        "   {} does not get it, because its holder renews it. kill -9 of {}:",
        waiter.name, holder.name
    );

    holder.sidecar.process.kill();
    let killed = Instant::now();
    let new_token = waiting_for("the TTL to end", claim(30))
        .await?
        .number("token")?;
    ensure!(new_token > old_token, "the fencing token did not rise");
    println!(
        "   {:.1} s: {} holds the lock, with the higher token {new_token}",
        killed.elapsed().as_secs_f64(),
        waiter.name
    );
    Ok(())
}

/// A sidecar, whose application the demo plays.
struct Pod {
    name: &'static str,
    sidecar: Program,
    address: String,
}

struct Response {
    status: u16,
    /// The first line of the body.
    body: Value,
    /// A lock is held while its response stays open.
    _rest: Lines<BufReader<TcpStream>>,
}

impl Response {
    fn number(&self, field: &str) -> Result<u64> {
        (self.body[field].as_u64())
            .with_context(|| format!("the response has no {field}: {}", self.body))
    }
}

impl Pod {
    async fn start(name: &'static str, kubeconfig: &Path, target: &Path) -> Result<Self> {
        let folder = target.join(name);
        fs::create_dir_all(&folder)?;
        let directory = format!("--directory={}", folder.display());
        let arguments = ["--api=127.0.0.1:0", "--namespace", NAMESPACE, &directory];
        let sidecar =
            programs::sidecar(kubeconfig, &arguments, &folder.join("sidecar.log")).await?;
        let address = sidecar.api_address().await?;
        Ok(Self {
            name,
            sidecar,
            address,
        })
    }

    /// Returns the numbers that this pod has counted.
    async fn count(&self) -> Result<Vec<u64>> {
        let (mut numbers, mut conflicts) = (Vec::new(), 0);
        while numbers.len() < INCREMENTS {
            let seen = self
                .succeed("GET /v1/counters/orders", Value::Null)
                .await?
                .number("value")?;
            let swap = json!({"expected": seen, "new": seen + 1});
            let response = self
                .call("POST /v1/counters/orders/compare-and-set", swap)
                .await?;
            if response.status == CONFLICT {
                conflicts += 1;
                ensure!(
                    conflicts <= INCREMENTS,
                    "there are more conflicts than other writes"
                );
            } else {
                numbers.push(response.number("value")?);
            }
        }
        println!("   {} got {numbers:?}; conflicts: {conflicts}", self.name);
        Ok(numbers)
    }

    async fn succeed(&self, request: &str, body: Value) -> Result<Response> {
        let response = self.call(request, body).await?;
        ensure!(response.status < 300, "{request} failed: {}", response.body);
        Ok(response)
    }

    async fn call(&self, request: &str, body: Value) -> Result<Response> {
        let body = if body.is_null() {
            String::new()
        } else {
            body.to_string()
        };
        let exchange = async {
            let mut stream = TcpStream::connect(&self.address).await?;
            let text = format!(
                "{request} HTTP/1.0\r\nhost: localhost\r\ncontent-type: application/json\r\n\
                 content-length: {}\r\n\r\n{body}",
                body.len()
            );
            stream.write_all(text.as_bytes()).await?;
            let mut lines = BufReader::new(stream).lines();
            let status = lines.next_line().await?.unwrap_or_default();
            let status = status
                .split(' ')
                .nth(1)
                .context("no HTTP status")?
                .parse()?;
            while lines
                .next_line()
                .await?
                .is_some_and(|header| !header.is_empty())
            {}
            let body = serde_json::from_str(lines.next_line().await?.as_deref().unwrap_or("null"))?;
            Ok(Response {
                status,
                body,
                _rest: lines,
            })
        };
        timeout(DEADLINE, exchange)
            .await
            .with_context(|| format!("{request} got no response"))?
    }
}
