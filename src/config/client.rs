//! Client settings for the console tools and kq's own requests. Parses `producer.properties`, `consumer.properties` and
//! `--command-property` into [`ClientSettings`].
//!
//! As in Kafka's clients, an unknown name is a warning rather than an error.

use super::error::{ConfigError, name_excerpt};
use super::key::{declared, read};
use super::listener::split_host_port;
use super::nearest::nearest;
use super::parse::Entry;
use super::provider::is_provider_setting;
use super::setting::{Kind, Rule, Setting, Use, list};
use super::topic::CompressionType;
use super::values::Values;

/// The bootstrap server used when none is configured.
pub const BOOTSTRAP_DEFAULT: &str = "127.0.0.1:9092";

const JAVA: &str = "kq cannot load Java classes";
const ONE_CONNECTION: &str = "kq sends batches in order on one connection per broker";
const SECURITY_OPTION: &str = "kq's TLS and SASL clients do not have this option";
const GROUP: &str = "kq uses the classic group protocol with its own assignor";
const KERNEL: &str = "the kernel sizes socket buffers";
const FIXED_VALUES: &str = "kq uses fixed values for this";

/// Sorted by name.
#[rustfmt::skip] // one row per line
pub(super) const ROWS: &[Setting] = &[
    Setting::new("acks", Kind::String, Some("all"), Rule::OneOfAnyCase(&["all", "-1", "0", "1"]), "Acknowledgements required for a write: 0 (none), 1 (the leader), or all or -1 (all in-sync replicas)."),
    Setting::new("auto.commit.interval.ms", Kind::Int, Some("5000"), Rule::AtLeast(0), "How often console-consumer --group commits offsets."),
    Setting::new("auto.offset.reset", Kind::String, Some("latest"), Rule::Any, "Where to start in a partition that has no committed offset: earliest or latest."),
    Setting::new("basic.auth.credentials.source", Kind::String, None, Rule::Any, "SASL_INHERIT sends the brokers' login to the schema registry. Without it, that happens only over https to a bootstrap server's host."),
    Setting::new("basic.auth.user.info", Kind::Password, None, Rule::Any, "Login for the schema registry, as USER:PASSWORD."),
    Setting::new("batch.size", Kind::Int, Some("16384"), Rule::AtLeast(0), "Size at which a batch is full and ready to send."),
    Setting::new("bearer.auth.token", Kind::Password, None, Rule::Any, "OAuth token for the schema registry."),
    Setting::new("bootstrap.servers", Kind::List, Some(BOOTSTRAP_DEFAULT), Rule::Any, "Brokers for the initial connection, as a comma-separated list of host:port."),
    Setting::new("buffer.memory", Kind::Long, Some("33554432"), Rule::AtLeast(0), "Maximum total size of records waiting to be sent."),
    Setting::new("check.crcs", Kind::Boolean, Some("true"), Rule::Any, "Whether to verify the checksums of fetched batches.").ignored("checksums are always verified"),
    Setting::new("client.dns.lookup", Kind::String, Some("use_all_dns_ips"), Rule::Any, "Which of a hostname's addresses to try.").ignored("kq tries all addresses"),
    Setting::new("client.id", Kind::String, Some("kq"), Rule::Any, "Name of the client in the broker's logs and metrics."),
    Setting::new("client.rack", Kind::String, Some(""), Rule::Any, "Rack of the client.").ignored("kq always reads from the leader"),
    Setting::new("compression.gzip.level", Kind::Int, Some("-1"), Rule::BetweenOr(1, 9, -1), "Compression level for gzip; -1 selects the default level."),
    Setting::new("compression.lz4.level", Kind::Int, Some("9"), Rule::Between(1, 17), "Compression level for lz4."),
    Setting::new("compression.type", Kind::String, Some("none"), Rule::OneOf(&["none", "gzip", "snappy", "lz4", "zstd"]), "Compression codec for produced batches."),
    Setting::new("compression.zstd.level", Kind::Int, Some("3"), Rule::Between(-131072, 22), "Compression level for zstd."),
    Setting::new("connections.max.idle.ms", Kind::Long, Some("540000"), Rule::Any, "Idle time after which a connection is closed.").ignored(FIXED_VALUES),
    Setting::new("default.api.timeout.ms", Kind::Long, Some("30000"), Rule::AtLeast(0), "Time limit for a command; same as --timeout."),
    Setting::new("delivery.timeout.ms", Kind::Int, Some("120000"), Rule::AtLeast(0), "Time limit for a record to be acknowledged, including retries."),
    Setting::new("enable.auto.commit", Kind::Boolean, Some("true"), Rule::Any, "Whether console-consumer --group commits the offsets of printed records."),
    Setting::new("enable.idempotence", Kind::Boolean, Some("true"), Rule::Any, "Whether to use idempotent writes, so that retries neither duplicate nor reorder records."),
    Setting::new("fetch.max.bytes", Kind::Int, Some("52428800"), Rule::AtLeast(0), "Maximum size of a fetch response."),
    Setting::new("fetch.max.wait.ms", Kind::Int, Some("500"), Rule::AtLeast(0), "How long the broker may hold a fetch while waiting for fetch.min.bytes."),
    Setting::new("fetch.min.bytes", Kind::Int, Some("1"), Rule::AtLeast(0), "Amount of data that the broker waits for before answering a fetch."),
    Setting::new("group.id", Kind::String, None, Rule::Any, "Consumer group of console-consumer; same as --group."),
    Setting::new("group.instance.id", Kind::String, None, Rule::Any, "Instance id for static group membership."),
    Setting::new("group.protocol", Kind::String, Some("classic"), Rule::Any, "Group rebalance protocol.").ignored(GROUP),
    Setting::new("heartbeat.interval.ms", Kind::Int, Some("3000"), Rule::Any, "How often a group member sends a heartbeat."),
    Setting::new("interceptor.classes", Kind::List, Some(""), Rule::Any, "Interceptor classes that are called for every record.").ignored(JAVA),
    Setting::new("isolation.level", Kind::String, Some("read_uncommitted"), Rule::OneOf(&["read_committed", "read_uncommitted"]), "Whether to read all records or only those of committed transactions."),
    Setting::new("java.security.krb5.conf", Kind::String, None, Rule::Any, "Path of krb5.conf. Defaults to the Java system property of this name in KAFKA_OPTS, then KRB5_CONFIG, then /etc/krb5.conf (kq only)."),
    Setting::new("key.deserializer", Kind::Class, None, Rule::Any, "Deserializer class for keys.").ignored(JAVA),
    Setting::new("key.serializer", Kind::Class, None, Rule::Any, "Serializer class for keys.").ignored(JAVA),
    Setting::new("linger.ms", Kind::Long, Some("5"), Rule::AtLeast(0), "How long a batch waits for more records before it is sent."),
    Setting::new("max.block.ms", Kind::Long, Some("60000"), Rule::AtLeast(0), "How long a send may block waiting for metadata or buffer memory.").ignored("use --max-block-ms"),
    Setting::new("max.in.flight.requests.per.connection", Kind::Int, Some("5"), Rule::AtLeast(1), "Maximum number of unanswered requests per connection."),
    Setting::new("max.partition.fetch.bytes", Kind::Int, Some("1048576"), Rule::AtLeast(0), "Maximum amount of data per partition in a fetch response."),
    Setting::new("max.poll.interval.ms", Kind::Int, Some("300000"), Rule::AtLeast(1), "How long a rebalance waits for this member."),
    Setting::new("max.poll.records", Kind::Int, Some("500"), Rule::AtLeast(1), "Maximum number of records per poll.").ignored("kq prints records as they arrive"),
    Setting::new("max.request.size", Kind::Int, Some("1048576"), Rule::AtLeast(0), "Maximum size of a produce request."),
    Setting::new("metadata.max.age.ms", Kind::Long, Some("300000"), Rule::AtLeast(0), "Age at which cached metadata is refreshed."),
    Setting::new("metric.reporters", Kind::List, Some(""), Rule::Any, "Metrics reporter classes.").ignored(JAVA),
    Setting::new("partition.assignment.strategy", Kind::List, None, Rule::Any, "Partition assignors for the consumer group.").ignored(GROUP),
    Setting::new("partitioner.class", Kind::Class, None, Rule::Any, "Class that selects the partition for each record.").ignored(JAVA),
    Setting::new("partitioner.ignore.keys", Kind::Boolean, Some("false"), Rule::Any, "Whether the partitioner ignores record keys.").ignored("kq always partitions by key"),
    Setting::new("receive.buffer.bytes", Kind::Int, Some("-1"), Rule::AtLeast(-1), "Socket receive buffer size; -1 uses the OS default.").ignored(KERNEL),
    Setting::new("reconnect.backoff.max.ms", Kind::Long, Some("1000"), Rule::AtLeast(0), "Maximum backoff before reconnecting.").ignored(FIXED_VALUES),
    Setting::new("reconnect.backoff.ms", Kind::Long, Some("50"), Rule::AtLeast(0), "Initial backoff before reconnecting.").ignored(FIXED_VALUES),
    Setting::new("request.timeout.ms", Kind::Int, Some("30000"), Rule::AtLeast(0), "How long to wait for the response to a request."),
    Setting::new("retries", Kind::Int, Some("2147483647"), Rule::AtLeast(0), "Maximum number of retries for a failed request."),
    Setting::new("retry.backoff.max.ms", Kind::Long, Some("1000"), Rule::AtLeast(0), "Maximum backoff before retrying a request.").ignored(FIXED_VALUES),
    Setting::new("retry.backoff.ms", Kind::Long, Some("100"), Rule::AtLeast(0), "Initial backoff before retrying a request."),
    Setting::new("sasl.client.callback.handler.class", Kind::Class, None, Rule::Any, "Callback handler class for the SASL client. Only Kafka's own classes are accepted."),
    Setting::new("sasl.jaas.config", Kind::Password, None, Rule::Any, "JAAS login configuration."),
    Setting::new("sasl.kerberos.keytab", Kind::String, None, Rule::Any, "Keytab for GSSAPI without a JAAS configuration; else the ticket cache is used (librdkafka's name)."),
    Setting::new("sasl.kerberos.principal", Kind::String, None, Rule::Any, "Principal in sasl.kerberos.keytab. Defaults to its first one (librdkafka's name)."),
    Setting::new("sasl.kerberos.service.name", Kind::String, None, Rule::Any, "First component of the brokers' Kerberos principals. Defaults to the JAAS option serviceName, then to kafka."),
    Setting::new("sasl.kerberos.ticket.renew.window.factor", Kind::Double, Some("0.8"), Rule::Any, "Fraction of a Kerberos ticket's lifetime after which it is renewed."),
    Setting::new("sasl.login.callback.handler.class", Kind::Class, None, Rule::Any, "Callback handler class for SASL logins. Only Kafka's own classes are accepted."),
    Setting::new("sasl.login.connect.timeout.ms", Kind::Int, None, Rule::Any, "Timeout for connecting to the OAuth token endpoint."),
    Setting::new("sasl.login.read.timeout.ms", Kind::Int, None, Rule::Any, "Timeout for the response of the OAuth token endpoint; 10 s if it is not set."),
    Setting::new("sasl.login.retry.backoff.max.ms", Kind::Long, Some("10000"), Rule::Any, "Time for which a failed token request is retried."),
    Setting::new("sasl.login.retry.backoff.ms", Kind::Long, Some("100"), Rule::Any, "Initial backoff before retrying a token request."),
    Setting::new("sasl.mechanism", Kind::String, Some("GSSAPI"), Rule::Any, "SASL mechanism: GSSAPI, PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 or OAUTHBEARER."),
    Setting::new("sasl.mechanisms", Kind::String, None, Rule::Any, "Same as sasl.mechanism (librdkafka's name)."),
    Setting::new("sasl.oauthbearer.client.credentials.client.id", Kind::String, None, Rule::Any, "Client id for the token endpoint."),
    Setting::new("sasl.oauthbearer.client.credentials.client.secret", Kind::Password, None, Rule::Any, "Client secret for the token endpoint."),
    Setting::new("sasl.oauthbearer.client.id", Kind::String, None, Rule::Any, "Client id for the token endpoint (librdkafka's name)."),
    Setting::new("sasl.oauthbearer.client.secret", Kind::Password, None, Rule::Any, "Client secret for the token endpoint (librdkafka's name)."),
    Setting::new("sasl.oauthbearer.extensions", Kind::List, None, Rule::Any, "SASL extensions, as key=value pairs (librdkafka's name)."),
    Setting::new("sasl.oauthbearer.header.urlencode", Kind::Boolean, Some("false"), Rule::Any, "Whether the client id and secret in a token request are URL-encoded."),
    Setting::new("sasl.oauthbearer.scope", Kind::String, None, Rule::Any, "OAuth scope to request."),
    Setting::new("sasl.oauthbearer.token.endpoint.url", Kind::String, None, Rule::Any, "URL of the OAuth token endpoint, or a file: URL of a token."),
    Setting::new("sasl.password", Kind::Password, None, Rule::Any, "Password for PLAIN and SCRAM (librdkafka's name)."),
    Setting::new("sasl.username", Kind::String, None, Rule::Any, "User name for PLAIN and SCRAM (librdkafka's name)."),
    Setting::new("schema.registry.ssl.truststore.location", Kind::String, None, Rule::Any, "JKS, PKCS12 or PEM file with the certificates trusted for the schema registry. Defaults to those for the brokers."),
    Setting::new("schema.registry.ssl.truststore.password", Kind::Password, None, Rule::Any, "Password of the schema registry's truststore file."),
    Setting::new("schema.registry.url", Kind::List, None, Rule::Any, "URLs of the schema registry, comma-separated; same as --registry."),
    Setting::new("security.protocol", Kind::String, Some("PLAINTEXT"), Rule::OneOfAnyCase(&["PLAINTEXT", "SSL", "SASL_PLAINTEXT", "SASL_SSL"]), "Security protocol for broker connections."),
    Setting::new("send.buffer.bytes", Kind::Int, Some("-1"), Rule::AtLeast(-1), "Socket send buffer size; -1 uses the OS default.").ignored(KERNEL),
    Setting::new("session.timeout.ms", Kind::Int, Some("45000"), Rule::Any, "Time without a heartbeat after which a member is removed from its group."),
    Setting::new("socket.connection.setup.timeout.max.ms", Kind::Long, Some("30000"), Rule::AtLeast(0), "Maximum timeout for establishing a connection.").ignored(FIXED_VALUES),
    Setting::new("socket.connection.setup.timeout.ms", Kind::Long, Some("5000"), Rule::AtLeast(0), "Timeout for establishing a connection."),
    Setting::new("ssl.ca.location", Kind::String, None, Rule::Any, "PEM file with the trusted certificates (librdkafka's name)."),
    Setting::new("ssl.ca.pem", Kind::Password, None, Rule::Any, "Trusted certificates in PEM format (librdkafka's name)."),
    Setting::new("ssl.certificate.location", Kind::String, None, Rule::Any, "PEM file with the client certificate (librdkafka's name)."),
    Setting::new("ssl.certificate.pem", Kind::Password, None, Rule::Any, "Client certificate in PEM format (librdkafka's name)."),
    Setting::new("ssl.cipher.suites", Kind::List, None, Rule::Any, "Enabled TLS cipher suites."),
    Setting::new("ssl.enabled.protocols", Kind::List, Some("TLSv1.2,TLSv1.3"), Rule::Any, "Enabled TLS versions."),
    Setting::new("ssl.endpoint.identification.algorithm", Kind::String, Some("https"), Rule::Any, "Whether to verify the hostname of brokers: https, or empty to skip the check."),
    Setting::new("ssl.key.location", Kind::String, None, Rule::Any, "PEM file with the private key (librdkafka's name)."),
    Setting::new("ssl.key.password", Kind::Password, None, Rule::Any, "Password of the private key."),
    Setting::new("ssl.key.pem", Kind::Password, None, Rule::Any, "Private key in PEM format (librdkafka's name)."),
    Setting::new("ssl.keystore.certificate.chain", Kind::Password, None, Rule::Any, "Client certificate chain in PEM format."),
    Setting::new("ssl.keystore.key", Kind::Password, None, Rule::Any, "Private key in PEM format."),
    Setting::new("ssl.keystore.location", Kind::String, None, Rule::Any, "JKS, PKCS12 or PEM file with the private key and the client certificate."),
    Setting::new("ssl.keystore.password", Kind::Password, None, Rule::Any, "Password of the keystore file."),
    Setting::new("ssl.keystore.type", Kind::String, Some("JKS"), Rule::Any, "Format of the keystore. The format of a file is detected from its content."),
    Setting::new("ssl.truststore.certificates", Kind::Password, None, Rule::Any, "Trusted certificates in PEM format."),
    Setting::new("ssl.truststore.location", Kind::String, None, Rule::Any, "JKS, PKCS12 or PEM file with the trusted certificates. Defaults to those of the operating system."),
    Setting::new("ssl.truststore.password", Kind::Password, None, Rule::Any, "Password of the truststore file."),
    Setting::new("ssl.truststore.type", Kind::String, Some("JKS"), Rule::Any, "Format of the truststore. The format of a file is detected from its content."),
    Setting::new("transaction.timeout.ms", Kind::Int, Some("60000"), Rule::Any, "Time after which the coordinator aborts the open transaction of console-producer."),
    Setting::new("transactional.id", Kind::String, None, Rule::Any, "Makes console-producer write its input in one transaction; same as --transactional-id."),
    Setting::new("value.deserializer", Kind::Class, None, Rule::Any, "Deserializer class for values.").ignored(JAVA),
    Setting::new("value.serializer", Kind::Class, None, Rule::Any, "Serializer class for values.").ignored(JAVA),
];

