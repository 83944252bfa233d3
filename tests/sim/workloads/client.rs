//! Code shared by all simulated clients: request encoding, response decoding and topic state.

use crate::checks::exemptions::Exemption;
use crate::checks::oracle::{Cleanup, Durability, Oracle, PartitionId};
use crate::rng::Rng;
use kq_base::types::{Millis, TopicId};
use kq_base::wire::header::{RequestHeader, decode_response};
use kq_base::wire::{Message, Reader, Writer};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Purpose {
    /// It is never deleted, and keeps its partitions.
    Records,
    /// It is recreated or gains partitions.
    Changing,
    Queue,
    DeadLetters,
    /// Only a [`Deleter`](super::deleter::Deleter) uses it.
    Table,
}

/// The topic that currently has a given name.
#[derive(Clone, Debug)]
pub struct Topic {
    pub name: String,
    /// The topic id, once the topic exists.
    pub id: Option<TopicId>,
    pub purpose: Purpose,
    pub partitions: i32,
    /// Replication factor.
    pub replicas: i16,
    /// Durability of acknowledged records.
    pub durability: Durability,
    pub cleanup: Cleanup,
    /// Further topic configs.
    pub configs: Vec<(&'static str, String)>,
}

impl Topic {
    pub fn config(&self, name: &str) -> Option<&str> {
        self.configs.iter().find(|(other, _)| *other == name).map(|(_, value)| value.as_str())
    }

    /// Whether the members of classic and consumer groups subscribe to it.
    pub fn has_members(&self) -> bool {
        self.name.starts_with("topic-")
    }

    /// These topics come first.
    pub fn has_transactions(&self) -> bool {
        self.purpose == Purpose::Records && self.durability == Durability::Disk
    }

    /// Leaves the active segment in the page cache.
    pub fn sync_only_at_rolls(&mut self) {
        self.durability = Durability::PageCache;
        self.configs.push(("flush.messages", i64::MAX.to_string()));
    }

    pub fn use_large_segments(&mut self) {
        self.configs.retain(|(name, _)| *name != "internal.segment.bytes");
    }

    pub fn is_tiered(&self) -> bool {
        self.config("remote.storage.enable").is_some()
    }
}

/// Context passed to a client on each call.
pub struct Cx<'a> {
    pub now: Millis,
    pub rng: &'a mut Rng,
    /// Tracks acknowledged and consumed records.
    pub oracle: &'a mut Oracle,
    pub topics: &'a mut Vec<Topic>,
    /// False when producers and the admin client should finish pending work and start nothing new.
    pub busy: bool,
    /// The passing faults have ended. Clients no longer fail on purpose, so that the cluster's recovery shows quickly.
    pub is_calm: bool,
    /// Group members do not commit.
    pub commits_paused: bool,
    /// The factor by which all timers are slower.
    pub pace: Millis,
    /// The factor by which producers and consumers are slower.
    pub load_pace: Millis,
    /// Frames to send.
    pub frames: Vec<Vec<u8>>,
    /// Delay until the client's next call, in milliseconds.
    pub wake_in: Option<Millis>,
    /// The client closes its connection and reconnects after this many milliseconds.
    pub hang_up: Option<Millis>,
    /// The client reached the wrong node and must find the right one before it continues.
    pub wrong_node: bool,
    /// The last request went to a stale leader: another node was already leading and had written to the partition.
    pub stale_leader: bool,
}

impl Cx<'_> {
    /// Sends a request.
    pub fn send<'m, M: Message<'m>>(&mut self, version: i16, request: &M) {
        self.frames.push(frame(version, request));
    }

    /// Exempts a response that would otherwise be a violation, if a deposed leader has sent it.
    pub fn is_from_deposed(&self) -> bool {
        Exemption::DeposedLeader.when(self.stale_leader)
    }

    pub fn find_topic(&self, purpose: Purpose) -> Option<usize> {
        self.topics.iter().position(|topic| topic.purpose == purpose)
    }

    /// Returns the id of a partition, if its topic exists.
    pub fn partition_id(&self, topic: usize, partition: i32) -> Option<PartitionId> {
        self.topics[topic].id.map(|id| (id, partition))
    }
}

/// A simulated client.
pub trait Client {
    /// Called after connecting and on each requested wake-up.
    fn act(&mut self, cx: &mut Cx<'_>);
    /// Handles the response to the oldest pending request.
    fn reply(&mut self, cx: &mut Cx<'_>, bytes: &[u8]);
    /// The connection closed, so pending requests get no response.
    fn disconnected(&mut self);
    /// Whether the client has no unfinished work.
    fn is_idle(&self) -> bool {
        true
    }
    /// The number of its successes, if they show that the cluster serves it.
    fn progress(&self) -> Option<u64> {
        None
    }
    /// Name for use in messages.
    fn name(&self) -> String;
}

/// Decodes a response.
pub fn read<'m, M: Message<'m>>(bytes: &'m [u8], version: i16) -> M {
    let mut reader = Reader::new(bytes);
    decode_response(&mut reader, M::KEY, version >= M::FLEXIBLE_FROM).expect("a response header");
    match M::read(&bytes[reader.position()..], version) {
        Ok(message) => message,
        Err(error) => panic!("cannot decode the response to key {} v{version}: {error}", M::KEY),
    }
}

/// Encodes a request with its header.
pub fn frame<'m, M: Message<'m>>(version: i16, request: &M) -> Vec<u8> {
    let header =
        RequestHeader { api_key: M::KEY, api_version: version, correlation_id: 7, client_id: Some("sim".into()) };
    let mut writer = Writer::new();
    header.encode(&mut writer, version >= M::FLEXIBLE_FROM);
    request.write(&mut writer, version);
    writer.into_bytes()
}
