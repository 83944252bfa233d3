//! `kq playground`: startup, the suggested commands, killing and restarting brokers, and cleanup.

use crate::transcript::{kq, scratch};
use rustix::process::{Pid, Signal, kill_process};
use std::io::{BufRead, BufReader, Read, Write};
use std::path::Path;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

/// Starts a playground, waits until it is ready, and returns the lines it has printed to stdout.
fn start(home: &str, args: &[&str]) -> (Child, Vec<String>) {
    let mut command = kq(home);
    command.arg("playground").args(args).env("TMPDIR", scratch(home).join("tmp"));
    std::fs::create_dir_all(scratch(home).join("tmp")).unwrap();
    let mut child = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    let mut lines = Vec::new();
    for line in BufReader::new(child.stdout.as_mut().unwrap()).lines().map_while(Result::ok) {
        let last = line.starts_with("Ctrl-C");
        lines.push(line);
        if last {
            break;
        }
    }
    (child, lines)
}

pub fn start_several(home: &str, brokers: &str) -> Child {
    let _ = std::fs::remove_dir_all(scratch(home));
    let (child, lines) = start(home, &["-n", brokers]);
    if lines.is_empty() {
        let output = child.wait_with_output().unwrap();
        panic!("the playground did not start: {}", String::from_utf8_lossy(&output.stderr));
    }
    assert!(lines[0].starts_with(&format!("{brokers} brokers are ready on 127.0.0.1:")), "{lines:?}");
    child
}

