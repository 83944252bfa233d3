//! Reads a response from a blocking or a non-blocking stream, and explains a failed exchange.

use super::is_timeout;
use crate::tls;
use kq::client::frame_length;
use std::io::{self, ErrorKind, Read};

/// The length may be another protocol's bytes, so memory is taken in these steps as the response arrives.
const GROWTH_BYTES: usize = 1 << 20;
/// Address space for a response up to this size is reserved at once, so that the steps copy nothing.
const RESERVED_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub(super) struct IncomingFrame {
    prefix: [u8; 4],
    /// `None` until the prefix is complete.
    length: Option<usize>,
    body: Vec<u8>,
    /// The received bytes of the prefix, and then those of the body.
    filled: usize,
}

impl IncomingFrame {
    /// Reads once, and returns the frame without its prefix if that completes it. It can continue after `WouldBlock`.
    pub(crate) fn read_from(&mut self, stream: &mut impl Read) -> io::Result<Option<Vec<u8>>> {
        let unfilled = match self.length {
            None => &mut self.prefix[self.filled..],
            Some(length) => {
                if self.filled == self.body.len() {
                    self.body.resize(length.min(self.filled + GROWTH_BYTES), 0);
                }
                &mut self.body[self.filled..]
            }
        };
        match stream.read(unfilled) {
            Ok(0) => return Err(ErrorKind::UnexpectedEof.into()),
            Ok(more) => self.filled += more,
            Err(error) if error.kind() == ErrorKind::Interrupted => {}
            Err(error) => return Err(error),
        }
        if self.length.is_none() && self.filled == self.prefix.len() {
            let length = frame_length(self.prefix).map_err(io::Error::other)?;
            self.body.reserve_exact(length.min(RESERVED_BYTES_MAX));
            self.length = Some(length);
            self.filled = 0;
        }
        Ok((self.length == Some(self.filled)).then(|| std::mem::take(&mut self.body)))
    }
}

pub(super) fn describe(error: &io::Error) -> String {
    match error.get_ref().and_then(|inner| inner.downcast_ref::<rustls::Error>()) {
        Some(inner) => tls::explain(inner),
        None if error.kind() == ErrorKind::UnexpectedEof => "the connection was closed".to_owned(),
        None if is_timeout(error) => "no response arrived in time".to_owned(),
        None => error.to_string(),
    }
}
