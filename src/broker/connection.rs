//! The state of each connection: the client's identity, and the order of its requests.
//!
//! The requests of a connection take effect in the order they were sent. Most take effect in the step that receives
//! them. One that cannot blocks its [`OrderingClass`]: later requests of that class are deferred and dispatched again
//! one by one.

use kq_base::event::Peer;
use kq_base::record::ValidationSummary;
use kq_base::types::{ConnId, NodeId};
use kq_step::Effect;
use std::collections::{BTreeMap, BTreeSet, VecDeque};

/// No new validation is offloaded while this many closed connections have queued appends. No connection limit covers
/// them.
const ORPHANED_CONNS_MAX: usize = 128;

/// A class of requests that must not be reordered within a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum OrderingClass {
    /// Produce, OffsetCommit and transactional requests. One blocks the class while it is being validated or verified.
    Produce,
    /// Controller requests. One blocks the class until it is answered, because it may have to be forwarded to a new
    /// controller.
    Controller,
}

#[derive(Debug, Default)]
struct RequestQueue {
    /// The active request.
    slot: u64,
    /// Bytes held by the active request.
    bytes: usize,
    deferred: VecDeque<DeferredRequest>,
}

/// A request frame that is buffered to be dispatched again later.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct DeferredRequest {
    pub conn: ConnId,
    /// The request's sequence number on its connection.
    pub slot: u64,
    pub peer: Peer,
    /// Header and body.
    pub bytes: Vec<u8>,
}

impl DeferredRequest {
    /// The effect that dispatches the request again.
    pub(crate) fn redispatch(self) -> Effect<'static> {
        let DeferredRequest { conn, slot, peer, bytes } = self;
        Effect::Redispatch { conn, slot, peer, bytes }
    }
}

#[derive(Debug, Default)]
struct Connection {
    /// Indexed by [`OrderingClass`].
    queues: [Option<RequestQueue>; 2],
    /// The broker that has registered or sent a heartbeat here.
    broker: Option<NodeId>,
    /// A client, not a node, has connected to a controller listener.
    is_controller_client: bool,
    /// Requests whose leadership check has succeeded. They are handled when they are dispatched again.
    confirmed: BTreeSet<u64>,
    /// It is closed, but still has queued Produce requests.
    is_orphaned: bool,
}

impl Connection {
    fn is_default(&self) -> bool {
        self.queues.iter().all(Option::is_none)
            && self.broker.is_none()
            && !self.is_controller_client
            && self.confirmed.is_empty()
    }
}

/// The connections that have any state. One that only produces and fetches normally has none.
#[derive(Debug, Default)]
pub(crate) struct Connections {
    by_id: BTreeMap<ConnId, Connection>,
    /// The number of request queues, and the bytes held by their active and deferred requests.
    queue_count: usize,
    bytes: usize,
    orphaned: usize,
    /// By connection and slot, for the Produce request that is being dispatched and for deferred ones.
    summaries: BTreeMap<(ConnId, u64), ValidationSummary>,
    /// The decompression work of each open connection's last Produce request, if it had any.
    decompressed_bytes: BTreeMap<ConnId, usize>,
}

impl Connections {
    /// Bytes held by active and deferred requests.
    pub(crate) fn bytes(&self) -> usize {
        self.bytes
    }

    /// Whether any Produce request is active or deferred.
    pub(crate) fn has_appends(&self) -> bool {
        self.by_id.values().any(|connection| connection.queues[OrderingClass::Produce as usize].is_some())
    }

    /// Whether this is the connection's active Produce request.
    pub(crate) fn is_active(&self, conn: ConnId, slot: u64) -> bool {
        self.active_slot(conn) == Some(slot)
    }

    /// The connection's first Produce request that waits to be appended.
    pub(crate) fn active_slot(&self, conn: ConnId) -> Option<u64> {
        let queue = self.by_id.get(&conn).and_then(|c| c.queues[OrderingClass::Produce as usize].as_ref());
        queue.map(|queue| queue.slot)
    }

    /// Whether a connection is closed but still has queued Produce requests.
    pub(crate) fn is_orphaned(&self, conn: ConnId) -> bool {
        self.by_id.get(&conn).is_some_and(|connection| connection.is_orphaned)
    }

    /// Whether closed connections have left so much work queued that no more is offloaded.
    pub(crate) fn is_overloaded(&self) -> bool {
        self.orphaned >= ORPHANED_CONNS_MAX
    }

