//! Plans: ordered steps, each run on all of its hosts in parallel. The plan is shown before anything changes. Each
//! step first checks whether it is already done, so an interrupted run can be resumed ([`journal`]). A lock on each
//! host excludes other operators ([`lock`]). Ctrl-C stops a run between steps ([`interrupt`]).

mod host_context;
mod hosts;
mod interrupt;
pub mod journal;
mod lock;
mod progress;
mod record;
mod redact;
mod run;

pub(crate) use host_context::{HostContext, start_agent};
pub use host_context::{start_agent_read_only, start_client_agent};
pub(crate) use hosts::{Hosts, with_hosts};
pub use progress::{PlanReporter, RunProgress};
pub(crate) use record::operator;
pub use record::{Intent, Record};
pub use redact::HIDDEN;
pub use run::{RunOptions, run};

use crate::topology::{Node, Security, Topology};
use kq_cli_base::failure::Failure;

/// How a step makes the topology file take effect.
#[derive(Clone, Copy, PartialEq, Eq)]
pub enum TopologyChange {
    /// It writes a host's configuration.
    Deploys,
    /// It edits the file.
    Saves,
}

/// One operation on a host.
pub trait Step: Send + Sync {
    /// The title, in the imperative: `Start kqd`.
    fn title(&self) -> String;

    /// Runs before the first step of the plan, so that its failure changes nothing.
    ///
    /// # Errors
    /// The step cannot succeed on this host, whatever the earlier steps do.
    fn check(&self, _: &mut HostContext<'_>) -> Result<(), Failure> {
        Ok(())
    }

    /// After a step that returns a change, the file becomes the hosts' latest revision.
    fn topology_change(&self) -> Option<TopologyChange> {
        None
    }

