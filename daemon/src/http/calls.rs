//! Lets a task run a function on the event loop, which owns the node.

use super::Page;
use crate::runtime::mailbox::Sender;
use kq::engine::Status;
use kq_config::security::Mechanism;
use kq_security::acl::{Operation, ResourceKind};
use kq_security::principal::Principal;
use kq_security::sasl::scram::ScramCredential;
use rustix::fd::OwnedFd;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Semaphore, oneshot};

/// How long a call waits. It is longer than the timeout of `kq cluster`, which must detect a hung node.
const TIMEOUT: Duration = Duration::from_secs(8);
/// The most calls in the mailbox, so that it does not grow while the loop is stuck.
const CALLS_MAX: usize = 4096;

/// An endpoint of `http.listener`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum HttpRoute {
    /// Whether the process is alive.
    Health(Detail),
    /// Whether the broker is serving clients.
    Ready(Detail),
    /// Metrics in the Prometheus text format.
    Metrics,
    /// Whether the broker can be stopped safely.
    PreRestart,
    /// Whether the broker has caught up since it started.
    PostRestart,
    /// Whether the broker has caught up in the partitions that have a leader.
    PostRestartIgnoringOffline,
}

/// How much a health check reveals.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Detail {
    Causes,
    /// For a caller that has not logged in: no topic, path or store is named.
    Kinds,
}

/// The operations that the HTTP services need from the node's owner.
pub(crate) trait LocalNode {
    /// Whether the node serves clients and has not been asked to stop.
    fn is_serving(&self) -> bool;

    fn status(&self) -> Status<'_>;

    /// Reports why the schema registry cannot read its topic, or that it can.
    fn report_registry_error(&mut self, error: Option<String>);

    /// Answers a request to `http.listener`.
    fn serve(&mut self, route: HttpRoute, reply: oneshot::Sender<Page>);

    /// Starts reading the configuration, or refuses the request.
    fn begin_reload(&mut self, reply: oneshot::Sender<Page>);

    /// Begins or prolongs a drain, and returns [`Status::undrained_records`].
    fn drain(&mut self) -> i64;

    /// Admits a connection from a service of this process to a standalone node, without TLS or a login.
    fn admit_own_connection(&mut self, socket: OwnedFd);

    /// A user's credential for each mechanism, or `None` while the metadata is being loaded.
    fn scram_credentials(
        &self,
        user: &str,
        mechanisms: &[Mechanism],
    ) -> Option<Vec<(Mechanism, Option<ScramCredential>)>>;

    fn record_failed_login(&mut self, user: &str, host: &str, port: &str, scheme: &str, reason: &str);

    /// See [`Status::authorize`].
    fn authorize(
        &mut self,
        caller: (&Principal, &str),
        right: (Operation, ResourceKind, &str),
        audit_as: Option<&'static str>,
    ) -> Option<bool>;
}

/// A function that waits in the event loop's mailbox.
pub(crate) type LoopCall = Box<dyn FnOnce(&mut dyn LocalNode) + Send>;

/// The event loop has not answered in time, or has ended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Unresponsive;

impl fmt::Display for Unresponsive {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("the event loop does not respond")
    }
}

#[derive(Clone)]
pub(crate) struct LoopHandle {
    mailbox: Sender<LoopCall>,
    permits: Arc<Semaphore>,
    timeout: Duration,
}

impl LoopHandle {
    pub(crate) fn new(mailbox: Sender<LoopCall>) -> LoopHandle {
        LoopHandle::with_timeout(mailbox, TIMEOUT)
    }

    pub(crate) fn with_timeout(mailbox: Sender<LoopCall>, timeout: Duration) -> LoopHandle {
        LoopHandle { mailbox, permits: Arc::new(Semaphore::new(CALLS_MAX)), timeout }
    }

    /// Runs `call` on the loop and returns its result. It must be quick.
    pub(crate) async fn ask<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut dyn LocalNode) -> T + Send + 'static,
    ) -> Result<T, Unresponsive> {
        self.begin(|node, reply: oneshot::Sender<T>| _ = reply.send(call(node))).await
    }

    /// Runs `call` on the loop, which may keep the sender and answer in a later pass.
    pub(crate) async fn begin<T: Send + 'static>(
        &self,
        call: impl FnOnce(&mut dyn LocalNode, oneshot::Sender<T>) + Send + 'static,
    ) -> Result<T, Unresponsive> {
        let permit = Arc::clone(&self.permits).try_acquire_owned().map_err(|_| Unresponsive)?;
        let (reply, answer) = oneshot::channel();
        self.mailbox.post(Box::new(move |node: &mut dyn LocalNode| {
            drop(permit);
            call(node, reply);
        }));
        tokio::time::timeout(self.timeout, answer).await.ok().and_then(Result::ok).ok_or(Unresponsive)
    }
}