/// Prefixes of Kafka client settings that kq ignores, with the reason.
const PREFIXES: &[(&str, &str)] = &[
    ("sasl.", SECURITY_OPTION),
    ("ssl.", SECURITY_OPTION),
    ("metrics.", "kq's clients have no metrics"),
    ("partitioner.", ONE_CONNECTION),
    ("metadata.", FIXED_VALUES),
    ("enable.", FIXED_VALUES),
];

/// Where a consumer starts in a partition that has no committed offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// The log start offset.
    Earliest,
    /// The end of the log.
    Latest,
}

/// The settings of a client, typed. Times in ms, sizes in bytes.
#[derive(Clone, Debug, PartialEq)]
pub struct ClientSettings {
    /// `bootstrap.servers`, at least one: host and port.
    pub bootstrap_servers: Vec<(String, u16)>,
    /// `client.id`.
    pub client_id: String,
    /// `client.rack`.
    pub client_rack: String,
    /// `request.timeout.ms`.
    pub request_timeout_ms: u64,
    /// `default.api.timeout.ms`.
    pub default_api_timeout_ms: u64,
    /// `socket.connection.setup.timeout.ms`.
    pub connection_setup_timeout_ms: u64,
    /// `reconnect.backoff.ms`.
    pub reconnect_backoff_ms: u64,
    /// `reconnect.backoff.max.ms`.
    pub reconnect_backoff_max_ms: u64,
    /// `retries`.
    pub retries: u32,
    /// `retry.backoff.ms`.
    pub retry_backoff_ms: u64,
    /// `retry.backoff.max.ms`.
    pub retry_backoff_max_ms: u64,
    /// `metadata.max.age.ms`.
    pub metadata_max_age_ms: u64,
    /// `send.buffer.bytes`; -1 for the OS default.
    pub send_buffer_bytes: i32,
    /// `receive.buffer.bytes`; -1 for the OS default.
    pub receive_buffer_bytes: i32,
    /// `acks`: -1 for all.
    pub acks: i16,
    /// `compression.type` and its level.
    pub compression: CompressionType,
    /// `batch.size`.
    pub batch_size: usize,
    /// `linger.ms`.
    pub linger_ms: u64,
    /// `max.request.size`.
    pub max_request_size: usize,
    /// `max.in.flight.requests.per.connection`.
    pub max_in_flight_requests: usize,
    /// `max.block.ms`.
    pub max_block_ms: u64,
    /// `buffer.memory`.
    pub buffer_memory: u64,
    /// `delivery.timeout.ms`.
    pub delivery_timeout_ms: u64,
    /// `enable.idempotence`. Unless set explicitly, it is disabled when another setting conflicts with it.
    pub enable_idempotence: bool,
    /// `partitioner.ignore.keys`.
    pub partitioner_ignore_keys: bool,
    /// `fetch.min.bytes`.
    pub fetch_min_bytes: i32,
    /// `fetch.max.wait.ms`.
    pub fetch_max_wait_ms: i32,
    /// `fetch.max.bytes`.
    pub fetch_max_bytes: i32,
    /// `max.partition.fetch.bytes`.
    pub max_partition_fetch_bytes: i32,
    /// `auto.offset.reset`.
    pub auto_offset_reset: OffsetReset,
    /// `isolation.level` is `read_committed`.
    pub read_committed: bool,
    /// `check.crcs`.
    pub check_crcs: bool,
    /// The explicitly configured values.
    pub given: Values,
}

