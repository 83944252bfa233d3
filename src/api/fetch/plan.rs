//! Decides what each partition of a consumer's fetch has to report, before its records are located.

use super::consumer::DelayedFetch;
use super::read_replica::{has_replica_in_rack, preferred_read_replica};
use super::replica::{diverging, replica_for};
use super::{EpochEndOffset, Fetch, PartitionData, aborted, bytes_of, remote};
use crate::api::Api;
use crate::broker::clients::{NOTE_INTERVAL_MS, Role};
use crate::broker::{Access, Baseline, Broker, Offsets, PartitionKey};
use kq_base::event::Read;
use kq_base::types::{ErrorCode, LogId, Uuid};
use kq_base::wire::Records;
use kq_replica::ReplicaView;
use kq_security::acl::{Operation, ResourceKind};

pub(super) struct PartitionPlan {
    /// The partition's index in the fetch's set.
    pub index: usize,
    pub data: PartitionData<'static>,
    /// The read to perform, if records are available.
    pub read: Option<Read>,
    /// The same, if the records are only in the remote store.
    pub remote: Option<Read>,
    /// The aborted transactions of `read` must be looked up before it is performed.
    pub lacks_aborts: bool,
    pub log: Option<LogId>,
    /// The result depends on whether this node is still the leader.
    pub needs_leader_check: bool,
    generation: u32,
    baseline: Baseline,
    /// The partition has only its offsets to report, until its log or the view version changes.
    is_quiet: bool,
}

impl PartitionPlan {
    fn without_read(index: usize, data: PartitionData<'static>) -> PartitionPlan {
        PartitionPlan {
            index,
            data,
            read: None,
            remote: None,
            lacks_aborts: false,
            log: None,
            needs_leader_check: false,
            generation: 0,
            baseline: Baseline::Unknown,
            is_quiet: false,
        }
    }

    /// Whether the read ends early, to limit the number of aborted transactions.
    pub(crate) fn is_shortened(&self) -> bool {
        self.read.is_some_and(|read| read.upto < self.data.last_stable_offset)
    }

    /// Whether new records cannot enlarge the partition's response.
    pub(crate) fn is_full(&self) -> bool {
        matches!(&self.data.records, Some(Records::Range(range)) if range.more || self.is_shortened())
    }

    /// Whether the partition has records to read, and the response has none of them.
    pub(crate) fn is_left_out(&self) -> bool {
        self.read.is_some() && bytes_of(&self.data) == 0
    }

    /// Whether the consumer has to do something other than fetch on.
    pub(crate) fn has_error(&self) -> bool {
        self.data.error_code != 0 || self.data.diverging_epoch.epoch >= 0 || self.data.preferred_read_replica >= 0
    }

    /// Whether the log has been truncated, reopened, deleted or taken offline since the check.
    pub(crate) fn is_stale(&self, broker: &Broker) -> bool {
        let current = |read: &Read| {
            let hosted = broker.replicas.table().hosted(read.log);
            hosted.is_some_and(|hosted| hosted.generation() == self.generation && hosted.open_replica().is_some())
        };
        self.read.is_some_and(|read| !current(&read))
    }

    pub(crate) fn offsets(&self) -> Offsets {
        Offsets {
            high_watermark: self.data.high_watermark,
            last_stable: self.data.last_stable_offset,
            log_start: self.data.log_start_offset,
        }
    }

    /// The index and the offsets of a partition that has nothing else to report.
    pub(crate) fn if_quiet(&self) -> Option<(usize, Offsets)> {
        if self.is_quiet { Some((self.index, self.offsets())) } else { None }
    }
}

/// Checks the partitions that are due, in the order in which they are read, and watches their logs again.
pub(super) fn check_due(broker: &mut Broker, fetch: &DelayedFetch) -> Vec<PartitionPlan> {
    let view_version = broker.view_version();
    let (due, is_scan) = broker.fetch.consumers.begin_attempt(broker.state.now, fetch.set, view_version);
    // A pending event may still make a partition due.
    if broker.state.checks_shortcuts && broker.events.is_empty() {
        assert_others_are_quiet(broker, fetch);
    }

    let set = broker.fetch.consumers.set(fetch.set);
    let aborts_max = broker.fetch.consumers.aborts_per_partition(due.len());
    let mut plans = Vec::with_capacity(due.len());
    let mut topics = Vec::new();
    for indexes in due.chunk_by(|a, b| is_same_topic(&set.member(*a).key, &set.member(*b).key)) {
        let topic = topic_of(broker, fetch, &set.member(indexes[0]).key);
        topics.extend(topic);
        plans.extend(indexes.iter().map(|index| check(broker, fetch, topic, *index, aborts_max)));
    }

    for plan in &plans {
        if let Some(log) = plan.log {
            broker.fetch.consumers.watch(fetch.set, plan.index, log, plan.baseline);
        }
    }
    note_topics(broker, fetch, topics, is_scan);
    plans
}

/// Records the use of the topics that were just checked. A consumer also uses its quiet topics.
fn note_topics(broker: &mut Broker, fetch: &DelayedFetch, checked: Vec<Uuid>, is_scan: bool) {
    let now = broker.state.now;
    for topic in &checked {
        broker.on_topic_request(fetch.to.conn, Role::Reader, *topic, 0);
    }

    let set = broker.fetch.consumers.set_mut(fetch.set);
    if is_scan {
        set.topics = checked;
        set.topics_noted_at = now;
    } else if now - set.topics_noted_at >= NOTE_INTERVAL_MS {
        set.topics_noted_at = now;
        for topic in set.topics.clone() {
            broker.on_topic_request(fetch.to.conn, Role::Reader, topic, 0);
        }
    }
}

