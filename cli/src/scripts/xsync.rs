//! `xsync PATH...`: `kq dist` under the name of the script that Kafka tutorials use.

use super::hosts::{self, Purpose};
use super::installation::Installation;
use super::options;
use super::server_start::OUTPUT_FILE;
use crate::cmd::{Ctx, dist, perform};
use crate::output::OutputSchema;
use kq_cli_base::failure::Failure;
use std::ffi::OsString;

#[derive(clap::Parser, Debug)]
#[command(
    name = "xsync",
    about = "Copy files and directories to the same path on the other hosts",
    after_help = format!("{} Data directories and this installation's server logs are not copied.", hosts::HELP)
)]
struct Options {
    /// Same as -N
    #[arg(long = "hosts", value_name = "HOSTS", help_heading = "Hosts")]
    host_names: Vec<String>,
    #[command(flatten)]
    dist: dist::Args,
}

pub(crate) fn main(words: &[OsString]) -> u8 {
    let Options { host_names, dist: mut args } = match options::parse(words) {
        Ok(options) => options,
        Err(code) => return code,
    };
    args.hosts.nodes.extend(host_names);
    perform("dist", args.output.settings(), OutputSchema::Deferred, |ui| {
        // Without paths, `kq dist` would distribute a release.
        if args.paths.is_empty() {
            return Err(Failure::usage("no path to copy").hint("run `xsync PATH...`"));
        }
        let installation = Installation::own()?;
        hosts::complete(ui, &mut args.hosts, &installation, Purpose::Copy)?;
        // Each host's broker writes its own log to the same path.
        let logs = globset::escape(&installation.logs().to_string_lossy());
        args.exclude_path.extend([format!("{logs}/server.log*"), format!("{logs}/{OUTPUT_FILE}")]);
        dist::schema().print_or_run(ui, |ui| dist::run(ui, &Ctx::default(), &args))
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory;

    #[test]
    fn the_options_are_valid() {
        super::Options::command().debug_assert();
    }
}
