//! From options to a running broker, and back: everything that is done once.

use crate::args::{Loaded, Options};
use crate::cluster_id::{is_signalled, of_new_node};
use crate::drive::{Drive, End, ListenSocket, ONE_SHUTDOWN};
use crate::listen::{SocketSizes, bind_all};
use crate::mailbox::Mailbox;
use crate::note::Notes;
use crate::shell::Shell;
use crate::store::{self, LogDir, Store};
use crate::zookeeper;
use kq::broker::Endpoint;
use kq::config::{BrokerSettings, Listener};
use kq::event::Level;
use kq::node::{Node, NodeConfig};
use kq::types::Uuid;
use rustix::process::{Resource, Rlimit, Signal, getrlimit, set_parent_process_death_signal, setrlimit};
use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM, SIGXFSZ};
use std::io::Read;
use std::net::{IpAddr, ToSocketAddrs};
use std::os::unix::net::UnixStream;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;

/// Connections that wait for being accepted unless the user says otherwise: with Kafka's default of 50, clients that all
/// come back at once wait a second for their next attempt.
const BACKLOG: i32 = 1024;

/// Where the broker can be reached.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Addresses {
    /// What clients of each listener connect to: `NAME://host:port`.
    pub listeners: Vec<String>,
    /// Health and metrics: `host:port`.
    pub http: Option<String>,
}

/// Runs a broker until it is told to stop. `on_ready` is called once, when clients may come.
///
/// # Errors
/// One line: what failed, where, what next.
pub fn run(options: &Options, loaded: Loaded, on_ready: impl FnOnce(&Addresses)) -> Result<(), String> {
    let settings = Arc::new(loaded.settings);
    let closing = Arc::new(AtomicBool::new(false));
    let signals = catch_signals(options, &closing).map_err(|e| format!("cannot catch signals: {e}"))?;
    raise_open_files();
    let mut random = Random::open()?;
    let seed = [random.number()?, random.number()?];
    // Directories first: a second kqd on the same data is told so, whatever its ports are.
    let mailbox = Mailbox::new().map_err(|e| format!("cannot set up the event loop: {e}"))?;
    let id = |settings: &BrokerSettings, known, new_id: &mut dyn FnMut() -> Result<Uuid, String>| {
        cluster_id(settings, &signals, known, new_id)
    };
    let (dirs, identity) = match store::open_all(&settings, &mailbox, id, || random.id()) {
        // Nothing has been changed yet, so this is a clean stop.
        Err(why) if is_signalled(&signals) => {
            eprintln!("kqd: {why}");
            return Ok(());
        }
        opened => opened?,
    };
    let mut notes = open_notes(options, &settings)?;
    let mut warnings = loaded.warnings;
    let outcome = bind(&settings, &mut warnings);
    let (sockets, endpoints, addresses) = match outcome {
        Ok(bound) => bound,
        Err(why) => {
            notes.error(&format!("cannot start: {why}"));
            dirs.iter().for_each(LogDir::let_go);
            return Err(why);
        }
    };
    introduce(&mut notes, &settings, &loaded.notes, &dirs, &identity);
    warnings.iter().for_each(|warning| notes.warn(warning));
    let config = NodeConfig { settings: Arc::clone(&settings), cluster_id: identity.cluster_id, endpoints, seed };
    let unusable: Vec<PathBuf> = identity.unusable.into_iter().map(|(path, _)| path).collect();
    let is_incomplete = !unusable.is_empty();
    let mut store = Store::new(dirs, unusable, mailbox.clone());
    let resolve = |dir: &String| std::fs::canonicalize(dir).unwrap_or_else(|_| dir.into());
    store.real_paths = settings.log_dirs.iter().map(resolve).collect();
    let real_paths = store.real_paths.iter().map(|path| path.display().to_string()).collect();
    let shell = Shell::new(store, mailbox, settings, notes);
    let mut node = Node::new(config);
    node.set_log_dirs(identity.log_dirs);
    node.set_real_paths(real_paths);
    node.set_log_level(if options.debug { Level::Debug } else { Level::Info });
    if is_incomplete {
        node.lacks_log_dirs();
    }
    if options.accept_damaged_metadata {
        node.accept_damaged_metadata();
    }
    if options.accept_lost_logs {
        node.accept_lost_logs();
    }
    let mut drive = Drive::new(node, shell, sockets, signals)?;
    let end = drive.run(|shell| {
        if options.accept_damaged_metadata {
            // They may be of topics that the metadata have lost: a new one of the same name would take their place.
            shell.store.set_strays_aside().iter().for_each(|note| shell.notes.warn(note));
        }
        shell.store.know_topics();
        for stray in shell.store.strays() {
            shell
                .notes
                .warn(&format!("{stray} belongs to no topic: it is left alone (hint: remove it if you know it)"));
        }
        let http = addresses.http.as_deref().unwrap_or("off");
        let whom = if shell.settings.listeners.is_empty() { "the quorum" } else { "clients" };
        shell.notes.info(&format!("serving {whom} at {}; http at {http}", addresses.listeners.join(", ")));
        on_ready(&addresses);
    });
    let has_begun = drive.has_begun();
    let mut shell = drive.into_shell();
    // Closing the logs may take a while: other brokers can answer meanwhile.
    shell.links.hang_up();
    if let Some(zookeeper) = &mut shell.zookeeper {
        zookeeper.close();
    }
    match end {
        Ok(End::Stopped) if !has_begun => {
            shell.notes.warn("stopped while the logs were being opened: the next start will check them");
            Ok(())
        }
        Ok(End::Stopped) => {
            // From then on another signal ends it at once.
            let later = thread::Builder::new().spawn(move || {
                thread::sleep(ONE_SHUTDOWN);
                closing.store(true, Ordering::SeqCst);
            });
            drop(later);
            let mut notes = std::mem::take(&mut shell.notes);
            let closed = shell.store.close();
            match &closed {
                Ok(()) => notes.info("stopped cleanly: everything is on disk"),
                Err(why) => notes.error(&format!("stopped, but not cleanly: {why}")),
            }
            closed
        }
        Ok(End::Killed) => {
            shell.notes.warn("stopped at once by a second signal: the next start will check the logs");
            Err("stopped at once by a second signal".into())
        }
        Err(why) => {
            shell.notes.error(&format!("cannot go on: {why}"));
            Err(why)
        }
    }
}

