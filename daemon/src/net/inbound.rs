//! Buffers a connection's incoming bytes and splits them into frames. Memory is allocated only as bytes arrive, and an
//! idle connection holds no buffer.

use crate::net::buffer_pool::{BUFFER_BYTES, BufferPool, SPARE_BYTES_MAX};
use crate::tls::{Received, Session};
use kq::api::produce::summarize;
use kq::event::Peer;
use kq::record::{HEADER_BYTES, ValidationSummary};
use rustix::buffer::spare_capacity;
use rustix::fd::AsFd;
use rustix::io::Errno;
use std::collections::BTreeMap;
use std::ops::Range;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Instant;

/// Maximum number of bytes read from one connection per pass.
pub const READ_BYTES_MAX: usize = 1024 * 1024;
/// Buffer size for a TLS connection with bulk data: enough for five requests with the default `batch.size`.
const TLS_BUFFER_BYTES: usize = 2 * BUFFER_BYTES;

/// The receiving half of a connection.
#[derive(Debug)]
pub struct Inbound {
    /// The remote end of the connection.
    pub peer: Peer,
    buffer: Vec<u8>,
    taken: usize,
    frames: u64,
    /// Bytes of the memory budget reserved for the first frame. `None` if the connection is exempt from the budget.
    reserved: Option<usize>,
    last_frame_bytes: usize,
    /// By slot.
    checks: BTreeMap<u64, FrameCheck>,
}

/// The result of checking a frame on a network thread.
#[derive(Clone, Copy, Debug, Default)]
pub struct FrameCheck {
    pub summary: Option<ValidationSummary>,
    /// The time that the check took, which counts against the request quota.
    pub micros: u64,
}

/// Why a read stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ReadEnd {
    /// The socket has no more data.
    Drained,
    /// More data may be available. The next pass continues.
    More,
    /// The frame is large and the memory budget is exhausted.
    MemoryThrottled,
    /// The client closed its side, or the connection failed.
    Closed,
}

/// The next frame of a connection.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum NextFrame {
    /// A complete frame: its slot number and its range in the buffer.
    Frame(u64, Range<usize>),
    /// The frame is incomplete.
    Partial,
    /// The length prefix is negative or exceeds the limit.
    BadLength(i32),
}

impl Inbound {
    /// Creates the state for a client connection.
    pub fn new(peer: Peer) -> Inbound {
        Inbound {
            peer,
            buffer: Vec::new(),
            taken: 0,
            frames: 0,
            reserved: Some(0),
            last_frame_bytes: 0,
            checks: BTreeMap::new(),
        }
    }

    /// Like [`Inbound::new`], for a connection with another node, which is exempt from the memory budget.
    pub fn from_node(peer: Peer) -> Inbound {
        Inbound { reserved: None, ..Inbound::new(peer) }
    }

    /// Reads available data, up to the per-pass limit. Returns the number of bytes read and why reading stopped.
    pub fn read(&mut self, socket: impl AsFd, buffers: &mut BufferPool) -> (usize, ReadEnd) {
        self.read_until(socket, buffers, READ_BYTES_MAX)
    }

    /// Like [`Inbound::read`], but starts no further read once it has `bytes_max` bytes.
    pub fn read_until(&mut self, socket: impl AsFd, buffers: &mut BufferPool, bytes_max: usize) -> (usize, ReadEnd) {
        let mut total = 0;
        loop {
            if !self.ensure_capacity(buffers) {
                return (total, ReadEnd::MemoryThrottled);
            }
            let spare = self.buffer.capacity() - self.buffer.len();
            match rustix::io::read(&socket, spare_capacity(&mut self.buffer)) {
                Ok(0) => return (total, ReadEnd::Closed),
                Ok(n) => {
                    total += n;
                    // A short read drained the socket, so skip the call that would return EAGAIN.
                    if n < spare {
                        return (total, ReadEnd::Drained);
                    }
                    if total >= bytes_max || !self.wants_more() {
                        return (total, ReadEnd::More);
                    }
                }
                Err(Errno::INTR) => {}
                Err(Errno::AGAIN) => {
                    self.recycle_buffer(buffers);
                    return (total, ReadEnd::Drained);
                }
                Err(_) => return (total, ReadEnd::Closed),
            }
        }
    }

