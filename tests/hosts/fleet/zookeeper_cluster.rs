//! Every `kq cluster` verb on a cluster whose metadata is in ZooKeeper.

use crate::Story;
use crate::cluster::pids;
use crate::net::address;
use crate::release::{OWN, next, pack, pack_next};
use crate::stage::{HANG, Stage};
use crate::zookeeper::{self, Ensemble};
use std::fs;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[("zookeeper_cluster", 3, lifecycle)];

const DESTROY: [&str; 4] = ["cluster", "destroy", "--yes-name", "prod"];
const HEALTH: [&str; 4] = ["cluster", "health", "--topology", "cluster.toml"];
const META: &str = "/var/lib/kq/meta.properties";

fn lifecycle(stage: &mut Stage) {
    let ensemble = zookeeper::start(stage);
    let empty = znode_count(&ensemble);
    import(stage, &ensemble);
    deploy(stage);
    operate(stage);

    // Destroying some of the nodes leaves the metadata to the others.
    stage.kq(&[&DESTROY[..], &["-N", "kq1"]].concat()).exits_with(0).prints("metadata stays in ZooKeeper");
    stage.link_agents();
    stage.kq(&["topic", "list", "-C", "prod"]).exits_with(0).prints("orders");
    stage.kq(&DESTROY).exits_with(0).prints("removed the znodes of cluster");
    stage.link_agents();
    wait_until("only the chroot is left", || znode_count(&ensemble) == empty + 1);

    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0).prints("3 brokers, 0 partitions");
    keeps_the_znodes_of_another_cluster(stage);
    assert!(znode_count(&ensemble) > empty + 1);

    // The second secured cluster has another login for the same chroot.
    for is_last in [false, true] {
        std::fs::remove_file(stage.home.join("cluster.toml")).expect("the topology");
        zookeeper::topology(stage, &ensemble, &[]);
        stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
        if !is_last {
            stage.kq(&DESTROY).exits_with(0);
            stage.link_agents();
            std::fs::remove_dir_all(stage.home.join("prod-secrets")).expect("the secrets");
        }
    }
    drop(ensemble);
    without_the_ensemble(stage);
    names_the_minimum_version(stage);
}

/// Writes the topology from a broker's file. The operator's machine needs addresses, since it cannot resolve the hosts.
fn import(stage: &Stage, ensemble: &Ensemble) {
    let connect = format!("{}/kafka", ensemble.connect());
    let properties =
        format!("broker.id=0\nzookeeper.connect={connect}\ndefault.replication.factor=3\nnum.partitions=3\n");
    stage.write("server.properties", &properties);
    stage.kq(&["cluster", "init", "--from", "server.properties", "--hosts", "kq1,kq2,kq3"]).exits_with(0);
    let mut text = topology_text(stage);
    for machine in &stage.machines {
        let host = format!("host = \"{}\"\n", machine.name);
        text = text.replace(&host, &format!("{host}address = \"{}\"\n", address(machine.id)));
    }
    stage.write("cluster.toml", &text);
    stage.kq(&["cluster", "validate"]).exits_with(0).prints(&format!("with ZooKeeper at {connect}"));
    stage.kq(&["cluster", "show", "--rendered", "kq3"]).exits_with(0).prints("node.id=2\n");
}

fn deploy(stage: &Stage) {
    let checked = stage.kq(&["cluster", "check", "-o", "tsv"]).exits_with(0).stdout;
    assert_eq!(checked.matches("ZooKeeper is reachable\tpass").count(), 3, "{checked}");
    assert!(!checked.contains("port 9093"), "{checked}");
    pack(stage);
    pack_next(stage);
    for version in [OWN, &next()] {
        stage.kq(&["install", version, "--mirror", "repo"]).exits_with(0);
    }
    let deployed = stage.kq(&["cluster", "deploy", OWN, "--start"]).exits_with(0).prints("is the controller");
    assert!(!deployed.stderr.contains("quorum") && !deployed.stderr.contains("voter"), "{}", deployed.stderr);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "--wait"]).exits_with(0);
    stage.write("records", "a\nb\nc\n");
    stage.kq(&["console-producer", "-C", "prod", "-t", "orders", "--file", "records"]).exits_with(0);
}

