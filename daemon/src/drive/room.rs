//! Large requests that wait for room in memory, and those that keep them waiting.

use super::Drive;
use crate::links::index_of;
use crate::timers::Timer;
use kq::types::{ConnId, Millis};

/// Who has room that others wait for, and does nothing with it for so long, is closed, in milliseconds.
const STALLED_MS: Millis = 10_000;

impl Drive {
    /// A large request waits until others are done: its connection is not read meanwhile.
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

    /// Those who waited for room go on, as far as there is some.
    pub(super) fn give_room(&mut self) {
        self.buffers.kept = self.node.kept_bytes();
        while let Some(id) = self.buffers.next_waiting() {
            let Some(link) = self.shell.links.get(id) else { continue };
            link.crowded = false;
            // Its own time begins now.
            link.is_alive(self.shell.now);
            if let Some(inbound) = self.inbounds.get_mut(index_of(id)).and_then(Option::as_mut) {
                inbound.admit(&mut self.buffers);
            }
            self.shell.links.touch(id);
        }
    }

    /// Closes connections that have begun a large request and do not go on with it, while others wait.
    pub(super) fn clear_room(&mut self) {
        self.room_watched = self.buffers.is_waited_for();
        if !self.room_watched {
            return;
        }
        let now = self.shell.now;
        for (index, inbound) in self.inbounds.iter().enumerate() {
            let Some(inbound) = inbound.as_ref().filter(|inbound| inbound.has_room()) else { continue };
            let Some(link) = self.shell.links.at(index) else { continue };
            // Whoever is not read, for a quota or because its earlier requests are under way, is not to blame.
            if !link.wanted(now).is_empty() && link.last_active.saturating_add(STALLED_MS) <= now {
                self.shell.notes.warn(&format!(
                    "closed a connection from {}: it began a large request, sent no more of it for {STALLED_MS} ms, and others \
                     wait for the room that it takes (queued.max.request.bytes)",
                    inbound.peer.host
                ));
                self.gone.push(link.id);
            }
        }
        self.shell.timers.add(now + STALLED_MS / 4, Timer::Room);
    }
}
