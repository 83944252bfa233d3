//! The headers that name the origin of a dead letter, and of a record that a redrive has sent.

use crate::connection::TopicPartition;
use crate::records::producer::message::Message;
use kq_base::record::Record;
use kq_base::types::TopicId;
use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The prefix of the headers that the broker gives a dead letter (KIP-1191).
pub const DEAD_LETTER: &str = "__dlq.errors.";
/// The prefix of the same headers in a record that was sent again.
pub(crate) const REDRIVEN: &str = "__dlq.redrive.";

/// The position at which a group gave a record up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Origin {
    pub partition: TopicPartition,
    pub offset: i64,
}

impl Origin {
    /// `None` unless the record has valid headers with this prefix that name `group`.
    pub(crate) fn parse(record: &Record<'_>, prefix: &str, group: &str) -> Option<Origin> {
        let text = |field| header(record, prefix, field);
        let index = text("partition")?.parse::<i32>().ok().filter(|index| *index >= 0)?;
        let origin = Origin { partition: (text("topic")?.to_owned(), index), offset: text("offset")?.parse().ok()? };
        (text("group")? == group).then_some(origin)
    }

    /// Names this origin in the message's headers, in place of that of an earlier redrive.
    pub(crate) fn mark(&self, message: &mut Message<'static>, group: &str) {
        message.headers.retain(|(name, _)| !name.starts_with(REDRIVEN.as_bytes()));
        for (field, value) in [
            ("topic", self.partition.0.clone()),
            ("partition", self.partition.1.to_string()),
            ("offset", self.offset.to_string()),
            ("group", group.to_owned()),
        ] {
            let name = format!("{REDRIVEN}{field}");
            message.headers.push((Cow::Owned(name.into_bytes()), Some(Cow::Owned(value.into_bytes()))));
        }
    }

    /// Identifies a record within its topic. The content is part of it, because a recreated topic repeats offsets.
    pub(crate) fn fingerprint(&self, key: Option<&[u8]>, value: Option<&[u8]>) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        (key, value).hash(&mut hasher);
        (self.partition.1, self.offset, hasher.finish())
    }
}

/// What a dead letter shows about its record. A recreated or truncated topic has other records at the same offsets.
#[derive(Clone, Copy)]
pub(crate) struct Identity {
    /// Kafka and kqd before 0.5.0 write neither of these. The timestamp is also missing if the record was unreadable.
    topic_id: Option<TopicId>,
    timestamp: Option<i64>,
    /// The dead letter's own timestamp.
    given_up_at: i64,
}

impl Identity {
    pub(crate) fn of(letter: &Record<'_>) -> Identity {
        let text = |field| header(letter, DEAD_LETTER, field);
        let timestamp = text("timestamp").and_then(|text| text.parse().ok());
        Identity { topic_id: text("topic.id").and_then(TopicId::from_text), timestamp, given_up_at: letter.timestamp }
    }

    /// Whether the dead letter says nothing about its record but the offset.
    pub(crate) fn is_unknown(self) -> bool {
        self.topic_id.is_none() && self.timestamp.is_none()
    }

    /// Whether a record at the dead letter's offset is the original. `None` if it may be a restored copy, or another.
    pub(crate) fn matches(self, topic_id: TopicId, timestamp: i64) -> Option<bool> {
        match (self.topic_id.map(|own| own == topic_id), self.timestamp.map(|own| own == timestamp)) {
            (_, Some(false)) | (Some(false), None) => Some(false),
            (Some(false), Some(true)) => None,
            (_, Some(true)) => Some(true),
            (_, None) => (timestamp <= self.given_up_at).then_some(true),
        }
    }
}

/// The group that gave a record up, if the record is a dead letter.
pub fn dead_letter_group(record: &Record<'_>) -> Option<String> {
    header(record, DEAD_LETTER, "group").map(str::to_owned)
}

/// A hash that two dead letters share if the broker has written one twice. It is valid within this process.
pub(crate) fn letter_hash(letter: &Record<'_>) -> u64 {
    let mut hasher = DefaultHasher::new();
    let fields = ["group", "topic", "topic.id", "partition", "offset", "timestamp"];
    fields.map(|field| header(letter, DEAD_LETTER, field)).hash(&mut hasher);
    (letter.key, letter.value).hash(&mut hasher);
    hasher.finish()
}

fn header<'a>(record: &Record<'a>, prefix: &str, field: &str) -> Option<&'a str> {
    let is_field = |name: &[u8]| name.strip_prefix(prefix.as_bytes()) == Some(field.as_bytes());
    let (_, value) = record.headers.clone().find(|(name, _)| is_field(name))?;
    std::str::from_utf8(value?).ok()
}

/// A partition index, an offset and a hash that is valid within this process.
pub(crate) type Fingerprint = (i32, i64, u64);
