//! Two of three nodes lose their disks: they do not pass for the old cluster, and `--recover-quorum` brings it back.

use crate::broker::{Broker, command, eventually, read_server_log, run_to_exit};
use crate::roles::{quorum, start_all, start_together, topics};
use crate::setup::{combined_settings, ports, scratch};
use kq_base::types::Uuid;
use std::fs;
use std::path::Path;
use std::process::{Command, Stdio};

fn kqd(dir: &Path, at: [u16; 3], id: i32, flags: &[&str]) -> Command {
    let settings = combined_settings(at, id);
    let mut kqd = command(&dir.join(format!("node{id}")), &settings.iter().map(String::as_str).collect::<Vec<_>>());
    kqd.args(flags);
    kqd
}

fn output(mut command: Command) -> String {
    let output = command.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).unwrap()
}

fn assert_refused(command: Command, reason: &str) {
    let (code, why) = run_to_exit(command);
    assert!(code == Some(1) && why.contains(reason), "{code:?}: {why}");
}

fn cluster_id(dir: &Path, id: i32) -> String {
    kqd::format::read(&dir.join(format!("node{id}/data"))).unwrap().unwrap().cluster_id
}

fn wipe(dir: &Path, ids: &[i32]) {
    ids.iter().for_each(|id| fs::remove_dir_all(dir.join(format!("node{id}"))).unwrap());
}

/// Writes a record to whichever node leads the topic, and returns that node.
fn produce<'b>(nodes: &'b [Broker], value: &str) -> &'b Broker {
    let mut leader = None;
    eventually("a leader takes the record", || {
        leader = nodes.iter().find(|node| node.client().produce_values("t", &[value]).0 == 0);
        leader.is_some()
    });
    leader.unwrap()
}

/// Runs a cluster that acknowledges the record "old", and kills it.
fn run_first_cluster(dir: &Path, at: [u16; 3]) {
    let nodes = start_all(dir, at);
    eventually("the topic is created", || matches!(nodes[0].client().create("t", 1, &[]), 0 | 36));
    produce(&nodes, "old");
    nodes.into_iter().for_each(Broker::kill);
}

fn assert_recovered(dir: &Path, at: [u16; 3], first: i32, id: &str) -> [Broker; 3] {
    let [first_node] = start_together(dir, at, [first]);
    let [second, third] = start_together(dir, at, [first % 3 + 1, (first + 1) % 3 + 1]);
    let nodes = [first_node, second, third];
    eventually("all nodes vote again", || quorum(&nodes[0]).is_some_and(|(_, voters, _)| voters.len() == 3));
    let records = produce(&nodes, "new").client().read_all("t", 0);
    assert_eq!((records[0].1.as_str(), records.last().unwrap().1.as_str()), ("old", "new"));
    assert_eq!([1, 2, 3].map(|node| cluster_id(dir, node)), [id; 3]);
    nodes
}

#[test]
fn two_empty_nodes_form_another_cluster_and_the_survivor_recovers_the_old_one() {
    let dir = scratch("lost-quorum");
    let at = ports();
    run_first_cluster(&dir, at);
    let old = cluster_id(&dir, 1);
    wipe(&dir, &[2, 3]);
    let empty = start_together(&dir, at, [2, 3]);
    assert!(cluster_id(&dir, 2) != old && cluster_id(&dir, 2) == cluster_id(&dir, 3));
    drop(empty);

    assert_refused(kqd(&dir, at, 1, &["--recover-quorum", "2"]), "this is node 1, which is not in the list 2");
    let export = dir.join("export").display().to_string();
    output(kqd(&dir, at, 1, &["--export-metadata", &export]));
    assert_refused(kqd(&dir, at, 2, &["--recover-quorum", "2,1", "--recover-from", &export]), "belongs to cluster");
    wipe(&dir, &[2, 3]);
    assert_refused(kqd(&dir, at, 2, &["--recover-quorum", "2,1"]), "there is no metadata");
    let described = output(kqd(&dir, at, 1, &["--describe-metadata"]));
    assert!(described.contains(&format!("cluster id: {old}\n")) && described.contains("voters: 1,2,3\ntopics: 1"));
    assert!(output(kqd(&dir, at, 1, &["--recover-quorum", "1"])).contains("node 1 is the only voter"));
    let [first, _second, _third] = assert_recovered(&dir, at, 1, &old);

    assert_refused(kqd(&dir, at, 1, &["--recover-quorum", "1"]), "in use");
    assert_eq!(first.stop(), Some(0));
    assert_refused(kqd(&dir, at, 1, &["--recover-quorum", "1"]), "has a working quorum");
}

#[test]
fn a_named_cluster_id_does_not_let_the_survivor_merge_into_a_new_cluster() {
    let dir = scratch("lost-quorum-named");
    let at = ports();
    let id = Uuid([9; 16]);
    let format = |node: i32| kqd::format::write(&dir.join(format!("node{node}/data")), id, node).unwrap();
    (1..=3).for_each(format);
    run_first_cluster(&dir, at);
    wipe(&dir, &[2, 3]);
    (2..=3).for_each(format);
    let empty = start_together(&dir, at, [2, 3]);
    let mut survivor = kqd(&dir, at, 1, &[]).stdout(Stdio::null()).spawn().unwrap();
    eventually("the nodes refuse each other", || {
        read_server_log(&dir.join("node1")).contains("belongs to another formation of this cluster")
    });
    assert!(topics(&mut empty[0].client()).is_empty());
    survivor.kill().unwrap();
    survivor.wait().unwrap();
    drop(empty);

    // An empty node becomes the voter, as when only a broker has the metadata.
    wipe(&dir, &[2, 3]);
    let export = dir.join("export");
    output(kqd(&dir, at, 1, &["--export-metadata", export.to_str().unwrap()]));
    let flags = ["--recover-quorum", "2,1", "--recover-from", export.to_str().unwrap()];
    let whole = fs::read(&export).unwrap();
    fs::write(&export, &whole[..whole.len() - 1]).unwrap();
    assert_refused(kqd(&dir, at, 2, &flags), "not a complete export");
    fs::write(&export, whole).unwrap();
    assert!(output(kqd(&dir, at, 1, &flags)).contains("node 1 keeps its partitions"));
    output(kqd(&dir, at, 2, &flags));
    assert_recovered(&dir, at, 2, &id.to_text());
}
