//! The probe: a small synced write by the flusher, which shows that an idle log directory still works.

use kq_base::types::DiskSpace;
use kq_log::{Disk, DiskErrorKind, DiskFile, DiskResult};

const PROBE_FILE: &str = ".kq_probe";

pub(crate) struct Probe {
    privileged_bytes: u64,
    /// The duration of the write and its sync.
    pub elapsed_us: DiskResult<u64>,
    pub space: DiskResult<Option<DiskSpace>>,
    pub file_system: Option<u64>,
    pub allocation: DiskResult<()>,
}

impl Probe {
    /// Blocks.
    pub(crate) fn run<D: Disk>(disk: &D) -> Probe {
        Probe {
            elapsed_us: write(disk),
            space: disk.space(),
            privileged_bytes: disk.privileged_bytes(),
            file_system: disk.file_system(),
            allocation: disk.check_allocation(),
        }
    }

    /// The size of the file system without the space for privileged users, if it is known.
    pub(crate) fn unprivileged_space(&self) -> Option<DiskSpace> {
        let Ok(Some(space)) = self.space else { return None };
        Some(space.without(self.privileged_bytes))
    }
}

/// Overwrites the file, which needs no free space. It is never read, so its name need not be durable.
fn write<D: Disk>(disk: &D) -> DiskResult<u64> {
    let file = match disk.open(PROBE_FILE) {
        Err(error) if error.kind == DiskErrorKind::NotFound => disk.create(PROBE_FILE)?,
        opened => opened?,
    };
    let started = disk.elapsed_us();
    // Some file systems skip a write that changes nothing.
    file.write_at(&[started.to_be_bytes().as_slice()], 0)?;
    file.sync()?;
    Ok(disk.elapsed_us() - started)
}
