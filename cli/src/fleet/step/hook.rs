//! Hooks that run on the operator's machine around a broker restart, for example to update a load balancer or silence
//! an alert.

use crate::plan::HostContext;
use kq_cli_base::failure::{Failure, Kind};
use rustix::fs::{Access, access};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

/// Runs `$0` with SIGINT ignored, because a terminal sends Ctrl-C to the hook as well as to kq. In a process group of
/// its own, the hook would be suspended if it prompted on the terminal, as sudo does.
const IGNORE_CTRL_C: &str = r#"trap '' INT; exec "$0""#;

/// User-supplied programs to run around each restart.
#[derive(Clone, Debug, Default, clap::Args)]
pub struct Hooks {
    /// Run this program locally before stopping kqd on a host; if it fails, the host is left unchanged. KQ_HOST,
    /// KQ_NODE and KQ_CLUSTER_NAME identify the host
    #[arg(long, value_name = "FILE")]
    pub pre_hook: Option<PathBuf>,
    /// Run this program locally after kqd on a host has restarted and caught up
    #[arg(long, value_name = "FILE")]
    pub post_hook: Option<PathBuf>,
}

impl Hooks {
    pub(super) fn has_before(&self) -> bool {
        self.pre_hook.is_some()
    }

    pub(super) fn before(&self, site: &HostContext<'_>) -> Result<(), Failure> {
        self.pre_hook.as_deref().map_or(Ok(()), |hook| run(hook, site))
    }

    pub(super) fn has_after(&self) -> bool {
        self.post_hook.is_some()
    }

    pub(super) fn after(&self, site: &HostContext<'_>) -> Result<(), Failure> {
        self.post_hook.as_deref().map_or(Ok(()), |hook| run(hook, site))
    }
}

fn run(hook: &Path, site: &HostContext<'_>) -> Result<(), Failure> {
    let name = hook.display();
    site.report(&format!("running {name}"));
    // A name without a slash would be looked up in PATH.
    let program = std::path::absolute(hook).unwrap_or_else(|_| hook.to_owned());
    let cannot_run = |why: &dyn std::fmt::Display| {
        Failure::new("HOOK", format!("cannot run {name}")).because(why).hint("it must be an executable file")
    };
    access(&program, Access::EXEC_OK).map_err(|error| cannot_run(&error))?;
    if !program.is_file() {
        return Err(cannot_run(&"it is not a regular file"));
    }
    let ended = Command::new("sh")
        .args(["-c", IGNORE_CTRL_C])
        .arg(&program)
        .env("KQ_HOST", &site.node.host)
        .env("KQ_NODE", site.node.id.to_string())
        .env("KQ_CLUSTER_NAME", &site.cluster.name)
        .stdin(Stdio::null())
        .output()
        .map_err(|error| cannot_run(&error))?;
    if ended.status.success() {
        return Ok(());
    }
    let mut failure = Failure::new("HOOK", format!("{name} failed: {}", ended.status));
    failure.kind = Kind::Remote;
    let stderr = String::from_utf8_lossy(&ended.stderr);
    Err(match stderr.trim() {
        "" => failure,
        stderr => failure.because(stderr),
    })
}
