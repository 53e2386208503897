//! The API server's clock, by which stored entries age. The clock of a pod may be wrong by hours.

use std::time::Duration;

use jiff::{Timestamp, fmt::rfc2822};
use kube::{Client, client::Body};

use crate::{RegisterError, register::kube_register::timed_call};

/// Returns the time by the API server's clock, in whole seconds. It needs no permission.
pub(crate) async fn server_time(
    client: &Client,
    limit: Duration,
) -> Result<Timestamp, RegisterError> {
    let mut request = http::Request::new(Body::empty());
    *request.uri_mut() = http::Uri::from_static("/version");
    let answer = timed_call(limit, "get", client.send(request)).await?;
    let date = answer.headers().get(http::header::DATE);
    parse(date.and_then(|date| date.to_str().ok()).unwrap_or_default())
}

fn parse(date: &str) -> Result<Timestamp, RegisterError> {
    let time = rfc2822::parse(date).map_err(|error| {
        RegisterError::Unknown(format!(
            "the API server's header Date, {date:?}, is not a date: {error}"
        ))
    })?;
    Ok(time.timestamp())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_date_header_is_parsed() {
        let time = parse("Tue, 15 Nov 1994 08:12:31 GMT").unwrap();
        assert_eq!(time.as_second(), 784_887_151);
        assert!(parse("").is_err());
    }
}
