//! A store in a directory, which several brokers may share. An object is a file, and its ETag is the content's hash.
//!
//! A write is synced under a temporary name and then renamed. A lock on one file makes the test of its condition and
//! the rename atomic. Requests block the job's thread, and reads use the page cache in place of kq's own.

use super::client::truncated;
use aws_lc_rs::digest::{SHA256, digest};
use base64::prelude::{BASE64_STANDARD, Engine};
use kq_config::StoreSettings;
use kq_remote::{ObjectStore, ObjectVersion, PutMode, StoreError, StoreErrorKind, StoreFuture, StoreResult, Upload};
use std::collections::BTreeSet;
use std::fs::{self, File, TryLockError};
use std::io::{self, ErrorKind, Write};
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use tempfile::NamedTempFile;

/// Holds the lock file and unfinished writes. It also tells the store from the empty mount point of a lost file system.
const WORK_DIR: &str = ".kq";
const LOCK_FILE: &str = "lock";
const TEMPORARY_PREFIX: &str = "upload-";
const LOCK_RETRY: Duration = Duration::from_millis(1);

#[derive(Clone)]
pub(super) struct DirectoryStore {
    root: PathBuf,
    /// A paused broker may hold the lock.
    lock_wait: Duration,
    /// The directory is created once. If it disappears later, the store is down, and not empty.
    is_created: Arc<AtomicBool>,
}

impl DirectoryStore {
    pub(crate) fn new(settings: &StoreSettings) -> DirectoryStore {
        let lock_wait = Duration::from_millis(settings.request_timeout_ms.unsigned_abs());
        DirectoryStore { root: PathBuf::from(&settings.bucket), lock_wait, is_created: Arc::default() }
    }

    /// Runs a request on the path of `key`.
    fn request<T>(&self, verb: &str, key: &str, run: impl FnOnce(&Path) -> io::Result<T>) -> StoreResult<T> {
        let path = self.root.join(key);
        let failed = |kind: StoreErrorKind, why: String| {
            StoreError::new(kind, format!("cannot {verb} {}: {why}", path.display()))
        };
        // Manifests name the objects, and a damaged one must not reach outside the directory.
        if key.starts_with('/') || key.split('/').any(|name| name == "..") {
            return Err(failed(StoreErrorKind::Unavailable, "the key is invalid".to_owned()));
        }
        self.create_once().map_err(|error| failed(StoreErrorKind::Unavailable, error.to_string()))?;
        let result = run(&path);
        if let Err(error) = fs::metadata(self.root.join(WORK_DIR)) {
            let why = format!("the store is gone: {error} (hint: check that {} is mounted)", self.root.display());
            return Err(failed(StoreErrorKind::Unavailable, why));
        }
        result.map_err(|error| match error.kind() {
            ErrorKind::NotFound if verb == "read" => failed(StoreErrorKind::NotFound, error.to_string()),
            ErrorKind::UnexpectedEof => truncated(key),
            _ => failed(StoreErrorKind::Unavailable, error.to_string()),
        })
    }

    /// Creates the store, and removes the unfinished writes of processes that have ended.
    fn create_once(&self) -> io::Result<()> {
        if self.is_created.load(Ordering::Relaxed) {
            return Ok(());
        }
        let work_dir = self.root.join(WORK_DIR);
        let existing = work_dir.ancestors().find(|dir| dir.exists()).unwrap_or(&self.root);
        fs::create_dir_all(&work_dir)?;
        sync_directories(&work_dir, existing)?;
        for entry in fs::read_dir(&work_dir)? {
            let entry = entry?;
            if entry.file_name().to_string_lossy().starts_with(TEMPORARY_PREFIX)
                && File::options().write(true).open(entry.path()).is_ok_and(|file| file.try_lock().is_ok())
            {
                found(fs::remove_file(entry.path()))?;
            }
        }
        self.is_created.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Excludes all other renames and deletions until the file is dropped.
    fn lock(&self) -> io::Result<File> {
        let path = self.root.join(WORK_DIR).join(LOCK_FILE);
        let file = File::options().create(true).truncate(false).write(true).open(&path)?;
        let started = Instant::now();
        loop {
            match file.try_lock() {
                Ok(()) => return Ok(file),
                Err(TryLockError::WouldBlock) if started.elapsed() < self.lock_wait => std::thread::sleep(LOCK_RETRY),
                Err(error) => return Err(io::Error::other(format!("cannot lock {}: {error}", path.display()))),
            }
        }
    }

    /// A new file that only its owner may read, and that is locked while it is in use.
    fn temporary(&self) -> io::Result<NamedTempFile> {
        let file = NamedTempFile::with_prefix_in(TEMPORARY_PREFIX, self.root.join(WORK_DIR))?;
        file.as_file().lock()?;
        Ok(file)
    }

    /// Makes the file the object at `path`. Returns false if the condition does not hold.
    fn commit(&self, file: NamedTempFile, path: &Path, mode: &PutMode) -> io::Result<bool> {
        file.as_file().sync_all()?;
        let dir = path.parent().unwrap_or(&self.root);
        let lock = self.lock()?;
        let holds = match mode {
            PutMode::Overwrite => true,
            PutMode::Create => !path.try_exists()?,
            PutMode::Update(version) => found(fs::read(path))?.is_some_and(|bytes| version_of(&bytes) == *version),
        };
        if holds {
            fs::create_dir_all(dir)?;
            file.persist(path)?;
            drop(lock);
            sync_directories(dir, &self.root)?;
        }
        Ok(holds)
    }

    /// Removes a file, and the directories that become empty.
    fn remove(&self, path: &Path) -> io::Result<()> {
        // The last close frees the blocks, which is slow, so it comes after the lock is released.
        let _held = File::open(path);
        let _lock = self.lock()?;
        found(fs::remove_file(path))?;
        for dir in path.ancestors().skip(1).take_while(|dir| *dir != self.root.as_path()) {
            if fs::remove_dir(dir).is_err() {
                break;
            }
        }
        Ok(())
    }
}

impl ObjectStore for DirectoryStore {
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Vec<u8>, ObjectVersion)> {
        Box::pin(async move {
            self.request("read", key, |path| {
                let bytes = fs::read(path)?;
                // The writer may not have synced its rename yet, and the caller may delete local records.
                sync_directories(path.parent().unwrap_or(&self.root), &self.root)?;
                let version = version_of(&bytes);
                Ok((bytes, version))
            })
        })
    }

