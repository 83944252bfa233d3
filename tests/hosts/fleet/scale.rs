//! `kq cluster scale-out` and `scale-in`, with both metadata backends.

use crate::cluster::{pids, topology};
use crate::load::Load;
use crate::net::address;
use crate::programs::kq_path;
use crate::stage::{HANG, Stage};
use crate::{Story, zookeeper};
use std::io::{BufRead, BufReader};
use std::process::Stdio;
use std::time::Instant;

pub const STORIES: &[Story] =
    &[("scale_zookeeper", 4, on_zookeeper), ("scale_raft", 4, on_raft), ("scale_dead_host", 4, dead_host)];

const COMMENT: &str = "# Ask before changing this file.\n";

pub fn file(stage: &Stage) -> String {
    std::fs::read_to_string(stage.home.join("cluster.toml")).expect("the topology")
}

pub fn rows(stage: &Stage, args: &[&str]) -> serde_json::Value {
    let output = stage.kq(&[args, &["-C", "prod", "-o", "json"]].concat()).exits_with(0);
    serde_json::from_str::<serde_json::Value>(&output.stdout).expect("JSON")["data"].take()
}

/// Checks that the cluster has `count` brokers, with leaders and replicas within one of even.
fn assert_even(stage: &Stage, count: usize) {
    let brokers = rows(stage, &["broker", "list"]);
    let brokers = brokers.as_array().expect("rows");
    assert_eq!(brokers.len(), count, "{brokers:?}");
    for field in ["leaders", "replicas"] {
        let counts: Vec<u64> = brokers.iter().map(|broker| broker[field].as_u64().expect("a count")).collect();
        let least = counts.iter().min().expect("a broker");
        let most = counts.iter().max().expect("a broker");
        assert!(*least > 0 && most - least <= 1, "{field}: {counts:?}");
    }
}

pub fn voters(stage: &Stage) -> usize {
    let status = stage.kq(&["quorum", "status", "-C", "prod", "-o", "tsv"]).exits_with(0).stdout;
    status.lines().filter(|line| line.contains("\tleader\t") || line.contains("\tfollower\t")).count()
}

/// Writes a Raft topology of the first three machines.
pub fn three_of_four(stage: &Stage) {
    topology(stage);
    let text = file(stage);
    stage.write("cluster.toml", &text[..text.rfind("\n[[nodes]]").expect("a node")]);
}

/// Deploys the cluster and returns its bootstrap servers.
fn deploy(stage: &Stage) -> String {
    stage.write("cluster.toml", &format!("{COMMENT}{}", file(stage)));
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "single", "-p", "5", "-r", "1"]).exits_with(0);
    (1..=3).map(|id| format!("{}:9092", address(id))).collect::<Vec<_>>().join(",")
}

/// Kills kq when it prints `line`, then resumes the run.
pub fn kill_and_resume(stage: &Stage, args: &[&str], line: &str) {
    let mut kq = stage.command(kq_path()).args(args).stderr(Stdio::piped()).spawn().expect("kq");
    let mut lines = BufReader::new(kq.stderr.take().expect("a pipe")).lines().map_while(Result::ok);
    let mut printed = Vec::new();
    let found = lines.any(|next| {
        printed.push(next.clone());
        next.starts_with(line)
    });
    let _ = kq.kill();
    kq.wait().expect("kq exits");
    assert!(found, "no `{line}` in {printed:#?}");
    println!("{}", stage.kq(&["resume"]).exits_with(0).stderr);
}

fn on_zookeeper(stage: &mut Stage) {
    let ensemble = zookeeper::start(stage);
    zookeeper::topology(stage, &ensemble, &[]);
    let loads = Load::start(stage, &deploy(stage));
    let before = pids(stage);
    let original = file(stage);

    let grown = stage.kq(&["cluster", "scale-out", "kq4", "--address", &address(4)]).exits_with(0);
    println!("{}  scale-out: {:?}", grown.stderr, grown.took);
    assert_even(stage, 4);
    assert!(file(stage).starts_with(&original), "{}", file(stage));
    stage.kq(&["profile", "list"]).exits_with(0).prints(&address(4));

    let shrunk = stage.kq(&["cluster", "scale-in", "kq4", "-y"]).exits_with(0);
    println!("{}  scale-in: {:?}", shrunk.stderr, shrunk.took);
    assert_even(stage, 3);
    assert_eq!((pids(stage), file(stage)), (before, original));
    assert!(!stage.kq(&["profile", "list"]).exits_with(0).stdout.contains(&address(4)));
    for path in ["/opt/kq", "/var/lib/kq"] {
        assert!(!stage.machines[3].path(path).exists(), "{path} was not removed");
    }
    assert!(stage.machines[0].has_agent() && !stage.machines[3].has_agent());
    loads.into_iter().for_each(|load| load.check(stage));
}

/// Replaces the first host with a fourth. kq is killed in the middle of both commands.
fn on_raft(stage: &mut Stage) {
    three_of_four(stage);
    let loads = Load::start(stage, &deploy(stage));
    let before = pids(stage);
    refusals(stage);

    kill_and_resume(stage, &["cluster", "scale-out", "kq4", "--address", &address(4)], "+ Add node 4");
    assert_even(stage, 4);
    assert_eq!(voters(stage), 4);
    stage.kq(&["cluster", "scale-out", "kq4"]).exits_with(2).prints("the cluster has a broker 4");

    kill_and_resume(stage, &["cluster", "scale-in", "id=1", "-y"], "+ Stop kqd");
    assert_even(stage, 3);
    assert_eq!(voters(stage), 3);
    assert!(file(stage).starts_with(COMMENT) && !file(stage).contains("\"kq1\""), "{}", file(stage));
    // The hosts' files match the topology, so apply restarts nothing.
    stage.kq(&["cluster", "apply"]).exits_with(0);
    assert_eq!(pids(stage)[..2], before[1..]);
    stage.kq(&["cluster", "restart", "--rolling"]).exits_with(0);
    loads.into_iter().for_each(|load| load.check(stage));
}

