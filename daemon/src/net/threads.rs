//! The `kqd-net` threads, which read and check large or compressed requests and write large responses, and the
//! `kqd-handshake` threads.
//!
//! The event loop lends one direction of a connection to a thread for one non-blocking read or write, and gets it back
//! through the mailbox. A direction has one user at a time, so requests and responses keep their order. A
//! TLS session serves both directions, so it is lent with either.

use crate::net::buffer_pool::BufferPool;
use crate::net::inbound::{Inbound, READ_BYTES_MAX, ReadEnd};
use crate::net::outbound::{Outbound, WriteEnd};
use crate::net::peers::TlsJob;
use crate::net::transport::Transport;
use crate::runtime::completion::Completion;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::thread_pool::ThreadPool;
use kq::config::BrokerSettings;
use kq::types::ConnId;
use std::sync::Arc;

/// The cores from which plaintext reads and writes are handed off. Writes need more, because `sendfile` copies nothing
/// and so saves the event loop little.
const READ_CORES_MIN: usize = 2;
const WRITE_CORES_MIN: usize = 4;
/// Decompressed bytes that one read may check, which bounds how long other connections wait for the thread. The core
/// validates the remaining batches.
const DECOMPRESSED_BYTES_MAX: usize = 16 << 20;

/// A direction of a connection that a thread has finished with.
pub enum NetworkResult {
    Read { conn: ConnId, inbound: Box<Inbound>, transport: Transport, bytes: usize, end: ReadEnd },
    Written { conn: ConnId, out: Box<Outbound>, bytes: u64, end: WriteEnd },
}

/// The threads of `num.network.threads`. They start on demand.
pub struct NetworkThreads {
    pool: ThreadPool,
    /// A handshake step can take a millisecond, so established connections do not queue behind them.
    handshakes: ThreadPool,
    mailbox: Mailbox<Completion>,
    cores: usize,
    /// Work whose results have not arrived and that holds output back: writes, and reads with a TLS session.
    writes: usize,
    results: Vec<NetworkResult>,
}

impl NetworkThreads {
    pub fn new(settings: &BrokerSettings, mailbox: Mailbox<Completion>) -> NetworkThreads {
        // The variable lets tests and benchmarks choose the behaviour of a larger or smaller machine.
        let cores = std::env::var("KQD_CORES").ok().and_then(|cores| cores.parse::<usize>().ok());
        let cores = cores.unwrap_or_else(|| std::thread::available_parallelism().map_or(1, usize::from));
        let (pool, handshakes) = (ThreadPool::new("kqd-net", 1), ThreadPool::new("kqd-handshake", 1));
        let threads = NetworkThreads { pool, handshakes, mailbox, cores, writes: 0, results: Vec::new() };
        threads.configure(settings);
        threads
    }

    /// Applies `num.network.threads` to each kind of thread.
    pub fn configure(&self, settings: &BrokerSettings) {
        let threads_max = usize::try_from(settings.num_network_threads).unwrap_or(1).min(self.cores);
        self.pool.set_thread_limit(threads_max);
        self.handshakes.set_thread_limit(threads_max);
    }

    /// Whether the machine has enough cores for plaintext reads to gain from a hand-off.
    pub fn takes_plaintext_reads(&self) -> bool {
        self.cores >= READ_CORES_MIN
    }

    /// The same for plaintext writes.
    pub fn takes_plaintext_writes(&self) -> bool {
        self.cores >= WRITE_CORES_MIN
    }

    /// Reads a connection and checks the complete frames, those with compressed batches only if `decompress` is set.
    /// With `write_first`, which is for TLS, the thread writes the queued responses before that.
    pub fn read(
        &mut self,
        conn: ConnId,
        out: &mut Outbound,
        mut inbound: Box<Inbound>,
        decompress: bool,
        write_first: bool,
    ) {
        let (socket, mailbox, pool) = (Arc::clone(&out.socket), self.mailbox.clone(), self.pool.clone());
        let responses = write_first.then(|| Box::new(out.lend()));
        let mut transport = out.transport.lend();
        self.writes += usize::from(transport.is_tls()) + usize::from(write_first);
        self.pool.run(move || {
            let written = responses.map(|mut out| {
                let (bytes, end) = out.write();
                transport = out.transport.lend();
                NetworkResult::Written { conn, out, bytes, end }
            });
            // Only the event loop reserves memory. It does so before the next read, if the frame needs more.
            let buffers = &mut BufferPool::exhausted();
            let (bytes, end) = match &mut transport {
                Transport::Tls(session) => inbound.read_tls(session, buffers, READ_BYTES_MAX),
                _ => inbound.read(socket, buffers),
            };
            let end = if end == ReadEnd::MemoryThrottled { ReadEnd::More } else { end };
            inbound.check_frames(if decompress { DECOMPRESSED_BYTES_MAX } else { 0 });
            let read = NetworkResult::Read { conn, inbound, transport, bytes, end };
            let results = written.into_iter().chain([read]).map(Completion::Network);
            // Without new requests, the event loop can wait for the next job's result.
            mailbox.post_deferrable(results, || bytes == 0 && pool.has_queued());
        });
    }

    /// Continues a TLS handshake with one read. The last one may bring requests, too.
    pub fn handshake(&self, conn: ConnId, mut transport: Transport, mut inbound: Box<Inbound>) {
        let mailbox = self.mailbox.clone();
        self.handshakes.run(move || {
            let (bytes, end) = match &mut transport {
                // Skipping closed connections keeps the queue as short as the number that may wait for admission.
                Transport::Tls(session) if !session.is_abandoned() => {
                    inbound.read_tls(session, &mut BufferPool::exhausted(), 1)
                }
                _ => (0, ReadEnd::Closed),
            };
            mailbox.post(Completion::Handshake(NetworkResult::Read { conn, inbound, transport, bytes, end }));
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

    /// Runs a job of a connection to another node. Its handshake uses `logins`, where no client can delay it.
    pub fn run_for_peer(&mut self, mut job: TlsJob, logins: &ThreadPool) {
        self.writes += 1;
        let mailbox = self.mailbox.clone();
        if job.is_handshake() { logins } else { &self.pool }.run(move || {
            job.run();
            mailbox.post(Completion::PeerTls(Box::new(job)));
        });
    }

    /// Records that a job of [`NetworkThreads::run_for_peer`] has returned.
    pub fn complete_for_peer(&mut self) {
        self.writes -= 1;
    }

    pub fn is_writing(&self) -> bool {
        self.writes > 0
    }

    /// Keeps the result of a read or a write for [`NetworkThreads::take_results`].
    pub fn complete(&mut self, result: NetworkResult) {
        self.writes -= usize::from(!matches!(result, NetworkResult::Read { transport: Transport::Plaintext, .. }));
        self.results.push(result);
    }

    /// Like [`NetworkThreads::complete`], for a handshake step.
    pub fn complete_handshake(&mut self, result: NetworkResult) {
        self.results.push(result);
    }

    pub fn take_results(&mut self) -> Vec<NetworkResult> {
        std::mem::take(&mut self.results)
    }
}
