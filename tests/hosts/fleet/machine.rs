//! A test machine: a writable overlay of the local root file system, its own PID namespace, and sshd.

use crate::inherited;
use crate::net::{address, netns, wire};
use crate::private::run;
use crate::programs::{RELEASE_LAYER, kq_path};
use rustix::process::{Pid, Signal, kill_process};
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

/// The machine's init script. It sets the hostname, mounts `/proc` and the other special file systems, runs `rc.local`
/// and starts sshd.
const BOOT: &str = r#"
hostname "$1"
mount -t proc proc "$2/proc" && mount --rbind /dev "$2/dev" && mount -t tmpfs tmpfs "$2/run" && mkdir "$2/run/sshd"
mount -t tmpfs -o mode=1777 tmpfs "$2/dev/shm"
[ ! -x "$2/etc/rc.local" ] || chroot "$2" /etc/rc.local
exec chroot "$2" /usr/sbin/sshd -D -e -h /etc/ssh/kq_host_key -o UsePAM=no -o PermitRootLogin=prohibit-password \
  -o MaxStartups=200 -o PidFile=none -o AuthorizedKeysFile=.ssh/authorized_keys -o StrictModes=no
"#;

/// The files that a machine starts with.
#[derive(Clone, Copy)]
pub enum Image {
    Bare,
    /// The default `deploy_dir` has the programs of this release, so a deployment need not copy them.
    WithPrograms,
}

/// A running machine.
pub struct Machine {
    /// Starts at 1.
    pub id: i32,
    /// `kq1`, `kq2`, …
    pub name: String,
    /// The machine's root directory, as seen from outside.
    pub root: PathBuf,
    dir: PathBuf,
    log: fs::File,
    sshd: Child,
}

impl Machine {
    /// Boots a machine. The public key `key.pub` in `home` may log in as root.
    pub fn boot(home: &Path, id: i32, count: i32, image: Image) -> Machine {
        let name = format!("kq{id}");
        let dir = home.join(&name);
        let root = dir.join("root");
        wire(id).expect("a network");
        fs::create_dir_all(&dir).expect("a directory");
        run("mount", &["-t", "tmpfs", "tmpfs", &text(&dir)]).expect("a tmpfs for the overlay");
        for part in ["upper", "work", "root"] {
            fs::create_dir(dir.join(part)).expect("a layer");
        }
        let lower = match image {
            Image::Bare => format!("{}:/", inherited::LAYER),
            Image::WithPrograms => format!("{RELEASE_LAYER}:{}:/", inherited::LAYER),
        };
        let layers = format!("lowerdir={lower},upperdir={0}/upper,workdir={0}/work", text(&dir));
        run("mount", &["-t", "overlay", "overlay", "-o", &layers, &text(&root)]).expect("mount the overlay");
        let hosts: String = (1..=count).map(|id| format!("{} kq{id}\n", address(id))).collect();
        fs::write(root.join("etc/hosts"), format!("127.0.0.1 localhost\n{hosts}")).expect("names");
        fs::write(root.join("etc/hostname"), &name).expect("a name");
        // Remove the agent, shell settings and ssh files of the user who runs the tests from root's home.
        let ssh = root.join("root/.ssh");
        // If `.cache` is a link, it may lead out of the overlay.
        let _ = fs::remove_file(root.join("root/.cache"));
        for file in [".bashrc", ".bash_profile", ".bash_login", ".profile"] {
            let _ = fs::remove_file(root.join("root").join(file));
        }
        let _ = fs::remove_dir_all(&ssh);
        fs::create_dir_all(&ssh).expect("a home");
        fs::copy(home.join("key.pub"), ssh.join("authorized_keys")).expect("write authorized_keys");
        fs::create_dir_all(root.join("etc/ssh")).expect("sshd's directory");
        fs::copy(home.join("host_key"), root.join("etc/ssh/kq_host_key")).expect("the host's key");
        fs::set_permissions(root.join("etc/ssh/kq_host_key"), fs::Permissions::from_mode(0o600))
            .expect("set permissions");
        let log = fs::File::create(home.join(format!("{name}.sshd.log"))).expect("a log");
        let sshd = spawn_init(id, &name, &root, &log);
        Machine { id, name, root, dir, log, sshd }
    }

    /// Links kq into root's cache under the name of its agent, which saves the upload. If the machine cannot see the
    /// build directory, kq uploads the agent as usual.
    pub fn link_agent(&self) {
        let kq = kq_path();
        let cache = self.path("/root/.cache/kq");
        let metadata = fs::metadata(kq).expect("kq");
        let modified_ns = metadata.mtime() * 1_000_000_000 + metadata.mtime_nsec();
        let glibc = Command::new("getconf").arg("GNU_LIBC_VERSION").output().expect("getconf").stdout;
        let platform =
            String::from_utf8_lossy(&glibc).trim().replace("glibc ", &format!("{}-", std::env::consts::ARCH));
        let name = format!("agent-{}-{:x}-{modified_ns:x}-{platform}", env!("CARGO_PKG_VERSION"), metadata.size());
        fs::create_dir_all(&cache).expect("a cache");
        let link = cache.join(name);
        if !link.is_symlink() && !link.exists() {
            symlink(kq, link).expect("a link");
        }
    }

