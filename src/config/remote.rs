//! Settings of tiered storage and backups: the store, the broker's limits and a topic's retention. The names of Aiven's
//! plugin are synonyms of kq's own.

use super::broker::BrokerSettings;
use super::error::ConfigError;
use super::key::{declared, read};
use super::setting::parse_bool;
use super::table;
use super::table::remote::{AIVEN, OPTION_PREFIX};
use super::topic::{self, TopicSettings};
use kq_base::collections::CollectMap;
use std::collections::BTreeMap;
use std::fmt;

/// The default directory of the disk cache, in the first log directory.
pub const REMOTE_CACHE_DIR: &str = "remote-cache";

const URL: &str = declared!(Broker, "remote.log.storage.url");
const ENABLE: &str = declared!(Broker, "remote.log.storage.system.enable");
const BACKEND: &str = declared!(StorePlugin, "rsm.config.storage.backend.class");
const PLUGIN: &str = declared!(Broker, "remote.log.storage.manager.class.name");
const AIVEN_PLUGIN: &str = "io.aiven.kafka.tieredstorage.RemoteStorageManager";
const PART_BYTES: &str = declared!(Broker, "remote.log.storage.part.bytes");
/// The smallest part that multipart uploads to S3 and GCS allow.
const PART_BYTES_MIN: u64 = 5 << 20;
/// The settings that make up [`StoreSettings`].
const STATIC_PREFIXES: [&str; 3] = ["remote.log.storage.", "remote.log.cache.", "rsm.config."];

/// The type of an object store.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StoreKind {
    S3,
    Gcs,
    Azure,
    Directory,
}

const SCHEMES: [(&str, StoreKind); 4] =
    [("s3", StoreKind::S3), ("gs", StoreKind::Gcs), ("az", StoreKind::Azure), ("file", StoreKind::Directory)];

/// Where the store is and how it is reached. These settings need a restart. `Debug` shows only the URL.
#[derive(Clone, PartialEq, Eq)]
pub struct StoreSettings {
    pub kind: StoreKind,
    /// The bucket or container. For a directory, its absolute path.
    pub bucket: String,
    /// The prefix of all keys, without leading and trailing slashes. It may be empty, and is for a directory.
    pub prefix: String,
    /// `remote.log.storage.endpoint`.
    pub endpoint: Option<String>,
    /// `remote.log.storage.region`.
    pub region: Option<String>,
    /// `remote.log.storage.path.style`: the bucket is in the path, and not in the hostname.
    pub path_style: bool,
    /// `remote.log.storage.access.key.id`: for Azure, the account name.
    pub access_key_id: Option<String>,
    /// `remote.log.storage.secret.access.key`: for Azure, the account key.
    pub secret_access_key: Option<String>,
    /// `remote.log.storage.option.NAME`: options of the `object_store` crate, which may be secret.
    pub options: BTreeMap<String, String>,
    /// `remote.log.storage.part.bytes`.
    pub part_bytes: u64,
    /// `remote.log.storage.request.timeout.ms`.
    pub request_timeout_ms: i64,
    /// `remote.log.cache.dir`, or else [`REMOTE_CACHE_DIR`] in the first log directory.
    pub cache_dir: String,
    /// `remote.log.cache.bytes`.
    pub cache_bytes: u64,
    /// `remote.log.cache.chunk.bytes`.
    pub chunk_bytes: u64,
    /// `remote.log.cache.read.ahead.bytes`.
    pub read_ahead_bytes: u64,
}

