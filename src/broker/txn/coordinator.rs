//! The transaction coordinator: runs [`kq_txn::Shard`] on the coordinator runtime, over `__transaction_state`.

use super::marker_sender::{MarkerDelivery, MarkerSender};
use super::peers::TxnPeers;
use crate::broker::context::Event;
use crate::broker::continuation::{ControllerCall, StorageCall};
use crate::broker::coordinator::{
    CoordinatorRuntime, NO_TOKEN, SEGMENT_BYTES_MIN, Shard, ShardMemory, ShardRead, Write,
};
use crate::broker::memory::StateKind;
use crate::broker::purgatory::{Callback, PARKED_REQUESTS_MAX, Token, Waiting, fan_out, map};
use crate::broker::{Cx, ReplicaManager, Replicas, create_internal_topic};
use kq_base::event::{Level, QueryResult};
use kq_base::record::{self, Codec, RecordError};
use kq_base::simulation::Flaw;
use kq_base::types::{Epoch, ErrorCode, LogId, Millis, NodeId, Partition, ProducerId};
use kq_config::{BrokerSettings, declared};
use kq_group::{Loaded, partition_of};
use kq_meta::{FirstUse, Image, NewTopic, PRODUCER_ID_BLOCK, feature};
use kq_txn::{AddPartitions, Command, Description, Markers, Outcome, STATE_TOPIC};
use std::collections::BTreeMap;
use std::ops::Range;

/// How long a request waits for its records to be committed.
const COMMIT_TIMEOUT_MS: Millis = 10_000;
/// A new block of producer ids is requested when fewer than this many are left.
const SPARE_PRODUCER_IDS_MIN: i64 = 100;
/// Delay before the request for a block is repeated.
const ALLOCATION_BACKOFF_MS: Millis = 200;
/// Maximum decoded size of a batch in the state log.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// What the coordinator releases once its records are committed.
#[derive(Debug)]
pub(crate) enum TxnReply {
    Shard(kq_txn::Reply),
    Listed(Vec<Description>),
    Markers(Markers),
}

pub(crate) type TxnResult = Result<TxnReply, ErrorCode>;

impl Shard for kq_txn::Shard {
    const TOPIC: &'static str = STATE_TOPIC;
    type Reply = TxnReply;

    fn codec(_: &BrokerSettings) -> Codec {
        Codec::None
    }

    fn load_buffer_bytes(settings: &BrokerSettings) -> i32 {
        settings.transactions.load_buffer_bytes
    }

    fn read_call(read: ShardRead) -> StorageCall {
        StorageCall::LoadTransactions(read)
    }

    /// Unlike a group's, an unreadable record fails the load: skipping it could reverse a transaction's outcome.
    fn replay(&mut self, batches: &[u8]) -> Result<Loaded, RecordError> {
        let mut loaded = Loaded::default();
        for batch in record::batches(batches) {
            let (header, bytes) = batch?;
            loaded.end = Some(header.next_offset());
            if header.is_control() {
                continue;
            }
            for (index, one) in (0..).zip(&record::decode(bytes, BATCH_BYTES_MAX)?) {
                let one = one?;
                if let Some(key) = one.key {
                    self.replay_encoded(key, one.value).map_err(|bad| bad.at(index))?;
                }
            }
        }
        Ok(loaded)
    }

    fn summary(&self) -> Option<String> {
        (!self.is_empty()).then(|| format!("{} transactional ids", self.len()))
    }

    fn memory_bytes(&self) -> usize {
        kq_txn::Shard::memory_bytes(self)
    }

    fn deadline(&self) -> Option<Millis> {
        kq_txn::Shard::deadline(self)
    }

    fn abandon(&mut self) -> Vec<Token> {
        kq_txn::Shard::abandon(self)
    }

    fn complete(cx: &mut Cx<'_, '_>, token: Token, result: TxnResult) {
        match result {
            Ok(TxnReply::Markers(markers)) => cx.emit(Event::TransactionDecided(Box::new(markers))),
            result => cx.complete_txn_command(token, result),
        }
    }
}

