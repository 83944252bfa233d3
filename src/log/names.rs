//! File and directory names, following Kafka's conventions.

use super::disk::{Disk, DiskError, DiskErrorKind, DiskFile, DiskResult, read_or_zeros};
use kq_base::event::LogName;
use kq_base::types::{Offset, TopicId};

/// The file in a partition directory that holds the topic id.
pub const METADATA_FILE: &str = "partition.metadata";
/// The file in a partition directory that holds the leader epochs.
pub(crate) const EPOCHS_FILE: &str = "leader-epoch-checkpoint";
/// The file in a partition directory that holds the checksums of the transaction indexes.
pub(super) const TXN_CHECKPOINT_FILE: &str = "txnindex-checkpoint";

pub(super) const LOG: &str = "log";
pub(super) const INDEX: &str = "index";
pub(super) const TIME_INDEX: &str = "timeindex";
pub(super) const TXN_INDEX: &str = "txnindex";
pub(super) const SNAPSHOT: &str = "snapshot";
/// An empty file, which shows that the segments below its offset were deleted on purpose.
pub(super) const START: &str = "start";
pub(super) const CLEANED: &str = ".cleaned";
pub(super) const SWAP: &str = ".swap";
pub(super) const DELETED: &str = ".deleted";
const DELETE: &str = "-delete";
const FUTURE: &str = "-future";
const STRAY: &str = "-stray";
const ASIDE: &str = "-aside";

/// `dir/00000000000000000000.ext`.
pub(super) fn segment_path(dir: &str, base: Offset, ext: &str) -> String {
    format!("{dir}/{base:020}.{ext}")
}

/// Splits `00000000000000000000.ext` into offset and extension. The extension may contain dots.
pub(super) fn parse_file_name(name: &str) -> Option<(Offset, &str)> {
    let (digits, ext) = name.split_once('.')?;
    if digits.len() != 20 || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok().map(|offset| (offset, ext))
}

/// Whether this file is a transaction index or their checkpoint.
pub(super) fn is_txn_file(name: &str) -> bool {
    name == TXN_CHECKPOINT_FILE || matches!(parse_file_name(name), Some((_, TXN_INDEX)))
}

/// Parses a `topic-partition` directory name. Returns `None` for other names, including deleted and stray directories.
pub fn parse_dir_name(name: &str) -> Option<(&str, i32)> {
    let (topic, digits) = name.rsplit_once('-')?;
    let canonical = digits == "0" || !digits.starts_with('0');
    if topic.is_empty() || !canonical || !digits.bytes().all(|b| b.is_ascii_digit()) {
        return None;
    }
    digits.parse().ok().map(|partition| (topic, partition))
}

/// Whether this is the directory of a deleted log or an unfinished copy. Such directories are removed at startup.
pub fn is_deleted_dir(name: &str) -> bool {
    name.ends_with(DELETE) || is_future_dir(name)
}

/// Whether this is the directory of a future log.
pub fn is_future_dir(name: &str) -> bool {
    name.ends_with(FUTURE)
}

/// The directory name of a log pending deletion. The topic id makes it unique without randomness.
pub fn deleted_dir_name(name: &LogName) -> String {
    unique_dir_name(name, DELETE)
}

/// The directory name of a future log, while it is being copied.
pub(super) fn future_dir_name(name: &LogName) -> String {
    unique_dir_name(name, FUTURE)
}

/// The directory name of a log that is set aside for another topic of the same name.
pub fn aside_dir_name(name: &LogName) -> String {
    unique_dir_name(name, ASIDE)
}

/// The directory name of a log that belongs to no known topic.
pub fn stray_dir_name(name: &LogName) -> String {
    unique_dir_name(name, STRAY)
}

/// Converts a set-aside directory name to the corresponding stray name.
pub fn stray_of_aside(name: &str) -> String {
    format!("{}{STRAY}", name.strip_suffix(ASIDE).unwrap_or(name))
}

