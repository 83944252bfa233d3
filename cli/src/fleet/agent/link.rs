//! The protocol between kq and its agent: one handshake line of text, then frames. A frame is a kind byte, a 32-bit
//! big-endian length and the payload.

use super::facts::Facts;
use kq_cli_base::failure::Failure;
use kq_cli_base::stall::RETRY_DELAY;
use serde_json::{Value, json};
use std::io::{self, BufRead, BufReader, BufWriter, Read, Write};
use std::time::{Duration, Instant};

/// Maximum frame payload in bytes. Bounds the memory that the peer can make this side allocate.
pub(crate) const FRAME_BYTES_MAX: usize = 8 << 20;
/// Prefix of the handshake line. The number is incremented for every incompatible protocol change.
pub(crate) const HELLO: &str = "kq-agent 1 ";

const JSON: u8 = b'j';
const BYTES: u8 = b'b';
/// The reason why a response is late.
const WAITING: u8 = b'w';
const REASON_CHARS_MAX: usize = 1000;
const WAITING_INTERVAL: Duration = Duration::from_secs(1);

/// One end of the connection.
pub struct Link {
    input: BufReader<Box<dyn Read + Send>>,
    output: BufWriter<Box<dyn Write + Send>>,
    /// When the agent may explain a wait next.
    next_explanation: Instant,
}

impl Link {
    /// Creates a connection over a pair of streams.
    pub fn new(input: Box<dyn Read + Send>, output: Box<dyn Write + Send>) -> Link {
        Link {
            input: BufReader::with_capacity(256 << 10, input),
            output: BufWriter::with_capacity(256 << 10, output),
            next_explanation: Instant::now(),
        }
    }

    /// Sends the agent's handshake line.
    pub(super) fn hello(&mut self, facts: &Facts) -> io::Result<()> {
        writeln!(self.output, "{HELLO}{}", json!(facts))?;
        self.output.flush()
    }

    /// Reads a line of text without its newline. Only valid before the first frame.
    pub fn line(&mut self) -> io::Result<String> {
        let mut line = Vec::new();
        let mut byte = [0];
        while self.input.read(&mut byte)? == 1 && byte[0] != b'\n' {
            line.push(byte[0]);
            if line.len() > 64 << 10 {
                return Err(io::Error::new(io::ErrorKind::InvalidData, "the handshake line is too long"));
            }
        }
        Ok(String::from_utf8_lossy(&line).into_owned())
    }

    /// The underlying output stream, for data sent before the first frame.
    pub fn raw(&mut self) -> &mut impl Write {
        &mut self.output
    }

    /// Writes a frame header. Exactly `length` bytes must follow.
    fn write_frame_header(&mut self, kind: u8, length: usize) -> io::Result<()> {
        assert!(length <= FRAME_BYTES_MAX, "frame of {length} bytes exceeds the limit");
        self.output.write_all(&[kind])?;
        self.output.write_all(&u32::try_from(length).unwrap_or(u32::MAX).to_be_bytes())
    }

    /// Reads the next frame, which must be of `kind`, into `buffer`. Returns `None` if the peer closed the connection
    /// between frames.
    fn read_frame(&mut self, kind: u8, buffer: &mut Vec<u8>) -> io::Result<Option<()>> {
        let mut head = [0; 5];
        if self.input.read(&mut head[..1])? == 0 {
            return Ok(None);
        }
        self.input.read_exact(&mut head[1..])?;
        let length = u32::from_be_bytes([head[1], head[2], head[3], head[4]]) as usize;
        if head[0] != kind || length > FRAME_BYTES_MAX {
            let why =
                format!("invalid frame of kind {} with {length} bytes (expected kind {})", head[0], char::from(kind));
            return Err(io::Error::new(io::ErrorKind::InvalidData, why));
        }
        buffer.clear();
        // The buffer grows with the bytes received, not with the declared length.
        let read = (&mut self.input).take(length as u64).read_to_end(buffer)?;
        if read == length { Ok(Some(())) } else { Err(io::ErrorKind::UnexpectedEof.into()) }
    }

    /// Sends a frame of at most [`FRAME_BYTES_MAX`] bytes. It is buffered until [`Link::flush`] or until the buffer
    /// fills.
    pub fn send(&mut self, bytes: &[u8]) -> io::Result<()> {
        self.write_frame_header(BYTES, bytes.len())?;
        self.output.write_all(bytes)
    }

