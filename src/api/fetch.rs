//! Fetch (1), v4–v18. Reads record batches from partitions, for consumers and followers.
//!
//! v7 adds sessions (KIP-227), v11 fetching from the closest replica (KIP-392), v12 divergence detection (KIP-595), v13
//! topic ids (KIP-516), and v16 leader endpoints (KIP-951). The first batch is returned even if it exceeds the limits
//! (KIP-74).
//!
//! A `read_committed` fetch ends at the last stable offset. That offset moves only together with the high watermark or
//! the log start offset, so watching those two is enough to wake a delayed fetch and to update a session.

mod aborted;
mod follower;
mod leader_hints;
mod old_records;
mod read_replica;
mod remote;
mod replica;
pub(super) mod replication;
mod session;

pub use follower::completes_fetch;
pub(super) use replication::ServedFetch;

use super::old_errors::adapt_error;
use super::{Api, Context, required_fields};
use crate::broker::clients::{Measure, Role};
use crate::broker::{Access, Caller, WAIT_MS_MAX, WakeReason};
use crate::broker::{Broker, Delayed, LeadershipChecks, ReplyTo, SessionKey, SessionPart, cx};
use crate::error::ErrorCode;
use crate::event::{QueryResult, Read, StorageQuery};
use crate::message;
use crate::replica::ReplicaView;
use crate::security::acl::{Operation, ResourceKind};
use crate::step::Effect;
use crate::types::{LogId, Millis, Uuid};
use crate::wire::{Records, Str};
use leader_hints::add_leader_hints;
use read_replica::preferred_read_replica;
use replica::{diverging, replica_for};
use replication::FetchRequest as CompleteRequest;

pub enum Fetch {}

impl Api for Fetch {
    const KEY: i16 = 1;
    const NAME: &'static str = "Fetch";
    const SERVED: (i16, i16) = (4, 18);
    type Request<'a> = FetchRequest<'a>;
    type Response<'a> = FetchResponse<'a>;

    required_fields! { Fetch(request):
        replica_id [0..=14] if request.replica_id != -1 && request.replica_state.replica_id == -1,
        replica_state [15..] if request.replica_state.replica_id != -1 && request.replica_id == -1,
        last_fetched_epoch [12..]
            if request.topics.iter().flat_map(|t| &t.partitions).any(|p| p.last_fetched_epoch >= 0),
        forgotten_topics_data [7..] if !request.forgotten_topics_data.is_empty(),
    }
}

message! {
    FetchRequest<'a>: key 1, versions 4..=18, flexible 12;
    struct FetchRequest<'a> {
        cluster_id: Option<Str<'a>> [12.., null 12.., tag 0],
        replica_id: i32 [0..=14, default -1],
        replica_state: ReplicaState [15.., tag 1],
        max_wait_ms: i32 [0..],
        min_bytes: i32 [0..],
        max_bytes: i32 [3.., default i32::MAX],
        isolation_level: i8 [4..],
        session_id: i32 [7..],
        session_epoch: i32 [7.., default -1],
        topics: Vec<FetchTopic<'a>> [0..],
        forgotten_topics_data: Vec<ForgottenTopic<'a>> [7..],
        rack_id: Str<'a> [11..],
    }
    struct ReplicaState {
        replica_id: i32 [15.., default -1],
        replica_epoch: i64 [15.., default -1],
    }
    struct FetchTopic<'a> {
        topic: Str<'a> [0..=12],
        topic_id: Uuid [13..],
        partitions: Vec<FetchPartition> [0..],
    }
    struct FetchPartition {
        partition: i32 [0..],
        current_leader_epoch: i32 [9.., default -1],
        fetch_offset: i64 [0..],
        last_fetched_epoch: i32 [12.., default -1],
        log_start_offset: i64 [5.., default -1],
        partition_max_bytes: i32 [0..],
        replica_directory_id: Uuid [17.., tag 0],
        high_watermark: i64 [18.., tag 1, default i64::MAX],
    }
    struct ForgottenTopic<'a> {
        topic: Str<'a> [7..=12],
        topic_id: Uuid [13..],
        partitions: Vec<i32> [7..],
    }
}