/// A broker's settings for its store. Times are in ms.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RemoteSettings {
    pub store: StoreSettings,
    /// `remote.log.manager.task.interval.ms`.
    pub task_interval_ms: i64,
    /// `remote.log.manager.task.retry.backoff.ms`.
    pub retry_backoff_ms: i64,
    /// `remote.log.manager.task.retry.backoff.max.ms`.
    pub retry_backoff_max_ms: i64,
    /// `remote.fetch.max.wait.ms`.
    pub fetch_max_wait_ms: i64,
    /// `remote.list.offsets.request.timeout.ms`.
    pub list_offsets_timeout_ms: i64,
    /// `remote.log.manager.copier.thread.pool.size`.
    pub copiers: usize,
    /// `remote.log.reader.threads`.
    pub readers: usize,
    /// `remote.log.reader.max.pending.tasks`.
    pub pending_reads_max: usize,
    /// `remote.log.index.file.cache.total.size.bytes`.
    pub index_cache_bytes: u64,
    /// `remote.log.manager.copy.max.bytes.per.second`.
    pub copy_bytes_per_second: i64,
    /// `remote.log.manager.fetch.max.bytes.per.second`.
    pub fetch_bytes_per_second: i64,
    /// `follower.fetch.last.tiered.offset.enable`.
    pub starts_at_last_tiered_offset: bool,
    /// `remote.log.backup.max.age.ms`.
    pub backup_max_age_ms: i64,
    /// `remote.log.delete.grace.ms`.
    pub delete_grace_ms: i64,
    /// `remote.log.manifest.page.segments`.
    pub page_segments: usize,
    /// `remote.log.orphan.check.interval.ms`.
    pub orphan_check_interval_ms: i64,
}

/// A topic's settings for the store.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct TopicRemoteSettings {
    /// `remote.storage.enable`.
    pub is_tiered: bool,
    /// `remote.backup.enable`.
    pub is_backed_up: bool,
    /// `remote.log.copy.disable`.
    pub is_copy_disabled: bool,
    /// `remote.log.delete.on.disable`.
    pub deletes_on_disable: bool,
    /// `local.retention.ms`, or `retention.ms` in place of -2; -1 for no limit.
    pub local_retention_ms: i64,
    /// The same for `local.retention.bytes`.
    pub local_retention_bytes: i64,
    /// `remote.copy.lag.ms`, or the local retention in place of -1.
    pub copy_lag_ms: i64,
    /// The same for `remote.copy.lag.bytes`.
    pub copy_lag_bytes: i64,
}

impl StoreSettings {
    /// The store's URL, which holds no credentials.
    pub fn url(&self) -> String {
        let scheme = SCHEMES.iter().find(|(_, kind)| *kind == self.kind).map_or("", |(scheme, _)| *scheme);
        let separator = if self.prefix.is_empty() { "" } else { "/" };
        format!("{scheme}://{}{separator}{}", self.bucket, self.prefix)
    }

    /// Fills unset values from an Azure connection string, which the library does not parse.
    ///
    /// # Errors
    /// The resulting endpoint is not a plain HTTP URL.
    pub fn apply_connection_string(&mut self, text: &str) -> Result<(), ConfigError> {
        let part = |name: &str| text.split(';').find_map(|pair| pair.trim().strip_prefix(name)).map(str::to_owned);
        for (name, option) in
            [("SharedAccessSignature=", "azure_storage_sas_key"), ("UseDevelopmentStorage=", "use_emulator")]
        {
            if let Some(value) = part(name) {
                self.options.entry(option.to_owned()).or_insert(value);
            }
        }
        let account_endpoint = || {
            let protocol = part("DefaultEndpointsProtocol=").unwrap_or_else(|| "https".to_owned());
            Some(format!("{protocol}://{}.blob.{}", part("AccountName=")?, part("EndpointSuffix=")?))
        };
        // A string with a shared access signature names its account only in the hostname.
        let endpoint_account = || part("BlobEndpoint=")?.split_once("://")?.1.split('.').next().map(str::to_owned);
        self.endpoint = self.endpoint.take().or_else(|| part("BlobEndpoint=")).or_else(account_endpoint);
        self.access_key_id = self.access_key_id.take().or_else(|| part("AccountName=")).or_else(endpoint_account);
        self.secret_access_key = self.secret_access_key.take().or_else(|| part("AccountKey="));
        check_endpoint(self.endpoint.as_deref())
    }
}

impl fmt::Debug for StoreSettings {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "StoreSettings({})", self.url())
    }
}