impl Default for ClientSettings {
    fn default() -> ClientSettings {
        let (settings, _) = ClientSettings::load(&[]).expect("the defaults are valid: a unit test reads them all");
        settings
    }
}

impl ClientSettings {
    /// Builds the settings from `entries`, where later ones win. Also returns warnings about unknown and ignored names.
    ///
    /// # Errors
    /// Fails on an invalid value (with its line) or conflicting settings. The security settings are read by
    /// [`super::security::ClientSecurity::from_entries`].
    pub fn load(entries: &[Entry]) -> Result<(ClientSettings, Vec<String>), ConfigError> {
        let mut given = Values::default();
        let mut warnings = Vec::new();
        for entry in entries {
            let value = check(&entry.key, &entry.value).map_err(|error| error.at(entry.line))?;
            warnings.extend(warning(&entry.key));
            given.insert(entry.key.clone(), value);
        }
        let reader = Reader { given: &given };
        let settings = reader.read().map_err(|error| {
            let line = error.name.as_ref().and_then(|name| entries.iter().rfind(|entry| entry.key == *name));
            line.map_or(error.clone(), |entry| error.at(entry.line))
        })?;
        Ok((ClientSettings { given, ..settings }, warnings))
    }
}

/// All client setting definitions, sorted by name, as shown by `-X list`.
pub fn all() -> &'static [Setting] {
    ROWS
}

