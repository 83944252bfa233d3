//! The state transitions of one transactional id. A refused operation changes nothing.

use super::record::{self, Metadata, NO_PRODUCER_ID, State};
use super::{AddPartitions, Cx, Protocol, TopicPartition};
use kq_base::types::{ErrorCode, Millis, ProducerId};
use std::collections::{BTreeMap, BTreeSet};

/// Maximum number of partitions in one transaction.
pub(crate) const TRANSACTION_PARTITIONS_MAX: usize = 100_000;
/// The highest epoch that a client gets. The one above it is kept for the markers that fence that client.
pub(super) const EPOCH_MAX: i16 = i16::MAX - 1;
/// The `transaction.version` from which every transaction ends with an epoch bump.
const EPOCH_BUMP_VERSION: i16 = 2;

/// A producer id and epoch.
pub(crate) type Producer = (ProducerId, i16);

/// Whether an operation changed the entry, which then needs a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Changed {
    Yes,
    No,
}

#[derive(Debug)]
pub(super) struct Entry {
    /// In a Prepare state, it lists only the partitions that still lack a marker.
    pub metadata: Metadata,
    /// When the ongoing transaction is aborted.
    pub deadline: Option<Millis>,
    /// The producer that the last InitProducerId named. It counts only in the Empty state.
    pub initialized_from: Option<Producer>,
}

impl Entry {
    pub(crate) fn loaded(metadata: Metadata) -> Entry {
        Entry { metadata, deadline: None, initialized_from: None }
    }

    /// Handles InitProducerId for an unknown id. `current` is accepted whatever it is, because the id may have expired.
    pub(crate) fn new(cx: &mut Cx<'_>, timeout_ms: i32, current: Option<Producer>) -> Result<Entry, ErrorCode> {
        let metadata = Metadata {
            producer_id: take_producer_id(cx)?,
            epoch: 0,
            previous_producer_id: NO_PRODUCER_ID,
            next_producer_id: NO_PRODUCER_ID,
            timeout_ms,
            state: State::Empty,
            partitions: BTreeMap::new(),
            update_time: cx.written_at,
            start_time: -1,
            client_version: 0,
        };
        Ok(Entry { metadata, deadline: None, initialized_from: current })
    }

    /// The id and epoch that the client uses. In a Prepare state, those of its next transaction.
    pub(crate) fn producer(&self) -> Producer {
        match self.metadata.next_producer_id {
            next if next != NO_PRODUCER_ID && self.metadata.state.is_prepare() => (next, 0),
            _ => (self.metadata.producer_id, self.metadata.epoch),
        }
    }

    /// The protocol with which the transaction was last extended or ended.
    pub(crate) fn protocol(&self) -> Protocol {
        if self.metadata.client_version >= EPOCH_BUMP_VERSION { Protocol::V2 } else { Protocol::V1 }
    }

    /// Handles InitProducerId. An ongoing transaction is aborted instead, and the client must then ask again.
    pub(crate) fn init(
        &mut self,
        cx: &mut Cx<'_>,
        timeout_ms: i32,
        current: Option<Producer>,
    ) -> Result<(), ErrorCode> {
        if self.metadata.state.is_prepare() {
            return Err(ErrorCode::ConcurrentTransactions);
        }
        let last = if self.metadata.state == State::Empty { self.initialized_from } else { self.bumped_from() };
        let is_retry = current.is_some() && current == last;
        // Kafka checks the epoch only after the abort, which lets a fenced producer abort its successor's transaction.
        if !is_retry && current.is_some_and(|producer| self.check(producer).is_err()) {
            return Err(ErrorCode::ProducerFenced);
        }
        if self.metadata.state == State::Ongoing {
            return self.fence(cx);
        }
        let metadata = &mut self.metadata;
        let epoch = if is_retry { metadata.epoch } else { metadata.epoch.saturating_add(1) };
        (metadata.producer_id, metadata.epoch) =
            if epoch > EPOCH_MAX { (take_producer_id(cx)?, 0) } else { (metadata.producer_id, epoch) };
        metadata.timeout_ms = timeout_ms;
        metadata.state = State::Empty;
        metadata.start_time = -1;
        self.initialized_from = current;
        Ok(())
    }