    /// Like [`Inbound::read_until`], for a TLS connection. `bytes_max` counts encrypted bytes, and the result plaintext.
    pub fn read_tls(&mut self, session: &mut Session, buffers: &mut BufferPool, bytes_max: usize) -> (usize, ReadEnd) {
        let (before, mut encrypted) = (self.buffer.len(), 0);
        let end = loop {
            if !self.ensure_capacity(buffers) {
                break ReadEnd::MemoryThrottled;
            }
            if bytes_max > BUFFER_BYTES && self.buffer.capacity() < TLS_BUFFER_BYTES {
                self.buffer.reserve_exact(TLS_BUFFER_BYTES - self.buffer.len());
            }
            match session.read(&mut self.buffer) {
                Received::More(bytes) => encrypted += bytes,
                Received::Drained => break ReadEnd::Drained,
                Received::Closed => break ReadEnd::Closed,
            }
            if encrypted >= bytes_max || !self.wants_more() {
                break ReadEnd::More;
            }
        };
        (self.buffer.len() - before, end)
    }

    /// Returns the next complete frame, if any. Its bytes stay in the buffer until [`Inbound::consume`].
    pub fn next(&mut self, request_bytes_max: i32) -> NextFrame {
        let Some(length) = self.length_prefix() else { return NextFrame::Partial };
        if length < 0 || length > request_bytes_max {
            return NextFrame::BadLength(length);
        }
        let start = self.taken + 4;
        let end = start + length as usize;
        if self.buffer.len() < end {
            return NextFrame::Partial;
        }
        self.taken = end;
        self.frames += 1;
        self.last_frame_bytes = end - start;
        NextFrame::Frame(self.frames - 1, start..end)
    }

    /// The bytes of a frame returned by [`Inbound::next`].
    pub fn bytes(&self, frame: Range<usize>) -> &[u8] {
        &self.buffer[frame]
    }

    /// Size of the previous or the incoming frame, whichever is larger.
    pub fn recent_frame_bytes(&self) -> usize {
        self.last_frame_bytes.max(self.frame_bytes())
    }

    /// Provides a buffer for a read on another thread. Returns false if frames are staged or memory is exhausted.
    pub fn prepare_to_lend(&mut self, buffers: &mut BufferPool) -> bool {
        self.taken == 0 && self.ensure_capacity(buffers)
    }

    /// Checks the batches of the complete frames, decompressing at most about `budget` bytes.
    pub fn check_frames(&mut self, mut budget: usize) {
        let (mut rest, mut slot) = (&self.buffer[self.taken..], self.frames);
        while let Some((length, body)) = rest.split_first_chunk::<4>()
            && let Some((frame, later)) = body.split_at_checked(u32::from_be_bytes(*length) as usize)
        {
            // A shorter frame has no batch, and its entry would take more memory than its bytes.
            if frame.len() > HEADER_BYTES {
                let started = Instant::now();
                // After a panic the connection must still return to the event loop.
                let summary = catch_unwind(AssertUnwindSafe(|| summarize(frame, &mut budget))).unwrap_or(None);
                self.checks.insert(slot, FrameCheck { summary, micros: started.elapsed().as_micros() as u64 });
            }
            (rest, slot) = (later, slot + 1);
        }
    }

    /// The result of [`Inbound::check_frames`] for a frame that has not been consumed.
    pub fn check_of(&self, slot: u64) -> FrameCheck {
        self.checks.get(&slot).copied().unwrap_or_default()
    }

    /// Discards the frames returned so far. Returns the buffer to the pool if it is empty.
    pub fn consume(&mut self, buffers: &mut BufferPool) {
        if self.taken > 0 {
            self.buffer.drain(..self.taken);
            self.taken = 0;
            if !self.checks.is_empty() {
                self.checks = self.checks.split_off(&self.frames);
            }
            self.release(buffers);
        }
        self.recycle_buffer(buffers);
        let frame = self.frame_bytes();
        let most = if frame < BUFFER_BYTES { SPARE_BYTES_MAX } else { BUFFER_BYTES };
        // Shrink a grown buffer if the next frame is small or has to wait for memory.
        if self.buffer.capacity() > most && (frame < BUFFER_BYTES || !self.try_reserve(buffers)) {
            self.buffer.shrink_to(BUFFER_BYTES);
        }
    }

