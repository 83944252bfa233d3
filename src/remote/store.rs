//! [`ObjectStore`]: the interface to the bucket. kqd implements it with real stores, and the simulator with memory.

use std::fmt;
use std::future::Future;
use std::ops::Range;
use std::pin::Pin;
use std::rc::Rc;

/// The store that a job uses. A job runs on one thread, so neither it nor its futures need to be `Send`.
pub type Store = Rc<dyn ObjectStore>;

pub type StoreResult<T> = Result<T, StoreError>;

pub type StoreFuture<'a, T> = Pin<Box<dyn Future<Output = StoreResult<T>> + 'a>>;

/// The category of a [`StoreError`].
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreErrorKind {
    /// The bucket exists, and has no such object.
    NotFound,
    /// The condition of a put does not hold. A retried put may also fail against its own success.
    Conflict,
    /// Any other failure of a request. A write may have been applied, or may still be.
    Unavailable,
    /// An object fails its checksum, or has an unknown format.
    Damaged,
    /// A later leader or another cluster owns the partition, or its topic is deleted.
    Fenced,
    /// The local log cannot be read, or conflicts with the bucket.
    Local,
}

/// A failed request or job. A store returns `NotFound`, `Conflict`, `Unavailable`, or `Damaged` for a short object.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoreError {
    pub kind: StoreErrorKind,
    /// What failed and where. It is logged and sent to clients, so it must hold no credentials.
    pub message: String,
}

impl StoreError {
    pub fn new(kind: StoreErrorKind, message: impl Into<String>) -> Self {
        StoreError { kind, message: message.into() }
    }

    /// Whether an object is missing or damaged, so that a retry is unlikely to help.
    pub fn is_lost_object(&self) -> bool {
        matches!(self.kind, StoreErrorKind::NotFound | StoreErrorKind::Damaged)
            && !self.message.ends_with(super::format::NEWER_FORMAT)
    }
}

impl fmt::Display for StoreError {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.message)
    }
}

impl std::error::Error for StoreError {}

/// Identifies the content of an object for a conditional put. Only the store interprets it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ObjectVersion {
    pub e_tag: Option<String>,
    /// The generation, which GCS compares instead of the ETag.
    pub version: Option<String>,
}

/// The condition of a put.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PutMode {
    Overwrite,
    /// The object must not exist (If-None-Match).
    Create,
    /// The object must exist with this version (If-Match).
    Update(ObjectVersion),
}

/// A bucket. Keys are relative to the configured prefix, and consist of `A-Za-z0-9._-` and `/`.
///
/// Reads and lists are strongly consistent, and an object appears whole or not at all. Every request must end: a store
/// has its own timeouts and retries.
pub trait ObjectStore {
    /// A whole object, never from a cache.
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Vec<u8>, ObjectVersion)>;

    /// The size of an object. By default, this downloads it.
    fn size<'a>(&'a self, key: &'a str) -> StoreFuture<'a, u64> {
        Box::pin(async move { Ok(self.get(key).await?.0.len() as u64) })
    }

    /// Writes an object durably.
    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>, mode: PutMode) -> StoreFuture<'a, ObjectVersion>;

    /// Begins an object of any size, under a key that is never used again.
    fn upload<'a>(&'a self, key: &'a str) -> Box<dyn Upload + 'a>;

    /// A range of an immutable object of `object_bytes`. It may come from a cache. `is_sequential`: the bytes after it
    /// will probably be read next. The caller verifies the result.
    fn read<'a>(
        &'a self,
        key: &'a str,
        object_bytes: u64,
        range: Range<u64>,
        is_sequential: bool,
    ) -> StoreFuture<'a, Vec<u8>>;

    /// Hint: a reader is about to reach this range, and continues from there. Must not wait.
    fn prefetch(&self, _key: &str, _object_bytes: u64, _range: Range<u64>) {}

    /// Drops an object from the cache, because it failed its checksum.
    fn evict(&self, _key: &str) {}

    /// The keys of all objects below `prefix`, which ends in `/`, in any order.
    fn list<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>>;

    /// The names of the directories directly below `prefix`, which ends in `/`, in any order and without slashes.
    fn list_directories<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>>;

    /// Deletes objects, in any order. A missing object is no error.
    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()>;
}

/// An object that is being written. The store divides it into parts if it is large. The caller ends it with one call
/// of `finish` or `abort`. After a failed `finish`, the store removes the parts itself.
pub trait Upload {
    /// Appends bytes, usually about a mebibyte.
    fn write(&mut self, bytes: Vec<u8>) -> StoreFuture<'_, ()>;

    /// Makes the object visible and durable.
    fn finish(&mut self) -> StoreFuture<'_, ()>;

    /// Discards the parts.
    fn abort(&mut self) -> StoreFuture<'_, ()>;
}