message! {
    FetchResponse<'a>: key 1, versions 4..=18, flexible 12;
    struct FetchResponse<'a> {
        throttle_time_ms: i32 [1..],
        error_code: i16 [7..],
        session_id: i32 [7..],
        responses: Vec<FetchableTopicResponse<'a>> [0..],
        node_endpoints: Vec<NodeEndpoint<'a>> [16.., tag 0],
    }
    struct FetchableTopicResponse<'a> {
        topic: Str<'a> [0..=12],
        topic_id: Uuid [13..],
        partitions: Vec<PartitionData<'a>> [0..],
    }
    struct PartitionData<'a> {
        partition_index: i32 [0..],
        error_code: i16 [0..],
        high_watermark: i64 [0..],
        last_stable_offset: i64 [4.., default -1],
        log_start_offset: i64 [5.., default -1],
        diverging_epoch: EpochEndOffset [12.., tag 0],
        current_leader: LeaderIdAndEpoch [12.., tag 1],
        snapshot_id: SnapshotId [12.., tag 2],
        aborted_transactions: Option<Vec<AbortedTransaction>> [4.., null 4.., default Some(Vec::new())],
        preferred_read_replica: i32 [11.., default -1],
        records: Option<Records<'a>> [0.., null 0..],
    }
    struct EpochEndOffset {
        epoch: i32 [12.., default -1],
        end_offset: i64 [12.., default -1],
    }
    struct LeaderIdAndEpoch {
        leader_id: i32 [12.., default -1],
        leader_epoch: i32 [12.., default -1],
    }
    struct SnapshotId {
        end_offset: i64 [0.., default -1],
        epoch: i32 [0.., default -1],
    }
    struct AbortedTransaction {
        producer_id: i64 [4..],
        first_offset: i64 [4..],
    }
    struct NodeEndpoint<'a> {
        node_id: i32 [16..],
        host: Str<'a> [16..],
        port: i32 [16..],
        rack: Option<Str<'a>> [16.., null 16..],
    }
}

/// The first version whose responses carry the new leader and its endpoint.
const LEADER_HINTS_MIN_VERSION: i16 = 16;
/// The first version in which consumers send their rack and may fetch from followers.
const FOLLOWER_FETCH_MIN_VERSION: i16 = 11;

/// The state of a consumer fetch, kept while it is delayed.
struct DelayedFetch {
    to: ReplyTo,
    listener: usize,
    /// `None` without an authorizer. Every attempt checks READ again, so a revoked ACL also stops a waiting fetch.
    caller: Option<Caller>,
    /// The consumer's rack, used to choose a preferred read replica; empty if not sent.
    rack: String,
    deadline: Millis,
    min_bytes: u64,
    max_bytes: u32,
    committed_only: CommittedOnly,
    session: SessionMode,
    parts: Vec<(SessionKey, SessionPart)>,
    /// The logs whose leadership is confirmed; `None` before the check.
    confirmed_leaders: Option<Vec<LogId>>,
    /// A log that is read up to its last stable offset, however many aborted transactions that includes.
    unlimited: Option<LogId>,
    reads_old_records: bool,
    remote: remote::RemoteResults,
}

/// Whether the consumer reads committed transactions only (KIP-98).
#[derive(Clone, Copy, PartialEq, Eq)]
enum CommittedOnly {
    Yes,
    No,
}

/// How the fetch uses a session.
#[derive(Clone, Copy, PartialEq, Eq)]
enum SessionMode {
    /// A sessionless fetch.
    None,
    /// A full fetch that may open a session.
    Open,
    /// An incremental fetch in this session: only changed partitions are returned.
    Continue(i32),
}

