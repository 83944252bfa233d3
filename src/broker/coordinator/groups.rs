//! The group coordinator: runs [`kq_group::Shard`] on the coordinator runtime, over `__consumer_offsets`.

use super::load::ShardRead;
use super::runtime::{CoordinatorRuntime, SEGMENT_BYTES_MIN, Shard, ShardMemory, Write};
use super::topics::{ImageTopics, VisibleTopics};
use crate::broker::context::NodeState;
use crate::broker::continuation::StorageCall;
use crate::broker::memory::StateKind;
use crate::broker::purgatory::{Callback, PARKED_REQUESTS_MAX, Token, Waiting, fan_out, map};
use crate::broker::replica_manager::transactions;
use crate::broker::{
    Access, Caller, Cx, ReplicaManager, Replicas, TxnProducer, VerificationGuard, create_internal_topic, random_uuid,
};
use kq_base::event::{Level, QueryResult};
use kq_base::monitoring::change_log::Change;
use kq_base::record::{Codec, Marker, RecordError};
use kq_base::types::{ErrorCode, LogId, Millis, Offset, Partition, TopicId};
use kq_config::{BrokerSettings, declared, group_config};
use kq_group::command::{Commit, CommitTopic, UnstablePartitions};
use kq_group::{
    CoordinatorResult, GroupCommand, GroupOutcome, GroupOverrides, GroupRecord, GroupReply, Loaded, OFFSETS_TOPIC,
    Refusal, TypedCommand, partition_of,
};
use kq_meta::{Image, NewTopic, ResourceType};
use kq_txn::Protocol;

/// A timer that fires this late means that the process was paused.
const PAUSE_THRESHOLD_MS: Millis = 1_000;
/// How long the refusal of a join is delayed. Java's clients repeat a refused heartbeat without a back-off.
const JOIN_REFUSAL_DELAY_MS: Millis = 500;

/// The sender of a command, where that affects how it runs.
#[derive(Clone, Copy)]
enum Sender<'a> {
    Unspecified,
    /// Regular expressions match only the topics that this client may describe.
    Client(&'a Caller),
    /// The records are part of this producer's transaction.
    Producer(TxnProducer),
}

impl Shard for kq_group::Shard {
    const TOPIC: &'static str = OFFSETS_TOPIC;
    type Reply = GroupReply;

    fn codec(settings: &BrokerSettings) -> Codec {
        Codec::from_id(settings.groups.offsets_topic_codec).unwrap_or_default()
    }

    fn load_buffer_bytes(settings: &BrokerSettings) -> i32 {
        settings.groups.offsets_load_buffer_bytes
    }

    fn read_call(read: ShardRead) -> StorageCall {
        StorageCall::LoadGroups(read)
    }

    fn replay(&mut self, batches: &[u8]) -> Result<Loaded, RecordError> {
        kq_group::replay_batches(self, batches)
    }

    fn summary(&self) -> Option<String> {
        let kq_group::CoordinatorStats { groups, offsets, .. } = self.stats();
        (groups > 0).then(|| format!("{groups} groups and {offsets} offsets"))
    }

    fn memory_bytes(&self) -> usize {
        kq_group::Shard::memory_bytes(self)
    }

    fn deadline(&self) -> Option<Millis> {
        kq_group::Shard::deadline(self)
    }

    fn abandon(&mut self) -> Vec<Token> {
        kq_group::Shard::abandon(self)
    }

    fn complete(cx: &mut Cx<'_, '_>, token: Token, result: CoordinatorResult) {
        cx.complete_group_command(token, result);
    }
}

#[derive(Debug)]
pub(crate) struct GroupCoordinator {
    runtime: CoordinatorRuntime<kq_group::Shard>,
    /// The time and partition of the next offset expiration check.
    expire_at: Option<(Millis, Partition)>,
    /// Generates member ids.
    seed: [u64; 2],
    /// Incremented on every topic change.
    topics_version: u64,
    /// Settings of the groups that have config overrides. A change applies from the group's next operation.
    overrides: GroupOverrides,
    /// The number of rebalances since startup.
    rebalances: u64,
}

impl GroupCoordinator {
    pub(crate) fn new(seed: [u64; 2]) -> Self {
        let runtime = CoordinatorRuntime::default();
        let overrides = GroupOverrides::new();
        GroupCoordinator { runtime, expire_at: None, seed, topics_version: 0, overrides, rebalances: 0 }
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        [self.runtime.deadline(), self.expire_at.map(|(at, _)| at)].into_iter().flatten().min()
    }

    pub(crate) fn memory(&self) -> ShardMemory {
        self.runtime.memory()
    }

