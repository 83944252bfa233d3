//! Messages between quorum nodes. They are validated before they reach raft-rs, which panics on impossible input.
//!
//! ```text
//! kind i8, the first eight bytes of the cluster id, then
//! 0 raft            a raft message (protobuf, raft-rs' eraftpb.proto)
//! 1 offer           size i64, then a raft message whose snapshot has only the first chunk of its data
//! 2 fetch chunk     from i64, index i64, position i64: requests the next chunk of that snapshot
//! 3 chunk           from i64, index i64, position i64, data
//! 4 hello           a node asks about the quorum or updates its own details: see [`Hello`]
//! 5 hello response  the response, also sent by a node that has formed the cluster: see [`HelloResponse`]
//! ```

use super::voters::{self, Peer, VOTERS_MAX, Voter, put_address, take_address, take_uuid};
use super::{Index, Term, node_of};
use kq_base::types::Uuid;
use kq_base::wire::{Reader, WireError, Writer};
use protobuf::Message as _;
use raft::eraftpb::{Message, MessageType};
use std::fmt;

const RAFT: i8 = 0;
const OFFER: i8 = 1;
const FETCH_CHUNK: i8 = 2;
const CHUNK: i8 = 3;
const HELLO: i8 = 4;
const HELLO_RESPONSE: i8 = 5;

/// Why a message was rejected.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct BadMessage(String);

impl BadMessage {
    pub(super) fn new(reason: impl Into<String>) -> Self {
        BadMessage(reason.into())
    }
}

impl fmt::Display for BadMessage {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

/// A decoded message.
pub(super) enum QuorumMessage {
    Raft(Box<Message>),
    Offer { size: usize, message: Box<Message> },
    FetchChunk(ChunkPosition),
    Chunk { at: ChunkPosition, data: Vec<u8> },
    Hello(Hello),
    HelloResponse(HelloResponse),
}

impl QuorumMessage {
    pub(crate) fn sender(&self) -> Peer {
        match self {
            QuorumMessage::Raft(message) | QuorumMessage::Offer { message, .. } => message.from,
            QuorumMessage::FetchChunk(at) | QuorumMessage::Chunk { at, .. } => at.from,
            QuorumMessage::Hello(hello) => hello.peer,
            QuorumMessage::HelloResponse(known) => known.peer,
        }
    }
}

/// A position in the data of a snapshot.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct ChunkPosition {
    pub from: Peer,
    /// The snapshot's last entry.
    pub index: Index,
    /// Byte offset in the data.
    pub position: usize,
}

/// A node's description of itself.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Hello {
    pub peer: Peer,
    pub directory: Uuid,
    /// Its controller listener, or `None` for a broker without one.
    pub address: Option<(String, u16)>,
    /// Whether it asks to become a voter automatically (`controller.quorum.auto.join.enable`).
    pub auto_join: bool,
}

/// A node's view of the quorum.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct HelloResponse {
    /// The recipient's peer id, so that a response meant for a replaced Raft log is ignored.
    pub to: Peer,
    pub peer: Peer,
    pub directory: Uuid,
    pub address: Option<(String, u16)>,
    /// Whether the sender knows of no existing cluster.
    pub empty: bool,
    /// The voters known to the sender. Empty if it knows of no cluster.
    pub voters: Vec<Voter>,
}

/// Encodes and decodes the messages of one cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Codec {
    cluster: i64,
}

impl Codec {
    pub(crate) fn new(cluster: Uuid) -> Codec {
        let mut half = [0; 8];
        half.copy_from_slice(&cluster.0[..8]);
        Codec { cluster: i64::from_be_bytes(half) }
    }

    /// The codec that a message was encoded with.
    pub(crate) fn of(bytes: &[u8]) -> Option<Codec> {
        Some(Codec { cluster: i64::from_be_bytes(*bytes.get(1..)?.first_chunk()?) })
    }

    fn begin(self, kind: i8) -> Writer {
        let mut w = Writer::new();
        w.i8(kind);
        w.i64(self.cluster);
        w
    }

