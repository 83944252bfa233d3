//! The exchange between storage, which keeps the records that are set aside, and the broker, which decides on them.

use kq_base::event::StorageError;
use kq_log::removal::Removal;
use kq_log::{Stray, StrayBatches, StrayCursor};

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetAsideCommand {
    /// Answered by [`SetAsideEvent::Read`].
    Read { token: u64, dir: usize, folder: String, from: StrayCursor },
    /// A later [`SetAsideEvent::Listed`] shows the result.
    Discard { dir: usize, folder: String, removal: Removal },
    /// Remove the bytes of a topic's deleted records that wait in its directories, and overwrite the write-ahead logs.
    /// Each log directory answers with [`SetAsideEvent::Erased`].
    Erase { token: u64, topic: String },
}

#[derive(Clone, Debug, PartialEq, Eq)]
pub enum SetAsideEvent {
    /// All that a log directory has. Sent once the node is ready, after each change, and at each probe unless it is empty.
    Listed {
        dir: usize,
        strays: Vec<Stray>,
    },
    Read {
        token: u64,
        result: Result<StrayBatches, StorageError>,
    },
    Erased {
        token: u64,
        result: Result<(), StorageError>,
    },
}
