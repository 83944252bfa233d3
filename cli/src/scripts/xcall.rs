//! `xcall.sh COMMAND...`: `kq xcall` under the name of the script that Kafka tutorials use.

use super::hosts::{self, Purpose};
use super::installation::Installation;
use super::options;
use crate::cmd::{perform, xcall};
use crate::output::OutputSchema;
use std::ffi::OsString;

#[derive(clap::Parser, Debug)]
#[command(name = "xcall.sh", about = "Run a command on all hosts in parallel", after_help = hosts::HELP)]
struct Options {
    /// Same as -N
    #[arg(long = "hosts", value_name = "HOSTS", help_heading = "Hosts")]
    host_names: Vec<String>,
    #[command(flatten)]
    xcall: xcall::Args,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    let Options { host_names, xcall: mut args } = match options::parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    args.hosts.nodes.extend(host_names);
    perform("xcall", args.output.settings(), OutputSchema::Deferred, |ui| {
        hosts::complete(ui, &mut args.hosts, &Installation::own()?, Purpose::Run)?;
        xcall::schema().print_or_run(ui, |ui| xcall::run(ui, &args))
    })
}
