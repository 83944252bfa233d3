//! A per-host lock that lets only one operator change the host at a time. The client renews it over the connection. It
//! is released when the connection closes, and can be taken over if it has not been renewed for [`STALE`], as after a
//! network partition.

use super::{AgentRequest, Link};
use kq_cli_base::failure::{Failure, Kind};
use kq_cli_base::time::format_time;
use rustix::fs::{FlockOperation, flock};
use serde::{Deserialize, Serialize};
use std::fs::{self, File};
use std::io::{self, Read, Seek, SeekFrom, Write};
use std::os::unix::fs::{OpenOptionsExt, PermissionsExt};
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};

/// A lock that has not been renewed for this long can be taken over.
pub(crate) const STALE: Duration = Duration::from_secs(30);
/// Interval between renewals.
pub(crate) const RENEW: Duration = Duration::from_secs(8);

/// The code of the failure if another run holds the lock.
pub(crate) const LOCKED: &str = "LOCKED";

/// Request: acquire the lock. The agent replies at once with a `true` frame or fails the request. After that, each
/// `true` frame from the client renews the lock and `false` releases it.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Lock {
    /// The cluster name.
    pub cluster: String,
    pub holder: Holder,
}

/// The holder of a lock.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Holder {
    /// `user@machine`.
    pub who: String,
    /// The run id.
    pub run: String,
    /// The title of the run.
    pub title: String,
    /// Acquisition time in milliseconds since the Unix epoch. Distinguishes a resumed run from its earlier attempt.
    pub since_ms: i64,
}

impl AgentRequest for Lock {
    const NAME: &'static str = "lock";
    type Response = ();

    fn idle_timeout(&self) -> Duration {
        // The client must notice an unanswered renewal before the lock can be taken over.
        Duration::ZERO
    }

    fn handle(self, link: &mut Link) -> Result<(), Failure> {
        let path = lock_dir().join(format!("kq-{}.lock", self.cluster));
        let failed = |error: io::Error| Failure::new("LOCK", format!("cannot write {}", path.display())).because(error);
        if let Some(other) = take(&path, &self.holder).map_err(failed)? {
            return Err(locked_failure(&self.cluster, &other));
        }
        let hung_up = |_| Failure::new("LOCK", "the connection closed");
        let mut wanted = true;
        while wanted {
            link.send_json(&true).and_then(|()| link.flush()).map_err(hung_up)?;
            // Anything other than a renewal releases the lock.
            wanted = link.receive_json().unwrap_or(false);
            if wanted && let Some(other) = take(&path, &self.holder).map_err(failed)? {
                return Err(
                    locked_failure(&self.cluster, &other).hint("this run did not renew the lock in time and lost it")
                );
            }
        }
        release(&path, &self.holder).map_err(failed)
    }
}

fn locked_failure(cluster: &str, other: &Holder) -> Failure {
    let since = &format_time(other.since_ms)[11..19];
    let message = format!(
        "{} holds the lock on cluster {cluster}: {} (run {}, since {since} UTC)",
        other.who, other.title, other.run
    );
    Failure { kind: Kind::Preflight, ..Failure::new(LOCKED, message) }
        .hint("wait for that run to finish; an abandoned lock expires after 30 seconds")
}

/// A directory shared by all users of the host, preferably in memory so that a full disk does not matter.
fn lock_dir() -> PathBuf {
    let open_to_all = |dir: &Path| fs::metadata(dir).is_ok_and(|meta| meta.permissions().mode() & 0o1777 == 0o1777);
    let shared = ["/run/lock", "/dev/shm"].map(PathBuf::from).into_iter().find(|dir| open_to_all(dir));
    shared.unwrap_or_else(std::env::temp_dir)
}

/// Acquires or renews the lock. Returns the current holder if another run has it.
fn take(path: &Path, own: &Holder) -> io::Result<Option<Holder>> {
    let mut file = open(path)?;
    flock(&file, FlockOperation::LockExclusive)?;
    // A resumed run need not wait for the lock of its earlier attempt to expire.
    if let Some(other) = holder(&mut file)?.filter(|other| other.run != own.run) {
        let age = SystemTime::now().duration_since(file.metadata()?.modified()?).unwrap_or_default();
        if age < STALE {
            return Ok(Some(other));
        }
    }
    let text = serde_json::to_vec(own)?;
    file.seek(SeekFrom::Start(0))?;
    file.write_all(&text)?;
    file.set_len(text.len() as u64)?;
    Ok(None)
}

fn release(path: &Path, own: &Holder) -> io::Result<()> {
    let mut file = open(path)?;
    flock(&file, FlockOperation::LockExclusive)?;
    if holder(&mut file)?.as_ref() == Some(own) { file.set_len(0) } else { Ok(()) }
}

/// The file is never removed, because that could let two runs lock different inodes.
fn open(path: &Path) -> io::Result<File> {
    let mut options = File::options();
    options.read(true).write(true);
    match options.open(path) {
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            let file = options.create(true).mode(0o666).open(path)?;
            // The next holder may be a different user.
            file.set_permissions(fs::Permissions::from_mode(0o666))?;
            Ok(file)
        }
        opened => opened,
    }
}

fn holder(file: &mut File) -> io::Result<Option<Holder>> {
    let mut text = Vec::new();
    file.take(4096).read_to_end(&mut text)?;
    Ok(serde_json::from_slice(&text).ok())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_lock_is_exclusive_until_released_or_stale() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("lock");
        let by = |who: &str| Holder { who: who.into(), run: who.into(), title: "start".into(), since_ms: 0 };
        assert_eq!(take(&path, &by("a@x")).unwrap(), None);
        assert_eq!(take(&path, &by("a@x")).unwrap(), None, "renewed");
        assert_eq!(take(&path, &by("b@y")).unwrap(), Some(by("a@x")));
        release(&path, &by("b@y")).unwrap();
        assert_eq!(take(&path, &by("b@y")).unwrap(), Some(by("a@x")), "only the holder can release the lock");
        let resumed = Holder { since_ms: 1, ..by("a@x") };
        assert_eq!(take(&path, &resumed).unwrap(), None, "a resumed run takes over its own lock");
        release(&path, &by("a@x")).unwrap();
        assert_eq!(
            take(&path, &by("b@y")).unwrap(),
            Some(resumed),
            "the earlier attempt cannot release the resumed run's lock"
        );
        assert_eq!(take(&path, &by("a@x")).unwrap(), None);
        release(&path, &by("a@x")).unwrap();
        assert_eq!(take(&path, &by("b@y")).unwrap(), None);
        let long_ago = SystemTime::now() - STALE - Duration::from_secs(1);
        File::options().write(true).open(&path).unwrap().set_modified(long_ago).unwrap();
        assert_eq!(take(&path, &by("a@x")).unwrap(), None, "stale");
    }
}
