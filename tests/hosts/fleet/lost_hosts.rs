//! Hosts that lose their disks or die: the refusal to form a second cluster, `kq cluster recover` and
//! `kq cluster replace`.

use crate::cluster::topology;
use crate::faults::on;
use crate::machine::Machine;
use crate::net::address;
use crate::rolling::eventually;
use crate::scale::{file, kill_and_resume, rows, three_of_four, voters};
use crate::stage::Stage;
use crate::{Story, secure, zookeeper};
use rustix::process::Pid;
use std::fs;
use std::ops::Range;
use std::path::PathBuf;

pub const STORIES: &[Story] = &[
    ("recover_unreachable_hosts", 4, unreachable_hosts),
    ("recover_wiped_hosts", 3, wiped_hosts),
    ("recover_other_cluster", 3, other_cluster),
    ("recover_metadata_disks", 3, metadata_disks),
    ("replace_dead_host", 4, replace_on_raft),
    ("soak_recover_from_broker", 3, from_broker),
    ("soak_replace_zookeeper", 4, replace_on_zookeeper),
];

const DATA: &str = "/var/lib/kq";
const DEPLOY: [&str; 3] = ["cluster", "deploy", "--start"];
/// The number of records that a story writes before the hosts fail, and again afterwards.
const RECORDS: u32 = 100;
const COMMITTED_OFFSET: u32 = 7;

/// Deploys the cluster, writes records to both partitions of `orders` and commits offsets. Returns the cluster ID.
fn deploy_and_fill(stage: &Stage) -> String {
    stage.kq(&DEPLOY).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "-p", "2", "--wait"]).exits_with(0);
    produce(stage, "0", 0..RECORDS / 2);
    produce(stage, "1", RECORDS / 2..RECORDS);
    let offset = COMMITTED_OFFSET.to_string();
    stage.kq(&["group", "seek", "-C", "prod", "billing", "--topic", "orders", "--to", &offset, "-y"]).exits_with(0);
    cluster_id(&stage.machines[0])
}

/// Writes these numbers to a partition of `orders`.
pub fn produce(stage: &Stage, partition: &str, numbers: Range<u32>) {
    stage.write("numbers", &numbers.map(|number| number.to_string() + "\n").collect::<String>());
    stage.kq(&["console-producer", "-C", "prod", "-t", "orders", "-p", partition, "--file", "numbers"]).exits_with(0);
}

/// Checks that the cluster accepts writes, and has every record and offset of [`deploy_and_fill`].
fn assert_restored(stage: &Stage) {
    produce(stage, "0", RECORDS..2 * RECORDS);
    let read = stage.kq(&["console-consumer", "-C", "prod", "-t", "orders", "--from-beginning", "-e"]).exits_with(0);
    let mut numbers: Vec<u32> = read.stdout.lines().map(|line| line.parse().expect("a number")).collect();
    numbers.sort_unstable();
    assert_eq!(numbers, (0..2 * RECORDS).collect::<Vec<_>>());
    let lag = rows(stage, &["group", "lag", "billing", "--by", "partition"]);
    let offsets: Vec<_> = lag.as_array().expect("rows").iter().map(|row| row["current_offset"].as_u64()).collect();
    assert_eq!(offsets, [Some(u64::from(COMMITTED_OFFSET)); 2]);
    stage.kq(&["cluster", "status"]).exits_with(0);
}

fn cluster_id(machine: &Machine) -> String {
    let properties = machine.read(&format!("{DATA}/meta.properties"));
    properties.lines().find_map(|line| line.strip_prefix("cluster.id=")).expect("a cluster ID").to_owned()
}

fn kqd(machine: &Machine) -> Vec<Pid> {
    machine.processes("bin/kqd --config")
}

/// Cuts the power of a machine, and boots it without these directories.
fn wipe(stage: &mut Stage, index: usize, dirs: &[&str]) {
    stage.machines[index].reboot();
    for dir in dirs {
        fs::remove_dir_all(stage.machines[index].path(dir)).expect("the directory is removed");
    }
}

