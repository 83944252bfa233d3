//! Writes dead letters (KIP-1191): one record in the group's dead-letter topic for each record that a share group has
//! given up on.
//!
//! A job repeats three steps until its range is done: check the topic, fill a batch, and write it with acks=all.
//! Filling reads the source log, because not every offset holds a record. Any error ends the job, and the caller
//! retries the whole range.

mod batcher;

use crate::broker::context::Event;
use crate::broker::continuation::{ControllerCall, StorageCall};
use crate::broker::peer_queue::{PeerCall, PeerQueue};
use crate::broker::replica_manager::delay_until_all;
use crate::broker::{Callback, Cx, NodeState, PartitionStatus, ReadFailure, ReadResult, ReplicaManager, WaitFor, map};
use batcher::Batcher;
use kq_base::event::{Level, QueryResult, Read, StorageQuery};
use kq_base::monitoring::change_log::Change;
use kq_base::record::job::{RecordJob, RecordJobResult};
use kq_base::record::{Codec, batches};
use kq_base::types::{ErrorCode, Millis, NodeId, Offset, Partition, TopicId};
use kq_config::declared;
use kq_config::share::DEAD_LETTERS_ENABLE;
use kq_meta::{Command, DryRun, NewTopic, Reply};
use kq_share::{ShareError, SharePartitionKey};
use std::collections::VecDeque;

/// How long a batch may take to be committed.
pub(crate) const DEAD_LETTER_TIMEOUT_MS: i32 = 5_000;

/// Maximum number of jobs that run at once. Each holds one read and one batch.
const ACTIVE_JOBS_MAX: usize = 32;
/// The size of a read of the source log, unless its first batch is larger.
const READ_BYTES_MAX: u32 = 1 << 20;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum DeadLetterCause {
    Rejected,
    DeliveryLimit,
}

/// A range of offsets that need dead letters. Both ends are inclusive.
#[derive(Clone, Debug)]
pub(crate) struct DeadLetters {
    pub key: SharePartitionKey,
    pub first_offset: Offset,
    pub last_offset: Offset,
    pub delivery_count: i16,
    pub cause: DeadLetterCause,
}

/// The writing of one range. The call that it waits for owns it.
#[derive(Debug)]
pub(crate) struct DeadLetterJob {
    range: DeadLetters,
    operation: Callback<Result<(), ShareError>>,
    batcher: Batcher,
    /// The partition that the current batch goes to.
    destination: (TopicId, Partition),
    /// The last read of the source log, which has been used up to `position`.
    source: Vec<u8>,
    position: usize,

    /// The source topic is compacted. In any other, only retention can remove a batch.
    is_compacted: bool,
}

impl DeadLetterJob {
    /// Handles the offsets below `end`, for which the source log has no batch.
    fn push_gap_until(&mut self, end: Offset) {
        if self.is_compacted { self.batcher.push_compacted_until(end) } else { self.batcher.push_headers_until(end) }
    }
}

/// A job that waits for the decompression of a source batch, and the offset after that batch.
#[derive(Debug)]
pub(crate) struct Decompression(pub Box<DeadLetterJob>, pub Offset);

/// A batch for a partition that another broker leads.
#[derive(Debug)]
pub(crate) struct DeadLetterBatch {
    pub topic_id: TopicId,
    pub partition: Partition,
    pub bytes: Vec<u8>,
}

impl PeerCall for DeadLetterBatch {
    type Output = Result<(), ShareError>;

    fn lost(&self) -> Self::Output {
        Err(ShareError::new(ErrorCode::NetworkException, "the leader of the dead-letter partition did not respond"))
    }

    /// Each batch has its own request.
    fn conflicts_with(&self, _: &Self) -> bool {
        true
    }
}

#[derive(Debug, Default)]
pub(crate) struct DeadLetterWriter {
    queued: VecDeque<(DeadLetters, Callback<Result<(), ShareError>>)>,
    active_jobs: usize,
    peers: PeerQueue<DeadLetterBatch>,
    written: u64,
    failures: u64,
}

