//! Hands repairs to the flusher, and removes their marks once the new bytes are durable.

use super::check::Purpose;
use super::job::Layout;
use crate::health::DamagedRange;
use crate::log::{Disk, Mend, PendingMend};
use crate::step::{RepairError, ScrubEvent};
use crate::storage::StorageManager;
use crate::storage::flush::Task;
use crate::types::{LogId, META_LOG, Millis};

pub(super) struct RunningMend {
    log: LogId,
    layout: Layout,
    pending: PendingMend,
}

fn failed(reason: &str) -> RepairError {
    RepairError::Failed(reason.to_owned())
}

impl<D: Disk> StorageManager<D> {
    pub(super) fn start_mend(&mut self, log: LogId, generation: u32, range: &DamagedRange, mend: Mend) {
        if let Err(error) = self.queue_mend(log, generation, range, mend) {
            self.send_scrub_event(ScrubEvent::Repaired { log, result: Err(error) });
        }
    }

    fn queue_mend(&mut self, log: LogId, generation: u32, range: &DamagedRange, mend: Mend) -> Result<(), RepairError> {
        if log == META_LOG && matches!(mend, Mend::GiveUp) {
            return Err(failed("metadata records cannot be given up"));
        }
        if self.scrubber.mends.iter().any(|other| other.log == log && other.pending.mark.offsets == *range) {
            return Err(failed("the range is being repaired"));
        }
        let layout = self.layout(log).ok_or_else(|| failed("the log is not open"))?;
        let (dir, open) = self.open_log(log, generation).map_err(|error| RepairError::Failed(error.message))?;
        if open.has_unfinished_swap() {
            return Err(failed("compaction is replacing segments"));
        }
        let (pending, io) = open.defer_mend(range, mend).ok_or_else(|| failed("the damaged range has changed"))?;
        self.dirs[dir].tasks.push(Task::Deferred(io));
        self.scrubber.mends.push(RunningMend { log, layout, pending });
        Ok(())
    }

    pub(super) fn finish_mends(&mut self, now: Millis) {
        for mend in std::mem::take(&mut self.scrubber.mends) {
            let (log, mark) = (mend.log, mend.pending.mark.clone());
            // Compaction leaves a marked segment alone, so the version does not matter.
            let layout = self.layout(log).map(|layout| Layout { version: mend.layout.version, ..layout });
            let result = match mend.pending.outcome() {
                _ if layout.as_ref() != Some(&mend.layout) => Err(failed("the log was closed during the repair")),
                None => {
                    self.scrubber.mends.push(mend);
                    continue;
                }
                Some(Err(error)) => Err(RepairError::Failed(error.what)),
                Some(Ok(None)) => Err(RepairError::Mismatch),
                Some(Ok(Some(end))) => {
                    let is_moving = self.move_targets.contains_key(&log);
                    self.log_mut(log).expect("a log with a layout is open").commit_mend(&mark, end, is_moving);
                    self.publish_damage(log);
                    if end.1 == mark.offsets.end {
                        self.queue_check(log, &mark.offsets, Purpose::Mended);
                        self.scrubber.wake(now);
                    }
                    Ok(())
                }
            };
            self.send_scrub_event(ScrubEvent::Repaired { log, result });
        }
    }
}
