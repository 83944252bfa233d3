//! `kq top` with ssh access to the brokers' hosts, which adds broker metrics to the data from the Kafka protocol.

use crate::Story;
use crate::cluster::topology;
use crate::programs::kq_path;
use crate::stage::Stage;

pub const STORIES: &[Story] = &[("top_with_hosts", 1, with_hosts)];

fn with_hosts(stage: &mut Stage) {
    topology(stage);
    stage.kq(&["cluster", "deploy", "--start"]).exits_with(0);
    stage.kq(&["topic", "create", "-C", "prod", "load", "-p", "2"]).exits_with(0);
    stage.write("lines", &"some words\n".repeat(100_000));
    let mut producer = stage.command(kq_path());
    producer.args(["console-producer", "-C", "prod", "-t", "load", "--file", "lines", "--rate", "200"]);
    let mut producer = producer.spawn().expect("a producer");
    let shown = |topology: &str| {
        let args = ["top", "--once", "-o", "json", "-C", "prod", "--topology", topology];
        let said = stage.kq(&args).exits_with(0);
        let document: serde_json::Value = serde_json::from_str(&said.stdout).expect("JSON");
        document["data"].clone()
    };
    let data = shown("cluster.toml");
    let positive = |value: &serde_json::Value| assert!(value.as_f64().is_some_and(|value| value > 0.0), "{data:#}");
    let load = data["topics"].as_array().expect("topics").iter().find(|topic| topic["topic"] == "load");
    positive(&load.expect("the topic")["records_s"]);
    let broker = &data["brokers"][0];
    ["in_bytes_s", "out_bytes_s", "requests_s", "connections", "size_bytes"]
        .iter()
        .for_each(|name| positive(&broker[*name]));
    producer.kill().expect("the process exits");
    producer.wait().expect("the process exits");
    stage.kq(&["top"]).exits_with(2).prints("--once");
}
