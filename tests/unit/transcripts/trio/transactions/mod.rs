//! Transactions as clients see them, on one node and on three. `src/txn` tests the coordinator's state machine.

pub(super) mod consumer;
mod coordinator;
pub(super) mod producer;
mod reads;
mod writes;

use super::IDS;
use super::world::World;
use kq::api::create_topics::*;
use kq_base::types::{Millis, NodeId};
use kq_base::wire::Message;
use kq_txn::Protocol;

const PROTOCOLS: [Protocol; 2] = [Protocol::V1, Protocol::V2];
/// Long enough for markers to be written, and for followers to learn the high watermark.
const SETTLE_MS: Millis = 1_000;

/// The coordinator of all transactional ids, and the leaders of the topics `a` and `b`.
#[derive(Clone, Copy)]
struct Roles {
    coordinator: NodeId,
    a: NodeId,
    b: NodeId,
}

/// Node 1 with the topics `a` and `b`.
fn one_node(properties: &str) -> World {
    let mut world = World::with_properties(&[1], properties);
    world.await_ready(&[1]);
    world.create_on("a", &[1], &[]);
    world.create_on("b", &[1], &[]);
    world
}

/// Three nodes with one role each. Every partition has three replicas.
fn three_nodes() -> (World, Roles) {
    let properties = "transaction.state.log.num.partitions=1\ntransaction.state.log.replication.factor=3\n\
                      transaction.state.log.min.isr=2\n";
    let mut world = World::with_properties(&IDS, properties);
    world.await_ready(&IDS);
    let coordinator = producer::find_coordinator(&mut world, "x");
    let others: Vec<NodeId> = IDS.into_iter().filter(|id| *id != coordinator).collect();
    let a = others[0];
    let b = others[1];
    world.create_on("a", &[a, b, coordinator], &[]);
    world.create_on("b", &[b, a, coordinator], &[]);
    (world, Roles { coordinator, a, b })
}

impl World {
    pub(super) fn await_ready(&mut self, ids: &[NodeId]) {
        assert!(self.run(30_000, |world| ids.iter().all(|id| world.is_ready(*id))), "{:#?}", self.log_lines);
        self.settle();
    }

    pub(super) fn settle(&mut self) {
        self.run(SETTLE_MS, |_| false);
    }

    /// Repeats `attempt` until it has a result.
    #[track_caller]
    pub(super) fn retry<T>(&mut self, mut attempt: impl FnMut(&mut World) -> Option<T>) -> T {
        for _ in 0..600 {
            if let Some(result) = attempt(self) {
                return result;
            }
            self.run(100, |_| false);
        }
        panic!("no result after a minute: {:#?}", self.log_lines);
    }

    /// Cuts the power of these nodes and starts them again. Held requests are lost.
    pub(super) fn power_cycle(&mut self, ids: &[NodeId]) {
        ids.iter().for_each(|id| self.kill(*id));
        self.release();
        ids.iter().for_each(|id| self.start(*id));
        self.await_ready(ids);
    }

    /// Creates a topic with one partition. Its first replica is the leader.
    pub(super) fn create_on(
        &mut self,
        name: &'static str,
        replicas: &[NodeId],
        configs: &[(&'static str, &'static str)],
    ) {
        let config = |&(name, value): &(&'static str, &'static str)| CreatableTopicConfig {
            name: name.into(),
            value: Some(value.into()),
        };
        let topic = CreatableTopic {
            name: name.into(),
            num_partitions: -1,
            replication_factor: -1,
            assignments: vec![CreatableReplicaAssignment { partition_index: 0, broker_ids: replicas.to_vec() }],
            configs: configs.iter().map(config).collect(),
        };
        let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: 10_000, ..Default::default() };
        let conn = self.connect(replicas[0]);
        let code = self.ask(conn, 7, &request, |body| {
            CreateTopicsResponse::read(body, 7).expect("a response").topics[0].error_code
        });
        assert_eq!(code, 0);
        self.settle();
    }
}