impl RemoteSettings {
    /// The settings of a broker, or `None` if it has no store.
    pub(super) fn read(broker: &BrokerSettings) -> Result<Option<RemoteSettings>, ConfigError> {
        let Some(store) = read_store(broker)? else { return Ok(None) };
        let raw = |name: &'static str| configured_or_default(broker, name);
        Ok(Some(RemoteSettings {
            store,
            task_interval_ms: read!(raw, Broker, "remote.log.manager.task.interval.ms")?,
            retry_backoff_ms: read!(raw, Broker, "remote.log.manager.task.retry.backoff.ms")?,
            retry_backoff_max_ms: read!(raw, Broker, "remote.log.manager.task.retry.backoff.max.ms")?,
            fetch_max_wait_ms: read!(raw, Broker, "remote.fetch.max.wait.ms")?,
            list_offsets_timeout_ms: read!(raw, Broker, "remote.list.offsets.request.timeout.ms")?,
            copiers: read!(raw, Broker, "remote.log.manager.copier.thread.pool.size")?,
            readers: read!(raw, Broker, "remote.log.reader.threads")?,
            pending_reads_max: read!(raw, Broker, "remote.log.reader.max.pending.tasks")?,
            index_cache_bytes: read!(raw, Broker, "remote.log.index.file.cache.total.size.bytes")?,
            copy_bytes_per_second: read!(raw, Broker, "remote.log.manager.copy.max.bytes.per.second")?,
            fetch_bytes_per_second: read!(raw, Broker, "remote.log.manager.fetch.max.bytes.per.second")?,
            starts_at_last_tiered_offset: read!(raw, Broker, "follower.fetch.last.tiered.offset.enable")?,
            backup_max_age_ms: read!(raw, Broker, "remote.log.backup.max.age.ms")?,
            delete_grace_ms: read!(raw, Broker, "remote.log.delete.grace.ms")?,
            page_segments: read!(raw, Broker, "remote.log.manifest.page.segments")?,
            orphan_check_interval_ms: read!(raw, Broker, "remote.log.orphan.check.interval.ms")?,
        }))
    }
}

impl TopicRemoteSettings {
    /// The effective settings of a topic with these overrides, from which `topic` was read too.
    pub(super) fn in_force(
        broker: &BrokerSettings,
        overrides: &BTreeMap<String, String>,
        topic: &TopicSettings,
    ) -> Self {
        let is_set = |name| parse_bool(&topic::value(broker, overrides, name)) == Some(true);
        let is_tiered = overrides.contains_key(declared!(Topic, "remote.storage.enable"))
            && is_set(declared!(Topic, "remote.storage.enable"));
        if !is_tiered && broker.remote.is_none() {
            return TopicRemoteSettings::default();
        }
        let or_else = |name, inherit: i64, inherited: i64| match topic::value(broker, overrides, name).parse::<i64>() {
            Ok(value) if value != inherit => value,
            _ => inherited,
        };
        let local_retention_ms = or_else(declared!(Topic, "local.retention.ms"), -2, topic.retention_ms);
        let local_retention_bytes = or_else(declared!(Topic, "local.retention.bytes"), -2, topic.retention_bytes);
        TopicRemoteSettings {
            is_tiered,
            is_backed_up: is_set(declared!(Topic, "remote.backup.enable")),
            is_copy_disabled: is_set(declared!(Topic, "remote.log.copy.disable")),
            deletes_on_disable: is_set(declared!(Topic, "remote.log.delete.on.disable")),
            local_retention_ms,
            local_retention_bytes,
            copy_lag_ms: or_else(declared!(Topic, "remote.copy.lag.ms"), -1, local_retention_ms),
            copy_lag_bytes: or_else(declared!(Topic, "remote.copy.lag.bytes"), -1, local_retention_bytes),
        }
    }

    /// Checks the settings of a topic that is created or altered, as Kafka does.
    pub(super) fn check(&self, broker: &BrokerSettings, topic: &TopicSettings) -> Result<(), ConfigError> {
        if !self.is_tiered {
            return Ok(());
        }
        if broker.remote.is_none() {
            return Err(ConfigError::new(
                "Tiered Storage functionality is disabled in the broker. Topic cannot be configured with remote log \
                 storage.",
            ));
        }
        if topic.compact {
            return Err(ConfigError::new(
                "Remote log storage only supports topics with cleanup.policy=delete or cleanup.policy being an empty \
                 list.",
            )
            .hint("a compacted topic stays on local disk, and is backed up"));
        }
        for (unit, local, total, lag) in [
            ("bytes", self.local_retention_bytes, topic.retention_bytes, self.copy_lag_bytes),
            ("ms", self.local_retention_ms, topic.retention_ms, self.copy_lag_ms),
        ] {
            let invalid =
                |why: String| ConfigError::invalid(&format!("local.retention.{unit}"), &local.to_string(), why);
            if total >= 0 && local == -1 {
                return Err(invalid(format!("Value must not be -1 as retention.{unit} value is set as {total}.")));
            }
            if total >= 0 && local > total {
                return Err(invalid(format!("Value must not be more than retention.{unit} property value: {total}")));
            }
            if self.is_copy_disabled && local != total {
                return Err(ConfigError::new(format!(
                    "When `remote.log.copy.disable` is set to true, the `local.retention.{unit}` and \
                     `retention.{unit}` must be set to the identical value because there will be no more logs copied \
                     to the remote storage."
                )));
            }
            if local >= 0 && lag > local {
                let why = format!("Value must not be more than the local retention: {local}");
                return Err(ConfigError::invalid(&format!("remote.copy.lag.{unit}"), &lag.to_string(), why));
            }
        }
        Ok(())
    }
}