/// Cuts the power of a machine. ssh then fails at once, which saves the wait for a timeout.
pub fn cut_off(stage: &mut Stage, index: usize) {
    stage.machines[index].reboot();
    stage.close_ssh_connections();
    let config = fs::read_to_string(stage.home.join("ssh_config")).expect("the ssh configuration");
    stage.write("ssh_config", &format!("Host {}\n  Port 1\n{config}", stage.machines[index].name));
}

/// The entries of the data directory whose names begin with `prefix`.
fn data_entries(machine: &Machine, prefix: &str) -> Vec<PathBuf> {
    let entries = fs::read_dir(machine.path(DATA)).expect("the data directory").flatten();
    entries.filter(|entry| entry.file_name().to_string_lossy().starts_with(prefix)).map(|entry| entry.path()).collect()
}

/// Two of three hosts are wiped, one of them with its installation. kq is killed during the recovery.
fn wiped_hosts(stage: &mut Stage) {
    topology(stage);
    let id = deploy_and_fill(stage);
    stage.kq(&["cluster", "recover", "-y"]).exits_with(3).prints("has not lost its quorum");
    wipe(stage, 1, &[DATA]);
    wipe(stage, 2, &[DATA, "/opt/kq"]);
    for command in [&DEPLOY[..], &["cluster", "start", "-N", "kq2"], &["cluster", "restart"]] {
        stage.kq(command).exits_with(3).prints("could form a new, empty cluster").prints("kq cluster recover");
    }
    stage.kq(&["cluster", "recover"]).exits_with(2).prints("kq1 has the latest metadata").prints("add -y");
    let survivor = kqd(&stage.machines[0]);
    stage.kq(&["cluster", "recover", "--dry-run"]).exits_with(0).prints("Rebuild the quorum from the metadata of kq1");
    assert_eq!(kqd(&stage.machines[0]), survivor);
    assert!(!stage.machines[2].path("/opt/kq").exists() && kqd(&stage.machines[1]).is_empty());

    kill_and_resume(stage, &["cluster", "recover", "-y"], "+ Start kqd");
    assert_eq!(data_entries(&stage.machines[0], "metadata-before-recovery-").len(), 1, "the quorum is rebuilt once");
    assert_restored(stage);
    assert_eq!(voters(stage), 3);
    assert!(stage.machines.iter().all(|machine| cluster_id(machine) == id));

    // With all data gone, only kq's record shows that the cluster existed.
    (0..3).for_each(|index| wipe(stage, index, &[DATA]));
    stage.kq(&DEPLOY).exits_with(3).prints(&format!("records cluster ID {id}")).prints("kq cluster destroy");
    stage.kq(&["cluster", "recover", "-y"]).exits_with(3).prints("no reachable host has the metadata");
    stage.kq(&["cluster", "destroy", "--yes-name", "prod"]).exits_with(0);
    stage.link_agents();
    stage.kq(&[&DEPLOY[..], &["--dry-run"]].concat()).exits_with(0);
}

/// The metadata logs have their own disks, of which two are lost.
fn metadata_disks(stage: &mut Stage) {
    const METADATA: &str = "/var/lib/kq-metadata";
    topology(stage);
    stage.edit("cluster.toml", "\n[server]\n", &format!("\n[server]\n\"metadata.log.dir\" = \"{METADATA}\"\n"));
    deploy_and_fill(stage);
    assert!(stage.machines.iter().all(|machine| machine.path(METADATA).join("__cluster_metadata-0").is_dir()));

    stage.edit("cluster.toml", METADATA, "/var/lib/elsewhere");
    stage.run("cluster apply").exits_with(3).prints("contains the metadata log but is no longer listed");
    stage.edit("cluster.toml", "/var/lib/elsewhere", METADATA);

    (1..3).for_each(|index| wipe(stage, index, &[METADATA]));
    stage.run("cluster recover -y").exits_with(0);
    assert_restored(stage);

    stage.run("cluster destroy --yes-name prod").exits_with(0);
    stage.link_agents();
    assert!(stage.machines.iter().all(|machine| !machine.path(METADATA).exists()));
}

