//! Typed cluster settings: the controller quorum, broker heartbeats and replication. Times are in ms and sizes in bytes
//! unless the name says otherwise.

use super::error::ConfigError;
use super::key::{declared, read};
use super::listener::{Listener, SecurityProtocol, is_loopback, split_host_port};
use super::roles::{Roles, bootstrap_servers, own_address};
use super::setting::list;
use super::zookeeper::ZooKeeperSettings;
use kq_base::collections::SharedSort;
use kq_base::types::Uuid;
use std::net::IpAddr;

/// Maximum number of voters. A voter set of this size fits easily in one quorum message.
pub const VOTERS_MAX: usize = 32;

/// FNV-1a, 128 bits wide.
const FNV_OFFSET: u128 = 0x6c62_272e_07bb_0142_62b8_2175_6295_c58d;
const FNV_PRIME: u128 = 0x0000_0000_0100_0000_0000_0000_0000_013b;

const VOTERS: &str = declared!(Broker, "controller.quorum.voters");
const INTER_BROKER: &str = declared!(Broker, "inter.broker.listener.name");
const INTER_BROKER_PROTOCOL: &str = declared!(Broker, "security.inter.broker.protocol");
const SELECTOR: &str = declared!(Broker, "replica.selector.class");
const RACK_AWARE: &str = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
const LEADER: &str = "org.apache.kafka.common.replica.LeaderSelector";

/// A member of the metadata quorum: `id@host:port`.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Voter {
    /// Its `node.id`.
    pub id: i32,
    /// Host of its controller listener, without brackets around IPv6.
    pub host: String,
    /// Port of its controller listener.
    pub port: u16,
}

/// Quorum, inter-broker and replication settings.
#[derive(Clone, Debug, PartialEq)]
pub struct ClusterSettings {
    /// `process.roles`.
    pub roles: Roles,
    /// `controller.quorum.voters`, sorted by id: the initial voters of a new cluster.
    pub voters: Vec<Voter>,
    /// `controller.quorum.bootstrap.servers`: controllers to query for the quorum. A node that lists only itself
    /// creates a cluster.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// `controller.quorum.auto.join.enable`: a controller adds itself to the voters.
    pub quorum_auto_join: bool,
    /// The address at which other nodes reach this node's controller listener, if it has one.
    pub controller_address: Option<(String, u16)>,
    /// `zookeeper.connect`: set if metadata is stored in ZooKeeper instead of a controller quorum.
    pub zookeeper: Option<ZooKeeperSettings>,
    /// The entries of `listeners` named in `controller.listener.names`. Empty unless a quorum is configured. Their
    /// listener indexes follow those of the client listeners.
    pub controller_listeners: Vec<Listener>,
    /// `inter.broker.listener.name`, as an index into the client listeners. Defaults to the one that
    /// `security.inter.broker.protocol` selects.
    pub inter_broker_listener: usize,
    /// `controller.quorum.fetch.timeout.ms`: time without contact after which the quorum leader is replaced.
    pub quorum_fetch_timeout_ms: i64,
    /// `metadata.log.max.record.bytes.between.snapshots`.
    pub metadata_snapshot_bytes: i64,
    /// `broker.heartbeat.interval.ms`.
    pub broker_heartbeat_interval_ms: i64,
    /// `broker.session.timeout.ms`: time without a heartbeat after which a broker is fenced.
    pub broker_session_timeout_ms: i64,
    /// `controlled.shutdown.enable`: move leadership to other brokers before shutting down.
    pub controlled_shutdown_enable: bool,
    /// `auto.leader.rebalance.enable`: automatically move leadership back to the preferred replica.
    pub auto_leader_rebalance_enable: bool,
    /// `leader.imbalance.check.interval.seconds`, in ms.
    pub leader_imbalance_check_interval_ms: i64,
    /// `request.timeout.ms`: the timeout of a request that waits for the controller.
    pub request_timeout_ms: i64,
    /// `controller.socket.timeout.ms`: a connection to the controller is closed if a request is unanswered for this
    /// long.
    pub controller_socket_timeout_ms: i64,
    /// Replication settings.
    pub replica: ReplicaSettings,
}

