//! Records the [use of topics](crate::meta::topic_usage) that brokers report, and the gaps that their failures leave.

use super::Controller;
use crate::meta::rows::TableRow;
use crate::meta::topic_usage::{TopicUsage, TopicUsageField, USAGE_FEATURE};
use crate::meta::{MetadataRecord, TopicImage};
use crate::types::{Millis, NodeId, TopicId};

impl Controller {
    /// Takes the topics of a broker's heartbeat, and begins to watch those that have no row yet.
    pub(crate) fn record_usage(&mut self, now: Millis, used: &[TopicId]) {
        self.now = now;
        let image = &self.state;
        let mut records = Vec::new();
        if image.tables().topic_usage.count() < image.topic_count() && self.records_usage() {
            let unwatched = image.topics().filter(|topic| image.topic_usage(topic.id).is_none());
            records.extend(unwatched.map(|topic| TopicUsage::record(topic.id, TopicUsageField::Since(Some(now)))));
        }
        let due = used.iter().filter(|id| image.topic_usage(**id).is_some_and(|usage| usage.is_due(now)));
        records.extend(due.map(|id| TopicUsage::record(*id, TopicUsageField::UsedAt(Some(now)))));
        self.apply(records);
    }

    /// The records that follow `record`, which is not applied yet.
    pub(super) fn usage_of(&self, record: &MetadataRecord) -> Vec<MetadataRecord> {
        match record {
            // A creation, a restore or a failover.
            MetadataRecord::Partition(first) if first.partition_id == 0 && self.records_usage() => {
                vec![TopicUsage::record(first.topic_id, TopicUsageField::Since(Some(self.now)))]
            }
            // A fenced broker that loses its replica may never report what it has served.
            MetadataRecord::PartitionChange(change) => {
                let before = self.state.partition(change.topic_id, change.partition_id);
                let leaves_fenced = before.zip(change.replicas.as_ref()).is_some_and(|(before, after)| {
                    let mut removed = before.replicas.iter().filter(|id| !after.contains(id));
                    removed.any(|id| self.state.broker(*id).is_some_and(|broker| broker.fenced))
                });
                leaves_fenced.then(|| self.usage_gap(change.topic_id)).into_iter().flatten().collect()
            }
            _ => Vec::new(),
        }
    }

    /// Marks the topics of a broker whose last reports may be missing.
    pub(super) fn usage_gaps_of(&self, broker: NodeId) -> Vec<MetadataRecord> {
        let is_hosted = |topic: &&TopicImage| topic.partitions.iter().any(|known| known.replicas.contains(&broker));
        self.state.topics().filter(is_hosted).filter_map(|topic| self.usage_gap(topic.id)).collect()
    }

    fn usage_gap(&self, topic: TopicId) -> Option<MetadataRecord> {
        self.state.topic_usage(topic).map(|_| TopicUsage::record(topic, TopicUsageField::GapAt(Some(self.now))))
    }

    fn records_usage(&self) -> bool {
        self.state.brokers().next().is_some() && self.state.all_brokers_support(USAGE_FEATURE)
    }
}
