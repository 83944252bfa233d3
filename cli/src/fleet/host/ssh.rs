//! A host reached through the user's ssh, so that their configuration, ssh-agent, jump hosts and known hosts apply. One
//! master connection per host carries all sessions. It persists for a minute after kq exits, for reuse by the next
//! command.

use super::host_key::{HostKeyPolicy, has_alarm};
use super::login::Login;
use super::login_shell::{await_start, command_line};
use super::open_files::exhaustion;
use super::ssh_output::{Verdict, diagnose};
use super::{ConnectOptions, Host, MuxSession, Process};
use aws_lc_rs::digest::{Context, SHA256};
use kq_base::limits::Backoff;
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::stall;
use kq_cli_base::wait::Wait;
use openssh::Session;
use rustix::process::{Pid, Signal, kill_process_group};
use std::collections::BTreeMap;
use std::ffi::OsString;
use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{self, ErrorKind, pipe};
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::sync::{Mutex, OnceLock, PoisonError};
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

/// The longest pause after each dropped connection.
const RETRY_BACKOFF: Backoff = Backoff::new(100, 1_000);

/// The hosts that [`Ssh::is_down`] has found, each with its failure.
static DOWN: Mutex<BTreeMap<String, Failure>> = Mutex::new(BTreeMap::new());

/// Why there is no connection.
enum ConnectError {
    /// Nothing has answered.
    Down(Failure),
    /// A server has closed the connection before the login.
    Dropped(Failure),
    Other(Failure),
}

impl From<Failure> for ConnectError {
    fn from(failure: Failure) -> ConnectError {
        ConnectError::Other(failure)
    }
}

/// A host and its master connection.
pub(crate) struct Ssh {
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
    pub(crate) fn connect(name: &str, options: ConnectOptions) -> Result<Ssh, Failure> {
        Ssh::open(name, options).map_err(
            |(ConnectError::Down(failure) | ConnectError::Dropped(failure) | ConnectError::Other(failure))| failure,
        )
    }

    /// Whether nothing answers on a host. If so, the command's later connections to it fail without another wait.
    pub(crate) fn is_down(name: &str, options: ConnectOptions) -> bool {
        let Err(ConnectError::Down(failure)) = Ssh::open(name, options) else { return false };
        DOWN.lock().unwrap_or_else(PoisonError::into_inner).insert(name.to_owned(), failure);
        true
    }

