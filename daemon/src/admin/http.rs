//! HTTP endpoints for health checks, metrics, rolling restarts and reloads: `/healthz`, `/readyz`, `/metrics`,
//! `/probe/pre-restart`, `/probe/post-restart` and `/config/reload`. Each connection serves one request. Connection
//! count, request size and request time are limited, so that HTTP clients cannot stall the broker.

use rustix::fd::{AsFd, OwnedFd};
use rustix::io::Errno;
use rustix::net::{SendFlags, send};
use std::sync::Arc;

/// Maximum number of open connections. Beyond it, the oldest one is closed.
pub const HTTP_CONNECTIONS_MAX: usize = 32;
/// Time limit from accepting a connection to the end of its response.
pub const HTTP_TIME_MS_MAX: i64 = 10_000;
const REQUEST_BYTES_MAX: usize = 8 * 1024;
/// Body bytes sent to one connection in a pass, so that a large page does not hold the event loop.
const WRITE_BYTES_MAX: usize = 128 * 1024;
const HEADERS_MAX: usize = 64;
const RELOAD_PATH: &str = "/config/reload";
const NOT_FOUND: &str = "try /healthz, /readyz, /metrics, /probe/pre-restart or /probe/post-restart\n";

/// The requested endpoint.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpRoute {
    /// Whether the process is alive.
    Health,
    /// Whether the broker is serving clients.
    Ready,
    /// Metrics in the Prometheus text format.
    Metrics,
    /// Whether the broker can be stopped safely.
    PreRestart,
    /// Whether the broker has caught up since it started.
    PostRestart,
}

/// An HTTP connection, which serves one request.
#[derive(Debug)]
pub struct HttpConnection {
    pub socket: OwnedFd,
    request: Vec<u8>,
    /// The response's status line and headers. Empty until there is a response.
    head: String,
    /// Connections that wait for the same scrape share its page.
    body: Arc<String>,
    sent: usize,
}

/// The next action for a connection.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpStep {
    /// Wait until the socket is readable.
    Read,
    /// Render the endpoint and pass the result to [`HttpConnection::respond`], along with the method.
    Respond(HttpRoute, Method),
    /// Reload the configuration, then pass the result to [`HttpConnection::respond`].
    Reload,
    /// Wait until the socket is writable.
    Write,
    /// The connection is finished or has failed.
    Close,
}

/// The HTTP request method.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Method {
    Get,
    Head,
    Post,
}

impl HttpConnection {
    pub fn new(socket: OwnedFd) -> HttpConnection {
        HttpConnection { socket, request: Vec::new(), head: String::new(), body: Arc::default(), sent: 0 }
    }

    /// Reads or writes after the socket became ready.
    pub fn advance(&mut self) -> HttpStep {
        if !self.head.is_empty() {
            return self.write();
        }
        let mut buffer = [0; 2048];
        loop {
            match rustix::io::read(self.socket.as_fd(), &mut buffer[..]) {
                // A client that has closed its write side can still read the response.
                Ok(0) => match self.parse() {
                    HttpStep::Read => return HttpStep::Close,
                    step => return step,
                },
                Ok(n) => self.request.extend_from_slice(&buffer[..n]),
                Err(Errno::AGAIN) => break,
                Err(Errno::INTR) => continue,
                Err(_) => return HttpStep::Close,
            }
            if self.request.len() > REQUEST_BYTES_MAX {
                return self.refuse("431 Request Header Fields Too Large", "the request is too long\n");
            }
        }
        self.parse()
    }

    fn parse(&mut self) -> HttpStep {
        let mut headers = [httparse::EMPTY_HEADER; HEADERS_MAX];
        let mut request = httparse::Request::new(&mut headers);
        match request.parse(&self.request) {
            Ok(httparse::Status::Partial) => return HttpStep::Read,
            Ok(httparse::Status::Complete(_)) => {}
            Err(_) => return self.refuse("400 Bad Request", "this is not HTTP/1\n"),
        }
        let path = request.path.unwrap_or("").split('?').next().unwrap_or("");
        let method = match request.method {
            Some("POST") if path == RELOAD_PATH => return HttpStep::Reload,
            _ if path == RELOAD_PATH => return self.refuse("405 Method Not Allowed", "POST only\n"),
            Some("GET") => Method::Get,
            Some("HEAD") => Method::Head,
            _ => return self.refuse("405 Method Not Allowed", "GET only\n"),
        };
        match path {
            "/healthz" => HttpStep::Respond(HttpRoute::Health, method),
            "/readyz" => HttpStep::Respond(HttpRoute::Ready, method),
            "/metrics" => HttpStep::Respond(HttpRoute::Metrics, method),
            "/probe/pre-restart" => HttpStep::Respond(HttpRoute::PreRestart, method),
            "/probe/post-restart" => HttpStep::Respond(HttpRoute::PostRestart, method),
            _ => self.refuse("404 Not Found", NOT_FOUND),
        }
    }

