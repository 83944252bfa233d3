//! Prepares a host for deployment: the user, the directories and the ports.

use super::ownership::find_foreign_entry;
use super::state::kqd;
use super::{Deployment, privacy, unit};
use crate::agent::{AgentRequest, Link, daemons};
use kq_cli_base::failure::{Failure, Kind};
use kq_log::checkpoint::META_PROPERTIES;
use kq_log::parse_dir_name;
use rustix::fs::{Access, access};
use rustix::process::Pid;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Write};
use std::net::{IpAddr, TcpListener, ToSocketAddrs};
use std::os::unix::fs::{MetadataExt, fchown, lchown};
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::NamedTempFile;

/// Request: create the cluster's user and directories.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Prepare {
    pub place: Deployment,
    /// Only report what is missing.
    pub dry_run: bool,
}

impl AgentRequest for Prepare {
    const NAME: &'static str = "prepare";
    /// The items that were missing.
    type Response = Vec<String>;

    fn idle_timeout(&self) -> Duration {
        // Changing the owner of a large directory tree is slow.
        Duration::from_secs(300)
    }

    fn handle(self, _: &mut Link) -> Result<Vec<String>, Failure> {
        let Prepare { place: deployment, dry_run } = self;
        if let Some(left) = dropped_data_dir(&deployment) {
            let is_metadata = ::kqd::has_metadata_log(&left) && !super::stored::has_partitions(&left);
            let contents = if is_metadata { "the metadata log" } else { "partitions" };
            let message = format!("{} contains {contents} but is no longer listed in cluster.toml", left.display());
            return Err(Failure { kind: Kind::Preflight, ..Failure::new("DATA", message) }.hint(
                "kqd would lack that data: list the directory again, or stop kqd (`kq cluster stop`), move its \
                 contents, and run `kq cluster apply`",
            ));
        }
        let mut missing = Vec::new();
        if let Some(user) = deployment.user.as_deref().filter(|user| ids(user).is_none()) {
            missing.push(format!("user {user}"));
            if !dry_run {
                add_user(user, &deployment.deploy_dir)?;
            }
        }
        let owner = match other_user(&deployment) {
            // The user has not been created yet.
            Err(_) if dry_run => None,
            owner => owner.map_err(|error| write_failure(&deployment.deploy_dir, &error))?,
        };
        // A running kqd would lose access to the paths it uses. Their owner is changed before its next start.
        let runs = kqd(&deployment);
        let configured = log_dirs(&deployment);
        let in_use = |path: &Path| {
            let is_next =
                deployment.storage_dirs().iter().any(|dir| dir == path) && !configured.iter().any(|dir| dir == path);
            runs.is_some_and(|pid| !is_next || is_locked_by(path, pid))
        };
        let is_anothers = |path: &Path| {
            !in_use(path) && owner.is_some_and(|(uid, _)| fs::metadata(path).is_ok_and(|meta| meta.uid() != uid))
        };
        let config = deployment.config();
        if is_anothers(&config) {
            missing.push(format!("ownership of {}", config.display()));
            if let Some((uid, gid)) = owner.filter(|_| !dry_run) {
                chown_target(&config, uid, gid)?;
            }
        }
        let mut settle = |directory: &Path| -> Result<(), Failure> {
            let is_new = !directory.is_dir();
            if is_new {
                missing.push(directory.display().to_string());
                if !dry_run {
                    privacy::create_dir(&deployment, directory).map_err(|error| write_failure(directory, &error))?;
                }
            } else if is_anothers(directory) {
                missing.push(format!("ownership of {}", directory.display()));
            }
            if let Some((uid, gid)) = owner.filter(|_| directory.is_dir() && (runs.is_some() || !dry_run)) {
                check_not_shared(&deployment, directory, uid)?;
                check_reachable(&deployment, directory, uid)?;
                if !dry_run && (is_new || !in_use(directory)) {
                    chown_target(directory, uid, gid)?;
                }
            }
            if directory.is_dir() {
                access(directory, Access::WRITE_OK).map_err(|error| write_failure(directory, &error.into()))?;
            }
            if directory.is_dir() && !dry_run {
                // The login user may write to a directory without owning it. `kq cluster check` reports that one.
                let _ = privacy::close_if_unused(&deployment, directory);
            }
            Ok(())
        };
        // A failure in one directory does not prevent the others from being prepared.
        let failures: Vec<Failure> =
            deployment.directories().filter_map(|directory| settle(&directory).err()).collect();
        failures.into_iter().next().map_or(Ok(missing), Err)
    }
}