/// Two of three hosts are unreachable. After the recovery, one is replaced and the other returns with its old data.
fn unreachable_hosts(stage: &mut Stage) {
    three_of_four(stage);
    let id = deploy_and_fill(stage);
    let ssh_config = fs::read_to_string(stage.home.join("ssh_config")).expect("the ssh configuration");
    cut_off(stage, 1);

    // A host that refuses the login may have all of its data.
    stage.machines[2].reboot();
    stage.write("ssh_config", &format!("Host kq3\n  User nobody\n{}", stage.read("ssh_config")));
    stage.run("cluster recover -y").exits_with(4).prints("Permission denied").prints("give them up with -x");

    cut_off(stage, 2);
    stage.kq(&["cluster", "recover", "-y"]).exits_with(0).prints("it may have newer metadata");
    stage.kq(&["cluster", "replace", "kq2", "kq4", "--address", &address(4), "-y"]).exits_with(0);

    stage.write("ssh_config", &ssh_config);
    let before = [0, 3].map(|index| kqd(&stage.machines[index]));
    stage.kq(&["cluster", "start"]).exits_with(3).prints("kq3 has metadata from before a recovery");
    stage.kq(&["cluster", "recover", "-y"]).exits_with(0).prints("make kq3 rejoin cluster prod");
    assert_eq!([0, 3].map(|index| kqd(&stage.machines[index])), before);
    assert_restored(stage);
    assert_eq!((voters(stage), cluster_id(&stage.machines[3])), (3, id));
}

/// Hosts that lack their data and the cluster's ID start by themselves while the survivor is down, form another cluster and accept records.
fn other_cluster(stage: &mut Stage) {
    topology(stage);
    let id = deploy_and_fill(stage);
    wipe(stage, 0, &[]);
    (1..3).for_each(|index| wipe(stage, index, &[DATA]));
    let boot = "/opt/kq/current/bin/kq --keep /opt/kq/config/server.properties /var/log/kq/kqd.err";
    for host in ["kq2", "kq3"] {
        on(stage, host, &format!("rm /opt/kq/config/cluster.id && install -d -o kq {DATA}"));
        on(stage, host, &format!("setpriv --reuid kq --regid kq --clear-groups {boot} </dev/null >/dev/null 2>&1 &"));
    }
    // The other cluster has no users, but accepts a node's key.
    stage.write("node.pem", &stage.machines[1].read("/opt/kq/config/node.pem"));
    stage.write(
        "node.properties",
        "security.protocol=SSL\nssl.keystore.location=node.pem\nssl.truststore.location=prod-secrets/ca.pem\n",
    );
    let as_node = |line: &str| stage.run(&format!("{line} -b {}:9094 --command-config node.properties", address(2)));
    eventually("the other cluster has both brokers", || as_node("topic create strays -p 1 -r 2 --wait").code == 0);
    stage.write("record", "kept aside\n");
    as_node("console-producer -t strays --file record").exits_with(0);

    let conflict = format!("kq2 has data of cluster ID {}, not {id}", cluster_id(&stage.machines[1]));
    stage.kq(&["cluster", "status"]).exits_with(10).prints(&conflict).prints("kq cluster recover");
    stage.kq(&["cluster", "start"]).exits_with(3).prints(&conflict);
    // The operator's machine and the hosts record the right ID. Without both records, the operator must name it.
    let record = stage.home.join("config/clusters/prod.id.json");
    fs::remove_file(&record).expect("the record");
    stage.kq(&["cluster", "recover", "--dry-run"]).exits_with(0).prints(&conflict);
    fs::remove_file(&record).expect("the record");
    stage.kq(&["xcall", "rm", "/opt/kq/config/topology.json"]).exits_with(0);
    stage.kq(&["cluster", "recover", "-y"]).exits_with(3).prints("--cluster-id");
    let recovered = stage.kq(&["cluster", "recover", "--cluster-id", &id, "-y"]).exits_with(0);
    recovered.prints("Move the other cluster's data aside");
    assert_restored(stage);
    assert_eq!(voters(stage), 3);
    for machine in &stage.machines[1..] {
        let log = data_entries(machine, "other-cluster.")[0].join("strays-0/00000000000000000000.log");
        assert!(String::from_utf8_lossy(&fs::read(log).expect("a segment")).contains("kept aside"));
        assert_eq!(cluster_id(machine), id);
    }
}

