//! The routes of `http.listener`: `/healthz`, `/readyz`, `/metrics`, `/probe/pre-restart`, `/probe/post-restart`,
//! `/config/reload` and `/drain`. The event loop builds every answer, so none succeeds while it is stuck.

use crate::admin::{probes, reload};
use crate::http::calls::{Detail, HttpRoute, LocalNode, LoopHandle, Unresponsive};
use crate::http::{Authenticator, Client, Limits, Page};
use axum::extract::State;
use axum::http::{HeaderMap, Method, Uri};
use axum::response::{IntoResponse, Response};
use axum::routing::{get, post};
use axum::{Extension, Router};
use kq_security::acl::{CLUSTER_NAME, Operation, ResourceKind};
use std::sync::Arc;
use std::time::Duration;

/// Each connection serves one request.
pub(crate) const LIMITS: Limits = Limits { connections_max: 32, time_max: Duration::from_secs(10), keep_alive: false };

const NOT_FOUND: &str = "try /healthz, /readyz, /metrics, /probe/pre-restart or /probe/post-restart\n";

impl From<Unresponsive> for Page {
    fn from(why: Unresponsive) -> Page {
        text("503 Service Unavailable", &format!("{why}\n"))
    }
}

fn text(status: &'static str, body: &str) -> Page {
    Page::from((status, "text/plain", body.to_owned()))
}

struct Admin {
    event_loop: LoopHandle,
    /// Set with `http.security.listener`.
    logins: Option<Authenticator>,
}

pub(crate) fn router(event_loop: LoopHandle, logins: Option<Authenticator>) -> Router {
    let mut router = Router::new();
    for (path, route) in [
        ("/healthz", HttpRoute::Health(Detail::Causes)),
        ("/readyz", HttpRoute::Ready(Detail::Causes)),
        ("/metrics", HttpRoute::Metrics),
        ("/probe/pre-restart", HttpRoute::PreRestart),
        ("/probe/post-restart", HttpRoute::PostRestart),
    ] {
        let handler = move |State(admin): State<Arc<Admin>>,
                            Extension(client): Extension<Client>,
                            uri: Uri,
                            headers: HeaderMap| async move {
            match admin.admit(&client, &headers, with_query(route, &uri)).await {
                Ok(route) => answer(admin.event_loop.begin(move |node, reply| node.serve(route, reply)).await),
                Err(refusal) => *refusal,
            }
        };
        router = router.route(path, get(handler).fallback(unknown));
    }
    let post_only = || async { text("405 Method Not Allowed", "POST only\n") };
    let router = router.route("/config/reload", post(reload_config).fallback(post_only));
    let router = router.route("/drain", post(drain).fallback(post_only));
    router.fallback(unknown).with_state(Arc::new(Admin { event_loop, logins }))
}

/// Older releases ignore the query, so a probe that has one also works after a rollback.
fn with_query(route: HttpRoute, uri: &Uri) -> HttpRoute {
    match (route, uri.query()) {
        (HttpRoute::PostRestart, Some("offline=ignore")) => HttpRoute::PostRestartIgnoringOffline,
        _ => route,
    }
}

fn answer(page: Result<Page, Unresponsive>) -> Response {
    page.unwrap_or_else(Page::from).into_response()
}

async fn unknown(method: Method) -> Page {
    match method {
        Method::GET | Method::HEAD => text("404 Not Found", NOT_FOUND),
        _ => text("405 Method Not Allowed", "GET only\n"),
    }
}

async fn reload_config(State(admin): State<Arc<Admin>>, Extension(client): Extension<Client>) -> Response {
    match client.is_on_this_host {
        true => answer(admin.event_loop.begin(|node, reply| node.begin_reload(reply)).await),
        false => answer(Ok(reload::forbidden().into())),
    }
}

async fn drain(State(admin): State<Arc<Admin>>, Extension(client): Extension<Client>) -> Response {
    match client.is_on_this_host {
        true => answer(admin.event_loop.begin(|node, reply| _ = reply.send(probes::drain(node.drain()).into())).await),
        false => answer(Ok(text("403 Forbidden", "only this host may drain its broker\n"))),
    }
}

impl Admin {
    /// Plain HTTP from this host, which `kq cluster` uses, needs no login. Nor do health checks, which then reveal less.
    async fn admit(&self, client: &Client, headers: &HeaderMap, route: HttpRoute) -> Result<HttpRoute, Box<Response>> {
        let Some(logins) = self.logins.as_ref().filter(|_| !client.is_on_this_host || client.uses_tls) else {
            return Ok(route);
        };
        match route {
            HttpRoute::Health(_) => Ok(HttpRoute::Health(Detail::Kinds)),
            HttpRoute::Ready(_) => Ok(HttpRoute::Ready(Detail::Kinds)),
            _ => self.refusal(logins, client, headers).await.map_or(Ok(route), |refusal| Err(Box::new(refusal))),
        }
    }

