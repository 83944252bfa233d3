//! Segment rolls. A job creates the next segment's files, and the log's appends are [queued](super::in_flight) until it
//! is done, or until that has taken too long and the roll is postponed. The log stays readable.

use super::context::Cx;
use super::flush::Task;
use super::in_flight::Operation;
use super::job::{Work, Worker};
use super::reserve::{release_part, release_space_after};
use super::storage_error;
use super::write::write_side_files;
use kq_base::event::Appended;
use kq_base::types::{LogId, META_LOG, Millis};
use kq_log::removal::Cleanup;
use kq_log::{Disk, DiskError, DiskErrorKind};
use kq_step::Input;
use std::collections::VecDeque;

/// Starts the roll that retention or compaction would otherwise do on the event loop. Returns false if they have to wait
/// for their next turn, because the disk is too busy for a roll.
pub(super) fn roll_before_cleaning<D: Disk>(
    cx: &mut Cx<'_, D>,
    now: Millis,
    log: LogId,
    generation: u32,
    cleanup: Cleanup,
) -> bool {
    if cx.in_flight.contains(log) {
        return true;
    }
    let clock = cx.options.record_clock;
    // A log that was closed meanwhile needs no roll, and its cleaning does nothing.
    let Ok((dir, open)) = cx.open_log(log, generation) else { return true };
    // A roll for compaction alone frees nothing.
    let frees_space = open.config().delete || !open.config().compact;
    let is_early = open.compactor.plan_early_roll(&open.segments, cleanup.early_roll());
    match open.must_roll_for_cleaning(now, clock, cleanup.upto()).map(|is_due| is_due || is_early) {
        Ok(true) if open.roller.is_postponed() => return false,
        // If the directory cannot be prepared for writes, cleaning reports that.
        Ok(true) if cx.dirs[dir].prepare_for_writes().is_ok() => spawn_roll(cx, log, generation, frees_space),
        Ok(_) => {}
        Err(error) => cx.disk_failed(dir, &error),
    }
    true
}

pub(super) fn start_roll<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32) {
    spawn_roll(cx, log, generation, false);
}

fn spawn_roll<D: Disk>(cx: &mut Cx<'_, D>, log: LogId, generation: u32, frees_space: bool) {
    let (dir, open) = cx.expect_open(log, generation);
    let files = open.begin_roll_with(move |disk: &D, error: &DiskError| frees_space && release_part(disk, error));
    let id = cx.in_flight.begin_roll(log, generation, cx.options.tuning.slow_ms);
    cx.spawn(Worker::Roller(dir), Work::Roll { log, id, files });
}

/// Makes the new segment the active one. After a failure, the appends that needed it are taken out of `queued`.
pub(super) fn finish_roll<D: Disk>(
    cx: &mut Cx<'_, D>,
    now: Millis,
    log: LogId,
    generation: u32,
    queued: &mut VecDeque<Operation>,
) {
    let Some((dir, open)) = cx.entry(log).and_then(|entry| Some((entry.dir(), entry.log_mut()?))) else {
        return cx.out.report_bug(log, "the log was closed during a roll");
    };
    let rolled = open.finish_roll(now);
    let end = open.end();
    match rolled.and_then(|()| write_side_files(cx, log)) {
        Ok(()) => {
            cx.out.inputs.push(Input::Appended { log, generation, result: Ok(Appended { end, rolled: true }) });
            if log == META_LOG {
                reserve_metadata_space(cx);
            }
        }
        Err(error) => {
            // Later appends then fail too, because they do not start at the log end offset.
            if let Some(Operation::Appends(failed)) =
                queued.pop_front_if(|first| matches!(first, Operation::Appends(_)))
            {
                cx.in_flight.release_batches(&failed);
                release_space_after(cx, dir, &error);
                cx.out.inputs.push(Input::Appended { log, generation, result: Err(storage_error(&error)) });
            }
            // The node itself logs an append that failed for lack of space, and cleaning tries again.
            if error.kind != DiskErrorKind::Full {
                cx.disk_failed(dir, &error);
            }
        }
    }
}

/// Preallocates the active segment of the metadata log, so that a topic can still be deleted on a full disk.
pub(super) fn reserve_metadata_space<D: Disk>(cx: &mut Cx<'_, D>) {
    let entry = cx.entry(META_LOG).expect("the metadata log was just opened or rolled");
    let open = entry.log().expect("the metadata log was just opened or rolled");
    let (base, _) = open.segments.sizes().last().expect("a log has an active segment");
    let dir = entry.dir();
    let path = format!("{}/{base:020}.log", open.name().dir_name());
    let bytes = u64::from(open.config().segment_bytes);
    cx.dirs[dir].tasks.push(Task::Reserve { path, bytes });
}
