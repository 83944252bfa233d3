//! A host over the user's own ssh: its configuration, agent, jump hosts and known hosts hold. One master connection a
//! host carries every session, and stays for a minute after kq has ended, so that the next command finds it.

use super::{Ended, Host, Process, Reach};
use crate::failure::{Failure, Kind};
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

/// Names another ssh configuration file than the user's.
const CONFIG: &str = "KQ_SSH_CONFIG";
/// A socket's path has 108 bytes, and ssh's own additions take half of them.
const RUNTIME_DIR_MAX: usize = 48;
/// An idle master connection ends after so many seconds.
const IDLE_S: NonZeroUsize = NonZeroUsize::new(60).unwrap();
/// A host that says nothing is asked whether it lives so often; ssh gives up after three times.
const ALIVE: Duration = Duration::from_secs(5);
/// What a master left behind is cleared away at this age.
const LEFT_BEHIND: Duration = Duration::from_secs(600);

/// A host and its master connection.
pub struct Ssh {
    name: String,
    session: Arc<Session>,
    reach: Reach,
}

/// What drives the sockets of all masters.
fn runtime() -> &'static Runtime {
    static RUNTIME: OnceLock<Runtime> = OnceLock::new();
    RUNTIME.get_or_init(|| {
        tokio::runtime::Builder::new_multi_thread().worker_threads(1).enable_all().build().expect("a tokio runtime")
    })
}

impl Ssh {
    /// Takes the master connection that an earlier command left, or makes one.
    pub fn connect(name: &str, reach: Reach) -> Result<Ssh, Failure> {
        if name.is_empty() || name.starts_with('-') || name.chars().any(|c| c.is_whitespace() || c.is_control()) {
            return Err(Failure::usage(format!("`{}` is no name of a host", name.escape_debug())));
        }
        let dir = control_dir()?;
        let config = std::env::var_os(CONFIG).map(PathBuf::from);
        let record = dir.join(record_name(name, config.as_deref()));
        let session = match left_by_another(&record) {
            Some(session) => session,
            None => {
                clear(&dir);
                let mut builder = SessionBuilder::default();
                builder
                    .known_hosts_check(known_hosts(name, config.as_deref()))
                    .connect_timeout(reach.connect_timeout.max(Duration::from_secs(1)))
                    .server_alive_interval(ALIVE)
                    .control_persist(ControlPersist::IdleFor(IDLE_S))
                    .control_directory(&dir);
                if let Some(config) = &config {
                    builder.config_file(config);
                }
                // ssh has its own clock; this one is for what ssh waits for without it, as a name that does not resolve.
                let patience = reach.connect_timeout.max(Duration::from_secs(1)) + Duration::from_secs(2);
                let made = runtime().block_on(async { timeout(patience, builder.connect_mux(name)).await });
                let made = made.map_err(|_| silent(name, reach))?.map_err(|error| refused(name, &error))?;
                let (socket, log) = made.detach();
                remember(&record, &socket);
                Session::resume_mux(socket, log)
            }
        };
        Ok(Ssh { name: name.to_owned(), session: Arc::new(session), reach })
    }
}

impl Host for Ssh {
    fn name(&self) -> &str {
        &self.name
    }

    fn start(&self, shell: &str) -> Result<Process, Failure> {
        let failed = |error: io::Error| Failure::new("SSH", "cannot make a pipe").because(error).on(&self.name);
        let ((its_stdin, stdin), (stdout, its_stdout), (stderr, its_stderr)) =
            (pipe().map_err(failed)?, pipe().map_err(failed)?, pipe().map_err(failed)?);
        // The login shell may be any; what comes is for a POSIX one.
        let text = format!("exec sh -c {}", super::quoted(shell));
        let mut command = Arc::clone(&self.session).arc_raw_command(text);
        command
            .stdin(Stdio::from(std::os::fd::OwnedFd::from(its_stdin)))
            .stdout(Stdio::from(std::os::fd::OwnedFd::from(its_stdout)))
            .stderr(Stdio::from(std::os::fd::OwnedFd::from(its_stderr)));
        let spawned = runtime().block_on(async { timeout(self.reach.connect_timeout, command.spawn()).await });
        let child =
            spawned.map_err(|_| silent(&self.name, self.reach))?.map_err(|error| refused(&self.name, &error))?;
        // The far ends of the pipes live in the command; it would keep them from ending.
        drop(command);
        let name = self.name.clone();
        let ended = move || match runtime().block_on(child.wait()) {
            Ok(status) => Ok(status.code().map_or(Ended::Killed, Ended::Code)),
            // The library takes 127 for its own failure to find the program.
            Err(Error::Remote(_)) => Ok(Ended::Code(127)),
            Err(Error::RemoteProcessTerminated) => Ok(Ended::Killed),
            Err(error) => Err(refused(&name, &error)),
        };
        Ok(Process { stdin, stdout, stderr, ended: Box::new(ended) })
    }