/// Whether `pid` holds the directory's lock file. The configuration may have changed since kqd started.
fn is_locked_by(dir: &Path, pid: Pid) -> bool {
    let owner = fs::read_to_string(dir.join(".lock")).unwrap_or_default();
    owner.trim().parse() == Ok(pid.as_raw_nonzero().get())
}

/// The data directories in the deployed configuration, beginning with that of the metadata log.
pub(super) fn log_dirs(deployment: &Deployment) -> Vec<PathBuf> {
    let entries = kq_connect::input::read_properties(&deployment.config()).unwrap_or_default();
    let dirs = entries.iter().rfind(|entry| entry.key == kq_config::declared!(Broker, "log.dirs"));
    let dirs: Vec<PathBuf> =
        dirs.into_iter().flat_map(|dirs| kq_config::setting::list(&dirs.value)).map(PathBuf::from).collect();
    let metadata_dir = crate::topology::metadata_dir_of(&entries).map(|dir| deployment.deploy_dir.join(dir));
    ::kqd::with_metadata_dir(&dirs, metadata_dir.as_deref())
}

/// Finds a data directory that contains partitions and is in the deployed configuration but not in the new one.
fn dropped_data_dir(deployment: &Deployment) -> Option<PathBuf> {
    let dropped = log_dirs(deployment).into_iter().filter(|dir| !deployment.storage_dirs().contains(dir));
    // Nothing can be moved off a failed disk.
    let mut dropped = dropped.filter(|dir| is_usable(dir));
    let is_log = |entry: fs::DirEntry| entry.file_name().to_str().is_some_and(|name| parse_dir_name(name).is_some());
    dropped.find(|dir| fs::read_dir(dir).is_ok_and(|mut names| names.any(|entry| entry.is_ok_and(is_log))))
}

pub(super) fn is_usable(dir: &Path) -> bool {
    access(dir, Access::WRITE_OK).is_ok()
}

fn write_failure(dir: &Path, error: &io::Error) -> Failure {
    let hint = match error.kind() {
        io::ErrorKind::ReadOnlyFilesystem => "remount it read-write, or choose another directory in the topology",
        io::ErrorKind::PermissionDenied => {
            "in the topology, set deploy_dir, data_dirs and log_dir to directories of the login user, or set `user` \
             under [global] so that kq uses sudo"
        }
        io::ErrorKind::StorageFull => "free some disk space on the host",
        _ => "check the path on the host",
    };
    let message = format!("cannot write to {}", dir.display());
    Failure { kind: Kind::Preflight, ..Failure::new("FOLDER", message) }.because(error).hint(hint)
}

/// Checks that a directory can be given to the cluster's user. A directory with unrelated files keeps its owner.
fn check_not_shared(deployment: &Deployment, dir: &Path, uid: u32) -> Result<(), Failure> {
    let failed = |error: io::Error| write_failure(dir, &error);
    let is_part = dir.parent() == Some(&deployment.deploy_dir);
    if !is_part
        && fs::metadata(dir).map_err(failed)?.uid() != uid
        && let Some(other) = find_foreign_entry(deployment, dir).map_err(failed)?
    {
        let dir = dir.display();
        let user = deployment.user.as_deref().unwrap_or_default();
        let message = format!(
            "cannot make {user} the owner of {dir}: it contains files that do not belong to kq, such as {}",
            other.display()
        );
        return Err(Failure { kind: Kind::Preflight, ..Failure::new("FOLDER", message) }
            .hint(format!("use a subdirectory in the topology, such as {dir}/kq")));
    }
    Ok(())
}

