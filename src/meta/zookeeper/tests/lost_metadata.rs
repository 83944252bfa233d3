//! ZooKeeper is emptied, is restored from a backup or lags, and is recovered from a broker's copy.

use super::tree::{Node, Tree};
use super::{Cluster, started};
use crate::zookeeper::continuity::{Discontinuity, recovered_index};
use crate::zookeeper::recovery::{MetadataCopy, Outcome};
use crate::zookeeper::{CopyRecord, Position, znodes};
use crate::{Image, MetadataRecord, decode_records, encode_records};
use kq_base::event::{ZkEvent, ZkOp, ZkRequest};
use kq_base::types::{NodeId, Uuid};
use std::collections::BTreeMap;

type Backup = BTreeMap<String, Node>;

impl Cluster {
    fn append(&mut self, data: &[u8]) {
        let controller = self.controller().expect("a controller");
        assert!(self.propose(controller, data));
        self.settle();
    }

    /// Like [`Cluster::settle`], for nodes that keep checking whether the metadata is back.
    fn run_briefly(&mut self) {
        self.may_lose_data = true;
        for _ in 0..4 {
            self.now += 1_000;
            for at in 0..self.nodes.len() {
                self.nodes[at].ensemble.tick(self.now);
                self.drive(at);
                while self.deliver_request(at) || self.deliver_event(at) {}
            }
        }
    }

    /// Restarts ZooKeeper with other data, and returns the data that it had.
    fn restore(&mut self, backup: Backup) -> Backup {
        let replaced = std::mem::replace(&mut self.tree.nodes, backup);
        for at in 0..self.nodes.len() {
            self.disconnect(at, 0);
            self.connect(at);
        }
        self.run_briefly();
        replaced
    }

    fn assert_halted(&self, expected: Discontinuity) {
        for node in &self.nodes {
            assert_eq!(node.ensemble.discontinuity(), Some(expected));
            assert_eq!(node.ensemble.leader(), None);
        }
        assert_eq!(self.controller(), None);
        assert_eq!(self.data(znodes::CONTROLLER), None);
    }
}

/// A ZooKeeper with these entries and no running node, and the position of the last entry.
fn stopped_after(entries: &[&str]) -> (Tree, Position) {
    let mut cluster = started(1);
    for entry in entries {
        cluster.append(entry.as_bytes());
    }
    cluster.expire(0);

    let position = cluster.nodes[0].ensemble.position();
    (cluster.tree, position)
}

fn start_at(tree: Tree, position: Position) -> Cluster {
    let mut cluster = Cluster::new(1);
    cluster.tree = tree;
    cluster.nodes[0].ensemble.advance_position(position);
    cluster.connect(0);
    cluster.run_briefly();
    cluster
}

#[test]
fn running_nodes_halt_until_the_metadata_is_back() {
    for (nodes, is_emptied) in [(1, false), (1, true), (3, false), (3, true)] {
        let mut cluster = started(nodes);
        cluster.append(b"a");
        let backup = if is_emptied { Backup::new() } else { cluster.tree.nodes.clone() };
        cluster.append(b"b");

        let latest = cluster.restore(backup);
        cluster.assert_halted(Discontinuity::Lost(2));

        cluster.restore(latest);
        cluster.append(b"c");
        assert!(cluster.nodes.iter().all(|node| node.state == b"abc"));
    }
}

#[test]
fn an_idle_controller_notices_deleted_znodes() {
    let mut cluster = started(1);
    cluster.append(b"a");

    let changes = vec![ZkOp::Remove { path: znodes::log_path(1) }, ZkOp::Remove { path: znodes::SNAPSHOT.to_owned() }];
    cluster.nodes[0].requests.push_back(ZkRequest::Write { id: 0, changes });
    cluster.run_briefly();
    cluster.assert_halted(Discontinuity::Lost(1));
}

#[test]
fn a_node_starts_only_with_a_log_that_continues_its_own() {
    let (_, position) = stopped_after(&["a", "b"]);
    let (longer, _) = stopped_after(&["a", "b", "c"]);
    assert_eq!(start_at(longer, position).controller(), Some(0));

    let (shorter, _) = stopped_after(&["a"]);
    let (diverged, _) = stopped_after(&["a", "x", "y"]);
    for tree in [Tree::default(), shorter, diverged] {
        let cluster = start_at(tree, position);
        cluster.assert_halted(Discontinuity::Lost(2));
        assert!(!cluster.nodes[0].ensemble.is_loaded());
    }
}

#[test]
fn a_lagging_server_is_no_loss() {
    let mut cluster = started(1);
    let old = cluster.tree.nodes.clone();
    cluster.append(b"a");
    let latest = std::mem::replace(&mut cluster.tree.nodes, old);

    // The server catches up only when it gets a write.
    cluster.nodes[0].ensemble.restart_reading();
    cluster.drive(0);
    while !matches!(cluster.nodes[0].requests.front(), Some(ZkRequest::Write { .. })) {
        assert!(cluster.deliver_request(0) || cluster.deliver_event(0));
    }
    cluster.tree.nodes = latest;
    cluster.settle();
    cluster.append(b"b");
}

#[test]
fn a_recovery_writes_the_first_survivors_copy_once_and_skips_ids() {
    let (_, position) = stopped_after(&["a", "b"]);
    let records = [MetadataRecord::cluster_id(Uuid([7; 16])), MetadataRecord::producer_ids(1, 1_000)];
    let export = CopyRecord::Snapshot(&encode_records(0, &records)).encode(0, position);
    let copy = MetadataCopy::import(&export).unwrap();
    let recover = |tree: &mut Tree, node: NodeId| {
        let session = tree.open();
        copy.recover(node, &[1, 2], 0, |request| match tree.ask(session, &request) {
            Some(ZkEvent::Answer { result, .. }) => result,
            other => panic!("{other:?} is no response"),
        })
    };
    assert_eq!(recover(&mut stopped_after(&["a", "b"]).0, 1), Ok(Outcome::Intact));
    assert!(recover(&mut started(1).tree, 1).unwrap_err().contains("still registered"));

    let (mut tree, _) = stopped_after(&["a"]);
    let index = recovered_index(2);
    assert!(recover(&mut tree, 2).unwrap_err().contains("keeps its copy"));
    assert_eq!(recover(&mut tree, 1), Ok(Outcome::Written(index)));
    assert_eq!(recover(&mut tree, 1), Ok(Outcome::AlreadyRecovered(index)));
    assert!(!copy.is_later_than_recovered(index) && copy.is_later_than_recovered(recovered_index(1)));

    let pointer = znodes::SnapshotPointer::decode(&tree.nodes[znodes::SNAPSHOT].data).unwrap();
    let mut image = Image::default();
    for record in decode_records(&tree.nodes[&pointer.chunk_path(0)].data).unwrap() {
        image.apply(&record);
    }
    assert!(image.next_producer_id() > 1_000_000 && image.last_broker_epoch() > 1_000_000);
    start_at(tree, position).assert_halted(Discontinuity::Recovered);
}