    /// Statistics summed over all shards.
    pub(crate) fn stats(&self) -> kq_group::CoordinatorStats {
        self.runtime.shards().fold(kq_group::CoordinatorStats::default(), |all, (_, shard)| all + shard.stats())
    }

    /// The loaded shards, from the partition `first` on.
    pub(crate) fn loaded_shards(&self, first: Partition) -> impl Iterator<Item = (Partition, &kq_group::Shard)> {
        self.runtime.loaded_shards(first)
    }

    /// Panics if a group of a loaded shard breaks an invariant. It visits every member, so only tests call it.
    pub(crate) fn check_invariants(&self) {
        self.loaded_shards(0).for_each(|(_, shard)| shard.check_invariants());
    }

    pub(crate) fn rebalances(&self) -> u64 {
        self.rebalances
    }

    /// Creates `__consumer_offsets` if it is missing. `operation` continues once it exists or creation has failed.
    pub(crate) fn ensure_topic(cx: &mut Cx<'_, '_>, operation: Callback<()>) {
        if cx.image.topic(OFFSETS_TOPIC).is_some() {
            return cx.complete(operation, ());
        }
        let settings = &cx.settings.groups;
        let config = |name: &str, value: String| (name.to_owned(), Some(value));
        let topic = NewTopic {
            name: OFFSETS_TOPIC.to_owned(),
            partitions: settings.offsets_topic_num_partitions,
            replication_factor: settings.offsets_topic_replication_factor,
            configs: vec![
                config(declared!(Topic, "cleanup.policy"), "compact".to_owned()),
                config(declared!(Topic, "compression.type"), "producer".to_owned()),
                config(
                    declared!(Topic, "segment.bytes"),
                    settings.offsets_topic_segment_bytes.max(SEGMENT_BYTES_MIN).to_string(),
                ),
            ],
            ..NewTopic::default()
        };
        create_internal_topic(cx, topic, operation);
    }

