//! Asks the brokers what a new configuration would cost. The requests run on a host, because the operator's machine may be
//! unable to reach the brokers.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::Failure;
use kq_cli_base::loss::Loss;
use kq_client::admin::applications::{Application, Selection, list_clients};
use kq_client::procedures::retention::{FileChange, loss_of_files};
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// The time limit for each request to the brokers.
const TIMEOUT: Duration = Duration::from_secs(10);
const ANONYMOUS: &str = "User:ANONYMOUS";

/// Request: count the records that the brokers would delete with their new files.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CountRetentionLoss {
    pub access: BrokerAccess,
    pub files: Vec<FileChange>,
}

impl AgentRequest for CountRetentionLoss {
    const NAME: &'static str = "count-retention-loss";
    type Response = Option<Loss>;

    fn idle_timeout(&self) -> Duration {
        Duration::from_secs(300)
    }

    fn handle(self, _: &mut Link) -> Result<Option<Loss>, Failure> {
        Ok(loss_of_files(&mut self.access.client(TIMEOUT)?, &self.files))
    }
}

/// Request: describe each client that is connected without a login.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ListPlaintextClients(pub BrokerAccess);

impl AgentRequest for ListPlaintextClients {
    const NAME: &'static str = "list-plaintext-clients";
    type Response = Vec<String>;

    fn handle(self, _: &mut Link) -> Result<Vec<String>, Failure> {
        let mut kafka = self.0.client(TIMEOUT)?;
        kafka.refresh::<&str>(&[])?;
        let clients = list_clients(&mut kafka, Selection::default())?;
        let anonymous = clients.applications.iter().filter(|client| client.identity.principal == ANONYMOUS);
        let describe = |client: &Application| {
            let topics: Vec<&str> = client.writes.union(&client.reads).map(String::as_str).collect();
            let used = if topics.is_empty() { String::new() } else { format!(", which uses {}", topics.join(", ")) };
            format!("client {} at {}{used}", client.identity.client_id, client.identity.address)
        };
        let named = anonymous.map(describe);
        let unasked =
            clients.failures.iter().map(|failure| format!("the clients of a broker are not known: {failure}"));
        Ok(named.chain(unasked).collect())
    }
}
