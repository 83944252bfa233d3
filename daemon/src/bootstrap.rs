//! Discovers the cluster id for a node with new log directories by asking the controllers. A founding controller asks
//! before it creates a cluster, because one may already exist. Any other node waits for a controller to respond.

use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq::client::{Connection, Handshake, frame_length};
use kq::config::{BrokerSettings, ClusterSettings};
use kq::types::Uuid;
use rustix::net::{RecvFlags, recv};
use std::io::{ErrorKind, Read, Write};
use std::net::{TcpStream, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

/// Connect and read timeout for one controller.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(250);
/// Delay between discovery rounds.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// How long a founding controller waits for unreachable hosts before it creates a cluster.
const BOOTSTRAP_WAIT: Duration = Duration::from_secs(3);
/// Overall discovery timeout.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The DescribeCluster endpoint types.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Returns the cluster id for a node that has none yet. `new_id` generates one if the node creates the cluster alone. A
/// byte in `signals` aborts the wait.
///
/// # Errors
/// Returns a one-line message if no controller responds or a stop signal arrives.
pub fn discover_cluster_id(
    settings: &BrokerSettings,
    signals: &UnixStream,
    new_id: impl FnOnce() -> Result<Uuid, String>,
) -> Result<Uuid, String> {
    let cluster = &settings.cluster;
    let others = other_controllers(cluster);
    let begins = cluster.founders(settings.node_id).contains(&settings.node_id);
    let since = Instant::now();
    loop {
        let mut silent = false;
        for (host, port) in &others {
            match query_node(host, *port, CONTROLLERS) {
                Ok(id) => return Ok(id),
                Err(DiscoveryError::Refused) => {}
                Err(DiscoveryError::NoResponse) => silent = true,
            }
        }
        // A refused connection means that no controller runs there. An unreachable host may still have a cluster.
        if begins && (!silent || since.elapsed() >= BOOTSTRAP_WAIT) {
            return cluster.new_cluster_id().map_or_else(new_id, Ok);
        }
        if is_signalled(signals) {
            return Err("stopped while looking for the cluster".into());
        }
        if since.elapsed() >= WAIT_MAX {
            let names: Vec<String> = others.iter().map(|(host, port)| format!("{host}:{port}")).collect();
            return Err(format!(
                "no controller responded at {} within {} s (hint: start the controllers first, and check \
                 controller.quorum.voters or controller.quorum.bootstrap.servers)",
                names.join(", "),
                WAIT_MAX.as_secs()
            ));
        }
        std::thread::sleep(RETRY_BACKOFF);
    }
}

/// Whether a broker of the cluster responds at this address.
pub fn is_broker_running(host: &str, port: u16, cluster_id: Uuid) -> bool {
    query_node(host, port, BROKERS).is_ok_and(|id| id == cluster_id)
}

/// Whether a stop signal is pending.
pub fn is_signalled(signals: &UnixStream) -> bool {
    recv(signals, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT).is_ok()
}

/// Addresses of the other controllers.
fn other_controllers(cluster: &ClusterSettings) -> Vec<(String, u16)> {
    let voters = cluster.voters.iter().map(|voter| (voter.host.clone(), voter.port));
    let all = voters.chain(cluster.bootstrap_servers.iter().cloned());
    all.filter(|address| cluster.controller_address.as_ref() != Some(address)).collect()
}

/// Why a node did not return a cluster id.
enum DiscoveryError {
    /// The host is up, but no process listens on the port.
    Refused,
    /// Any other failure.
    NoResponse,
}

fn query_node(host: &str, port: u16, endpoint_type: i8) -> Result<Uuid, DiscoveryError> {
    let address =
        (host, port).to_socket_addrs().ok().and_then(|mut found| found.next()).ok_or(DiscoveryError::NoResponse)?;
    let stream = TcpStream::connect_timeout(&address, REQUEST_TIMEOUT).map_err(|error| match error.kind() {
        ErrorKind::ConnectionRefused => DiscoveryError::Refused,
        _ => DiscoveryError::NoResponse,
    })?;
    request_cluster_id(stream, endpoint_type).ok_or(DiscoveryError::NoResponse)
}

fn request_cluster_id(mut stream: TcpStream, endpoint_type: i8) -> Option<Uuid> {
    stream.set_read_timeout(Some(REQUEST_TIMEOUT)).ok()?;
    let mut connection = Connection::new("kqd", ("kqd", env!("CARGO_PKG_VERSION")));
    let mut hello = connection.negotiate();
    while let Handshake::Again(next) = connection.negotiated(exchange(&mut stream, &hello)?).ok()? {
        hello = next;
    }
    let request = DescribeClusterRequest { endpoint_type, ..DescribeClusterRequest::default() };
    let request = connection.request::<DescribeCluster>(&request).ok()?;
    let answer = connection.answer::<DescribeCluster>(exchange(&mut stream, &request)?).ok()?;
    let response = answer.read().ok()?;
    Uuid::from_text(&response.cluster_id)
}

/// Sends a frame and reads the next one.
fn exchange(stream: &mut TcpStream, frame: &[u8]) -> Option<Vec<u8>> {
    stream.write_all(frame).ok()?;
    let mut length = [0; 4];
    stream.read_exact(&mut length).ok()?;
    let length = frame_length(length).ok()?;
    let mut answer = Vec::new();
    stream.take(length as u64).read_to_end(&mut answer).ok()?;
    (answer.len() == length).then_some(answer)
}
