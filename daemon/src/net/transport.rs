//! `Transport`: plaintext or TLS, for an accepted connection.

use crate::tls::Session;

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
