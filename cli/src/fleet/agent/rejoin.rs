//! Waits until nodes have rejoined the cluster. Unlike a health check, it tolerates other brokers that are down and
//! partitions that have lost every replica.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::{Failure, Kind, TIMED_OUT};
use kq_cli_base::wait::Wait;
use kq_client::admin::eligible::fetch_eligible;
use kq_client::admin::quorum::{self, MemberRole};
use kq_client::connection::Kafka;
use kq_client::procedures::copy_progress::{CopyProgress, UnfinishedReplica};
use kq_client::procedures::health::broker_of_lost_replica;
use kq_meta::election_waits::describe_lost_replicas;
use serde::{Deserialize, Serialize};
use std::time::{Duration, Instant};

/// Interval between checks.
const POLL_INTERVAL: Duration = Duration::from_millis(50);
/// Timeout of a single check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(5);
/// How long to wait for votes, leaders and the other brokers once the replicas are in sync. Some may never return without an operator.
const GRACE_PERIOD: Duration = Duration::from_secs(10);

/// Request: wait until the brokers are in the ISR of each of their partitions that has a leader, and the controllers
/// vote.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AwaitRejoin {
    pub access: BrokerAccess,
    pub brokers: Vec<i32>,
    pub controllers: Vec<i32>,
    /// Maximum time to wait.
    pub within: Duration,
}

/// The problems that remain after [`AwaitRejoin`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Remaining {
    /// Number of partitions without a leader.
    pub leaderless: usize,
    /// For each broker that has lost the only replica of some of them, the warning that health gives too.
    pub lost_replicas: Vec<String>,
    /// Controllers without a vote.
    pub non_voters: Vec<i32>,
    /// Number of out-of-sync replicas on the other running brokers. They begin to catch up when their partition gets a leader.
    pub out_of_sync: usize,
}

impl AgentRequest for AwaitRejoin {
    const NAME: &'static str = "await-rejoin";
    type Response = Remaining;

    fn idle_timeout(&self) -> Duration {
        self.within + 2 * CHECK_TIMEOUT
    }

    fn handle(self, _: &mut Link) -> Result<Remaining, Failure> {
        let mut kafka = self.access.client(CHECK_TIMEOUT)?;
        let wait = Wait::every(POLL_INTERVAL).within(self.within);
        let mut in_sync_at = None::<Instant>;
        let mut copy = CopyProgress::default();
        loop {
            kafka.reset_deadline();
            let checked = self.check(&mut kafka);
            let is_late = wait.is_expired();
            match checked {
                Ok(remaining) => {
                    let waited = in_sync_at.get_or_insert_with(Instant::now).elapsed();
                    let is_complete =
                        remaining.leaderless == 0 && remaining.out_of_sync == 0 && remaining.non_voters.is_empty();
                    if is_complete || is_late || waited > GRACE_PERIOD {
                        return Ok(remaining);
                    }
                }
                Err(failure) if is_late => {
                    let message = format!("the nodes have not caught up after {:?}", self.within);
                    return Err(Failure { kind: Kind::TimedOut, ..Failure::new(TIMED_OUT, message) }
                        .because(failure)
                        .hint(copy.hint(Instant::now())));
                }
                Err(_) => {
                    let replicas = self.unfinished_replicas(&kafka);
                    copy.measure(&mut kafka, &replicas);
                }
            }
            wait.pause();
        }
    }
}

impl AwaitRejoin {
    /// The brokers' replicas that have a leader and are out of sync, according to the cached metadata.
    fn unfinished_replicas(&self, kafka: &Kafka) -> Vec<UnfinishedReplica> {
        let mut replicas = Vec::new();
        for topic in kafka.cluster.topics.values() {
            for partition in topic.partitions.iter().filter(|partition| partition.leader.is_some()) {
                for &broker in &self.brokers {
                    if partition.replicas.contains(&broker) && !partition.isr.contains(&broker) {
                        replicas.push(UnfinishedReplica { broker, partition: (topic.name.clone(), partition.index) });
                    }
                }
            }
        }
        replicas
    }

    /// Fails while a broker is down or out of sync.
    fn check(&self, kafka: &mut Kafka) -> Result<Remaining, Failure> {
        let members = if self.controllers.is_empty() { Vec::new() } else { quorum::describe(kafka)?.1 };
        // The voter of a lost disk stays listed, and lags, until the node's new identity has replaced it.
        let votes = |id: i32| {
            let voters = members.iter().filter(|member| member.id == id && member.role != MemberRole::Observer);
            voters.map(|voter| voter.lag).eq([Some(0)])
        };
        let non_voters = self.controllers.iter().copied().filter(|id| !votes(*id)).collect();
        kafka.refresh_all()?;
        let partitions = || kafka.cluster.topics.values().flat_map(|topic| &topic.partitions);
        let count_behind = |id: &i32| {
            let hosted = partitions().filter(|partition| partition.leader.is_some() && partition.replicas.contains(id));
            hosted.filter(|partition| !partition.isr.contains(id)).count()
        };
        for id in &self.brokers {
            if !kafka.cluster.brokers.contains_key(id) {
                return Err(Failure::new("UNHEALTHY", format!("broker {id} is down")));
            }
            let behind = count_behind(id);
            if behind > 0 {
                return Err(Failure::new("UNHEALTHY", format!("out-of-sync replicas on broker {id}: {behind}")));
            }
        }
        let leaderless = partitions().filter(|partition| partition.leader.is_none()).count();
        let out_of_sync = kafka.cluster.brokers.keys().map(count_behind).sum();
        Ok(Remaining { leaderless, lost_replicas: lost_replica_warnings(kafka), non_voters, out_of_sync })
    }
}

fn lost_replica_warnings(kafka: &mut Kafka) -> Vec<String> {
    let topics = kafka.cluster.topics.values();
    let affected = topics.filter(|topic| topic.partitions.iter().any(|partition| partition.leader.is_none()));
    let names: Vec<String> = affected.map(|topic| topic.name.clone()).collect();
    // If this fails, the step still reports the number of partitions without a leader.
    let eligible_by_partition = fetch_eligible(kafka, &names).unwrap_or_default();

    let mut lost = Vec::new();
    for (name, eligible) in &eligible_by_partition {
        let Some(partition) = kafka.partition(name) else { continue };
        if let Some(broker) = broker_of_lost_replica(kafka, partition, eligible) {
            lost.push((name.0.as_str(), partition.index, broker));
        }
    }
    describe_lost_replicas(&lost).iter().map(|wait| format!("{} (hint: {})", wait.cause, wait.hint)).collect()
}
