//! Repeats the requests of a starting node that a slow or broken connection has failed.

use super::RETRY_BACKOFF;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use zookeeper_client::Error;

/// The client library reports an I/O error or a silent server as `Custom`.
pub(super) fn is_transient(error: &Error) -> bool {
    matches!(error, Error::Timeout | Error::NoHosts | Error::ConnectionLoss | Error::Custom(_))
}

/// A failed request may have been applied, so `request` must be safe to repeat. The library reconnects by itself.
pub(super) async fn retry<T>(within: Duration, request: impl AsyncFn() -> Result<T, Error>) -> Result<T, Error> {
    let began = Instant::now();
    loop {
        match request().await {
            Err(error) if is_transient(&error) && began.elapsed() < within => sleep(RETRY_BACKOFF).await,
            result => return result,
        }
    }
}
