//! A cluster with a bucket loses all its hosts under load, and is rebuilt with `kq restore`.

use crate::Story;
use crate::cluster::topology;
use crate::installed::installed;
use crate::net::address;
use crate::programs::kq_path;
use crate::rolling::eventually;
use crate::scale::{file, rows};
use crate::stage::Stage;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::io::{BufRead, BufReader, Read, Write};
use std::net::TcpStream;
use std::process::{Child, Stdio};
use std::time::Instant;

pub const STORIES: &[Story] = &[("restore_wiped_cluster", 3, wiped_cluster)];

/// The test process's address on the hosts' network.
const S3_HOST: &str = "10.77.0.1";
/// The keys in tests/clients/s3.py.
const KEY_ID: &str = "test-key-id";
const SECRET: &str = "test-secret-key";
const DEPLOY: [&str; 3] = ["cluster", "deploy", "--start"];

/// The records of a topic, by partition and offset.
type Records = BTreeMap<(u64, u64), Value>;

/// The S3 server, which runs until its standard input is closed.
struct S3(Child);

impl S3 {
    fn launch(stage: &Stage) -> S3 {
        let mut python = stage.command(&installed("KQ_PYTHON"));
        python.arg(concat!(env!("CARGO_MANIFEST_DIR"), "/../tests/clients/s3.py")).args(["s3", S3_HOST]);
        python.env("KQ_WEED", installed("KQ_WEED")).stdin(Stdio::piped()).stdout(Stdio::piped());
        S3(python.spawn().expect("the S3 server"))
    }

    /// Waits until the bucket is ready.
    fn endpoint(&mut self) -> String {
        let mut lines = BufReader::new(self.0.stdout.as_mut().expect("a pipe")).lines();
        lines.next().expect("the S3 server starts").expect("its endpoint")
    }
}

impl Drop for S3 {
    fn drop(&mut self) {
        // This closes the server's standard input first.
        let _ = self.0.wait();
    }
}

/// A producer that ends with its story, because the next story's hosts have the same addresses.
struct Producer(Child);

impl Drop for Producer {
    fn drop(&mut self) {
        let _ = self.0.kill().and_then(|()| self.0.wait());
    }
}

/// The hosts keep the secret key in a file, so that it is not in the topology.
fn add_bucket(stage: &Stage, endpoint: &str) {
    let server = "[server]\n\"remote.log.backup.max.age.ms\" = 1000\n\"remote.log.manager.task.interval.ms\" = 200\n\
        \"offsets.topic.num.partitions\" = 3\n\"config.providers\" = \"file\"\n\
        \"config.providers.file.class\" = \"org.apache.kafka.common.config.provider.FileConfigProvider\"\n";
    let text = file(stage).replace("[server]\n", server).replace("[global]\n", "[global]\nmetrics_port = 9644\n");
    let text = text.replace("metrics_login = true", "metrics_login = false");
    let section = format!(
        "\n[remote_storage]\nurl = \"s3://records/prod\"\nendpoint = \"{endpoint}\"\nregion = \"us-east-1\"\n\
         access_key_id = \"{KEY_ID}\"\nsecret_access_key = \"${{file:/etc/kq-s3.properties:secret}}\"\n"
    );
    stage.write("cluster.toml", &(text + &section));
}

fn set_secret(stage: &Stage, index: usize, secret: &str) {
    std::fs::write(stage.machines[index].path("/etc/kq-s3.properties"), format!("secret={secret}\n")).expect("a file");
}

fn read(stage: &Stage, topic: &str) -> Records {
    let command = ["console-consumer", "-C", "prod", "-t", topic, "--from-beginning", "-e", "--output", "json"];
    let number = |record: &Value, name: &str| record[name].as_u64().expect("a number");
    let output = stage.kq(&command).exits_with(0).stdout;
    let records = output.lines().map(|line| serde_json::from_str::<Value>(line).expect("JSON"));
    records.map(|record| ((number(&record, "partition"), number(&record, "offset")), record)).collect()
}

fn committed_offsets(stage: &Stage) -> Vec<Option<u64>> {
    let lag = rows(stage, &["group", "lag", "billing", "--by", "partition"]);
    lag.as_array().expect("rows").iter().map(|row| row["current_offset"].as_u64()).collect()
}

/// The greatest age of the records, metadata and offsets in the bucket, in seconds.
fn backup_age() -> f64 {
    let mut pages = String::new();
    for id in 1..=3 {
        let mut stream = TcpStream::connect((address(id), 9644)).expect("the metrics port");
        stream.write_all(b"GET /metrics HTTP/1.1\r\nHost: kq\r\nConnection: close\r\n\r\n").expect("a request");
        stream.read_to_string(&mut pages).expect("a page");
    }
    let ages = pages.lines().filter(|line| line.starts_with("kqd_remote_backup_age_seconds{"));
    ages.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).reduce(f64::max).expect("the metric")
}

