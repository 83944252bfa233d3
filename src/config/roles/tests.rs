//! Tests of broker-only and controller-only nodes, and of how they locate the quorum.

use crate::{BrokerSettings, parse_properties};

const VOTERS: &str = "controller.quorum.voters=1@kq1:9093,2@kq2:9093";
const SERVERS: &str = "controller.quorum.bootstrap.servers";

fn load(text: &str) -> Result<BrokerSettings, String> {
    let loaded = BrokerSettings::load(&parse_properties(text).expect("properties"));
    loaded.map(|(settings, _)| settings).map_err(|error| error.to_string())
}

#[test]
fn a_controller_has_no_clients() {
    let controller =
        |listeners: &str| load(&format!("process.roles=controller\nnode.id=1\n{VOTERS}\nlisteners={listeners}"));
    let settings = controller("CONTROLLER://kq1:9093").expect("valid");
    assert!(settings.listeners.is_empty() && settings.is_controller_listener(0) && settings.cluster.is_cluster());
    assert_eq!(settings.cluster.founders(1), [1, 2]);
    assert_eq!(settings.cluster.controller_address, Some(("kq1".into(), 9093)));
    let why = controller("PLAINTEXT://kq1:9092,CONTROLLER://kq1:9093").expect_err("clients");
    assert!(why.contains("PLAINTEXT://kq1:9092 is a client listener"), "{why}");
    let why = load("process.roles=controller\nlisteners=CONTROLLER://kq1:9093").expect_err("no quorum is configured");
    assert!(why.contains("Brokers cannot find this controller"), "{why}");
}

#[test]
fn a_broker_finds_the_quorum() {
    let broker = |more: &str| load(&format!("process.roles=broker\nlisteners=PLAINTEXT://kq7:9092\n{more}"));
    let settings = broker(&format!("node.id=7\n{VOTERS}")).expect("valid");
    assert!(settings.cluster.is_cluster() && settings.cluster.controller_listeners.is_empty());
    assert_eq!((settings.cluster.controller_address, settings.groups.offsets_topic_replication_factor), (None, 3));
    let settings = broker(&format!("node.id=7\n{SERVERS}=kq1:9093,kq2:9093")).expect("valid");
    assert_eq!(settings.cluster.bootstrap_servers, [("kq1".to_owned(), 9093), ("kq2".to_owned(), 9093)]);
    assert_eq!(settings.cluster.founders(7), [0; 0]);
    let why = |more: &str| broker(more).expect_err(more);
    assert!(why("node.id=7").contains("needs the addresses of the controllers"));
    assert!(why(&format!("node.id=2\n{VOTERS}")).contains("which is among the voters"));
    assert!(why(&format!("{SERVERS}=kq1")).contains("Expected host:port"));
    let both = format!("{SERVERS}=kq1:9093\nlisteners=PLAINTEXT://:1,CONTROLLER://:2");
    assert!(why(&both).contains("is a controller listener"), "{}", why(&both));
}

#[test]
fn a_sole_bootstrap_server_creates_a_cluster() {
    let node = |server: &str, controller: &str| {
        load(&format!("node.id=4\n{SERVERS}={server}\nlisteners=PLAINTEXT://:9092,CONTROLLER://{controller}"))
    };
    let founders = |server: &str, controller: &str| node(server, controller).map(|s| s.cluster.founders(4));
    assert_eq!(founders("localhost:9093", ":9093"), Ok(vec![4]));
    assert_eq!(founders("kq4:9093", "kq4:9093"), Ok(vec![4]));
    assert_eq!(founders("kq1:9093", "kq4:9093"), Ok(vec![]));
    assert_eq!(founders("kq1:9093,kq4:9093", "kq4:9093"), Ok(vec![]));
    let why = node("kq4:9093", ":9093").expect_err("no controller address");
    assert!(why.contains("write CONTROLLER://HOST:9093"), "{why}");
}

#[test]
fn a_controller_without_a_host_advertises_the_hostname() {
    for (more, host, port) in [
        ("", "machine", 9093),
        ("listeners=CONTROLLER://0.0.0.0:9093", "machine", 9093),
        ("advertised.listeners=controller://:19093", "machine", 19093),
        ("advertised.listeners=CONTROLLER://kq1:9093", "kq1", 9093),
        ("listeners=CONTROLLER://kq1:9093", "kq1", 9093),
        ("controller.quorum.bootstrap.servers=localhost:9093", "localhost", 9093),
        (VOTERS, "kq1", 9093),
    ] {
        let settings = load_on_machine(&format!("process.roles=controller\nlisteners=CONTROLLER://:9093\n{more}"));
        assert_eq!(settings.cluster.controller_address, Some((host.to_owned(), port)), "{more}");
    }

    let combined = load_on_machine("listeners=PLAINTEXT://:1,CONTROLLER://:2\nadvertised.listeners=PLAINTEXT://a:1");
    assert_eq!(combined.value("advertised.listeners"), Some("PLAINTEXT://a:1,CONTROLLER://machine:2"));
}

fn load_on_machine(text: &str) -> BrokerSettings {
    let mut entries = parse_properties(&format!("node.id=1\n{SERVERS}=kq1:9093,kq2:9093\n{text}")).expect("properties");
    super::advertise_hostname(&mut entries, "machine");
    BrokerSettings::load(&entries).expect(text).0
}
