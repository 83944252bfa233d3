//! The results that threads and tasks post to the event loop. A lower layer gets a
//! [`Sender`](crate::runtime::mailbox::Sender) for its own variant.

use crate::admin::reload::ConfigRead;
use crate::disk::StorageResult;
use crate::http::HttpResponse;
use crate::http::calls::LoopCall;
use crate::mirror_sources::SourceResult;
use crate::net::peers::LoginResult;
use crate::net::processor::Event;
use kq_base::event::ZkEvent;
use kq_base::types::ConnId;
use kq_log::DiskError;
use kq_step::RemoteResult;
use std::path::PathBuf;

pub(crate) enum Completion {
    Storage(StorageResult),
    Remote(Box<RemoteResult>),
    Network(Event),
    /// The file range that a connection waits for is in the page cache, or cannot be read.
    Warmed {
        conn: ConnId,
        path: PathBuf,
        failure: Option<DiskError>,
    },
    /// The result of a SCRAM key derivation for a connection to another node.
    Login(LoginResult),
    Source(SourceResult),
    ZooKeeper(ZkEvent),
    Config(ConfigRead),
    /// The encoded page of a scrape.
    Metrics(HttpResponse),
    /// A function that an HTTP service runs on the loop.
    Call(LoopCall),
    /// A thread has failed, and the broker must exit for this reason.
    Fatal(String),
}

impl Completion {
    /// Wraps the results of a worker whose failure is fatal.
    pub(crate) fn or_fatal<M>(wrap: impl Fn(M) -> Completion) -> impl Fn(Result<M, String>) -> Completion {
        move |result| result.map_or_else(Completion::Fatal, &wrap)
    }
}
