//! Decides which reads and writes go to the [network threads](crate::net::threads), and continues with their results.

use super::EventLoop;
use crate::net::admission::Admission;
use crate::net::connection::index_of;
use crate::net::outbound::WriteEnd;
use crate::net::threads::NetworkResult;
use crate::net::transport::TLS_BULK_BYTES_MIN;
use kq::types::ConnId;

/// A connection is read on a network thread if its last Produce request decompressed this much, including the charge
/// for the decoders. A full batch of the default `batch.size` is above it.
const DECOMPRESSED_BYTES_MIN: usize = 12 * 1024;
/// Size from which copying a request or a response takes longer than waking two threads.
const TRANSFER_BYTES_MIN: usize = 256 * 1024;
/// The size from which TLS requests are handed off. It is low because they arrive several at a time.
const TLS_REQUEST_BYTES_MIN: usize = 12 * 1024;

impl EventLoop {
    /// Hands the next step of a TLS handshake to another thread.
    pub(super) fn offload_handshake(&mut self, id: ConnId) {
        let Some(link) = self.executor.connections.get(id) else { return };
        let Some(inbound) = self.inbounds[index_of(id)].take() else { return };
        link.is_read_offloaded = true;
        self.executor.network.handshake(id, link.out.transport.lend(), Box::new(inbound));
        self.executor.connections.mark_dirty(id);
    }

    /// Hands the read of an admitted connection to a network thread. Returns false if the caller has to read.
    pub(super) fn offload_read(&mut self, id: ConnId) -> bool {
        self.lend_for_read(id, false)
    }

    fn lend_for_read(&mut self, id: ConnId, write_first: bool) -> bool {
        let index = index_of(id);
        let Some(inbound) = self.inbounds.get_mut(index).and_then(Option::as_mut) else { return false };
        let executor = &mut self.executor;
        let takes_plaintext = executor.network.takes_plaintext_reads();
        let Some(link) = executor.connections.get(id) else { return false };
        let is_tls = link.out.transport.is_tls();
        // Shutdown waits for lent TLS sessions, so none is lent then.
        let may_lend = if is_tls { self.signals_seen == 0 && !executor.stopped } else { takes_plaintext };
        if !may_lend {
            return false;
        }
        // The core reports only authorized requests to topics that are validated, so no other client causes this work.
        let decompress = self.node.decompressed_bytes(id) >= DECOMPRESSED_BYTES_MIN;
        let is_large = inbound.recent_frame_bytes() >= if is_tls { TLS_REQUEST_BYTES_MIN } else { TRANSFER_BYTES_MIN };
        let is_lendable = (decompress || is_large) && inbound.prepare_to_lend(&mut self.buffers);
        if !is_lendable {
            return false;
        }
        let Some(inbound) = self.inbounds[index].take() else { return false };
        link.is_read_offloaded = true;
        executor.network.read(id, &mut link.out, Box::new(inbound), decompress, write_first);
        executor.connections.mark_dirty(id);
        true
    }

    /// Hands a connection's ready responses to a network thread. Returns false if the caller has to write.
    pub(super) fn offload_write(&mut self, id: ConnId) -> bool {
        let executor = &mut self.executor;
        let Some(link) = executor.connections.get(id) else { return false };
        let is_tls = link.out.transport.is_tls();
        // Shutdown waits for the writes on other threads, so none begins then.
        if !(is_tls || executor.network.takes_plaintext_writes()) || self.signals_seen > 0 || executor.stopped {
            return false;
        }
        let bytes = link.out.queued_bytes();
        if bytes >= if is_tls { TLS_BULK_BYTES_MIN } else { TRANSFER_BYTES_MIN } as u64 {
            executor.network.write(id, Box::new(link.out.lend()));
            return true;
        }
        // A producer may have sent more by now, so one hand-off serves both directions.
        let may_read = link.admission == Admission::Admitted && link.may_read(executor.now) && !link.memory_throttled;
        is_tls && bytes > 0 && may_read && self.lend_for_read(id, true)
    }

    /// Takes back the connections that the network threads have finished with.
    pub(super) fn finish_offloaded(&mut self) {
        for result in self.executor.network.take_results() {
            match result {
                NetworkResult::Read { conn, mut inbound, transport, bytes, end } => {
                    let Some(link) = self.executor.connections.get(conn) else {
                        inbound.release(&mut self.buffers);
                        continue;
                    };
                    link.is_read_offloaded = false;
                    link.out.transport = transport;
                    self.inbounds[index_of(conn)] = Some(*inbound);
                    self.finish_handshake(conn);
                    self.finish_read(conn, bytes, end);
                }
                NetworkResult::Written { conn, out, bytes, end } => {
                    let Some(link) = self.executor.connections.get(conn) else { continue };
                    link.out.restore(*out);
                    link.awaits_writable = matches!(end, WriteEnd::Blocked);
                    if self.finish_write(conn, bytes, end) {
                        self.executor.connections.mark_dirty(conn);
                    }
                }
            }
        }
    }
}
