//! Runs a command through an ssh master's control socket, as specified in OpenSSH's `PROTOCOL.mux`.
//!
//! The exit status can overtake the end of the output, and the master discards undelivered output when the control
//! connection closes. The `openssh` crate closes it as soon as it has the exit status, so it cannot be used here.

use super::ProcessExit;
use rustix::io::retry_on_intr;
use rustix::net::{SendAncillaryBuffer, SendAncillaryMessage, SendFlags, sendmsg};
use std::io::{self, ErrorKind, IoSlice, Read, Write};
use std::mem::MaybeUninit;
use std::net::Shutdown;
use std::os::fd::{AsFd, BorrowedFd, OwnedFd};
use std::os::unix::net::UnixStream;
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

const VERSION: u32 = 4;
const MUX_MSG_HELLO: u32 = 0x0000_0001;
const MUX_C_NEW_SESSION: u32 = 0x1000_0002;
const MUX_S_PERMISSION_DENIED: u32 = 0x8000_0002;
const MUX_S_FAILURE: u32 = 0x8000_0003;
const MUX_S_EXIT_MESSAGE: u32 = 0x8000_0004;
const MUX_S_SESSION_OPENED: u32 = 0x8000_0006;
const NO_ESCAPE_CHAR: u32 = u32::MAX;
/// The master's own limit on a message.
const MESSAGE_BYTES_MAX: u32 = 256 << 10;

/// The control connection of one command. Dropping it closes the command's streams and discards undelivered output.
pub struct MuxSession(Arc<UnixStream>);

impl MuxSession {
    /// Starts `command` with these descriptors as its stdin, stdout and stderr.
    ///
    /// # Errors
    /// [`ErrorKind::WouldBlock`] if the master is silent for `timeout`.
    pub fn open(socket: &Path, command: &str, streams: [OwnedFd; 3], timeout: Duration) -> io::Result<MuxSession> {
        let control = UnixStream::connect(socket)?;
        // A socket's timeout cannot be zero.
        let timeout = Some(timeout.max(Duration::from_millis(1)));
        control.set_read_timeout(timeout)?;
        control.set_write_timeout(timeout)?;
        send(&control, &[MUX_MSG_HELLO, VERSION], &[])?;
        if receive(&control, MUX_MSG_HELLO)?.field(1)? != VERSION {
            return Err(io::Error::other("ssh uses an unsupported version of the multiplexing protocol"));
        }
        // After the type: the request id, an empty reserved string, flags for a terminal, X11 forwarding, agent
        // forwarding and a subsystem, the escape character, an empty terminal type, and the command.
        let fields = [MUX_C_NEW_SESSION, 0, 0, 0, 0, 0, 0, NO_ESCAPE_CHAR, 0, length(command.as_bytes())?];
        send(&control, &fields, command.as_bytes())?;
        for stream in streams {
            send_descriptor(&control, stream.as_fd())?;
        }
        receive(&control, MUX_S_SESSION_OPENED)?;
        control.set_read_timeout(None)?;
        Ok(MuxSession(Arc::new(control)))
    }

    /// Returns a function that waits for the command's exit, or until the session is dropped.
    pub(crate) fn waiter(&self) -> impl FnOnce() -> io::Result<ProcessExit> + Send + use<> {
        let control = Arc::clone(&self.0);
        move || match receive(&control, MUX_S_EXIT_MESSAGE) {
            Ok(message) => message.field(2).map(|code| ProcessExit::Code(code.cast_signed())),
            Err(error) if error.kind() == ErrorKind::UnexpectedEof => Ok(ProcessExit::Killed),
            Err(error) => Err(error),
        }
    }
}

impl Drop for MuxSession {
    fn drop(&mut self) {
        // A waiter may still hold the socket.
        let _ = self.0.shutdown(Shutdown::Both);
    }
}

/// A message from the master, without its length.
struct Message(Vec<u8>);

impl Message {
    /// The 32-bit field at this index. The first is the message's type.
    fn field(&self, index: usize) -> io::Result<u32> {
        let bytes = self.0.as_chunks::<4>().0.get(index);
        bytes.map(|bytes| u32::from_be_bytes(*bytes)).ok_or_else(|| io::Error::other("ssh sent a truncated message"))
    }
}

fn length(bytes: &[u8]) -> io::Result<u32> {
    let length = u32::try_from(bytes.len()).ok().filter(|length| *length <= MESSAGE_BYTES_MAX);
    length.ok_or_else(|| io::Error::other("the command is too long for ssh"))
}

fn send(mut control: &UnixStream, fields: &[u32], tail: &[u8]) -> io::Result<()> {
    let body: Vec<u8> = fields.iter().flat_map(|field| field.to_be_bytes()).chain(tail.iter().copied()).collect();
    control.write_all(&length(&body)?.to_be_bytes())?;
    control.write_all(&body)
}

/// The master expects each descriptor in its own message of one byte.
fn send_descriptor(control: &UnixStream, descriptor: BorrowedFd<'_>) -> io::Result<()> {
    let descriptors = [descriptor];
    let mut space = [MaybeUninit::uninit(); rustix::cmsg_space!(ScmRights(1))];
    let mut ancillary = SendAncillaryBuffer::new(&mut space);
    let fits = ancillary.push(SendAncillaryMessage::ScmRights(&descriptors));
    assert!(fits, "the buffer has space for one descriptor");
    retry_on_intr(|| sendmsg(control, &[IoSlice::new(&[0])], &mut ancillary, SendFlags::NOSIGNAL))?;
    Ok(())
}

/// Reads a message of the `expected` type. A refusal becomes an error with the master's reason.
fn receive(mut control: &UnixStream, expected: u32) -> io::Result<Message> {
    let mut header = [0; 4];
    control.read_exact(&mut header).map_err(|error| match error.kind() {
        ErrorKind::UnexpectedEof => io::Error::new(ErrorKind::UnexpectedEof, "ssh closed the connection"),
        _ => error,
    })?;
    let length = u32::from_be_bytes(header);
    if length > MESSAGE_BYTES_MAX {
        return Err(io::Error::other(format!("ssh sent a message of {length} bytes")));
    }
    let mut message = Message(vec![0; length as usize]);
    control.read_exact(&mut message.0)?;
    match message.field(0)? {
        kind if kind == expected => Ok(message),
        MUX_S_PERMISSION_DENIED | MUX_S_FAILURE => {
            // The reason follows the type, the request id and its own length.
            Err(io::Error::other(String::from_utf8_lossy(message.0.get(12..).unwrap_or_default()).into_owned()))
        }
        kind => Err(io::Error::other(format!("ssh sent an unexpected message of type {kind:#x}"))),
    }
}
