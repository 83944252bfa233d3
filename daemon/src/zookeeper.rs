//! The ZooKeeper client for metadata storage. One task maintains the session, sends the core's requests and
//! posts responses and events.
//!
//! Requests are sent in order. An expired session is replaced by a new one, and requests made in between are dropped.

mod blocking;
mod old_tools;
mod order;
mod retry;
mod security;
mod version;

pub(crate) use blocking::BlockingSession;
pub use security::zookeeper_connector;
pub use version::{ZOOKEEPER_TOO_OLD, ZOOKEEPER_UPGRADE_HINT, check_zookeeper_version};

use crate::disk::StoredCluster;
use crate::runtime::mailbox::Sender;
use futures::future::{AbortHandle, Abortable, BoxFuture, FutureExt};
use futures::stream::{FuturesUnordered, StreamExt};
use kq_base::event::{ZkCreateMode, ZkError, ZkEvent, ZkOp, ZkRequest, ZkResponse};
use kq_base::types::{NodeId, Uuid};
use kq_config::ZooKeeperSettings;
use kq_config::security::ZooKeeperSecurity;
use kq_meta::zookeeper::{BROKERS, CLUSTER_ID, broker_address_of, broker_path, cluster_id_node, cluster_id_of};
use order::after_earlier_responses;
use retry::{is_transient, retry};
use security::{acls, explain, restrict_znodes, tls_failure};
use std::collections::BTreeMap;
use std::panic::AssertUnwindSafe;
use std::pin::pin;
use std::sync::mpsc;
use std::time::Duration;
use tokio::runtime::Runtime;
use tokio::sync::mpsc::{UnboundedReceiver, UnboundedSender, unbounded_channel};
use zookeeper_client::{
    Acls, Client, Connector, CreateMode, Error, MultiWriteError, OneshotWatcher, SessionInfo, SessionState,
    StateWatcher,
};

/// Delay before retrying a failed connection attempt.
const RETRY_BACKOFF: Duration = Duration::from_millis(200);
/// The server list is repeated to this length. The client library backs off for up to 13 s on a short list, but retries
/// at least every 2 s on one this long.
const SERVER_LIST_MIN: usize = 32;
/// A znode that Apache Kafka creates and kqd never does.
const KAFKA_MARKER_PATH: &str = "/brokers/topics";
/// A znode that only kqd creates.
const KQ_MARKER_PATH: &str = "/kq";
/// How long shutdown waits for the session to close, which removes its ephemeral znodes immediately.
const CLOSE_TIMEOUT: Duration = Duration::from_secs(1);
/// How often the start checks for a signal while it waits for ZooKeeper.
const SIGNAL_POLL: Duration = Duration::from_millis(50);

enum ZkCommand {
    Request(ZkRequest),
    /// Close the session and signal the sender when done.
    Close(mpsc::Sender<()>),
}

/// Handle to the ZooKeeper task, which starts on the first request.
pub(crate) struct ZooKeeper {
    settings: ZooKeeperSettings,
    security: ZooKeeperSecurity,
    mailbox: Sender<ZkEvent>,
    commands: Option<UnboundedSender<ZkCommand>>,
}

impl ZooKeeper {
    pub(crate) fn new(settings: ZooKeeperSettings, security: ZooKeeperSecurity, mailbox: Sender<ZkEvent>) -> ZooKeeper {
        ZooKeeper { settings, security, mailbox, commands: None }
    }

    /// Sends a request.
    ///
    /// # Errors
    /// Fails if the runtime cannot be started.
    pub(crate) fn request(&mut self, request: ZkRequest) -> Result<(), String> {
        let commands = match &self.commands {
            Some(commands) => commands,
            None => self.commands.insert(start(self.settings.clone(), self.security.clone(), self.mailbox.clone())?),
        };
        // The task ends only on a close command.
        let _ = commands.send(ZkCommand::Request(request));
        Ok(())
    }

