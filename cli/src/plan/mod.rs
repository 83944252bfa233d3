//! A run over hosts that reads as the runbook: steps in order, each on all of its hosts at once. The plan is told before
//! anything happens; a step first looks whether it is done already, so that the same run may go on after whatever broke
//! it ([`journal`]); a lock on each host keeps other operators off ([`lock`]).

pub mod journal;
mod lock;
mod record;
mod redact;
mod run;
mod site;
mod story;

pub use record::{Intent, Record};
pub use redact::HIDDEN;
pub use run::{Order, run};
pub use site::{Site, enter, visit};

use crate::failure::Failure;
use crate::topology::{Node, Topology};

/// One thing that is done on a host.
pub trait Step: Send + Sync {
    /// What it is, as an order: `Start kqd`.
    fn title(&self) -> String;

    /// Says why there is nothing to do on this host, when that is so. Changes nothing.
    ///
    /// # Errors
    /// When the host cannot be looked at, or what is found there must not be touched.
    fn done(&self, site: &mut Site<'_>) -> Result<Option<String>, Failure>;

    /// Whether a host gets through it only when others do, too: all begin at once then, however many at a time were asked
    /// for.
    fn together(&self) -> bool {
        false
    }

    /// Does it, and says in a few words what came of it.
    ///
    /// # Errors
    /// Why not, and what to do next.
    fn apply(&self, site: &mut Site<'_>) -> Result<String, Failure>;

    /// Stands in for [`Step::apply`] in a dry run: makes the checks that it would make, and notes its effect in
    /// [`Site::planned`] so that later steps decide as they would in the real run.
    ///
    /// # Errors
    /// What the real run would fail with.
    fn rehearse(&self, _: &mut Site<'_>) -> Result<String, Failure> {
        Ok(String::new())
    }
}

/// A step and the hosts it concerns, by their places in the plan.
struct Planned {
    step: Box<dyn Step>,
    on: Vec<usize>,
}

/// What is going to happen.
pub struct Plan {
    /// In one line: `start cluster prod`.
    title: String,
    /// What follows the command line when the run is resumed: what it found out by itself, and may not find again.
    settled: Vec<String>,
    cluster: Topology,
    nodes: Vec<Node>,
    steps: Vec<Planned>,
}

impl Plan {
    /// A plan without steps for some nodes of a cluster.
    pub fn new(title: impl Into<String>, cluster: &Topology, nodes: &[&Node]) -> Plan {
        assert!(!nodes.is_empty(), "a plan without hosts");
        let nodes = nodes.iter().map(|node| (*node).clone()).collect();
        Plan { title: title.into(), settled: Vec::new(), cluster: cluster.clone(), nodes, steps: Vec::new() }
    }

    /// The run chose this itself; a run that goes on with it is given it as a further word.
    #[must_use]
    pub fn settled(mut self, word: impl Into<String>) -> Plan {
        self.settled.push(word.into());
        self
    }

    /// The next step is for all hosts at once.
    #[must_use]
    pub fn all(mut self, step: impl Step + 'static) -> Plan {
        let on = (0..self.nodes.len()).collect();
        self.steps.push(Planned { step: Box::new(step), on });
        self
    }

    /// The next step is for one of the nodes.
    #[must_use]
    pub fn one(mut self, id: i32, step: impl Step + 'static) -> Plan {
        let at = self.nodes.iter().position(|node| node.id == id);
        let on = vec![at.expect("a node of this plan")];
        self.steps.push(Planned { step: Box::new(step), on });
        self
    }

    /// The hosts of a step by their names.
    fn hosts(&self, planned: &Planned) -> Vec<String> {
        planned.on.iter().map(|at| self.nodes[*at].host.clone()).collect()
    }
}
