//! Keeps the growth of the kernel's socket buffers within a share of the memory limit, against which cgroup v2 counts them.
//!
//! The kernel tunes each buffer, and a connection is charged for what it has beyond the initial 128 KiB of each
//! direction. Idle and light connections therefore cost nothing. A connection may grow while its charge is below the
//! free part of the share. This is the dynamic threshold of Choudhury and Hahne, and it leaves room for the next
//! doubling. A window that has been offered cannot be taken back, so a receive buffer is locked at its size, and stays
//! charged until the connection closes. A send buffer only gets a limit on its unsent bytes, which slows no link down.
//!
//! Only the receive window of a distant client must be large, so half of the share is kept for those. Connections
//! between nodes are few: they are charged, but never limited.
//!
//! Large buffers are not set with `SO_RCVBUF`, because `net.core.rmem_max` often caps that at 208 KiB.

use super::listener::explicit_buffer_size;
use super::socket_options::{self, TcpInfo};
use super::unsent::{KERNEL_QUEUE_BYTES, limit_kernel_queue};
use crate::runtime::memory::{self, Source};
use kq_base::limits::Pool;
use kq_config::BrokerSettings;
use rustix::fd::OwnedFd;
use rustix::net::sockopt::{set_socket_recv_buffer_size, socket_recv_buffer_size};
use std::sync::atomic::AtomicUsize;
use std::sync::atomic::Ordering::Relaxed;

/// The round trip from which a client is distant. The initial window then carries less than 64 MB a second.
const DISTANT_RTT_US: u32 = 2_000;
/// A connection is measured after it has transferred this fraction of the share, so that ample memory costs no time.
const MEASURE_DIVISOR: usize = 1024;
/// Fewer bytes make no buffer grow beyond its initial size.
const MEASURE_BYTES_MIN: usize = 16 << 10;

/// The option that switches the tuning of each buffer off and on (Linux 5.14), and its two flags.
const SO_BUF_LOCK: libc::c_int = 72;
const SEND_LOCK: libc::c_int = 1;
const RECEIVE_LOCK: libc::c_int = 2;

static CHARGED_BYTES: AtomicUsize = AtomicUsize::new(0);

/// The bound, and the charges of all connections.
#[derive(Clone, Copy, Debug)]
struct Share {
    bytes_max: usize,
    charged: &'static AtomicUsize,
}

/// The buffers whose size the operator has set. They are neither charged nor limited.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Explicit {
    receive: bool,
    send: bool,
}

/// One connection's part of the share.
#[derive(Debug)]
pub(super) struct SocketBuffers {
    share: Share,
    explicit: Explicit,
    is_distant: bool,
    initial_receive_bytes: usize,
    receive_charge: usize,
    send_charge: usize,
    /// The bytes that were read or written since the last measurement.
    unmeasured_bytes: usize,
    is_receive_locked: bool,
    is_send_limited: bool,
}

impl Explicit {
    /// The settings apply to accepted connections.
    pub(super) fn of(settings: &BrokerSettings) -> Explicit {
        Explicit {
            receive: explicit_buffer_size(settings.socket_receive_buffer_bytes).is_some(),
            send: explicit_buffer_size(settings.socket_send_buffer_bytes).is_some(),
        }
    }
}

impl SocketBuffers {
    /// Returns `None` where the buffers do not count against the limit, and `net.ipv4.tcp_mem` bounds them instead.
    pub(super) fn new(socket: &OwnedFd, explicit: Explicit) -> Option<SocketBuffers> {
        if matches!(memory::source(), Source::Machine | Source::Version1) {
            return None;
        }
        let share = Share { bytes_max: memory::limit().of(Pool::SocketBuffers), charged: &CHARGED_BYTES };
        Some(SocketBuffers::within(share, socket, explicit))
    }

    fn within(share: Share, socket: &OwnedFd, explicit: Explicit) -> SocketBuffers {
        SocketBuffers {
            share,
            explicit,
            is_distant: TcpInfo::of(socket).rtt_us_min >= DISTANT_RTT_US,
            initial_receive_bytes: socket_recv_buffer_size(socket).unwrap_or(0),
            receive_charge: 0,
            send_charge: 0,
            unmeasured_bytes: 0,
            is_receive_locked: false,
            is_send_limited: false,
        }
    }

    /// Decides whether the receive buffer may grow, which it does during a read.
    pub(super) fn before_read(&mut self, socket: &OwnedFd, is_between_nodes: bool) {
        let bytes_max = if self.is_distant { self.share.bytes_max } else { self.share.bytes_max / 2 };
        let should_lock = !is_between_nodes && !self.may_grow_within(bytes_max);
        if self.explicit.receive || should_lock == self.is_receive_locked {
            return;
        }

        self.is_receive_locked = should_lock;
        let send_flag = if self.explicit.send { SEND_LOCK } else { 0 };
        let receive_flag = if should_lock { RECEIVE_LOCK } else { 0 };
        let is_supported = socket_options::set(socket, libc::SOL_SOCKET, SO_BUF_LOCK, send_flag | receive_flag);
        if should_lock && !is_supported {
            // This ends the tuning for good. The kernel doubles the value.
            let _ = set_socket_recv_buffer_size(socket, (self.initial_receive_bytes + self.receive_charge) / 2);
        }
    }

