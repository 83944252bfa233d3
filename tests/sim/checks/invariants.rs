//! Cluster-wide invariants that clients cannot observe: one leader per epoch, one batch per epoch and offset on all
//! replicas, and identical replicas after the faults heal.

use crate::checks::oracle::PartitionId;
use crate::workloads::observer::{MetadataView, PartitionView, metadata_view};
use crate::world::storage::{Content, Written};
use kq::api::metadata::MetadataResponse;
use kq_base::record::{BatchHeader, Marker, batches, decode};
use kq_base::types::{Epoch, Millis, NodeId, Offset, TopicId};
use kq_group::OFFSETS_TOPIC;
use kq_meta::METADATA_TOPIC;
use kq_txn::STATE_TOPIC;
use std::collections::BTreeMap;

/// Length of the batch prefix that the leader sets: base offset, length and epoch.
const STAMPED_BYTES: usize = 16;

#[derive(Default)]
pub struct InvariantChecker {
    /// The brokers with replicas, if every partition had three in sync in the last observation.
    replicated_on: Option<Vec<NodeId>>,
    /// Compacted topics, which each node cleans independently.
    pub compacted: Vec<String>,
    leaders: BTreeMap<(PartitionId, Epoch), NodeId>,
    /// The hash of each batch, and a node that has written it.
    written: BTreeMap<(PartitionId, Offset, Epoch), (u64, usize)>,
    epochs: BTreeMap<PartitionId, Epoch>,
    /// The last epoch that each node has written, per partition.
    led: BTreeMap<PartitionId, BTreeMap<usize, Epoch>>,
    /// The node that last deleted records as leader, if no later leader is known.
    deleters: BTreeMap<PartitionId, usize>,

    /// Id of the offsets topic.
    offsets: Option<TopicId>,
    last: Option<Observation>,
    /// The partitions in the last observation.
    partitions: Vec<PartitionView>,
    /// Description of a leaderless or under-replicated partition in the last observation.
    broken: String,
}

/// Whether a batch is the first of its leader epoch.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum First {
    InEpoch,
    No,
}

/// Summary of the observer's last Metadata response.
#[derive(Clone, Copy)]
pub struct Observation {
    /// Time of the request.
    pub asked_at: Millis,
    pub brokers: usize,
    /// Whether all replicas of all partitions are in sync.
    pub in_sync: bool,
    pub smallest_isr: usize,
}

impl InvariantChecker {
    /// Checks the leaders in a client's Metadata response.
    pub fn check_metadata(&mut self, response: &MetadataResponse<'_>) -> Result<(), String> {
        metadata_view(response, 0).partitions.iter().try_for_each(|state| self.check_leader(state))
    }

    /// Records and checks the observer's Metadata response.
    pub fn record_observation(&mut self, view: MetadataView) -> Result<(), String> {
        let is_replicated = view.partitions.iter().all(|partition| partition.isr.len() == 3);
        let replicas = view.partitions.iter().flat_map(|partition| partition.replicas.iter().copied());
        self.replicated_on = is_replicated.then(|| replicas.collect());
        let broken = view.partitions.iter().find(|state| !state.is_fully_replicated());
        self.broken = broken.map_or_else(String::new, |state| {
            let PartitionView { topic, partition, leader, epoch, replicas, isr, .. } = state;
            format!("{topic}-{partition} of {replicas:?}, led by {leader} in epoch {epoch}, has only {isr:?} in sync")
        });
        // A partitioned node that missed a leader change reports stale metadata.
        let is_old = |state: &PartitionView| {
            let partition_id = (state.id, state.partition);
            self.leaders.range((partition_id, state.epoch + 1)..=(partition_id, Epoch::MAX)).next().is_some()
        };
        let in_sync = broken.is_none() && !view.partitions.iter().any(is_old);
        let smallest_isr = view.partitions.iter().map(|partition| partition.isr.len()).min().unwrap_or(0);
        self.last = Some(Observation { asked_at: view.asked_at, brokers: view.brokers, in_sync, smallest_isr });
        view.partitions.iter().try_for_each(|state| self.check_leader(state))?;
        self.partitions = view.partitions;
        Ok(())
    }

    /// A partition's state in the last observation.
    pub fn observed(&self, partition_id: PartitionId) -> Option<&PartitionView> {
        self.partitions.iter().find(|state| (state.id, state.partition) == partition_id)
    }

    pub fn last(&self) -> Option<Observation> {
        self.last
    }

