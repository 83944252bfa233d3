//! Distinguishes long work in a log directory from a system call that hangs, by counting the operations that begin.

use super::RealDisk;
use kq_connect::mounts::Mount;
use kq_log::Disk;
use std::cell::Cell;
use std::path::Path;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicBool, AtomicU64};
use std::sync::mpsc::{RecvTimeoutError, Sender, channel};
use std::time::Duration;

/// The sectors that a device must write during a `syncfs` for one step of progress: 16 MiB.
const STEP_SECTORS: u64 = 32 << 10;
/// The position of the written sectors in a block device's `stat` file.
const WRITTEN_SECTORS_FIELD: usize = 6;
/// The watchdog counts checks instead of time, so a paused process loses only one.
const WATCHDOG_CHECKS: u32 = 10;

thread_local! {
    static IS_FLUSHER: Cell<bool> = const { Cell::new(false) };
}

/// Only a flusher's operations count: reads and writes in the page cache go on while syncs hang.
pub(super) fn mark_flusher_thread() {
    IS_FLUSHER.set(true);
}

#[derive(Default)]
pub(super) struct Progress {
    pub device: Option<u64>,
    /// The block device whose counters show the progress of `syncfs`.
    block_device: Option<u64>,
    operations: AtomicU64,
    running_syncfs: AtomicU64,
    counts_all_threads: AtomicBool,
}

impl Progress {
    pub(crate) fn new(device: Option<u64>, path: &Path) -> Progress {
        // Btrfs numbers each subvolume like a device of its own, which has no counters.
        let source = || Some(rustix::fs::stat(Mount::of(path, Path::new("/proc/self"))?.source()).ok()?.st_rdev);
        let block_device = device.filter(|device| rustix::fs::major(*device) != 0).or_else(source);
        Progress { device, block_device, ..Progress::default() }
    }

    pub(crate) fn count(&self) {
        if IS_FLUSHER.get() || self.counts_all_threads.load(Relaxed) {
            self.operations.fetch_add(1, Relaxed);
        }
    }

    /// One `syncfs` may write gigabytes, so the device's own counter shows its progress.
    pub(crate) fn during_syncfs(&self, sync: impl FnOnce() -> bool) -> bool {
        self.count();
        self.running_syncfs.fetch_add(1, Relaxed);
        let is_synced = sync();
        self.running_syncfs.fetch_sub(1, Relaxed);
        is_synced
    }

    /// A number that changes with any progress. Reading it does not wait for the disk.
    pub(crate) fn value(&self) -> u64 {
        let sectors = self.block_device.filter(|_| self.running_syncfs.load(Relaxed) > 0).and_then(written_sectors);
        self.operations.load(Relaxed) + sectors.unwrap_or(0) / STEP_SECTORS
    }
}

fn written_sectors(device: u64) -> Option<u64> {
    let path = format!("/sys/dev/block/{}:{}/stat", rustix::fs::major(device), rustix::fs::minor(device));
    std::fs::read_to_string(path).ok()?.split_whitespace().nth(WRITTEN_SECTORS_FIELD)?.parse().ok()
}

/// Calls `on_hang` if no thread makes progress on any of `disks` for `timeout`. Dropping the result ends the watchdog.
pub(crate) fn start_watchdog(
    disks: Vec<RealDisk>,
    timeout: Duration,
    on_hang: impl FnOnce() + Send + 'static,
) -> Sender<()> {
    disks.iter().for_each(|disk| disk.progress().counts_all_threads.store(true, Relaxed));
    let (guard, ended) = channel::<()>();
    let watch = move || {
        let total = || disks.iter().map(Disk::flush_progress).sum::<u64>();
        let mut seen = total();
        let mut idle_checks = 0;
        while idle_checks < WATCHDOG_CHECKS {
            if ended.recv_timeout(timeout / WATCHDOG_CHECKS) != Err(RecvTimeoutError::Timeout) {
                return;
            }
            let current = total();
            idle_checks = if current == seen { idle_checks + 1 } else { 0 };
            seen = current;
        }
        on_hang();
    };
    // Without the thread, the caller waits for as long as the disk does.
    drop(std::thread::Builder::new().name("kqd-watchdog".into()).spawn(watch));
    guard
}