    fn patience(&self) -> Duration {
        self.reach.patience()
    }
}

fn silent(name: &str, reach: Reach) -> Failure {
    let message = format!("{name} does not answer within {:?}", reach.connect_timeout);
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", message) }
        .hint(format!("does `ssh {name} true` work? --connect-timeout waits longer"))
        .on(name)
}

fn refused(name: &str, error: &Error) -> Failure {
    let why = std::iter::successors(std::error::Error::source(error), |error| error.source()).last();
    let why = why.map_or_else(|| error.to_string(), ToString::to_string);
    // ssh says the most telling thing last, after banners and warnings.
    let why = why.trim().lines().last().unwrap_or_default().trim().to_owned();
    let hint = match &why {
        why if why.contains("Permission denied") => {
            format!("kq never asks for a password: let `ssh {name} true` work without one (ssh-copy-id, ssh-add)")
        }
        why if why.contains("verification failed") => {
            format!("the host's key is not the known one, or none is known: find out why, then `ssh-keygen -R {name}`")
        }
        why if why.contains("resolve") => format!("write {name} into ~/.ssh/config or /etc/hosts, or correct the name"),
        _ => format!("try `ssh {name} true`"),
    };
    Failure { kind: Kind::Unreachable, ..Failure::new("UNREACHABLE", format!("cannot reach {name} over ssh")) }
        .because(why)
        .hint(hint)
        .on(name)
}

/// New hosts are written down, as `ssh` does once it was told yes; unless the user's configuration wants them known
/// before, which the library's own word would overrule.
fn known_hosts(name: &str, config: Option<&Path>) -> KnownHosts {
    let mut ssh = Command::new("ssh");
    if let Some(config) = config {
        ssh.arg("-F").arg(config);
    }
    let said = ssh.args(["-G", "--", name]).output().map(|said| said.stdout).unwrap_or_default();
    let said = String::from_utf8_lossy(&said).to_lowercase();
    let value = said.lines().find_map(|line| line.strip_prefix("stricthostkeychecking "));
    // Without an answer, unknown hosts are not trusted.
    if matches!(value, None | Some("true" | "yes")) { KnownHosts::Strict } else { KnownHosts::Add }
}

/// Where the sockets are: a short path, as sockets demand, that nobody else can write to.
fn control_dir() -> Result<PathBuf, Failure> {
    let uid = rustix::process::getuid().as_raw();
    let own = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
    let own = own.filter(|dir| dir.is_dir() && dir.as_os_str().len() <= RUNTIME_DIR_MAX);
    let dir = match own {
        Some(own) => own.join("kq"),
        None => std::env::temp_dir().join(format!("kq-{uid}")),
    };
    let failed = |why: &dyn std::fmt::Display| {
        Failure::new("SSH", format!("cannot keep ssh's sockets in {}", dir.display())).because(why)
    };
    fs::DirBuilder::new().recursive(true).mode(0o700).create(&dir).map_err(|error| failed(&error))?;
    let meta = fs::symlink_metadata(&dir).map_err(|error| failed(&error))?;
    if !meta.is_dir() || meta.uid() != uid || meta.permissions().mode() & 0o077 != 0 {
        return Err(failed(&"it belongs to somebody else, or others can write there").hint("remove it"));
    }
    Ok(dir)
}

/// The file that says where a host's master is. Another configuration or user means another connection.
fn record_name(name: &str, config: Option<&Path>) -> String {
    let mut hash = Sha256::new();
    for part in [name, &config.unwrap_or(Path::new("")).to_string_lossy(), &std::env::var("USER").unwrap_or_default()] {
        hash.update(part.as_bytes());
        hash.update([0]);
    }
    hash.finalize().iter().take(8).map(|byte| format!("{byte:02x}")).collect()
}

fn left_by_another(record: &Path) -> Option<Session> {
    let socket = PathBuf::from(fs::read_to_string(record).ok()?);
    if !socket.exists() {
        return None;
    }
    let log = socket.with_file_name("log");
    let session = Session::resume_mux(socket.into_boxed_path(), Some(log.into_boxed_path()));
    let alive = runtime().block_on(async { timeout(Duration::from_secs(1), session.check()).await });
    matches!(alive, Ok(Ok(()))).then_some(session)
}

/// Without this file the next command makes a connection of its own.
fn remember(record: &Path, socket: &Path) {
    let partial = record.with_extension(std::process::id().to_string());
    if fs::write(&partial, socket.to_string_lossy().as_bytes()).is_ok() {
        let _ = fs::rename(&partial, record);
    }
}

/// Takes away what masters that are long gone have left.
fn clear(dir: &Path) {
    for entry in fs::read_dir(dir).into_iter().flatten().flatten() {
        let old = entry
            .metadata()
            .and_then(|meta| meta.modified())
            .is_ok_and(|at| SystemTime::now().duration_since(at).is_ok_and(|age| age > LEFT_BEHIND));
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
