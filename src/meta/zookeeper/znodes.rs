//! Znode paths and contents. Znodes that also exist in Kafka use Kafka's format.
//!
//! ```text
//! /brokers/ids/<id>         a live broker (ephemeral): Kafka's JSON, version 5
//! /controller               the controller (ephemeral): Kafka's JSON, version 1
//! /controller_epoch         the controller epoch as text; its znode version fences former controllers
//! /cluster/id               the cluster id: Kafka's JSON
//! /kq/log/<index>           one znode per log chunk; the index has 20 digits and starts at 1 (see below)
//! /kq/snapshot              pointer to the latest snapshot: JSON
//! /kq/snapshot/<name>-<n>   snapshot chunks: batches of metadata records
//! ```
//!
//! A log chunk is big-endian: format u8 = 1, flags u8 (1: continues in the next chunk; 2: continues the previous
//! chunk), controller epoch i32, and then whole or partial batches of metadata records.

use super::Index;
use kq_base::types::{Millis, NodeId, Uuid};

/// Path of the cluster id znode.
pub const CLUSTER_ID: &str = "/cluster/id";
pub const BROKERS: &str = "/brokers/ids";
pub(super) const CONTROLLER: &str = "/controller";
pub(super) const EPOCH: &str = "/controller_epoch";
pub(super) const LOG: &str = "/kq/log";
pub(super) const SNAPSHOT: &str = "/kq/snapshot";
/// Znodes that must exist before anything else, with their initial contents.
pub(super) const PATHS: [(&str, &str); 6] =
    [("/brokers", ""), (BROKERS, ""), (EPOCH, "0"), ("/kq", ""), (LOG, ""), (SNAPSHOT, "")];

const FORMAT: u8 = 1;
const CONTINUES: u8 = 1;
const IS_CONTINUATION: u8 = 2;
const HEADER_BYTES: usize = 6;

/// An advertised listener.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Endpoint {
    pub name: String,
    pub protocol: String,
    pub host: String,
    pub port: u16,
}

/// A chunk of the log.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct LogChunk<'a> {
    pub continues: bool,
    pub is_continuation: bool,
    pub term: i32,
    pub data: &'a [u8],
}

impl<'a> LogChunk<'a> {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let mut flags = if self.continues { CONTINUES } else { 0 };
        flags |= if self.is_continuation { IS_CONTINUATION } else { 0 };
        let mut bytes = Vec::with_capacity(HEADER_BYTES + self.data.len());
        bytes.extend([FORMAT, flags]);
        bytes.extend(self.term.to_be_bytes());
        bytes.extend(self.data);
        bytes
    }

    pub(crate) fn decode(bytes: &'a [u8]) -> Option<LogChunk<'a>> {
        let ([form, flags, term @ ..], data) = bytes.split_first_chunk::<HEADER_BYTES>()?;
        let known = *form == FORMAT && flags & !(CONTINUES | IS_CONTINUATION) == 0;
        known.then(|| LogChunk {
            continues: flags & CONTINUES != 0,
            is_continuation: flags & IS_CONTINUATION != 0,
            term: i32::from_be_bytes(*term),
            data,
        })
    }
}

/// Identifies the latest snapshot.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct SnapshotPointer {
    /// Index of the last entry included, or 0 if there is no snapshot.
    pub index: Index,
    /// The epoch of the controller that wrote it.
    pub term: i32,
    /// Number of chunks.
    pub chunk_count: u32,
    /// Total size of the chunks.
    pub bytes: u64,
    /// The first log chunk covered by the snapshot that may not have been deleted yet.
    pub first: Index,
}

impl SnapshotPointer {
    pub(crate) fn encode(&self) -> Vec<u8> {
        let SnapshotPointer { index, term, chunk_count, bytes, first } = self;
        format!(
            "{{\"version\":1,\"index\":{index},\"epoch\":{term},\"pieces\":{chunk_count},\"bytes\":{bytes},\"first\":{first}}}"
        )
        .into_bytes()
    }

