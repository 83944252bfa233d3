//! [`Suspects`]: segments in which a reader has failed, on their way to the [scrubber](super::scrub).
//!
//! Any part adds to this queue, and only the scrubber takes from it. Readers retry, so a segment is queued at most once
//! in [`SUSPECT_INTERVAL_MS`].

use super::logs::Logs;
use kq_base::types::{LogId, Millis, Offset};
use kq_log::Disk;
use std::collections::BTreeMap;
use std::ops::Range;

const SUSPECT_INTERVAL_MS: Millis = 10_000;

#[derive(Default)]
pub(crate) struct Suspects {
    /// When a failed read last caused a check, by log and segment.
    recent: BTreeMap<(LogId, Offset), Millis>,
    queued: Vec<Suspect>,
}

pub(crate) struct Suspect {
    pub log: LogId,
    pub dir: usize,
    /// The offsets of the whole segments.
    pub segments: Range<Offset>,
    pub since: Millis,
}

impl Suspects {
    /// Queues the segments of `offsets`, unless the first offset is known to be damaged.
    pub(crate) fn add<D: Disk>(&mut self, now: Millis, logs: &Logs<D>, log: LogId, offsets: &Range<Offset>) {
        let Some(entry) = logs.get(log) else { return };
        let first = offsets.start..offsets.start.saturating_add(1);
        let Some(open) = entry.log().filter(|open| open.segments.check_readable(first).is_ok()) else { return };
        let segments = open.segments.whole_segments(offsets);
        let key = (log, segments.start);
        self.recent.retain(|_, at| now - *at < SUSPECT_INTERVAL_MS);
        if self.recent.contains_key(&key) {
            return;
        }
        self.recent.insert(key, now);
        self.queued.push(Suspect { log, dir: entry.dir(), segments, since: now });
    }

    /// When the scrubber has to run, to take the queue.
    pub(crate) fn deadline(&self) -> Option<Millis> {
        self.queued.iter().map(|suspect| suspect.since).min()
    }

    pub(crate) fn take(&mut self) -> Vec<Suspect> {
        std::mem::take(&mut self.queued)
    }
}