/// Settings for replica fetching and ISR membership.
#[derive(Clone, Debug, PartialEq)]
pub struct ReplicaSettings {
    /// `replica.fetch.backoff.ms`: how long a follower waits before fetching a partition again after an error.
    pub fetch_backoff_ms: i64,
    /// `replica.fetch.max.bytes`: the fetch size limit per partition.
    pub fetch_max_bytes: i32,
    /// `replica.fetch.min.bytes`.
    pub fetch_min_bytes: i32,
    /// `replica.fetch.response.max.bytes`: the size limit of a whole fetch response.
    pub fetch_response_max_bytes: i32,
    /// `replica.fetch.wait.max.ms`.
    pub fetch_wait_max_ms: i32,
    /// `replica.high.watermark.checkpoint.interval.ms`.
    pub high_watermark_checkpoint_interval_ms: i64,
    /// `replica.lag.time.max.ms`: a follower that lags for this long is removed from the ISR.
    pub lag_time_max_ms: i64,
    /// `replica.selector.class`: selects the replica that consumers read from.
    pub selector: ReplicaSelector,
    /// `replica.socket.timeout.ms`: a connection to a leader is closed if a request is unanswered for this long.
    pub socket_timeout_ms: i64,
    /// `leader.replication.throttled.rate`: the send rate limit for throttled replicas, in bytes per second.
    pub leader_throttled_rate: i64,
    /// `follower.replication.throttled.rate`: the fetch rate limit for throttled replicas, in bytes per second.
    pub follower_throttled_rate: i64,
}

/// Selects the replica that consumers read from (KIP-392). kq has Kafka's two selectors and cannot load other classes.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ReplicaSelector {
    /// The leader.
    Leader,
    /// A replica in the consumer's rack.
    RackAware,
    /// An unknown class, which is treated like `Leader`.
    Unknown(String),
}

/// The configured listeners, split into client and controller listeners.
#[derive(Clone, Debug, PartialEq)]
pub(super) struct Addresses {
    /// Client listeners.
    pub listeners: Vec<Listener>,
    /// The advertised address of each client listener.
    pub advertised: Vec<Listener>,
    /// Controller listeners.
    pub controllers: Vec<Listener>,
    /// The controller listeners in `advertised.listeners`, if any.
    pub advertised_controllers: Vec<Listener>,
}