    /// Closes the session, if there is one.
    pub(crate) fn close(&mut self) {
        if let Some(commands) = self.commands.take() {
            let (done, wait) = mpsc::channel();
            let _ = commands.send(ZkCommand::Close(done));
            let _ = wait.recv_timeout(CLOSE_TIMEOUT);
        }
    }
}

/// The state of the cluster in ZooKeeper when a node starts.
pub(crate) struct RegisteredCluster {
    pub id: Uuid,
    /// The host and port that are registered under the node's id, if any.
    pub broker_address: Option<(String, u16)>,
    /// The endpoints of all registered brokers, as `NAME://HOST:PORT`.
    pub endpoints: Vec<String>,
}

/// Reads the cluster id from ZooKeeper. The first node of a cluster creates it, with the id that its log directories
/// were formatted with, if any. With `zookeeper.set.acl`, it also restricts the existing znodes.
///
/// # Errors
/// Returns a one-line message if ZooKeeper is unreachable or holds another cluster, or if `is_stopping` becomes true.
pub(crate) fn find_cluster(
    settings: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    node: NodeId,
    stored: StoredCluster,
    new_id: impl FnOnce() -> Result<Uuid, String>,
    is_stopping: impl Fn() -> bool,
) -> Result<RegisteredCluster, String> {
    // Reports a broken store as such, and not as a failed connection.
    zookeeper_connector(security)?;
    let stopped = async {
        while !is_stopping() {
            tokio::time::sleep(SIGNAL_POLL).await;
        }
    };
    runtime()?.block_on(async {
        tokio::select! {
            cluster = read_cluster(settings, security, node, stored, new_id) => cluster,
            () = stopped => Err("stopped while waiting for ZooKeeper".into()),
        }
    })
}

async fn read_cluster(
    settings: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    node: NodeId,
    stored: StoredCluster,
    new_id: impl FnOnce() -> Result<Uuid, String>,
) -> Result<RegisteredCluster, String> {
    let connect = settings.connect();
    let failed = |e: Error| format!("cannot read the cluster id from ZooKeeper at {connect}: {}", explain(&e));
    let timeout = Duration::from_millis(settings.connection_timeout_ms.max(1).unsigned_abs());
    let connected = async {
        loop {
            match connect_to(settings, security, None).await {
                Err(error) if is_transient(&error) => tokio::time::sleep(RETRY_BACKOFF).await,
                other => break other,
            }
        }
    };
    let client = tokio::time::timeout(timeout, connected).await.map_err(|_| {
        if let Some(why) = crate::kerberos::zookeeper_failure().or_else(|| tls_failure(settings, security)) {
            return why;
        }
        let tls = if security.tls.is_some() { "that it accepts this node's certificate, " } else { "" };
        format!(
            "ZooKeeper at {connect} did not respond within {} ms (hint: check that it is running, {tls}and check \
             zookeeper.connect and zookeeper.connection.timeout.ms)",
            timeout.as_millis()
        )
    })?;
    let client = client.map_err(failed)?;
    retry(timeout, async || check_zookeeper_version(&client).await).await.map_err(failed)?;
    let found = find_id(&client, acls(security), timeout, &stored, new_id).await;
    let is_own_cluster = found.as_ref().is_ok_and(|id| stored.id.is_none_or(|known| known == *id));
    let restricted = match security.set_acl && is_own_cluster {
        true => retry(timeout, async || restrict_znodes(&client, !settings.chroot.is_empty()).await).await,
        false => Ok(()),
    };
    let registration = retry(timeout, async || client.get_data(&broker_path(node)).await).await.ok();
    let broker_address = registration.and_then(|(json, _)| broker_address_of(&json));
    let endpoints = retry(timeout, async || registered_endpoints(&client).await).await.unwrap_or_default();
    close(client).await;
    restricted.map_err(|e| format!("cannot set the ACLs of the znodes in ZooKeeper at {connect}: {}", explain(&e)))?;
    match found.map_err(|e| e.unwrap_or_else(failed))? {
        id if is_own_cluster => Ok(RegisteredCluster { id, broker_address, endpoints }),
        id => Err(format!(
            "ZooKeeper at {connect} holds cluster {id}, but the log directories belong to another cluster (hint: \
             check zookeeper.connect, including its chroot)"
        )),
    }
}

