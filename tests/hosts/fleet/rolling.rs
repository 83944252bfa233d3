//! Rolling operations and their controls: the final leader election, Ctrl-C, `--accept-lost-logs`, confirmation, the
//! ssh flags, and host names in errors.

use crate::Story;
use crate::cluster::{pids, topology};
use crate::faults::on;
use crate::programs::kq_path;
use crate::release::OWN;
use crate::stage::{CommandOutput, HANG, Stage};
use rustix::process::{Pid, Signal, kill_process_group};
use serde_json::Value;
use std::fs::{self, File, Permissions};
use std::os::unix::fs::PermissionsExt;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Child;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[
    ("rolling_interrupted", 3, interrupted),
    ("rolling_lost_logs", 3, lost_logs),
    ("rolling_ssh_flags", 2, ssh_flags),
];

#[track_caller]
pub fn eventually(what: &str, mut is_true: impl FnMut() -> bool) {
    let deadline = Instant::now() + HANG;
    while !is_true() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// kq in a process group of its own, as a shell starts it.
struct Job {
    child: Child,
    stdout: PathBuf,
    stderr: PathBuf,
    began: Instant,
}

impl Job {
    fn start(stage: &Stage, args: &[&str]) -> Job {
        let stdout = stage.home.join("job.out");
        let stderr = stage.home.join("job.err");
        let mut command = stage.command(kq_path());
        command.args(args).process_group(0);
        command.stdout(File::create(&stdout).expect("a file")).stderr(File::create(&stderr).expect("a file"));
        Job { child: command.spawn().expect("kq"), stdout, stderr, began: Instant::now() }
    }

    #[track_caller]
    fn wait_for(&self, text: &str) {
        let is_printed = || fs::read_to_string(&self.stderr).expect("kq's stderr").contains(text);
        eventually(&format!("kq prints `{text}`"), is_printed);
    }

    /// Signals the whole process group, as a terminal does.
    fn signal(&self, signal: Signal) {
        kill_process_group(Pid::from_child(&self.child), signal).expect("a signal");
    }

    fn finish(mut self) -> CommandOutput {
        let code = self.child.wait().expect("the process exits").code().unwrap_or(-1);
        let [stdout, stderr] = [&self.stdout, &self.stderr].map(|file| fs::read_to_string(file).expect("kq's output"));
        CommandOutput { code, stdout, stderr, took: self.began.elapsed() }
    }
}

/// Runs kq on a pseudo-terminal on which the user types `input`.
pub fn on_terminal(stage: &Stage, args: &str, input: &str) -> CommandOutput {
    stage.write("typed", input);
    let mut script = stage.command("script");
    script.env("SHELL", "/bin/sh").env("KQ", kq_path()).args(["-qec", &format!("exec \"$KQ\" {args}"), "/dev/null"]);
    CommandOutput::run(script.stdin(File::open(stage.home.join("typed")).expect("the input")))
}

fn json(output: &CommandOutput) -> Value {
    serde_json::from_str(&output.stdout).expect("JSON")
}

/// The number of partitions that each broker leads.
pub fn leaders(stage: &Stage) -> Vec<u64> {
    let status = json(&stage.kq(&["cluster", "status", "-o", "json"]).exits_with(0));
    let nodes = status["data"]["nodes"].as_array().expect("nodes");
    nodes.iter().map(|node| node["leaders"].as_u64().expect("a count")).collect()
}

fn interrupted(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "-p", "6"]).exits_with(0);
    first_ctrl_c(stage);
    second_ctrl_c(stage);
    stop_confirmation(stage);

    // With kq3 down, no other broker may stop. The run has changed nothing, so it does not wait for the probe.
    let before = pids(stage);
    let job = Job::start(stage, &["cluster", "restart", "--rolling", "-N", "kq1", "--wait", "30s"]);
    job.wait_for("+ Restart kqd");
    job.signal(Signal::TERM);
    let output = job.finish().exits_with(130).prints("interrupted during step 1 of 2");
    assert!(!output.stderr.contains("may be down"), "{}", output.stderr);
    assert_eq!(pids(stage), before);

    let output = stage.kq(&["cluster", "upgrade", OWN, "-y", "-x", "kq3"]).exits_with(0);
    output.prints("the preferred replica of 2 partitions is offline on broker 3");
    stage.kq(&["cluster", "stop"]).exits_with(0).prints("stopped cleanly");
}

