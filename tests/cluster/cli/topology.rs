//! Creating, validating and showing `cluster.toml`. Errors name the file, the line, and both sides of a conflict.

use crate::transcript::{kq, scratch, transcript};
use expect_test::{Expect, expect};
use std::sync::atomic::{AtomicUsize, Ordering};

/// Gives each test its own directory, because tests run in parallel.
static NEXT: AtomicUsize = AtomicUsize::new(0);

/// Runs command lines in a directory whose `cluster.toml` contains `text`.
fn check(text: &str, lines: &str, expected: Expect) {
    check_with("cluster.toml", text, lines, expected);
}

/// Runs command lines in a directory whose only file is `name`.
fn check_with(name: &str, text: &str, lines: &str, expected: Expect) {
    let home = scratch("topology").join(NEXT.fetch_add(1, Ordering::Relaxed).to_string());
    std::fs::create_dir_all(&home).unwrap();
    std::fs::write(home.join(name), text).unwrap();
    let run = |line: &str| {
        let output = kq("topology").current_dir(&home).args(line.split_whitespace()).output().unwrap();
        transcript(line, &output, None)
    };
    expected.assert_eq(&lines.lines().map(|line| run(line.trim())).collect::<String>());
}

const THREE: &str = r#"[cluster]
name = "prod"

[server]
"min.insync.replicas" = 2

[[nodes]]
id = 1
host = "kq1"

[[nodes]]
id = 2
host = "kq2"

[[nodes]]
id = 3
host = "kq3"
"#;

#[test]
fn a_command_warns_if_it_does_not_address_the_nearby_cluster() {
    let home = scratch("nearby");
    std::fs::create_dir_all(&home).unwrap();
    let listener = std::net::TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let same = format!("[cluster]\nname = 'prod'\n[[nodes]]\nid = 1\nhost = '127.0.0.1'\nport = {}\n", address.port());
    for (file, line, warns) in [
        (THREE, "health", true),
        (THREE, "heal status", true),
        (THREE, "rebalance --dry-run", true),
        (THREE, &format!("health -b {address}"), false),
        (&same, "health", false),
    ] {
        std::fs::write(home.join("cluster.toml"), file).unwrap();
        assert!(kq("nearby").current_dir(&home).args(["cluster", "validate"]).output().unwrap().status.success());
        let mut command = kq("nearby");
        command.current_dir(&home).env("KQ_BOOTSTRAP_SERVER", address.to_string());
        let output = command.arg("cluster").args(line.split(' ')).args(["--timeout", "200ms"]).output().unwrap();
        let warning = format!("connecting to {address}, which is not listed in cluster.toml; for cluster prod");
        assert_eq!(String::from_utf8_lossy(&output.stderr).contains(&warning), warns, "{line}: {output:?}");
    }
}

