//! `POST /config/reload`: changes to the configuration file of a running broker.

use crate::broker::{Broker, command};
use crate::client::Client;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq_base::types::ErrorCode;
use serde_json::{Value, json};
use std::io::{Read, Write};
use std::net::{Shutdown, TcpStream};
use std::path::Path;

/// Resource types.
const TOPIC: i8 = 2;
const BROKER: i8 = 4;
/// Config sources.
const DYNAMIC_DEFAULT: i8 = 3;
const STATIC: i8 = 4;
const DEFAULT: i8 = 5;

fn start(dir: &Path, file: &str, overrides: &[&str]) -> Broker {
    std::fs::write(dir.join("server.properties"), file).unwrap();
    let mut command = command(dir, overrides);
    command.arg(dir.join("server.properties"));
    Broker::run(command, dir)
}

/// Replaces the file and requests a reload. Returns the status code and the body.
fn reload(broker: &Broker, dir: &Path, file: &str) -> (u16, Value) {
    std::fs::write(dir.join("server.properties"), file).unwrap();
    let mut stream = TcpStream::connect(broker.http).unwrap();
    stream.write_all(b"POST /config/reload HTTP/1.1\r\nHost: kqd\r\nContent-Length: 0\r\n\r\n").unwrap();
    // The response must arrive although the write side closes while the file is being read.
    stream.shutdown(Shutdown::Write).unwrap();
    let mut response = String::new();
    stream.read_to_string(&mut response).unwrap();
    let (head, body) = response.split_once("\r\n\r\n").unwrap();
    (head.split(' ').nth(1).unwrap().parse().unwrap(), serde_json::from_str(body).unwrap())
}

fn success(applied: &[&str], restart_required: &[&str]) -> (u16, Value) {
    (200, json!({ "applied": applied, "restart_required": restart_required }))
}

/// The numeric value of a config and its source.
fn describe(client: &mut Client, resource_type: i8, resource: &str, name: &str) -> (i64, i8) {
    let resource = DescribeConfigsResource {
        resource_type,
        resource_name: resource.into(),
        configuration_keys: Some(vec![name.into()]),
    };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    client.call::<DescribeConfigs, _>(1, &request, |response| {
        let config = &response.results[0].configs[0];
        (config.value.as_deref().unwrap().parse().unwrap(), config.config_source)
    })
}

#[test]
fn dynamic_settings_are_applied_and_others_wait_for_a_restart() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let broker = start(dir, "num.partitions=2\n", &[]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    let large = "x".repeat(2000);
    assert_eq!(client.produce_values("t", &[&large]).0, 0);

    let file = "num.partitions=3\nmessage.max.bytes=1000\n";
    assert_eq!(reload(&broker, dir, file), success(&["message.max.bytes"], &["num.partitions"]));
    broker.wait_for_log("applied: message.max.bytes; restart required: num.partitions");
    assert_eq!(describe(&mut client, BROKER, "1", "message.max.bytes"), (1000, STATIC));
    assert_eq!(describe(&mut client, BROKER, "1", "num.partitions"), (2, STATIC));
    assert_eq!(describe(&mut client, TOPIC, "t", "max.message.bytes"), (1000, STATIC));
    assert_eq!(client.produce_values("t", &[&large]).0, ErrorCode::MessageTooLarge.code());
    assert_eq!(reload(&broker, dir, file), success(&[], &["num.partitions"]));

    assert_eq!(reload(&broker, dir, "num.partitions=2\n"), success(&["message.max.bytes"], &[]));
    assert_eq!(describe(&mut client, BROKER, "1", "message.max.bytes").1, DEFAULT);
    assert_eq!(client.produce_values("t", &[&large]).0, 0);
}

#[test]
fn overrides_still_win() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let broker = start(dir, "", &["num.io.threads=3"]);
    let mut client = broker.client();
    assert_eq!(client.alter_configs(BROKER, "", &[("message.max.bytes", Some("5000"))]).0, ErrorCode::None);
    assert_eq!(
        reload(&broker, dir, "num.io.threads=4\nmessage.max.bytes=1000\n"),
        success(&["message.max.bytes"], &[])
    );
    assert_eq!(describe(&mut client, BROKER, "1", "num.io.threads"), (3, STATIC));
    assert_eq!(describe(&mut client, BROKER, "1", "message.max.bytes"), (5000, DYNAMIC_DEFAULT));
    assert_eq!(client.alter_configs(BROKER, "", &[("message.max.bytes", None)]).0, ErrorCode::None);
    assert_eq!(describe(&mut client, BROKER, "1", "message.max.bytes"), (1000, STATIC));
}

#[test]
fn an_invalid_file_changes_nothing() {
    let temporary = tempfile::tempdir().unwrap();
    let dir = temporary.path();
    let broker = start(dir, "message.max.bytes=1000\n", &[]);
    let (status, body) = reload(&broker, dir, "message.max.bytes=2000\nnum.io.threads=many\n");
    assert_eq!(status, 422);
    assert!(body["errors"][0].as_str().unwrap().contains("line 2: Invalid value many"), "{body}");
    assert_eq!(broker.http_get("/config/reload").0, "HTTP/1.1 405 Method Not Allowed");
    assert_eq!(describe(&mut broker.client(), BROKER, "1", "message.max.bytes"), (1000, STATIC));
}

#[test]
fn a_file_cannot_shorten_the_retention_of_a_protected_topic() {
    let dir = tempfile::tempdir().unwrap();
    let file = |ms: u64| format!("log.retention.ms={ms}\nlog.retention.check.interval.ms=20\n");
    let broker = start(dir.path(), &file(1), &[]);
    // The value that counts comes from a reload.
    assert_eq!(reload(&broker, dir.path(), &file(8_000_000_000_000)), success(&["log.retention.ms"], &[]));
    broker.wait_for_log("its defaults were reloaded");
    assert_eq!(broker.client().create("t", 1, &[("deletion.protection.enable", "true")]), 0);
    assert_eq!(broker.client().create("other", 1, &[]), 0);
    for topic in ["t", "other"] {
        assert_eq!(broker.client().produce_values(topic, &["kept"]), (0, 0));
    }
    assert_eq!(reload(&broker, dir.path(), &file(1)), success(&[], &["log.retention.ms"]));
    assert_eq!(broker.stop(), Some(0));

    let broker = start(dir.path(), &file(1), &[]);
    broker.wait_for_log("topic=t setting=retention.ms value=8000000000000");
    crate::broker::eventually("retention has run", || broker.client().offset("other", 0, -2) == 1);
    assert_eq!(broker.client().read_all("t", 0), [(0, "kept".to_owned())]);
    assert_eq!(broker.client().alter_configs(TOPIC, "t", &[("retention.ms", None)]).0, ErrorCode::PolicyViolation);
}
