//! The requests of a failback.

use super::survey::Site;
use super::{Clusters, Error, Side, check};
use crate::api::alter_mirror::{AlterMirror, AlterMirrorRequest};
use crate::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use crate::api::create_topics::{CreatableTopic, CreateTopics, CreateTopicsRequest};
use crate::api::describe_configs::{DescribeConfigs, DescribeConfigsRequest, DescribeConfigsResource};
use crate::api::describe_transactions::{DescribeTransactions, DescribeTransactionsRequest};
use crate::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use crate::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use crate::api::list_transactions::{ListTransactions, ListTransactionsRequest};
use crate::api::produce::{CONDITIONAL_ACKS, PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use crate::client::Topic;
use kq_base::record::aborted::AbortedBatches;
use kq_base::record::{BatchHeader, Builder, RecordError, batch};
use kq_base::types::{Epoch, ErrorCode, Millis, NodeId, Offset, Partition, ProducerId};
use kq_base::wire::Records;
use kq_config::declared;
use kq_meta::ResourceType;
use std::collections::BTreeSet;
use std::ops::Range;

const TIMEOUT_MS: i32 = 20_000;
pub(super) const FETCH_BYTES: i32 = 4 << 20;
/// A read from the remote store takes a while.
const FETCH_WAIT_MS: i32 = 500;

/// One partition in one cluster.
#[derive(Clone, Copy)]
pub(crate) struct Log<'t> {
    pub side: Side,
    pub topic: &'t Topic,
    pub index: Partition,
}

/// A part of a log that has at least one batch.
pub(crate) struct Fetched {
    pub batches: Vec<u8>,
    pub aborted: Vec<(Offset, ProducerId)>,
}