    /// Reserves memory for the first frame, regardless of the budget.
    pub fn reserve(&mut self, buffers: &mut BufferPool) {
        let frame = self.frame_bytes();
        if let Some(reserved) = &mut self.reserved {
            buffers.reserve(frame.saturating_sub(*reserved));
            *reserved = frame.max(*reserved);
        }
    }

    /// Releases the first frame's reservation.
    pub fn release(&mut self, buffers: &mut BufferPool) {
        if let Some(reserved) = &mut self.reserved {
            buffers.release(std::mem::take(reserved));
        }
    }

    /// Whether the first frame holds a reservation.
    pub fn has_reservation(&self) -> bool {
        self.reserved.is_some_and(|bytes| bytes > 0)
    }

    /// Tries to reserve memory for a large frame. Always succeeds for a frame that already holds a reservation.
    fn try_reserve(&mut self, buffers: &mut BufferPool) -> bool {
        let may = self.reserved != Some(0) || buffers.can_reserve();
        if may {
            self.reserve(buffers);
        }
        may
    }

    /// Number of buffered bytes not yet returned as frames.
    pub fn unread(&self) -> usize {
        self.buffer.len() - self.taken
    }

    /// The buffered bytes not yet returned as frames. Used to recognize other protocols.
    pub fn rest(&self) -> &[u8] {
        &self.buffer[self.taken..]
    }

    fn length_prefix(&self) -> Option<i32> {
        let length = self.buffer[self.taken..].first_chunk::<4>()?;
        Some(i32::from_be_bytes(*length))
    }

    /// Size of the first frame according to its length prefix, including the prefix.
    fn frame_bytes(&self) -> usize {
        self.length_prefix().map_or(0, |length| usize::try_from(length).unwrap_or(0) + 4)
    }

    /// Whether the first frame is still incomplete.
    fn wants_more(&self) -> bool {
        self.length_prefix().is_some_and(|length| length as usize + 4 > self.unread())
    }

    /// Ensures that the buffer has spare capacity. A full buffer doubles, up to the size of the incoming frame. Returns
    /// false if the frame has to wait for memory.
    fn ensure_capacity(&mut self, buffers: &mut BufferPool) -> bool {
        if self.buffer.capacity() == 0 {
            self.buffer = buffers.get();
        }
        if self.buffer.len() < self.buffer.capacity() {
            return true;
        }
        let frame = self.frame_bytes();
        if frame > self.buffer.len() && !self.try_reserve(buffers) {
            return false;
        }
        let wanted = frame.clamp(BUFFER_BYTES, self.buffer.len() * 2).max(self.buffer.len() + BUFFER_BYTES / 4);
        self.buffer.reserve_exact(wanted - self.buffer.len());
        true
    }