pub(super) fn handle(broker: &mut Broker, cx: Context<'_>, request: CompleteRequest<'_>, out: &mut Vec<Effect<'_>>) {
    let (node, broker_epoch) = match cx.to.version {
        ..=14 => (request.replica_id, -1),
        _ => (request.replica_state.replica_id, request.replica_state.replica_epoch),
    };
    let is_checked = node < 0 && broker.state.settings.security.authorizer.is_some();
    let caller = is_checked.then(|| broker.security.caller(cx.to.conn, cx.to.slot, cx.peer));
    // A replica's fetch offset counts as an acknowledgment, so it is trusted only where brokers connect.
    let started = match broker.state.settings.accepts_brokers(cx.peer.listener) {
        true if node >= 0 => return follower::handle(broker, &cx, (node, broker_epoch), &request, out),
        false if node >= 0 => Err(ErrorCode::ClusterAuthorizationFailed),
        _ => session::start(broker, &cx, caller.as_ref(), &request),
    };
    let (session, parts) = match started {
        Ok(started) => started,
        Err(code) => {
            let response = FetchResponse { error_code: code.code(), ..Default::default() };
            return cx.to.reply(&response, out);
        }
    };
    broker.fetch.old_reads.end_turn(cx.to.conn);
    let bytes_max = broker.state.settings.fetch_max_bytes.min(broker.security.quotas.fetch_bytes_max(cx.to));
    let fetch = DelayedFetch {
        to: cx.to,
        listener: cx.peer.listener,
        caller,
        rack: request.rack_id.clone().into_owned(),
        deadline: cx.now.saturating_add(i64::from(request.max_wait_ms.max(0)).min(WAIT_MS_MAX)),
        min_bytes: request.min_bytes.max(0) as u64,
        max_bytes: request.max_bytes.min(bytes_max).max(0) as u32,
        committed_only: if request.isolation_level == 1 { CommittedOnly::Yes } else { CommittedOnly::No },
        session,
        parts,
        confirmed_leaders: None,
        unlimited: None,
        reads_old_records: false,
        remote: remote::RemoteResults::new(),
    };
    attempt(broker, fetch, out);
}

/// A partition's result before its records are located.
struct PartitionPlan {
    data: PartitionData<'static>,
    /// The read to perform, if records are available.
    read: Option<Read>,
    /// The same, if the records are only in the remote store.
    remote: Option<Read>,
    log: Option<LogId>,
    generation: u32,
    /// The result depends on whether this node is still the leader.
    needs_leader_check: bool,
}

impl PartitionPlan {
    /// A result with nothing to read.
    fn without_read(data: PartitionData<'static>) -> PartitionPlan {
        PartitionPlan { data, read: None, remote: None, log: None, generation: 0, needs_leader_check: false }
    }

    /// Whether the read ends early, to limit the number of aborted transactions.
    fn is_shortened(&self) -> bool {
        self.read.is_some_and(|read| read.upto < self.data.last_stable_offset)
    }

    /// Whether the log has been truncated, reopened or deleted since the check.
    fn is_stale(&self, broker: &Broker) -> bool {
        let current =
            |read: &Read| broker.replicas.hosted(read.log).is_some_and(|hosted| hosted.generation == self.generation);
        self.read.is_some_and(|read| !current(&read))
    }
}

/// Checks every partition, then reads the available records or delays the fetch.
fn attempt(broker: &mut Broker, fetch: DelayedFetch, out: &mut Vec<Effect<'_>>) {
    let mut plans: Vec<PartitionPlan> = Vec::with_capacity(fetch.parts.len());
    for parts in fetch.parts.chunk_by(|(a, _), (b, _)| is_of_topic(a, b.topic_id, &b.topic)) {
        let topic = topic_of(broker, &fetch, &parts[0].0);
        if let Ok(id) = topic {
            broker.on_topic_request(fetch.to.conn, Role::Reader, id, 0);
        }
        plans.extend(parts.iter().map(|(key, part)| check(broker, &fetch, topic, key.partition, part)));
    }
    let unconfirmed: Vec<LogId> = plans.iter().filter(|c| c.needs_leader_check).filter_map(|c| c.log).collect();
    if !unconfirmed.is_empty() && fetch.confirmed_leaders.is_none() {
        return LeadershipChecks::confirm_partitions(cx!(broker, out), &broker.replicas, &unconfirmed, Box::new(fetch));
    }
    let Some(mut fetch) = remote::fill(broker, fetch, &mut plans, out) else { return };
    let remote_bytes: u64 = plans.iter().map(|c| bytes_of(&c.data)).sum();
    if let Some(first) = plans.iter_mut().find_map(|c| c.read.as_mut()) {
        first.at_least_one = remote_bytes == 0;
    }
    let reads: Vec<Read> = plans.iter().filter_map(|c| c.read).collect();
    if reads.is_empty() {
        return respond_or_delay(broker, fetch, plans, out);
    }
    if old_records::must_wait(broker, &mut fetch, &reads) {
        return broker.fetch.old_reads.delay_until_turn(cx!(broker, out), fetch.to.conn, Box::new(fetch));
    }
    let max_bytes = u64::from(fetch.max_bytes).saturating_sub(remote_bytes) as u32;
    broker.query_storage(StorageQuery::Locate { reads, max_bytes }, Box::new(LocatingFetch { fetch, plans }), out);
}

