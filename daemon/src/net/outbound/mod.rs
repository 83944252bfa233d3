//! A connection's outgoing data: responses in request order, written with as few system calls as possible. The core may
//! complete requests in any order, so only the ready prefix is sent.

mod send_file;

use crate::disk::RealFile;
use crate::net::transport::Transport;
use crate::net::unsent::UnsentBytes;
use crate::tls::Session;
use kq::api::Api;
use kq::api::produce::Produce;
use rustix::fd::OwnedFd;
use rustix::io::Errno;
use rustix::net::{SendAncillaryBuffer, SendFlags, send, sendmsg};
use send_file::send_file;
use std::collections::VecDeque;
use std::io::IoSlice;
use std::sync::Arc;

/// The estimated memory of a connection's unanswered requests at which reading from it pauses.
const IN_FLIGHT_BYTES_MAX: usize = 8 << 20;
/// The estimate for a request whose response may have any size. It is also the most for a Produce request, so that
/// large ones overlap. Their buffers count against the connection's account.
const CHARGE_BYTES_MAX: usize = IN_FLIGHT_BYTES_MAX / 64;
/// The estimate for a Produce request's state in the core and its response.
const PRODUCE_OVERHEAD_BYTES: usize = 1024;
/// Response bytes in memory at which reading from the connection pauses.
pub(crate) const UNSENT_BYTES_MAX: usize = 4 * 1024 * 1024;
/// Maximum number of bytes written to one connection per pass.
const WRITE_BYTES_MAX: u64 = 4 * 1024 * 1024;
/// Maximum number of parts in one system call.
const PARTS_MAX: usize = 256;
/// Queued parts at which reading from the connection pauses. File parts use no memory, but they hold file handles.
const UNSENT_PARTS_MAX: usize = 256;
/// Responses up to this size share a buffer of [`PACKED_BYTES`], or a larger one in a long queue.
const SMALL_RESPONSE_BYTES: usize = 256;
const PACKED_BYTES: usize = 1000;
const LONG_QUEUE_PACKED_BYTES: usize = 16 * 1024;
/// The most parts of a short queue, which is sent without an allocation.
const SHORT_QUEUE_PARTS: usize = 16;
/// Slots that stay allocated while a connection is idle: enough for a client that pipelines.
const IDLE_SLOTS_MAX: usize = 16;
/// File ranges smaller than this are copied into the response. Larger ones use sendfile.
pub(crate) const SENDFILE_BYTES_MIN: u64 = 64 * 1024;
/// Approximate limit on copied bytes in one connection's responses, because the client may be slow to read them.
const COPIED_BYTES_MAX: usize = 1024 * 1024;

/// A piece of an outgoing frame.
#[derive(Debug)]
pub(crate) enum Part {
    /// A frame's length prefix.
    Length([u8; 4]),
    /// Bytes in memory.
    Bytes(Vec<u8>),
    /// Records in memory that other responses have too.
    Shared(Arc<[u8]>),
    /// A byte range of a file.
    File(FilePart),
}

/// A byte range that is sent from a file to the socket. The handle keeps a deleted segment readable.
#[derive(Debug)]
pub(crate) struct FilePart {
    pub file: RealFile,
    /// File position of the next byte to send.
    pub position: u64,
    /// Bytes left to send.
    pub left: u64,
    /// Data before this position was found in the page cache or loaded into it.
    pub warm_to: u64,
}

/// A request that the core is processing.
#[derive(Debug)]
pub(crate) struct Slot {
    /// The request's API key, for metrics.
    pub api_key: i16,
    /// When the request was read, in microseconds since boot.
    pub since_us: u64,
    charge_bytes: usize,
    reply: Option<Reply>,
}

#[derive(Debug)]
struct Reply {
    parts: Vec<Part>,
    throttle_ms: u32,
}

/// The sending half of a connection.
#[derive(Debug)]
pub(crate) struct Outbound {
    /// Shared with the TLS session.
    pub socket: Arc<OwnedFd>,
    pub transport: Transport,
    first_slot: u64,
    slots: VecDeque<Slot>,
    /// The sum of the slots' charges.
    in_flight_bytes: usize,
    queue: VecDeque<Part>,
    /// Bytes of the first queued part that are already sent.
    sent: usize,
    unsent_bytes: usize,
    counted: UnsentBytes,
}

