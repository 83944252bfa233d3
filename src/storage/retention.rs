//! The two ways in which a log start offset advances: DeleteRecords, and retention. The node learns of the new offset
//! once it is [checkpointed](super::checkpoint), and the files are [removed](super::sweep) after that.

use super::context::Cx;
use super::start_reasons::record_moved_start;
use super::sync::sync_if_dirty;
use kq_base::monitoring::change_log::{Change, ChangeLog};
use kq_base::types::{LogId, Millis};
use kq_config::declared;
use kq_log::removal::{Cleanup, Retention, Trim};
use kq_log::{Disk, DiskResult};
use kq_step::Input;

pub(super) fn advance_log_start<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32, trim: Trim) {
    match cx.open_log(log, generation) {
        Ok((dir, open)) => {
            let start = open.segments.trim(trim.start());
            record_moved_start(cx, log, start.min(trim.start()), trim.reason());
            cx.dirs[dir].checkpoints.on_start_advanced((log, generation, start));
            // A snapshot of the records must be on disk before the records go.
            sync_if_dirty(cx, log, generation);
        }
        Err(error) => cx.out.inputs.push(Input::Trimmed { log, generation, result: Err(error) }),
    }
}

/// Deletes the segments of an open log that its topic's settings no longer retain.
pub(super) fn apply_retention<D: Disk>(
    cx: &mut Cx<'_, D>,
    changes: &mut ChangeLog,
    now: Millis,
    log: LogId,
    generation: u32,
    cleanup: Cleanup,
) -> DiskResult<()> {
    let clock = cx.options.record_clock;
    let (dir, open) = cx.expect_open(log, generation);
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
        record_moved_start(cx, log, start, cleanup.start_reason(applied));
    }
    cx.dirs[dir].checkpoints.on_start_advanced((log, generation, start));
    changes.record(now, Change::info("segments deleted", &name.dir_name(), reason), |line| {
        let line = line.field("topic", &name.topic).field("partition", name.partition);
        line.field("bytes", old_bytes.saturating_sub(bytes)).field("log_start_offset", start)
    });
    cx.out.log_events.extend(changes.take(now));
    Ok(())
}
