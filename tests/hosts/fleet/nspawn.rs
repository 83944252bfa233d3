//! Three hosts that `systemd-nspawn` boots, shuts down and reboots as whole systems.

use crate::Story;
use crate::faults::{on, ssh};
use crate::net::{address, netns};
use crate::rolling::eventually;
use crate::secure::init;
use crate::stage::Stage;
use crate::systemd::UNITS;
use std::process::{Child, Stdio};

pub const STORIES: &[Story] = &[("soak_systemd_reboot", 3, reboot)];

/// Boots the root `$1` in a control group of its own, and again whenever the system reboots.
const BOOT: &str = r#"
group=$(findmnt -nfo TARGET -t cgroup2)/kq-fleet-$2
mkdir -p "$group"
while sh -c 'echo $$ >"$0/cgroup.procs" && exec "$@"' "$group" unshare --mount --cgroup --pid --fork --kill-child --mount-proc \
    sh -ec 'umount -R /sys/fs/cgroup; mount -t cgroup2 cgroup2 /sys/fs/cgroup; exec "$@"' boot \
    systemd-nspawn -bD "$1" -M "$2" --register=no --keep-unit --network-namespace-path="/run/netns/$3" \
      --resolv-conf=off --timezone=off --link-journal=no --console=read-only
  status=$?
  find "$group" -mindepth 1 -depth -type d -delete
  [ $status = 133 ]
do :; done
rmdir "$group"
"#;

fn boot(stage: &Stage) -> Vec<Child> {
    stage.machines.iter().for_each(|machine| on(stage, &machine.name, UNITS));
    stage.edit("ssh_config", "Host *\n", "Host *\n  Port 2222\n");
    let boot = |machine: &crate::machine::Machine| {
        let mut shell = stage.command("sh");
        shell.args(["-c", BOOT, "boot"]).arg(&machine.root).args([&machine.name, &netns(machine.id)]);
        shell.stdout(Stdio::null()).spawn().expect("a shell")
    };
    stage.machines.iter().map(boot).collect()
}

/// Waits until each host has booted, and has lost the file that marks the previous boot.
fn wait_for_boot(stage: &Stage) {
    let script = "test ! -e /run/booted && systemctl is-active multi-user.target && touch /run/booted";
    for machine in &stage.machines {
        let has_booted = || ssh(stage, &machine.name, script).output().expect("ssh").status.success();
        eventually(&format!("{} at {} has booted", machine.name, address(machine.id)), has_booted);
    }
    stage.close_ssh_connections();
}

fn power(stage: &Stage, verb: &str) {
    for machine in &stage.machines {
        // The connection may end before the command.
        let _ = ssh(stage, &machine.name, &format!("systemctl {verb}")).output();
    }
}

fn reboot(stage: &mut Stage) {
    let systems = boot(stage);
    wait_for_boot(stage);
    init(stage, &[]);
    stage.edit("cluster.toml", "\"/var/lib/kq\"", "\"/var/lib/kq\", \"/var/tmp/kq\"");
    stage.run("cluster deploy --start").exits_with(0).prints("kqd.service").prints("kq cluster enable");
    stage.run("cluster enable").exits_with(0).prints("by systemd");
    stage.run("topic create -C prod first -p 4 --wait").exits_with(0);
    stage.write("record", "one\n");
    for partition in 0..4 {
        stage.run(&format!("produce -C prod first -p {partition} --file record")).exits_with(0);
    }
    power(stage, "reboot");
    wait_for_boot(stage);
    stage.run("cluster health -C prod --exit-when-healthy --timeout 60s").exits_with(0);
    assert_eq!(stage.run("consume -C prod first --from-beginning -e").exits_with(0).stdout, "one\n".repeat(4));
    on(stage, "kq1", "ls -d /var/tmp/kq/first-? && grep 'stopped cleanly' /var/log/kq/server.log");
    stage.run("cluster destroy --yes-name prod").exits_with(0);

    // Kafka's default directory works too.
    stage.edit("cluster.toml", "\"/var/lib/kq\", \"/var/tmp/kq\"", "\"/tmp/kafka-logs\"");
    stage.run("cluster deploy --start").exits_with(0);
    stage.run("topic create -C prod second --wait").exits_with(0);
    stage.run("cluster stop").exits_with(0);
    on(stage, "kq1", "ls -d /tmp/kafka-logs/second-0");
    power(stage, "poweroff");
    systems.into_iter().for_each(|mut system| drop(system.wait()));
}
