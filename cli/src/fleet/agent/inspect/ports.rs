//! Port reachability checks: one host listens and the others connect.

use crate::fleet::agent::{AgentRequest, Link, daemons};
use crate::fleet::host::each;
use crate::output::failure::Failure;
use serde::{Deserialize, Serialize};
use std::io::{ErrorKind, Read};
use std::net::{TcpListener, TcpStream, ToSocketAddrs};
use std::time::Duration;

/// Connect timeout. A firewall may drop packets without replying.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(2);

/// Listens on `ports` until the agent exits. Returns the ports that could not be bound, each with its owner or the
/// error.
pub fn listen(ports: &[u16]) -> Vec<(u16, String)> {
    let mut taken = Vec::new();
    for port in ports {
        match TcpListener::bind(("::", *port)).or_else(|_| TcpListener::bind(("0.0.0.0", *port))) {
            Ok(listener) => drop(std::thread::spawn(move || {
                // Let the client close first, so that the port is not left in TIME_WAIT.
                listener.incoming().flatten().for_each(|mut guest| drop(guest.read(&mut [0])));
            })),
            Err(error) if error.kind() == ErrorKind::AddrInUse => {
                taken.push((*port, daemons::port_owner(*port).unwrap_or_else(|| "another user's process".to_owned())));
            }
            Err(error) => taken.push((*port, error.to_string())),
        }
    }
    taken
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
