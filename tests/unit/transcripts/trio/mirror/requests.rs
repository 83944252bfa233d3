//! Requests of ordinary clients, to either cluster.

use crate::trio::transactions::producer::result_of;
use crate::trio::world::{World, call};
use kq::api::create_partitions::{CreatePartitions, CreatePartitionsRequest, CreatePartitionsTopic};
use kq::api::delete_records::{DeleteRecords, DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic};
use kq::api::delete_topics::{DeleteTopics, DeleteTopicsRequest};
use kq::api::fetch::{Fetch, FetchPartition, FetchRequest, FetchTopic};
use kq::api::list_offsets::{ListOffsets, ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic};
use kq::api::metadata::{Metadata, MetadataRequest, MetadataResponseTopic};
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq_base::record::{BatchHeader, Builder, Codec, batches, decode};
use kq_base::types::{ConnId, ErrorCode, NodeId, Offset};
use kq_base::wire::Records;
use kq_step::ConnectionFact;

/// Length of the batch prefix that a leader sets: base offset, length and epoch.
const STAMPED_BYTES: usize = 16;

/// A partition as a `read_uncommitted` consumer gets it.
#[derive(Debug)]
pub struct Log {
    pub start: Offset,
    pub end: Offset,
    pub batches: Vec<(BatchHeader, Vec<u8>)>,
}

impl Log {
    /// The offset, checksum and checksummed bytes of each batch that has records or a producer.
    pub fn checksummed(&self) -> Vec<(Offset, &[u8])> {
        let own = self.batches.iter().filter(|(header, _)| header.count > 0 || header.has_producer());
        own.map(|(header, bytes)| (header.base_offset, &bytes[STAMPED_BYTES..])).collect()
    }

    /// The data records, as in `0:a 1:b`.
    pub fn text(&self) -> String {
        let mut words = Vec::new();
        for (_, bytes) in self.batches.iter().filter(|(header, _)| !header.is_control()) {
            for record in &decode(bytes, 1 << 20).expect("records") {
                let record = record.expect("a record");
                let value = String::from_utf8_lossy(record.value.unwrap_or_default());
                words.extend((record.offset >= self.start).then(|| format!("{}:{value}", record.offset)));
            }
        }
        words.join(" ")
    }
}

pub fn connect(world: &mut World) -> ConnId {
    world.connect(world.first_ready())
}

pub fn connect_as(world: &mut World, id: NodeId, user: &str) -> ConnId {
    let conn = world.connect(id);
    world.set_fact(id, conn, ConnectionFact::CertificateUser(user));
    conn
}

pub fn topics(world: &mut World) -> Vec<MetadataResponseTopic<'static>> {
    let conn = connect(world);
    call::<Metadata>(world, conn, 12, &MetadataRequest { topics: None, ..Default::default() }).topics
}

pub fn topic(world: &mut World, name: &str) -> Option<MetadataResponseTopic<'static>> {
    topics(world).into_iter().find(|topic| topic.name.as_deref() == Some(name))
}

/// A partition's leader, if it is running.
pub fn leader(world: &mut World, name: &str, partition: i32) -> Option<NodeId> {
    let found = topic(world, name)?.partitions.into_iter().find(|found| found.partition_index == partition)?;
    Some(found.leader_id).filter(|leader| *leader >= 0 && world.is_ready(*leader))
}

pub fn log(world: &mut World, topic: &str, partition: i32) -> Option<Log> {
    let leader = leader(world, topic, partition)?;
    let conn = world.connect(leader);
    let partitions = vec![ListOffsetsPartition { partition_index: partition, timestamp: -2, ..Default::default() }];
    let topics = vec![ListOffsetsTopic { name: topic.into(), partitions }];
    let listed =
        call::<ListOffsets>(world, conn, 7, &ListOffsetsRequest { replica_id: -1, topics, ..Default::default() });
    let earliest = listed.topics[0].partitions.iter().find(|listed| listed.error_code == 0)?.offset;
    let mut log = Log { start: earliest, end: earliest, batches: Vec::new() };
    loop {
        let wanted =
            FetchPartition { partition, fetch_offset: log.end, partition_max_bytes: 1 << 20, ..Default::default() };
        let topics = vec![FetchTopic { topic: topic.into(), partitions: vec![wanted], ..Default::default() }];
        let response = call::<Fetch>(world, conn, 12, &FetchRequest { topics, ..Default::default() });
        let data = response.responses[0].partitions.iter().find(|data| data.error_code == 0)?;
        let before = log.end;
        for batch in batches(data.records.as_ref().map_or(&[][..], Records::bytes)) {
            let (header, bytes) = batch.expect("a batch");
            log.end = header.next_offset();
            log.batches.push((header, bytes.to_vec()));
        }
        if log.end == before {
            assert_eq!(log.end, data.high_watermark, "a consumer of {topic} cannot get to the end");
            return Some(log);
        }
    }
}

/// A batch of records with these keys and values.
pub fn batch(world: &World, records: &[(&str, &str)]) -> Builder {
    let mut builder = Builder::new(Codec::None, None);
    for (key, value) in records {
        builder.push(world.now, Some(key.as_bytes()), Some(value.as_bytes()), &[]);
    }
    builder
}

pub fn write_batch(world: &mut World, (topic, index): (&str, i32), batch: Builder) -> Result<Offset, ErrorCode> {
    let leader = world.retry(|world| leader(world, topic, index));
    let partition_data = vec![PartitionProduceData { index, records: Some(Records::Bytes(batch.finish().into())) }];
    let topic_data = vec![TopicProduceData { name: topic.into(), partition_data, ..Default::default() }];
    let request = ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data, ..Default::default() };
    let conn = world.connect(leader);
    let response = call::<Produce>(world, conn, 9, &request);
    let partition = &response.responses[0].partition_responses[0];
    result_of(partition.error_code).map(|()| partition.base_offset)
}

/// Writes a record with the key `k` to a topic's first partition.
pub fn write(world: &mut World, topic: &str, value: &str) -> Result<Offset, ErrorCode> {
    let batch = batch(world, &[("k", value)]);
    write_batch(world, (topic, 0), batch)
}

/// Deletes the records of `t` below an offset.
pub fn delete_records(world: &mut World, offset: Offset) -> Result<(), ErrorCode> {
    let leader = world.retry(|world| leader(world, "t", 0));
    let partitions = vec![DeleteRecordsPartition { partition_index: 0, offset }];
    let topics = vec![DeleteRecordsTopic { name: "t".into(), partitions }];
    let conn = world.connect(leader);
    let response = call::<DeleteRecords>(world, conn, 2, &DeleteRecordsRequest { topics, timeout_ms: 30_000 });
    result_of(response.topics[0].partitions[0].error_code)
}

/// Raises the partition count of `t`.
pub fn grow(world: &mut World, count: i32) -> Result<(), ErrorCode> {
    let topics = vec![CreatePartitionsTopic { name: "t".into(), count, assignments: None }];
    let request = CreatePartitionsRequest { topics, timeout_ms: 30_000, validate_only: false };
    let conn = connect(world);
    let code = call::<CreatePartitions>(world, conn, 3, &request).results[0].error_code;
    world.settle();
    result_of(code)
}

#[track_caller]
pub fn delete_topic(world: &mut World, name: &str) {
    let request = DeleteTopicsRequest { topic_names: vec![name.into()], timeout_ms: 30_000, ..Default::default() };
    let conn = connect(world);
    assert_eq!(call::<DeleteTopics>(world, conn, 5, &request).responses[0].error_code, 0);
    world.settle();
}
