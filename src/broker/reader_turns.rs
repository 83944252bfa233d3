//! [`ReaderTurns`]: the delayed reads that can continue, in the order in which they became due.
//!
//! A commit may wake thousands of them. It only queues the work, and the driver serves one reader at a time, as its budget allows.

use super::purgatory::{Callback, Token, WakeReason};
use kq_base::types::LogId;
use std::collections::VecDeque;

#[derive(Debug)]
pub(crate) enum ReaderTask {
    /// A log that has changed, and has many fetches to notify.
    Log(LogId),
    /// A fetch in the purgatory, unless it has expired since.
    Woken(Token),
    /// A fetch whose time is up.
    Expired(Callback<WakeReason>),
    /// The cache id of a share-partition whose log has new records.
    SharePartition(u64),
}

#[derive(Debug, Default)]
pub(crate) struct ReaderTurns {
    queue: VecDeque<ReaderTask>,
    /// The driver gives the turns. Otherwise every step serves all readers.
    pub is_driven: bool,
}

impl ReaderTurns {
    pub(crate) fn push(&mut self, task: ReaderTask) {
        self.queue.push_back(task);
    }

    pub(crate) fn pop(&mut self) -> Option<ReaderTask> {
        self.queue.pop_front()
    }

    #[inline]
    pub(crate) fn is_empty(&self) -> bool {
        self.queue.is_empty()
    }
}