/// Looks up a client setting's definition.
pub(crate) fn find(name: &str) -> Option<&'static Setting> {
    ROWS.binary_search_by(|row| row.name.cmp(name)).ok().and_then(|at| ROWS.get(at))
}

/// Whether kq's clients act on the setting.
pub fn is_used(name: &str) -> bool {
    find(name).is_some_and(|row| row.usage == Use::Effective)
}

/// Whether a value must not be shown: a password, or a setting whose type is not known.
pub fn is_sensitive(name: &str) -> bool {
    find(name).is_none_or(|row| row.sensitive)
}

/// Whether Kafka's clients know the name.
pub fn is_known(name: &str) -> bool {
    find(name).is_some() || is_provider_setting(name) || unused_by_prefix(name).is_some()
}

/// Names that older clients and librdkafka use instead of `bootstrap.servers`.
const OTHER_ADDRESS_KEYS: [&str; 4] =
    ["broker.list", "metadata.broker.list", declared!(Broker, "zookeeper.connect"), "bootstrap.controllers"];

fn unused_by_prefix(name: &str) -> Option<Use> {
    let (_, why) = PREFIXES.iter().find(|(start, _)| name.starts_with(start))?;
    (name.is_ascii() && !OTHER_ADDRESS_KEYS.contains(&name)).then_some(Use::Accepted(why))
}

