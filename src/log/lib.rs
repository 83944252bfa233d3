//! A partition log in Kafka's on-disk format. All numbers are big-endian.
//!
//! This page describes the files. For the code, begin with [`Log`] in `partition`, which lists its parts. Whatever
//! deletes records needs a permission from [`removal`].
//!
//! # Log directory
//!
//! ```text
//! meta.properties                       identity: version=1, cluster.id, node.id, directory.id
//! .kafka_cleanshutdown                  written on clean shutdown; removed before the first log is opened
//! recovery-point-offset-checkpoint      per log: all lower offsets are synced
//! log-start-offset-checkpoint           per log: first readable offset
//! replication-offset-checkpoint         per log: high watermark
//! cleaner-offset-checkpoint             per log: all lower offsets are compacted
//! .kq_start_reasons                     per log: why it starts there; see `start_reasons`
//! .kq_epoch, broker-epoch-checkpoint    when the directory has last served; see `dir_epoch`
//! write-ahead.*                         the write-ahead log; see `kq_storage::wal`
//! <topic>-<partition>/                  one log
//! <topic>-<partition>.<32 hex>-delete/  a deleted log; removed at startup
//! <topic>-<partition>.<32 hex>-future/  a log being copied from another directory; removed at startup
//! <topic>-<partition>.<32 hex>-stray/   records that are set aside; see `stray`
//! ```
//!
//! Checkpoints are text: a line `0`, a line with the entry count, then one `topic partition offset` per line.
//!
//! # Partition directory
//!
//! ```text
//! partition.metadata          text: `version: 0`, `topic_id: ` and 22 characters of base64
//! leader-epoch-checkpoint     text: `0`, entry count, then one `epoch start-offset` per line, both ascending
//! txnindex-checkpoint         checksums of the transaction indexes; only once the log has seen a transaction
//! <20 digits>.log             a segment, named by its base offset, a lower bound for its batches
//! <20 digits>.index           its offset index
//! <20 digits>.timeindex       its time index
//! <20 digits>.txnindex        its aborted transactions, if it has any
//! <20 digits>.snapshot        producer state as of that offset; see `kq_base::record::producer`
//! .kq_checkpoint              where a recovery starts to read; see `resume`
//! .kq_damage, .kq_lost_*      known damage, and the bytes that an operator has given up; see `damage`
//! *.cleaned, *.swap           compaction in progress; see `compact`
//! ```
//!
//! The segment with the largest base offset is the active segment. Only that one is appended to.
//!
//! # Segment file
//!
//! A sequence of v2 record batches (KIP-98) with ascending offsets. Unless compacted, the offsets are contiguous and
//! start at the base offset. A segment holds at most 2^31-1 bytes, and its offsets are less than 2^31 above the base.
//!
//! ```text
//! byte  bytes  field
//!    0      8  base offset            set by the broker, not in the checksum
//!    8      4  batch length           size of the batch minus 12
//!   12      4  leader epoch           set by the broker, not in the checksum
//!   16      1  magic                  2
//!   17      4  CRC-32C of byte 21 to the end
//!   21      2  attributes             codec (bits 0-2), LogAppendTime (3), transactional (4), control (5),
//!                                     delete horizon (6)
//!   23      4  last offset delta      unchanged by compaction
//!   27      8  base timestamp         or the delete horizon
//!   35      8  max timestamp
//!   43      8  producer id            -1 without idempotence
//!   51      2  producer epoch
//!   53      4  base sequence
//!   57      4  record count           0 if compaction kept only the batch header
//!   61      .  records, compressed with the codec
//! ```
//!
//! # Indexes
//!
//! ```text
//! .index      8 bytes per entry:  relative last offset of a batch (4), file position of that batch (4)
//! .timeindex  12 bytes per entry: largest timestamp so far (8), relative last offset of the batch that has it (4)
//! ```
//!
//! A batch is indexed when more than `index.interval.bytes` were appended since the last entry. A closed segment's time
//! index ends with its largest timestamp. Both indexes are append-only. They are derived data: a missing or
//! inconsistent index is rebuilt from the batches.
//!
//! # Transaction index
//!
//! ```text
//! .txnindex            34 bytes per abort: version 0 (2), producer id (8), first offset (8), marker offset (8),
//!                      last stable offset after the abort (8)
//! txnindex-checkpoint  version 0 (2), CRC-32C of the rest (4), first base offset (8), log end offset (8),
//!                      then per `.txnindex`: base offset (8), length (4), CRC-32C of that many bytes (4)
//! ```
//!
//! An entry is in the segment of its marker. An index that does not match the checkpoint is rebuilt from the batches.
//!
//! # Durability
//!
//! - Everything below the recovery point is durable: the files were synced first, then their directory. The end of
//!   the active segment may be in the write-ahead log instead, which is replayed before any log is opened.
//! - Later appends may be complete, partial or torn. After an unclean shutdown, the log is scanned from the recovery
//!   point and truncated at the first incomplete or invalid batch ([`Log::open`]).
//! - Files are deleted only after the checkpoint that makes them obsolete is written: the log start offset is
//!   checkpointed before old segments are deleted.

#![warn(unreachable_pub)]

mod append;
mod aside;
pub mod checkpoint;
pub mod compact;
mod config;
mod damage;
mod deferred;
mod dir_epoch;
mod disk;
mod epochs;
mod export;
mod first_record;
mod index;
pub mod memory;
mod names;
pub mod offline;
mod partition;
mod producer_snapshot;
mod recover;
pub mod removal;
mod resume;
mod retain;
mod retained_batches;
mod roll;
mod scanner;
mod segment;
mod segments;
mod side_writes;
pub mod start_reasons;
mod stray;
mod sync_guard;
mod tail;
#[cfg(test)]
mod tests;
mod transfer;
mod txn_index;
mod unsynced;

pub use append::{AppendBatch, SegmentWrite, WrittenBatches};
pub use aside::{has_records, move_away, quarantine, restore_aside, set_aside};
pub use compact::Compacted;
pub use config::LogConfig;
pub use damage::{PendingRepair, Repair};
pub use deferred::DeferredIo;
pub use dir_epoch::DirEpoch;
pub use disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, read_or_zeros};
pub use epochs::StagedEpochs;
pub use export::{BatchSource, LocalLog};
pub use first_record::{FoundRecord, RecordSearch};
pub use names::{
    METADATA_FILE, aside_dir_name, deleted_dir_name, is_aside_dir, is_deleted_dir, is_future_dir, is_same_topic,
    is_stray_dir, parse_dir_name, read_optional, remove_optional, replace_file, stray_dir_name, stray_of_aside,
    topic_id_of,
};
pub use partition::{Log, LogSeed, Truncation};
pub use recover::{Checks, Opening, Recovered, exists};
pub use resume::{CheckpointWrite, LogCheckpoint};
pub use retain::unindexed_for_cleanup;
pub use roll::PendingRoll;
pub use segments::{
    CacheMiss, CachedRead, CheckStep, Checked, CopyRing, LogSnapshot, ReadAhead, SegmentCursor, TimeLookup,
};
pub use side_writes::{SideResult, SideWrites};
pub use stray::{Stray, StrayBatches, StrayCursor, StrayWriter, WholeLog};
pub use sync_guard::SyncGuard;
pub use tail::{NO_ENTRY, TailAppend, UnsyncedTail, is_superseded, open_if_active};
pub mod synced_end;

#[cfg(test)]
#[path = "../../tests/support/rng.rs"]
pub mod rng;
pub use transfer::Transfer;
pub use txn_index::AbortReader;
pub use unsynced::DirtyFiles;