    pub(crate) fn decode(json: &[u8]) -> Option<SnapshotPointer> {
        if json.is_empty() {
            return Some(SnapshotPointer::default());
        }
        (number(json, "version")? == 1).then_some(())?;
        Some(SnapshotPointer {
            index: number(json, "index")?.try_into().ok()?,
            term: number(json, "epoch")?.try_into().ok()?,
            chunk_count: number(json, "pieces")?.try_into().ok()?,
            bytes: number(json, "bytes")?.try_into().ok()?,
            first: number(json, "first")?.try_into().ok()?,
        })
    }

    /// The name prefix of this snapshot's chunks. No other snapshot, even an unfinished one, has the same prefix.
    pub(crate) fn prefix(&self) -> String {
        format!("{:020}-{}-", self.index, self.term)
    }

    pub(crate) fn chunk_path(&self, number: u32) -> String {
        format!("{SNAPSHOT}/{}{number:05}", self.prefix())
    }
}

pub(super) fn log_path(index: Index) -> String {
    format!("{LOG}/{index:020}")
}

/// Path of a live broker's znode.
pub fn broker_path(node: NodeId) -> String {
    format!("{BROKERS}/{node}")
}

/// `/controller`, as Kafka writes it.
pub(super) fn controller(node: NodeId, now: Millis) -> Vec<u8> {
    format!("{{\"version\":1,\"brokerid\":{node},\"timestamp\":\"{now}\"}}").into_bytes()
}

/// The contents of `/cluster/id`, as Kafka writes them.
pub fn cluster_id_node(id: Uuid) -> Vec<u8> {
    format!("{{\"version\":\"1\",\"id\":\"{}\"}}", id.to_text()).into_bytes()
}

/// Parses the cluster id from the contents of `/cluster/id`.
pub fn cluster_id_of(json: &[u8]) -> Option<Uuid> {
    let text = value_after_key(json, "id")?.strip_prefix('"')?;
    Uuid::from_text(text.split_once('"')?.0)
}

/// `/brokers/ids/<id>`, as Kafka writes it: version 5 (KIP-584).
pub(super) fn broker(endpoints: &[Endpoint], rack: Option<&str>, now: Millis) -> Vec<u8> {
    let all = |each: &dyn Fn(&Endpoint) -> String| endpoints.iter().map(each).collect::<Vec<_>>().join(",");
    let protocols = all(&|at| format!("{}:{}", quoted(&at.name), quoted(&at.protocol)));
    let urls = all(&|at| {
        let host = if at.host.contains(':') { format!("[{}]", at.host) } else { at.host.clone() };
        quoted(&format!("{}://{host}:{}", at.name, at.port))
    });
    let plain = endpoints.iter().find(|at| at.protocol == "PLAINTEXT");
    let host = plain.map_or("null".to_owned(), |at| quoted(&at.host));
    let port = plain.map_or(-1, |at| i32::from(at.port));
    let rack = rack.map(|rack| format!("\"rack\":{},", quoted(rack))).unwrap_or_default();
    format!(
        "{{\"features\":{{}},\"listener_security_protocol_map\":{{{protocols}}},\"endpoints\":[{urls}],{rack}\
         \"jmx_port\":-1,\"port\":{port},\"host\":{host},\"version\":5,\"timestamp\":\"{now}\"}}"
    )
    .into_bytes()
}

/// Parses the host and port from the contents of `/brokers/ids/<id>`.
pub fn broker_address_of(json: &[u8]) -> Option<(String, u16)> {
    let (host, _) = value_after_key(json, "host")?.strip_prefix('"')?.split_once('"')?;
    Some((host.to_owned(), number(json, "port")?.try_into().ok()?))
}

