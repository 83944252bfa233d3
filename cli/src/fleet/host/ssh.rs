//! A host reached through the user's ssh, so that their configuration, ssh-agent, jump hosts and known hosts apply. One
//! master connection per host carries all sessions. It persists for a minute after kq exits, for reuse by the next
//! command.

use super::{ConnectOptions, Host, Process, ProcessExit};
use crate::output::failure::{Failure, Kind};
use openssh::{ControlPersist, Error, KnownHosts, Session, SessionBuilder, Stdio};
use sha2::{Digest, Sha256};
use std::fs;
use std::io::{self, pipe};
use std::num::NonZeroUsize;
use std::os::unix::fs::{DirBuilderExt, MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::sync::{Arc, OnceLock};
use std::time::{Duration, SystemTime};
use tokio::runtime::Runtime;
use tokio::time::timeout;

/// Environment variable that names an alternative ssh configuration file.
const CONFIG: &str = "KQ_SSH_CONFIG";
/// A socket path is limited to 108 bytes, and ssh's own suffixes take half of that.
const RUNTIME_DIR_MAX: usize = 48;
/// Seconds after which an idle master connection closes.
const IDLE_S: NonZeroUsize = NonZeroUsize::new(60).unwrap();
/// `ServerAliveInterval`. ssh disconnects after three missed keepalives.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(5);
/// Age at which the directory of an exited master is removed.
const STALE_AGE: Duration = Duration::from_secs(600);

/// A host and its master connection.
pub struct Ssh {
    name: String,
    session: Arc<Session>,
    options: ConnectOptions,
}

/// The runtime that drives all master sockets.
fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a tokio runtime")
    })
}

impl Ssh {
    /// Reuses the master connection of an earlier command, or opens a new one.
    pub fn connect(name: &str, reach: ConnectOptions) -> Result<Ssh, Failure> {
        if name.is_empty() || name.starts_with('-') || name.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(Failure::usage(format!("`{}` is not a valid host name", name.escape_debug())));
        }
        let dir = control_dir()?;
        let config = std::env::var_os(CONFIG).map(PathBuf::from);
        let record = dir.join(record_name(name, config.as_deref()));
        let session = match resume_master(&record) {
            Some(session) => session,
            None => {
                remove_stale_masters(&dir);
                let mut builder = SessionBuilder::default();
                builder
                    .known_hosts_check(known_hosts(name, config.as_deref()))
                    .connect_timeout(reach.connect_timeout.max(Duration::from_secs(1)))
                    .server_alive_interval(KEEPALIVE_INTERVAL)
                    .control_persist(ControlPersist::IdleFor(IDLE_S))
                    .control_directory(&dir);
                if let Some(config) = &config {
                    builder.config_file(config);
                }
                // Covers the waits that ssh's own timeout does not, such as a hanging DNS lookup.
                let connect_timeout = reach.connect_timeout.max(Duration::from_secs(1)) + Duration::from_secs(2);
                let made = runtime().block_on(async { timeout(connect_timeout, builder.connect_mux(name)).await });
                let made =
                    made.map_err(|_| timeout_failure(name, reach))?.map_err(|error| ssh_failure(name, &error))?;
                let (socket, log) = made.detach();
                remember(&record, &socket);
                Session::resume_mux(socket, log)
            }
        };
        Ok(Ssh { name: name.to_owned(), session: Arc::new(session), options: reach })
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
        // The login shell can be anything, but the script needs a POSIX shell.
        let text = format!("exec sh -c {}", super::quoted(script));
        let mut command = Arc::clone(&self.session).arc_raw_command(text);
        command
            .stdin(Stdio::from(std::os::fd::OwnedFd::from(its_stdin)))
            .stdout(Stdio::from(std::os::fd::OwnedFd::from(its_stdout)))
            .stderr(Stdio::from(std::os::fd::OwnedFd::from(its_stderr)));
        let spawned = runtime().block_on(async { timeout(self.options.connect_timeout, command.spawn()).await });
        let child = spawned
            .map_err(|_| timeout_failure(&self.name, self.options))?
            .map_err(|error| ssh_failure(&self.name, &error))?;
        // The command holds the child's ends of the pipes, which would prevent EOF.
        drop(command);
        let name = self.name.clone();
        let ended = move || match runtime().block_on(child.wait()) {
            Ok(status) => Ok(status.code().map_or(ProcessExit::Killed, ProcessExit::Code)),
            // The library reports exit code 127 as its own "command not found" error.
            Err(Error::Remote(_)) => Ok(ProcessExit::Code(127)),
            Err(Error::RemoteProcessTerminated) => Ok(ProcessExit::Killed),
            Err(error) => Err(ssh_failure(&name, &error)),
        };
        Ok(Process { stdin, stdout, stderr, ended: Box::new(ended) })
    }

    fn response_timeout(&self) -> Duration {
        self.options.response_timeout()
    }
}

