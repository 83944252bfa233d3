//! Discovers the cluster id for a node with new log directories by asking the controllers. A founding controller asks
//! before it creates a cluster, because one may already exist. Any other node waits for a controller to respond.

use crate::format::named_id;
use kq::api::describe_cluster::{DescribeCluster, DescribeClusterRequest};
use kq_base::types::{ErrorCode, NodeId, Uuid};
use kq_config::{BrokerSettings, ClusterSettings};
use kq_connect::client::{Client, ConnectError, Connector, NODE_CLIENT_ID, Stream, connect};
use rustix::net::{RecvFlags, recv};
use std::os::unix::net::UnixStream;
use std::time::{Duration, Instant};

/// Connect and read timeout for one address of a controller.
const REQUEST_TIMEOUT: Duration = Duration::from_millis(250);
/// The read timeout with TLS or SASL. A listener delays the response to a failed login.
const SECURE_READ_TIMEOUT: Duration = Duration::from_secs(1);
/// Delay between discovery rounds.
const RETRY_BACKOFF: Duration = Duration::from_millis(50);
/// The delay after failed authentication, which the other node logs.
const REJECTED_BACKOFF: Duration = Duration::from_millis(500);
/// How long a founding controller waits for unreachable hosts before it creates a cluster.
const BOOTSTRAP_WAIT: Duration = Duration::from_secs(3);
/// Overall discovery timeout.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The DescribeCluster endpoint types.
const BROKERS: i8 = 1;
const CONTROLLERS: i8 = 2;

/// Returns the cluster id for a node that has none yet. `new_id` generates one if the node creates the cluster alone.
/// With other initial voters, it gets their placeholder. A byte in `signals` aborts the wait.
///
/// # Errors
/// Returns a one-line message if no controller responds or a stop signal arrives.
pub(crate) fn discover_cluster_id(
    settings: &BrokerSettings,
    signals: &UnixStream,
    new_id: impl FnOnce() -> Result<Uuid, String>,
) -> Result<Uuid, String> {
    let cluster = &settings.cluster;
    let others = other_controllers(cluster);
    let begins = cluster.founders(settings.node_id).contains(&settings.node_id);
    if begins && others.is_empty() {
        return cluster.new_cluster_id().map_or_else(new_id, Ok);
    }
    let connector = Connector::for_node(settings, &settings.security.controller)?;
    let since = Instant::now();
    let mut has_warned = false;
    loop {
        let mut silent = false;
        let mut is_forming = false;
        let mut rejection = None;
        for (host, port) in &others {
            match query_node(&connector, host, *port, CONTROLLERS) {
                Ok(found) => return Ok(found.id),
                Err(DiscoveryError::NotFormed) => is_forming = true,
                Err(DiscoveryError::Refused) => {}
                Err(DiscoveryError::NoResponse) => silent = true,
                Err(DiscoveryError::Rejected(why)) => {
                    silent = true;
                    rejection = Some(format!("cannot get the cluster id from the controller at {host}:{port}: {why}"));
                }
            }
        }
        // A refused connection means that no controller runs there. An unreachable host may still have a cluster.
        // A controller that rejects this node has a cluster, so a random id would start a second one.
        let may_create = begins && (rejection.is_none() || cluster.new_cluster_id().is_some());
        if may_create && (!silent || since.elapsed() >= BOOTSTRAP_WAIT) {
            return cluster.new_cluster_id().map_or_else(new_id, Ok);
        }
        if let Some(why) = rejection.as_ref().filter(|_| !has_warned && since.elapsed() >= BOOTSTRAP_WAIT) {
            // The logger is not installed yet.
            eprintln!("kqd: warning: {why}; trying again");
            has_warned = true;
        }
        if is_signalled(signals) {
            return Err("stopped while looking for the cluster".into());
        }
        if is_forming && !has_warned && since.elapsed() >= BOOTSTRAP_WAIT {
            eprintln!("kqd: waiting for a majority of the controllers to form the cluster");
            has_warned = true;
        }
        if since.elapsed() >= WAIT_MAX && !is_forming {
            if let Some(why) = rejection {
                return Err(why);
            }
            let names: Vec<String> = others.iter().map(|(host, port)| format!("{host}:{port}")).collect();
            return Err(format!(
                "no controller responded at {} within {} s (hint: start the controllers first, and check \
                 controller.quorum.voters or controller.quorum.bootstrap.servers)",
                names.join(", "),
                WAIT_MAX.as_secs()
            ));
        }
        std::thread::sleep(if rejection.is_some() { REJECTED_BACKOFF } else { RETRY_BACKOFF });
    }
}

