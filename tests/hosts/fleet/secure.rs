//! Clusters with a `[security]` section: deployment, certificate rotation, and securing a running cluster.

use crate::cluster::pids;
use crate::diagnostics::{check_bundle, check_metrics_port};
use crate::net::address;
use crate::programs::kq_path;
use crate::scale::kill_and_resume;
use crate::stage::Stage;
use crate::{Story, zookeeper};
use std::fs;
use std::io::Write;
use std::os::unix::fs::MetadataExt;
use std::process::Stdio;
use std::time::Duration;

pub const STORIES: &[Story] = &[
    ("secure_deploy", 3, deploy),
    ("secure_new_ca", 3, new_authority),
    ("soak_secure_raft", 4, migrate_raft),
    ("soak_secure_zookeeper", 4, migrate_zookeeper),
];

const KEY_STORE: &str = "/opt/kq/config/node.pem";

/// Writes a topology of the first three machines, with their addresses.
pub fn init(stage: &Stage, flags: &[&str]) {
    stage.kq(&[&["cluster", "init", "--hosts", "kq1,kq2,kq3"][..], flags].concat()).exits_with(0);
    for id in 1..=3 {
        let host = format!("host = \"kq{id}\"\n");
        stage.edit("cluster.toml", &host, &format!("{host}address = \"{}\"\n", address(id)));
    }
}

/// Runs `work` while a producer with these connection flags writes to `orders`, and checks that no send fails.
pub fn under_load(stage: &Stage, connection: &[&str], work: impl FnOnce() + Send) {
    let mut producer = stage.command(kq_path());
    producer.args(["console-producer", "-t", "orders"]).args(connection);
    let mut producer = producer.stdin(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("a producer");
    let mut input = producer.stdin.take().expect("a pipe");
    let mut sent = 0;
    std::thread::scope(|scope| {
        let work = scope.spawn(work);
        while !work.is_finished() && writeln!(input, "{sent}").is_ok() {
            sent += 1;
            std::thread::sleep(Duration::from_millis(5));
        }
    });
    drop(input);
    let output = producer.wait_with_output().expect("the producer exits");
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(output.status.success() && stderr.contains(&format!("{sent} produced, 0 failed")), "{sent}: {stderr}");
}

fn deploy(stage: &mut Stage) {
    init(stage, &["--secure"]);
    stage.edit("cluster.toml", "[global]\n", "[global]\nuser = \"kqd\"\nmetrics_port = 9644\n");
    let deployed = stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "-p", "3"]).exits_with(0);

    let admin = stage.read("prod-secrets/admin.properties");
    let password = admin.split('"').nth(3).expect("a password");
    let journals = fs::read_dir(stage.home.join("config/runs")).expect("the journals").flatten();
    let mut texts: Vec<String> = journals.filter_map(|entry| fs::read_to_string(entry.path()).ok()).collect();
    texts.push(deployed.stderr);
    check_metrics_port(stage);
    texts.extend(check_bundle(stage).into_values());
    for machine in &stage.machines {
        texts.extend(["/opt/kq/config/server.properties", "/var/log/kq/server.log"].map(|path| machine.read(path)));
        let metadata = fs::metadata(machine.path(KEY_STORE)).expect("a key store");
        assert!((metadata.mode() & 0o777) == 0o600 && metadata.uid() != 0, "{metadata:?}");
    }
    assert!(texts.iter().all(|text| !text.contains(password) && !text.contains("PRIVATE KEY")));

    let broker = format!("{}:9092", address(1));
    stage.kq(&["topic", "list", "-b", &broker]).exits_with(6);
    stage.write("password", "of-alice\n");
    stage.write("alice.properties", &admin.replace("\"admin\"", "\"alice\"").replace(password, "of-alice"));
    stage.kq(&["user", "create", "-C", "prod", "alice", "--password-file", "password"]).exits_with(0);
    let alice = ["-b", broker.as_str(), "--command-config", "alice.properties"];
    stage.kq(&[&["console-producer", "-t", "orders"][..], &alice[..]].concat()).exits_with(1).prints("not authorized");
    stage.kq(&["acl", "add", "-C", "prod", "alice", "--producer", "--topic", "orders"]).exits_with(0);

    let key_stores = || stage.machines.iter().map(|machine| machine.read(KEY_STORE)).collect::<Vec<_>>();
    let processes = pids(stage);
    let old = key_stores();
    under_load(stage, &alice, || {
        stage.kq(&["cluster", "rotate-certs"]).exits_with(0).prints("on SASL_SSL, BROKER_TLS, CONTROLLER_TLS");
    });
    assert!(key_stores().iter().all(|new| !old.contains(new)));
    stage.kq(&["cluster", "apply"]).exits_with(0).prints("the user exists");
    assert_eq!(pids(stage), processes);
    stage.kq(&["cluster", "status"]).exits_with(0);
    stage.kq(&["cluster", "health", "--topology", "cluster.toml"]).exits_with(0);

    // The runbook for a lost admin password works on a host as it is written.
    let runbooks = include_str!("../../../docs/runbooks.md");
    let command = runbooks.split("```").find(|block| block.contains("user passwd admin -b")).expect("the runbook");
    let command = command.trim_start_matches("sh").replace("\\\n", "").replace("kq1:", &format!("{}:", address(1)));
    fs::write(stage.machines[0].path("/opt/kq/password"), "recovered\n").expect("a password file");
    let mut words = vec!["xcall", "-N", "kq1", "--"];
    words.extend(command.split_whitespace().chain(["--password-file", "/opt/kq/password"]));
    stage.kq(&words).exits_with(0);
    stage.write("recovered.properties", &admin.replace(password, "recovered"));
    stage.kq(&["user", "list", "-b", &broker, "--command-config", "recovered.properties"]).exits_with(0);

    // Neither another CA nor a missing section reaches a running cluster.
    stage.edit("cluster.toml", "[security]\n", "[security]\ndir = \"other\"\n");
    stage.kq(&["cluster", "init", "--secure-existing"]).exits_with(0).prints("is secured already");
    stage.kq(&["cluster", "rotate-certs"]).exits_with(3).prints("kqd trusts another CA");
    stage.edit("cluster.toml", "[security]\ndir = \"other\"\nmetrics_login", "# metrics_login");
    stage.kq(&["cluster", "apply", "-q"]).exits_with(3).prints("from security stage secured to plaintext");
}

