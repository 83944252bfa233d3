//! The file in which a node keeps its cluster's ID outside its log directories.
//!
//! Empty log directories look the same on a new node and on one whose disks are not mounted. Nodes of the second kind would
//! form a new cluster, and acknowledge records that vanish when the disks return. A node whose file has an ID may join that
//! cluster, as after the replacement of a disk, but never forms one.

use crate::bootstrap::{find_running_cluster, is_broker_running, is_signalled};
use crate::disk::{self, StoredCluster};
use crate::format::named_id;
use crate::zookeeper::find_cluster;
use kq_base::types::Uuid;
use kq_config::BrokerSettings;
use kq_config::listener::split_host_port;
use kq_log::checkpoint::META_PROPERTIES;
use std::fs::File;
use std::io::{self, ErrorKind, Write};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

/// Without the setting, a file of this name beside the configuration file is used if it exists. `kq cluster` creates it, empty.
pub const CLUSTER_ID_FILE: &str = "cluster.id";
const SETTING: &str = kq_config::declared!(Broker, "cluster.id.file");
/// How long a node with empty log directories waits for its cluster or its disks.
const WAIT_MAX: Duration = Duration::from_secs(60);
/// The wait after which it says so. The nodes of a cluster that is started at once find each other sooner.
const WARNING_DELAY: Duration = Duration::from_secs(3);
const RETRY_BACKOFF: Duration = Duration::from_millis(250);

pub(crate) struct ClusterIdFile {
    path: PathBuf,
    /// `None` until the node has been part of a cluster.
    pub id: Option<Uuid>,
}

impl ClusterIdFile {
    /// Reads the node's file, if it has one. `config` is the path of the configuration file.
    ///
    /// # Errors
    /// The file cannot be read or has no ID, or its directory is missing.
    pub(crate) fn open(settings: &BrokerSettings, config: Option<&Path>) -> Result<Option<ClusterIdFile>, String> {
        let configured = settings.cluster_id_file.as_deref().map(PathBuf::from);
        let beside = config.map(|config| config.with_file_name(CLUSTER_ID_FILE)).filter(|path| path.exists());
        let Some(path) = configured.or(beside) else { return Ok(None) };
        let path = std::path::absolute(&path).unwrap_or(path);
        if let Some(dir) = disk::storage_dirs(settings).iter().find(|dir| path.starts_with(dir)) {
            return Err(format!(
                "{SETTING} is in the log directory {dir}, so it would be missing together with that directory (hint: \
                 choose a path on the system's disk)"
            ));
        }
        let id = match kq_connect::input::read_config(&path) {
            Ok(text) if text.trim().is_empty() => None,
            Ok(text) => Some(named_id(text.trim()).map_err(|why| format!("{}: {why}", path.display()))?),
            Err(error) if error.kind() == ErrorKind::NotFound && path.with_file_name("").is_dir() => None,
            Err(error) => return Err(format!("cannot read {}: {error} (hint: check {SETTING})", path.display())),
        };
        Ok(Some(ClusterIdFile { path, id }))
    }

    /// Waits until a node with unformatted log directories may use them, because its cluster is running, or until its disks
    /// appear. Nothing is written meanwhile, so a disk that is mounted late hides nothing.
    ///
    /// # Errors
    /// Neither happens in time, or a stop signal arrives.
    pub(crate) fn await_cluster_or_disks(&self, settings: &BrokerSettings, signals: &UnixStream) -> Result<(), String> {
        let Some(id) = self.id else { return Ok(()) };
        let is_formatted = |dir: &String| Path::new(dir).join(META_PROPERTIES).exists();
        let since = Instant::now();
        let mut has_warned = false;
        while !disk::storage_dirs(settings).iter().any(is_formatted) {
            if !settings.has_peers() || since.elapsed() >= WAIT_MAX {
                return Err(self.refusal(settings, id));
            }
            if self.is_cluster_running(settings, id, signals)? {
                return Ok(());
            }
            if is_signalled(signals) {
                return Err("stopped while looking for the cluster".into());
            }
            if !has_warned && since.elapsed() >= WARNING_DELAY {
                // The logger is not installed yet.
                eprintln!("kqd: waiting: {}", self.refusal(settings, id));
                has_warned = true;
            }
            std::thread::sleep(RETRY_BACKOFF);
        }
        Ok(())
    }