fn operate(stage: &Stage) {
    stage.kq(&HEALTH).exits_with(0);
    stage.kq(&["cluster", "check", "-o", "tsv"]).exits_with(0).prints("cluster in ZooKeeper\tpass");
    let extra = format!("\n[[nodes]]\nid = 9\nhost = \"kq9\"\naddress = \"{}\"\nport = 19092\n", address(3));
    stage.write("larger.toml", &(topology_text(stage) + &extra));
    stage.kq(&["cluster", "health", "--topology", "larger.toml"]).exits_with(10).prints("broker 9 has not registered");

    stage.kq(&["cluster", "stop", "-N", "kq1"]).exits_with(0);
    wait_until("broker 0 is fenced", || stage.kq(&HEALTH).stdout.contains("down: broker 0"));
    let table = stage.kq(&HEALTH).exits_with(10).stdout;
    let summary = table.lines().find(|line| line.starts_with("unhealthy"));
    assert_eq!(summary.and_then(|line| line.split_whitespace().nth(3)), Some("id=0"), "{table}");
    stage.kq(&["cluster", "status"]).exits_with(10).prints("kq1 is down");
    stage.kq(&["cluster", "stop"]).exits_with(0);
    stage.kq(&["cluster", "start"]).exits_with(0);

    let before = pids(stage);
    stage.kq(&["cluster", "restart", "--rolling"]).exits_with(0);
    let after = pids(stage);
    assert!(before.iter().zip(&after).all(|(old, new)| old != new && *new > 0), "{before:?} {after:?}");

    let changed = topology_text(stage).replace("\"num.partitions\" = 3", "\"num.partitions\" = 5");
    stage.write("cluster.toml", &changed);
    stage.kq(&["cluster", "apply"]).exits_with(0);
    stage.kq(&["cluster", "upgrade", &next(), "-y"]).exits_with(0);
    stage.kq(&["cluster", "status"]).exits_with(0).prints("healthy").prints(&next());
    assert!(stage.machines[1].read("/opt/kq/config/server.properties").contains("\nnum.partitions=5\n"));
    let read = stage.kq(&["console-consumer", "-C", "prod", "-t", "orders", "--from-beginning", "-e"]).exits_with(0);
    let mut records: Vec<&str> = read.stdout.lines().collect();
    records.sort_unstable();
    assert_eq!(records, ["a", "b", "c"]);
}

/// Gives the data directories another cluster id, as a wrong chroot in the topology would.
fn keeps_the_znodes_of_another_cluster(stage: &Stage) {
    stage.kq(&["cluster", "stop"]).exits_with(0);
    for machine in &stage.machines {
        let meta = machine.read(META);
        let id = meta.lines().find(|line| line.starts_with("cluster.id=")).expect("a cluster id");
        fs::write(machine.path(META), meta.replace(id, "cluster.id=9xQzz8zqQyqVxNRmB2XKcA")).expect("meta.properties");
    }
    stage.kq(&["cluster", "check", "-o", "tsv"]).exits_with(3).prints("cluster in ZooKeeper\tfail");
    stage.kq(&DESTROY).exits_with(0).prints("kept the znodes: they belong to cluster");
    stage.link_agents();
}

fn without_the_ensemble(stage: &Stage) {
    let health = [&HEALTH[..], &["--timeout", "4s"]].concat();
    wait_until("the hint names ZooKeeper", || stage.kq(&health).stderr.contains("majority of the ZooKeeper servers"));
    let checked = stage.kq(&["cluster", "check", "-o", "tsv"]).exits_with(3).stdout;
    assert_eq!(checked.matches("ZooKeeper is reachable\tfail").count(), 3, "{checked}");

    // The data directories stay, because a later attempt needs their cluster id.
    stage.kq(&DESTROY).exits_with(1).prints("cannot reach ZooKeeper").prints("--keep-znodes");
    assert!(stage.machines.iter().all(|machine| machine.path(META).exists()));
    // The data of Apache Kafka always stays.
    let kafka = stage.machines[0].path("/var/lib/kq");
    fs::remove_dir_all(&kafka).and_then(|()| fs::create_dir(&kafka)).expect("an empty directory");
    fs::write(kafka.join("meta.properties"), "version=0\nbroker.id=1\n").expect("Kafka's meta.properties");
    fs::write(kafka.join("recovery-point-offset-checkpoint"), "0\n0\n").expect("Kafka's checkpoint");
    stage.kq(&[&DESTROY[..], &["--keep-znodes"]].concat()).exits_with(0).prints("kept /var/lib/kq");
    let kept: Vec<bool> = stage.machines.iter().map(|machine| machine.path(META).exists()).collect();
    assert_eq!(kept, [true, false, false]);
}

fn names_the_minimum_version(stage: &Stage) {
    let _server = zookeeper::start_old(stage);
    let check = ["cluster", "check", "--category", "net", "-o", "tsv"];
    stage.kq(&check).exits_with(3).prints("ZooKeeper version\tfail").prints("3.5 or later");
}

fn topology_text(stage: &Stage) -> String {
    fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology")
}

/// The number of znodes on the first server.
fn znode_count(ensemble: &Ensemble) -> usize {
    let mut count = None;
    wait_until("ZooKeeper reports its znodes", || {
        count = ensemble.servers[0].status().lines().find_map(|line| line.strip_prefix("Node count: ")?.parse().ok());
        count.is_some()
    });
    count.expect("a count")
}

#[track_caller]
fn wait_until(what: &str, mut is_true: impl FnMut() -> bool) {
    let deadline = Instant::now() + HANG;
    while !is_true() {
        assert!(Instant::now() < deadline, "timed out waiting until {what}");
        std::thread::sleep(Duration::from_millis(50));
    }
}