impl ClusterSettings {
    /// Reads the settings. `raw` returns the text of a setting.
    ///
    /// # Errors
    /// Fails on a value of the wrong type, or a quorum configuration that does not fit this node.
    pub(super) fn read<'v>(
        raw: impl Fn(&str) -> &'v str,
        node_id: i32,
        addresses: &Addresses,
    ) -> Result<ClusterSettings, ConfigError> {
        let roles = Roles::read(raw(declared!(Broker, "process.roles")));
        let voters = voters(raw(VOTERS))?;
        let bootstrap_servers = bootstrap_servers(raw(declared!(Broker, "controller.quorum.bootstrap.servers")))?;
        let quorum = !(voters.is_empty() && bootstrap_servers.is_empty());
        let controller_listeners = if quorum { addresses.controllers.clone() } else { Vec::new() };
        let listed = voters.iter().find(|voter| voter.id == node_id);
        let settings = ClusterSettings {
            roles,
            controller_address: match listed {
                Some(own) => Some((own.host.clone(), own.port)),
                None if quorum => own_address(addresses, &bootstrap_servers),
                None => None,
            },
            bootstrap_servers,
            quorum_auto_join: read!(raw, Broker, "controller.quorum.auto.join.enable")?,
            controller_listeners,
            inter_broker_listener: if roles.broker {
                inter_broker(raw(INTER_BROKER), raw(INTER_BROKER_PROTOCOL), addresses)?
            } else {
                0
            },
            voters,
            zookeeper: ZooKeeperSettings::read(&raw)?,
            quorum_fetch_timeout_ms: read!(raw, Broker, "controller.quorum.fetch.timeout.ms")?,
            metadata_snapshot_bytes: read!(raw, Broker, "metadata.log.max.record.bytes.between.snapshots")?,
            broker_heartbeat_interval_ms: read!(raw, Broker, "broker.heartbeat.interval.ms")?,
            broker_session_timeout_ms: read!(raw, Broker, "broker.session.timeout.ms")?,
            controlled_shutdown_enable: read!(raw, Broker, "controlled.shutdown.enable")?,
            auto_leader_rebalance_enable: read!(raw, Broker, "auto.leader.rebalance.enable")?,
            leader_imbalance_check_interval_ms: read!(raw, Broker, "leader.imbalance.check.interval.seconds", i64)?
                .saturating_mul(1000),
            request_timeout_ms: read!(raw, Broker, "request.timeout.ms")?,
            controller_socket_timeout_ms: read!(raw, Broker, "controller.socket.timeout.ms")?,
            replica: ReplicaSettings {
                fetch_backoff_ms: read!(raw, Broker, "replica.fetch.backoff.ms")?,
                fetch_max_bytes: read!(raw, Broker, "replica.fetch.max.bytes")?,
                fetch_min_bytes: read!(raw, Broker, "replica.fetch.min.bytes")?,
                fetch_response_max_bytes: read!(raw, Broker, "replica.fetch.response.max.bytes")?,
                fetch_wait_max_ms: read!(raw, Broker, "replica.fetch.wait.max.ms")?,
                high_watermark_checkpoint_interval_ms: read!(
                    raw,
                    Broker,
                    "replica.high.watermark.checkpoint.interval.ms"
                )?,
                lag_time_max_ms: read!(raw, Broker, "replica.lag.time.max.ms")?,
                selector: selector(raw(SELECTOR)),
                socket_timeout_ms: read!(raw, Broker, "replica.socket.timeout.ms")?,
                leader_throttled_rate: read!(raw, Broker, "leader.replication.throttled.rate")?,
                follower_throttled_rate: read!(raw, Broker, "follower.replication.throttled.rate")?,
            },
        };
        if settings.zookeeper.is_some() {
            settings.check_no_quorum(raw(VOTERS))?;
            settings.check_timeouts(&raw)?;
            return Ok(settings);
        }
        settings.check_roles(&raw, node_id, addresses)?;
        if quorum {
            settings.check_timeouts(&raw)?;
        }
        Ok(settings)
    }

    /// Whether this node is configured to run with other nodes.
    pub fn is_cluster(&self) -> bool {
        !self.controller_listeners.is_empty() || !self.roles.controller || self.zookeeper.is_some()
    }

    /// The initial voters with which node `id` creates a cluster if none exists. Empty if it can only join one.
    pub fn founders(&self, id: i32) -> Vec<i32> {
        let named = self.voter_ids();
        let begins_alone = match &self.bootstrap_servers[..] {
            [] => named.is_empty(),
            [server] => named.is_empty() && self.controller_address.as_ref() == Some(server),
            _ => false,
        };
        if begins_alone && self.roles.controller { vec![id] } else { named }
    }

    /// The voters' ids, in order.
    pub fn voter_ids(&self) -> Vec<i32> {
        self.voters.iter().map(|voter| voter.id).collect()
    }

    /// The placeholder that initial voters use as the cluster id until their cluster has formed, derived from the voter
    /// set so that all compute the same one. A cluster that was formed before 0.3.0 keeps it as its id.
    /// `None` for fewer than two voters, which includes ZooKeeper mode.
    pub fn new_cluster_id(&self) -> Option<Uuid> {
        if self.voters.len() < 2 {
            return None;
        }
        let mut hash = FNV_OFFSET;
        for voter in &self.voters {
            for byte in format!("{}@{},", voter.id, voter.url()).bytes() {
                hash = (hash ^ u128::from(byte)).wrapping_mul(FNV_PRIME);
            }
        }
        let mut bytes = hash.to_be_bytes();
        // Format it as a version 4 UUID. The first six bits must not encode a dash, which tools would parse as a flag.
        bytes[0] &= 0x7f;
        bytes[6] = bytes[6] & 0x0f | 0x40;
        bytes[8] = bytes[8] & 0x3f | 0x80;
        Some(Uuid(bytes))
    }

    /// Messages to log at startup.
    pub(super) fn notes(&self) -> Vec<String> {
        let mut notes = Vec::new();
        let count = self.voters.len();
        if count > 1 && count.is_multiple_of(2) {
            let fewer = count - 1;
            notes.push(format!(
                "{VOTERS}: {count} voters tolerate no more failures than {fewer} would: use an odd number"
            ));
        }
        if let ReplicaSelector::Unknown(class) = &self.replica.selector {
            notes.push(format!(
                "{SELECTOR}: kq cannot load the Java class {class}: consumers read from leaders (hint: {RACK_AWARE} is \
                 built in)"
            ));
        }
        notes
    }

    /// Checks that this node listens at its address in `controller.quorum.voters`.
    pub(super) fn check_voter_address(
        &self,
        own: &Voter,
        listeners: &str,
        names: &str,
        addresses: &Addresses,
    ) -> Result<(), ConfigError> {
        let Some(listener) = addresses.controllers.first() else {
            let name = list(names).next().unwrap_or("CONTROLLER");
            return Err(ConfigError::invalid(
                declared!(Broker, "listeners"),
                listeners,
                format!("The other voters connect to this node at {}, but it has no controller listener", own.url()),
            )
            .hint(format!("add {name}://{}:{}", own.host, own.port)));
        };
        let controller_listeners = addresses.controllers.iter().chain(&addresses.advertised_controllers);
        if !controller_listeners.clone().any(|l| l.port == own.port) {
            let why = format!(
                "The other voters connect to this node at {}, but its controller listener is {}",
                own.url(),
                listener.url()
            );
            return Err(ConfigError::invalid(declared!(Broker, "listeners"), listeners, why)
                .hint(format!("use the same port for both: {}://{}:{}", listener.name, listener.host, own.port)));
        }
        if !is_loopback(&own.host) && addresses.controllers.iter().all(|l| is_loopback(&l.host)) {
            let why = format!(
                "The other voters connect to this node at {}, but {} accepts only local connections",
                own.url(),
                listener.url()
            );
            return Err(ConfigError::invalid(declared!(Broker, "listeners"), listeners, why)
                .hint(format!("write {}://{}:{}", listener.name, own.host, own.port)));
        }
        self.check_inter_broker_address(own.id, addresses)
    }

    /// Checks that the inter-broker listener is reachable. Loopback is allowed only if every controller is on this
    /// machine.
    pub(super) fn check_inter_broker_address(&self, node_id: i32, addresses: &Addresses) -> Result<(), ConfigError> {
        let Some(listener) = addresses.listeners.get(self.inter_broker_listener) else { return Ok(()) };
        let advertised = addresses.advertised.iter().find(|l| l.name == listener.name).unwrap_or(listener);
        let voters = self.voters.iter().filter(|voter| voter.id != node_id).map(|voter| &voter.host);
        let servers = self.bootstrap_servers.iter().filter(|at| self.controller_address.as_ref() != Some(*at));
        let mut others = voters.chain(servers.map(|(host, _)| host));
        let Some(other) = others.find(|host| !is_loopback(host)) else { return Ok(()) };
        for (setting, address) in
            [(declared!(Broker, "advertised.listeners"), advertised), (declared!(Broker, "listeners"), listener)]
        {
            if is_loopback(&address.host) {
                let why = format!(
                    "Other brokers also use this listener, and from {} they cannot reach {}",
                    other, address.host
                );
                return Err(ConfigError::invalid(setting, &address.url(), why)
                    .hint("use the hostname or address at which other nodes can reach this machine"));
            }
        }
        Ok(())
    }

    fn check_no_quorum(&self, voters: &str) -> Result<(), ConfigError> {
        match self.voters.is_empty() {
            true => Ok(()),
            false => Err(ConfigError::invalid(VOTERS, voters, "It cannot be combined with zookeeper.connect")
                .hint(format!("keep either {VOTERS} or zookeeper.connect"))),
        }
    }

    fn check_timeouts<'v>(&self, raw: &impl Fn(&str) -> &'v str) -> Result<(), ConfigError> {
        let heartbeat = self.broker_heartbeat_interval_ms;
        let session = self.broker_session_timeout_ms;
        if heartbeat < 1 || session < heartbeat.saturating_mul(2) {
            let name = declared!(Broker, "broker.session.timeout.ms");
            let why = format!("Value must be at least twice broker.heartbeat.interval.ms ({heartbeat})");
            return Err(ConfigError::invalid(name, raw(name), why));
        }
        let wait = i64::from(self.replica.fetch_wait_max_ms);
        for (name, bound) in [
            (declared!(Broker, "replica.socket.timeout.ms"), self.replica.socket_timeout_ms),
            (declared!(Broker, "replica.lag.time.max.ms"), self.replica.lag_time_max_ms),
        ] {
            if wait > bound {
                let why = format!("Value must be at least replica.fetch.wait.max.ms ({wait})");
                return Err(ConfigError::invalid(name, raw(name), why));
            }
        }
        Ok(())
    }
}

