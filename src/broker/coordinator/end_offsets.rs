//! [`EndOffsetWaiters`]: requests that need the end offsets of partitions, for the lag of a share group. A local leader
//! gives its high watermark. Other leaders are asked for their log end offset, in the same way as for metrics.

use crate::broker::metrics::EndOffsets;
use crate::broker::{Callback, Cx, Replicas};
use kq_base::types::{Millis, NodeId, Offset};
use kq_group::share::TopicPartition;
use std::collections::BTreeMap;

/// How long a request waits for other brokers.
const RESPONSE_TIMEOUT_MS: Millis = 5_000;

/// End offsets by partition. A partition whose leader cannot be asked is missing.
pub(crate) type PartitionEnds = BTreeMap<TopicPartition, Offset>;

#[derive(Debug)]
struct Waiter {
    since: Millis,
    local: PartitionEnds,
    remote: Vec<(NodeId, TopicPartition)>,
    operation: Callback<PartitionEnds>,
}

impl Waiter {
    fn deadline(&self, offsets: &EndOffsets) -> Millis {
        let mut remote = self.remote.iter();
        let is_waiting =
            remote.any(|(node, key)| offsets.is_waiting_for(*node) && offsets.get_since(*key, self.since).is_none());
        if is_waiting { self.since.saturating_add(RESPONSE_TIMEOUT_MS) } else { self.since }
    }
}

#[derive(Debug, Default)]
pub(crate) struct EndOffsetWaiters {
    waiters: Vec<Waiter>,
}

impl EndOffsetWaiters {
    pub(crate) fn request(
        &mut self,
        cx: &mut Cx<'_, '_>,
        replicas: &Replicas,
        offsets: &mut EndOffsets,
        partitions: Vec<TopicPartition>,
        operation: Callback<PartitionEnds>,
    ) {
        let mut local = PartitionEnds::new();
        let mut remote = Vec::new();
        for (topic, partition) in partitions {
            let leader = cx.image.partition(topic, partition).map_or(-1, |known| known.leader);
            if let Some(led) = replicas.find(topic, partition).and_then(|log| replicas.leader_at(log, -1).ok()) {
                local.insert((topic, partition), led.high_watermark());
            } else if cx.settings.cluster.is_cluster() && leader >= 0 && leader != cx.node {
                offsets.request(leader, (topic, partition), cx.now);
                remote.push((leader, (topic, partition)));
            }
        }
        if remote.is_empty() {
            return cx.complete(operation, local);
        }
        if self.waiters.is_empty() {
            offsets.expire(cx.now);
        }
        self.waiters.push(Waiter { since: cx.now, local, remote, operation });
    }

    pub(crate) fn deadline(&self, offsets: &EndOffsets) -> Option<Millis> {
        self.waiters.iter().map(|waiter| waiter.deadline(offsets)).min()
    }

    /// Completes the requests whose leaders have all answered, failed or timed out.
    pub(crate) fn tick(&mut self, cx: &mut Cx<'_, '_>, offsets: &EndOffsets) {
        let now = cx.now;
        for waiter in self.waiters.extract_if(.., |waiter| waiter.deadline(offsets) <= now) {
            let Waiter { since, local: mut ends, remote, operation } = waiter;
            ends.extend(remote.into_iter().filter_map(|(_, key)| Some((key, offsets.get_since(key, since)?))));
            cx.complete(operation, ends);
        }
    }
}