async fn registered_endpoints(client: &Client) -> Result<Vec<String>, Error> {
    let mut endpoints = Vec::new();
    for id in client.list_children(BROKERS).await? {
        let json = match client.get_data(&format!("{BROKERS}/{id}")).await {
            Err(Error::NoNode) => continue,
            read => read?.0,
        };
        let registration: serde_json::Value = serde_json::from_slice(&json).unwrap_or_default();
        let listed = registration["endpoints"].as_array().into_iter().flatten();
        endpoints.extend(listed.filter_map(|endpoint| endpoint.as_str()).map(str::to_owned));
    }
    Ok(endpoints)
}

/// Why the cluster id could not be read or created.
enum ClusterIdError {
    ZooKeeper(Error),
    Other(String),
}

impl ClusterIdError {
    fn unwrap_or_else(self, text: impl FnOnce(Error) -> String) -> String {
        match self {
            ClusterIdError::ZooKeeper(error) => text(error),
            ClusterIdError::Other(why) => why,
        }
    }
}

async fn find_id(
    client: &Client,
    acls: Acls<'static>,
    timeout: Duration,
    stored: &StoredCluster,
    new_id: impl FnOnce() -> Result<Uuid, String>,
) -> Result<Uuid, ClusterIdError> {
    let exists = async |path: &str| {
        let stat = retry(timeout, async || client.check_stat(path).await).await;
        stat.map(|stat| stat.is_some()).map_err(ClusterIdError::ZooKeeper)
    };
    if exists(KAFKA_MARKER_PATH).await? && !exists(KQ_MARKER_PATH).await? {
        return Err(ClusterIdError::Other(
            "this ZooKeeper path holds an Apache Kafka cluster, which kqd cannot join (hint: give kqd its own \
             chroot: zookeeper.connect = HOST:2181/kq)"
                .to_owned(),
        ));
    }
    let mut cluster_id = stored.id;
    let mut new_id = cluster_id.is_none().then_some(new_id);
    loop {
        match retry(timeout, async || client.get_data(CLUSTER_ID).await).await {
            Ok((json, _)) => {
                let id = cluster_id_of(&json).ok_or_else(|| {
                    ClusterIdError::Other(format!(
                        "{CLUSTER_ID} in ZooKeeper holds no cluster id: {}",
                        String::from_utf8_lossy(&json)
                    ))
                })?;
                return Ok(id);
            }
            Err(Error::NoNode) => {}
            Err(error) => return Err(ClusterIdError::ZooKeeper(error)),
        }
        if let Some(known) = stored.id.filter(|_| stored.has_logs) {
            return Err(ClusterIdError::Other(format!(
                "this ZooKeeper path holds no cluster, but the log directories belong to cluster {known} (hint: \
                 check zookeeper.connect, including its chroot; if ZooKeeper was emptied, keep the log directories \
                 and follow the runbook \"Recover from the loss of ZooKeeper's data\")"
            )));
        }
        if let Some(refusal) = &stored.refusal {
            return Err(ClusterIdError::Other(format!("this ZooKeeper path holds no cluster; {refusal}")));
        }
        if let Some(new_id) = new_id.take() {
            cluster_id = Some(new_id().map_err(ClusterIdError::Other)?);
        }
        let Some(id) = cluster_id else { continue };
        let parent = CLUSTER_ID.rsplit_once('/').map_or("/", |(parent, _)| parent);
        for (path, data) in [(parent, Vec::new()), (CLUSTER_ID, cluster_id_node(id))] {
            let options = CreateMode::Persistent.with_acls(acls);
            match retry(timeout, async || client.create(path, &data, &options).await).await {
                Ok(_) | Err(Error::NodeExists) => {}
                Err(error) => return Err(ClusterIdError::ZooKeeper(error)),
            }
        }
    }
}

fn runtime() -> Result<&'static Runtime, String> {
    kq_connect::tasks::runtime().map_err(|e| format!("cannot set up the connection to ZooKeeper: {e}"))
}

