//! The files to copy, scanned once for all hosts. The listing is encoded once, and each chunk of content is read and
//! compressed once as long as the hosts keep pace with each other.

use super::blocks::DELTA_BYTES_MIN;
use super::chunk_cache::ChunkCache;
use super::entry::{Entry, Kind, Meta, encode, sum};
use super::identity::Identity;
use super::protect::{Excludes, enclosing_data_dir, is_data_dir};
use super::rate_limit::BandwidthLimit;
use super::replace::PARTIAL;
use super::{Item, Options};
use crate::host::each;
use kq_base::wire::Writer;
use kq_cli_base::failure::Failure;
use rustix::fs::{SeekFrom, seek};
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::AtomicU64;
use std::sync::{Mutex, PoisonError};

/// Maximum number of entries per batch.
const BATCH_ENTRIES: usize = 16_384;
/// A batch's listing must fit in one frame, with room for one more path of up to 4096 bytes.
const BATCH_BYTES: usize = 4 << 20;

/// Local files and directories to be copied to hosts.
pub struct Source {
    pub(super) items: Vec<Item>,
    pub(super) batches: Vec<Batch>,
    pub(super) pieces: ChunkCache,
    /// The bandwidth limit, if any.
    pub(super) pace: Option<BandwidthLimit>,
    /// The number of files, symlinks and directories.
    pub entries: u64,
    /// Whether the listing is complete, which makes it safe to delete extraneous files on the hosts.
    pub complete: bool,
    /// Skipped sockets, FIFOs and devices.
    pub special: Vec<PathBuf>,
    /// Skipped broker data directories.
    pub data_dirs: Vec<PathBuf>,
    pub(super) excludes: Excludes,
    /// The destination paths of everything that was skipped. They are never deleted.
    pub(super) kept: Vec<PathBuf>,
    /// The brokers' configuration files, by their destination.
    pub(super) identities: Vec<(PathBuf, Identity)>,
    /// Bytes of file content sent to hosts.
    pub bytes_sent: AtomicU64,
    read_failures: Mutex<BTreeMap<PathBuf, Failure>>,
}

/// A part of the listing.
pub(super) struct Batch {
    /// The encoded entries.
    pub listing: Vec<u8>,
    /// The index of the [`Item`] that each entry belongs to.
    pub items: Vec<u32>,
}

impl Source {
    /// Scans the items for copying to `hosts` hosts.
    ///
    /// # Errors
    /// An item does not exist or has an invalid destination. Unreadable paths below an item are reported by
    /// [`Source::read_failures`], and the rest is copied.
    pub fn scan(items: &[Item], excludes: &Excludes, options: &Options, hosts: usize) -> Result<Source, Failure> {
        let mut source = Source {
            items: items.to_vec(),
            batches: Vec::new(),
            pieces: ChunkCache::new(hosts),
            pace: options.bytes_per_s.map(BandwidthLimit::new),
            entries: 0,
            complete: true,
            special: Vec::new(),
            data_dirs: Vec::new(),
            excludes: excludes.clone(),
            kept: Vec::new(),
            identities: Vec::new(),
            bytes_sent: AtomicU64::new(0),
            read_failures: Mutex::default(),
        };
        let mut found = Vec::new();
        for (number, item) in (0..).zip(items) {
            check(item)?;
            let meta = fs::symlink_metadata(&item.from).map_err(|error| {
                let message = format!("cannot copy {}", item.from.display());
                Failure { kind: kq_cli_base::failure::Kind::Usage, ..Failure::new("FILE", message) }.because(error)
            })?;
            match enclosing_data_dir(&item.from) {
                Some(dir) => source.data_dirs.push(dir),
                None => source.walk(item, number, meta, &mut found),
            }
        }
        if options.checksum {
            source.compute_checksums(&mut found);
        }
        source.entries = found.len() as u64;
        let mut rest = found.as_slice();
        while !rest.is_empty() {
            let mut listing = Writer::new();
            let mut count = 0;
            let mut before = Path::new("");
            while let Some((entry, _)) = rest.get(count)
                && count < BATCH_ENTRIES
                && listing.len() < BATCH_BYTES
            {
                encode(entry, before, &mut listing);
                before = &entry.path;
                count += 1;
            }
            let items = rest[..count].iter().map(|(_, item)| *item).collect();
            source.batches.push(Batch { listing: listing.into_bytes(), items });
            rest = &rest[count..];
        }
        Ok(source)
    }

