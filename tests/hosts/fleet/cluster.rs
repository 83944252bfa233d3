//! The cluster lifecycle: deployment on fresh hosts, restarts under load, and removal.

use crate::Story;
use crate::net::address;
use crate::programs::kq_path;
use crate::stage::Stage;
use std::collections::BTreeSet;
use std::fmt::Write;
use std::process::Stdio;

pub const STORIES: &[Story] = &[("cluster_life", 3, lifecycle), ("cluster_apply", 3, apply)];

/// The number of records produced during the rolling restart, and the rate per second.
const RECORDS: usize = 100_000;
const RATE: &str = "10000";

/// Writes a topology with all machines. It includes their addresses, because the operator's machine cannot resolve
/// their hostnames.
pub fn topology(stage: &Stage) {
    let hosts: Vec<&str> = stage.machines.iter().map(|machine| machine.name.as_str()).collect();
    stage.kq(&["cluster", "init", "--name", "prod", "--hosts", &hosts.join(",")]).exits_with(0);
    let mut text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the generated topology");
    for machine in &stage.machines {
        let host = format!("host = \"{}\"\n", machine.name);
        text = text.replace(&host, &format!("{host}address = \"{}\"\n", address(machine.id)));
    }
    stage.write("cluster.toml", &text);
}

/// Returns the pid of kqd on each host, or 0 if it is not running.
pub fn pids(stage: &Stage) -> Vec<i64> {
    let said = stage.kq(&["ps", "-o", "json"]).exits_with(0);
    let document: serde_json::Value = serde_json::from_str(&said.stdout).expect("JSON");
    let rows = document["data"].as_array().expect("rows").clone();
    rows.iter().map(|row| row["pid"].as_i64().unwrap_or(0)).collect()
}

/// Deploys and starts with one command, does a rolling restart under load, then stops, starts and destroys the cluster.
fn lifecycle(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["cluster", "validate"]).exits_with(0).prints("cluster prod on kq1, kq2, kq3");
    stage.kq(&["cluster", "deploy", "--start", "--dry-run"]).exits_with(0).prints("Distribute release");
    assert!(!stage.machines[0].path("/opt/kq").exists(), "a dry run changes nothing");
    let up = stage.kq(&["cluster", "deploy", "--start"]).exits_with(0).prints("kq topic create -C prod");
    println!("{}  bare hosts to healthy: {:?}", up.stderr, up.took);
    let again = stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    // Only the wait for health, and steps without effect, run again.
    let has_effect = |line: &&str| !line.contains("every partition is") && !line.contains("nothing to do");
    let changes = again.stderr.lines().filter(|line| line.contains("  done  ")).filter(has_effect);
    assert!(changes.count() <= 1, "{}", again.stderr);
    stage.run("cluster deploy").exits_with(0).prints("is deployed, and no restart is needed");

    stage.kq(&["topic", "create", "-C", "prod", "load", "-p", "6"]).exits_with(0);
    let lines = (0..RECORDS).fold(String::new(), |mut text, number| {
        let _ = writeln!(text, "{number}");
        text
    });
    stage.write("numbers", &lines);
    let mut producer = stage.command(kq_path());
    producer.args(["console-producer", "-C", "prod", "-t", "load", "--file", "numbers", "--rate", RATE]);
    let producer = producer.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a producer");
    let before = pids(stage);
    let rolled = stage.kq(&["cluster", "restart", "--rolling"]).exits_with(0);
    println!("{}  rolling restart: {:?}", rolled.stderr, rolled.took);
    let after = pids(stage);
    assert!(before.iter().zip(&after).all(|(old, new)| old != new && *new > 0), "{before:?} {after:?}");
    let produced = producer.wait_with_output().expect("the process exits");
    let said = String::from_utf8_lossy(&produced.stderr).into_owned();
    assert!(produced.status.success() && said.contains("100000 produced, 0 failed"), "{said}");
    check_records(stage);

    let status = stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy");
    println!("{}", status.stdout);
    let stopped = stage.kq(&["cluster", "stop"]).exits_with(0).prints("stopped cleanly");
    assert_eq!(pids(stage), [0, 0, 0]);
    stage.kq(&["cluster", "status"]).exits_with(10).prints("kq2 is down").prints("run `kq cluster start`");
    let started = stage.kq(&["cluster", "start"]).exits_with(0);
    println!("{}  stop: {:?}, start to healthy: {:?}", started.stderr, stopped.took, started.took);
    check_records(stage);
    stage.kq(&["audit"]).exits_with(0).prints("restart cluster prod, one host at a time");

    stage.kq(&["cluster", "destroy"]).exits_with(2).prints("--yes-name prod");
    stage.kq(&["cluster", "destroy", "--yes-name", "test"]).exits_with(2).prints("the cluster name is prod");
    let notes = stage.machines[0].path("/var/lib/kq/notes-1");
    std::fs::create_dir(&notes).expect("an unrelated directory");
    stage.kq(&["cluster", "destroy", "--yes-name", "prod"]).exits_with(0).prints("kept /var/lib/kq");
    let dir = notes.parent().expect("the data directory");
    std::fs::remove_dir(&notes).and_then(|()| std::fs::remove_dir(dir)).expect("nothing else is left");
    for path in ["/opt/kq", "/var/lib/kq", "/var/log/kq"] {
        assert!(stage.machines.iter().all(|machine| !machine.path(path).exists()), "{path} was not removed");
    }
    assert!(!stage.machines.iter().any(|machine| machine.has_agent()));
}