    /// Decides whether the kernel may take more than the link carries at once.
    pub(super) fn before_write(&mut self, socket: &OwnedFd, is_between_nodes: bool) {
        if is_between_nodes || self.explicit.send || self.is_send_limited {
            return;
        }
        if !self.may_grow_within(self.share.bytes_max / 2) {
            self.is_send_limited = true;
            limit_kernel_queue(socket);
        }
    }

    /// Counts the bytes of a read or a write, and updates the charge if it may have changed.
    pub(super) fn transferred(&mut self, socket: &OwnedFd, bytes: usize) {
        self.unmeasured_bytes += bytes;
        let is_due = self.unmeasured_bytes >= (self.share.bytes_max / MEASURE_DIVISOR).max(MEASURE_BYTES_MIN);
        // A consumer's next request shows that its last response has left.
        if is_due || (bytes > 0 && self.send_charge > 0) {
            self.measure(socket);
        }
    }

    fn measure(&mut self, socket: &OwnedFd) {
        let before = self.charge();
        let info = TcpInfo::of(socket);
        self.unmeasured_bytes = 0;
        self.is_distant = info.rtt_us_min >= DISTANT_RTT_US;
        self.receive_charge = socket_recv_buffer_size(socket).unwrap_or(0).saturating_sub(self.initial_receive_bytes);
        if !self.explicit.send {
            self.send_charge = info.unsent_bytes.saturating_sub(KERNEL_QUEUE_BYTES as usize);
        }
        if self.charge() != before {
            self.share.charged.fetch_add(self.charge().wrapping_sub(before), Relaxed);
        }
    }

    fn may_grow_within(&self, bytes_max: usize) -> bool {
        self.charge() < bytes_max.saturating_sub(self.share.charged.load(Relaxed))
    }

    fn charge(&self) -> usize {
        self.receive_charge + self.send_charge
    }
}

impl Drop for SocketBuffers {
    fn drop(&mut self) {
        self.share.charged.fetch_sub(self.charge(), Relaxed);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::Write;
    use std::net::{TcpListener, TcpStream};

    const MIB: usize = 1 << 20;

    /// A share of 64 MiB, of which other connections have taken `charged` bytes.
    fn share(charged: usize) -> Share {
        Share { bytes_max: 64 * MIB, charged: Box::leak(Box::new(AtomicUsize::new(charged))) }
    }

    fn connect(share: Share) -> (TcpStream, OwnedFd, SocketBuffers) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
        let socket = OwnedFd::from(listener.accept().unwrap().0);
        let buffers = SocketBuffers::within(share, &socket, Explicit::default());
        (client, socket, buffers)
    }

    #[test]
    fn a_bulk_sender_gets_no_larger_buffer_from_a_full_share() {
        let (mut client, socket, mut buffers) = connect(share(64 * MIB));
        let sender = std::thread::spawn(move || client.write_all(&vec![0; 16 * MIB]).unwrap());
        let mut bytes = vec![0u8; MIB];
        loop {
            buffers.before_read(&socket, false);
            match rustix::io::read(&socket, &mut bytes[..]).unwrap() {
                0 => break,
                length => buffers.transferred(&socket, length),
            }
        }
        sender.join().unwrap();
        assert_eq!(socket_recv_buffer_size(&socket), Ok(buffers.initial_receive_bytes));
    }

    #[test]
    fn half_of_the_share_is_kept_for_distant_clients_and_nodes_are_never_limited() {
        for (charged_mib, is_distant, is_between_nodes, is_locked) in [
            (31, false, false, false),
            (32, false, false, true),
            (63, true, false, false),
            (64, true, false, true),
            (64, false, true, false),
        ] {
            let (_client, socket, mut buffers) = connect(share(charged_mib * MIB));
            buffers.is_distant = is_distant;
            buffers.before_read(&socket, is_between_nodes);
            assert_eq!(buffers.is_receive_locked, is_locked, "{charged_mib} MiB");
        }
    }

    #[test]
    fn a_client_that_does_not_read_is_charged_or_limited() {
        let charge_beside = |others_bytes: usize| {
            let share = share(others_bytes);
            let (_client, socket, mut buffers) = connect(share);
            rustix::io::ioctl_fionbio(&socket, true).unwrap();
            buffers.before_write(&socket, false);
            let length = rustix::io::write(&socket, &vec![0; 8 * MIB]).unwrap();
            buffers.transferred(&socket, length);

            let charge = share.charged.load(Relaxed) - others_bytes;
            drop(buffers);
            assert_eq!(share.charged.load(Relaxed), others_bytes);
            charge
        };
        assert!(charge_beside(0) > MIB / 2);
        assert!(charge_beside(32 * MIB) < MIB / 4);
    }
}