fn start(
    settings: ZooKeeperSettings,
    security: ZooKeeperSecurity,
    mailbox: Sender<ZkEvent>,
) -> Result<UnboundedSender<ZkCommand>, String> {
    let (sender, mut commands) = unbounded_channel();
    runtime()?.spawn(async move {
        // The client library may panic on a malformed response.
        while AssertUnwindSafe(serve(&settings, &security, &mut commands, &mailbox)).catch_unwind().await.is_err() {
            tracing::error!("cannot parse a response from ZooKeeper: starting a new session");
            mailbox.post(ZkEvent::Expired);
            tokio::time::sleep(RETRY_BACKOFF).await;
        }
    });
    Ok(sender)
}

/// Reads the TLS stores, if there are any, on the blocking pool.
async fn load_connector(security: &ZooKeeperSecurity) -> Result<Connector, String> {
    if security.tls.is_none() {
        return zookeeper_connector(security);
    }
    let security = security.clone();
    kq_connect::tasks::blocking(move || zookeeper_connector(&security)).await
}

/// Connects, resuming the `former` session if there is one, and creates the chroot. The TLS stores are read each time,
/// so that a renewed certificate needs no restart.
async fn connect_to(
    settings: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    former: Option<SessionInfo>,
) -> Result<Client, Error> {
    kq_connect::client::prefetch_servers(&settings.servers);
    let session_timeout = Duration::from_millis(settings.session_timeout_ms.max(1).unsigned_abs());
    let connector = load_connector(security).await.map_err(Error::UnexpectedError)?;
    // Fail fast: the caller retries at a fixed interval, whereas the library would back off.
    let connector = connector.with_session_timeout(session_timeout).with_fail_eagerly();
    // Allows several attempts within one session timeout, even though an unresponsive server is tried twice.
    let mut connector = connector.with_connection_timeout(session_timeout / 6);
    if let Some(former) = former {
        connector = connector.with_session(former);
    }
    let count = settings.servers.len().max(SERVER_LIST_MIN);
    let servers: Vec<&str> = settings.servers.iter().map(String::as_str).cycle().take(count).collect();
    let client = match security.tls {
        Some(_) => connector.secure_connect(&servers.join(",")).await?,
        None => connector.connect(&servers.join(",")).await?,
    };
    if settings.chroot.is_empty() {
        return Ok(client);
    }
    // Check first, because a client without permission to create the chroot may still use it.
    if client.check_stat(&settings.chroot).await?.is_none() {
        // Other applications may share the parents of the chroot. `restrict_znodes` covers the chroot itself.
        client.mkdir(&settings.chroot, &CreateMode::Persistent.with_acls(Acls::anyone_all())).await?;
    }
    client.chroot(settings.chroot.clone()).map_err(|_| Error::BadArguments(&"the chroot is not a valid path"))
}

/// Closes a session and waits for ZooKeeper to confirm.
async fn close(client: Client) {
    let mut state = client.state_watcher();
    drop(client);
    let over = async { while !state.changed().await.is_terminated() {} };
    let _ = tokio::time::timeout(CLOSE_TIMEOUT, over).await;
}

