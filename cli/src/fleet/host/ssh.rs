//! A host reached through the user's ssh, so that their configuration, ssh-agent, jump hosts and known hosts apply. One
//! master connection per host carries all sessions. It persists for a minute after kq exits, for reuse by the next
//! command.

use super::login::Login;
use super::login_shell::{await_start, command_line};
use super::{ConnectOptions, Host, MuxSession, Process};
use crate::failure::{Failure, Kind};
use aws_lc_rs::digest::{Context, SHA256};
use openssh::Session;
use rustix::process::{Pid, Signal, kill_process_group};
use std::ffi::OsString;
use std::fs;
use std::io::{self, ErrorKind, pipe};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, SystemTime};
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// A socket path is limited to 108 bytes, and ssh's own suffixes take half of that.
const RUNTIME_DIR_MAX: usize = 48;
/// Seconds after which an idle master connection closes.
const IDLE_S: u32 = 60;
/// `ServerAliveInterval`, in seconds. ssh disconnects after three missed keepalives.
const KEEPALIVE_INTERVAL_S: u32 = 5;
/// Age at which the directory of an exited master is removed.
const STALE_AGE: Duration = Duration::from_secs(600);

/// A host and its master connection.
pub struct Ssh {
    name: String,
    /// The master's control socket.
    socket: PathBuf,
    options: ConnectOptions,
    /// The command that hints suggest.
    test_command: String,
}

/// The runtime on which masters are launched and checked.
fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a tokio runtime")
    })
}

impl Ssh {
    /// Reuses the master connection of an earlier command, or opens a new one.
    pub fn connect(name: &str, options: ConnectOptions) -> Result<Ssh, Failure> {
        if name.is_empty() || name.starts_with('-') || name.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(Failure::usage(format!("`{}` is not a valid host name", name.escape_debug())));
        }
        let login = options.ssh.resolve()?;
        let dir = control_dir()?;
        let record = dir.join(record_name(name, &login));
        let socket = match resume_master(&record) {
            Some(socket) => socket,
            None => {
                remove_stale_masters(&dir);
                let socket = launch_master(name, &login, options, &dir)?;
                remember(&record, &socket);
                socket
            }
        };
        Ok(Ssh { name: name.to_owned(), socket, options, test_command: login.test_command(name) })
    }
}

/// An ssh command in its own process group, which a terminal's Ctrl-C does not reach. A master leaves kq's group when
/// it detaches, but its `ProxyJump` or `ProxyCommand` child does not. The `openssh` crate cannot set the group.
fn ssh_command(name: &str, login: &Login) -> Command {
    let mut ssh = Command::new("ssh");
    ssh.args(login.options(name)).stdin(std::process::Stdio::null()).process_group(0);
    ssh
}

/// Opens a master connection and returns the path of its control socket, in a new directory under `parent`.
fn launch_master(name: &str, login: &Login, options: ConnectOptions, parent: &Path) -> Result<PathBuf, Failure> {
    let test_command = login.test_command(name);
    let dir = tempfile::Builder::new().prefix(".ssh-connection").tempdir_in(parent).map_err(|error| {
        Failure::new("SSH", format!("cannot create a directory in {}", parent.display())).because(error)
    })?;
    let log = dir.path().join("log");
    let connect_timeout = options.connect_timeout.max(Duration::from_secs(1));
    let mut ssh = ssh_command(name, login);
    ssh.args(["-M", "-f", "-N", "-S"]).arg(dir.path().join("master")).arg("-E").arg(&log);
    ssh.args([
        "-oBatchMode=yes".to_owned(),
        format!("-oControlPersist={IDLE_S}s"),
        format!("-oStrictHostKeyChecking={}", host_key_checking(name, login)),
        format!("-oConnectTimeout={}", connect_timeout.as_secs()),
        format!("-oServerAliveInterval={KEEPALIVE_INTERVAL_S}"),
    ]);
    ssh.args(["--", name]).stdout(std::process::Stdio::null()).stderr(std::process::Stdio::null());
    let status = runtime().block_on(async {
        let mut child = tokio::process::Command::from(ssh).spawn()?;
        let group = child.id().and_then(|id| Pid::from_raw(i32::try_from(id).ok()?));
        // Covers the waits that ssh's own timeout does not, such as a hanging DNS lookup.
        let status = timeout(connect_timeout + Duration::from_secs(2), child.wait()).await.ok();
        if let (None, Some(group)) = (&status, group) {
            let _ = kill_process_group(group, Signal::KILL);
        }
        status.transpose()
    });
    match status {
        Ok(Some(status)) if status.success() => Ok(dir.keep().join("master")),
        Ok(Some(status)) => {
            // ssh prints errors in its arguments or configuration before it opens the log.
            let log = fs::read_to_string(&log).ok().filter(|log| !log.trim().is_empty());
            Err(ssh_failure(name, &test_command, &log.unwrap_or_else(|| format!("ssh ended with {status}"))))
        }
        Ok(None) => Err(timeout_failure(name, &test_command, options)),
        Err(error) => Err(ssh_failure(name, &test_command, &format!("cannot run ssh: {error}"))),
    }
}