/// Why a write stopped.
#[derive(Debug)]
pub(crate) enum WriteEnd {
    /// All ready data was sent.
    Done,
    /// The socket buffer is full, or the per-pass limit was reached.
    Blocked,
    /// The next part must be loaded from disk first. Holds the file, position and length.
    Cold(RealFile, u64, u64),
    /// The connection failed for the given reason.
    Broken(String),
}

impl Outbound {
    pub(crate) fn new(socket: OwnedFd) -> Outbound {
        Outbound {
            socket: Arc::new(socket),
            transport: Transport::Plaintext,
            first_slot: 0,
            slots: VecDeque::new(),
            in_flight_bytes: 0,
            queue: VecDeque::new(),
            sent: 0,
            unsent_bytes: 0,
            counted: UnsentBytes::default(),
        }
    }

    /// Reserves the response slot for a request. Slots are numbered from 0, without gaps.
    pub(crate) fn reserve_slot(&mut self, slot: u64, api_key: i16, request_bytes: usize, since_us: u64) {
        assert_eq!(slot, self.first_slot + self.slots.len() as u64, "frames are expected in order");
        let charge_bytes = match api_key {
            Produce::KEY => (request_bytes + PRODUCE_OVERHEAD_BYTES).min(CHARGE_BYTES_MAX),
            _ => CHARGE_BYTES_MAX,
        };
        self.in_flight_bytes += charge_bytes;
        self.slots.push_back(Slot { api_key, since_us, charge_bytes, reply: None });
    }

    /// Stores the response for a slot and returns the slot. Returns `None` if it is already filled or was not reserved.
    pub(crate) fn fill(&mut self, slot: u64, mut parts: Vec<Part>, throttle_ms: u32) -> Option<&Slot> {
        let index = usize::try_from(slot.checked_sub(self.first_slot)?).ok()?;
        let slot = self.slots.get_mut(index)?;
        if slot.reply.is_some() {
            return None;
        }
        for part in &mut parts {
            if matches!(part, Part::File(_)) && self.unsent_bytes < COPIED_BYTES_MAX && !UnsentBytes::are_too_many() {
                part.load_if_short();
            }
            self.unsent_bytes += part.memory_bytes();
        }
        self.counted.set(self.unsent_bytes);
        slot.reply = Some(Reply { parts, throttle_ms });
        Some(slot)
    }

    /// Queues a request to another node. It needs no slot.
    pub(crate) fn push(&mut self, frame: Vec<u8>) {
        // The length prefix is an i32, and the core never sends a larger frame.
        let length = i32::try_from(frame.len()).unwrap_or(i32::MAX);
        self.unsent_bytes += 4 + frame.len();
        self.queue.push_back(Part::Length(length.to_be_bytes()));
        self.queue.push_back(Part::Bytes(frame));
    }

    /// Moves the ready prefix into the send queue. Returns how long to mute the client, in milliseconds.
    pub(crate) fn advance(&mut self) -> u32 {
        let mut throttle_ms = 0;
        while let Some(reply) = self.slots.front_mut().and_then(|slot| slot.reply.take()) {
            self.in_flight_bytes -= self.slots.pop_front().map_or(0, |slot| slot.charge_bytes);
            self.first_slot += 1;
            throttle_ms = throttle_ms.max(reply.throttle_ms);
            if reply.parts.is_empty() {
                continue;
            }
            let bytes: u64 = reply.parts.iter().map(Part::bytes).sum();
            // The length prefix is an i32, and the core never builds a larger response.
            let length = i32::try_from(bytes).unwrap_or(i32::MAX);
            self.unsent_bytes += 4;
            match reply.parts.as_slice() {
                [Part::Bytes(body)] if body.len() <= SMALL_RESPONSE_BYTES => self.pack(length, body),
                _ => {
                    self.queue.push_back(Part::Length(length.to_be_bytes()));
                    self.queue.extend(reply.parts);
                }
            }
        }
        throttle_ms
    }

    /// Copies a small response behind the previous one, because the kernel sends one buffer faster than many.
    fn pack(&mut self, length: i32, body: &[u8]) {
        let mut buffer = match self.queue.pop_back() {
            Some(Part::Bytes(last)) if last.capacity() - last.len() >= 4 + body.len() => last,
            other => {
                self.queue.extend(other);
                let is_short = self.queue.len() < SHORT_QUEUE_PARTS;
                Vec::with_capacity(if is_short { PACKED_BYTES } else { LONG_QUEUE_PACKED_BYTES })
            }
        };
        buffer.extend_from_slice(&length.to_be_bytes());
        buffer.extend_from_slice(body);
        self.queue.push_back(Part::Bytes(buffer));
    }

