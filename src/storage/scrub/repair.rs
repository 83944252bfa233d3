//! Hands repairs to the flusher, and shrinks their damaged regions once the new bytes are durable.

use super::check::Purpose;
use super::job::{Layout, layout_of};
use super::{Scrubber, send_event};
use crate::context::Cx;
use crate::flush::Task;
use crate::moves::Moves;
use kq_base::monitoring::health::DamagedRange;
use kq_base::types::{LogId, META_LOG, Millis};
use kq_log::{Disk, PendingRepair, Repair};
use kq_step::{RepairError, ScrubEvent};

pub(super) struct RunningRepair {
    log: LogId,
    layout: Layout,
    pending: PendingRepair,
}

fn failed(reason: &str) -> RepairError {
    RepairError::Failed(reason.to_owned())
}

impl Scrubber {
    pub(super) fn start_repair<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        generation: u32,
        range: &DamagedRange,
        repair: Repair,
    ) {
        if let Err(error) = self.queue_repair(cx, log, generation, range, repair) {
            send_event(cx, ScrubEvent::Repaired { log, result: Err(error) });
        }
    }

    fn queue_repair<D: Disk>(
        &mut self,
        cx: &mut Cx<'_, D>,
        log: LogId,
        generation: u32,
        range: &DamagedRange,
        repair: Repair,
    ) -> Result<(), RepairError> {
        if log == META_LOG && matches!(repair, Repair::GiveUp) {
            return Err(failed("metadata records cannot be given up"));
        }
        if self.repairs.iter().any(|other| other.log == log && other.pending.region.offsets == *range) {
            return Err(failed("the range is being repaired"));
        }
        let layout = layout_of(cx, log).ok_or_else(|| failed("the log is not open"))?;
        let (dir, open) = cx.open_log(log, generation).map_err(|error| RepairError::Failed(error.message))?;
        if open.compactor.has_unfinished_swap() {
            return Err(failed("compaction is replacing segments"));
        }
        let (pending, io) = open.defer_repair(range, repair).ok_or_else(|| failed("the damaged range has changed"))?;
        cx.dirs[dir].tasks.push(Task::Deferred(io));
        self.repairs.push(RunningRepair { log, layout, pending });
        Ok(())
    }

    pub(super) fn finish_repairs<D: Disk>(&mut self, cx: &mut Cx<'_, D>, now: Millis, moves: &Moves<D>) {
        for repair in std::mem::take(&mut self.repairs) {
            let log = repair.log;
            let region = repair.pending.region.clone();
            // Compaction leaves a damaged segment alone, so the version does not matter.
            let layout = layout_of(cx, log).map(|layout| Layout { version: repair.layout.version, ..layout });
            let result = match repair.pending.outcome() {
                _ if layout.as_ref() != Some(&repair.layout) => Err(failed("the log was closed during the repair")),
                None => {
                    self.repairs.push(repair);
                    continue;
                }
                Some(Err(error)) => Err(RepairError::Failed(error.what)),
                Some(Ok(None)) => Err(RepairError::Mismatch),
                Some(Ok(Some(end))) => {
                    let is_moving = moves.is_moving(log);
                    let open = cx.log_mut(log).expect("a log with a layout is open");
                    open.segments.damage_mut().commit_repair(&region, end, is_moving);
                    self.publish_damage(cx, log);
                    if end.1 == region.offsets.end {
                        self.queue_check(cx, log, &region.offsets, Purpose::Repaired);
                        self.wake(now);
                    }
                    Ok(())
                }
            };
            send_event(cx, ScrubEvent::Repaired { log, result });
        }
    }
}