impl Log<'_> {
    pub(crate) fn leader(self) -> Result<(NodeId, Epoch), Error> {
        let partition = self.topic.partitions.iter().find(|partition| partition.index == self.index);
        partition
            .and_then(|partition| Some((partition.leader?, partition.leader_epoch)))
            .ok_or_else(|| self.retry("has no leader"))
    }

    /// From the log start offset to the high watermark.
    pub(crate) fn offsets(self, clusters: &mut impl Clusters) -> Result<Range<Offset>, Error> {
        let (leader, current_leader_epoch) = self.leader()?;
        let mut offset = |timestamp| {
            let partitions = vec![ListOffsetsPartition {
                partition_index: self.index,
                current_leader_epoch,
                timestamp,
                ..Default::default()
            }];
            let topics = vec![ListOffsetsTopic { name: self.topic.name.as_str().into(), partitions }];
            let answer = clusters.call::<ListOffsets>(
                self.side,
                Some(leader),
                &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() },
            )?;
            let found = answer.read()?.topics.pop().and_then(|mut topic| topic.partitions.pop());
            let found = found.ok_or_else(|| self.retry("is missing in a response"))?;
            self.check(found.error_code, "list the offsets of", None).map(|()| found.offset)
        };
        Ok(offset(-2)?..offset(-1)?)
    }

    pub(crate) fn fetch(
        self,
        clusters: &mut impl Clusters,
        fetch_offset: Offset,
        max_bytes: i32,
        is_committed: bool,
    ) -> Result<Fetched, Error> {
        let (leader, current_leader_epoch) = self.leader()?;
        let partition = FetchPartition {
            partition: self.index,
            current_leader_epoch,
            fetch_offset,
            partition_max_bytes: max_bytes,
            ..Default::default()
        };
        let topics = vec![FetchTopic {
            topic: self.topic.name.as_str().into(),
            topic_id: self.topic.id,
            partitions: vec![partition],
        }];
        let request = FetchRequest {
            max_wait_ms: FETCH_WAIT_MS,
            min_bytes: 1,
            max_bytes,
            isolation_level: is_committed.into(),
            topics,
            ..Default::default()
        };
        let answer = clusters.call::<Fetch>(self.side, Some(leader), &request)?;
        let data = answer.read()?.responses.pop().and_then(|mut topic| topic.partitions.pop());
        let data = data.ok_or_else(|| self.retry("is missing in a response"))?;
        self.check(data.error_code, "read", None)?;
        let batches = data.records.as_ref().map(|records| records.bytes().to_vec()).unwrap_or_default();
        if batch::batches(&batches).next().is_none() {
            return Err(self.retry(&format!("does not serve offset {fetch_offset} yet")));
        }
        Ok(Fetched {
            batches,
            aborted: data
                .aborted_transactions
                .iter()
                .flatten()
                .map(|txn| (txn.first_offset, txn.producer_id))
                .collect(),
        })
    }

    /// The header of the batch that has `offset`, or of the next one.
    pub(crate) fn header_at(self, clusters: &mut impl Clusters, offset: Offset) -> Result<BatchHeader, Error> {
        BatchHeader::peek(&self.fetch(clusters, offset, 1, false)?.batches)
            .map_err(|error| self.damaged(offset, &error))
    }

    /// Visits the markers and the committed batches that have offsets in a range.
    pub(crate) fn scan<C: Clusters>(
        self,
        clusters: &mut C,
        offsets: Range<Offset>,
        mut visit: impl FnMut(&mut C, &BatchHeader, &[u8]) -> Result<(), Error>,
    ) -> Result<(), Error> {
        let mut next = offsets.start;
        while next < offsets.end {
            let from = next;
            let fetched = self.fetch(clusters, next, FETCH_BYTES, true)?;
            let mut aborted = AbortedBatches::new(&fetched.aborted);
            for found in batch::batches(&fetched.batches) {
                let (header, bytes) = found
                    .and_then(|(_, bytes)| Ok((batch::check(bytes)?, bytes)))
                    .map_err(|error| self.damaged(next, &error))?;
                if !aborted.is_aborted(&header) && header.base_offset < offsets.end && header.next_offset() > next {
                    visit(clusters, &header, bytes)?;
                }
                next = next.max(header.next_offset());
            }
            if next == from {
                return Err(self.retry(&format!("does not serve offset {from} yet")));
            }
        }
        Ok(())
    }

    /// With `at`, the batch is appended only if the log still ends there.
    pub(crate) fn produce(
        self,
        clusters: &mut impl Clusters,
        mut batch: Builder,
        at: Option<Offset>,
    ) -> Result<(), Error> {
        batch.set_position(at.unwrap_or(0), -1);
        let partition_data =
            vec![PartitionProduceData { index: self.index, records: Some(Records::Bytes(batch.finish().into())) }];
        let topic_data =
            vec![TopicProduceData { name: self.topic.name.as_str().into(), topic_id: self.topic.id, partition_data }];
        let request = ProduceRequest { acks: -1, timeout_ms: TIMEOUT_MS, topic_data, ..Default::default() };
        let answer = match at {
            None => clusters.call::<Produce>(self.side, Some(self.leader()?.0), &request)?,
            Some(_) => clusters.call_as_registry(
                self.side,
                self.leader()?.0,
                &ProduceRequest { acks: CONDITIONAL_ACKS, ..request },
            )?,
        };
        let result = answer.read()?.responses.pop().and_then(|mut topic| topic.partition_responses.pop());
        let result = result.ok_or_else(|| self.retry("is missing in a response"))?;
        self.check(result.error_code, "write to", result.error_message.as_deref())
    }

    pub(crate) fn damaged(self, offset: Offset, error: &RecordError) -> Error {
        self.retry(&format!("has an unreadable batch at offset {offset}: {error}"))
    }

    fn check(self, code: i16, verb: &str, message: Option<&str>) -> Result<(), Error> {
        check(code, self.side, &format!("{verb} {}-{}", self.topic.name, self.index), message)
    }

    fn retry(self, what: &str) -> Error {
        Error::Retry(format!("{}-{} on the {} {what}", self.topic.name, self.index, self.side.name()))
    }
}

pub(super) fn alter_mirror(
    clusters: &mut impl Clusters,
    side: Side,
    request: &AlterMirrorRequest<'_>,
) -> Result<(), Error> {
    let answer = clusters.call::<AlterMirror>(side, None, request)?;
    let response = answer.read()?;
    check(response.error_code, side, "change the mirror", response.error_message.as_deref())
}