/// Replaces the CA under load. Each step is tried too early, and is killed and resumed.
fn new_authority(stage: &mut Stage) {
    init(stage, &[]);
    for line in ["dist", "cluster start", "topic create -C prod orders -p 3"] {
        stage.run(line).exits_with(0);
    }
    assert!(stage.command("cp").args(["-r", "prod-secrets", "old"]).status().expect("cp").success());
    stage.run("profile use prod").exits_with(0);
    stage
        .run(&format!("profile create copy -b {}:9092 --command-config old/admin.properties", address(1)))
        .exits_with(0);
    stage.write("stolen.pem", &stage.machines[0].read(KEY_STORE));
    stage.write(
        "stolen.properties",
        "security.protocol=SSL\nssl.keystore.location=stolen.pem\nssl.truststore.location=prod-secrets/ca.pem\n",
    );
    let list = |port, file| stage.run(&format!("topic list -b {}:{port} --command-config {file}", address(2)));
    let rotate = |step, line| kill_and_resume(stage, &["cluster", "rotate-ca", step, "-y"], line);
    let processes = pids(stage);
    under_load(stage, &["-C", "prod"], || {
        stage.run("cluster rotate-ca reissue -y").exits_with(3).prints("rotate-ca trust");
        stage.run("cluster rotate-ca trust -N kq1").exits_with(0);
        stage.run("cluster rotate-ca reissue -y").exits_with(3).prints("does not trust the new CA");
        stage.run("cluster rotate-ca reissue -y -N kq1").exits_with(3).prints("would be cut off");
        let config = stage.read("ssh_config");
        stage.write("no_ssh", &format!("Host kq3\n  Port 1\n{config}"));
        stage.run("cluster rotate-ca reissue -y -x kq3 --ssh-config no_ssh").exits_with(3).prints("would be cut off");
        stage.run("cluster apply").exits_with(3).prints("finish `kq cluster rotate-ca trust`");
        rotate("trust", "+ Trust both");
        list(9092, "old/admin.properties").exits_with(0);
    });
    under_load(stage, &["-C", "prod"], || {
        stage.run("cluster rotate-ca drop").exits_with(3).prints("rotate-ca reissue");
        rotate("reissue", "+ Issue");
        list(9092, "old/admin.properties").exits_with(6);
        list(9094, "stolen.properties").exits_with(0);
        stage.run("cluster status").prints("the old CA is still trusted");
        rotate("drop", "+ Trust only");
    });
    assert_eq!(pids(stage), processes);
    list(9094, "stolen.properties").exits_with(6);
    list(9092, "prod-secrets/admin.properties").exits_with(0);
    stage.run("topic list -C copy").exits_with(0);

    // An operator with the old secrets cannot bring the old CA back, not even to a stopped node.
    stage.run("cluster stop -N kq3").exits_with(0);
    stage.write("old.toml", &stage.read("cluster.toml").replace("[security]\n", "[security]\ndir = \"old\"\n"));
    stage.run("cluster deploy -N kq3 --topology old.toml").exits_with(3).prints("the host has a newer CA");
    stage.run("xcall -N kq3 rm /opt/kq/config/ca.pem").exits_with(0);
    stage.run("cluster deploy -N kq3 --topology old.toml").exits_with(3).prints("the host has a newer CA");
    stage.run("cluster deploy --start").exits_with(0);
}

