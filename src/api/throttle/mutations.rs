//! The controller mutation quota (KIP-599): each partition that is created or deleted costs one token.
//!
//! Topics are admitted one by one, after authorization. A dry run is free, and so is a topic that the metadata image
//! already shows to be invalid.

use crate::broker::{Broker, ReplyTo};
use kq_base::types::{ErrorCode, TopicId};
use kq_meta::{Created, DryRun, MorePartitions, NewTopic, Refusal, TOPIC_PARTITIONS_MAX};

/// The results of the refused topics, by name.
type Throttled<T> = Vec<(String, Result<T, Refusal>)>;

/// Splits the topics of a CreateTopics request into the admitted and the refused ones.
pub(in crate::api) fn admit_new_topics(
    broker: &mut Broker,
    to: ReplyTo,
    mut topics: Vec<NewTopic>,
    dry_run: DryRun,
) -> (Vec<NewTopic>, Throttled<Created>) {
    let mut throttled = Vec::new();
    topics.retain(|topic| {
        let partitions = match (topic.assignments.len(), topic.partitions) {
            _ if dry_run == DryRun::Yes || broker.state.image.topic(&topic.name).is_some() => 0,
            (0, -1) => valid_count(broker.state.settings.num_partitions),
            (0, partitions) => valid_count(partitions),
            (assigned, _) => assigned,
        };
        admit(broker, to, partitions).map_err(|refusal| throttled.push((topic.name.clone(), Err(refusal)))).is_ok()
    });
    (topics, throttled)
}

/// Splits the topics of a CreatePartitions request into the admitted and the refused ones.
pub(in crate::api) fn admit_new_partitions(
    broker: &mut Broker,
    to: ReplyTo,
    mut topics: Vec<MorePartitions>,
    dry_run: DryRun,
) -> (Vec<MorePartitions>, Throttled<()>) {
    let mut throttled = Vec::new();
    topics.retain(|more| {
        let topic = broker.state.image.topic(&more.topic).filter(|_| dry_run == DryRun::No);
        let added = topic.map_or(0, |topic| valid_count(more.total).saturating_sub(topic.partitions.len()));
        admit(broker, to, added).map_err(|refusal| throttled.push((more.topic.clone(), Err(refusal)))).is_ok()
    });
    (topics, throttled)
}

/// Admits one topic of a DeleteTopics request.
pub(in crate::api) fn admit_deletion(broker: &mut Broker, to: ReplyTo, topic: TopicId) -> Result<(), Refusal> {
    let partitions = broker.state.image.topic_by_id(topic).map_or(0, |topic| topic.partitions.len());
    admit(broker, to, partitions)
}

/// A requested partition count, or 0 if the controller will reject it.
fn valid_count(partitions: i32) -> usize {
    if (1..=TOPIC_PARTITIONS_MAX).contains(&partitions) { partitions as usize } else { 0 }
}

fn admit(broker: &mut Broker, to: ReplyTo, partitions: usize) -> Result<(), Refusal> {
    if partitions == 0 || broker.security.quotas.admit_mutations(broker.state.now, to, partitions) {
        return Ok(());
    }
    let message = "The controller_mutation_rate quota is exceeded. Retry after the throttle time.";
    Err(Refusal::new(ErrorCode::ThrottlingQuotaExceeded, message))
}
