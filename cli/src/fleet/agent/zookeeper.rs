//! Requests that reach the ZooKeeper ensemble from a host, as kqd would. The operator's machine may have no route to
//! it.

use super::inspect::TryConnect;
use super::{AgentRequest, Link};
use crate::topology::NodeSettings;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::wait::Wait;
use kq_client::connection::host_port;
use kq_client::connection::zookeeper::{parse_connect, registered_brokers};
use kq_client::procedures::znodes::{self, Deletion, Owner};
use kq_config::listener::split_host_port;
use kq_config::security::ZooKeeperSecurity;
use kq_log::checkpoint::{META_PROPERTIES, MetaProperties};
use serde::{Deserialize, Serialize};
use std::fs;
use std::path::PathBuf;
use std::time::Duration;

/// How long a read may take, including connection attempts.
const READ_TIMEOUT: Duration = Duration::from_secs(5);
/// How long one attempt to delete a cluster's znodes may take.
const DELETE_TIMEOUT: Duration = Duration::from_secs(30);
/// Interval between checks for brokers whose sessions have not expired yet.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// What to do about [`Owner::Kafka`].
pub(crate) const OWN_CHROOT_HINT: &str =
    "give the cluster its own chroot: append a path such as /kq to zookeeper.connect";

/// Request: read the owner of the znodes. The fields are the value of `zookeeper.connect` and the node whose
/// credentials apply.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReadOwner(pub String, pub NodeSettings);

impl AgentRequest for ReadOwner {
    const NAME: &'static str = "zookeeper-owner";
    type Response = Owner;

    fn handle(self, _: &mut Link) -> Result<Owner, Failure> {
        znodes::owner(&self.0, &load_security(self.1)?, READ_TIMEOUT)
    }
}

/// The node's security settings for ZooKeeper. Its Kerberos login becomes that of this process.
fn load_security(node: NodeSettings) -> Result<ZooKeeperSecurity, Failure> {
    let settings = node.load()?;
    kq_connect::kerberos::set_zookeeper_login(settings.security.zookeeper.kerberos.clone());
    Ok(settings.security.zookeeper)
}

/// Request: inspect the ensemble. The fields are those of [`ReadOwner`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct InspectEnsemble(pub String, pub NodeSettings);

/// The ensemble as one host sees it.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct EnsembleInspection {
    /// Each server that refuses or ignores a connection, with the error.
    pub unreachable: Vec<String>,
    /// The owner of the znodes, or the reason why they cannot be read.
    pub owner: Result<Owner, Failure>,
    /// The id and address of each registered broker.
    pub brokers: Vec<(i32, String)>,
}

impl AgentRequest for InspectEnsemble {
    const NAME: &'static str = "zookeeper-inspect";
    type Response = EnsembleInspection;

    fn handle(self, link: &mut Link) -> Result<EnsembleInspection, Failure> {
        let connect = self.0;
        let security = load_security(self.1)?;
        let servers: Vec<(String, u16)> =
            parse_connect(&connect)?.servers.iter().filter_map(|server| split_host_port(server)).collect();
        let errors = TryConnect(servers.clone()).handle(link)?;
        let unreachable = servers
            .iter()
            .zip(errors)
            .filter_map(|((host, port), error)| Some(format!("{} ({})", host_port(host, port), error?.reason)));
        let read = znodes::owner(&connect, &security, READ_TIMEOUT)
            .and_then(|owner| registered_brokers(&connect, &security, READ_TIMEOUT).map(|brokers| (owner, brokers)));
        let (owner, brokers) = match read {
            Ok((owner, brokers)) => (Ok(owner), brokers),
            Err(failure) => (Err(failure), Vec::new()),
        };
        Ok(EnsembleInspection { unreachable: unreachable.collect(), owner, brokers })
    }
}

/// Request: delete the znodes of the cluster that this host's data directories belong to.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct DeleteZnodes {
    /// The value of `zookeeper.connect`.
    pub connect: String,
    /// The node whose credentials apply.
    pub settings: NodeSettings,
    pub data_dirs: Vec<PathBuf>,
    /// How long to wait for the sessions of brokers that were killed to expire.
    pub within: Duration,
}

/// The result of [`DeleteZnodes`].
#[derive(Debug, Serialize, Deserialize)]
pub(crate) enum ZnodesDeleted {
    /// The znodes of the cluster with this id were deleted.
    Cluster(String),
    /// No data directory holds a cluster id, so ownership cannot be established.
    UnknownCluster,
    /// The znodes do not belong to the cluster, and were kept.
    NotOwned(Owner),
}

impl AgentRequest for DeleteZnodes {
    const NAME: &'static str = "zookeeper-delete";
    type Response = ZnodesDeleted;

    fn idle_timeout(&self) -> Duration {
        self.within + READ_TIMEOUT + 2 * DELETE_TIMEOUT
    }

    fn handle(self, _: &mut Link) -> Result<ZnodesDeleted, Failure> {
        let DeleteZnodes { connect, settings, data_dirs, within } = self;
        let security = load_security(settings)?;
        let meta = data_dirs
            .iter()
            .find_map(|dir| MetaProperties::parse(&fs::read_to_string(dir.join(META_PROPERTIES)).ok()?).ok());
        let Some(MetaProperties { cluster_id, .. }) = meta else { return Ok(ZnodesDeleted::UnknownCluster) };
        // Reports an unreachable ensemble sooner than the deletion would.
        znodes::owner(&connect, &security, READ_TIMEOUT)?;
        let wait = Wait::every(POLL_INTERVAL).within(within);
        loop {
            match znodes::delete_cluster(&connect, &security, &cluster_id, DELETE_TIMEOUT)? {
                Deletion::Deleted => return Ok(ZnodesDeleted::Cluster(cluster_id)),
                Deletion::NotOwned(owner) => return Ok(ZnodesDeleted::NotOwned(owner)),
                Deletion::InUse(ids) if wait.is_expired() => return Err(still_registered(&connect, &ids)),
                Deletion::InUse(_) => wait.pause(),
            }
        }
    }
}

fn still_registered(connect: &str, ids: &[String]) -> Failure {
    let brokers = if ids.is_empty() { "a controller".to_owned() } else { format!("broker {}", ids.join(", broker ")) };
    let message = format!("still registered in ZooKeeper at {connect}: {brokers}");
    Failure { kind: Kind::Preflight, ..Failure::new("RUNNING", message) }
        .hint("stop the brokers that are not listed in the topology")
}
