//! Tests of valid topologies and of the error messages for invalid ones.

use super::read::read;
use super::{HostArgs, Role, Topology};
use std::path::Path;

const THREE: &str = r#"
[cluster]
name = "prod"

[server]
"min.insync.replicas" = 2
"log.retention.hours" = 24

[[nodes]]
id = 1
host = "kq1"

[[nodes]]
id = 2
host = "admin@kq2"
rack = "b"
server = { "log.retention.hours" = 72 }

[[nodes]]
id = 3
host = "kq3"
address = "10.0.0.3"
port = 19092
"#;

fn three() -> Topology {
    read(Path::new("cluster.toml"), THREE).unwrap()
}

/// The error message for `THREE` with `from` replaced by `to`.
fn wrong(from: &str, to: &str) -> String {
    assert!(THREE.contains(from), "{from}");
    let failure = read(Path::new("cluster.toml"), &THREE.replacen(from, to, 1)).unwrap_err();
    assert_eq!(failure.kind.exit_code(), 2);
    failure.message
}

#[test]
fn a_node_has_its_whole_configuration() {
    let topology = three();
    assert_eq!(topology.bootstrap(), "kq1:9092,kq2:9092,10.0.0.3:19092");
    let text = topology.server_properties(&topology.nodes[1]);
    let want = "\
# Node 2 of cluster prod, made by kq from cluster.toml: change it there, then `kq cluster apply`.
node.id=2
process.roles=broker,controller
controller.quorum.voters=1@kq1:9093,2@kq2:9093,3@10.0.0.3:9093
controller.listener.names=CONTROLLER
listeners=PLAINTEXT://:9092,CONTROLLER://:9093
log.dirs=/var/lib/kq
server.log.dir=/var/log/kq
advertised.listeners=PLAINTEXT://kq2:9092
broker.rack=b
min.insync.replicas=2
log.retention.hours=72
";
    assert_eq!(text, want);
}

#[test]
fn metrics_port_opens_the_http_listener_unless_a_node_has_its_own() {
    let text = THREE.replace("[server]", "[global]\nmetrics_port = 9700\n[server]");
    let text = text.replace("\"log.retention.hours\" = 72", "\"http.listener\" = \"10.0.0.2:9644\"");
    let topology = read(Path::new("cluster.toml"), &text).unwrap();
    let listener = |at: usize| topology.settings(&topology.nodes[at]).load().unwrap().http_listener.unwrap();
    assert_eq!([listener(0), listener(1)], [(String::new(), 9700), ("10.0.0.2".to_owned(), 9644)]);
    for (rest, message) in [
        ("0\n[server]", "metrics_port must not be 0"),
        ("19092\n[server]", "metrics_port 19092 is also a Kafka port of node 3"),
        ("9644\n[server]\n\"http.listener\" = \"\"", "metrics_port conflicts with http.listener on line 8"),
    ] {
        let global = format!("[global]\nmetrics_port = {rest}");
        assert_eq!(wrong("[server]", &global), format!("cluster.toml:6: {message}"));
    }
}

#[test]
fn schema_registry_port_serves_the_registry_on_every_broker() {
    assert_eq!(three().registry_urls(), "");
    let text = THREE.replace("[server]", "[global]\nschema_registry_port = 8081\n[server]");
    let topology = read(Path::new("cluster.toml"), &text).unwrap();
    assert!(topology.server_properties(&topology.nodes[0]).contains("\nschema.registry.listener=:8081\n"));
    assert_eq!(topology.registry_urls(), "http://kq1:8081,http://kq2:8081,http://10.0.0.3:8081");
    let secured = read(Path::new("cluster.toml"), &text.replace("[server]", "[security]\n[server]")).unwrap();
    assert!(secured.registry_urls().starts_with("https://kq1:8081,"), "{}", secured.registry_urls());
    for (rest, message) in [
        ("9092", "schema_registry_port 9092 is also a Kafka port of node 1"),
        ("9700\nmetrics_port = 9700", "schema_registry_port is also the metrics port on line 7"),
    ] {
        let global = format!("[global]\nschema_registry_port = {rest}\n[server]");
        assert_eq!(wrong("[server]", &global), format!("cluster.toml:6: {message}"));
    }
}

