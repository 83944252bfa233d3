//! Compares the data on a cluster's hosts: which cluster each belongs to, which has the latest metadata, and whether
//! the voters that have it form a majority.

pub mod cluster_id;
mod guard;
mod next_step;
mod running;
#[cfg(test)]
mod tests;

pub use guard::RECOVER_HINT;
pub(crate) use guard::{check_start, moved_data_hint, record_new_cluster};
pub use next_step::command_after_deploy;
pub use running::is_seen_running;

use crate::agent::health::Health;
use crate::agent::service::{InspectData, MetadataCopy, ServiceStatus, State, StoredData};
use crate::host::{ConnectOptions, each};
use crate::plan::{start_agent_read_only, start_client_agent};
use crate::topology::{HostArgs, Node, Role, Topology};
use kq_base::collections::{CollectMap, CollectSet};
use kq_cli_base::failure::{Failure, Kind};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;

/// The responses of one host.
pub struct HostData {
    pub service: ServiceStatus,
    pub stored: StoredData,
}

/// How a host's data relates to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum DataState {
    /// The host was not asked, or did not respond.
    Unknown,
    /// It has no metadata. It may still have partitions.
    Empty,
    /// Its metadata cannot be read.
    Damaged,
    /// It has metadata of the cluster's latest formation.
    Current,
    /// It has metadata from before a recovery.
    Stale,
    /// It belongs to another cluster.
    Foreign,
}

/// A node and the data on its host.
pub struct SurveyedHost<'a> {
    pub node: &'a Node,
    pub data: Result<HostData, Failure>,
    pub state: DataState,
}

/// The data of all nodes of a topology.
pub struct Survey<'a> {
    topology: &'a Topology,
    /// In the order of the topology.
    pub hosts: Vec<SurveyedHost<'a>>,
    /// `None` if no cluster has formed, or if the hosts hold several and none is known to be the right one.
    pub cluster_id: Option<String>,
    /// The ID that this machine has recorded.
    recorded: Option<String>,
}

/// The responses of the hosts that were asked, by node ID.
pub type Responses = BTreeMap<i32, Result<HostData, Failure>>;

impl SurveyedHost<'_> {
    pub fn is_running(&self) -> bool {
        self.data.as_ref().is_ok_and(|data| data.service.running.is_some())
    }

    pub fn stored(&self) -> Option<&StoredData> {
        self.data.as_ref().ok().map(|data| &data.stored)
    }

    /// The cluster that the host's data belongs to.
    pub fn cluster_id(&self) -> Option<&str> {
        self.stored()?.cluster_id.as_deref()
    }

    fn copy(&self) -> Option<&MetadataCopy> {
        self.stored()?.copy()
    }
}

impl<'a> Survey<'a> {
    /// Asks the hosts of `nodes`, without changing anything.
    pub fn ask(topology: &Topology, nodes: &[&Node], args: &HostArgs) -> Responses {
        let responses = each(nodes, args.concurrency(), |node| -> Result<HostData, Failure> {
            let (mut agent, deployment) = start_agent_read_only(topology, node, args.connect_options())?;
            let service = agent.call(&State(deployment.clone()))?;
            Ok(HostData { service, stored: agent.call(&InspectData(deployment))? })
        });
        nodes.iter().map(|node| node.id).zip(responses).collect_map()
    }

