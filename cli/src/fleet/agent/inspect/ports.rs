//! Port reachability checks: one host listens and the others connect.

use crate::failure::Failure;
use crate::fleet::agent::{AgentRequest, Link, daemons};
use crate::fleet::host::each;
use rustix::net::{Shutdown, shutdown};
use serde::{Deserialize, Serialize};
use std::io::{ErrorKind, Read};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::sync::{Arc, Mutex, PoisonError};
use std::thread::JoinHandle;
use std::time::Duration;

/// Connect timeout. A firewall may drop packets without replying.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// The open listeners, each with the thread that accepts its connections.
static LISTENERS: Mutex<Vec<(Arc<TcpListener>, JoinHandle<()>)>> = Mutex::new(Vec::new());

/// Listens on `ports` until [`ReleasePorts`] or the agent's exit. Returns the ports that could not be bound, each with
/// its owner or the error.
pub fn listen(ports: &[u16]) -> Vec<(u16, String)> {
    let mut taken = Vec::new();
    for port in ports {
        match TcpListener::bind(("::", *port)).or_else(|_| TcpListener::bind(("0.0.0.0", *port))) {
            Ok(listener) => {
                let listener = Arc::new(listener);
                let shared = Arc::clone(&listener);
                let thread = std::thread::spawn(move || accept_until_shutdown(&shared));
                LISTENERS.lock().unwrap_or_else(PoisonError::into_inner).push((listener, thread));
            }
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                taken.push((*port, daemons::port_owner(*port).unwrap_or_else(|| "another user's process".to_owned())));
            }
            Err(error) => taken.push((*port, error.to_string())),
        }
    }
    taken
}

fn accept_until_shutdown(listener: &TcpListener) {
    loop {
        match listener.accept() {
            // Let the client close first, so that the port is not left in TIME_WAIT.
            Ok((mut client, _)) => {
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
pub struct ReleasePorts;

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
pub struct TryConnect(pub Vec<(String, u16)>);

impl AgentRequest for TryConnect {
    const NAME: &'static str = "doors";
    /// Per address: the connection error, or `None` if it is reachable.
    type Response = Vec<Option<String>>;

    fn handle(self, _: &mut Link) -> Result<Vec<Option<String>>, Failure> {
        Ok(each(&self.0, 64, |(name, port)| {
            let addresses = match (name.as_str(), *port).to_socket_addrs() {
                Ok(addresses) => addresses,
                Err(error) => return Some(error.to_string()),
            };
            let mut why = Some("the hostname resolves to no address".to_owned());
            for address in addresses {
                match TcpStream::connect_timeout(&address, CONNECT_TIMEOUT) {
                    Ok(_) => return None,
                    Err(error) => why = Some(error.to_string()),
                }
            }
            why
        }))
    }
}
