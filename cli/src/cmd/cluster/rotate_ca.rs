//! `kq cluster rotate-ca`.

use super::fleet::{FleetArgs, WaitArgs};
use super::rotate_certs::require_security;
use crate::args::UncheckedArgs;
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::safety::Safety;
use kq_fleet::plan::start_agent_read_only;
use kq_fleet::rotate_ca::{RotationStep, plan};
use kq_fleet::secrets::AUTHORITY_FILE;
use kq_fleet::survey::{Survey, is_seen_running};
use kq_fleet::topology::{Node, Topology};

/// Replace the cluster's CA in three steps, without downtime
#[derive(clap::Args, Debug)]
#[command(
    after_help = "After `trust`, give every client the new ca.pem, which has both CAs. Each step can be repeated \
         or resumed, and is refused until every host has completed the one before it. Leave out a dead host with \
         -x.\n\nExit codes: 0 success, 2 not confirmed, 3 an earlier step is missing or the CA is not the cluster's, 4 a \
         host is unreachable, 124 a node does not reload within --wait.\n\nExamples:\n  kq cluster rotate-ca trust\n  \
         kq cluster rotate-ca reissue\n  kq cluster rotate-ca drop"
)]
pub(crate) struct Args {
    /// The step to run
    #[arg(value_enum)]
    step: RotationStep,
    /// Do not ask whether the clients trust the new CA
    #[arg(short = 'y', long)]
    yes: bool,
    #[command(flatten)]
    unchecked: UncheckedArgs,
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    let nodes = args.fleet.hosts.nodes(&topology)?;
    let security = require_security(&topology)?;
    let dir = security.secrets.0.display();
    let file = security.secrets.0.join(AUTHORITY_FILE);
    if args.step == RotationStep::Drop && !security.secrets.is_rotating() && ctx.resumes.is_none() {
        return Err(Failure::refusal("CA_ROTATION", format!("{dir} has only one CA, so there is none to drop"))
            .hint("a finished rotation needs nothing more; `kq cluster rotate-ca trust` begins another"));
    }
    let plan = plan(&topology, security, &nodes, args.step, args.wait.within)?;
    if args.step != RotationStep::Trust {
        require_others_down(ui, args, &topology, &nodes)?;
    }
    if args.step == RotationStep::Reissue && !(args.yes || args.fleet.dry_run || ctx.resumes.is_some()) {
        ui.confirm(&format!("clients without the new {} will be unable to connect: continue?", file.display()))?;
    }
    args.fleet.execute(ui, ctx, &plan)?;
    let file = file.display();
    if !args.fleet.dry_run {
        ui.note(match args.step {
            RotationStep::Trust if nodes.len() < topology.nodes.len() => {
                "next: run this step on the other hosts too, unless they are down".to_owned()
            }
            RotationStep::Trust => {
                format!("give every client {file}, which has both CAs; next: kq cluster rotate-ca reissue")
            }
            RotationStep::Reissue => "check that the clients still connect; next: kq cluster rotate-ca drop".to_owned(),
            RotationStep::Drop => {
                format!("the CA is replaced: back up {dir}, share it with the other operators, and give clients {file}")
            }
        });
    }
    Ok(())
}

/// A running node that is left out could not connect to the others afterwards.
fn require_others_down(ui: &Ui, args: &Args, topology: &Topology, nodes: &[&Node]) -> Result<(), Failure> {
    let others: Vec<&Node> = topology.nodes.iter().filter(|node| nodes.iter().all(|own| own.id != node.id)).collect();
    if others.is_empty() {
        return Ok(());
    }
    let responses = Survey::ask(topology, &others, &args.fleet.hosts);
    let state = args.fleet.cluster_state(topology);
    for node in others {
        let host = &node.host;
        let is_running = match &responses[&node.id] {
            Ok(data) => Ok(data.service.running.is_some()),
            Err(_) => start_agent_read_only(topology, nodes[0], args.fleet.hosts.connect_options())
                .and_then(|(mut agent, _)| is_seen_running(node, state.as_ref(), &mut agent)),
        };
        let refusal = Failure::refusal("RUNNING", format!("kqd on {host} is running, and would be cut off"))
            .hint("include the host, or stop its kqd");
        let safety = match is_running {
            Ok(false) => Safety::Safe,
            Ok(true) => Safety::Unsafe(refusal),
            Err(failure) => Safety::unknown(&format!("kqd on {host} is running"), failure),
        };
        safety.enforce(ui, args.unchecked.as_override())?;
        ui.warn(format!(
            "when {host} returns, run `kq cluster stop -N {host}` and `kq cluster deploy --start -N {host}`"
        ));
    }
    Ok(())
}
