//! Runs a rebalance, or raises the replication factor of the internal topics, from one of the cluster's hosts.
//!
//! While replicas move, the agent sends `Some(Progress)` frames, and the client answers each with whether to continue.
//! A `None` frame precedes the response.

use super::{AgentRequest, Link};
use crate::host::Agent;
use crate::topology::BrokerAccess;
use kq_cli_base::failure::Failure;
use kq_cli_base::report::Silent;
use kq_client::procedures::handover::describe_pending;
use kq_client::procedures::rebalance::resize::Resize;
use kq_client::procedures::rebalance::{self, Goal, Progress};
use kq_client::procedures::topics::replication::BrokerDefaults;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Request: even out the replicas and leaders, and move all replicas off the brokers to drain.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Rebalance {
    pub access: BrokerAccess,
    pub goal: Goal,
    /// Only compute the plan.
    pub dry_run: bool,
    /// Timeout of each request to the cluster. The moves themselves take as long as they need.
    pub within: Duration,
}

/// The size of a rebalance.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Moved {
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
        with_progress(link, |report| self.run(report))
    }
}

impl Rebalance {
    /// Sends the request, and calls `report` until the replicas have moved or it returns false.
    ///
    /// # Errors
    /// The rebalance is impossible, fails or is interrupted.
    pub(crate) fn call(&self, agent: &mut Agent, report: impl FnMut(&Progress) -> bool) -> Result<Moved, Failure> {
        call_with_progress(agent, self, report)
    }

    fn run(&self, report: &mut dyn FnMut(&Progress) -> bool) -> Result<Moved, Failure> {
        let mut kafka = self.access.client(self.within)?;
        let mut plan = rebalance::plan(&mut kafka, &self.goal)?;
        if !self.dry_run {
            let pending = rebalance::execute(&mut kafka, &plan, &self.goal, report)?;
            plan.warnings.extend(describe_pending(&pending));
        }
        Ok(Moved { replicas: plan.replica_moves(), bytes: plan.bytes(), warnings: plan.warnings })
    }
}

/// Request: give the internal topics the replication factor with which the brokers would create them now.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct RaiseInternalTopics {
    pub access: BrokerAccess,
    /// Replication limit in bytes per second for each broker.
    pub throttle: Option<u64>,
    /// Whether an interrupted run may have begun the change.
    pub resumed: bool,
    /// Timeout of each request to the cluster.
    pub within: Duration,
}

impl AgentRequest for RaiseInternalTopics {
    const NAME: &'static str = "raise-internal-topics";
    /// The changes and the warnings.
    type Response = Vec<String>;

    fn idle_timeout(&self) -> Duration {
        3 * self.within
    }

    fn handle(self, link: &mut Link) -> Result<Vec<String>, Failure> {
        with_progress(link, |report| self.run(report))
    }
}

impl RaiseInternalTopics {
    fn run(&self, report: &mut dyn FnMut(&Progress) -> bool) -> Result<Vec<String>, Failure> {
        let mut kafka = self.access.client(self.within)?;
        kafka.refresh_all()?;
        let defaults = BrokerDefaults::fetch(&mut kafka)?;
        let factors = defaults.internal_factors(&kafka, self.resumed);
        if factors.is_empty() {
            return Ok(Vec::new());
        }

        // A cordon or a full disk is no reason to give up the scale-out, which may be the remedy for it.
        let resize = match Resize::new(&mut kafka, &factors).and_then(|it| it.require_space().map(|()| it)) {
            Ok(resize) => resize,
            Err(failure) => {
                let mut details = vec![format!("warning: {failure}")];
                for (name, factor) in &factors {
                    details.push(format!("run `kq topic alter {name} --replication-factor {factor}` later"));
                }
                return Ok(details);
            }
        };
        resize.execute(&Silent, &mut kafka, self.throttle, report)?;

        let mut details: Vec<String> =
            factors.iter().map(|(name, factor)| format!("{name} has {factor} replicas")).collect();
        details.extend(defaults.raise_min_isr(&mut kafka, &factors)?);
        details.extend(resize.plan.warnings.iter().map(|warning| format!("warning: {warning}")));
        Ok(details)
    }
}

/// Sends a request of this module, and calls `report` until the replicas have moved or it returns false.
///
/// # Errors
/// The request fails or is interrupted.
pub(crate) fn call_with_progress<R: AgentRequest>(
    agent: &mut Agent,
    request: &R,
    mut report: impl FnMut(&Progress) -> bool,
) -> Result<R::Response, Failure> {
    agent.begin(request)?;
    let link = agent.link();
    let mut follow = || {
        while let Some(progress) = link.receive_json::<Option<Progress>>()? {
            link.send_json(&report(&progress))?;
            link.flush()?;
        }
        Ok(())
    };
    follow().map_err(|error| agent.connection_failure(error))?;
    agent.end::<R>()
}

/// The agent's side of [`call_with_progress`].
fn with_progress<T>(link: &mut Link, run: impl FnOnce(&mut dyn FnMut(&Progress) -> bool) -> T) -> T {
    let mut report = |progress: &Progress| {
        let sent = link.send_json(&Some(progress)).and_then(|()| link.flush());
        sent.and_then(|()| link.receive_json()).unwrap_or(false)
    };
    let result = run(&mut report);
    // If the connection is lost, sending the response fails as well.
    let _ = link.send_json(&None::<Progress>);
    result
}

/// Request: set this `min.insync.replicas` on the topics with few replicas that follow the brokers' files.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Pin {
    pub access: BrokerAccess,
    pub minimum: usize,
    pub within: Duration,
}

impl AgentRequest for Pin {
    const NAME: &'static str = "pin-min-isr";
    /// The number of topics.
    type Response = usize;

    fn idle_timeout(&self) -> Duration {
        self.within
    }

    fn handle(self, _: &mut Link) -> Result<usize, Failure> {
        kq_client::procedures::topics::replication::pin_min_isr(&mut self.access.client(self.within)?, self.minimum)
    }
}
