//! A node's remote jobs. Each request of a job becomes an event, and the job is polled again when the response arrives.

use kq_remote::{ObjectStore, ObjectVersion, PutMode, StoreFuture, StoreResult, Upload};
use kq_step::{RemoteJob, RemoteResult};
use std::cell::RefCell;
use std::collections::BTreeSet;
use std::ops::Range;
use std::pin::Pin;
use std::rc::Rc;
use std::task::{Context, Poll, Waker};

pub enum Request {
    Get(String),
    Put(String, Vec<u8>, PutMode),
    Upload(String, Vec<u8>),
    Read(String, Range<u64>),
    List(String),
    Delete(Vec<String>),
}

impl Request {
    pub fn describe(&self) -> String {
        match self {
            Request::Get(key) => format!("get {key}"),
            Request::Put(key, _, mode) => format!("put {key} {mode:?}"),
            Request::Upload(key, bytes) => format!("upload {key}, {} bytes", bytes.len()),
            Request::Read(key, range) => format!("read {key} {range:?}"),
            Request::List(prefix) => format!("list {prefix}"),
            Request::Delete(keys) => format!("delete {keys:?}"),
        }
    }
}

#[derive(Default)]
pub struct Response {
    pub bytes: Vec<u8>,
    pub version: ObjectVersion,
    pub keys: Vec<String>,
}

/// Where a job expects the response to one request.
pub type Slot = Rc<RefCell<Option<StoreResult<Response>>>>;

#[derive(Default)]
pub struct RemoteJobs {
    /// Jobs whose threads have not started yet.
    pub new: Vec<RemoteJob>,
    running: Vec<Pin<Box<dyn Future<Output = RemoteResult>>>>,
    client: Rc<BucketClient>,
}

impl RemoteJobs {
    /// Starts the new jobs. Returns whether there were any.
    pub fn start(&mut self) -> bool {
        let before = self.running.len();
        for job in self.new.drain(..) {
            self.running.push(job.run(Rc::<BucketClient>::clone(&self.client)));
        }
        self.running.len() > before
    }

    /// Runs every job until it waits. Returns the results of those that have ended, and the new requests.
    pub fn poll(&mut self) -> (Vec<RemoteResult>, Vec<(Request, Slot)>) {
        let mut results = Vec::new();
        self.running.retain_mut(|job| match job.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
            Poll::Ready(result) => {
                results.push(result);
                false
            }
            Poll::Pending => true,
        });
        (results, self.client.requests.take())
    }
}

#[derive(Default)]
struct BucketClient {
    requests: RefCell<Vec<(Request, Slot)>>,
}

impl BucketClient {
    fn call<T: 'static>(&self, request: Request, convert: fn(Response) -> T) -> StoreFuture<'_, T> {
        Box::pin(async move {
            let slot = Slot::default();
            self.requests.borrow_mut().push((request, Rc::clone(&slot)));
            std::future::poll_fn(|_| slot.take().map_or(Poll::Pending, Poll::Ready)).await.map(convert)
        })
    }
}

impl ObjectStore for BucketClient {
    fn get<'a>(&'a self, key: &'a str) -> StoreFuture<'a, (Vec<u8>, ObjectVersion)> {
        self.call(Request::Get(key.to_owned()), |response| (response.bytes, response.version))
    }

    fn put<'a>(&'a self, key: &'a str, bytes: Vec<u8>, mode: PutMode) -> StoreFuture<'a, ObjectVersion> {
        self.call(Request::Put(key.to_owned(), bytes, mode), |response| response.version)
    }

    fn upload<'a>(&'a self, key: &'a str) -> Box<dyn Upload + 'a> {
        Box::new(BufferedUpload { client: self, key, bytes: Vec::new() })
    }

    fn read<'a>(&'a self, key: &'a str, _: u64, range: Range<u64>, _: bool) -> StoreFuture<'a, Vec<u8>> {
        self.call(Request::Read(key.to_owned(), range), |response| response.bytes)
    }

    fn list<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        self.call(Request::List(prefix.to_owned()), |response| response.keys)
    }

    fn list_directories<'a>(&'a self, prefix: &'a str) -> StoreFuture<'a, Vec<String>> {
        Box::pin(async move {
            let keys = self.list(prefix).await?;
            let names: BTreeSet<&str> =
                keys.iter().filter_map(|key| Some(key[prefix.len()..].split_once('/')?.0)).collect();
            Ok(names.into_iter().rev().map(str::to_owned).collect())
        })
    }

    fn delete<'a>(&'a self, keys: &'a [String]) -> StoreFuture<'a, ()> {
        self.call(Request::Delete(keys.to_vec()), drop)
    }
}

struct BufferedUpload<'a> {
    client: &'a BucketClient,
    key: &'a str,
    bytes: Vec<u8>,
}

impl Upload for BufferedUpload<'_> {
    fn write(&mut self, bytes: Vec<u8>) -> StoreFuture<'_, ()> {
        self.bytes.extend(bytes);
        Box::pin(std::future::ready(Ok(())))
    }

    fn finish(&mut self) -> StoreFuture<'_, ()> {
        self.client.call(Request::Upload(self.key.to_owned(), std::mem::take(&mut self.bytes)), drop)
    }

    fn abort(&mut self) -> StoreFuture<'_, ()> {
        Box::pin(std::future::ready(Ok(())))
    }
}
