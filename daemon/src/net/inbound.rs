//! Buffers a connection's incoming bytes, splits them into frames, and hands the buffer over with them. Memory is
//! allocated only in proportion to the bytes that have arrived, and an idle connection holds no buffer.

use crate::net::budget::{Account, Reservation};
use crate::net::buffer_pool::{BUFFER_BYTES, BufferPool, SPARE_BYTES_MAX};
use crate::runtime::uninitialized;
use crate::tls::{Received, Session};
use kq_storage::SharedBytes;
use rustix::fd::AsFd;
use rustix::io::Errno;
use std::ops::Range;
use std::sync::Arc;

/// Maximum number of bytes read from one connection per pass.
pub(crate) const READ_BYTES_MAX: usize = 1024 * 1024;
/// Buffer size for a busy connection: enough for five requests with the default `batch.size`.
const BUSY_BUFFER_BYTES: usize = 2 * BUFFER_BYTES;
/// The first read of a frame that is expected to be large.
const FIRST_READ_BYTES: usize = 4096;

/// The receiving half of a connection.
#[derive(Debug)]
pub(crate) struct Inbound {
    pub account: Arc<Account>,
    buffer: Vec<u8>,
    taken: usize,
    frames: u64,
    /// Memory for the first frame, if it does not fit an initial buffer.
    reservation: Option<Reservation>,
    last_frame_bytes: usize,
    /// The last frames came in bulk, so the next buffer is larger.
    is_busy: bool,
}

/// Complete frames. They count against their connection's account until they are dropped.
struct FrameBuffer {
    bytes: Vec<u8>,
    account: Arc<Account>,
    /// `None` for a copy.
    pool: Option<BufferPool>,
}

/// Why a read stopped.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReadEnd {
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
pub(crate) enum NextFrame {
    /// A complete frame: its slot number and its range in the buffer.
    Frame(u64, Range<usize>),
    /// The frame is incomplete.
    Partial,
    /// The length prefix is negative or exceeds the limit.
    BadLength(i32),
}

impl Inbound {
    pub(crate) fn new(account: Arc<Account>) -> Inbound {
        Inbound {
            account,
            buffer: Vec::new(),
            taken: 0,
            frames: 0,
            reservation: None,
            last_frame_bytes: 0,
            is_busy: false,
        }
    }

    /// Reads available data, and starts no further read once it has `bytes_max` bytes. Returns the number of bytes read
    /// and why reading stopped.
    pub(crate) fn read(&mut self, socket: impl AsFd, buffers: &BufferPool, bytes_max: usize) -> (usize, ReadEnd) {
        let mut total = 0;
        loop {
            if !self.ensure_capacity(buffers) {
                return (total, ReadEnd::MemoryThrottled);
            }
            let wanted = self.next_read_bytes();
            match uninitialized::receive(socket.as_fd(), &mut self.buffer, wanted) {
                Ok(0) => return (total, ReadEnd::Closed),
                Ok(n) => {
                    total += n;
                    // A short read drained the socket, so skip the call that would return EAGAIN.
                    if n < wanted {
                        return (total, ReadEnd::Drained);
                    }
                    if total >= bytes_max || !self.wants_more() {
                        return (total, ReadEnd::More);
                    }
                }
                Err(Errno::AGAIN) => return (total, ReadEnd::Drained),
                Err(_) => return (total, ReadEnd::Closed),
            }
        }
    }

