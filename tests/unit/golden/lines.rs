//! Parses the golden lines and round-trips their bytes through kq's codec. Shared with `tests/unit/fuzz`.

use kq::api::{self, Api, Visitor};
use kq_base::wire::consumer_protocol::{ConsumerProtocolAssignment, ConsumerProtocolSubscription};
use kq_base::wire::header::{RequestHeader, decode_response, encode_response};
use kq_base::wire::{Message, Reader, WireError, Writer};
use std::marker::PhantomData;

/// The kind of message in a golden line.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Debug)]
pub enum Kind {
    Request,
    Response,
    /// A metadata log record. The key is its type.
    Record,
    /// Key 0 is a request header, key 1 a response header.
    Header,
    /// The classic consumer protocol: key 0 is a subscription, key 1 an assignment.
    Protocol,
    /// The key of a record in `__consumer_offsets`; the key here is its type.
    OffsetsKey,
    /// The value of such a record.
    OffsetsValue,
    /// The key of a record in `__transaction_state`.
    TxnKey,
    /// The value of such a record.
    TxnValue,
}

impl Kind {
    const ALL: [Kind; 9] = [
        Kind::Request,
        Kind::Response,
        Kind::Record,
        Kind::Header,
        Kind::Protocol,
        Kind::OffsetsKey,
        Kind::OffsetsValue,
        Kind::TxnKey,
        Kind::TxnValue,
    ];

    /// The name used in the golden files.
    pub fn name(self) -> &'static str {
        match self {
            Kind::Request => "request",
            Kind::Response => "response",
            Kind::Record => "record",
            Kind::Header => "header",
            Kind::Protocol => "protocol",
            Kind::OffsetsKey => "offsets-key",
            Kind::OffsetsValue => "offsets-value",
            Kind::TxnKey => "txn-key",
            Kind::TxnValue => "txn-value",
        }
    }
}

/// One message as encoded by Apache Kafka.
#[derive(Debug)]
pub struct GoldenLine {
    pub key: i16,
    pub version: i16,
    pub kind: Kind,
    /// How the fields were filled, such as `default`, `min` or `random1`.
    pub instance: &'static str,
    pub bytes: Vec<u8>,
}

/// Parses `messages.txt`, and `removed.txt` with Kafka 3.9's messages in the versions that Kafka 4 removed.
pub fn lines() -> Vec<GoldenLine> {
    include_str!("messages.txt")
        .lines()
        .chain(include_str!("removed.txt").lines())
        .map(|text| parse(text).unwrap_or_else(|| panic!("malformed golden line: {text}")))
        .collect()
}

fn parse(text: &'static str) -> Option<GoldenLine> {
    let parts: Vec<&str> = text.split(' ').collect();
    let &[key, version, kind, instance, hex] = parts.as_slice() else { return None };
    let kind = Kind::ALL.into_iter().find(|known| known.name() == kind)?;
    let bytes = unhex(if hex == "-" { "" } else { hex })?;
    Some(GoldenLine { key: key.parse().ok()?, version: version.parse().ok()?, kind, instance, bytes })
}

/// Decodes a hex string.
pub fn unhex(hex: &str) -> Option<Vec<u8>> {
    (0..hex.len()).step_by(2).map(|at| u8::from_str_radix(hex.get(at..at + 2)?, 16).ok()).collect()
}

/// An operation that is generic over the message type.
pub trait Job<'a> {
    type Output;
    fn run<M: Message<'a>>(self) -> Self::Output;
}

/// Runs `job` with the message type for `kind` and `key`. Returns `None` for headers and unknown keys.
pub fn with_type<'a, J: Job<'a>>(kind: Kind, key: i16, job: J) -> Option<J::Output> {
    struct Request<'a, J>(J, PhantomData<&'a ()>);
    impl<'a, J: Job<'a>> Visitor for Request<'a, J> {
        type Output = J::Output;
        fn visit<A: Api>(self) -> J::Output {
            self.0.run::<A::Request<'a>>()
        }
    }
    struct Response<'a, J>(J, PhantomData<&'a ()>);
    impl<'a, J: Job<'a>> Visitor for Response<'a, J> {
        type Output = J::Output;
        fn visit<A: Api>(self) -> J::Output {
            self.0.run::<A::Response<'a>>()
        }
    }
    match kind {
        Kind::Request => api::visit(key, Request(job, PhantomData)),
        Kind::Response => api::visit(key, Response(job, PhantomData)),
        Kind::Record => with_record(key, job),
        Kind::Protocol => with_protocol(key, job),
        Kind::OffsetsKey => with_offsets_key(key, job),
        Kind::OffsetsValue => with_offsets_value(key, job),
        Kind::TxnKey => with_txn_key(key, job),
        Kind::TxnValue => with_txn_value(key, job),
        Kind::Header => None,
    }
}

