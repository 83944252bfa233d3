//! The set of open HTTP connections. Each serves one request.

use crate::admin::http::{HTTP_CONNECTIONS_MAX, HttpConnection, HttpRoute, HttpStep, Method};
use rustix::fd::OwnedFd;
use std::collections::BTreeMap;
use std::sync::Arc;

/// Status line, content type and body of a response.
pub type HttpResponse = (&'static str, &'static str, String);

/// Open HTTP connections by number. Numbers are never reused.
#[derive(Debug, Default)]
pub struct HttpConnections {
    open: BTreeMap<u64, HttpConnection>,
    last_number: u64,
}

impl HttpConnections {
    /// Adds a connection. At the limit the oldest one is closed, so that idle connections cannot lock out new requests.
    pub fn insert(&mut self, socket: OwnedFd) -> u64 {
        if self.open.len() >= HTTP_CONNECTIONS_MAX {
            self.open.pop_first();
        }
        self.last_number += 1;
        self.open.insert(self.last_number, HttpConnection::new(socket));
        self.last_number
    }

    /// Closes a connection.
    pub fn remove(&mut self, number: u64) {
        self.open.remove(&number);
    }

    /// Returns the connection's socket if it is still open.
    pub fn socket(&self, number: u64) -> Option<&OwnedFd> {
        self.open.get(&number).map(|connection| &connection.socket)
    }

    /// Handles a ready socket, calling `answer` to build the response. Returns what the connection waits for,
    /// which is [`HttpStep::Respond`] if `answer` has no response yet.
    pub fn advance(&mut self, number: u64, answer: impl FnOnce(HttpRoute) -> Option<HttpResponse>) -> HttpStep {
        let Some(connection) = self.open.get_mut(&number) else { return HttpStep::Close };
        let mut step = connection.advance();
        if let HttpStep::Respond(page, method) = step
            && let Some((status, content_type, body)) = answer(page)
        {
            step = connection.respond(status, content_type, Arc::new(body), method);
        }
        if step == HttpStep::Close {
            self.remove(number);
        }
        step
    }

    /// Answers a request that had to wait. The connection stays open only if it must wait to be writable.
    pub fn respond(&mut self, number: u64, status: &str, content_type: &str, body: Arc<String>, method: Method) {
        let Some(connection) = self.open.get_mut(&number) else { return };
        if connection.respond(status, content_type, body, method) == HttpStep::Close {
            self.remove(number);
        }
    }
}