/// A variant of a stray or deleted directory's name that is no longer than it: `number` replaces the end of the topic id.
pub(super) fn numbered_name(name: &str, number: u32) -> String {
    let (stem, end) = name.rsplit_once('-').unwrap_or((name, ""));
    let number = format!(".{number}");
    format!("{}{number}-{end}", &stem[..stem.floor_char_boundary(stem.len().saturating_sub(number.len()))])
}

/// True for a directory that was set aside because it belongs to no known topic.
pub fn is_stray_dir(name: &str) -> bool {
    name.ends_with(STRAY)
}

/// Whether this is the directory of a log that was set aside for another topic of the same name.
pub fn is_aside_dir(name: &str) -> bool {
    name.ends_with(ASIDE)
}

fn unique_dir_name(name: &LogName, end: &str) -> String {
    let hex: String = name.topic_id.0.iter().map(|b| format!("{b:02x}")).collect();
    let rest = format!("-{}.{hex}{end}", name.partition);
    // File names are limited to 255 bytes, and a topic name may take 249.
    let topic = &name.topic[..name.topic.floor_char_boundary(255 - rest.len())];
    format!("{topic}{rest}")
}

/// The contents of `partition.metadata`.
pub(super) fn metadata_text(topic_id: TopicId) -> String {
    format!("version: 0\ntopic_id: {topic_id}\n")
}

/// Reads the topic id of a partition directory. Returns `None` if it is missing or malformed.
///
/// # Errors
/// Any read error other than a missing file.
pub fn topic_id_of<D: Disk>(disk: &D, dir: &str) -> DiskResult<Option<TopicId>> {
    let Some(bytes) = read_optional(disk, &format!("{dir}/{METADATA_FILE}"), METADATA_BYTES_MAX)? else {
        return Ok(None);
    };
    let text = String::from_utf8_lossy(&bytes);
    Ok(text.lines().find_map(|line| TopicId::from_text(line.strip_prefix("topic_id:")?.trim())))
}

/// Whether two IDs differ by at most one corrupt character in a file. The IDs of two topics differ in dozens of bits.
pub fn is_same_topic(id: TopicId, other: TopicId) -> bool {
    id.0.iter().zip(other.0).map(|(a, b)| (a ^ b).count_ones()).sum::<u32>() <= 6
}

pub(super) const METADATA_BYTES_MAX: usize = 4 << 10;

/// Reads a whole file of at most `max` bytes. Returns `None` if it does not exist.
pub fn read_optional<D: Disk>(disk: &D, path: &str, max: usize) -> DiskResult<Option<Vec<u8>>> {
    let file = match disk.open(path) {
        Ok(file) => file,
        Err(error) if error.kind == DiskErrorKind::NotFound => return Ok(None),
        Err(error) => return Err(error),
    };
    let bytes = file.len()?;
    if bytes > max as u64 {
        return Err(DiskError {
            kind: DiskErrorKind::Io,
            what: format!("{path} has {bytes} bytes, more than the limit of {max}: move it away"),
        });
    }
    let mut content = vec![0; bytes as usize];
    // A partition's small files are validated, and rebuilt if they are damaged.
    let read = if path.contains('/') { read_or_zeros(&file, &mut content, 0)? } else { file.read_at(&mut content, 0)? };
    content.truncate(read);
    Ok(Some(content))
}

/// Removes a file if it exists.
pub fn remove_optional<D: Disk>(disk: &D, path: &str) -> DiskResult<()> {
    match disk.remove(path) {
        Err(error) if error.kind != DiskErrorKind::NotFound => Err(error),
        _ => Ok(()),
    }
}

/// Atomically replaces a small file: a crash leaves either the complete old or the complete new content.
///
/// `dir` is the parent directory, or empty for the log directory itself.
///
/// # Errors
/// Any disk error. The old content then remains in place.
pub fn replace_file<D: Disk>(disk: &D, dir: &str, name: &str, content: &[u8]) -> DiskResult<()> {
    let path = if dir.is_empty() { name.to_owned() } else { format!("{dir}/{name}") };
    let staged = format!("{path}.tmp");
    let file = disk.create(&staged)?;
    file.write_at(&[content], 0)?;
    file.sync()?;
    disk.rename(&staged, &path)?;
    disk.sync_dir(dir)
}