    /// Walks depth-first, listing each directory before its contents.
    fn walk(&mut self, item: &Item, number: u32, meta: Metadata, found: &mut Vec<(Entry, u32)>) {
        let mut open = vec![(item.from.clone(), item.to.clone(), meta)];
        while let Some((from, path, meta)) = open.pop() {
            let is_excluded = from != item.from && self.excludes.matches(&item.from, &from);
            if is_excluded || (meta.is_dir() && is_data_dir(&from)) {
                self.data_dirs.extend((!is_excluded).then_some(from));
                self.kept.push(path);
                continue;
            }
            // A link stands for its target.
            let is_file = meta.is_file() || (meta.is_symlink() && from.is_file());
            let identity = (is_file && path.to_str().is_some()).then(|| Identity::read(&from)).flatten();
            self.identities.extend(identity.map(|identity| (path.clone(), identity)));
            let own = Meta::of(&meta);
            let kind = if meta.is_dir() {
                match sorted_entries(&from) {
                    Ok(names) => open.extend(names.into_iter().rev().map(|(name, meta)| {
                        let from = from.join(&name);
                        let path = path.join(&name);
                        (from, path, meta)
                    })),
                    Err(error) => {
                        self.complete = false;
                        self.record_read_failure(&from, &error);
                    }
                }
                Kind::Directory
            } else if meta.is_symlink() {
                match fs::read_link(&from) {
                    Ok(target) => Kind::Link(target),
                    Err(error) => {
                        self.complete = false;
                        self.record_read_failure(&from, &error);
                        continue;
                    }
                }
            } else if meta.is_file() {
                let stored = if sparse(&from, &meta) { meta.blocks() * 512 } else { meta.len() };
                Kind::File { size: meta.len(), stored, sum: None }
            } else {
                self.special.push(from);
                self.kept.push(path);
                continue;
            };
            found.push((Entry { path, kind, meta: own }, number));
        }
    }

    fn compute_checksums(&self, found: &mut [(Entry, u32)]) {
        let files: Vec<usize> = (0..found.len()).filter(|at| matches!(found[*at].0.kind, Kind::File { .. })).collect();
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let sums = each(&files, cores, |at| {
            let (entry, item) = &found[*at];
            sum(&self.local_path(*item, &entry.path))
        });
        for (at, sum) in files.into_iter().zip(sums) {
            // An unreadable file is reported when it is about to be sent.
            if let (Kind::File { sum: own, .. }, Ok(sum)) = (&mut found[at].0.kind, sum) {
                *own = Some(sum);
            }
        }
    }

    /// The local path that corresponds to the destination path `there`.
    pub(super) fn local_path(&self, item: u32, there: &Path) -> PathBuf {
        let item = &self.items[item as usize];
        match there.strip_prefix(&item.to) {
            Ok(below) if !below.as_os_str().is_empty() => item.from.join(below),
            _ => item.from.clone(),
        }
    }

    /// Records a local read error, once per path regardless of the number of hosts.
    pub(super) fn record_read_failure(&self, path: &Path, error: &io::Error) {
        let failure = Failure::new("FILE", format!("cannot read {}", path.display())).because(error);
        let hint = match error.kind() {
            io::ErrorKind::PermissionDenied => "run as a user who can read it; everything else was copied",
            io::ErrorKind::ResourceBusy => {
                "try again when the file is not being written; the hosts keep their existing copy"
            }
            _ => "everything else was copied",
        };
        let mut failures = self.read_failures.lock().unwrap_or_else(PoisonError::into_inner);
        failures.entry(path.to_owned()).or_insert_with(|| failure.hint(hint));
    }

    /// The local paths that could not be read.
    pub fn read_failures(&self) -> Vec<Failure> {
        self.read_failures.lock().unwrap_or_else(PoisonError::into_inner).values().cloned().collect()
    }
}

fn check(item: &Item) -> Result<(), Failure> {
    let to = &item.to;
    let plain = to.components().all(|part| !matches!(part, std::path::Component::ParentDir));
    if to.is_absolute() && plain && to.parent().is_some() {
        return Ok(());
    }
    let message = format!("cannot copy {} to `{}`", item.from.display(), to.display());
    Err(Failure::usage(message).hint("the destination must be an absolute path below /, without `..`"))
}

/// Whether a file has holes. A low block count alone may be due to a compressing file system.
fn sparse(path: &Path, meta: &Metadata) -> bool {
    let hole = || Some(seek(File::open(path).ok()?, SeekFrom::Hole(0)).ok()? < meta.len());
    meta.len() >= DELTA_BYTES_MIN && meta.blocks() * 512 < meta.len() && hole().unwrap_or(false)
}

/// The entries of a directory, sorted by name.
fn sorted_entries(dir: &Path) -> io::Result<Vec<(std::ffi::OsString, Metadata)>> {
    let mut names = Vec::new();
    for entry in fs::read_dir(dir)? {
        let entry = entry?;
        // This machine may also be a destination. Skip temporary files from interrupted copies.
        if entry.file_name().as_encoded_bytes().starts_with(PARTIAL.as_bytes()) {
            continue;
        }
        match entry.metadata() {
            Ok(meta) => names.push((entry.file_name(), meta)),
            // Deleted since the directory was read.
            Err(error) if error.kind() == io::ErrorKind::NotFound => {}
            Err(error) => return Err(error),
        }
    }
    names.sort_unstable_by(|(a, _), (b, _)| a.cmp(b));
    Ok(names)
}
