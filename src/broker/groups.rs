//! The group coordinator: one shard of groups for each `__consumer_offsets` partition that this broker leads. It loads
//! shards from their logs, appends the records they produce, and replies once those are committed.
//!
//! A shard exists only while this node leads its partition. It serves requests once the log is committed and loaded up
//! to its end at the time of election, because a previous leader may have acknowledged all of it.
//!
//! Each partition has one batch in flight, and records produced meanwhile form the next. A reply waits for all records
//! produced before it. If an append fails, the shard is discarded and reloaded once its log is open.

mod load;

use super::{Broker, HostedPartition};
use crate::error::ErrorCode;
use crate::event::{Effect, Level};
use crate::group::{
    self, Command, Cx, GroupOverrides, OFFSETS_TOPIC, Outcome, Record, Shard, Topics, command::Listed, partition_of,
};
use crate::meta::{self, Image, NewTopic};
use crate::purgatory::{Callback, PARKED_REQUESTS_MAX, PartitionStatus, Purgatory, Token, Waiting};
use crate::record::{self, BatchHeader, Builder, Codec};
use crate::replica::Accepted;
use crate::types::{LogId, Millis, Offset, Partition, TopicId, Uuid};
use std::borrow::Cow;
use std::collections::{BTreeMap, VecDeque};

/// A timer that fires this late, in milliseconds, means that the process was paused.
const PAUSE_THRESHOLD_MS: Millis = 1_000;

/// Maximum number of records queued per partition. A longer queue means that the log is stalled, so requests are
/// rejected.
const QUEUED_RECORDS_MAX: usize = 100_000;
/// Minimum queue length at which replies to expired requests are purged.
const REPLY_PURGE_THRESHOLD_MIN: usize = 4_096;

/// The reply to a group command, or a coordinator error.
pub type GroupResult = Result<group::Reply, ErrorCode>;

/// The group coordinator state of this node.
#[derive(Debug)]
pub struct Groups {
    coordinators: BTreeMap<Partition, Coordinator>,
    by_log: BTreeMap<LogId, Partition>,
    last_coordinator_id: u64,
    /// Requests that span several groups, by id.
    gathers: BTreeMap<u64, Gather>,
    last_gather_id: u64,
    /// A lower bound on the earliest timer of any shard.
    wake_at: Option<Millis>,
    /// A lower bound on the earliest retry of a failed load.
    load_at: Option<Millis>,
    /// The time and partition of the next offset expiration check.
    expire_at: Option<(Millis, Partition)>,
    seed: [u64; 2],
    /// Incremented on every topic change.
    pub(super) topics_version: u64,
    /// Settings of the groups that have config overrides, by name; see `group_configs`.
    pub(super) overrides: GroupOverrides,
}

#[derive(Debug)]
struct Coordinator {
    log: LogId,
    /// Identifies this coordinator instance, so that completions for an earlier one are ignored.
    id: u64,
    shard: Shard,
    /// The next offset to load; `None` once loading is complete.
    loading: Option<Offset>,
    /// The log end offset when this node became the leader. Loading stops there.
    load_end: Offset,
    /// A read is in progress.
    reading: bool,
    /// When to restart a failed load from the beginning.
    retry_at: Option<Millis>,
    /// The last backoff between load attempts.
    backoff_ms: Millis,
    /// Record counts: produced, committed, and committed once the batch in flight is.
    produced: u64,
    committed: u64,
    in_flight: Option<u64>,
    /// Records not yet submitted to the log.
    queued: VecDeque<QueuedRecord>,
    /// Pending replies, each with the record count that must be committed first.
    replies: VecDeque<(u64, Token, group::Reply)>,
    /// Queue length at which replies to expired requests are purged.
    reply_purge_threshold: usize,
}

impl Coordinator {
    /// The number of records for the next batch. The records of one operation must be written atomically, so an
    /// operation is split only if it is too large for any batch.
    fn count_for_batch(&self, max_bytes: usize) -> usize {
        let (mut bytes, mut whole) = (0, 0);
        for (index, QueuedRecord { key, value, ends_operation: ends }) in self.queued.iter().enumerate() {
            bytes += Builder::size_of(Some(key), value.as_deref(), &[]);
            if bytes > max_bytes && index > 0 {
                return if whole > 0 { whole } else { index };
            }
            whole = if *ends { index + 1 } else { whole };
        }
        whole
    }