    /// Keeps the summary of a Produce request for its handler.
    pub(crate) fn set_summary(&mut self, conn: ConnId, slot: u64, summary: ValidationSummary) {
        self.summaries.insert((conn, slot), summary);
    }

    pub(crate) fn take_summary(&mut self, conn: ConnId, slot: u64) -> Option<ValidationSummary> {
        self.summaries.remove(&(conn, slot))
    }

    /// Drops the summary of a request that was just dispatched, unless the request was deferred.
    pub(crate) fn drop_unused_summary(&mut self, conn: ConnId, slot: u64) {
        let queue = self.by_id.get(&conn).and_then(|c| c.queues[OrderingClass::Produce as usize].as_ref());
        if queue.and_then(|queue| queue.deferred.back()).is_none_or(|request| request.slot != slot) {
            self.summaries.remove(&(conn, slot));
        }
    }

    pub(crate) fn decompressed_bytes(&self, conn: ConnId) -> usize {
        self.decompressed_bytes.get(&conn).copied().unwrap_or(0)
    }

    pub(crate) fn set_decompressed_bytes(&mut self, conn: ConnId, bytes: usize) {
        if bytes == 0 {
            self.decompressed_bytes.remove(&conn);
        } else if !self.is_orphaned(conn) {
            self.decompressed_bytes.insert(conn, bytes);
        }
    }

    /// Defers the request and returns true if another one is active. It is dispatched again by [`Effect::Redispatch`].
    pub(crate) fn defer_if_blocked(
        &mut self,
        class: OrderingClass,
        conn: ConnId,
        slot: u64,
        copy: impl FnOnce() -> DeferredRequest,
    ) -> bool {
        let queue = self.by_id.get_mut(&conn).and_then(|connection| connection.queues[class as usize].as_mut());
        let Some(queue) = queue.filter(|queue| queue.slot != slot) else { return false };
        let request = copy();
        self.bytes += request.bytes.len();
        queue.deferred.push_back(request);
        true
    }

    /// Makes a request the active one of its class, holding `bytes` of memory.
    pub(crate) fn acquire(&mut self, class: OrderingClass, conn: ConnId, slot: u64, bytes: usize) {
        let queue = &mut self.by_id.entry(conn).or_default().queues[class as usize];
        self.queue_count += usize::from(queue.is_none());
        let queue = queue.get_or_insert_default();
        self.bytes = self.bytes - queue.bytes + bytes;
        queue.slot = slot;
        queue.bytes = bytes;
    }

    /// Releases a request that has taken effect or was dropped. If it was active, the next one is dispatched.
    pub(crate) fn release(&mut self, conn: ConnId, slot: u64, out: &mut Vec<Effect<'_>>) {
        let Some(connection) = self.by_id.get_mut(&conn) else { return };
        let is_active = |queue: &&mut Option<RequestQueue>| queue.as_ref().is_some_and(|queue| queue.slot == slot);
        let Some(entry) = connection.queues.iter_mut().find(is_active) else { return };
        let queue = entry.as_mut().expect("an active entry has a queue");
        self.bytes -= queue.bytes;
        self.summaries.remove(&(conn, slot));
        if let Some(next) = queue.deferred.pop_front() {
            queue.slot = next.slot;
            queue.bytes = next.bytes.len();
            return out.push(next.redispatch());
        }
        *entry = None;
        self.queue_count -= 1;
        self.orphaned -= usize::from(std::mem::take(&mut connection.is_orphaned));
        if connection.is_default() {
            self.by_id.remove(&conn);
        }
    }

    /// Releases the requests that are answered in `out[from..]`.
    pub(crate) fn release_completed(&mut self, from: usize, out: &mut Vec<Effect<'_>>) {
        if self.queue_count == 0 {
            return;
        }
        for index in from..out.len() {
            if let Effect::Reply { conn, slot, .. } = out[index] {
                self.release(conn, slot, out);
            }
        }
    }

    /// Records that a broker registered or sent a heartbeat on this connection.
    pub(crate) fn mark_broker_connection(&mut self, conn: ConnId, broker: NodeId) {
        self.by_id.entry(conn).or_default().broker = Some(broker);
    }

    pub(crate) fn is_broker_connection(&self, conn: ConnId) -> bool {
        self.by_id.get(&conn).is_some_and(|connection| connection.broker.is_some())
    }