/// Ctrl-C finishes the current host, although the signal also goes to the hook and could reach a jump host's ssh.
fn first_ctrl_c(stage: &Stage) {
    let config = fs::read_to_string(stage.home.join("ssh_config")).expect("the ssh configuration");
    stage.write("jump_config", &format!("Host kq1 kq2\n  ProxyJump kq3\n{config}"));
    stage.write("hook", "#!/bin/sh\ntouch waiting\nuntil [ -e proceed ]; do sleep 0.02; done\n");
    fs::set_permissions(stage.home.join("hook"), Permissions::from_mode(0o755)).expect("a program");
    let before = pids(stage);
    let job =
        Job::start(stage, &["cluster", "restart", "--rolling", "--pre-hook", "hook", "--ssh-config", "jump_config"]);
    eventually("the hook runs", || stage.home.join("waiting").exists());
    job.signal(Signal::INT);
    job.wait_for("finishing the current step");
    stage.write("proceed", "");
    let output = job.finish().exits_with(130).prints("interrupted before step 2 of 5").prints("`kq resume ");
    assert!(!output.stderr.contains("may be down"), "{}", output.stderr);
    let between = pids(stage);
    let restarted: Vec<usize> = (0..3).filter(|index| before[*index] != between[*index]).collect();
    assert!(restarted.len() == 1 && !between.contains(&0), "{before:?} {between:?}");
    stage.kq(&["audit"]).exits_with(0).prints("broken off");

    stage.kq(&["resume", "--ssh-config", "ssh_config"]).exits_with(0).prints("changed leader");
    let after = pids(stage);
    assert!(
        (0..3).all(|index| (after[index] == between[index]) == restarted.contains(&index)),
        "{between:?} {after:?}"
    );
    assert_eq!(leaders(stage), [2, 2, 2]);
}

/// A second Ctrl-C exits while a broker is stopping, and names it.
fn second_ctrl_c(stage: &Stage) {
    // A suspended supervisor does not pass the request to stop on to kqd.
    assert_eq!(stage.machines[1].signal("kq --keep", Signal::STOP), 1);
    let job = Job::start(stage, &["cluster", "restart", "--rolling", "-N", "kq2", "-o", "json"]);
    job.wait_for("safe to stop; stopping");
    job.signal(Signal::INT);
    job.wait_for("finishing the current step");
    job.signal(Signal::INT);
    let output = job.finish().exits_with(130).prints("broker 2 on kq2 may be down").prints("`kq resume ");
    assert_eq!(json(&output)["error"]["code"], "INTERRUPTED");
    stage.machines[1].signal("kq --keep", Signal::CONT);
    stage.kq(&["resume"]).exits_with(0);
    assert_eq!(leaders(stage), [2, 2, 2]);
}

/// `kq cluster stop` and `restart` ask on a terminal, except with `-y` or when resumed. Leaves kq3 stopped.
fn stop_confirmation(stage: &Stage) {
    let before = pids(stage);
    on_terminal(stage, "cluster restart", "n\n").exits_with(2).prints("restart all of cluster prod (kq1, kq2, kq3)");
    on_terminal(stage, "cluster stop", "n\n").exits_with(2).prints("stop all of cluster prod (kq1, kq2, kq3)? [y/N]");
    assert_eq!(pids(stage), before);
    assert_eq!(stage.machines[2].signal("kq --keep", Signal::STOP), 1);
    on_terminal(stage, "cluster stop -N kq3 --wait 1s", "y\n").exits_with(124).prints("stop kqd on kq3");
    stage.machines[2].signal("kq --keep", Signal::CONT);
    for args in ["resume", "cluster restart -N kq3 -y", "cluster stop -N kq3 -y"] {
        let output = on_terminal(stage, args, "").exits_with(0);
        assert!(!output.stdout.contains("[y/N]"), "{}", output.stdout);
    }
    assert_eq!(pids(stage), [before[0], before[1], 0]);
}

