//! Tracks which content of the configuration file the running kqd has in effect.
//!
//! A process uses the file that it started with, so no record is needed until the file is replaced. A record names its
//! process and does not apply to any later one. A start and a stop leave a record too, for the next start to compare with.

use super::Deployment;
use super::prepare::other_user;
use super::state::{start_ticks, uptime};
use crate::config_change::is_equivalent;
use kq_cli_base::failure::Failure;
use rustix::process::Pid;
use serde::{Deserialize, Serialize};
use std::fs;
use std::io::{self, Write};
use std::os::unix::fs::fchown;
use std::path::{Path, PathBuf};
use std::time::{Duration, SystemTime};
use tempfile::NamedTempFile;

/// File and process timestamps each have a resolution of 10 ms.
const TIMESTAMP_TOLERANCE: Duration = Duration::from_millis(20);

/// The configuration of a running kqd.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct InEffect {
    /// The last file content that was fully in effect, if it is known.
    pub text: Option<String>,
    /// False if `text` is unknown because the file was replaced, or if kqd may have applied parts of a later file.
    pub is_exact: bool,
}

#[derive(Serialize, Deserialize)]
struct Record {
    process: Process,
    config: InEffect,
}

/// Identifies a process, also across reboots and reused pids.
#[derive(Default, PartialEq, Eq, Serialize, Deserialize)]
struct Process {
    boot_id: String,
    pid: i32,
    start_ticks: u64,
}

impl Process {
    fn of(pid: Pid) -> Option<Process> {
        let boot_id = fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap_or_default().trim().to_owned();
        Some(Process { boot_id, pid: pid.as_raw_nonzero().get(), start_ticks: start_ticks(pid)? })
    }
}

impl InEffect {
    /// The configuration of the kqd process `pid`.
    pub(super) fn load(deployment: &Deployment, pid: Pid) -> InEffect {
        if let Some(record) = read(deployment)
            && Process::of(pid).is_some_and(|process| process == record.process)
        {
            return record.config;
        }
        // The file is read first, so that a concurrent change shows in its modification time.
        let text = fs::read_to_string(deployment.config()).ok();
        let started = SystemTime::now() - uptime(pid).unwrap_or_default() + TIMESTAMP_TOLERANCE;
        let modified = fs::metadata(deployment.config()).and_then(|metadata| metadata.modified());
        if modified.is_ok_and(|time| time > started) { InEffect::default() } else { InEffect { text, is_exact: true } }
    }

    /// Records this as the configuration of process `pid`, unless the process has exited.
    pub(super) fn save(&self, deployment: &Deployment, pid: Pid) -> Result<(), Failure> {
        let Some(process) = Process::of(pid) else { return Ok(()) };
        let path = record_path(deployment);
        write(deployment, &path, &Record { process, config: self.clone() })
            .map_err(|error| Failure::new("CONFIG_RECORD", format!("cannot write {}", path.display())).because(error))
    }

    /// Whether kqd needs neither a reload nor a restart for a file with this content.
    pub(crate) fn satisfies(&self, file: Option<&str>) -> bool {
        let text = self.text.as_deref();
        self.is_exact && (text == file || text.zip(file).is_some_and(|(text, file)| is_equivalent(text, file)))
    }
}

/// The last content with which kq has started kqd or has seen it run. kqd may have started without kq since.
pub(super) fn last_run(deployment: &Deployment) -> Option<String> {
    read(deployment)?.config.text
}

/// Records the file with which kqd is about to start. Best effort: without the record, a later start may ask again.
pub(super) fn record_start(deployment: &Deployment) {
    let config = InEffect { text: fs::read_to_string(deployment.config()).ok(), is_exact: true };
    let _ = write(deployment, &record_path(deployment), &Record { process: Process::default(), config });
}

/// Like [`record_start`], for a process that is about to stop.
pub(super) fn record_stop(deployment: &Deployment, pid: Pid) {
    let config = InEffect::load(deployment, pid);
    if config.text.is_some() {
        let _ = config.save(deployment, pid);
    }
}

fn read(deployment: &Deployment) -> Option<Record> {
    serde_json::from_slice(&fs::read(record_path(deployment)).ok()?).ok()
}

fn record_path(deployment: &Deployment) -> PathBuf {
    deployment.config().with_file_name("in-effect.json")
}

/// Replaces the record atomically. It may contain secrets, and a temporary file is readable only by its owner. It is
/// not flushed, because its loss only makes a later check stricter.
fn write(deployment: &Deployment, path: &Path, record: &Record) -> io::Result<()> {
    let mut file = NamedTempFile::new_in(path.parent().unwrap_or(Path::new("/")))?;
    file.write_all(&serde_json::to_vec(record)?)?;
    if let Some((uid, gid)) = other_user(deployment)? {
        fchown(file.as_file(), Some(uid), Some(gid))?;
    }
    file.persist(path)?;
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use rustix::process::getpid;

    #[test]
    fn a_record_outlasts_the_file_and_applies_only_to_its_process() {
        let dir = tempfile::tempdir().unwrap();
        let deployment = Deployment {
            cluster: "prod".to_owned(),
            deploy_dir: dir.path().to_owned(),
            data_dirs: Vec::new(),
            metadata_dir: None,
            log_dir: dir.path().to_owned(),
            user: None,
            systemd: false,
        };
        fs::create_dir(dir.path().join("config")).unwrap();
        let write_config = |text: &str, modified: SystemTime| {
            fs::write(deployment.config(), text).unwrap();
            fs::File::options().write(true).open(deployment.config()).unwrap().set_modified(modified).unwrap();
        };
        write_config("num.partitions=1", SystemTime::UNIX_EPOCH);
        let at_start = InEffect::load(&deployment, getpid());
        assert!(at_start.satisfies(Some("# A comment.\nnum.partitions=1")));
        assert!(!at_start.satisfies(Some("num.partitions=2")));

        at_start.save(&deployment, getpid()).unwrap();
        write_config("num.partitions=2", SystemTime::now() + Duration::from_secs(60));
        assert_eq!(InEffect::load(&deployment, getpid()), at_start);

        let earlier = Process { boot_id: "an earlier boot".to_owned(), ..Process::of(getpid()).unwrap() };
        write(&deployment, &record_path(&deployment), &Record { process: earlier, config: at_start }).unwrap();
        assert_eq!(InEffect::load(&deployment, getpid()), InEffect::default());

        record_start(&deployment);
        write_config("num.partitions=3", SystemTime::now() + Duration::from_secs(60));
        record_stop(&deployment, getpid());
        assert_eq!(last_run(&deployment).as_deref(), Some("num.partitions=2"));
    }
}