/// Suggests a known name for an unknown one.
pub fn suggestion(name: &str) -> Option<&'static str> {
    if OTHER_ADDRESS_KEYS.contains(&name) {
        return Some(declared!(Client, "bootstrap.servers"));
    }
    nearest(name, ROWS.iter().map(|row| row.name))
}

/// A warning if the setting is unknown or has no effect.
pub fn warning(name: &str) -> Option<String> {
    let shown = name_excerpt(name);
    match find(name).map(|row| row.usage).or_else(|| unused_by_prefix(name)) {
        Some(Use::Effective) => None,
        Some(Use::Accepted(why)) => Some(format!("{shown} is not used: {why}")),
        None if is_provider_setting(name) => None,
        None => Some(match suggestion(name) {
            Some(near) => format!("{shown} is not a known client setting (did you mean {near}?)"),
            None => format!("{shown} is not a known client setting"),
        }),
    }
}

/// Validates the value of a setting that kq uses. Returns it in canonical form: trimmed, with keywords in their usual
/// case.
///
/// # Errors
/// Fails on a value that Kafka's clients would reject.
pub fn check(name: &str, value: &str) -> Result<String, ConfigError> {
    let value = value.trim();
    let Some(row) = find(name).filter(|row| row.usage == Use::Effective) else { return Ok(value.to_owned()) };
    let value = match row.rule {
        Rule::OneOf(words) | Rule::OneOfAnyCase(words) => {
            words.iter().copied().find(|word| word.eq_ignore_ascii_case(value)).unwrap_or(value).to_owned()
        }
        _ if row.kind == Kind::Boolean || name == declared!(Client, "auto.offset.reset") => value.to_ascii_lowercase(),
        _ => value.to_owned(),
    };
    row.check(&value).map(|()| value)
}