    fn with_message(mut w: Writer, message: &Message) -> Vec<u8> {
        w.put(&message.write_to_bytes().expect("a locally built message has all required fields"));
        w.into_bytes()
    }

    pub(crate) fn raft(self, message: &Message) -> Vec<u8> {
        Codec::with_message(self.begin(RAFT), message)
    }

    pub(crate) fn offer(self, size: usize, message: &Message) -> Vec<u8> {
        let mut w = self.begin(OFFER);
        w.i64(size as i64);
        Codec::with_message(w, message)
    }

    pub(crate) fn fetch_chunk(self, position: ChunkPosition) -> Vec<u8> {
        let mut w = self.begin(FETCH_CHUNK);
        put_position(&mut w, position);
        w.into_bytes()
    }

    pub(crate) fn chunk(self, position: ChunkPosition, data: &[u8]) -> Vec<u8> {
        let mut w = self.begin(CHUNK);
        put_position(&mut w, position);
        w.put(data);
        w.into_bytes()
    }

    pub(crate) fn hello(self, hello: &Hello) -> Vec<u8> {
        let mut w = self.begin(HELLO);
        w.i64(hello.peer as i64);
        w.put(&hello.directory.0);
        put_address(&mut w, hello.address.as_ref());
        w.i8(i8::from(hello.auto_join));
        w.into_bytes()
    }

    pub(crate) fn hello_response(self, known: &HelloResponse) -> Vec<u8> {
        let mut w = self.begin(HELLO_RESPONSE);
        w.i64(known.to as i64);
        w.i64(known.peer as i64);
        w.put(&known.directory.0);
        put_address(&mut w, known.address.as_ref());
        w.i8(i8::from(known.empty));
        voters::put(&mut w, &known.voters);
        w.into_bytes()
    }

    pub(crate) fn decode(self, bytes: &[u8]) -> Result<QuorumMessage, BadMessage> {
        let bad = |e: WireError| BadMessage::new(e.to_string());
        let mut r = Reader::new(bytes);
        let kind = r.i8().map_err(bad)?;
        let cluster = r.i64().map_err(bad)?;
        if cluster != self.cluster {
            return Err(BadMessage::new(
                "the message is from another cluster (hint: controller.quorum.voters or \
                 controller.quorum.bootstrap.servers lists a node with a different cluster.id)",
            ));
        }
        let raft = |bytes: &[u8]| match Message::parse_from_bytes(bytes) {
            Ok(message) if node_of(message.to).is_some() => Ok(Box::new(message)),
            Ok(_) => Err(BadMessage::new("invalid recipient id")),
            Err(e) => Err(BadMessage::new(e.to_string())),
        };
        match kind {
            RAFT => Ok(QuorumMessage::Raft(raft(&bytes[r.position()..])?)),
            OFFER => {
                let size =
                    usize::try_from(r.i64().map_err(bad)?).map_err(|_| BadMessage::new("negative snapshot size"))?;
                Ok(QuorumMessage::Offer { size, message: raft(&bytes[r.position()..])? })
            }
            FETCH_CHUNK | CHUNK => {
                let at = take_position(&mut r).map_err(bad)?;
                let data = bytes[r.position()..].to_vec();
                Ok(if kind == FETCH_CHUNK { QuorumMessage::FetchChunk(at) } else { QuorumMessage::Chunk { at, data } })
            }
            HELLO => take_hello(&mut r).map(QuorumMessage::Hello).map_err(bad),
            HELLO_RESPONSE => take_hello_response(&mut r).map(QuorumMessage::HelloResponse).map_err(bad),
            _ => Err(BadMessage::new(format!("unknown message type {kind} (it may have been sent by a newer kqd)"))),
        }
    }
}

fn put_position(w: &mut Writer, position: ChunkPosition) {
    w.i64(position.from as i64);
    w.i64(position.index as i64);
    w.i64(position.position as i64);
}