#[test]
fn the_remote_storage_section_gives_every_node_its_store() {
    assert!(three().remote_store(&three().nodes[0]).is_none());
    let section = "[remote_storage]\nurl = \"s3://bucket/prod\"\nendpoint = \"http://s3:9000\"\nregion = \"eu\"\n\
        access_key_id = \"id\"\nsecret_access_key = \"key\"\n[server]";
    let topology = read(Path::new("cluster.toml"), &THREE.replace("[server]", section)).unwrap();
    for node in &topology.nodes {
        let store = topology.remote_store(node).unwrap();
        assert_eq!(store.url(), "s3://bucket/prod");
        let values = [store.endpoint, store.region, store.access_key_id, store.secret_access_key];
        assert_eq!(values.map(Option::unwrap), ["http://s3:9000", "eu", "id", "key"]);
    }
    let on_host = section.replace("\"key\"", "\"${file:/etc/s3:secret}\"") + "\n\"config.providers\" = \"file\"";
    let topology = read(Path::new("cluster.toml"), &THREE.replace("[server]", &on_host)).unwrap();
    assert!(topology.server_properties(&topology.nodes[0]).contains("secret.access.key=${file:/etc/s3:secret}\n"));
    for (rest, message) in [
        ("\"file:///srv\"\n[server]", "url must name a bucket, which all hosts share"),
        ("\"\"\n[server]", "url must name a bucket, which all hosts share"),
        (
            "\"s3://a\"\n[server]\n\"remote.log.storage.url\" = \"s3://b\"",
            "url conflicts with remote.log.storage.url on line 8",
        ),
    ] {
        let section = format!("[remote_storage]\nurl = {rest}");
        assert_eq!(wrong("[server]", &section), format!("cluster.toml:6: {message}"));
    }
    let unknown = wrong("[server]", "[remote_storage]\nurl = \"ftp://a\"\n[server]");
    assert!(unknown.starts_with("cluster.toml:6: ") && unknown.contains("Unknown scheme"), "{unknown}");
}

#[test]
fn instead_of_root_must_be_a_user_name() {
    let global = |user: &str| format!("[global]\ninstead_of_root = \"{user}\"\n[server]");
    let topology = read(Path::new("cluster.toml"), &THREE.replace("[server]", &global("kq"))).unwrap();
    assert_eq!(topology.global.instead_of_root.as_deref(), Some("kq"));
    for user in ["", "a b", "-kq"] {
        let message = format!("cluster.toml:6: instead_of_root: `{user}` is not a valid user name");
        assert_eq!(wrong("[server]", &global(user)), message);
    }
}

#[test]
fn errors_cite_their_line() {
    assert_eq!(wrong("id = 2", "id = 1"), "cluster.toml:14: id 1 is already used by the node on line 10");
    assert_eq!(wrong("\"kq3\"", "\"kq1\""), "cluster.toml:21: host kq1 is already listed on line 11");
    let unknown = wrong("rack = \"b\"", "rock = \"b\"");
    assert!(unknown.starts_with("cluster.toml:16: unknown field `rock`, expected one of `id`"), "{unknown}");
    assert_eq!(
        wrong("port = 19092", "port = 9093"),
        "cluster.toml:23: port 9093 is both the client port and the controller port of node 3"
    );
    assert_eq!(
        wrong("replicas\" = 2", "replicas\" = 4"),
        "cluster.toml:6: min.insync.replicas = 4, but there are only 3 brokers"
    );
    assert_eq!(
        wrong("log.retention.hours\" = 24", "log.retention.hour\" = 24"),
        "cluster.toml:7: node 1 (kq1): unknown setting log.retention.hour"
    );
    assert_eq!(
        wrong("\"log.retention.hours\" = 24", "\"log.dirs\" = 24"),
        "cluster.toml:7: log.dirs is set by data_dirs"
    );
}

#[test]
fn a_transaction_state_log_that_needs_more_brokers_is_only_a_warning() {
    assert_eq!(three().warnings, [""; 0]);
    for name in ["transaction.state.log.replication.factor", "transaction.state.log.min.isr"] {
        let text = THREE.replacen("\"log.retention.hours\" = 24", &format!("\"{name}\" = 4"), 1);
        let warning = format!(
            "cluster.toml:7: {name} = 4, but there are only 3 brokers: add brokers or lower the value before you use \
             transactions"
        );
        assert_eq!(read(Path::new("cluster.toml"), &text).unwrap().warnings, [warning]);
    }
}

#[test]
fn conflicts_cite_both_lines() {
    assert_eq!(
        wrong("\"kq3\"\naddress = \"10.0.0.3\"\nport = 19092", "\"root@kq1\""),
        "cluster.toml:21: kq1:9092 is already used by the node on line 11"
    );
    assert_eq!(
        wrong("replicas\" = 2", "replicas\" = 3\n\"default.replication.factor\" = 2"),
        "cluster.toml:6: min.insync.replicas = 3 exceeds default.replication.factor = 2 on line 7"
    );
    assert_eq!(
        wrong("port = 19092", "port = 19092\nlisteners = [\"PLAINTEXT://:1\"]"),
        "cluster.toml:24: listeners conflicts with port on line 23"
    );
}

/// `THREE` with `zookeeper.connect` on line 6.
fn with_zookeeper() -> String {
    THREE.replace("[server]\n", "[server]\n\"zookeeper.connect\" = [\"zk1:2181\", \"zk2:2181/kq\"]\n")
}