    /// Whether root's cache has an agent.
    pub fn has_agent(&self) -> bool {
        let mut files = fs::read_dir(self.path("/root/.cache/kq")).into_iter().flatten().flatten();
        files.any(|file| file.file_name().to_string_lossy().starts_with("agent-"))
    }

    /// Puts a shell script before a program of the machine in the `PATH`.
    pub fn shadow(&self, program: &str, script: &str) {
        let path = self.path("/usr/local/bin").join(program);
        fs::write(&path, format!("#!/bin/sh\n{script}\n")).expect("a script");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o755)).expect("set permissions");
    }

    /// Simulates a power cycle: kills all processes, keeps the files and boots again.
    pub fn reboot(&mut self) {
        let ours = self.pid_namespace();
        let _ = self.sshd.kill();
        let _ = self.sshd.wait();
        let deadline = Instant::now() + Duration::from_secs(10);
        while !processes_in_namespace(&ours).is_empty() {
            assert!(Instant::now() < deadline, "{} did not shut down", self.name);
            std::thread::sleep(Duration::from_millis(5));
        }
        self.sshd = spawn_init(self.id, &self.name, &self.root, &self.log);
        self.wait_for_sshd();
    }

    /// Waits until sshd accepts connections.
    pub fn wait_for_sshd(&self) {
        let deadline = Instant::now() + Duration::from_secs(10);
        while std::net::TcpStream::connect((address(self.id), 22)).is_err() {
            assert!(Instant::now() < deadline, "sshd on {} does not accept connections", self.name);
            std::thread::sleep(Duration::from_millis(20));
        }
    }

    /// Identifies the machine's PID namespace.
    fn pid_namespace(&self) -> Option<PathBuf> {
        fs::read_link(format!("/proc/{}/ns/pid_for_children", self.sshd.id())).ok()
    }

    /// Maps a path on the machine to its path outside.
    pub fn path(&self, path: &str) -> PathBuf {
        self.root.join(path.trim_start_matches('/'))
    }

    /// The files and directories that were created or changed on the machine, relative to its root.
    pub fn written_paths(&self) -> Vec<PathBuf> {
        let mut find = Command::new("find");
        let listing = find.arg(self.dir.join("upper")).args(["-printf", "%P\n"]).output().expect("find");
        String::from_utf8_lossy(&listing.stdout).lines().map(PathBuf::from).collect()
    }

    /// Prints the end of kqd's log, which is gone with the machine.
    pub fn print_server_log(&self) {
        let log = self.read("/var/log/kq/server.log");
        let lines: Vec<&str> = log.lines().collect();
        lines[lines.len().saturating_sub(15)..].iter().for_each(|line| println!("{}: {line}", self.name));
    }

    /// Reads a file on the machine. Returns an empty string if it does not exist.
    pub fn read(&self, path: &str) -> String {
        fs::read_to_string(self.path(path)).unwrap_or_default()
    }

    /// Returns the outside pids of the machine's processes whose command line contains `part`.
    pub fn processes(&self, part: &str) -> Vec<Pid> {
        let line = |pid: &Pid| fs::read(format!("/proc/{}/cmdline", pid.as_raw_nonzero())).unwrap_or_default();
        let mut found = processes_in_namespace(&self.pid_namespace());
        found.retain(|pid| String::from_utf8_lossy(&line(pid)).replace('\0', " ").contains(part));
        found
    }

    /// Signals the machine's processes whose command line contains `part`, and returns their count.
    pub fn signal(&self, part: &str, signal: Signal) -> usize {
        let found = self.processes(part);
        for pid in &found {
            let _ = kill_process(*pid, signal);
        }
        found.len()
    }
}

impl Drop for Machine {
    fn drop(&mut self) {
        let _ = self.sshd.kill();
        let _ = self.sshd.wait();
        let _ = run("umount", &["-R", "-l", &text(&self.root)]);
        let _ = run("umount", &["-l", &text(&self.dir)]);
        let _ = run("ip", &["link", "del", "dev", &format!("port{}", self.id)]);
        let _ = run("ip", &["netns", "del", &netns(self.id)]);
    }
}

/// Starts the init process of a machine whose files are in place.
fn spawn_init(id: i32, name: &str, root: &Path, log: &fs::File) -> Child {
    let log = || log.try_clone().expect("a log");
    let mut sshd = Command::new("ip");
    sshd.args(["netns", "exec", &netns(id), "unshare", "--mount", "--uts", "--pid", "--fork", "--kill-child"])
        .args(["sh", "-c", BOOT, "boot", name, &text(root)])
        .env("PATH", crate::private::path())
        .process_group(0)
        .stdin(Stdio::null())
        .stdout(log())
        .stderr(log());
    sshd.spawn().expect("a machine")
}

/// Lists the processes in a PID namespace. Zombies, which have an empty command line, are skipped.
fn processes_in_namespace(table: &Option<PathBuf>) -> Vec<Pid> {
    let processes = fs::read_dir("/proc").expect("processes").flatten();
    let processes = processes.filter(|process| {
        let lives = || fs::read(process.path().join("cmdline")).is_ok_and(|line| !line.is_empty());
        fs::read_link(process.path().join("ns/pid")).ok() == *table && lives()
    });
    processes.filter_map(|process| Pid::from_raw(process.file_name().to_str()?.parse().ok()?)).collect()
}

fn text(path: &Path) -> String {
    path.to_str().expect("a path in UTF-8").to_owned()
}
