//! Manages kqd as a service on a host, either under systemd or under kq's own [`supervisor`](crate::supervisor).

mod boot;
mod certificate;
mod cluster_id;
mod deployed;
mod drain;
pub(super) mod http;
mod in_effect;
mod overrides;
mod ownership;
mod prepare;
mod privacy;
mod ready;
mod recover;
mod releases;
mod reload;
mod remove;
mod revision;
mod run_as;
mod start;
mod state;
mod stop;
mod stored;
mod unit;

pub use certificate::InspectCertificate;
pub(crate) use certificate::{AwaitCertificate, CertificateStatus, InstallCertificate, InstallTrust};
pub(crate) use cluster_id::{KeepClusterId, ReplaceClusterId};
pub(crate) use deployed::{Configs, KeepDeployed, ReadConfigs};
pub(crate) use drain::Drain;
pub(crate) use http::BAD_CONFIG;
pub(crate) use in_effect::InEffect;
pub(crate) use overrides::{ListOverrides, Overrides};
pub(crate) use prepare::{Chown, FindOwnAddresses, FixOwnership, Ports, Prepare};
pub(crate) use privacy::{CloseDirs, FindOpenDirs, OpenDir};
pub(crate) use ready::{Probe, Ready};
pub(crate) use recover::{RecoverQuorum, SetAside};
pub(crate) use releases::{LastLines, Releases, VerifyRelease};
pub(crate) use reload::{ConfigStatus, InspectConfig, RecordConfig, ReloadConfig, ReloadOutcome};
pub(crate) use remove::Remove;
pub(crate) use revision::{ReadRevision, ReadSecrets, WriteRevision};
pub(crate) use run_as::InspectRunAs;
pub(crate) use start::{AcceptsLostLogs, Start, StartAcceptingLostLogs};
pub(super) use state::kqd;
pub(crate) use state::{CONFIG_CHANGED, Config};
pub use state::{Running, ServiceStatus, State};
pub(crate) use stop::{Stop, StopOutcome};
pub(crate) use stored::{AssessLoss, ExportMetadata, MetadataCopy, PartitionSample};
pub use stored::{InspectData, StoredData};
pub(crate) use unit::{Boot, Install};

use crate::topology::{Node, Topology};
use serde::{Deserialize, Serialize};
use std::path::{Path, PathBuf};

/// The configuration file in a `deploy_dir`.
pub(crate) const CONFIG: &str = "config/server.properties";
/// File mode of the configuration. It may contain secrets, so only kqd's user can read it.
pub(crate) const CONFIG_MODE: u32 = 0o600;

/// The directories, user and service manager of kqd on one host.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Deployment {
    /// The cluster name.
    pub cluster: String,
    /// Holds `releases/VERSION`, `current` and `config/server.properties`.
    pub deploy_dir: PathBuf,
    /// `log.dirs`.
    pub data_dirs: Vec<PathBuf>,
    /// `metadata.log.dir`, which a node with a metadata log in `data_dirs` does not use.
    pub metadata_dir: Option<PathBuf>,
    /// The directory of `server.log`.
    pub log_dir: PathBuf,
    /// The user that kqd runs as. Defaults to the agent's user.
    pub user: Option<String>,
    /// Whether systemd manages kqd.
    pub systemd: bool,
}

impl Deployment {
    /// The deployment of `node`.
    pub fn of(cluster: &Topology, node: &Node, systemd: bool) -> Deployment {
        let global = &cluster.global;
        Deployment {
            cluster: cluster.name.clone(),
            deploy_dir: global.deploy_dir.clone(),
            data_dirs: node.data_dirs.clone(),
            metadata_dir: node.metadata_dir().map(|dir| global.deploy_dir.join(dir)),
            log_dir: global.log_dir.clone(),
            user: global.user.clone(),
            systemd,
        }
    }

    /// The path of kqd's configuration file.
    pub fn config(&self) -> PathBuf {
        self.deploy_dir.join(CONFIG)
    }

    /// The file with the cluster's ID, which kqd finds beside its configuration.
    fn cluster_id_file(&self) -> PathBuf {
        self.config().with_file_name(::kqd::CLUSTER_ID_FILE)
    }

    /// Whether a node is deployed in this directory of this machine.
    pub(crate) fn is_in(deploy_dir: &Path) -> bool {
        deploy_dir.join(CONFIG).exists()
    }

    /// The symlink to the active release.
    pub fn current(&self) -> PathBuf {
        self.deploy_dir.join("current")
    }

    /// The file that captures kqd's stderr: output from before `server.log` is opened, and the reason for an exit.
    pub(crate) fn stderr_file(&self) -> PathBuf {
        self.log_dir.join("kqd.err")
    }

    /// A marker file that exists while kqd is stopped for a restart.
    pub(crate) fn restart_marker(&self) -> PathBuf {
        self.deploy_dir.join("config/restarting")
    }

    /// The directories in which kqd stores logs on this machine, beginning with that of the metadata log.
    pub(super) fn storage_dirs(&self) -> Vec<PathBuf> {
        ::kqd::with_metadata_dir(&self.data_dirs, self.metadata_dir.as_deref())
    }

    /// The directories with records and logs.
    fn private_dirs(&self) -> Vec<PathBuf> {
        let mut dirs = self.storage_dirs();
        if !dirs.contains(&self.log_dir) {
            dirs.push(self.log_dir.clone());
        }
        dirs
    }

    /// All directories that belong to the cluster.
    fn directories(&self) -> impl Iterator<Item = PathBuf> {
        let own = ["releases", "config"].map(|part| self.deploy_dir.join(part));
        [self.deploy_dir.clone()].into_iter().chain(own).chain(self.private_dirs())
    }
}
