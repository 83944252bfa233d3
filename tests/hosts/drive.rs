//! A disk that can fail: a small ext4 file system on a loop device. A power cut loses everything that has not been
//! written to the backing file, as on a real machine. kqd, the kernel and the page cache are real.
//!
//! A drive whose backing file is on another drive fails with that drive. While the lower drive is frozen, writes and
//! syncs block. After it is shut down, they fail with EIO.

use crate::private::run;
use rustix::ioctl::{Opcode, Setter, ioctl};
use std::fs::File;
use std::path::{Path, PathBuf};

/// `EXT4_IOC_SHUTDOWN`, and its flag for not flushing the journal.
const SHUTDOWN: Opcode = 0x8004_587d;
const NO_LOG_FLUSH: u32 = 2;
const FREEZE: Opcode = 0xc004_5877;
const THAW: Opcode = 0xc004_5878;

/// A mounted disk.
pub struct Drive {
    /// The backing file.
    backing_file: PathBuf,
    /// The mount point.
    pub mount_point: PathBuf,
    is_mounted: bool,
}

impl Drive {
    /// Creates an empty disk with its backing file in `shelf`, and mounts it at `at`.
    ///
    /// # Errors
    /// Fails if the machine lacks a required tool or permission.
    pub fn new(shelf: &Path, at: &Path, megabytes: u64) -> Result<Drive, String> {
        let name = at.file_name().map(|name| name.to_string_lossy().into_owned()).unwrap_or_default();
        let plates = shelf.join(format!("{name}.disk"));
        let sized = File::create(&plates).and_then(|file| file.set_len(megabytes << 20));
        sized.and_then(|()| std::fs::create_dir_all(at)).map_err(|error| format!("{}: {error}", plates.display()))?;
        // Reserve no blocks for root, because the tests fill the disk as root.
        run("mkfs.ext4", &["-q", "-F", "-m", "0", &plates.display().to_string()])?;
        let mut drive = Drive { backing_file: plates, mount_point: at.to_owned(), is_mounted: false };
        drive.mount()?;
        Ok(drive)
    }

    /// Shuts the file system down without flushing. Further I/O fails.
    pub fn cut_power(&self) {
        self.control::<SHUTDOWN>(NO_LOG_FLUSH);
    }

    /// Blocks all writes until [`Drive::thaw`].
    pub fn freeze(&self) {
        self.control::<FREEZE>(0);
    }

    /// Unblocks writes.
    pub fn thaw(&self) {
        self.control::<THAW>(0);
    }

    pub fn free_bytes(&self) -> u64 {
        rustix::fs::statvfs(&self.mount_point).map_or(0, |space| space.f_bavail * space.f_frsize)
    }

    /// Mounts the disk, with the data that reached its backing file.
    ///
    /// # Errors
    /// Fails if the file system cannot be mounted.
    pub fn mount(&mut self) -> Result<(), String> {
        run(
            "mount",
            &["-o", "loop", &self.backing_file.display().to_string(), &self.mount_point.display().to_string()],
        )?;
        self.is_mounted = true;
        Ok(())
    }

    /// Unmounts the disk.
    ///
    /// # Errors
    /// Fails if a file on it is still open.
    pub fn unmount(&mut self) -> Result<(), String> {
        if std::mem::take(&mut self.is_mounted) {
            run("umount", &[&self.mount_point.display().to_string()])?;
        }
        Ok(())
    }

    fn control<const CODE: Opcode>(&self, argument: u32) {
        let root = File::open(&self.mount_point).expect("a mounted disk");
        #[allow(unsafe_code, reason = "the standard library cannot shut down or freeze a file system")]
        // SAFETY: each of the three ioctls reads one int and writes nothing.
        unsafe {
            ioctl(&root, Setter::<CODE, u32>::new(argument)).expect("the ioctl succeeds");
        }
    }
}

impl Drop for Drive {
    fn drop(&mut self) {
        if let Err(why) = self.unmount() {
            eprintln!("hosts: {why}");
        }
        let _ = std::fs::remove_file(&self.backing_file);
    }
}
