//! [`LogSizes`]: the latest measurement of the open logs.

use super::Replicas;
use kq_base::types::{LogId, Offset};
use std::ops::Range;

#[derive(Debug)]
pub(crate) struct LogSize {
    pub log: LogId,
    pub bytes: u64,
    /// The offsets that were written when the log was measured. Queued appends are not in its size.
    pub offsets: Range<Offset>,
}

/// Ordered by log.
#[derive(Debug, Default)]
pub(crate) struct LogSizes(Vec<LogSize>);

impl LogSizes {
    /// Takes the content of [`Input::LogSizes`](kq_step::Input::LogSizes).
    pub(super) fn new(sizes: &[(LogId, u64)], replicas: &Replicas) -> LogSizes {
        let with_offsets = |&(log, bytes): &(LogId, u64)| {
            let open = replicas.hosted(log).and_then(|hosted| hosted.open_replica());
            LogSize { log, bytes, offsets: open.map_or(0..0, |(replica, _)| replica.start()..replica.appended()) }
        };
        LogSizes(sizes.iter().map(with_offsets).collect())
    }

    pub(crate) fn get(&self, log: LogId) -> Option<&LogSize> {
        self.0.get(self.0.binary_search_by_key(&log, |size| size.log).ok()?)
    }

    pub(crate) fn all(&self) -> &[LogSize] {
        &self.0
    }
}
