//! Checks that a cluster can spare several nodes at once. A broker's own probe judges only that broker.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::{Failure, Kind, PROBE_FAILED};
use kq_cli_base::safety::{Safety, UNCHECKED};
use kq_cli_base::wait::Wait;
use kq_client::admin::quorum::{self, Member, MemberRole};
use kq_client::admin::visibility::sees_all_topics;
use kq_client::connection::Kafka;
use kq_client::procedures::health::min_isr;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Interval between checks. Each reads the metadata and the settings of all topics.
const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout of a single check.
const CHECK_TIMEOUT: Duration = Duration::from_secs(15);
/// The first check waits this long for an answer, which covers the election of a controller.
const ANSWER_WAIT: Duration = Duration::from_secs(10);
/// Maximum number of partitions that a reason names.
const NAMED_MAX: usize = 3;
/// The code of the refusal, which concerns the cluster and not the host that has checked.
pub(crate) const NOT_SPARE: &str = "NOT_SPARE";

/// Request: wait until every replicated partition keeps `min.insync.replicas`, and the quorum its majority, without these
/// nodes. It fails at once if waiting cannot help.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct AwaitSpare {
    pub access: BrokerAccess,
    pub node_ids: Vec<i32>,
    /// The nodes, for messages: `rack a`.
    pub subject: String,
    /// Maximum time to wait.
    pub within: Duration,
}

/// Request: find the obstacles that waiting cannot remove. It waits only for the cluster's answer.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CheckSpare(pub AwaitSpare);

/// How the wait for a spare rack has ended.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum Spared {
    Safely,
    /// Describes the partitions that go offline because they have one replica.
    WithoutPartitions(String),
    /// The cluster has shown no obstacle, but has not answered in full either.
    Unchecked(Failure),
}

/// What stopping the nodes means for a partition or the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Impact {
    None,
    /// The partition has one replica, so it is offline during any restart.
    SingleReplica,
    /// Too few of the other members are up or in sync now.
    Passing,
    /// There are too few other members.
    Lasting,
}

#[derive(Default)]
struct Findings {
    single_replica: Vec<String>,
    passing: Vec<String>,
    lasting: Vec<String>,
    /// Why the cluster could not be judged in full.
    unseen: Option<Failure>,
}

impl AgentRequest for CheckSpare {
    const NAME: &'static str = "check-spare";
    type Response = Safety;

    fn idle_timeout(&self) -> Duration {
        self.0.idle_timeout()
    }

    fn handle(self, link: &mut Link) -> Result<Safety, Failure> {
        let request = self.0;
        let mut kafka = request.access.client(CHECK_TIMEOUT)?;
        let wait = Wait::every(POLL_INTERVAL).within(request.within.min(ANSWER_WAIT));
        loop {
            let found = request.look(&mut kafka, wait.elapsed());
            if !found.lasting.is_empty() {
                return Ok(Safety::Unsafe(request.refusal(found.lasting)));
            }
            let question = format!("the cluster can do without {}", request.subject);
            let Some(cause) = found.unseen else { return Ok(Safety::if_seen(&question, sees_all_topics(&mut kafka))) };
            if wait.is_expired() {
                return Ok(Safety::unknown(&question, cause.hint("see `kq cluster status`")));
            }
            link.explain_wait(|| kq_cli_base::stall::describe(&cause));
            wait.pause();
        }
    }
}

impl AgentRequest for AwaitSpare {
    const NAME: &'static str = "await-spare";
    type Response = Spared;

    fn idle_timeout(&self) -> Duration {
        self.within + 2 * CHECK_TIMEOUT
    }