impl Host for Ssh {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, script: &str) -> Result<Process, Failure> {
        let failed = |error: io::Error| Failure::new("SSH", "cannot create a pipe").because(error).on(&self.name);
        let ((its_stdin, stdin), (stdout, its_stdout), (stderr, its_stderr)) =
            (pipe().map_err(failed)?, pipe().map_err(failed)?, pipe().map_err(failed)?);
        let streams = [its_stdin.into(), its_stdout.into(), its_stderr.into()];
        let opened = MuxSession::open(&self.socket, &command_line(script), streams, self.options.connect_timeout);
        let session = opened.map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => timeout_failure(&self.name, &self.test_command, self.options),
            _ => ssh_failure(&self.name, &self.test_command, &error.to_string()),
        })?;
        await_start(&self.name, &stdout, &stderr, self.response_timeout())?;
        let (name, test_command, waiter) = (self.name.clone(), self.test_command.clone(), session.waiter());
        let wait = move || waiter().map_err(|error| ssh_failure(&name, &test_command, &error.to_string()));
        Ok(Process { stdin, stdout, stderr, wait: Box::new(wait), session: Some(session) })
    }

    fn response_timeout(&self) -> Duration {
        self.options.response_timeout()
    }
}

fn timeout_failure(name: &str, test_command: &str, options: ConnectOptions) -> Failure {
    let message = format!("{name} did not respond within {:?}", options.connect_timeout);
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", message) }
        .hint(format!("check that `{test_command}` works, or raise --connect-timeout"))
        .on(name)
}

fn ssh_failure(name: &str, test_command: &str, output: &str) -> Failure {
    // ssh prints the actual error last, after banners and warnings.
    let why = output.trim().lines().last().unwrap_or_default().trim().trim_start_matches("ssh: ").to_owned();
    let hint = match &why {
        why if why.contains("Permission denied") => {
            format!("kq never prompts for a password: make `{test_command}` work without one (ssh-copy-id, ssh-add)")
        }
        why if why.contains("verification failed") => {
            format!("the host key is unknown or has changed: find out why, then run `ssh-keygen -R {name}`")
        }
        why if why.contains("resolve") => format!("add {name} to ~/.ssh/config or /etc/hosts, or correct the name"),
        _ => format!("try `{test_command}`"),
    };
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", format!("cannot reach {name} over ssh")) }
        .because(why)
        .hint(hint)
        .on(name)
}

/// The value of `StrictHostKeyChecking`: new host keys are accepted and recorded, unless the user's configuration sets
/// `yes`.
fn host_key_checking(name: &str, login: &Login) -> &'static str {
    let output = ssh_command(name, login).args(["-G", "--", name]).output();
    let output = output.map(|output| output.stdout).unwrap_or_default();
    let output = String::from_utf8_lossy(&output).to_lowercase();
    let value = output.lines().find_map(|line| line.strip_prefix("stricthostkeychecking "));
    // If the setting cannot be read, reject unknown hosts.
    if matches!(value, None | Some("true" | "yes")) { "yes" } else { "accept-new" }
}