    pub(crate) fn has_controller_request(&self, conn: ConnId) -> bool {
        self.by_id.get(&conn).is_some_and(|connection| matches!(connection.queues, [_, Some(_)]))
    }

    pub(crate) fn has_connection_from(&self, broker: NodeId) -> bool {
        self.by_id.values().any(|connection| connection.broker == Some(broker))
    }

    /// Marks a connection to a controller listener as a client's. Clients are recognized by ApiVersions, which nodes
    /// never send.
    pub(crate) fn mark_controller_client(&mut self, conn: ConnId) {
        self.by_id.entry(conn).or_default().is_controller_client = true;
    }

    pub(crate) fn is_controller_client(&self, conn: ConnId) -> bool {
        self.by_id.get(&conn).is_some_and(|connection| connection.is_controller_client)
    }

    pub(crate) fn confirm_leadership(&mut self, conn: ConnId, slot: u64) {
        self.by_id.entry(conn).or_default().confirmed.insert(slot);
    }

    /// Whether the leadership check for this request has succeeded. Consumes the confirmation.
    pub(crate) fn take_leadership_confirmation(&mut self, conn: ConnId, slot: u64) -> bool {
        self.by_id.get_mut(&conn).is_some_and(|connection| connection.confirmed.remove(&slot))
    }

    /// Drops a closed connection, and returns the broker that used it. Its Produce requests stay queued, for those with
    /// `acks=0`.
    pub(crate) fn disconnected(&mut self, conn: ConnId) -> Option<NodeId> {
        self.decompressed_bytes.remove(&conn);
        let Connection { queues: [produce, controller], broker, is_orphaned, .. } = self.by_id.remove(&conn)?;
        if let Some(queue) = controller {
            self.queue_count -= 1;
            self.bytes -= queue.bytes + queue.deferred.iter().map(|request| request.bytes.len()).sum::<usize>();
        }
        if produce.is_some() {
            self.orphaned += usize::from(!is_orphaned);
            self.by_id.insert(conn, Connection { queues: [produce, None], is_orphaned: true, ..Connection::default() });
        }
        broker
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_summary_is_kept_only_while_its_request_is_deferred() {
        let mut connections = Connections::default();
        let mut out = Vec::new();
        let conn = ConnId(1);
        connections.acquire(OrderingClass::Produce, conn, 0, 0);
        let request = DeferredRequest { conn, slot: 1, peer: Peer { listener: 0, host: String::new() }, bytes: vec![] };
        assert!(connections.defer_if_blocked(OrderingClass::Produce, conn, 1, || request));
        for slot in [1, 2] {
            connections.set_summary(conn, slot, ValidationSummary::EMPTY);
            connections.drop_unused_summary(conn, slot);
        }
        connections.release(conn, 0, &mut out);
        assert_eq!(connections.summaries.keys().collect::<Vec<_>>(), [&(conn, 1)]);
        connections.release(conn, 1, &mut out);
        assert!(connections.summaries.is_empty());
    }

    #[test]
    fn orphaned_requests_are_counted_until_released() {
        let mut connections = Connections::default();
        let mut out = Vec::new();
        let conns = (0..ORPHANED_CONNS_MAX as u64).map(ConnId);
        for conn in conns.clone() {
            assert!(!connections.is_overloaded());
            for (class, slot) in [(OrderingClass::Produce, 1), (OrderingClass::Controller, 3)] {
                connections.acquire(class, conn, slot - 1, 100);
                let peer = Peer { listener: 0, host: String::new() };
                assert!(connections.defer_if_blocked(class, conn, slot, || DeferredRequest {
                    conn,
                    slot,
                    peer,
                    bytes: vec![0; 10]
                }));
            }
            connections.disconnected(conn);
        }
        assert_eq!((connections.is_overloaded(), connections.bytes()), (true, 110 * ORPHANED_CONNS_MAX));
        conns.for_each(|conn| (0..4).for_each(|slot| connections.release(conn, slot, &mut out)));
        assert!(
            out.len() == ORPHANED_CONNS_MAX
                && out.iter().all(|effect| matches!(effect, Effect::Redispatch { slot: 1, .. }))
        );
        assert_eq!((connections.is_overloaded(), connections.has_appends(), connections.bytes()), (false, false, 0));
        assert!(connections.by_id.is_empty());
    }
}
