//! Records why each log start offset has moved, for the next start and for the node.

use super::{StorageManager, checkpoint_key};
use crate::log::Disk;
use crate::log::checkpoint::Offsets;
use crate::log::start_reasons::StartReasons;
use crate::removal::{LogStart, StartReason};
use crate::step::Input;
use crate::types::{LogId, META_LOG, Offset};

impl<D: Disk> StorageManager<D> {
    /// Call this when the records below `offset` leave a log.
    pub(super) fn record_moved_start(&mut self, log: LogId, offset: Offset, reason: StartReason) {
        self.update_start_reason(log, |known| known.moved_to(offset, reason));
    }

    /// Call this when a log has been opened.
    pub(super) fn record_found_start(&mut self, log: LogId, offset: Offset) {
        self.update_start_reason(log, |known| known.found_at(offset));
    }

    pub(super) fn mark_older_records(&mut self, log: LogId, are_kept: bool) {
        self.update_start_reason(log, |known| known.before_leader(are_kept));
        if let Some(dir) = self.entry(log).map(|entry| entry.dir) {
            self.dirs[dir].due.log_starts = true;
        }
    }

    /// The reasons for a directory's checkpoint of `starts`.
    pub(super) fn start_reasons(&self, dir: usize, starts: &Offsets) -> StartReasons {
        let mut reasons = self.dirs[dir].start_reasons.clone();
        for entry in self.entries.iter().flatten().filter(|entry| !entry.keeps_loss) {
            reasons.extend(entry.start_reason.map(|start| (checkpoint_key(&entry.name), start)));
        }
        reasons.retain(|key, start| (start.offset() > 0 || start.is_before_leader()) && starts.contains_key(key));
        reasons
    }

    fn update_start_reason(&mut self, log: LogId, change: impl FnOnce(LogStart) -> LogStart) {
        // The metadata log has no reasons.
        if log == META_LOG {
            return;
        }
        // An effect may follow the deletion of its log.
        let Some(Some(entry)) = self.entries.get_mut(log.0 as usize) else { return };
        let stored = || self.dirs[entry.dir].start_reasons.get(&checkpoint_key(&entry.name)).copied();
        let start = change(entry.start_reason.or_else(stored).unwrap_or_default());
        if entry.start_reason.replace(start).unwrap_or_default() != start {
            self.out.inputs.push(Input::StartReason { log, start });
        }
    }
}
