//! Describes the metadata quorum: its leader and the replication progress of its members.

use super::configs::{Documented, Entity, describe_configs};
use crate::connection::{Kafka, To, is_no_response};
use kq::api::describe_quorum::{
    DescribeQuorum, DescribeQuorumRequest, DescribeQuorumResponse, PartitionData, PartitionResult, TopicData,
};
use kq_base::collections::SharedSort;
use kq_base::types::{ErrorCode, Uuid};
use kq_cli_base::failure::{Failure, PROTOCOL_ERROR};
use kq_meta::METADATA_TOPIC;
use std::time::{Duration, Instant};

/// A live leader responds immediately, and electing a new one takes less than this.
const ELECTION_TIMEOUT: Duration = Duration::from_secs(5);

/// Time for the other brokers, once an election would have ended.
const SECOND_OPINION_TIMEOUT: Duration = Duration::from_millis(1500);

/// Time for one broker to report its configuration.
const CONFIG_TIMEOUT: Duration = Duration::from_millis(500);
/// Maximum number of brokers that are asked for their configuration.
const CONFIG_BROKERS_MAX: usize = 3;

/// A member is down after this long without contact, or after `controller.quorum.fetch.timeout.ms` if that is longer.
/// This is Kafka's default for that setting.
const SILENCE_MS_MIN: i64 = 2_000;

/// Failure code for a quorum without a leader.
pub const NO_CONTROLLER: &str = "NO_CONTROLLER";

/// Describes a ZooKeeper cluster without a controller.
pub const NO_ZOOKEEPER_CONTROLLER: &str = "no controller is elected in ZooKeeper";
/// The hint for [`NO_ZOOKEEPER_CONTROLLER`].
pub const ZOOKEEPER_HINT: &str =
    "a majority of the ZooKeeper servers must be running, and the brokers must reach them; see `kq cluster check`";

/// The role of a member of the quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum MemberRole {
    Leader,
    Follower,
    /// Does not vote.
    Observer,
}

/// Quorum-wide state.
pub struct Summary {
    /// The broker's message if the metadata is stored in ZooKeeper instead of the quorum.
    pub zookeeper_message: Option<String>,
    /// The leader's node id, or -1 if there is none.
    pub leader: i32,
    /// The leader epoch.
    pub epoch: i32,
    /// All records below this offset are committed.
    pub high_watermark: i64,
    /// Number of voters.
    pub voters: usize,
}

/// A voter or observer.
pub struct Member {
    pub id: i32,
    pub role: MemberRole,
    /// The log end offset, if the leader knows it.
    pub end: Option<i64>,
    /// Number of records behind the leader. Unknown for a member that is down.
    pub lag: Option<i64>,
    /// Name, host and port of the controller listener.
    pub listener: Option<(String, String, u16)>,
    /// Id of the metadata log directory. Zero if the broker does not report it.
    pub directory: Uuid,
    /// When the member last fetched, by the leader's clock.
    pub last_fetch_ms: Option<i64>,
    /// When the member last had the leader's whole log, by the leader's clock.
    pub last_caught_up_ms: Option<i64>,
    /// Time since the leader last heard from the member, if it has since its election.
    pub silent_ms: Option<i64>,
    /// Whether the member is in contact with the leader. `None` if the broker reports no times (before KIP-836).
    pub is_up: Option<bool>,
}

impl Member {
    pub fn is_down_voter(&self) -> bool {
        self.role != MemberRole::Observer && self.is_up == Some(false)
    }
}

/// Describes the quorum and its members, waiting up to the command's deadline.
///
/// # Errors
/// If no leader responds in time, or the cluster has no metadata quorum.
pub fn describe(kafka: &mut Kafka) -> Result<(Vec<Summary>, Vec<Member>), Failure> {
    describe_at(kafka, To::Any)
}

