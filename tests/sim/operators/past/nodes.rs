//! The steps of the past that replace, remove, add or stop a node.

use super::{Past, TOPIC_STEPS};
use crate::checks::uncreated_logs::LogHistory;
use crate::coverage;
use crate::workloads::client::frame;
use crate::workloads::observer::PartitionView;
use crate::world::Cluster;
use crate::world::host::StopKind;
use kq::api::unregister_broker::UnregisterBrokerRequest;
use kq_base::types::{Millis, NodeId};

/// The time in which a new host would have reported its replicas and taken over their partitions.
const TAKEOVER_MS: Millis = 200;

impl Past {
    /// A host loses power for good, and a new one takes its node ID.
    pub(super) fn replace_node(&mut self, cluster: &mut Cluster) {
        let broker = *self.rng.pick(&self.brokers);
        let h = broker as usize - 1;
        self.restore_replication(cluster, |it| !Past::is_own_topic(&it.topic));
        let mut lost = self.partitions(cluster);
        lost.retain(|it| it.replicas == [broker]);
        let mut copied = self.partitions(cluster);
        copied.retain(|it| it.replicas.contains(&broker));
        copied.iter_mut().for_each(|it| it.replicas.retain(|other| *other != broker));
        let producers = self.note_producers(cluster, &copied);

        cluster.trace(|| format!("past: n{broker} is replaced"));
        self.take_away(cluster, h);
        self.start_node(cluster, h);
        if !lost.is_empty() {
            self.give_up(cluster, h, &lost);
        }
        self.await_in_sync(cluster);
        self.check_copied_producers(cluster, &producers);
        coverage::work("nodes replaced or added", 1);
    }

    /// Checks that the partitions whose only replica is lost stay offline, and then deletes their topics.
    fn give_up(&mut self, cluster: &mut Cluster, h: usize, lost: &[PartitionView]) {
        cluster.advance(cluster.now + TAKEOVER_MS);
        let status = cluster.hosts[h].process.as_ref().map(|process| process.node.status());
        let is_served =
            |it: &&PartitionView| status.as_ref().is_some_and(|own| own.leadership(it.id, it.partition).is_some());
        if let Some(PartitionView { topic, partition, .. }) = lost.iter().find(is_served) {
            cluster.oracle.violated(format!("a lost sole replica comes back empty: {topic}-{partition} on n{}", h + 1));
        }
        lost.iter().for_each(|partition| self.delete_topic(cluster, partition));
    }

    /// Moves all replicas off a broker and unregisters it. A new host then joins with its ID, and gets replicas.
    pub(super) fn remove_and_add_node(&mut self, cluster: &mut Cluster) {
        let broker = *self.rng.pick(&self.brokers);
        let h = broker as usize - 1;
        cluster.trace(|| format!("past: n{broker} is removed"));
        let mut hosted = self.partitions(cluster);
        hosted.retain(|it| it.replicas.contains(&broker));
        for partition in &mut hosted {
            let spare = self.brokers.iter().find(|other| !partition.replicas.contains(other));
            partition.replicas.retain(|other| *other != broker);
            partition.replicas.extend(spare);
        }
        self.reassign(cluster, &hosted);
        self.take_away(cluster, h);
        let request = frame(0, &UnregisterBrokerRequest { broker_id: broker });
        let remaining = self.brokers.len();
        self.change(cluster, "a broker is not removed", &request, |view| view.brokers == remaining);

        self.start_node(cluster, h);
        hosted.retain(|_| self.rng.one_in(2));
        hosted.iter_mut().for_each(|partition| partition.replicas[0] = broker);
        self.reassign(cluster, &hosted);
        self.await_in_sync(cluster);
        coverage::work("nodes replaced or added", 1);
    }

    /// The node keeps its logs, and replays what it has missed.
    pub(super) fn change_topics_without_node(&mut self, cluster: &mut Cluster) {
        let h = *self.rng.pick(&self.brokers) as usize - 1;
        cluster.trace(|| format!("past: n{} is absent", h + 1));
        self.stop_node(cluster, h, StopKind::Kill);
        for _ in 0..=self.rng.below(3_usize) {
            self.take_step(cluster, &TOPIC_STEPS);
        }
        self.start_node(cluster, h);
        self.await_in_sync(cluster);
    }

    pub(super) fn start_node(&mut self, cluster: &mut Cluster, h: usize) {
        cluster.hosts[h].stays_down = false;
        cluster.start(h);
        self.brokers.push(h as NodeId + 1);
        cluster.expect("a node does not join", |cluster| {
            cluster.hosts[h].process.as_ref().is_some_and(|process| process.node.status().is_ready())
        });
    }

    fn stop_node(&mut self, cluster: &mut Cluster, h: usize, kind: StopKind) {
        self.brokers.retain(|broker| *broker != h as NodeId + 1);
        cluster.hosts[h].stays_down = true;
        cluster.end(h, kind, 1);
    }

    /// Leaves a host that has never run.
    fn take_away(&mut self, cluster: &mut Cluster, h: usize) {
        self.stop_node(cluster, h, StopKind::PowerCut);
        cluster.hosts[h].replace_disks(0, &mut self.rng);
        cluster.hosts[h].log_history = LogHistory::default();
    }
}
