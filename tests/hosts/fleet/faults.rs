//! Host failures during cluster operations: the exit code, the error message and the recovery for each.

use crate::Story;
use crate::cluster::{pids, topology};
use crate::programs::kq_path;
use crate::stage::{HANG, Stage};
use rustix::process::Signal;
use std::io::{BufRead, BufReader, Read};
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[
    ("cluster_unfit_hosts", 3, unfit_hosts),
    ("cluster_resume", 3, resume),
    ("cluster_two_operators", 3, two_operators),
    ("cluster_hangs", 3, hangs),
];

/// Runs a shell command on a machine as root.
pub fn on(stage: &Stage, host: &str, shell: &str) {
    let said = ssh(stage, host, shell).output().expect("ssh");
    assert!(said.status.success(), "{host}: {shell}: {}", String::from_utf8_lossy(&said.stderr));
}

pub fn ssh(stage: &Stage, host: &str, shell: &str) -> std::process::Command {
    let mut command = stage.command("ssh");
    command.arg("-F").arg(stage.home.join("ssh_config"));
    command.args(["-o", "StrictHostKeyChecking=accept-new", host, shell]);
    command
}

fn unfit_hosts(stage: &mut Stage) {
    topology(stage);
    let deploy = ["cluster", "deploy", "--start"];

    // The host has a different CPU architecture.
    let uname = stage.machines[1].path("/usr/local/bin/uname");
    stage.machines[1].shadow("uname", "echo aarch64");
    stage.kq(&deploy).exits_with(3).prints("kq2 has architecture aarch64").prints("1 of 3 hosts failed: kq2");
    std::fs::remove_file(&uname).expect("remove the fake uname");

    let mut other = ssh(stage, "kq3", "exec python3 -m http.server 9092").stdout(Stdio::null()).spawn().expect("ssh");
    let deadline = Instant::now() + Duration::from_secs(10);
    while std::net::TcpStream::connect((crate::net::address(3), 9092)).is_err() {
        assert!(Instant::now() < deadline, "the other server did not start");
        std::thread::sleep(Duration::from_millis(20));
    }
    stage
        .kq(&deploy)
        .exits_with(3)
        .prints("kq3: Check that kqd can run there failed: port 9092 is in use by pid")
        .prints("(python3)");
    assert!(!stage.machines[0].path("/opt/kq").exists(), "no host was changed");
    assert_eq!(stage.machines[2].signal("http.server 9092", Signal::KILL), 1);
    let _ = other.wait();

    on(stage, "kq1", "mount -t tmpfs -o ro tmpfs /opt");
    stage.kq(&deploy).exits_with(3).prints("cannot write to /opt/kq").prints("Read-only file system");
    on(stage, "kq1", "umount /opt && mount -t tmpfs -o size=2m tmpfs /opt");
    stage.kq(&deploy).exits_with(1).prints("not enough space in /opt/kq/releases").prints("kq resume");
    // The run resumes after space is freed.
    on(stage, "kq1", "mount -o remount,size=500m /opt");
    stage.kq(&["resume"]).exits_with(0).prints("resuming run").prints("next: kq topic create");

    // An incomplete release cannot be started, and deploy repairs it.
    stage.kq(&["cluster", "stop"]).exits_with(0);
    let releases = stage.machines[1].path("/opt/kq/releases");
    let release = std::fs::read_dir(releases).expect("releases").next().expect("one").expect("a folder").path();
    std::fs::remove_file(release.join("bin/kqd")).expect("remove kqd from the release");
    stage
        .kq(&["cluster", "start"])
        .exits_with(1)
        .prints("the release or the configuration is missing")
        .prints("kq cluster deploy");
    // No node becomes ready alone, so the start must also work with a concurrency of 1.
    stage.kq(&[&deploy[..], &["-c", "1"]].concat()).exits_with(0).prints("1 files,");
}

/// Starts a run and waits until it has added `lines` step entries to the journal.
fn begin(stage: &Stage, args: &[&str], lines: usize) -> Child {
    let runs = stage.home.join("config/runs");
    let count = || {
        let files = std::fs::read_dir(&runs).into_iter().flatten().flatten();
        let texts = files.map(|file| std::fs::read_to_string(file.path()).unwrap_or_default());
        texts.map(|text| text.matches("\"event\":\"step\"").count()).sum::<usize>()
    };
    let before = count();
    let mut command = stage.command(kq_path());
    let child = command.args(args).stdout(Stdio::null()).stderr(Stdio::null()).spawn().expect("kq");
    let deadline = Instant::now() + Duration::from_secs(60);
    while count() < before + lines {
        assert!(Instant::now() < deadline, "{args:?} did not make enough progress");
        std::thread::sleep(Duration::from_millis(1));
    }
    child
}

fn kill(mut child: Child) {
    child.kill().expect("kill the run");
    let _ = child.wait();
}

