//! Records the [use of topics](crate::topic_usage) that brokers report, and the gaps that their failures leave.

use super::ControllerContext;
use crate::rows::TableRow;
use crate::topic_usage::{TopicUsage, TopicUsageField, USAGE_FEATURE};
use crate::{Image, MetadataRecord, TopicImage};
use kq_base::types::{NodeId, TopicId};

/// Records the use of the topics that a broker reports, and starts to track those that have no row yet.
pub(super) fn record_usage(cx: &mut ControllerContext, used: &[TopicId]) {
    let now = cx.now();
    let image = cx.image();
    let mut records = Vec::new();
    if image.tables().topic_usage.count() < image.topic_count() && records_usage(image) {
        let untracked = image.topics().filter(|topic| image.topic_usage(topic.id).is_none());
        records.extend(untracked.map(|topic| TopicUsage::record(topic.id, TopicUsageField::Since(Some(now)))));
    }
    let due = used.iter().filter(|id| image.topic_usage(**id).is_some_and(|usage| usage.is_due(now)));
    records.extend(due.map(|id| TopicUsage::record(*id, TopicUsageField::UsedAt(Some(now)))));
    cx.apply(records);
}

/// The records that follow `record`, which is not applied yet.
pub(super) fn usage_records(cx: &ControllerContext, record: &MetadataRecord) -> Vec<MetadataRecord> {
    match record {
        // A creation, a restore or a failover.
        MetadataRecord::Partition(first) if first.partition_id == 0 && records_usage(cx.image()) => {
            vec![TopicUsage::record(first.topic_id, TopicUsageField::Since(Some(cx.now())))]
        }
        // A fenced broker that loses its replica may never report what it has served.
        MetadataRecord::PartitionChange(change) => {
            let before = cx.image().partition(change.topic_id, change.partition_id);
            let leaves_fenced = before.zip(change.replicas.as_ref()).is_some_and(|(before, after)| {
                let mut removed = before.replicas.iter().filter(|id| !after.contains(id));
                removed.any(|id| cx.image().broker(*id).is_some_and(|broker| broker.fenced))
            });
            leaves_fenced.then(|| usage_gap(cx, change.topic_id)).into_iter().flatten().collect()
        }
        _ => Vec::new(),
    }
}

/// Records a gap for each topic of a broker whose last reports may be missing.
pub(super) fn usage_gaps_of(cx: &ControllerContext, broker: NodeId) -> Vec<MetadataRecord> {
    let is_hosted = |topic: &&TopicImage| topic.partitions.iter().any(|known| known.replicas.contains(&broker));
    cx.image().topics().filter(is_hosted).filter_map(|topic| usage_gap(cx, topic.id)).collect()
}

fn usage_gap(cx: &ControllerContext, topic: TopicId) -> Option<MetadataRecord> {
    cx.image().topic_usage(topic).map(|_| TopicUsage::record(topic, TopicUsageField::GapAt(Some(cx.now()))))
}

fn records_usage(image: &Image) -> bool {
    image.brokers().next().is_some() && image.all_brokers_support(USAGE_FEATURE)
}
