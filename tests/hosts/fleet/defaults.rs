//! What a new cluster is closed to, and the losses that its commands refuse.

use crate::Story;
use crate::cluster::pids;
use crate::faults::on;
use crate::net::address;
use crate::rolling::{eventually, on_terminal};
use crate::secure::{init, under_load};
use crate::stage::Stage;
use std::net::TcpStream;

pub const STORIES: &[Story] = &[("defaults_secured", 3, secured), ("defaults_insecure", 3, insecure)];

/// Starts kqd as the host's boot would, without kq.
const BOOT: &str = "setsid -f setpriv --reuid kq --regid kq --clear-groups /opt/kq/current/bin/kqd --config \
    /opt/kq/config/server.properties >/kqd.out 2>&1 </dev/null";

fn secured(stage: &mut Stage) {
    init(stage, &[]);
    for line in [
        "dist",
        "cluster start",
        "topic create -C prod orders -p 1",
        "produce -C prod orders --value old --timestamp -2d",
    ] {
        stage.run(line).exits_with(0);
    }
    keeps_its_files_private(stage);
    asks_before_a_shorter_retention(stage);
    asks_before_an_edit_on_a_host(stage, "cluster restart --rolling", "existing record");
    takes_a_new_disk(stage);
    forms_no_cluster_without_its_disks(stage);
}

fn keeps_its_files_private(stage: &Stage) {
    on(stage, "kq1", "test $(ps -o user= -C kqd) = kq && test -z \"$(find /var/lib/kq /var/log/kq -perm /o=rwx)\"");
    on(stage, "kq1", "chmod 755 /var/lib/kq");
    stage.run("cluster check -N kq1 --category disk").prints("/var/lib/kq");
    stage.run("cluster check -N kq1 --category disk --fix");
    on(stage, "kq1", "test $(stat -c %a /var/lib/kq) = 750");
}

fn asks_before_a_shorter_retention(stage: &Stage) {
    let original = stage.read("cluster.toml");
    stage.edit("cluster.toml", "[server]\n", "[server]\n\"log.retention.hours\" = 24\n");
    for command in ["dist", "cluster apply", "cluster deploy"] {
        stage.run(command).exits_with(3).prints("orders").prints("--allow-data-loss");
    }
    on_terminal(stage, "cluster apply", "n\n").prints("1 record");
    assert!(!stage.machines[0].read("/opt/kq/config/server.properties").contains("log.retention.hours"));

    // A file that is written but not in effect is checked again.
    stage.run("dist --allow-data-loss").exits_with(0);
    for command in ["cluster apply", "cluster restart --rolling"] {
        stage.run(command).exits_with(3).prints("--allow-data-loss");
    }
    stage.write("cluster.toml", &original);
    stage.run("dist").exits_with(0);
}

/// The host has none of kq's records, as after a deployment by release 0.8.0.
fn asks_before_an_edit_on_a_host(stage: &Stage, command: &str, loss: &str) {
    let in_config = |script: &str| on(stage, "kq1", &format!("cd /opt/kq/config && {script}"));
    in_config("rm -f last-deployed in-effect.json && echo log.retention.hours=1 >>server.properties");
    stage.run(command).exits_with(3).prints("--allow-data-loss").prints(loss);
    in_config("truncate -s -22 server.properties");
}

/// The steps of the runbook for a lost log directory. A new disk is empty, and belongs to root.
fn takes_a_new_disk(stage: &Stage) {
    stage.run("cluster stop -N kq2").exits_with(0);
    on(stage, "kq2", "rm -r /var/lib/kq && mkdir /var/lib/kq");
    for command in ["cluster deploy -N kq2", "cluster start -N kq2", "cluster health --exit-when-healthy --timeout 2m"]
    {
        stage.run(command).exits_with(0);
    }
    on(stage, "kq2", "test -s /var/lib/kq/orders-0/00000000000000000000.log");
}

fn forms_no_cluster_without_its_disks(stage: &Stage) {
    stage.run("cluster stop").exits_with(0).prints("all are committed");
    asks_before_an_edit_on_a_host(stage, "cluster start", "unknown number of records");
    for machine in &stage.machines {
        let unmount = "mv /var/lib/kq /var/lib/disk && install -d -o kq -m 750 /var/lib/kq";
        on(stage, &machine.name, &format!("{unmount} && {BOOT}"));
    }
    for machine in &stage.machines {
        eventually("kqd refuses to form a cluster", || machine.read("/kqd.out").contains("`kq cluster destroy`"));
        assert!(TcpStream::connect((address(machine.id), 9092)).is_err());
        machine.signal("bin/kqd --config", rustix::process::Signal::KILL);
        on(stage, &machine.name, "rmdir /var/lib/kq && mv /var/lib/disk /var/lib/kq");
    }
    stage.run("cluster start").exits_with(0);
    assert_eq!(stage.run("consume -C prod orders --from-beginning -e").exits_with(0).stdout, "old\n");
}

fn insecure(stage: &mut Stage) {
    init(stage, &["--insecure"]);
    let original = stage.read("cluster.toml");
    // Debian's installer gives a host's own name a loopback address.
    on(stage, "kq2", "echo 127.0.1.1 second >>/etc/hosts");
    for (wrong, why) in [("192.0.2.1", "kq2 has no such address"), ("second", "loopback address")] {
        stage.write("cluster.toml", &original.replace(&address(2), wrong));
        stage.run("cluster deploy --start").exits_with(3).prints(why).prints("`address`");
        assert_eq!(pids(stage), [0, 0, 0]);
    }
    stage.write("cluster.toml", &original);
    stage.run("dist").exits_with(0);

    // Hosts that first start at their boot record the cluster's ID too.
    stage.machines.iter().for_each(|machine| on(stage, &machine.name, BOOT));
    stage.run("cluster health --topology cluster.toml --exit-when-healthy --timeout 60s").exits_with(0);
    for machine in &stage.machines {
        eventually("the ID is recorded", || !machine.read("/opt/kq/config/cluster.id").is_empty());
    }

    let client = format!("-b {}:9092", address(2));
    stage.run(&format!("topic create orders --wait {client}")).exits_with(0);
    on(stage, "kq2", "! bash -c ': </dev/tcp/127.0.0.1/9092' && ! bash -c ': </dev/tcp/127.0.0.1/9093'");

    stage.run("cluster init --secure").prints("run `kq cluster init --secure-existing`");
    stage.run("cluster init --secure-existing").exits_with(0).prints("next: kq cluster apply");
    stage.run("cluster apply").exits_with(0);
    stage.edit("cluster.toml", "\"add-listeners\"", "\"secured\"");
    under_load(stage, &["-b", &format!("{}:9092", address(2))], || {
        eventually("the producer has written", || {
            stage.run(&format!("client list {client}")).stdout.contains("orders")
        });
        stage.run("cluster apply").exits_with(3).prints("which uses orders").prints("--cut-off-plaintext");
    });
}