    /// Returns a code for each partition: whether it is in the ongoing transaction.
    pub(crate) fn verify(&self, request: &AddPartitions) -> Result<Vec<ErrorCode>, ErrorCode> {
        self.check_writable(request)?;
        let code = |partition: &TopicPartition| match self.contains(partition) {
            true => ErrorCode::None,
            false => ErrorCode::TransactionAbortable,
        };
        Ok(request.partitions.iter().map(code).collect())
    }

    /// Adds all partitions or none, and begins a transaction if none is ongoing.
    pub(crate) fn add(
        &mut self,
        cx: &Cx<'_>,
        transactional_id: &str,
        request: &AddPartitions,
    ) -> Result<Changed, ErrorCode> {
        self.check_writable(request)?;
        let added: BTreeSet<&TopicPartition> =
            request.partitions.iter().filter(|partition| !self.contains(partition)).collect();
        let metadata = &mut self.metadata;
        if added.is_empty() && metadata.state == State::Ongoing {
            return Ok(Changed::No);
        }
        let count = metadata.partitions.values().map(BTreeSet::len).sum::<usize>() + added.len();
        let topics: BTreeSet<&String> = metadata.partitions.keys().chain(added.iter().map(|added| &added.0)).collect();
        // The bound covers the Prepare record too, so a transaction that was accepted can always end.
        let bytes = record::size_bound(transactional_id, topics.into_iter(), count);
        if count > TRANSACTION_PARTITIONS_MAX || bytes > cx.record_bytes_max {
            return Err(ErrorCode::PolicyViolation);
        }
        for (topic, index) in added {
            metadata.partitions.entry(topic.clone()).or_default().insert(*index);
        }
        if metadata.state != State::Ongoing {
            metadata.state = State::Ongoing;
            metadata.start_time = cx.written_at;
        }
        metadata.client_version = client_version(request.protocol);
        Ok(Changed::Yes)
    }

    /// Handles EndTxn.
    pub(crate) fn end(
        &mut self,
        cx: &mut Cx<'_>,
        producer: Producer,
        commit: bool,
        protocol: Protocol,
    ) -> Result<Changed, ErrorCode> {
        let state = self.metadata.state;
        if protocol == Protocol::V2 && self.bumped_from() == Some(producer) {
            return match repeat_end(state, commit) {
                // The coordinator aborted the transaction before the commit arrived (KAFKA-20785).
                Err(ErrorCode::InvalidTxnState) if commit => Err(ErrorCode::ProducerFenced),
                result => result,
            };
        }
        self.check(producer)?;
        match protocol {
            _ if state == State::Ongoing => {}
            // The epoch does not tell transactions apart, so a deposed coordinator would take a later transaction's
            // commit for a retry. It cannot commit a record, so writing the state again keeps it from answering.
            Protocol::V1 => return repeat_end(state, commit).map(|_| Changed::Yes),
            // The request has the new epoch, so it is about the next transaction.
            Protocol::V2 if state.is_prepare() => return Err(ErrorCode::ConcurrentTransactions),
            Protocol::V2 if commit => return Err(ErrorCode::InvalidTxnState),
            // The client cannot know whether a partition was added, so it may abort with nothing open.
            Protocol::V2 => {}
        }
        self.prepare(cx, commit, protocol).map(|()| Changed::Yes)
    }

    /// Aborts the ongoing transaction under a higher epoch, without a request from its producer.
    pub(crate) fn fence(&mut self, cx: &mut Cx<'_>) -> Result<(), ErrorCode> {
        if cx.level >= EPOCH_BUMP_VERSION && self.metadata.epoch <= EPOCH_MAX {
            return self.prepare(cx, false, Protocol::V2);
        }
        self.metadata.epoch = self.metadata.epoch.saturating_add(1);
        self.prepare(cx, false, Protocol::V1)
    }

