//! A Metadata response whose topics may be encoded already.

use super::{MetadataResponseBroker, MetadataResponseTopic};
use crate::broker::EncodedTopic;
use kq_base::message;
use kq_base::wire::{Cx, Field, Message, Reader, Str, WireError, Writer};
use std::sync::Arc;

message! {
    MetadataResponse<'a>: key 3, versions 0..=13, flexible 9;
    struct MetadataResponse<'a> {
        throttle_time_ms: i32 [3..],
        brokers: Vec<MetadataResponseBroker<'a>> [0..],
        cluster_id: Option<Str<'a>> [2.., null 2..],
        controller_id: i32 [1.., default -1],
        topics: Vec<Topic<'a>> [0..],
        cluster_authorized_operations: i32 [8..=10, default i32::MIN],
        error_code: i16 [13..],
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Topic<'a> {
    Plain(MetadataResponseTopic<'a>),
    Encoded(Arc<EncodedTopic>),
}

impl<'a> Field<'a> for Topic<'a> {
    fn decode(reader: &mut Reader<'a>, cx: Cx) -> Result<Self, WireError> {
        MetadataResponseTopic::decode(reader, cx).map(Topic::Plain)
    }

    fn encode(&self, writer: &mut Writer, cx: Cx) {
        match self {
            Topic::Plain(topic) => topic.encode(writer, cx),
            Topic::Encoded(topic) => {
                writer.put(&topic.bytes);
                for (code, count) in &topic.errors {
                    (0..*count).for_each(|_| writer.note_error_code(*code));
                }
            }
        }
    }
}

pub(super) fn encode(topic: &MetadataResponseTopic<'_>, version: i16) -> EncodedTopic {
    let mut writer = Writer::new();
    topic.encode(&mut writer, Cx { version, flexible: version >= MetadataResponse::FLEXIBLE_FROM });
    EncodedTopic { errors: writer.take_errors(), bytes: writer.into_bytes() }
}