/// The leadership of these logs is confirmed.
impl Delayed<Vec<LogId>> for DelayedFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, logs: Vec<LogId>, out: &mut Vec<Effect<'_>>) {
        attempt(broker, DelayedFetch { confirmed_leaders: Some(logs), ..*self }, out);
    }
}

impl Delayed<WakeReason> for DelayedFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, reason: WakeReason, out: &mut Vec<Effect<'_>>) {
        let deadline = if reason == WakeReason::Late { broker.state.now.min(self.deadline) } else { self.deadline };
        attempt(broker, DelayedFetch { deadline, ..*self }, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

/// A fetch that waits for storage to locate its records.
struct LocatingFetch {
    fetch: DelayedFetch,
    plans: Vec<PartitionPlan>,
}

impl Delayed<QueryResult> for LocatingFetch {
    fn complete(self: Box<Self>, broker: &mut Broker, result: QueryResult, out: &mut Vec<Effect<'_>>) {
        let LocatingFetch { fetch, mut plans } = *self;
        let QueryResult::Located(found) = result else { return respond_or_delay(broker, fetch, plans, out) };
        // File ranges from an earlier generation of a log must not be read.
        if plans.iter().any(|c| c.is_stale(broker)) {
            return attempt(broker, fetch, out);
        }
        let mut total: u64 = plans.iter().map(|c| bytes_of(&c.data)).sum();
        for (plan, found) in plans.iter_mut().filter(|c| c.read.is_some()).zip(found) {
            match found {
                // The first batch is always returned. Later ranges that do not fit wait for the next fetch.
                Ok(Some(range)) if total == 0 || total + u64::from(range.len) <= u64::from(fetch.max_bytes) => {
                    total += u64::from(range.len);
                    plan.data.records = Some(Records::Range(range));
                }
                // Compaction has removed every batch of the shortened read.
                Ok(None) if plan.is_shortened() && plan.read.is_some_and(|read| read.at_least_one) => {
                    return attempt(broker, DelayedFetch { unlimited: plan.log, ..fetch }, out);
                }
                Ok(_) => {}
                Err(fault) => plan.data.error_code = fault.code.code(),
            }
        }
        respond_or_delay(broker, fetch, plans, out);
    }

    fn is_on_record_path(&self) -> bool {
        true
    }
}

fn check(
    broker: &Broker,
    fetch: &DelayedFetch,
    topic: Result<Uuid, ErrorCode>,
    partition: i32,
    part: &SessionPart,
) -> PartitionPlan {
    let mut data = PartitionData {
        partition_index: partition,
        high_watermark: -1,
        // Kafka returns an empty list of aborted transactions only for read_committed, and null otherwise.
        aborted_transactions: (fetch.committed_only == CommittedOnly::Yes).then(Vec::new),
        records: Some(Records::Bytes(Vec::new().into())),
        ..Default::default()
    };
    let log = topic.and_then(|topic| broker.cache().log_of(topic, partition));
    let replica = match log.and_then(|log| replica_for(broker, fetch, log, part)) {
        Ok(replica) => replica,
        Err(code) => {
            data.error_code = code.code();
            return PartitionPlan::without_read(data);
        }
    };
    data.high_watermark = replica.high_watermark();
    data.last_stable_offset = replica.last_stable_offset();
    data.log_start_offset = replica.log_start();
    if let ReplicaView::Leader(leader) = replica
        && let Some(read_replica) = preferred_read_replica(broker, fetch, leader, part)
        && !broker.replicas.serves_committed_only(replica.log())
    {
        data.preferred_read_replica = read_replica;
        return PartitionPlan::without_read(data);
    }
    if let Some((epoch, end_offset)) = diverging(replica, part) {
        data.diverging_epoch = EpochEndOffset { epoch, end_offset };
        return PartitionPlan::without_read(data);
    }
    if let ReplicaView::Leader(leader) = replica
        && part.fetch_offset > replica.end()
        && leader.has_followers()
        && !fetch.confirmed_leaders.as_ref().is_some_and(|leads| leads.contains(&replica.log()))
    {
        // A newer leader may have this offset, and OFFSET_OUT_OF_RANGE would make the consumer reset its position.
        data.error_code = ErrorCode::OffsetNotAvailable.code();
        return PartitionPlan {
            log: Some(replica.log()),
            needs_leader_check: true,
            ..PartitionPlan::without_read(data)
        };
    }
    // The end includes appends in progress, so a consumer positioned within them is not reset.
    if part.fetch_offset < remote::first_offset(broker, replica) || part.fetch_offset > replica.end() {
        data.error_code = match replica {
            // A consumer that sends no leader epoch may mistake this follower for the leader, which may have more
            // records.
            ReplicaView::Follower(_) if part.current_epoch < 0 => ErrorCode::NotLeaderOrFollower.code(),
            _ => ErrorCode::OffsetOutOfRange.code(),
        };
        data.high_watermark = -1;
        data.last_stable_offset = -1;
        data.log_start_offset = -1;
        return PartitionPlan::without_read(data);
    }
    let upto = match fetch.committed_only {
        CommittedOnly::No => data.high_watermark,
        CommittedOnly::Yes => {
            let range = part.fetch_offset..data.last_stable_offset;
            let (upto, transactions) = aborted::in_range(replica.producers(), range, fetch.unlimited != log.ok());
            data.aborted_transactions = Some(transactions);
            upto
        }
    };
    let read = (part.fetch_offset < upto && part.max_bytes >= 0).then_some(Read {
        log: replica.log(),
        offset: part.fetch_offset,
        upto,
        max_bytes: (part.max_bytes as u32).min(fetch.max_bytes),
        at_least_one: false,
        skip_empty: true,
    });
    let generation = broker.replicas.hosted(replica.log()).map_or(0, |hosted| hosted.generation);
    let (read, remote) = if part.fetch_offset < replica.start() { (None, read) } else { (read, None) };
    PartitionPlan { data, read, remote, log: Some(replica.log()), generation, needs_leader_check: false }
}

/// The id of a topic that the consumer may read. A denied name gets the same error whether it exists or not.
fn topic_of(broker: &Broker, fetch: &DelayedFetch, key: &SessionKey) -> Result<Uuid, ErrorCode> {
    let topic = match fetch.to.version {
        13.. => Some(broker.state.image.topic_by_id(key.topic_id).ok_or(ErrorCode::UnknownTopicId)?),
        _ => broker.state.image.topic(&key.topic),
    };
    if let Some(caller) = &fetch.caller {
        let access = Access::new(&broker.state, caller).for_request(Fetch::NAME, fetch.listener);
        let name = topic.map_or(key.topic.as_str(), |topic| topic.name.as_str());
        if !access.allows(Operation::Read, ResourceKind::Topic, name) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
    }
    Ok(topic.ok_or(ErrorCode::UnknownTopicOrPartition)?.id)
}

/// Names are empty from v13 on, and checking for that saves a call to `memcmp` for each partition.
fn is_of_topic(key: &SessionKey, id: Uuid, name: &str) -> bool {
    key.topic_id == id && ((key.topic.is_empty() && name.is_empty()) || key.topic == name)
}

/// Responds if there is enough data, an error or a timeout. Otherwise delays the fetch.
fn respond_or_delay(broker: &mut Broker, fetch: DelayedFetch, plans: Vec<PartitionPlan>, out: &mut Vec<Effect<'_>>) {
    let bytes: u64 = plans.iter().map(|c| bytes_of(&c.data)).sum();
    let has_error = plans
        .iter()
        .any(|c| c.data.error_code != 0 || c.data.diverging_epoch.epoch >= 0 || c.data.preferred_read_replica >= 0);
    // A lagging consumer gets whatever fits, because new records cannot enlarge the response.
    let more =
        |c: &PartitionPlan| matches!(&c.data.records, Some(Records::Range(range)) if range.more || c.is_shortened());
    let nothing_to_wait_for = plans.is_empty() || plans.iter().any(more);
    if bytes >= fetch.min_bytes.max(1)
        || has_error
        || nothing_to_wait_for
        || fetch.min_bytes == 0
        || broker.state.now >= fetch.deadline
    {
        return send_response(broker, fetch, plans, out);
    }
    // Records committed during the storage query did not wake this fetch.
    let has_more = |c: &PartitionPlan| {
        let known = c.log.and_then(|log| broker.replicas.hosted(log)).map(|hosted| hosted.known_high_watermark());
        c.data.high_watermark >= 0 && known.is_some_and(|known| known > c.data.high_watermark)
    };
    if plans.iter().any(has_more) {
        return attempt(broker, fetch, out);
    }
    let mut logs: Vec<LogId> = Vec::with_capacity(plans.len());
    logs.extend(plans.iter().filter_map(|c| c.log));
    logs.sort();
    logs.dedup();
    let deadline = fetch.deadline;
    broker.replicas.delay_until_any(cx!(broker, out), logs, deadline, Box::new(fetch));
}

fn bytes_of(data: &PartitionData<'_>) -> u64 {
    match &data.records {
        Some(Records::Range(range)) => u64::from(range.len),
        _ => 0,
    }
}

fn send_response(broker: &mut Broker, fetch: DelayedFetch, plans: Vec<PartitionPlan>, out: &mut Vec<Effect<'_>>) {
    let mut response = FetchResponse::default();
    let now = broker.state.now;
    if let SessionMode::Continue(id) = fetch.session {
        response.session_id = id;
    }
    let bytes = plans.iter().map(|plan| bytes_of(&plan.data)).sum();
    if broker.security.quotas.throttles_fetch(now, fetch.to, bytes) {
        // The session records nothing as sent, so the next fetch returns all of this. A full fetch opens no session.
        return fetch.to.reply(&response, out);
    }
    broker.clients.count(now, fetch.to.conn, Measure::BytesOut, bytes);
    if let SessionMode::Open = fetch.session {
        let parts = || fetch.parts.iter().cloned().collect();
        response.session_id = broker.fetch.sessions.open(now, fetch.to.conn, parts).unwrap_or(0);
        if let Some(caller) = &fetch.caller {
            broker.fetch.sessions.set_owner(response.session_id, caller.principal.clone());
        }
    }
    let mut parts = fetch.parts.into_iter();
    for plan in plans {
        let Some((key, _)) = parts.next() else { break };
        let mut data = plan.data;
        adapt_error::<Fetch>(fetch.to.version, &mut data.error_code);
        if let Some(Records::Range(range)) = &data.records {
            broker.replicas.count_consumed(range.log, u64::from(range.len));
        }
        if bytes_of(&data) == 0
            && let Some(transactions) = &mut data.aborted_transactions
        {
            transactions.clear();
        }
        let mut changed = true;
        if let Some(session) = broker.fetch.sessions.get_mut(now, response.session_id) {
            let order = session.next_order();
            if let Some(known) = session.parts.get_mut(&key) {
                let has_bytes = bytes_of(&data) > 0;
                changed = has_bytes
                    || data.error_code != 0
                    || data.diverging_epoch.epoch >= 0
                    || data.preferred_read_replica >= 0
                    || known.told_high_watermark != data.high_watermark
                    || known.told_start != data.log_start_offset;
                if data.error_code == 0 {
                    known.told_high_watermark = data.high_watermark;
                    known.told_start = data.log_start_offset;
                } else {
                    known.told_high_watermark = -1; // resent once the error clears
                }
                if has_bytes {
                    known.turn = order;
                }
            }
        }
        if !matches!(fetch.session, SessionMode::Continue(_)) {
            add(&mut response, key, data, parts.as_slice());
        } else if changed {
            add(&mut response, key, data, &[]);
        }
    }
    if fetch.to.version >= LEADER_HINTS_MIN_VERSION {
        add_leader_hints(broker, fetch.listener, &mut response);
    }
    let earlier = out.len();
    fetch.to.reply(&response, out);
    remote::attach(fetch.remote, &mut out[earlier..]);
    old_records::await_end_of_turn(broker, fetch.to.conn, out);
}

/// Adds a partition. A new topic gets room for its partitions among those that are added `next`.
fn add<'a>(
    response: &mut FetchResponse<'a>,
    key: SessionKey,
    data: PartitionData<'a>,
    next: &[(SessionKey, SessionPart)],
) {
    match response.responses.last_mut() {
        Some(last) if is_of_topic(&key, last.topic_id, &last.topic) => last.partitions.push(data),
        _ => {
            let topic_id = key.topic_id;
            let more = next.iter().take_while(|(other, _)| is_of_topic(other, topic_id, &key.topic)).count();
            let mut partitions = Vec::with_capacity(1 + more);
            partitions.push(data);
            response.responses.push(FetchableTopicResponse { topic: key.topic.into(), topic_id, partitions });
        }
    }
}

pub use crate::compat::renamed::api::ends_ask;
