//! `kq playground kill` and `restart`: simulate a broker failure and its recovery.

use crate::args::VerbosityArgs;
use crate::output::Ui;
use kq_cli_base::failure::Failure;
use kq_cli_base::time::STOP_TIMEOUT;
use kq_cli_base::wait::Wait;
use kq_fleet::playground::daemon::BROKER_TIMEOUT;
use kq_fleet::playground::state;
use rustix::io::Errno;
use rustix::process::{Pid, Signal, kill_process};
use std::time::Duration;

/// Selects a playground broker.
#[derive(clap::Args, Debug)]
pub(crate) struct BrokerArgs {
    /// Broker id
    #[arg(value_name = "ID")]
    id: usize,
    #[command(flatten)]
    pub verbosity: VerbosityArgs,
}

pub(crate) fn kill(ui: &mut Ui, args: &BrokerArgs) -> Result<(), Failure> {
    let id = args.id;
    let Some(pid) = state::broker(id)?.pid else {
        return Err(Failure::new("PLAYGROUND", format!("broker {id} is not running"))
            .hint(format!("start it with `kq playground restart {id}`")));
    };
    let alone = state::read()?.len() == 1;
    let process = i32::try_from(pid).ok().and_then(Pid::from_raw);
    let process = process.ok_or_else(|| Failure::new("PLAYGROUND", format!("{pid} is not a valid process id")))?;
    match kill_process(process, Signal::KILL) {
        Ok(()) | Err(Errno::SRCH) => {}
        Err(error) => {
            return Err(Failure::new("PLAYGROUND", format!("cannot kill process {pid}")).because(error));
        }
    }
    if alone {
        return ui
            .text(&format!("killed broker {id} (process {pid}); it was the only broker, so the playground exits\n"));
    }
    wait(&format!("broker {id} did not exit"), || Ok(state::broker(id)?.pid != Some(pid)))?;
    ui.text(&format!("killed broker {id} (process {pid}); start it again with `kq playground restart {id}`\n"))
}

pub(crate) fn restart(ui: &mut Ui, args: &BrokerArgs) -> Result<(), Failure> {
    let id = args.id;
    let before = state::broker(id)?.restarts;
    state::request_restart(id)?;
    wait(&format!("broker {id} was not ready"), || Ok(state::broker(id)?.restarts > before))?;
    let broker = state::broker(id)?;
    match broker.trouble {
        Some(why) => Err(Failure::new("PLAYGROUND", format!("broker {id} failed to restart")).because(why)),
        None if broker.waits => ui.text(&format!(
            "broker {id} is running and waiting for a quorum; start another broker with `kq playground restart`\n"
        )),
        None => ui.text(&format!("broker {id} is ready on {}\n", broker.address)),
    }
}

fn wait(what: &str, mut done: impl FnMut() -> Result<bool, Failure>) -> Result<(), Failure> {
    let timeout = STOP_TIMEOUT + BROKER_TIMEOUT;
    let wait = Wait::every(Duration::from_millis(20)).within(timeout);
    while !done()? {
        if !wait.next_attempt() {
            return Err(Failure::timed_out(format!("{what} within {timeout:?}")));
        }
    }
    Ok(())
}
