//! The TLS configurations of a node's listeners and outgoing connections, and their replacement when a store changes.

use super::store::{StoreFiles, Stores};
use super::{TlsError, certificate, config};
use crate::tasks;
use kq_base::monitoring::health::CertificateExpiry;
use kq_config::BrokerSettings;
use kq_config::security::TlsSettings;
use rustls::{ClientConfig, ServerConfig};
use std::io;
use std::sync::{Arc, Mutex, PoisonError};
use std::time::Duration;

/// Interval between checks for changed store files.
const WATCH_INTERVAL: Duration = Duration::from_secs(3);

/// The kind of listener that an outgoing connection goes to.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Target {
    InterBroker,
    Controller,
}

/// All TLS configurations of a node.
#[derive(Default)]
pub struct Contexts {
    /// One for each distinct [`TlsSettings`], because decrypting a store is slow.
    contexts: Vec<Context>,
}

struct Context {
    settings: TlsSettings,
    usage: Usage,
    current: Mutex<Arc<Loaded>>,
    /// The error of the last reload, so that it is logged once. The lock is held throughout a reload.
    last_error: Mutex<Option<TlsError>>,
}

/// The connections that share a context.
#[derive(Default)]
struct Usage {
    listeners: Vec<usize>,
    targets: Vec<Target>,
    /// Whether nodes connect to each other with these stores.
    between_nodes: bool,
}

struct Loaded {
    files: StoreFiles,
    stores: Stores,
    expiries: Vec<CertificateExpiry>,
    server: Option<Arc<ServerConfig>>,
    client: Option<Arc<ClientConfig>>,
}

impl Contexts {
    /// Reads and checks every store.
    pub fn load(settings: &BrokerSettings) -> Result<Contexts, TlsError> {
        let security = &settings.security;
        let inter_broker = (settings.cluster.is_cluster() && !settings.listeners.is_empty())
            .then_some(settings.cluster.inter_broker_listener);
        let mut usages = Vec::new();
        for (index, listener) in security.listeners.iter().enumerate() {
            if let Some(tls) = &listener.tls {
                let usage = usage_of(&mut usages, tls);
                usage.listeners.push(index);
                usage.between_nodes |= inter_broker == Some(index) || settings.is_controller_listener(index);
            }
        }
        let clients = [(Target::InterBroker, &security.inter_broker), (Target::Controller, &security.controller)];
        for (target, client) in clients {
            if let Some(tls) = client.tls.as_ref().filter(|_| settings.cluster.is_cluster()) {
                let usage = usage_of(&mut usages, tls);
                usage.targets.push(target);
                usage.between_nodes = true;
            }
        }
        let mut contexts = Vec::new();
        for (settings, usage) in usages {
            let loaded = Loaded::new(&settings, &usage, StoreFiles::read(&settings)?)?;
            if inter_broker.is_some_and(|index| usage.listeners.contains(&index)) {
                config::check_connection(&settings, &loaded.stores, &loaded.stores).map_err(|why| {
                    TlsError(format!("brokers with the inter-broker listener's stores reject each other: {why}"))
                })?;
            }
            contexts.push(Context {
                settings,
                usage,
                current: Mutex::new(Arc::new(loaded)),
                last_error: Mutex::default(),
            });
        }
        Ok(Contexts { contexts })
    }

    pub fn server(&self, listener: usize) -> Option<Arc<ServerConfig>> {
        self.contexts.iter().find(|context| context.usage.listeners.contains(&listener))?.current().server.clone()
    }

    pub(super) fn client(&self, target: Target) -> Option<Arc<ClientConfig>> {
        self.contexts.iter().find(|context| context.usage.targets.contains(&target))?.current().client.clone()
    }

    /// The earliest expiry for each subject, among the certificates in use and their issuers. It reads no file.
    pub fn expiries(&self) -> Vec<CertificateExpiry> {
        let mut earliest: Vec<CertificateExpiry> = Vec::new();
        for context in &self.contexts {
            let loaded = context.current();
            for expiry in &loaded.expiries {
                match earliest.iter_mut().find(|known| known.subject == expiry.subject) {
                    Some(known) => known.expires_at = known.expires_at.min(expiry.expires_at),
                    None => earliest.push(expiry.clone()),
                }
            }
        }
        earliest
    }

    /// Starts a task that reloads changed store files, if there are any files.
    pub fn watch(self: &Arc<Self>) -> io::Result<()> {
        if self.contexts.iter().any(|context| !context.current().files.paths().is_empty()) {
            let contexts = Arc::downgrade(self);
            tasks::runtime()?.spawn(async move {
                loop {
                    tokio::time::sleep(WATCH_INTERVAL).await;
                    let Some(contexts) = contexts.upgrade() else { return };
                    tasks::blocking(move || contexts.reload()).await;
                }
            });
        }
        Ok(())
    }