    pub fn is_replicated_without(&self, broker: NodeId) -> bool {
        self.replicated_on.as_ref().is_some_and(|brokers| !brokers.contains(&broker))
    }

    /// The number of a broker's replicas in the last observation.
    pub fn replicas_on(&self, broker: NodeId) -> usize {
        self.partitions.iter().filter(|state| state.replicas.contains(&broker)).count()
    }

    /// The host that leads each partition of the chosen topics, in the last observation.
    pub fn leaders(&self, is_chosen: impl Fn(&str) -> bool) -> Vec<usize> {
        let chosen = self.partitions.iter().filter(|state| is_chosen(&state.topic));
        chosen.filter_map(|state| usize::try_from(state.leader - 1).ok()).collect()
    }

    /// Describes a leaderless or under-replicated partition in the last observation.
    pub fn broken(&self) -> &str {
        &self.broken
    }

    fn check_leader(&mut self, state: &PartitionView) -> Result<(), String> {
        if state.leader < 0 {
            return Ok(());
        }
        let key = ((state.id, state.partition), state.epoch);
        if !self.leaders.contains_key(&key) {
            self.deleters.remove(&key.0);
        }
        match self.leaders.insert(key, state.leader).filter(|before| *before != state.leader) {
            Some(before) => Err(format!(
                "{}-{} has two leaders in epoch {}: {before} and {}",
                state.topic, state.partition, state.epoch, state.leader
            )),
            None => Ok(()),
        }
    }

    /// Whether each node compacts the topic independently.
    pub fn is_compacted(&self, topic: &str) -> bool {
        [METADATA_TOPIC, OFFSETS_TOPIC, STATE_TOPIC].contains(&topic) || self.compacted.iter().any(|name| name == topic)
    }

    /// Whether the partition has moved to an epoch that this node does not know. Until the node learns of it, it
    /// answers from stale state, as Apache Kafka does for requests without a leader epoch.
    pub fn is_stale_leader(&self, host: usize, partition_id: PartitionId) -> bool {
        self.leader(partition_id).is_some_and(|leader| usize::try_from(leader) != Ok(host + 1))
            || self.led.get(&partition_id).is_some_and(|epochs| epochs.get(&host) < epochs.values().max())
            || self.deleters.get(&partition_id).is_some_and(|deleter| *deleter != host)
    }

    /// Records that all replicas are identical. A write in a later epoch than the leader's last one was truncated then,
    /// and no longer shows that the leader is stale.
    pub fn converged(&mut self) {
        self.led.clear();
    }

    /// Allows other batches at the offsets and epochs that were written so far.
    pub fn forget_batches(&mut self) {
        self.written.clear();
    }

    /// Records that a node deleted records. That proves it is the leader, even if no metadata or write shows it yet.
    pub fn deleted(&mut self, host: usize, partition_id: PartitionId) {
        self.deleters.insert(partition_id, host);
    }

    /// The latest leader reported to clients.
    pub fn leader(&self, partition_id: PartitionId) -> Option<NodeId> {
        self.leaders
            .range((partition_id, Epoch::MIN)..=(partition_id, Epoch::MAX))
            .next_back()
            .map(|(_, leader)| *leader)
    }

    /// Returns the id of a partition of the offsets topic.
    pub fn of_offsets(&self, partition: i32) -> Option<PartitionId> {
        self.offsets.map(|topic| (topic, partition))
    }

    /// Whether the batch was written at its offset in only one leader epoch.
    pub fn was_written_once(&self, id: PartitionId, header: &BatchHeader) -> bool {
        let Some((print, _)) = self.written.get(&(id, header.base_offset, header.leader_epoch)) else { return false };
        let all = self.written.range((id, header.base_offset, Epoch::MIN)..=(id, header.base_offset, Epoch::MAX));
        all.filter(|(_, (other, _))| other == print).count() == 1
    }

