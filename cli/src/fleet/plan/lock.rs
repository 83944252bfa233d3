//! The client side of a host's lock. A thread renews the lock over a dedicated connection during the run.

use crate::agent::lock::{Holder, Lock, RENEW};
use crate::host::Agent;
use kq_cli_base::failure::Failure;
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread;
use std::time::Duration;

/// How long to wait for a host to confirm the release of its lock. An unreachable host never does.
const RELEASE_TIMEOUT: Duration = Duration::from_secs(2);

/// Holds the lock of one host until dropped.
pub struct HostLock {
    /// Dropped to release the lock.
    keep: Option<Sender<()>>,
    released: Receiver<()>,
    lost: Arc<Mutex<Option<Failure>>>,
}

impl HostLock {
    /// Acquires the lock through `agent`, which then serves nothing else.
    ///
    /// # Errors
    /// Another run holds the lock. The failure names it.
    pub fn take(mut agent: Agent, cluster: &str, holder: &Holder) -> Result<HostLock, Failure> {
        agent.begin(&Lock { cluster: cluster.to_owned(), holder: holder.clone() })?;
        granted(&mut agent)?;
        let (keep, kept) = channel::<()>();
        let (gives_back, given_back) = channel();
        let lost = Arc::new(Mutex::new(None));
        let lost_slot = Arc::clone(&lost);
        thread::spawn(move || {
            while let Err(RecvTimeoutError::Timeout) = kept.recv_timeout(RENEW) {
                let renewed = agent.link().send_json(&true).and_then(|()| agent.link().flush());
                let renewed =
                    renewed.map_err(|error| agent.connection_failure(error)).and_then(|()| granted(&mut agent));
                if let Err(failure) = renewed {
                    *lost_slot.lock().unwrap_or_else(PoisonError::into_inner) = Some(failure);
                    return;
                }
            }
            if agent.link().send_json(&false).and_then(|()| agent.link().flush()).is_ok() {
                let _ = agent.end::<Lock>();
            }
            let _ = gives_back.send(());
        });
        Ok(HostLock { keep: Some(keep), released: given_back, lost })
    }

    /// Checks that the lock is still held.
    ///
    /// # Errors
    /// Another run has taken the lock, or the connection was lost.
    pub fn check(&self) -> Result<(), Failure> {
        self.lost.lock().unwrap_or_else(PoisonError::into_inner).clone().map_or(Ok(()), Err)
    }
}

impl Drop for HostLock {
    fn drop(&mut self) {
        self.keep = None;
        let _ = self.released.recv_timeout(RELEASE_TIMEOUT);
    }
}

/// Reads the agent's reply: either a confirmation of the lock or the final response with the failure.
fn granted(agent: &mut Agent) -> Result<(), Failure> {
    let answer: serde_json::Value = match agent.link().receive_json() {
        Ok(answer) => answer,
        Err(error) => return Err(agent.connection_failure(error)),
    };
    if answer == serde_json::Value::Bool(true) {
        return Ok(());
    }
    let ended: Result<Result<(), Failure>, _> = serde_json::from_value(answer);
    Err(match ended {
        Ok(Err(failure)) => failure.on(agent.host().name()),
        _ => agent.connection_failure(std::io::Error::other("the agent released the lock unexpectedly")),
    })
}