    /// Builds the response and sends as much of it as the socket accepts.
    pub fn respond(&mut self, status: &str, content_type: &str, body: Arc<String>, method: Method) -> HttpStep {
        self.head = format!(
            "HTTP/1.1 {status}\r\nContent-Type: {content_type}\r\nContent-Length: {}\r\nConnection: close\r\n\r\n",
            body.len()
        );
        if method != Method::Head {
            self.body = body;
        }
        self.write()
    }

    fn refuse(&mut self, status: &str, body: &str) -> HttpStep {
        self.respond(status, "text/plain", Arc::new(body.to_owned()), Method::Get)
    }

    fn write(&mut self) -> HttpStep {
        let (head, body) = (self.head.as_bytes(), self.body.as_bytes());
        let body_end = body.len().min(self.sent.saturating_sub(head.len()) + WRITE_BYTES_MAX);
        while self.sent < head.len() + body_end {
            let (bytes, flags) = match self.sent.checked_sub(head.len()) {
                Some(at) => (&body[at..body_end], SendFlags::NOSIGNAL),
                None => (&head[self.sent..], SendFlags::NOSIGNAL | SendFlags::MORE),
            };
            match send(&self.socket, bytes, flags) {
                Ok(n) => self.sent += n,
                Err(Errno::AGAIN) => return HttpStep::Write,
                Err(Errno::INTR) => {}
                Err(_) => return HttpStep::Close,
            }
        }
        if body_end < body.len() { HttpStep::Write } else { HttpStep::Close }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::io::{Read, Write};
    use std::os::unix::net::UnixStream;

    fn check(request: &[u8], expected: &str) {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        ours.set_nonblocking(true).unwrap();
        let mut connection = HttpConnection::new(ours.into());
        theirs.write_all(request).unwrap();
        let mut step = connection.advance();
        if let HttpStep::Respond(page, method) = step {
            step = connection.respond("200 OK", "text/plain", Arc::new(format!("{page:?}\n")), method);
        }
        assert_eq!(step, HttpStep::Close);
        drop(connection);
        let mut got = String::new();
        theirs.read_to_string(&mut got).unwrap();
        let (head, body) = got.split_once("\r\n\r\n").unwrap();
        assert_eq!(format!("{} {body}", head.lines().next().unwrap()), expected);
    }

    #[test]
    fn pages() {
        check(b"GET /healthz HTTP/1.1\r\nHost: a\r\n\r\n", "HTTP/1.1 200 OK Health\n");
        check(b"GET /readyz?x=1 HTTP/1.0\r\n\r\n", "HTTP/1.1 200 OK Ready\n");
        check(b"HEAD /metrics HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK ");
        check(b"GET /probe/pre-restart HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK PreRestart\n");
        check(b"GET /probe/post-restart HTTP/1.1\r\n\r\n", "HTTP/1.1 200 OK PostRestart\n");
        check(b"GET / HTTP/1.1\r\n\r\n", &format!("HTTP/1.1 404 Not Found {NOT_FOUND}"));
        check(b"GET /config/reload HTTP/1.1\r\n\r\n", "HTTP/1.1 405 Method Not Allowed POST only\n");
        check(b"POST /healthz HTTP/1.1\r\n\r\n", "HTTP/1.1 405 Method Not Allowed GET only\n");
        check(b"\x16\x03\x01\x00\xa5", "HTTP/1.1 400 Bad Request this is not HTTP/1\n");
    }

    #[test]
    fn a_large_body_is_sent_over_several_passes() {
        let (ours, mut theirs) = UnixStream::pair().unwrap();
        let reader = std::thread::spawn(move || std::io::read_to_string(&mut theirs).unwrap());
        let body = Arc::new("0123456789".repeat(WRITE_BYTES_MAX / 4));
        let mut connection = HttpConnection::new(ours.into());
        let first = connection.respond("200 OK", "text/plain", Arc::clone(&body), Method::Get);
        assert_eq!(
            [first, connection.advance(), connection.advance()],
            [HttpStep::Write, HttpStep::Write, HttpStep::Close]
        );
        drop(connection);
        assert!(reader.join().unwrap().ends_with(&format!("\r\n\r\n{body}")));
    }

    #[test]
    fn an_unterminated_request_is_refused() {
        let mut request = b"GET / HTTP/1.1\r\nA: ".to_vec();
        request.resize(9000, b'a');
        check(&request, "HTTP/1.1 431 Request Header Fields Too Large the request is too long\n");
    }
}