/// Runs one session after another until the close command arrives.
async fn serve(
    settings: &ZooKeeperSettings,
    security: &ZooKeeperSecurity,
    commands: &mut UnboundedReceiver<ZkCommand>,
    mailbox: &Sender<ZkEvent>,
) {
    let connect = settings.connect();
    let mut last_logged = String::new();
    let mut former: Option<SessionInfo> = None;
    loop {
        let client = tokio::select! {
            client = connect_to(settings, security, former.clone()) => client,
            done = wait_for_close(commands) => {
                let _ = done.send(());
                return;
            }
        };
        let client = match client {
            Ok(client) => client,
            Err(Error::SessionExpired) if former.is_some() => {
                // The server has confirmed the expiry.
                former = None;
                tracing::warn!("ZooKeeper at {connect}: the session expired");
                mailbox.post(ZkEvent::Expired);
                continue;
            }
            Err(error) => {
                let message = format!("ZooKeeper at {connect} cannot be reached: {}; trying again", explain(&error));
                if message != last_logged {
                    tracing::warn!("{message}");
                    last_logged = message;
                }
                tokio::time::sleep(RETRY_BACKOFF).await;
                continue;
            }
        };
        last_logged.clear();
        let timeout = client.session_timeout().as_millis();
        tracing::info!("ZooKeeper at {connect}: session {} established, timeout {timeout} ms", client.session_id());
        match run_session(&client, acls(security), commands, mailbox).await {
            Some(done) => {
                close(client).await;
                let _ = done.send(());
                return;
            }
            None if client.state() == SessionState::Expired => {
                // Only the client library has expired the session. A restarted ensemble keeps every session and its
                // ephemeral znodes for another full timeout, so try to resume it.
                former = Some(client.session().clone());
                mailbox.post(ZkEvent::Silence);
            }
            None => {
                former = None;
                tracing::warn!("ZooKeeper at {connect}: session {} ended", client.session_id());
                mailbox.post(ZkEvent::Expired);
            }
        }
    }
}

/// Waits for the close command, dropping requests made while there is no session.
async fn wait_for_close(commands: &mut UnboundedReceiver<ZkCommand>) -> mpsc::Sender<()> {
    loop {
        match commands.recv().await {
            Some(ZkCommand::Close(done)) => return done,
            Some(ZkCommand::Request(_)) => {}
            None => return mpsc::channel().0,
        }
    }
}

/// The result of a request, and the watch that it set, if any.
struct RequestOutcome {
    id: u64,
    result: Result<ZkResponse, Error>,
    watch: Option<(String, OneshotWatcher)>,
}

/// Serves requests until the session ends or the close command arrives.
async fn run_session(
    client: &Client,
    acls: Acls<'static>,
    commands: &mut UnboundedReceiver<ZkCommand>,
    mailbox: &Sender<ZkEvent>,
) -> Option<mpsc::Sender<()>> {
    let session = ZkEvent::Session { id: client.session_id().0 };
    let mut state: StateWatcher = client.state_watcher();
    let mut answers: FuturesUnordered<BoxFuture<'_, RequestOutcome>> = FuturesUnordered::new();
    let mut watches: FuturesUnordered<Abortable<BoxFuture<'_, String>>> = FuturesUnordered::new();
    let mut watched: BTreeMap<String, AbortHandle> = BTreeMap::new();
    let mut old_tools = pin!(old_tools::watch(client));
    mailbox.post(session.clone());
    // The library's task runs in parallel, and the watcher reports only later changes.
    match state.state() {
        SessionState::SyncConnected => {}
        SessionState::Disconnected | SessionState::ConnectedReadOnly => mailbox.post(ZkEvent::Silence),
        _ => return None,
    }
    loop {
        tokio::select! {
            () = &mut old_tools => {}
            state = state.changed() => match state {
                SessionState::SyncConnected => mailbox.post(session.clone()),
                SessionState::Disconnected | SessionState::ConnectedReadOnly => mailbox.post(ZkEvent::Silence),
                _ => return None,
            },
            command = commands.recv() => match command {
                Some(ZkCommand::Request(request)) => {
                    answers.extend(send(client, acls, request).map(after_earlier_responses));
                }
                Some(ZkCommand::Close(done)) => return Some(done),
                None => return Some(mpsc::channel().0),
            },
            Some(RequestOutcome { id, result, watch }) = answers.next() => {
                mailbox.post(ZkEvent::Answer { id, result: result.map_err(fault) });
                if let Some((path, watcher)) = watch {
                    let (handle, registration) = AbortHandle::new_pair();
                    if let Some(before) = watched.insert(path.clone(), handle) {
                        before.abort();
                    }
                    let changed: BoxFuture<'_, String> = Box::pin(async move {
                        watcher.changed().await;
                        path
                    });
                    watches.push(Abortable::new(changed, registration));
                }
            }
            Some(changed) = watches.next() => if let Ok(path) = changed {
                watched.remove(&path);
                mailbox.post(ZkEvent::Changed { path });
            },
        }
    }
}