fn timeout_failure(name: &str, reach: ConnectOptions) -> Failure {
    let message = format!("{name} did not respond within {:?}", reach.connect_timeout);
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", message) }
        .hint(format!("check that `ssh {name} true` works, or raise --connect-timeout"))
        .on(name)
}

fn ssh_failure(name: &str, error: &Error) -> Failure {
    let why = std::iter::successors(std::error::Error::source(error), |error| error.source()).last();
    let why = why.map_or_else(|| error.to_string(), ToString::to_string);
    // ssh prints the actual error last, after banners and warnings.
    let why = why.trim().lines().last().unwrap_or_default().trim().to_owned();
    let hint = match &why {
        why if why.contains("Permission denied") => {
            format!("kq never prompts for a password: make `ssh {name} true` work without one (ssh-copy-id, ssh-add)")
        }
        why if why.contains("verification failed") => {
            format!("the host key is unknown or has changed: find out why, then run `ssh-keygen -R {name}`")
        }
        why if why.contains("resolve") => format!("add {name} to ~/.ssh/config or /etc/hosts, or correct the name"),
        _ => format!("try `ssh {name} true`"),
    };
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", format!("cannot reach {name} over ssh")) }
        .because(why)
        .hint(hint)
        .on(name)
}

/// Accepts and records new host keys, unless the user's configuration sets `StrictHostKeyChecking yes`. The library
/// always passes its own value, which would override that setting.
fn known_hosts(name: &str, config: Option<&Path>) -> KnownHosts {
    let mut ssh = Command::new("ssh");
    if let Some(config) = config {
        ssh.arg("-F").arg(config);
    }
    let output = ssh.args(["-G", "--", name]).output().map(|output| output.stdout).unwrap_or_default();
    let output = String::from_utf8_lossy(&output).to_lowercase();
    let value = output.lines().find_map(|line| line.strip_prefix("stricthostkeychecking "));
    // If the setting cannot be read, reject unknown hosts.
    if matches!(value, None | Some("true" | "yes")) { KnownHosts::Strict } else { KnownHosts::Add }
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

/// Name of the file that stores a host's control socket path. Each configuration file and user gets its own connection.
fn record_name(name: &str, config: Option<&Path>) -> String {
    let mut hash = Sha256::new();
    for part in [name, &config.unwrap_or(Path::new("")).to_string_lossy(), &std::env::var("USER").unwrap_or_default()] {
        hash.update(part.as_bytes());
        hash.update([0]);
    }
    hash.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

fn resume_master(record: &Path) -> Option<Session> {
    let socket = PathBuf::from(fs::read_to_string(record).ok()?);
    if !socket.exists() {
        return None;
    }
    let log = socket.with_file_name("log");
    let session = Session::resume_mux(socket.into_boxed_path(), Some(log.into_boxed_path()));
    let alive = runtime().block_on(async { timeout(Duration::from_secs(1), session.check()).await });
    matches!(alive, Ok(Ok(()))).then_some(session)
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
    fn ssh_itself_says_whether_host_keys_are_checked_strictly() {
        let config = tempfile::NamedTempFile::new().unwrap();
        fs::write(&config, "Host strict\n  \"StrictHostKeyChecking\" yes\n").unwrap();
        assert!(matches!(known_hosts("strict", Some(config.path())), KnownHosts::Strict));
        assert!(matches!(known_hosts("other", Some(config.path())), KnownHosts::Add));
    }
}
