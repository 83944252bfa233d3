//! Brings the backup up to date from one of the cluster's hosts.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::Failure;
use kq_client::admin::backup::back_up_now;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Request: take a restore point within this time. The response is false if the brokers cannot take any.
#[derive(Debug, Serialize, Deserialize)]
pub struct BackUpNow(pub BrokerAccess, pub Duration);

impl AgentRequest for BackUpNow {
    const NAME: &'static str = "back-up-now";
    type Response = bool;

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        Ok(back_up_now(&mut self.0.client(self.1)?)?.is_some())
    }
}
