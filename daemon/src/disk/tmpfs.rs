//! Makes the log directories on a tmpfs or ramfs look like one disk no larger than a share of the memory limit.
//!
//! A cgroup counts such files against its limit, and the kernel cannot evict them. With the smaller size, the warnings
//! and refusals of a full disk come before the kill.

use super::handle::lock;
use crate::runtime::memory::{self, Source};
use kq_base::limits::Pool;
use kq_base::types::DiskSpace;
use std::collections::BTreeSet;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::Mutex;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// The magic numbers of tmpfs and ramfs.
const FILE_SYSTEMS: [u32; 2] = [0x0102_1994, 0x8584_58f6];
/// The unit of `st_blocks`.
const BLOCK_BYTES: u64 = 512;

/// The log directories that divide the share among themselves.
static DIRS: Mutex<BTreeSet<PathBuf>> = Mutex::new(BTreeSet::new());
static HELD_BYTES: AtomicU64 = AtomicU64::new(0);

/// Takes a log directory by its real path. It counts if it is in memory, and the limit is lower than the machine's memory.
pub(super) fn register(dir: &Path) {
    if memory::source() != Source::Machine && is_in_memory(dir) {
        lock(&DIRS).insert(dir.to_owned());
    }
}

/// What the directories held when their space was last sampled.
pub(crate) fn held_bytes() -> u64 {
    HELD_BYTES.load(Relaxed)
}

/// The size of the share and its free part, if the share applies to `path`.
pub(super) fn share_of(path: &Path) -> Option<DiskSpace> {
    let dirs = lock(&DIRS).clone();
    if dirs.is_empty() || !is_in_memory(path) {
        return None;
    }

    // The file system's own figure would include the files of other programs, and a ramfs has none.
    let held_bytes: u64 = dirs.iter().map(|dir| allocated_bytes(dir)).sum();
    HELD_BYTES.store(held_bytes, Relaxed);
    let total_bytes = memory::limit().of(Pool::Tmpfs) as u64;
    Some(DiskSpace { total_bytes, usable_bytes: total_bytes.saturating_sub(held_bytes) })
}

fn is_in_memory(path: &Path) -> bool {
    rustix::fs::statfs(path).is_ok_and(|stat| FILE_SYSTEMS.contains(&(stat.f_type as u32)))
}

/// The space of all files below a directory. A file that is removed meanwhile counts as empty.
fn allocated_bytes(dir: &Path) -> u64 {
    let Ok(entries) = std::fs::read_dir(dir) else { return 0 };
    let mut bytes = 0;
    for entry in entries.flatten() {
        let Ok(metadata) = entry.metadata() else { continue };
        bytes += if metadata.is_dir() { allocated_bytes(&entry.path()) } else { metadata.blocks() * BLOCK_BYTES };
    }
    bytes
}
