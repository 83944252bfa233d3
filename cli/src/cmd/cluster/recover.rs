//! `kq cluster recover`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::args::DeployLossArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::recover::{self, RecoverOptions};
use kq_fleet::survey::cluster_id;

/// Rebuild the metadata quorum from the surviving nodes, after a majority of the voters has lost its data
#[derive(clap::Args, Debug)]
#[command(
    after_help = "Finds the node with the latest metadata, says what may be lost, and asks. It then stops all nodes, \
         rebuilds the quorum from that node, and deploys and starts the others. Hosts that do not answer or are \
         excluded with -x count as lost. If one returns with its old data, run the command again: it then only makes that node \
         rejoin. `kq resume` continues after an interruption.\n\nExit codes: 0 success, 2 not confirmed, 3 the quorum \
         is not lost or no host has the metadata, 4 a host refuses the login or became unreachable, 5 kqd failed, 124 a step took longer \
         than --wait.\n\nExamples:\n  kq cluster recover --dry-run\n  kq cluster recover\n  kq cluster recover -x kq3"
)]
pub(crate) struct Args {
    /// The cluster to keep if the hosts hold several [default: the one that was last started from this machine]
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    cluster_id: Option<String>,
    /// Recover although a majority of the voters is running with the metadata, provided that they elect no leader
    #[arg(long)]
    assume_lost: bool,
    /// Kill processes that do not stop within --wait
    #[arg(long)]
    force: bool,
    /// Do not ask for confirmation
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    loss: DeployLossArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let hosts = &args.fleet.hosts;
    if !hosts.nodes.is_empty() || hosts.role.is_some() {
        return Err(Failure::usage("-N and -R do not apply to this command, which needs every surviving node")
            .hint("give up a host with -x"));
    }
    let topology = args.fleet.topology(ui)?;
    let options = RecoverOptions {
        hosts,
        cluster_id: args.cluster_id.as_deref(),
        assume_lost: args.assume_lost,
        force: args.force,
        within: args.wait.within,
        resumed: ctx.resumes.is_some(),
    };
    let recovery = recover::plan(ui, &topology, &options)?;
    if args.fleet.dry_run {
        return args.fleet.deploy(ui, ctx, &recovery.plan, args.loss);
    }
    // A resumed run asks too, because other hosts may be reachable now, and other data lost.
    if let Some(question) = recovery.question.as_ref().filter(|_| !args.yes) {
        ui.confirm(question)?;
    }
    cluster_id::save(ui, &topology, &recovery.cluster_id);
    args.fleet.deploy(ui, ctx, &recovery.plan, args.loss)?;
    topology.save_profile()?;
    ui.note(format!("cluster {} has its quorum and keeps its ID {}", topology.name, recovery.cluster_id));
    ui.note("next: kq cluster status, and kq cluster replace OLD NEW for each host that is gone for good");
    Ok(())
}
