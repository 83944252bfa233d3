//! Decides which reads and writes go to the [network threads](crate::net::threads), and continues with their results.

use super::EventLoop;
use crate::net::connection::index_of;
use crate::net::outbound::WriteEnd;
use crate::net::threads::NetworkResult;
use kq::types::ConnId;
use std::sync::Arc;

/// A connection is read on a network thread if its last Produce request decompressed this much, including the charge
/// for the decoders. A full batch of the default `batch.size` is above it.
const DECOMPRESSED_BYTES_MIN: usize = 12 * 1024;
/// Size from which copying a request or a response takes longer than waking two threads.
const TRANSFER_BYTES_MIN: usize = 256 * 1024;

impl EventLoop {
    /// Hands the read of an admitted connection to a network thread. Returns false if the caller has to read.
    pub(super) fn offload_read(&mut self, id: ConnId) -> bool {
        let index = index_of(id);
        let Some(inbound) = self.inbounds.get_mut(index).and_then(Option::as_mut) else { return false };
        let executor = &mut self.executor;
        let has_spare_cores = executor.network.has_spare_cores();
        let listeners = &executor.settings.security.listeners;
        let is_tls = || listeners.get(inbound.peer.listener).is_some_and(|listener| listener.tls.is_some());
        // The core reports only authorized requests to topics that are validated, so no other client causes this work.
        let decompress = self.node.decompressed_bytes(id) >= DECOMPRESSED_BYTES_MIN && (has_spare_cores || is_tls());
        let is_large = has_spare_cores && inbound.recent_frame_bytes() >= TRANSFER_BYTES_MIN;
        let is_lendable = (decompress || is_large) && inbound.prepare_to_lend(&mut self.buffers);
        if !is_lendable {
            return false;
        }
        let Some(link) = executor.connections.get(id) else { return false };
        let Some(inbound) = self.inbounds[index].take() else { return false };
        link.is_read_offloaded = true;
        executor.network.read(id, Arc::clone(&link.out.socket), Box::new(inbound), decompress);
        executor.connections.mark_dirty(id);
        true
    }

    /// Hands a connection's ready responses to a network thread. Returns false if the caller has to write.
    pub(super) fn offload_write(&mut self, id: ConnId) -> bool {
        let executor = &mut self.executor;
        // Shutdown waits for the writes on other threads, so none begins then.
        if !executor.network.has_spare_cores() || self.signals_seen > 0 || executor.stopped {
            return false;
        }
        let Some(link) = executor.connections.get(id) else { return false };
        let is_large = link.out.queued_bytes() >= TRANSFER_BYTES_MIN as u64;
        if is_large {
            executor.network.write(id, Box::new(link.out.lend()));
        }
        is_large
    }

    /// Takes back the connections that the network threads have finished with.
    pub(super) fn finish_offloaded(&mut self) {
        for result in self.executor.network.take_results() {
            match result {
                NetworkResult::Read { conn, mut inbound, bytes, end } => {
                    let Some(link) = self.executor.connections.get(conn) else {
                        inbound.release(&mut self.buffers);
                        continue;
                    };
                    link.is_read_offloaded = false;
                    self.inbounds[index_of(conn)] = Some(*inbound);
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
