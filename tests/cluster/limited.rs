//! A real memory limit, which needs root and the memory controller of either version of cgroups.

use crate::broker::{Broker, wrapped};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

pub const MIB: usize = 1 << 20;

/// A cgroup, and the data directory of its broker.
pub struct Limited {
    cgroup: PathBuf,
    limit_file: &'static str,
    pub dir: tempfile::TempDir,
}

impl Limited {
    pub fn new(name: &str) -> Limited {
        let membership = std::fs::read_to_string("/proc/self/cgroup").unwrap();
        let (parent, limit_file) = match membership.lines().find_map(|line| line.split_once(":memory:")) {
            Some((_, own)) => (format!("/sys/fs/cgroup/memory{own}"), "memory.limit_in_bytes"),
            None => ("/sys/fs/cgroup".to_owned(), "memory.max"),
        };
        let cgroup = Path::new(&parent).join(format!("kq-test.{}.{name}", std::process::id()));
        std::fs::create_dir(&cgroup).unwrap();
        Limited { cgroup, limit_file, dir: tempfile::tempdir().unwrap() }
    }

    pub fn command(&self, limit_mib: usize) -> Command {
        std::fs::write(self.cgroup.join(self.limit_file), (limit_mib * MIB).to_string()).unwrap();
        wrapped(&["sh", "-c", &self.enter(), "sh"], self.dir.path(), &["log.flush.interval.messages=1000000"])
    }

    /// A shell command that runs its arguments in the cgroup.
    fn enter(&self) -> String {
        format!("echo $$ >{}/cgroup.procs && exec \"$@\"", self.cgroup.display())
    }

    /// Takes memory in the cgroup. dd holds its block for as long as nobody reads it.
    pub fn occupy(&self, mib: usize) -> Ballast {
        let dd = ["dd", "if=/dev/zero", &format!("bs={mib}M"), "count=1", "iflag=fullblock"];
        Ballast(Command::new("sh").args(["-c", &self.enter(), "sh"]).args(dd).stdout(Stdio::piped()).spawn().unwrap())
    }

    pub fn start(&self, limit_mib: usize) -> Broker {
        Broker::run(self.command(limit_mib), self.dir.path())
    }
}

impl Drop for Limited {
    fn drop(&mut self) {
        let _ = std::fs::remove_dir(&self.cgroup);
    }
}

/// Memory of another process, until this value is dropped.
pub struct Ballast(Child);

impl Drop for Ballast {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}