/// Parses broker addresses in Kafka's formats: `host:port` or `[ipv6]:port`, optionally after `PROTOCOL://`. The port
/// defaults to 9092, and `:port` is on localhost, as in Java's client.
///
/// # Errors
/// Fails on a malformed address or an empty list.
pub fn parse_servers(text: &str) -> Result<Vec<(String, u16)>, ConfigError> {
    const KAFKA_PORT: u16 = 9092;
    let invalid = |item, why| {
        ConfigError::invalid(declared!(Client, "bootstrap.servers"), item, why)
            .hint("use a comma-separated list of HOST:PORT")
    };
    let server = |item| {
        let address = str::split_once(item, "://").map_or(item, |(_, address)| address);
        let has_port = address.contains(':') && !address.ends_with(']');
        let parsed = match has_port {
            true => split_host_port(address)
                .map(|(host, port)| (if host.is_empty() { "localhost".to_owned() } else { host }, port)),
            false => split_host_port(&format!("{address}:{KAFKA_PORT}")),
        };
        parsed.filter(|(host, port)| !host.is_empty() && *port != 0).ok_or_else(|| invalid(item, "Expected host:port"))
    };
    let servers: Vec<(String, u16)> =
        list(text).filter(|item| !item.is_empty()).map(server).collect::<Result<_, _>>()?;
    if servers.is_empty() { Err(invalid(text, "No server given")) } else { Ok(servers) }
}

