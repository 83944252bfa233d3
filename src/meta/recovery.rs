//! Recovery from the loss of a majority of the quorum, on stopped nodes.
//!
//! One node becomes the only voter of a new formation, from the latest surviving metadata. The other survivors drop
//! their metadata and fetch it from that node. The lost voters may have committed changes that no survivor has, so the
//! recovered metadata trusts no leader, ISR or commit set, and skips every number that those changes may have used.

use super::backup_state::{self, BackupField};
use super::commit_set::commit_set_record;
use super::quorum::{StoredRaftLog, epoch_of, formation_of};
use super::record::PartitionRecord;
use super::{Image, MetadataRecord, NO_LEADER, decode_records, directory, encode_records, local_log};
use kq_base::record::batches;
use kq_base::types::{Epoch, Millis, NodeId, Uuid};
use kq_log::offline::{read_valid_batches, restart_with};
use kq_log::{Disk, DiskResult};

/// Leader epochs and partition epochs to skip. This exceeds what the lost changes can have used.
const LOST_EPOCHS: Epoch = 1_000_000;
/// Producer ids and broker epochs to skip.
const LOST_IDS: i64 = 1 << 32;
/// Skipped numbers are also at least the time since the start of 2026, in seconds for epochs and in microseconds for
/// ids. A second recovery from older metadata therefore does not repeat the numbers of the first.
const CLOCK_ORIGIN_MS: Millis = 1_767_225_600_000;

/// The state of one node's metadata log. Within a cluster, the latest has the greatest formation, term and index.
#[derive(Clone, Debug)]
pub struct MetadataSummary {
    pub cluster_id: Uuid,
    /// Tells apart the quorums that one cluster id has had. A recovery raises it.
    pub formation: u64,
    /// The formation before any recovery. Copies that differ in it are unrelated, although they share the cluster id.
    pub first_formation: u64,
    /// The term of the last entry, within the formation.
    pub term: u64,
    /// The index of the last entry.
    pub index: u64,
    /// When the node last wrote to the log.
    pub written_ms: Millis,
    /// The voters, including those that get their vote back when they return.
    pub voters: Vec<NodeId>,
    /// The voters that have their vote now, and so decide a majority. A node with two identities appears twice.
    pub active_voters: Vec<NodeId>,
    /// The result of all entries, committed or not.
    pub image: Image,
}

/// The metadata that a node has stored.
pub struct StoredMetadata {
    raft_log: StoredRaftLog,
    summary: MetadataSummary,
}

/// The node that a recovery runs on.
#[derive(Clone, Copy, Debug)]
pub struct RecoveringNode {
    pub id: NodeId,
    /// The id of the log directory that holds its metadata log.
    pub directory: Uuid,
    /// The wall-clock time.
    pub now: Millis,
    /// Unpredictable bits.
    pub seed: u64,
}

impl StoredMetadata {
    /// Reads the metadata log of a log directory of cluster `cluster_id`, without changing it. Returns `None` if there
    /// is no such log or it has no entries.
    ///
    /// # Errors
    /// The log cannot be read.
    pub fn read<D: Disk>(disk: &D, cluster_id: Uuid) -> Result<Option<StoredMetadata>, String> {
        let raft_log = read_valid_batches(disk, &local_log::name()).map_err(|error| error.what)?;
        StoredMetadata::decode(&raft_log, Some(cluster_id))
    }

    /// Decodes the result of [`StoredMetadata::export`].
    ///
    /// # Errors
    /// The bytes are not a whole export.
    pub fn import(bytes: &[u8]) -> Result<StoredMetadata, String> {
        let mut all = batches(bytes);
        let is_complete = all.next().is_some_and(|batch| batch.is_ok()) && all.rest().is_empty();
        let decoded = if is_complete { StoredMetadata::decode(bytes, None)? } else { None };
        decoded.ok_or_else(|| "it is not a complete export of metadata".to_owned())
    }

    fn decode(bytes: &[u8], cluster_id: Option<Uuid>) -> Result<Option<StoredMetadata>, String> {
        let Some(raft_log) = StoredRaftLog::read(bytes).map_err(|error| error.to_string())? else { return Ok(None) };
        let mut image = Image::default();
        decode_records(&raft_log.data)
            .map_err(|error| error.to_string())?
            .iter()
            .for_each(|record| image.apply(record));
        let Some(cluster_id) = image.cluster_id().or(cluster_id) else { return Ok(None) };
        image.apply(&MetadataRecord::cluster_id(cluster_id));
        let formation = formation_of(raft_log.term);
        let first_formation = image.first_formation().unwrap_or(formation);
        image.apply(&MetadataRecord::first_formation(first_formation));
        let summary = MetadataSummary {
            cluster_id,
            formation,
            first_formation,
            term: epoch_of(raft_log.term),
            index: raft_log.index,
            written_ms: batches(bytes).map_while(Result::ok).last().map_or(0, |(header, _)| header.max_timestamp),
            voters: raft_log.voter_ids(),
            active_voters: raft_log.active_voter_ids(),
            image,
        };
        Ok(Some(StoredMetadata { raft_log, summary }))
    }