    /// The API of the oldest request whose response is not queued yet.
    pub(crate) fn oldest_api_key(&self) -> Option<i16> {
        self.slots.front().map(|slot| slot.api_key)
    }

    /// When that request was read, in microseconds since boot.
    pub(crate) fn oldest_since_us(&self) -> Option<u64> {
        self.slots.front().map(|slot| slot.since_us)
    }

    /// Whether a request of this API is among those whose responses are not queued yet.
    pub(crate) fn has_request(&self, api_key: i16) -> bool {
        self.slots.iter().any(|slot| slot.api_key == api_key)
    }

    /// Number of requests whose responses are not queued yet.
    pub(crate) fn waiting(&self) -> usize {
        self.slots.len()
    }

    /// Whether the send queue or the TLS session may have data.
    pub(crate) fn has_unsent(&self) -> bool {
        !self.queue.is_empty() || self.transport.session().is_some_and(Session::has_unsent)
    }

    /// Bytes in the send queue, including file ranges.
    pub(crate) fn queued_bytes(&self) -> u64 {
        self.queue.iter().map(Part::bytes).sum::<u64>() - self.sent as u64
    }

    /// Unsent bytes in memory, including responses that are waiting for earlier ones.
    pub(crate) fn unsent_bytes(&self) -> usize {
        self.unsent_bytes
    }

    /// Whether reading more requests must pause.
    pub(crate) fn is_full(&self) -> bool {
        self.in_flight_bytes >= IN_FLIGHT_BYTES_MAX
            || self.unsent_bytes >= UNSENT_BYTES_MAX
            || self.queue.len() >= UNSENT_PARTS_MAX
    }

    /// Records that the range from [`WriteEnd::Cold`] is now in the page cache.
    pub(crate) fn warmed(&mut self) {
        if let Some(Part::File(part)) = self.queue.front_mut() {
            part.warm_to = part.position + part.left.min(WRITE_BYTES_MAX);
        }
    }

    /// Discards all pending output, because a partly sent frame cannot be completed.
    pub(crate) fn discard_pending(&mut self) {
        self.first_slot += self.slots.len() as u64;
        self.slots.clear();
        self.queue.clear();
        self.sent = 0;
        self.unsent_bytes = 0;
        self.in_flight_bytes = 0;
    }

    /// Discards the send queue. Requests in progress keep their slots, and so still limit reading.
    pub(crate) fn discard_queued(&mut self) {
        let queued: usize = self.queue.drain(..).map(|part| part.memory_bytes()).sum();
        self.unsent_bytes -= queued - std::mem::take(&mut self.sent);
    }

    /// Sends queued data, up to the per-pass limit. Returns the number of bytes sent and why writing stopped.
    pub(crate) fn write(&mut self) -> (u64, WriteEnd) {
        let (total, end) = self.write_queue();
        self.counted.set(self.unsent_bytes);
        let Transport::Tls(session) = &mut self.transport else { return (total, end) };
        match (end, session.flush().map_err(SendError::from)) {
            (_, Err(SendError::Broken(why))) => (total, WriteEnd::Broken(why)),
            (WriteEnd::Done, Err(SendError::Blocked)) => (total, WriteEnd::Blocked),
            (end, _) => (total, end),
        }
    }

    fn write_queue(&mut self) -> (u64, WriteEnd) {
        let mut total = 0;
        while let Some(front) = self.queue.front_mut() {
            if total >= WRITE_BYTES_MAX {
                return (total, WriteEnd::Blocked);
            }
            let sent = match front {
                Part::File(part) if part.left == 0 => {
                    self.queue.pop_front();
                    continue;
                }
                Part::File(part) => {
                    if part.position >= part.warm_to {
                        if !part.is_cached() {
                            let length = part.left.min(WRITE_BYTES_MAX);
                            return (total, WriteEnd::Cold(part.file.clone(), part.position, length));
                        }
                        part.warm_to = u64::MAX;
                    }
                    send_file(&self.socket, &mut self.transport, part)
                }
                _ => self.send_bytes(),
            };
            match sent {
                Ok(n) => total += n,
                Err(SendError::Blocked) => {
                    if let Some(Part::File(part)) = self.queue.front_mut()
                        && part.warm_to == u64::MAX
                    {
                        // The pages may be evicted before a slow reader continues, so check again then.
                        part.warm_to = 0;
                    }
                    return (total, WriteEnd::Blocked);
                }
                Err(SendError::Broken(why)) => return (total, WriteEnd::Broken(why)),
            }
        }
        // Free large queues once everything is sent.
        if self.queue.capacity() > 64 {
            self.queue = VecDeque::new();
        }
        if self.slots.is_empty() && self.slots.capacity() > IDLE_SLOTS_MAX {
            self.slots = VecDeque::new();
        }
        (total, WriteEnd::Done)
    }

