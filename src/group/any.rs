//! The commands, replies and records of all group types. The public enums are exhaustive and cannot take new variants,
//! so these wrap them. `Base` stands for classic groups, consumer groups and committed offsets.

use super::record::BadRecord;
use super::{Command, GroupId, Outcome, Record, Reply, Token, share, streams};

#[derive(Debug)]
pub enum AnyCommand {
    Base(Command),
    Share(share::Command),
    Streams(streams::Command),
}

#[derive(Debug)]
pub enum AnyReply {
    Base(Reply),
    Share(share::CommandResult),
    Streams(streams::CommandResult),
}

#[derive(Debug)]
pub enum AnyRecord<'a> {
    Base(Record<'a>),
    Share(GroupId, share::Record),
    Streams(GroupId, streams::Record),
}

impl<'a> AnyRecord<'a> {
    /// Serializes the key and value.
    pub fn encode(&self) -> (Vec<u8>, Option<Vec<u8>>) {
        match self {
            AnyRecord::Base(record) => record.encode(),
            AnyRecord::Share(group, record) => record.encode(group),
            AnyRecord::Streams(group, record) => record.encode(group),
        }
    }

    /// Decodes a log record. Returns `None` for an unknown type.
    pub fn decode(key: &'a [u8], value: Option<&'a [u8]>) -> Result<Option<Self>, BadRecord> {
        if let Some(record) = Record::decode(key, value)? {
            return Ok(Some(AnyRecord::Base(record)));
        }
        if let Some((group, record)) = streams::Record::decode(key, value)? {
            return Ok(Some(AnyRecord::Streams(group.into(), record)));
        }
        Ok(share::Record::decode(key, value)?.map(|(group, record)| AnyRecord::Share(group.into(), record)))
    }
}

/// The result of an operation on a shard, which has already applied the records and set the alarms.
#[derive(Debug, Default)]
pub struct AnyOutcome {
    /// Records to append.
    pub records: Vec<AnyRecord<'static>>,
    /// Replies to send once all records up to this point are committed.
    pub replies: Vec<(Token, AnyReply)>,
}

impl AnyOutcome {
    /// Adds the records and replies of `outcome`. Its alarms are left to the caller.
    pub fn add_base(&mut self, outcome: Outcome) {
        self.records.extend(outcome.records.into_iter().map(AnyRecord::Base));
        self.replies.extend(outcome.replies.into_iter().map(|(token, reply)| (token, AnyReply::Base(reply))));
    }

    /// The records and replies that the public types can represent.
    pub(super) fn into_base(self) -> Outcome {
        let mut outcome = Outcome::default();
        for record in self.records {
            if let AnyRecord::Base(record) = record {
                outcome.records.push(record);
            }
        }
        for (token, reply) in self.replies {
            if let AnyReply::Base(reply) = reply {
                outcome.replies.push((token, reply));
            }
        }
        outcome
    }
}