/// Waits until `holds` returns true, and panics with `what` on timeout.
pub fn eventually(what: &str, mut holds: impl FnMut() -> bool) {
    let deadline = Instant::now() + Duration::from_secs(30);
    while !holds() {
        assert!(Instant::now() < deadline, "timed out after 30 s waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}

pub fn interrupt(mut child: Child) -> (Option<i32>, String) {
    kill_process(Pid::from_child(&child), Signal::INT).unwrap();
    let mut stderr = String::new();
    child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    (child.wait().unwrap().code(), stderr)
}

fn is_empty(dir: &Path) -> bool {
    std::fs::read_dir(dir).unwrap().next().is_none()
}

#[test]
fn the_printed_commands_work_and_exit_removes_the_data() {
    let home = "playground";
    let _ = std::fs::remove_dir_all(scratch(home));
    let (child, lines) = start(home, &[]);
    let commands: Vec<&String> = lines.iter().filter(|line| line.starts_with("  ")).collect();
    assert_eq!(commands.len(), 3, "{lines:?}");
    assert!(lines.iter().any(|line| line.contains(" ui -b 127.0.0.1:")), "{lines:?}");
    let mut words = commands[0].split_whitespace().skip(1);
    let output = kq(home).args(words.by_ref()).output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    // The playground's profile is active while it runs.
    let output = kq(home).args(["topic", "list", "-o", "tsv"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout).lines().count(), 2);
    assert_eq!(interrupt(child), (Some(0), "stopping\n".into()));
    assert!(is_empty(&scratch(home).join("tmp")), "the data was not removed");
    let output = kq(home).args(["profile", "list", "-o", "tsv"]).output().unwrap();
    assert_eq!(String::from_utf8_lossy(&output.stdout), "");
}

#[test]
fn a_data_dir_is_kept() {
    let home = "playground-kept";
    let _ = std::fs::remove_dir_all(scratch(home));
    let data = scratch(home).join("data");
    let dir = data.display().to_string();
    for round in ["first", "second"] {
        let (child, lines) = start(home, &["--data-dir", &dir, "--topic", round]);
        assert!(lines[0].contains("kept"), "{lines:?}");
        let output = kq(home).args(["topic", "list", "-o", "tsv"]).output().unwrap();
        let topics = String::from_utf8_lossy(&output.stdout).into_owned();
        assert!(topics.contains("first\t3\t1") && topics.contains(round), "{topics}");
        assert_eq!(interrupt(child).0, Some(0));
    }
    assert!(data.exists());
}

#[test]
fn a_tiered_playground_moves_records_to_its_directory_and_finds_them_again() {
    let home = "playground-tiered";
    let _ = std::fs::remove_dir_all(scratch(home));
    let dir = scratch(home).join("data").display().to_string();
    let run = |args: &[&str]| {
        let output = kq(home).args(args).output().unwrap();
        assert!(output.status.success(), "{args:?}: {}", String::from_utf8_lossy(&output.stderr));
        String::from_utf8_lossy(&output.stdout).into_owned()
    };
    let (child, lines) = start(home, &["--tiered", "--data-dir", &dir]);
    let record = scratch(home).join("record");
    std::fs::write(&record, "old\n").unwrap();
    run(&["console-producer", "-t", "demo", "-p", "0", "--file", &record.display().to_string()]);
    run(&["topic", "alter", "demo", "--set", "local.retention.ms=1"]);
    eventually("the record is only in the store", || {
        let rows = run(&["topic", "describe", "demo", "--section", "remote", "-o", "tsv"]);
        rows.starts_with("remote\tdemo\t0\ttiered\t0\t1\t1\t0\t")
    });
    for command in lines.iter().skip_while(|line| !line.starts_with("The remote store")).filter(|l| l.starts_with("  "))
    {
        let args: Vec<&str> = command.split_whitespace().skip(1).collect();
        eventually("the printed command shows the topic", || run(&args).contains("demo"));
    }
    assert_eq!(interrupt(child).0, Some(0));
    let (child, _) = start(home, &["--data-dir", &dir]);
    assert_eq!(run(&["console-consumer", "-t", "demo", "--from-beginning", "-e"]), "old\n");
    assert_eq!(interrupt(child).0, Some(0));
}

#[test]
fn a_broker_that_cannot_start_says_why() {
    let home = "playground-bad";
    let mut command = kq(home);
    let output = command.args(["playground", "--override", "log.retention.hours=soon"]).output().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert_eq!(output.status.code(), Some(1));
    assert!(stderr.starts_with("error: the broker did not start: exit status: 2\n"), "{stderr}");
    assert!(stderr.contains("log.retention.hours"), "{stderr}");
}

#[test]
fn a_broker_crash_is_reported() {
    let home = "playground-killed";
    let _ = std::fs::remove_dir_all(scratch(home));
    let (mut child, lines) = start(home, &[]);
    assert!(lines[0].starts_with("A broker is ready"), "{lines:?}");
    let id = child.id();
    let daemon = std::fs::read_to_string(format!("/proc/{id}/task/{id}/children")).unwrap();
    kill_process(Pid::from_raw(daemon.trim().parse().unwrap()).unwrap(), Signal::KILL).unwrap();
    let mut stderr = String::new();
    child.stderr.take().unwrap().read_to_string(&mut stderr).unwrap();
    assert_eq!(child.wait().unwrap().code(), Some(1));
    assert!(stderr.starts_with("error: the broker exited: signal: 9 (SIGKILL)\n"), "{stderr}");
    assert!(is_empty(&scratch(home).join("tmp")), "the data was not removed");
}

pub fn run(home: &str, line: &str) -> String {
    let output = kq(home).args(line.split_whitespace()).output().unwrap();
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

/// Runs a command and returns its exit code, stdout and stderr.
pub fn run_unchecked(home: &str, line: &str) -> (Option<i32>, String, String) {
    let output = kq(home).args(line.split_whitespace()).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    // This warning depends on the free space of the machine that runs the tests.
    let stderr = text(output.stderr);
    let stderr = stderr.split_inclusive('\n').filter(|line| !line.contains("gets replicas although its disks"));
    (output.status.code(), text(output.stdout), stderr.collect())
}

pub fn partitions(home: &str, topic: &str) -> Vec<serde_json::Value> {
    let all = run(home, &format!("topic describe {topic} --section partitions -o json"));
    let all: serde_json::Value = serde_json::from_str(&all).unwrap();
    all["data"]["partitions"].as_array().unwrap().clone()
}

/// The number of the topic's replicas on each broker, by broker ID.
pub fn replicas(home: &str, topic: &str) -> Vec<(i64, usize)> {
    let mut counts = std::collections::BTreeMap::new();
    for row in partitions(home, topic) {
        for id in row["replicas"].as_array().unwrap() {
            *counts.entry(id.as_i64().unwrap()).or_default() += 1;
        }
    }
    counts.into_iter().collect()
}

pub fn produce(home: &str, topic: &str, records: std::ops::Range<u32>) {
    let mut command = kq(home);
    command.args(["console-producer", "--topic", topic, "-q"]).stdin(Stdio::piped());
    let mut child = command.spawn().unwrap();
    let text: String = records.map(|record| format!("{record}\n")).collect();
    child.stdin.take().unwrap().write_all(text.as_bytes()).unwrap();
    assert!(child.wait().unwrap().success());
}

/// Waits until the brokers have the given ID, state and number of out-of-sync replicas.
fn wait_for_brokers(home: &str, wanted: &[(&str, &str, &str)]) {
    let deadline = Instant::now() + Duration::from_secs(30);
    loop {
        let list = run(home, "broker list -o tsv");
        let rows: Vec<Vec<&str>> = list.lines().map(|line| line.split('\t').collect()).collect();
        let seen: Vec<(&str, &str, &str)> = rows.iter().map(|row| (row[0], row[7], row[6])).collect();
        if seen == wanted {
            return;
        }
        assert!(Instant::now() < deadline, "expected {wanted:?}, got: {list}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

#[test]
fn one_of_three_brokers_is_killed_and_restarted() {
    let home = "playground-three";
    let child = start_several(home, "3");
    assert!(run(home, "topic create orders -p 6 --wait").contains("orders  6           3                   created\n"));
    wait_for_brokers(home, &[("1", "up", "0"), ("2", "up", "0"), ("3", "up", "0")]);
    produce(home, "orders", 0..100);
    let quorum: serde_json::Value = serde_json::from_str(&run(home, "quorum status -o json")).unwrap();
    let roles: Vec<&str> =
        quorum["data"]["members"].as_array().unwrap().iter().map(|m| m["role"].as_str().unwrap()).collect();
    assert_eq!(roles.len(), 3);
    assert_eq!(roles.iter().filter(|role| **role == "leader").count(), 1, "{quorum}");

    assert!(run(home, "playground kill 2").starts_with("killed broker 2 (process "));
    wait_for_brokers(home, &[("1", "up", "0"), ("2", "fenced", "9"), ("3", "up", "0")]);
    produce(home, "orders", 100..200);
    // Two of three replicas are in sync, and min.insync.replicas is 2.
    let count = |filter: &str| run(home, &format!("topic describe orders {filter} -o tsv")).lines().count();
    assert_eq!(["--under-replicated", "--at-min-isr", "--under-min-isr", "--unavailable"].map(count), [6, 6, 0, 0]);
    let (code, health, stderr) = run_unchecked(home, "cluster health -o json");
    let health: serde_json::Value = serde_json::from_str(&health).unwrap();
    assert_eq!(code, Some(10), "{stderr}");
    assert_eq!(health["data"]["summary"][0]["fenced"], serde_json::json!([2]), "{health}");
    assert_eq!(health["data"]["summary"][0]["under_replicated"], 9, "{health}");
    assert_eq!(health["error"]["code"], "UNHEALTHY", "{health}");
    let (code, _, stderr) = run_unchecked(home, "cluster health --exit-when-healthy --timeout 1s");
    assert_eq!(code, Some(124), "{stderr}");
    let output = kq(home).args(["playground", "kill", "2"]).output().unwrap();
    assert_eq!(
        String::from_utf8_lossy(&output.stderr),
        "error: broker 2 is not running\n  hint:  start it with `kq playground restart 2`\n"
    );
    assert!(run(home, "playground restart 2").starts_with("broker 2 is ready on 127.0.0.1:"));
    wait_for_brokers(home, &[("1", "up", "0"), ("2", "up", "0"), ("3", "up", "0")]);
    run(home, "cluster health --exit-when-healthy --timeout 30s");
    // A preferred leader election restores the original leaders.
    run(home, "topic elect-leaders");
    assert_eq!(run(home, "topic elect-leaders -o tsv"), "");
    for row in partitions(home, "orders") {
        assert_eq!(row["leader"], row["replicas"][0], "{row}");
    }
    let (code, _, stderr) = run_unchecked(home, "broker decommission 2 -y");
    assert_eq!(code, Some(1));
    assert!(stderr.contains("error: no other broker is available for demo-0, demo-1, demo-2, orders-0, "), "{stderr}");
    let read = run(home, "console-consumer --topic orders --from-beginning --max-messages 200 -q");
    let mut read: Vec<u32> = read.lines().map(|line| line.parse().unwrap()).collect();
    read.sort_unstable();
    assert_eq!(read, (0..200).collect::<Vec<_>>());

    let (code, stderr) = interrupt(child);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(
        stderr.starts_with("broker 2 exited: signal: 9 (SIGKILL); start it again with `kq playground restart 2`\n")
    );
    assert!(stderr.ends_with("stopping\n"), "{stderr}");
    assert!(is_empty(&scratch(home).join("tmp")), "the data was not removed");
    let output = kq(home).args(["playground", "restart", "2"]).output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).starts_with("error: no playground is running\n"));
}

#[test]
fn partitions_move_and_a_broker_leaves() {
    let home = "playground-four";
    let child = start_several(home, "4");
    run(home, "topic create orders --replica-assignment 1:2,2:3,3:4,4:1,1:3,2:4 --wait");
    produce(home, "orders", 0..100);
    // A dry run changes nothing, and the exported plan restores the original assignment.
    let before = scratch(home).join("before.json").display().to_string();
    let (code, plan, stderr) =
        run_unchecked(home, &format!("topic move orders --brokers 1,2,3 --export {before} -o tsv"));
    let (heading, rest) = stderr.split_once('\n').unwrap();
    assert!(heading.starts_with("Plan for cluster playground at 127.0.0.1:"), "{stderr}");
    assert_eq!((code, rest), (Some(0), "dry run: nothing was changed; add -y (or --execute) to run the plan\n"));
    assert!(plan.contains("\tplanned\n") && !plan.contains("moved"), "{plan}");
    assert_eq!(replicas(home, "orders"), [(1, 3), (2, 3), (3, 3), (4, 3)]);
    let moved = run(home, "topic move orders --brokers 1,2,3 -y --wait --timeout 60s -o tsv");
    assert!(moved.contains("\tmoved\n") && !moved.contains("planned"), "{moved}");
    assert_eq!(replicas(home, "orders"), [(1, 4), (2, 4), (3, 4)]);
    run(home, &format!("topic move --plan {before} -y --wait --timeout 60s"));
    assert_eq!(replicas(home, "orders"), [(1, 3), (2, 3), (3, 3), (4, 3)]);
    assert_eq!(run(home, "topic move --status -o tsv"), "");

    let (code, plan, stderr) = run_unchecked(home, "broker decommission 4 -o tsv");
    assert_eq!(code, Some(0));
    assert!(stderr.contains("\ndry run: nothing was changed; add -y to run the plan"), "{stderr}");
    assert!(plan.lines().count() >= 3 && plan.lines().all(|line| line.ends_with("\tplanned")), "{plan}");
    let (code, _, stderr) = run_unchecked(home, "broker decommission 4 -y --timeout 60s");
    assert_eq!(
        (code, stderr.as_str()),
        (Some(0), "broker 4 has no replicas left: stop it, and run `kq broker decommission 4 -y` again\n")
    );
    assert!(!replicas(home, "orders").iter().any(|(id, _)| *id == 4));
    run(home, "playground kill 4");
    eventually("broker 4 is fenced", || run(home, "broker list -o tsv").contains("\tfenced\t"));
    let (code, _, stderr) = run_unchecked(home, "broker decommission 4 -y");
    assert_eq!(code, Some(0), "{stderr}");
    assert!(
        stderr.starts_with("broker 4 was unregistered from the cluster\nwarning: node 4 is down but still a voter"),
        "{stderr}"
    );
    eventually("the dead voter makes the cluster unhealthy", || {
        let (code, _, stderr) = run_unchecked(home, "cluster health");
        code == Some(10) && stderr.contains("quorum voter 4 is down")
    });
    let quorum: serde_json::Value = serde_json::from_str(&run(home, "quorum status -o json")).unwrap();
    let members = quorum["data"]["members"].as_array().unwrap();
    assert!(members[3]["state"] == "down" && members[3]["lag"].is_null(), "{quorum}");
    assert!(members.iter().any(|member| member["role"] == "leader" && member["state"] == "up"), "{quorum}");
    run(home, "quorum remove 4");
    run(home, "cluster health --exit-when-healthy --timeout 30s");
    assert_eq!(run(home, "broker list -o tsv").lines().count(), 3);
    let read = run(home, "console-consumer --topic orders --from-beginning --max-messages 100 -q");
    assert_eq!(read.lines().count(), 100);
    assert_eq!(interrupt(child).0, Some(0));
}

#[test]
fn the_cluster_recovers_after_all_brokers_are_killed() {
    let home = "playground-all-killed";
    let child = start_several(home, "3");
    run(home, "topic create orders -p 3 --wait");
    produce(home, "orders", 0..10);
    run(home, "playground kill 1");
    run(home, "playground kill 2");
    // One voter of three is not a majority. If it was the leader, it steps down after an election timeout.
    eventually("the quorum has no leader", || run_unchecked(home, "quorum status").0 == Some(1));
    let (code, health, stderr) = run_unchecked(home, "cluster health -o json");
    let health: serde_json::Value = serde_json::from_str(&health).unwrap();
    assert_eq!(code, Some(10), "{stderr}");
    assert!(health["data"]["summary"][0]["controller"].is_null(), "{health}");
    let mut reasons = health["data"]["reasons"].as_array().unwrap().iter().map(|row| row["reason"].as_str().unwrap());
    let first_effect = reasons.find(|reason| !reason.contains("cannot be reached"));
    assert_eq!(first_effect, Some("the metadata quorum has no leader"), "{health}");
    let (code, _, stderr) = run_unchecked(home, "quorum status");
    assert_eq!(code, Some(1));
    assert!(stderr.contains("error: the metadata quorum has no leader"), "{stderr}");
    run(home, "playground kill 3");
    assert!(run(home, "playground restart 1").starts_with("broker 1 is running and waiting for a quorum"));
    assert!(run(home, "playground restart 2").starts_with("broker 2 is ready on 127.0.0.1:"));
    assert!(run(home, "playground restart 3").starts_with("broker 3 is ready on 127.0.0.1:"));
    run(home, "cluster health --exit-when-healthy --timeout 30s");
    let read = run(home, "console-consumer --topic orders --from-beginning --max-messages 10 -q");
    assert_eq!(read.lines().count(), 10);
    assert_eq!(interrupt(child).0, Some(0));
}

#[test]
fn voters_are_added_and_removed_and_reassignments_are_cancelled() {
    let home = "playground-voters";
    let child = start_several(home, "3");
    let role = |id: &str| {
        let status = run(home, "quorum status -o tsv");
        let row = status.lines().find_map(|line| line.strip_prefix(&format!("members\t{id}\t")).map(str::to_owned));
        row.map(|row| row.split('\t').next().unwrap_or_default().to_owned()).unwrap_or_default()
    };
    let next = if role("2") == "leader" { "1" } else { "2" };
    assert_eq!(run(home, &format!("quorum transfer {next} -o tsv")), format!("{next}\tleads\n"));
    assert_eq!(role(next), "leader");
    assert_eq!(run(home, "quorum remove 3 -o tsv"), "3\tremoved\n");
    eventually("node 3 is an observer", || role("3") == "observer");
    assert_eq!(run(home, "quorum remove 3 -o tsv"), "3\tsame\n");
    assert_eq!(run(home, "quorum add 3 -o tsv"), "3\tadded\n");
    eventually("node 3 is a voter", || role("3") == "follower");
    let (code, _, stderr) = run_unchecked(home, "quorum transfer 9");
    assert_eq!(code, Some(1));
    assert!(stderr.contains("error: node 9: There is no such voter; the voters are 1, 2, 3."), "{stderr}");

    run(home, "topic create slow --replica-assignment 1:2 --wait");
    produce(home, "slow", 0..100_000);
    let mut mover = kq(home);
    mover.args("topic move slow --brokers 2,3 --throttle 10000 --wait -y -o tsv".split(' '));
    let mover = mover.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().unwrap();
    eventually("the reassignment is in progress", || run(home, "topic move --status -o tsv").starts_with("slow\t0\t"));
    assert!(run(home, "topic move slow --cancel -o tsv").ends_with("\tplanned\n"));
    assert!(run(home, "topic move slow --cancel -y -o tsv").ends_with("\tcalled-off\n"));
    assert_eq!(run(home, "topic move --status -o tsv"), "");
    assert_eq!(replicas(home, "slow"), [(1, 1), (2, 1)]);
    // A command that waits for the cancelled reassignment does not report success.
    let output = mover.wait_with_output().unwrap();
    let stdout = String::from_utf8_lossy(&output.stdout);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(stdout.ends_with("\tcalled-off\n"), "{stdout}{stderr}");
    assert_eq!(output.status.code(), Some(1), "{stderr}");
    assert_eq!(interrupt(child).0, Some(0));
}