    /// Like [`Inbound::read`], for a TLS connection. `bytes_max` counts encrypted bytes, and the result plaintext.
    pub(crate) fn read_tls(
        &mut self,
        session: &mut Session,
        buffers: &BufferPool,
        bytes_max: usize,
    ) -> (usize, ReadEnd) {
        let before = self.buffer.len();
        let mut encrypted = 0;
        let end = loop {
            if !self.ensure_capacity(buffers) {
                break ReadEnd::MemoryThrottled;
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

    /// Returns the next complete frame, if any. Its bytes stay in the buffer until [`Inbound::hand_over`].
    pub(crate) fn next(&mut self, request_bytes_max: i32) -> NextFrame {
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

    /// The number of frames returned so far, which is the slot of the next one.
    pub(crate) fn frame_count(&self) -> u64 {
        self.frames
    }

    /// The bytes of a frame returned by [`Inbound::next`].
    pub(crate) fn bytes(&self, frame: Range<usize>) -> &[u8] {
        &self.buffer[frame]
    }

    /// Size of the previous or the incoming frame, whichever is larger.
    pub(crate) fn recent_frame_bytes(&self) -> usize {
        self.last_frame_bytes.max(self.frame_bytes())
    }

    /// Gives up the frames returned so far, in a buffer in which their ranges stay valid. Frames that fill only a
    /// small part of the read buffer are copied, so that they do not keep all of it alive.
    pub(crate) fn hand_over(&mut self, buffers: &BufferPool) -> SharedBytes {
        let taken = std::mem::take(&mut self.taken);
        let rest = self.buffer.len() - taken;
        self.is_busy = self.buffer.len() >= BUFFER_BYTES * 3 / 4 && self.last_frame_bytes < BUSY_BUFFER_BYTES;
        let (bytes, pool) = if taken < rest.max(self.buffer.capacity() / 4) {
            let copy = self.buffer[..taken].to_vec();
            self.buffer.drain(..taken);
            (copy, None)
        } else {
            let mut next = if rest > 0 { buffers.get(rest.max(self.initial_bytes())) } else { Vec::new() };
            next.extend_from_slice(&self.buffer[taken..]);
            (std::mem::replace(&mut self.buffer, next), Some(buffers.clone()))
        };
        self.account.charge(bytes.capacity());
        self.reservation = None;
        Arc::new(FrameBuffer { bytes, account: Arc::clone(&self.account), pool })
    }

    /// Returns the buffer to the pool if it is empty.
    pub(crate) fn recycle_buffer(&mut self, buffers: &BufferPool) {
        if self.buffer.is_empty() && self.buffer.capacity() > 0 {
            buffers.put(std::mem::take(&mut self.buffer));
        }
    }

    /// Reserves memory for the first frame, regardless of the budget.
    pub(crate) fn reserve(&mut self) {
        self.reservation = self.account.budget.as_ref().map(|budget| budget.reserve(self.frame_bytes()));
    }

    /// Whether the first frame holds a reservation.
    pub(crate) fn has_reservation(&self) -> bool {
        self.reservation.is_some()
    }

    /// Tries to reserve memory for a large frame. Connections that wait for memory have priority.
    fn try_reserve(&mut self) -> bool {
        match &self.account.budget {
            Some(_) if self.has_reservation() => {}
            Some(budget) if budget.is_exhausted() || budget.has_waiters() => return false,
            _ => self.reserve(),
        }
        true
    }

    /// Number of buffered bytes not yet returned as frames.
    pub(crate) fn unread(&self) -> usize {
        self.buffer.len() - self.taken
    }

    /// The buffered bytes not yet returned as frames. Used to recognize other protocols.
    pub(crate) fn rest(&self) -> &[u8] {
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
        self.frame_bytes() > self.unread()
    }

    /// The size of the next read. A large frame gets a buffer of its own, so any part of it that is read into another
    /// buffer has to be copied.
    fn next_read_bytes(&self) -> usize {
        let spare = self.buffer.capacity() - self.buffer.len();
        let frame = self.frame_bytes();
        if frame >= BUSY_BUFFER_BYTES && frame > self.unread() {
            // The next length prefix shows whether the socket has more.
            spare.min(frame - self.unread() + 4)
        } else if frame == 0 && self.last_frame_bytes >= BUSY_BUFFER_BYTES {
            spare.min(FIRST_READ_BYTES)
        } else {
            spare
        }
    }

    fn initial_bytes(&self) -> usize {
        if self.is_busy { BUSY_BUFFER_BYTES } else { BUFFER_BYTES }
    }

    /// Ensures that the buffer has spare capacity. A full buffer doubles, up to the size of the incoming frame. Returns
    /// false if the frame has to wait for memory.
    fn ensure_capacity(&mut self, buffers: &BufferPool) -> bool {
        if self.buffer.capacity() == 0 {
            self.buffer = buffers.get(self.initial_bytes());
        }
        let frame = self.frame_bytes();
        let length = self.buffer.len();
        // A length prefix is believed if it comes from a node, or if the last frame was about as large.
        let believed = if self.account.budget.is_none() { SPARE_BYTES_MAX } else { 0 }.max(2 * self.last_frame_bytes);
        let grows_at_once = frame > self.buffer.capacity() && frame <= believed;
        if length < self.buffer.capacity() && !grows_at_once {
            return true;
        }
        if frame > length && !self.try_reserve() {
            return false;
        }
        if grows_at_once {
            let mut larger = buffers.get(frame);
            larger.extend_from_slice(&self.buffer);
            buffers.put(std::mem::replace(&mut self.buffer, larger));
        } else {
            let wanted = frame.clamp(BUFFER_BYTES, length * 2).max(length + BUFFER_BYTES / 4);
            self.buffer.reserve_exact(wanted - length);
        }
        true
    }
}

impl AsRef<[u8]> for FrameBuffer {
    fn as_ref(&self) -> &[u8] {
        &self.bytes
    }
}

impl Drop for FrameBuffer {
    fn drop(&mut self) {
        self.account.refund(self.bytes.capacity());
        if let Some(pool) = &self.pool {
            pool.put(std::mem::take(&mut self.bytes));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::net::budget::MemoryBudget;
    use std::io::Write;
    use std::os::unix::net::UnixStream;

    struct Link {
        ours: UnixStream,
        theirs: UnixStream,
        inbound: Inbound,
        buffers: BufferPool,
    }

    impl Link {
        fn new(budget: &Arc<MemoryBudget>) -> Link {
            let (ours, theirs) = UnixStream::pair().unwrap();
            ours.set_nonblocking(true).unwrap();
            let inbound = Inbound::new(Account::new(Some(Arc::clone(budget)), usize::MAX));
            Link { ours, theirs, inbound, buffers: BufferPool::default() }
        }

        fn read(&mut self) -> (usize, ReadEnd) {
            self.inbound.read(&self.ours, &self.buffers, READ_BYTES_MAX)
        }

        fn receive(&mut self, bytes: &[u8]) -> (usize, ReadEnd) {
            self.theirs.write_all(bytes).unwrap();
            self.read()
        }

        fn finish_frame(&mut self) -> SharedBytes {
            while self.inbound.next(i32::MAX) == NextFrame::Partial {
                self.read();
            }
            self.inbound.hand_over(&self.buffers)
        }
    }

    fn frame(length: usize) -> Vec<u8> {
        [&(length as i32).to_be_bytes()[..], &vec![5; length]].concat()
    }

    #[test]
    fn frames_come_whole_and_in_order() {
        let mut link = Link::new(&MemoryBudget::new(-1));
        assert_eq!(link.receive(&[0, 0, 0, 2, 7, 8, 0, 0, 0, 0, 0, 0, 0]), (13, ReadEnd::Drained));
        assert_eq!(link.inbound.next(100), NextFrame::Frame(0, 4..6));
        assert_eq!(link.inbound.next(100), NextFrame::Frame(1, 10..10));
        assert_eq!(link.inbound.next(100), NextFrame::Partial);
        assert_eq!((*link.inbound.hand_over(&link.buffers)).as_ref()[4..6], [7, 8]);
        assert_eq!(link.receive(&[1, 9]), (2, ReadEnd::Drained));
        assert_eq!(link.inbound.next(100), NextFrame::Frame(2, 4..5));
        link.inbound.hand_over(&link.buffers);
        link.inbound.recycle_buffer(&link.buffers);
        assert_eq!(link.inbound.buffer.capacity(), 0);
        link.theirs.shutdown(std::net::Shutdown::Write).unwrap();
        assert_eq!(link.read().1, ReadEnd::Closed);
    }

    #[test]
    fn a_length_prefix_allocates_nothing() {
        let budget = MemoryBudget::new(-1);
        let mut link = Link::new(&budget);
        link.receive(&100_000_000i32.to_be_bytes());
        link.receive(&[0]);
        assert_eq!(link.inbound.next(104_857_600), NextFrame::Partial);
        assert!(link.inbound.buffer.capacity() <= BUFFER_BYTES);
        assert_eq!(link.inbound.next(99_999_999), NextFrame::BadLength(100_000_000));
        let mut link = Link::new(&budget);
        link.receive(&[255; 4]);
        assert_eq!(link.inbound.next(100), NextFrame::BadLength(-1));
    }

    #[test]
    fn a_large_frame_grows_with_its_bytes_and_is_handed_over_without_a_copy() {
        let mut link = Link::new(&MemoryBudget::new(-1));
        let mut theirs = link.theirs.try_clone().unwrap();
        let sent = frame(3_000_000);
        let sender = std::thread::spawn(move || theirs.write_all(&sent).unwrap());
        while link.inbound.next(4_000_000) == NextFrame::Partial {
            link.read();
            assert!(link.inbound.buffer.capacity() <= (link.inbound.buffer.len() * 2).max(BUFFER_BYTES));
        }
        let address = link.inbound.buffer.as_ptr();
        let buffer = link.inbound.hand_over(&link.buffers);
        assert!((*buffer).as_ref() == frame(3_000_000));
        assert_eq!(((*buffer).as_ref().as_ptr(), link.inbound.buffer.capacity()), (address, 0));
        sender.join().unwrap();
    }

    #[test]
    fn a_read_ends_with_a_large_frame_so_that_the_next_one_is_not_copied() {
        let mut link = Link::new(&MemoryBudget::new(-1));
        let mut theirs = link.theirs.try_clone().unwrap();
        let frames = [frame(160_000), frame(150_000), frame(170_000), frame(10)];
        let sent = frames.concat();
        let sender = std::thread::spawn(move || theirs.write_all(&sent).unwrap());
        for expected in frames {
            assert!((*link.finish_frame()).as_ref().starts_with(&expected));
            assert!(link.inbound.unread() <= 4);
        }
        sender.join().unwrap();
    }

    #[test]
    fn a_large_frame_waits_until_earlier_ones_are_dropped() {
        let frame = frame(200_000);
        let budget = MemoryBudget::new(150_000);
        let mut first = Link::new(&budget);
        let mut second = Link::new(&budget);
        assert_eq!(first.receive(&frame[..100_000]), (100_000, ReadEnd::Drained));

        // The first frame exceeded the budget, so the second is read only up to the initial buffer size.
        assert_eq!(second.receive(&frame[..100_000]), (BUFFER_BYTES, ReadEnd::MemoryThrottled));
        let waiter = budget.wait();
        first.theirs.write_all(&frame[100_000..]).unwrap();
        let buffer = first.finish_frame();
        assert!(budget.is_exhausted() && first.inbound.account.is_pushed_back());
        drop(buffer);
        assert!(!budget.is_exhausted() && !first.inbound.account.is_pushed_back());

        // A waiting connection has priority over a new frame.
        assert_eq!(first.receive(&frame[..100_000]), (FIRST_READ_BYTES, ReadEnd::MemoryThrottled));
        drop(waiter);
        second.inbound.reserve();
        second.theirs.write_all(&frame[100_000..]).unwrap();
        assert!((*second.finish_frame()).as_ref() == frame);
        assert!(!budget.is_exhausted());
    }
}