/// Refuses a change of a topic's configs that turns tiering off without agreeing to delete its remote data (KIP-950).
pub fn check_disabling(before: &BTreeMap<String, String>, after: &BTreeMap<String, String>) -> Result<(), ConfigError> {
    let is_set = |configs: &BTreeMap<String, String>, name: &str| {
        configs.get(name).and_then(|value| parse_bool(value.trim())) == Some(true)
    };
    let is_disabled = is_set(before, declared!(Topic, "remote.storage.enable"))
        && !is_set(after, declared!(Topic, "remote.storage.enable"));
    if is_disabled && !is_set(after, declared!(Topic, "remote.log.delete.on.disable")) {
        return Err(ConfigError::new(
            "It is invalid to disable remote storage without deleting remote data. To keep the remote data and make it \
             read only, set `remote.storage.enable=true,remote.log.copy.disable=true`. To disable remote storage and \
             delete the remote data, set `remote.storage.enable=false,remote.log.delete.on.disable=true`.",
        ));
    }
    Ok(())
}

/// Checks a file's settings for the store. Returns warnings about those that have no effect.
pub(super) fn check_store(broker: &BrokerSettings) -> Result<Vec<ConfigError>, ConfigError> {
    let mut warnings = Vec::new();
    let Some(RemoteSettings { store, .. }) = RemoteSettings::read(broker)? else {
        if flag(broker, ENABLE) == Some(true) {
            let message = format!("{ENABLE} is true, but tiered storage is off: kq cannot load Java classes");
            warnings.push(ConfigError::new(message).hint(format!("set {URL}, for example to s3://bucket/prefix")));
        }
        return Ok(warnings);
    };
    for (name, _) in broker.static_values.iter() {
        let own = AIVEN.iter().find(|(aiven, _)| *aiven == name).map_or(name, |(_, own)| *own);
        let why = match own.strip_prefix(OPTION_PREFIX).unwrap_or_default() {
            "credentials_file" | "credentials_provider" | "storage_class" if store.kind != StoreKind::S3 => {
                "it applies only to S3"
            }
            "credentials_file" | "credentials_provider" if store.access_key_id.is_some() => "an access key is set",
            "credentials_provider" if store.options.contains_key("credentials_file") => "a credentials file is set",
            _ => continue,
        };
        warnings.push(ConfigError::new(format!("{name} has no effect: {why}")));
    }
    Ok(warnings)
}

/// The value that is configured under a name or one of its synonyms, unless it is empty.
fn configured<'a>(broker: &'a BrokerSettings, name: &str) -> Option<&'a str> {
    // The store is opened once, and a dynamic value is not validated against it, so it could only stop uploads.
    let is_static = STATIC_PREFIXES.iter().any(|prefix| name.starts_with(*prefix));
    let set = |name: &str| match is_static {
        true => broker.static_values.get(name),
        false => broker.layers().into_iter().find_map(|layer| layer.get(name)),
    };
    let mut synonyms = AIVEN.iter().filter(|(_, own)| *own == name);
    set(name).or_else(|| synonyms.find_map(|(aiven, _)| set(aiven))).map(str::trim).filter(|value| !value.is_empty())
}

fn configured_or_default<'a>(broker: &'a BrokerSettings, name: &str) -> &'a str {
    configured(broker, name).or_else(|| table::find(name)?.default).unwrap_or_default()
}

fn flag(broker: &BrokerSettings, name: &str) -> Option<bool> {
    configured(broker, name).and_then(parse_bool)
}