/// Checks that every number was written. A retried batch may appear twice.
fn check_records(stage: &Stage) {
    let read = stage.kq(&["console-consumer", "-C", "prod", "-t", "load", "--from-beginning", "-e"]).exits_with(0);
    let numbers: BTreeSet<usize> = read.stdout.lines().filter_map(|line| line.parse().ok()).collect();
    assert!(numbers.iter().copied().eq(0..RECORDS), "{} of {RECORDS}", numbers.len());
    println!("  {RECORDS} records found, {} duplicates", read.stdout.lines().count() - RECORDS);
}

/// The hosts that `kq cluster apply --dry-run` would restart.
fn planned_restarts(stage: &Stage) -> Vec<String> {
    let plan = stage.kq(&["cluster", "apply", "--dry-run", "-o", "tsv"]).exits_with(0);
    let restarts = plan.stdout.lines().filter(|line| line.starts_with("Restart kqd") && line.contains("\tdue\t"));
    restarts.filter_map(|line| line.split('\t').nth(1)).map(str::to_owned).collect()
}

/// Every command attributes an edit on a host to that host, and `apply` undoes it.
fn edit_on_a_host(stage: &Stage) {
    let path = stage.machines[0].path("/opt/kq/config/server.properties");
    let text = std::fs::read_to_string(&path).expect("the configuration");
    std::fs::write(&path, format!("{text}num.io.threads=3\n")).expect("an edit");
    for (line, effect) in [
        ("cluster status", "the next start or restart puts these values into effect"),
        ("config diff -C prod broker 1 -o table", "the next start or restart puts these values into effect"),
        ("cluster start --dry-run", "the next start or restart puts these values into effect"),
        ("cluster restart --rolling --dry-run", "this restart puts these values into effect"),
        ("dist --config-only --dry-run", "this command restores the values of"),
        ("cluster apply", "this command restores the values of"),
    ] {
        let finding = format!("server.properties was edited on kq1 (num.io.threads: added 3); {effect}");
        let said = stage.run(line).exits_with(0).prints(&finding);
        assert!(!said.stderr.contains("the hosts lack"), "{}", said.stderr);
    }
}

/// A dynamic setting takes effect without a restart, and an override that hides it is reported.
fn apply_dynamic_setting(stage: &Stage) {
    let before = pids(stage);
    let text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    let set_limit = |bytes: u32| {
        let setting = format!("[server]\n\"message.max.bytes\" = {bytes}\n");
        stage.write("cluster.toml", &text.replace("[server]\n", &setting));
    };
    set_limit(2_000_000);
    stage.kq(&["cluster", "apply", "--dry-run"]).exits_with(0).prints("message.max.bytes: added 2000000  (live)");
    // Writing the file does not apply it. The next run does, as it would after an interruption.
    stage.kq(&["cluster", "apply", "--no-restart", "-N", "kq1"]).exits_with(0).prints("(at the next start)");
    stage.kq(&["cluster", "status"]).exits_with(0).prints("outdated");
    assert_eq!(planned_restarts(stage), [""; 0]);
    stage.kq(&["cluster", "apply"]).exits_with(0).prints("changed message.max.bytes; reloaded");
    for broker in ["1", "3"] {
        let get = ["config", "get", "-C", "prod", "broker", broker, "message.max.bytes"];
        stage.kq(&get).exits_with(0).prints("2000000");
    }
    let status = stage.kq(&["cluster", "status"]).exits_with(0);
    assert!(!status.stdout.contains("outdated"), "{}", status.stdout);

    stage.kq(&["config", "set", "-C", "prod", "cluster", "log.retention.ms=3600000"]).exits_with(0);
    stage.kq(&["config", "set", "-C", "prod", "broker", "3", "message.max.bytes=500000"]).exits_with(0);
    set_limit(3_000_000);
    stage
        .kq(&["cluster", "apply"])
        .exits_with(0)
        .prints("message.max.bytes: 2000000 -> 3000000  (live)")
        .prints("override of log.retention.ms hides log.retention.hours")
        .prints("`kq config unset -C prod cluster log.retention.ms`")
        .prints("`kq config unset -C prod broker 3 message.max.bytes`");
    stage.kq(&["config", "unset", "-C", "prod", "broker", "3", "message.max.bytes"]).exits_with(0);
    assert_eq!(pids(stage), before);
}

