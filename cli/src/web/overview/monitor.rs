//! Samples the cluster in the background, so that the overview renders at once and its charts have a history.

use crate::web::clients::{Clients, is_broker_lost};
use crate::web::lock;
use kq::client::Cluster;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_cli_base::wait;
use kq_client::admin::brokers::{self, Row};
use kq_client::connection::Kafka;
use kq_client::procedures::health::{Health, fetch_health_and_brokers};
use kq_client::procedures::throughput::{Meter, Rate, Rates, Reading};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};

/// The pause between samples is three times the duration of a sample, within these limits.
const PAUSE_MIN: Duration = Duration::from_secs(2);
const PAUSE_MAX: Duration = Duration::from_secs(8);
/// A page takes its own sample rather than show an older one.
const SNAPSHOT_AGE_MAX: Duration = Duration::from_secs(15);
/// The length of the charts. Sampling also stops once the overview has not been viewed for this long.
const HISTORY_MAX: Duration = Duration::from_secs(300);
/// An average over a longer time, as after a pause in sampling, is not a current rate.
const INTERVAL_MAX: Duration = Duration::from_secs(60);

/// The state of the cluster at one time.
pub(crate) struct Snapshot {
    at: Instant,
    /// Fails for a user who may not describe the cluster. The rest of the page needs only the metadata.
    pub health: Result<Health, Failure>,
    pub cluster: Cluster,
    pub brokers: Vec<Row>,
    /// Brokers that are not fenced but did not respond.
    pub unresponsive: Vec<NodeId>,
    /// Bytes in each broker's replicas.
    pub sizes: BTreeMap<NodeId, i64>,
    pub rates: Rates,
    /// The cluster's throughput, oldest first.
    pub history: Vec<(Instant, Rate)>,
}

#[derive(Default)]
pub(crate) struct Monitor {
    /// Locked for the duration of a sample.
    sampler: Mutex<Sampler>,
    /// Empty after a failure, so that the next page samples for itself and shows the error.
    latest: Mutex<Option<Arc<Snapshot>>>,
    viewed_at: Mutex<Option<Instant>>,
}

#[derive(Default)]
struct Sampler {
    meter: Meter,
    history: Vec<(Instant, Rate)>,
}

impl Monitor {
    /// Returns a recent snapshot.
    ///
    /// # Errors
    /// If there is none and the cluster is unreachable.
    pub(crate) fn snapshot(&self, kafka: &mut Kafka) -> Result<Arc<Snapshot>, Failure> {
        *lock(&self.viewed_at) = Some(Instant::now());
        match self.younger_than(SNAPSHOT_AGE_MAX) {
            Some(snapshot) => Ok(snapshot),
            None => self.sample(kafka),
        }
    }

    /// Samples until the process exits.
    pub(crate) fn run(&self, clients: &Clients) {
        let started = Instant::now();
        loop {
            let begin = Instant::now();
            let viewed_at = lock(&self.viewed_at).unwrap_or(started);
            if viewed_at.elapsed() < HISTORY_MAX && clients.with(|kafka| self.sample(kafka)).is_err() {
                *lock(&self.latest) = None;
            }
            wait::pause((begin.elapsed() * 3).clamp(PAUSE_MIN, PAUSE_MAX));
        }
    }

    fn sample(&self, kafka: &mut Kafka) -> Result<Arc<Snapshot>, Failure> {
        let mut sampler = lock(&self.sampler);
        // Another thread may have finished a sample while this one waited for the lock.
        if let Some(snapshot) = self.younger_than(PAUSE_MIN / 2) {
            return Ok(snapshot);
        }
        kafka.reset_deadline();
        let snapshot = Arc::new(sampler.sample(kafka)?);
        *lock(&self.latest) = Some(Arc::clone(&snapshot));
        Ok(snapshot)
    }

    fn younger_than(&self, age: Duration) -> Option<Arc<Snapshot>> {
        lock(&self.latest).clone().filter(|snapshot| snapshot.at.elapsed() < age)
    }
}

impl Sampler {
    fn sample(&mut self, kafka: &mut Kafka) -> Result<Snapshot, Failure> {
        let (health, brokers) = match fetch_health_and_brokers(kafka) {
            Ok((health, brokers)) => (health.with_problems(kafka), brokers),
            Err(failure) => {
                kafka.reset_deadline();
                (Err(failure), brokers::rows(kafka)?)
            }
        };
        let Reading { rates, broker_sizes: sizes, failures, .. } = self.meter.read(kafka, &brokers, INTERVAL_MAX);
        let unresponsive = failures.iter().filter(|(_, failure)| is_broker_lost(failure)).map(|(id, _)| *id).collect();
        let at = Instant::now();
        self.history.retain(|(earlier, _)| at.duration_since(*earlier) < HISTORY_MAX);
        self.history.push((at, rates.total));
        let cluster = kafka.cluster.clone();
        let history = self.history.clone();
        Ok(Snapshot { at, health, cluster, brokers, unresponsive, sizes, rates, history })
    }
}