    fn recycle_buffer(&mut self, buffers: &mut BufferPool) {
        if self.buffer.is_empty() && self.buffer.capacity() > 0 {
            let buffer = std::mem::take(&mut self.buffer);
            buffers.put(buffer);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::types::ConnId;
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    fn inbound() -> (UnixStream, UnixStream, Inbound, BufferPool) {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        let peer = Peer { listener: 0, host: "127.0.0.1".into() };
        (ours, theirs, Inbound::new(peer), BufferPool::default())
    }

    #[test]
    fn frames_come_whole_and_in_order() {
        let (ours, mut theirs, mut inbound, mut buffers) = inbound();
        theirs.write_all(&[0, 0, 0, 2, 7, 8, 0, 0, 0, 0, 0, 0, 0]).unwrap();
        assert_eq!(inbound.read(&ours, &mut buffers), (13, ReadEnd::Drained));
        assert_eq!(inbound.next(100), NextFrame::Frame(0, 4..6));
        assert_eq!(inbound.bytes(4..6), [7, 8]);
        assert_eq!(inbound.next(100), NextFrame::Frame(1, 10..10));
        assert_eq!(inbound.next(100), NextFrame::Partial);
        inbound.consume(&mut buffers);
        theirs.write_all(&[1, 9]).unwrap();
        drop(theirs);
        assert_eq!(inbound.read(&ours, &mut buffers), (2, ReadEnd::Drained));
        assert_eq!(inbound.next(100), NextFrame::Frame(2, 4..5));
        inbound.consume(&mut buffers);
        assert_eq!(inbound.buffer.capacity(), 0);
        assert_eq!(inbound.read(&ours, &mut buffers).1, ReadEnd::Closed);
    }

    #[test]
    fn a_length_prefix_allocates_nothing() {
        let (ours, mut theirs, mut inbound, mut buffers) = inbound();
        theirs.write_all(&100_000_000i32.to_be_bytes()).unwrap();
        inbound.read(&ours, &mut buffers);
        assert_eq!(inbound.next(104_857_600), NextFrame::Partial);
        assert!(inbound.buffer.capacity() <= BUFFER_BYTES);
        assert_eq!(inbound.next(99_999_999), NextFrame::BadLength(100_000_000));
        let (ours, mut theirs, mut inbound, mut buffers) = self::inbound();
        theirs.write_all(&[255; 4]).unwrap();
        inbound.read(&ours, &mut buffers);
        assert_eq!(inbound.next(100), NextFrame::BadLength(-1));
    }

    #[test]
    fn a_large_frame_grows_with_its_bytes() {
        let (ours, mut theirs, mut inbound, mut buffers) = inbound();
        let body = vec![5u8; 3_000_000];
        let sent = body.clone();
        let sender = std::thread::spawn(move || {
            theirs.write_all(&(sent.len() as i32).to_be_bytes()).unwrap();
            theirs.write_all(&sent).unwrap();
            theirs
        });
        let frame = loop {
            inbound.read(&ours, &mut buffers);
            assert!(inbound.buffer.capacity() <= (inbound.buffer.len() * 2).max(BUFFER_BYTES));
            if let NextFrame::Frame(0, frame) = inbound.next(4_000_000) {
                break frame;
            }
        };
        assert!(inbound.bytes(frame) == body);
        inbound.consume(&mut buffers);
        assert_eq!(inbound.buffer.capacity(), 0);
        drop(sender.join());
    }

    #[test]
    fn a_lent_buffer_grows_only_after_the_event_loop_has_reserved_memory() {
        let (ours, mut theirs, mut inbound, _) = inbound();
        let (mut buffers, mut exhausted) = (BufferPool::new(1), BufferPool::exhausted());
        theirs.write_all(&[&100_000i32.to_be_bytes()[..], &[5; 100_000]].concat()).unwrap();
        assert!(inbound.prepare_to_lend(&mut buffers) && buffers.can_reserve());
        assert_eq!(inbound.read(&ours, &mut exhausted), (BUFFER_BYTES, ReadEnd::MemoryThrottled));
        assert!(inbound.prepare_to_lend(&mut buffers) && !buffers.can_reserve());
        inbound.read(&ours, &mut exhausted);
        inbound.check_frames(0);
        assert_eq!((inbound.next(100_000), inbound.checks.len()), (NextFrame::Frame(0, 4..100_004), 1));
        assert!(!inbound.prepare_to_lend(&mut buffers));
        inbound.consume(&mut buffers);
        assert!(buffers.can_reserve() && inbound.checks.is_empty());
    }

    #[test]
    fn a_large_frame_waits_for_memory() {
        let frame = [&200_000i32.to_be_bytes()[..], &[5; 200_000]].concat();
        let (ours, mut theirs, mut first, _) = inbound();
        let mut buffers = BufferPool::new(150_000);
        theirs.write_all(&frame[..100_000]).unwrap();
        assert_eq!(first.read(&ours, &mut buffers), (100_000, ReadEnd::Drained));

        // The first frame exceeded the budget, so the second is read only up to the initial buffer size.
        let (other, mut sender, mut second, _) = inbound();
        sender.write_all(&frame[..100_000]).unwrap();
        assert_eq!(second.read(&other, &mut buffers), (BUFFER_BYTES, ReadEnd::MemoryThrottled));
        buffers.wait(ConnId(2));
        assert_eq!((second.next(200_000), buffers.next_waiting()), (NextFrame::Partial, None));

        theirs.write_all(&frame[100_000..]).unwrap();
        while first.next(200_000) == NextFrame::Partial {
            first.read(&ours, &mut buffers);
        }
        first.consume(&mut buffers);
        // Queued connections have priority over new frames.
        assert!(!buffers.can_reserve());
        assert_eq!(buffers.next_waiting(), Some(ConnId(2)));
        second.reserve(&mut buffers);
        sender.write_all(&frame[100_000..]).unwrap();
        while second.next(200_000) == NextFrame::Partial {
            second.read(&other, &mut buffers);
        }
        second.consume(&mut buffers);
        assert!(buffers.can_reserve());
    }
}
