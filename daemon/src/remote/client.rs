//! The `object_store` client for S3, GCS or Azure: its options, the prefix of its keys, and errors without credentials.

use super::credentials::{AZURE_VARIABLE, CredentialsFile, select_provider, with_azure_variable};
use super::transport::Connector;
use bytes::Bytes;
use kq_config::{StoreKind, StoreSettings};
use kq_remote::{StoreError, StoreErrorKind, StoreResult};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, Checksum};
use object_store::azure::{AzureAccessKey, AzureConfigKey, AzureCredential, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::path::Path;
use object_store::{
    Attribute, Attributes, BackoffConfig, Certificate, ClientOptions, Error, ObjectStore, ObjectStoreExt, RetryConfig,
};
use reqwest::Url;
use std::ops::Range;
use std::str::FromStr;
use std::sync::Arc;
use std::time::Duration;

/// The core retries a failed job itself, and reports the outage meanwhile.
const RETRIES_MAX: usize = 3;
/// Shorter values of options are words such as `true`, and are not hidden.
const SECRET_BYTES_MIN: usize = 8;
const CAUSE_CHARS_MAX: usize = 300;
/// How `object_store` begins the text of a failed response. The type of that error is private.
const STATUS_PREFIX: &str = "Server returned non-2xx status code: ";
/// The error codes for a missing object. Any other 404 comes from a missing bucket or a wrong endpoint.
const MISSING_OBJECT: [&str; 2] = ["NoSuchKey", "BlobNotFound"];
const CHECKSUM: &str = "checksum";
const CREDENTIALS_FILE: &str = "credentials_file";
const CREDENTIALS_PROVIDER: &str = "credentials_provider";
const STORAGE_CLASS: &str = "storage_class";
/// The options that are kq's own, and not the library's. None of them is secret.
const OWN_OPTIONS: [&str; 4] = [CHECKSUM, CREDENTIALS_FILE, CREDENTIALS_PROVIDER, STORAGE_CLASS];

pub(super) struct Client {
    pub store: Box<dyn ObjectStore>,
    pub url: String,
    /// Only segments get the storage class: manifests are replaced often, and colder classes bill a minimum duration.
    pub segment_attributes: Attributes,
    /// Empty, or ends in `/`.
    prefix: String,
    secrets: Vec<String>,
}

impl Client {
    /// # Errors
    /// Returns a one-line message if an option or a credential file is wrong.
    pub(crate) fn new(settings: &StoreSettings) -> Result<Client, String> {
        let settings = &with_azure_variable(settings, &std::env::var(AZURE_VARIABLE).unwrap_or_default())?;
        let failed = |why: String| {
            format!("cannot use the remote store {}: {}", settings.url(), sanitize(&why, &secrets(settings)))
        };
        build(settings).map(|store| Client::over(store, settings)).map_err(failed)
    }

    pub(crate) fn over(store: Box<dyn ObjectStore>, settings: &StoreSettings) -> Client {
        let prefix = if settings.prefix.is_empty() { String::new() } else { format!("{}/", settings.prefix) };
        let mut segment_attributes = Attributes::new();
        if let Some(class) = settings.options.get(STORAGE_CLASS).filter(|_| settings.kind == StoreKind::S3) {
            segment_attributes.insert(Attribute::StorageClass, class.clone().into());
        }
        Client { store, url: settings.url(), segment_attributes, prefix, secrets: secrets(settings) }
    }

    pub(crate) fn path(&self, key: &str) -> StoreResult<Path> {
        Path::parse(format!("{}{key}", self.prefix)).map_err(|error| self.error("use", key, &error.into()))
    }

    /// The key of a listed object.
    pub(crate) fn key(&self, path: &Path) -> Option<String> {
        let path: &str = path.as_ref();
        path.strip_prefix(&self.prefix).map(str::to_owned)
    }

    pub(crate) async fn read(&self, key: &str, range: Range<u64>) -> StoreResult<Bytes> {
        let path = self.path(key)?;
        let bytes = self.store.get_range(&path, range.clone()).await.map_err(|e| self.error("read", key, &e))?;
        if bytes.len() as u64 == range.end - range.start { Ok(bytes) } else { Err(truncated(key)) }
    }

    /// Only the status and the error code of a response are kept, because its body may quote the request's credentials.
    pub(crate) fn error(&self, verb: &str, key: &str, error: &Error) -> StoreError {
        let causes =
            std::iter::successors(Some(error as &(dyn std::error::Error + 'static)), |error| (*error).source());
        let text = causes.last().map(ToString::to_string).unwrap_or_default();
        let code = text.split_once("<Code>").and_then(|(_, rest)| rest.split_once('<')).map_or("", |(code, _)| code);
        let status = text.strip_prefix(STATUS_PREFIX).and_then(|rest| rest.split(':').next());
        let summary = status.or_else(|| text.split('<').next()).unwrap_or_default().trim();
        let cause = if code.is_empty() { summary.to_owned() } else { format!("{summary}, {code}") };
        let (kind, hint) = match error {
            Error::NotFound { .. } if MISSING_OBJECT.contains(&code) => (StoreErrorKind::NotFound, ""),
            Error::AlreadyExists { .. } | Error::Precondition { .. } => (StoreErrorKind::Conflict, ""),
            Error::NotFound { .. } => {
                (StoreErrorKind::Unavailable, " (hint: check the bucket's name and the endpoint)")
            }
            Error::PermissionDenied { .. } | Error::Unauthenticated { .. } => {
                (StoreErrorKind::Unavailable, " (hint: check the credentials and their permissions)")
            }
            _ => (StoreErrorKind::Unavailable, ""),
        };
        StoreError::new(kind, format!("cannot {verb} {}/{key}: {}{hint}", self.url, sanitize(&cause, &self.secrets)))
    }
}

pub(super) fn truncated(key: &str) -> StoreError {
    StoreError::new(StoreErrorKind::Damaged, format!("the remote object {key} is damaged: it is truncated"))
}

fn secrets(settings: &StoreSettings) -> Vec<String> {
    let options = settings.options.iter().filter(|(name, _)| !OWN_OPTIONS.contains(&name.as_str()));
    let values = options.map(|(_, value)| value).chain(&settings.secret_access_key);
    values.filter(|value| value.len() >= SECRET_BYTES_MIN).cloned().collect()
}

/// One short line without secrets.
fn sanitize(text: &str, secrets: &[String]) -> String {
    let text = secrets.iter().fold(text.to_owned(), |text, secret| text.replace(secret.as_str(), "[hidden]"));
    text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(CAUSE_CHARS_MAX).collect()
}

fn build(settings: &StoreSettings) -> Result<Box<dyn ObjectStore>, String> {
    let retry = RetryConfig {
        backoff: BackoffConfig::default(),
        max_retries: RETRIES_MAX,
        retry_timeout: Duration::from_millis(settings.request_timeout_ms.unsigned_abs()),
    };
    let bucket = settings.bucket.as_str();
    let key_id = &settings.access_key_id;
    let secret = &settings.secret_access_key;
    let region = &settings.region;
    let endpoint = endpoint(settings)?;
    // The library panics on a request that it cannot encode.
    if region.as_ref().is_some_and(|region| !region.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'-')) {
        return Err("remote.log.storage.region must consist of letters, digits and hyphens".to_owned());
    }
    if key_id.as_ref().is_some_and(|id| !id.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err("remote.log.storage.access.key.id must consist of visible ASCII characters".to_owned());
    }
    let has_checksum = settings.options.get(CHECKSUM).map_or(Ok(true), |value| value.parse::<bool>());
    let has_checksum =
        has_checksum.map_err(|_| format!("remote.log.storage.option.{CHECKSUM} must be true or false"))?;
    let adds_md5 = has_checksum && settings.kind != StoreKind::S3;
    let mut connector = Connector { timeout: retry.retry_timeout, adds_md5, shared_key: None };
    let store = match settings.kind {
        StoreKind::Gcs => {
            let mut builder = GoogleCloudStorageBuilder::from_env().with_bucket_name(bucket).with_retry(retry);
            if let Some(endpoint) = &endpoint {
                builder = builder.with_base_url(endpoint);
            }
            for (key, value) in options::<GoogleConfigKey>(settings, &[])? {
                builder = builder.with_config(key, value);
            }
            builder.with_http_connector(connector).build().map(boxed)
        }
        StoreKind::Azure => {
            let mut builder = MicrosoftAzureBuilder::from_env().with_container_name(bucket).with_retry(retry);
            let own = [("account_name", key_id), ("account_key", secret), ("endpoint", &endpoint)];
            for (key, value) in options::<AzureConfigKey>(settings, &own)? {
                builder = builder.with_config(key, value);
            }
            let key = builder.get_config_value(&AzureConfigKey::AccessKey);
            let key = key.and_then(|key| AzureAccessKey::try_new(&key).ok()).map(AzureCredential::AccessKey);
            connector.shared_key = builder.get_config_value(&AzureConfigKey::AccountName).zip(key.map(Arc::new));
            // The library keeps the emulator's default key private, so such a request cannot be signed again.
            let emulator = builder.get_config_value(&AzureConfigKey::UseEmulator);
            connector.adds_md5 &= connector.shared_key.is_some() || emulator.is_none_or(|value| value == "false");
            builder.with_http_connector(connector).build().map(boxed)
        }
        _ => {
            let own = [
                ("aws_access_key_id", key_id),
                ("aws_secret_access_key", secret),
                ("aws_region", region),
                ("aws_endpoint_url_s3", &endpoint),
            ];
            // The signature covers the checksum's header, so the body needs no hash of its own.
            let mut builder = AmazonS3Builder::new().with_client_options(aws_ca_bundle()?).with_unsigned_payload(true);
            if has_checksum {
                builder = builder.with_checksum_algorithm(Checksum::SHA256);
            }
            let mut variables = aws_environment(key_id.is_some());
            match (key_id, settings.options.get(CREDENTIALS_FILE), settings.options.get(CREDENTIALS_PROVIDER)) {
                (None, Some(path), _) => builder = builder.with_credentials(Arc::new(CredentialsFile::open(path)?)),
                (None, None, Some(class)) => {
                    // Release 0.3.0 starts with any class.
                    if let Err(why) = select_provider(class, &mut variables) {
                        tracing::warn!("using the default AWS identity: {why}");
                    }
                }
                _ => {}
            }
            for (key, value) in variables.into_iter().chain(options(settings, &own)?) {
                builder = builder.with_config(key, value);
            }
            let url = builder.get_config_value(&AmazonS3ConfigKey::S3Endpoint);
            let url = url.or_else(|| builder.get_config_value(&AmazonS3ConfigKey::Endpoint));
            if endpoint.is_none() && url.as_ref().is_some_and(|url| url.starts_with("http://")) {
                builder = builder.with_allow_http(true);
            }
            // An endpoint from the environment does not have the bucket in its hostname.
            let is_aws = url.is_none();
            // The wildcard in AWS's certificate does not match a bucket with a dot.
            if !settings.path_style && (endpoint.is_some() || (is_aws && !bucket.contains('.'))) {
                builder = builder.with_virtual_hosted_style_request(true);
            }
            builder.with_bucket_name(bucket).with_retry(retry).with_http_connector(connector).build().map(boxed)
        }
    };
    store.map_err(|error| error.to_string())
}

fn boxed(store: impl ObjectStore) -> Box<dyn ObjectStore> {
    Box::new(store)
}

/// The endpoint as the library needs it: for S3 without path style, its hostname begins with the bucket.
fn endpoint(settings: &StoreSettings) -> Result<Option<String>, String> {
    let Some(endpoint) = &settings.endpoint else { return Ok(None) };
    let mut url = Url::parse(endpoint).map_err(|error| format!("remote.log.storage.endpoint is not a URL: {error}"))?;
    if settings.kind == StoreKind::S3 && !settings.path_style {
        let host = format!("{}.{}", settings.bucket, url.host_str().unwrap_or_default());
        url.set_host(Some(&host))
            .map_err(|_| format!("{host} is not a hostname (hint: set remote.log.storage.path.style=true)"))?;
    }
    Ok(Some(url.as_str().trim_end_matches('/').to_owned()))
}

/// Options that also trust the certificates in the file that `AWS_CA_BUNDLE` names.
fn aws_ca_bundle() -> Result<ClientOptions, String> {
    let Some(path) = std::env::var("AWS_CA_BUNDLE").ok().filter(|path| !path.is_empty()) else {
        return Ok(ClientOptions::new());
    };
    let pem = crate::input::read_bytes(std::path::Path::new(&path), crate::input::CONFIG_BYTES_MAX)
        .map_err(|error| format!("cannot read AWS_CA_BUNDLE {path}: {error}"))?;
    let certificates =
        Certificate::from_pem_bundle(&pem).map_err(|error| format!("cannot parse AWS_CA_BUNDLE {path}: {error}"))?;
    Ok(certificates.into_iter().fold(ClientOptions::new(), ClientOptions::with_root_certificate))
}

/// The options in `AWS_*` variables. A session token there does not belong to keys from the settings.
fn aws_environment(has_keys: bool) -> Vec<(AmazonS3ConfigKey, String)> {
    let variables = std::env::vars_os().filter_map(|(name, value)| {
        let name = name.to_str().filter(|name| name.starts_with("AWS_"))?.to_ascii_lowercase();
        Some((name.parse::<AmazonS3ConfigKey>().ok()?, value.into_string().ok()?))
    });
    variables.filter(|(key, _)| !(has_keys && *key == AmazonS3ConfigKey::Token)).collect()
}

/// The library's options. Later ones override earlier ones: the defaults, `own`, and `remote.log.storage.option.*`.
fn options<K: FromStr>(settings: &StoreSettings, own: &[(&str, &Option<String>)]) -> Result<Vec<(K, String)>, String> {
    crate::tls::check_cert_file_size()?;
    let mut all: Vec<(&str, String)> = Vec::new();
    if settings.endpoint.as_ref().is_some_and(|endpoint| endpoint.starts_with("http://")) {
        all.push(("allow_http", "true".to_owned()));
        // No request needs TLS then, so a machine without CA certificates can use the store.
        let has_file = settings.kind == StoreKind::S3 && settings.options.contains_key(CREDENTIALS_FILE);
        if settings.secret_access_key.is_some() || has_file {
            all.push(("disable_system_certificates", "true".to_owned()));
        }
    }
    all.extend(own.iter().filter_map(|&(name, value)| Some((name, value.clone()?))));
    all.extend(settings.options.iter().map(|(name, value)| (name.as_str(), value.clone())));
    let parse = |(name, value): (&str, String)| match name.parse::<K>() {
        Ok(key) => Ok((key, value)),
        Err(_) => Err(format!("remote.log.storage.option.{name} is not an option of this type of store")),
    };
    all.into_iter().filter(|(name, _)| !OWN_OPTIONS.contains(name)).map(parse).collect()
}
