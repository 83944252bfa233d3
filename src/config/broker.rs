//! Typed broker settings, built from the configuration file and dynamic configs. Each value keeps track of its layer.
//!
//! Layers in order of precedence (KIP-226): per-broker dynamic configs, cluster-wide dynamic configs, the file, the
//! defaults. Within a layer, `log.retention.ms` overrides `.minutes`, which overrides `.hours`. Other synonyms work
//! alike.

use super::cluster::{Addresses, ClusterSettings};
use super::error::ConfigError;
use super::group::GroupSettings;
use super::guard_rails::TopicLimits;
use super::healing::HealingSettings;
use super::http::RegistrySettings;
use super::key::{declared, read};
use super::listener::{Listener, SecurityProtocol, parse_listeners, parse_protocol_map, split_host_port};
use super::remote::RemoteSettings;
use super::roles::Roles;
use super::security::{Secret, SecuritySettings, TokenSettings};
use super::setting::list;
use super::share::ShareSettings;
use super::topic::{self, TopicSettings};
use super::transaction::TransactionSettings;
use super::values::Values;
use super::{cordon, table};
use kq_base::limits::{MemoryLimit, Pool};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// All broker settings, typed. Times in ms and sizes in bytes unless the name says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerSettings {
    /// `node.id`, or `broker.id` in older files.
    pub node_id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `listeners`, excluding controller listeners.
    pub listeners: Vec<Listener>,
    /// `advertised.listeners`. Defaults to the addresses in `listeners`. An empty host means this machine's hostname.
    pub advertised_listeners: Vec<Listener>,
    /// `http.listener`: host and port for health checks and metrics, or `None` if disabled.
    pub http_listener: Option<(String, u16)>,
    /// `http.security.listener`: the index of the listener whose TLS and logins `http.listener` uses.
    pub http_security_listener: Option<usize>,
    /// `log.dirs`. Never empty.
    pub log_dirs: Vec<String>,
    /// `cordoned.log.dirs`: entries of `log.dirs`, or `*` for all.
    pub cordoned_log_dirs: Vec<String>,
    /// `metadata.log.dir`.
    pub metadata_log_dir: Option<String>,
    /// `cluster.id.file`.
    pub cluster_id_file: Option<String>,
    /// `server.log.dir`: the directory of `server.log`. See [`BrokerSettings::server_log_dir`] for the default.
    pub server_log_dir: Option<String>,
    /// `server.log.max.bytes`: `server.log` is rotated at this size.
    pub server_log_max_bytes: i64,
    /// `server.log.files`: the number of rotated files to keep.
    pub server_log_files: i32,
    /// Whether `server.log.format` is `json`.
    pub server_log_is_json: bool,
    /// `num.partitions`: the default partition count of a new topic.
    pub num_partitions: i32,
    /// `default.replication.factor`.
    pub default_replication_factor: i32,
    /// `auto.create.topics.enable`.
    pub auto_create_topics_enable: bool,
    /// `delete.topic.enable`.
    pub delete_topic_enable: bool,
    /// `num.network.threads`.
    pub num_network_threads: i32,
    /// `num.io.threads`.
    pub num_io_threads: i32,
    /// `num.recovery.threads.per.data.dir`.
    pub num_recovery_threads_per_data_dir: i32,
    /// `memory.limit.bytes`; -1 for none.
    pub memory_limit_bytes: i64,
    /// `socket.send.buffer.bytes`; -1 for the OS default.
    pub socket_send_buffer_bytes: i32,
    /// `socket.receive.buffer.bytes`; -1 for the OS default.
    pub socket_receive_buffer_bytes: i32,
    /// `socket.request.max.bytes`: the largest request frame.
    pub socket_request_max_bytes: i32,
    /// `socket.listen.backlog.size`.
    pub socket_listen_backlog_size: i32,
    /// `queued.max.request.bytes`; negative for no limit.
    pub queued_max_request_bytes: i64,
    /// `queued.max.requests`.
    pub queued_max_requests: i32,
    /// `connections.max.idle.ms`; negative for no timeout.
    pub connections_max_idle_ms: i64,
    /// `max.connections`.
    pub max_connections: i32,
    /// `max.connections.per.ip`.
    pub max_connections_per_ip: i32,
    /// `max.connections.per.ip.overrides`: the connection limit by address.
    pub max_connections_per_ip_overrides: BTreeMap<String, i32>,
    /// `fetch.max.bytes`: the size limit of a fetch response.
    pub fetch_max_bytes: i32,
    /// `max.incremental.fetch.session.cache.slots`.
    pub max_incremental_fetch_session_cache_slots: i32,
    /// `max.partitions.per.log.dir`: the number of replicas that a broker may host per log directory.
    pub max_partitions_per_log_dir: i32,
    /// `max.request.partition.size.limit` of DescribeTopicPartitions.
    pub max_request_partition_size_limit: i32,
    /// `log.retention.check.interval.ms`.
    pub log_retention_check_interval_ms: i64,
    /// `log.flush.scheduler.interval.ms`: the fallback for `log.flush.interval.ms`.
    pub log_flush_scheduler_interval_ms: i64,
    /// `log.cleaner.enable`: whether compaction runs.
    pub log_cleaner_enable: bool,
    /// `log.cleaner.threads`: the number of logs that are compacted at once.
    pub log_cleaner_threads: i32,
    /// `log.cleaner.dedupe.buffer.size`: the memory limit for the key maps of all cleaner threads.
    pub log_cleaner_dedupe_buffer_size: i64,
    /// `log.cleaner.backoff.ms`: how often compacted logs are checked for work.
    pub log_cleaner_backoff_ms: i64,
    /// `log.cleaner.io.max.bytes.per.second`: the rate limit for all cleaner threads together.
    pub log_cleaner_io_max_bytes_per_second: f64,
    /// `producer.id.expiration.ms`: how long the state of an idle producer is kept.
    pub producer_id_expiration_ms: i64,
    /// `internal.topics.allow.fewer.replicas`.
    pub allows_fewer_replicas: bool,
    /// Whether `group.coordinator.rebalance.protocols` includes `streams`.
    pub streams_protocol: bool,
    /// `group.streams.max.size`.
    pub streams_max_size: usize,
    /// `telemetry.otlp.endpoint`: the collector of client metrics, if there is one.
    pub otlp_endpoint: Option<String>,
    /// `telemetry.otlp.authorization`.
    pub otlp_authorization: Option<Secret>,
    /// `telemetry.max.bytes`.
    pub telemetry_max_bytes: i32,
    /// `log.write.ahead.max.bytes`.
    pub write_ahead_max_bytes: u64,
    /// `log.flush.offset.checkpoint.interval.ms`.
    pub checkpoint_delay_ms: i64,
    /// `replica.alter.log.dirs.io.max.bytes.per.second`.
    pub log_dir_move_bytes_per_second: i64,
    /// `internal.metadata.log.segment.bytes`.
    pub metadata_segment_bytes: Option<u32>,
    /// Whether the listeners in `controller.listener.names` differ in their security protocol.
    pub has_mixed_controller_protocols: bool,
    /// Set if this node serves the schema registry. A node that is only a controller does not.
    pub schema_registry: Option<RegistrySettings>,
    /// `schema.registry.topic`, which nodes that do not serve the registry need too.
    pub registry_topic: String,
    /// `mirror.oauthbearer.allowed.urls`: the token endpoints that a mirror may use, or `*` for all.
    pub mirror_token_urls: Vec<String>,
    /// `None` if delegation tokens are disabled.
    pub tokens: Option<TokenSettings>,
    pub healing: HealingSettings,
    pub topic_limits: TopicLimits,
    /// Quorum, inter-broker and replication settings.
    pub cluster: ClusterSettings,
    /// Consumer groups and their offsets.
    pub groups: GroupSettings,
    /// Share groups, the share coordinator and dead letters.
    pub share: ShareSettings,
    /// Transactions and their state log.
    pub transactions: TransactionSettings,
    /// TLS, SASL, the authorizer and quota windows.
    pub security: SecuritySettings,
    /// Tiered storage and backups. `None` without a store.
    pub remote: Option<RemoteSettings>,
    /// Defaults for topics without overrides (`message.max.bytes`, `compression.type`, `min.insync.replicas`, …).
    pub topic: TopicSettings,
    /// Which settings have been given a value, where that matters.
    pub explicit: ExplicitSettings,
    /// Values from the configuration file.
    pub(super) static_values: Values,
    /// Cluster-wide dynamic configs.
    pub(super) cluster_values: Values,
    /// Per-broker dynamic configs.
    pub(super) broker_values: Values,
}