fn take_position(r: &mut Reader<'_>) -> Result<ChunkPosition, WireError> {
    let from = r.i64()? as u64;
    let index = r.i64()? as u64;
    let position = r.i64()?;
    Ok(ChunkPosition { from, index, position: usize::try_from(position).unwrap_or(usize::MAX) })
}

fn take_hello(r: &mut Reader<'_>) -> Result<Hello, WireError> {
    let peer = r.i64()? as u64;
    let directory = take_uuid(r)?;
    let address = take_address(r)?;
    let joins = r.i8()? != 0;
    r.finish()?;
    Ok(Hello { peer, directory, address, auto_join: joins })
}

fn take_hello_response(r: &mut Reader<'_>) -> Result<HelloResponse, WireError> {
    let to = r.i64()? as u64;
    let peer = r.i64()? as u64;
    let directory = take_uuid(r)?;
    let address = take_address(r)?;
    let empty = r.i8()? != 0;
    let voters = voters::take(r)?;
    r.finish()?;
    Ok(HelloResponse { to, peer, directory, address, empty, voters })
}

/// Validates a message for peer `own_peer`, which has sent entries up to `sent`.
pub(super) fn check(message: &Message, own_peer: Peer, sent: Index) -> Result<(), BadMessage> {
    use MessageType::{
        MsgAppend, MsgAppendResponse, MsgHeartbeat, MsgHeartbeatResponse, MsgRequestPreVote, MsgRequestPreVoteResponse,
        MsgRequestVote, MsgRequestVoteResponse, MsgSnapshot, MsgTimeoutNow,
    };
    let from = node_of(message.from);
    let refuse = |reason: &str| Err(BadMessage::new(format!("{:?} from {from:?}: {reason}", message.msg_type)));
    if from.is_none() || message.from == own_peer {
        return refuse("invalid sender id");
    }
    // Terms increase by one, and raft-rs panics if a term wraps to 0.
    if message.term == 0 || message.term > Term::MAX / 2 {
        return refuse("invalid term");
    }
    match message.msg_type {
        MsgAppend => {
            if (message.index == 0) != (message.log_term == 0) || message.log_term > message.term {
                return refuse("invalid previous log index or term");
            }
            let mut before = (message.index, message.log_term);
            for entry in message.entries.iter() {
                let follows = before.0.checked_add(1) == Some(entry.index);
                let grows = before.1.max(1) <= entry.term && entry.term <= message.term;
                if !follows || !grows {
                    return refuse("entries are not consecutive");
                }
                voters::change_in(entry)?;
                before = (entry.index, entry.term);
            }
        }
        MsgAppendResponse if !message.reject && message.index > sent => {
            return refuse("it acknowledges entries that were never sent");
        }
        MsgAppendResponse if message.reject && message.reject_hint > message.index || message.request_snapshot != 0 => {
            return refuse("invalid append response");
        }
        MsgSnapshot => {
            let metadata = message.get_snapshot().get_metadata();
            let state = metadata.get_conf_state();
            let mut named = state.voters.clone();
            named.extend(state.learners.iter());
            let count = named.len();
            named.sort_unstable();
            named.dedup();
            let simple = state.voters_outgoing.is_empty() && state.learners_next.is_empty() && !state.auto_leave;
            let is_valid =
                count == named.len() && count <= VOTERS_MAX + 1 && named.iter().all(|id| node_of(*id).is_some());
            if metadata.index == 0 || metadata.term == 0 || metadata.term > message.term {
                return refuse("invalid snapshot index or term");
            }
            if !simple || !is_valid || state.voters.is_empty() || !named.contains(&own_peer) {
                return refuse("the snapshot has an invalid quorum configuration");
            }
        }
        MsgAppendResponse
        | MsgHeartbeat
        | MsgHeartbeatResponse
        | MsgRequestPreVote
        | MsgRequestPreVoteResponse
        | MsgRequestVote
        | MsgRequestVoteResponse
        | MsgTimeoutNow => {}
        _ => return refuse("unexpected message type"),
    }
    Ok(())
}
