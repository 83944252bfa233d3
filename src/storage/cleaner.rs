//! Retention and DeleteRecords, and the periodic check that also queues a log for compaction.

use super::StorageManager;
use super::compaction::CleanRequest;
use super::context::cx;
use crate::change_log::Change;
use crate::config::key::declared;
use crate::event::Tombstones;
use crate::log::{Disk, DiskResult, Log};
use crate::removal::{Cleanup, Retention, Trim};
use crate::step::Input;
use crate::types::{LogId, META_LOG, Millis};

impl<D: Disk> StorageManager<D> {
    pub(super) fn advance_log_start(&mut self, log: LogId, generation: u32, trim: Trim) {
        match self.open_log(log, generation) {
            Ok((dir, open)) => {
                let start = open.trim(trim.start());
                self.record_moved_start(log, start.min(trim.start()), trim.reason());
                self.dirs[dir].due.advanced_starts.push((log, generation, start));
                // A snapshot of the records must be on disk before the records go.
                self.sync_if_dirty(log, generation);
            }
            Err(error) => self.out.inputs.push(Input::Trimmed { log, generation, result: Err(error) }),
        }
    }

    /// Applies retention and schedules compaction.
    pub(super) fn clean(&mut self, now: Millis, log: LogId, generation: u32, cleanup: Cleanup, tombstones: Tombstones) {
        let request = CleanRequest { generation, cleanup, tombstones };
        if self.cleaner.postpone_retention(now, log, request) {
            return;
        }
        let Ok((dir, _)) = self.open_log(log, generation) else { return };
        let cleaned = self.dirs[dir].mark_in_use().and_then(|()| {
            self.apply_retention(now, log, generation, cleanup)?;
            self.queue_compaction(now, log, request)
        });
        if let Err(error) = cleaned {
            return self.disk_failed(dir, &error);
        }
        if let Some(offset) = self.log_mut(log).and_then(Log::take_new_gap) {
            self.scrubber.suspect_damage(cx!(self), log, offset..offset + 1);
        }
        // A quiet log, or one that acknowledges from the page cache, may never ask for a sync. But a deleted file keeps
        // its space while it waits for one.
        let (_, open) = self.expect_open(log, generation);
        let is_dirty = open.is_dirty();
        let may_skip = open.config().compact && open.sweep_due().is_none();
        if log != META_LOG && is_dirty && (!may_skip || self.cleaner.take_sync_turn(now, log)) {
            self.sync_if_dirty(log, generation);
        }
    }

    fn apply_retention(&mut self, now: Millis, log: LogId, generation: u32, cleanup: Cleanup) -> DiskResult<()> {
        let clock = self.record_clock;
        let (dir, open) = self.expect_open(log, generation);
        let old_start = open.start();
        let old_bytes = open.size_bytes();
        let Some(start) = open.retain_below(now, clock, cleanup.upto(), cleanup.by_size_upto())? else { return Ok(()) };
        let name = open.name().clone();
        let bytes = open.size_bytes();
        // Deletion by size never takes a log below `retention.bytes`.
        let reason = match u64::try_from(open.config().retention_bytes) {
            _ if start == old_start && !open.config().delete && !open.config().compact => {
                "they are below the local log start offset"
            }
            _ if start == old_start => "they are below the log start offset",
            Ok(limit) if bytes >= limit => declared!(Topic, "retention.bytes"),
            _ => declared!(Topic, "retention.ms"),
        };
        if start > old_start {
            let applied = Retention { ms: open.config().retention_ms, bytes: open.config().retention_bytes };
            self.record_moved_start(log, start, cleanup.start_reason(applied));
        }
        self.dirs[dir].due.advanced_starts.push((log, generation, start));
        self.changes.record(now, Change::info("segments deleted", &name.dir_name(), reason), |line| {
            let line = line.field("topic", &name.topic).field("partition", name.partition);
            line.field("bytes", old_bytes.saturating_sub(bytes)).field("log_start_offset", start)
        });
        self.out.log_events.extend(self.changes.take(now));
        Ok(())
    }
}