    fn send_bytes(&mut self) -> Result<u64, SendError> {
        let mut short = [IoSlice::new(&[]); SHORT_QUEUE_PARTS];
        let mut long = Vec::new();
        let slices = if self.queue.len() <= SHORT_QUEUE_PARTS {
            &mut short[..]
        } else {
            long.resize(self.queue.len().min(PARTS_MAX), IoSlice::new(&[]));
            &mut long[..]
        };
        let mut count = 0;
        let mut flags = SendFlags::NOSIGNAL;
        for part in &self.queue {
            let bytes = match part {
                Part::Length(bytes) => &bytes[..],
                Part::Bytes(bytes) => bytes,
                Part::Shared(bytes) => bytes,
                Part::File(_) => {
                    flags |= SendFlags::MORE;
                    break;
                }
            };
            if count == slices.len() {
                break;
            }
            let bytes = if count == 0 { &bytes[self.sent..] } else { bytes };
            slices[count] = IoSlice::new(bytes);
            count += 1;
        }
        let sent = match &mut self.transport {
            Transport::Tls(session) => session.encrypt(&slices[..count]),
            // The kernel has less to copy and check for one buffer.
            _ if count == 1 => send(&self.socket, &slices[0], flags),
            _ => sendmsg(&self.socket, &slices[..count], &mut SendAncillaryBuffer::default(), flags),
        };
        let n = match sent {
            Ok(n) => n,
            Err(Errno::INTR) => return Ok(0),
            Err(e) => return Err(e.into()),
        };
        self.take(n);
        Ok(n as u64)
    }

    /// Drops `n` sent bytes, and empty parts, from the front of the queue.
    fn take(&mut self, n: usize) {
        self.unsent_bytes -= n;
        self.sent += n;
        while let Some(front) = self.queue.front() {
            let len = match front {
                Part::File(_) => break,
                part => part.memory_bytes(),
            };
            if self.sent < len {
                break;
            }
            self.sent -= len;
            self.queue.pop_front();
        }
    }
}

impl FilePart {
    pub(crate) fn of(file: RealFile, range: &kq_base::types::FileRange) -> Self {
        FilePart { file, position: range.position, left: u64::from(range.len), warm_to: 0 }
    }

    /// The bytes that are left, if all are in the page cache.
    pub(crate) fn read_cached(&self) -> Option<Vec<u8>> {
        self.file.read_all_cached(self.position, self.left as usize)
    }
}

impl Part {
    /// Reads a short, cached file range into memory, so that it is sent together with its neighbours.
    fn load_if_short(&mut self) {
        if let Part::File(part) = self
            && part.left < SENDFILE_BYTES_MIN
            && let Some(bytes) = part.read_cached()
        {
            *self = Part::Bytes(bytes);
        }
    }

    /// Length in bytes.
    pub(crate) fn bytes(&self) -> u64 {
        match self {
            Part::File(part) => part.left,
            _ => self.memory_bytes() as u64,
        }
    }

    /// Bytes held in memory.
    pub(crate) fn memory_bytes(&self) -> usize {
        match self {
            Part::Length(bytes) => bytes.len(),
            Part::Bytes(bytes) => bytes.len(),
            Part::Shared(bytes) => bytes.len(),
            Part::File(_) => 0,
        }
    }
}

enum SendError {
    Blocked,
    Broken(String),
}

