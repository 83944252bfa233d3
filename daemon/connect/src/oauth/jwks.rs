//! An identity provider's signing keys, which a task refreshes.

use super::endpoint::{Endpoint, backoff};
use super::jwk::{self, SigningKey};
use crate::tasks;
use jsonwebtoken::{DecodingKey, Header};
use kq_base::types::Millis;
use kq_config::security::EndpointOptions;
use reqwest::header::ACCEPT;
use std::collections::VecDeque;
use std::hash::{BuildHasher, RandomState};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};
use tokio::sync::mpsc::{Receiver, Sender, channel};
use tokio::time::{sleep, timeout};

/// How long the same key id or token cannot force another refresh, as in Kafka.
const SAME_CAUSE_MS: u64 = 60_000;
/// How many causes are remembered. A forgotten one only forces a refresh earlier.
const CAUSES_MAX: usize = 64;
/// The shortest interval between periodic refreshes, and between forced ones, which any client can cause.
const REFRESH_MS_MIN: u64 = 1000;

/// The keys of one JWKS URL.
#[derive(Debug)]
pub(crate) struct KeySet {
    keys: Arc<Mutex<Vec<SigningKey>>>,
    /// Wakes the task, which ends when this sender is dropped.
    refresh: Sender<()>,
    /// The hash and the time of each recent cause of a forced refresh, oldest first.
    causes: Mutex<VecDeque<(u64, Millis)>>,
    hasher: RandomState,
}

impl KeySet {
    /// Loads the keys, and starts the task that refreshes them. As in Kafka, the first load is not retried.
    pub(crate) fn start(url: &str, refresh_ms: Millis, options: EndpointOptions) -> Result<KeySet, String> {
        let endpoint = Endpoint::parse("sasl.oauthbearer.jwks.endpoint.url", url)?;
        let keys = Arc::new(Mutex::new(load(&endpoint, &options)?));
        let (refresh, requests) = channel(1);
        let interval = Duration::from_millis(refresh_ms.unsigned_abs().max(REFRESH_MS_MIN));
        let runtime = tasks::runtime().map_err(|e| format!("cannot start the thread for the JWKS: {e}"))?;
        runtime.spawn(keep_fresh(endpoint, options, interval, requests, Arc::clone(&keys)));
        Ok(KeySet { keys, refresh, causes: Mutex::default(), hasher: RandomState::new() })
    }

    /// The keys that may have signed a token with this header.
    pub(crate) fn candidates(&self, header: &Header) -> Vec<DecodingKey> {
        jwk::candidates(&self.keys.lock().unwrap_or_else(PoisonError::into_inner), header)
    }

    /// Requests a refresh in the background, unless the same `cause` did within the last minute. True if it did.
    pub(crate) fn force_refresh(&self, cause: &str, wall_clock: Millis) -> bool {
        let hash = self.hasher.hash_one(cause);
        let mut causes = self.causes.lock().unwrap_or_else(PoisonError::into_inner);
        if causes.iter().any(|(known, at)| *known == hash && at.abs_diff(wall_clock) < SAME_CAUSE_MS) {
            return false;
        }
        if causes.len() == CAUSES_MAX {
            causes.pop_front();
        }
        causes.push_back((hash, wall_clock));
        // A full channel means that a refresh is already pending.
        let _ = self.refresh.try_send(());
        true
    }
}

async fn keep_fresh(
    endpoint: Endpoint,
    options: EndpointOptions,
    interval: Duration,
    mut requests: Receiver<()>,
    keys: Arc<Mutex<Vec<SigningKey>>>,
) {
    let mut failures = 0_u32;
    let mut next_forced = Instant::now();
    loop {
        let delay = if failures == 0 { interval } else { backoff(&options, failures).min(interval) };
        let request = timeout(delay, requests.recv()).await;
        match request {
            Ok(Some(())) => {
                // A request is delayed and never dropped. One load serves all that arrive before it starts.
                sleep(next_forced.saturating_duration_since(Instant::now())).await;
                let _ = requests.try_recv();
                next_forced = Instant::now() + Duration::from_millis(REFRESH_MS_MIN);
            }
            Err(_elapsed) => {}
            Ok(None) => return,
        }
        let loaded = {
            let endpoint = endpoint.clone();
            let options = options.clone();
            tasks::blocking(move || load(&endpoint, &options)).await
        };
        match loaded {
            Ok(loaded) => {
                *keys.lock().unwrap_or_else(PoisonError::into_inner) = loaded;
                if failures > 0 {
                    tracing::info!("loaded the JWKS from {endpoint} again");
                }
                failures = 0;
            }
            Err(why) => {
                if failures == 0 {
                    tracing::warn!("{why}; the previous keys stay in use");
                }
                failures = failures.saturating_add(1);
            }
        }
    }
}

fn load(endpoint: &Endpoint, options: &EndpointOptions) -> Result<Vec<SigningKey>, String> {
    let body = endpoint.read(options, |http, url| http.get(url).header(ACCEPT, "application/json"));
    body.map_err(|error| error.message).and_then(|body| jwk::parse(&body)).map_err(|why| {
        format!("cannot load the JWKS from {endpoint}: {why} (hint: check sasl.oauthbearer.jwks.endpoint.url)")
    })
}
