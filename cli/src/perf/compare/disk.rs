//! Directory helpers and page cache warm-up for the benchmarked brokers.

use super::child::check_interrupt;
use kq_cli_base::failure::Failure;
use rustix::fs::{Advice, fadvise};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::sync::atomic::AtomicBool;

const CHUNK_BYTES: u64 = 1 << 20;

fn failed(what: &str, path: &Path) -> impl FnOnce(std::io::Error) -> Failure {
    let what = format!("cannot {what} {}", path.display());
    move |error| Failure::new("DATA_DIR", what).because(error)
}

/// Creates `dir` as an empty directory, deleting any existing contents.
///
/// # Errors
/// Fails if it cannot be created.
pub(crate) fn recreate_dir(dir: &Path) -> Result<(), Failure> {
    let _ = std::fs::remove_dir_all(dir);
    std::fs::create_dir_all(dir).map_err(failed("make", dir))
}

/// Recursively copies the contents of `from` into `to`, creating `to` if needed.
///
/// # Errors
/// Fails on any read or write error.
pub(crate) fn copy(from: &Path, to: &Path) -> Result<(), Failure> {
    std::fs::create_dir_all(to).map_err(failed("make", to))?;
    for entry in std::fs::read_dir(from).map_err(failed("read", from))?.flatten() {
        let path = entry.path();
        let target = to.join(entry.file_name());
        if path.is_dir() {
            copy(&path, &target)?;
        } else {
            std::fs::copy(&path, &target).map_err(failed("write", &target))?;
        }
    }
    Ok(())
}

/// Writes a file of `bytes` bytes in `dir` and deletes it. On a virtual machine, the first access to a memory page can
/// be ten times slower than later ones, which would penalize the broker that runs first.
///
/// # Errors
/// Fails if the disk is full or the user interrupts.
pub(crate) fn warm_page_cache(dir: &Path, bytes: u64, stop: &AtomicBool) -> Result<(), Failure> {
    if bytes == 0 {
        return Ok(());
    }
    let path = dir.join("warm");
    let chunk = vec![0x5a; usize::try_from(CHUNK_BYTES).unwrap_or(1)];
    let written = File::create(&path).map_err(failed("write", &path)).and_then(|mut file| {
        for _ in 0..bytes.div_ceil(CHUNK_BYTES) {
            check_interrupt(stop)?;
            file.write_all(&chunk).map_err(failed("write", &path))?;
        }
        Ok(())
    });
    let _ = std::fs::remove_file(&path);
    // Freeing the blocks also causes disk I/O.
    sync_filesystem(dir);
    written
}

/// Drops the clean pages of the segments in a partition's directory from the page cache.
///
/// # Errors
/// Fails if a segment cannot be opened.
pub(crate) fn evict_from_page_cache(partition: &Path) -> Result<(), Failure> {
    let paths = std::fs::read_dir(partition).map_err(failed("read", partition))?.flatten().map(|entry| entry.path());
    for path in paths.filter(|path| path.extension().is_some_and(|extension| extension == "log")) {
        let file = File::open(&path).map_err(failed("read", &path))?;
        fadvise(&file, 0, None, Advice::DontNeed).map_err(std::io::Error::from).map_err(failed("evict", &path))?;
    }
    Ok(())
}

/// Flushes the file system so that writeback does not disturb the next measurement.
pub(crate) fn sync_filesystem(dir: &Path) {
    if let Ok(dir) = File::open(dir) {
        let _ = rustix::fs::syncfs(&dir);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn copies_and_leaves_nothing_behind() {
        let dir = tempfile::tempdir().unwrap();
        let from = dir.path().join("from");
        let to = dir.path().join("to");
        recreate_dir(&from.join("deep")).unwrap();
        std::fs::write(from.join("deep/file"), "text").unwrap();
        copy(&from, &to).unwrap();
        assert_eq!(std::fs::read_to_string(to.join("deep/file")).unwrap(), "text");
        recreate_dir(&to).unwrap();
        warm_page_cache(&to, 3 * CHUNK_BYTES - 1, &AtomicBool::new(false)).unwrap();
        assert!(warm_page_cache(&to, 1, &AtomicBool::new(true)).is_err());
        sync_filesystem(&to);
        assert_eq!(std::fs::read_dir(&to).unwrap().count(), 0);
    }
}