/// The id of the cluster: the ensemble's where one holds the metadata, else that of the directories, of the cluster that is
/// there, or a new one.
fn cluster_id(
    settings: &BrokerSettings,
    signals: &UnixStream,
    known: Option<Uuid>,
    new_id: &mut dyn FnMut() -> Result<Uuid, String>,
) -> Result<Uuid, String> {
    match (&settings.cluster.zookeeper, known) {
        (Some(at), known) => zookeeper::cluster_id(at, known, new_id, || is_signalled(signals)),
        (None, Some(known)) => Ok(known),
        (None, None) => of_new_node(settings, signals, new_id),
    }
}

/// The first signals reach the loop as bytes; once the logs are being `closing`, another one ends the process.
fn catch_signals(options: &Options, closing: &Arc<AtomicBool>) -> std::io::Result<UnixStream> {
    let (ours, theirs) = UnixStream::pair()?;
    ours.set_nonblocking(true)?;
    // Who closes the terminal ends the broker, unless `nohup` started it.
    let hangup = (!is_ignored(SIGHUP)).then_some(SIGHUP);
    for signal in [SIGTERM, SIGINT].into_iter().chain(hangup) {
        signal_hook::low_level::pipe::register(signal, theirs.try_clone()?)?;
        signal_hook::flag::register_conditional_shutdown(signal, 1, Arc::clone(closing))?;
    }
    // A file size limit is then an error of the write, not the end of the process.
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

/// As many open files as we may have: connections and segments need them.
fn raise_open_files() {
    let Rlimit { maximum, .. } = getrlimit(Resource::Nofile);
    let _ = setrlimit(Resource::Nofile, Rlimit { current: maximum, maximum });
}

fn open_notes(options: &Options, settings: &BrokerSettings) -> Result<Notes, String> {
    let mut notes = Notes::new();
    if !options.quiet {
        notes = notes.to_stderr();
    }
    if options.debug {
        notes = notes.with_debug();
    }
    let dir = settings.server_log_dir();
    let path = Path::new(&dir).join("server.log");
    std::fs::create_dir_all(&dir).map_err(|e| format!("cannot make the directory {dir} for server.log: {e}"))?;
    let max_bytes = u64::try_from(settings.server_log_max_bytes).unwrap_or(u64::MAX);
    let keep = usize::try_from(settings.server_log_files).unwrap_or(0);
    notes.open(&path, max_bytes, keep).map_err(|e| format!("cannot write {}: {e}", path.display()))?;
    Ok(notes)
}

type Bindings = (Vec<ListenSocket>, Vec<Endpoint>, Addresses);

fn bind(settings: &BrokerSettings, warnings: &mut Vec<String>) -> Result<Bindings, String> {
    let backlog = match settings.static_values.get("socket.listen.backlog.size") {
        Some(_) => settings.socket_listen_backlog_size,
        None => BACKLOG,
    };
    // Who finds a port open takes the broker for one that serves: it is, once the drive opens it.
    let sizes = SocketSizes {
        backlog: None,
        receive: explicit(settings, "socket.receive.buffer.bytes", settings.socket_receive_buffer_bytes),
        send: explicit(settings, "socket.send.buffer.bytes", settings.socket_send_buffer_bytes),
    };
    let (mut sockets, mut endpoints) = (Vec::new(), Vec::new());
    let mut addresses = Addresses { listeners: Vec::new(), http: None };
    for (index, listener) in settings.listeners.iter().enumerate() {
        let bound = bind_all(&listener.host, listener.port, sizes)?;
        sockets.extend(bound.sockets.into_iter().map(|socket| ListenSocket { listener: Some(index), socket, backlog }));
        let told = settings.advertised_listeners.iter().find(|told| told.name == listener.name).unwrap_or(listener);
        let port = if told.port == 0 { bound.port } else { told.port };
        let told = Listener { host: reachable(&told.host, settings.cluster.is_cluster()), port, ..told.clone() };
        addresses.listeners.push(told.url());
        endpoints.push(Endpoint { host: told.host, port });
    }
    for (index, listener) in (settings.listeners.len()..).zip(&settings.cluster.controller_listeners) {
        let bound = bind_all(&listener.host, listener.port, SocketSizes { backlog: Some(backlog), ..sizes })?;
        if settings.listeners.is_empty() {
            // Nobody else comes to a node that is only a controller.
            addresses.listeners.push(Listener { port: bound.port, ..listener.clone() }.url());
        }
        sockets.extend(bound.sockets.into_iter().map(|socket| ListenSocket { listener: Some(index), socket, backlog }));
    }
    if let Some((host, port)) = &settings.http_listener {
        let sizes = SocketSizes { backlog: Some(backlog), receive: None, send: None };
        match bind_all(host, *port, sizes) {
            Ok(bound) => {
                sockets.extend(bound.sockets.into_iter().map(|socket| ListenSocket {
                    listener: None,
                    socket,
                    backlog,
                }));
                let host = if host.contains(':') { format!("[{host}]") } else { host.clone() };
                addresses.http = Some(format!("{host}:{}", bound.port));
            }
            // Kafka's files know nothing of this port, so several brokers on one machine all get the default.
            Err(why) if settings.static_values.get("http.listener").is_none() => {
                warnings
                    .push(format!("health checks and metrics are off: {why} (hint: set http.listener to a free port)"));
            }
            Err(why) => return Err(format!("http.listener: {why}")),
        }
    }
    Ok((sockets, endpoints, addresses))
}

/// A socket buffer's size when the user has set it; the kernel's own tuning is better than Kafka's default of 100 KiB.
fn explicit(settings: &BrokerSettings, name: &str, bytes: i32) -> Option<usize> {
    settings.static_values.get(name)?;
    usize::try_from(bytes).ok()
}

/// What clients are told for a host that means "every interface": this machine's name, when it resolves. In a cluster always: who
/// starts before the name server does must not send the others to themselves.
fn reachable(host: &str, in_cluster: bool) -> String {
    let unspecified = host.parse::<IpAddr>().is_ok_and(|ip| ip.is_unspecified());
    if !host.is_empty() && !unspecified {
        return host.to_owned();
    }
    let name = rustix::system::uname().nodename().to_string_lossy().into_owned();
    if in_cluster || (name.as_str(), 0).to_socket_addrs().is_ok() { name } else { "localhost".into() }
}

fn introduce(
    notes: &mut Notes,
    settings: &BrokerSettings,
    config_notes: &[String],
    dirs: &[store::LogDir],
    identity: &store::Identity,
) {
    notes.info(&format!(
        "kqd {} is starting: node {}, cluster {}, pid {}",
        env!("CARGO_PKG_VERSION"),
        settings.node_id,
        identity.cluster_id,
        std::process::id()
    ));
    for line in config_notes {
        notes.write(Level::Info, line);
    }
    for dir in dirs {
        let state = match (dir.found.len(), dir.clean) {
            (0, _) => "no logs yet".to_owned(),
            (n, true) => format!("{n} logs, cleanly stopped"),
            (n, false) => format!("{n} logs, not cleanly stopped: they are checked now"),
        };
        notes.info(&format!("data is in {}: {state}", dir.path.display()));
    }
    for (path, why) in &identity.unusable {
        notes.error(&format!("{} is out of service until the next start, and what lies there: {why}", path.display()));
    }
    notes.info(match settings.acknowledged_is_on_disk() {
        true => "acknowledged means on disk (log.flush.interval.messages = 1: one group commit for all that waits)",
        false => {
            "acknowledged means in the page cache: a power cut may lose it \
             (log.flush.interval.messages = 1 promises the disk)"
        }
    });
}

/// The system's randomness.
struct Random(std::fs::File);

impl Random {
    fn open() -> Result<Random, String> {
        let file = std::fs::File::open("/dev/urandom").map_err(|e| format!("cannot open /dev/urandom: {e}"))?;
        Ok(Random(file))
    }

    fn bytes<const N: usize>(&mut self) -> Result<[u8; N], String> {
        let mut bytes = [0; N];
        self.0.read_exact(&mut bytes).map_err(|e| format!("cannot read /dev/urandom: {e}"))?;
        Ok(bytes)
    }

    fn number(&mut self) -> Result<u64, String> {
        Ok(u64::from_be_bytes(self.bytes()?))
    }

    /// A random id as Kafka makes them: version 4, and never one that begins with a dash, which tools take for a flag.
    fn id(&mut self) -> Result<Uuid, String> {
        loop {
            let mut bytes: [u8; 16] = self.bytes()?;
            bytes[6] = bytes[6] & 0x0f | 0x40;
            bytes[8] = bytes[8] & 0x3f | 0x80;
            let id = Uuid(bytes);
            if !id.to_text().starts_with('-') {
                return Ok(id);
            }
        }
    }
}
