//! Chooses the requests of one transaction.

use crate::checks::oracle::transactions::{ProducerEpoch, TopicPartition};
use crate::workloads::client::Cx;
use kq_base::record::{Builder, Codec};
use kq_base::types::Millis;
use kq_txn::Protocol;
use std::collections::{BTreeMap, BTreeSet};

/// Number of distinct keys. It is small, so that compaction finds records to remove.
const KEYS: i64 = 6;
/// Maximum padding of a value, in bytes. It makes segments roll within transactions.
const PADDING_BYTES_MAX: i64 = 200;

#[derive(Clone)]
pub struct Batch {
    pub partition: TopicPartition,
    /// The oracle's numbers of its records.
    pub records: Vec<usize>,
    pub bytes: Vec<u8>,
}

#[derive(Clone)]
pub enum Request {
    /// With the current producer, it asks for an epoch bump (KIP-360). Without, it starts a new instance.
    Init(Option<ProducerEpoch>),
    AddPartitions(BTreeSet<TopicPartition>),
    Produce(Batch),
    AddOffsets,
    CommitOffset,
    Commit,
    Abort,
}

pub enum Step {
    /// Repeats the request until it succeeds or is refused.
    Send(Request),
    /// The request is delayed in the network, and the writer continues as after a timeout.
    SendLate(Request),
    Pause(Millis),
}

/// An initialized producer.
pub struct Session {
    pub producer: ProducerEpoch,
    /// The next sequence number of each partition.
    sequences: BTreeMap<TopicPartition, i32>,
}

impl Session {
    pub fn new(producer: ProducerEpoch) -> Session {
        Session { producer, sequences: BTreeMap::new() }
    }

    fn batch(&mut self, cx: &mut Cx<'_>, transaction: usize) -> Batch {
        let topic = cx.rng.below(cx.topics.iter().take_while(|topic| topic.has_transactions()).count());
        let partition = (topic, cx.rng.below(i64::from(cx.topics[topic].partitions)) as i32);
        let mut builder = Builder::new(if cx.rng.one_in(8) { Codec::Lz4 } else { Codec::None }, None);
        let mut records = Vec::new();
        for _ in 0..=cx.rng.below(3) {
            let key = cx.rng.below(KEYS);
            let number = cx.oracle.transactions.add_record(transaction, partition, key);
            let value = format!("{number}{}", " ".repeat(cx.rng.below(PADDING_BYTES_MAX) as usize));
            builder.push(cx.now, Some(key.to_string().as_bytes()), Some(value.as_bytes()), &[]);
            records.push(number);
        }
        let sequence = self.sequences.entry(partition).or_default();
        builder.set_producer(self.producer.0, self.producer.1, *sequence);
        builder.set_transactional();
        *sequence += records.len() as i32;
        Batch { partition, records, bytes: builder.finish() }
    }
}

/// A transaction that writes one batch and commits.
pub fn short_commit(cx: &mut Cx<'_>, session: &mut Session, transaction: usize, protocol: Protocol) -> Vec<Step> {
    let write = Request::Produce(session.batch(cx, transaction));
    let mut steps = additions(protocol, std::slice::from_ref(&write));
    steps.extend([Step::Send(write), Step::Send(Request::Commit)]);
    steps
}

/// A transaction with random writes and a random ending.
pub fn random(
    cx: &mut Cx<'_>,
    session: &mut Session,
    transaction: usize,
    protocol: Protocol,
    timeout_ms: Millis,
) -> Vec<Step> {
    let batches = 1 + cx.rng.below(3);
    let mut writes: Vec<Request> = (0..batches).map(|_| Request::Produce(session.batch(cx, transaction))).collect();
    if cx.rng.one_in(3) {
        writes.insert(cx.rng.below(batches + 1) as usize, Request::CommitOffset);
    }
    let mut steps = additions(protocol, &writes);
    let last = writes.pop().expect("at least one batch");
    for write in writes {
        if cx.rng.one_in(10) {
            steps.push(Step::SendLate(write.clone()));
        }
        steps.push(Step::Send(write));
    }
    let commit = Request::Commit;
    let abort = Request::Abort;
    let restart = Step::Send(Request::Init(None));
    steps.extend(match cx.rng.below(20) {
        // The transaction is abandoned, and times out or is aborted by the next InitProducerId.
        0 => vec![Step::Send(last), Step::Pause(cx.rng.below(timeout_ms + 50))],
        // The commit races with the timeout.
        1 => vec![Step::Send(last), Step::Pause(timeout_ms - cx.rng.below(120)), Step::Send(commit)],
        // A new instance starts, and the old one continues as a zombie.
        2 => vec![restart, Step::Send(last), Step::Send(commit)],
        3 => vec![Step::Send(last), restart, Step::Send(commit)],
        4..=6 => vec![Step::SendLate(last), Step::Send(abort)],
        7..=9 => vec![Step::Send(last), Step::Send(abort)],
        10 => vec![Step::Send(last), Step::SendLate(abort.clone()), Step::Send(abort)],
        11 => vec![Step::Send(last), Step::SendLate(commit.clone()), Step::Send(commit)],
        // With the first protocol, this abort could succeed on a transaction that a late request has opened since.
        12 if protocol == Protocol::V2 => vec![Step::Send(last), Step::SendLate(commit), Step::Send(abort)],
        _ => vec![Step::Send(last), Step::Send(commit)],
    });
    steps
}

/// The requests that add the partitions of `writes` to the transaction. The second protocol needs none.
fn additions(protocol: Protocol, writes: &[Request]) -> Vec<Step> {
    if protocol == Protocol::V2 {
        return Vec::new();
    }
    let partitions = writes.iter().filter_map(|write| match write {
        Request::Produce(batch) => Some(batch.partition),
        _ => None,
    });
    let mut steps = vec![Step::Send(Request::AddPartitions(partitions.collect()))];
    if writes.iter().any(|write| matches!(write, Request::CommitOffset)) {
        steps.push(Step::Send(Request::AddOffsets));
    }
    steps
}
