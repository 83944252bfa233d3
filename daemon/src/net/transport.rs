//! `Transport`: plaintext or TLS.

use crate::tls::Session;

#[derive(Debug)]
pub(crate) enum Transport {
    Plaintext,
    Tls(Box<Session>),
}

impl Transport {
    pub(crate) fn session(&self) -> Option<&Session> {
        match self {
            Transport::Plaintext => None,
            Transport::Tls(session) => Some(session),
        }
    }

    pub(crate) fn is_handshaking(&self) -> bool {
        self.session().is_some_and(Session::is_handshaking)
    }
}