#[test]
fn a_topology_is_shown() {
    check(
        THREE,
        "cluster validate\ncluster show\ncluster show --rendered id=2\ncluster show --rendered kq7",
        expect![[r#"
            $ kq cluster validate
            cluster.toml is valid: cluster prod on kq1, kq2, kq3
            exit 0
            $ kq cluster show
            ID  HOST  ROLES              RACK  ADDRESS  PORT  CONTROLLER-PORT  DATA-DIRS
            1   kq1   broker,controller  -     kq1      9092  9093             /var/lib/kq
            2   kq2   broker,controller  -     kq2      9092  9093             /var/lib/kq
            3   kq3   broker,controller  -     kq3      9092  9093             /var/lib/kq
            exit 0
            $ kq cluster show --rendered id=2
            # Node 2 of cluster prod, made by kq from cluster.toml: change it there, then `kq cluster apply`.
            node.id=2
            process.roles=broker,controller
            controller.quorum.voters=1@kq1:9093,2@kq2:9093,3@kq3:9093
            controller.listener.names=CONTROLLER
            listeners=PLAINTEXT://:9092,CONTROLLER://:9093
            log.dirs=/var/lib/kq
            server.log.dir=/var/log/kq
            advertised.listeners=PLAINTEXT://kq2:9092
            min.insync.replicas=2
            exit 0
            $ kq cluster show --rendered kq7
            ! error: there is no node kq7
            exit 2
        "#]],
    );
}

#[test]
fn validation_errors_are_reported() {
    let wrong = |from: &str, to: &str, expected: Expect| {
        assert!(THREE.contains(from), "{from}");
        check(&THREE.replacen(from, to, 1), "cluster validate", expected);
    };
    wrong(
        "name =",
        "nmae =",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:2: unknown field `nmae`, expected one of `name`, `version`, `id`
            !   hint:  `kq cluster init --help` describes the topology format
            exit 2
        "#]],
    );
    wrong(
        "id = 2",
        "id = 1",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:12: id 1 is already used by the node on line 8
            !   hint:  every node needs a unique, permanent id
            exit 2
        "#]],
    );
    wrong(
        "\"kq3\"",
        "\"kq1\"",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:17: host kq1 is already listed on line 9
            !   hint:  use one node per host: nodes on the same host would fail together
            exit 2
        "#]],
    );
    wrong(
        "\"kq3\"",
        "\"admin@kq2\"",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:17: kq2:9092 is already used by the node on line 13
            !   hint:  use one node per machine: nodes on the same machine would fail together
            exit 2
        "#]],
    );
    wrong(
        "\"kq3\"",
        "\"kq3\"\nport = 9093",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:18: port 9093 is both the client port and the controller port of node 3
            !   hint:  port and controller_port must differ
            exit 2
        "#]],
    );
    wrong(
        "replicas\" = 2",
        "replicas\" = 4",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:5: min.insync.replicas = 4, but there are only 3 brokers
            !   hint:  add brokers, or lower the value
            exit 2
        "#]],
    );
    wrong(
        "replicas\" = 2",
        "replicas\" = 2\n\"default.replication.factor\" = 1",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:5: min.insync.replicas = 2 exceeds default.replication.factor = 1 on line 6
            !   hint:  topics would reject acks=all: lower min.insync.replicas or raise the replication factor
            exit 2
        "#]],
    );
    wrong(
        "insync",
        "in.sync",
        expect![[r#"
            $ kq cluster validate
            ! error: cluster.toml:5: node 1 (kq1): unknown setting min.in.sync.replicas
            !   hint:  did you mean min.insync.replicas?
            exit 2
        "#]],
    );
}

#[test]
fn a_zookeeper_topology_has_only_brokers() {
    check(
        THREE,
        "cluster init --hosts a,b --zookeeper z:x --file new.toml
         cluster init --hosts a,b --zookeeper z1,z2/kq --file new.toml
         cluster validate --topology new.toml
         cluster show --topology new.toml",
        expect![[r#"
            $ kq cluster init --hosts a,b --zookeeper z:x --file new.toml
            ! error: 'z:x' is not a ZooKeeper connection string
            !   hint:  write host1:2181,host2:2181/chroot
            exit 2
            $ kq cluster init --hosts a,b --zookeeper z1,z2/kq --file new.toml
            ! created a CA and the admin's password in prod-secrets; keep a private backup of it
            ! wrote new.toml with hosts a, b; next: kq dist, then kq cluster start
            exit 0
            $ kq cluster validate --topology new.toml
            new.toml is valid: cluster prod on a, b, with ZooKeeper at z1,z2/kq
            exit 0
            $ kq cluster show --topology new.toml
            ID  HOST  ROLES   RACK  ADDRESS  PORT  CONTROLLER-PORT  DATA-DIRS
            1   a     broker  -     a        9092  -                /var/lib/kq
            2   b     broker  -     b        9092  -                /var/lib/kq
            exit 0
        "#]],
    );
}

#[test]
fn init_reports_a_cluster_that_cannot_lose_a_host() {
    check_with(
        "server.properties",
        "default.replication.factor=2\noffsets.topic.replication.factor=1\n",
        "cluster init --hosts a b c
         cluster init --hosts a b
         cluster init test --hosts a,b --from server.properties --file test.toml",
        expect![[r#"
            $ kq cluster init --hosts a b c
            ! error: unexpected arguments: b c
            !   hint:  separate hosts with commas, as in --hosts a,b,c
            exit 2
            $ kq cluster init --hosts a b
            ! warning: b is the cluster's name, and a is its only host (hint: for two hosts, remove cluster.toml and pass --hosts a,b)
            ! created a CA and the admin's password in b-secrets; keep a private backup of it
            ! wrote cluster.toml with hosts a; next: kq dist, then kq cluster start
            exit 0
            $ kq cluster init test --hosts a,b --from server.properties --file test.toml
            ! test is the cluster's name, and not one of its hosts
            ! warning: server.properties: with these settings, topics get one replica and go offline with one host (hint: under [server], set "offsets.topic.replication.factor" to 2 before the first start)
            ! wrote test.toml with hosts a, b; next: kq cluster check
            exit 0
        "#]],
    );
}

#[test]
fn a_topology_is_imported_from_server_properties() {
    check_with(
        "server.properties",
        "\u{feff}broker.id=0\r\nlog.dirs=/opt/module/kafka/logs\r\nzookeeper.connect=hadoop102:2181,hadoop103:2181\r\n\
         log.retention.hours=168\r\nlog.retention.hour=1\r\n",
        "cluster init --from server.properties --hosts hadoop102,hadoop103,hadoop104
         cluster show --rendered hadoop104",
        expect![[r#"
            $ kq cluster init --from server.properties --hosts hadoop102,hadoop103,hadoop104
            ! warning: server.properties:5: unknown setting log.retention.hour: left out (hint: did you mean log.retention.hours?)
            ! warning: server.properties: with these settings, topics get one replica and go offline with one host (hint: under [server], set "default.replication.factor" to 3 before the first start)
            ! wrote cluster.toml with hosts hadoop102, hadoop103, hadoop104; next: kq cluster check
            exit 0
            $ kq cluster show --rendered hadoop104
            # Node 2 of cluster prod, made by kq from cluster.toml: change it there, then `kq cluster apply`.
            node.id=2
            listeners=PLAINTEXT://:9092
            log.dirs=/opt/module/kafka/logs
            server.log.dir=/var/log/kq
            advertised.listeners=PLAINTEXT://hadoop104:9092
            log.retention.hours=168
            self.healing.enable=true
            zookeeper.connect=hadoop102:2181,hadoop103:2181
            exit 0
        "#]],
    );
}

#[test]
fn nothing_is_imported_from_a_file_that_kqd_refuses() {
    check_with(
        "server.properties",
        "broker.id=0\nnum.partitions=0\nlisteners=SSL://:9093\n",
        "cluster init --from server.properties --hosts a\ncluster validate",
        expect![[r#"
            $ kq cluster init --from server.properties --hosts a
            ! error: server.properties:2: Invalid value 0 for configuration num.partitions: Value must be at least 1
            !   cause: also server.properties:3: Listener SSL uses SSL and has no keystore
            exit 2
            $ kq cluster validate
            ! error: there is no cluster.toml in the current directory
            !   hint:  create one with `kq cluster init --hosts a,b,c`, get a cluster's with `kq cluster pull HOST`, or give its path with --topology or KQ_TOPOLOGY
            exit 2
        "#]],
    );
}