fn describe_at(kafka: &mut Kafka, to: To) -> Result<Description, Failure> {
    let partitions = vec![PartitionData { partition_index: 0 }];
    let request = DescribeQuorumRequest { topics: vec![TopicData { topic_name: METADATA_TOPIC.into(), partitions }] };
    let answer = kafka.call::<DescribeQuorum>(to, &request)?;
    let response = answer.read()?;
    let failed = |code: i16, words: Option<&str>| {
        let code = ErrorCode::from_code(code);
        if code.is_none() { Ok(()) } else { Err(Failure::from_error_code(code, "the metadata quorum", words)) }
    };
    failed(response.error_code, response.error_message.as_deref())?;
    let quorum = response.topics.first().and_then(|topic| topic.partitions.first());
    let quorum =
        quorum.ok_or_else(|| Failure::new(PROTOCOL_ERROR, "the response does not include the metadata quorum"))?;
    failed(quorum.error_code, quorum.error_message.as_deref())?;
    // Only the ZooKeeper backend adds a message to a successful response.
    let elsewhere = response.error_message.as_deref().filter(|words| !words.is_empty()).map(str::to_owned);
    let summary = Summary {
        zookeeper_message: elsewhere,
        leader: quorum.leader_id,
        epoch: quorum.leader_epoch,
        high_watermark: quorum.high_watermark,
        voters: quorum.current_voters.len(),
    };
    let mut found = members(&response, quorum, SILENCE_MS_MIN);
    if found.iter().any(|member| member.silent_ms > Some(SILENCE_MS_MIN))
        && let Some(value) = broker_setting(kafka, kq_config::declared!(Broker, "controller.quorum.fetch.timeout.ms"))
        && let Ok(timeout_ms) = value.trim().parse::<i64>()
    {
        found = members(&response, quorum, timeout_ms.max(SILENCE_MS_MIN));
    }
    Ok((vec![summary], found))
}

/// Like [`describe`], but gives up early if there is no leader.
///
/// # Errors
/// See [`describe`].
pub fn describe_with_short_timeout(kafka: &mut Kafka) -> Result<(Vec<Summary>, Vec<Member>), Failure> {
    match describe_if_led(kafka)? {
        Some(description) => Ok(description),
        None if uses_zookeeper(kafka) => {
            Err(Failure::new(NO_CONTROLLER, format!("{NO_ZOOKEEPER_CONTROLLER}, as far as this broker knows"))
                .hint(ZOOKEEPER_HINT))
        }
        None => Err(Failure::new(NO_CONTROLLER, "the metadata quorum has no leader, as far as this broker knows")
            .hint("a majority of the voters must be running: start the ones that are down")),
    }
}

/// The quorum and its members.
type Description = (Vec<Summary>, Vec<Member>);

/// Returns `None` if no leader responds within [`ELECTION_TIMEOUT`].
fn describe_if_led(kafka: &mut Kafka) -> Result<Option<Description>, Failure> {
    kafka.link(To::Any)?;
    // Leave time for the caller's other requests.
    let left = kafka.deadline().saturating_duration_since(Instant::now());
    match kafka.with_timeout(ELECTION_TIMEOUT.min(left / 2), describe) {
        Err(failure) if is_no_response(&failure) => Ok(ask_other_brokers(kafka)),
        result => result.map(Some),
    }
}

/// One broker may be cut off from a quorum that works. The one that reaches it gets the caller's further requests.
fn ask_other_brokers(kafka: &mut Kafka) -> Option<Description> {
    let timeout = SECOND_OPINION_TIMEOUT.min(kafka.deadline().saturating_duration_since(Instant::now()) / 4);
    if kafka.cluster.brokers.is_empty() {
        kafka.with_timeout(timeout, |kafka| kafka.refresh::<&str>(&[])).ok()?;
    }
    let answers = kafka.ask_each_broker(timeout, describe_at);
    let (id, description) = answers.into_iter().find_map(|(id, answer)| Some((id, answer.ok()?)))?;
    kafka.prefer_broker(id);
    Some(description)
}

/// Whether the brokers have `zookeeper.connect` set. Unlike [`describe`], this works without a controller. Returns
/// false if no broker responds.
pub fn uses_zookeeper(kafka: &mut Kafka) -> bool {
    broker_setting(kafka, kq_config::declared!(Broker, "zookeeper.connect"))
        .is_some_and(|value| !value.trim().is_empty())
}

/// Returns a setting of the first broker that responds.
fn broker_setting(kafka: &mut Kafka, name: &str) -> Option<String> {
    if kafka.cluster.brokers.is_empty() {
        kafka.refresh::<&str>(&[]).ok()?;
    }
    let ids: Vec<i32> = kafka.cluster.brokers.keys().copied().take(CONFIG_BROKERS_MAX).collect();
    let settings = ids.into_iter().find_map(|id| {
        // Leave time for the caller's other requests.
        let timeout = CONFIG_TIMEOUT.min(kafka.deadline().saturating_duration_since(Instant::now()) / 4);
        let described =
            kafka.with_timeout(timeout, |kafka| describe_configs(kafka, &[Entity::Broker(id)], Documented::No));
        described.ok()?.pop()?.ok()
    });
    settings?.into_iter().find(|setting| setting.name == name)?.value
}