    /// Notes that these partitions have their marker, and completes the transaction once all have.
    pub(crate) fn on_markers_written(&mut self, partitions: &[TopicPartition]) -> Changed {
        let producer = self.producer();
        let metadata = &mut self.metadata;
        for (topic, index) in partitions {
            if let Some(indexes) = metadata.partitions.get_mut(topic) {
                indexes.remove(index);
            }
        }
        metadata.partitions.retain(|_, indexes| !indexes.is_empty());
        if !metadata.partitions.is_empty() {
            return Changed::No;
        }
        // An emptied map keeps its first node, which is larger than the rest of an idle entry.
        metadata.partitions = BTreeMap::new();
        metadata.state =
            if metadata.state == State::PrepareCommit { State::CompleteCommit } else { State::CompleteAbort };
        metadata.previous_producer_id = metadata.producer_id;
        metadata.next_producer_id = NO_PRODUCER_ID;
        (metadata.producer_id, metadata.epoch) = producer;
        Changed::Yes
    }

    fn prepare(&mut self, cx: &mut Cx<'_>, commit: bool, protocol: Protocol) -> Result<(), ErrorCode> {
        let metadata = &mut self.metadata;
        if protocol == Protocol::V2 {
            if metadata.epoch == EPOCH_MAX {
                metadata.next_producer_id = take_producer_id(cx)?;
            }
            metadata.epoch += 1;
        }
        if metadata.state != State::Ongoing {
            metadata.start_time = cx.written_at;
        }
        metadata.state = if commit { State::PrepareCommit } else { State::PrepareAbort };
        metadata.client_version = client_version(protocol);
        Ok(())
    }

    /// The producer of the last transaction, if that ended with an epoch bump and nothing has happened since. A client
    /// that missed the bump still uses it. It follows from the record, so a retry is recognized after a failover too.
    fn bumped_from(&self) -> Option<Producer> {
        let Metadata { producer_id, epoch, previous_producer_id, state, .. } = self.metadata;
        let has_ended = state.is_prepare() || state.is_complete();
        if !has_ended || self.protocol() == Protocol::V1 {
            return None;
        }
        Some(if epoch > 0 { (producer_id, epoch - 1) } else { (previous_producer_id, EPOCH_MAX) })
    }

    /// Checks that a request comes from the current producer.
    fn check(&self, (id, epoch): Producer) -> Result<(), ErrorCode> {
        let current = self.producer();
        if id != current.0 && id != self.metadata.producer_id {
            return Err(ErrorCode::InvalidProducerIdMapping);
        }
        if (id, epoch) == current && epoch <= EPOCH_MAX { Ok(()) } else { Err(ErrorCode::ProducerFenced) }
    }

    fn check_writable(&self, request: &AddPartitions) -> Result<(), ErrorCode> {
        self.check((request.producer_id, request.epoch))?;
        if self.metadata.state.is_prepare() { Err(ErrorCode::ConcurrentTransactions) } else { Ok(()) }
    }

    fn contains(&self, (topic, index): &TopicPartition) -> bool {
        self.metadata.partitions.get(topic).is_some_and(|indexes| indexes.contains(index))
    }
}

/// Answers an EndTxn for a transaction that is not ongoing.
fn repeat_end(state: State, commit: bool) -> Result<Changed, ErrorCode> {
    match (state, commit) {
        (State::PrepareCommit, true) | (State::PrepareAbort, false) => Err(ErrorCode::ConcurrentTransactions),
        (State::CompleteCommit, true) | (State::CompleteAbort, false) => Ok(Changed::No),
        _ => Err(ErrorCode::InvalidTxnState),
    }
}

/// Kafka stores 0 for the first protocol at every level of `transaction.version`.
fn client_version(protocol: Protocol) -> i16 {
    match protocol {
        Protocol::V1 => 0,
        Protocol::V2 => EPOCH_BUMP_VERSION,
    }
}

fn take_producer_id(cx: &mut Cx<'_>) -> Result<ProducerId, ErrorCode> {
    cx.producer_ids.next().ok_or(ErrorCode::CoordinatorLoadInProgress)
}
