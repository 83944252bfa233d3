//! The settings of a broker, typed: built from a file's entries, changed while running, every value with its layer.
//!
//! Layers, strongest first (KIP-226): this broker's dynamic values, the cluster-wide dynamic values, the file, the
//! defaults. Within a layer `log.retention.ms` beats `.minutes` beats `.hours`, and so for the other families.

use super::cluster::{Addresses, ClusterSettings};
use super::cordon;
use super::error::ConfigError;
use super::group::GroupSettings;
use super::listener::{Listener, SecurityProtocol, parse_listeners, parse_protocol_map, split_host_port};
use super::roles::Roles;
use super::setting::{list, parse_bool};
use super::table;
use super::topic::{self, TopicSettings};
use super::values::Values;
use std::collections::BTreeMap;
use std::str::FromStr;
use std::sync::LazyLock;

/// All broker settings, typed. Times in ms and sizes in bytes unless the name says otherwise.
#[derive(Clone, Debug, PartialEq)]
pub struct BrokerSettings {
    /// `node.id`, or `broker.id` in older files.
    pub node_id: i32,
    /// `broker.rack`.
    pub rack: Option<String>,
    /// `listeners` that clients come to: without the controller's.
    pub listeners: Vec<Listener>,
    /// `advertised.listeners`: what clients are told; the same addresses as `listeners` when not given. An empty host
    /// stands for this machine's name.
    pub advertised_listeners: Vec<Listener>,
    /// `http.listener`: host and port of health and metrics; `None` when switched off.
    pub http_listener: Option<(String, u16)>,
    /// `log.dirs`: where the data is, at least one.
    pub log_dirs: Vec<String>,
    /// `server.log.dir`: where `server.log` is written; see [`BrokerSettings::server_log_dir`] for the default.
    pub server_log_dir: Option<String>,
    /// `server.log.max.bytes`: `server.log` is rotated at this size.
    pub server_log_max_bytes: i64,
    /// `server.log.files`: rotated files that are kept.
    pub server_log_files: i32,
    /// `num.partitions` of a topic created without a number.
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
    /// `socket.send.buffer.bytes`; -1 leaves it to the system.
    pub socket_send_buffer_bytes: i32,
    /// `socket.receive.buffer.bytes`; -1 leaves it to the system.
    pub socket_receive_buffer_bytes: i32,
    /// `socket.request.max.bytes`: the largest request frame.
    pub socket_request_max_bytes: i32,
    /// `socket.listen.backlog.size`.
    pub socket_listen_backlog_size: i32,
    /// `queued.max.request.bytes`; negative for no limit.
    pub queued_max_request_bytes: i64,
    /// `queued.max.requests`.
    pub queued_max_requests: i32,
    /// `connections.max.idle.ms`; negative for never.
    pub connections_max_idle_ms: i64,
    /// `max.connections`.
    pub max_connections: i32,
    /// `max.connections.per.ip`.
    pub max_connections_per_ip: i32,
    /// `max.connections.per.ip.overrides`: host or address to limit.
    pub max_connections_per_ip_overrides: BTreeMap<String, i32>,
    /// `fetch.max.bytes`: the largest fetch answer.
    pub fetch_max_bytes: i32,
    /// `max.incremental.fetch.session.cache.slots`.
    pub max_incremental_fetch_session_cache_slots: i32,
    /// `max.partitions.per.log.dir`: replicas that a broker may have for each of its log directories.
    pub max_partitions_per_log_dir: i32,
    /// `max.request.partition.size.limit` of DescribeTopicPartitions.
    pub max_request_partition_size_limit: i32,
    /// `log.retention.check.interval.ms`.
    pub log_retention_check_interval_ms: i64,
    /// `log.flush.scheduler.interval.ms`: how often `flush.ms` is looked at.
    pub log_flush_scheduler_interval_ms: i64,
    /// `log.cleaner.enable`: whether compaction runs.
    pub log_cleaner_enable: bool,
    /// `producer.id.expiration.ms`: how long an idle producer's sequence numbers are remembered.
    pub producer_id_expiration_ms: i64,
    /// The quorum, brokers among each other, replication.
    pub cluster: ClusterSettings,
    /// Consumer groups and their offsets.
    pub groups: GroupSettings,
    /// What a topic without own values has (`message.max.bytes`, `compression.type`, `min.insync.replicas`, …).
    pub topic: TopicSettings,
    /// The values of the file.
    pub static_values: Values,
    /// The dynamic values of all brokers.
    pub cluster_values: Values,
    /// The dynamic values of this broker.
    pub broker_values: Values,
}

