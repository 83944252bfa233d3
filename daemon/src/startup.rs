//! Broker startup and shutdown.

use crate::bootstrap::{discover_cluster_id, is_broker_running, is_signalled};
use crate::cli::{LoadedConfig, Options};
use crate::cluster_id_file::ClusterIdFile;
use crate::disk::{self, LogDirs, StorageWorkers, StoredCluster};
use crate::event_loop::{Completion, EffectExecutor, EventLoop, ListenSocket, LoopExit, SIGNAL_DEBOUNCE};
use crate::http::calls::LoopHandle;
use crate::kerberos::{self, Acceptor};
use crate::logging::Logger;
use crate::net::listener::{SocketSizes, bind_all, explicit_buffer_size};
use crate::net::network::{self, Network, THREAD_CORES_MIN};
use crate::net::own_name;
use crate::ports::Ports;
use crate::random::Random;
use crate::remote::RemoteWorkers;
use crate::runtime::mailbox::Mailbox;
use crate::runtime::memory;
use crate::runtime::poller::Poller;
use crate::start_watch::StartWatch;
use crate::telemetry::Exporter;
use crate::tls::Contexts;
use crate::{logging, oauth, zookeeper};
use kq::broker::Endpoint;
use kq::engine::{EngineConfig, LogDirFacts, Machine, assemble};
use kq_base::event::Level;
use kq_base::types::Uuid;
use kq_config::{BrokerSettings, Listener};
use kq_security::sasl::TokenValidator;
use kq_storage::LogDir;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// The most writer threads for one log directory. Each copies gigabytes a second into the page cache.
const WRITERS_MAX: usize = 8;

/// The addresses at which the broker can be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Addresses {
    /// The advertised address of each listener, as `NAME://host:port`.
    pub listeners: Vec<String>,
    /// The address for health checks and metrics, as `host:port`.
    pub http: Option<String>,
    /// The URL of the schema registry.
    pub registry: Option<String>,
}