#[test]
fn a_zookeeper_cluster_has_no_quorum() {
    assert_eq!(three().zookeeper(), None);
    let topology = read(Path::new("cluster.toml"), &with_zookeeper().replace("19092", "9093")).unwrap();
    assert_eq!(topology.zookeeper(), Some("zk1:2181,zk2:2181/kq"));
    assert!(topology.nodes.iter().all(|node| node.roles == [Role::Broker] && node.quorum_port().is_none()));
    assert_eq!(topology.nodes[2].ports().collect::<Vec<_>>(), [(Role::Broker, 9093)]);
    let want = "\
# Node 1 of cluster prod, made by kq from cluster.toml: change it there, then `kq cluster apply`.
node.id=1
listeners=PLAINTEXT://:9092
log.dirs=/var/lib/kq
server.log.dir=/var/log/kq
advertised.listeners=PLAINTEXT://kq1:9092
log.retention.hours=24
min.insync.replicas=2
zookeeper.connect=zk1:2181,zk2:2181/kq
";
    assert_eq!(topology.server_properties(&topology.nodes[0]), want);
}

#[test]
fn the_offsets_topic_fits_a_small_zookeeper_cluster() {
    let text = with_zookeeper();
    let (two_nodes, _) = text.rsplit_once("[[nodes]]").unwrap();
    let topology = read(Path::new("cluster.toml"), two_nodes).unwrap();
    assert!(topology.server_properties(&topology.nodes[0]).contains("\noffsets.topic.replication.factor=2\n"));
}

#[test]
fn zookeeper_errors_cite_their_line() {
    let error = |from: &str, to: &str| {
        read(Path::new("cluster.toml"), &with_zookeeper().replacen(from, to, 1)).unwrap_err().message
    };
    assert_eq!(
        error("rack = \"b\"", "roles = [\"broker\", \"controller\"]"),
        "cluster.toml:17: the controller role conflicts with zookeeper.connect on line 6"
    );
    let invalid = error("zk1:2181", "zk1:x");
    assert!(invalid.starts_with("cluster.toml:6: ") && invalid.contains("zookeeper.connect"), "{invalid}");
    let from = "\"log.retention.hours\" = 72";
    let to = "\"zookeeper.connect\" = \"zk3\"";
    assert_eq!(error(from, to), "cluster.toml:18: zookeeper.connect must be the same on every node");
    assert_eq!(wrong(from, to), "cluster.toml:17: zookeeper.connect must be the same on every node");
}

/// The style that TiUP users would write.
#[test]
fn listeners_can_be_written_out() {
    let node = "id = 3\nhost = \"kq3\"\nroles = [\"broker\", \"controller\"]\n\
                listeners = [\"PLAINTEXT://10.0.0.3:9092\"]\nadvertised = \"kq3.example.com:19092\"\n";
    let text = THREE.replace("id = 3\nhost = \"kq3\"\naddress = \"10.0.0.3\"\nport = 19092\n", node);
    let text = text.replace("[server]", "id = \"auto\"\n[global]\nservice = \"none\"\n[server]");
    let topology = read(Path::new("cluster.toml"), &text).unwrap();
    assert_eq!(topology.bootstrap(), "kq1:9092,kq2:9092,kq3.example.com:19092");
    let properties = topology.server_properties(&topology.nodes[2]);
    assert!(properties.contains("\nlisteners=PLAINTEXT://10.0.0.3:9092,CONTROLLER://:9093\n"), "{properties}");
    assert!(properties.contains("\nadvertised.listeners=PLAINTEXT://kq3.example.com:19092\n"), "{properties}");
}

#[test]
fn hosts_are_chosen_by_name_range_id_and_role() {
    let topology = three();
    let choose = |nodes: &[&str], exclude: &[&str], role: Option<Role>| {
        let words = |words: &[&str]| words.iter().map(|word| (*word).to_owned()).collect::<Vec<_>>();
        let args = HostArgs { nodes: words(nodes), exclude: words(exclude), role, ..HostArgs::default() };
        let chosen = args.choose(Some(&topology));
        chosen.map(|chosen| chosen.into_iter().map(|t| t.host).collect::<Vec<_>>().join(" ")).map_err(|f| f.message)
    };
    assert_eq!(choose(&[], &[], None).unwrap(), "kq1 admin@kq2 kq3");
    assert_eq!(
        choose(&["kq[1-3]"], &["kq3"], None).unwrap(),
        "kq1 kq2",
        "kq2 is not in the topology, so it is used as an ssh destination"
    );
    assert_eq!(choose(&["id=2", "kq1"], &[], None).unwrap(), "kq1 admin@kq2");
    assert_eq!(choose(&["web[08-10,12]"], &[], None).unwrap(), "web08 web09 web10 web12");
    assert_eq!(choose(&[], &["id=1"], Some(Role::Broker)).unwrap(), "admin@kq2 kq3");
    assert!(choose(&["kq1"], &["kq1"], None).is_err());
    assert!(choose(&["id=9"], &[], None).unwrap_err().contains("id=9"));
    assert!(choose(&[], &["kq33"], None).unwrap_err().contains("-x kq33"), "a typo in -x must not select all hosts");
    for wrong in ["kq[", "kq[3-1]", "kq[a]", "kq[0-4294967295]"] {
        assert!(choose(&[wrong], &[], None).is_err(), "{wrong}");
    }
}