fn migrate_raft(stage: &mut Stage) {
    init(stage, &["--insecure"]);
    migrate(stage);
}

fn migrate_zookeeper(stage: &mut Stage) {
    let ensemble = zookeeper::start(stage);
    zookeeper::topology(stage, &ensemble, &["--insecure"]);
    migrate(stage);
}

/// Secures a running cluster under load, and then adds a host and removes it.
fn migrate(stage: &Stage) {
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "-p", "6"]).exits_with(0);
    let plaintext = (1..=3).map(|id| format!("{}:9092", address(id))).collect::<Vec<_>>().join(",");
    let apply = || {
        let before = pids(stage);
        stage.run("cluster apply").exits_with(0);
        assert!(pids(stage).iter().zip(before).all(|(new, old)| *new != old && *new != 0));
        stage.kq(&["cluster", "health", "-C", "prod", "--exit-when-healthy", "--timeout", "30s"]).exits_with(0);
    };
    under_load(stage, &["-b", &plaintext], || {
        stage.kq(&["cluster", "init", "--secure-existing"]).exits_with(0);
        apply();
        stage.edit("cluster.toml", "\"add-listeners\"", "\"secured\"");
        stage.run("cluster apply").exits_with(3).prints("which uses orders").prints("--cut-off-plaintext");
        stage.run("cluster apply -q --cut-off-plaintext").exits_with(3).prints("apply stage = \"move-nodes\"");
        stage.edit("cluster.toml", "\"secured\"", "\"move-nodes\"");
        apply();
    });
    under_load(stage, &["-C", "prod"], || {
        stage.edit("cluster.toml", "\"move-nodes\"", "\"secured\"");
        // The producer has moved to the secure listener.
        apply();
        stage.kq(&["cluster", "scale-out", "kq4", "--address", &address(4)]).exits_with(0);
        stage.kq(&["cluster", "scale-in", "kq4", "-y"]).exits_with(0);
    });
    stage.kq(&["topic", "list", "-b", &plaintext, "--timeout", "2s"]).prints("cannot connect");
    stage.kq(&["cluster", "destroy", "--yes-name", "prod"]).exits_with(0);
}
