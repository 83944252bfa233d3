//! The exchange between storage, which finds and repairs damage, and the broker, which obtains intact batches.

use kq_base::event::StorageError;
use kq_base::monitoring::health::DamagedRange;
use kq_base::types::{LogId, Millis, Offset};
use std::ops::Range;

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScrubCommand {
    /// Start a pass at full speed over these logs, or over all. Answered by [`ScrubEvent::Progress`].
    Start { logs: Option<Vec<LogId>> },
    /// A reader suspects damage: check the segments of these offsets now. Answered by [`ScrubEvent::Verified`].
    Verify { log: LogId, offsets: Range<Offset> },
    /// Read the batches in `offsets` for another replica. Answered by [`ScrubEvent::Read`].
    Read { token: u64, log: LogId, offsets: Range<Offset>, bytes_max: u32 },
    /// Repair a damaged range from its start, with as many batches as there are. Answered by [`ScrubEvent::Repaired`].
    Repair { log: LogId, generation: u32, range: DamagedRange, batches: Vec<u8> },
    /// The operator accepts the loss of a range, so that readers get past it. Answered by [`ScrubEvent::Repaired`].
    GiveUp { log: LogId, generation: u32, range: DamagedRange },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ScrubEvent {
    /// All known damage of a log, ascending. Sent when it changes, and after a log with damage is opened.
    Damage {
        log: LogId,
        ranges: Vec<DamagedRange>,
    },
    /// Follows the [`ScrubEvent::Damage`] that the check has caused. `is_complete`: nothing has interrupted it.
    Verified {
        log: LogId,
        offsets: Range<Offset>,
        is_complete: bool,
    },
    /// Verified whole batches, at least one, up to the first damage. Empty if compaction has left none.
    Read {
        token: u64,
        result: Result<Vec<u8>, StorageError>,
    },
    /// Follows the [`ScrubEvent::Damage`] with what is left.
    Repaired {
        log: LogId,
        result: Result<(), RepairError>,
    },
    /// The producer state of this generation was rebuilt around damage that is gone. Reopening the log completes it.
    StateOutdated {
        log: LogId,
        generation: u32,
    },
    Progress(ScrubProgress),
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum RepairError {
    /// The batches are not those that this replica had, as when the source is compacted differently.
    Mismatch,
    /// It may work later.
    Failed(String),
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ScrubProgress {
    /// A pass of [`ScrubCommand::Start`] is running. The byte counts are those of the latest such pass.
    pub is_running: bool,
    pub checked_bytes: u64,
    pub total_bytes: u64,
    /// That pass could not read a log.
    pub has_failed: bool,
    /// When every directory last completed a pass of either kind.
    pub completed_at: Option<Millis>,
}
