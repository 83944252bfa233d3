//! What connections read into: buffers that they hand back, and the room that large requests share while they come in.
//!
//! A frame of more than [`BUFFER_BYTES`] takes its whole length out of the room before its buffer grows. Who finds none
//! waits in line, unread; who has some can finish. The last one in may exceed the room, so that no request is too large
//! for it.

use kq::types::ConnId;
use std::collections::VecDeque;

/// A read buffer's size until a larger frame is on its way, in bytes.
pub const BUFFER_BYTES: usize = 64 * 1024;
/// Spare buffers kept, and the largest that is.
const SPARE_BUFFERS_MAX: usize = 16;
pub const SPARE_BYTES_MAX: usize = 1024 * 1024;

/// Buffers without an owner, and the room for large frames.
#[derive(Debug)]
pub struct Buffers {
    spare: Vec<Vec<u8>>,
    room: usize,
    taken: usize,
    /// What the core keeps of requests that have left their buffers, in bytes: it counts as taken.
    pub kept: usize,
    waiting: VecDeque<ConnId>,
}

impl Default for Buffers {
    /// Without a limit.
    fn default() -> Buffers {
        Buffers::new(-1)
    }
}

impl Buffers {
    /// With `queued.max.request.bytes`; no limit when that is not positive.
    pub fn new(bytes_max: i64) -> Buffers {
        let room = usize::try_from(bytes_max).ok().filter(|bytes| *bytes > 0).unwrap_or(usize::MAX);
        Buffers { spare: Vec::new(), room, taken: 0, kept: 0, waiting: VecDeque::new() }
    }

    /// A buffer to read into.
    pub fn get(&mut self) -> Vec<u8> {
        self.spare.pop().unwrap_or_else(|| Vec::with_capacity(BUFFER_BYTES))
    }

    /// Takes an empty buffer back.
    pub fn put(&mut self, buffer: Vec<u8>) {
        if self.spare.len() < SPARE_BUFFERS_MAX && (BUFFER_BYTES..=SPARE_BYTES_MAX).contains(&buffer.capacity()) {
            self.spare.push(buffer);
        }
    }

    /// Lets go of what a quiet broker does not need.
    pub fn shrink(&mut self) {
        self.spare.truncate(1);
    }

    /// Whether a frame that comes now may take room: not before those that wait.
    pub fn has_room(&self) -> bool {
        self.taken + self.kept < self.room && self.waiting.is_empty()
    }

    /// Takes room, whether there is any or not.
    pub fn take(&mut self, bytes: usize) {
        self.taken += bytes;
    }

    /// Gives room back.
    pub fn release(&mut self, bytes: usize) {
        self.taken -= bytes;
    }

    /// Has a connection wait for room.
    pub fn wait(&mut self, id: ConnId) {
        self.waiting.push_back(id);
    }

    /// Whether somebody waits for room.
    pub fn is_waited_for(&self) -> bool {
        !self.waiting.is_empty()
    }

    /// The next connection that may take room, if there is any now.
    pub fn next_waiting(&mut self) -> Option<ConnId> {
        if self.taken + self.kept < self.room { self.waiting.pop_front() } else { None }
    }
}