/// Sends a request immediately and returns a future for its response.
fn send<'c>(client: &'c Client, acls: Acls<'static>, request: ZkRequest) -> Option<BoxFuture<'c, RequestOutcome>> {
    Some(match request {
        ZkRequest::Begin => return None,
        ZkRequest::Read { id, path } => {
            let read = client.get_data(&path);
            Box::pin(async move {
                let result = match read.await {
                    Ok((data, stat)) => {
                        Ok(ZkResponse::Node { data, version: stat.version, owner: stat.ephemeral_owner })
                    }
                    Err(Error::NoNode) => Ok(ZkResponse::Nothing),
                    Err(error) => Err(error),
                };
                RequestOutcome { id, result, watch: None }
            })
        }
        ZkRequest::Watch { id, path } => {
            // Watch the data of an existing znode, or the creation of a missing one.
            let stat_request = client.check_stat(&path);
            Box::pin(async move {
                let mut first = stat_request.await.map(|stat| stat.is_some());
                loop {
                    let (result, watcher) = match first {
                        Ok(true) => match client.get_and_watch_data(&path).await {
                            Ok((data, stat, watcher)) => {
                                let owner = stat.ephemeral_owner;
                                (Ok(ZkResponse::Node { data, version: stat.version, owner }), Some(watcher))
                            }
                            Err(Error::NoNode) => {
                                first = Ok(false);
                                continue;
                            }
                            Err(error) => (Err(error), None),
                        },
                        Ok(false) => match client.check_and_watch_stat(&path).await {
                            Ok((None, watcher)) => (Ok(ZkResponse::Nothing), Some(watcher)),
                            Ok((Some(_), _)) => {
                                first = Ok(true);
                                continue;
                            }
                            Err(error) => (Err(error), None),
                        },
                        Err(error) => (Err(error), None),
                    };
                    return RequestOutcome { id, result, watch: watcher.map(|watcher| (path, watcher)) };
                }
            })
        }
        ZkRequest::List { id, path } => Box::pin(async move {
            let result = client.list_children(&path).await.map(ZkResponse::Names);
            RequestOutcome { id, result, watch: None }
        }),
        ZkRequest::Write { id, changes } => {
            let persistent = CreateMode::Persistent.with_acls(acls);
            let ephemeral = CreateMode::Ephemeral.with_acls(acls);
            let mut writer = client.new_multi_writer();
            let added = changes.iter().try_for_each(|change| match change {
                ZkOp::Check { path, version } => writer.add_check_version(path, *version),
                ZkOp::Make { path, data, life: ZkCreateMode::Lasting } => writer.add_create(path, data, &persistent),
                ZkOp::Make { path, data, life: ZkCreateMode::Session } => writer.add_create(path, data, &ephemeral),
                ZkOp::Set { path, data, version } => {
                    writer.add_set_data(path, data, (*version >= 0).then_some(*version))
                }
                ZkOp::Remove { path } => writer.add_delete(path, None),
            });
            let commit = added.map(|()| writer.commit());
            Box::pin(async move {
                let result = match commit {
                    Ok(commit) => commit.await.map(|_| ZkResponse::Written).map_err(|error| match error {
                        MultiWriteError::RequestFailed { source } => source,
                        MultiWriteError::OperationFailed { source, .. } => source,
                    }),
                    Err(error) => Err(error),
                };
                RequestOutcome { id, result, watch: None }
            })
        }
    })
}

fn fault(error: Error) -> ZkError {
    match error {
        Error::NoNode => ZkError::Missing,
        Error::NodeExists => ZkError::Exists,
        Error::BadVersion => ZkError::Version,
        // A connection reset, for example, is reported as `Custom`.
        Error::ConnectionLoss
        | Error::SessionExpired
        | Error::SessionMoved
        | Error::Timeout
        | Error::ClientClosed
        | Error::Custom(_) => ZkError::Lost,
        other => ZkError::Other(explain(&other)),
    }
}