/// `--accept-lost-logs` recreates a lost partition, whether kqd is running or stopped, and applies to one start only.
fn lost_logs(stage: &mut Stage) {
    topology(stage);
    let text = fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    stage.write("cluster.toml", &text.replace("[\"/var/lib/kq\"]", "[\"/var/lib/kq\", \"/var/lib/kq-b\"]"));
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "single", "-p", "12", "-r", "1"]).exits_with(0);
    let machine = &stage.machines[1];
    let exists = |dir: &str, partition: u32| machine.path(&format!("/var/lib/{dir}/single-{partition}")).exists();
    let find = || (0..12).find(|partition| exists("kq-b", *partition));
    eventually("the second directory has a partition", || find().is_some());
    let partition = find().expect("a partition");
    let index = partition.to_string();
    let produce = |record: &str| {
        stage.write("record", record);
        stage.kq(&["console-producer", "-C", "prod", "-t", "single", "-p", &index, "--file", "record"]).exits_with(0);
    };
    let has_flag = || !machine.processes("--exit-with-parent --accept-lost-logs").is_empty();
    produce("old\n");
    // The controller must know the partition's directory before that is lost. A restart reports it at the latest.
    stage.kq(&["cluster", "restart", "--rolling", "-N", "kq2"]).exits_with(0);
    stage.kq(&["cluster", "stop", "-N", "kq2"]).exits_with(0);
    on(stage, "kq2", "find /var/lib/kq-b -mindepth 1 -delete");
    stage.kq(&["cluster", "start", "-N", "kq2"]).exits_with(0);
    assert!(!exists("kq", partition) && !exists("kq-b", partition), "an ordinary start gives nothing up");

    let before = pids(stage);
    stage.kq(&["cluster", "start", "--accept-lost-logs"]).exits_with(2).prints("name the brokers with -N, or add -y");
    stage.kq(&["cluster", "start", "--accept-lost-logs", "--dry-run"]).exits_with(0).prints("to do");
    assert_eq!(pids(stage), before);
    stage.kq(&["cluster", "start", "--accept-lost-logs", "-N", "kq2"]).exits_with(0);
    let after = pids(stage);
    assert!(has_flag() && after[0] == before[0] && after[2] == before[2], "{before:?} {after:?}");
    produce("new\n");
    let consume = ["console-consumer", "-C", "prod", "-t", "single", "--from-beginning", "-e"];
    assert_eq!(stage.kq(&consume).exits_with(0).stdout, "new\n");

    // The supervisor restarts a crashed kqd without the flag.
    assert_eq!(machine.signal("bin/kqd --config", Signal::KILL), 1);
    eventually("kqd runs without the flag", || !has_flag() && !machine.processes("bin/kqd --config").is_empty());

    // Stopped nodes start together, and only once.
    stage.kq(&["cluster", "stop"]).exits_with(0);
    let output = stage.kq(&["cluster", "start", "--accept-lost-logs", "-y"]).exits_with(0);
    assert_eq!(output.stderr.matches("already started with the flag").count(), 3, "{}", output.stderr);
}

/// The flags and variables select the login and are checked first. Errors name their hosts.
fn ssh_flags(stage: &mut Stage) {
    let config = fs::read_to_string(stage.home.join("ssh_config")).expect("the ssh configuration");
    let lines: Vec<&str> = config.lines().filter(|line| !line.contains("IdentityFile")).collect();
    stage.write("keyless", &(lines.join("\n").replace("User root", "User nobody") + "\n"));
    let ps = |flags: &[&'static str]| [&["ps", "-N", "kq1", "--ssh-config", "keyless"][..], flags].concat();
    stage.kq(&ps(&["--ssh-user", "root", "--ssh-key", "key"])).exits_with(0);
    stage.kq_with("KQ_SSH_USER", "root", &ps(&["--ssh-key", "key"])).exits_with(0);
    stage.kq_with("KQ_SSH_KEY", "key", &ps(&["--ssh-user", "root"])).exits_with(0);
    // These would succeed over the master connection that is still open.
    stage.kq(&ps(&["--ssh-key", "key"])).exits_with(4).prints("Permission denied");
    stage.kq(&ps(&["--ssh-user", "root", "--ssh-key", "host_key"])).exits_with(4).prints("Permission denied");
    stage.kq(&ps(&["--ssh-key", "missing"])).exits_with(2).prints("--ssh-key: cannot read missing");
    stage.kq(&ps(&["--ssh-user", "a b"])).exits_with(2).prints("is not a valid user name");
    stage.kq_with("KQ_SSH_CONFIG", "missing", &["ps", "-N", "kq1"]).exits_with(2).prints("KQ_SSH_CONFIG: cannot read");

    // Nothing is deployed, so both hosts fail with the same message.
    topology(stage);
    stage.kq(&["logs"]).exits_with(1).prints("error: kq1: ").prints("error: kq2: ");
    let error = json(&stage.kq(&["cluster", "start", "-o", "json"]).exits_with(1))["error"].clone();
    let failures = error["hosts"].as_array().expect("the failures of the hosts");
    assert_eq!(failures.iter().map(|failure| &failure["host"]).collect::<Vec<_>>(), ["kq1", "kq2"], "{error}");
    assert!(failures.iter().all(|failure| failure["code"] == "NOT_DEPLOYED"), "{error}");
}