/// Whether each of these settings has a static or dynamic value, even one that equals its default. Without one, kqd may
/// deviate from the default, for example to suit the machine.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExplicitSettings {
    /// `http.listener`.
    pub http_listener: bool,
    /// `num.network.threads`.
    pub num_network_threads: bool,
    /// `offsets.topic.segment.bytes`.
    pub offsets_segment_bytes: bool,
    /// `transaction.state.log.segment.bytes`.
    pub transaction_state_segment_bytes: bool,
    /// `share.coordinator.state.topic.segment.bytes`.
    pub share_state_segment_bytes: bool,
}

impl Default for BrokerSettings {
    fn default() -> BrokerSettings {
        BrokerSettings::typed(Values::default(), Values::default(), Values::default())
            .expect("the defaults of the table are valid: a unit test reads them all")
    }
}

impl BrokerSettings {
    /// Builds the settings from a file's values, or returns the first error of each independent group of settings.
    pub(super) fn from_static(values: Values) -> Result<BrokerSettings, Vec<ConfigError>> {
        let none = Values::default();
        let first = match BrokerSettings::typed(values.clone(), none.clone(), none.clone()) {
            Ok(settings) => return Ok(settings),
            Err(error) => error,
        };
        let reader = Reader { layers: [&none, &none, &values] };
        let groups = GroupSettings::read(|name: &str| reader.raw(name).unwrap_or_default());
        let others = [reader.http_listener().err(), reader.log_dirs().err(), reader.per_ip().err(), groups.err()];
        let mut errors = vec![first.clone()];
        errors.extend(others.into_iter().flatten().filter(|error| *error != first));
        Err(errors)
    }

