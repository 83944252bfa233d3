//! A log directory's write-ahead log: a round of group commit costs one write and one sync, however many logs it has.
//!
//! Appends reach their segments' page cache as usual, and all reads use the segments. The flusher [copies](writer) small
//! appends into an [entry](format). Paced jobs [sync the segments](background) later, which frees the entries. Only a
//! start after a crash [reads](replay) them.
//!
//! Whatever the write-ahead log cannot take syncs its own files: a large append, a log with new files or epochs, and
//! everything while it is full. So does the metadata log, which offline commands can therefore read without a replay.
//! If the device cannot take each byte twice, all but the smallest appends [bypass] it.

mod background;
mod bypass;
mod entries;
mod format;
mod replay;
mod writer;

pub(super) use background::{Background, BackgroundJob, BackgroundResult};
pub(super) use bypass::{BackgroundWaits, Round};
pub(super) use replay::{DAMAGED_FILE, Replayed, replay};
pub(super) use writer::{Request, RoundReport, WriteAheadLog, sync_tails};

use format::BLOCK_BYTES;

/// The sizes that follow from `log.write.ahead.max.bytes`.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Limits {
    pub total_bytes: u64,
}

impl Limits {
    /// The largest append that is copied. A larger one is worth a sync of its own, and is then written only once.
    pub(crate) fn append_bytes(self) -> u64 {
        if self.total_bytes == 0 { 0 } else { (self.file_bytes() / 4).min(128 << 10) }
    }

    /// The largest append that is copied during a bypass: half a batch of the default `batch.size`. The sync of a smaller
    /// append would rewrite more bytes than it saves, in the segment's last page and in the file system's journal.
    pub(crate) fn bypass_append_bytes(self) -> u64 {
        self.file_bytes().min(512 << 10) / 64
    }

    /// The appended bytes from which the bypass is decided. They span several background jobs, and several of the time
    /// slices in which a throttled volume grants its writes.
    fn sample_bytes(self) -> u64 {
        (self.total_bytes / 8).min(16 << 20)
    }

    fn file_bytes(self) -> u64 {
        (self.total_bytes / 16 / BLOCK_BYTES as u64).max(2) * BLOCK_BYTES as u64
    }

    fn first_file_bytes(self) -> u64 {
        self.file_bytes().min(256 << 10)
    }
}