/// Whether one of the other controllers belongs to this cluster, and knows its active controller.
///
/// # Errors
/// This node's credentials cannot be read.
pub(crate) fn find_running_cluster(settings: &BrokerSettings, cluster_id: Uuid) -> Result<bool, String> {
    let connector = Connector::for_node(settings, &settings.security.controller)?;
    let others = other_controllers(&settings.cluster);
    let mut found = others.iter().filter_map(|(host, port)| query_node(&connector, host, *port, CONTROLLERS).ok());
    Ok(found.any(|found| found.id == cluster_id && found.controller >= 0))
}

/// Whether a broker of the cluster responds at this address.
pub(crate) fn is_broker_running(settings: &BrokerSettings, host: &str, port: u16, cluster_id: Uuid) -> bool {
    Connector::for_node(settings, &settings.security.inter_broker)
        .is_ok_and(|connector| query_node(&connector, host, port, BROKERS).is_ok_and(|found| found.id == cluster_id))
}

/// The controller of the cluster, if one of the other configured controllers knows of one.
pub(crate) fn active_controller(settings: &BrokerSettings, cluster_id: Uuid) -> Option<NodeId> {
    let connector = Connector::for_node(settings, &settings.security.controller).ok()?;
    let others = other_controllers(&settings.cluster);
    let mut found = others.iter().filter_map(|(host, port)| query_node(&connector, host, *port, CONTROLLERS).ok());
    found.find(|found| found.id == cluster_id && found.controller >= 0).map(|found| found.controller)
}

/// Whether a stop signal is pending.
pub(crate) fn is_signalled(signals: &UnixStream) -> bool {
    recv(signals, &mut [0; 1], RecvFlags::PEEK | RecvFlags::DONTWAIT).is_ok()
}

/// Addresses of the other controllers.
fn other_controllers(cluster: &ClusterSettings) -> Vec<(String, u16)> {
    let voters = cluster.voters.iter().map(|voter| (voter.host.clone(), voter.port));
    let all = voters.chain(cluster.bootstrap_servers.iter().cloned());
    all.filter(|address| cluster.controller_address.as_ref() != Some(address)).collect()
}

/// A node's description of its cluster.
struct FoundCluster {
    id: Uuid,
    /// -1 if the node knows of no controller.
    controller: NodeId,
}

/// Why a node did not return a cluster id.
enum DiscoveryError {
    /// The node is an initial voter whose cluster has not formed yet.
    NotFormed,
    /// The host is up, but no process listens on the port.
    Refused,
    /// A process listens on the port, but the TLS handshake, the login or the request after them failed.
    Rejected(String),
    /// Any other failure.
    NoResponse,
}

fn query_node(connector: &Connector, host: &str, port: u16, endpoint_type: i8) -> Result<FoundCluster, DiscoveryError> {
    let socket = connect((host, port), REQUEST_TIMEOUT, None).map_err(|error| match error {
        ConnectError::Failed { is_refused: true, .. } => DiscoveryError::Refused,
        _ => DiscoveryError::NoResponse,
    })?;
    let timeout = if connector.is_secure() { SECURE_READ_TIMEOUT } else { REQUEST_TIMEOUT };
    let found =
        connector.authenticate(socket, host, timeout).and_then(|stream| describe_cluster(stream, endpoint_type));
    let failed = |why| if connector.is_secure() { DiscoveryError::Rejected(why) } else { DiscoveryError::NoResponse };
    found.map_err(failed)?.ok_or(DiscoveryError::NotFormed)
}

fn describe_cluster(stream: Stream, endpoint_type: i8) -> Result<Option<FoundCluster>, String> {
    let mut client = Client::open(stream, NODE_CLIENT_ID).map_err(|error| error.to_string())?;
    let request = DescribeClusterRequest { endpoint_type, ..DescribeClusterRequest::default() };
    let answer = client.call::<DescribeCluster>(&request).map_err(|error| error.to_string())?;
    let response = answer.read().map_err(|error| error.to_string())?;
    if response.error_code == ErrorCode::NotController.code() {
        return Ok(None);
    }
    let id = named_id(&response.cluster_id)
        .map_err(|_| "the response has no cluster id (hint: check that this node is in super.users)")?;
    Ok(Some(FoundCluster { id, controller: response.controller_id }))
}
