//! The response to a request with one batch, which is all that librdkafka sends. Only its frame is allocated.

use super::{PartitionProduceResponse, ProduceResponse};
use crate::broker::ReplyTo;
use kq_base::types::Uuid;
use kq_base::wire::{Chunk, Field, Message, Str, Writer, header};

/// Covers most topic names, and keeps a waiting request small.
const INLINE_NAME_BYTES_MAX: usize = 62;
/// Enough bytes for everything in a response but the topic's name.
const RESPONSE_BYTES: usize = 72;

/// A topic name that outlives its request's frame.
pub(super) enum TopicName {
    Inline { length: u8, bytes: [u8; INLINE_NAME_BYTES_MAX] },
    Long(String),
}

impl TopicName {
    pub(super) fn new(name: &str) -> Self {
        let mut bytes = [0; INLINE_NAME_BYTES_MAX];
        let Some(start) = bytes.get_mut(..name.len()) else { return TopicName::Long(name.to_owned()) };
        start.copy_from_slice(name.as_bytes());
        TopicName::Inline { length: name.len() as u8, bytes }
    }

    pub(super) fn as_str(&self) -> &str {
        match self {
            TopicName::Inline { length, bytes } => {
                str::from_utf8(&bytes[..usize::from(*length)]).expect("the bytes are a copy of a string")
            }
            TopicName::Long(name) => name,
        }
    }
}

/// The frame of a [`ProduceResponse`] with one partition. It has to be without an error, because none is counted.
pub(super) fn encode(to: ReplyTo, name: &str, topic_id: Uuid, partition: &PartitionProduceResponse<'_>) -> Vec<Chunk> {
    let cx = ProduceResponse::cx(to.version);
    let array_of_one = |writer: &mut Writer| if cx.flexible { writer.uvarint(2) } else { writer.i32(1) };
    let no_tagged_fields = |writer: &mut Writer| {
        if cx.flexible {
            writer.uvarint(0);
        }
    };
    let mut writer = Writer::with_capacity(RESPONSE_BYTES + name.len());
    header::encode_response(&mut writer, ProduceResponse::KEY, to.correlation_id, cx.flexible);
    array_of_one(&mut writer);
    match to.version {
        ..=12 => Field::encode(&Str::Borrowed(name), &mut writer, cx),
        _ => Field::encode(&topic_id, &mut writer, cx),
    }
    array_of_one(&mut writer);
    partition.encode(&mut writer, cx);
    no_tagged_fields(&mut writer);
    if to.version >= 1 {
        writer.i32(0); // throttle_time_ms
    }
    no_tagged_fields(&mut writer);
    writer.into_chunks()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::api::produce::TopicProduceResponse;
    use kq_base::types::ConnId;

    #[test]
    fn the_frame_equals_that_of_the_declared_response() {
        let (first, last) = ProduceResponse::VERSIONS;
        for length in [0, 1, INLINE_NAME_BYTES_MAX, INLINE_NAME_BYTES_MAX + 1, 249] {
            let name = "t".repeat(length);
            let topic_id = Uuid([7; 16]);
            let partition = PartitionProduceResponse { index: 3, base_offset: 42, ..Default::default() };
            let partition_responses = vec![partition.clone()];
            let responses = vec![TopicProduceResponse { name: name.as_str().into(), topic_id, partition_responses }];
            let response = ProduceResponse { responses, ..Default::default() };
            for version in first..=last {
                let to = ReplyTo { conn: ConnId(1), slot: 0, correlation_id: 9, version };
                assert_eq!(encode(to, TopicName::new(&name).as_str(), topic_id, &partition), to.encode(&response));
            }
        }
    }
}