#[derive(Debug, Default)]
pub(crate) struct TxnCoordinator {
    runtime: CoordinatorRuntime<kq_txn::Shard>,
    /// A number for each active shard that no earlier shard had. Results of an earlier shard's markers are ignored.
    terms: BTreeMap<Partition, u64>,
    last_term: u64,
    markers: MarkerSender,
    producer_ids: Range<ProducerId>,
    /// When to ask for more producer ids. `Millis::MAX` while a request is in flight.
    allocate_at: Option<Millis>,
    /// The time and partition of the next check for expired transactional ids.
    expire_at: Option<(Millis, Partition)>,
    /// The last logged reason why transactions cannot be enabled. Clients retry, and each retry gets the same reason.
    logged_refusal: Option<String>,
    /// Commits wait until then, while a restore point is taken.
    held_until: Millis,
    held: Vec<(String, Command, Callback<kq_txn::Reply>)>,
}

impl TxnCoordinator {
    pub(crate) fn deadline(&self) -> Option<Millis> {
        let allocate_at = self.allocate_at.filter(|at| *at < Millis::MAX);
        let timers = [self.runtime.deadline(), self.markers.deadline(), allocate_at, self.expire_at.map(|(at, _)| at)];
        timers.into_iter().flatten().chain(self.held.first().map(|_| self.held_until)).min()
    }

    pub(crate) fn memory(&self) -> ShardMemory {
        self.runtime.memory()
    }

    /// Delays new commits until this time.
    pub(crate) fn hold_commits(&mut self, until: Millis) {
        self.held_until = until;
    }

    /// Whether a committed transaction may still lack a marker.
    pub(crate) fn is_committing(&self) -> bool {
        self.runtime.is_loading() || self.runtime.shards().any(|(_, shard)| shard.is_committing())
    }

    /// The loaded shards, from the partition `first` on.
    pub(crate) fn loaded_shards(&self, first: Partition) -> impl Iterator<Item = (Partition, &kq_txn::Shard)> {
        self.runtime.loaded_shards(first)
    }

    /// The partition of the state topic that holds a transactional id. `None` until transactions are enabled.
    pub(crate) fn partition_of(image: &Image, transactional_id: &str) -> Option<Partition> {
        image.feature_level(feature::TRANSACTION.name)?;
        Some(partition_of(transactional_id, i32::try_from(image.topic(STATE_TOPIC)?.partitions.len()).ok()?))
    }

    /// The broker that coordinates a transactional id, and its coordinator epoch.
    pub(crate) fn locate(image: &Image, transactional_id: &str) -> Option<(NodeId, Epoch)> {
        let index = TxnCoordinator::partition_of(image, transactional_id)?;
        let partition = image.partition(image.topic(STATE_TOPIC)?.id, index)?;
        (partition.leader >= 0).then_some((partition.leader, partition.leader_epoch))
    }

    /// Enables transactions at their first use, and continues `operation` whatever the result. The controller records
    /// `transaction.version` only if every broker supports it, so no broker gets requests that it does not know.
    pub(crate) fn enable(cx: &mut Cx<'_, '_>, operation: Callback<()>) {
        if cx.image.feature_level(feature::TRANSACTION.name).is_some() {
            return TxnCoordinator::ensure_topic(cx, operation);
        }
        cx.send_first_use(FirstUse::command(feature::TRANSACTION), ControllerCall::EnableTransactions(operation));
    }

    pub(crate) fn on_enabled(&mut self, cx: &mut Cx<'_, '_>, reply: Option<kq_meta::Reply>, operation: Callback<()>) {
        match FirstUse::from_reply(reply) {
            FirstUse::Recorded => return TxnCoordinator::ensure_topic(cx, operation),
            FirstUse::Unsupported(message) if self.logged_refusal.as_ref() != Some(&message) => {
                cx.log(Level::Warn, format!("transactions are unavailable until every node is upgraded: {message}"));
                self.logged_refusal = Some(message);
            }
            // If a lower level is set, the client's next attempt finds it.
            FirstUse::Unsupported(_) | FirstUse::LowerLevelSet | FirstUse::Failed => {}
        }
        cx.complete(operation, ());
    }

    fn ensure_topic(cx: &mut Cx<'_, '_>, operation: Callback<()>) {
        if cx.image.topic(STATE_TOPIC).is_some() {
            return cx.complete(operation, ());
        }
        let settings = &cx.settings.transactions;
        let config = |name: &str, value: &dyn ToString| (name.to_owned(), Some(value.to_string()));
        let topic = NewTopic {
            name: STATE_TOPIC.to_owned(),
            partitions: settings.state_log_num_partitions,
            replication_factor: settings.state_log_replication_factor,
            configs: vec![
                config(declared!(Topic, "cleanup.policy"), &"compact"),
                config(declared!(Topic, "compression.type"), &"uncompressed"),
                // A decision must survive a power failure even if the data is acknowledged from the page cache.
                config(declared!(Topic, "flush.messages"), &1),
                config(declared!(Topic, "min.insync.replicas"), &settings.state_log_min_isr),
                config(declared!(Topic, "segment.bytes"), &settings.state_log_segment_bytes.max(SEGMENT_BYTES_MIN)),
                config(declared!(Topic, "unclean.leader.election.enable"), &false),
            ],
            ..NewTopic::default()
        };
        create_internal_topic(cx, topic, operation);
    }

