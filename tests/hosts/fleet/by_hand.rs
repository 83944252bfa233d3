//! A cluster that is set up as Kafka tutorials teach: unpack, edit, `xsync`, and Kafka's scripts over ssh.

use crate::release::pack;
use crate::stage::{CommandOutput, HANG, Stage};
use crate::{Story, zookeeper};
use std::fs;
use std::time::{Duration, Instant};

pub const STORIES: &[Story] = &[("by_hand", 3, by_hand)];

const CONFIG: &str = "/opt/module/kafka/config/server.properties";
const SERVER_LOG: &str = "/opt/module/kafka/logs/server.log";
const ZOOKEEPER: &str = "kq1:2181,kq2:2181,kq3:2181";
const HOSTS: [&str; 3] = ["kq1", "kq2", "kq3"];

/// Runs a shell command on a host, with the installation in `PATH`. `timeout` fails a session that stays open.
fn ssh(stage: &Stage, host: &str, script: &str) -> CommandOutput {
    let mut command = stage.command("timeout");
    command.args(["120", "ssh", "-F", "ssh_config", "-o", "StrictHostKeyChecking=accept-new", host]);
    CommandOutput::run(command.arg(format!("export PATH=$PATH:/opt/module/kafka/bin; {script}")))
}

fn start(stage: &Stage, host: &str) -> CommandOutput {
    ssh(stage, host, &format!("/opt/module/kafka/bin/kafka-server-start.sh -daemon {CONFIG}"))
}

/// Waits until `server.log` of the machine at `index` contains `text`.
fn wait_for_log(stage: &Stage, index: usize, text: &str) {
    let machine = &stage.machines[index];
    let deadline = Instant::now() + HANG;
    while !machine.read(SERVER_LOG).contains(text) {
        assert!(Instant::now() < deadline, "no `{text}` on {}:\n{}", machine.name, machine.read(SERVER_LOG));
        std::thread::sleep(Duration::from_millis(20));
    }
}

/// Unpacks and edits the release on kq1, which can log in to the others, and copies it to them.
fn install(stage: &Stage) {
    let first = &stage.machines[0];
    fs::copy(stage.home.join("key"), first.path("/root/.ssh/id_ed25519")).expect("a key");
    let config = "KexAlgorithms curve25519-sha256\nCiphers aes128-gcm@openssh.com\n";
    fs::write(first.path("/root/.ssh/config"), config).expect("an ssh configuration");
    fs::copy(pack(stage), first.path("/root/kq.tar.gz")).expect("the archive");
    let unpack = "mkdir -p /opt/module && cd /opt/module && tar -zxf /root/kq.tar.gz && mv kq-* kafka && cd kafka \
                  && sha256sum --quiet -c MANIFEST && test -f config/zookeeper.properties";
    ssh(stage, "kq1", unpack).exits_with(0);
    let edit = format!(
        "sed -i -e 's|^log.dirs=.*|log.dirs=/opt/module/kafka/logs|' \
         -e 's|^#zookeeper.connect=.*|zookeeper.connect={ZOOKEEPER}|' {CONFIG}"
    );
    ssh(stage, "kq1", &edit).exits_with(0);
    ssh(stage, "kq1", "cd /opt/module && xsync kafka/").exits_with(0).prints("copying to kq2, kq3 (from zookeeper");
}

fn by_hand(stage: &mut Stage) {
    let _ensemble = zookeeper::start(stage);
    install(stage);
    start(stage, "kq1").exits_with(0);
    wait_for_log(stage, 0, "serving clients at PLAINTEXT://kq1:9092");

    // The copies still have broker.id=0.
    let duplicate = "duplicate broker.id 0: the running broker at kq1:9092";
    let refused = start(stage, "kq2");
    // On a busy machine the script may return before the broker has reached ZooKeeper.
    if !refused.stderr.contains("is still starting") {
        refused.exits_with(1).prints(duplicate);
    }
    wait_for_log(stage, 1, duplicate);
    for (id, host) in HOSTS.into_iter().enumerate().skip(1) {
        ssh(stage, host, &format!("sed -i 's/^broker.id=0$/broker.id={id}/' {CONFIG}")).exits_with(0);
        start(stage, host).exits_with(0);
        wait_for_log(stage, id, "serving clients");
    }
    let processes = stage.kq(&["ps", "-N", "kq[1-3]", "-o", "tsv"]).exits_with(0).stdout;
    assert_eq!(processes.lines().filter(|line| line.contains("9092")).count(), 3, "{processes}");

    let topics = "sh /opt/module/kafka/bin/kafka-topics.sh --zookeeper kq1:2181 --topic first";
    ssh(stage, "kq1", &format!("{topics} --create --replication-factor 3 --partitions 1"))
        .exits_with(0)
        .prints("Created topic first.");
    ssh(stage, "kq1", &format!("{topics} --describe")).exits_with(0).prints("ReplicationFactor: 3");
    ssh(stage, "kq2", "printf 'hello\\nworld\\n' | kafka-console-producer.sh --broker-list kq1:9092 --topic first")
        .exits_with(0);
    let consume = "kafka-console-consumer.sh --bootstrap-server kq1:9092 --topic first --from-beginning";
    assert_eq!(ssh(stage, "kq3", &format!("{consume} --max-messages 2")).exits_with(0).stdout, "hello\nworld\n");
    assert!(stage.machines.iter().all(|machine| machine.path("/opt/module/kafka/logs/first-0").is_dir()));

    let logs = |text: &str| stage.kq(&["logs", "--hosts", "kq1,kq2,kq3", "--grep", text]).exits_with(0);
    assert_eq!(logs("serving clients").prints(SERVER_LOG).stdout.lines().count(), 3);
    // Copying again leaves the IDs, the data and the logs of the other hosts alone.
    ssh(stage, "kq1", "cd /opt/module && xsync kafka/")
        .exits_with(0)
        .prints("it would change node.id (broker.id) from 2 to 0")
        .prints("it is a broker's data directory");
    assert!(stage.machines[2].read("/opt/module/kafka/logs/meta.properties").contains("node.id=2\n"));
    let ids = ssh(stage, "kq1", &format!("xcall.sh grep ^broker.id {CONFIG}")).exits_with(0);
    ids.prints("kq1 | broker.id=0").prints("kq3 | broker.id=2");

    for host in HOSTS {
        ssh(stage, host, "kafka-server-stop.sh stop").exits_with(0);
    }
    ssh(stage, "kq1", "kafka-server-stop.sh").exits_with(1).prints("No kafka server to stop");
    assert_eq!(logs("stopped cleanly").stdout.lines().count(), 3);
}