    /// ZooKeeper keeps a cluster while all brokers lack their disks, and a registration outlives a crash. Only a broker that
    /// responds therefore shows that the cluster runs.
    fn is_cluster_running(&self, settings: &BrokerSettings, id: Uuid, signals: &UnixStream) -> Result<bool, String> {
        let Some(ensemble) = &settings.cluster.zookeeper else { return find_running_cluster(settings, id) };
        let stored = StoredCluster { id: Some(id), has_logs: false, refusal: Some(self.refusal(settings, id)) };
        let security = &settings.security.zookeeper;
        let cluster = find_cluster(ensemble, security, settings.node_id, stored, || Ok(id), || is_signalled(signals))?;

        let listener = &settings.listeners[settings.cluster.inter_broker_listener];
        let prefix = format!("{}://", listener.name);
        let mut addresses = cluster.endpoints.iter().filter_map(|url| split_host_port(url.strip_prefix(&prefix)?));
        Ok(addresses.any(|(host, port)| is_broker_running(settings, &host, port, id)))
    }

    /// Gives new log directories the recorded ID, and checks that formatted ones have it.
    ///
    /// # Errors
    /// They belong to another cluster, or the node would form the cluster by itself.
    pub(crate) fn apply_to(&self, settings: &BrokerSettings, stored: StoredCluster) -> Result<StoredCluster, String> {
        let Some(id) = self.id else { return Ok(stored) };
        if !stored.has_logs && !settings.has_peers() {
            return Err(self.refusal(settings, id));
        }
        let placeholder = settings.cluster.new_cluster_id();
        if let Some(other) = stored.id.filter(|other| *other != id && Some(*other) != placeholder) {
            return Err(self.mismatch(id, other));
        }
        Ok(StoredCluster { id: stored.id.or(Some(id)), refusal: Some(self.refusal(settings, id)), ..stored })
    }

    /// Records the ID of the cluster that the node has become part of.
    ///
    /// # Errors
    /// The file has another ID, or cannot be written.
    pub(crate) fn record(&self, cluster_id: &str) -> Result<(), String> {
        let joined = named_id(cluster_id)?;
        match self.id {
            Some(id) if id == joined => Ok(()),
            Some(id) => Err(self.mismatch(id, joined)),
            None => self.write(cluster_id).map_err(|error| {
                format!("cannot write {}: {error} (hint: set {SETTING} to a writable path)", self.path.display())
            }),
        }
    }

    fn write(&self, cluster_id: &str) -> io::Result<()> {
        // A service may be allowed to write this file, but not its directory. One sector is written whole or not at all.
        let mut file = File::create(&self.path)?;
        file.write_all(format!("{cluster_id}\n").as_bytes())?;
        file.sync_all()?;
        File::open(self.path.with_file_name(""))?.sync_all()
    }

    fn refusal(&self, settings: &BrokerSettings, id: Uuid) -> String {
        format!(
            "{} says that this node belongs to cluster {id}, but {} lacks its data and no other node provides it, so kqd \
             does not form a new, empty cluster (hint: mount the disks; {})",
            self.path.display(),
            disk::storage_dirs(settings).join(", "),
            self.how_to_clear()
        )
    }

    fn mismatch(&self, id: Uuid, other: Uuid) -> String {
        format!(
            "{} says that this node belongs to cluster {id}, but its data belongs to cluster {other} (hint: mount the right \
             disks; {})",
            self.path.display(),
            self.how_to_clear()
        )
    }

    fn how_to_clear(&self) -> String {
        let path = self.path.display();
        let by_kq = if self.path.ends_with(Path::new("config").join(CLUSTER_ID_FILE)) {
            "`kq cluster destroy`, or on this node with "
        } else {
            ""
        };
        format!("to give that cluster up, clear the ID with {by_kq}`rm {path}`")
    }
}
