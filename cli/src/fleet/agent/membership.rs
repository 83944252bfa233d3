//! Adds a node to the running cluster or removes it. These requests run on a host, because the operator's machine may
//! not reach the brokers.

use super::{AgentRequest, Link};
use crate::topology::BrokerAccess;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::safety::Safety;
use kq_client::admin::moves::unregister_broker;
use kq_client::admin::quorum::{self, MemberRole};
use kq_client::admin::{brokers, voters};
use kq_client::connection::Kafka;
use kq_client::procedures::decommission::check_hidden_replicas;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Request: change one node's membership.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct ChangeMembership {
    pub access: BrokerAccess,
    pub node_id: i32,
    pub change: MembershipChange,
    /// Only report whether the change is needed.
    pub dry_run: bool,
    pub within: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum MembershipChange {
    AddVoter,
    RemoveVoter,
    /// Unregister a broker that is down and has no replicas.
    Unregister,
}

impl AgentRequest for ChangeMembership {
    const NAME: &'static str = "membership";
    /// Whether the change was needed.
    type Response = bool;

    fn idle_timeout(&self) -> Duration {
        self.within
    }

    fn handle(self, _: &mut Link) -> Result<bool, Failure> {
        let kafka = &mut self.access.client(self.within)?;
        if self.change == MembershipChange::Unregister {
            return self.unregister(kafka);
        }
        let (_, members) = quorum::describe(kafka)?;
        let voter = members.iter().find(|member| member.id == self.node_id && member.role != MemberRole::Observer);
        match (self.change, voter) {
            (MembershipChange::AddVoter, None) if self.dry_run => {}
            (MembershipChange::AddVoter, None) => {
                voters::candidate(kafka, self.node_id)?.map_or(Ok(()), |candidate| voters::add(kafka, candidate))?;
            }
            (MembershipChange::RemoveVoter, Some(_)) if self.dry_run => {}
            (MembershipChange::RemoveVoter, Some(voter)) => voters::remove(kafka, voter)?,
            _ => return Ok(false),
        }
        Ok(true)
    }
}

impl ChangeMembership {
    fn unregister(&self, kafka: &mut Kafka) -> Result<bool, Failure> {
        let id = self.node_id;
        let mut retry = kafka.retry();
        loop {
            let broker = brokers::rows(kafka)?.into_iter().find(|row| row.broker.id == id);
            let mut partitions = kafka.cluster.topics.values().flat_map(|topic| &topic.partitions);
            let has_replicas = partitions.any(|partition| partition.replicas.contains(&id));
            if self.dry_run {
                return Ok(broker.is_some() || has_replicas);
            }
            // The next step deletes the broker's data.
            if has_replicas {
                return Err(Failure::new("REPLICAS", format!("broker {id} was assigned new replicas after its drain"))
                    .hint(format!("start it with `kq cluster start -N id={id}`, so that they can be moved")));
            }
            match broker {
                None => return Ok(false),
                Some(broker) if broker.fenced => return unregister_broker(kafka, id).map(|()| true),
                Some(_) if retry.pause(format_args!("broker {id} is still running")) => {}
                Some(_) => {
                    let failure = Failure::new("RUNNING", format!("broker {id} is still running"));
                    return Err(Failure { kind: Kind::TimedOut, ..failure }.hint("stop it"));
                }
            }
        }
    }
}

/// Request: check that this host's login sees all replicas of a broker.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct CheckHiddenReplicas {
    pub access: BrokerAccess,
    pub broker: i32,
    pub within: Duration,
}

impl AgentRequest for CheckHiddenReplicas {
    const NAME: &'static str = "hidden-replicas";
    type Response = Safety;

    fn idle_timeout(&self) -> Duration {
        2 * self.within
    }

    fn handle(self, _: &mut Link) -> Result<Safety, Failure> {
        Ok(check_hidden_replicas(&mut self.access.client(self.within)?, self.broker))
    }
}
