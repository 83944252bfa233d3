//! The applications' requests. Unless its name begins with `try`, each function repeats its request until it succeeds.

use super::{PLAIN, Pair, Place, Side};
use crate::checks::oracle::Cleanup;
use crate::workloads::client::read;
use kq::api::add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnResponse, AddPartitionsToTxnTopic};
use kq::api::alter_share_group_offsets::{
    AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
    AlterShareGroupOffsetsResponse,
};
use kq::api::create_acls::{AclCreation, CreateAclsRequest, CreateAclsResponse};
use kq::api::create_topics::{CreatableTopic, CreatableTopicConfig, CreateTopicsRequest, CreateTopicsResponse};
use kq::api::delete_acls::{DeleteAclsFilter, DeleteAclsRequest, DeleteAclsResponse};
use kq::api::describe_acls::{DescribeAclsRequest, DescribeAclsResponse};
use kq::api::describe_share_group_offsets::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup, DescribeShareGroupOffsetsRequestTopic,
    DescribeShareGroupOffsetsResponse,
};
use kq::api::end_txn::{EndTxnRequest, EndTxnResponse};
use kq::api::find_coordinator::{FindCoordinatorRequest, FindCoordinatorResponse};
use kq::api::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse};
use kq::api::metadata::{MetadataRequest, MetadataResponse};
use kq::api::offset_commit::{
    OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic, OffsetCommitResponse,
};
use kq::api::produce::{PartitionProduceData, ProduceRequest, ProduceResponse, TopicProduceData};
use kq_base::record::{Builder, Codec};
use kq_base::types::{ErrorCode, Offset, ProducerId};
use kq_base::wire::{Message, Records};
use kq_txn::Protocol;
use std::collections::BTreeSet;

const CONSUMER_GROUP: &str = "consumers";
const SHARE_GROUP: &str = "queue";
pub(super) const GROUPS: [&str; 2] = [CONSUMER_GROUP, SHARE_GROUP];
/// Kafka's codes for the fields of an ACL.
const TOPIC: i8 = 2;
const LITERAL: i8 = 3;
const READ: i8 = 3;
const ALLOW: i8 = 3;