/// `apply` writes configuration changes and restarts a broker only for a setting that needs it.
fn apply(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    // Nothing is installed on this machine, so dist takes the local build, as deploy did, and sends no bytes.
    let copied = stage.kq(&["dist", "-o", "tsv"]).exits_with(0).stdout;
    assert_eq!(copied.lines().map(|line| line.split('\t').nth(5)).collect::<Vec<_>>(), [Some("0"); 3], "{copied}");
    stage.kq(&["cluster", "apply"]).exits_with(0).prints("no restart needed");
    let before = pids(stage);
    let text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    let changed = text.replace("id = 2\n", "id = 2\nserver = { \"log.retention.hours\" = 72 }\n");
    stage.write("cluster.toml", &changed);
    assert_eq!(planned_restarts(stage), ["kq2"]);
    stage.kq(&["cluster", "apply", "--no-restart"]).exits_with(0).prints("changed log.retention.hours");
    stage.run("dist --config-only").exits_with(0).prints("kqd needs a restart on kq2 (log.retention.hours: added 72)");
    stage.kq(&["cluster", "status"]).exits_with(0).prints("outdated");
    stage.kq(&["cluster", "apply"]).exits_with(0).prints("log.retention.hours: added 72  (needs a restart)");
    let after = pids(stage);
    let same: Vec<bool> = before.iter().zip(&after).map(|(old, new)| old == new).collect();
    assert_eq!(same, [true, false, true], "{before:?} {after:?}");
    edit_on_a_host(stage);
    apply_dynamic_setting(stage);
    // A crashed kqd is restarted automatically.
    let crashed = stage.machines[2].signal("bin/kqd --config", rustix::process::Signal::KILL);
    assert_eq!(crashed, 1);
    stage.kq(&["cluster", "start"]).exits_with(0);
    assert_ne!(pids(stage)[2], after[2]);
    // A stopped kqd stays stopped.
    stage.kq(&["cluster", "stop", "-N", "kq3"]).exits_with(0);
    stage.kq(&["cluster", "apply"]).exits_with(0).prints("not running; left stopped");
    // The exception is a kqd that was stopped by an interrupted restart.
    std::fs::write(stage.machines[2].path("/opt/kq/config/restarting"), "").expect("the restart marker");
    stage.kq(&["cluster", "apply"]).exits_with(0);
    assert_ne!(pids(stage)[2], 0);
    stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy");
    // A second cluster must not use the same directories.
    let text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    let other = text.replace("name = \"prod\"", "name = \"staging\"");
    assert_ne!(text, other);
    stage.write("staging.toml", &other);
    for verb in [&["deploy"][..], &["stop"], &["destroy", "--yes-name", "staging"]] {
        let said = stage.kq(&[&["cluster"], verb, &["--topology", "staging.toml"]].concat()).exits_with(3);
        said.prints("/opt/kq belongs to cluster prod, not staging");
    }
    // Once started, a cluster can be selected by name.
    std::fs::remove_file(stage.home.join("staging.toml")).expect("remove staging.toml");
    std::fs::rename(stage.home.join("cluster.toml"), stage.home.join("prod.toml")).expect("a file");
    stage.kq(&["cluster", "status"]).exits_with(2).prints("there is no cluster.toml in the current directory");
    stage.kq(&["cluster", "start", "--topology", "prod.toml"]).exits_with(0);
    stage.kq(&["cluster", "status", "-C", "prod"]).exits_with(0).prints("healthy");
}
