//! Reads the records that dead letters name, and finds out whether their keys have newer values.

use super::origin::{Fingerprint, Origin, REDRIVEN};
use super::to_message;
use crate::connection::{Kafka, TopicPartition};
use crate::records::consumer::fetcher::Fetched;
use crate::records::consumer::reader::{Reader, last_stable_offset};
use crate::records::producer::message::Message;
use kq_cli_base::failure::Failure;
use std::collections::{BTreeMap, BTreeSet, HashMap};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::Range;

/// Records that are further apart than this many offsets are fetched separately.
const READ_GAP_MAX: i64 = 100;

pub(super) struct Original {
    pub timestamp: i64,
    pub message: Message<'static>,
    pub is_aborted: bool,
}

/// What a compacted partition holds.
#[derive(Default)]
pub(super) struct Keys {
    /// The last offset of each key, by the key's hash.
    last_offsets: HashMap<u64, i64>,
    /// The records that earlier runs have sent.
    pub redriven: BTreeSet<Fingerprint>,
}

impl Keys {
    /// Whether the key has got another value since this offset. A key that is gone may have been deleted.
    pub(crate) fn is_superseded(&self, key: &[u8], offset: i64) -> bool {
        self.last_offsets.get(&hash(key)).is_none_or(|last| *last > offset)
    }
}

pub(super) struct Originals {
    stable: Reader,
    unstable: Reader,
    keys: BTreeMap<TopicPartition, Keys>,
}

impl Originals {
    pub(crate) fn new(kafka: &Kafka) -> Result<Originals, Failure> {
        Ok(Originals { stable: Reader::marking_aborted(kafka)?, unstable: Reader::new(kafka)?, keys: BTreeMap::new() })
    }

    /// # Errors
    /// The partition cannot be read, or the transaction of a record has no outcome yet.
    pub(crate) fn read(
        &mut self,
        kafka: &mut Kafka,
        source: &TopicPartition,
        wanted: &BTreeSet<i64>,
    ) -> Result<BTreeMap<i64, Original>, Failure> {
        let stable_end = last_stable_offset(kafka, source)?;
        let mut originals = BTreeMap::new();
        let mut is_undecided = false;
        let offsets: Vec<i64> = wanted.iter().copied().collect();
        for near in offsets.chunk_by(|left, right| right - left <= READ_GAP_MAX) {
            self.visit(kafka, source, near[0]..near[near.len() - 1] + 1, stable_end, &mut |fetched| {
                let record = fetched.record;
                if wanted.contains(&record.offset) {
                    is_undecided |= record.offset >= stable_end && fetched.transactional_producer.is_some();
                    let original = Original {
                        timestamp: record.timestamp,
                        message: to_message(record),
                        is_aborted: fetched.is_aborted,
                    };
                    originals.insert(record.offset, original);
                }
            })?;
        }
        if is_undecided {
            let message =
                format!("{}-{} has an open transaction, so a failed record may yet be aborted", source.0, source.1);
            return Err(Failure::new("OPEN_TRANSACTION", message)
                .hint("run the redrive again once it has ended; see `kq txn list`"));
        }
        Ok(originals)
    }

    /// Reads a compacted partition, once in a run.
    pub(crate) fn keys(
        &mut self,
        kafka: &mut Kafka,
        source: &TopicPartition,
        log: Range<i64>,
        group: &str,
    ) -> Result<&Keys, Failure> {
        if !self.keys.contains_key(source) {
            let stable_end = last_stable_offset(kafka, source)?;
            let mut keys = Keys::default();
            self.visit(kafka, source, log, stable_end, &mut |fetched| {
                let record = fetched.record;
                if !fetched.is_aborted {
                    keys.last_offsets.extend(record.key.map(|key| (hash(key), record.offset)));
                    let origin = Origin::parse(record, REDRIVEN, group);
                    keys.redriven.extend(origin.map(|origin| origin.fingerprint(record.key, record.value)));
                }
            })?;
            self.keys.insert(source.clone(), keys);
        }
        Ok(&self.keys[source])
    }

    fn visit(
        &mut self,
        kafka: &mut Kafka,
        source: &TopicPartition,
        offsets: Range<i64>,
        stable_end: i64,
        visit: &mut dyn FnMut(&Fetched<'_>),
    ) -> Result<(), Failure> {
        let middle = stable_end.clamp(offsets.start, offsets.end.max(offsets.start));
        self.stable.read_fetched(kafka, source, offsets.start..middle, visit)?;
        self.unstable.read_fetched(kafka, source, middle..offsets.end, visit)
    }
}

fn hash(key: &[u8]) -> u64 {
    let mut hasher = DefaultHasher::new();
    key.hash(&mut hasher);
    hasher.finish()
}