/// A run resumes where it stopped, after kq is killed in each step and after a broken connection.
fn resume(stage: &mut Stage) {
    topology(stage);
    // Each step writes three journal entries, so kq is killed in the following step.
    kill(begin(stage, &["cluster", "deploy", "--start"], 1));
    for _ in 0..5 {
        kill(begin(stage, &["resume"], 6));
    }
    stage.kq(&["audit"]).exits_with(0).prints("broken off");
    stage.kq(&["resume"]).exits_with(0).prints("next: kq topic create");
    stage.kq(&["resume"]).exits_with(2).prints("the last run is already complete");
    let before = pids(stage);
    assert!(before.iter().all(|pid| *pid > 0), "{before:?}");

    kill(begin(stage, &["cluster", "restart", "--rolling"], 1));
    let between = pids(stage);
    let restarted = before.iter().zip(&between).filter(|(old, new)| old != new).count();
    assert!((1..3).contains(&restarted), "{before:?} {between:?}");
    stage.kq(&["resume"]).exits_with(0);
    let after = pids(stage);
    let first = (0..3).find(|at| between[*at] != 0 && between[*at] != before[*at]).expect("the first restarted broker");
    assert_eq!(after[first], between[first], "no broker is restarted twice");
    assert!(before.iter().zip(&after).all(|(old, new)| old != new), "{before:?} {after:?}");

    // Break the ssh connections.
    let mut run = begin(stage, &["cluster", "restart", "--rolling"], 1);
    assert!(stage.machines.iter().map(|machine| machine.signal("sshd: root", Signal::KILL)).sum::<usize>() > 0);
    assert_eq!(run.wait().expect("the process exits").code(), Some(4));
    stage.kq(&["resume"]).exits_with(0);
    stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy");
}

/// A second operator sees who holds the lock, and can take it once the first is gone.
fn two_operators(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "-p", "3"]).exits_with(0);
    stage.kq(&["cluster", "stop", "-N", "kq3"]).exits_with(0);
    // With one replica down, no other broker may stop, so the run waits.
    let late = stage.kq(&["cluster", "restart", "--rolling", "-N", "kq1", "--wait", "1s"]).exits_with(124);
    late.prints("/probe/pre-restart still fails after 1s").prints("min.insync.replicas");
    let text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    stage.write("cluster.toml", &text.replace("[server]\n", "[server]\n\"log.retention.hours\" = 72\n"));
    let first = begin(stage, &["cluster", "apply", "-N", "kq1"], 3);
    stage
        .kq(&["cluster", "stop", "-N", "kq1"])
        .exits_with(3)
        .prints("holds the lock on cluster prod: update cluster prod to match");
    // The locks are taken in order, so a command for all hosts ends at the first.
    let refused = stage.run("cluster start").exits_with(3).prints("wait for that run to finish");
    assert!(!refused.stderr.contains("exclude them"), "{}", refused.stderr);
    // A run in progress is not reported as interrupted and cannot be resumed.
    let runs = stage.kq(&["audit", "-o", "json"]).exits_with(0);
    let runs: serde_json::Value = serde_json::from_str(&runs.stdout).expect("JSON");
    let running = runs["data"].as_array().and_then(|runs| runs.iter().find(|run| run["result"] == "running"));
    let running = running.and_then(|run| run["run"].as_str()).expect("a run in progress");
    stage.kq(&["resume", running]).exits_with(3).prints("is still in progress: update cluster prod to match");
    kill(first);
    stage.kq(&["cluster", "stop"]).exits_with(0);

    // Of two commands that start at once, one gets all locks.
    let stop = || stage.command(kq_path()).args(["cluster", "stop"]).stderr(Stdio::null()).spawn().expect("kq");
    let codes = [stop(), stop()].map(|mut run| run.wait().expect("the process exits").code());
    assert!(codes.contains(&Some(0)), "{codes:?}");
}

/// Hosts hang in different ways while an upgrade inspects them. Every wait must time out and name the host and the
/// operation.
fn hangs(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    let upgrade = ["cluster", "upgrade", crate::release::OWN, "-y", "--connect-timeout", "1s", "--wait", "2s"];

    // kqd accepts connections but never responds. The upgrade has nothing to change, but must detect the unhealthy
    // host.
    stage.machines[1].signal("bin/kqd --config", Signal::STOP);
    let said = stage.kq(&upgrade).exits_with(124).prints("Plan: ").prints("kq2: Restart kqd").prints("post-restart");
    println!("  a kqd that hangs: {:?}", said.took);
    stage.machines[1].signal("bin/kqd --config", Signal::CONT);

    // Pause all sshd processes on one host and the kq agent on another, once the plan is printed. Earlier agents only
    // compare revisions, which tolerates silent hosts.
    let mut command = stage.command(kq_path());
    let started = Instant::now();
    let mut kq = command.args(upgrade).stdout(Stdio::null()).stderr(Stdio::piped()).spawn().expect("kq");
    let mut stderr = BufReader::new(kq.stderr.take().expect("a pipe"));
    let mut text = String::new();
    while !text.contains("Plan: ") {
        assert!(stderr.read_line(&mut text).expect("text") > 0, "{text}");
    }
    while stage.machines[2].signal("--agent", Signal::STOP) == 0 {
        assert!(started.elapsed() < HANG, "the agent did not start");
    }
    stage.machines[1].signal("sshd", Signal::STOP);
    stderr.read_to_string(&mut text).expect("text");
    let status = kq.wait().expect("the process exits");
    println!("  hosts that hang: {:?}\n{text}", started.elapsed());
    assert_eq!(status.code(), Some(4), "{text}");
    // One of the two may have answered all requests just before it was paused.
    let hangs = |host: &str| text.contains(&format!("{host} stopped responding: no reply to the "));
    assert!(hangs("kq2") || hangs("kq3"), "{text}");
    assert!(started.elapsed() < HANG, "{:?}", started.elapsed());
    stage.machines[1].signal("sshd", Signal::CONT);
    stage.machines[2].signal("--agent", Signal::CONT);
    stage.kq(&["cluster", "status"]).exits_with(0);
}