    fn handle(self, link: &mut Link) -> Result<Spared, Failure> {
        let mut kafka = self.access.client(CHECK_TIMEOUT)?;
        let wait = Wait::every(POLL_INTERVAL).within(self.within);
        loop {
            let mut found = self.look(&mut kafka, wait.elapsed());
            if !found.lasting.is_empty() {
                return Err(self.refusal(found.lasting));
            }
            let has_obstacle = !found.passing.is_empty();
            found.passing.extend(found.unseen.as_ref().map(kq_cli_base::stall::describe));
            if found.passing.is_empty() {
                return Ok(describe_partitions(&found.single_replica).map_or(Spared::Safely, Spared::WithoutPartitions));
            }
            let within = self.within;
            if wait.is_expired() {
                let message = format!("the cluster still cannot do without {} after {within:?}", self.subject);
                let hint = "start brokers that are down with `kq cluster start`, or raise --wait for replicas that are \
                            catching up";
                let failure =
                    Failure { kind: Kind::TimedOut, causes: found.passing, ..Failure::new(PROBE_FAILED, message) };
                return if has_obstacle { Err(failure.hint(hint)) } else { Ok(Spared::Unchecked(failure.hint(hint))) };
            }
            link.explain_wait(|| found.passing.join("; "));
            wait.pause();
        }
    }
}

impl AwaitSpare {
    fn refusal(&self, causes: Vec<String>) -> Failure {
        let failure = Failure::refusal(NOT_SPARE, format!("the cluster cannot do without {}", self.subject));
        Failure { causes, ..failure }.hint(
            "a topic needs more replicas than its min.insync.replicas (`kq topic alter TOPIC --replication-factor N`), \
             spread over the racks (`kq cluster rebalance`); `kq cluster check` tests the voters' racks",
        )
    }

    fn look(&self, kafka: &mut Kafka, waited: Duration) -> Findings {
        kafka.reset_deadline();
        self.check(kafka, waited).unwrap_or_else(|failure| Findings { unseen: Some(failure), ..Findings::default() })
    }

    fn check(&self, kafka: &mut Kafka, waited: Duration) -> Result<Findings, Failure> {
        let (summaries, members) = quorum::describe_with_short_timeout(kafka)?;
        kafka.refresh_all()?;
        let topics: Vec<String> = kafka.cluster.topics.keys().cloned().collect();
        let min_isrs = min_isr(kafka, &topics)?;

        let is_up = |id: i32| kafka.cluster.brokers.contains_key(&id);
        let mut found = Findings::default();
        let mut passing = Vec::new();
        let mut lasting = Vec::new();
        for topic in kafka.cluster.topics.values() {
            let Some(&min_isr) = min_isrs.get(&topic.name) else {
                let message = format!("the min.insync.replicas of topic {} is unknown", topic.name);
                found.unseen = Some(Failure::new(UNCHECKED, message));
                continue;
            };
            for partition in &topic.partitions {
                let names =
                    match impact_on_partition(&partition.replicas, &partition.isr, min_isr, &self.node_ids, is_up) {
                        Impact::None => continue,
                        Impact::SingleReplica => &mut found.single_replica,
                        Impact::Passing => &mut passing,
                        Impact::Lasting => &mut lasting,
                    };
                names.push(format!("{}-{}", topic.name, partition.index));
            }
        }
        let reason = |names: &[String], what: &str| {
            describe_partitions(names).map(|named| format!("{named} would keep fewer {what} than min.insync.replicas"))
        };
        found.passing.extend(reason(&passing, "in-sync replicas"));
        found.lasting.extend(reason(&lasting, "replicas"));

        if summaries.iter().all(|summary| summary.zookeeper_message.is_none()) {
            check_quorum(&members, &self.node_ids, |voter| is_available(voter, is_up(voter.id), waited), &mut found);
        }
        Ok(found)
    }
}

/// The quorum takes seconds to count a stopped voter as down. So a voter must also be an active broker, or have contacted the
/// leader during the wait.
fn is_available(voter: &Member, is_active_broker: bool, waited: Duration) -> bool {
    let was_heard = voter.silent_ms.is_none_or(|ms| Duration::from_millis(ms.unsigned_abs()) <= waited);
    voter.lag.is_some() && (is_active_broker || was_heard)
}

