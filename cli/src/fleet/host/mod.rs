//! Hosts that kq manages, either through the user's ssh or locally. A host runs shell scripts with piped standard
//! streams. Anything that needs more than a shell goes through the [`Agent`].

mod agent;
mod agent_program;
mod elf;
mod host_key;
mod local;
mod login;
mod login_shell;
mod mux;
pub mod open_files;
mod parallel;
mod platform;
mod ssh;
mod ssh_output;
mod timeout_io;

pub use agent::Agent;
pub(crate) use elf::{required_platform, strip_debug_data};
pub use login::SshArgs;
pub(crate) use login::is_valid_user_name;
pub(crate) use mux::MuxSession;
pub use parallel::each;
pub(crate) use parallel::split_results;
pub(crate) use platform::Platform;

use kq_cli_base::failure::Failure;
use std::io::{PipeReader, PipeWriter};
use std::sync::Arc;
use std::time::Duration;

/// A machine that can run shell scripts.
pub trait Host: Send + Sync {
    /// An ssh destination, or `local`.
    fn name(&self) -> &str;

    /// Starts a script with `sh` as the login user, in that user's home directory. The process's streams carry only the
    /// script's own output.
    ///
    /// # Errors
    /// [`Kind::Unreachable`](kq_cli_base::failure::Kind::Unreachable) if the host cannot be reached or times out.
    fn start(&self, shell: &str) -> Result<Process, Failure>;

    /// The timeout for requests that should complete immediately, so that a hung host does not block the others.
    fn response_timeout(&self) -> Duration {
        ConnectOptions::default().response_timeout()
    }
}

/// A process on a host, with piped standard streams. Dropping it does not kill the process.
pub struct Process {
    pub stdin: PipeWriter,
    pub stdout: PipeReader,
    pub stderr: PipeReader,
    /// Output can still arrive after this returns.
    pub wait: Wait,
    /// Keeps the streams of a remote process open. Hold it until the output has been read or is no longer wanted.
    pub session: Option<MuxSession>,
}

/// Waits for the exit of a process.
pub type Wait = Box<dyn FnOnce() -> Result<ProcessExit, Failure> + Send>;

/// How a process ended.
#[derive(Clone, Copy, PartialEq, Eq, Debug)]
pub enum ProcessExit {
    /// Exited with this code.
    Code(i32),
    /// Killed by a signal or disconnected; ssh does not distinguish the two.
    Killed,
}

/// Options for connecting to hosts.
#[derive(Clone, Copy, Debug)]
pub struct ConnectOptions {
    /// A host that does not respond within this time is unreachable.
    pub connect_timeout: Duration,
    /// The default takes everything from the environment.
    pub ssh: SshArgs,
}

impl ConnectOptions {
    /// Longer than the connect timeout, because a busy host may be slow to send its first response.
    pub fn response_timeout(self) -> Duration {
        2 * self.connect_timeout + Duration::from_secs(5)
    }
}

impl Default for ConnectOptions {
    fn default() -> Self {
        ConnectOptions { connect_timeout: Duration::from_secs(5), ssh: SshArgs::default() }
    }
}

/// Connects to a host. `local` is this machine, and any other name is an ssh destination.
///
/// # Errors
/// [`Kind::Unreachable`](kq_cli_base::failure::Kind::Unreachable), with ssh's error message as the cause.
pub fn connect(name: &str, options: ConnectOptions) -> Result<Arc<dyn Host>, Failure> {
    Ok(match name {
        local::NAME => Arc::new(local::Local),
        _ => Arc::new(ssh::Ssh::connect(name, options).map_err(|failure| failure.on(name))?),
    })
}

/// Whether nothing answers on a host's ssh port. A host that refuses the login is not down.
pub fn is_down(name: &str, options: ConnectOptions) -> bool {
    name != local::NAME && ssh::Ssh::is_down(name, options)
}
