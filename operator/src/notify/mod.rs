//! Sends notices to the administrator's webhook, in their order and without delaying any run.
//!
//! Calls that address, through the guard of [`crate::egress`]. The address is a credential for most
//! chat tools, so no message names it.

mod formats;
#[cfg(test)]
mod tests;

use std::{convert::Infallible, fmt, str::FromStr, time::Duration};

use http::{Request, Uri, header};
use http_body_util::Full;
use quorate_judge::status::Notice;
use tokio::{
    sync::{Mutex, mpsc},
    time::{sleep, timeout},
};

use self::formats::Format;
use crate::{egress::describe_failure, gates::GateClient};

/// The most notices that wait. Further ones are dropped, and stay in the events.
const MAX_WAITING: usize = 256;

/// The time limit for a response.
const TIMEOUT: Duration = Duration::from_secs(10);

/// The waits before each attempt, in seconds.
const ATTEMPTS: [u64; 4] = [0, 1, 5, 25];

/// The address of the webhook, or of its proxy.
#[derive(Clone)]
pub struct NotifyUrl(String);

impl FromStr for NotifyUrl {
    // An error of the command line would show the value.
    type Err = Infallible;

    fn from_str(text: &str) -> Result<Self, Infallible> {
        Ok(Self(text.trim().to_owned()))
    }
}

impl fmt::Debug for NotifyUrl {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("NotifyUrl")
    }
}

impl NotifyUrl {
    fn with_scheme(&self, schemes: &[&str]) -> Option<Uri> {
        let url: Uri = self.0.parse().ok()?;
        schemes.contains(&url.scheme_str()?).then_some(url)
    }
}

/// Where notices go.
struct Webhook {
    url: Uri,
    proxy: Option<Uri>,
}

#[derive(Debug, PartialEq, Eq, thiserror::Error)]
enum InvalidAddress {
    #[error("--notify-url (chart: notifications) is not an http:// or https:// address")]
    Url,
    #[error(
        "--notify-proxy (chart: notifications.proxy) is not an address such as http://proxy:3128"
    )]
    Proxy,
}

impl Webhook {
    fn new(url: &NotifyUrl, proxy: Option<NotifyUrl>) -> Result<Self, InvalidAddress> {
        let proxy = proxy.filter(|proxy| !proxy.0.is_empty());
        Ok(Self {
            url: url
                .with_scheme(&["http", "https"])
                .ok_or(InvalidAddress::Url)?,
            proxy: proxy
                .map(|proxy| proxy.with_scheme(&["http"]).ok_or(InvalidAddress::Proxy))
                .transpose()?,
        })
    }
}

/// The notices that wait. The default drops all.
#[derive(Default)]
pub struct Notifier(Option<(Webhook, mpsc::Sender<Notice>, Mutex<mpsc::Receiver<Notice>>)>);

impl Notifier {
    /// Returns a notifier for this address. One that is of no use is logged, since the operator
    /// must go on guarding changes.
    #[must_use]
    pub fn new(url: Option<NotifyUrl>, proxy: Option<NotifyUrl>) -> Self {
        let url = url.filter(|url| !url.0.is_empty());
        Self(url.and_then(|url| {
            let webhook = Webhook::new(&url, proxy)
                .inspect_err(|error| tracing::error!("{error}, so nobody is notified"))
                .ok()?;
            let (sender, receiver) = mpsc::channel(MAX_WAITING);
            Some((webhook, sender, Mutex::new(receiver)))
        }))
    }

    /// Has a notice sent, if there is one.
    pub fn tell(&self, notice: Option<Notice>) {
        if let Some(((_, sender, _), notice)) = self.0.as_ref().zip(notice)
            && sender.try_send(notice).is_err()
        {
            tracing::warn!("a notification is dropped, because {MAX_WAITING} others wait");
        }
    }

    /// Sends the notices, forever.
    pub async fn run(&self, gates: &GateClient) {
        let Some((webhook, _, receiver)) = &self.0 else {
            return std::future::pending().await;
        };
        let mut receiver = receiver.lock().await;
        while let Some(notice) = receiver.recv().await {
            if let Err(error) = deliver(gates, webhook, &notice).await {
                let Notice {
                    namespace,
                    config,
                    event,
                    ..
                } = notice;
                tracing::warn!(
                    namespace,
                    config,
                    event,
                    error,
                    "a notification was not delivered"
                );
            }
        }
    }
}

/// Repeats a request only if it is known to have had no effect.
async fn deliver(
    gates: &GateClient,
    Webhook { url, proxy }: &Webhook,
    notice: &Notice,
) -> Result<(), String> {
    let client = gates
        .plain_client(proxy.clone())
        .map_err(|error| error.to_string())?;
    let body = Format::of(url).body(notice).to_string();
    let mut problem = String::new();
    for wait in ATTEMPTS {
        sleep(Duration::from_secs(wait)).await;
        let request = Request::post(url)
            .header(header::CONTENT_TYPE, "application/json")
            .header(header::USER_AGENT, "quorate-operator")
            .body(Full::from(body.clone()))
            .map_err(|_| "the request cannot be made")?;
        let is_passing;
        (problem, is_passing) = match timeout(TIMEOUT, client.request(request)).await {
            Ok(Ok(response)) if response.status().is_success() => return Ok(()),
            Ok(Ok(response)) => (
                format!("the webhook answered {}", response.status()),
                matches!(response.status().as_u16(), 429 | 502 | 503),
            ),
            Ok(Err(error)) => (describe_failure(&error), error.is_connect()),
            Err(_) => (format!("no answer within {} s", TIMEOUT.as_secs()), false),
        };
        if !is_passing {
            break;
        }
    }
    Err(problem)
}
