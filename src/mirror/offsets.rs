//! Reads one kind of offset for many partitions from their leaders at the source.

use super::Cx;
use super::source::{Purpose, Reply, Source};
use crate::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq_base::collections::SmallMap;
use kq_base::types::{Epoch, ErrorCode, NodeId, Offset, Partition};
use std::collections::BTreeMap;

/// Later versions add only what tiered storage needs.
const VERSION_MAX: i16 = 7;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Bound {
    Start,
    HighWatermark,
    LastStable,
}

/// The offset of every partition that was asked for, or why it is unknown.
pub(super) type Offsets = BTreeMap<(String, Partition), Result<Offset, String>>;

#[derive(Debug)]
pub(super) struct OffsetsCall {
    bound: Bound,
    unanswered: SmallMap<NodeId, BTreeMap<String, Vec<(Partition, Epoch)>>>,
    results: Offsets,
}

impl OffsetsCall {
    /// Each partition comes with its leader and leader epoch.
    pub(crate) fn new(
        bound: Bound,
        partitions: impl Iterator<Item = ((NodeId, Epoch), String, Partition)>,
    ) -> OffsetsCall {
        let mut call = OffsetsCall { bound, unanswered: SmallMap::new(), results: Offsets::new() };
        for ((node, epoch), topic, index) in partitions {
            call.unanswered.get_or_insert_default(node).entry(topic).or_default().push((index, epoch));
        }
        call
    }

    pub(crate) fn poll(&mut self, cx: &mut Cx<'_, '_>, source: &mut Source, purpose: Purpose) -> Option<Offsets> {
        self.unanswered.retain(|node, topics| {
            let build = |_: &Cx<'_, '_>, _| Some(request(self.bound, topics));
            let Some(reply) = source.call::<ListOffsets>(cx, (purpose, *node), VERSION_MAX, build) else { return true };
            let mut found = reply.and_then(|reply| read(&reply));
            for (topic, partitions) in topics.iter() {
                for key in partitions.iter().map(|(index, _)| (topic.clone(), *index)) {
                    let result = match &mut found {
                        Ok(found) => {
                            found.remove(&key).unwrap_or_else(|| Err(refused(ErrorCode::UnknownTopicOrPartition)))
                        }
                        Err(why) => Err(why.clone()),
                    };
                    self.results.insert(key, result);
                }
            }
            false
        });
        self.unanswered.is_empty().then(|| std::mem::take(&mut self.results))
    }
}

fn request(bound: Bound, topics: &BTreeMap<String, Vec<(Partition, Epoch)>>) -> ListOffsetsRequest<'static> {
    let timestamp = if bound == Bound::Start { -2 } else { -1 };
    let partition = |&(partition_index, current_leader_epoch): &(Partition, Epoch)| ListOffsetsPartition {
        partition_index,
        current_leader_epoch,
        timestamp,
        ..Default::default()
    };
    let topics = topics.iter().map(|(name, partitions)| ListOffsetsTopic {
        name: name.clone().into(),
        partitions: partitions.iter().map(partition).collect(),
    });
    let isolation_level = i8::from(bound == Bound::LastStable);
    ListOffsetsRequest { replica_id: -1, isolation_level, topics: topics.collect(), ..Default::default() }
}

fn read(reply: &Reply<ListOffsets>) -> Result<Offsets, String> {
    let mut found = Offsets::new();
    for topic in reply.read()?.topics {
        for partition in topic.partitions {
            let result = match ErrorCode::from_code(partition.error_code) {
                ErrorCode::None if partition.offset >= 0 => Ok(partition.offset),
                ErrorCode::None => Err(refused(ErrorCode::OffsetNotAvailable)),
                code => Err(refused(code)),
            };
            found.insert((topic.name.to_string(), partition.partition_index), result);
        }
    }
    Ok(found)
}

fn refused(code: ErrorCode) -> String {
    format!("the source refuses to list offsets with {code}")
}
