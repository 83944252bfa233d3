//! Port reachability checks: one host listens and the others connect.

use crate::agent::{AgentRequest, Link};
use crate::host::each;
use kq_cli_base::failure::Failure;
use kq_connect::client::{ConnectError, connect};
use rustix::net::sockopt::set_socket_linger;
use rustix::net::{Shutdown, shutdown};
use serde::{Deserialize, Serialize};
use std::io::{self, ErrorKind, Read};
use std::net::TcpListener;
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Connect timeout. A firewall may drop packets without replying.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The open listeners, each with the thread that accepts its connections.
static LISTENERS: Mutex<Vec<(Arc<TcpListener>, JoinHandle<()>)>> = Mutex::new(Vec::new());

/// Listens on `port` until [`ReleasePorts`] or the agent's exit.
pub(crate) fn listen(port: u16) -> io::Result<()> {
    let listener = Arc::new(TcpListener::bind(("::", port)).or_else(|_| TcpListener::bind(("0.0.0.0", port)))?);
    let shared = Arc::clone(&listener);
    let thread = std::thread::spawn(move || accept_until_shutdown(&shared));
    LISTENERS.lock().unwrap_or_else(PoisonError::into_inner).push((listener, thread));
    Ok(())
}

fn accept_until_shutdown(listener: &TcpListener) {
    loop {
        match listener.accept() {
            // Let the client close first, so that the port is not left in TIME_WAIT. The client may also be a running
            // kqd, whose connection is reset instead.
            Ok((mut client, _)) => {
                let _ = set_socket_linger(&client, Some(Duration::ZERO));
                let _ = client.set_read_timeout(Some(CONNECT_TIMEOUT)).and_then(|()| client.read(&mut [0]));
            }
            // `accept` fails with EINVAL once the listener is shut down.
            Err(error) if error.kind() == ErrorKind::InvalidInput => return,
            Err(_) => {}
        }
    }
}

/// Request: close the listeners that [`listen`] opened. The ports are free when the response is sent.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ReleasePorts;

impl AgentRequest for ReleasePorts {
    const NAME: &'static str = "release-ports";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let listeners = std::mem::take(&mut *LISTENERS.lock().unwrap_or_else(PoisonError::into_inner));
        for (listener, thread) in listeners {
            shutdown(&*listener, Shutdown::Both)
                .map_err(|error| Failure::new("PORT", "cannot close a port that the check opened").because(error))?;
            let _ = thread.join();
        }
        Ok(())
    }
}

/// Request: try to connect to each host and port.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct TryConnect(pub Vec<(String, u16)>);

/// Why a connection has failed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct NoConnection {
    pub reason: String,
    /// The host has answered that nothing listens on the port, as some firewalls do too.
    pub is_refused: bool,
}

impl AgentRequest for TryConnect {
    const NAME: &'static str = "doors";
    /// Per address: the connection error, or `None` if it is reachable.
    type Response = Vec<Option<NoConnection>>;

    fn handle(self, _: &mut Link) -> Result<Vec<Option<NoConnection>>, Failure> {
        Ok(each(&self.0, 64, |(name, port)| match connect((name.as_str(), *port), CONNECT_TIMEOUT, None).err()? {
            ConnectError::Failed { error, is_refused, .. } => {
                Some(NoConnection { reason: error.to_string(), is_refused })
            }
            other => Some(NoConnection { reason: other.to_string(), is_refused: false }),
        }))
    }
}