fn read_store(broker: &BrokerSettings) -> Result<Option<StoreSettings>, ConfigError> {
    let text = |name: &str| configured(broker, name).map(str::to_owned);
    let is_aiven = configured(broker, PLUGIN) == Some(AIVEN_PLUGIN);
    let url = match (text(URL), flag(broker, ENABLE)) {
        (Some(url), None | Some(true)) => url,
        (None, Some(true)) if is_aiven => aiven_url(broker)?,
        _ => return Ok(None),
    };
    let encryption = declared!(StorePlugin, "rsm.config.encryption.enabled");
    if flag(broker, encryption) == Some(true) {
        return Err(ConfigError::invalid(encryption, "true", "kq does not encrypt objects")
            .hint("turn on the bucket's server-side encryption, and remove this line"));
    }
    let (kind, bucket, prefix) = parse_url(&url)?;
    let names = broker.static_values.iter().map(|(name, _)| name).chain(AIVEN.iter().map(|(_, own)| *own));
    let option = |name: &str| Some((name.strip_prefix(OPTION_PREFIX)?.to_owned(), text(name)?));
    let mut options: BTreeMap<String, String> = names.filter_map(option).collect_map();
    if kind == StoreKind::S3
        && flag(broker, declared!(StorePlugin, "rsm.config.storage.aws.certificate.check.enabled")) == Some(false)
    {
        options.entry("allow_invalid_certificates".to_owned()).or_insert_with(|| "true".to_owned());
    }
    if let Some(class) = options.get("storage_class").filter(|_| kind == StoreKind::S3) {
        check_storage_class(class)?;
    }
    let endpoint = text(declared!(Broker, "remote.log.storage.endpoint"));
    check_endpoint(endpoint.as_deref())?;
    let access_key_id = text(declared!(Broker, "remote.log.storage.access.key.id"));
    let secret_access_key = text(declared!(Broker, "remote.log.storage.secret.access.key"));
    if kind == StoreKind::S3 && access_key_id.is_some() != secret_access_key.is_some() {
        let message = "remote.log.storage.access.key.id and remote.log.storage.secret.access.key must be set together";
        return Err(ConfigError::new(message).hint("set both, or neither to use the machine's credentials"));
    }
    let data_dir = broker.log_dirs.first().map_or("kq-data", |dir| dir.trim_end_matches('/'));
    let raw = |name: &'static str| configured_or_default(broker, name);
    let mut store = StoreSettings {
        kind,
        bucket,
        prefix,
        path_style: flag(broker, declared!(Broker, "remote.log.storage.path.style")).unwrap_or(endpoint.is_some()),
        endpoint,
        region: text(declared!(Broker, "remote.log.storage.region")),
        access_key_id,
        secret_access_key,
        options,
        part_bytes: part_bytes(broker, kind)?,
        request_timeout_ms: read!(raw, Broker, "remote.log.storage.request.timeout.ms")?,
        cache_dir: text(declared!(Broker, "remote.log.cache.dir"))
            .unwrap_or_else(|| format!("{data_dir}/{REMOTE_CACHE_DIR}")),
        cache_bytes: u64::try_from(read!(raw, Broker, "remote.log.cache.bytes", i64)?).unwrap_or(u64::MAX),
        chunk_bytes: read!(raw, Broker, "remote.log.cache.chunk.bytes")?,
        read_ahead_bytes: read!(raw, Broker, "remote.log.cache.read.ahead.bytes", i64)?.unsigned_abs(),
    };
    if let Some(connection) = store.options.remove("connection_string").filter(|_| kind == StoreKind::Azure) {
        store.apply_connection_string(&connection)?;
    }
    Ok(Some(store))
}

fn check_endpoint(endpoint: Option<&str>) -> Result<(), ConfigError> {
    let is_plain = |url: &str| (url.starts_with("http://") || url.starts_with("https://")) && !url.contains(['@', '?']);
    if endpoint.is_none_or(is_plain) {
        return Ok(());
    }
    let why = "Expected http://HOST[:PORT] or https://HOST[:PORT], without credentials";
    Err(ConfigError::invalid(declared!(Broker, "remote.log.storage.endpoint"), "[hidden]", why))
}