fn wiped_cluster(stage: &mut Stage) {
    let mut s3 = S3::launch(stage);
    topology(stage);
    add_bucket(stage, &s3.endpoint());
    for (index, secret) in [SECRET, "mistyped", SECRET].into_iter().enumerate() {
        set_secret(stage, index, secret);
    }
    let check = stage.kq(&["cluster", "check", "--category", "net", "-o", "tsv"]).exits_with(3).stdout;
    let results: Vec<&str> = check.lines().filter(|line| line.contains("remote store is usable")).collect();
    assert_eq!(results.iter().map(|line| line.contains("\tfail\t")).collect::<Vec<_>>(), [false, true, false]);
    assert!(!check.contains("mistyped") && !check.contains(SECRET), "{check}");
    set_secret(stage, 1, SECRET);
    stage.kq(&DEPLOY).exits_with(0);

    // A segment that keeps growing never expires.
    let tiered = ["-c", "remote.storage.enable=true", "-c", "local.retention.ms=500", "-c", "segment.ms=1000"];
    stage.kq(&[&["topic", "create", "-C", "prod", "orders", "-p", "2", "--wait"][..], &tiered].concat()).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "prices", "-c", "cleanup.policy=compact", "--wait"]).exits_with(0);
    stage.write("prices", "{\"key\":\"tea\",\"value\":\"3\"}\n{\"key\":\"rice\",\"value\":\"2\"}\n");
    stage.kq(&["console-producer", "-C", "prod", "-t", "prices", "--input", "json", "--file", "prices"]).exits_with(0);
    let line = |number: u32| format!("{{\"partition\":{},\"value\":\"{number}\"}}\n", number % 2);
    stage.write("numbers", &(0..100_000).map(line).collect::<String>());
    let mut producer = stage.command(kq_path());
    producer.args(["console-producer", "-C", "prod", "-t", "orders", "--input", "json", "--file", "numbers"]);
    let mut producer = Producer(producer.args(["--rate", "500"]).stderr(Stdio::null()).spawn().expect("a producer"));
    eventually("the oldest records are only in the bucket", || {
        let logs = rows(stage, &["topic", "describe", "orders", "--section", "remote"]);
        let logs = logs["remote"].as_array().expect("rows");
        logs.iter().filter(|log| log["local_start"].as_u64() > Some(7)).count() == 2
    });
    stage.kq(&["group", "seek", "-C", "prod", "billing", "--topic", "orders", "--to", "7", "-y"]).exits_with(0);
    let orders = read(stage, "orders");
    let prices = read(stage, "prices");
    let read_at = Instant::now();
    eventually("the bucket has what was read", || read_at.elapsed().as_secs_f64() > backup_age() + 1.0);

    assert!(producer.0.try_wait().expect("a status").is_none(), "the load has ended early");
    for machine in &mut stage.machines {
        machine.reboot();
        for dir in ["/var/lib/kq", "/opt/kq"] {
            std::fs::remove_dir_all(machine.path(dir)).expect("the directory is removed");
        }
    }
    drop(producer);
    stage.kq(&["cluster", "recover", "-y"]).exits_with(3).prints("`kq restore --all`");
    stage.kq(&["cluster", "destroy", "--yes-name", "prod"]).exits_with(0).prints("s3://records/prod are kept");
    stage.link_agents();
    stage.kq(&DEPLOY).exits_with(0);
    stage.kq(&["restore", "-C", "prod", "--list"]).exits_with(0).prints("orders").prints("prices");
    stage.kq(&["restore", "-C", "prod", "--all", "-y"]).exits_with(0);

    let restored = read(stage, "orders");
    assert!(
        orders.iter().all(|(position, record)| restored.get(position) == Some(record)),
        "a record is lost or changed"
    );
    // The later records that reached the bucket follow without a gap.
    for ((partition, offset), record) in &restored {
        assert_eq!(record["value"], (offset * 2 + partition).to_string());
    }
    assert_eq!((prices.len(), read(stage, "prices")), (2, prices));
    assert_eq!(committed_offsets(stage), [Some(7); 2]);
    println!("  {} records before the last backup, {} restored", orders.len(), restored.len());

    stage.write("record", "new\n");
    stage.kq(&["console-producer", "-C", "prod", "-t", "orders", "--file", "record"]).exits_with(0);
    let values: BTreeSet<String> = read(stage, "orders").values().map(|record| record["value"].to_string()).collect();
    assert_eq!((values.len(), values.contains("\"new\"")), (restored.len() + 1, true));
    stage.kq(&["cluster", "health", "-C", "prod", "--exit-when-healthy", "--timeout", "60s"]).exits_with(0);
    stage.kq(&["cluster", "destroy", "--yes-name", "prod"]).exits_with(0);
    assert!(stage.machines.iter().all(|machine| !machine.path("/var/lib/kq").exists()), "the cache is removed too");
}
