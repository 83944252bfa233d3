//! Messages and exit codes for reachable and unreachable hosts.

use crate::Story;
use crate::stage::{HANG, Stage};
use rustix::process::Signal;

pub const STORIES: &[Story] = &[("reach_ps", 3, ps), ("reach_trouble", 3, unreachable_hosts)];

/// kq uploads its agent to fresh hosts automatically, and reuses it the second time.
fn ps(stage: &mut Stage) {
    let first = stage.kq(&["ps", "-N", "kq[1-3]", "-o", "tsv"]).exits_with(0);
    assert_eq!(first.stdout.lines().count(), 3, "{}", first.stdout);
    let again = stage.kq(&["ps", "-N", "kq[1-3]", "-o", "tsv"]).exits_with(0);
    assert_eq!(first.stdout, again.stdout);
    println!("  ps: {:?} with the agent upload, {:?} the second time", first.took, again.took);
    let agents = std::fs::read_dir(stage.machines[0].path("/root/.cache/kq")).expect("a cache").count();
    assert_eq!(agents, 1, "one agent and no partial files");
}

/// A failing host does not hide the results of the others.
fn unreachable_hosts(stage: &mut Stage) {
    let hosts = ["ps", "-N", "kq[1-3],nowhere", "--connect-timeout", "1s"];
    stage.machines[1].signal("sshd", Signal::STOP);
    std::fs::write(stage.machines[2].path("/root/.ssh/authorized_keys"), "").expect("clear authorized_keys");
    let said = stage.kq(&hosts).exits_with(4);
    assert!(said.stdout.contains("kq1"), "{}{}", said.stdout, said.stderr);
    let said = said.prints("cannot reach kq3 over ssh").prints("Permission denied").prints("ssh-copy-id");
    let said = said.prints("cannot reach nowhere over ssh").prints("Could not resolve hostname");
    let said = said.prints("cannot reach kq2 over ssh").prints("3 of 4 hosts failed: kq2, kq3, nowhere");
    assert!(said.took < HANG, "{:?}", said.took);
    stage.machines[1].signal("sshd", Signal::CONT);
    stage.kq(&["ps", "-N", "kq2"]).exits_with(0);
    // The host presents a key that differs from the one in known_hosts.
    let other = std::fs::read_to_string(stage.home.join("key.pub")).expect("a key");
    stage.write("known_hosts", &format!("{} {other}", crate::net::address(2)));
    stage.close_ssh_connections();
    let said = stage.kq(&["ps", "-N", "kq2"]).exits_with(4).prints("cannot reach kq2 over ssh");
    said.prints("the host key is unknown or has changed").prints("ssh-keygen -R");
    // kq respects the user's StrictHostKeyChecking setting.
    stage.write("known_hosts", "");
    stage.close_ssh_connections();
    let config = std::fs::read_to_string(stage.home.join("ssh_config")).expect("an ssh configuration");
    stage.write("ssh_config", &format!("StrictHostKeyChecking yes\n{config}"));
    stage.kq(&["ps", "-N", "kq2"]).exits_with(4).prints("cannot reach kq2 over ssh");
    stage.write("ssh_config", &config);
    stage.kq(&["ps", "-N", "kq2"]).exits_with(0);
}
