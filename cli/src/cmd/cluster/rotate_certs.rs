//! `kq cluster rotate-certs`.

use super::fleet::{FleetArgs, WaitArgs};
use crate::cmd::Ctx;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_fleet::plan::Plan;
use kq_fleet::step::{CheckSecurity, IssueCertificate, ServeCertificate};
use kq_fleet::topology::{Security, Topology};

/// Give the hosts new keys and certificates, without a restart
#[derive(clap::Args, Debug)]
#[command(
    after_help = "The CA stays the same, so clients need no change, and open connections stay open. The command ends \
         when every running node serves its new certificate. `kq resume` continues after an interruption.\n\nExit \
         codes: 0 success, 3 the CA is missing or is not the cluster's, 4 a host is unreachable, 124 a node does not \
         serve its certificate within --wait.\n\nExamples:\n  kq cluster rotate-certs\n  kq cluster rotate-certs -N kq2"
)]
pub(crate) struct Args {
    #[command(flatten)]
    wait: WaitArgs,
    #[command(flatten)]
    pub fleet: FleetArgs,
}

pub(crate) fn run(ui: &mut Ui, ctx: &Ctx, args: &Args) -> Result<(), Failure> {
    let topology = args.fleet.topology(ui)?;
    let nodes = args.fleet.hosts.nodes(&topology)?;
    let security = require_security(&topology)?;
    let plan = Plan::new(format!("renew the certificates of cluster {}", topology.name), &topology, &nodes)
        .all(CheckSecurity(security.clone()))
        .all(IssueCertificate { security: security.clone(), renew: true })
        .all(ServeCertificate { within: args.wait.within });
    args.fleet.execute(ui, ctx, &plan)
}

pub(crate) fn require_security(topology: &Topology) -> Result<&Security, Failure> {
    topology.security.as_ref().ok_or_else(|| {
        Failure::usage(format!("{} has no [security] section", topology.path.display()))
            .hint("kqd reloads stores of your own when you replace their files")
    })
}