    /// Asks all hosts.
    pub fn take(topology: &'a Topology, args: &HostArgs) -> Survey<'a> {
        let nodes: Vec<&Node> = topology.nodes.iter().collect();
        Survey::new(topology, Survey::ask(topology, &nodes, args), cluster_id::load(topology))
    }

    /// The `recorded` ID decides which cluster is the right one, unless every host has responded and they hold a single
    /// other cluster.
    pub fn new(topology: &'a Topology, mut responses: Responses, recorded: Option<String>) -> Survey<'a> {
        let mut hosts = Vec::new();
        for node in &topology.nodes {
            let data = responses.remove(&node.id).unwrap_or_else(|| {
                let failure = Failure::new("EXCLUDED", format!("{} is not selected", node.host));
                Err(Failure { kind: Kind::Unreachable, ..failure })
            });
            hosts.push(SurveyedHost { node, data, state: DataState::Unknown });
        }
        let mut survey = Survey { topology, hosts, cluster_id: None, recorded };
        let found: BTreeSet<&str> = survey.hosts.iter().filter_map(|host| host.cluster_id()).collect_set();
        let only = found.first().filter(|_| found.len() == 1).map(|id| (*id).to_owned());
        let recorded = survey.recorded.clone();
        let cluster_id = if survey.is_complete() { only.or(recorded) } else { recorded.or(only) };
        survey.choose_cluster(cluster_id);
        survey
    }

    /// Judges the hosts' data against this cluster.
    pub(crate) fn choose_cluster(&mut self, cluster_id: Option<String>) {
        let own = self.hosts.iter().filter(|host| host.cluster_id() == cluster_id.as_deref());
        let formation = own.filter_map(|host| host.copy()).map(|copy| copy.formation).max();
        for host in &mut self.hosts {
            host.state = match host.stored() {
                None => DataState::Unknown,
                Some(stored) if stored.cluster_id.is_some() && stored.cluster_id != cluster_id => DataState::Foreign,
                Some(stored) => match &stored.metadata {
                    Err(_) => DataState::Damaged,
                    Ok(None) => DataState::Empty,
                    Ok(Some(copy)) if Some(copy.formation) == formation => DataState::Current,
                    Ok(Some(_)) => DataState::Stale,
                },
            };
        }
        self.cluster_id = cluster_id;
    }

    /// The nodes whose hosts satisfy `wanted`.
    pub fn nodes(&self, wanted: impl Fn(&SurveyedHost<'_>) -> bool) -> Vec<&'a Node> {
        self.hosts.iter().filter(|host| wanted(host)).map(|host| host.node).collect()
    }

    /// The host with the latest metadata. Among equals, the first controller.
    pub fn latest(&self) -> Option<(&SurveyedHost<'a>, &MetadataCopy)> {
        let current = self.hosts.iter().rev().filter(|host| host.state == DataState::Current);
        let copies = current.filter_map(|host| Some((host, host.copy()?)));
        copies.max_by_key(|(host, copy)| (copy.term, copy.index, host.node.is(Role::Controller)))
    }

    /// Whether a majority of the voters has the metadata, so that starting them gives a quorum.
    pub(crate) fn has_quorum(&self) -> bool {
        self.is_majority(|host| host.is_some_and(|host| host.state == DataState::Current))
    }

    /// Whether kqd is running with the metadata on a majority of the voters.
    pub(crate) fn has_running_quorum(&self) -> bool {
        self.is_majority(|host| host.is_some_and(|host| host.state == DataState::Current && host.is_running()))
    }

    /// Whether a cluster existed and so many voters are known to lack its metadata that the others are no majority.
    pub fn is_quorum_lost(&self) -> bool {
        use DataState::{Empty, Foreign, Stale};
        self.was_formed()
            && !self.is_majority(|host| host.is_none_or(|host| !matches!(host.state, Empty | Foreign | Stale)))
    }

    /// Asks the brokers whether the cluster has an active controller.
    pub(crate) fn has_active_controller(&self, options: ConnectOptions) -> bool {
        let Some(host) = self.hosts.iter().find(|host| host.data.is_ok()) else { return false };
        let request = Health { access: self.topology.access(host.node), brokers: Vec::new(), within: Duration::ZERO };
        let report = start_client_agent(self.topology, host.node, options).and_then(|mut agent| agent.call(&request));
        report.is_ok_and(|report| report.health.controller.is_some() && report.id == self.cluster_id)
    }

    /// Describes each host that satisfies `matters` and belongs to another cluster or to an earlier formation.
    pub fn conflicts(&self, matters: impl Fn(&SurveyedHost<'_>) -> bool) -> Vec<String> {
        let expected = self.cluster_id.as_ref().map(|id| format!(", not {id}")).unwrap_or_default();
        let mut conflicts = Vec::new();
        for host in self.hosts.iter().filter(|host| matters(host)) {
            let name = &host.node.host;
            let id = host.cluster_id().unwrap_or_default();
            match host.state {
                DataState::Foreign => conflicts.push(format!("{name} has data of cluster ID {id}{expected}")),
                DataState::Stale => conflicts.push(format!("{name} has metadata from before a recovery")),
                _ => {}
            }
        }
        conflicts
    }

    /// A warning if all hosts agree on another cluster than the recorded one.
    pub fn new_cluster_warning(&self) -> Option<String> {
        let old = self.recorded.as_ref()?;
        let new = self.cluster_id.as_ref()?;
        let name = &self.topology.name;
        (old != new).then(|| format!("cluster {name} was recreated: its ID is {new}, and no host has data of {old}"))
    }

    fn is_complete(&self) -> bool {
        self.hosts.iter().all(|host| host.data.is_ok())
    }

    fn was_formed(&self) -> bool {
        self.cluster_id.is_some() || self.hosts.iter().any(|host| host.cluster_id().is_some())
    }

    /// Whether `counts` holds for a majority of the voters: those in the latest metadata, or else the controllers. It
    /// gets `None` for a voter that is not in the topology.
    fn is_majority(&self, counts: impl Fn(Option<&SurveyedHost<'_>>) -> bool) -> bool {
        let voters: BTreeSet<i32> = match self.latest() {
            Some((_, copy)) if !copy.voters.is_empty() => copy.voters.iter().copied().collect_set(),
            _ => self.nodes(|host| host.node.is(Role::Controller)).iter().map(|node| node.id).collect_set(),
        };
        let counted = voters.iter().filter(|id| counts(self.hosts.iter().find(|host| host.node.id == **id)));
        counted.count() > voters.len() / 2
    }
}
