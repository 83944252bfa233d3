//! An object store in memory that answers at once.

use crate::{ObjectStore, ObjectVersion, PutMode, StoreError, StoreErrorKind, StoreFuture, StoreResult, Upload};
use std::cell::{Cell, RefCell};
use std::collections::BTreeMap;
use std::future::{Future, ready};
use std::ops::Range;
use std::task::{Context, Poll, Waker};

/// Runs before a request, and may fail it.
type Interruption = Box<dyn FnOnce() -> StoreResult<()>>;

#[derive(Default)]
pub(crate) struct MemoryStore {
    objects: RefCell<BTreeMap<String, (Vec<u8>, ObjectVersion)>>,
    pub requests: Cell<usize>,
    /// The bytes of all range reads.
    pub read_bytes: Cell<u64>,
    interruption: RefCell<Option<(usize, Interruption)>>,
    /// Each conditional put is applied, and then fails like its own retry.
    pub repeats_puts: Cell<bool>,
}

struct MemoryUpload<'a> {
    store: &'a MemoryStore,
    key: &'a str,
    bytes: Vec<u8>,
}

pub(crate) fn block_on<T>(future: impl Future<Output = T>) -> T {
    let mut future = Box::pin(future);
    let Poll::Ready(value) = future.as_mut().poll(&mut Context::from_waker(Waker::noop())) else {
        panic!("the store answers at once");
    };
    value
}

impl MemoryStore {
    pub(crate) fn object(&self, key: &str) -> Option<Vec<u8>> {
        self.objects.borrow().get(key).map(|(bytes, _)| bytes.clone())
    }

    pub(crate) fn keys(&self) -> Vec<String> {
        self.objects.borrow().keys().cloned().collect()
    }

    pub(crate) fn set(&self, key: &str, bytes: Vec<u8>) -> ObjectVersion {
        let version = ObjectVersion { e_tag: Some(self.requests.get().to_string()), version: None };
        self.objects.borrow_mut().insert(key.to_owned(), (bytes, version.clone()));
        version
    }

    /// Runs `interruption` after `requests` more requests.
    pub(crate) fn interrupt(&self, requests: usize, interruption: impl FnOnce() -> StoreResult<()> + 'static) {
        self.interruption.replace(Some((self.requests.get() + requests, Box::new(interruption))));
    }

    /// Removes the interruption, and returns whether it has run.
    pub(crate) fn was_interrupted(&self) -> bool {
        self.interruption.take().is_none()
    }

    fn request<'a, T: 'a>(&self, perform: impl FnOnce() -> StoreResult<T>) -> StoreFuture<'a, T> {
        let due = self.interruption.borrow_mut().take_if(|(at, _)| *at == self.requests.get());
        let allowed = due.map_or(Ok(()), |(_, interruption)| interruption());
        self.requests.set(self.requests.get() + 1);
        Box::pin(ready(allowed.and_then(|()| perform())))
    }

    fn find(&self, key: &str) -> StoreResult<(Vec<u8>, ObjectVersion)> {
        self.objects.borrow().get(key).cloned().ok_or_else(|| StoreError::new(StoreErrorKind::NotFound, key))
    }
}

impl ObjectStore for MemoryStore {
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Vec<u8>, ObjectVersion)> {
        self.request(|| self.find(key))
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>, mode: PutMode) -> StoreFuture<'a, ObjectVersion> {
        self.request(|| {
            let current = self.find(key).map_or(PutMode::Create, |(_, version)| PutMode::Update(version));
            let version = (mode == PutMode::Overwrite || mode == current).then(|| self.set(key, bytes));
            let version = version.filter(|_| mode == PutMode::Overwrite || !self.repeats_puts.get());
            version.ok_or_else(|| StoreError::new(StoreErrorKind::Conflict, key))
        })
    }

    fn upload<'a>(&'a self, key: &'a str) -> Box<dyn Upload + 'a> {
        Box::new(MemoryUpload { store: self, key, bytes: Vec::new() })
    }

    fn read<'a>(&'a self, key: &'a str, _: u64, range: Range<u64>, _: bool) -> StoreFuture<'a, Vec<u8>> {
        self.read_bytes.set(self.read_bytes.get() + range.end - range.start);
        self.request(|| self.find(key).map(|(bytes, _)| bytes[range.start as usize..range.end as usize].to_vec()))
    }

    fn list<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        self.request(|| Ok(self.keys().into_iter().filter(|key| key.starts_with(prefix)).collect()))
    }

    fn list_directories<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        let directory = |key: &String| Some(key.strip_prefix(prefix)?.split_once('/')?.0.to_owned());
        let mut names: Vec<String> = self.keys().iter().filter_map(directory).collect();
        names.dedup();
        self.request(|| Ok(names))
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        self.request(|| {
            self.objects.borrow_mut().retain(|key, _| !keys.contains(key));
            Ok(())
        })
    }
}

impl Upload for MemoryUpload<'_> {
    fn write(&mut self, bytes: Vec<u8>) -> StoreFuture<'_, ()> {
        self.bytes.extend(bytes);
        Box::pin(ready(Ok(())))
    }

    fn finish(&mut self) -> StoreFuture<'_, ()> {
        let store = self.store;
        let key = self.key;
        let bytes = std::mem::take(&mut self.bytes);
        store.request(|| {
            store.set(key, bytes);
            Ok(())
        })
    }

    fn abort(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(ready(Ok(())))
    }
}