/// Runs a broker until it is stopped. `on_ready` is called once, when the broker accepts clients.
///
/// # Errors
/// Returns a one-line message for stderr.
pub(crate) fn run(options: &Options, loaded: LoadedConfig, on_ready: impl FnOnce(&Addresses)) -> Result<(), String> {
    let settings = Arc::new(loaded.settings);
    let closing = Arc::new(AtomicBool::new(false));
    let signals = catch_signals(options, &closing).map_err(|e| format!("cannot install signal handlers: {e}"))?;
    raise_open_files();
    let mut random = Random::open()?;
    let seed = [random.number()?, random.number()?];
    let entropy = random.bytes::<32>()?;
    let tls = Arc::new(load_stores(&settings).inspect_err(|why| log_failed_start(options, &settings, why))?);
    let telemetry = Exporter::start(&settings).inspect_err(|why| log_failed_start(options, &settings, why))?;
    let acceptor = Acceptor::start(&settings).inspect_err(|why| log_failed_start(options, &settings, why))?;
    // Open the directories before the ports, so that a second kqd on the same data reports that conflict.
    let no_loop = |e| format!("cannot set up the event loop: {e}");
    let mailbox = Mailbox::new().map_err(no_loop)?;
    let poller = Poller::new().map_err(no_loop)?;
    let storage_dirs = disk::storage_dirs(&settings);
    let formatted_users =
        disk::read_initial_users(&storage_dirs).inspect_err(|why| log_failed_start(options, &settings, why))?;
    let formatted_features =
        disk::read_initial_features(&storage_dirs).inspect_err(|why| log_failed_start(options, &settings, why))?;
    let required_id = loaded.cluster_id;
    let cluster_name = loaded.cluster_name;
    let topics = loaded.topics;
    let id_file = ClusterIdFile::open(&settings, options.config.as_deref())
        .inspect_err(|why| log_failed_start(options, &settings, why))?;
    let id = |stored, new_id: &mut dyn FnMut() -> Result<Uuid, String>| {
        let mut stored = require_cluster_id(stored, required_id)?;
        if let Some(file) = &id_file {
            stored = file.apply_to(&settings, stored)?;
        }
        cluster_id(&settings, &signals, stored, new_id)
    };
    let awaited = id_file.as_ref().map_or(Ok(()), |file| file.await_cluster_or_disks(&settings, &signals));
    let dirs = match awaited.and_then(|()| disk::open_all(&settings, options.accept_lost_logs, id, || random.id())) {
        // Nothing has been changed yet, so this is a clean stop.
        Err(why) if is_signalled(&signals) => {
            eprintln!("kqd: {why}");
            return Ok(());
        }
        opened => opened.inspect_err(|why| log_failed_start(options, &settings, why))?,
    };
    logging::install(open_logger(options, &settings)?).map_err(|e| format!("cannot start a thread: {e}"))?;
    let mut warnings = loaded.warnings;
    let remote_results = mailbox.sender(Completion::or_fatal(Completion::Remote));
    let outcome = RemoteWorkers::start(&settings, remote_results).and_then(|remote| {
        let (sockets, ports, endpoints, addresses) = bind(&settings, &mut warnings)?;
        let validator = start_security(&settings, &tls, &dirs)?;
        let event_loop = LoopHandle::new(mailbox.sender(Completion::Call));
        let servers = ports.serve(&settings, &endpoints, (&tls, validator.as_ref()), &event_loop);
        Ok((remote, sockets, servers.map_err(|e| format!("cannot serve HTTP: {e}"))?, endpoints, addresses, validator))
    });
    let (remote, sockets, servers, endpoints, addresses, validator) = match outcome {
        Ok(bound) => bound,
        Err(why) => {
            tracing::error!("cannot start: {why}");
            dirs.loaded.iter().for_each(LogDir::abandon);
            return Err(why);
        }
    };
    log_startup(&settings, &loaded.notes, &dirs);
    dirs.record_metadata_dir();
    warnings.extend(disk::metadata_dir::unused_setting_warning(&settings, dirs.loaded[0].path()));
    warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
    own_name::warn_if_loopback(&settings, &endpoints);
    let LogDirs { cluster_id, loaded, ids, unusable, locks: _locks, has_partitions, placeholders, .. } = dirs;
    let resolve = |dir: &String| std::fs::canonicalize(dir).unwrap_or_else(|_| dir.into());
    let has_joined = has_partitions || id_file.as_ref().is_some_and(|file| file.id.is_some());
    let config = EngineConfig {
        settings: Arc::clone(&settings),
        cluster_id,
        endpoints,
        seed,
        entropy: Some(entropy),
        is_cluster_id_placeholder: required_id.is_none() && settings.cluster.new_cluster_id() == Some(cluster_id),
        cluster_name,
        log_dirs: LogDirFacts { ids, has_joined, ..LogDirFacts::default() },
        accepts_lost_logs: options.accept_lost_logs,
        accepts_damaged_metadata: options.accept_damaged_metadata,
        log_level: if options.debug { Level::Debug } else { Level::Info },
        gss_acceptor: Some(acceptor),
        token_validator: validator.map(|validator| validator as _),
        initial_credentials: formatted_users,
        initial_features: formatted_features,
        startup_topics: topics,
        memory_limit: memory::limit(),
        hard_memory_limit: memory::hard_limit(),
        tuning: kq_flow::Tuning::DEFAULT,
    };
    let start_watch = StartWatch::begin()?;
    let cores = network::cores();
    let storage_results = mailbox.sender(Completion::Storage);
    let workers = StorageWorkers::start(loaded.len(), &settings, &storage_results, (cores / 2).clamp(2, WRITERS_MAX))?;
    let machine = Machine {
        dirs: loaded,
        unusable_dirs: unusable.into_iter().map(|(path, _)| path).collect(),
        real_paths: settings.log_dirs.iter().map(resolve).collect(),
        has_spare_cores: cores >= THREAD_CORES_MIN,
    };
    let (node, storage) = assemble(config, machine);
    let network_events = mailbox.sender(Completion::or_fatal(Completion::Network));
    let network = Network::new(cores, poller.epoll(), Arc::clone(&settings), network_events);
    let mut executor = EffectExecutor::new(storage, workers, network, mailbox, settings, options.clone(), tls);
    executor.placeholders = placeholders;
    executor.cluster_id_file = id_file;
    executor.remote = remote;
    executor.telemetry = telemetry;
    let mut drive = EventLoop::new(node, poller, executor, sockets, signals)?;
    let end = drive.run(|executor| {
        drop(start_watch);
        if options.accept_damaged_metadata {
            executor.storage.rename_unopened_logs();
        }
        executor.storage.metadata_caught_up();
        executor.start_storage_jobs();
        let http = addresses.http.as_deref().unwrap_or("off");
        let audience = if executor.settings.listeners.is_empty() { "the quorum" } else { "clients" };
        tracing::info!("serving {audience} at {}; http at {http}", addresses.listeners.join(", "));
        addresses.registry.iter().for_each(|url| tracing::info!("serving the schema registry at {url}"));
        if options.container {
            log_container_start(&executor.settings, cores);
        }
        logging::flush();
        on_ready(&addresses);
    });
    drop(servers);
    let can_mark_clean = drive.can_mark_clean_shutdown();
    let mut executor = drive.into_executor();
    // Closing the logs may take a while. Disconnect clients first, so that they move to other brokers.
    executor.network.shut_down();
    if let Some(zookeeper) = &mut executor.zookeeper {
        zookeeper.close();
    }
    finish(executor, end, can_mark_clean, closing)
}

