//! Runs a preferred leader election from one of the cluster's hosts, which works even if the operator's machine cannot
//! reach the client ports.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_base::types::ErrorCode;
use kq_cli_base::failure::{Failure, Kind, TIMED_OUT};
use kq_cli_base::wait::Wait;
use kq_client::admin::demotion::list_demotions;
use kq_client::admin::moves::elect_leaders;
use kq_client::admin::quorum;
use kq_client::connection::{Kafka, TopicPartition, UNREACHABLE};
use kq_client::procedures::handover::{Pending, await_elections};
use kq_client::procedures::topics::elect;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// Kafka's election type for a preferred leader election.
const PREFERRED: i8 = 0;
/// Interval between election attempts.
const RETRY_INTERVAL: Duration = Duration::from_millis(100);
/// How long to wait for a preferred replica to join the ISR. A large replica can take hours, so it is only reported.
const SYNC_TIMEOUT: Duration = Duration::from_secs(10);
/// Timeout of one attempt.
const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);
/// Limits the size of the metadata batch that one request causes.
const PARTITIONS_PER_REQUEST_MAX: usize = 1_000;

/// Request: move leadership to the preferred replicas, and wait until the metadata shows the new leaders.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Elect {
    pub access: BrokerAccess,
    /// Maximum time to wait.
    pub within: Duration,
}

/// The result of an [`Elect`] request.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Election {
    /// No broker accepts connections.
    NoBroker,
    /// The cluster has no active controller.
    NoController,
    Finished(Tally),
}

/// Partition counts after an election.
#[derive(Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    /// Partitions whose leader changed.
    pub elected: usize,
    /// Per broker: partitions that prefer it, but whose replica on it is offline.
    pub offline: BTreeMap<i32, usize>,
    /// Per broker: partitions that prefer it, but whose replica on it is not in the ISR.
    pub out_of_sync: BTreeMap<i32, usize>,
    /// Per demoted broker: partitions that prefer it.
    #[serde(default)]
    pub demoted: BTreeMap<i32, usize>,
    /// Partitions whose leader still waits for the preferred replica to catch up.
    #[serde(default)]
    pub(crate) pending: Pending,
}

/// The preferred replica of a partition that it does not lead.
struct Candidate {
    broker: i32,
    is_online: bool,
}

impl AgentRequest for Elect {
    const NAME: &'static str = "elect";
    type Response = Election;

    fn idle_timeout(&self) -> Duration {
        self.within + 3 * ATTEMPT_TIMEOUT
    }

    fn handle(self, _: &mut Link) -> Result<Election, Failure> {
        let mut kafka = self.access.client(ATTEMPT_TIMEOUT)?;
        match kafka.refresh_all() {
            Err(failure) if failure.code == UNREACHABLE => return Ok(Election::NoBroker),
            Ok(()) if candidates(&kafka).is_empty() => return Ok(Election::Finished(Tally::default())),
            Ok(()) if !quorum::has_leader(&mut kafka) => return Ok(Election::NoController),
            // Other errors are retried below.
            _ => {}
        }
        let wait = Wait::every(RETRY_INTERVAL).within(self.within);
        let mut elected = BTreeSet::new();
        loop {
            kafka.reset_deadline();
            let result = attempt(&mut kafka, &mut elected, wait.left());
            match result {
                Ok(Some(tally)) if tally.out_of_sync.is_empty() || wait.elapsed() > SYNC_TIMEOUT.min(self.within) => {
                    return Ok(Election::Finished(tally));
                }
                Err(failure) if wait.is_expired() => return Err(failure),
                Ok(None) if wait.is_expired() => {
                    let message = format!("the metadata does not show the new leaders after {:?}", self.within);
                    return Err(Failure { kind: Kind::TimedOut, ..Failure::new(TIMED_OUT, message) }
                        .hint("`kq cluster health` shows the state of the cluster; raise --wait to wait longer"));
                }
                _ => wait.pause(),
            }
        }
    }
}

/// Requests an election for each partition that its preferred replica does not lead, and adds the successful ones to
/// `elected`. Waits for new handovers for less than `time_left`. Returns `None` if another attempt must confirm them,
/// or while the broker's metadata is behind the controller's.
fn attempt(
    kafka: &mut Kafka,
    elected: &mut BTreeSet<TopicPartition>,
    time_left: Duration,
) -> Result<Option<Tally>, Failure> {
    kafka.refresh_all()?;
    let demoted = list_demotions(kafka)?;
    let candidates = candidates(kafka);
    // Replicas that appear to be offline are included, because only the controller's view is current.
    let partitions: Vec<TopicPartition> = candidates.keys().cloned().collect();
    let mut tally = Tally::default();
    let mut is_current = true;
    let mut started = Pending::new();
    for batch in partitions.chunks(PARTITIONS_PER_REQUEST_MAX) {
        kafka.reset_deadline();
        for (partition, result) in elect_leaders(kafka, PREFERRED, batch)? {
            let Some(candidate) = candidates.get(&partition) else { continue };
            match result {
                // An earlier attempt has waited for this handover.
                Ok(()) if elected.contains(&partition) => {
                    tally.pending.insert(partition);
                }
                Ok(()) => {
                    elected.insert(partition.clone());
                    started.insert(partition);
                    is_current = false;
                }
                Err(failure) if failure.is(ErrorCode::PreferredLeaderNotAvailable) => {
                    let counts = match candidate.is_online {
                        true if demoted.contains_key(&candidate.broker) => &mut tally.demoted,
                        true => &mut tally.out_of_sync,
                        false => &mut tally.offline,
                    };
                    *counts.entry(candidate.broker).or_default() += 1;
                }
                Err(failure) if failure.is(ErrorCode::ElectionNotNeeded) => is_current = false,
                // The topic was deleted meanwhile.
                Err(failure) if failure.is(ErrorCode::UnknownTopicOrPartition) => {}
                Err(failure) => return Err(failure),
            }
        }
    }
    kafka.with_timeout(time_left, |kafka| await_elections(kafka, elect::Kind::Preferred, started))?;
    tally.elected = elected.iter().filter(|partition| !candidates.contains_key(*partition)).count();
    Ok(is_current.then_some(tally))
}

/// The partitions in the cached metadata that their preferred replica does not lead.
fn candidates(kafka: &Kafka) -> BTreeMap<TopicPartition, Candidate> {
    let mut candidates = BTreeMap::new();
    for topic in kafka.cluster.topics.values() {
        for partition in &topic.partitions {
            if let Some(&broker) = partition.replicas.first()
                && partition.leader != Some(broker)
            {
                let is_online = kafka.cluster.brokers.contains_key(&broker) && !partition.offline.contains(&broker);
                candidates.insert((topic.name.clone(), partition.index), Candidate { broker, is_online });
            }
        }
    }
    candidates
}
