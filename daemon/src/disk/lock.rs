//! Locks a log directory, and refuses one that Apache Kafka wrote.

use kq_base::types::Uuid;
use kq_log::checkpoint::{CACHE_TRUSTED, META_PROPERTIES, RECOVERY_POINTS};
use kq_log::{METADATA_FILE, parse_dir_name};
use kq_meta::METADATA_TOPIC;
use rustix::fd::OwnedFd;
use rustix::fs::{FlockOperation, Mode, OFlags, fcntl_lock, flock};
use rustix::io::Errno;
use std::io::Read;
use std::path::Path;

/// Prefix of kqd's `meta.properties`. Kafka's file has a date comment after the first line, or has version 0.
const OWN_META_PREFIX: &str = "#\nversion=1\ncluster.id=";

/// Reason why a log directory could not be opened.
pub(super) enum OpenError {
    /// The directory cannot be used now; the node may run without it.
    Unusable(String),
    /// The node must not start.
    Fatal(String),
}

/// Refuses a directory that Apache Kafka has used, before anything in it is changed. One that Kafka has only formatted
/// is accepted.
///
/// # Errors
/// Returns a one-line message if the directory holds Kafka's data.
pub fn refuse_foreign(dir: &Path) -> Result<(), String> {
    let head = |name: &str| {
        let mut bytes = Vec::new();
        std::fs::File::open(dir.join(name)).and_then(|file| file.take(4096).read_to_end(&mut bytes)).ok()?;
        Some(String::from_utf8_lossy(&bytes).into_owned())
    };
    let refuse = |what: &str| {
        Err(format!(
            "{} holds {what} of Apache Kafka, which kqd does not take over; nothing was changed (hint: set log.dirs to an \
             empty directory, and copy topics with kq console-consumer and kq console-producer)",
            dir.display()
        ))
    };
    // kqd's metadata log has the zero topic id.
    let metadata = head(&format!("{METADATA_TOPIC}-0/{METADATA_FILE}"));
    let id = metadata.and_then(|text| Uuid::from_text(text.split_once("topic_id:")?.1.trim()));
    if id.is_some_and(|id| id != Uuid::ZERO) {
        return refuse("the metadata");
    }
    let is_own = id.is_some()
        || dir.join(CACHE_TRUSTED).exists()
        || head(META_PROPERTIES).is_some_and(|text| text.starts_with(OWN_META_PREFIX));
    let is_partition = |entry: std::fs::DirEntry| {
        let is_named_so = entry.file_name().to_str().and_then(parse_dir_name).is_some();
        let files = std::fs::read_dir(entry.path()).into_iter().flatten().flatten();
        is_named_so && files.into_iter().any(|file| file.path().extension().is_some_and(|extension| extension == "log"))
    };
    let has_partitions = || std::fs::read_dir(dir).into_iter().flatten().flatten().any(is_partition);
    if !is_own && (dir.join(RECOVERY_POINTS).exists() || has_partitions()) { refuse("the data") } else { Ok(()) }
}

/// Locks a directory against other brokers. Kafka takes an `fcntl` lock on `.lock`, and kqd 0.1.0 an `flock`; on a local
/// file system neither sees the other, so both are taken.
pub(super) fn lock(dir: &Path) -> Result<OwnedFd, OpenError> {
    let path = dir.join(".lock");
    let unwritable = |e| OpenError::Unusable(format!("cannot write to the log directory {}: {e}", dir.display()));
    let flags = OFlags::RDWR | OFlags::CREATE | OFlags::CLOEXEC;
    let fd = rustix::fs::open(&path, flags, Mode::from_raw_mode(0o644)).map_err(unwritable)?;
    let exclusive = FlockOperation::NonBlockingLockExclusive;
    let locked = flock(&fd, exclusive).and_then(|()| {
        // On NFS an flock is a record lock that conflicts with our own fcntl lock. There the latter alone covers both.
        fcntl_lock(&fd, exclusive)
            .or_else(|_| flock(&fd, FlockOperation::Unlock).and_then(|()| fcntl_lock(&fd, exclusive)))
    });
    match locked {
        Ok(()) => {
            let pid = format!("{}\n", std::process::id());
            let written = match rustix::io::pwrite(&fd, pid.as_bytes(), 0) {
                // The pid is only informative, and a broker must start on a full disk to free space.
                Err(Errno::NOSPC | Errno::DQUOT) => 0,
                written => written.map_err(unwritable)?,
            };
            let _ = rustix::fs::ftruncate(&fd, written as u64);
            Ok(fd)
        }
        Err(Errno::WOULDBLOCK | Errno::ACCESS) => {
            let owner = std::fs::read_to_string(&path).unwrap_or_default();
            let owner = owner.trim().parse::<u32>().map(|pid| format!(" (pid {pid})")).unwrap_or_default();
            Err(OpenError::Fatal(format!("the log directory {} is in use by another process{owner}", dir.display())))
        }
        Err(e) => Err(OpenError::Unusable(format!("cannot lock {}: {e}", path.display()))),
    }
}
