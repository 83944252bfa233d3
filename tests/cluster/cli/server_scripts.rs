//! `kafka-server-start.sh`, `kafka-server-stop.sh`, `kafka-storage.sh` and `xsync`, each test in its own installation.

use crate::transcript::scratch;
use std::fs;
use std::io::{BufRead, BufReader};
use std::os::unix::fs::{MetadataExt, symlink};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};

const START: &str = "kafka-server-start.sh";
const STOP: &str = "kafka-server-stop.sh";
const STORAGE: &str = "kafka-storage.sh";
const CONFIG: &str = "config/server.properties";
const NOTHING_TO_STOP: &str = "No kafka server to stop\n";

/// kq, kqd and the scripts in `bin`, and a configuration whose data directory is `logs`. Drop kills its brokers.
struct Installation {
    dir: PathBuf,
}

impl Installation {
    fn new(name: &str) -> Installation {
        let dir = scratch(name);
        for directory in ["bin", "config"] {
            fs::create_dir_all(dir.join(directory)).unwrap();
        }
        for program in ["kq", "kqd"] {
            let built = Path::new(env!("CARGO_BIN_EXE_kq")).with_file_name(program);
            fs::hard_link(built, dir.join("bin").join(program)).expect("kq and kqd are built");
        }
        for script in [START, STOP, STORAGE, "xsync"] {
            symlink("kq", dir.join("bin").join(script)).unwrap();
        }
        let config = "broker.id=3\nlog.dirs=logs\nlisteners=PLAINTEXT://127.0.0.1:0\nhttp.listener=\n";
        fs::write(dir.join(CONFIG), config).unwrap();
        Installation { dir }
    }

    fn command(&self, script: &str, args: &[&str]) -> Command {
        let mut command = Command::new(self.dir.join("bin").join(script));
        command.args(args).current_dir(&self.dir).env_clear().env("HOME", &self.dir).stdin(Stdio::null());
        command
    }

    /// Runs a script that must exit with `code`, and returns its stdout and stderr. Both are read to their end, so this
    /// would hang if a detached broker kept one open.
    #[track_caller]
    fn run(&self, script: &str, args: &[&str], code: i32) -> (String, String) {
        let output = self.command(script, args).output().unwrap();
        let [stdout, stderr] = [output.stdout, output.stderr].map(|bytes| String::from_utf8(bytes).unwrap());
        assert_eq!(output.status.code(), Some(code), "{script} {args:?}\n{stdout}{stderr}");
        (stdout, stderr)
    }

    fn read(&self, path: &str) -> String {
        fs::read_to_string(self.dir.join(path)).unwrap_or_default()
    }

    /// Starts a detached broker, and waits for it if the machine is too busy for the script's own wait.
    fn start_daemon(&self) {
        let ready_lines = || self.read("logs/kafkaServer.out").matches("READY ").count();
        let before = ready_lines();
        assert_eq!(self.run(START, &["-daemon", CONFIG], 0).0, "");
        let is_ready = (0..3000).any(|_| {
            std::thread::sleep(std::time::Duration::from_millis(20));
            ready_lines() > before
        });
        assert!(is_ready, "{}", self.read("logs/server.log"));
    }
}

impl Drop for Installation {
    fn drop(&mut self) {
        let _ = self.command(STOP, &[]).env("SIGNAL", "KILL").output();
        let _ = fs::remove_dir_all(&self.dir);
    }
}

#[test]
fn a_detached_broker_is_stopped_only_by_its_own_installation() {
    let own = Installation::new("script-daemon");
    let other = Installation::new("script-other");
    own.start_daemon();
    let (_, stderr) = own.run(START, &["-daemon", CONFIG], 1);
    assert!(stderr.contains("is in use by another process"), "{stderr}");
    assert_eq!(other.run(STOP, &[], 1).0, NOTHING_TO_STOP);
    assert_eq!(own.run(STOP, &["--node-id=4"], 1).0, NOTHING_TO_STOP);
    assert_eq!(own.run(STOP, &["--process-role=controller"], 1).0, NOTHING_TO_STOP);
    assert!(own.run(STOP, &["stop", "--nodeid=4"], 1).1.contains("not a recognized option"));
    own.run(STOP, &["-daemon", CONFIG, "--node-id=3"], 0);
    assert!(own.read("logs/server.log").contains("stopped cleanly"), "{}", own.read("logs/server.log"));
    assert_eq!(own.run(STOP, &[], 1).0, NOTHING_TO_STOP);
    // The data directory now holds server.log and kafkaServer.out.
    own.start_daemon();
    own.run(STOP, &["--process-role=broker,controller"], 0);
}