fn check_quorum(members: &[Member], stopping: &[i32], is_available: impl Fn(&Member) -> bool, found: &mut Findings) {
    let voters: Vec<&Member> = members.iter().filter(|member| member.role != MemberRole::Observer).collect();
    let others: Vec<&Member> = voters.iter().copied().filter(|voter| !stopping.contains(&voter.id)).collect();
    let available = others.iter().filter(|voter| is_available(voter)).count();
    let reason = |count: usize| {
        format!("the metadata quorum would keep {count} of {} voters, which is not a majority", voters.len())
    };
    if 2 * others.len() <= voters.len() {
        found.lasting.push(reason(others.len()));
    } else if 2 * available <= voters.len() {
        found.passing.push(reason(available));
    }
}

fn impact_on_partition(
    replicas: &[i32],
    isr: &[i32],
    min_isr: usize,
    stopping: &[i32],
    is_up: impl Fn(i32) -> bool,
) -> Impact {
    let outside = |ids: &[i32]| ids.iter().copied().filter(|id| !stopping.contains(id)).collect::<Vec<i32>>();
    let others = outside(replicas);
    let needed = min_isr.clamp(1, replicas.len().max(1));
    let in_sync = outside(isr);
    if others.len() == replicas.len() {
        Impact::None
    } else if replicas.len() == 1 {
        Impact::SingleReplica
    } else if others.len() < needed {
        Impact::Lasting
    } else if in_sync.len() < isr.len() && in_sync.into_iter().filter(|id| is_up(*id)).count() < needed {
        Impact::Passing
    } else {
        Impact::None
    }
}

fn describe_partitions(names: &[String]) -> Option<String> {
    let first = names.iter().take(NAMED_MAX).map(String::as_str).collect::<Vec<_>>().join(", ");
    match names.len() {
        0 => None,
        1 => Some(format!("partition {first}")),
        count if count <= NAMED_MAX => Some(format!("partitions {first}")),
        count => Some(format!("{count} partitions (including {first})")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_voter_that_has_just_stopped_does_not_count() {
        let voter = Member {
            id: 2,
            role: MemberRole::Follower,
            end: Some(7),
            lag: Some(0),
            listener: None,
            directory: kq_base::types::Uuid::ZERO,
            last_fetch_ms: None,
            last_caught_up_ms: None,
            silent_ms: Some(600),
            is_up: Some(true),
        };
        assert!(!is_available(&voter, false, Duration::from_millis(500)));
        assert!(is_available(&voter, false, Duration::from_secs(1)));
        assert!(is_available(&voter, true, Duration::ZERO));
        assert!(!is_available(&Member { lag: None, ..voter }, true, Duration::from_secs(1)));
    }

    #[test]
    fn a_partition_must_keep_its_minimum_outside_the_rack() {
        // Brokers 1 and 4 stop, and broker 5 is down.
        for (replicas, isr, min_isr, expected) in [
            (&[1, 2, 3][..], &[1, 2, 3][..], 2, Impact::None),
            (&[1, 2, 3], &[1, 2], 2, Impact::Passing),
            (&[1, 2, 5], &[1, 2, 5], 2, Impact::Passing),
            (&[1, 2, 3], &[2], 2, Impact::None),
            (&[1, 4, 2], &[1, 4, 2], 2, Impact::Lasting),
            (&[1, 4, 2], &[1, 4, 2], 1, Impact::None),
            (&[1, 4], &[1, 4], 1, Impact::Lasting),
            (&[1, 2], &[1, 2], 3, Impact::Lasting),
            (&[4], &[4], 2, Impact::SingleReplica),
            (&[2, 3], &[2], 2, Impact::None),
        ] {
            assert_eq!(impact_on_partition(replicas, isr, min_isr, &[1, 4], |id| id != 5), expected, "{replicas:?}");
        }
    }
}
