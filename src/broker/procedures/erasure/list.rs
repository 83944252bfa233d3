//! Lists the records that an erasure would destroy, and changes nothing.

use super::{check_dirs, deleted_topics, replicas_of};
use crate::broker::{Broker, Callback, HostedReplica, cx, map};
use kq_base::types::{Offset, Partition, TopicId};
use kq_meta::Refusal;
use kq_remote::erasure::{ErasedCopy, LedPartition, keys_by_partition, purged_copies};
use kq_remote::{Mode, Store, StoreResult, join_all};
use kq_step::{Effect, Pool};

/// Maximum number of partitions whose objects are examined at a time.
const CONCURRENT_PARTITIONS_MAX: usize = 16;

/// Records that an erasure would destroy. `subject` says whose they are, such as "a deleted topic of this name".
pub(crate) enum Item {
    /// A log on this broker's disks. The offsets are -1 unless it is open.
    Replica {
        topic_id: TopicId,
        partition: Partition,
        start_offset: Offset,
        end_offset: Offset,
    },
    Remote {
        topic_id: TopicId,
        partition: Partition,
        subject: &'static str,
        copy: ErasedCopy,
    },
    /// Remote objects that could not be listed, of one partition or of the whole topic.
    Unknown {
        topic_id: TopicId,
        partition: Option<Partition>,
        subject: &'static str,
        cause: String,
    },
}

type Items = Vec<Item>;

pub(crate) type Listing = Result<Vec<Item>, Refusal>;

/// Lists this broker's replicas of a topic that is to be deleted, or else the remote copies of the partitions that it leads.
pub(crate) fn at_broker(
    broker: &mut Broker,
    topic: &str,
    deleted_id: TopicId,
    operation: Callback<Listing>,
    out: &mut Vec<Effect<'_>>,
) {
    if let Err(refusal) = check_dirs(broker) {
        return operation.complete(broker, Err(refusal), out);
    }
    let mut items = Items::new();
    let mut led: Vec<LedPartition> = Vec::new();
    for (_, hosted) in replicas_of(broker, topic) {
        if hosted.name.topic_id == deleted_id {
            items.push(replica_item(hosted));
        } else {
            led.extend(led_partition(broker, hosted));
        }
    }
    if led.is_empty() {
        return operation.complete(broker, Ok(items), out);
    }

    let owner = broker.state.image.manifest_owner(&broker.state.cluster_id);
    let list = move |store: Store| async move {
        let searches = led.iter().map(|led| led.erased_copies(&store, &owner)).collect();
        let results = join_all(searches, CONCURRENT_PARTITIONS_MAX).await;
        for (led, copies) in led.iter().zip(results) {
            items.extend(remote_items(led.topic_id, led.partition, "the topic", copies));
        }
        items
    };
    cx!(broker, out).run_remote(Pool::Metadata, "list an erasure", list, map(operation, Ok));
}

/// Lists the objects of the deleted topics of this name, and of the one that is to be deleted.
pub(crate) fn at_controller(
    broker: &mut Broker,
    topic: &str,
    deleted_id: TopicId,
    operation: Callback<Listing>,
    out: &mut Vec<Effect<'_>>,
) {
    let mut topics: Vec<(TopicId, &'static str)> = Vec::new();
    for row in deleted_topics(broker, topic) {
        let subject = if row.is_lost { "a lost topic of this name" } else { "a deleted topic of this name" };
        topics.push((row.id, subject));
    }
    if broker.remote.settings().is_none() {
        let items =
            topics.into_iter().map(|(id, subject)| unknown_item(id, subject, "the controller has no remote store"));
        return operation.complete(broker, Ok(items.collect()), out);
    }
    // The caller is authorized for the name, and not for any id.
    if broker.state.image.topic(topic).is_some_and(|known| known.id == deleted_id) {
        topics.push((deleted_id, "the topic"));
    }

    let owner = broker.state.image.manifest_owner(&broker.state.cluster_id);
    let list = move |store: Store| async move {
        let mut items = Items::new();
        for (id, subject) in topics {
            items.extend(purged_items(&store, &owner, id, subject).await);
        }
        items
    };
    cx!(broker, out).run_remote(Pool::Metadata, "list an erasure", list, map(operation, Ok));
}

/// `None` unless this broker maintains the partition's objects.
fn led_partition(broker: &Broker, hosted: &HostedReplica) -> Option<LedPartition> {
    broker.remote.settings()?;
    Some(LedPartition {
        topic_id: hosted.name.topic_id,
        partition: hosted.name.partition,
        mode: Mode::of(&hosted.remote.settings)?,
        local_start: hosted.leader().ok()?.start(),
        is_compacted: hosted.settings.compact,
        keeps_objects: broker.state.image.keeps_objects(hosted.name.topic_id),
    })
}

fn replica_item(hosted: &HostedReplica) -> Item {
    let (start_offset, end_offset) = hosted.open_replica().map_or((-1, -1), |(view, _)| (view.start(), view.end()));
    Item::Replica { topic_id: hosted.name.topic_id, partition: hosted.name.partition, start_offset, end_offset }
}

async fn purged_items(store: &Store, owner: &str, id: TopicId, subject: &'static str) -> Items {
    let partitions = match keys_by_partition(store, id).await {
        Ok(partitions) => partitions,
        Err(error) => return vec![unknown_item(id, subject, &error.to_string())],
    };
    let searches = partitions.iter().map(|(index, keys)| purged_copies(store, owner, id, *index, keys)).collect();
    let results = join_all(searches, CONCURRENT_PARTITIONS_MAX).await;

    let mut items = Items::new();
    for (index, copies) in partitions.keys().zip(results) {
        items.extend(remote_items(id, *index, subject, copies));
    }
    items
}

fn remote_items(
    topic_id: TopicId,
    partition: Partition,
    subject: &'static str,
    copies: StoreResult<Vec<ErasedCopy>>,
) -> Items {
    match copies {
        Ok(copies) => copies.into_iter().map(|copy| Item::Remote { topic_id, partition, subject, copy }).collect(),
        Err(error) => vec![Item::Unknown { topic_id, partition: Some(partition), subject, cause: error.to_string() }],
    }
}

fn unknown_item(topic_id: TopicId, subject: &'static str, cause: &str) -> Item {
    Item::Unknown { topic_id, partition: None, subject, cause: cause.to_owned() }
}