#[test]
fn in_the_foreground_the_script_becomes_the_broker() {
    let installation = Installation::new("script-foreground");
    let mut command = installation.command(START, &[CONFIG, "--override", "broker.id=5", "--ready", "--quiet"]);
    let mut broker = command.env("LOG_DIR", "elsewhere").stdout(Stdio::piped()).spawn().unwrap();
    let line = BufReader::new(broker.stdout.take().unwrap()).lines().next();
    installation.run(STOP, &["stop"], 0);
    assert!(broker.wait().unwrap().success());
    assert!(line.unwrap().unwrap().starts_with("READY "));
    let log = installation.read("elsewhere/server.log");
    assert!(log.contains("node 5,") && log.contains(&format!("pid {}", broker.id())), "{log}");
}

#[test]
fn mistakes_are_reported_before_anything_starts() {
    let installation = Installation::new("script-mistakes");
    assert!(installation.run(START, &["-daemon"], 1).0.starts_with("USAGE: "));
    let (_, stderr) = installation.run(START, &["-daemon", CONFIG, "--override", "num.partitions=many"], 1);
    assert!(stderr.contains("Invalid value many for configuration num.partitions"), "{stderr}");
    assert!(installation.run(START, &["-daemon", "missing"], 1).1.contains("cannot read missing"));
    assert!(installation.run("xsync", &["config"], 2).1.contains("names no other host"));
    assert!(installation.run("xsync", &["--dry-run"], 2).1.contains("no path to copy"));
    assert!(!installation.dir.join("logs").exists());
}

#[test]
fn the_formatted_id_becomes_the_id_of_the_cluster() {
    let installation = Installation::new("script-storage");
    let info = |code| installation.run(STORAGE, &["info", "-c", CONFIG], code).0;
    assert_eq!(info(1), "Found problem:\n  logs does not exist\n\n");
    let [id, other_id] = [(); 2].map(|()| installation.run(STORAGE, &["random-uuid"], 0).0.trim().to_owned());
    let format = |id: &str, flags: &[&str], code| {
        installation.run(STORAGE, &[["format", "-t", id, "-c", CONFIG].as_slice(), flags].concat(), code)
    };
    for flags in
        [["--add-scram", "x"], ["--initial-controllers", "x"], ["--release-version", "2.8"], ["--feature", "x=1"]]
    {
        assert!(format(&id, &flags, 1).1.starts_with(flags[0]));
    }
    assert!(format(&id, &["--no-initial-controllers"], 1).1.contains("would create a cluster"));
    assert!(format("", &[], 1).1.contains("is not a cluster ID"));
    let alice = "SCRAM-SHA-256=[name=alice,password=alice-secret]";
    let (stdout, _) = format(&id, &["--standalone", "-r", "4.3", "-f", "group.version=1", "--add-scram", alice], 0);
    let users = "logs/initial-scram-users";
    assert_eq!(fs::metadata(installation.dir.join(users)).unwrap().mode() & 0o777, 0o600);
    assert!(installation.read(users).ends_with(" alice\n") && !installation.read(users).contains("alice-secret"));
    assert_eq!(stdout, "Formatting dynamic metadata voter directory logs with metadata.version 4.3-IV0.\n");
    assert!(format(&id, &[], 1).1.starts_with("Log directory logs is already formatted."));
    assert_eq!(format(&id, &["--ignore-formatted"], 0).0, "All of the log directories are already formatted.\n");
    assert!(format(&other_id, &["-g"], 1).1.starts_with("Invalid cluster.id in: logs/meta.properties."));
    let expected = format!("Found log directory:\n  logs\n\nFound metadata: {{cluster.id={id}, directory.id=");
    assert!(info(0).starts_with(&expected), "{}", info(0));
    installation.start_daemon();
    assert!(installation.read("logs/server.log").contains(&format!("node 3, cluster {id},")));
}