/// The directory for control sockets. It must have a short path and be private to the user.
fn control_dir() -> Result<PathBuf, Failure> {
    let uid = rustix::process::getuid().as_raw();
    let own = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let own = own.filter(|dir| dir.is_dir() && dir.as_os_str().len() <= RUNTIME_DIR_MAX);
    let dir = match own {
        Some(own) => own.join("kq"),
        None => std::env::temp_dir().join(format!("kq-{uid}")),
    };
    let failed = |why: &dyn std::fmt::Display| {
        Failure::new("SSH", format!("cannot use {} for ssh control sockets", dir.display())).because(why)
    };
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir).map_err(|error| failed(&error))?;
    let meta = fs::symlink_metadata(&dir).map_err(|error| failed(&error))?;
    if !meta.is_dir() || meta.uid() != uid || meta.permissions().mode() & 0o077 != 0 {
        return Err(failed(&"it is owned by another user or accessible to others").hint("remove it"));
    }
    Ok(dir)
}

/// Name of the file that stores a host's control socket path. Each combination of local user, configuration file,
/// remote user and key gets its own connection.
fn record_name(name: &str, login: &Login) -> String {
    let mut hash = Context::new(&SHA256);
    let local_user = std::env::var_os("USER").unwrap_or_default();
    for part in [OsString::from(name), local_user].into_iter().chain(login.options(name)) {
        hash.update(part.as_encoded_bytes());
        hash.update(&[0]);
    }
    hash.finish().as_ref().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

/// The control socket of the recorded master, if that is still running.
fn resume_master(record: &Path) -> Option<PathBuf> {
    let socket = PathBuf::from(fs::read_to_string(record).ok()?);
    if !socket.exists() {
        return None;
    }
    let session = Session::resume_mux(socket.clone().into_boxed_path(), None);
    let alive = runtime().block_on(async { timeout(Duration::from_secs(1), session.check()).await });
    matches!(alive, Ok(Ok(()))).then_some(socket)
}

/// Best effort: without this file, the next command opens a new connection.
fn remember(record: &Path, socket: &Path) {
    let partial = record.with_extension(std::process::id().to_string());
    if fs::write(&partial, socket.to_string_lossy().as_bytes()).is_ok() {
        let _ = fs::rename(&partial, record);
    }
}

/// Removes the directories of masters that exited long ago.
fn remove_stale_masters(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let old = entry
            .metadata()
            .and_then(|meta| meta.modified())
            .is_ok_and(|at| SystemTime::now().duration_since(at).is_ok_and(|age| age > STALE_AGE));
        let path = entry.path();
        if old && path.is_dir() && !path.join("master").exists() {
            let _ = fs::remove_dir_all(path);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn strict_host_key_checking_is_read_from_ssh() {
        let config = tempfile::NamedTempFile::new().unwrap();
        fs::write(&config, "Host strict\n  \"StrictHostKeyChecking\" yes\n").unwrap();
        let login = Login { config: Some(config.path().to_owned()), ..Login::default() };
        assert_eq!(host_key_checking("strict", &login), "yes");
        assert_eq!(host_key_checking("other", &login), "accept-new");
    }

    #[test]
    fn different_logins_do_not_share_a_master() {
        let logins = [
            Login::default(),
            Login { config: Some("/a".into()), ..Login::default() },
            Login { key: Some("/a".into()), ..Login::default() },
            Login { key: Some("/b".into()), ..Login::default() },
            Login { user: Some("alice".into()), ..Login::default() },
            Login { user: Some("bob".into()), ..Login::default() },
        ];
        let names: std::collections::BTreeSet<String> = logins.iter().map(|login| record_name("kq1", login)).collect();
        assert_eq!(names.len(), logins.len());
    }
}
