//! Runs the whole test in private namespaces. No other network interface is visible, names and mounts are private, and
//! the kernel releases everything when the first process inside exits for any reason.

use signal_hook::consts::{SIGHUP, SIGINT, SIGTERM};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

/// Environment variable that passes the working directory to the inner process.
const INSIDE: &str = "KQ_HOSTS_INSIDE";
/// Environment variable that passes the task to the inner process.
const TASK: &str = "KQ_HOSTS_TASK";
/// Flags that create the namespaces and make sure that nothing in them outlives the inner process.
const UNSHARE: [&str; 5] = ["--net", "--mount", "--pid", "--fork", "--kill-child"];

/// In the inner process, sets up the namespaces and returns the working directory and the task. Returns `None` in the
/// outer process.
///
/// # Errors
/// Fails if the machine lacks a required tool or permission.
pub fn task() -> Result<Option<(PathBuf, String)>, String> {
    let (Some(dir), Ok(task)) = (std::env::var_os(INSIDE), std::env::var(TASK)) else { return Ok(None) };
    run("mount", &["-t", "tmpfs", "tmpfs", "/run"])?;
    // `ip netns exec` copies the mounts, and unmounts must propagate to the copies.
    run("mount", &["--make-rshared", "/"])?;
    run("ip", &["link", "set", "lo", "up"])?;
    Ok(Some((dir.into(), task)))
}

/// Checks that this machine can create the namespaces.
///
/// # Errors
/// Names the missing tool or permission.
pub fn check() -> Result<(), String> {
    for (program, package) in [("unshare", "util-linux"), ("ip", "iproute2"), ("tc", "iproute2")] {
        find(program).ok_or(format!("missing: {program} (Debian package {package})"))?;
    }
    let probe = "mount -t tmpfs tmpfs /run && ip link set lo up && ip netns add probe";
    let tried = unshare().args(["sh", "-c", probe]).stdin(Stdio::null()).output();
    let tried = tried.map_err(|error| format!("missing: setpriv, unshare: {error}"))?;
    if !tried.status.success() {
        let why = String::from_utf8_lossy(&tried.stderr);
        return Err(format!(
            "missing: permission to create network namespaces (root, or user namespaces): {}",
            why.trim()
        ));
    }
    Ok(())
}

/// Returns a flag that SIGHUP, SIGINT and SIGTERM set.
///
/// # Errors
/// Fails if a signal handler cannot be registered.
pub fn interrupted() -> Result<Arc<AtomicBool>, String> {
    let flag = Arc::new(AtomicBool::new(false));
    for signal in [SIGHUP, SIGINT, SIGTERM] {
        signal_hook::flag::register(signal, Arc::clone(&flag)).map_err(|error| error.to_string())?;
    }
    Ok(flag)
}

/// Runs this program in new namespaces with `task` and the working directory `dir`. Kills it when `interrupted` is set.
///
/// # Errors
/// Fails if the process cannot be started or does not exit successfully.
pub fn enter(dir: &Path, task: &str, stderr: Stdio, interrupted: &AtomicBool) -> Result<(), String> {
    let program = std::env::current_exe().map_err(|error| error.to_string())?;
    let mut inside = unshare()
        .arg(program)
        .env(INSIDE, dir)
        .env(TASK, task)
        .stdin(Stdio::null())
        .stderr(stderr)
        .spawn()
        .map_err(|error| format!("unshare: {error}"))?;
    loop {
        if interrupted.load(Ordering::Relaxed) {
            let _ = inside.kill();
        }
        match inside.try_wait().map_err(|error| error.to_string())? {
            Some(status) if status.success() => return Ok(()),
            Some(status) => return Err(format!("the inner process exited with {status}")),
            None => std::thread::sleep(Duration::from_millis(50)),
        }
    }
}

/// `--pdeathsig` also ends the namespaces when this process dies.
fn unshare() -> Command {
    let mut command = Command::new("setpriv");
    command.env("PATH", path()).args(["--pdeathsig", "KILL", "unshare"]).args(UNSHARE).arg("--mount-proc");
    if !rustix::process::geteuid().is_root() {
        command.arg("--map-root-user");
    }
    command
}

/// `PATH` with the `sbin` directories appended.
pub fn path() -> String {
    format!("{}:/usr/sbin:/sbin", std::env::var("PATH").unwrap_or_default())
}

fn find(program: &str) -> Option<()> {
    path().split(':').any(|dir| Path::new(dir).join(program).exists()).then_some(())
}

/// Runs a command that must succeed.
///
/// # Errors
/// Returns the command line and its stderr.
pub fn run(program: &str, args: &[&str]) -> Result<(), String> {
    let output = Command::new(program).args(args).env("PATH", path()).stdin(Stdio::null()).output();
    let output = output.map_err(|error| format!("{program}: {error}"))?;
    if output.status.success() {
        return Ok(());
    }
    Err(format!("{program} {}: {}", args.join(" "), String::from_utf8_lossy(&output.stderr).trim()))
}