    async fn refusal(&self, logins: &Authenticator, client: &Client, headers: &HeaderMap) -> Option<Response> {
        let principal = match logins.authenticate(client, headers).await {
            Ok(principal) => principal,
            Err(refusal) => return Some(refusal.respond(format!("{}\n", refusal.message()))),
        };
        let host = client.ip.to_string();
        let right = (Operation::Describe, ResourceKind::Cluster, CLUSTER_NAME);
        let check = move |node: &mut dyn LocalNode| node.authorize((&principal, &host), right, Some("HTTP"));
        let page = match self.event_loop.ask(check).await {
            Ok(Some(true)) => return None,
            Ok(Some(false)) => text("403 Forbidden", "this needs the right to describe the cluster\n"),
            Ok(None) => text("503 Service Unavailable", "the ACLs are not loaded yet\n"),
            Err(why) => why.into(),
        };
        Some(page.into_response())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::http::Server;
    use crate::http::calls::LoopCall;
    use crate::runtime::mailbox::Mailbox;
    use std::io::{Read, Write};
    use std::net::{SocketAddr, TcpListener, TcpStream};

    /// Serves the routes for an event loop that never looks at its mailbox.
    fn serve(limits: Limits) -> (Server, SocketAddr) {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        listener.set_nonblocking(true).unwrap();
        let address = listener.local_addr().unwrap();
        let calls = Mailbox::new().unwrap().sender(|call: LoopCall| call);
        let stuck = LoopHandle::with_timeout(calls, Duration::from_millis(20));
        (Server::start(vec![listener.into()], router(stuck, None), limits, None).unwrap(), address)
    }

    /// Reads until the server closes the connection, which it may do with a reset.
    fn read_all(mut stream: TcpStream) -> String {
        let mut response = Vec::new();
        stream.set_read_timeout(Some(Duration::from_secs(8))).unwrap();
        let ended = stream.read_to_end(&mut response).map_err(|error| error.kind());
        assert_ne!(ended, Err(std::io::ErrorKind::WouldBlock), "the connection is still open");
        String::from_utf8(response).unwrap()
    }

    fn exchange(address: SocketAddr, request: &str) -> String {
        let mut stream = TcpStream::connect(address).unwrap();
        stream.write_all(request.as_bytes()).unwrap();
        let response = read_all(stream);
        let (head, body) = response.split_once("\r\n\r\n").unwrap();
        format!("{} {body}", &head.lines().next().unwrap()["HTTP/1.1 ".len()..])
    }

    #[test]
    fn health_fails_while_the_event_loop_is_stuck() {
        let (_server, address) = serve(LIMITS);
        let response = exchange(address, "GET /healthz?x=1 HTTP/1.0\r\n\r\n");
        assert_eq!(response, "503 Service Unavailable the event loop does not respond\n");
    }

    #[test]
    fn other_requests_are_refused() {
        let (_server, address) = serve(LIMITS);
        let long = format!("GET / HTTP/1.1\r\nA: {}", "a".repeat(32 * 1024));
        for (request, expected) in [
            ("GET / HTTP/1.1\r\n\r\n", format!("404 Not Found {NOT_FOUND}").as_str()),
            ("HEAD /other HTTP/1.1\r\n\r\n", "404 Not Found "),
            ("GET /config/reload HTTP/1.1\r\n\r\n", "405 Method Not Allowed POST only\n"),
            ("POST /healthz HTTP/1.1\r\n\r\n", "405 Method Not Allowed GET only\n"),
            ("\x16\x03\x01\x00\x05", "400 Bad Request "),
            (long.as_str(), "431 Request Header Fields Too Large "),
        ] {
            assert_eq!(exchange(address, request), expected);
        }
    }

    #[test]
    fn idle_connections_are_closed_and_lock_nobody_out() {
        let (_server, address) = serve(Limits { connections_max: 2, ..LIMITS });
        let [oldest, _other] = [(); 2].map(|()| TcpStream::connect(address).unwrap());
        assert!(exchange(address, "GET / HTTP/1.1\r\n\r\n").starts_with("404"));
        assert_eq!(read_all(oldest), "");

        let (_server, address) = serve(Limits { time_max: Duration::from_millis(50), ..LIMITS });
        let mut slow = TcpStream::connect(address).unwrap();
        slow.write_all(b"GET /healthz HT").unwrap();
        assert_eq!(read_all(slow), "");
    }
}