impl Voter {
    /// `host:port`, with brackets around IPv6.
    pub fn url(&self) -> String {
        let host = if self.host.contains(':') { format!("[{}]", self.host) } else { self.host.clone() };
        format!("{host}:{}", self.port)
    }
}

fn voters(text: &str) -> Result<Vec<Voter>, ConfigError> {
    let mut voters: Vec<Voter> = Vec::new();
    for item in list(text).filter(|item| !item.is_empty()) {
        let bad = |why: String| ConfigError::invalid(VOTERS, item, why).hint("write 1@host1:9093,2@host2:9093,...");
        let parsed = item.split_once('@').and_then(|(id, address)| {
            let id = id.trim().parse::<i32>().ok().filter(|id| *id >= 0)?;
            let (host, port) = split_host_port(address).filter(|(host, port)| !host.is_empty() && *port != 0)?;
            Some(Voter { id, host, port })
        });
        let voter = parsed.ok_or_else(|| bad("Expected id@host:port".into()))?;
        if voter.host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified()) {
            return Err(bad("Other nodes cannot connect to a wildcard address".into()));
        }
        if voters.iter().any(|other| other.id == voter.id) {
            return Err(bad(format!("Node {} is listed twice", voter.id)));
        }
        if let Some(other) = voters.iter().find(|other| (&other.host, other.port) == (&voter.host, voter.port)) {
            return Err(bad(format!("Node {} already uses this address", other.id)));
        }
        if voters.len() == VOTERS_MAX {
            return Err(bad(format!("There are more than {VOTERS_MAX} voters")));
        }
        voters.push(voter);
    }
    voters.shared_sort_by_key(|voter| voter.id);
    Ok(voters)
}