/// The keys of the classic consumer protocol's messages.
pub const PROTOCOLS: &[i16] = &[
    <ConsumerProtocolSubscription<'static> as Message<'static>>::KEY,
    <ConsumerProtocolAssignment<'static> as Message<'static>>::KEY,
];

fn with_protocol<'a, J: Job<'a>>(key: i16, job: J) -> Option<J::Output> {
    match key {
        0 => Some(job.run::<ConsumerProtocolSubscription<'a>>()),
        1 => Some(job.run::<ConsumerProtocolAssignment<'a>>()),
        _ => None,
    }
}

macro_rules! records {
    ($(#[$doc:meta])* $list:ident, $with:ident, $room:path: $($record:ident $(<$lt:lifetime>)?),* $(,)?) => {
        $(#[$doc])*
        pub const $list: &[i16] = {
            use $room as room;
            &[$(<room::$record as Message<'static>>::KEY),*]
        };

        fn $with<'a, J: Job<'a>>(key: i16, job: J) -> Option<J::Output> {
            use $room as room;
            match key {
                $(<room::$record as Message<'static>>::KEY => Some(job.run::<room::$record $(<$lt>)?>()),)*
                _ => None,
            }
        }
    };
}

records! {
    /// The metadata record types that kq declares.
    RECORDS, with_record, kq_meta::record:
    RegisterBrokerRecord<'a>,
    UnregisterBrokerRecord,
    TopicRecord<'a>,
    PartitionRecord,
    ConfigRecord<'a>,
    PartitionChangeRecord,
    RemoveTopicRecord,
    ProducerIdsRecord,
    BrokerRegistrationChangeRecord,
    ClearElrRecord<'a>,
}

records! {
    /// The `__consumer_offsets` key types that kq declares for consumer groups (KIP-848).
    OFFSETS_KEYS, with_offsets_key, kq_group::consumer::record:
    ConsumerGroupMetadataKey<'a>,
    ConsumerGroupPartitionMetadataKey<'a>,
    ConsumerGroupMemberMetadataKey<'a>,
    ConsumerGroupTargetAssignmentMetadataKey<'a>,
    ConsumerGroupTargetAssignmentMemberKey<'a>,
    ConsumerGroupCurrentMemberAssignmentKey<'a>,
    ConsumerGroupRegularExpressionKey<'a>,
}

records! {
    /// The corresponding value types. Type 4 is only written as a tombstone.
    OFFSETS_VALUES, with_offsets_value, kq_group::consumer::record:
    ConsumerGroupMetadataValue,
    ConsumerGroupMemberMetadataValue<'a>,
    ConsumerGroupTargetAssignmentMetadataValue,
    ConsumerGroupTargetAssignmentMemberValue,
    ConsumerGroupCurrentMemberAssignmentValue,
    ConsumerGroupRegularExpressionValue<'a>,
}

records! {
    /// The key types of `__transaction_state`.
    TXN_KEYS, with_txn_key, kq_txn::record: TransactionLogKey<'a>,
}

records! {
    /// The value types of `__transaction_state`.
    TXN_VALUES, with_txn_value, kq_txn::record: TransactionLogValue<'a>,
}

/// The message kinds that are not in the API table, each with its declared keys.
pub const LISTS: [(Kind, &[i16]); 6] = [
    (Kind::Record, RECORDS),
    (Kind::Protocol, PROTOCOLS),
    (Kind::OffsetsKey, OFFSETS_KEYS),
    (Kind::OffsetsValue, OFFSETS_VALUES),
    (Kind::TxnKey, TXN_KEYS),
    (Kind::TxnValue, TXN_VALUES),
];

/// Decodes and re-encodes `bytes`. Returns `None` if kq does not declare the message.
pub fn recode(kind: Kind, key: i16, version: i16, bytes: &[u8]) -> Option<Result<Vec<u8>, WireError>> {
    struct Recode<'a>(&'a [u8], i16);
    impl<'a> Job<'a> for Recode<'a> {
        type Output = Result<Vec<u8>, WireError>;
        fn run<M: Message<'a>>(self) -> Self::Output {
            let mut writer = Writer::new();
            M::read(self.0, self.1)?.write(&mut writer, self.1);
            Ok(writer.into_bytes())
        }
    }
    match kind {
        Kind::Header => recode_header(key, version, bytes),
        _ => with_type(kind, key, Recode(bytes, version)),
    }
}

fn recode_header(key: i16, version: i16, bytes: &[u8]) -> Option<Result<Vec<u8>, WireError>> {
    let mut reader = Reader::new(bytes);
    let mut writer = Writer::new();
    let read = match key {
        0 => RequestHeader::decode(&mut reader, version >= 2).map(|header| header.encode(&mut writer, version >= 2)),
        1 => decode_response(&mut reader, 0, version >= 1).map(|id| encode_response(&mut writer, 0, id, version >= 1)),
        _ => return None,
    };
    Some(read.and_then(|()| reader.finish()).map(|()| writer.into_bytes()))
}
