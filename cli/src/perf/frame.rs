//! The frames of the load generators. A Produce [`Template`] is built once and patched for each request: correlation
//! ID, partition and, for idempotent producers, sequence number and checksum.

use super::outbox::Outbox;
use kq::api::Api;
use kq::api::produce::{PartitionProduceData, Produce, ProduceRequest, TopicProduceData};
use kq::client::ClientError;
use kq_base::record::HEADER_BYTES;
use kq_base::record::crc::crc32c;
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Records, Writer};
use kq_cli_base::failure::Failure;
use std::rc::Rc;

const CORRELATION_AT: usize = 8;
const CRC_AT: usize = 17;
const CRC_FROM: usize = 21;
const PRODUCER_AT: usize = 43;
/// Initial size of the buffer that a request is encoded into, which spares small requests a reallocation.
const ENCODE_BYTES: usize = 2 << 10;

/// The fields that are the same in every request.
#[derive(Clone, Debug)]
pub struct FixedFields {
    pub topic: String,
    pub client_id: String,
    /// -1 (all), 1 or 0.
    pub acks: i16,
    /// How long the broker may wait for replication.
    pub timeout_ms: i32,
    /// The Produce API version.
    pub version: i16,
}

/// The idempotent producer fields of a batch.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Producer {
    pub id: i64,
    pub epoch: i16,
    /// Sequence number of the batch's first record.
    pub sequence: i32,
}

/// An encoded Produce request that contains one batch.
pub(crate) struct Template {
    /// Everything up to the first record.
    head: Vec<u8>,
    /// The records and the rest of the frame.
    tail: Rc<[u8]>,
    /// A contiguous copy of the batch, for computing the checksum.
    batch: Vec<u8>,
    partition_at: usize,
    batch_at: usize,
    /// Number of records in the batch.
    pub records: u64,
    /// Total size of the record values.
    pub value_bytes: u64,
}

fn is_flexible(version: i16) -> bool {
    version >= <<Produce as Api>::Request<'_> as Message>::FLEXIBLE_FROM
}

fn uvarint_bytes(value: usize) -> usize {
    let mut writer = Writer::new();
    writer.uvarint(u32::try_from(value).unwrap_or(u32::MAX));
    writer.len()
}