struct Reader<'a> {
    given: &'a Values,
}

impl Reader<'_> {
    fn raw(&self, name: &str) -> &str {
        self.given.get(name).or_else(|| find(name).and_then(|row| row.default)).unwrap_or_default().trim()
    }

    fn acks(&self) -> i16 {
        match self.raw(declared!(Client, "acks")) {
            "0" => 0,
            "1" => 1,
            _ => -1,
        }
    }

    fn compression(&self) -> Result<CompressionType, ConfigError> {
        let raw = |name: &str| self.raw(name);
        Ok(match self.raw(declared!(Client, "compression.type")) {
            "gzip" => CompressionType::Gzip { level: read!(raw, Client, "compression.gzip.level")? },
            "lz4" => CompressionType::Lz4 { level: read!(raw, Client, "compression.lz4.level")? },
            "zstd" => CompressionType::Zstd { level: read!(raw, Client, "compression.zstd.level")? },
            "snappy" => CompressionType::Snappy,
            _ => CompressionType::Uncompressed,
        })
    }

    /// As in Kafka, idempotence requires acks=all, at most five requests in flight, and retries. A conflict is an error
    /// if idempotence was enabled explicitly, and otherwise disables it.
    fn idempotence(&self) -> Result<bool, ConfigError> {
        const IN_FLIGHT_MAX: usize = 5;
        let raw = |name: &str| self.raw(name);
        if !read!(raw, Client, "enable.idempotence").unwrap_or(false) {
            return Ok(false);
        }
        let in_flight = read!(raw, Client, "max.in.flight.requests.per.connection", usize)?;
        let conflict = match () {
            () if self.acks() != -1 => declared!(Client, "acks"),
            () if in_flight > IN_FLIGHT_MAX => declared!(Client, "max.in.flight.requests.per.connection"),
            () if read!(raw, Client, "retries", u32)? == 0 => declared!(Client, "retries"),
            () => return Ok(true),
        };
        if self.given.get(declared!(Client, "enable.idempotence")).is_none() {
            return Ok(false);
        }
        Err(ConfigError::invalid(
            conflict,
            self.raw(conflict),
            "enable.idempotence needs acks=all, retries, and at most 5 requests in flight",
        )
        .hint("remove enable.idempotence, or this setting"))
    }

    fn read(&self) -> Result<ClientSettings, ConfigError> {
        let raw = |name: &str| self.raw(name);
        let reset = self.raw(declared!(Client, "auto.offset.reset"));
        Ok(ClientSettings {
            bootstrap_servers: parse_servers(self.raw(declared!(Client, "bootstrap.servers")))?,
            client_id: self.raw(declared!(Client, "client.id")).to_owned(),
            client_rack: self.raw(declared!(Client, "client.rack")).to_owned(),
            request_timeout_ms: read!(raw, Client, "request.timeout.ms")?,
            default_api_timeout_ms: read!(raw, Client, "default.api.timeout.ms")?,
            connection_setup_timeout_ms: read!(raw, Client, "socket.connection.setup.timeout.ms")?,
            reconnect_backoff_ms: read!(raw, Client, "reconnect.backoff.ms")?,
            reconnect_backoff_max_ms: read!(raw, Client, "reconnect.backoff.max.ms")?,
            retries: read!(raw, Client, "retries")?,
            retry_backoff_ms: read!(raw, Client, "retry.backoff.ms")?,
            retry_backoff_max_ms: read!(raw, Client, "retry.backoff.max.ms")?,
            metadata_max_age_ms: read!(raw, Client, "metadata.max.age.ms")?,
            send_buffer_bytes: read!(raw, Client, "send.buffer.bytes")?,
            receive_buffer_bytes: read!(raw, Client, "receive.buffer.bytes")?,
            acks: self.acks(),
            compression: self.compression()?,
            batch_size: read!(raw, Client, "batch.size")?,
            linger_ms: read!(raw, Client, "linger.ms")?,
            max_request_size: read!(raw, Client, "max.request.size")?,
            max_in_flight_requests: read!(raw, Client, "max.in.flight.requests.per.connection")?,
            max_block_ms: read!(raw, Client, "max.block.ms")?,
            buffer_memory: read!(raw, Client, "buffer.memory")?,
            delivery_timeout_ms: read!(raw, Client, "delivery.timeout.ms")?,
            enable_idempotence: self.idempotence()?,
            partitioner_ignore_keys: read!(raw, Client, "partitioner.ignore.keys").unwrap_or(false),
            fetch_min_bytes: read!(raw, Client, "fetch.min.bytes")?,
            fetch_max_wait_ms: read!(raw, Client, "fetch.max.wait.ms")?,
            fetch_max_bytes: read!(raw, Client, "fetch.max.bytes")?,
            max_partition_fetch_bytes: read!(raw, Client, "max.partition.fetch.bytes")?,
            auto_offset_reset: match reset.to_ascii_lowercase().as_str() {
                "earliest" => OffsetReset::Earliest,
                "latest" => OffsetReset::Latest,
                _ => {
                    let why = "String must be one of: earliest, latest";
                    return Err(ConfigError::invalid(declared!(Client, "auto.offset.reset"), reset, why));
                }
            },
            read_committed: self.raw(declared!(Client, "isolation.level")) == "read_committed",
            check_crcs: read!(raw, Client, "check.crcs").unwrap_or(false),
            given: Values::default(),
        })
    }
}