    /// Submits a command. `operation` gets the reply once all records that it depends on are committed.
    pub(crate) fn submit(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        transactional_id: &str,
        command: Command,
        operation: Callback<kq_txn::Reply>,
    ) {
        if cx.now < self.held_until && matches!(command, Command::End { commit: true, .. }) {
            return self.held.push((transactional_id.to_owned(), command, operation));
        }
        let partition = TxnCoordinator::partition_of(cx.image, transactional_id).ok_or(ErrorCode::NotCoordinator);
        // An operator may have created the topic, and a client may find its leader without FindCoordinator.
        if partition.is_err() && matches!(command, Command::Init { .. }) && cx.image.topic(STATE_TOPIC).is_some() {
            let retry = |(): ()| kq_txn::Reply::Refused(ErrorCode::CoordinatorLoadInProgress);
            return TxnCoordinator::enable(cx, map(operation, retry));
        }
        let partition =
            match partition.and_then(|partition| self.check(cx, replicas.table(), partition).map(|()| partition)) {
                Ok(partition) => partition,
                Err(code) => return cx.complete(operation, kq_txn::Reply::Refused(code)),
            };
        if self.lacks_memory(cx, (partition, transactional_id), &command) {
            return cx.complete(operation, kq_txn::Reply::Refused(ErrorCode::CoordinatorLoadInProgress));
        }

        let operation = map(operation, |result: TxnResult| match result {
            Ok(TxnReply::Shard(reply)) => reply,
            other => kq_txn::Reply::Refused(other.err().unwrap_or(ErrorCode::UnknownServerError)),
        });
        let token = cx.purgatory.put(Waiting::Txn(operation), Some(cx.now.saturating_add(COMMIT_TIMEOUT_MS)));
        self.write(cx, replicas, partition, |shard, txn_cx| shard.submit(txn_cx, token, transactional_id, command));
    }

    /// Each ID becomes a producer in its partitions too, at the latest by a marker, which they cannot refuse.
    fn lacks_memory(&self, cx: &Cx<'_, '_>, (partition, id): (Partition, &str), command: &Command) -> bool {
        let memory = &cx.state.memory;
        let Some(shard) = self.runtime.shard(partition) else { return false };
        match command {
            Command::Init { .. } if !shard.contains(id) => {
                memory.note_created(StateKind::TransactionalIds);
                memory.refuses(StateKind::TransactionalIds) || memory.refuses(StateKind::Producers)
            }
            Command::Add(request) => {
                !request.verify_only && memory.refuses_growth(StateKind::Producers) && shard.is_unused(id)
            }
            _ => false,
        }
    }

    /// Adds or verifies partitions, all or none. `operation` gets one code for each.
    pub(crate) fn add_partitions(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        transactional_id: &str,
        request: AddPartitions,
        operation: Callback<Vec<ErrorCode>>,
    ) {
        let image = cx.image;
        let exists = |(topic, index): &kq_txn::TopicPartition| {
            image.topic(topic).is_some_and(|topic| image.partition(topic.id, *index).is_some())
        };
        if !request.partitions.iter().all(exists) {
            let code = |partition| match exists(partition) {
                true => ErrorCode::OperationNotAttempted,
                false => ErrorCode::UnknownTopicOrPartition,
            };
            return cx.complete(operation, request.partitions.iter().map(code).collect());
        }
        let count = request.partitions.len();
        let operation = map(operation, move |reply| match reply {
            kq_txn::Reply::Added(codes) => codes,
            kq_txn::Reply::Refused(code) => vec![code; count],
            _ => vec![ErrorCode::UnknownServerError; count],
        });
        self.submit(cx, replicas, transactional_id, Command::Add(request), operation);
    }