pub(super) fn is_compacted(clusters: &mut impl Clusters, side: Side, topic: &str) -> Result<bool, Error> {
    Ok(setting(clusters, side, topic, declared!(Topic, "cleanup.policy"))?.contains("compact"))
}

pub(super) fn is_tiered(clusters: &mut impl Clusters, side: Side, topic: &str) -> Result<bool, Error> {
    Ok(setting(clusters, side, topic, declared!(Topic, "remote.storage.enable"))?.trim().eq_ignore_ascii_case("true"))
}

fn setting(clusters: &mut impl Clusters, side: Side, topic: &str, name: &str) -> Result<String, Error> {
    let resource = DescribeConfigsResource {
        resource_type: ResourceType::Topic.code(),
        resource_name: topic.into(),
        configuration_keys: Some(vec![name.into()]),
    };
    let answer = clusters.call::<DescribeConfigs>(
        side,
        None,
        &DescribeConfigsRequest { resources: vec![resource], ..Default::default() },
    )?;
    let result = answer.read()?.results.pop().unwrap_or_default();
    check(result.error_code, side, &format!("describe the settings of {topic}"), result.error_message.as_deref())?;
    Ok(result.configs.into_iter().find_map(|config| config.value).unwrap_or_default().into_owned())
}

/// The transactional ids and start times of the open transactions in some topics, as far as the caller may see them.
pub(super) fn open_transactions(
    clusters: &mut impl Clusters,
    site: &Site,
    is_chosen: impl Fn(&str) -> bool,
) -> Result<BTreeSet<(String, Millis)>, Error> {
    let mut open = BTreeSet::new();
    for broker in site.cluster.brokers.keys().copied() {
        let request = ListTransactionsRequest { state_filters: vec!["Ongoing".into()], ..Default::default() };
        let answer = clusters.call::<ListTransactions>(site.side, Some(broker), &request)?;
        let listed = answer.read()?;
        check(listed.error_code, site.side, "list transactions", None)?;
        let transactional_ids = listed.transaction_states.into_iter().map(|txn| txn.transactional_id).collect();
        let answer = clusters.call::<DescribeTransactions>(
            site.side,
            Some(broker),
            &DescribeTransactionsRequest { transactional_ids },
        )?;
        let described = answer.read()?.transaction_states.into_iter();
        let chosen = described.filter(|txn| txn.topics.iter().any(|data| is_chosen(&data.topic)));
        open.extend(chosen.map(|txn| (txn.transactional_id.into_owned(), txn.transaction_start_time_ms)));
    }
    Ok(open)
}

/// Creates a topic, unless it exists.
pub(super) fn create(clusters: &mut impl Clusters, side: Side, topic: CreatableTopic<'_>) -> Result<(), Error> {
    let what = format!("create {}", topic.name);
    let request = CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS, validate_only: false };
    let answer = clusters.call::<CreateTopics>(side, None, &request)?;
    let mut results =
        answer.read()?.topics.into_iter().filter(|result| result.error_code != ErrorCode::TopicAlreadyExists.code());
    results.try_for_each(|result| check(result.error_code, side, &what, result.error_message.as_deref()))
}

/// Gives a topic at least `count` partitions.
pub(super) fn grow(clusters: &mut impl Clusters, site: &Site, topic: &str, count: usize) -> Result<(), Error> {
    if site.topic(topic)?.partitions.len() >= count {
        return Ok(());
    }
    let topics = vec![CreatePartitionsTopic { name: topic.into(), count: count as i32, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms: TIMEOUT_MS, validate_only: false };
    let answer = clusters.call::<CreatePartitions>(site.side, None, &request)?;
    let mut results =
        answer.read()?.results.into_iter().filter(|result| result.error_code != ErrorCode::InvalidPartitions.code());
    results.try_for_each(|result| {
        check(result.error_code, site.side, &format!("add partitions to {topic}"), result.error_message.as_deref())
    })
}