    /// Like [`Link::send`], but flushes every `part` bytes and calls `left` after each part, which may sleep to
    /// throttle.
    pub(crate) fn send_in_parts(&mut self, bytes: &[u8], part: usize, mut left: impl FnMut(usize)) -> io::Result<()> {
        self.write_frame_header(BYTES, bytes.len())?;
        bytes.chunks(part).try_for_each(|part| {
            self.output.write_all(part)?;
            self.output.flush()?;
            left(part.len());
            Ok(())
        })
    }

    /// Sends a JSON frame.
    pub(crate) fn send_json(&mut self, value: &impl serde::Serialize) -> io::Result<()> {
        let text = serde_json::to_vec(value)?;
        self.write_frame_header(JSON, text.len())?;
        self.output.write_all(&text)
    }

    pub fn flush(&mut self) -> io::Result<()> {
        self.output.flush()
    }

    /// Receives the next binary frame.
    pub fn receive(&mut self, buffer: &mut Vec<u8>) -> io::Result<()> {
        self.read_frame(BYTES, buffer)?.ok_or_else(|| io::ErrorKind::UnexpectedEof.into())
    }

    /// Receives the next JSON frame.
    pub(crate) fn receive_json<T: serde::de::DeserializeOwned>(&mut self) -> io::Result<T> {
        let mut buffer = Vec::new();
        self.read_frame(JSON, &mut buffer)?.ok_or(io::ErrorKind::UnexpectedEof)?;
        Ok(serde_json::from_slice(&buffer)?)
    }

    /// Sends a request and flushes.
    pub(crate) fn send_request(&mut self, name: &str, question: &impl serde::Serialize) -> io::Result<()> {
        self.send_json(&json!({ "ask": name, "with": question }))?;
        self.flush()
    }

    /// Reads the next request. Returns `None` once the peer has closed the connection.
    pub(super) fn receive_request(&mut self) -> io::Result<Option<(String, Value)>> {
        let mut buffer = Vec::new();
        if self.read_frame(JSON, &mut buffer)?.is_none() {
            return Ok(None);
        }
        self.next_explanation = Instant::now() + RETRY_DELAY;
        let mut question: Value = serde_json::from_slice(&buffer)?;
        let name = question["ask"].as_str().unwrap_or_default().to_owned();
        Ok(Some((name, question["with"].take())))
    }

    pub(super) fn send_response(&mut self, outcome: Result<Value, Failure>) -> io::Result<()> {
        self.send_json(&outcome)?;
        self.flush()
    }

    /// Explains to the client why the current request is not done, once it has lasted. A request that waits calls this
    /// at each attempt.
    pub(super) fn explain_wait(&mut self, reason: impl FnOnce() -> String) {
        if Instant::now() < self.next_explanation {
            return;
        }
        let reason: String = reason().chars().take(REASON_CHARS_MAX).collect();
        // A broken connection fails the response too.
        let _ = self.write_frame_header(WAITING, reason.len()).and_then(|()| self.output.write_all(reason.as_bytes()));
        let _ = self.flush();
        self.next_explanation = Instant::now() + WAITING_INTERVAL;
    }

    /// Receives the response to a request, and passes each explanation that precedes it to `on_wait`.
    ///
    /// # Errors
    /// As for [`Link::receive_json`].
    pub(crate) fn receive_response<T: serde::de::DeserializeOwned>(&mut self, on_wait: impl Fn(&str)) -> io::Result<T> {
        let mut reason = Vec::new();
        while self.input.fill_buf()?.first() == Some(&WAITING) {
            self.read_frame(WAITING, &mut reason)?;
            on_wait(&String::from_utf8_lossy(&reason));
        }
        self.receive_json()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn reading(bytes: &[u8]) -> Link {
        Link::new(Box::new(io::Cursor::new(bytes.to_vec())), Box::new(io::sink()))
    }

    #[test]
    fn a_declared_length_is_not_preallocated() {
        let mut buffer = Vec::new();
        let mut claim = vec![BYTES];
        claim.extend_from_slice(&(FRAME_BYTES_MAX as u32).to_be_bytes());
        claim.extend_from_slice(b"little");
        assert_eq!(reading(&claim).receive(&mut buffer).unwrap_err().kind(), io::ErrorKind::UnexpectedEof);
        assert!(buffer.capacity() < 1 << 16, "{}", buffer.capacity());
        let more = [&[BYTES][..], &u32::MAX.to_be_bytes()].concat();
        assert_eq!(reading(&more).receive(&mut buffer).unwrap_err().kind(), io::ErrorKind::InvalidData);
        let other = [&[JSON][..], &2u32.to_be_bytes(), b"{}"].concat();
        assert_eq!(reading(&other).receive(&mut buffer).unwrap_err().kind(), io::ErrorKind::InvalidData);
        assert!(reading(&[]).receive_request().unwrap().is_none());
    }
}
