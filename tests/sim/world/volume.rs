//! A disk of limited bandwidth: the sync of a file takes time in proportion to its unsynced bytes. Writes and reads take
//! no time, as if the page cache held all files. [`Storage`](super::storage::Storage) makes the jobs wait for that time.

use kq_base::types::DiskSpace;
use kq_log::memory::{MemoryDisk, MemoryFile};
use kq_log::{Disk, DiskFile, DiskResult};
use std::collections::BTreeMap;
use std::sync::{Arc, Mutex, MutexGuard};

/// It must forward every method that [`MemoryDisk`] implements.
#[derive(Clone)]
pub struct Volume {
    disk: MemoryDisk,
    /// `None` if the bandwidth is unlimited.
    meter: Option<Meter>,
}

#[derive(Clone)]
pub struct VolumeFile {
    file: MemoryFile,
    /// The meter of a limited volume, and the path by which the file was opened.
    metered: Option<(Meter, String)>,
}

#[derive(Clone)]
struct Meter(Arc<Mutex<Counts>>);

#[derive(Default)]
struct Counts {
    bytes_per_ms: u64,
    /// By path.
    unsynced_bytes: BTreeMap<String, u64>,
    transfer_us: u64,
}

impl Meter {
    fn counts(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().expect("the mutex is not poisoned")
    }
}

impl Volume {
    pub fn new(disk: MemoryDisk, bytes_per_ms: Option<u64>) -> Volume {
        let meter = |bytes_per_ms| Meter(Arc::new(Mutex::new(Counts { bytes_per_ms, ..Counts::default() })));
        Volume { disk, meter: bytes_per_ms.map(meter) }
    }

    /// Changes the bandwidth for the syncs that begin from now on, and returns the former one.
    pub fn replace_bandwidth(&self, bytes_per_ms: u64) -> u64 {
        let mut counts = self.meter.as_ref().expect("the volume is limited").counts();
        std::mem::replace(&mut counts.bytes_per_ms, bytes_per_ms)
    }

    pub fn guard_syncs(&self) {
        self.disk.guard_syncs();
    }

    /// The time that all syncs so far need to transfer their bytes.
    pub fn transfer_us(&self) -> u64 {
        self.meter.as_ref().map_or(0, |meter| meter.counts().transfer_us)
    }

    fn wrap(&self, file: MemoryFile, path: &str) -> VolumeFile {
        VolumeFile { file, metered: self.meter.clone().map(|meter| (meter, path.to_owned())) }
    }
}

impl Disk for Volume {
    type File = VolumeFile;

    fn open(&self, path: &str) -> DiskResult<VolumeFile> {
        Ok(self.wrap(self.disk.open(path)?, path))
    }

    fn create(&self, path: &str) -> DiskResult<VolumeFile> {
        let file = self.disk.create(path)?;
        if let Some(meter) = &self.meter {
            meter.counts().unsynced_bytes.remove(path);
        }
        Ok(self.wrap(file, path))
    }

    fn elapsed_us(&self) -> u64 {
        self.disk.elapsed_us() + self.transfer_us()
    }

    fn create_dir(&self, path: &str) -> DiskResult<()> {
        self.disk.create_dir(path)
    }

    fn list(&self, path: &str) -> DiskResult<Vec<String>> {
        self.disk.list(path)
    }

    fn rename(&self, from: &str, to: &str) -> DiskResult<()> {
        self.disk.rename(from, to)
    }

    fn remove(&self, path: &str) -> DiskResult<()> {
        self.disk.remove(path)
    }

    fn remove_dir(&self, path: &str) -> DiskResult<()> {
        self.disk.remove_dir(path)
    }

    fn sync_dir(&self, path: &str) -> DiskResult<()> {
        self.disk.sync_dir(path)
    }

    fn try_link(&self, from: &str, to: &str) -> bool {
        self.disk.try_link(from, to)
    }

    fn space(&self) -> DiskResult<Option<DiskSpace>> {
        self.disk.space()
    }
}

impl VolumeFile {
    fn count_unsynced(&self, bytes: usize) {
        if let Some((meter, path)) = &self.metered {
            *meter.counts().unsynced_bytes.entry(path.clone()).or_default() += bytes as u64;
        }
    }
}

impl DiskFile for VolumeFile {
    fn write_at(&self, parts: &[&[u8]], position: u64) -> DiskResult<()> {
        self.count_unsynced(parts.iter().map(|part| part.len()).sum());
        self.file.write_at(parts, position)
    }

    /// Blocks are not scaled down like the records, so their padding does not count.
    fn write_uncached(&self, blocks: &[u8], position: u64) -> DiskResult<()> {
        self.count_unsynced(blocks.iter().filter(|byte| **byte != 0).count());
        self.file.write_uncached(blocks, position)
    }

    fn sync(&self) -> DiskResult<()> {
        if let Some((meter, path)) = &self.metered {
            let mut counts = meter.counts();
            let bytes = counts.unsynced_bytes.remove(path).unwrap_or(0);
            counts.transfer_us += bytes * 1_000 / counts.bytes_per_ms;
        }
        self.file.sync()
    }

    fn len(&self) -> DiskResult<u64> {
        self.file.len()
    }

    fn read_at(&self, buffer: &mut [u8], position: u64) -> DiskResult<usize> {
        self.file.read_at(buffer, position)
    }

    fn set_len(&self, bytes: u64) -> DiskResult<()> {
        self.file.set_len(bytes)
    }
}
