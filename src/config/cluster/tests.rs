//! Tests of cluster settings: parsed values, rejected configurations and their error messages.

use crate::{BrokerSettings, parse_properties};

const THREE: &str = "controller.quorum.voters=3@10.0.0.3:9093,1@10.0.0.1:9093,2@kq2:9093";

fn load(text: &str) -> Result<(BrokerSettings, Vec<String>), String> {
    BrokerSettings::load(&parse_properties(text).expect("properties")).map_err(|error| error.to_string())
}

/// Loads the configuration of node 1 of three, with `more` appended.
fn node(more: &str) -> Result<(BrokerSettings, Vec<String>), String> {
    load(&format!("node.id=1\n{THREE}\nlisteners=PLAINTEXT://10.0.0.1:9092,CONTROLLER://10.0.0.1:9093\n{more}"))
}

#[test]
fn three_nodes() {
    let (settings, notes) = node("broker.rack=a").expect("valid");
    let cluster = &settings.cluster;
    assert!(cluster.is_cluster());
    assert_eq!(cluster.voter_ids(), [1, 2, 3]);
    assert_eq!(cluster.voters[1].url(), "kq2:9093");
    assert_eq!(cluster.controller_listeners[0].url(), "CONTROLLER://10.0.0.1:9093");
    assert_eq!((settings.listeners.len(), cluster.inter_broker_listener), (1, 0));
    assert_eq!(settings.groups.offsets_topic_replication_factor, 3);
    assert_eq!(
        notes,
        [
            "offsets.topic.replication.factor is 3: controller.quorum.voters has 3 nodes",
            "transaction.state.log.replication.factor is 3: it follows offsets.topic.replication.factor",
            "transaction.state.log.min.isr is 2: the topic has 3 replicas",
            "share.coordinator.state.topic.replication.factor is 3: it follows offsets.topic.replication.factor",
            "share.coordinator.state.topic.min.isr is 2: the topic has 3 replicas"
        ]
    );
    let id = cluster.new_cluster_id().expect("a cluster");
    let other = load(&format!("node.id=3\n{THREE}\nlisteners=PLAINTEXT://:1,CONTROLLER://:9093")).expect("valid").0;
    assert_eq!(other.cluster.new_cluster_id(), Some(id), "every node derives the same id");
    let (settings, notes) = node("offsets.topic.replication.factor=2").expect("valid");
    assert_eq!(settings.groups.offsets_topic_replication_factor, 2);
    let follows = |topic: &str| format!("{topic}.replication.factor is 2: it follows offsets.topic.replication.factor");
    assert_eq!(notes, ["transaction.state.log", "share.coordinator.state.topic"].map(follows));
}

#[test]
fn a_standalone_node_opens_no_controller_listener() {
    let (settings, notes) = load("listeners=PLAINTEXT://:1,CONTROLLER://:2").expect("valid");
    assert!(!settings.cluster.is_cluster() && settings.cluster.controller_listeners.is_empty());
    assert_eq!(settings.cluster.new_cluster_id(), None);
    assert_eq!(notes, ["listeners: CONTROLLER://:2 is not opened: a standalone node needs no controller listener"]);
    let one = "node.id=1\ncontroller.quorum.voters=1@localhost:2\nlisteners=PLAINTEXT://:1,CONTROLLER://:2";
    let (settings, notes) = load(one).expect("valid");
    assert!(settings.cluster.is_cluster(), "other nodes may join");
    assert_eq!((settings.cluster.controller_listeners.len(), notes.len()), (1, 0));
    assert_eq!(settings.groups.offsets_topic_replication_factor, 1);
}

#[test]
fn the_inter_broker_listener_is_selected() {
    let listeners = "listeners=A://:1,PLAINTEXT://:2\nlistener.security.protocol.map=A:PLAINTEXT,PLAINTEXT:PLAINTEXT\n";
    let index = |more: &str| load(&format!("{listeners}{more}")).map(|(s, _)| s.cluster.inter_broker_listener);
    assert_eq!(index(""), Ok(1));
    assert_eq!(index("inter.broker.listener.name=a"), Ok(0));
    assert!(
        index("inter.broker.listener.name=CONTROLLER").expect_err("unknown").contains("listeners are A, PLAINTEXT")
    );
}

#[test]
fn invalid_cluster_settings_are_rejected_with_a_reason() {
    let why = |more: &str| node(more).expect_err(more);
    assert!(why("node.id=4").contains("not among the voters"), "{}", why("node.id=4"));
    assert!(why("process.roles=broker").contains("is a controller listener"));
    assert!(why("broker.session.timeout.ms=3000").contains("at least twice broker.heartbeat.interval.ms (2000)"));
    assert!(why("replica.fetch.wait.max.ms=40000").contains("at least replica.fetch.wait.max.ms"));
    let listeners = |text: &str| why(&format!("listeners={text}"));
    assert!(listeners("PLAINTEXT://10.0.0.1:9092").contains("add CONTROLLER://10.0.0.1:9093"));
    assert!(listeners("PLAINTEXT://10.0.0.1:9092,CONTROLLER://:9094").contains("use the same port for both"));
    assert!(
        listeners("PLAINTEXT://10.0.0.1:9092,CONTROLLER://127.0.0.1:9093").contains("accepts only local connections")
    );
    let error = listeners("PLAINTEXT://127.0.0.1:9092,CONTROLLER://:9093");
    assert!(
        error.contains("advertised.listeners") && error.contains("from kq2 they cannot reach 127.0.0.1"),
        "{error}"
    );
    let behind =
        why("listeners=PLAINTEXT://localhost:9092,CONTROLLER://:9093\nadvertised.listeners=PLAINTEXT://kq1:9092");
    assert!(behind.contains("for configuration listeners: Other brokers"), "{behind}");
}

#[test]
fn loopback_is_enough_when_every_voter_is_on_this_machine() {
    let text = "node.id=2\ncontroller.quorum.voters=1@127.0.0.1:1,2@localhost:2\n\
                listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:2";
    let (_, notes) = load(text).expect("valid");
    assert!(notes[0].contains("2 voters tolerate no more failures than 1 would"), "{notes:?}");
}

#[test]
fn a_mapped_port_is_taken_from_advertised_listeners() {
    let text = "listeners=PLAINTEXT://:9092,CONTROLLER://:19093\n\
                advertised.listeners=PLAINTEXT://10.0.0.1:9092,CONTROLLER://10.0.0.1:9093";
    node(text).expect("valid");
}

#[test]
fn malformed_voters_are_rejected() {
    let why = |voters: &str| load(&format!("controller.quorum.voters={voters}")).expect_err(voters);
    for bad in ["1", "1@h", "x@h:1", "-1@h:1", "1@:1", "1@h:0", "1@h:70000"] {
        assert!(why(bad).contains("Expected id@host:port"), "{bad}: {}", why(bad));
    }
    assert!(why("1@0.0.0.0:1").contains("Other nodes cannot connect"));
    assert!(why("1@a:1,1@b:1").contains("Node 1 is listed twice"));
    assert!(why("1@a:1,2@a:1").contains("Node 1 already uses this address"));
    let many: Vec<String> = (0..40).map(|id| format!("{id}@h{id}:1")).collect();
    assert!(why(&many.join(",")).contains("more than 32 voters"));
}