impl DeadLetterWriter {
    /// The batches on their way to other brokers.
    pub(crate) fn peers(&mut self) -> &mut PeerQueue<DeadLetterBatch> {
        &mut self.peers
    }

    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.peers.deadline()
    }

    /// The brokers whose channel must be reset.
    pub(crate) fn stalled(&self, cx: &Cx<'_, '_>, has_address: impl Fn(NodeId) -> bool) -> Vec<NodeId> {
        self.peers.stalled(cx, has_address)
    }

    /// The number of dead letters in completed ranges, and the number of failed attempts.
    pub(crate) fn counts(&self) -> (u64, u64) {
        (self.written, self.failures)
    }

    /// Completes `operation` once all dead letters are committed, or at once if the group has no dead-letter topic.
    pub(crate) fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        range: DeadLetters,
        operation: Callback<Result<(), ShareError>>,
    ) {
        self.queued.push_back((range, operation));
        self.start_queued(cx, replicas);
    }

    /// Continues a job after the attempt to create its topic.
    pub(crate) fn on_topic_created(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        job: Box<DeadLetterJob>,
        reply: Option<Reply>,
    ) {
        let result = match reply {
            Some(Reply::Topics(mut results)) => results.pop(),
            _ => None,
        };
        match result {
            Some((topic, _)) if cx.image.topic(&topic).is_some() => self.begin_batch(cx, replicas, job),
            Some((topic, Err(refusal))) if refusal.code != ErrorCode::TopicAlreadyExists => {
                let message = format!("cannot create {topic}: {}", refusal.message);
                self.fail(cx, *job, ShareError::new(refusal.code, message));
            }
            // The topic will be in this broker's metadata when the caller retries.
            Some(_) => self.finish(cx, *job, Err(ErrorCode::UnknownTopicOrPartition.into())),
            None => {
                let message = "the controller did not create the dead-letter topic";
                self.fail(cx, *job, ShareError::new(ErrorCode::RequestTimedOut, message));
            }
        }
        self.start_queued(cx, replicas);
    }

    /// Continues a job after a read of the source log.
    pub(crate) fn on_storage_result(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        mut job: Box<DeadLetterJob>,
        result: QueryResult,
    ) {
        let outcome = match result {
            QueryResult::Content(Ok(bytes)) if bytes.is_empty() => {
                job.push_gap_until(Offset::MAX);
                Ok(())
            }
            QueryResult::Content(Ok(bytes)) => {
                let next_offset = job.batcher.next_offset();
                let advances =
                    matches!(batches(&bytes).next(), Some(Ok((header, _))) if header.last_offset() >= next_offset);
                job.source = bytes;
                job.position = 0;
                let unreadable = || ShareError::new(ErrorCode::CorruptMessage, "the source batch cannot be read");
                advances.then_some(()).ok_or_else(unreadable)
            }
            QueryResult::Content(Err(error)) => Err(ShareError::new(error.code, error.message)),
            _ => unreachable!("a job only reads"),
        };
        match outcome {
            Ok(()) => self.copy_records(cx, replicas, job),
            // An unreadable source must not hold back dead letters that need nothing from it.
            Err(_) if !job.batcher.copies_records() => {
                job.batcher.push_headers_until(Offset::MAX);
                self.write(cx, replicas, job);
            }
            Err(error) => self.fail(cx, *job, error),
        }
        self.start_queued(cx, replicas);
    }

    /// Continues a job after the decompression of the source batch that ends at `end`.
    pub(crate) fn on_decompressed(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        (mut job, end): (Box<DeadLetterJob>, Offset),
        result: RecordJobResult,
    ) {
        match result {
            RecordJobResult::Decompressed(Some(batch)) => job.batcher.push_records(&batch, end),
            _ => job.batcher.push_headers_until(end),
        }
        self.copy_records(cx, replicas, job);
        self.start_queued(cx, replicas);
    }

    /// Continues a job after the write of a batch.
    pub(crate) fn on_written(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        job: Box<DeadLetterJob>,
        result: Result<(), ShareError>,
    ) {
        match result {
            Ok(()) if job.batcher.is_done() => self.succeed(cx, *job),
            Ok(()) => self.begin_batch(cx, replicas, job),
            Err(error) => self.fail(cx, *job, error),
        }
        self.start_queued(cx, replicas);
    }

    fn start_queued(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        while self.active_jobs < ACTIVE_JOBS_MAX
            && let Some((range, operation)) = self.queued.pop_front()
        {
            let image = cx.image;
            let Some(topic) = image.topic_by_id(range.key.topic_id) else {
                cx.complete(operation, Err(ErrorCode::UnknownTopicId.into()));
                continue;
            };
            let job = DeadLetterJob {
                batcher: Batcher::new(&topic.name, &range),
                range,
                operation,
                destination: (TopicId::ZERO, 0),
                source: Vec::new(),
                position: 0,

                is_compacted: cx.state.topic_settings(&topic.name).compact,
            };
            self.active_jobs += 1;
            self.begin_batch(cx, replicas, Box::new(job));
        }
    }

    /// Checks the group's dead-letter topic, which may have changed since the last batch, and starts a batch for it.
    fn begin_batch(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, mut job: Box<DeadLetterJob>) {
        let state = cx.state;
        let group = state.share_group_settings(&job.range.key.group);
        let Some(name) = group.dead_letter_topic else { return self.finish(cx, *job, Ok(())) };
        let invalid = |message: String| ShareError::new(ErrorCode::InvalidConfig, message);
        if let Err(error) = state.settings.share.check_dead_letter_topic(&name) {
            return self.fail(cx, *job, invalid(error.message));
        }
        let Some(topic) = state.image.topic(&name) else {
            if state.settings.share.dead_letter_auto_create {
                return cx.send_to_controller(create_topic(state, name), ControllerCall::DeadLetterTopic(job));
            }
            let message = format!("{name} does not exist; create it with {DEAD_LETTERS_ENABLE}=true");
            return self.fail(cx, *job, ShareError::new(ErrorCode::UnknownTopicOrPartition, message));
        };
        let settings = state.topic_settings(&name);
        if !settings.accepts_dead_letters {
            return self.fail(cx, *job, invalid(format!("set {DEAD_LETTERS_ENABLE}=true on {name}")));
        }
        if settings.compact {
            let message = format!("compaction would remove dead letters; set cleanup.policy=delete on {name}");
            return self.fail(cx, *job, invalid(message));
        }
        let partitions = Partition::try_from(topic.partitions.len()).unwrap_or(Partition::MAX);
        job.destination = (topic.id, job.range.key.partition % partitions.max(1));
        let max_bytes = settings.max_message_bytes.max(0) as usize;
        job.batcher.begin_batch(state.wall_time(), max_bytes, group.dead_letter_copy_record);

        self.copy_records(cx, replicas, job);
    }

    /// Fills the rest of the batch from the source log, and writes it.
    fn copy_records(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, mut job: Box<DeadLetterJob>) {
        while !job.batcher.is_batch_complete() {
            let next = batches(&job.source[job.position..]).next().and_then(Result::ok);
            let Some((header, length)) = next.map(|(header, batch)| (header, batch.len())) else {
                return self.read(cx, replicas, job);
            };
            job.push_gap_until(header.base_offset);
            let DeadLetterJob { batcher, source, position, .. } = &mut *job;
            let batch = &source[*position..*position + length];
            *position += length;

            if header.is_control() {
                batcher.skip_until(header.next_offset());
            } else if header.codec() == Ok(Codec::None) {
                batcher.push_records(batch, header.next_offset());
            } else {
                let work = RecordJob::Decompress(batch.to_vec(), batcher.remaining());
                return cx.process(work, Box::new(Decompression(job, header.next_offset())));
            }
        }
        self.write(cx, replicas, job);
    }

    fn read(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, mut job: Box<DeadLetterJob>) {
        let log = replicas.table().find(job.range.key.topic_id, job.range.key.partition);
        let Some(leader) = log.and_then(|log| replicas.table().leader_at(log, -1).ok()) else {
            // The new leader resumes the range.
            return self.finish(cx, *job, Err(ErrorCode::NotLeaderOrFollower.into()));
        };
        let log = leader.log;
        let is_tiered = leader.is_tiered();
        job.batcher.push_headers_until(leader.log_start());
        if job.batcher.is_batch_complete() {
            return self.write(cx, replicas, job);
        }
        let offset = job.batcher.next_offset();
        let upto = job.range.last_offset + 1;
        let read = Read { log, offset, upto, max_bytes: READ_BYTES_MAX, at_least_one: true, skip_empty: false };
        if !is_tiered {
            return cx.query_storage(StorageQuery::Content(read), StorageCall::DeadLetters(job));
        }
        let content = |result: ReadResult| {
            QueryResult::Content(result.map(|read| read.batches).map_err(ReadFailure::storage_error))
        };
        let call: Callback<QueryResult> = Box::new(StorageCall::DeadLetters(job));
        cx.emit(Event::ReadTiered(Box::new(read), map(call, content)));
    }

    fn write(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, mut job: Box<DeadLetterJob>) {
        // The next batch may start within the source batch that was used last, so it begins with a new read.
        job.source = Vec::new();
        job.position = 0;
        let (topic_id, partition) = job.destination;
        // The rest of the range holds no record.
        let Some(bytes) = job.batcher.take_batch() else { return self.succeed(cx, *job) };
        cx.emit(Event::TopicUsed(topic_id));
        let leader = cx.image.partition(topic_id, partition).map_or(-1, |known| known.leader);
        if leader >= 0 && leader != cx.node {
            return self.peers.push(leader, DeadLetterBatch { topic_id, partition, bytes }, job);
        }
        let Some(log) = replicas.table().find(topic_id, partition).filter(|_| leader == cx.node) else {
            let message = "the dead-letter partition has no leader";
            return self.fail(cx, *job, ShareError::new(ErrorCode::LeaderNotAvailable, message));
        };
        // The broker has built the batch, so its records need no validation.
        let end = match replicas.append_produced(cx, log, -1, Some(bytes.into()), Some(Ok(None)), None) {
            Ok(info) => info.end,
            Err(rejection) => {
                return self.fail(cx, *job, ShareError { code: rejection.code, message: rejection.message });
            }
        };
        let job: Callback<Result<(), ShareError>> = job;
        let operation = map(job, |parts: Vec<PartitionStatus>| match parts.first() {
            Some(PartitionStatus::Done) => Ok(()),
            Some(PartitionStatus::Failed(code)) => Err(ShareError::from(*code)),
            Some(PartitionStatus::Open) | None => Err(ShareError::from(ErrorCode::RequestTimedOut)),
        });
        let deadline = cx.now.saturating_add(Millis::from(DEAD_LETTER_TIMEOUT_MS));
        delay_until_all(cx, replicas.table_mut(), std::iter::once((log, WaitFor::Committed(end))), deadline, operation);
    }

    fn succeed(&mut self, cx: &mut Cx<'_, '_>, job: DeadLetterJob) {
        self.written += job.batcher.count();
        self.finish(cx, job, Ok(()));
    }

    fn fail(&mut self, cx: &mut Cx<'_, '_>, job: DeadLetterJob, error: ShareError) {
        self.failures += 1;
        let key = &job.range.key;
        let topic = cx.image.topic_by_id(key.topic_id).map_or("", |topic| topic.name.as_str());
        let change = Change::info("cannot write dead letters", &key.group, error.code.name());
        cx.state.log_change(Change { level: Level::Warn, ..change }, |line| {
            let line = line.field("group", &key.group).field("topic", topic).field("partition", key.partition);
            let line = line.field("offset", job.range.first_offset);
            match &error.message {
                Some(message) => line.field("detail", message),
                None => line,
            }
        });
        self.finish(cx, job, Err(error));
    }

    fn finish(&mut self, cx: &mut Cx<'_, '_>, job: DeadLetterJob, result: Result<(), ShareError>) {
        self.active_jobs -= 1;
        cx.complete(job.operation, result);
    }
}

