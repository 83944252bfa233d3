//! Arguments and helpers shared by the subcommands.

use crate::args::{CommonArgs, DeployLossArgs, OutputArgs};
use crate::cmd::Ctx;
use crate::cmd::plan_output::run_and_print;
use crate::output::{Settings, Ui};
use kq_cli_base::failure::Failure;
use kq_cli_base::time::parse_duration;
use kq_client::connection::Kafka;
use kq_fleet::addressing;
use kq_fleet::agent::backup::BackUpNow;
use kq_fleet::agent::health::{Health, HealthReport};
use kq_fleet::agent::service::State;
use kq_fleet::plan::{Plan, RunOptions, start_agent_read_only, start_client_agent};
use kq_fleet::revision::RevisionArgs;
use kq_fleet::topology::{HostArgs, Node, Role, Topology};
use std::path::Path;
use std::time::Duration;

/// Host selection, dry-run and output flags.
#[derive(clap::Args, Debug)]
pub(crate) struct FleetArgs {
    /// Show the plan and its pending steps without changing anything
    #[arg(long)]
    pub dry_run: bool,
    #[command(flatten)]
    pub hosts: HostArgs,
    #[command(flatten)]
    revision: RevisionArgs,
    #[command(flatten)]
    pub output: OutputArgs,
}

/// Flags for subcommands that wait for kqd.
#[derive(clap::Args, Clone, Copy, Debug)]
pub(crate) struct WaitArgs {
    /// Timeout for each step that waits for kqd or the cluster
    #[arg(long = "wait", value_name = "TIME", value_parser = parse_duration, default_value = "120s")]
    pub within: Duration,
}

impl FleetArgs {
    /// Returns the output settings.
    pub(crate) fn settings(&self) -> Settings {
        self.output.settings()
    }

    /// Loads the topology, and compares it with the hosts' revision.
    ///
    /// # Errors
    /// The file is missing, invalid or outdated.
    pub(crate) fn topology(&self, ui: &Ui) -> Result<Topology, Failure> {
        let topology = addressing::topology(ui, &self.hosts)?;
        self.revision.check(ui, &topology, &self.hosts)?;
        Ok(topology)
    }

    /// Runs a plan, or only prints it in a dry run.
    ///
    /// # Errors
    /// The error of the first step that failed.
    pub(crate) fn execute(&self, ui: &mut Ui, ctx: &Ctx, plan: &Plan) -> Result<(), Failure> {
        self.deploy(ui, ctx, plan, DeployLossArgs::default())
    }

    /// Like [`FleetArgs::execute`], for a plan that writes the hosts' configurations.
    ///
    /// # Errors
    /// Also fails if the user does not accept what the new configurations cost.
    pub(crate) fn deploy(&self, ui: &mut Ui, ctx: &Ctx, plan: &Plan, loss: DeployLossArgs) -> Result<(), Failure> {
        let consent = loss.consent(self.dry_run);
        let options =
            RunOptions { hosts: &self.hosts, dry_run: self.dry_run, resumes: ctx.resumes.as_deref(), consent };
        run_and_print(ui, plan, &options)
    }

    /// Reports controllers that are not voters. A controller that joins an existing cluster starts as an observer.
    pub(crate) fn report_observers(&self, ui: &Ui, topology: &Topology) {
        FleetArgs::report_observers_in(ui, topology, self.cluster_state(topology).as_ref());
    }

    /// Like [`FleetArgs::report_observers`], with a state that is already known.
    pub(crate) fn report_observers_in(ui: &Ui, topology: &Topology, state: Option<&HealthReport>) {
        let observers = state.map(|report| report.health.observers.clone()).unwrap_or_default();
        for node in topology.nodes.iter().filter(|node| node.is(Role::Controller) && observers.contains(&node.id)) {
            ui.note(format!(
                "controller {0} is not a voter yet; next: kq quorum add -C {1} {0}",
                node.id,
                topology.profile_name()
            ));
        }
    }

    /// Returns the release running on the first unselected node that responds.
    pub(crate) fn release_of_others(&self, topology: &Topology, chosen: &[&Node]) -> Option<String> {
        let mut others = topology.nodes.iter().filter(|node| !chosen.iter().any(|chosen| chosen.id == node.id));
        others.find_map(|node| {
            let (mut agent, deployment) = start_agent_read_only(topology, node, self.hosts.connect_options()).ok()?;
            agent.call(&State(deployment)).ok()?.running?.release
        })
    }

    /// Uploads what the bucket lacks before `nodes` stop, if they are the whole cluster.
    pub(crate) fn back_up(&self, ui: &Ui, topology: &Topology, nodes: &[&Node], within: Duration) {
        const UPLOAD_TIME_MAX: Duration = Duration::from_secs(60);
        let has_store = nodes.iter().any(|node| topology.remote_store(node).is_some());
        if !has_store || self.dry_run || nodes.len() < topology.nodes.len() {
            return;
        }
        ui.note("uploading the backup");
        let result = nodes.iter().find_map(|node| {
            let request = BackUpNow(topology.access(node), within.min(UPLOAD_TIME_MAX));
            Some(start_client_agent(topology, node, self.hosts.connect_options()).ok()?.call(&request))
        });
        let why = match result {
            Some(Ok(true)) => return,
            Some(Ok(false)) => "the brokers have no store, or run an older release".to_owned(),
            Some(Err(failure)) => failure.message,
            None => "no host responds".to_owned(),
        };
        ui.warn(format!("the bucket may lack the newest records: {why}"));
    }

    /// Returns the cluster state from the first host that responds, or `None` if the cluster is down.
    pub(crate) fn cluster_state(&self, topology: &Topology) -> Option<HealthReport> {
        topology.nodes.iter().find_map(|node| {
            let request = Health { access: topology.access(node), brokers: Vec::new(), within: Duration::ZERO };
            start_client_agent(topology, node, self.hosts.connect_options()).ok()?.call(&request).ok()
        })
    }
}

/// Creates a client for the brokers of a topology file, if one is given. Also returns the ids of those brokers.
/// The login is the admin's, unless the flags name a profile or a file.
///
/// # Errors
/// The topology is missing or invalid, or a client setting is invalid.
pub(crate) fn connect_to_topology(
    ui: &Ui,
    ctx: &Ctx,
    common: &CommonArgs,
    path: Option<&Path>,
) -> Result<(Kafka, Vec<i32>), Failure> {
    let timeout = common.timeout.get();
    let Some(path) = path else { return Ok((ctx.kafka(ui, &common.connect, timeout)?, Vec::new())) };
    let topology = Topology::load(path)?;
    let brokers = topology.nodes.iter().filter(|node| node.is(Role::Broker)).map(|node| node.id).collect();
    let settings = addressing::topology_settings(ui, &topology, common.connect.sources(), timeout)?;
    ctx.begin_plan(ui);
    Ok((Kafka::new(settings), brokers))
}