    fn open(name: &str, options: ConnectOptions) -> Result<Ssh, ConnectError> {
        if let Some(failure) = DOWN.lock().unwrap_or_else(PoisonError::into_inner).get(name) {
            return Err(ConnectError::Down(failure.clone()));
        }
        if name.is_empty() || name.starts_with('-') || name.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(Failure::usage(format!("`{}` is not a valid host name", name.escape_debug())).into());
        }
        let login = options.ssh.resolve()?;
        let dir = control_dir()?;
        let record = dir.join(record_name(name, &login));
        let socket = match resume_master(&record) {
            Some(socket) => socket,
            None => {
                remove_stale_masters(&dir);
                let socket = launch_with_retries(name, &login, options, &dir)?;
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
    ssh.args(login.options(name)).stdin(Stdio::null()).process_group(0);
    ssh
}

/// Repeats dropped connections with exponential backoff and full jitter. A master runs no command, so none is repeated.
/// The repeats are verbose, so the first of them shows whether it was a drop at all.
fn launch_with_retries(
    name: &str,
    login: &Login,
    options: ConnectOptions,
    parent: &Path,
) -> Result<PathBuf, ConnectError> {
    let mut wait = Wait::every(RETRY_BACKOFF.delay(0)).within(options.response_timeout());
    let mut retries = 0;
    loop {
        match launch_master(name, login, options, parent, retries > 0) {
            Err(ConnectError::Dropped(_)) if !wait.is_expired() => {
                let random = RandomState::new().hash_one(name);
                wait.set_interval(RETRY_BACKOFF.delay(retries).mul_f64(random as f64 / u64::MAX as f64));
                wait.pause();
                retries += 1;
            }
            result => return result,
        }
    }
}

/// Opens a master connection and returns the path of its control socket, in a new directory under `parent`.
fn launch_master(
    name: &str,
    login: &Login,
    options: ConnectOptions,
    parent: &Path,
    is_verbose: bool,
) -> Result<PathBuf, ConnectError> {
    let _wait = stall::blocked(format!("{name} has not answered over ssh"));
    let test_command = login.test_command(name);
    let cannot_create =
        |error| Failure::new("SSH", format!("cannot create a directory in {}", parent.display())).because(error);
    let dir = tempfile::Builder::new().prefix(".ssh-connection").tempdir_in(parent).map_err(cannot_create)?;
    let socket = dir.path().join("master");
    let log = dir.path().join("log");
    let stderr = dir.path().join("stderr");
    let connect_timeout = options.connect_timeout.max(Duration::from_secs(1));
    let destination = destination(name);
    let policy = HostKeyPolicy::read(&destination, || ssh_command(name, login));
    let mut ssh = ssh_command(name, login);
    ssh.args(["-M", "-f", "-N", "-S"]).arg(&socket).arg("-E").arg(&log).args(policy.options());
    ssh.args([
        "-oBatchMode=yes".to_owned(),
        // The ports of the user's `LocalForward` lines belong to the user's own sessions.
        "-oClearAllForwardings=yes".to_owned(),
        format!("-oControlPersist={IDLE_S}s"),
        format!("-oConnectTimeout={}", connect_timeout.as_secs()),
        format!("-oServerAliveInterval={KEEPALIVE_INTERVAL_S}"),
    ]);
    if is_verbose {
        ssh.arg("-v");
    }
    // A pipe would stay open as long as the master runs.
    ssh.args(["--", &destination]).stdout(Stdio::null()).stderr(fs::File::create(&stderr).map_err(cannot_create)?);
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
    let status = status.map_err(|error| {
        exhaustion(&error).unwrap_or_else(|| ssh_failure(name, &test_command, &format!("cannot run ssh: {error}")))
    })?;
    let Some(status) = status else { return Err(timeout_failure(name, &test_command, options).into()) };
    let [log, stderr] =
        [log, stderr].map(|file| String::from_utf8_lossy(&fs::read(file).unwrap_or_default()).into_owned());
    if has_alarm(&log) {
        let mut exit = ssh_command(name, login);
        let _ = exit.arg("-S").arg(&socket).args(["-O", "exit", "--", &destination]).output();
        let removal = policy.removal_command(&destination);
        let hint = format!("the host key has changed: if you know why, such as a new installation, run `{removal}`");
        return Err(ssh_failure(name, &test_command, "Host key verification failed.").hint(hint).into());
    }
    if status.success() {
        return Ok(dir.keep().join("master"));
    }
    let (verdict, reason) = diagnose(&log, &stderr);
    let reason = if reason.is_empty() { format!("ssh ended with {status}") } else { reason };
    let failure = ssh_failure(name, &test_command, &reason);
    Err(match verdict {
        Verdict::Dropped => ConnectError::Dropped(
            failure.hint(format!("try `{test_command}`; if a jump host limits new connections, lower --concurrency")),
        ),
        Verdict::Down => ConnectError::Down(failure.hint(format!(
            "check that {name} is running, and that its name leads to its current address; then try `{test_command}`"
        ))),
        Verdict::ClosedInLogin => ConnectError::Other(failure.hint(format!(
            "sshd ended the login, as it does for an account that has expired or that PAM denies; see its log, and try `{test_command}`"
        ))),
        Verdict::SilentProxy => ConnectError::Other(failure.hint(format!(
            "the ProxyCommand ended without a message: remove its -q, if it has one, and try `{test_command}`"
        ))),
        Verdict::Other => ConnectError::Other(failure),
    })
}

/// The name as ssh takes it, which is without brackets around an IPv6 address.
fn destination(name: &str) -> String {
    if name.starts_with("ssh://") { name.to_owned() } else { name.replace(['[', ']'], "") }
}

impl Host for Ssh {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, script: &str) -> Result<Process, Failure> {
        let failed = |error: io::Error| {
            exhaustion(&error)
                .unwrap_or_else(|| Failure::new("SSH", "cannot create a pipe").because(error))
                .on(&self.name)
        };
        let (its_stdin, stdin) = pipe().map_err(failed)?;
        let (stdout, its_stdout) = pipe().map_err(failed)?;
        let (stderr, its_stderr) = pipe().map_err(failed)?;
        let streams = [its_stdin.into(), its_stdout.into(), its_stderr.into()];
        let opened = MuxSession::open(&self.socket, &command_line(script), streams, self.options.connect_timeout);
        let session = opened.map_err(|error| match error.kind() {
            ErrorKind::WouldBlock => timeout_failure(&self.name, &self.test_command, self.options),
            _ => exhaustion(&error).unwrap_or_else(|| ssh_failure(&self.name, &self.test_command, &error.to_string())),
        })?;
        let _wait = stall::blocked(format!("the login shell on {} has not run kq's command", self.name));
        await_start(&self.name, &stdout, &stderr, self.response_timeout())?;
        let name = self.name.clone();
        let test_command = self.test_command.clone();
        let waiter = session.waiter();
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

fn ssh_failure(name: &str, test_command: &str, why: &str) -> Failure {
    // An earlier line may be part of a login banner.
    let hint = match why.rsplit_once("; ").map_or(why, |(_, last)| last) {
        why if why.contains("Permission denied") => {
            format!("kq never prompts for a password: make `{test_command}` work without one (ssh-copy-id, ssh-add)")
        }
        why if why.contains("Too many authentication failures") => {
            "ssh offered too many keys: name the right one with --ssh-key".to_owned()
        }
        why if why.contains("verification failed") => {
            format!(
                "the host key is unknown, and your ssh configuration is strict: add the key of {name} to known_hosts"
            )
        }
        why if why.contains("resolve") => format!("add {name} to ~/.ssh/config or /etc/hosts, or correct the name"),
        _ => format!("try `{test_command}`"),
    };
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", format!("cannot reach {name} over ssh")) }
        .because(why)
        .hint(hint)
        .on(name)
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
