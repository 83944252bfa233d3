//! Reboots of hosts without systemd: after `kq cluster enable`, a real cron starts kqd at boot.

use crate::Story;
use crate::cluster::{pids, topology};
use crate::faults::on;
use crate::stage::Stage;
use std::fs::{Permissions, set_permissions, write};
use std::os::unix::fs::PermissionsExt;

pub const STORIES: &[Story] = &[("boot_by_cron", 3, by_cron)];

fn by_cron(stage: &mut Stage) {
    topology(stage);
    let text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    stage.write("cluster.toml", &text.replace("[global]\n", "[global]\nuser = \"kqd\"\n"));
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);

    let output = stage.kq(&["cluster", "enable"]).exits_with(5).prints("cron is installed but not running");
    output.prints("3 of 3 hosts failed: kq1, kq2, kq3");
    for machine in &stage.machines {
        let starts = machine.path("/etc/rc.local");
        write(&starts, "#!/bin/sh\ncron\n").expect("write rc.local");
        set_permissions(&starts, Permissions::from_mode(0o755)).expect("a program");
        on(stage, &machine.name, "echo '# mine' | crontab - && /etc/rc.local");
    }
    stage.kq(&["cluster", "enable", "--dry-run"]).exits_with(0).prints("to do");
    stage.kq(&["cluster", "enable"]).exits_with(0).prints("by cron");
    stage.kq(&["cluster", "enable"]).exits_with(0).prints("already configured");

    let before = pids(stage);
    stage.machines[1].reboot();
    // This command only observes. It does not start kqd.
    let healthy = ["cluster", "health", "-C", "prod", "--exit-when-healthy", "--timeout", "30s"];
    let output = stage.kq(&healthy).exits_with(0);
    println!("  healthy {:.1?} after the reboot", output.took);
    let after = pids(stage);
    assert!(after[1] > 0 && after[0] == before[0] && after[2] == before[2], "{before:?} {after:?}");
    on(stage, "kq2", "test $(ps -o user= -C kqd) = kqd");
    stage.kq(&["cluster", "restart", "--rolling", "-N", "kq2"]).exits_with(0);

    stage.kq(&["cluster", "disable", "-N", "kq2"]).exits_with(0).prints("done");
    on(stage, "kq2", "test \"$(crontab -l)\" = '# mine'");
    stage.machines[1].reboot();
    on(stage, "kq2", "pidof cron && sleep 1 && ! pidof kqd");
    stage.kq(&["cluster", "status"]).exits_with(10).prints("kq2 is down");
    stage.kq(&["cluster", "start"]).exits_with(0);
}
