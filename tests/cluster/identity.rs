//! Changes of broker ids, cluster ids that the operator chooses, and `--env`.

use crate::broker::{Broker, command, eventually, read_server_log, run_to_exit};
use crate::probes::{CLUSTER_ID, describe};
use crate::setup::ports;
use kq_base::types::Uuid;

#[test]
fn a_broker_of_a_quorum_can_change_its_id_while_it_has_no_partitions() {
    let dir = tempfile::tempdir().unwrap();
    let [port] = ports();
    let voters = format!("controller.quorum.voters=1@127.0.0.1:{port}");
    let listeners = format!("listeners=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:{port}");
    let voter = Broker::start(&dir.path().join("voter"), &["node.id=1", &voters, &listeners]);
    let start = |id: &str| Broker::start(&dir.path().join("broker"), &[id, &voters, "process.roles=broker"]);
    assert_eq!(start("node.id=2").stop(), Some(0));
    let broker = start("node.id=3");
    eventually("the broker is live under its new id", || describe(&voter).1 == [1, 3]);
    assert_eq!(broker.stop(), Some(0));
    assert!(!read_server_log(&dir.path().join("broker")).contains(" ERROR "));
}

#[test]
fn variables_configure_the_broker_only_with_the_flag() {
    let dir = tempfile::tempdir().unwrap();
    let with_variables = |name: &str, flags: &[&str], cluster_id: &str| {
        let mut kqd = command(&dir.path().join(name), &[]);
        kqd.args(flags).env("CLUSTER_ID", cluster_id).env("KAFKA_NODE_ID", "7").env("KAFKA_HEAP_OPTS", "-Xmx1G");
        kqd
    };
    let broker = Broker::run(with_variables("env", &["--env"], CLUSTER_ID), &dir.path().join("env"));
    assert_eq!(describe(&broker), (Uuid::from_text(CLUSTER_ID), vec![7]));
    assert!(!broker.server_log().contains("heap"), "{}", broker.server_log());
    assert_eq!(broker.stop(), Some(0));
    let (code, why) = run_to_exit(with_variables("env", &["--env"], "AkU3OEVBNTcwNTJENDM2Qg"));
    assert!(code == Some(1) && why.contains(&format!("belong to cluster {CLUSTER_ID}")), "{why}");
    let broker = Broker::run(with_variables("plain", &[], CLUSTER_ID), &dir.path().join("plain"));
    let (id, brokers) = describe(&broker);
    assert!(id != Uuid::from_text(CLUSTER_ID) && brokers == [1], "{id:?} {brokers:?}");
}

#[test]
fn a_node_that_knows_its_cluster_forms_no_new_one_on_an_empty_disk() {
    let dir = tempfile::tempdir().unwrap();
    let file = dir.path().join("cluster.id");
    let setting = format!("cluster.id.file={}", file.display());
    let broker = Broker::start(&dir.path().join("mounted"), &[&setting]);
    let id = describe(&broker).0.expect("a cluster ID");
    assert_eq!(broker.stop(), Some(0));
    assert_eq!(std::fs::read_to_string(&file).unwrap().trim(), id.to_text());

    let (code, why) = run_to_exit(command(&dir.path().join("unmounted"), &[&setting]));
    assert!(code == Some(1) && why.contains(&format!("`rm {}`", file.display())), "{why}");
    assert_eq!(describe(&Broker::start(&dir.path().join("mounted"), &[&setting])).0, Some(id));

    std::fs::remove_file(&file).unwrap();
    assert_ne!(describe(&Broker::start(&dir.path().join("unmounted"), &[&setting])).0, Some(id));
    let (code, why) = run_to_exit(command(&dir.path().join("mounted"), &[&setting]));
    assert!(code == Some(1) && why.contains(&format!("its data belongs to cluster {id}")), "{why}");
}