fn selector(class: &str) -> ReplicaSelector {
    match class.trim() {
        "" | LEADER => ReplicaSelector::Leader,
        RACK_AWARE => ReplicaSelector::RackAware,
        other => ReplicaSelector::Unknown(other.to_owned()),
    }
}

/// Selects the listener by name, or else by protocol. The default protocol, PLAINTEXT, allows any listener.
fn inter_broker(name: &str, protocol: &str, addresses: &Addresses) -> Result<usize, ConfigError> {
    let listeners = &addresses.listeners;
    let named = |name: &str| listeners.iter().position(|listener| listener.name.eq_ignore_ascii_case(name));
    let required = SecurityProtocol::from_name(protocol).filter(|protocol| *protocol != SecurityProtocol::Plaintext);
    let fits = |index: &usize| required.is_none_or(|protocol| listeners[*index].protocol == protocol);
    if name.is_empty() {
        let first = if required.is_some() { (0..listeners.len()).find(fits) } else { Some(0) };
        return named(protocol).filter(fits).or(first).ok_or_else(|| {
            ConfigError::invalid(INTER_BROKER_PROTOCOL, protocol, "No broker listener uses this protocol")
                .hint(format!("add {protocol}://host:port to listeners"))
        });
    }
    let index = named(name).ok_or_else(|| {
        let names: Vec<&str> = listeners.iter().map(|listener| listener.name.as_str()).collect();
        ConfigError::invalid(INTER_BROKER, name, "No broker listener has this name")
            .hint(format!("the broker listeners are {}", names.join(", ")))
    })?;
    Some(index).filter(fits).ok_or_else(|| {
        let why = format!("The listener in {INTER_BROKER} uses {}", listeners[index].protocol.name());
        ConfigError::invalid(INTER_BROKER_PROTOCOL, protocol, why).hint("set only one of the two")
    })
}

#[cfg(test)]
mod tests;