/// Unknown names pass, because compatible stores have classes of their own.
fn check_storage_class(class: &str) -> Result<(), ConfigError> {
    let why = match class.to_ascii_uppercase().as_str() {
        "GLACIER" | "DEEP_ARCHIVE" => "Consumers and restores cannot read archived objects",
        _ if class.bytes().all(|byte| byte.is_ascii_graphic()) => return Ok(()),
        _ => "Expected the name of a storage class",
    };
    Err(ConfigError::invalid("remote.log.storage.option.storage_class", class, why)
        .hint("set it or rsm.config.storage.s3.storage.class to a class with immediate reads, such as STANDARD_IA"))
}

/// The plugin's sizes for Azure and GCS are not plain synonyms, because they may be below kq's minimum.
fn part_bytes(broker: &BrokerSettings, kind: StoreKind) -> Result<u64, ConfigError> {
    let raw = |name: &'static str| configured_or_default(broker, name);
    let own: u64 = read!(raw, Broker, PART_BYTES)?;
    let name = match kind {
        StoreKind::Azure => declared!(StorePlugin, "rsm.config.storage.azure.upload.block.size"),
        StoreKind::Gcs => declared!(StorePlugin, "rsm.config.storage.gcs.resumable.upload.chunk.size"),
        _ => return Ok(own),
    };
    let (None, Some(text)) = (configured(broker, PART_BYTES), configured(broker, name)) else { return Ok(own) };
    match text.parse::<u64>() {
        Ok(bytes @ 1..=0x7fff_ffff) => Ok(bytes.max(PART_BYTES_MIN)),
        _ => Err(ConfigError::invalid(name, text, "Expected a positive number of bytes below 2 GiB")),
    }
}

/// The type, bucket and prefix of a store's URL.
fn parse_url(url: &str) -> Result<(StoreKind, String, String), ConfigError> {
    // A user may have put credentials into a URL that is wrong.
    let shown = if url.contains(['@', '?']) { "[hidden]" } else { url };
    let invalid = |why: &str| {
        ConfigError::invalid(URL, shown, why)
            .hint("use s3://BUCKET/PREFIX, gs://BUCKET/PREFIX, az://CONTAINER/PREFIX or file:///PATH")
    };
    let (scheme, rest) = url.split_once("://").ok_or_else(|| invalid("Expected a URL"))?;
    let (_, kind) = SCHEMES.iter().find(|(known, _)| *known == scheme).ok_or_else(|| invalid("Unknown scheme"))?;
    let rest = rest.trim_end_matches('/');
    if *kind == StoreKind::Directory {
        return match rest.starts_with('/') {
            true => Ok((*kind, rest.to_owned(), String::new())),
            false => Err(invalid("The path must be absolute, and not the root directory")),
        };
    }
    let is_plain = |c: char| c.is_ascii_alphanumeric() || "-_.=".contains(c);
    if rest.split('/').any(|name| matches!(name, "" | "." | "..") || !name.chars().all(is_plain)) {
        return Err(invalid("The bucket and the parts of the prefix consist of letters, digits and -_.="));
    }
    let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
    Ok((*kind, bucket.to_owned(), prefix.to_owned()))
}

/// The URL that the settings of Aiven's plugin describe.
fn aiven_url(broker: &BrokerSettings) -> Result<String, ConfigError> {
    let class = configured(broker, BACKEND).unwrap_or_default();
    let (scheme, name) = match class.rsplit('.').next() {
        Some("S3Storage") => ("s3", declared!(StorePlugin, "rsm.config.storage.s3.bucket.name")),
        Some("GcsStorage") => ("gs", declared!(StorePlugin, "rsm.config.storage.gcs.bucket.name")),
        Some("AzureBlobStorage") => ("az", declared!(StorePlugin, "rsm.config.storage.azure.container.name")),
        Some("FileSystemStorage") => ("file", declared!(StorePlugin, "rsm.config.storage.root")),
        _ => {
            let why = "Expected a class that ends in S3Storage, GcsStorage, AzureBlobStorage or FileSystemStorage";
            return Err(ConfigError::invalid(BACKEND, class, why).hint(format!("or set {URL}")));
        }
    };
    let bucket = configured(broker, name).ok_or_else(|| ConfigError::new(format!("{BACKEND} needs {name}")))?;
    let prefix = configured(broker, declared!(StorePlugin, "rsm.config.key.prefix")).unwrap_or_default();
    Ok(format!("{scheme}://{}/{}", bucket.trim_end_matches('/'), prefix.trim_matches('/')))
}

#[cfg(test)]
mod tests;