    /// Purges replies to expired requests. With too few in-sync replicas nothing is committed, and client retries would
    /// grow the queue without bound.
    fn purge_expired_replies(&mut self, parked: &Purgatory) {
        if self.replies.len() >= self.reply_purge_threshold {
            self.replies.retain(|(_, token, _)| parked.holds(*token));
            self.reply_purge_threshold = REPLY_PURGE_THRESHOLD_MIN.max(2 * self.replies.len());
        }
    }
}

/// An encoded record waiting to be appended.
#[derive(Debug)]
struct QueuedRecord {
    key: Vec<u8>,
    value: Option<Vec<u8>>,
    /// This is the last record of its operation.
    ends_operation: bool,
}

struct Gather {
    left: usize,
    results: Vec<GroupResult>,
    then: Callback<Vec<GroupResult>>,
}

impl std::fmt::Debug for Gather {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "Gather({} of {} left)", self.left, self.results.len())
    }
}

/// The metadata image as seen by groups, with its topics version.
struct ImageTopics<'a>(&'a Image, u64);

impl Topics for ImageTopics<'_> {
    fn id_of(&self, name: &str) -> Option<TopicId> {
        Some(self.0.topic(name)?.id)
    }

    fn name_of(&self, id: TopicId) -> Option<&str> {
        Some(&self.0.topic_by_id(id)?.name)
    }

    fn partitions_of(&self, name: &str) -> Option<i32> {
        i32::try_from(self.0.topic(name)?.partitions.len()).ok()
    }

    fn names(&self) -> Box<dyn Iterator<Item = &str> + '_> {
        Box::new(self.0.topics().map(|topic| topic.name.as_str()))
    }

    fn version(&self) -> u64 {
        self.1
    }
}

impl Groups {
    /// `seed` is used to generate member ids.
    pub(super) fn new(seed: [u64; 2]) -> Groups {
        Groups {
            coordinators: BTreeMap::new(),
            by_log: BTreeMap::new(),
            last_coordinator_id: 0,
            gathers: BTreeMap::new(),
            last_gather_id: 0,
            wake_at: None,
            load_at: None,
            expire_at: None,
            seed,
            topics_version: 0,
            overrides: GroupOverrides::new(),
        }
    }

    pub(super) fn deadline(&self) -> Option<Millis> {
        [self.wake_at, self.load_at, self.expire_at.map(|(at, _)| at)].into_iter().flatten().min()
    }

    fn next_uuid(&mut self) -> Uuid {
        let mut id = Uuid::ZERO;
        for (half, bytes) in id.0.chunks_mut(8).enumerate() {
            bytes.copy_from_slice(&meta::splitmix(&mut self.seed[half]).to_be_bytes());
        }
        id.0[6] = id.0[6] & 0x0f | 0x40;
        id.0[8] = id.0[8] & 0x3f | 0x80;
        id
    }
}