    pub fn summary(&self) -> &MetadataSummary {
        &self.summary
    }

    /// The metadata as one record batch, with the cluster id.
    pub fn export(&self) -> Vec<u8> {
        let at = self.summary.written_ms;
        self.raft_log.compacted(at, encode_records(at, &self.summary.image.snapshot()))
    }

    /// Makes `node` the only voter, with this metadata. `disk` is its first log directory. Each partition will be led
    /// by the replica with the most data among those of `survivors`.
    ///
    /// # Errors
    /// Any disk error.
    pub fn rebuild_quorum<D: Disk>(&self, disk: &D, node: RecoveringNode, survivors: &[NodeId]) -> DiskResult<()> {
        let data = encode_records(node.now, &recovered_records(&self.summary.image, survivors, node.now));
        let raft_log = self.raft_log.recovered(node.now, node.id, node.directory, node.seed, data);
        restart_with(disk, &local_log::name(), local_log::config(None), &raft_log, node.now)
    }
}

/// Drops the metadata of `node`, which will fetch it from the quorum that `voter` has rebuilt. Its partitions stay.
///
/// # Errors
/// Any disk error.
pub fn rejoin_quorum<D: Disk>(disk: &D, node: RecoveringNode, voter: NodeId) -> DiskResult<()> {
    let raft_log = StoredRaftLog::rejoining(node.now, node.id, voter, node.seed);
    restart_with(disk, &local_log::name(), local_log::config(None), &raft_log, node.now)
}

/// Creates the metadata log of a new cluster, with `node` as its only voter. `disk` must have no metadata log.
///
/// # Errors
/// Any disk error.
pub fn create_quorum<D: Disk>(disk: &D, node: NodeId, now: Millis, seed: u64) -> DiskResult<()> {
    let raft_log = StoredRaftLog::founding(now, node, seed);
    restart_with(disk, &local_log::name(), local_log::config(None), &raft_log, now)
}

/// The snapshot of `image` after a recovery.
pub(super) fn recovered_records(image: &Image, survivors: &[NodeId], now: Millis) -> Vec<MetadataRecord> {
    let elapsed_ms = now.saturating_sub(CLOCK_ORIGIN_MS).max(0);
    let skip_ids = |last: i64| last.max(elapsed_ms.saturating_mul(1000).min(i64::MAX / 2)).saturating_add(LOST_IDS);
    let epoch_min = Epoch::try_from(elapsed_ms / 1000).unwrap_or(Epoch::MAX).min(Epoch::MAX / 2);
    let mut records = image.snapshot();
    let mut dropped_sets = Vec::new();
    for record in &mut records {
        match record {
            MetadataRecord::RegisterBroker(broker) => {
                broker.fenced = true;
                broker.in_controlled_shutdown = false;
            }
            MetadataRecord::Partition(partition) => {
                for epoch in [&mut partition.leader_epoch, &mut partition.partition_epoch] {
                    *epoch = epoch_min.max(*epoch).saturating_add(LOST_EPOCHS);
                }
                await_survivors(partition, survivors);
                let topic = partition.topic_id;
                let index = partition.partition_id;
                if partition.isr.is_empty() && !image.commit_set(topic, index).is_empty() {
                    dropped_sets.push(commit_set_record(topic, index, &[]));
                }
            }
            _ => {}
        }
    }
    records.append(&mut dropped_sets);
    records.push(MetadataRecord::unregister(-1, skip_ids(image.last_broker_epoch())));
    records.push(MetadataRecord::producer_ids(-1, skip_ids(image.next_producer_id())));
    if let Some(writes) = image.backup_writes() {
        records.push(backup_state::set(BackupField::Writes(Some(skip_ids(writes)))));
        records.extend((!image.awaits_backup_merge()).then(|| backup_state::set(BackupField::Recovered(Some(writes)))));
    }
    records
}

/// Leaves a partition without a leader until its surviving replicas have reported their logs. They become its last
/// known ELR, as in the unclean recovery of KIP-966.
fn await_survivors(partition: &mut PartitionRecord, survivors: &[NodeId]) {
    partition.leader = NO_LEADER;
    let surviving: Vec<NodeId> = partition.replicas.iter().copied().filter(|id| survivors.contains(id)).collect();
    // A sole replica has every record. Without a survivor, the rules for lost log directories apply.
    if partition.replicas.len() == 1 || surviving.is_empty() {
        return;
    }
    for (id, dir) in partition.replicas.iter().zip(&mut partition.directories) {
        // Without a directory id, the controller could not tell that the replica has lost its data.
        if !surviving.contains(id) && !directory::is_known(*dir) {
            *dir = directory::LOST;
        }
    }
    partition.isr = Vec::new();
    partition.eligible_leader_replicas = None;
    partition.last_known_elr = Some(surviving);
}
