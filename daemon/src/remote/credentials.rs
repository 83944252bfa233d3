//! Credentials besides the keys in the settings: a rotating file, an AWS provider, and Azure's connection string.

use crate::input::{SECRET_BYTES_MAX, read_text};
use futures::future::BoxFuture;
use kq_config::text::Legacy;
use kq_config::{StoreKind, StoreSettings, parse_properties};
use object_store::CredentialProvider;
use object_store::aws::{AmazonS3ConfigKey as Key, AwsCredential};
use object_store::azure::AzureConfigKey;
use std::path::Path;
use std::sync::{Arc, Mutex, MutexGuard, PoisonError};
use std::time::{Duration, Instant};

pub(super) const AZURE_VARIABLE: &str = "AZURE_STORAGE_CONNECTION_STRING";
pub(super) const RELOAD_INTERVAL: Duration = Duration::from_secs(1);

/// Providers of the AWS SDK for Java, each with a set of variables that makes the library use the same source.
static PROVIDERS: [(&str, &[Key]); 5] = [
    ("EnvironmentVariableCredentialsProvider", &[Key::AccessKeyId, Key::SecretAccessKey]),
    ("WebIdentityTokenFileCredentialsProvider", &[Key::WebIdentityTokenFile, Key::RoleArn]),
    ("ContainerCredentialsProvider", &[Key::ContainerCredentialsRelativeUri]),
    ("ContainerCredentialsProvider", &[Key::ContainerCredentialsFullUri, Key::ContainerAuthorizationTokenFile]),
    ("InstanceProfileCredentialsProvider", &[]),
];

/// S3 keys in a properties file that another process may replace.
#[derive(Debug)]
pub(super) struct CredentialsFile {
    path: String,
    state: Mutex<State>,
}

#[derive(Debug)]
struct State {
    keys: Arc<AwsCredential>,
    read_at: Instant,
    is_failing: bool,
}

impl CredentialsFile {
    pub(crate) fn open(path: &str) -> Result<CredentialsFile, String> {
        let state = State { keys: Arc::new(read_keys(path)?), read_at: Instant::now(), is_failing: false };
        Ok(CredentialsFile { path: path.to_owned(), state: Mutex::new(state) })
    }

    /// Returns true at most once per interval.
    fn begin_reload(&self) -> bool {
        let mut state = self.lock();
        let is_due = state.read_at.elapsed() >= RELOAD_INTERVAL;
        if is_due {
            state.read_at = Instant::now();
        }
        is_due
    }

    /// A failure keeps the previous keys, because the file may be half written.
    fn finish_reload(&self, read: Result<AwsCredential, String>) {
        let mut state = self.lock();
        let was_failing = std::mem::replace(&mut state.is_failing, read.is_err());
        match read {
            Ok(keys) => state.keys = Arc::new(keys),
            Err(why) if !was_failing => tracing::warn!("{why}; the previous keys stay in use"),
            Err(_) => {}
        }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

impl CredentialProvider for CredentialsFile {
    type Credential = AwsCredential;

    // This is the signature that `async_trait` generates.
    fn get_credential<'a, 'future>(&'a self) -> BoxFuture<'future, object_store::Result<Arc<AwsCredential>>>
    where
        'a: 'future,
        Self: 'future,
    {
        Box::pin(async move {
            if self.begin_reload() {
                let path = self.path.clone();
                let read = tokio::task::spawn_blocking(move || read_keys(&path)).await;
                self.finish_reload(read.unwrap_or_else(|error| Err(error.to_string())));
            }
            let keys = Arc::clone(&self.lock().keys);
            Ok(keys)
        })
    }
}

/// Removes the `variables` that would select another identity than the provider `class` does.
pub(super) fn select_provider(class: &str, variables: &mut Vec<(Key, String)>) -> Result<(), String> {
    let name = class.strip_prefix("software.amazon.awssdk.auth.credentials.").unwrap_or(class);
    if name == "DefaultCredentialsProvider" {
        return Ok(());
    }
    if name == "AnonymousCredentialsProvider" {
        variables.push((Key::SkipSignature, "true".to_owned()));
        return Ok(());
    }
    let choices: Vec<&[Key]> = PROVIDERS.iter().filter(|(known, _)| *known == name).map(|(_, keys)| *keys).collect();
    let Some(first) = choices.first() else {
        return Err(format!(
            "kq cannot load the credentials provider {name} (hint: replace it with \
             keys or remote.log.storage.option.credentials_file)"
        ));
    };
    let is_set = |key: &Key| variables.iter().any(|(other, _)| other == key);
    let Some(chosen) = choices.iter().find(|keys| keys.iter().all(is_set)) else {
        let names: Vec<String> = first.iter().map(|key| AsRef::<str>::as_ref(key).to_ascii_uppercase()).collect();
        return Err(format!("{name} needs {} in kqd's environment", names.join(" and ")));
    };
    variables.retain(|(key, _)| chosen.contains(key) || !PROVIDERS.iter().any(|(_, keys)| keys.contains(key)));
    Ok(())
}

/// Applies the value of [`AZURE_VARIABLE`], unless the settings name an account: it may describe another one.
pub(super) fn with_azure_variable(settings: &StoreSettings, value: &str) -> Result<StoreSettings, String> {
    let names_account = |name: &String| {
        matches!(name.parse::<AzureConfigKey>(), Ok(AzureConfigKey::AccountName | AzureConfigKey::UseEmulator))
    };
    let has_account = |store: &StoreSettings| store.access_key_id.is_some() || store.options.keys().any(names_account);
    let mut settings = settings.clone();
    if settings.kind == StoreKind::Azure && !value.trim().is_empty() && !has_account(&settings) {
        settings.apply_connection_string(value).map_err(|error| format!("{AZURE_VARIABLE}: {error}"))?;
        if !has_account(&settings) {
            return Err(format!("{AZURE_VARIABLE} has neither AccountName nor BlobEndpoint"));
        }
    }
    Ok(settings)
}

/// Errors never quote the file's content.
fn read_keys(path: &str) -> Result<AwsCredential, String> {
    let failed = |why: &str| format!("cannot read the credentials file {path}: {why}");
    let text = read_text(Path::new(path), SECRET_BYTES_MAX, Legacy::Latin1).map_err(|e| failed(&e.to_string()))?;
    let entries = parse_properties(&text).map_err(|_| failed("it is not a properties file"))?;
    let find = |name: &str| {
        let entry = entries.iter().rfind(|entry| entry.key.ends_with(name));
        entry.map(|entry| entry.value.trim().to_owned()).filter(|value| !value.is_empty())
    };
    let require = |name: &str| find(name).ok_or_else(|| failed(&format!("it has no {name}")));
    let key_id = require("aws.access.key.id")?;
    let secret_key = require("aws.secret.access.key")?;
    let token = find("aws.session.token");
    // The library panics on a header that it cannot encode.
    if !token.iter().chain([&key_id]).all(|value| value.bytes().all(|byte| byte.is_ascii_graphic())) {
        return Err(failed("the key ID and the token must consist of visible ASCII characters"));
    }
    Ok(AwsCredential { key_id, secret_key, token })
}