/// Encodes a request frame, including its length prefix.
pub(crate) fn encode<A: Api>(request: &A::Request<'_>, version: i16, correlation_id: i32, client_id: &str) -> Vec<u8> {
    let header =
        RequestHeader { api_key: A::KEY, api_version: version, correlation_id, client_id: Some(client_id.into()) };
    let mut writer = Writer::with_capacity(ENCODE_BYTES);
    writer.u32(0);
    header.encode(&mut writer, version >= <A::Request<'_> as Message>::FLEXIBLE_FROM);
    request.write(&mut writer, version);
    let length = writer.len() - 4;
    writer.patch_u32(0, u32::try_from(length).unwrap_or(u32::MAX));
    writer.into_bytes()
}

/// Decodes a response frame that has no length prefix.
///
/// # Errors
/// Fails if the frame is malformed or has another correlation ID.
pub(crate) fn decode<A: Api>(frame: &[u8], version: i16, correlation_id: i32) -> Result<A::Response<'_>, Failure> {
    let mut reader = Reader::new(frame);
    let got = decode_response(&mut reader, A::KEY, version >= <A::Request<'_> as Message>::FLEXIBLE_FROM)?;
    if got != correlation_id {
        return Err(ClientError::OutOfOrder { expected: Some(correlation_id), got }.into());
    }
    let body = frame.get(reader.position()..).unwrap_or_default();
    Ok(A::Response::read_prefix(body, version)?)
}

impl Template {
    /// Builds a frame that contains `batch`.
    pub(crate) fn new(fixed: &FixedFields, batch: Vec<u8>, records: u64, value_bytes: u64) -> Template {
        let flexible = is_flexible(fixed.version);
        let request = ProduceRequest {
            acks: fixed.acks,
            timeout_ms: fixed.timeout_ms,
            topic_data: vec![TopicProduceData {
                name: fixed.topic.as_str().into(),
                partition_data: vec![PartitionProduceData {
                    index: 0,
                    records: Some(Records::Bytes(batch.as_slice().into())),
                }],
                ..Default::default()
            }],
            ..Default::default()
        };
        let mut head = encode::<Produce>(&request, fixed.version, 0, &fixed.client_id);
        // The records are followed by the empty tagged fields of the partition, topic and request.
        let batch_at = head.len() - if flexible { 3 } else { 0 } - batch.len();
        assert!(head[batch_at..].starts_with(&batch), "the batch is not at the expected position in the frame");
        let prefix = if flexible { uvarint_bytes(batch.len() + 1) } else { 4 };
        let tail = head.split_off(batch_at + HEADER_BYTES);
        Template { head, tail: tail.into(), batch, partition_at: batch_at - prefix - 4, batch_at, records, value_bytes }
    }

    /// The frame's length in bytes.
    pub(crate) fn len(&self) -> usize {
        self.head.len() + self.tail.len()
    }

    /// Patches the frame and appends it to `out`.
    pub(crate) fn put(&mut self, correlation_id: i32, partition: i32, producer: Option<Producer>, out: &mut Outbox) {
        self.head[CORRELATION_AT..][..4].copy_from_slice(&correlation_id.to_be_bytes());
        self.head[self.partition_at..][..4].copy_from_slice(&partition.to_be_bytes());
        if let Some(producer) = producer {
            let header = &mut self.batch[PRODUCER_AT..];
            header[..8].copy_from_slice(&producer.id.to_be_bytes());
            header[8..10].copy_from_slice(&producer.epoch.to_be_bytes());
            header[10..14].copy_from_slice(&producer.sequence.to_be_bytes());
            let crc = crc32c(&self.batch[CRC_FROM..]);
            self.batch[CRC_AT..CRC_FROM].copy_from_slice(&crc.to_be_bytes());
            self.head[self.batch_at..].copy_from_slice(&self.batch[..HEADER_BYTES]);
        }
        out.put(&self.head);
        out.share(&self.tail);
    }
}

/// Byte position of the partition's error code in the response to such a frame, relative to the correlation ID.
pub(crate) fn error_at(topic: &str, version: i16) -> usize {
    match is_flexible(version) {
        true => 4 + 1 + 1 + uvarint_bytes(topic.len() + 1) + topic.len() + 1 + 4,
        false => 4 + 4 + 2 + topic.len() + 4 + 4,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use kq::api::produce::{PartitionProduceResponse, ProduceResponse, TopicProduceResponse};
    use kq_base::record::batch::check_produced;
    use kq_base::record::{Builder, Codec};
    use kq_base::wire::header::encode_response;
    use kq_client::connection::PRODUCE_VERSION_MAX;

    fn fixed(version: i16) -> FixedFields {
        FixedFields { topic: "a-topic".into(), client_id: "kq".into(), acks: -1, timeout_ms: 1_000, version }
    }

    fn batch(values: &[&[u8]]) -> Vec<u8> {
        let mut builder = Builder::new(Codec::None, None);
        values.iter().for_each(|value| builder.push(1, None, Some(value), &[]));
        builder.finish()
    }

    #[test]
    fn a_patched_frame_decodes_correctly() {
        for version in 3..=PRODUCE_VERSION_MAX {
            let long = vec![7; 20_000];
            let mut template = Template::new(&fixed(version), batch(&[b"one", &long]), 2, 20_003);
            for (correlation_id, partition, sequence) in [(1, 0, 0), (77, 300, 2), (-5, i32::MAX, i32::MAX)] {
                for producer in [None, Some(Producer { id: 42, epoch: 3, sequence })] {
                    let mut out = Outbox::default();
                    template.put(correlation_id, partition, producer, &mut out);
                    let mut bytes = Vec::new();
                    assert!(out.write(&mut bytes).unwrap());
                    assert_eq!(bytes.len(), template.len());
                    assert_eq!(bytes[..4], (bytes.len() as u32 - 4).to_be_bytes());
                    let mut reader = Reader::new(&bytes[4..]);
                    let header = RequestHeader::decode(&mut reader, is_flexible(version)).unwrap();
                    assert_eq!(
                        (header.api_key, header.api_version, header.correlation_id),
                        (0, version, correlation_id)
                    );
                    let body = &bytes[4 + reader.position()..];
                    let request = ProduceRequest::read(body, version).unwrap();
                    let data = &request.topic_data[0].partition_data[0];
                    assert_eq!((request.acks, data.index), (-1, partition));
                    let checked = check_produced(data.records.as_ref().unwrap().bytes()).unwrap();
                    assert_eq!(checked.count, 2);
                    if producer.is_some() {
                        let got = (checked.producer_id, checked.producer_epoch, checked.base_sequence);
                        assert_eq!(got, (42, 3, sequence));
                    }
                }
            }
        }
    }

    #[test]
    fn the_error_code_is_at_the_expected_position() {
        for topic in ["t", "a-topic", &"long".repeat(50)] {
            for version in 3..=PRODUCE_VERSION_MAX {
                let partition = PartitionProduceResponse { index: 5, error_code: 0x1234, ..Default::default() };
                let topic_response = TopicProduceResponse {
                    name: topic.into(),
                    partition_responses: vec![partition],
                    ..Default::default()
                };
                let response = ProduceResponse { responses: vec![topic_response], ..Default::default() };
                let mut writer = Writer::new();
                encode_response(&mut writer, Produce::KEY, 9, is_flexible(version));
                response.write(&mut writer, version);
                let at = error_at(topic, version);
                assert_eq!(writer.as_bytes()[at..at + 2], [0x12, 0x34], "{topic} v{version}");
            }
        }
    }
}
