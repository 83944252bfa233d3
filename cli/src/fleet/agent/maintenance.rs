//! Marks a stopped broker as in maintenance, so that self-healing leaves its replicas in place.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq::api::heal_cluster::{HealClusterRequest, MARK_MAINTENANCE};
use kq_cli_base::failure::Failure;
use kq_client::admin::heal::heal;
use serde::{Deserialize, Serialize};
use std::thread;
use std::time::Duration;

/// Long enough for the election of a new controller.
const TIMEOUT: Duration = Duration::from_secs(15);

/// Request: set the mark in the background. A failure is ignored, because the healing delay covers most restarts.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct MarkMaintenance {
    pub access: BrokerAccess,
    pub broker: i32,
    pub duration: Duration,
}

impl AgentRequest for MarkMaintenance {
    const NAME: &'static str = "mark-maintenance";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let duration_ms = i64::try_from(self.duration.as_millis()).unwrap_or(i64::MAX);
        let request = HealClusterRequest { action: MARK_MAINTENANCE, broker_id: self.broker, duration_ms };
        let _ = thread::Builder::new().spawn(move || {
            let _ = self.access.client(TIMEOUT).and_then(|mut kafka| heal(&mut kafka, &request));
        });
        Ok(())
    }
}
