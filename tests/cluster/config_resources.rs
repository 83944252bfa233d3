//! Broker loggers, client metrics subscriptions, custom broker configs and cordoned log directories.

use crate::broker::{Broker, command, run_to_exit};
use crate::client::Client;
use kq::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use kq::api::describe_log_dirs::{DescribeLogDirs, DescribeLogDirsRequest};
use kq_base::types::ErrorCode;

const TOPIC: i8 = 2;
const BROKER: i8 = 4;
const BROKER_LOGGER: i8 = 8;
const CLIENT_METRICS: i8 = 16;

fn set(client: &mut Client, kind: i8, resource: &str, name: &str, value: &str) -> ErrorCode {
    client.alter_configs(kind, resource, &[(name, Some(value))]).0
}

/// A config's value and source.
fn get(client: &mut Client, kind: i8, resource: &str, name: &str) -> (Option<String>, i8) {
    let configuration_keys = Some(vec![name.into()]);
    let resource = DescribeConfigsResource { resource_type: kind, resource_name: resource.into(), configuration_keys };
    let request = DescribeConfigsRequest { resources: vec![resource], ..Default::default() };
    client.call::<DescribeConfigs, _>(4, &request, |response| {
        let config = &response.results[0].configs[0];
        (config.value.as_deref().map(str::to_owned), config.config_source)
    })
}

#[test]
fn the_root_logger_sets_what_is_logged() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(get(&mut client, BROKER_LOGGER, "1", "root"), (Some("INFO".into()), 6));
    assert_eq!(set(&mut client, BROKER_LOGGER, "1", "kafka.log.LogCleaner", "DEBUG"), ErrorCode::InvalidConfig);
    assert_eq!(set(&mut client, BROKER_LOGGER, "1", "root", "LOUD"), ErrorCode::InvalidConfig);
    assert_eq!(set(&mut client, BROKER_LOGGER, "2", "root", "WARN"), ErrorCode::InvalidRequest);
    assert_eq!(set(&mut client, BROKER_LOGGER, "1", "root", "WARN"), ErrorCode::None);
    assert_eq!(get(&mut client, BROKER_LOGGER, "1", "root").0.unwrap(), "WARN");
    assert_eq!(broker.stop(), Some(0));
    let log = crate::broker::read_server_log(dir.path());
    assert!(log.contains("serving clients") && !log.contains("stopped cleanly"), "{log}");
    assert!(log.contains("log level changed to WARN"), "{log}");
}

#[test]
fn subscriptions_and_custom_configs_are_kept() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    for (name, value) in [("interval.ms", "soon"), ("interval.ms", "99"), ("match", "host=a"), ("other", "1")] {
        assert_eq!(set(&mut client, CLIENT_METRICS, "s", name, value), ErrorCode::InvalidConfig, "{name}");
    }
    assert_eq!(set(&mut client, CLIENT_METRICS, "s", "match", "client_id=("), ErrorCode::InvalidConfig);
    assert_eq!(set(&mut client, CLIENT_METRICS, "s", "match", "client_id=a.*"), ErrorCode::None);
    assert_eq!(set(&mut client, TOPIC, "", "retention.ms", "1"), ErrorCode::InvalidRequest);
    assert_eq!(set(&mut client, BROKER, "", "plugin.token", "secret"), ErrorCode::None);
    assert_eq!(broker.stop(), Some(0));

    let broker = Broker::start(dir.path(), &[]);
    let mut client = broker.client();
    assert_eq!(get(&mut client, CLIENT_METRICS, "s", "match"), (Some("client_id=a.*".into()), 7));
    assert_eq!(get(&mut client, CLIENT_METRICS, "s", "interval.ms"), (Some("300000".into()), 5));
    assert_eq!(get(&mut client, BROKER, "", "plugin.token"), (None, 3));
}

#[test]
fn cordoned_directories_take_no_new_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let [first, second] = ["data", "link"].map(|name| dir.path().join(name).display().to_string());
    std::fs::create_dir(dir.path().join("real")).unwrap();
    std::os::unix::fs::symlink("real", &second).unwrap();
    let log_dirs = format!("log.dirs={first},{second}");
    let (code, error) = run_to_exit(command(dir.path(), &[&log_dirs, "cordoned.log.dirs=/elsewhere"]));
    assert!(code == Some(2) && error.contains("not an entry of log.dirs"), "{error}");

    let broker = Broker::start(dir.path(), &[&log_dirs, "cordoned.log.dirs=*"]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 4, &[]), ErrorCode::InvalidReplicationFactor.code());
    assert_eq!(set(&mut client, BROKER, "1", "cordoned.log.dirs", "/elsewhere"), ErrorCode::InvalidRequest);
    assert_eq!(set(&mut client, BROKER, "1", "cordoned.log.dirs", &second), ErrorCode::None);
    assert_eq!(client.create("t", 4, &[]), 0);
    assert!((0..4).all(|partition| dir.path().join(format!("data/t-{partition}")).exists()));
    let cordoned = client.call::<DescribeLogDirs, _>(5, &DescribeLogDirsRequest::default(), |response| {
        response.results.iter().map(|dir| dir.is_cordoned).collect::<Vec<_>>()
    });
    assert_eq!(cordoned, [false, true]);
    assert_eq!(broker.stop(), Some(0));

    // The drained directory is removed from log.dirs while the dynamic config still lists it.
    let broker = Broker::start(dir.path(), &[]);
    assert_eq!(broker.client().create("later", 1, &[]), 0);
}

#[test]
fn values_are_described_in_kafkas_spelling() {
    let dir = tempfile::tempdir().unwrap();
    let broker = Broker::start(dir.path(), &["log.preallocate=FALSE"]);
    let mut client = broker.client();
    assert_eq!(client.create("t", 1, &[]), 0);
    assert_eq!(get(&mut client, BROKER, "1", "log.preallocate").0.unwrap(), "false");
    assert_eq!(get(&mut client, TOPIC, "t", "preallocate").0.unwrap(), "false");

    for (kind, resource, name, typed, expected) in [
        (TOPIC, "t", "preallocate", "TRUE", "true"),
        (TOPIC, "t", "cleanup.policy", "delete, compact", "delete,compact"),
        (TOPIC, "t", "retention.ms", "+0700000000", "700000000"),
        (TOPIC, "t", "min.cleanable.dirty.ratio", "0.00010", "1.0E-4"),
        (CLIENT_METRICS, "s", "metrics", "a., b.", "a.,b."),
        // Kafka does not parse the cluster-wide defaults for its response.
        (BROKER, "", "log.cleaner.min.cleanable.ratio", "0.50", "0.50"),
    ] {
        assert_eq!(set(&mut client, kind, resource, name, typed), ErrorCode::None, "{name}");
        assert_eq!(get(&mut client, kind, resource, name).0.unwrap(), expected);
    }
}
