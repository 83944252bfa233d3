//! The past of a cluster: what its operator did before the faults, and a node that is replaced or added after them.
//!
//! A node with new disks replays all of that, unless a metadata snapshot has replaced it. Every replica must converge without
//! an operator. The exception is a partition's only replica, which must stay offline once its disk is gone.

mod nodes;
mod producers;
mod requests;
mod topics;

use crate::rng::Rng;
use crate::scenario::Part;
use crate::world::Cluster;
use crate::world::client_conn::AnyClient;
use crate::world::host::Role;
use kq_base::types::{NodeId, ProducerId};
use topics::PastTopic;

const STEPS_MAX: usize = 10;
/// The offsets topic begins with one replica, as in a cluster that was deployed on one host.
const SETTINGS: &str = "offsets.topic.replication.factor=1\nproducer.id.expiration.check.interval.ms=100\n";
const SETTINGS_WITHOUT_SNAPSHOTS: &str = "offsets.topic.replication.factor=1\n\
    producer.id.expiration.check.interval.ms=100\nmetadata.log.max.record.bytes.between.snapshots=1000000000\n";
/// No producer of the workloads gets an ID as high.
const FIRST_PRODUCER: ProducerId = 1_000_000;

type Step = fn(&mut Past, &mut Cluster);

/// The steps that need no particular node.
const TOPIC_STEPS: [Step; 8] = [
    Past::create_topic,
    Past::move_replicas,
    Past::move_replicas,
    Past::add_partition,
    Past::recreate_topic,
    Past::change_settings,
    Past::expire_records,
    Past::expire_producers,
];
const NODE_STEPS: [Step; 3] = [Past::replace_node, Past::remove_and_add_node, Past::change_topics_without_node];

pub struct Past {
    rng: Rng,
    /// The brokers that run.
    brokers: Vec<NodeId>,
    /// The workloads do not use these.
    topics: Vec<PastTopic>,
    next_producer: ProducerId,
}

impl Past {
    /// Starts the cluster and plays its past. The workloads begin afterwards, and every partition has its usual replicas then.
    pub fn play(cluster: &mut Cluster) -> Past {
        let mut rng = cluster.scenario.stream(Part::Past);
        let settings = if rng.one_in(2) { SETTINGS } else { SETTINGS_WITHOUT_SNAPSHOTS };
        cluster.hosts.iter_mut().for_each(|host| host.extra_settings = settings);
        let mut past = Past { rng, brokers: Vec::new(), topics: Vec::new(), next_producer: FIRST_PRODUCER };
        let former = std::mem::replace(&mut cluster.is_silenced, |client| !matches!(client, AnyClient::Observer(_)));

        past.grow(cluster);
        for _ in 0..past.rng.below(STEPS_MAX) {
            let steps = if past.rng.one_in(5) { &NODE_STEPS[..] } else { &TOPIC_STEPS[..] };
            past.take_step(cluster, steps);
        }
        past.restore_replication(cluster, |_| true);

        cluster.is_silenced = former;
        cluster.resume_clients(true);
        past
    }

    /// Follows the faults, while the workloads still run.
    pub fn renew_node(&mut self, cluster: &mut Cluster) {
        cluster.await_whole();
        self.check_records(cluster);
        if self.rng.one_in(2) {
            self.take_step(cluster, &[Past::move_replicas]);
        }
        // The workloads' topics need three brokers.
        let steps: &[Step] = if cluster.brokers > 3 { &NODE_STEPS[..2] } else { &[Past::replace_node] };
        self.take_step(cluster, steps);
        self.restore_replication(cluster, |_| true);
        self.check_records(cluster);
    }

    fn take_step(&mut self, cluster: &mut Cluster, steps: &[Step]) {
        let step = *self.rng.pick(steps);
        if cluster.result().is_ok() {
            step(self, cluster);
        }
    }

    /// Begins with as few brokers as the quorum allows, and adds the others one by one.
    fn grow(&mut self, cluster: &mut Cluster) {
        let voters = cluster.hosts.iter().filter(|host| host.role == Role::Both).count();
        let first_count = if cluster.scenario.has(Part::ZooKeeper) { 1 } else { voters / 2 + 1 };
        let later = first_count..cluster.brokers;
        self.brokers.extend(1..=first_count as NodeId);
        cluster.hosts[later.clone()].iter_mut().for_each(|host| host.stays_down = true);
        cluster.begin();
        self.await_in_sync(cluster);
        self.create_offsets_topic(cluster);
        self.take_step(cluster, &[Past::create_topic]);

        for h in later {
            self.start_node(cluster, h);
            self.await_in_sync(cluster);
            self.take_step(cluster, &TOPIC_STEPS);
        }
    }
}
