//! Throttles large requests when the request memory budget is exhausted, and closes stalled connections that hold it.

use super::EventLoop;
use crate::logging::LogLimit;
use crate::net::connection::index_of;
use crate::runtime::timers::Timer;
use kq::event::Level;
use kq::types::{ConnId, Millis};

/// A connection that holds memory without progress for this long is closed if other connections are waiting.
const STALLED_MS: Millis = 10_000;

static STALLED_REQUESTS: LogLimit = LogLimit::new();

impl EventLoop {
    /// Stops reading a connection until there is memory for its large request.
    pub(super) fn wait_for_memory(&mut self, id: ConnId) {
        if let Some(link) = self.executor.connections.get(id) {
            link.memory_throttled = true;
            self.executor.metrics.requests_crowded += 1;
            if !std::mem::replace(&mut self.stall_check_pending, true) {
                self.executor.timers.add(self.executor.now + STALLED_MS, Timer::StalledRequests);
            }
            self.buffers.wait(id);
            self.executor.connections.mark_dirty(id);
        }
    }

    /// Resumes waiting connections while memory is available.
    pub(super) fn resume_memory_waiters(&mut self) {
        self.buffers.deferred_bytes = self.node.deferred_request_bytes();
        while let Some(id) = self.buffers.next_waiting() {
            let Some(link) = self.executor.connections.get(id) else { continue };
            link.memory_throttled = false;
            // Time spent waiting does not count as stalled.
            link.mark_active(self.executor.now);
            if let Some(inbound) = self.inbounds.get_mut(index_of(id)).and_then(Option::as_mut) {
                inbound.reserve(&mut self.buffers);
            }
            self.executor.connections.mark_dirty(id);
        }
    }

    /// Closes connections that have stalled in the middle of a large request while others wait for memory.
    pub(super) fn close_stalled_connections(&mut self) {
        self.stall_check_pending = self.buffers.has_waiters();
        if !self.stall_check_pending {
            return;
        }
        let now = self.executor.now;
        for (index, inbound) in self.inbounds.iter().enumerate() {
            if !inbound.as_ref().is_some_and(|inbound| inbound.has_reservation()) {
                continue;
            }
            let Some(link) = self.executor.connections.at(index) else { continue };
            // A connection that is muted by a quota or by its in-flight requests is not stalled.
            if !link.desired_interest(now).is_empty() && link.last_active.saturating_add(STALLED_MS) <= now {
                let reason = format!(
                    "its large request stalled for {STALLED_MS} ms while other requests were waiting for memory \
                     (queued.max.request.bytes)"
                );
                STALLED_REQUESTS.log(Level::Warn, &link.close_message(&reason));
                self.disconnected.push(link.id);
            }
        }
        self.executor.timers.add(now + STALLED_MS / 4, Timer::StalledRequests);
    }
}