/// The broker that gets a request.
#[derive(Clone, Copy, Debug)]
pub(super) enum To<'k> {
    Any,
    Leader(Place),
    Group(&'k str),
    Transaction(&'k str),
}

pub(super) struct Transaction {
    pub side: Side,
    id: String,
    producer: (ProducerId, i16),
    protocol: Protocol,
    /// The numbers of its records.
    pub records: Vec<(u64, Place)>,
}

pub(super) fn ok(code: i16) -> Result<(), ErrorCode> {
    if code == 0 { Ok(()) } else { Err(ErrorCode::from_code(code)) }
}

impl Pair {
    fn try_send<'m, M: Message<'m>>(
        &mut self,
        (side, to): (Side, To<'_>),
        version: i16,
        request: &M,
    ) -> Option<Vec<u8>> {
        let node = match to {
            To::Any => return self.ask((side, None), version, request),
            To::Leader((name, index)) => {
                let bytes = self.ask((side, None), 12, &MetadataRequest { topics: None, ..Default::default() })?;
                let response: MetadataResponse<'_> = read(&bytes, 12);
                let topic = response.topics.iter().find(|topic| topic.name.as_deref() == Some(name))?;
                topic.partitions.iter().find(|part| part.partition_index == index)?.leader_id
            }
            To::Group(key) | To::Transaction(key) => {
                let key_type = i8::from(matches!(to, To::Transaction(_)));
                let lookup = FindCoordinatorRequest { key: key.into(), key_type, ..Default::default() };
                let bytes = self.ask((side, None), 3, &lookup)?;
                read::<FindCoordinatorResponse<'_>>(&bytes, 3).node_id
            }
        };
        self.ask((side, Some(usize::try_from(node - 1).ok()?)), version, request)
    }

    pub(super) fn send<'m, M: Message<'m>, T>(
        &mut self,
        to: (Side, To<'_>),
        version: i16,
        request: &M,
        parse: impl Fn(&[u8]) -> Result<T, ErrorCode>,
    ) -> Result<T, String> {
        self.retry(|pair| {
            let failure = |what: &str| format!("API {} to {to:?} gets {what}", M::KEY);
            let bytes = pair.try_send(to, version, request).ok_or_else(|| failure("no response"))?;
            parse(&bytes).map_err(|code| failure(&code.to_string()))
        })
    }

    pub(super) fn create_topics(&mut self) -> Result<(), String> {
        let topics = self.source.topics.iter().map(|topic| {
            let policy = if topic.cleanup == Cleanup::Compact { "compact" } else { "delete" };
            CreatableTopic {
                name: topic.name.clone().into(),
                num_partitions: topic.partitions,
                replication_factor: topic.replicas,
                assignments: Vec::new(),
                configs: vec![CreatableTopicConfig { name: "cleanup.policy".into(), value: Some(policy.into()) }],
            }
        });
        let request = CreateTopicsRequest { topics: topics.collect(), ..Default::default() };
        self.send((Side::Source, To::Any), 7, &request, |bytes| {
            let codes = read::<CreateTopicsResponse<'_>>(bytes, 7).topics.into_iter().map(|topic| topic.error_code);
            codes.filter(|code| *code != ErrorCode::TopicAlreadyExists.code()).try_for_each(ok)
        })
    }

    pub(super) fn try_produce(
        &mut self,
        (side, place): (Side, Place),
        key: &str,
        value: &str,
        transaction: Option<&Transaction>,
    ) -> Option<ErrorCode> {
        let mut builder = Builder::new(Codec::None, None);
        builder.push(self.target.now, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
        if let Some(Transaction { producer, records, .. }) = transaction {
            let sequence = records.iter().filter(|(_, other)| *other == place).count();
            builder.set_producer(producer.0, producer.1, sequence as i32);
            builder.set_transactional();
        }
        let partition_data =
            vec![PartitionProduceData { index: place.1, records: Some(Records::Bytes(builder.finish().into())) }];
        let topic_data = vec![TopicProduceData { name: place.0.into(), partition_data, ..Default::default() }];
        let transactional_id = transaction.map(|transaction| transaction.id.as_str().into());
        let request = ProduceRequest { transactional_id, acks: -1, timeout_ms: 100, topic_data };
        let version = if transaction.is_some_and(|transaction| transaction.protocol == Protocol::V1) { 11 } else { 12 };
        let bytes = self.try_send((side, To::Leader(place)), version, &request)?;
        let response: ProduceResponse<'_> = read(&bytes, version);
        Some(ErrorCode::from_code(response.responses[0].partition_responses[0].error_code))
    }

    pub(super) fn produce(
        &mut self,
        to: (Side, Place),
        key: &str,
        value: &str,
        transaction: Option<&Transaction>,
    ) -> Result<(), String> {
        if let Some(transaction) = transaction.filter(|transaction| transaction.protocol == Protocol::V1) {
            self.add_partition(transaction, to.1)?;
        }
        self.trace(&format!("writes {key}={value} to {to:?}, producer {:?}", transaction.map(|one| one.producer)));
        self.retry(|pair| match pair.try_produce(to, key, value, transaction) {
            Some(ErrorCode::None) => Ok(()),
            code => Err(format!("Produce of {value} to {to:?} gets {code:?}")),
        })
    }

    pub(super) fn init_transaction(
        &mut self,
        side: Side,
        id: &str,
        transaction_timeout_ms: i32,
    ) -> Result<Transaction, String> {
        let request = InitProducerIdRequest {
            transactional_id: Some(id.into()),
            transaction_timeout_ms,
            producer_id: -1,
            producer_epoch: -1,
            ..Default::default()
        };
        let producer = self.send((side, To::Transaction(id)), 5, &request, |bytes| {
            let response: InitProducerIdResponse = read(bytes, 5);
            ok(response.error_code).map(|()| (response.producer_id, response.producer_epoch))
        })?;
        let protocol = *self.rng.pick(&[Protocol::V1, Protocol::V2]);
        Ok(Transaction { side, id: id.to_owned(), producer, protocol, records: Vec::new() })
    }

    fn add_partition(&mut self, transaction: &Transaction, (name, index): Place) -> Result<(), String> {
        let request = AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: transaction.id.as_str().into(),
            v3_and_below_producer_id: transaction.producer.0,
            v3_and_below_producer_epoch: transaction.producer.1,
            v3_and_below_topics: vec![AddPartitionsToTxnTopic { name: name.into(), partitions: vec![index] }],
            ..Default::default()
        };
        self.send((transaction.side, To::Transaction(&transaction.id)), 3, &request, |bytes| {
            let response: AddPartitionsToTxnResponse<'_> = read(bytes, 3);
            ok(response.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code)
        })
    }

    pub(super) fn end_transaction(&mut self, transaction: &Transaction, committed: bool) -> Result<(), String> {
        let id = transaction.id.as_str();
        let (producer_id, producer_epoch) = transaction.producer;
        let request = EndTxnRequest { transactional_id: id.into(), producer_id, producer_epoch, committed };
        let version = if transaction.protocol == Protocol::V1 { 4 } else { 5 };
        self.trace(&format!("ends the transaction of {:?}, committed: {committed}", transaction.records));
        self.send((transaction.side, To::Transaction(id)), version, &request, |bytes| {
            ok(read::<EndTxnResponse>(bytes, version).error_code)
        })
    }

    /// Where a group continues in the first partition, or -1.
    pub(super) fn position(&mut self, side: Side, group: &'static str) -> Result<Offset, String> {
        if group == CONSUMER_GROUP {
            return self.committed(side, group).map(|(offset, _)| offset);
        }
        let topics =
            Some(vec![DescribeShareGroupOffsetsRequestTopic { topic_name: PLAIN.into(), partitions: vec![0] }]);
        let groups = vec![DescribeShareGroupOffsetsRequestGroup { group_id: group.into(), topics }];
        self.send((side, To::Group(group)), 0, &DescribeShareGroupOffsetsRequest { groups }, |bytes| {
            let found = read::<DescribeShareGroupOffsetsResponse<'_>>(bytes, 0).groups.remove(0);
            if found.error_code != ErrorCode::GroupIdNotFound.code() {
                ok(found.error_code)?;
            }
            let part = found.topics.first().and_then(|topic| topic.partitions.first());
            part.map_or(Ok(-1), |part| ok(part.error_code).map(|()| part.start_offset))
        })
    }

    pub(super) fn set_position(&mut self, side: Side, group: &str, offset: Offset) -> Result<(), String> {
        self.trace(&format!("moves {group} on the {side:?} to {offset}"));
        let to = (side, To::Group(group));
        if group == CONSUMER_GROUP {
            let partitions = vec![OffsetCommitRequestPartition { committed_offset: offset, ..Default::default() }];
            let topics = vec![OffsetCommitRequestTopic { name: PLAIN.into(), partitions, ..Default::default() }];
            let request = OffsetCommitRequest { group_id: group.into(), topics, ..Default::default() };
            return self.send(to, 8, &request, |bytes| {
                ok(read::<OffsetCommitResponse<'_>>(bytes, 8).topics[0].partitions[0].error_code)
            });
        }
        let partitions = vec![AlterShareGroupOffsetsRequestPartition { partition_index: 0, start_offset: offset }];
        let topics = vec![AlterShareGroupOffsetsRequestTopic { topic_name: PLAIN.into(), partitions }];
        self.send(to, 0, &AlterShareGroupOffsetsRequest { group_id: group.into(), topics }, |bytes| {
            let response: AlterShareGroupOffsetsResponse<'_> = read(bytes, 0);
            ok(response.error_code)?;
            ok(response.responses[0].partitions[0].error_code)
        })
    }

    pub(super) fn grant(&mut self, side: Side, user: u64) -> Result<(), String> {
        self.trace(&format!("grants the right of user {user} on the {side:?}"));
        let creations = vec![AclCreation {
            resource_type: TOPIC,
            resource_name: PLAIN.into(),
            resource_pattern_type: LITERAL,
            principal: format!("User:{user}").into(),
            host: "*".into(),
            operation: READ,
            permission_type: ALLOW,
        }];
        self.send((side, To::Any), 3, &CreateAclsRequest { creations }, |bytes| {
            ok(read::<CreateAclsResponse<'_>>(bytes, 3).results[0].error_code)
        })
    }

    pub(super) fn revoke(&mut self, side: Side, user: u64) -> Result<(), String> {
        self.trace(&format!("revokes the right of user {user} on the {side:?}"));
        let filters = vec![DeleteAclsFilter {
            resource_type_filter: TOPIC,
            resource_name_filter: None,
            pattern_type_filter: LITERAL,
            principal_filter: Some(format!("User:{user}").into()),
            host_filter: None,
            operation: READ,
            permission_type: ALLOW,
        }];
        self.send((side, To::Any), 3, &DeleteAclsRequest { filters }, |bytes| {
            ok(read::<DeleteAclsResponse<'_>>(bytes, 3).filter_results[0].error_code)
        })
    }

    /// The users that have an ACL.
    pub(super) fn users(&mut self, side: Side) -> Result<BTreeSet<u64>, String> {
        let request = DescribeAclsRequest {
            resource_type_filter: TOPIC,
            resource_name_filter: None,
            pattern_type_filter: LITERAL,
            principal_filter: None,
            host_filter: None,
            operation: READ,
            permission_type: ALLOW,
        };
        self.send((side, To::Any), 3, &request, |bytes| {
            let response: DescribeAclsResponse<'_> = read(bytes, 3);
            ok(response.error_code)?;
            let acls = response.resources.iter().flat_map(|resource| &resource.acls);
            Ok(acls.filter_map(|acl| acl.principal.strip_prefix("User:")?.parse::<u64>().ok()).collect())
        })
    }
}
