//! Runs a rebalance from one of the cluster's hosts.
//!
//! While replicas move, the agent sends `Some(Progress)` frames, and the client answers each with whether to continue.
//! A `None` frame precedes the response.

use super::{AgentRequest, Link};
use crate::client::handover::describe_pending;
use crate::client::rebalance::{self, Goal, Progress};
use crate::failure::Failure;
use crate::fleet::host::Agent;
use crate::fleet::topology::BrokerAccess;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Request: even out the replicas and leaders, and move all replicas off the brokers to drain.
#[derive(Debug, Serialize, Deserialize)]
pub struct Rebalance {
    pub access: BrokerAccess,
    pub goal: Goal,
    /// Only compute the plan.
    pub dry_run: bool,
    /// Timeout of each request to the cluster. The moves themselves take as long as they need.
    pub within: Duration,
}

/// The size of a rebalance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Moved {
    pub replicas: usize,
    pub bytes: u64,
    #[serde(default)]
    pub warnings: Vec<String>,
}

impl AgentRequest for Rebalance {
    const NAME: &'static str = "rebalance";
    type Response = Moved;

    fn idle_timeout(&self) -> Duration {
        3 * self.within
    }

    fn handle(self, link: &mut Link) -> Result<Moved, Failure> {
        let result = self.run(link);
        // If the connection is lost, sending the response fails as well.
        let _ = link.send_json(&None::<Progress>);
        result
    }
}

impl Rebalance {
    /// Sends the request, and calls `report` until the replicas have moved or it returns false.
    ///
    /// # Errors
    /// The rebalance is impossible, fails or is interrupted.
    pub fn call(&self, agent: &mut Agent, mut report: impl FnMut(&Progress) -> bool) -> Result<Moved, Failure> {
        agent.begin(self)?;
        let link = agent.link();
        let mut follow = || {
            while let Some(progress) = link.receive_json::<Option<Progress>>()? {
                link.send_json(&report(&progress))?;
                link.flush()?;
            }
            Ok(())
        };
        follow().map_err(|error| agent.connection_failure(error))?;
        agent.end::<Rebalance>()
    }

    fn run(&self, link: &mut Link) -> Result<Moved, Failure> {
        let mut kafka = self.access.client(self.within)?;
        let mut plan = rebalance::plan(&mut kafka, &self.goal)?;
        if !self.dry_run {
            let mut report = |progress: &Progress| {
                let sent = link.send_json(&Some(progress)).and_then(|()| link.flush());
                sent.and_then(|()| link.receive_json()).unwrap_or(false)
            };
            let pending = rebalance::execute(&mut kafka, &plan, &self.goal, &mut report)?;
            plan.warnings.extend(describe_pending(&pending));
        }
        Ok(Moved { replicas: plan.replica_moves(), bytes: plan.bytes(), warnings: plan.warnings })
    }
}