impl Broker {
    /// Creates `__consumer_offsets` if it is missing. `then` runs once it exists or creation has failed.
    pub fn with_offsets_topic(&mut self, then: Callback<()>, out: &mut Vec<Effect<'_>>) {
        if self.image.topic(OFFSETS_TOPIC).is_some() {
            return then(self, (), out);
        }
        let settings = &self.settings.groups;
        let config = |name: &str, value: String| (name.to_owned(), Some(value));
        let topic = NewTopic {
            name: OFFSETS_TOPIC.to_owned(),
            partitions: settings.offsets_topic_num_partitions,
            replication_factor: settings.offsets_topic_replication_factor,
            configs: vec![
                config("cleanup.policy", "compact".to_owned()),
                config("compression.type", "producer".to_owned()),
                config("segment.bytes", settings.offsets_topic_segment_bytes.to_string()),
            ],
            ..NewTopic::default()
        };
        let command = meta::Command::CreateTopics { topics: vec![topic], dry_run: meta::DryRun::No };
        let created = move |broker: &mut Broker, reply: Option<meta::Reply>, out: &mut Vec<Effect<'_>>| {
            if let Some(meta::Reply::Topics(results)) = reply {
                for (name, refusal) in results.into_iter().filter_map(|(name, result)| Some((name, result.err()?))) {
                    if refusal.code != ErrorCode::TopicAlreadyExists {
                        let message =
                            format!("cannot create {name}: {}; consumer groups are unavailable", refusal.message);
                        out.push(Effect::Note { level: Level::Error, message });
                    }
                }
            }
            then(broker, (), out);
        };
        self.ask_controller(self.now, command, Box::new(created), out);
    }

    /// The offsets partition of a group, if this broker is its coordinator. An empty group id maps to a partition too.
    ///
    /// # Errors
    /// NOT_COORDINATOR or COORDINATOR_LOAD_IN_PROGRESS.
    fn coordinator_of(&self, group: &str) -> Result<Partition, ErrorCode> {
        let topic = self.image.topic(OFFSETS_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        let partition = partition_of(group, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
        let hosted = self.log_of(topic.id, partition).ok().and_then(|log| self.hosted(log));
        match hosted.map(HostedPartition::leader) {
            Some(Ok(_)) => {}
            Some(Err(ErrorCode::LeaderNotAvailable)) => return Err(ErrorCode::CoordinatorLoadInProgress),
            Some(Err(_)) | None => return Err(ErrorCode::NotCoordinator),
        }
        match self.groups.coordinators.get(&partition) {
            Some(coordinator) if coordinator.loading.is_none() => Ok(partition),
            _ => Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }

    /// Whether too many records are queued for the partition's log.
    fn is_offsets_log_stalled(&self, partition: Partition) -> bool {
        self.groups
            .coordinators
            .get(&partition)
            .is_some_and(|coordinator| coordinator.queued.len() >= QUEUED_RECORDS_MAX)
    }

    /// Submits a command to a group. `then` gets the reply once all records it depends on are committed.
    pub fn submit_group_command(
        &mut self,
        group: &str,
        command: Command,
        then: Callback<GroupResult>,
        out: &mut Vec<Effect<'_>>,
    ) {
        let partition = match self.coordinator_of(group) {
            Ok(partition) if self.purgatory.len() >= PARKED_REQUESTS_MAX || self.is_offsets_log_stalled(partition) => {
                return then(self, Err(ErrorCode::CoordinatorNotAvailable), out);
            }
            Ok(partition) => partition,
            Err(code) => return then(self, Err(code), out),
        };
        // Joins and syncs wait for other members. Other commands wait only for the log, so they get a timeout.
        let waits = matches!(command, Command::Join(_) | Command::Sync(_));
        let timeout_ms = self.settings.groups.offsets_commit_timeout_ms;
        let deadline = (!waits).then(|| self.now.saturating_add(timeout_ms));
        let token = self.purgatory.put(Waiting::Group(then), deadline);
        self.with_shard(partition, out, |shard, cx| shard.submit(cx, token, group, command));
    }

    /// Submits commands to several groups. `then` gets all results, in order.
    pub fn submit_group_commands(
        &mut self,
        commands: Vec<(String, Command)>,
        then: Callback<Vec<GroupResult>>,
        out: &mut Vec<Effect<'_>>,
    ) {
        if commands.is_empty() {
            return then(self, Vec::new(), out);
        }
        let number = self.gather(commands.len(), then);
        for (index, (group, command)) in commands.into_iter().enumerate() {
            self.submit_group_command(&group, command, Self::gather_callback(number, index), out);
        }
    }

    /// Lists the groups coordinated here, once their records are committed. `then` gets COORDINATOR_LOAD_IN_PROGRESS
    /// while any shard is loading.
    pub fn list_groups(&mut self, then: Callback<Result<Vec<Listed>, ErrorCode>>, out: &mut Vec<Effect<'_>>) {
        if self.groups.coordinators.values().any(|coordinator| coordinator.loading.is_some()) {
            return then(self, Err(ErrorCode::CoordinatorLoadInProgress), out);
        }
        let partitions: Vec<Partition> = self.groups.coordinators.keys().copied().collect();
        if partitions.is_empty() {
            return then(self, Ok(Vec::new()), out);
        }
        if self.purgatory.len() + partitions.len() > PARKED_REQUESTS_MAX {
            return then(self, Err(ErrorCode::CoordinatorNotAvailable), out);
        }
        let all = move |broker: &mut Broker, results: Vec<GroupResult>, out: &mut Vec<Effect<'_>>| {
            let mut listed = Ok(Vec::new());
            for result in results {
                match (result, &mut listed) {
                    (Ok(group::Reply::Listed(groups)), Ok(listed)) => listed.extend(groups),
                    // Groups whose coordinator has moved meanwhile are omitted.
                    (Err(code), Ok(_)) if code != ErrorCode::NotCoordinator => listed = Err(code),
                    _ => {}
                }
            }
            then(broker, listed, out);
        };
        let number = self.gather(partitions.len(), Box::new(all));
        let deadline = self.now.saturating_add(self.settings.groups.offsets_commit_timeout_ms);
        for (index, partition) in partitions.into_iter().enumerate() {
            let token = self.purgatory.put(Waiting::Group(Self::gather_callback(number, index)), Some(deadline));
            self.with_shard(partition, out, |shard, _| Outcome {
                replies: vec![(token, group::Reply::Listed(shard.list().collect()))],
                ..Outcome::default()
            });
        }
    }

    /// Statistics summed over all shards.
    pub fn coordinator_stats(&self) -> group::CoordinatorStats {
        let shards = self.groups.coordinators.values().map(|coordinator| &coordinator.shard);
        shards.map(Shard::stats).fold(group::CoordinatorStats::default(), |all, one| all + one)
    }

    /// Starts collecting `count` results for `then`, and returns the id of the collection.
    fn gather(&mut self, count: usize, then: Callback<Vec<GroupResult>>) -> u64 {
        self.groups.last_gather_id += 1;
        let results = vec![Err(ErrorCode::UnknownServerError); count];
        self.groups.gathers.insert(self.groups.last_gather_id, Gather { left: count, results, then });
        self.groups.last_gather_id
    }

    /// The callback that stores the result at `index`.
    fn gather_callback(number: u64, index: usize) -> Callback<GroupResult> {
        Box::new(move |broker: &mut Broker, result: GroupResult, out: &mut Vec<Effect<'_>>| {
            let Some(gather) = broker.groups.gathers.get_mut(&number) else { return };
            gather.results[index] = result;
            gather.left -= 1;
            if gather.left == 0
                && let Some(gather) = broker.groups.gathers.remove(&number)
            {
                (gather.then)(broker, gather.results, out);
            }
        })
    }

    /// Unloads the coordinator of a log that is no longer led here, and fails its waiting requests.
    pub(super) fn unload_coordinator(&mut self, log: LogId, out: &mut Vec<Effect<'_>>) {
        let Some(partition) = self.groups.by_log.remove(&log) else { return };
        let Some(mut coordinator) = self.groups.coordinators.remove(&partition) else { return };
        let queued = coordinator.replies.iter().map(|(_, token, _)| *token);
        let tokens: Vec<Token> = queued.chain(coordinator.shard.abandon()).collect();
        self.fail_groups(tokens, ErrorCode::NotCoordinator, out);
    }

    /// Fails waiting joins and syncs at shutdown. Requests that wait for the log are left to finish.
    pub fn drain_groups(&mut self, out: &mut Vec<Effect<'_>>) {
        let shards = self.groups.coordinators.values_mut().map(|coordinator| &mut coordinator.shard);
        let tokens: Vec<Token> = shards.flat_map(Shard::abandon).collect();
        self.fail_groups(tokens, ErrorCode::CoordinatorNotAvailable, out);
    }

    fn fail_groups(&mut self, tokens: Vec<Token>, code: ErrorCode, out: &mut Vec<Effect<'_>>) {
        for token in tokens {
            if let Some(Waiting::Group(then)) = self.purgatory.take(token) {
                then(self, Err(code), out);
            }
        }
    }

    /// Deletes the committed offsets of a deleted topic.
    pub(super) fn delete_topic_offsets(&mut self, topic: &str, id: TopicId, out: &mut Vec<Effect<'_>>) {
        for partition in self.groups.coordinators.keys().copied().collect::<Vec<_>>() {
            self.with_shard(partition, out, |shard, _| shard.forget_topic(topic, id));
        }
    }

    /// Activates the loaded shards once this broker is unfenced and members can connect.
    pub(super) fn activate_shards(&mut self, out: &mut Vec<Effect<'_>>) {
        for partition in self.groups.coordinators.keys().copied().collect::<Vec<_>>() {
            self.activate_shard(partition, out);
        }
    }

    /// Starts full session timeouts for loaded members and drops the offsets of deleted topics. At this point the image
    /// has every topic for which an offset was committed.
    fn activate_shard(&mut self, partition: Partition, out: &mut Vec<Effect<'_>>) {
        self.with_shard(partition, out, |shard, cx| shard.loaded(cx));
        self.with_shard(partition, out, |shard, cx| shard.forget_dead(cx));
    }

    /// Runs due timers and offset expiration.
    pub(super) fn tick_groups(&mut self, now: Millis, out: &mut Vec<Effect<'_>>) {
        self.retry_group_loads(now, out);
        if self.groups.wake_at.is_some_and(|at| at <= now) {
            let due = |(_, c): &(&Partition, &Coordinator)| {
                c.loading.is_none() && c.shard.deadline().is_some_and(|at| at <= now)
            };
            let due: Vec<Partition> = self.groups.coordinators.iter().filter(due).map(|(p, _)| *p).collect();
            let is_late = self.groups.wake_at.is_some_and(|at| now.saturating_sub(at) >= PAUSE_THRESHOLD_MS);
            for partition in due {
                if is_late {
                    self.with_shard(partition, out, |shard, cx| shard.extend_sessions_after_pause(cx));
                }
                self.with_shard(partition, out, |shard, cx| shard.wake(cx));
            }
            let active = self.groups.coordinators.values().filter(|c| c.loading.is_none());
            self.groups.wake_at = active.filter_map(|c| c.shard.deadline()).min();
        }
        // Check one partition per tick, so that a large scan does not stall the event loop.
        if let Some((at, partition)) = self.groups.expire_at.filter(|(at, _)| *at <= now) {
            // A clock that was ahead at startup is corrected slowly, and must not expire offsets early.
            let earlier = if self.wall_clock > 0 { now.min(self.wall_clock) } else { now };
            self.with_shard(partition, out, |shard, cx| shard.expire(&Cx { now: earlier, ..*cx }));
            let next = self.groups.coordinators.range(partition + 1..).next().map(|(partition, _)| *partition);
            let interval = self.settings.groups.offsets_retention_check_interval_ms.max(1);
            self.groups.expire_at = Some(match next {
                Some(next) => (at, next),
                None => (now.saturating_add(interval), 0),
            });
        }
    }

    /// Runs an operation on a shard, then queues its records and replies.
    fn with_shard(
        &mut self,
        partition: Partition,
        out: &mut Vec<Effect<'_>>,
        decide: impl FnOnce(&mut Shard, &Cx<'_>) -> Outcome,
    ) {
        let fresh = self.groups.next_uuid();
        let version = self.groups.topics_version;
        let Some(coordinator) = self.groups.coordinators.get_mut(&partition) else { return };
        if coordinator.loading.is_some() {
            return;
        }
        let hosted = self.hosted.get(coordinator.log.0 as usize).and_then(Option::as_ref);
        let max = hosted.map_or(0, |hosted| hosted.settings.max_message_bytes.max(0) as usize);
        let cx = Cx {
            now: self.now,
            written_at: self.now.max(self.wall_clock),
            settings: &self.settings.groups,
            own: &self.groups.overrides,
            topics: &ImageTopics(&self.image, version),
            fresh,
            record_bytes_max: max.saturating_sub(Builder::size_of(None, None, &[]) + record::HEADER_BYTES),
        };
        let outcome = decide(&mut coordinator.shard, &cx);
        coordinator.produced += outcome.records.len() as u64;
        let ends = (1..).map(|number| number == outcome.records.len());
        let records = outcome.records.iter().map(Record::encode).zip(ends);
        coordinator.queued.extend(records.map(|((key, value), ends)| QueuedRecord {
            key,
            value,
            ends_operation: ends,
        }));
        let decided = coordinator.produced;
        let at_once = decided == coordinator.committed;
        if !at_once {
            coordinator.replies.extend(outcome.replies.iter().map(|(token, reply)| (decided, *token, reply.clone())));
            coordinator.purge_expired_replies(&self.purgatory);
        }
        if let Some(at) = coordinator.shard.deadline() {
            self.groups.wake_at = Some(self.groups.wake_at.map_or(at, |before| before.min(at)));
        }
        if at_once {
            self.answer_groups(outcome.replies, out);
        }
        self.append_groups(partition, out);
    }

    fn answer_groups(&mut self, replies: Vec<(Token, group::Reply)>, out: &mut Vec<Effect<'_>>) {
        for (token, reply) in replies {
            if let Some(Waiting::Group(then)) = self.purgatory.take(token) {
                then(self, Ok(reply), out);
            }
        }
    }

    /// Appends the next batch unless one is in flight.
    fn append_groups(&mut self, partition: Partition, out: &mut Vec<Effect<'_>>) {
        let now = self.now;
        let Some(coordinator) = self.groups.coordinators.get_mut(&partition) else { return };
        if coordinator.in_flight.is_some() || coordinator.queued.is_empty() {
            return;
        }
        let (log, number) = (coordinator.log, coordinator.id);
        let Some(hosted) = self.hosted.get_mut(log.0 as usize).and_then(Option::as_mut) else { return };
        let generation = hosted.generation;
        let max_bytes = hosted.settings.max_message_bytes.max(0) as usize;
        let Ok(leader) = hosted.leader_mut() else { return };
        let codec = Codec::from_id(self.settings.groups.offsets_topic_codec).unwrap_or_default();
        let mut builder = Builder::new(codec, None);
        for _ in 0..coordinator.count_for_batch(max_bytes.saturating_sub(builder.size())) {
            let Some(QueuedRecord { key, value, .. }) = coordinator.queued.pop_front() else { break };
            builder.push(now.max(self.wall_clock), Some(&key), value.as_deref(), &[]);
        }
        let count = coordinator.committed + builder.len() as u64;
        let batch = builder.finish();
        let accepted = BatchHeader::peek(&batch).ok().and_then(|header| leader.accept(now, &header).ok());
        let Some(Accepted::Append { base, end, new_epoch }) = accepted else {
            unreachable!("a coordinator batch has no producer id and is always accepted")
        };
        coordinator.in_flight = Some(count);
        let epoch = leader.epoch;
        if new_epoch {
            let epochs = leader.epochs().entries().to_vec();
            out.push(Effect::SaveEpochs { log, generation, epochs });
        }
        out.push(Effect::Append { log, generation, base_offset: base, epoch, batch: Cow::Owned(batch) });
        let then = move |broker: &mut Broker, parts: Vec<PartitionStatus>, out: &mut Vec<Effect<'_>>| {
            // A failure closes the log and unloads the coordinator: see `unload_coordinator`.
            if parts == [PartitionStatus::Done] {
                broker.groups_committed(partition, number, out);
            }
        };
        let token = self.delay_until_all(vec![PartitionStatus::Open], None, Box::new(then));
        if let Some(hosted) = self.hosted_mut(log) {
            hosted.until_committed.push_back((end, token, 0));
        }
    }

    fn groups_committed(&mut self, partition: Partition, number: u64, out: &mut Vec<Effect<'_>>) {
        let Some(coordinator) = self.groups.coordinators.get_mut(&partition) else { return };
        if coordinator.id != number {
            return;
        }
        let Some(committed) = coordinator.in_flight.take() else { return };
        coordinator.committed = committed;
        let ready = coordinator.replies.partition_point(|(until, ..)| *until <= committed);
        let replies = coordinator.replies.drain(..ready).map(|(_, token, reply)| (token, reply)).collect();
        // Append the next batch first, because reply callbacks may submit more commands.
        self.append_groups(partition, out);
        self.answer_groups(replies, out);
    }
}
