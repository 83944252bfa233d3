//! The scan of all partitions: the health of those led here, the controller's cluster totals, and traffic by topic.

use super::{SERIES_MAX, Slice, Sources};
use crate::broker::{HostedReplica, State};
use kq_base::monitoring::metrics;
use kq_base::types::{NodeId, Offset, Partition};
use kq_meta::{NO_LEADER, PartitionImage, TopicImage};
use std::collections::BTreeMap;

#[derive(Debug, Default)]
pub(super) struct PartitionScan {
    /// Whether this node was the controller when the scrape began.
    is_controller: bool,
    /// The topic and partition index to visit next.
    next: (String, usize),
    topics_reported: usize,
    topics_omitted: u64,

    replicas: u64,
    offline_replicas: u64,
    leaders: u64,
    under_replicated: u64,
    under_min_isr: u64,
    at_min_isr: u64,
    reassigning: u64,
    pending_handovers: u64,
    lag_max: BTreeMap<NodeId, Offset>,

    cluster_topics: u64,
    cluster_partitions: u64,
    offline: u64,
    imbalanced: u64,
}

impl PartitionScan {
    pub(crate) fn new(is_controller: bool) -> Self {
        PartitionScan { is_controller, ..PartitionScan::default() }
    }

    /// Returns whether the scan is complete.
    pub(crate) fn scan(&mut self, sources: &Sources<'_>, slice: &mut Slice<'_>) -> bool {
        let (first, first_index) = std::mem::take(&mut self.next);
        for topic in sources.state.image.topics_from(&first) {
            let visited = if topic.name == first { first_index } else { 0 };
            for (index, known) in topic.partitions.iter().enumerate().skip(visited) {
                if slice.is_full() {
                    self.next = (topic.name.clone(), index);
                    return false;
                }
                slice.work += 1;
                let log = sources.replicas.table().find(topic.id, index as Partition);
                let hosted = log.and_then(|log| sources.replicas.table().hosted(log));
                if let Some(hosted) = hosted {
                    self.add_replica(sources, known, hosted);
                }
                if self.is_controller {
                    self.add_to_cluster(sources, known, hosted);
                }
            }
            self.cluster_topics += u64::from(self.is_controller);
            self.report_traffic(sources, topic, slice);
        }
        self.report_totals(slice);
        true
    }

    fn add_replica(&mut self, sources: &Sources<'_>, known: &PartitionImage, hosted: &HostedReplica) {
        self.replicas += 1;
        self.offline_replicas += u64::from(matches!(hosted.state, State::Offline(_)));
        let Ok(leader) = hosted.leader() else { return };
        self.leaders += 1;
        // As in Kafka, a replica that a reassignment is still adding does not count as missing.
        self.under_replicated += u64::from(known.isr.len() < known.replication_factor());
        self.under_min_isr += u64::from(leader.is_under_min_isr());
        self.at_min_isr += u64::from(leader.is_at_min_isr());
        self.reassigning += u64::from(known.is_moving());
        let successor = sources.state.image.successor(hosted.name.topic_id, hosted.name.partition);
        self.pending_handovers += u64::from(successor.is_some());
        for (follower, lag) in leader.follower_lags() {
            let max = self.lag_max.entry(follower).or_default();
            *max = lag.max(*max);
        }
    }

    fn add_to_cluster(&mut self, sources: &Sources<'_>, known: &PartitionImage, hosted: Option<&HostedReplica>) {
        let is_offline = match known.leader {
            NO_LEADER => true,
            id if id == sources.state.node => hosted.is_some_and(|hosted| matches!(hosted.state, State::Offline(_))),
            // A single replica stays the leader while its broker is shut down.
            id => sources.state.image.broker(id).is_none_or(|broker| broker.fenced),
        };
        self.cluster_partitions += 1;
        self.offline += u64::from(is_offline);
        self.imbalanced += u64::from(known.replicas.first() != Some(&known.leader));
    }

    fn report_traffic(&mut self, sources: &Sources<'_>, topic: &TopicImage, slice: &mut Slice<'_>) {
        let Some(traffic) = sources.replicas.traffic().of_topic(topic.id) else { return };
        if self.topics_reported >= SERIES_MAX {
            self.topics_omitted += 1;
            return;
        }
        self.topics_reported += 1;
        let labels = [("topic", topic.name.as_str())];
        slice.labeled(&metrics::TOPIC_BYTES_IN, &labels, traffic.bytes_in as f64);
        slice.labeled(&metrics::TOPIC_RECORDS_IN, &labels, traffic.records_in as f64);
        slice.labeled(&metrics::TOPIC_BYTES_OUT, &labels, traffic.bytes_out as f64);
    }

    fn report_totals(&self, slice: &mut Slice<'_>) {
        for (metric, value) in [
            (&metrics::PARTITIONS, self.replicas),
            (&metrics::OFFLINE_REPLICAS, self.offline_replicas),
            (&metrics::LEADERS, self.leaders),
            (&metrics::UNDER_REPLICATED, self.under_replicated),
            (&metrics::UNDER_MIN_ISR, self.under_min_isr),
            (&metrics::AT_MIN_ISR, self.at_min_isr),
            (&metrics::REASSIGNING, self.reassigning),
            (&metrics::PENDING_HANDOVERS, self.pending_handovers),
            (&metrics::CLUSTER_TOPICS, self.cluster_topics),
            (&metrics::CLUSTER_PARTITIONS, self.cluster_partitions),
            (&metrics::OFFLINE_PARTITIONS, self.offline),
            (&metrics::IMBALANCE, self.imbalanced),
        ] {
            slice.count(metric, value);
        }
        for (follower, lag) in &self.lag_max {
            slice.labeled(&metrics::REPLICA_LAG, &[("follower", follower.to_string().as_str())], *lag as f64);
        }
        slice.labeled(&metrics::SERIES_OMITTED, &[("kind", "topic")], self.topics_omitted as f64);
    }
}