/// The only controller of a secured cluster is wiped, so the metadata and its users come from a broker.
fn from_broker(stage: &mut Stage) {
    secure::init(stage, &[]);
    let mut text = file(stage).replace("[global]\n", "[global]\nuser = \"kqd\"\n");
    text = text.replace("factor\" = 3\n", "factor\" = 2\n\"offsets.topic.replication.factor\" = 2\n");
    for (id, role) in [(1, "controller"), (2, "broker"), (3, "broker")] {
        text = text.replace(&format!("id = {id}\n"), &format!("id = {id}\nroles = [\"{role}\"]\n"));
    }
    stage.write("cluster.toml", &text);
    let id = deploy_and_fill(stage);
    wipe(stage, 0, &[DATA, "/opt/kq"]);
    stage.kq(&DEPLOY).exits_with(3).prints("the metadata is on kq2, kq3");
    stage.kq(&["cluster", "recover", "-y"]).exits_with(0);
    assert_restored(stage);
    assert_eq!(cluster_id(&stage.machines[0]), id);
    assert!(!stage.machines[0].path("/opt/kq/config/metadata-export").exists());
}

fn replace_on_raft(stage: &mut Stage) {
    three_of_four(stage);
    replace(stage);
    assert_eq!(voters(stage), 3);
}

fn replace_on_zookeeper(stage: &mut Stage) {
    let ensemble = zookeeper::start(stage);
    zookeeper::topology(stage, &ensemble, &[]);
    replace(stage);
    stage.kq(&["cluster", "recover"]).exits_with(2).prints("does not apply");

    // A broker with a new disk finds the running cluster through the secured inter-broker listener.
    stage.kq(&["cluster", "stop", "-N", "kq3", "-y"]).exits_with(0);
    on(stage, "kq3", &format!("test -s /opt/kq/config/cluster.id && find {DATA} -mindepth 1 -delete"));
    stage.kq(&["cluster", "start"]).exits_with(0);
    eventually("the broker has copied its replicas", || stage.kq(&["cluster", "status"]).code == 0);
}

/// Replaces the second of three hosts with a fourth. kq is killed in the middle of the command.
fn replace(stage: &mut Stage) {
    stage.write("cluster.toml", &file(stage).replace("host = \"kq2\"\n", "host = \"kq2\" # Second room.\n"));
    deploy_and_fill(stage);
    let original = file(stage);
    let fourth = address(4);
    let command = ["cluster", "replace", "kq2", "kq4", "--address", &fourth];
    let with = |flag: &'static str| [&command[..], &[flag]].concat();
    stage.kq(&with("-y")).exits_with(3).prints("kqd on kq2 is running");
    stage.kq(&["cluster", "replace", "kq2", "kq3"]).exits_with(2).prints("kq3 is already in");
    stage.kq(&["cluster", "replace", "kq[1-2]", "kq4"]).exits_with(2).prints("must each name one host");

    cut_off(stage, 1);
    // If the host had the controller, the refusal names the host only after the next election.
    eventually("the removal is refused in favour of a replacement", || {
        stage.kq(&["cluster", "scale-in", "kq2", "--dead", "-y"]).stderr.contains("kq cluster replace kq2 NEW")
    });
    eventually("broker 2 is fenced", || stage.kq(&with("--dry-run")).code == 0);
    assert!(file(stage) == original && !stage.machines[3].path("/opt/kq").exists(), "a dry run changes nothing");

    let before = [0, 2].map(|index| kqd(&stage.machines[index]));
    kill_and_resume(stage, &with("-y"), "+ Distribute release");
    let fields = |id: i32| format!("host = \"kq{id}\" # Second room.\naddress = \"{}\"\n", address(id));
    assert_eq!(file(stage), original.replace(&fields(2), &fields(4)));
    stage.kq(&["profile", "list"]).exits_with(0).prints(&fourth);
    assert_restored(stage);
    // The other hosts have the new configuration in effect, so apply restarts nothing.
    stage.kq(&["cluster", "apply"]).exits_with(0);
    assert_eq!([0, 2].map(|index| kqd(&stage.machines[index])), before);
}