    /// The partition and log of a group, if this broker can take a request for it now.
    pub(crate) fn locate(
        &self,
        cx: &Cx<'_, '_>,
        replicas: &Replicas,
        group: &str,
    ) -> Result<(Partition, LogId), ErrorCode> {
        let topic = cx.image.topic(OFFSETS_TOPIC).ok_or(ErrorCode::NotCoordinator)?;
        // An empty group id maps to a partition too.
        let partition = partition_of(group, i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX));
        self.runtime.check(cx, replicas, partition)?;
        if cx.purgatory.len() >= PARKED_REQUESTS_MAX {
            return Err(ErrorCode::CoordinatorNotAvailable);
        }
        Ok((partition, replicas.find(topic.id, partition).ok_or(ErrorCode::NotCoordinator)?))
    }

    /// Commits offsets as part of a transaction (KIP-447). They stay pending until its marker arrives.
    pub(crate) fn commit_transactional(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (group, commit): (&str, Commit),
        (producer, verified): (TxnProducer, Option<VerificationGuard>),
        operation: Callback<CoordinatorResult>,
    ) {
        let checked = self.locate(cx, replicas.table(), group).and_then(|(partition, log)| {
            transactions::check_producer(cx, replicas.table(), log, producer, verified).map(|()| partition)
        });
        let partition = match checked {
            Ok(partition) => partition,
            Err(ErrorCode::NotLeaderOrFollower) => return cx.complete(operation, Err(ErrorCode::NotCoordinator)),
            Err(code) => return cx.complete(operation, Err(code)),
        };
        let command = GroupCommand::CommitTransactional(producer.id, commit);
        self.execute(cx, replicas, Sender::Producer(producer), (partition, group), command, operation);
    }

    /// The partitions for which a group has offsets in an open transaction. The result is valid only together with the
    /// reply to a command that is submitted in the same step, because the shard may be loading or ahead of its log.
    pub(crate) fn unstable_partitions(&self, image: &Image, group: &str) -> UnstablePartitions {
        self.shard_of(image, group).map(|shard| shard.unstable_partitions(group)).unwrap_or_default()
    }

    /// Whether this broker has a share group with this id. The result is valid as for `unstable_partitions`.
    pub(crate) fn is_share_group(&self, image: &Image, group: &str) -> bool {
        self.shard_of(image, group).is_some_and(|shard| shard.is_share_group(group))
    }

    /// The recent rebalances and evictions of a group that this broker coordinates, oldest first.
    pub(crate) fn history(&self, image: &Image, group: &str) -> &[kq_group::history::Event] {
        self.shard_of(image, group).map(|shard| shard.history(group)).unwrap_or_default()
    }

    /// Appends a transaction marker to a partition of the offsets topic, and returns the offset after it.
    pub(crate) fn write_marker(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        marker: &Marker,
        protocol: Protocol,
    ) -> Result<Offset, ErrorCode> {
        self.runtime.write_marker(cx, replicas, partition, (marker, protocol), |shard| {
            shard.end_transaction(marker.producer_id, marker.commit);
        })
    }

    /// Submits a command to a group. `operation` gets the reply once all records it depends on are committed.
    pub(crate) fn submit<C: TypedCommand>(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        group: &str,
        command: C,
        operation: Callback<C::Result>,
    ) {
        self.submit_as(cx, replicas, None, group, command.into_command(), map(operation, C::result));
    }

    /// As [`GroupCoordinator::submit`]. A command that can resolve the group's regular expressions needs its `caller`.
    pub(crate) fn submit_as(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        caller: Option<&Caller>,
        group: &str,
        command: GroupCommand,
        operation: Callback<CoordinatorResult>,
    ) {
        let sender = caller.map_or(Sender::Unspecified, Sender::Client);
        match self.locate(cx, replicas.table(), group) {
            Ok((partition, _)) => self.execute(cx, replicas, sender, (partition, group), command, operation),
            Err(code) => cx.complete(operation, Err(code)),
        }
    }

    /// Runs a command on a loaded shard. Every request takes this path.
    fn execute(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        sender: Sender<'_>,
        (partition, group): (Partition, &str),
        command: GroupCommand,
        operation: Callback<CoordinatorResult>,
    ) {
        let producer = if let Sender::Producer(producer) = sender { Some(producer) } else { None };
        let is_transactional = matches!(command, GroupCommand::CommitTransactional(..));
        assert_eq!(is_transactional, producer.is_some(), "exactly the transactional commits have a producer");
        if self.lacks_memory(cx, (partition, group), &command) {
            return refuse_for_memory(cx, &command, operation);
        }
        if let Err(code) = self.check_space(cx, replicas, partition, &command) {
            return cx.complete(operation, Err(code));
        }

        // Joins and syncs wait for other members. Other commands wait only for the log, so they get a timeout.
        let has_timeout = !matches!(command, GroupCommand::Join(_) | GroupCommand::Sync(_));
        let deadline = has_timeout.then(|| cx.now.saturating_add(cx.settings.groups.offsets_commit_timeout_ms));
        let token = cx.purgatory.put(Waiting::Group(operation), deadline);
        let state = cx.state;
        self.write_as(cx, replicas, partition, producer, |shard, group_cx| {
            let Sender::Client(caller) = sender else { return shard.execute(group_cx, token, group, command) };
            let topics = VisibleTopics { all: group_cx.topics, access: Access::new(state, caller) };
            shard.execute(&kq_group::Cx { topics: &topics, ..*group_cx }, token, group, command)
        });
    }

    /// Whether a command would add a group or offsets that do not fit in memory.
    fn lacks_memory(&self, cx: &Cx<'_, '_>, (partition, group): (Partition, &str), command: &GroupCommand) -> bool {
        let memory = &cx.state.memory;
        let Some(shard) = self.runtime.shard(partition) else { return false };
        if command.may_create_group() && !shard.has_group(group) {
            if memory.refuses(StateKind::Groups) {
                return true;
            }
            memory.note_created(StateKind::Groups);
        }
        memory.refuses_growth(StateKind::Groups) && shard.would_grow(group, command.offsets())
    }

    /// Refuses a commit that would take the space for a compaction.
    fn check_space(
        &self,
        cx: &Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        command: &GroupCommand,
    ) -> Result<(), ErrorCode> {
        let live_bytes = || self.runtime.shards().map(|(_, shard)| shard.memory_bytes()).max().unwrap_or(0);
        if command.offsets().is_empty() { Ok(()) } else { replicas.check_space_for_commit(cx, partition, live_bytes) }
    }

    /// Commits a mirror's offsets. Without any, `operation` still waits until all earlier records are committed.
    pub(crate) fn commit_mirrored(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (partition, group): (Partition, &str),
        topics: Vec<CommitTopic>,
        operation: Callback<CoordinatorResult>,
    ) {
        if let Err(code) = self.runtime.check(cx, replicas.table(), partition) {
            return cx.complete(operation, Err(code));
        }
        let command = GroupCommand::CommitMirrored(topics);
        self.execute(cx, replicas, Sender::Unspecified, (partition, group), command, operation);
    }

    /// Submits commands to several groups. `operation` gets all results, in order.
    pub(crate) fn submit_all(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        commands: Vec<(String, GroupCommand)>,
        operation: Callback<Vec<CoordinatorResult>>,
    ) {
        if commands.is_empty() {
            return cx.complete(operation, Vec::new());
        }
        for (part, (group, command)) in fan_out(commands.len(), operation).zip(commands) {
            self.submit(cx, replicas, &group, command, part);
        }
    }

    /// Lists the groups of each shard, once their records are committed.
    pub(crate) fn list(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        operation: Callback<Vec<CoordinatorResult>>,
    ) {
        let partitions = self.partitions();
        if self.runtime.is_loading() {
            return cx.complete(operation, vec![Err(ErrorCode::CoordinatorLoadInProgress)]);
        }
        if partitions.is_empty() {
            return cx.complete(operation, Vec::new());
        }
        if cx.purgatory.len() + partitions.len() > PARKED_REQUESTS_MAX {
            return cx.complete(operation, vec![Err(ErrorCode::CoordinatorNotAvailable)]);
        }
        for (part, partition) in fan_out(partitions.len(), operation).zip(partitions) {
            self.execute(cx, replicas, Sender::Unspecified, (partition, ""), GroupCommand::List, part);
        }
    }

    pub(crate) fn on_leader_ready(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        if self.runtime.load(cx, replicas.table(), log) {
            let interval = cx.settings.groups.offsets_retention_check_interval_ms.max(1);
            self.expire_at.get_or_insert((cx.now.saturating_add(interval), 0));
            self.activate_loaded(cx, replicas);
        }
    }

    pub(crate) fn on_committed(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        self.runtime.on_committed(cx, replicas, log);
        self.activate_loaded(cx, replicas);
    }

    pub(crate) fn on_read(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        read: ShardRead,
        result: QueryResult,
    ) {
        self.runtime.on_read(cx, replicas.table(), read, result);
        self.activate_loaded(cx, replicas);
    }

    pub(crate) fn on_leader_lost(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        self.runtime.unload(cx, log);
    }

    /// Fails waiting joins and syncs at shutdown.
    pub(crate) fn drain(&mut self, cx: &mut Cx<'_, '_>) {
        self.runtime.drain(cx);
    }

    pub(crate) fn topics_changed(&mut self) {
        self.topics_version += 1;
    }

    /// Deletes the committed offsets of a deleted topic.
    pub(crate) fn delete_topic_offsets(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        topic: &str,
        id: TopicId,
    ) {
        for partition in self.partitions() {
            self.write(cx, replicas, partition, |shard, _| shard.remove_topic(topic, id));
        }
    }

    /// Recomputes one group's settings.
    pub(crate) fn configure(&mut self, cx: &Cx<'_, '_>, group: &str) {
        let overrides = cx.image.overrides(ResourceType::Group, group);
        if overrides.is_empty() {
            self.overrides.remove(group);
        } else {
            self.overrides.insert(group.to_owned(), group_config::effective(&cx.settings.groups, overrides));
        }
    }

    /// Recomputes all groups' settings after the broker's settings change or the metadata is loaded.
    pub(crate) fn configure_all(&mut self, cx: &Cx<'_, '_>) {
        self.overrides.clear();
        cx.image.configured(ResourceType::Group).for_each(|group| self.configure(cx, group));
    }

    /// Starts full session timeouts for the members of newly loaded shards, and drops the offsets of deleted topics.
    /// This waits until the broker is ready: members can then connect, and the image has every topic with an offset.
    pub(crate) fn activate_loaded(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        if !cx.status.is_ready() {
            return;
        }
        for partition in self.runtime.take_loaded() {
            self.begin_sessions(cx, replicas, partition);
            self.write(cx, replicas, partition, |shard, group_cx| shard.activate(group_cx));
            self.write(cx, replicas, partition, |shard, group_cx| shard.remove_deleted_topics(group_cx));
        }
    }

    /// Runs due timers and offset expiration.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        let now = cx.now;
        self.runtime.retry_loads(cx, replicas.table());
        self.activate_loaded(cx, replicas);
        if let Some((due, overdue_ms)) = self.runtime.take_due(now) {
            for partition in due {
                if overdue_ms >= PAUSE_THRESHOLD_MS {
                    self.begin_sessions(cx, replicas, partition);
                }
                self.write(cx, replicas, partition, |shard, group_cx| {
                    let mut outcome = GroupOutcome::default();
                    if overdue_ms >= PAUSE_THRESHOLD_MS {
                        outcome = shard.extend_sessions(group_cx);
                    }
                    outcome.append(shard.run_alarms(group_cx));
                    outcome
                });
            }
        }
        // Check one partition per tick, so that a large scan does not stall the event loop.
        if let Some((at, partition)) = self.expire_at.filter(|(at, _)| *at <= now) {
            // A clock that was ahead at startup is corrected slowly, and must not expire offsets early.
            let earlier = cx.state.clocks().0;
            self.write(cx, replicas, partition, |shard, group_cx| {
                shard.remove_expired(&kq_group::Cx { now: earlier, ..*group_cx })
            });
            let next = self.runtime.shards().map(|(other, _)| other).find(|other| *other > partition);
            let interval = cx.settings.groups.offsets_retention_check_interval_ms.max(1);
            self.expire_at = Some(next.map_or((now.saturating_add(interval), 0), |next| (at, next)));
        }
    }

    fn partitions(&self) -> Vec<Partition> {
        self.runtime.shards().map(|(partition, _)| partition).collect()
    }

    fn shard_of(&self, image: &Image, group: &str) -> Option<&kq_group::Shard> {
        let partition = partition_of(group, i32::try_from(image.topic(OFFSETS_TOPIC)?.partitions.len()).ok()?);
        self.runtime.shard(partition)
    }

    /// Restarts the sessions in share groups and streams groups, whose settings are not part of [`kq_group::Cx`].
    fn begin_sessions(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, partition: Partition) {
        let state = cx.state;
        self.write(cx, replicas, partition, |shard, _| {
            shard.begin_share_sessions(state.now, &|group| state.share_group_settings(group).session_timeout_ms.into())
        });
        self.write(cx, replicas, partition, |shard, _| {
            shard.begin_streams_sessions(state.now, &|group| state.streams_settings(group).session_timeout_ms)
        });
    }

    fn write(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        decide: impl FnOnce(&mut kq_group::Shard, &kq_group::Cx<'_>) -> GroupOutcome,
    ) {
        self.write_as(cx, replicas, partition, None, decide);
    }

    fn write_as(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        producer: Option<TxnProducer>,
        decide: impl FnOnce(&mut kq_group::Shard, &kq_group::Cx<'_>) -> GroupOutcome,
    ) {
        let state = cx.state;
        let fresh = random_uuid(&mut self.seed);
        self.runtime.write_as(cx, replicas, partition, producer, |shard, record_bytes_max| {
            let group_cx = kq_group::Cx {
                now: state.now,
                written_at: state.clocks().1,
                settings: &state.settings.groups,
                own: &self.overrides,
                topics: &ImageTopics(&state.image, self.topics_version),
                fresh,
                record_bytes_max,
            };
            let outcome = decide(shard, &group_cx);
            for rebalance in shard.take_rebalances() {
                self.rebalances += u64::from(!rebalance.cause.is_failure);
                log_rebalance(state, &rebalance);
            }
            let records = outcome.records.iter().map(GroupRecord::encode).collect();
            Write { records, replies: outcome.replies }
        });
    }
}

fn log_rebalance(state: &NodeState, rebalance: &kq_group::Rebalance) {
    let kq_group::Rebalance { group, protocol, generation, members, cause } = rebalance;
    let change = if cause.is_failure {
        Change { level: Level::Warn, ..Change::info("group cannot be stored", group, cause.reason) }
    } else {
        Change::info("group rebalanced", group, cause.reason)
    };
    state.log_change(change, |line| {
        let line = line.field("group", group).field("protocol", protocol);
        let line = line.field("generation", generation).field("members", members);
        match &cause.member {
            Some(member) => line.field("member", member),
            None => line,
        }
    });
}

/// Answers a command whose group or offsets do not fit in memory. A commit is refused at once, because clients back off before
/// they repeat it, and a member's heartbeats would wait behind it.
fn refuse_for_memory(cx: &mut Cx<'_, '_>, command: &GroupCommand, operation: Callback<CoordinatorResult>) {
    let code = ErrorCode::CoordinatorLoadInProgress;
    if matches!(
        command,
        GroupCommand::Commit(_) | GroupCommand::CommitTransactional(..) | GroupCommand::CommitMirrored(_)
    ) {
        return cx.complete(operation, Err(code));
    }

    // No shard gets the token, so only the deadline completes the operation.
    let message = "the broker has no memory for another group (hint: kq cluster health)";
    let refuse = map(operation, move |_: CoordinatorResult| Ok(GroupReply::Refused(Refusal::new(code, message))));
    cx.purgatory.put(Waiting::Group(refuse), Some(cx.now.saturating_add(JOIN_REFUSAL_DELAY_MS)));
}
