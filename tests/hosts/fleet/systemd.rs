//! kqd as a systemd unit. The machine's PID 1 is sshd, so systemd runs as PID 1 of a nested PID namespace with the same
//! files and network. `systemctl` on the machine talks to that instance.

use crate::Story;
use crate::cluster::pids;
use crate::faults::{on, ssh};
use crate::stage::Stage;
use std::process::{Child, Stdio};
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[("cluster_systemd", 1, systemd)];

/// Masks the local machine's services. A second sshd runs as a unit, to allow logins into systemd's namespace.
pub const UNITS: &str = r#"
set -e
units=/etc/systemd/system
printf '[Unit]\nDefaultDependencies=no\n[Service]\nExecStartPre=/bin/mkdir -p /run/sshd\nExecStart=%s\nKillMode=process\n' "/usr/sbin/sshd -D -p 2222 \
  -h /etc/ssh/kq_host_key -o UsePAM=no -o PermitRootLogin=prohibit-password -o PidFile=none -o StrictModes=no \
  -o AuthorizedKeysFile=/root/.ssh/authorized_keys" >$units/fleet-ssh.service
mkdir -p $units/basic.target.wants && ln -sf ../fleet-ssh.service $units/basic.target.wants/
for wanted in $units/*.target.wants/* /lib/systemd/system/multi-user.target.wants/*; do
  case ${wanted##*/} in kqd.service|fleet-ssh.service) ;; *) ln -sf /dev/null $units/${wanted##*/} ;; esac
done
"#;

/// Starts systemd with its own cgroups and devices, and read-only sysctls.
const BOOT: &str = r#"
mkdir -p /run/groups && mount -t cgroup2 cgroup2 /run/groups && mkdir -p /run/groups/kq-fleet
echo $$ >/run/groups/kq-fleet/cgroup.procs
exec unshare --mount --pid --cgroup --ipc --fork --kill-child sh -ec '
  mount -t proc proc /proc && mount --bind /proc/sys /proc/sys && mount -o remount,bind,ro /proc/sys
  mount -t tmpfs -o mode=755 tmpfs /sys && mkdir -p /sys/fs/cgroup && mount -t cgroup2 cgroup2 /sys/fs/cgroup
  mkdir /run/dev && mount -t tmpfs -o mode=755 tmpfs /run/dev
  for node in null zero full random urandom tty; do cp -a /dev/$node /run/dev/; done
  mkdir /run/dev/shm /run/dev/pts && mount --move /run/dev /dev && mount -t devpts -o newinstance,ptmxmode=0666 devpts /dev/pts
  ln -s pts/ptmx /dev/ptmx && ln -s /proc/self/fd /dev/fd && touch /dev/console
  exec env -i container=unshare PATH=/usr/sbin:/usr/bin:/sbin:/bin /lib/systemd/systemd --unit=multi-user.target
'
"#;

/// The ssh alias of the second sshd.
const HOST: &str = "unit1";

/// Starts systemd and waits for `multi-user.target`.
fn boot(stage: &Stage) -> Child {
    let mut boot =
        ssh(stage, "kq1", &[UNITS, BOOT].concat()).stdin(Stdio::null()).stdout(Stdio::null()).spawn().expect("ssh");
    let deadline = Instant::now() + Duration::from_secs(60);
    let is_up = || ssh(stage, HOST, "systemctl is-active multi-user.target").output().expect("ssh").status.success();
    while !is_up() {
        assert!(
            boot.try_wait().expect("the process status").is_none(),
            "systemd cannot run here: it needs control groups"
        );
        assert!(Instant::now() < deadline, "systemd did not start");
        std::thread::sleep(Duration::from_millis(100));
    }
    boot
}

fn systemd(stage: &mut Stage) {
    let address = crate::net::address(1);
    let config = std::fs::read_to_string(stage.home.join("ssh_config")).expect("the ssh configuration");
    stage.write("ssh_config", &format!("{config}Host {HOST}\n  HostName {address}\n  Port 2222\n"));
    let mut first = boot(stage);

    stage.kq(&["cluster", "init", "--name", "prod", "--hosts", HOST]).exits_with(0);
    let text = std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology");
    let node = format!("[[nodes]]\naddress = \"{address}\"\n");
    stage.write("cluster.toml", &text.replace("# user = \"kq\" ", "user = \"kqd\" ").replace("[[nodes]]\n", &node));
    // A private /var/tmp of the unit would hide the second directory, and delete it at each stop.
    stage.edit("cluster.toml", "\"/var/lib/kq\"", "\"/var/lib/kq\", \"/var/tmp/kq\"");
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0).prints("kqd.service").prints("user kqd");
    stage.run("topic create -C prod first -p 2 --wait").exits_with(0);
    on(stage, HOST, "systemctl is-active kqd && test $(ps -o user= -C kqd) = kqd");
    stage.kq(&["cluster", "enable"]).exits_with(0).prints("by systemd");
    on(stage, HOST, "systemctl is-enabled kqd");
    let before = pids(stage);
    // The unit of an earlier release is corrected before the next start.
    on(
        stage,
        HOST,
        "sed -i '/^PrivateDevices/i PrivateTmp=yes' /etc/systemd/system/kqd.service && systemctl daemon-reload",
    );
    stage.kq(&["cluster", "restart", "--rolling"]).exits_with(0);
    assert_ne!(before, pids(stage));
    stage.kq(&["cluster", "start", "--accept-lost-logs", "-y"]).exits_with(0);
    on(stage, HOST, "grep -q accept-lost-logs /proc/$(pidof kqd)/cmdline && ! systemctl cat kqd | grep accept-lost");
    on(stage, HOST, "ls -d /var/tmp/kq/first-?");
    let second = pids(stage);
    let healthy = ["cluster", "health", "-C", "prod", "--exit-when-healthy", "--timeout", "30s"];
    // systemd restarts a crashed kqd, without the flag of the previous start.
    on(stage, HOST, "kill -9 $(pidof kqd)");
    stage.kq(&healthy).exits_with(0);
    assert!(pids(stage)[0] > 0 && second != pids(stage));
    on(stage, HOST, "! grep -q accept-lost-logs /proc/$(pidof kqd)/cmdline");
    stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy");
    stage.kq(&["logs", "-n", "1000"]).exits_with(0).prints("unit1 | ");

    // Power-cycle the host.
    let _ = (first.kill(), first.wait());
    stage.machines[0].reboot();
    stage.close_ssh_connections();
    let mut again = boot(stage);
    stage.kq(&healthy).exits_with(0);
    on(stage, HOST, "systemctl is-active kqd");

    stage.kq(&["cluster", "stop"]).exits_with(0);
    on(stage, HOST, "! systemctl is-active kqd");
    // This systemd also accepts the unit for version 219, in which a shell keeps kqd's errors for kq.
    stage.machines[0].shadow("systemctl", r#"[ "$1" = --version ] && echo systemd 219 || exec /bin/systemctl "$@""#);
    stage.run("dist").exits_with(0);
    stage.run("cluster start").exits_with(0);
    on(
        stage,
        HOST,
        "systemctl cat kqd | grep ReadWriteDirectories && systemctl show kqd | grep -x MainPID=$(pidof kqd)",
    );
    stage.run("cluster stop").exits_with(0).prints("stopped cleanly");
    on(stage, HOST, "echo ssl.keystore.location=/absent.pem >>/opt/kq/config/server.properties");
    stage.run("cluster start").exits_with(5).prints("/absent.pem");
    on(stage, HOST, "grep absent.pem /var/log/kq/kqd.err && rm /usr/local/bin/systemctl");
    stage.run("dist").exits_with(0);
    // If systemd cannot execute kqd, kq reports it and there is no restart loop.
    on(stage, HOST, "cp /opt/kq/current/bin/kqd /root/kqd && echo >/opt/kq/current/bin/kqd");
    stage
        .kq(&["cluster", "start"])
        .exits_with(5)
        .prints("kqd exited during startup")
        .prints("systemd reports exit-code");
    on(stage, HOST, "! systemctl is-active kqd");
    stage.kq(&["cluster", "disable"]).exits_with(0);
    stage.kq(&["cluster", "destroy", "--yes-name", "prod"]).exits_with(0);
    on(stage, HOST, "! systemctl cat kqd 2>/dev/null");
    let _ = (again.kill(), again.wait());
}