#[cfg(test)]
mod tests {
    use super::{ClientSettings, OffsetReset, ROWS, parse_servers};
    use crate::{CompressionType, parse_properties};

    fn load(text: &str) -> Result<(ClientSettings, Vec<String>), String> {
        ClientSettings::load(&parse_properties(text).expect("properties")).map_err(|error| error.to_string())
    }

    #[test]
    fn the_client_setting_table_is_consistent() {
        assert!(ROWS.is_sorted_by(|a, b| a.name < b.name));
        for row in ROWS {
            if let Some(default) = row.default {
                row.check(default).expect("a default that its own rule accepts");
            }
        }
        assert_eq!(ClientSettings::default().bootstrap_servers, [("127.0.0.1".to_owned(), 9092)]);
    }

    #[test]
    fn configured_values_reach_the_client_settings() {
        let text = "bootstrap.servers=a:1,b,[::1]:3\nacks=1\ncompression.type=zstd\ncompression.zstd.level=7\n\
                    linger.ms=9\nauto.offset.reset=earliest\nisolation.level=read_committed";
        let (settings, warnings) = load(text).expect("valid");
        assert_eq!(settings.bootstrap_servers, [("a".into(), 1), ("b".into(), 9092), ("::1".into(), 3)]);
        assert_eq!((settings.acks, settings.linger_ms), (1, 9));
        assert_eq!(settings.compression, CompressionType::Zstd { level: 7 });
        assert_eq!(settings.auto_offset_reset, OffsetReset::Earliest);
        assert!(settings.read_committed && !settings.enable_idempotence);
        assert!(warnings.is_empty());
    }

    #[test]
    fn unknown_names_warn_and_wrong_values_fail() {
        let (_, warnings) = load("linger=5\nlinger.mss=5\nkey.serializer=S\nssl.foo=1").expect("only warnings");
        assert_eq!(warnings[1], "linger.mss is not a known client setting (did you mean linger.ms?)");
        assert_eq!(warnings[2], "key.serializer is not used: kq cannot load Java classes");
        assert_eq!(warnings[3], "ssl.foo is not used: kq's TLS and SASL clients do not have this option");
        assert_eq!(warnings.len(), 4);
        assert!(load("\nacks=7").expect_err("refused").starts_with("line 2: Invalid value 7 for configuration acks"));
        assert!(load("security.protocol=TLS").expect_err("refused").contains("SASL_SSL"));
        assert!(load("enable.idempotence=true\nacks=1").expect_err("refused").starts_with("line 2: "));
        assert!(load("auto.offset.reset=none").expect_err("refused").contains("earliest, latest"));
    }

    #[test]
    fn addresses_in_kafkas_forms() {
        let servers = parse_servers("PLAINTEXT://a:1, [::1]:2,,b,[::2],").unwrap();
        assert_eq!(servers, [("a".into(), 1), ("::1".into(), 2), ("b".into(), 9092), ("::2".into(), 9092)]);
        assert_eq!(parse_servers(":1").unwrap(), [("localhost".into(), 1)]);
        for wrong in ["", ",", "a:x", "a:0", ":", "a:70000", "[::1", "a:1/path", "a:1 b:2", "${env:X}"] {
            assert!(parse_servers(wrong).is_err(), "{wrong}");
        }
    }
}