/// Compares the list of due partitions with a full scan.
fn assert_others_are_quiet(broker: &Broker, fetch: &DelayedFetch) {
    for (index, member) in broker.fetch.consumers.set(fetch.set).quiet_members() {
        let plan = check(broker, fetch, topic_of(broker, fetch, &member.key), index, 0);
        assert_eq!(
            plan.if_quiet(),
            Some((index, member.offsets)),
            "{:?} has changed, but is not due: {:?}",
            member.key,
            plan.data
        );
    }
}

/// Names are empty from v13 on, and checking for that saves a call to `memcmp` for each partition.
pub(super) fn is_same_topic(a: &PartitionKey, b: &PartitionKey) -> bool {
    a.topic_id == b.topic_id && ((a.topic.is_empty() && b.topic.is_empty()) || a.topic == b.topic)
}

/// A partition without records or offsets.
pub(super) fn empty_partition(fetch: &DelayedFetch, partition: i32) -> PartitionData<'static> {
    // Kafka returns an empty list of aborted transactions only for read_committed, and null otherwise.
    let aborted_transactions = if fetch.options.is_committed_only { Some(Vec::new()) } else { None };
    let records = Some(Records::Bytes(Vec::new().into()));
    PartitionData { partition_index: partition, aborted_transactions, records, ..Default::default() }
}

fn check(
    broker: &Broker,
    fetch: &DelayedFetch,
    topic: Result<Uuid, ErrorCode>,
    index: usize,
    aborts_max: usize,
) -> PartitionPlan {
    let member = broker.fetch.consumers.set(fetch.set).member(index);
    let partition = member.key.partition;
    let part = &member.wanted;
    let mut data = PartitionData { high_watermark: -1, ..empty_partition(fetch, partition) };
    let log = topic.and_then(|topic| broker.cache().log_of(topic, partition));
    let replica = match log.and_then(|log| replica_for(broker, fetch, log, part)) {
        Ok(replica) => replica,
        Err(code) => {
            data.error_code = code.code();
            return PartitionPlan::without_read(index, data);
        }
    };
    data.high_watermark = replica.high_watermark();
    data.last_stable_offset = replica.last_stable_offset();
    data.log_start_offset = replica.log_start();
    if let ReplicaView::Leader(leader) = replica
        && let Some(read_replica) = preferred_read_replica(broker, fetch, leader, part)
        && !broker.replicas.table().serves_committed_only(replica.log())
    {
        data.preferred_read_replica = read_replica;
        return PartitionPlan::without_read(index, data);
    }
    if let Some((epoch, end_offset)) = diverging(replica, part) {
        data.diverging_epoch = EpochEndOffset { epoch, end_offset };
        return PartitionPlan::without_read(index, data);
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
            ..PartitionPlan::without_read(index, data)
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
        return PartitionPlan::without_read(index, data);
    }
    let mut upto = data.high_watermark;
    let mut lacks_aborts = false;
    if fetch.options.is_committed_only {
        upto = data.last_stable_offset;
        let count_max = if fetch.unlimited == log.ok() { None } else { Some(aborts_max) };
        match aborted::in_range(replica.producers(), part.fetch_offset..upto, count_max) {
            Some((end, transactions)) => {
                upto = end;
                data.aborted_transactions = Some(transactions);
            }
            None => lacks_aborts = true,
        }
    }
    let read = (part.fetch_offset < upto && part.max_bytes >= 0).then_some(Read {
        log: replica.log(),
        offset: part.fetch_offset,
        upto,
        max_bytes: (part.max_bytes as u32).min(fetch.max_bytes),
        at_least_one: false,
        skip_empty: true,
    });
    let hosted = broker.replicas.table().hosted(replica.log()).expect("the replica is hosted");
    let (read, remote) = if part.fetch_offset < replica.start() { (None, read) } else { (read, None) };
    let baseline = if fetch.options.is_committed_only && data.last_stable_offset < data.high_watermark {
        Baseline::LastStable(data.last_stable_offset)
    } else {
        hosted.appended_bytes.committed(data.high_watermark, replica.end()).map_or(Baseline::Unknown, Baseline::Bytes)
    };
    let may_redirect = matches!(replica, ReplicaView::Leader(leader) if has_replica_in_rack(broker, fetch, leader));
    PartitionPlan {
        read,
        remote,
        lacks_aborts: lacks_aborts && read.is_some(),
        log: Some(replica.log()),
        generation: hosted.generation(),
        baseline,
        is_quiet: read.is_none() && remote.is_none() && !may_redirect,
        ..PartitionPlan::without_read(index, data)
    }
}

/// The id of a topic that the consumer may read. A denied name gets the same error whether it exists or not.
fn topic_of(broker: &Broker, fetch: &DelayedFetch, key: &PartitionKey) -> Result<Uuid, ErrorCode> {
    let topic = match fetch.to.version {
        13.. => Some(broker.state.image.topic_by_id(key.topic_id).ok_or(ErrorCode::UnknownTopicId)?),
        _ => broker.state.image.topic(&key.topic),
    };
    if let Some(caller) = &fetch.caller {
        let access = Access::new(&broker.state, caller).for_request(Fetch::NAME, fetch.listener);
        let name = topic.map_or(&*key.topic, |topic| topic.name.as_str());
        if !access.allows(Operation::Read, ResourceKind::Topic, name) {
            return Err(ErrorCode::TopicAuthorizationFailed);
        }
    }
    Ok(topic.ok_or(ErrorCode::UnknownTopicOrPartition)?.id)
}
