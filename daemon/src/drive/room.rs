//! Throttles large requests when the request memory budget is exhausted, and closes stalled connections that hold it.

use super::Drive;
use crate::links::index_of;
use crate::timers::Timer;
use kq::types::{ConnId, Millis};

/// A connection that holds memory without progress for this long is closed if other connections are waiting.
const STALLED_MS: Millis = 10_000;

impl Drive {
    /// Stops reading a connection until there is memory for its large request.
    pub(super) fn wait_for_room(&mut self, id: ConnId) {
        if let Some(link) = self.shell.links.get(id) {
            link.crowded = true;
            self.shell.metrics.requests_crowded += 1;
            if !std::mem::replace(&mut self.room_watched, true) {
                self.shell.timers.add(self.shell.now + STALLED_MS, Timer::Room);
            }
            self.buffers.wait(id);
            self.shell.links.touch(id);
        }
    }

    /// Resumes waiting connections while memory is available.
    pub(super) fn give_room(&mut self) {
        self.buffers.kept = self.node.kept_bytes();
        while let Some(id) = self.buffers.next_waiting() {
            let Some(link) = self.shell.links.get(id) else { continue };
            link.crowded = false;
            // Time spent waiting does not count as stalled.
            link.is_alive(self.shell.now);
            if let Some(inbound) = self.inbounds.get_mut(index_of(id)).and_then(Option::as_mut) {
                inbound.admit(&mut self.buffers);
            }
            self.shell.links.touch(id);
        }
    }

    /// Closes connections that have stalled in the middle of a large request while others wait for memory.
    pub(super) fn clear_room(&mut self) {
        self.room_watched = self.buffers.is_waited_for();
        if !self.room_watched {
            return;
        }
        let now = self.shell.now;
        for (index, inbound) in self.inbounds.iter().enumerate() {
            let Some(inbound) = inbound.as_ref().filter(|inbound| inbound.has_room()) else { continue };
            let Some(link) = self.shell.links.at(index) else { continue };
            // A connection that is muted by a quota or by its in-flight requests is not stalled.
            if !link.wanted(now).is_empty() && link.last_active.saturating_add(STALLED_MS) <= now {
                tracing::warn!(
                    "closed a connection from {}: its large request stalled for {STALLED_MS} ms while other \
                     requests were waiting for memory (queued.max.request.bytes)",
                    inbound.peer.host
                );
                self.gone.push(link.id);
            }
        }
        self.shell.timers.add(now + STALLED_MS / 4, Timer::Room);
    }
}