    /// Reads the store files again, and uses changed ones for new connections. Returns one line for each store that
    /// was rejected; its previous version stays in use.
    pub fn reload(&self) -> Vec<String> {
        let mut problems = Vec::new();
        for context in &self.contexts {
            let mut last_error = context.last_error.lock().unwrap_or_else(PoisonError::into_inner);
            let error = context.reload().err();
            if let Some(error) = &error {
                if last_error.as_ref() != Some(error) {
                    tracing::warn!("the previous TLS stores stay in use: {error}");
                }
                problems.push(error.to_string());
            }
            *last_error = error;
        }
        problems.dedup();
        problems
    }
}

fn usage_of<'a>(usages: &'a mut Vec<(TlsSettings, Usage)>, settings: &TlsSettings) -> &'a mut Usage {
    let index = usages.iter().position(|(known, _)| known == settings).unwrap_or(usages.len());
    if index == usages.len() {
        usages.push((settings.clone(), Usage::default()));
    }
    &mut usages[index].1
}

/// The trust store's other CAs are left out, because a bundle of public CAs always has some that expire.
fn expiries_of(stores: &Stores) -> Vec<CertificateExpiry> {
    let Some(key) = &stores.key else { return Vec::new() };
    let chain = certificate::expiries(&key.cert, stores.trusted.as_deref().unwrap_or_default()).into_iter().enumerate();
    chain
        .map(|(index, (subject, expires_at))| CertificateExpiry { subject, is_issuer: index > 0, expires_at })
        .collect()
}

impl Context {
    fn current(&self) -> Arc<Loaded> {
        Arc::clone(&self.current.lock().unwrap_or_else(PoisonError::into_inner))
    }

    fn reload(&self) -> Result<(), TlsError> {
        let old = self.current();
        let files = StoreFiles::read(&self.settings)?;
        if files == old.files {
            return Ok(());
        }
        let new = Loaded::new(&self.settings, &self.usage, files)?;
        let paths = new.files.paths().join(" and ");
        let checked =
            self.check_names(&old.stores, &new.stores).and_then(|()| self.check_nodes(&old.stores, &new.stores));
        checked.map_err(|why| TlsError(format!("cannot reload {paths}: {why}")))?;
        *self.current.lock().unwrap_or_else(PoisonError::into_inner) = Arc::new(new);
        tracing::info!("reloaded the TLS stores {paths}");
        Ok(())
    }

    /// ACLs depend on the subject, and clients on the alternative names (KIP-978).
    fn check_names(&self, old: &Stores, new: &Stores) -> Result<(), String> {
        let (Some(old), Some(new)) = (old.certificate(), new.certificate()) else { return Ok(()) };
        let [before, after] = [old, new].map(|der| certificate::subject(der).unwrap_or_default());
        if before != after && !self.settings.allow_dn_changes {
            return Err(format!(
                "the certificate's subject changes from {before} to {after} (hint: keep the subject, or restart; \
                 ssl.allow.dn.changes permits this)"
            ));
        }
        let [before, after] = [old, new].map(|der| certificate::alternative_names(der));
        let lost: Vec<&str> = before.difference(&after).map(String::as_str).collect();
        if !lost.is_empty() && !self.settings.allow_san_changes {
            return Err(format!(
                "the certificate loses the subject alternative names {} (hint: keep them, or restart; \
                 ssl.allow.san.changes permits this)",
                lost.join(", ")
            ));
        }
        Ok(())
    }

    /// Nodes reload at different times, so the old and the new stores must accept each other. Old stores that reject
    /// themselves, for example after their certificate has expired, may be replaced by any.
    fn check_nodes(&self, old: &Stores, new: &Stores) -> Result<(), String> {
        if !self.usage.between_nodes || config::check_connection(&self.settings, old, old).is_err() {
            return Ok(());
        }
        for (from, to) in [(new, new), (old, new), (new, old)] {
            config::check_connection(&self.settings, from, to).map_err(|why| {
                format!("the old and the new stores must accept each other, or nodes could not connect: {why}")
            })?;
        }
        Ok(())
    }
}

impl Loaded {
    fn new(settings: &TlsSettings, usage: &Usage, files: StoreFiles) -> Result<Loaded, TlsError> {
        let stores = Stores::decode(settings, &files)?;
        let server = (!usage.listeners.is_empty()).then(|| config::server(settings, &stores)).transpose()?;
        let client = (!usage.targets.is_empty()).then(|| config::client(settings, &stores)).transpose()?;
        let expiries = expiries_of(&stores);
        Ok(Loaded { files, stores, expiries, server, client })
    }
}