    /// Returns a reason if there is nothing to do on this host. Makes no changes.
    ///
    /// # Errors
    /// The host cannot be inspected, or its state makes the step unsafe.
    fn done(&self, site: &mut HostContext<'_>) -> Result<Option<String>, Failure>;

    /// Whether the step can only complete on one host if it also runs on the others. If so, it starts on all hosts at
    /// once, ignoring the concurrency limit.
    fn needs_all_hosts(&self) -> bool {
        false
    }

    /// Whether the step may start kqd. The run then first checks that this cannot form a new cluster by accident.
    fn starts_kqd(&self) -> bool {
        false
    }

    fn stops_kqd(&self) -> bool {
        false
    }

    /// Whether the host leaves the cluster. The run then removes the agent there, after its last request.
    fn removes_node(&self) -> bool {
        false
    }

    /// Performs the step and returns a short description of the result.
    ///
    /// # Errors
    /// The step failed.
    fn apply(&self, site: &mut HostContext<'_>) -> Result<String, Failure>;

    /// Replaces [`Step::apply`] in a dry run. Performs the same checks and records the effect in
    /// [`HostContext::planned`], so that later steps decide as they would in a real run.
    ///
    /// # Errors
    /// The failure that a real run would have.
    fn dry_run(&self, _: &mut HostContext<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

/// A step and the indexes of its hosts in the plan's nodes.
struct Planned {
    step: Box<dyn Step>,
    on: Vec<usize>,
}

/// The steps of a run and the nodes they apply to.
pub struct Plan {
    /// A one-line summary: `start cluster prod`.
    title: String,
    /// Arguments appended to the command line on resume. They pin choices that the run made and might not make again.
    resume_args: Vec<String>,
    cluster: Topology,
    nodes: Vec<Node>,
    steps: Vec<Planned>,
    /// The plan restores the quorum before it starts nodes that have no metadata.
    recovers: bool,
    /// The run begins with a test of the network between the hosts.
    checks_peers: bool,
}

impl Plan {
    /// Creates an empty plan for some nodes of a cluster.
    pub fn new(title: impl Into<String>, cluster: &Topology, nodes: &[&Node]) -> Plan {
        assert!(!nodes.is_empty(), "a plan needs at least one host");
        let nodes = nodes.iter().map(|node| (*node).clone()).collect();
        let title = title.into();
        let cluster = cluster.clone();
        Plan { title, resume_args: Vec::new(), cluster, nodes, steps: Vec::new(), recovers: false, checks_peers: false }
    }

    /// Marks a plan that may start nodes although the quorum is lost now.
    #[must_use]
    pub(crate) fn recovering(mut self) -> Plan {
        self.recovers = true;
        self
    }

    /// Makes the run fail before its first step unless the hosts can reach each other.
    #[must_use]
    pub fn checking_peers(mut self) -> Plan {
        self.checks_peers = self.cluster.nodes.len() > 1;
        self
    }

    /// Records a choice that the run made, as an extra argument to use on resume.
    #[must_use]
    pub fn resume_args(mut self, word: impl Into<String>) -> Plan {
        self.resume_args.push(word.into());
        self
    }

    /// Adds a step that runs on all hosts.
    #[must_use]
    pub fn all(mut self, step: impl Step + 'static) -> Plan {
        let on = (0..self.nodes.len()).collect();
        self.steps.push(Planned { step: Box::new(step), on });
        self
    }

    /// Adds a step that runs on these nodes, if there are any.
    #[must_use]
    pub fn on(mut self, ids: &[i32], step: impl Step + 'static) -> Plan {
        let on: Vec<usize> = (0..self.nodes.len()).filter(|at| ids.contains(&self.nodes[*at].id)).collect();
        if !on.is_empty() {
            self.steps.push(Planned { step: Box::new(step), on });
        }
        self
    }

    /// Adds a step that runs on node `id` only.
    #[must_use]
    pub fn one(mut self, id: i32, step: impl Step + 'static) -> Plan {
        let at = self.nodes.iter().position(|node| node.id == id);
        let on = vec![at.expect("the node is part of the plan")];
        self.steps.push(Planned { step: Box::new(step), on });
        self
    }

    /// Adds steps only if the cluster has a `[security]` section.
    #[must_use]
    pub fn if_secured(self, add: impl FnOnce(Plan, Security) -> Plan) -> Plan {
        match self.cluster.security.clone() {
            Some(security) => add(self, security),
            None => self,
        }
    }

    /// The IDs of the nodes whose start could form a new cluster. With ZooKeeper, the nodes form none themselves.
    fn guarded_starts(&self) -> Vec<i32> {
        if self.recovers || self.cluster.zookeeper().is_some() {
            return Vec::new();
        }
        self.nodes_with(|step| step.starts_kqd())
    }

    /// The IDs of the nodes whose kqd the plan stops and starts again.
    fn restarted_nodes(&self) -> Vec<i32> {
        let started = self.nodes_with(|step| step.starts_kqd());
        self.nodes_with(|step| step.stops_kqd()).into_iter().filter(|id| started.contains(id)).collect()
    }

    fn nodes_with(&self, is_wanted: impl Fn(&dyn Step) -> bool) -> Vec<i32> {
        let wanted = self.steps.iter().filter(|planned| is_wanted(planned.step.as_ref()));
        wanted.flat_map(|planned| &planned.on).map(|at| self.nodes[*at].id).collect()
    }

    /// The IDs of the nodes whose configuration the plan writes.
    fn deployed_nodes(&self) -> Vec<i32> {
        let deploying =
            self.steps.iter().filter(|planned| planned.step.topology_change() == Some(TopologyChange::Deploys));
        deploying.flat_map(|planned| &planned.on).map(|at| self.nodes[*at].id).collect()
    }

    /// The host names of a step.
    fn hosts(&self, planned: &Planned) -> Vec<String> {
        planned.on.iter().map(|at| self.nodes[*at].host.clone()).collect()
    }

    /// The title and the hosts of each step.
    fn outline(&self) -> Vec<(String, Vec<String>)> {
        self.steps.iter().map(|planned| (planned.step.title(), self.hosts(planned))).collect()
    }
}