    /// Lists the transactional ids of all shards that match `filter`, without their partitions.
    pub(crate) fn list(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        filter: impl Fn(&Description) -> bool,
        operation: Callback<Result<Vec<Description>, ErrorCode>>,
    ) {
        let partitions: Vec<Partition> = self.runtime.shards().map(|(partition, _)| partition).collect();
        if let Err(code) = partitions.iter().try_for_each(|partition| self.check(cx, replicas.table(), *partition)) {
            let code = if code == ErrorCode::NotCoordinator { ErrorCode::CoordinatorLoadInProgress } else { code };
            return cx.complete(operation, Err(code));
        }
        if partitions.is_empty() {
            return cx.complete(operation, Ok(Vec::new()));
        }
        let gather = map(operation, |results: Vec<TxnResult>| {
            results.into_iter().try_fold(Vec::new(), |mut all, result| match result {
                Ok(TxnReply::Listed(listed)) => {
                    all.extend(listed);
                    Ok(all)
                }
                _ => Err(ErrorCode::CoordinatorNotAvailable),
            })
        });
        for (part, partition) in fan_out(partitions.len(), gather).zip(partitions) {
            let token = cx.purgatory.put(Waiting::Txn(part), Some(cx.now.saturating_add(COMMIT_TIMEOUT_MS)));
            self.runtime.write(cx, replicas, partition, |shard, _| Write {
                records: Vec::new(),
                replies: vec![(token, TxnReply::Listed(shard.list().filter(&filter).collect()))],
            });
        }
    }

    fn check(&self, cx: &Cx<'_, '_>, replicas: &Replicas, partition: Partition) -> Result<(), ErrorCode> {
        self.runtime.check(cx, replicas, partition)?;
        if !self.terms.contains_key(&partition) {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        if cx.purgatory.len() >= PARKED_REQUESTS_MAX { Err(ErrorCode::CoordinatorNotAvailable) } else { Ok(()) }
    }

    pub(crate) fn on_leader_ready(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, log: LogId) {
        self.runtime.load(cx, replicas, log);
    }

    pub(crate) fn on_committed(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, log: LogId) {
        self.runtime.on_committed(cx, replicas, log);
    }

    pub(crate) fn on_read(&mut self, cx: &mut Cx<'_, '_>, replicas: &Replicas, read: ShardRead, result: QueryResult) {
        self.runtime.on_read(cx, replicas, read, result);
    }

    pub(crate) fn on_leader_lost(&mut self, cx: &mut Cx<'_, '_>, log: LogId) {
        if let Some(partition) = self.runtime.unload(cx, log) {
            self.terms.remove(&partition);
        }
    }

    /// Fails the requests that wait inside the shards, at shutdown.
    pub(crate) fn drain(&mut self, cx: &mut Cx<'_, '_>) {
        self.runtime.drain(cx);
        for (.., operation) in self.held.drain(..) {
            cx.complete(operation, kq_txn::Reply::Refused(ErrorCode::NotCoordinator));
        }
    }

    /// A Prepare record is committed, so its markers may be written.
    pub(crate) fn on_decided(&mut self, cx: &Cx<'_, '_>, replicas: &Replicas, markers: Markers) {
        let Some(partition) = TxnCoordinator::partition_of(cx.image, &markers.transactional_id) else { return };
        let log = cx.image.topic(STATE_TOPIC).and_then(|topic| replicas.find(topic.id, partition));
        if let (Some(&term), Some(Ok(leader))) =
            (self.terms.get(&partition), log.map(|log| replicas.leader_at(log, -1)))
        {
            self.markers.add(cx.now, MarkerDelivery::new(partition, term, leader.epoch, markers));
        }
    }

    /// Handles the result of writing markers: one code for each partition of the delivery.
    pub(crate) fn on_markers_written(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        delivery: MarkerDelivery,
        codes: &[ErrorCode],
    ) {
        if self.terms.get(&delivery.partition) != Some(&delivery.term) {
            return;
        }
        let partition = delivery.partition;
        if let Some(written) = self.markers.on_result(cx, delivery, codes) {
            self.write(cx, replicas, partition, |shard, txn_cx| shard.markers_written(txn_cx, &written));
        }
    }

    pub(crate) fn on_producer_ids(&mut self, cx: &Cx<'_, '_>, reply: Option<kq_meta::Reply>) {
        self.allocate_at = match reply {
            Some(kq_meta::Reply::ProducerIds(first)) => {
                self.producer_ids = first..first + PRODUCER_ID_BLOCK;
                None
            }
            _ => Some(cx.now.saturating_add(ALLOCATION_BACKOFF_MS)),
        };
    }

    /// Activates loaded shards, runs due timers and sends due markers.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, peers: &mut TxnPeers) {
        self.runtime.retry_loads(cx, replicas.table());
        if cx.now >= self.held_until {
            for (id, command, operation) in std::mem::take(&mut self.held) {
                self.submit(cx, replicas, &id, command, operation);
            }
        }
        // Until the broker is ready its image may lack topics, whose markers would then be skipped.
        if cx.status.is_ready() {
            self.runtime.take_loaded().into_iter().for_each(|partition| self.activate(cx, replicas, partition));
        }
        for partition in self.runtime.take_due(cx.now).map(|(due, _)| due).unwrap_or_default() {
            self.write(cx, replicas, partition, kq_txn::Shard::wake);
        }
        self.expire_ids(cx, replicas);
        self.allocate_producer_ids(cx);
        let terms = &self.terms;
        self.markers.send_due(cx, peers, |delivery| terms.get(&delivery.partition) == Some(&delivery.term));
    }