    fn size<'a>(&'a self, key: &'a str) -> StoreFuture<'a, u64> {
        Box::pin(async move { self.request("read", key, |path| Ok(fs::metadata(path)?.len())) })
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>, mode: PutMode) -> StoreFuture<'a, ObjectVersion> {
        Box::pin(async move {
            let is_written = self.request("write", key, |path| {
                let mut file = self.temporary()?;
                file.write_all(&bytes)?;
                self.commit(file, path, &mode)
            })?;
            let conflict = || StoreError::new(StoreErrorKind::Conflict, format!("another writer has changed {key}"));
            is_written.then(|| version_of(&bytes)).ok_or_else(conflict)
        })
    }

    fn upload<'a>(&'a self, key: &'a str) -> Box<dyn Upload + 'a> {
        Box::new(DirectoryUpload { store: self, key, file: None })
    }

    fn read<'a>(&'a self, key: &'a str, _: u64, range: Range<u64>, _: bool) -> StoreFuture<'a, Vec<u8>> {
        Box::pin(async move {
            self.request("read", key, |path| {
                let mut bytes = vec![0; range.end.saturating_sub(range.start) as usize];
                File::open(path)?.read_exact_at(&mut bytes, range.start)?;
                Ok(bytes)
            })
        })
    }

    fn list<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async move {
            let mut keys = Vec::new();
            let mut prefixes = vec![prefix.to_owned()];
            while let Some(prefix) = prefixes.pop() {
                for (name, is_dir) in self.request("list", &prefix, entries)? {
                    match is_dir {
                        true => prefixes.push(format!("{prefix}{name}/")),
                        false => keys.push(format!("{prefix}{name}")),
                    }
                }
            }
            Ok(keys)
        })
    }

    fn list_directories<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async move {
            let entries = self.request("list", prefix, entries)?;
            Ok(entries.into_iter().filter_map(|(name, is_dir)| is_dir.then_some(name)).collect())
        })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        Box::pin(async move {
            keys.iter().try_for_each(|key| self.request("delete", key, |path| self.remove(path)))?;
            let dirs: BTreeSet<&str> = keys.iter().map(|key| key.rsplit_once('/').map_or("", |(dir, _)| dir)).collect();
            dirs.into_iter().try_for_each(|dir| self.request("sync", dir, |path| sync_directories(path, &self.root)))
        })
    }
}

struct DirectoryUpload<'a> {
    store: &'a DirectoryStore,
    key: &'a str,
    file: Option<NamedTempFile>,
}

impl DirectoryUpload<'_> {
    fn take_file(&mut self) -> io::Result<NamedTempFile> {
        self.file.take().map_or_else(|| self.store.temporary(), Ok)
    }
}

impl Upload for DirectoryUpload<'_> {
    fn write(&mut self, bytes: Vec<u8>) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let store = self.store;
            let key = self.key;
            store.request("upload", key, |_| {
                let file = self.take_file()?;
                self.file.insert(file).write_all(&bytes)
            })
        })
    }

    fn finish(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(async move {
            let store = self.store;
            let key = self.key;
            store.request("upload", key, |path| store.commit(self.take_file()?, path, &PutMode::Overwrite)).map(drop)
        })
    }

    fn abort(&mut self) -> StoreFuture<'_, ()> {
        self.file = None;
        Box::pin(std::future::ready(Ok(())))
    }
}

fn version_of(bytes: &[u8]) -> ObjectVersion {
    ObjectVersion { e_tag: Some(BASE64_STANDARD.encode(digest(&SHA256, bytes))), version: None }
}

/// Returns `None` for a missing file.
fn found<T>(result: io::Result<T>) -> io::Result<Option<T>> {
    match result {
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
        other => other.map(Some),
    }
}

/// Syncs `dir` and its ancestors up to `top`, unless they have been removed.
fn sync_directories(dir: &Path, top: &Path) -> io::Result<()> {
    let mut dirs = dir.ancestors().take_while(|dir| dir.starts_with(top));
    dirs.try_for_each(|dir| found(File::open(dir))?.map_or(Ok(()), |dir| dir.sync_all()))
}

/// The names in a directory, each with whether it is a directory itself.
fn entries(dir: &Path) -> io::Result<Vec<(String, bool)>> {
    let mut entries = Vec::new();
    for entry in found(fs::read_dir(dir))?.into_iter().flatten() {
        let entry = entry?;
        if let (Ok(name), Some(kind)) = (entry.file_name().into_string(), found(entry.file_type())?) {
            entries.push((name, kind.is_dir()));
        }
    }
    Ok(entries)
}
