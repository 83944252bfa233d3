//! `kq cluster check`: finds problems on hosts, fixes them where that is safe, and checks again.

use crate::Story;
use crate::cluster::topology;
use crate::net::{address, netns};
use crate::private::run;
use crate::stage::{CommandOutput, HANG, Stage};
use std::net::TcpStream;
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[("check_finds", 3, finds), ("check_fixes", 2, fixes)];

/// Kills the child process on drop.
struct KillOnDrop(Child);

impl Drop for KillOnDrop {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns the node, name and value of every failed check.
fn failed_checks(said: &CommandOutput) -> Vec<(String, String, String)> {
    let document: serde_json::Value = serde_json::from_str(&said.stdout).expect("JSON");
    let rows = document["data"].as_array().expect("rows").clone();
    let text = |row: &serde_json::Value, name: &str| row[name].as_str().unwrap_or_default().to_owned();
    let failed = rows.iter().filter(|row| row["result"] == "fail");
    failed.map(|row| (text(row, "node"), text(row, "check"), text(row, "value"))).collect()
}

/// Asserts that nothing listens on kqd's ports on these machines.
#[track_caller]
fn assert_ports_free(machines: &[i32]) {
    for id in machines {
        for port in [9092, 9093] {
            assert!(TcpStream::connect((address(*id), port)).is_err(), "the check left port {port} open on kq{id}");
        }
    }
}

fn finds(stage: &mut Stage) {
    topology(stage);
    // Fresh hosts pass: deploy creates the missing directories, and all hosts share one clock.
    let well = stage.kq(&["cluster", "check", "-o", "json"]).exits_with(0);
    assert_ports_free(&[1, 2, 3]);
    assert_eq!(failed_checks(&well), []);
    let shown = stage.kq(&["cluster", "check"]).exits_with(0).prints("NODE").prints("checks passed");
    assert_ports_free(&[1, 2, 3]);
    println!("{}{}  took {:?}", shown.stdout, shown.stderr, shown.took);

    // Set up a port that is in use, a blocked route, and a data directory that belongs to another node.
    let mut busy = Command::new("ip");
    let listen = "import socket,time; s = socket.create_server(('', 9092)); time.sleep(600)";
    busy.args(["netns", "exec", &netns(1), "python3", "-c", listen]).env("PATH", crate::private::path());
    let _busy = KillOnDrop(busy.stdin(Stdio::null()).spawn().expect("start the listener"));
    run("ip", &["-n", &netns(3), "route", "add", "blackhole", &address(2)]).expect("block the route from kq3 to kq2");
    let data = stage.machines[2].path("/var/lib/kq");
    std::fs::create_dir_all(&data).expect("a directory");
    let owner = "version=1\ncluster.id=9xQzz8zqQyqVxNRmB2XKcA\nnode.id=7\n";
    std::fs::write(data.join("meta.properties"), owner).expect("meta.properties");
    let deadline = Instant::now() + HANG;
    while TcpStream::connect((address(1), 9092)).is_err() {
        assert!(Instant::now() < deadline, "the listener on kq1 did not start");
        std::thread::sleep(Duration::from_millis(20));
    }
    let said = stage.kq(&["cluster", "check", "-o", "json"]).exits_with(3).prints("checks failed");
    assert_ports_free(&[2, 3]);
    let wrong = failed_checks(&said);
    let has = |node: &str, check: &str, value: &str| {
        let found = wrong.iter().any(|(n, c, v)| n == node && c.contains(check) && v.contains(value));
        assert!(found, "no `{node}: {check}: {value}` in {wrong:#?}");
    };
    has("kq1", "port 9092 is free", "");
    has("kq2", "port 9092 is reachable", "not from kq3");
    has("kq3", "owner of /var/lib/kq", "node 7 of 9xQzz8zqQyqVxNRmB2XKcA");
    stage.kq(&["cluster", "check", "--category", "time"]).exits_with(0);

    // An unreachable host does not hide the results of the others.
    std::fs::write(stage.machines[1].path("/root/.ssh/authorized_keys"), "").expect("clear authorized_keys");
    stage.close_ssh_connections();
    let said = stage.kq(&["cluster", "check", "--connect-timeout", "2s"]).exits_with(4);
    assert_ports_free(&[3]);
    said.prints("owner of /var/lib/kq").prints("cannot reach kq2 over ssh");
}

/// Only fixes state that is private to the test machines: directories, and a sysctl that is per network namespace.
fn fixes(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["xcall", "echo 128 >/proc/sys/net/core/somaxconn"]).exits_with(0);
    let some = ["cluster", "check", "--category", "net,disk"];
    let before = stage.kq(&some).exits_with(0).prints("net.core.somaxconn").prints("missing: user kq, /opt/kq");
    println!("{}", before.stdout);
    let fixed = stage.kq(&[&some[..], &["--fix"]].concat()).exits_with(0);
    let fixed = fixed
        .prints("kq2: net.core.somaxconn was warn, now pass")
        .prints("kq1: user and directories was warn, now pass");
    println!("{}{}", fixed.stdout, fixed.stderr);
    for machine in &stage.machines {
        assert!(machine.path("/var/lib/kq").is_dir());
        assert_eq!(machine.read("/etc/sysctl.d/90-kq.conf"), "net.core.somaxconn = 1024\n");
    }
    stage.kq(&["xcall", "[ $(cat /proc/sys/net/core/somaxconn) = 1024 ]"]).exits_with(0);
}
