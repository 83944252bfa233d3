//! Hosts without root login, as is common in the cloud: an ordinary user has passwordless sudo.

use crate::Story;
use crate::cluster::topology;
use crate::machine::Machine;
use crate::stage::Stage;
use std::fs::{self, OpenOptions, Permissions};
use std::io::Write;
use std::os::unix::fs::{PermissionsExt, chown};

pub const STORIES: &[Story] = &[("sudo_deploy", 3, deploy)];

const USER: &str = "operator";
const ID: u32 = 1500;
const HOME: &str = "/srv/operator";

/// Creates the user and moves root's authorized key to it.
fn add_user(machine: &Machine) {
    let add = |file: &str, line: String| {
        let mut file = OpenOptions::new().append(true).open(machine.path(file)).expect("a user database file");
        writeln!(file, "{line}").expect("a user");
    };
    add("/etc/passwd", format!("{USER}:x:{ID}:{ID}::{HOME}:/bin/sh"));
    add("/etc/group", format!("{USER}:x:{ID}:"));
    add("/etc/shadow", format!("{USER}:*:19000:0:99999:7:::"));
    let ssh = machine.path(HOME).join(".ssh");
    fs::create_dir_all(&ssh).expect("a home");
    fs::rename(machine.path("/root/.ssh/authorized_keys"), ssh.join("authorized_keys")).expect("a key");
    for path in [machine.path(HOME), ssh.clone(), ssh.join("authorized_keys")] {
        chown(path, Some(ID), Some(ID)).expect("change the owner");
    }
    fs::create_dir_all(machine.path("/etc/sudoers.d")).expect("sudo");
    let rule = machine.path("/etc/sudoers.d/operator");
    fs::write(&rule, format!("{USER} ALL=(ALL) NOPASSWD: ALL\n")).expect("a rule");
    fs::set_permissions(rule, Permissions::from_mode(0o440)).expect("set permissions");
}

/// Makes ssh log in as the ordinary user.
pub fn log_in_as_user(stage: &Stage) {
    stage.machines.iter().for_each(add_user);
    stage.edit("ssh_config", "User root", &format!("User {USER}"));
}

/// Deploys with the same commands as root would use. Without sudo rights, the error mentions sudo.
fn deploy(stage: &mut Stage) {
    log_in_as_user(stage);
    topology(stage);
    let said = stage.kq(&["cluster", "deploy"]);
    assert_ne!(said.code, 0, "without systemd, kqd runs as the login user, who cannot write to /opt");
    said.prints("cannot write to /opt/kq");
    let text = fs::read_to_string(stage.home.join("cluster.toml")).expect("a topology");
    assert!(text.contains("[global]\n"), "{text}");
    // kq does not take ownership of a shared directory.
    let own = text.replace("[global]\n", "[global]\nuser = \"kq\"\n");
    stage.write("cluster.toml", &own.replace("\"/var/log/kq\"", "\"/var/log\""));
    stage
        .kq(&["cluster", "deploy"])
        .exits_with(3)
        .prints("cannot make kq the owner of /var/log: it contains files that do not belong to kq");
    stage.kq(&["xcall", "-N", "kq1", "stat -c %U /var/log"]).exits_with(0).prints("kq1 | root");
    stage.write("cluster.toml", &own);
    stage.kq(&["xcall", "--", "id", "-un"]).exits_with(0).prints(USER);
    stage.kq(&["xcall", "--sudo", "--", "id", "-u"]).exits_with(0).prints("kq3 | 0");
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0).prints("kq topic create -C prod");
    stage.kq(&["cluster", "restart", "--rolling"]).exits_with(0);
    let shown = stage.kq(&["ps", "-o", "json"]).exits_with(0);
    assert_eq!(shown.stdout.matches("\"version\": \"").count(), 3, "{}", shown.stdout);
    let status = stage.kq(&["cluster", "status", "-o", "json"]).exits_with(0);
    assert!(!status.stdout.contains("\"version\": null"), "{}", status.stdout);
    stage.kq(&["dist", "--config-only"]).exits_with(0);
    stage.kq(&["audit"]).exits_with(0).prints("distribute the configuration to cluster prod");
    stage.kq(&["cluster", "stop"]).exits_with(0);

    fs::remove_file(stage.machines[1].path("/etc/sudoers.d/operator")).expect("remove the sudo rule");
    let said = stage.kq(&["cluster", "start"]);
    assert_ne!(said.code, 0);
    said.prints("sudo").prints("kq2");
}