fn quoted(text: &str) -> String {
    let mut out = String::from('"');
    for c in text.chars() {
        match c {
            '"' | '\\' => out.extend(['\\', c]),
            c if u32::from(c) < 0x20 => out.push_str(&format!("\\u{:04x}", u32::from(c))),
            c => out.push(c),
        }
    }
    out.push('"');
    out
}

/// The numeric value of a JSON key, quoted or not.
pub(super) fn number(json: &[u8], key: &str) -> Option<i64> {
    let rest = value_after_key(json, key)?;
    let rest = rest.strip_prefix('"').unwrap_or(rest);
    let end = rest.find(|c: char| !c.is_ascii_digit() && c != '-').unwrap_or(rest.len());
    rest[..end].parse().ok()
}

/// The text that follows a JSON key and its colon.
fn value_after_key<'a>(json: &'a [u8], key: &str) -> Option<&'a str> {
    let (_, rest) = std::str::from_utf8(json).ok()?.split_once(&format!("\"{key}\""))?;
    Some(rest.trim_start().strip_prefix(':')?.trim_start())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn znodes_have_kafkas_format() {
        let at = |name: &str, host: &str| Endpoint {
            name: name.into(),
            protocol: "PLAINTEXT".into(),
            host: host.into(),
            port: 9092,
        };
        let json = broker(&[at("PLAINTEXT", "h\"1"), at("IN", "::1")], Some("a"), 7);
        assert_eq!(
            String::from_utf8(json).unwrap(),
            r#"{"features":{},"listener_security_protocol_map":{"PLAINTEXT":"PLAINTEXT","IN":"PLAINTEXT"},"endpoints":["PLAINTEXT://h\"1:9092","IN://[::1]:9092"],"rack":"a","jmx_port":-1,"port":9092,"host":"h\"1","version":5,"timestamp":"7"}"#
        );
        assert_eq!(broker_address_of(&broker(&[at("IN", "::1")], None, 7)), Some(("::1".into(), 9092)));
        assert_eq!(broker_address_of(&broker(&[], None, 7)), None);
        let kafkas = br#"{"version":2,"brokerid":3,"timestamp":"1700000000000","kraftControllerEpoch":-1}"#;
        assert_eq!((number(kafkas, "brokerid"), number(kafkas, "timestamp")), (Some(3), Some(1_700_000_000_000)));
        assert_eq!(number(&controller(12, 5), "brokerid"), Some(12));
        let id = Uuid([7; 16]);
        assert_eq!(cluster_id_of(&cluster_id_node(id)), Some(id));
        assert_eq!(cluster_id_of(br#"{"version":"1","id":"short"}"#), None);
        assert_eq!(number(b"{}", "brokerid"), None);
        assert_eq!(number(b"\xff", "brokerid"), None);
    }

    #[test]
    fn chunks_and_snapshot_pointers_round_trip() {
        for (continues, is_continuation) in [(false, false), (true, false), (true, true), (false, true)] {
            let chunk = LogChunk { continues, is_continuation, term: 77, data: b"abc" };
            assert_eq!(LogChunk::decode(&chunk.encode()), Some(chunk));
        }
        for bad in [&b"\x01\x00\x00\x00\x00"[..], b"\x02\x00\x00\x00\x00\x00", b"\x01\x04\x00\x00\x00\x00"] {
            assert_eq!(LogChunk::decode(bad), None, "{bad:?}");
        }
        let pointer = SnapshotPointer { index: 12, term: 3, chunk_count: 2, bytes: 9, first: 4 };
        assert_eq!(SnapshotPointer::decode(&pointer.encode()), Some(pointer.clone()));
        assert_eq!(pointer.chunk_path(1), "/kq/snapshot/00000000000000000012-3-00001");
        assert_eq!(SnapshotPointer::decode(b""), Some(SnapshotPointer::default()));
        assert_eq!(SnapshotPointer::decode(br#"{"version":2}"#), None);
    }
}
