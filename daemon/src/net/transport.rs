//! `Transport`: plaintext or TLS.

use crate::tls::Session;

/// The size from which encrypting or decrypting a message takes too long for the event loop.
pub const TLS_BULK_BYTES_MIN: usize = 96 * 1024;

/// Whether a connection uses TLS, and where its session is.
#[derive(Debug)]
pub enum Transport {
    Plaintext,
    Tls(Box<Session>),
    /// Another thread has the session, so the connection can be neither read nor written.
    TlsLent,
}

impl Transport {
    pub fn is_tls(&self) -> bool {
        !matches!(self, Transport::Plaintext)
    }

    pub fn is_lent(&self) -> bool {
        matches!(self, Transport::TlsLent)
    }

    /// Whether the session is here and has not completed its handshake.
    pub fn is_handshaking(&self) -> bool {
        matches!(self, Transport::Tls(session) if session.is_handshaking())
    }

    /// Why the session has failed, if it is here.
    pub fn failure(&self) -> Option<&str> {
        match self {
            Transport::Tls(session) => session.failure(),
            _ => None,
        }
    }

    /// Takes the TLS session, if there is one, for use on another thread.
    pub fn lend(&mut self) -> Transport {
        let left = if self.is_tls() { Transport::TlsLent } else { Transport::Plaintext };
        std::mem::replace(self, left)
    }

    /// Whether the session may hold bytes that the socket has not taken.
    pub fn has_unsent(&self) -> bool {
        match self {
            Transport::Plaintext => false,
            Transport::Tls(session) => session.has_unsent(),
            Transport::TlsLent => true,
        }
    }
}
