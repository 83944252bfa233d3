//! Step: commit the `acks=1` records of brokers that stop together.

use crate::agent::service;
use crate::plan::{HostContext, Plan, Step};
use crate::topology::{Node, Role};
use kq_cli_base::failure::Failure;
use std::time::Duration;

/// A broker that stops alone hands its partitions over instead. The step never refuses a stop.
pub struct Drain {
    within: Duration,
}

impl Drain {
    /// Adds the step to a plan that is about to stop these nodes at once.
    pub fn before_stop(plan: Plan, nodes: &[&Node], within: Duration) -> Plan {
        let brokers: Vec<i32> = nodes.iter().filter(|node| node.is(Role::Broker)).map(|node| node.id).collect();
        if brokers.len() > 1 { plan.on(&brokers, Drain { within }) } else { plan }
    }
}

impl Step for Drain {
    fn title(&self) -> String {
        "Replicate the acks=1 records".to_owned()
    }

    fn done(&self, host: &mut HostContext<'_>) -> Result<Option<String>, Failure> {
        Ok(host.state()?.running.is_none().then(|| "not running".to_owned()))
    }

    fn apply(&self, host: &mut HostContext<'_>) -> Result<String, Failure> {
        let request = service::Drain { place: host.deployment.clone(), within: self.within };
        Ok(match host.agent.call(&request)? {
            Some(0) => "all are committed".to_owned(),
            Some(count) => {
                format!("{count} are not committed; if another replica leads next, `kq set-aside list` has them")
            }
            None => "skipped: this kqd has no HTTP listener that can drain it".to_owned(),
        })
    }
}
