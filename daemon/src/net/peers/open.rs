//! An established connection to another node: its reads and writes, and which of them go to another thread.
//!
//! With TLS, the handshake and bulk data take too long for the event loop. Both directions are then lent to a
//! [`TlsJob`], and frames are queued until it returns.

use super::PeerContext;
use super::authenticator::Authenticator;
use crate::net::buffer_pool::BufferPool;
use crate::net::inbound::{Inbound, READ_BYTES_MAX, ReadEnd};
use crate::net::outbound::{Outbound, WriteEnd};
use crate::net::transport::{TLS_BULK_BYTES_MIN, Transport};
use kq::types::Millis;
use rustix::event::epoll::{self, EventData, EventFlags};

#[derive(Debug)]
pub(super) struct Open {
    pub out: Outbound,
    pub authenticator: Authenticator,
    /// `None` while a job or the event loop has it.
    pub inbound: Option<Inbound>,
    pub since: Millis,
    /// The connection's id.
    id: u64,
    interest: EventFlags,
    is_readable: bool,
    /// A job could not write everything. The next write waits until epoll reports the socket as writable.
    awaits_writable: bool,
    /// How a job's read ended, until the event loop takes its data.
    job_end: Option<ReadEnd>,
}

/// One write and one read of a TLS connection, on another thread.
#[derive(Debug)]
pub struct TlsJob {
    pub(super) connection: u64,
    out: Outbound,
    inbound: Inbound,
    is_blocked: bool,
    end: ReadEnd,
}

impl TlsJob {
    pub fn is_handshake(&self) -> bool {
        self.out.transport.is_handshaking()
    }

    pub fn run(&mut self) {
        let written = self.out.write().1;
        let Transport::Tls(session) = &mut self.out.transport else { return };
        // After a failed write, this read may still find the alert that explains it.
        let read = self.inbound.read_tls(session, &mut BufferPool::default(), READ_BYTES_MAX).1;
        self.is_blocked = matches!(written, WriteEnd::Blocked);
        self.end = if matches!(written, WriteEnd::Broken(_)) { ReadEnd::Closed } else { read };
    }
}

impl Open {
    /// The socket must be registered with epoll for reading and writing.
    pub fn new(id: u64, now: Millis, out: Outbound, inbound: Inbound, authenticator: Authenticator) -> Open {
        Open {
            out,
            authenticator,
            inbound: Some(inbound),
            since: now,
            id,
            interest: EventFlags::IN | EventFlags::OUT,
            is_readable: false,
            awaits_writable: false,
            job_end: None,
        }
    }

    /// Records an epoll event for the socket.
    pub fn event(&mut self, flags: EventFlags) {
        self.is_readable |= flags.intersects(EventFlags::IN | EventFlags::HUP | EventFlags::ERR);
        self.awaits_writable &= !flags.contains(EventFlags::OUT);
    }

    /// Takes the receive state if a job has filled it, or after a read if the socket is readable. A read that belongs
    /// on another thread is added to `jobs` instead.
    pub fn receive(&mut self, buffers: &mut BufferPool, jobs: &mut Vec<TlsJob>) -> Option<(Inbound, ReadEnd)> {
        let is_readable = std::mem::take(&mut self.is_readable);
        if let Some(end) = self.job_end.take() {
            return Some((self.inbound.take()?, end));
        }
        let inbound = self.inbound.as_mut().filter(|_| is_readable)?;
        let end = match &mut self.out.transport {
            Transport::Plaintext => inbound.read(&*self.out.socket, buffers).1,
            Transport::Tls(session)
                if !session.is_handshaking() && inbound.recent_frame_bytes() < TLS_BULK_BYTES_MIN =>
            {
                // One read limits the time spent on decryption.
                inbound.read_tls(session, buffers, 1).1
            }
            _ => {
                inbound.prepare_to_lend(buffers);
                jobs.extend(self.lend());
                return None;
            }
        };
        Some((self.inbound.take()?, end))
    }

    /// Writes the queued frames, or adds a job that does, and updates the epoll registration.
    ///
    /// # Errors
    /// Returns the reason why the caller must disconnect.
    pub fn flush(&mut self, context: &PeerContext<'_>, jobs: &mut Vec<TlsJob>) -> Result<(), String> {
        if !self.awaits_writable && !self.out.is_lent() {
            if self.out.transport.is_tls() && self.out.queued_bytes() >= TLS_BULK_BYTES_MIN as u64 {
                jobs.extend(self.lend());
            } else if let (_, WriteEnd::Broken(why)) = self.out.write() {
                return Err(why);
            }
        }
        let wanted = match (self.out.is_lent(), self.out.has_unsent()) {
            // epoll always reports a hangup. Edge triggering keeps it from doing so on every pass.
            (true, _) => EventFlags::ET,
            (false, true) => EventFlags::IN | EventFlags::OUT,
            (false, false) => EventFlags::IN,
        };
        if wanted != self.interest {
            self.interest = wanted;
            epoll::modify(context.epoll, &self.out.socket, EventData::new_u64(context.token | self.id), wanted)
                .map_err(|e| format!("cannot update the epoll registration: {e}"))?;
        }
        Ok(())
    }

    /// Takes back what a job had. Its data is returned by the next [`Open::receive`].
    pub fn finish_job(&mut self, job: TlsJob) {
        self.out.restore(job.out);
        self.inbound = Some(job.inbound);
        self.awaits_writable = job.is_blocked && self.out.has_unsent();
        self.job_end = Some(job.end);
    }

    fn lend(&mut self) -> Option<TlsJob> {
        let inbound = self.inbound.take()?;
        Some(TlsJob { connection: self.id, out: self.out.lend(), inbound, is_blocked: false, end: ReadEnd::Closed })
    }
}
