//! The environment of a story: machines, and a user with `kq`, an ssh configuration and a home directory.

use crate::machine::{Image, Machine};
use crate::net::address;
use crate::private::run;
use crate::programs::kq_path;
use std::ffi::OsStr;
use std::fmt::Write;
use std::fs;
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::{Duration, Instant};

/// A command that takes longer counts as hung. Only the `bench_` stories measure speed.
pub const HANG: Duration = Duration::from_secs(60);

/// The machines and the user of one story.
pub struct Stage {
    /// The user's home and working directory.
    pub home: PathBuf,
    sockets: PathBuf,
    /// The machines, `kq1` first.
    pub machines: Vec<Machine>,
}

/// The result of a command.
pub struct CommandOutput {
    /// The exit code, or -1 if a signal killed the command.
    pub code: i32,
    pub stdout: String,
    pub stderr: String,
    pub took: Duration,
}

impl CommandOutput {
    /// Runs a command to completion.
    pub fn run(command: &mut Command) -> CommandOutput {
        let started = Instant::now();
        let output = command.output().expect("a command");
        CommandOutput {
            code: output.status.code().unwrap_or(-1),
            stdout: String::from_utf8_lossy(&output.stdout).into_owned(),
            stderr: String::from_utf8_lossy(&output.stderr).into_owned(),
            took: started.elapsed(),
        }
    }

    /// Asserts that the command exited with `code`.
    #[track_caller]
    pub fn exits_with(self, code: i32) -> CommandOutput {
        assert_eq!(self.code, code, "\nstdout:\n{}\nstderr:\n{}", self.stdout, self.stderr);
        self
    }

    /// Asserts that stdout or stderr contains `text`.
    #[track_caller]
    pub fn prints(self, text: &str) -> CommandOutput {
        let all = format!("{}{}", self.stdout, self.stderr);
        assert!(all.contains(text), "no `{text}` in\nstdout:\n{}\nstderr:\n{}", self.stdout, self.stderr);
        self
    }
}

impl Stage {
    /// Boots `count` machines and waits for their sshd.
    pub fn up(home: &Path, count: u8, image: Image) -> Stage {
        fs::create_dir_all(home).expect("a home");
        for key in ["key", "host_key"] {
            let file = home.join(key).to_string_lossy().into_owned();
            run("ssh-keygen", &["-q", "-t", "ed25519", "-N", "", "-f", &file]).expect("a key");
        }
        let count = i32::from(count);
        // In a small story, a fourth machine usually joins a running cluster, as a new one would.
        let image_of = |id: i32| if id <= 3 || count > 5 { image } else { Image::Bare };
        let machines: Vec<Machine> = (1..=count).map(|id| Machine::boot(home, id, count, image_of(id))).collect();
        let mut config = String::new();
        for machine in &machines {
            let _ = writeln!(config, "Host {}\n  HostName {}", machine.name, address(machine.id));
        }
        // Avoid the post-quantum key exchange, which takes 150 ms in older versions of ssh. AES-GCM takes less
        // CPU time than the default cipher.
        let _ = writeln!(
            config,
            "Host *\n  User root\n  IdentityFile {0}/key\n  IdentitiesOnly yes\n  UserKnownHostsFile {0}/known_hosts\n  \
             KexAlgorithms curve25519-sha256\n  Ciphers aes128-gcm@openssh.com",
            home.display()
        );
        fs::write(home.join("ssh_config"), config).expect("an ssh configuration");
        // Socket paths must be short. The test has a private /run.
        let sockets = Path::new("/run").join(home.file_name().expect("a name"));
        fs::create_dir(&sockets).expect("a directory for sockets");
        fs::create_dir(home.join("tmp")).expect("a temporary directory");
        let stage = Stage { home: home.to_owned(), sockets, machines };
        stage.machines.iter().for_each(Machine::wait_for_sshd);
        stage
    }

    /// Builds a command that runs with the user's environment, in the user's home directory.
    pub fn command(&self, program: &str) -> Command {
        let mut command = Command::new(program);
        command
            .current_dir(&self.home)
            .env("HOME", &self.home)
            .env("KQ_SSH_CONFIG", self.home.join("ssh_config"))
            .env("XDG_RUNTIME_DIR", &self.sockets)
            // A killed kq leaves the release that it has assembled.
            .env("TMPDIR", self.home.join("tmp"))
            .env("KQ_CONFIG_HOME", self.home.join("config"))
            .env("KQ_HOME", self.home.join("kq"))
            .env("PATH", crate::private::path())
            .env_remove("XDG_CACHE_HOME")
            .stdin(Stdio::null());
        command
    }

    /// Runs `kq` to completion.
    pub fn kq(&self, args: &[&str]) -> CommandOutput {
        CommandOutput::run(self.command(kq_path()).args(args))
    }

    /// Runs `kq` with the words of `line` as its arguments.
    pub fn run(&self, line: &str) -> CommandOutput {
        self.kq(&line.split(' ').collect::<Vec<_>>())
    }

    /// Runs `kq` with an additional environment variable.
    pub fn kq_with(&self, name: &str, value: impl AsRef<OsStr>, args: &[&str]) -> CommandOutput {
        CommandOutput::run(self.command(kq_path()).env(name, value).args(args))
    }

    /// Closes the ssh master connections that `kq` has left open.
    pub fn close_ssh_connections(&self) {
        for entry in fs::read_dir(self.sockets.join("kq")).into_iter().flatten().flatten() {
            let socket = entry.path().join("master");
            if socket.exists() {
                let socket = socket.to_string_lossy().into_owned();
                let _ = run("ssh", &["-S", &socket, "-O", "exit", "nobody"]);
            }
        }
    }

    /// Saves the upload of the agent, which a host needs at first and again after it has left a cluster.
    pub fn link_agents(&self) {
        self.machines.iter().for_each(Machine::link_agent);
    }

    /// Reads a file in the user's home.
    pub fn read(&self, name: &str) -> String {
        fs::read_to_string(self.home.join(name)).expect(name)
    }

    /// Replaces text in a file in the user's home.
    #[track_caller]
    pub fn edit(&self, name: &str, old: &str, new: &str) {
        let text = self.read(name);
        assert!(text.contains(old), "no `{old}` in {text}");
        self.write(name, &text.replace(old, new));
    }

    /// Writes a file into the user's home.
    pub fn write(&self, name: &str, text: &str) {
        fs::write(self.home.join(name), text).expect("a file");
    }
}

impl Drop for Stage {
    fn drop(&mut self) {
        // The master connections would otherwise outlive the story.
        self.close_ssh_connections();
        if std::thread::panicking() {
            self.machines.iter().for_each(Machine::print_server_log);
        }
        self.machines.clear();
        if !std::thread::panicking() || std::env::var_os("KQ_FLEET_KEEP").is_none() {
            let _ = fs::remove_dir_all(&self.home);
        }
    }
}
