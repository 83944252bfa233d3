//! `Log`: one partition's log. Appends go only to the active segment. Appended data is never modified, only removed:
//! from the start by retention, by compaction, or from the end by truncation and crash recovery.
//! Only [damaged](super::damage) bytes are overwritten.
//!
//! `Log` owns parts with private state, and has the operations that involve several of them:
//!
//! | File | Operations |
//! |---|---|
//! | `append` | Appends, rolls and the writes to the indexes |
//! | `sync` | Syncs, checkpoints, producer snapshots and closing |
//! | `cleanup` | Retention and compaction |
//! | `truncate` | Truncation |
//! | `repair` | Overwriting and recording damage |
//! | [`recover`](super::recover) | Opening and recovery |
//!
//! What concerns one part is called on that part, as in `log.segments.locate(read)`. A part may read another, but
//! changes only itself. It leaves blocking work in one of the two queues.
//!
//! Reading a segment may open its file, load its indexes or cache its modification time. That is why `Compactor` borrows
//! `Segments` mutably to plan a round, although planning adds and removes no segment.

mod append;
mod cleanup;
mod repair;
mod sync;
mod truncate;

pub use truncate::{LogSeed, Truncation};

use super::aside::move_away;
use super::compact::Compactor;
use super::config::LogConfig;
use super::damage::ReplayGaps;
use super::deferred::DeferredQueue;
use super::disk::{Disk, DiskFile, DiskResult};
use super::epochs::SavedEpochs;
use super::export::{LocalLog, export};
use super::names::{METADATA_FILE, metadata_text};
use super::resume::Checkpoints;
use super::retain::DeletedSegments;
use super::roll::Roller;
use super::segment::{Segment, create_segment};
use super::segments::Segments;
use super::side_writes::SideWriteQueue;
use super::txn_index::TxnIndex;
use super::unsynced::Unsynced;
use kq_base::event::LogName;
use kq_base::types::{Millis, Offset};
use std::sync::Arc;

/// One partition's log.
pub struct Log<D: Disk> {
    /// The batches, their indexes and the known damage.
    pub segments: Segments<D>,
    /// The leader epochs.
    pub epochs: SavedEpochs,
    /// The change from the active segment to the next.
    pub roller: Roller<D>,
    /// The recovery point, and what the next sync must cover.
    pub unsynced: Unsynced<D::File>,
    /// The open and aborted transactions.
    pub txn_index: TxnIndex,
    /// Producer state at recent offsets, which shortens a recovery or a truncation.
    pub checkpoints: Checkpoints,
    /// The damage that is missing from the producer state.
    pub gaps: ReplayGaps,
    /// The progress of compaction.
    pub compactor: Compactor,
    /// The segments whose files await deletion.
    pub deleted: DeletedSegments,
    /// The queue of writes to the indexes.
    pub side_writes: SideWriteQueue<D::File>,
    /// The queue of other changes to the directory.
    pub deferred: DeferredQueue<D>,
}

impl<D: Disk> Log<D> {
    /// Creates an empty log: its directory, topic id file and first segment. They become durable with the first sync,
    /// no later than any record. A crash before then leaves a directory that can be reused or recreated.
    ///
    /// # Errors
    /// Any disk error.
    pub fn create(disk: D, name: &LogName, config: Arc<LogConfig>, now: Millis) -> DiskResult<Log<D>> {
        let dir = name.dir_name();
        disk.create_dir(&dir)?;
        let file = create_segment(&disk, &dir, 0, &config)?;
        let mut log = Log::with_segments(Segments::new(disk, name, config, vec![Segment::empty(0, now)], file));
        log.write_topic_id()?;
        log.unsynced.on_created();
        Ok(log)
    }

    pub(super) fn with_segments(segments: Segments<D>) -> Log<D> {
        Log {
            epochs: SavedEpochs::default(),
            roller: Roller::new(segments.config().preallocate),
            unsynced: Unsynced::new(segments.start()),
            txn_index: TxnIndex::default(),
            checkpoints: Checkpoints::default(),
            gaps: ReplayGaps::default(),
            compactor: Compactor::default(),
            deleted: DeletedSegments::default(),
            side_writes: SideWriteQueue::new(),
            deferred: DeferredQueue::new(),
            segments,
        }
    }

    /// Writes the topic id to the log's directory. The id may be missing after a crash, or if a Kafka version without
    /// topic ids created the directory. Durable after the next sync.
    ///
    /// # Errors
    /// Any disk error.
    pub fn write_topic_id(&mut self) -> DiskResult<()> {
        let file = self.segments.disk().create(&format!("{}/{METADATA_FILE}", self.segments.dir()))?;
        file.write_at(&[metadata_text(self.name().topic_id).as_bytes()], 0)?;
        self.unsynced.on_files_written([file]);
        self.unsynced.on_dir_changed();
        Ok(())
    }

    /// The log's topic and partition.
    pub fn name(&self) -> &LogName {
        self.segments.name()
    }

    pub fn config(&self) -> &Arc<LogConfig> {
        self.segments.config()
    }

    /// The log start offset.
    pub fn start(&self) -> Offset {
        self.segments.start()
    }

    /// The log end offset.
    pub fn end(&self) -> Offset {
        self.segments.end()
    }

    /// The offset below which everything is synced, for `recovery-point-offset-checkpoint`.
    pub fn recovery_point(&self) -> Offset {
        self.unsynced.recovery_point()
    }

    /// Total size of all segments.
    pub fn size_bytes(&self) -> u64 {
        self.segments.size_bytes()
    }

    /// A snapshot for the job that uploads segments.
    pub fn export(&self) -> Box<dyn LocalLog> {
        export(&self.segments, self.txn_index.reader(&self.segments, 0), self.compactor.visibly_cleaned_to())
    }

    /// Durably renames the log's directory for deletion and returns the new name. Remove it with [`Disk::remove_dir`]
    /// on a thread that may block. Also remove such directories found at startup ([`super::is_deleted_dir`]).
    ///
    /// # Errors
    /// Any disk error.
    pub fn delete(self) -> DiskResult<String> {
        let disk = self.segments.disk().clone();
        let deleted = self.move_away()?;
        disk.sync_dir("")?;
        Ok(deleted)
    }

    /// Like [`Log::delete`], but durable only after [`Disk::sync_dir`] of the log directory, so deletions can share a
    /// sync.
    ///
    /// # Errors
    /// Any disk error.
    pub fn move_away(self) -> DiskResult<String> {
        self.move_folder_away()
    }

    /// Like [`Log::move_away`], but keeps the handle.
    ///
    /// # Errors
    /// Any disk error.
    pub fn move_folder_away(&self) -> DiskResult<String> {
        // Run later, a roll could create its files in a new log of the same name.
        self.roller.run_pending();
        self.checkpoints.finish_write();
        move_away(self.segments.disk(), self.name())
    }
}