impl From<Errno> for SendError {
    fn from(errno: Errno) -> SendError {
        match errno {
            Errno::AGAIN => SendError::Blocked,
            e => SendError::Broken(format!("cannot send: {e}")),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::disk::RealDisk;
    use kq_log::{Disk, DiskFile};
    use std::io::Read;
    use std::os::unix::net::UnixStream;

    fn outbound() -> (Outbound, UnixStream) {
        let (ours, theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        (Outbound::new(ours.into()), theirs)
    }

    #[test]
    fn only_the_ready_prefix_is_sent_and_in_order() {
        let (mut out, mut theirs) = outbound();
        (0..4).for_each(|slot| out.reserve_slot(slot, 0, 0, 0));
        assert!(out.fill(2, vec![Part::Bytes(vec![2])], 0).is_some());
        assert_eq!(out.advance(), 0);
        assert!(!out.has_unsent());
        assert!(out.fill(1, Vec::new(), 0).is_some());
        assert!(out.fill(0, vec![Part::Bytes(vec![0, 0])], 9).is_some());
        assert!(out.fill(0, vec![Part::Bytes(vec![9])], 0).is_none());
        assert!(out.fill(17, Vec::new(), 0).is_none());
        assert_eq!(out.advance(), 9);
        assert!(matches!(out.write(), (11, WriteEnd::Done)));
        let mut got = [0; 11];
        theirs.read_exact(&mut got).unwrap();
        assert_eq!(got, [0, 0, 0, 2, 0, 0, 0, 0, 0, 1, 2]);
        assert_eq!((out.waiting(), out.unsent_bytes), (1, 0));
        assert!(out.fill(2, Vec::new(), 0).is_none());
    }

    #[test]
    fn small_responses_share_buffers_and_stay_in_order() {
        let (mut out, mut theirs) = outbound();
        let mut expected = Vec::new();
        for slot in 0..60u8 {
            let body = vec![slot; if slot == 30 { SMALL_RESPONSE_BYTES + 1 } else { 46 }];
            expected.extend((body.len() as u32).to_be_bytes().into_iter().chain(body.iter().copied()));
            out.reserve_slot(slot.into(), 0, 0, 0);
            out.fill(slot.into(), vec![Part::Bytes(body)], 0);
        }
        out.advance();
        assert_eq!((out.queue.len(), out.unsent_bytes), (6, expected.len()));
        assert!(matches!(out.write(), (_, WriteEnd::Done)));
        let mut got = vec![0; expected.len()];
        theirs.read_exact(&mut got).unwrap();
        assert_eq!((got, out.unsent_bytes), (expected, 0));
    }

    #[test]
    fn unanswered_requests_are_bounded_by_memory() {
        for (api_key, request_bytes, count) in [(0, 1024, 4096), (0, 1 << 20, 64), (1, 50, 64), (3, 20, 64)] {
            let (mut out, _theirs) = outbound();
            for slot in 0..count {
                assert!(!out.is_full());
                out.reserve_slot(slot, api_key, request_bytes, 0);
                out.fill(slot, vec![Part::Bytes(vec![0; 100])], 0);
            }
            assert!(out.is_full());
            out.advance();
            assert_eq!(out.in_flight_bytes, 0);
            assert!(out.queue.len() < PARTS_MAX, "the responses fit in one write");
        }
    }

    #[test]
    fn files_and_bytes_survive_a_slow_reader() {
        let dir = tempfile::tempdir().unwrap();
        let disk = RealDisk::open_root(dir.path()).unwrap();
        let file = disk.create("f").unwrap();
        let content: Vec<u8> = (0..300_000u32).flat_map(u32::to_be_bytes).collect();
        file.write_at(&[&content], 0).unwrap();
        let (mut out, mut theirs) = outbound();
        let part = FilePart { file, position: 400, left: 1_000_000, warm_to: 0 };
        for slot in 0..2 {
            out.reserve_slot(slot, 1, 0, 0);
        }
        let head = vec![3; 100_000];
        out.fill(0, vec![Part::Bytes(head.clone()), Part::File(part), Part::Bytes(vec![4])], 0);
        out.fill(1, vec![Part::Bytes(vec![5; 500_000])], 0);
        out.advance();
        let reader = std::thread::spawn(move || {
            let mut got = vec![0; 1_600_009];
            theirs.read_exact(&mut got).unwrap();
            got
        });
        let mut total = 0;
        while out.has_unsent() {
            let (n, end) = out.write();
            total += n;
            match end {
                WriteEnd::Broken(why) => panic!("{why}"),
                WriteEnd::Cold(..) => out.warmed(),
                WriteEnd::Blocked => std::thread::yield_now(),
                WriteEnd::Done => {}
            }
        }
        let got = reader.join().unwrap();
        assert!(total <= 1_600_009);
        assert_eq!(got[..4], 1_100_001i32.to_be_bytes());
        assert!(got[4..100_004] == head);
        assert!(got[100_004..1_100_004] == content[400..1_000_400]);
        assert_eq!(got[1_100_004..1_100_009], [4, 0, 7, 0xa1, 0x20]);
        assert!(got[1_100_009..] == [5; 500_000]);
    }
}
