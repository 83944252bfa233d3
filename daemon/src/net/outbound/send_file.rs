//! Sends a range of a segment file to a socket, with `sendfile` where that works.

use super::{FilePart, SendError, WRITE_BYTES_MAX};
use crate::logging::{self, LogLimit};
use crate::net::transport::Transport;
use kq_base::event::Level;
use kq_log::DiskFile as _;
use rustix::fd::OwnedFd;
use rustix::io::{Errno, retry_on_intr};
use rustix::net::{SendFlags, send};
use std::sync::atomic::{AtomicBool, Ordering};

/// The size of the buffer through which a file is sent without `sendfile`.
const COPY_BYTES: usize = 64 * 1024;

/// A file system, the kernel or a seccomp filter has refused `sendfile`, so it is not tried again.
static IS_SENDFILE_UNSUPPORTED: AtomicBool = AtomicBool::new(false);
static FILE_FAILURES: LogLimit = LogLimit::new();

impl FilePart {
    fn read(&self, buffer: &mut [u8]) -> Result<usize, SendError> {
        self.file.read_at(buffer, self.position).map_err(|error| unreadable(error.what))
    }

    /// Checks only the first and the last byte. A wrong guess costs one blocking read.
    pub(super) fn is_cached(&self) -> bool {
        let mut byte = [0];
        self.file.read_cached(&mut byte, self.position) == 1
            && self.file.read_cached(&mut byte, self.position + self.left - 1) == 1
    }
}

pub(super) fn send_file(socket: &OwnedFd, transport: &mut Transport, part: &mut FilePart) -> Result<u64, SendError> {
    let wanted = part.left.min(WRITE_BYTES_MAX).min(part.warm_to - part.position) as usize;
    let sent = match transport {
        Transport::Tls(session) => session.encrypt_from(wanted, |buffer| part.read(buffer))?,
        _ if IS_SENDFILE_UNSUPPORTED.load(Ordering::Relaxed) => send_copy(socket, part, wanted)?,
        _ => send_zero_copy(socket, part, wanted)?,
    } as u64;
    // The file ended early, so the frame cannot reach its announced length.
    if sent == 0 {
        return Err(unreadable(format!("segment file {} is shorter than expected", part.file.path().display())));
    }
    part.position += sent;
    part.left -= sent;
    Ok(sent)
}

fn send_zero_copy(socket: &OwnedFd, part: &FilePart, wanted: usize) -> Result<usize, SendError> {
    let file = part.file.descriptor().map_err(|error| unreadable(error.what))?;
    let mut position = part.position;
    let errno = match retry_on_intr(|| rustix::fs::sendfile(socket, &*file, Some(&mut position), wanted)) {
        Ok(sent) => return Ok(sent),
        Err(errno @ (Errno::AGAIN | Errno::PIPE | Errno::CONNRESET)) => return Err(errno.into()),
        Err(errno) => errno,
    };
    // Separate calls show whether the file, the socket or only `sendfile` has failed.
    let sent = send_copy(socket, part, wanted)?;
    let failure = format!("sendfile failed for {}: {errno}", part.file.path().display());
    if !matches!(errno, Errno::INVAL | Errno::NOSYS | Errno::OPNOTSUPP | Errno::PERM) {
        FILE_FAILURES.log(Level::Warn, &failure);
    } else if !IS_SENDFILE_UNSUPPORTED.swap(true, Ordering::Relaxed) {
        let consequence = "fetch responses are copied through memory until restart, which uses more CPU time";
        let hint = "check that the file system and any seccomp filter allow sendfile";
        logging::emit(Level::Warn, &format!("{failure}; {consequence} (hint: {hint})"));
    }
    Ok(sent)
}

/// Sends the start of `part` through a buffer. What the socket does not take is read again by the next call.
fn send_copy(socket: &OwnedFd, part: &FilePart, wanted: usize) -> Result<usize, SendError> {
    let mut buffer = [0; COPY_BYTES];
    let length = part.read(&mut buffer[..wanted.min(COPY_BYTES)])?;
    Ok(retry_on_intr(|| send(socket, &buffer[..length], SendFlags::NOSIGNAL))?)
}

/// Logs that a response's file cannot be read. Unlike a failed socket, that needs the operator's attention.
fn unreadable(why: String) -> SendError {
    FILE_FAILURES.log(Level::Error, &format!("closed a connection: cannot send a fetch response: {why}"));
    SendError::Broken(why)
}
