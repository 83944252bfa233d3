//! Checks cluster health from one of its hosts, which works even if the operator's machine cannot reach the client
//! ports.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::wait::Wait;
use kq_client::admin::quorum::ZOOKEEPER_HINT;
use kq_client::connection::Kafka;
use kq_client::procedures::health::{self, fetch_health_and_brokers};
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// Interval between health checks.
const POLL_INTERVAL: Duration = Duration::from_millis(20);
/// Timeout of a single health check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);

/// Request: report cluster health. With a non-zero `within`, wait until the cluster is healthy.
#[derive(Debug, Serialize, Deserialize)]
pub struct Health {
    pub access: BrokerAccess,
    /// Ids of the brokers that must be registered.
    pub brokers: Vec<i32>,
    /// Maximum time to wait.
    pub within: Duration,
}

/// The result of a health check.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub struct HealthReport {
    pub id: Option<String>,
    pub health: health::Health,
    /// Reasons why the cluster is unhealthy.
    pub reasons: Vec<String>,
    /// Per broker: its id, the number of partitions it leads, and its number of out-of-sync replicas.
    pub load: Vec<(i32, usize, usize)>,
    /// The voters that the quorum's leader does not hear from. They are not among the reasons.
    pub down_voters: Vec<i32>,
}

impl HealthReport {
    /// Whether a broker is registered and not fenced.
    pub fn is_active(&self, id: i32) -> bool {
        self.load.iter().any(|(other, ..)| *other == id) && !self.health.fenced.contains(&id)
    }
}

impl AgentRequest for Health {
    const NAME: &'static str = "health";
    type Response = HealthReport;

    fn idle_timeout(&self) -> Duration {
        self.within + 2 * CHECK_TIMEOUT
    }

    fn handle(self, link: &mut Link) -> Result<HealthReport, Failure> {
        let mut kafka = self.access.client(CHECK_TIMEOUT)?;
        let wait = Wait::every(POLL_INTERVAL).within(self.within);
        loop {
            let look = if self.within.is_zero() { CHECK_TIMEOUT } else { self.within.max(Duration::from_secs(1)) };
            kafka.set_deadline(Instant::now() + CHECK_TIMEOUT.min(look));
            let picture = self.report(&mut kafka);
            let over = wait.is_expired();
            match picture {
                Ok(picture) if picture.reasons.is_empty() || self.within.is_zero() => return Ok(picture),
                Err(failure) if over => return Err(failure),
                Ok(picture) if over => {
                    let message = format!("the cluster is not healthy after {:?}", self.within);
                    let hint = match picture.health.awaits_zookeeper {
                        true => ZOOKEEPER_HINT,
                        false => {
                            "`kq cluster status` shows which nodes are down, and `kq cluster check` tests the network"
                        }
                    };
                    return Err(Failure { kind: Kind::TimedOut, ..Failure::new("UNHEALTHY", message) }
                        .because(picture.reasons.join("; "))
                        .hint(hint));
                }
                Ok(picture) => link.explain_wait(|| picture.reasons.join("; ")),
                Err(failure) => link.explain_wait(|| kq_cli_base::stall::describe(&failure)),
            }
            wait.pause();
        }
    }
}

impl Health {
    fn report(&self, kafka: &mut Kafka) -> Result<HealthReport, Failure> {
        let (mut health, rows) = fetch_health_and_brokers(kafka)?;
        health.expect_brokers(&self.brokers, kafka);
        // Plans wait for the brokers only, so that they work while a controller's host is down.
        let down_voters = std::mem::take(&mut health.down_voters);
        health.unmet_offsets_factor = None;
        let load: Vec<_> = rows.iter().map(|row| (row.broker.id, row.leaders, row.out_of_sync)).collect();
        let reasons = health.reasons();
        Ok(HealthReport { id: kafka.cluster.id.clone(), health, reasons, load, down_voters })
    }
}
