//! Generates a large log that uses almost no disk space: valid segments of zero-filled records, stored as sparse files.
//! Every batch has a correct length and checksum, so it passes any validation by the broker.

use kq_base::record::{BatchHeader, Builder, Codec};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::now_ms;
use std::fs::File;
use std::os::unix::fs::FileExt;
use std::path::Path;

/// Approximate size of a batch.
const BATCH_BYTES: usize = 64 << 20;
/// Batches per segment, for a total of one gigabyte.
const BATCHES: u32 = 16;
/// All non-zero bytes of a batch are within this prefix.
const HEAD_BYTES: usize = 128;

fn failed(path: &Path) -> impl Fn(std::io::Error) -> Failure {
    let what = format!("cannot write {}", path.display());
    move |error| Failure::new("DATA_DIR", what.clone()).because(error)
}

/// Replaces the log in `dir` with one of the given size. The broker must have been shut down cleanly.
///
/// # Errors
/// Fails if the files cannot be written.
pub(crate) fn grow(dir: &Path, gigabytes: u32) -> Result<(), Failure> {
    if gigabytes == 0 {
        return Ok(());
    }
    for entry in std::fs::read_dir(dir).map_err(failed(dir))?.flatten() {
        if entry.file_name().to_string_lossy().starts_with("000") {
            std::fs::remove_file(entry.path()).map_err(failed(&entry.path()))?;
        }
    }
    let batch = batch()?;
    for segment in 0..gigabytes {
        write_segment(dir, i64::from(segment * BATCHES), &batch)?;
    }
    let active = dir.join(format!("{:020}.log", gigabytes * BATCHES));
    File::create(&active).map(drop).map_err(failed(&active))
}

/// A batch with a single zero-filled record.
fn batch() -> Result<Vec<u8>, Failure> {
    let mut builder = Builder::new(Codec::None, None);
    builder.push(now_ms(), None, Some(&vec![0; BATCH_BYTES]), &[]);
    let mut batch = builder.finish();
    batch[..8].fill(0);
    if batch[HEAD_BYTES..].iter().any(|byte| *byte != 0) || BatchHeader::peek(&batch).is_err() {
        return Err(Failure::new("SPARSE", "the zero-filled batch has an unexpected layout"));
    }
    Ok(batch)
}

/// Writes a segment that repeats `batch` from offset `base`, along with its indexes.
fn write_segment(dir: &Path, base: i64, batch: &[u8]) -> Result<(), Failure> {
    let path = |ext: &str| dir.join(format!("{base:020}.{ext}"));
    let log = path("log");
    let mut index = Vec::new();
    let file = File::create(&log).map_err(failed(&log))?;
    let timestamp = BatchHeader::peek(batch).map_or(0, |header| header.max_timestamp);
    let mut head = batch[..HEAD_BYTES].to_vec();
    for n in 0..BATCHES {
        head[..8].copy_from_slice(&(base + i64::from(n)).to_be_bytes());
        let position = u64::from(n) * batch.len() as u64;
        file.write_all_at(&head, position).map_err(failed(&log))?;
        index.extend_from_slice(&n.to_be_bytes());
        index.extend_from_slice(&u32::try_from(position).unwrap_or(u32::MAX).to_be_bytes());
    }
    file.set_len(u64::from(BATCHES) * batch.len() as u64).map_err(failed(&log))?;
    // All batches have the same timestamp, so the time index needs only one entry.
    let times = [&timestamp.to_be_bytes()[..], &0u32.to_be_bytes()].concat();
    for (ext, bytes) in [("index", index), ("timeindex", times)] {
        std::fs::write(path(ext), bytes).map_err(failed(&path(ext)))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq_base::record::batch::check;
    use std::os::unix::fs::MetadataExt;

    #[test]
    fn a_long_sparse_log_uses_little_disk_space() {
        let dir = tempfile::tempdir().unwrap();
        std::fs::write(dir.path().join("00000000000000000000.snapshot"), "old").unwrap();
        grow(dir.path(), 2).unwrap();
        let file = File::open(dir.path().join("00000000000000000016.log")).unwrap();
        let data = file.metadata().unwrap();
        assert!(data.len() >= 1 << 30 && data.blocks() * 512 < 1 << 20, "{} {}", data.len(), data.blocks());
        let size = (data.len() / u64::from(BATCHES)) as usize;
        let mut last = vec![0; size];
        file.read_exact_at(&mut last, size as u64 * 15).unwrap();
        assert_eq!(BatchHeader::peek(&last).unwrap().base_offset, 31);
        assert!(check(&last).is_ok());
        assert!(dir.path().join("00000000000000000032.log").exists());
        assert!(!dir.path().join("00000000000000000000.snapshot").exists());
    }
}