    /// Checks a batch that a node appended.
    pub fn check_append(&mut self, host: usize, batch: &Written) -> Result<First, String> {
        let partition_id = (batch.name.topic_id, batch.name.partition);
        if batch.name.topic == OFFSETS_TOPIC {
            self.offsets = Some(batch.name.topic_id);
        }
        let last = self.led.entry(partition_id).or_default().entry(host).or_default();
        // A different writer may be a resumed stale leader that makes its first write in an old epoch.
        if batch.epoch > *last && self.deleters.get(&partition_id) == Some(&host) {
            self.deleters.remove(&partition_id);
        }
        *last = batch.epoch.max(*last);
        // An empty batch stands in for records that retention removed before they were replicated.
        let is_empty = BatchHeader::peek(&batch.bytes).is_ok_and(|header| header.count == 0);
        if is_empty || self.is_compacted(&batch.name.topic) {
            return Ok(First::No);
        }
        let body = batch.bytes.get(STAMPED_BYTES..).unwrap_or_default();
        let print = body.iter().fold(17u64, |print, byte| (print ^ u64::from(*byte)).wrapping_mul(0x100_0000_01b3));
        let key = (partition_id, batch.base_offset, batch.epoch);
        match self.written.insert(key, (print, host)).filter(|before| before.0 != print) {
            Some((_, before)) => Err(format!(
                "{} has two batches at {} in epoch {}: n{} wrote one, n{} another",
                batch.name.dir_name(),
                batch.base_offset,
                batch.epoch,
                before + 1,
                host + 1
            )),
            None => {
                let newer = self.epochs.insert(partition_id, batch.epoch).is_none_or(|before| before < batch.epoch);
                Ok(if newer { First::InEpoch } else { First::No })
            }
        }
    }
}

/// Compares two replicas from the later of their start offsets. The error describes the difference.
pub fn compare(one: (usize, &Content), other: (usize, &Content)) -> Result<(), String> {
    let (host, a) = one;
    let (host_b, b) = other;
    let name = a.name.dir_name();
    let nodes = format!("n{} and n{}", host + 1, host_b + 1);
    if a.end != b.end {
        return Err(format!("{name} ends at {} and {} on {nodes}", a.end, b.end));
    }
    let start = a.start.max(b.start);
    let mut there = from(b, start);
    for (header, batch) in from(a, start) {
        let offset = header.base_offset;
        match there.next() {
            Some((_, same)) if same == batch => {}
            Some((found, _)) => {
                return Err(format!("{name} differs on {nodes}: at {offset} and {}", found.base_offset));
            }
            None => return Err(format!("{name} differs on {nodes}: only one has a batch at {offset}")),
        }
    }
    match there.next() {
        Some((found, _)) => Err(format!("{name} differs on {nodes}: only one has a batch at {}", found.base_offset)),
        None => Ok(()),
    }
}

/// Compares two compacted replicas, which must have the same end offset and the same last committed value for each key.
pub fn compare_keys((host, a): (usize, &Content), (host_b, b): (usize, &Content)) -> Result<(), String> {
    let latest = |content: &Content| {
        let mut values = BTreeMap::new();
        let all = outcomes(content, a.start.max(b.start));
        for (_, batch, _) in all.into_iter().filter(|(.., committed)| *committed == Some(true)) {
            for record in &decode(batch, usize::MAX).expect("whole batches") {
                let record = record.expect("whole records");
                values
                    .insert(record.key.map(<[u8]>::to_vec), record.value.map(|value| (record.offset, value.to_vec())));
            }
        }
        values.retain(|_, value| value.is_some());
        (content.end, values)
    };
    if latest(a) == latest(b) {
        return Ok(());
    }
    Err(format!("{} has different last values on n{} and n{}", a.name.dir_name(), host + 1, host_b + 1))
}

/// The data batches from `start` on, each with whether it is committed. That is `None` in an open transaction, and true
/// outside of transactions.
pub fn outcomes(content: &Content, start: Offset) -> Vec<(BatchHeader, &[u8], Option<bool>)> {
    let all: Vec<_> = from(content, start).collect();
    let mut next_markers = BTreeMap::new();
    let mut data = Vec::new();
    for (header, batch) in all.into_iter().rev() {
        if header.is_control() {
            // Compaction empties a marker only after it has removed the transaction's records.
            next_markers.insert(header.producer_id, Marker::read(batch).is_some_and(|marker| marker.commit));
        } else if header.is_transactional() {
            data.push((header, batch, next_markers.get(&header.producer_id).copied()));
        } else {
            data.push((header, batch, Some(true)));
        }
    }
    data.reverse();
    data
}

/// The batches of a log that begin at `start` or later.
pub fn from(content: &Content, start: Offset) -> impl Iterator<Item = (BatchHeader, &[u8])> {
    let all = batches(&content.bytes).map(|batch| batch.expect("whole batches"));
    all.filter(move |(header, _)| header.base_offset >= start)
}