/// Reads and checks the key stores, trust stores and listeners' keytabs, and prepares the login to ZooKeeper.
///
/// # Errors
/// Returns a one-line message for the first store that cannot be used.
pub(crate) fn load_stores(settings: &BrokerSettings) -> Result<Contexts, String> {
    if settings.cluster.zookeeper.is_some() {
        kerberos::set_zookeeper_login(settings.security.zookeeper.kerberos.clone());
        zookeeper::zookeeper_connector(&settings.security.zookeeper)?;
    }
    Acceptor::load(settings)?;
    Contexts::load(settings).map_err(|error| error.to_string())
}

/// Closes all connections, and the logs if the loop has ended cleanly.
fn finish(
    executor: EffectExecutor,
    end: Result<LoopExit, String>,
    can_mark_clean: bool,
    closing: Arc<AtomicBool>,
) -> Result<(), String> {
    match end {
        Ok(LoopExit::Stopped) if !can_mark_clean => {
            tracing::warn!("stopped while the logs were being opened: the next start will check them");
            Ok(())
        }
        Ok(LoopExit::Stopped) => {
            // After this delay, another signal exits immediately.
            let later = thread::Builder::new().spawn(move || {
                thread::sleep(SIGNAL_DEBOUNCE);
                closing.store(true, Ordering::SeqCst);
            });
            drop(later);
            let closed = executor.close_logs();
            match &closed {
                Ok(()) => tracing::info!("stopped cleanly: everything is on disk"),
                Err(why) => tracing::error!("stopped, but not cleanly: {why}"),
            }
            closed
        }
        Ok(LoopExit::Killed) => {
            tracing::warn!("stopped immediately by a second signal: the next start will check the logs");
            Err("stopped immediately by a second signal".into())
        }
        Err(why) => {
            tracing::error!("fatal error: {why}");
            Err(why)
        }
    }
}

/// Protects the stored credentials, starts watching the TLS stores, and returns the validator for OAuth tokens.
fn start_security(
    settings: &BrokerSettings,
    tls: &Arc<Contexts>,
    dirs: &LogDirs,
) -> Result<Option<Arc<dyn TokenValidator>>, String> {
    if settings.security.listeners.iter().any(|listener| listener.sasl.is_some() || listener.tls.is_some()) {
        dirs.protect_metadata_log();
    }
    tls.watch().map_err(|e| format!("cannot start the thread that watches the TLS stores: {e}"))?;
    oauth::start_validator(settings)
}

/// Determines the cluster id. It comes from ZooKeeper if metadata is stored there, otherwise from the log directories,
/// then from a running cluster. If none has one, it is a new id or, for several initial voters, their placeholder.
fn cluster_id(
    settings: &BrokerSettings,
    signals: &UnixStream,
    stored: StoredCluster,
    new_id: &mut dyn FnMut() -> Result<Uuid, String>,
) -> Result<Uuid, String> {
    let Some(ensemble) = &settings.cluster.zookeeper else {
        return stored.id.map_or_else(|| discover_cluster_id(settings, signals, new_id), Ok);
    };
    let node = settings.node_id;
    let cluster = zookeeper::find_cluster(ensemble, &settings.security.zookeeper, node, stored, new_id, || {
        is_signalled(signals)
    })?;
    // After a crash the registration outlives its broker, so only a response proves a duplicate.
    match cluster.broker_address.filter(|(host, port)| is_broker_running(settings, host, *port, cluster.id)) {
        Some((host, port)) => Err(format!(
            "duplicate broker.id {node}: the running broker at {host}:{port} is registered with it in ZooKeeper \
             (hint: if the configuration was copied from that broker, set another broker.id in it and start again)"
        )),
        None => Ok(cluster.id),
    }
}

