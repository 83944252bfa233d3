//! The headers that name the origin of a dead letter, and of a record that a redrive has sent.

use crate::client::offsets::TopicPartition;
use crate::client::producer::message::Message;
use kq::record::Record;
use std::borrow::Cow;
use std::hash::{DefaultHasher, Hash, Hasher};

/// The prefix of the headers that the broker gives a dead letter (KIP-1191).
pub const DEAD_LETTER: &str = "__dlq.errors.";
/// The prefix of the same headers in a record that was sent again.
pub const REDRIVEN: &str = "__dlq.redrive.";

/// The position at which a group gave a record up.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Origin {
    pub partition: TopicPartition,
    pub offset: i64,
}

impl Origin {
    /// `None` unless the record has valid headers with this prefix that name `group`.
    pub fn parse(record: &Record<'_>, prefix: &str, group: &str) -> Option<Origin> {
        let text = |field: &str| {
            let is_field = |name: &[u8]| name.strip_prefix(prefix.as_bytes()) == Some(field.as_bytes());
            let (_, value) = record.headers.clone().find(|(name, _)| is_field(name))?;
            std::str::from_utf8(value?).ok()
        };
        let index = text("partition")?.parse::<i32>().ok().filter(|index| *index >= 0)?;
        let origin = Origin { partition: (text("topic")?.to_owned(), index), offset: text("offset")?.parse().ok()? };
        (text("group")? == group).then_some(origin)
    }

    /// Names this origin in the message's headers, in place of that of an earlier redrive.
    pub fn mark(&self, message: &mut Message<'static>, group: &str) {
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
    pub fn fingerprint(&self, key: Option<&[u8]>, value: Option<&[u8]>) -> Fingerprint {
        let mut hasher = DefaultHasher::new();
        (key, value).hash(&mut hasher);
        (self.partition.1, self.offset, hasher.finish())
    }
}

/// What a dead letter shows about its record's timestamp. A recreated or truncated topic has other records at its offsets.
#[derive(Clone, Copy)]
pub enum Written {
    At(i64),
    /// Kafka and kqd before 0.5.0 add no header, so only the dead letter's own timestamp is known.
    Before(i64),
}

impl Written {
    pub fn of(letter: &Record<'_>) -> Written {
        let header =
            letter.headers.clone().find(|(name, _)| name.strip_prefix(DEAD_LETTER.as_bytes()) == Some(b"timestamp"));
        let timestamp = header.and_then(|(_, value)| std::str::from_utf8(value?).ok()?.parse().ok());
        timestamp.map_or(Written::Before(letter.timestamp), Written::At)
    }
}

/// A partition index, an offset and a hash that is valid within this process.
pub type Fingerprint = (i32, i64, u64);