impl Default for BrokerSettings {
    fn default() -> BrokerSettings {
        BrokerSettings::typed(Values::default(), Values::default(), Values::default())
            .expect("the defaults of the table are valid: a unit test reads them all")
    }
}

impl BrokerSettings {
    /// The settings of a file's values, or the first problem of each independent group of settings.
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

    /// The same settings under other dynamic values. They take effect at once.
    ///
    /// # Errors
    /// A name that is unknown or cannot change while running, or a value that is refused.
    pub fn with_dynamic(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> Result<BrokerSettings, ConfigError> {
        for (layer, values) in [(super::change::Layer::Cluster, cluster), (super::change::Layer::Broker, broker)] {
            for (name, value) in values {
                super::change::check_dynamic(layer, name, value)?;
            }
        }
        BrokerSettings::typed(self.static_values.clone(), cluster.clone().into(), broker.clone().into())
    }

    /// As [`BrokerSettings::with_dynamic`], for values that were taken once, by an earlier version perhaps: one that is refused is
    /// left out, and no other. Says why the first is.
    pub fn with_dynamic_that_holds(
        &self,
        cluster: &BTreeMap<String, String>,
        broker: &BTreeMap<String, String>,
    ) -> (Option<BrokerSettings>, Option<ConfigError>) {
        let refused = match self.with_dynamic(cluster, broker) {
            Ok(settings) => return (Some(settings), None),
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

    /// Where `server.log` is written: `server.log.dir`, or beside the first data directory, under its name with `-logs`.
    pub fn server_log_dir(&self) -> String {
        let beside = || {
            let data = self.log_dirs.first().map_or("kq-data", String::as_str);
            format!("{}-logs", data.trim_end_matches('/'))
        };
        self.server_log_dir.clone().unwrap_or_else(beside)
    }

    /// Whether a listener's index is that of a controller's listener, where other nodes come: those follow the clients'.
    pub fn is_controller_listener(&self, listener: usize) -> bool {
        listener >= self.listeners.len()
    }

    /// Whether other nodes come through this listener and clients are not meant to: limits are for those.
    pub fn is_for_nodes(&self, listener: usize) -> bool {
        let apart = self.listeners.len() > 1 && listener == self.cluster.inter_broker_listener;
        apart || self.is_controller_listener(listener)
    }

    /// Whether brokers come to the controller through this listener, beside clients: so it is where the metadata are in
    /// ZooKeeper.
    pub fn is_shared_with_nodes(&self, listener: usize) -> bool {
        self.cluster.zookeeper.is_some() && listener == self.cluster.inter_broker_listener
    }

    /// True when an acknowledged record is on disk for topics without own values (`log.flush.interval.messages = 1`).
    pub fn acknowledged_is_on_disk(&self) -> bool {
        self.topic.flush_messages == 1
    }

    /// The text of one broker setting: the strongest layer that has it, or its default.
    pub fn value(&self, name: &str) -> Option<&str> {
        self.layers()
            .into_iter()
            .find_map(|layer| layer.get(name))
            .or_else(|| table::find(name).and_then(|setting| setting.default))
    }

    /// The layers above the defaults, strongest first.
    pub(super) fn layers(&self) -> [&Values; 3] {
        [&self.broker_values, &self.cluster_values, &self.static_values]
    }

    /// What a topic without an own value has for this config, as text.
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
        let addresses = reader.addresses()?;
        let node_id = reader.number("node.id")?;
        let raw = |name: &str| reader.raw(name).unwrap_or_default();
        let cluster = ClusterSettings::read(raw, node_id, &addresses)?;
        let mut settings = BrokerSettings {
            node_id,
            rack: reader.text("broker.rack"),
            listeners: addresses.listeners,
            advertised_listeners: addresses.advertised,
            http_listener: reader.http_listener()?,
            log_dirs: reader.log_dirs()?,
            server_log_dir: reader.text("server.log.dir"),
            server_log_max_bytes: reader.number("server.log.max.bytes")?,
            server_log_files: reader.number("server.log.files")?,
            num_partitions: reader.number("num.partitions")?,
            default_replication_factor: reader.number("default.replication.factor")?,
            auto_create_topics_enable: reader.switch("auto.create.topics.enable")?,
            delete_topic_enable: reader.switch("delete.topic.enable")?,
            num_network_threads: reader.number("num.network.threads")?,
            num_io_threads: reader.number("num.io.threads")?,
            num_recovery_threads_per_data_dir: reader.number("num.recovery.threads.per.data.dir")?,
            socket_send_buffer_bytes: reader.number("socket.send.buffer.bytes")?,
            socket_receive_buffer_bytes: reader.number("socket.receive.buffer.bytes")?,
            socket_request_max_bytes: reader.number("socket.request.max.bytes")?,
            socket_listen_backlog_size: reader.number("socket.listen.backlog.size")?,
            queued_max_request_bytes: reader.number("queued.max.request.bytes")?,
            queued_max_requests: reader.number("queued.max.requests")?,
            connections_max_idle_ms: reader.number("connections.max.idle.ms")?,
            max_connections: reader.number("max.connections")?,
            max_connections_per_ip: reader.number("max.connections.per.ip")?,
            max_connections_per_ip_overrides: reader.per_ip()?,
            fetch_max_bytes: reader.number("fetch.max.bytes")?,
            max_incremental_fetch_session_cache_slots: reader.number("max.incremental.fetch.session.cache.slots")?,
            max_partitions_per_log_dir: reader.number("max.partitions.per.log.dir")?,
            max_request_partition_size_limit: reader.number("max.request.partition.size.limit")?,
            log_retention_check_interval_ms: reader.number("log.retention.check.interval.ms")?,
            log_flush_scheduler_interval_ms: reader.number("log.flush.scheduler.interval.ms")?,
            log_cleaner_enable: reader.switch("log.cleaner.enable")?,
            producer_id_expiration_ms: reader.number("producer.id.expiration.ms")?,
            cluster,
            groups: GroupSettings::read(raw)?,
            topic: no_topic_settings(),
            static_values,
            cluster_values,
            broker_values,
        };
        let mut topic = TopicSettings::read(|name| settings.topic_default(name))?;
        if topic.retention_ms == 0 {
            return Err(ConfigError::invalid(
                "log.retention.ms",
                "0",
                "log.retention.ms must be unlimited (-1) or, equal or greater than 1",
            ));
        }
        topic.retention_ms = topic.retention_ms.max(-1);
        settings.topic = topic;
        Ok(settings)
    }

    pub(super) fn controller_notes(&self) -> Vec<String> {
        let opened = |item: &str| {
            let name = item.split_once("://").map_or(item, |(name, _)| name);
            let mut all = self.listeners.iter().chain(&self.cluster.controller_listeners);
            all.any(|listener| listener.name.eq_ignore_ascii_case(name))
        };
        let all = list(self.value("listeners").unwrap_or_default());
        all.filter(|item| !item.is_empty() && !opened(item))
            .map(|item| format!("listeners: {item} is not opened: a single node is its own quorum"))
            .collect()
    }
}

/// Stands in the field until the real one can be read through the layers.
fn no_topic_settings() -> TopicSettings {
    static DEFAULTS: LazyLock<TopicSettings> = LazyLock::new(|| {
        TopicSettings::read(|name| topic::find(name).and_then(|row| row.default).unwrap_or_default().to_owned())
            .expect("the defaults of the topic table are valid: a unit test reads them all")
    });
    DEFAULTS.clone()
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

    fn number<T: FromStr>(&self, name: &str) -> Result<T, ConfigError> {
        let text = self.raw(name).unwrap_or_default();
        text.parse().map_err(|_| ConfigError::invalid(name, text, "Not a number in range"))
    }

    fn switch(&self, name: &str) -> Result<bool, ConfigError> {
        let text = self.raw(name).unwrap_or_default();
        parse_bool(text).ok_or_else(|| ConfigError::invalid(name, text, "Expected value to be either true or false"))
    }

    fn log_dirs(&self) -> Result<Vec<String>, ConfigError> {
        let name = if self.text("log.dirs").is_some() { "log.dirs" } else { "log.dir" };
        let text = self.raw(name).unwrap_or_default();
        let dirs: Vec<String> = list(text).filter(|dir| !dir.is_empty()).map(str::to_owned).collect();
        if dirs.is_empty() {
            return Err(ConfigError::invalid(name, text, "At least one log directory must be defined"));
        }
        // Only the file's value: a dynamic one may name a directory that has since been drained and removed.
        let cordoned = self.layers[2].get(cordon::CORDONED_LOG_DIRS).unwrap_or_default();
        cordon::check(cordoned, &dirs.iter().map(String::as_str).collect::<Vec<_>>())?;
        let twice = dirs.iter().enumerate().find(|(at, dir)| dirs.iter().take(*at).any(|other| other == *dir));
        match twice {
            Some((_, dir)) => Err(ConfigError::invalid(name, text, format!("{dir} is there twice"))),
            None => Ok(dirs),
        }
    }

    fn http_listener(&self) -> Result<Option<(String, u16)>, ConfigError> {
        let Some(text) = self.text("http.listener") else { return Ok(None) };
        match split_host_port(text.strip_prefix("http://").unwrap_or(&text)) {
            Some(address) => Ok(Some(address)),
            None => Err(ConfigError::invalid("http.listener", &text, "Expected host:port")
                .hint("leave it empty to switch health and metrics off")),
        }
    }

    fn per_ip(&self) -> Result<BTreeMap<String, i32>, ConfigError> {
        let name = "max.connections.per.ip.overrides";
        let limits = list(self.raw(name).unwrap_or_default()).map(|pair| {
            let (host, limit) = pair.rsplit_once(':')?;
            let limit = limit.trim().parse::<i32>().ok().filter(|limit| *limit >= 0)?;
            Some((host.trim().trim_matches(['[', ']']).to_owned(), limit))
        });
        limits
            .collect::<Option<_>>()
            .ok_or_else(|| ConfigError::invalid(name, self.raw(name).unwrap_or_default(), "Expected host:number pairs"))
    }

    /// The listeners to open, and those to tell.
    fn addresses(&self) -> Result<Addresses, ConfigError> {
        let map_name = "listener.security.protocol.map";
        let mut protocols = parse_protocol_map(map_name, self.raw(map_name).unwrap_or_default())?;
        let controllers: Vec<String> =
            list(self.raw("controller.listener.names").unwrap_or_default()).map(str::to_ascii_uppercase).collect();
        for name in &controllers {
            if !protocols.iter().any(|(known, _)| known == name) {
                protocols.push((name.clone(), SecurityProtocol::Plaintext));
            }
        }
        let sorted = |name: &str| -> Result<(Vec<Listener>, Vec<Listener>), ConfigError> {
            let all = parse_listeners(name, self.raw(name).unwrap_or_default(), &protocols)?;
            Ok(all.into_iter().partition(|listener| !controllers.contains(&listener.name)))
        };
        let (listeners, controllers) = sorted("listeners")?;
        let given = self.raw("listeners").unwrap_or_default();
        let is_broker = Roles::read(self.raw("process.roles").unwrap_or_default()).broker;
        if listeners.is_empty() && is_broker {
            return Err(ConfigError::invalid("listeners", given, "There is no listener left for clients")
                .hint("add PLAINTEXT://127.0.0.1:9092"));
        }
        for listener in &listeners {
            if listener.protocol != SecurityProtocol::Plaintext {
                let what = listener.protocol.name();
                let why = format!("{} asks for {what}, which kq cannot speak yet", listener.name);
                return Err(ConfigError::invalid("listeners", given, why)
                    .hint("use a PLAINTEXT listener on an address that only trusted machines reach"));
            }
        }
        let (mut advertised, advertised_controllers) = sorted("advertised.listeners")?;
        if let Some(lost) = advertised.iter().find(|a| !listeners.iter().any(|l| l.name == a.name)) {
            let why = format!("{} is not among the names of listeners", lost.name);
            return Err(ConfigError::invalid("advertised.listeners", &lost.url(), why));
        }
        if let Some(meta) = advertised.iter().find(|a| a.host == "0.0.0.0" || a.host == "::") {
            return Err(ConfigError::invalid(
                "advertised.listeners",
                &meta.url(),
                "No client can connect to this address",
            )
            .hint("give the name or address by which clients reach this machine"));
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