/// Applies `CLUSTER_ID`: new log directories take it, and formatted ones must have it.
fn require_cluster_id(stored: StoredCluster, required: Option<Uuid>) -> Result<StoredCluster, String> {
    match (stored.id, required) {
        (Some(id), Some(required)) if id != required => Err(format!(
            "CLUSTER_ID is {required}, but the log directories belong to cluster {id} (hint: correct CLUSTER_ID, or \
             use empty log directories)"
        )),
        _ => Ok(StoredCluster { id: stored.id.or(required), ..stored }),
    }
}

/// Appends the reason for a failed start to `server.log`, if possible. The file is not rotated, because a running
/// broker may be writing to it.
fn log_failed_start(options: &Options, settings: &BrokerSettings, why: &str) {
    if options.container {
        return;
    }
    let dir = PathBuf::from(settings.server_log_dir());
    let mut logger = Logger::new().with_json(settings.server_log_is_json);
    if std::fs::create_dir_all(&dir).and_then(|()| logger.open(&dir.join("server.log"), u64::MAX, 0)).is_ok() {
        logger.error(&format!("cannot start: {why}"));
    }
}

/// Delivers stop signals to the event loop as bytes on the returned socket. Once `closing` is set, a signal exits the
/// process.
fn catch_signals(options: &Options, closing: &Arc<AtomicBool>) -> std::io::Result<UnixStream> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    // Closing the terminal stops the broker, unless it was started with `nohup`.
    let hangup = (!is_ignored(SIGHUP)).then_some(SIGHUP);
    for signal in [SIGTERM, SIGINT].into_iter().chain(hangup) {
        signal_hook::low_level::pipe::register(signal, theirs.try_clone()?)?;
        signal_hook::flag::register_conditional_shutdown(signal, 1, Arc::clone(closing))?;
    }
    // Makes a write beyond the file size limit return an error instead of killing the process.
    signal_hook::flag::register(SIGXFSZ, Arc::new(AtomicBool::new(false)))?;
    if options.exit_with_parent {
        set_parent_process_death_signal(Some(Signal::TERM))?;
    }
    Ok(ours)
}

/// Whether this process was started with the signal ignored.
fn is_ignored(signal: i32) -> bool {
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let mask = status.lines().find_map(|line| line.strip_prefix("SigIgn:"));
    mask.and_then(|mask| u64::from_str_radix(mask.trim(), 16).ok()).is_some_and(|mask| mask >> (signal - 1) & 1 == 1)
}

/// Raises the soft limit on open files to the hard limit, for connections and segments.
fn raise_open_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

fn open_logger(options: &Options, settings: &BrokerSettings) -> Result<Logger, String> {
    let mut notes = Logger::new().with_json(settings.server_log_is_json);
    if !options.quiet {
        notes = notes.to_stderr();
    }
    if options.debug {
        notes = notes.with_debug();
    }
    if options.container {
        return Ok(notes);
    }
    let dir = settings.server_log_dir();
    let path = Path::new(&dir).join("server.log");
    std::fs::create_dir_all(&dir).map_err(|e| format!("cannot create the directory {dir} for server.log: {e}"))?;
    let max_bytes = u64::try_from(settings.server_log_max_bytes).unwrap_or(u64::MAX);
    let keep = usize::try_from(settings.server_log_files).unwrap_or(0);
    notes.open(&path, max_bytes, keep).map_err(|e| format!("cannot write {}: {e}", path.display()))?;
    Ok(notes)
}

type Bindings = (Vec<ListenSocket>, Ports, Vec<Endpoint>, Addresses);

fn bind(settings: &BrokerSettings, warnings: &mut Vec<String>) -> Result<Bindings, String> {
    let backlog = settings.socket_listen_backlog_size;
    // An open port suggests that the broker is ready, so only bind here. The event loop listens later.
    let sizes = SocketSizes {
        backlog: None,
        receive: explicit_buffer_size(settings.socket_receive_buffer_bytes),
        send: explicit_buffer_size(settings.socket_send_buffer_bytes),
    };
    let mut sockets = Vec::new();
    let mut endpoints = Vec::new();
    let mut addresses = Addresses { listeners: Vec::new(), http: None, registry: None };
    for (index, listener) in settings.listeners.iter().enumerate() {
        let bound = bind_all(&listener.host, listener.port, sizes)?;
        sockets.extend(bound.sockets.into_iter().map(|socket| ListenSocket { listener: index, socket, backlog }));
        let advertised = settings
            .advertised_listeners
            .iter()
            .find(|advertised| advertised.name == listener.name)
            .unwrap_or(listener);
        let port = if advertised.port == 0 { bound.port } else { advertised.port };
        let advertised = Listener {
            host: advertised_host(&advertised.host, settings.cluster.is_cluster()),
            port,
            ..advertised.clone()
        };
        addresses.listeners.push(advertised.url());
        endpoints.push(Endpoint { host: advertised.host, port });
    }
    for (index, listener) in (settings.listeners.len()..).zip(&settings.cluster.controller_listeners) {
        let bound = bind_all(&listener.host, listener.port, SocketSizes { backlog: Some(backlog), ..sizes })?;
        if settings.listeners.is_empty() {
            // A controller-only node has no other listener to report.
            addresses.listeners.push(Listener { port: bound.port, ..listener.clone() }.url());
        }
        sockets.extend(bound.sockets.into_iter().map(|socket| ListenSocket { listener: index, socket, backlog }));
    }
    let ports = Ports::bind(settings, backlog, warnings)?;
    addresses.http = ports.admin_address();
    addresses.registry = ports.registry_url(settings, &endpoints);
    Ok((sockets, ports, endpoints, addresses))
}