/// Checks that no directory above `dir` is only its owner's, as a home directory often is.
fn check_reachable(deployment: &Deployment, dir: &Path, uid: u32) -> Result<(), Failure> {
    const GROUP_OR_OTHERS_MAY_ENTER: u32 = 0o011;
    let is_closed = |above: &&Path| {
        let is_own = deployment.directories().any(|own| own == *above);
        !is_own
            && fs::metadata(above).is_ok_and(|meta| meta.uid() != uid && meta.mode() & GROUP_OR_OTHERS_MAY_ENTER == 0)
    };
    let Some(closed) = dir.ancestors().skip(1).find(is_closed).filter(|_| uid != 0) else { return Ok(()) };
    let user = deployment.user.as_deref().unwrap_or_default();
    let message = format!("kqd runs as {user}, who cannot enter {} to reach {}", closed.display(), dir.display());
    Err(Failure { kind: Kind::Preflight, ..Failure::new("FOLDER", message) }
        .hint("in the topology, choose directories elsewhere, or set `user` under [global] to that directory's owner"))
}

/// Changes the owner of `path`, or of its target if it is a symlink.
fn chown_target(path: &Path, uid: u32, gid: u32) -> Result<(), Failure> {
    fs::canonicalize(path)
        .and_then(|real| chown_recursive(&real, uid, gid))
        .map_err(|error| write_failure(path, &error))
}

/// Changes the owner recursively, skipping subtrees whose root already has that owner.
fn chown_recursive(path: &Path, uid: u32, gid: u32) -> io::Result<()> {
    let meta = fs::symlink_metadata(path)?;
    if (meta.uid(), meta.gid()) == (uid, gid) {
        return Ok(());
    }
    lchown(path, Some(uid), Some(gid))?;
    if meta.is_dir() {
        for entry in fs::read_dir(path)? {
            chown_recursive(&entry?.path(), uid, gid)?;
        }
    }
    Ok(())
}

/// The uid and primary gid of a user. Uses `id` so that any user database works.
pub(crate) fn ids(user: &str) -> Option<(u32, u32)> {
    let number = |flag: &str| {
        let output = Command::new("id").args([flag, "--", user]).output().ok()?;
        String::from_utf8(output.stdout).ok()?.trim().parse().ok()
    };
    Some((number("-u")?, number("-g")?))
}

/// The uid and gid of the cluster's user, if that is not the agent's user.
pub(crate) fn other_user(deployment: &Deployment) -> io::Result<Option<(u32, u32)>> {
    let Some(user) = &deployment.user else { return Ok(None) };
    let ids =
        ids(user).ok_or_else(|| io::Error::new(io::ErrorKind::NotFound, format!("user {user} does not exist")))?;
    Ok(Some(ids).filter(|(uid, _)| *uid != rustix::process::getuid().as_raw()))
}

/// Replaces a file atomically. The new file has mode 0600 and belongs to kqd's user before it gets its name.
pub(super) fn replace_private(deployment: &Deployment, path: &Path, text: &str) -> io::Result<()> {
    let dir = path.with_file_name("");
    let mut file = NamedTempFile::new_in(&dir)?;
    file.write_all(text.as_bytes())?;
    if let Some((uid, gid)) = other_user(deployment)? {
        fchown(file.as_file(), Some(uid), Some(gid))?;
    }
    file.as_file().sync_all()?;
    file.persist(path)?;
    fs::File::open(dir)?.sync_all()
}

fn add_user(user: &str, home: &Path) -> Result<(), Failure> {
    let mut command = Command::new("useradd");
    command.args(["--system", "--user-group", "--no-create-home", "--shell", "/usr/sbin/nologin", "--home-dir"]);
    let output = command.arg(home).args(["--", user]).output();
    let failed = |why: &dyn std::fmt::Display| {
        Failure::new("USER", format!("cannot create user {user}"))
            .because(why)
            .hint("create the user manually, or set another user in the topology")
    };
    let output = output.map_err(|error| failed(&error))?;
    if output.status.success() { Ok(()) } else { Err(failed(&String::from_utf8_lossy(&output.stderr).trim())) }
}