    /// Starts the timers of a loaded shard, and resends the markers of its decided transactions.
    fn activate(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager, partition: Partition) {
        if !self.runtime.is_loaded(partition) || self.terms.contains_key(&partition) {
            return;
        }
        self.last_term += 1;
        self.terms.insert(partition, self.last_term);
        let interval = cx.settings.transactions.expiration_check_interval_ms.max(1);
        self.expire_at.get_or_insert((cx.now.saturating_add(interval), 0));
        self.write(cx, replicas, partition, |shard, txn_cx| {
            let outcome = shard.loaded(txn_cx);
            if Flaw::MarkersNotResent.is_planted() { Outcome { markers: Vec::new(), ..outcome } } else { outcome }
        });
    }

    /// Checks one partition per tick, so that a large scan does not stall the event loop.
    fn expire_ids(&mut self, cx: &mut Cx<'_, '_>, replicas: &mut ReplicaManager) {
        let Some((at, partition)) = self.expire_at.filter(|(at, _)| *at <= cx.now) else { return };
        if self.terms.contains_key(&partition) {
            // A clock that was ahead at startup is corrected slowly, and must not expire ids early.
            let earlier = cx.state.clocks().0;
            self.write(cx, replicas, partition, |shard, txn_cx| {
                txn_cx.now = earlier;
                shard.expire(txn_cx)
            });
        }
        let next = self.terms.range(partition + 1..).next().map(|(next, _)| (at, *next));
        let interval = cx.settings.transactions.expiration_check_interval_ms.max(1);
        self.expire_at = Some(next.unwrap_or((cx.now.saturating_add(interval), 0)));
    }

    /// Keeps producer ids in stock, because a transaction may need one to end when its epochs run out.
    fn allocate_producer_ids(&mut self, cx: &mut Cx<'_, '_>) {
        if self.allocate_at.is_some_and(|at| at > cx.now) {
            return;
        }
        let is_low = self.producer_ids.end - self.producer_ids.start < SPARE_PRODUCER_IDS_MIN;
        self.allocate_at = (is_low && !self.terms.is_empty() && !cx.status.is_shut_down).then(|| {
            let command = kq_meta::Command::AllocateProducerIds { broker: cx.node, epoch: cx.status.broker_epoch };
            cx.send_to_controller(command, ControllerCall::ProducerIds);
            Millis::MAX
        });
    }

    fn write(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &mut ReplicaManager,
        partition: Partition,
        decide: impl FnOnce(&mut kq_txn::Shard, &mut kq_txn::Cx<'_>) -> Outcome,
    ) {
        let state = cx.state;
        let producer_ids = &mut self.producer_ids;
        self.runtime.write(cx, replicas, partition, |shard, record_bytes_max| {
            let mut txn_cx = kq_txn::Cx {
                now: state.now,
                written_at: state.clocks().1,
                settings: &state.settings.transactions,
                level: feature::TRANSACTION.level(&state.image),
                record_bytes_max,
                producer_ids,
            };
            let Outcome { records, replies, markers } = decide(shard, &mut txn_cx);
            let markers = markers.into_iter().map(|markers| (NO_TOKEN, TxnReply::Markers(markers)));
            let replies = replies.into_iter().map(|(token, reply)| (token, TxnReply::Shard(reply)));
            Write {
                records: records.iter().map(|record| shard.encode(record)).collect(),
                replies: replies.chain(markers).collect(),
            }
        });
    }
}