    /// Returns these settings with the dynamic configs replaced. The new values need no restart.
    ///
    /// # Errors
    /// Fails if a setting cannot be changed dynamically or a value is invalid.
    pub fn with_dynamic(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> Result<BrokerSettings, ConfigError> {
        for (layer, values) in [(super::change::Layer::Cluster, cluster), (super::change::Layer::Broker, broker)] {
            for (name, value) in values {
                super::change::check_dynamic(layer, name, value)?;
                self.check_security_change(layer, name)?;
            }
        }
        BrokerSettings::typed(self.static_values.clone(), cluster.clone().into(), broker.clone().into())
    }

    /// Like [`BrokerSettings::with_dynamic`], for stored configs that an earlier version may have accepted. Skips only
    /// the invalid values, and also returns the first error.
    pub fn with_valid_dynamic(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> (Option<BrokerSettings>, Option<ConfigError>) {
        let refused = match self.with_dynamic(cluster, broker) {
            Ok(settings) => {
                let other_store = broker.iter().find_map(|(name, value)| self.check_store_change(name, value).err());
                return (Some(settings), other_store);
            }
            Err(error) => error,
        };
        let mut held = [BTreeMap::new(), BTreeMap::new()];
        for (at, name, value) in
            [cluster, broker].iter().enumerate().flat_map(|(at, of)| of.iter().map(move |(n, v)| (at, n, v)))
        {
            held[at].insert(name.clone(), value.clone());
            if self.with_dynamic(&held[0], &held[1]).is_err() {
                held[at].remove(name);
            }
        }
        (self.with_dynamic(&held[0], &held[1]).ok(), Some(refused))
    }

    /// The directory of `server.log`: `server.log.dir`, or else the first log directory's path with `-logs` appended.
    pub fn server_log_dir(&self) -> String {
        let sibling_listener = || {
            let data = self.log_dirs.first().map_or("kq-data", String::as_str);
            format!("{}-logs", data.trim_end_matches('/'))
        };
        self.server_log_dir.clone().unwrap_or_else(sibling_listener)
    }

    /// Whether a listener index refers to a controller listener. These are numbered after the client listeners.
    pub fn is_controller_listener(&self, listener: usize) -> bool {
        listener >= self.listeners.len()
    }

    /// Whether the listener is dedicated to traffic between nodes, and is therefore exempt from client limits.
    pub fn is_for_nodes(&self, listener: usize) -> bool {
        let is_dedicated = self.listeners.len() > 1 && listener == self.cluster.inter_broker_listener;
        is_dedicated || self.is_controller_listener(listener)
    }

    /// Whether the listener carries both client requests and requests to the controller, as it does in ZooKeeper mode.
    pub fn is_shared_with_nodes(&self, listener: usize) -> bool {
        self.cluster.zookeeper.is_some() && self.accepts_brokers(listener)
    }

    /// Whether other brokers may use this client listener. An authorizer checks their rights, so then they may use any
    /// one, as they do while a rolling restart changes the inter-broker listener.
    pub fn accepts_brokers(&self, listener: usize) -> bool {
        listener == self.cluster.inter_broker_listener
            || (self.security.authorizer.is_some() && !self.is_controller_listener(listener))
    }

    /// Whether the settings name another node, which has the metadata and may have the records too.
    pub fn has_peers(&self) -> bool {
        let cluster = &self.cluster;
        cluster.is_cluster() && (cluster.zookeeper.is_some() || cluster.founders(self.node_id) != [self.node_id])
    }

    /// Whether this node serves the registry from this topic.
    pub fn is_registry_topic(&self, name: &str) -> bool {
        self.schema_registry.is_some() && self.registry_topic == name
    }

    /// Whether records are flushed before they are acknowledged by default (`log.flush.interval.messages = 1`).
    pub fn acknowledged_is_on_disk(&self) -> bool {
        self.topic.flush_messages == 1
    }

    /// The text of a broker setting, from the highest-precedence layer that sets it, or else its default. It is
    /// for loading, validating and describing settings. All other code reads a field.
    pub(super) fn value(&self, name: &str) -> Option<&str> {
        self.layers()
            .into_iter()
            .find_map(|layer| layer.get(name))
            .or_else(|| table::find(name).and_then(|setting| setting.default))
    }

    /// A pool's bound in bytes. For two of them, a setting decides.
    pub fn pool_bytes(&self, limit: MemoryLimit, pool: Pool) -> u64 {
        let configured = match pool {
            Pool::Requests => self.queued_max_request_bytes,
            Pool::CleanerKeys => self.log_cleaner_dedupe_buffer_size,
            _ => return limit.of(pool) as u64,
        };
        if configured > 0 { configured.unsigned_abs() } else { limit.0 }
    }

    /// The layers above the defaults, in order of precedence.
    pub(super) fn layers(&self) -> [&Values; 3] {
        [&self.broker_values, &self.cluster_values, &self.static_values]
    }

    /// The value of a topic config, as text, for topics that do not override it.
    pub(super) fn topic_default(&self, name: &'static str) -> String {
        let chain = table::topic::synonyms(name);
        let layers = self.layers().into_iter();
        let set = layers.flat_map(|layer| chain.iter().map(move |(name, ms)| (layer.get(name), *ms)));
        let defaults = chain.iter().map(|(name, ms)| (table::find(name).and_then(|row| row.default), *ms));
        match set.chain(defaults).find_map(|(value, ms)| Some((value?, ms))) {
            Some((value, 1)) => value.trim().to_owned(),
            Some((value, ms)) => match value.trim().parse::<i64>() {
                Ok(count) if count < 0 => "-1".to_owned(),
                Ok(count) => count.saturating_mul(ms).to_string(),
                Err(_) => value.to_owned(),
            },
            None => topic::find(name).and_then(|row| row.default).unwrap_or_default().to_owned(),
        }
    }

    fn typed(static_values: Values, cluster_values: Values, broker_values: Values) -> Result<Self, ConfigError> {
        let layers = [&broker_values, &cluster_values, &static_values];
        let reader = Reader { layers };
        // A broker's registration in the metadata log holds these.
        for name in [
            declared!(Broker, "broker.rack"),
            declared!(Broker, "listeners"),
            declared!(Broker, "advertised.listeners"),
        ] {
            if reader.raw(name).is_some_and(|value| super::check_length(value).is_err()) {
                return Err(ConfigError::new(format!("{name} is longer than {} bytes", i16::MAX)));
            }
        }
        let addresses = reader.addresses()?;
        let raw = |name: &str| reader.raw(name).unwrap_or_default();
        let node_id = read!(raw, Broker, "node.id")?;
        let cluster = ClusterSettings::read(raw, node_id, &addresses)?;
        let security = SecuritySettings::read(&static_values, raw, &addresses.listeners, &cluster)?;
        let protocols = raw(declared!(Broker, "group.coordinator.rebalance.protocols"));
        let streams_protocol = list(protocols).any(|name| name == "streams");
        let mut settings = BrokerSettings {
            node_id,
            rack: reader.text(declared!(Broker, "broker.rack")),
            listeners: addresses.listeners,
            advertised_listeners: addresses.advertised,
            http_listener: reader.http_listener()?,
            http_security_listener: None,
            log_dirs: reader.log_dirs()?,
            cordoned_log_dirs: reader.items(cordon::CORDONED_LOG_DIRS),
            metadata_log_dir: reader.text(declared!(Broker, "metadata.log.dir")),
            cluster_id_file: reader.text(declared!(Broker, "cluster.id.file")),
            server_log_dir: reader.text(declared!(Broker, "server.log.dir")),
            server_log_max_bytes: read!(raw, Broker, "server.log.max.bytes")?,
            server_log_files: read!(raw, Broker, "server.log.files")?,
            server_log_is_json: reader.raw(declared!(Broker, "server.log.format")) == Some("json"),
            num_partitions: read!(raw, Broker, "num.partitions")?,
            default_replication_factor: read!(raw, Broker, "default.replication.factor")?,
            auto_create_topics_enable: read!(raw, Broker, "auto.create.topics.enable")?,
            delete_topic_enable: read!(raw, Broker, "delete.topic.enable")?,
            num_network_threads: read!(raw, Broker, "num.network.threads")?,
            num_io_threads: read!(raw, Broker, "num.io.threads")?,
            num_recovery_threads_per_data_dir: read!(raw, Broker, "num.recovery.threads.per.data.dir")?,
            memory_limit_bytes: read!(raw, Broker, "memory.limit.bytes")?,
            socket_send_buffer_bytes: read!(raw, Broker, "socket.send.buffer.bytes")?,
            socket_receive_buffer_bytes: read!(raw, Broker, "socket.receive.buffer.bytes")?,
            socket_request_max_bytes: read!(raw, Broker, "socket.request.max.bytes")?,
            socket_listen_backlog_size: read!(raw, Broker, "socket.listen.backlog.size")?,
            queued_max_request_bytes: read!(raw, Broker, "queued.max.request.bytes")?,
            queued_max_requests: read!(raw, Broker, "queued.max.requests")?,
            connections_max_idle_ms: read!(raw, Broker, "connections.max.idle.ms")?,
            max_connections: read!(raw, Broker, "max.connections")?,
            max_connections_per_ip: read!(raw, Broker, "max.connections.per.ip")?,
            max_connections_per_ip_overrides: reader.per_ip()?,
            fetch_max_bytes: read!(raw, Broker, "fetch.max.bytes")?,
            max_incremental_fetch_session_cache_slots: read!(raw, Broker, "max.incremental.fetch.session.cache.slots")?,
            max_partitions_per_log_dir: read!(raw, Broker, "max.partitions.per.log.dir")?,
            max_request_partition_size_limit: read!(raw, Broker, "max.request.partition.size.limit")?,
            log_retention_check_interval_ms: read!(raw, Broker, "log.retention.check.interval.ms")?,
            log_flush_scheduler_interval_ms: read!(raw, Broker, "log.flush.scheduler.interval.ms")?,
            log_cleaner_enable: read!(raw, Broker, "log.cleaner.enable")?,
            log_cleaner_threads: read!(raw, Broker, "log.cleaner.threads")?,
            log_cleaner_dedupe_buffer_size: read!(raw, Broker, "log.cleaner.dedupe.buffer.size")?,
            log_cleaner_backoff_ms: read!(raw, Broker, "log.cleaner.backoff.ms")?,
            log_cleaner_io_max_bytes_per_second: read!(raw, Broker, "log.cleaner.io.max.bytes.per.second")?,
            producer_id_expiration_ms: read!(raw, Broker, "producer.id.expiration.ms")?,
            allows_fewer_replicas: read!(raw, Broker, "internal.topics.allow.fewer.replicas")?,
            streams_protocol,
            streams_max_size: read!(raw, Broker, "group.streams.max.size")?,
            otlp_endpoint: reader.text(declared!(Broker, "telemetry.otlp.endpoint")),
            otlp_authorization: reader.text(declared!(Broker, "telemetry.otlp.authorization")).map(Secret::new),
            telemetry_max_bytes: read!(raw, Broker, "telemetry.max.bytes", i64)?.try_into().unwrap_or(i32::MAX),
            write_ahead_max_bytes: read!(raw, Broker, "log.write.ahead.max.bytes")?,
            checkpoint_delay_ms: read!(raw, Broker, "log.flush.offset.checkpoint.interval.ms")?,
            log_dir_move_bytes_per_second: read!(raw, Broker, "replica.alter.log.dirs.io.max.bytes.per.second")?,
            metadata_segment_bytes: read!(raw, Broker, "internal.metadata.log.segment.bytes", u32)
                .ok()
                .filter(|bytes| *bytes > 0),
            has_mixed_controller_protocols: reader.has_mixed_controller_protocols(),
            schema_registry: None,
            registry_topic: raw(declared!(Broker, "schema.registry.topic")).to_owned(),
            mirror_token_urls: reader.items(declared!(Broker, "mirror.oauthbearer.allowed.urls")),
            tokens: TokenSettings::of(&static_values),
            healing: HealingSettings::read(raw)?,
            topic_limits: TopicLimits::read(|name| reader.raw(name)),
            cluster,
            groups: GroupSettings::read(raw)?,
            share: ShareSettings::read(raw)?,
            transactions: TransactionSettings::read(raw)?,
            security,
            remote: None,
            topic: placeholder_topic_settings(),
            explicit: reader.explicit(),
            static_values,
            cluster_values,
            broker_values,
        };
        let mut topic = TopicSettings::read(|name| settings.topic_default(name))?;
        if topic.retention_ms == 0 {
            return Err(ConfigError::invalid(
                declared!(Broker, "log.retention.ms"),
                "0",
                "log.retention.ms must be unlimited (-1) or, equal or greater than 1",
            ));
        }
        topic.retention_ms = topic.retention_ms.max(-1);
        // Only a file can describe an invalid store, and `BrokerSettings::check` reports that after the other errors.
        settings.remote = RemoteSettings::read(&settings).unwrap_or_default();
        settings.topic = topic.with_storage(&settings, &BTreeMap::new());
        settings.read_http()?;
        Ok(settings)
    }

    pub(super) fn controller_notes(&self) -> Vec<String> {
        let opened = |item: &str| {
            let name = item.split_once("://").map_or(item, |(name, _)| name);
            let mut all = self.listeners.iter().chain(&self.cluster.controller_listeners);
            all.any(|listener| listener.name.eq_ignore_ascii_case(name))
        };
        let all = list(self.value(declared!(Broker, "listeners")).unwrap_or_default());
        all.filter(|item| !item.is_empty() && !opened(item))
            .map(|item| format!("listeners: {item} is not opened: a standalone node needs no controller listener"))
            .collect()
    }
}

/// A placeholder for the topic defaults until they can be read through the layers.
fn placeholder_topic_settings() -> TopicSettings {
    static DEFAULTS: LazyLock<TopicSettings> = LazyLock::new(|| {
        TopicSettings::read(|name| topic::find(name).and_then(|row| row.default).unwrap_or_default().to_owned())
            .expect("the defaults of the topic table are valid: a unit test reads them all")
    });
    DEFAULTS.clone()
}

/// Parses only the listeners of a file's values.
pub(super) fn addresses_of(values: &Values) -> Result<Addresses, ConfigError> {
    let none = Values::default();
    let reader = Reader { layers: [&none, &none, values] };
    reader.addresses()
}

/// Reads typed values through the layers.
struct Reader<'a> {
    layers: [&'a Values; 3],
}

impl Reader<'_> {
    fn raw(&self, name: &str) -> Option<&str> {
        let set = self.layers.iter().find_map(|layer| layer.get(name));
        set.or_else(|| table::find(name).and_then(|setting| setting.default)).map(str::trim)
    }

    fn text(&self, name: &str) -> Option<String> {
        self.raw(name).filter(|text| !text.is_empty()).map(str::to_owned)
    }

    /// The items of a list that are not empty.
    fn items(&self, name: &str) -> Vec<String> {
        list(self.raw(name).unwrap_or_default()).filter(|item| !item.is_empty()).map(str::to_owned).collect()
    }

    fn explicit(&self) -> ExplicitSettings {
        let is_set = |name: &str| self.layers.iter().any(|layer| layer.get(name).is_some());
        ExplicitSettings {
            http_listener: is_set(declared!(Broker, "http.listener")),
            num_network_threads: is_set(declared!(Broker, "num.network.threads")),
            offsets_segment_bytes: is_set(declared!(Broker, "offsets.topic.segment.bytes")),
            transaction_state_segment_bytes: is_set(declared!(Broker, "transaction.state.log.segment.bytes")),
            share_state_segment_bytes: is_set(declared!(Broker, "share.coordinator.state.topic.segment.bytes")),
        }
    }

    fn has_mixed_controller_protocols(&self) -> bool {
        const MAP: &str = declared!(Broker, "listener.security.protocol.map");
        let map = parse_protocol_map(MAP, self.raw(MAP).unwrap_or_default()).unwrap_or_default();
        let names = self.raw(declared!(Broker, "controller.listener.names")).unwrap_or_default();
        let mut protocols = list(names).map(|name| {
            let mapped = map.iter().find(|(known, _)| known.eq_ignore_ascii_case(name)).map(|(_, protocol)| *protocol);
            mapped.or_else(|| SecurityProtocol::from_name(name)).unwrap_or(SecurityProtocol::Plaintext)
        });
        protocols.next().is_some_and(|first| protocols.any(|other| other != first))
    }

    fn log_dirs(&self) -> Result<Vec<String>, ConfigError> {
        let name = if self.text(declared!(Broker, "log.dirs")).is_some() {
            declared!(Broker, "log.dirs")
        } else {
            declared!(Broker, "log.dir")
        };
        let text = self.raw(name).unwrap_or_default();
        let dirs = self.items(name);
        if dirs.is_empty() {
            return Err(ConfigError::invalid(name, text, "At least one log directory must be defined"));
        }
        // Only the file's value: a dynamic one may name a directory that has since been drained and removed.
        let cordoned = self.layers[2].get(cordon::CORDONED_LOG_DIRS).unwrap_or_default();
        cordon::check(cordoned, &dirs.iter().map(String::as_str).collect::<Vec<_>>())?;
        let twice = dirs.iter().enumerate().find(|(at, dir)| dirs.iter().take(*at).any(|other| other == *dir));
        match twice {
            Some((_, dir)) => Err(ConfigError::invalid(name, text, format!("{dir} is listed twice"))),
            None => Ok(dirs),
        }
    }

    fn http_listener(&self) -> Result<Option<(String, u16)>, ConfigError> {
        let Some(text) = self.text(declared!(Broker, "http.listener")) else { return Ok(None) };
        match split_host_port(text.strip_prefix("http://").unwrap_or(&text)) {
            Some(address) => Ok(Some(address)),
            None => Err(ConfigError::invalid(declared!(Broker, "http.listener"), &text, "Expected host:port")
                .hint("leave it empty to disable health checks and metrics")),
        }
    }

    fn per_ip(&self) -> Result<BTreeMap<String, i32>, ConfigError> {
        let name = declared!(Broker, "max.connections.per.ip.overrides");
        let limits = list(self.raw(name).unwrap_or_default()).map(|pair| {
            let (host, limit) = pair.rsplit_once(':')?;
            let limit = limit.trim().parse::<i32>().ok().filter(|limit| *limit >= 0)?;
            Some((host.trim().trim_matches(['[', ']']).to_owned(), limit))
        });
        limits
            .collect::<Option<_>>()
            .ok_or_else(|| ConfigError::invalid(name, self.raw(name).unwrap_or_default(), "Expected host:number pairs"))
    }

    /// Parses the listeners and the advertised listeners.
    fn addresses(&self) -> Result<Addresses, ConfigError> {
        let map_name = declared!(Broker, "listener.security.protocol.map");
        let mut protocols = parse_protocol_map(map_name, self.raw(map_name).unwrap_or_default())?;
        let controllers: Vec<String> =
            list(self.raw(declared!(Broker, "controller.listener.names")).unwrap_or_default())
                .map(str::to_ascii_uppercase)
                .collect();
        for name in &controllers {
            if !protocols.iter().any(|(known, _)| known == name) {
                protocols
                    .push((name.clone(), SecurityProtocol::from_name(name).unwrap_or(SecurityProtocol::Plaintext)));
            }
        }
        let sorted = |name: &str| -> Result<(Vec<Listener>, Vec<Listener>), ConfigError> {
            let all = parse_listeners(name, self.raw(name).unwrap_or_default(), &protocols)?;
            Ok(all.into_iter().partition(|listener| !controllers.contains(&listener.name)))
        };
        let (listeners, controllers) = sorted(declared!(Broker, "listeners"))?;
        let configured = self.raw(declared!(Broker, "listeners")).unwrap_or_default();
        let is_broker = Roles::read(self.raw(declared!(Broker, "process.roles")).unwrap_or_default()).broker;
        if listeners.is_empty() && is_broker {
            return Err(ConfigError::invalid(
                declared!(Broker, "listeners"),
                configured,
                "No client listener is defined",
            )
            .hint("add PLAINTEXT://127.0.0.1:9092"));
        }
        let (mut advertised, advertised_controllers) = sorted(declared!(Broker, "advertised.listeners"))?;
        if let Some(lost) = advertised.iter().find(|a| !listeners.iter().any(|l| l.name == a.name)) {
            let why = format!("{} is not defined in listeners", lost.name);
            return Err(ConfigError::invalid(declared!(Broker, "advertised.listeners"), &lost.url(), why));
        }
        if let Some(meta) = advertised.iter().find(|a| a.host == "0.0.0.0" || a.host == "::") {
            return Err(ConfigError::invalid(
                declared!(Broker, "advertised.listeners"),
                &meta.url(),
                "Clients cannot connect to a wildcard address",
            )
            .hint("use the hostname or address at which clients can reach this machine"));
        }
        for listener in &listeners {
            if !advertised.iter().any(|a| a.name == listener.name) {
                let any = listener.host == "0.0.0.0" || listener.host == "::";
                let host = if any { String::new() } else { listener.host.clone() };
                advertised.push(Listener { host, ..listener.clone() });
            }
        }
        Ok(Addresses { listeners, advertised, controllers, advertised_controllers })
    }
}

#[cfg(test)]
mod tests;