/// Request: give the cluster's files to its user, since kqd may have last run as a different one. Creates nothing,
/// because a missing directory may belong to an unmounted disk.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FixOwnership(pub Deployment);

impl AgentRequest for FixOwnership {
    const NAME: &'static str = "hand-over";
    type Response = ();

    fn idle_timeout(&self) -> Duration {
        Duration::from_secs(300)
    }

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let deployment = self.0;
        let owner = other_user(&deployment).map_err(|error| write_failure(&deployment.deploy_dir, &error))?;
        // Under systemd, kqd runs as the user in its unit until `kq cluster apply` rewrites the unit.
        let Some((uid, gid)) = owner.filter(|_| !deployment.systemd || unit::user() == deployment.user) else {
            return Ok(());
        };
        if kqd(&deployment).is_some() {
            return Ok(());
        }
        // A data directory that has no `meta.properties` and is not a mount may be the mount point of a missing disk.
        let is_whole = |dir: &PathBuf| {
            let device = |path: &Path| fs::metadata(path).map(|meta| meta.dev()).ok();
            let real = fs::canonicalize(dir).unwrap_or_else(|_| dir.clone());
            let is_mounted = real.parent().is_some_and(|parent| device(parent) != device(&real));
            !deployment.storage_dirs().contains(dir) || dir.join(META_PROPERTIES).exists() || is_mounted
        };
        let settle = |path: &Path| {
            if path.is_dir() {
                check_not_shared(&deployment, path, uid)?;
                privacy::close_if_unused(&deployment, path).map_err(|error| write_failure(path, &error))?;
            }
            chown_target(path, uid, gid)
        };
        let directories = deployment.directories().filter(|dir| dir.is_dir() && is_whole(dir));
        let all = [deployment.config()].into_iter().filter(|config| config.exists()).chain(directories);
        let failures: Vec<Failure> = all.filter_map(|path| settle(&path).err()).collect();
        failures.into_iter().next().map_or(Ok(()), Err)
    }
}

/// Request: make the cluster's user the owner of a file or directory.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Chown {
    pub place: Deployment,
    pub path: PathBuf,
}

impl AgentRequest for Chown {
    const NAME: &'static str = "own";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        let owner = other_user(&self.place).map_err(|error| write_failure(&self.path, &error))?;
        let Some((uid, gid)) = owner else { return Ok(()) };
        chown_recursive(&self.path, uid, gid).map_err(|error| write_failure(&self.path, &error))
    }
}

/// Request: check that the ports are free. Skipped while the cluster's own kqd is running.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Ports {
    pub place: Deployment,
    pub ports: Vec<u16>,
}

impl AgentRequest for Ports {
    const NAME: &'static str = "ports";
    type Response = ();

    fn handle(self, _: &mut Link) -> Result<(), Failure> {
        if kqd(&self.place).is_some() {
            return Ok(());
        }
        for port in self.ports {
            let Err(error) = TcpListener::bind(("0.0.0.0", port)) else { continue };
            let by = daemons::port_owner(port).map(|who| format!(" by {who}")).unwrap_or_default();
            let failure = match error.kind() {
                io::ErrorKind::AddrInUse => Failure::new("PORT", format!("port {port} is in use{by}")),
                _ => Failure::new("PORT", format!("cannot listen on port {port}")).because(error),
            };
            return Err(Failure { kind: Kind::Preflight, ..failure }
                .hint("stop the process that uses the port, or choose another port in the topology"));
        }
        Ok(())
    }
}

/// Request: list the addresses of this name that belong to the host.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct FindOwnAddresses(pub String);

impl AgentRequest for FindOwnAddresses {
    const NAME: &'static str = "find-own-addresses";
    type Response = Vec<IpAddr>;

    fn handle(self, _: &mut Link) -> Result<Vec<IpAddr>, Failure> {
        let resolved = (self.0.as_str(), 0).to_socket_addrs().into_iter().flatten();
        Ok(resolved.filter(|address| TcpListener::bind(address).is_ok()).map(|address| address.ip()).collect())
    }
}