/// The host to advertise. A wildcard becomes this machine's hostname, or `localhost` if that does not resolve. A
/// cluster node always uses its hostname: if it started before DNS did, `localhost` would point other nodes at
/// themselves.
fn advertised_host(host: &str, in_cluster: bool) -> String {
    let unspecified = host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    if !host.is_empty() && !unspecified {
        return host.to_owned();
    }
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if in_cluster || (name.as_str(), 0).to_socket_addrs().is_ok() { name } else { "localhost".into() }
}

/// Logs the resources in use, and the lines of Kafka's log that Testcontainers and health checks wait for.
fn log_container_start(settings: &BrokerSettings, cores: usize) {
    let requests = settings.queued_max_request_bytes;
    let cleaner = settings.log_cleaner_dedupe_buffer_size;
    tracing::info!(
        "resources cores={cores} queued.max.request.bytes={requests} log.cleaner.dedupe.buffer.size={cleaner}"
    );
    let node = settings.node_id;
    tracing::info!("[BrokerLifecycleManager id={node}] Transitioning from RECOVERY to RUNNING");
    tracing::info!("[KafkaServer id={node}] started");
    tracing::info!("[KafkaRaftServer nodeId={node}] Kafka Server started");
}

fn log_startup(settings: &BrokerSettings, config_notes: &[String], dirs: &LogDirs) {
    // The voters of a new quorum share a placeholder until their controller has chosen the id, which is logged then.
    let is_known = dirs.has_partitions || settings.cluster.new_cluster_id() != Some(dirs.cluster_id);
    tracing::info!(
        "kqd {} is starting: node {}, cluster {}, pid {}",
        env!("CARGO_PKG_VERSION"),
        settings.node_id,
        if is_known { dirs.cluster_id.to_string() } else { "not formed yet".to_owned() },
        std::process::id()
    );
    if let Some(warning) = crate::process::unoptimized_warning() {
        tracing::warn!("{warning}");
    }
    tracing::info!("{}", crate::memory_plan::describe(memory::limit(), memory::source(), settings));
    for line in config_notes {
        tracing::info!("{line}");
    }
    if let Some(former) = dirs.former_node_id {
        let node = settings.node_id;
        tracing::warn!("the log directories of node {former} hold no partitions and now belong to node {node}");
    }
    for dir in &dirs.loaded {
        let state = match (dir.partitions().len(), dir.was_clean()) {
            (0, _) => "no logs yet".to_owned(),
            (n, true) => format!("{n} logs, cleanly stopped"),
            (n, false) => format!("{n} logs, not cleanly stopped: running recovery"),
        };
        let contents = if dir.is_metadata_only() { "metadata" } else { "data" };
        tracing::info!("{contents} is in {}: {state}", dir.path().display());
        if disk::is_in_private_tmp(dir.path()) {
            tracing::warn!(
                "systemd deletes {} when the unit that started kqd stops (hint: choose a directory outside /tmp and \
                 /var/tmp)",
                dir.path().display()
            );
        }
    }
    for (path, why) in &dirs.unusable {
        tracing::error!("log directory {} and its partitions are offline until restart: {why}", path.display());
    }
    tracing::info!(
        "{}",
        match settings.acknowledged_is_on_disk() {
            true => "writes are acknowledged after fsync (log.flush.interval.messages = 1, with group commit)",
            false => {
                "writes are acknowledged before fsync and may be lost in a power failure (set \
             log.flush.interval.messages = 1 to prevent this)"
            }
        }
    );
}