/// The command that creates a dead-letter topic, with the broker's defaults as far as the guard rails allow them.
fn create_topic(state: &NodeState, name: String) -> Command {
    let configs = [
        (DEAD_LETTERS_ENABLE, "true"),
        (declared!(Topic, "cleanup.policy"), "delete"),
        (declared!(Topic, "message.timestamp.type"), "CreateTime"),
    ];
    let configs = configs.map(|(config, value)| (config.to_owned(), Some(value.to_owned()))).into();
    let mut topic = NewTopic { name, partitions: -1, replication_factor: -1, assignments: Vec::new(), configs };
    let limits = state.settings.topic_limits;
    let defaults = &state.settings;
    if !limits.is_off() {
        let factor = limits.fewest_replicas().max(defaults.default_replication_factor as usize);
        topic.replication_factor = i16::try_from(factor).unwrap_or(i16::MAX);
        let is_allowed = limits.check_partitions(defaults.num_partitions as usize).is_ok();
        topic.partitions = if is_allowed { defaults.num_partitions } else { limits.max_partitions as i32 };
    }
    if limits.check_min_isr(state.image.lowest_min_isr(defaults, &Default::default())).is_err() {
        topic
            .configs
            .push((declared!(Topic, "min.insync.replicas").to_owned(), Some(limits.min_insync_replicas.to_string())));
    }
    Command::CreateTopics { topics: vec![topic], dry_run: DryRun::No }
}