/// Returns the quorum leader, if any, and all members. With ZooKeeper, the leader is the controller.
///
/// # Errors
/// If no broker is reachable, or the cluster has no metadata quorum.
pub fn leader(kafka: &mut Kafka) -> Result<(Option<i32>, Vec<Member>), Failure> {
    let Some((summary, members)) = describe_if_led(kafka)? else { return Ok((None, Vec::new())) };
    let leader = summary.first().map(|summary| summary.leader).filter(|id| *id >= 0);
    Ok((leader, members))
}

/// Returns false only if the metadata quorum is known to have no leader.
pub fn has_leader(kafka: &mut Kafka) -> bool {
    !matches!(leader(kafka), Ok((None, _)))
}

/// Whether a node is a quorum voter. Returns false if the quorum cannot be described.
pub fn is_voter(kafka: &mut Kafka, id: i32) -> bool {
    describe(kafka).is_ok_and(|(summary, members)| {
        // With ZooKeeper, the response lists the controller as the only voter.
        let is_quorum = summary.iter().all(|summary| summary.zookeeper_message.is_none());
        is_quorum && members.iter().any(|member| member.id == id && member.role != MemberRole::Observer)
    })
}

fn members(response: &DescribeQuorumResponse<'_>, quorum: &PartitionResult<'_>, silence_ms_max: i64) -> Vec<Member> {
    let voters = quorum.current_voters.iter().map(|voter| {
        (voter, if voter.replica_id == quorum.leader_id { MemberRole::Leader } else { MemberRole::Follower })
    });
    let observers = quorum.observers.iter().map(|observer| (observer, MemberRole::Observer));
    let all: Vec<_> = voters.chain(observers).collect();
    let known = |end: i64| (end >= 0).then_some(end);
    let leader = all.iter().find(|(_, role)| *role == MemberRole::Leader).map(|(state, _)| *state);
    let leader_end = leader.and_then(|state| known(state.log_end_offset));
    // The leader reports the current time for itself, so this machine's clock plays no part.
    let now = leader.and_then(|state| known(state.last_fetch_timestamp.max(state.last_caught_up_timestamp)));
    let mut members: Vec<Member> = all
        .iter()
        .map(|(state, role)| {
            let end = known(state.log_end_offset);
            let contact = if *role == MemberRole::Leader { now } else { known(state.last_fetch_timestamp) };
            let silent_ms = now.zip(contact).map(|(now, contact)| (now - contact).max(0));
            let is_up = now.map(|_| silent_ms.is_some_and(|ms| ms <= silence_ms_max));
            let listener = response.nodes.iter().find(|node| node.node_id == state.replica_id);
            let listener = listener.and_then(|node| node.listeners.first());
            let listener = listener.map(|one| (one.name.to_string(), one.host.to_string(), one.port));
            Member {
                id: state.replica_id,
                role: *role,
                end,
                lag: leader_end.zip(end).filter(|_| is_up != Some(false)).map(|(leader, end)| (leader - end).max(0)),
                listener,
                directory: state.replica_directory_id,
                last_fetch_ms: known(state.last_fetch_timestamp),
                last_caught_up_ms: known(state.last_caught_up_timestamp),
                silent_ms,
                is_up,
            }
        })
        .collect();
    members.shared_sort_by_key(|member| member.id);
    members
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::api::describe_quorum::ReplicaState;

    /// The lag, the time since the last contact and the state of voters with these times, of which the first leads.
    fn states(last_fetches: &[i64]) -> Vec<(Option<i64>, Option<i64>, Option<bool>)> {
        let voter = |(replica_id, last_fetch_timestamp): (i32, &i64)| ReplicaState {
            replica_id,
            log_end_offset: if replica_id == 1 { 10 } else { 9 },
            last_fetch_timestamp: *last_fetch_timestamp,
            ..Default::default()
        };
        let current_voters = (1..).zip(last_fetches).map(voter).collect();
        let quorum = PartitionResult { leader_id: 1, current_voters, ..Default::default() };
        let found = members(&DescribeQuorumResponse::default(), &quorum, SILENCE_MS_MIN);
        found.iter().map(|member| (member.lag, member.silent_ms, member.is_up)).collect()
    }

    #[test]
    fn a_silent_voter_is_down_and_has_no_lag() {
        let expected = [
            (Some(0), Some(0), Some(true)),
            (Some(1), Some(500), Some(true)),
            (None, Some(2_001), Some(false)),
            (None, None, Some(false)),
        ];
        assert_eq!(states(&[50_000, 49_500, 47_999, -1]), expected);
        assert_eq!(states(&[-1, -1]), [(Some(0), None, None), (Some(1), None, None)]);
    }
}
