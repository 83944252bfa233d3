//! The local machine as a host, without ssh, for single-node clusters.

use super::{Host, Process, ProcessExit};
use kq_cli_base::failure::Failure;
use std::io::pipe;
use std::os::unix::process::CommandExt;
use std::process::Command;

/// The name of the local host in a topology and in `-N`.
pub(crate) const NAME: &str = "local";

pub(crate) struct Local;

impl Host for Local {
    fn name(&self) -> &str {
        NAME
    }

    fn start(&self, script: &str) -> Result<Process, Failure> {
        let failed = |error: std::io::Error| Failure::new("LOCAL", "cannot start a shell").because(error).on(NAME);
        let (its_stdin, stdin) = pipe().map_err(failed)?;
        let (stdout, its_stdout) = pipe().map_err(failed)?;
        let (stderr, its_stderr) = pipe().map_err(failed)?;
        let mut command = Command::new("sh");
        command.args(["-c", script]).stdin(its_stdin).stdout(its_stdout).stderr(its_stderr);
        // Use a separate process group so that, as over ssh, signals sent to the command do not reach kq.
        command.process_group(0);
        if let Some(home) = std::env::home_dir() {
            command.current_dir(home);
        }
        let mut child = command.spawn().map_err(failed)?;
        let wait = move || {
            let status = child.wait().map_err(failed)?;
            Ok(status.code().map_or(ProcessExit::Killed, ProcessExit::Code))
        };
        Ok(Process { stdin, stdout, stderr, wait: Box::new(wait), session: None })
    }
}
