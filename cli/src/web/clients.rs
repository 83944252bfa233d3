//! A pool of Kafka clients, so that a page does not pay for new connections and logins.

use kq::client::Broker;
use kq_base::types::NodeId;
use kq_cli_base::failure::Failure;
use kq_client::connection::{Kafka, Settings, UNREACHABLE, is_no_response};
use kq_client::records::registry::Registry;
use std::collections::BTreeMap;
use std::sync::{Mutex, MutexGuard, PoisonError};

const IDLE_CLIENTS_MAX: usize = 4;

pub(crate) struct Clients {
    settings: Settings,
    pool: Mutex<Pool>,
}

#[derive(Default)]
struct Pool {
    idle: Vec<Kafka>,
    /// The latest known brokers. A new client tries them if the bootstrap servers are down.
    brokers: BTreeMap<NodeId, Broker>,
}

impl Clients {
    pub(crate) fn new(settings: Settings) -> Clients {
        Clients { settings, pool: Mutex::default() }
    }

    /// Lends `work` a client that has a new deadline and the current brokers, but no topics. Blocks.
    ///
    /// # Errors
    /// If no broker responds, or `work` fails.
    pub(crate) fn with<T>(&self, work: impl FnOnce(&mut Kafka) -> Result<T, Failure>) -> Result<T, Failure> {
        let mut kafka = self.take();
        let result = kafka.refresh::<&str>(&[]).and_then(|()| work(&mut kafka));
        let mut pool = self.pool();
        if !kafka.cluster.brokers.is_empty() {
            pool.brokers.clone_from(&kafka.cluster.brokers);
        }
        match &result {
            Ok(_) if pool.idle.len() < IDLE_CLIENTS_MAX => {
                kafka.cluster.topics.clear();
                pool.idle.push(kafka);
            }
            // Each idle client would wait for the same broker.
            Err(failure) if is_broker_lost(failure) => pool.idle.clear(),
            // A client that failed may have a response outstanding.
            _ => {}
        }
        result
    }

    fn take(&self) -> Kafka {
        let mut pool = self.pool();
        let mut kafka = pool.idle.pop().unwrap_or_else(|| Kafka::new(self.settings.clone()));
        kafka.cluster.brokers.clone_from(&pool.brokers);
        kafka.reset_deadline();
        kafka
    }

    fn pool(&self) -> MutexGuard<'_, Pool> {
        self.pool.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// A client of the schema registry for one page, if a registry is known. It is not pooled, because a client that has
/// had an answer waits for a lost registry to return. Each request gets a third of the page's time.
///
/// # Errors
/// If a setting of the registry is invalid.
pub(crate) fn registry(kafka: &Kafka) -> Result<Option<Registry>, Failure> {
    let settings = kafka.settings();
    Registry::from_settings(&Settings { timeout: settings.timeout / 3, ..settings.clone() })
}

/// Whether a broker refused the connection, closed it or did not respond in time.
pub(crate) fn is_broker_lost(failure: &Failure) -> bool {
    failure.code == UNREACHABLE || is_no_response(failure)
}