/// Bad input changes neither the topology file nor a host.
fn refusals(stage: &Stage) {
    let original = file(stage);
    let fourth = address(4);
    let cases: [(&[&str], i32, &str); 9] = [
        (&["scale-out", "kq2"], 2, "the cluster has a broker 2"),
        (&["scale-out", "kq4", "--id", "1"], 2, "id 1 is already used"),
        (&["scale-out", "kq4", "--id", "4,5"], 2, "--id needs one value per host"),
        (&["scale-out", "kq4", "--address", "no such name"], 2, "cannot add kq4"),
        (&["scale-out", "kq4", "--address", &fourth, "--dry-run"], 0, "Add node 4 to the voters"),
        (&["scale-in", "kq4"], 2, "kq4 is not a host of cluster prod"),
        (&["scale-in", "kq3", "-y"], 3, "has replication factor 3, but 2 brokers would remain"),
        (&["scale-in", "kq[1-3]", "-y"], 2, "kq cluster destroy"),
        (&["scale-in", "kq3", "-x", "kq1"], 2, "do not apply"),
    ];
    for (args, code, message) in cases {
        stage.kq(&[&["cluster"], args].concat()).exits_with(code).prints(message);
    }
    let data = stage.machines[3].path("/var/lib/kq");
    std::fs::create_dir_all(&data).expect("a directory");
    std::fs::write(data.join("meta.properties"), "version=1\ncluster.id=9xQzz8zqQyqVxNRmB2XKcA\nnode.id=7\n")
        .expect("meta.properties");
    stage.kq(&["cluster", "scale-out", "kq4", "--address", &fourth]).exits_with(3).prints("belongs to node 7");
    std::fs::remove_dir_all(data).expect("the directory is removed");
    assert_eq!(file(stage), original);
    assert!(!stage.machines[3].path("/opt/kq").exists());
}

/// Grows a cluster from one host to four, after its offsets topic was created with one replica.
fn grow_from_one_host(stage: &Stage) {
    stage.kq(&["cluster", "init", "--hosts", "kq1"]).exits_with(0);
    stage.write("cluster.toml", &format!("{}address = \"{}\"\n", file(stage), address(1)));
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "orders", "-p", "8"]).exits_with(0);
    stage.kq(&["group", "seek", "-C", "prod", "app", "--topic", "orders", "--to", "earliest", "-y"]).exits_with(0);

    let addresses = [2, 3, 4].map(address).join(",");
    let grown = stage.kq(&["cluster", "scale-out", "kq[2-4]", "--address", &addresses]).exits_with(0);
    grown.prints("__consumer_offsets has 3 replicas");
    stage.run("cluster health -C prod").exits_with(0).prints("topic orders has fewer replicas than the default of 3");
    stage.run("topic create -C prod later -p 3 --wait").exits_with(0);
    for (topic, minimum) in [("orders", "\t1\t"), ("later", "\t2\t")] {
        stage
            .run(&format!("config get -C prod topic {topic} min.insync.replicas -o tsv"))
            .exits_with(0)
            .prints(minimum);
    }
    let status = stage.run("cluster status").exits_with(0);
    assert!(!status.stdout.contains("outdated"), "{}", status.stdout);
    stage
        .kq(&["topic", "alter", "-C", "prod", "orders", "--replication-factor", "3"])
        .exits_with(0)
        .prints("topic alter orders --unset min.insync.replicas");
}

/// The removal of the dead host would be refused if a partition had its only replica there.
fn dead_host(stage: &mut Stage) {
    grow_from_one_host(stage);
    stage.kq(&["topic", "create", "-C", "prod", "wide", "-p", "1", "-r", "4"]).exits_with(0);
    stage.write("numbers", "1\n2\n3\n");
    stage.kq(&["console-producer", "-C", "prod", "-t", "orders", "--file", "numbers"]).exits_with(0);
    stage.kq(&["cluster", "scale-in", "kq4", "-y"]).exits_with(3).prints("wide");
    stage.kq(&["topic", "delete", "-C", "prod", "wide", "-y"]).exits_with(0);
    stage.kq(&["cluster", "scale-in", "kq4"]).exits_with(2).prints("-y");
    stage.kq(&["cluster", "scale-in", "kq4", "--dead", "-y"]).exits_with(3).prints("broker 4 on kq4 is running");

    drop(stage.machines.pop());
    let started = Instant::now();
    while stage.kq(&["cluster", "health", "-C", "prod"]).code != 10 {
        assert!(started.elapsed() < HANG, "broker 4 was not fenced");
    }
    stage.kq(&["cluster", "scale-in", "kq4", "--dead", "-y"]).exits_with(0);
    assert_even(stage, 3);
    assert_eq!(voters(stage), 3);
    let read = stage.kq(&["console-consumer", "-C", "prod", "-t", "orders", "--from-beginning", "-e"]).exits_with(0);
    assert_eq!(read.stdout.lines().count(), 3);
}
