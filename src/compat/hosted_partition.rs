//! The released [`HostedPartition`]. The broker itself uses `HostedReplica`.

use crate::broker::{Damage, DelayedProducers, IN_FLIGHT_WINDOW_MS, OffsetQueue, State, Token, record_rejected_batch};
use crate::config::TopicSettings;
use crate::error::ErrorCode;
use crate::event::LogName;
use crate::record::BatchHeader;
use crate::record::producer::Producers;
use crate::replica::{Durability, IsrChange, Leader};
use crate::types::{Epoch, Millis, Offset, ProducerId};
use std::collections::{BTreeSet, VecDeque};
use std::sync::Arc;

/// A local replica of a partition.
#[derive(Debug)]
pub struct HostedPartition {
    pub name: LogName,
    /// Storage completions with a different generation are stale.
    pub generation: u32,
    /// Index of the log directory, once known.
    pub dir: Option<usize>,
    /// The effective topic settings.
    pub settings: Arc<TopicSettings>,
    /// The settings changed while the log was not open.
    pub reconfigured: bool,
    pub state: State,
    /// Produce requests with acks=1, waiting for the append to the page cache.
    pub until_appended: OffsetQueue,
    /// Produce requests with acks=all, waiting for the high watermark.
    pub until_committed: OffsetQueue,
    /// DeleteRecords requests, waiting for the log start offset.
    pub until_trimmed: OffsetQueue,
    /// Idempotent producers that lost a batch to a failed append or because this node was not the leader yet. Kept
    /// until it leads.
    pub rejected_producers: Producers,
    delayed_producers: DelayedProducers,
    /// Requests waiting for the log to open.
    pub until_open: Vec<(Token, usize)>,
    /// Consumer fetches waiting for new data.
    pub fetches: BTreeSet<Token>,
    /// The high watermark before the log was reopened; -1 before the first open.
    pub high_watermark: Offset,
    /// If there are other replicas, this node leads only in leader epochs above this one. A previous incarnation may
    /// have led in the others.
    pub lead_after: Epoch,
    /// This node does not lead while it lacks records that other replicas have.
    pub damage: Damage,
    /// The log must not be recreated if it is missing, because it was the only replica, or may have moved.
    pub must_exist: bool,
    /// Before a crash, the log may have moved to a directory that is now missing, without the controller knowing.
    pub may_have_moved: bool,
    /// After a crash the log ended below its last known high watermark. This did not count as damage, because
    /// the settings known at the time did not require acknowledged records to be on disk.
    pub may_have_lost_tail: bool,
    /// The pending ISR proposal, kept while the log is reopened.
    pub proposed: Option<IsrChange>,
    /// After a failed append, a follower does not fetch before this time, since a full disk is unlikely to clear at
    /// once.
    pub backoff_until: Millis,
    /// Fetched batches to append after a full truncation, and the leader epoch they arrived in.
    pub stash: Option<(Epoch, Vec<u8>)>,
    /// Producer state is complete for ids from this one up: such a producer has written nothing if it is unknown here.
    /// Ids are allocated in order, and no higher one had been allocated when the log was opened.
    pub producers_complete_from: ProducerId,
}

impl HostedPartition {
    /// A partition whose log is yet to be opened.
    pub fn new(name: LogName, generation: u32, settings: Arc<TopicSettings>, lead_after: Epoch) -> Self {
        HostedPartition {
            name,
            generation,
            dir: None,
            settings,
            reconfigured: false,
            state: State::Opening,
            until_appended: VecDeque::new(),
            until_committed: VecDeque::new(),
            until_trimmed: VecDeque::new(),
            rejected_producers: Producers::new(),
            delayed_producers: DelayedProducers::default(),
            until_open: Vec::new(),
            fetches: BTreeSet::new(),
            high_watermark: -1,
            lead_after,
            damage: Damage::None,
            must_exist: false,
            may_have_moved: false,
            may_have_lost_tail: false,
            proposed: None,
            backoff_until: Millis::MIN,
            stash: None,
            producers_complete_from: ProducerId::MAX,
        }
    }

    /// The error for a batch that may have overtaken its producer's first batch, which is probably still in flight to
    /// the previous leader. The producer then retries in order.
    pub fn check_first_batch_order(&mut self, now: Millis, batch: &BatchHeader) -> Option<ErrorCode> {
        self.delayed_producers.check(now, batch, self.state.leader().ok()?, self.producers_complete_from, || false)
    }

    /// Expires producers that have been idle for `expire_ms`.
    pub fn expire_producers(&mut self, now: Millis, expire_ms: i64) {
        self.state.expire_producers(now, expire_ms, &mut self.producers_complete_from);
    }

    /// The leader state.
    ///
    /// # Errors
    /// LEADER_NOT_AVAILABLE while the log is being opened, NOT_LEADER_OR_FOLLOWER for a follower, KAFKA_STORAGE_ERROR
    /// if it is offline.
    pub fn leader(&self) -> Result<&Leader, ErrorCode> {
        self.state.leader()
    }

    /// The leader state, mutably.
    ///
    /// # Errors
    /// As [`HostedPartition::leader`].
    pub fn leader_mut(&mut self) -> Result<&mut Leader, ErrorCode> {
        self.state.leader_mut()
    }

    /// The last known high watermark.
    pub fn known_high_watermark(&self) -> Offset {
        self.state.high_watermark().unwrap_or(self.high_watermark)
    }

    /// When the next time-based flush is due.
    pub fn flush_deadline(&self) -> Option<Millis> {
        self.state.flush_deadline()
    }

    /// The log's start and end offsets and its producer state at the end; `None` while an append is in progress.
    pub fn quiescent_state(&self) -> Option<(Offset, Offset, &Producers)> {
        self.state.quiescent()
    }

    /// Records a producer's first batch that is rejected because this node is not the leader yet, so that later
    /// in-flight batches are not accepted ahead of it after the election.
    pub fn record_pre_leadership_batch(&mut self, now: Millis, batch: &[u8]) {
        record_rejected_batch(&mut self.rejected_producers, &self.state, now, batch);
    }

    /// Expires rejected batches whose successors can no longer be in flight.
    pub fn expire_rejected_producers(&mut self, now: Millis) {
        self.rejected_producers.expire(now, IN_FLIGHT_WINDOW_MS);
    }

    /// The durability that the topic's flush settings guarantee.
    pub fn durability(&self) -> Durability {
        Durability::of(self.settings.flush_messages, self.settings.flush_ms)
    }
}
