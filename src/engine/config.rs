//! What a node knows when it starts.

use crate::broker::{Broker, Endpoint};
use kq_base::event::Level;
use kq_base::limits::{MemoryLimit, Pool};
use kq_base::types::Uuid;
use kq_config::BrokerSettings;
use kq_flow::Tuning;
use kq_log::DirEpoch;
use kq_meta::{InitialCredential, InitialFeatures, NewTopic};
use kq_security::sasl::{GssAcceptor, TokenValidator};
use std::sync::Arc;

/// Startup parameters of an [`Engine`](super::Engine).
pub struct EngineConfig {
    /// Settings from the config file and the command line.
    pub settings: Arc<BrokerSettings>,
    /// The cluster's id, from `meta.properties`.
    pub cluster_id: Uuid,
    /// Advertised endpoints by listener index, with the bound port where port 0 was configured.
    pub endpoints: Vec<Endpoint>,
    /// Seed for topic ids and session ids: 128 unpredictable bits, different at every start.
    pub seed: [u64; 2],
    /// The secret from which SCRAM nonces and salts are derived: unpredictable, and different at every start.
    pub entropy: Option<[u8; 32]>,
    /// The id in the metadata log replaces `cluster_id`. The driver then stores `Status::cluster_id`.
    pub is_cluster_id_placeholder: bool,
    /// The text that clients see as the cluster id. Kafka allows any text, from which the driver derives the id.
    pub cluster_name: Option<String>,
    pub log_dirs: LogDirFacts,
    /// Logs in missing directories may be recreated empty, even without another replica.
    pub accepts_lost_logs: bool,
    /// The remains of a damaged metadata log are accepted, although other nodes may have had more of it.
    pub accepts_damaged_metadata: bool,
    pub log_level: Level,
    /// Without one, every GSSAPI login is refused.
    pub gss_acceptor: Option<Arc<dyn GssAcceptor>>,
    /// Without one, every OAUTHBEARER token is refused.
    pub token_validator: Option<Arc<dyn TokenValidator>>,
    /// SCRAM users that this node creates as the controller, like those of `sasl.scram.initial.users`.
    pub initial_credentials: Vec<InitialCredential>,
    /// The levels that this node records as the first controller of a new cluster.
    pub initial_features: InitialFeatures,
    /// Topics to create once the node is ready.
    pub startup_topics: Vec<NewTopic>,
    /// The limit that the pools follow.
    pub memory_limit: MemoryLimit,
    /// The limit at which the kernel kills the process. It may be higher.
    pub hard_memory_limit: MemoryLimit,
    /// Only a simulation changes it.
    pub tuning: Tuning,
}

/// What the driver has found in `log.dirs`.
#[derive(Clone, Debug, Default)]
pub struct LogDirFacts {
    /// The ids of the usable directories. A broker that restarts with the same ids is assumed to have its data (KIP-858).
    pub ids: Vec<Uuid>,
    /// The real path of each configured directory. Storage reports directories by these paths.
    pub real_paths: Vec<String>,
    /// The index in `ids` of a `metadata.log.dir` that is not in `log.dirs`.
    pub metadata_only: Option<usize>,
    /// They hold partitions, or the node has recorded its cluster's ID elsewhere. It then never forms a new cluster.
    pub has_joined: bool,
    /// Some are unusable, and their partitions stay offline.
    pub is_incomplete: bool,
    /// The broker epoch in which they were last closed cleanly.
    pub stopped_epoch: Option<i64>,
    /// The previous process stopped with uses of topics that it could not report.
    pub has_lost_usage: bool,
    /// What each usable directory has stored of its last run.
    pub epochs: Vec<Option<DirEpoch>>,
}

impl EngineConfig {
    /// The parameters that have no default.
    pub fn new(settings: Arc<BrokerSettings>, cluster_id: Uuid, endpoints: Vec<Endpoint>, seed: [u64; 2]) -> Self {
        EngineConfig {
            settings,
            cluster_id,
            endpoints,
            seed,
            entropy: None,
            is_cluster_id_placeholder: false,
            cluster_name: None,
            log_dirs: LogDirFacts::default(),
            accepts_lost_logs: false,
            accepts_damaged_metadata: false,
            log_level: Level::Info,
            gss_acceptor: None,
            token_validator: None,
            initial_credentials: Vec::new(),
            initial_features: InitialFeatures::default(),
            startup_topics: Vec::new(),
            memory_limit: MemoryLimit::NONE,
            hard_memory_limit: MemoryLimit::NONE,
            tuning: Tuning::DEFAULT,
        }
    }

    pub(super) fn into_broker(self) -> Broker {
        let mut broker = Broker::new(self.settings, self.cluster_id, self.endpoints, self.seed);
        let Broker { state, metadata, replicas, security, fetch, remote, share_partitions, .. } = &mut broker;
        state.memory.limit = self.memory_limit;
        state.memory.hard_limit = self.hard_memory_limit;
        fetch.consumers.set_memory_limit(self.memory_limit);
        share_partitions.limit_sessions(self.memory_limit.of(Pool::ShareSessions));
        remote.limit_cache(self.memory_limit.of(Pool::RemoteCache));
        state.cluster_name = self.cluster_name;
        state.log_level = self.log_level;
        state.tuning = self.tuning;
        metadata.set_tuning(self.tuning);
        if let Some(entropy) = self.entropy {
            security.sessions.set_entropy(entropy);
            metadata.set_entropy(entropy);
        }
        if let Some(acceptor) = self.gss_acceptor {
            security.sessions.set_gss_acceptor(acceptor);
        }
        if let Some(validator) = self.token_validator {
            security.sessions.set_token_validator(validator);
        }
        metadata.set_initial_credentials(self.initial_credentials);
        metadata.set_initial_features(self.initial_features);
        if self.is_cluster_id_placeholder {
            metadata.mark_cluster_id_as_placeholder();
        }
        if self.log_dirs.has_joined {
            metadata.mark_joined();
        }
        if self.accepts_damaged_metadata {
            metadata.accept_damaged_metadata();
        }
        let parts = replicas.parts_mut();
        if !self.log_dirs.ids.is_empty() {
            parts.dirs.set_ids(self.log_dirs.ids);
        }
        parts.losses.set_dir_epochs(self.log_dirs.epochs);
        parts.dirs.set_metadata_only(self.log_dirs.metadata_only);
        parts.dirs.set_real_paths(self.log_dirs.real_paths);
        if self.log_dirs.is_incomplete {
            parts.dirs.mark_incomplete();
        }
        if self.accepts_lost_logs {
            parts.dirs.accept_lost_logs();
        }
        broker.metadata.set_stopped_epoch(self.log_dirs.stopped_epoch);
        broker.cluster.lifecycle.set_lost_usage(self.log_dirs.has_lost_usage);
        broker
    }
}
