//! Tests the remote store from a host, with that host's network and credentials.

use super::{AgentRequest, Link};
use crate::topology::NodeSettings;
use kq_cli_base::failure::Failure;
use serde::{Deserialize, Serialize};

/// Request: run kqd's start-up check of the store in this node's configuration.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CheckStore(pub NodeSettings);

impl AgentRequest for CheckStore {
    const NAME: &'static str = "remote-store-check";
    /// Why the store cannot be used, if so.
    type Response = Result<(), String>;

    fn handle(self, _: &mut Link) -> Result<Result<(), String>, Failure> {
        let settings = self.0.resolve_providers().and_then(|settings| settings.load());
        Ok(settings.map_err(|failure| failure.message).and_then(|settings| kqd::remote::check_store(&settings)))
    }
}
