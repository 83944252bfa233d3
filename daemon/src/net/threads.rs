//! The `kqd-net` threads, which read and check large or compressed requests and write large responses.
//!
//! The event loop lends one direction of a connection to a thread for one non-blocking read or write, and gets it back
//! through the mailbox. A direction has one user at a time, so requests and responses keep their order.

use crate::net::buffer_pool::BufferPool;
use crate::net::inbound::{Inbound, ReadEnd};
use crate::net::outbound::{Outbound, WriteEnd};
use crate::runtime::completion::Completion;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::thread_pool::ThreadPool;
use crate::tls::Relays;
use kq::config::BrokerSettings;
use kq::types::ConnId;
use rustix::fd::OwnedFd;
use std::sync::Arc;

/// With fewer cores, a hand-off competes with the event loop for CPU time, so only decompression under TLS is moved.
const CORES_MIN: usize = 4;
/// Decompressed bytes that one read may check, which bounds how long other connections wait for the thread. The core
/// validates the remaining batches.
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;

/// A direction of a connection that a thread has finished with.
pub enum NetworkResult {
    Read { conn: ConnId, inbound: Box<Inbound>, bytes: usize, end: ReadEnd },
    Written { conn: ConnId, out: Box<Outbound>, bytes: u64, end: WriteEnd },
}

/// The threads of `num.network.threads`. They start on demand.
pub struct NetworkThreads {
    pool: ThreadPool,
    mailbox: Mailbox<Completion>,
    relays: Relays,
    cores: usize,
    /// Writes whose results have not arrived.
    writes: usize,
    results: Vec<NetworkResult>,
}

impl NetworkThreads {
    pub fn new(settings: &BrokerSettings, mailbox: Mailbox<Completion>, relays: Relays) -> NetworkThreads {
        // The variable lets tests and benchmarks choose the behaviour of a larger or smaller machine.
        let cores = std::env::var("KQD_CORES").ok().and_then(|cores| cores.parse::<usize>().ok());
        let cores = cores.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
        let pool = ThreadPool::new("kqd-net", 1);
        let threads = NetworkThreads { pool, mailbox, relays, cores, writes: 0, results: Vec::new() };
        threads.configure(settings);
        threads
    }

    /// Applies `num.network.threads` to these threads and to the TLS threads.
    pub fn configure(&self, settings: &BrokerSettings) {
        let threads_max = usize::try_from(settings.num_network_threads).unwrap_or(1).min(self.cores);
        self.pool.set_thread_limit(threads_max);
        self.relays.set_thread_limit(threads_max);
    }

    /// Whether the machine has enough cores for plaintext connections to gain from a hand-off.
    pub fn has_spare_cores(&self) -> bool {
        self.cores >= CORES_MIN
    }

    /// Reads from `socket` and checks the complete frames, those with compressed batches only if `decompress` is set.
    pub fn read(&self, conn: ConnId, socket: Arc<OwnedFd>, mut inbound: Box<Inbound>, decompress: bool) {
        let mailbox = self.mailbox.clone();
        self.pool.run(move || {
            // Only the event loop reserves memory. It does so before the next read, if the frame needs more.
            let (bytes, end) = match inbound.read(socket, &mut BufferPool::exhausted()) {
                (bytes, ReadEnd::MemoryThrottled) => (bytes, ReadEnd::More),
                read => read,
            };
            inbound.check_frames(if decompress { DECOMPRESSED_BYTES_MAX } else { 0 });
            mailbox.post(Completion::Network(NetworkResult::Read { conn, inbound, bytes, end }));
        });
    }

    /// Writes the responses from [`Outbound::lend`].
    pub fn write(&mut self, conn: ConnId, mut out: Box<Outbound>) {
        self.writes += 1;
        let mailbox = self.mailbox.clone();
        self.pool.run(move || {
            let (bytes, end) = out.write();
            mailbox.post(Completion::Network(NetworkResult::Written { conn, out, bytes, end }));
        });
    }

    pub fn is_writing(&self) -> bool {
        self.writes > 0
    }

    /// Keeps a result from the mailbox for [`NetworkThreads::take_results`].
    pub fn complete(&mut self, result: NetworkResult) {
        self.writes -= usize::from(matches!(result, NetworkResult::Written { .. }));
        self.results.push(result);
    }

    pub fn take_results(&mut self) -> Vec<NetworkResult> {
        std::mem::take(&mut self.results)
    }
}
