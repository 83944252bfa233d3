//! Client for kqd's HTTP endpoints. It runs on kqd's host because `http.listener` is on loopback by default.

use super::{Deployment, state};
use crate::agent::daemons;
use kq_cli_base::failure::Failure;
use kq_client::connection::host_port;
use kq_config::BrokerSettings;
use reqwest::Method;
use reqwest::blocking::Client;
use reqwest::redirect::Policy;
use std::io::Read;
use std::net::TcpStream;
use std::path::PathBuf;
use std::sync::OnceLock;
use std::time::Duration;

/// Failure code for an unreadable or invalid kqd configuration.
pub(crate) const BAD_CONFIG: &str = "CONFIG";
/// Connect and read timeout. A healthy kqd responds immediately.
pub(crate) const TIMEOUT: Duration = Duration::from_secs(5);
/// A longer response body is truncated. The metrics of 10,000 partitions take several MiB.
const BODY_BYTES_MAX: u64 = 256 << 20;

/// Loads the settings from the deployed configuration file.
pub(crate) fn settings(deployment: &Deployment) -> Result<BrokerSettings, Failure> {
    let path = deployment.config();
    let wrong = |why: &dyn std::fmt::Display| {
        Failure::new(BAD_CONFIG, format!("cannot load {}", path.display()))
            .because(why)
            .hint("`kq cluster apply` rewrites the file")
    };
    let entries = kq_connect::input::read_properties(&path).map_err(|error| wrong(&error))?;
    let report = BrokerSettings::check(&entries, |_| true);
    report.settings.ok_or_else(|| wrong(&report.errors[0]))
}

/// Returns the status and body of a GET request, or `None` if there is no response. It blocks, so it must not be called
/// inside a Tokio runtime.
pub(crate) fn get(address: &(String, u16), page: &str) -> Option<(u16, String)> {
    request(Method::GET, address, page)
}

/// Like [`get`], for a POST request without a body.
pub(crate) fn post(address: &(String, u16), page: &str) -> Option<(u16, String)> {
    request(Method::POST, address, page)
}

fn request(method: Method, address: &(String, u16), page: &str) -> Option<(u16, String)> {
    let address = host_port(&address.0, address.1);
    let response = client()?.request(method, format!("http://{address}{page}")).send().ok()?;
    let status = response.status().as_u16();
    let mut body = String::new();
    response.take(BODY_BYTES_MAX).read_to_string(&mut body).ok()?;
    Some((status, body))
}

/// The client is shared because each one starts a thread, and readiness is polled many times per second.
fn client() -> Option<&'static Client> {
    static CLIENT: OnceLock<Client> = OnceLock::new();
    if let Some(client) = CLIENT.get() {
        return Some(client);
    }
    let builder = Client::builder()
        .dns_resolver(kq_connect::client::http_resolver())
        .http1_only()
        .no_proxy()
        .redirect(Policy::none())
        // The host may have no CA certificates, and loading them would then fail.
        .tls_certs_only([])
        .pool_max_idle_per_host(0)
        .connect_timeout(TIMEOUT)
        .timeout(TIMEOUT);
    let client = builder.build().ok()?;
    Some(CLIENT.get_or_init(|| client))
}

/// The HTTP address of the running kqd, if any. The configuration may have changed since kqd started.
pub(crate) fn listener_address(deployment: &Deployment, settings: &BrokerSettings) -> Option<(String, u16)> {
    let running = state::service_status(deployment).running.filter(|running| running.outdated.is_some());
    let ports = running.map(|running| daemons::ports(&PathBuf::from(format!("/proc/{}", running.pid))));
    let ports = ports.unwrap_or_default();
    // An empty host means all interfaces, and is not valid in a URL.
    let configured = settings.http_listener.clone().map(|(host, port)| match host.is_empty() {
        true => (local(&host).to_owned(), port),
        false => (host, port),
    });
    if ports.is_empty() || configured.as_ref().is_some_and(|(_, port)| ports.contains(port)) {
        return configured;
    }
    let mut endpoints = ports.into_iter().map(|port| ("127.0.0.1".to_owned(), port));
    endpoints.find(|address| get(address, "/readyz").is_some())
}

/// Connects to a listener, or returns `None`. A timeout is needed because a hung process with a full accept queue never
/// responds.
pub(crate) fn connect(host: &str, port: u16) -> Option<TcpStream> {
    kq_connect::client::connect((host, port), TIMEOUT, None).ok()
}

/// The address at which a listener is reachable from its own host.
pub(crate) fn local(host: &str) -> &str {
    if host.is_empty() || host == "0.0.0.0" || host == "::" { "127.0.0.1" } else { host }
}

#[cfg(test)]
mod tests {
    use super::get;
    use std::io::{BufRead, BufReader, Write};
    use std::net::TcpListener;

    /// Requests a page from a server that sends `response` and closes the connection.
    fn get_from(response: &'static str) -> Option<(u16, String)> {
        let listener = TcpListener::bind("127.0.0.1:0").unwrap();
        let address = ("127.0.0.1".to_owned(), listener.local_addr().unwrap().port());
        std::thread::spawn(move || {
            let (mut stream, _) = listener.accept().unwrap();
            BufReader::new(&stream).lines().map_while(Result::ok).take_while(|line| !line.is_empty()).for_each(drop);
            stream.write_all(response.as_bytes()).unwrap();
        });
        get(&address, "/readyz")
    }

    #[test]
    fn any_status_is_returned_with_its_body() {
        let unavailable = "HTTP/1.1 503 Service Unavailable\r\nContent-Length: 8\r\n\r\nstarting";
        assert_eq!(get_from(unavailable), Some((503, "starting".to_owned())));
        let redirect = "HTTP/1.1 302 Found\r\nLocation: /healthz\r\nContent-Length: 0\r\n\r\n";
        assert_eq!(get_from(redirect), Some((302, String::new())));
        assert_eq!(get_from(""), None);
    }
}
